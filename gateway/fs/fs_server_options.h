/* The options of the file system gateway.  conf/ fills them in, and docs/man/dfs-fs.8 explains them. */
#ifndef DFS_GATEWAY_FS_FS_SERVER_OPTIONS_H
#define DFS_GATEWAY_FS_FS_SERVER_OPTIONS_H

#include "gateway/core/gateway_options.h"
#include "gateway/fs/fs_declarations.h"

#define FS_LOOPS_MAX 64u

struct fs_server_options {
    struct gateway_options core;
    const char *ip;        /* at which mounts and other gateways reach the peer port */
    const char *peer_host; /* its listen address */
    uint16_t peer_port;
    uint64_t cache_bytes;
    double undo_days;
    uint32_t loops;                  /* that relay; 0: the default */
    const char *provision_file;      /* "" for none */
    struct fs_declarations declared; /* in that file and in the environment */
};

#endif
