/* Classifies a request by the headers that browsers add and pages cannot remove.
 *
 * Browsers send Sec-Fetch-Site only to HTTPS and loopback origins.  Over plain HTTP an <img> without a referrer has neither Origin
 * nor Referer, and a scripted navigation looks like a typed one, so the User-Agent is all that is left.  An Origin or Referer that
 * matches Host proves nothing there: a page can have its own name resolve to this server (DNS rebinding). */
#include "net/auth/browser.h"

#include <string.h>
#include <unistd.h>

#include "net/addr.h"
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

/* The host of "host", "host:port" or a URL, without a final dot.  Of an IPv6 address only the part before its first colon. */
static struct bytes host_of(struct bytes text)
{
    const char *scheme_end = text.n != 0 ? memmem(text.p, text.n, "://", 3) : NULL;
    struct bytes rest = scheme_end != NULL ? bytes_of(scheme_end + 3, (size_t)(text.p + text.n - scheme_end - 3)) : text;
    struct bytes authority = BYTES_NONE, host = BYTES_NONE;

    bytes_split(&rest, '/', &authority);
    bytes_split(&authority, ':', &host);
    return host.n != 0 && host.p[host.n - 1] == '.' ? bytes_of(host.p, host.n - 1) : host;
}

/* No top-level domain is a number, so such a host is an IPv4 address. */
bool host_may_be_rebound(const struct http_head *head, const char *const *own_names, size_t count)
{
    struct bytes host = host_of(http_header_get(head, "Host"));
    const char *dot = host.n != 0 ? memrchr(host.p, '.', host.n) : NULL;
    char machine[ADDR_HOST_MAX + 1] = "";

    if (dot == NULL)
        return false;
    struct bytes domain = bytes_of(dot + 1, (size_t)(host.p + host.n - dot - 1));

    if (bytes_u64(domain, &(uint64_t){0}) || bytes_ieq(domain, BYTES_LIT("localhost")))
        return false;
    for (size_t i = 0; i < count; i++)
        if (own_names[i] != NULL && bytes_ieq(host, host_of(bytes_str(own_names[i]))))
            return false;
    return gethostname(machine, sizeof machine - 1) != 0 || !bytes_ieq(host, bytes_str(machine));
}
