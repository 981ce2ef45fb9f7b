/* Makes the cluster's keys, roles, buckets and rights match the declarations at a gateway's start.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_PROVISION_PROVISIONER_H
#define DFS_GATEWAY_S3_PROVISION_PROVISIONER_H

#include "gateway/s3/base/gateway.h"
#include "gateway/s3/provision/declarations.h"

struct provisioner;

/* The declarations are borrowed until provisioner_free().  Main thread.  DFS_ENOMEM. */
int provisioner_new(struct s3_gateway *g, const struct s3_declarations *declared, void (*may_serve)(void *arg), void *arg,
                    struct provisioner **out);
/* Calls may_serve() once: when each declaration has been tried, or as soon as a partition is unavailable.  A declaration that has
 * failed is logged, and is tried again in the background until it succeeds.  g->unprovisioned describes one that fails again. */
void provisioner_start(struct provisioner *p);
/* After the loop has ended, and before the partitions are freed.  NULL is allowed. */
void provisioner_free(struct provisioner *p);

#endif
