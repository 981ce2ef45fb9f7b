/* Writes a line per request if -accessLog is set.  Called on the request's loop, from its on_close. */
#ifndef DFS_NET_HTTP_ACCESS_LOG_H
#define DFS_NET_HTTP_ACCESS_LOG_H

#include "net/http/http_server.h"

/* 499: the client disconnected before the response. */
static inline int http_logged_status(const struct http_req *r)
{
    return r->replied ? r->status : 499;
}

/* Formats a path for a log.  It is truncated to fit and before any token, anything that may be a cookie becomes x, and it is
 * escaped so that a client cannot end the field or line. */
void http_logged_path(struct bytes path, char *out, size_t cap);

/* The Common Log Format, then the bytes received, the seconds, the request's id, and `daemon`.  The query is left out: it may hold
 * a token. */
void http_log_access(struct http_req *r, const char *daemon);
/* The same for a path that has no file id, so that nothing in it is masked.  client: its address.  user: who sent it, or
 * "-".  more: the last fields.  None needs escaping, and together they have at most 400 bytes. */
void http_log_access_by(struct http_req *r, const char *client, const char *user, const char *more);

#define ACCESS_ITEM_PATH_MAX 1100u

/* One of the things that a request has done in a batch, as the request that would have done only that. */
struct access_item {
    const char *method;
    struct bytes path; /* at most ACCESS_ITEM_PATH_MAX bytes, which are all shown */
    int status;
};

/* Like http_log_access_by().  The line has the time and the id of the request, and no bytes. */
void http_log_access_item(struct http_req *r, const struct access_item *item, const char *client, const char *user,
                          const char *more);

#endif
