/* Rebuilds a response's Cache-Control (RFC 9111, 5.2.2) and Expires, so that no shared cache gets a private response, and no cache
 * uses a blob after it has expired.  The values that were *asked for* come from the blob's upload or from the read's query. */
#include "volume/read/cache_limits.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "net/http/http_util.h"
#include "net/text/ascii.h"

#define DIRECTIVE_TEXT_MAX 24u          /* the longest text of one directive, with its separator and its number */
#define AGE_MAX_S          (1ull << 31) /* greater ages are reduced to this (RFC 9111, 1.2.2) */
#define HEURISTIC_DIVISOR  10u          /* caches estimate a lifetime of a tenth of the content's age (RFC 9111, 4.2.2) */

/* The directives that are kept.  stale-while-revalidate and stale-if-error are not, because they prolong the use of a response. */
static const struct directive {
    const char *name;
    bool is_age, is_for_shared;
} directives[] = {
    {.name = "private"},
    {.name = "public", .is_for_shared = true},
    {.name = "max-age", .is_age = true},
    {.name = "s-maxage", .is_age = true, .is_for_shared = true},
    {.name = "no-cache"},
    {.name = "no-store"},
    {.name = "no-transform"},
    {.name = "must-revalidate"},
    {.name = "proxy-revalidate"},
    {.name = "immutable"},
};

/* The text of Cache-Control, in which each directive appears at most once. */
struct control {
    bool has[ARRAY_LEN(directives)];
    char text[ARRAY_LEN(directives) * DIRECTIVE_TEXT_MAX];
    size_t n;
};

/* Parses the number of seconds in a directive such as max-age.  It may be quoted, and a value that is no number counts as 0. */
static uint64_t parse_age_s(struct bytes v)
{
    uint64_t age_s = 0;
    for (size_t i = v.n > 0 && v.p[0] == '"'; i < v.n && ascii_is_digit(v.p[i]); i++)
        age_s = min_u64(age_s * 10 + (uint64_t)(v.p[i] - '0'), AGE_MAX_S);
    return age_s;
}

/* Appends a directive to c if it is known, new and allowed, and limits its age to left_s.  A list of fields after `private` or
 * `no-cache` is dropped, so that the directive applies to the whole response. */
static void add_directive(struct control *c, struct bytes directive, bool is_private, uint64_t left_s)
{
    struct bytes name = BYTES_NONE;
    bytes_split(&directive, '=', &name);
    for (size_t i = 0; i < ARRAY_LEN(directives); i++) {
        const struct directive *d = &directives[i];
        if (c->has[i] || (is_private && d->is_for_shared) || !bytes_ieq(bytes_trim(name), bytes_str(d->name)))
            continue;
        c->has[i] = true;
        c->n += (size_t)snprintf(c->text + c->n, sizeof c->text - c->n, "%s%s", c->n > 0 ? ", " : "", d->name);
        if (d->is_age)
            c->n += (size_t)snprintf(c->text + c->n, sizeof c->text - c->n, "=%" PRIu64,
                                     min_u64(parse_age_s(bytes_trim(directive)), left_s));
    }
}

static struct bytes limit_control(struct control *c, struct bytes asked, struct cache_limits limits, uint64_t now_s)
{
    uint64_t left_s = limits.expiry_s == 0 ? UINT64_MAX : limits.expiry_s - min_u64(limits.expiry_s, now_s);
    *c = (struct control){0};
    if (limits.is_private)
        add_directive(c, BYTES_LIT("private"), true, left_s);
    for (struct bytes directive; bytes_split(&asked, ',', &directive);)
        add_directive(c, directive, limits.is_private, left_s);
    return bytes_of(c->text, c->n);
}

/* Returns the Expires date: the one that was asked for, but no later than the blob's expiry.  An invalid date counts as long past.
 * If none was asked for, the date is what a cache would estimate from the blob's age, because a later one would keep a deleted blob
 * in caches for longer.  Caches prefer max-age to this date. */
static struct bytes limit_expires(struct bytes asked, struct cache_limits limits, uint64_t now_s, char out[HTTP_DATE_BYTES + 1])
{
    uint64_t age_s = limits.modified_s != 0 ? now_s - min_u64(now_s, limits.modified_s) : 0;
    uint64_t asked_s = now_s + age_s / HEURISTIC_DIVISOR;
    if (asked.n > 0 && http_date_parse(asked, &asked_s) != 0)
        asked_s = 0;
    http_date_format(min_u64(asked_s, limits.expiry_s), out);
    return bytes_of(out, HTTP_DATE_BYTES);
}

void cache_add_headers(struct http_req *r, struct cache_limits limits, struct bytes control, struct bytes expires)
{
    struct control limited;
    char date[HTTP_DATE_BYTES + 1];
    if (cache_is_limited(limits))
        control = limit_control(&limited, control, limits, loop_wall_s(r->loop));
    if (limits.expiry_s != 0)
        expires = limit_expires(expires, limits, loop_wall_s(r->loop), date);
    if (control.n > 0)
        http_reply_header(r, "Cache-Control", control);
    if (expires.n > 0)
        http_reply_header(r, "Expires", expires);
}

/* Matches the ends of names, because CDNs obey headers of their own such as CDN-Cache-Control (RFC 9213). */
bool cache_forbids_header(struct cache_limits limits, struct bytes name)
{
    static const struct bytes endings[] = {BYTES_LIT("-cache-control"), BYTES_LIT("surrogate-control"), BYTES_LIT("edge-control"),
                                           BYTES_LIT("x-accel-expires")};
    for (size_t i = 0; cache_is_limited(limits) && i < ARRAY_LEN(endings); i++)
        if (name.n >= endings[i].n && bytes_ieq(bytes_of(name.p + name.n - endings[i].n, endings[i].n), endings[i]))
            return true;
    return false;
}
