/* Receives a group: several small replicated puts that another volume server has sent in one request (volume/replica/put_group.h).
 * Call these functions on the request's event loop. */
#ifndef DFS_VOLUME_WRITE_GROUP_WRITE_H
#define DFS_VOLUME_WRITE_GROUP_WRITE_H

#include "net/http/http_server.h"

/* Returns the digest of the group's contents that the request's query names, or BYTES_NONE if the request is not a group. The query
 * marks a group, rather than a header, because the authentication between servers signs the query but no header. */
struct bytes request_group_digest(const struct http_req *r);
/* Stores the puts of a group, and responds.  The caller has checked that the request comes from a server of the cluster. */
void vs_group_request(struct http_req *r, struct bytes path);

#endif
