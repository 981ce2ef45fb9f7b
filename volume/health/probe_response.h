/* The response to a probe of another server (net/health/peer_probe.h). */
#ifndef DFS_VOLUME_HEALTH_PROBE_RESPONSE_H
#define DFS_VOLUME_HEALTH_PROBE_RESPONSE_H

struct health_sources;
struct http_req;

/* Responds with that status.  On the request's loop. */
void probe_respond(struct http_req *r, const struct health_sources *s, int status);

#endif
