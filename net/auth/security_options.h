/* The key and certificate settings from security.toml, the [security] section of dfs.ini and WEED_* variables.  conf/security.c
 * fills this in at startup and at each SIGHUP, and wipes it after use, so copy any value that is needed later.  Main thread. */
#ifndef DFS_NET_AUTH_SECURITY_OPTIONS_H
#define DFS_NET_AUTH_SECURITY_OPTIONS_H

#include <stdint.h>

struct setting {
    const char *name;  /* "grpc.master.cert"; static */
    const char *text;  /* "" when it is not set */
    const char *where; /* "security.toml:12" or the name of a variable, for messages; "" when it is not set */
    uint32_t number;   /* of seconds; 0 or 1 for a switch */
};

/* [jwt.signing] and [jwt.signing.read] */
struct token_settings {
    struct setting key;       /* signs and verifies */
    struct setting other_key; /* only verifies: the next or previous key during a rotation */
    struct setting expires_s; /* 0: never */
    struct setting optional;  /* while tokens are enabled node by node */
};

/* [grpc.master], [grpc.volume] and [grpc.client] */
struct grpc_tls_settings {
    struct setting cert, key, client_cert, client_key; /* paths */
    struct setting common_names;                       /* comma list */
};

/* [https.master], [https.volume] and [https.client] */
struct https_settings {
    struct setting cert, key, ca; /* paths */
};

struct security_options {
    struct token_settings write, read;
    struct setting access_ui;
    struct setting white_list;
    struct setting watch_token, watch_allowlist;
    struct setting cluster_key, cluster_key_file, replicate_by_token, cluster_optional, legacy_proofs;

    struct setting grpc_ca, grpc_wildcard_domain;
    struct grpc_tls_settings grpc_master, grpc_volume, grpc_client;
    struct https_settings https_master, https_volume, https_client;
    struct setting https_client_enabled, https_client_skip_verify;
    struct setting tls_min_version, tls_max_version, tls_cipher_suites;
};

#endif
