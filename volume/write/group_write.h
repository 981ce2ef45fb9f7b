/* A peer's side of a group of puts (volume/replica/put_group.h).  Loop thread. */
#ifndef DFS_VOLUME_WRITE_GROUP_WRITE_H
#define DFS_VOLUME_WRITE_GROUP_WRITE_H

#include "net/http/http_server.h"

/* Returns the digest in the query of a group, or BYTES_NONE for any other request.  Only the query identifies a group, because the
 * proof of the cluster key covers no header. */
struct bytes request_group_digest(const struct http_req *r);
/* Stores the puts of a group, and responds.  The caller has checked that the request comes from a server of the cluster. */
void vs_group_request(struct http_req *r, struct bytes path);

#endif
