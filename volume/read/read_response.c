/* Builds the response to a GET or HEAD once the file is found: its status, its headers, and the ranges to send.
 *
 * read_response() is the entry point, and takes these steps on the request's loop:
 *
 *   1. The request's conditions may end it with 304 or 412 (read_settled()).
 *   2. A request for a scaled image is handed to image_response.c.
 *   3. The ranges are chosen, or the status is 416.
 *   4. The body is counted against the download limit, which may make the read wait or go to a peer (read_limit.c).
 *   5. The headers are added. A file's *pairs* are the headers that were stored with it, as JSON.
 *   6. A small body is sent from memory at once. read_body.c streams any other.
 *
 * Each path releases the struct read_op or passes it on, so the caller must not use it afterwards. */
#include "volume/read/read_op.h"

#include <inttypes.h>
#include <jansson.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/expiry.h"
#include "net/gzip.h"
#include "net/range_list.h"
#include "net/text/ascii.h"
#include "volume/read/cache_limits.h"
#include "volume/read/image_response.h"
#include "volume/read/range_list_read.h"
#include "volume/read/summed_chunk.h"

/* ---- headers that the request or the file can override ---- */

/* Returns the stored pair with that name, or nothing if there is none that is a valid header value. */
static struct bytes pair_get(json_t *pairs, const char *name)
{
    const char *key;
    json_t *value;
    json_object_foreach(pairs, key, value) {
        struct bytes v = bytes_of(json_string_value(value), json_string_length(value));
        if (json_is_string(value) && bytes_ieq(bytes_str(key), bytes_str(name)) && v.n > 0 && http_is_value(v))
            return v;
    }
    return BYTES_NONE;
}

/* The headers that a request or a file can set. Each is sent once: a query parameter takes precedence over a stored pair, and a
 * pair over the server's default. */
enum said { SAID_TYPE, SAID_DISPOSITION, SAID_ENCODING, SAID_LANGUAGE, SAID_CACHE, SAID_EXPIRES, SAID_COUNT };
static const struct {
    const char *name, *param;
} said[SAID_COUNT] = {
    [SAID_TYPE] = {"Content-Type", "response-content-type"},
    [SAID_DISPOSITION] = {"Content-Disposition", "response-content-disposition"},
    [SAID_ENCODING] = {"Content-Encoding", "response-content-encoding"},
    [SAID_LANGUAGE] = {"Content-Language", "response-content-language"},
    [SAID_CACHE] = {"Cache-Control", "response-cache-control"},
    [SAID_EXPIRES] = {"Expires", "response-expires"},
};

/* Returns the value of a header from the query, or else from the stored pairs. It is empty if neither has one. */
static struct bytes say(const struct read_op *op, json_t *pairs, enum said what)
{
    struct bytes v = read_override(op, said[what].param);
    return v.n > 0 || pairs == NULL ? v : pair_get(pairs, said[what].name);
}

static void add_said(struct read_op *op, json_t *pairs, enum said what)
{
    struct bytes v = say(op, pairs, what);
    if (v.n > 0)
        http_reply_header(op->r, said[what].name, v);
}

static struct cache_limits limits_of(const struct read_op *op)
{
    struct cache_limits limits = cache_limits_of(op->nr.read_deleted, needle_expiry_s(op->nr.version, &op->nr.needle));
    limits.modified_s = op->nr.needle.last_modified_s;
    return limits;
}

static void add_caching(struct read_op *op, json_t *pairs, struct cache_limits limits)
{
    cache_add_headers(op->r, limits, say(op, pairs, SAID_CACHE), say(op, pairs, SAID_EXPIRES));
}

