/* Parses the header fields of a GET or HEAD, chooses the representation (form) of the content that suits them, and checks whether
 * its conditions hold (RFC 9110, 13.2.2, in that order).
 *
 * A file that is stored as gzip has two forms with an entity tag each, so that a resumed download cannot mix them:
 *   "0123abcd"        the content itself; the tag that the upload returned
 *   "0123abcd-gzip"   the same as gzip, with Content-Encoding */
#include "volume/read/read_op.h"

#include <string.h>

#include "needle/check.h"
#include "net/text/ascii.h"

static const char gzip_mark[] = "-gzip\"";

struct bytes read_etag(const struct read_op *op, bool gzip, char out[READ_ETAG_MAX])
{
    vs_etag(op->nr.data_crc, out);
    if (!gzip)
        return bytes_of(out, VS_ETAG_BYTES);
    memcpy(out + VS_ETAG_BYTES - 1, gzip_mark, sizeof gzip_mark - 1);
    return bytes_of(out, READ_ETAG_MAX);
}

/* ---- header fields ---- */

/* Stores a header's value in its slot. If-Match and If-None-Match may be repeated, which is noted in more_lines. Any other field
 * that appears twice is unreliable, and is treated as empty. */
static void keep_field(struct read_wants *w, struct bytes *slot, struct bytes value)
{
    if (slot->p == NULL)
        *slot = value;
    else if (slot == &w->if_match || slot == &w->if_none_match)
        w->more_lines = true;
    else
        *slot = bytes_of("", 0);
}

void read_wants_scan(const struct http_head *h, struct read_wants *w)
{
    struct http_accept accept = {{0}, {0}, {0}};
    CHECK(w != NULL);
    for (uint32_t i = 0; i < h->header_count; i++) {
        struct bytes name = h->headers[i].name, value = h->headers[i].value;
        struct bytes *slot = NULL;
        switch (name.n) {
        case 5:
            if (bytes_ieq(name, BYTES_LIT("range")))
                slot = &w->range;
            break;
        case 8:
            if (bytes_ieq(name, BYTES_LIT("if-range")))
                slot = &w->if_range;
            else if (bytes_ieq(name, BYTES_LIT("if-match")))
                slot = &w->if_match;
            break;
        case 13:
            if (bytes_ieq(name, BYTES_LIT("if-none-match")))
                slot = &w->if_none_match;
            break;
        case 15:
            if (bytes_ieq(name, BYTES_LIT("accept-encoding")))
                http_accept_add(&accept, value);
            break;
        case 17:
            if (bytes_ieq(name, BYTES_LIT("if-modified-since")))
                slot = &w->if_modified_since;
            break;
        case 19:
            if (bytes_ieq(name, BYTES_LIT("if-unmodified-since")))
                slot = &w->if_unmodified_since;
            break;
        default:
            break;
        }
        if (slot != NULL)
            keep_field(w, slot, value);
    }
    w->gzip = http_accept_gzip(&accept);
    if (h->method == HTTP_HEAD) /* Range applies only to GET */
        w->range = BYTES_NONE;
    if (w->range.p == NULL) /* If-Range is ignored without a Range header (RFC 9110, 13.1.5) */
        w->if_range = BYTES_NONE;
}

struct needle_range read_single_range(const struct read_wants *w)
{
    struct http_range ranges[HTTP_RANGES_MAX];
    uint32_t count;
    bool is_conditional = w->if_range.p != NULL || w->if_match.p != NULL || w->if_none_match.p != NULL ||
                          w->if_modified_since.p != NULL || w->if_unmodified_since.p != NULL;
    /* The file's length is not known yet, so one beyond any real record is assumed. A range that depends on the length then ends
     * exactly there, and is rejected below. */
    const uint64_t length = (uint64_t)NEEDLE_BODY_MAX + 1;
    if (is_conditional || w->range.n == 0 || http_range_parse(w->range, length, ranges, &count) != HTTP_RANGE_OK || count != 1 ||
        ranges[0].count > NEEDLE_READ_RANGE_MAX || ranges[0].first + ranges[0].count == length)
        return (struct needle_range){0};
    return (struct needle_range){ranges[0].first, (uint32_t)ranges[0].count};
}

/* Whether the request's header `field` lists `etag`. `first` is the value of its first line; further lines are searched too. */
static bool is_named(const struct read_op *op, struct bytes first, const char *field, struct bytes etag, bool weak_ok)
{
    const struct http_head *h = &op->r->head;
    if (http_etag_listed(first, etag, weak_ok))
        return true;
    for (uint32_t i = 0; op->wants.more_lines && i < h->header_count; i++)
        if (bytes_ieq(h->headers[i].name, bytes_str(field)) && http_etag_listed(h->headers[i].value, etag, weak_ok))
            return true;
    return false;
}

