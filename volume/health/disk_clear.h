/* POST /disk/clear?diskId=N: an operator returns a failed disk to service. */
#ifndef DFS_VOLUME_HEALTH_DISK_CLEAR_H
#define DFS_VOLUME_HEALTH_DISK_CLEAR_H

struct http_req;

/* Responds to the request.  On an HTTP loop. */
void disk_clear_request(struct http_req *r);

#endif