/* Whether the server sets this header itself, so that a stored pair with this name would duplicate it. */
static bool is_responses_own(struct bytes name)
{
    static const struct bytes own[] = {
        BYTES_LIT("accept-ranges"), BYTES_LIT("access-control-allow-credentials"), BYTES_LIT("access-control-allow-origin"),
        BYTES_LIT("access-control-expose-headers"), BYTES_LIT("content-range"), BYTES_LIT("etag"), BYTES_LIT("last-modified"),
        BYTES_LIT("vary"), BYTES_LIT("x-amz-request-id"), BYTES_LIT("x-dfs-reason"), BYTES_LIT(STALE_HEADER),
        BYTES_LIT(DOUBTED_HEADER), BYTES_LIT("x-file-store"),
    };
    for (size_t i = 0; i < ARRAY_LEN(own); i++)
        if (bytes_ieq(name, own[i]))
            return true;
    for (size_t i = 0; i < SAID_COUNT; i++)
        if (bytes_ieq(name, bytes_str(said[i].name)))
            return true;
    return false;
}

static void add_pairs(struct http_req *r, json_t *pairs, struct cache_limits limits)
{
    const char *key;
    json_t *value;
    json_object_foreach(pairs, key, value) {
        if (json_is_string(value) && !is_responses_own(bytes_str(key)) && !cache_forbids_header(limits, bytes_str(key)))
            http_reply_header(r, key, bytes_of(json_string_value(value), json_string_length(value)));
    }
}

/* ---- headers ---- */

/* Returns the stored media type. If that is missing or generic, the extension in the URL or in the name decides. */
static struct bytes content_type(const struct read_op *op, struct bytes name)
{
    const struct needle *n = &op->nr.needle;
    struct bytes octets = BYTES_LIT("application/octet-stream");
    bool stored = n->mime.n > 0;
    if (stored && !(n->mime.n >= octets.n && bytes_ieq(bytes_of(n->mime.p, octets.n), octets)))
        return n->mime;
    struct bytes ext = op->ext.n > 0 ? op->ext : http_name_ext(name);
    struct bytes type = ext.n > 0 ? http_mime_by_ext(ext) : BYTES_NONE;
    return type.p != NULL ? type : stored ? n->mime : octets;
}

static void add_disposition(struct read_op *op, struct bytes name, json_t *pairs)
{
    char text[3 * NEEDLE_NAME_MAX + 64];
    struct bytes v = say(op, pairs, SAID_DISPOSITION);
    if (v.n == 0 && name.n > 0)
        v = bytes_of(text, http_disposition_format(op->attachment, needle_text_fit(name, NEEDLE_NAME_MAX), text));
    if (v.n > 0)
        http_reply_header(op->r, "Content-Disposition", v);
}

/* Adds the headers that identify this representation of the content, and its modification time. */
static void add_validators(struct read_op *op, bool gzip)
{
    struct http_req *r = op->r;
    char etag[READ_ETAG_MAX], date[HTTP_DATE_BYTES + 1];
    if (op->stale)
        http_reply_header(r, STALE_HEADER, BYTES_LIT("true"));
    if (op->nr.is_doubted && op->relayed)
        http_reply_header(r, DOUBTED_HEADER, BYTES_LIT("true"));
    http_reply_own_header(r, BYTES_LIT("ETag"), read_etag(op, gzip, etag));
    if (op->nr.needle.last_modified_s != 0) {
        http_date_format(read_modified_s(op), date);
        http_reply_own_header(r, BYTES_LIT("Last-Modified"), bytes_of(date, HTTP_DATE_BYTES));
    }
    if ((op->nr.needle.flags & NEEDLE_COMPRESSED) != 0)
        http_reply_header(r, "Vary", BYTES_LIT("Accept-Encoding"));
}

static void add_headers(struct read_op *op, bool gzip, struct bytes name, json_t *pairs)
{
    struct http_req *r = op->r;
    add_validators(op, gzip);
    http_reply_own_header(r, BYTES_LIT("Accept-Ranges"), BYTES_LIT("bytes"));
    if (op->mf != NULL)
        http_reply_header(r, "X-File-Store", BYTES_LIT("chunked"));
    if (op->image != NULL && image_unscaled(op->image) != NULL)
        http_reply_header(r, "X-Dfs-Reason", bytes_str(image_unscaled(op->image)));
    if (op->multi) /* the type and encoding apply to the parts, not to the multipart body */
        http_reply_headerf(r, "Content-Type", "multipart/byteranges; boundary=%s", op->boundary);
    else
        http_reply_header(r, "Content-Type", op->type);
    if (op->encoding.n > 0 && !op->multi)
        http_reply_header(r, "Content-Encoding", op->encoding);
    add_disposition(op, name, pairs);
    struct cache_limits limits = limits_of(op);
    if (op->params == NULL && pairs == NULL && !cache_is_limited(limits))
        return;
    add_said(op, pairs, SAID_LANGUAGE);
    add_caching(op, pairs, limits);
    add_pairs(r, pairs, limits);
}

