/* A line for each request, where -accessLog asks for it.  On the request's loop, in its on_close. */
#ifndef DFS_NET_HTTP_ACCESS_LOG_H
#define DFS_NET_HTTP_ACCESS_LOG_H

#include "net/http/http_server.h"

/* 499: the client went before it was answered. */
static inline int http_logged_status(const struct http_req *r)
{
    return r->replied ? r->status : 499;
}

/* A path for a log, cut to fit and before a token: with x for all that may be a cookie, and escaped so that no client can end the
 * field or line. */
void http_logged_path(struct bytes path, char *out, size_t cap);

/* The Common Log Format, then the bytes received, the seconds, the request's id, and `daemon`.  The query is left out: it may hold
 * a token. */
void http_log_access(struct http_req *r, const char *daemon);

#endif
