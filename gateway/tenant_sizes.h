/* The sizes and quotas of the tenants whose partitions a gateway holds, for its metrics.  A survey is a pass over some of them,
 * whose result replaces that of its last pass.  Where there are too many, those nearest to a quota stay, and then the largest.
 * Any thread. */
#ifndef DFS_GATEWAY_TENANT_SIZES_H
#define DFS_GATEWAY_TENANT_SIZES_H

#include "net/load/tenant.h"
#include "net/text/text_buffer.h"

#define TENANT_SIZES_MAX   1000u /* in the metrics of one process */
#define TENANT_SURVEYS_MAX 512u

struct tenant_sizes;

struct tenant_size {
    char name[TENANT_NAME_MAX];
    uint64_t bytes, files;             /* what the quotas count; the objects of a bucket are its files */
    uint64_t quota_bytes, quota_files; /* 0: none */
};

/* DFS_ENOMEM. */
int tenant_sizes_new(struct tenant_sizes **out);
/* NULL is allowed. */
void tenant_sizes_free(struct tenant_sizes *s);

/* In these three, `survey` is below TENANT_SURVEYS_MAX, and a NULL does nothing. */

/* Adds a tenant to the present pass, or replaces it there.  It is left out if memory is short. */
void tenant_sizes_note(struct tenant_sizes *s, uint32_t survey, const struct tenant_size *size);
/* Ends the pass, whose tenants the metrics then have. */
void tenant_sizes_publish(struct tenant_sizes *s, uint32_t survey);
/* Forgets both passes, because the gateway no longer holds the partition. */
void tenant_sizes_drop(struct tenant_sizes *s, uint32_t survey);

/* Writes the metrics of the gateways of one process, whose tenants differ. */
void tenant_sizes_write(struct tenant_sizes *const *all, size_t count, struct text_buffer *out);

#endif
