/* Builds the request that carries a file to the server of another replica (a peer), and decodes its headers on the receiving side.
 *
 * The request has one of two formats: a multipart form, which SeaweedFS understands too, or the raw ("bare") bytes with the name
 * and media type in headers. Both share one array of pieces, in which the form's head and tail surround the data, so the data is
 * never copied. Each format is built on first use, and then serves all peers and all retries of the write. */
#include "volume/replica/replica_body.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "volume/engine/stage.h"
#include "volume/http/handlers.h"

#define ESCAPED_MAX (3 * NEEDLE_NAME_MAX + 1)

/* Escapes quotes and backslashes for a form. Control characters, which names stored by other software may contain, become '_'. */
static int quote(struct bytes in, char *out)
{
    int n = 0;
    for (size_t i = 0; i < in.n; i++) {
        if (in.p[i] == '"' || in.p[i] == '\\')
            out[n++] = '\\';
        out[n++] = ascii_is_control(in.p[i]) ? '_' : in.p[i];
    }
    return n;
}

static bool is_line(struct bytes text)
{
    for (size_t i = 0; i < text.n; i++)
        if (ascii_is_control(text.p[i]))
            return false;
    return true;
}

/* Builds the text that precedes the data in a form, and the text that follows it. */
static int make_envelope(struct replica_body *b, const char *boundary)
{
    const struct needle *meta = b->meta;
    char name[2 * NEEDLE_NAME_MAX + 2], type[NEEDLE_MIME_MAX + 32] = "";
    int n = quote(meta->name.n <= NEEDLE_NAME_MAX ? meta->name : BYTES_NONE, name);
    if (meta->mime.n > 0 && meta->mime.n <= NEEDLE_MIME_MAX && is_line(meta->mime))
        snprintf(type, sizeof type, "Content-Type: %.*s\r\n", (int)meta->mime.n, meta->mime.p);
    if (asprintf(&b->head, "--%s\r\nContent-Disposition: form-data; name=\"file\"; filename=\"%.*s\"\r\n%s%s\r\n", boundary, n,
                 name, type, b->compressed ? "Content-Encoding: gzip\r\n" : "") < 0) {
        b->head = NULL;
        return DFS_ENOMEM;
    }
    if (asprintf(&b->tail, "\r\n--%s--\r\n", boundary) < 0) {
        b->tail = NULL;
        return DFS_ENOMEM;
    }
    return 0;
}

/* Writes a header "Seaweed-Key: value" for each of the file's custom attributes (`pairs`, a JSON object), and returns the total
 * length. Attributes that cannot be headers are skipped. */
static size_t put_pairs(struct bytes pairs, char *out, size_t cap)
{
    json_t *doc = pairs.n > 0 ? json_loadb(pairs.p, pairs.n, 0, NULL) : NULL;
    size_t n = 0;
    const char *key;
    json_t *value;
    json_object_foreach(doc, key, value) {
        const char *v = json_string_value(value);
        if (v == NULL || strpbrk(v, "\r\n") != NULL || strpbrk(key, "\r\n: ") != NULL)
            continue;
        int len = snprintf(out + n, cap - n, "Seaweed-%s: %s\r\n", key, v);
        if (len < 0 || (size_t)len >= cap - n)
            break;
        n += (size_t)len;
    }
    out[n] = '\0';
    json_decref(doc);
    return n;
}

bool replica_body_can_carry(struct bytes pairs)
{
    json_t *doc = pairs.n > 0 ? json_loadb(pairs.p, pairs.n, 0, NULL) : NULL, *value;
    size_t bytes = 0, count = json_object_size(doc);
    const char *key;
    json_object_foreach(doc, key, value)
        bytes += strlen("Seaweed-: \r\n") + strlen(key) + json_string_length(value);
    json_decref(doc);
    return bytes <= HTTP_FORWARDED_BYTES_MAX && count <= HTTP_FORWARDED_HEADERS_MAX;
}

/* Allocates the request's header lines: `first`, and then those that both formats have. */
static int make_headers(const struct replica_body *b, const char *first, char **out)
{
    const struct needle *meta = b->meta;
    size_t cap = strlen(first) + strlen(b->more_headers) + 64 + 4 * meta->pairs.n;
    char *text = malloc(cap);
    if (text == NULL)
        return DFS_ENOMEM;
    size_t n = (size_t)snprintf(text, cap, "%s%sX-Dfs-Flags: %02x\r\n", first, b->more_headers, meta->flags);
    put_pairs(meta->pairs, text + n, cap - n);
    *out = text;
    return 0;
}

/* Percent-encodes a name or media type for a header. */
static const char *escape(struct bytes in, char out[ESCAPED_MAX])
{
    char *w = out;
    for (size_t i = 0; i < in.n && in.n <= NEEDLE_NAME_MAX; i++) {
        char c = in.p[i] != '\0' ? in.p[i] : '_'; /* replace a NUL, which no name received over HTTP contains */
        if (ascii_is_alnum(c) || c == '.')
            *w++ = c;
        else
            w = ascii_put_percent(w, c);
    }
    *w = '\0';
    return out;
}

