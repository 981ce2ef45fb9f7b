/* Decides whose turn a request takes at the disks, and counts its load.  Runs on the request's loop. */
#ifndef DFS_VOLUME_HTTP_REQUEST_TENANT_H
#define DFS_VOLUME_HTTP_REQUEST_TENANT_H

#include "net/http/http_server.h"

struct disk_waits;

/* For an admitted request for the data of gateways, or for a shard: accepts the tenant that a gateway or a server has
 * named.  An invalid name, and one from a client without the cluster key, are ignored. */
void request_tenant_accept(struct http_req *r, struct bytes name);
/* Returns the accepted name, which is valid as long as the request.  NULL: the tenant is the collection, or r is NULL. */
const char *request_tenant(const struct http_req *r);
/* Returns the tenant_id() of that name, or 0 if there is none. */
uint64_t request_tenant_id(const struct http_req *r);
/* Counts a request for a file of that volume, when it has ended.  A replica write adds only to the cost. */
void request_tenant_count(const struct http_req *r, uint32_t volume_id);
/* Counts a range of a list as one read of so many bytes, in place of the request. */
void request_tenant_count_range(struct http_req *r, uint32_t volume_id, uint32_t bytes, const struct disk_waits *waits);

#endif
