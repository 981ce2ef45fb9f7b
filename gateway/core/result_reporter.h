/* Judges a gateway by the results of its requests (net/health/request_results.h), and tells the leader every second while most of
 * them fail, or while its work with other gateways does.  Otherwise it reports only its traffic, unless it is idle.  Runs on the
 * gateway's first loop. */
#ifndef DFS_GATEWAY_CORE_RESULT_REPORTER_H
#define DFS_GATEWAY_CORE_RESULT_REPORTER_H

struct gateway_core;
struct result_reporter;

/* The core is borrowed, and must have its loop and its results.  Call it before the loop runs.  DFS_ENOMEM. */
int result_reporter_new(struct gateway_core *core, struct result_reporter **out);
/* Call it after the loop has ended, and before the core's client is closed.  NULL is allowed. */
void result_reporter_free(struct result_reporter *r);

#endif