static int make_form(struct replica_body *b)
{
    char boundary[RAND_TEXT_BYTES + 1], first[128];
    rand_text(boundary);
    int rc = make_envelope(b, boundary);
    if (rc != 0)
        return rc;
    b->pieces[0] = bytes_str(b->head);
    b->pieces[1 + b->data_count] = bytes_str(b->tail);
    snprintf(first, sizeof first, "Content-Type: multipart/form-data; boundary=%s\r\n" REPLICA_HEADER ": ask\r\n", boundary);
    return make_headers(b, first, &b->form_headers);
}

/* Builds the headers for raw bytes. There is no Content-Type, so a server that does not support raw bytes looks for a form, finds
 * none, and stores nothing. */
static int make_bare(struct replica_body *b)
{
    char name[ESCAPED_MAX], type[ESCAPED_MAX], first[2 * ESCAPED_MAX + 128];
    snprintf(first, sizeof first, REPLICA_HEADER ": bytes\r\nX-Dfs-Name: %s\r\nX-Dfs-Type: %s\r\n%s", escape(b->meta->name, name),
             escape(b->meta->mime, type), b->compressed ? "Content-Encoding: gzip\r\n" : "");
    return make_headers(b, first, &b->bare_headers);
}

int replica_body_request(struct replica_body *b, bool bare, struct bytes *headers, const struct bytes **pieces, uint32_t *count)
{
    int rc = 0;
    if (bare && b->bare_headers == NULL)
        rc = make_bare(b);
    else if (!bare && b->form_headers == NULL)
        rc = make_form(b);
    if (rc != 0)
        return rc;
    *headers = bytes_str(bare ? b->bare_headers : b->form_headers);
    *pieces = bare ? b->pieces + 1 : b->pieces;
    *count = bare ? b->data_count : b->data_count + 2;
    return 0;
}

int replica_body_init(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct bytes *data,
                      uint32_t count, uint64_t text_bytes, uint32_t crc)
{
    b->pieces = calloc(count + 2, sizeof *b->pieces);
    if (b->pieces == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < count; i++) {
        b->pieces[1 + i] = data[i];
        b->data_bytes += data[i].n;
    }
    b->meta = meta;
    b->more_headers = more_headers;
    b->data_count = count;
    b->text_bytes = text_bytes;
    b->crc = crc;
    b->compressed = (meta->flags & NEEDLE_COMPRESSED) != 0;
    return 0;
}

int replica_body_init_staged(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct stage *stage,
                             uint64_t text_bytes)
{
    b->stage = stage;
    if (stage == NULL)
        return replica_body_init(b, meta, more_headers, NULL, 0, text_bytes, 0);
    if (!stage_in_memory(stage)) { /* the upload is buffered in a file, so the one piece gives only its length */
        struct bytes whole = bytes_of(NULL, stage_bytes(stage));
        return replica_body_init(b, meta, more_headers, &whole, 1, text_bytes, stage_crc(stage));
    }
    uint32_t count = (uint32_t)stage_pieces(stage);
    struct bytes *data = calloc(count + 1, sizeof *data);
    if (data == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < count; i++)
        data[i] = stage_piece(stage, i);
    int rc = replica_body_init(b, meta, more_headers, data, count, text_bytes, stage_crc(stage));
    free(data);
    return rc;
}

void replica_body_release(struct replica_body *b)
{
    free(b->pieces);
    free(b->head);
    free(b->tail);
    free(b->form_headers);
    free(b->bare_headers);
    memset(b, 0, sizeof *b);
}

/* ---- the receiving side ---- */
bool replica_body_is_bare(const struct http_head *head)
{
    return bytes_eq(http_header_get(head, REPLICA_HEADER), BYTES_LIT("bytes"));
}

static int unescape(struct bytes in, char out[REPLICA_TEXT_MAX], struct bytes *text)
{
    char buf[ESCAPED_MAX];
    size_t n;
    *text = BYTES_NONE;
    if (in.n == 0)
        return 0;
    if (in.n >= sizeof buf || http_percent_decode(in, false, buf, &n) != 0 || n > NEEDLE_NAME_MAX)
        return DFS_EINVAL;
    memcpy(out, buf, n);
    *text = bytes_of(out, n);
    return 0;
}

int replica_body_texts(const struct http_head *head, char name[REPLICA_TEXT_MAX], struct bytes *name_out,
                       char type[REPLICA_TEXT_MAX], struct bytes *type_out)
{
    int rc = unescape(http_header_get(head, "X-Dfs-Name"), name, name_out);
    return rc != 0 ? rc : unescape(http_header_get(head, "X-Dfs-Type"), type, type_out);
}
