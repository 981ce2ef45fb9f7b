/* Classifies a request by the headers that browsers add and pages cannot remove.
 *
 * Browsers send Sec-Fetch-Site only to HTTPS and loopback origins.  Over plain HTTP an <img> without a referrer has neither Origin
 * nor Referer, and a scripted navigation looks like a typed one, so the User-Agent is all that is left.  An Origin or Referer that
 * matches Host proves nothing there: a page can have its own name resolve to this server (DNS rebinding). */
#include "net/auth/browser.h"

#include <string.h>

#include "net/text/ascii.h"

static bool has_header(const struct http_head *head, const char *name)
{
    return http_header_get(head, name).p != NULL;
}

/* PowerShell's web commands also call themselves Mozilla. */
static bool is_browser(struct bytes user_agent)
{
    return bytes_contains(user_agent, BYTES_LIT("Mozilla/")) && !bytes_contains(user_agent, BYTES_LIT("PowerShell/"));
}

enum initiator initiator_of(const struct http_head *head)
{
    struct bytes site = http_header_get(head, "Sec-Fetch-Site");

    if (bytes_eq(site, BYTES_LIT("same-origin")))
        return INITIATOR_SAME_ORIGIN;
    /* "none" stands for a typed address, but also for a link in a mail, and for wherever either is redirected. */
    if (site.p != NULL || has_header(head, "Origin") || has_header(head, "Referer") ||
        is_browser(http_header_get(head, "User-Agent")))
        return INITIATOR_ANY_PAGE;
    return INITIATOR_USER;
}