/* Parses the file's stored headers; NULL if there are none. A chunk of an S3 object has checksums in their place, which are skipped
 * because they are of no use to its reader. */
static json_t *load_pairs(const struct read_op *op)
{
    const struct needle *n = &op->nr.needle;
    if (n->pairs.n == 0 || read_is_summed_chunk(&op->nr))
        return NULL;
    return json_loadb(n->pairs.p, n->pairs.n, 0, NULL);
}

/* ---- the representation ---- */

/* Whether the client wants a gzip file as it is. For a file whose media type is gzip, "/3,01637037d6.gz" means the file itself, not
 * its decompressed content. */
static bool is_asked_as_gzip_file(const struct read_op *op)
{
    struct bytes mime = op->nr.needle.mime;
    return bytes_ieq(op->ext, BYTES_LIT(".gz")) &&
           (bytes_ieq(mime, BYTES_LIT("application/gzip")) || bytes_ieq(mime, BYTES_LIT("application/x-gzip")));
}

enum read_form read_form(const struct read_op *op)
{
    bool flagged = (op->nr.needle.flags & NEEDLE_COMPRESSED) != 0;
    bool seen = op->nr.in_memory && !op->nr.meta_only;
    /* Send the bytes as stored unless they really are gzip: in volumes written by other software, the flag may be wrong. */
    if (!flagged || (seen && !gzip_looks_like(op->nr.data)) || is_asked_as_gzip_file(op))
        return READ_AS_STORED;
    return read_takes_gzip(op) ? READ_GZIP : READ_INFLATED;
}

/* ---- short responses ---- */

bool read_settled(struct read_op *op, bool gzip)
{
    struct http_req *r = op->r;
    enum read_verdict v = read_conditions(op, &gzip);
    if (v == READ_WANTED)
        return false;
    http_reply_begin(r, v == READ_NOT_MODIFIED ? 304 : 412);
    add_validators(op, gzip);
    if (v == READ_NOT_MODIFIED) { /* add the caching headers, with which a cache refreshes its entry (RFC 9110, 15.4.5) */
        json_t *pairs = load_pairs(op);
        add_caching(op, pairs, limits_of(op));
        json_decref(pairs);
    }
    http_reply_bytes(r, BYTES_NONE);
    read_op_release(op);
    return true;
}

/* Responds with 416 to ranges that all lie outside the content. */
static void reply_outside(struct read_op *op, bool gzip)
{
    struct http_req *r = op->r;
    http_reply_begin(r, 416);
    add_validators(op, gzip);
    http_reply_header(r, "Accept-Ranges", BYTES_LIT("bytes"));
    http_reply_headerf(r, "Content-Range", "bytes */%" PRIu64, op->length);
    http_reply_header(r, "Content-Type", BYTES_LIT("text/plain; charset=utf-8"));
    http_reply_bytes(r, BYTES_LIT("invalid range: failed to overlap\n"));
    read_op_release(op);
}

static void respond_from_memory(struct read_op *op, struct bytes data)
{
    struct http_req *r = op->r;
    http_reply_bytes(r, bytes_of(data.p + op->ranges[0].first, op->ranges[0].count));
    read_op_release(op);
}

/* ---- the response ---- */

/* Chooses the media type and encoding. For a response with several ranges both are copied, because the headers of its parts are
 * built later, when the originals may be gone. */
static void choose_labels(struct read_op *op, struct bytes name, bool gzip, json_t *pairs)
{
    op->type = say(op, pairs, SAID_TYPE);
    if (op->type.n == 0)
        op->type = content_type(op, name);
    op->encoding = read_override(op, said[SAID_ENCODING].param);
    if (op->encoding.n == 0)
        op->encoding = gzip ? BYTES_LIT("gzip") : say(op, pairs, SAID_ENCODING);
    if (op->multi) {
        op->type = vs_keep(op->r, op->type);
        op->encoding = vs_keep(op->r, op->encoding);
    }
}

