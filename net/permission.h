/* What a route asks of its caller.  Every row of a table of routes says it, and net/auth/gate.h decides who meets it. */
#ifndef DFS_NET_PERMISSION_H
#define DFS_NET_PERMISSION_H

enum permission {
    PERM_UNSET,             /* a row that has forgotten to say: nobody gets in */
    PERM_PUBLIC,            /* health checks, redirects */
    PERM_STATUS,            /* status and metrics */
    PERM_PROBE,             /* a status that orchestrators probe: who does not meet PERM_STATUS gets a minimal response */
    PERM_UI,                /* the volume server's page for browsers */
    PERM_CLIENT,            /* ids and places from a master, and with them tokens */
    PERM_UPLOAD,            /* the same, to create files: a master's /dir/assign and /submit */
    PERM_DELETE,            /* the same, to delete files: a master's /delete */
    PERM_READ,              /* one file */
    PERM_WRITE,             /* one file, also to delete it */
    PERM_BATCH,             /* to delete many files, which no token covers */
    PERM_REPLICA,           /* type=replicate: a write past the rules for clients */
    PERM_ADMIN,             /* to manage volumes and the cluster */
    PERM_ADMIN_ALLOWLISTED, /* the same over gRPC, and without a key file also a place on the white list */
    PERM_SERVER,            /* to be a server of this cluster */
};

#endif
