/* The options of the NBD gateway.  conf/ fills them in from the option table, and the texts outlive the gateway. */
#ifndef DFS_GATEWAY_NBD_NBD_OPTIONS_H
#define DFS_GATEWAY_NBD_NBD_OPTIONS_H

#include "gateway/core/gateway_options.h"

struct nbd_options {
    struct gateway_options core; /* its directory also has the read cache */
    const char *listen;          /* host:port, or "" for no TCP port */
    const char *unix_path;       /* or "" */
    const char *white_list;      /* comma list; "" admits every client */
    const char *shared_disks;    /* comma list of the disks that may have several writers */
    const char *tls_dir;         /* has ca.crt, node.crt and node.key; or "" */
    const char *host;            /* at which clients reach a port that listens on all addresses; NULL: the machine's name */
    bool offers_keys, keys_only; /* on the TCP port; a relay may use a key in any case */
    uint64_t cache_bytes;        /* 0: no read cache */
    uint64_t buffer_bytes;       /* for the payloads of all connections */
    uint32_t max_connections;
    uint32_t loops;   /* 0: cgroup_default_loops() */
    double undo_days; /* for which removed disks and the states before rollbacks are kept */
};

#endif
