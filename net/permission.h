/* The permission that a route requires.  Every row of a route table names one, and net/auth/gate.h decides who has it. */
#ifndef DFS_NET_PERMISSION_H
#define DFS_NET_PERMISSION_H

enum permission {
    PERM_UNSET,   /* the row names no permission, so everyone is rejected */
    PERM_PUBLIC,  /* health checks, redirects */
    PERM_STATUS,  /* status and metrics, also for watchers (net/auth/watchers.h) */
    PERM_PROBE,   /* a status for orchestrators: callers without PERM_STATUS get a minimal response */
    PERM_UI,      /* the volume server's web UI */
    PERM_CLIENT,  /* file ids, locations and tokens from a master */
    PERM_UPLOAD,  /* the same, to create files: a master's /dir/assign and /submit */
    PERM_DELETE,  /* the same, to delete files: a master's /delete */
    PERM_READ,    /* to read one file */
    PERM_WRITE,   /* to write or delete one file */
    PERM_BATCH,   /* to delete many files, which no token covers */
    PERM_REPLICA, /* type=replicate: a write that bypasses the rules for clients */
    PERM_LEGACY,  /* what SeaweedFS's shell and volume servers need; a generated key leaves it open, except for gateways' data */
    PERM_ADMIN,   /* all other administration */
    PERM_SERVER,  /* only for servers of this cluster */
};

#endif
