/* A line for each request, where -accessLog asks for it.  On the request's loop, in its on_close. */
#ifndef DFS_NET_HTTP_ACCESS_LOG_H
#define DFS_NET_HTTP_ACCESS_LOG_H

#include "net/http/http_server.h"

/* 499: the client went before it was answered. */
static inline int http_logged_status(const struct http_req *r)
{
    return r->replied ? r->status : 499;
}

/* The Common Log Format, then the bytes received, the seconds, the request's id, and `daemon`.  The query is left out: it may hold
 * a token. */
void http_log_access(struct http_req *r, const char *daemon);

#endif
