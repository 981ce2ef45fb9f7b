/* Distinguishes requests caused by a web page from those of programs.  A page acts with its viewer's address and
 * client certificate, so neither may authorize its requests.  Pure; any thread. */
#ifndef DFS_NET_AUTH_BROWSER_H
#define DFS_NET_AUTH_BROWSER_H

#include "net/http/http_parse.h"

enum initiator {
    INITIATOR_USER,        /* a program */
    INITIATOR_SAME_ORIGIN, /* a page of the origin that is asked, as the browser attests */
    INITIATOR_ANY_PAGE,    /* any other request of a browser */
};

/* Who has caused the request, as far as its headers show. */
enum initiator initiator_of(const struct http_head *head);
/* Whether the header Host has a name that a page from the internet could have made resolve to this server (DNS rebinding).  That
 * is any name with a dot, except those below `localhost`, this machine's, and the hosts of the given names or URLs, which may be
 * NULL. */
bool host_may_be_rebound(const struct http_head *head, const char *const *own_names, size_t count);

#endif