/* Chooses the ranges to send, and the status. Returns false if no range is satisfiable, which means 416. */
static bool choose_ranges(struct read_op *op, uint64_t length, bool gzip, int *status)
{
    enum http_range_verdict verdict = HTTP_RANGE_NONE;
    op->length = length;
    if (read_range_applies(op, gzip))
        verdict = http_range_parse(op->wants.range, length, op->ranges, &op->range_count);
    if (verdict == HTTP_RANGE_UNSATISFIABLE)
        return false;
    if (verdict == HTTP_RANGE_NONE) {
        op->ranges[0] = (struct http_range){0, length};
        op->range_count = length > 0 ? 1 : 0;
    }
    op->multi = op->range_count > 1;
    *status = verdict == HTTP_RANGE_OK ? 206 : 200;
    return true;
}

void read_response(struct read_op *op, uint64_t length, bool gzip_encoding)
{
    struct http_req *r = op->r;
    struct bytes name = op->url_name.n > 0 ? op->url_name : op->nr.needle.name;
    int status;

    if (read_settled(op, gzip_encoding))
        return;
    if (image_is_wanted(op, name)) {
        image_response(op, name, length, gzip_encoding);
        return;
    }
    if (!choose_ranges(op, length, gzip_encoding, &status)) {
        reply_outside(op, gzip_encoding);
        return;
    }
    json_t *pairs = load_pairs(op);
    choose_labels(op, name, gzip_encoding, pairs);
    uint64_t body_bytes = op->multi ? read_multipart_bytes(op) : op->range_count == 1 ? op->ranges[0].count : 0;
    if (!read_limit_acquire(op, body_bytes)) {
        json_decref(pairs);
        return;
    }
    http_reply_begin(r, status);
    phases_reply(r);
    add_headers(op, gzip_encoding, name, pairs);
    json_decref(pairs);
    if (status == 206 && !op->multi)
        http_reply_headerf(r, "Content-Range", "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, op->ranges[0].first,
                           op->ranges[0].first + op->ranges[0].count - 1, length);
    if (body_bytes == 0) {
        http_reply_bytes(r, BYTES_NONE);
        read_op_release(op);
    } else if (!op->head && op->fetch == NULL && op->nr.in_memory && !op->multi) {
        respond_from_memory(op, op->nr.data);
    } else {
        read_body_start(op, body_bytes);
    }
}

/* ---- verify=false ---- */

/* Responds with a range that was read with the query parameter verify=false. Neither the checksum nor the metadata was read, so the
 * response has no ETag, no Last-Modified and no stored headers. */
void read_unverified_response(struct read_op *op)
{
    struct http_req *r = op->r;
    uint64_t first = op->nr.range.first, count = op->nr.data.n, length = op->nr.needle.data_bytes;

    if (!read_limit_acquire(op, count))
        return;
    http_reply_begin(r, count > 0 ? 206 : 416);
    if (op->stale)
        http_reply_header(r, STALE_HEADER, BYTES_LIT("true"));
    /* Tell the client that it may list several ranges in one request. A proxying server is not told, because it would pass the
     * offer on as its own. */
    else if (!op->relayed && range_list_is_offered(&op->nr))
        http_reply_own_header(r, BYTES_LIT(RANGE_LIST_OFFER_HEADER), BYTES_LIT("true"));
    http_reply_own_header(r, BYTES_LIT("Content-Type"), BYTES_LIT("application/octet-stream"));
    cache_add_headers(r, cache_limits_of(op->nr.read_deleted, 0), BYTES_NONE, BYTES_NONE);
    if (count > 0)
        http_reply_headerf(r, "Content-Range", "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, first, first + count - 1, length);
    else
        http_reply_headerf(r, "Content-Range", "bytes */%" PRIu64, length);
    op->ranges[0] = (struct http_range){0, count};
    op->range_count = 1;
    if (count <= NEEDLE_READ_SMALL_MAX)
        respond_from_memory(op, op->nr.data);
    else
        read_body_start(op, count);
}
