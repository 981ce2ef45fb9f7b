/* The options of the S3 gateway as a daemon.  conf/ fills them in, and docs/man/dfs-s3.8 explains them. */
#ifndef DFS_GATEWAY_S3_S3_SERVER_OPTIONS_H
#define DFS_GATEWAY_S3_S3_SERVER_OPTIONS_H

#include "gateway/core/gateway_options.h"
#include "gateway/s3/base/s3_options.h"
#include "gateway/s3/provision/declarations.h"

#define S3_LOOPS_MAX 64u

struct s3_server_options {
    struct gateway_options core;
    struct s3_options service;
    const char *ip;                       /* at which other gateways reach the peer port */
    const char *ip_bind, *peer_host;      /* the listen addresses of the two ports */
    const char *cert_file, *tls_key_file; /* both "" without TLS */
    const char *admin_id, *admin_secret;  /* from the environment, or both NULL */
    const char *trusted_proxies;          /* addresses and networks, with commas between them */
    const char *provision_file;           /* "" for none */
    struct s3_declarations declared;      /* in that file and in the environment */
    uint16_t port, peer_port;
    uint32_t partitions;
    uint32_t loops; /* for requests; 0: by the number of CPUs */
    uint32_t idle_timeout_s, max_connections;
    uint64_t cache_bytes;
};

#endif
