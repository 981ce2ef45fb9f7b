/* The master's page for people.  A million volumes take too long for one step of the loop, so they are searched a slice at a time,
 * for one request after the other.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_PAGE_H
#define DFS_MASTER_HEALTH_PAGE_H

struct http_req;
struct master_page;
struct master_server;

/* DFS_ENOMEM. */
int master_page_new(struct master_server *m, struct master_page **out);
/* Refuses the requests that wait; before the HTTP servers end.  The other comes after them.  Both take NULL. */
void master_page_stop(struct master_page *p);
void master_page_free(struct master_page *p);

/* Answers, now or later; with 503 when too many wait. */
void master_page_serve(struct master_page *p, struct http_req *r);
/* Notes for the history how long an assign or a look-up took. */
void master_page_time(struct master_page *p, const struct http_req *r);

#endif