/* ---- the form ---- */

/* Whether If-Range or If-Match names the uncompressed form. A client that resumes or requires that form gets it, whatever else it
 * accepts. */
static bool insists_on_plain(const struct read_op *op)
{
    const struct read_wants *w = &op->wants;
    char plain_text[READ_ETAG_MAX], gzip_text[READ_ETAG_MAX];
    if (w->if_match.p == NULL && w->if_range.p == NULL)
        return false;
    struct bytes plain = read_etag(op, false, plain_text), gzip = read_etag(op, true, gzip_text);
    if (w->if_range.p != NULL && bytes_eq(w->if_range, plain))
        return true;
    return w->if_match.p != NULL && is_named(op, w->if_match, "if-match", plain, false) &&
           !is_named(op, w->if_match, "if-match", gzip, false);
}

bool read_takes_gzip(const struct read_op *op)
{
    struct bytes named = read_override(op, "response-content-encoding");
    if (named.n > 0)
        return bytes_ieq(named, BYTES_LIT("gzip"));
    /* A request for several ranges gets the uncompressed form, because its multipart body cannot have a Content-Encoding. */
    bool several = op->wants.range.n > 0 && memchr(op->wants.range.p, ',', op->wants.range.n) != NULL;
    return op->wants.gzip && !several && !insists_on_plain(op);
}

/* ---- conditions ---- */

uint64_t read_modified_s(const struct read_op *op)
{
    uint64_t now_s = loop_wall_s(op->l->loop), t = op->nr.needle.last_modified_s;
    return t < now_s ? t : now_s;
}

/* Whether the content changed after that date. An invalid date or an unknown modification time gives false. */
static bool is_modified_since(struct bytes date, uint64_t modified_s)
{
    uint64_t t;
    return modified_s != 0 && http_date_parse(date, &t) == 0 && modified_s > t;
}

enum read_verdict read_conditions(const struct read_op *op, bool *gzip)
{
    const struct read_wants *w = &op->wants;
    uint64_t modified_s = read_modified_s(op), t;
    char text[READ_ETAG_MAX];
    if (w->if_match.p != NULL) {
        if (!is_named(op, w->if_match, "if-match", read_etag(op, *gzip, text), false))
            return READ_PRECONDITION_FAILED;
    } else if (w->if_unmodified_since.p != NULL && is_modified_since(w->if_unmodified_since, modified_s)) {
        return READ_PRECONDITION_FAILED;
    }
    if (w->if_none_match.p != NULL) {
        if (is_named(op, w->if_none_match, "if-none-match", read_etag(op, *gzip, text), true))
            return READ_NOT_MODIFIED;
        /* A client that has the other form (gzip or plain) has the content too, so it gets 304 with the tag of that form. */
        bool other = (op->nr.needle.flags & NEEDLE_COMPRESSED) != 0 &&
                     is_named(op, w->if_none_match, "if-none-match", read_etag(op, !*gzip, text), true);
        *gzip ^= other;
        return other ? READ_NOT_MODIFIED : READ_WANTED;
    }
    if (w->if_modified_since.p != NULL && modified_s != 0 && http_date_parse(w->if_modified_since, &t) == 0 && modified_s <= t)
        return READ_NOT_MODIFIED;
    return READ_WANTED;
}

bool read_range_applies(const struct read_op *op, bool gzip)
{
    struct bytes v = op->wants.if_range;
    char text[READ_ETAG_MAX];
    uint64_t t;
    if (op->wants.range.p == NULL)
        return false;
    if (v.p == NULL || bytes_eq(v, read_etag(op, gzip, text)))
        return true;
    /* A date in If-Range counts only for a file with one form, because a date cannot tell the forms apart. Clients that have seen
     * an entity tag send that instead. */
    bool one_form = (op->nr.needle.flags & NEEDLE_COMPRESSED) == 0;
    return one_form && op->nr.needle.last_modified_s != 0 && http_date_parse(v, &t) == 0 && t == read_modified_s(op);
}

struct bytes read_override(const struct read_op *op, const char *param)
{
    struct bytes v = op->params != NULL ? http_params_get(op->params, param) : BYTES_NONE;
    return v.p != NULL && http_is_value(v) ? v : BYTES_NONE;
}
