/* The options that every gateway has.  conf/ fills them in from the option table, and the texts outlive the gateway. */
#ifndef DFS_GATEWAY_CORE_GATEWAY_OPTIONS_H
#define DFS_GATEWAY_CORE_GATEWAY_OPTIONS_H

#include <stdint.h>

struct gateway_options {
    const char *masters;       /* comma list */
    const char *dir;           /* has the lock file */
    const char *admin_address; /* host:port of the admin port of the master in this process, or NULL */
    const char *admin_name;    /* the host that this master's certificate names */
    const char *holder_site;   /* of a gateway with partitions; see struct partitions_options */
    const char *metrics_ip;
    uint16_t metrics_port; /* 0: none */
    uint32_t lease_ms;
    uint32_t stop_timeout_s;
};

#endif
