/* What a route asks of its caller.  Every row of a table of routes says it, and net/auth/gate.h decides who meets it. */
#ifndef DFS_NET_NEED_H
#define DFS_NET_NEED_H

enum need {
    NEED_UNSAID,  /* a row that has forgotten to say: nobody gets in */
    NEED_NOTHING, /* health checks, redirects */
    NEED_LOOK,    /* status and metrics */
    NEED_PROBE,   /* a status that orchestrators probe: who does not meet NEED_LOOK gets a minimal response */
    NEED_UI,      /* the volume server's page for browsers */
    NEED_CLIENT,  /* ids and places from a master, and with them tokens */
    NEED_UPLOAD,  /* the same, to create files: a master's /dir/assign and /submit */
    NEED_DELETE,  /* the same, to delete files: a master's /delete */
    NEED_READ,    /* one file */
    NEED_WRITE,   /* one file, also to delete it */
    NEED_BATCH,   /* to delete many files, which no token covers */
    NEED_REPLICA, /* type=replicate: a write past the rules for clients */
    NEED_ADMIN,   /* to manage volumes and the cluster */
    NEED_LISTED,  /* the same over gRPC, and without a key file also a place on the white list */
    NEED_SERVER,  /* to be a server of this cluster */
};

#endif
