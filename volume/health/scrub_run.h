/* The request of `dfs scrub`.  Runs on the loop of that request. */
#ifndef DFS_VOLUME_HEALTH_SCRUB_RUN_H
#define DFS_VOLUME_HEALTH_SCRUB_RUN_H

struct health_sources;
struct http_req;

/* POST /scrub/run queues the chosen volumes that were not scrubbed since a given time, and responds with the progress.  The server
 * keeps nothing about the run, so it continues after a restart. */
void scrub_run_request(struct http_req *r, const struct health_sources *s);

#endif
