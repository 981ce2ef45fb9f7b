/* Attributes a request to a *tenant*, such as a bucket or a virtual disk, which gets a fair share of each disk, and counts the
 * request's load for that tenant.  Runs on the request's loop. */
#ifndef DFS_VOLUME_HTTP_REQUEST_TENANT_H
#define DFS_VOLUME_HTTP_REQUEST_TENANT_H

#include "net/http/http_server.h"

struct disk_waits;

/* Records the tenant that a gateway or a server has named in the request.  Call it for an admitted request for a shard, or for data
 * that gateways store.  An invalid name, and one from a client without the cluster key, are ignored. */
void request_tenant_accept(struct http_req *r, struct bytes name);
/* Returns the accepted name, which is valid as long as the request.  NULL: the tenant is the collection, or r is NULL. */
const char *request_tenant(const struct http_req *r);
/* Returns the tenant_id() of the accepted name, or 0 if there is none. */
uint64_t request_tenant_id(const struct http_req *r);
/* Adds a finished request for a file of that volume to its tenant's load.  A write from another replica adds only to the disk cost,
 * not to the counts of requests and bytes. */
void request_tenant_count(const struct http_req *r, uint32_t volume_id);
/* Excludes a request from that, because each of its ranges was counted as a read. */
void request_tenant_skip_count(struct http_req *r);

#endif
