/* Requests of an operator.  Each function responds to its request, on the loop of that request. */
#ifndef DFS_VOLUME_HEALTH_ADMIN_REQUESTS_H
#define DFS_VOLUME_HEALTH_ADMIN_REQUESTS_H

struct health_sources;
struct http_req;

/* POST /disk/clear?diskId=N returns a failed disk to service. */
void disk_clear_request(struct http_req *r, const struct health_sources *s);
/* POST /disk/replace. */
void disk_replace_request(struct http_req *r, const struct health_sources *s);
/* POST /scrub[?volumeId=N] queues one volume, or all, for a scrub. */
void scrub_request(struct http_req *r, const struct health_sources *s);

#endif
