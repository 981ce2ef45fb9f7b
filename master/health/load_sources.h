/* Keeps the latest load report (net/load/load_report.h) of each volume server and gateway.  The master's loop. */
#ifndef DFS_MASTER_HEALTH_LOAD_SOURCES_H
#define DFS_MASTER_HEALTH_LOAD_SOURCES_H

#include "net/addr.h"
#include "net/load/load_report.h"

struct cluster_check;
struct http_params;
struct json_t;

struct load_source {
    char name[ADDR_TEXT_MAX + 48]; /* the address of a volume server, or "S3 gateway ADDRESS" */
    bool is_gateway;
    bool is_old; /* its release does not report the load */
    uint64_t heard_ms;
    struct text_buffer report;
    struct tenant_row most_limited; /* of a gateway: the tenant that has waited longest for a rate limit */
};

/* Zeroed, it is empty. */
struct load_sources {
    struct load_source *v; /* in the order of their names */
    uint32_t count, cap;
    uint64_t pruned_ms;
};

/* These take the report out of a volume server's health report, or out of the parameters of /gateway/report.  It is
 * lost if memory is lacking. */
void load_sources_take_server(struct load_sources *all, const char *address, const struct json_t *health, uint64_t now_ms);
void load_sources_take_gateway(struct load_sources *all, const struct http_params *params, uint64_t now_ms);
/* NULL if there is none.  Valid until the next report. */
const struct load_source *load_sources_find(const struct load_sources *all, const char *name);
/* Whether the source's report tells its present load. */
bool load_source_is_current(const struct load_source *s, uint64_t now_ms);
/* Adds a note if a tenant waits for a rate limit at some gateway. */
void check_rate_limits(const struct cluster_check *check, const struct load_sources *all);
/* Frees all reports. */
void load_sources_release(struct load_sources *all);

#endif
