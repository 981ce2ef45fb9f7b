/* The master's web page.  A million volumes take too long for one step of the loop, so they are searched a slice at a time, for
 * one request after another.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_PAGE_H
#define DFS_MASTER_HEALTH_PAGE_H

#include "net/health/traffic.h"

struct http_params;
struct http_req;
struct jsonw;
struct master_page;
struct monitor;

/* DFS_ENOMEM. */
int master_page_new(struct monitor *monitor, struct master_page **out);
/* master_page_stop() rejects the waiting requests before the HTTP servers end; master_page_free() comes after them.  Both accept
 * NULL. */
void master_page_stop(struct master_page *p);
void master_page_free(struct master_page *p);

/* Responds now or later; with 503 if too many requests are waiting. */
void master_page_serve(struct master_page *p, struct http_req *r);
/* Records the latency of an assign or a lookup for the charts. */
void master_page_time(struct master_page *p, const struct http_req *r);
/* Adds what a server has served since its last report to the charts of the cluster. */
void master_page_add_traffic(struct master_page *p, enum interface interface, const struct traffic *increase);
/* The same from the parameters of /gateway/report.  An absent or unknown interface is ignored.  DFS_EINVAL. */
int master_page_take_traffic(struct master_page *p, const struct http_params *params);
/* Writes the sums of those reports into the open object, for the followers (leader_traffic.h). */
void master_page_put_traffic(struct master_page *p, struct jsonw *w);

#endif
