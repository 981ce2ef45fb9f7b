/* Combines the ways to undo what nginx and HAProxy change.  DESIGN.md lists them. */
#include "gateway/s3/auth/originals.h"

#include "needle/check.h"
#include "net/text/ascii.h"

#define HEAD_BYTES_MAX 8192u /* each original of a wrong signature is hashed, so a longer head has only itself */

/* Headers about the transfer, with the one value that clients give them.  No handler depends on them. */
static const struct removed_header {
    const char *name, *value;
} removed_headers[] = {
    {"accept-encoding", "identity"}, {"connection", "keep-alive"},     {"content-length", "0"},
    {"expect", "100-continue"},      {"transfer-encoding", "chunked"},
};

static_assert(HTTP_HEADERS_MAX + ARRAY_LEN(removed_headers) + 1 <= ARRAY_LEN(((struct http_head *)NULL)->headers),
              "a head has room for a request's headers, the restored ones and Host");

/* nginx replaces Connection.  A chunked body has a length that is not known yet. */
static bool is_removed(const struct http_head *head, const char *name)
{
    if (strcmp(name, "connection") == 0)
        return !bytes_eq(http_header_get(head, name), BYTES_LIT("keep-alive"));
    return http_header_get(head, name).p == NULL && !(head->chunked && strcmp(name, "content-length") == 0);
}

static bool signs_removed_header(const struct http_head *head, struct bytes signed_names)
{
    for (struct bytes name; bytes_split(&signed_names, ';', &name);)
        for (const struct removed_header *h = removed_headers; h < removed_headers + ARRAY_LEN(removed_headers); h++)
            if (bytes_eq(name, bytes_str(h->name)) && is_removed(head, h->name))
                return true;
    return false;
}

/* Clients omit a default port, which nginx's "$host:$server_port" adds.  If the port was dropped instead, and there is no
 * X-Forwarded-Port, the best guess is that the proxy listens on the same port as the gateway. */
static void add_hosts(struct originals *o, struct s3_request *r)
{
    struct bytes host = r->sender.host, suffix = sender_port_suffix(&r->sender);

    if (!bytes_eq(host, o->hosts[0]))
        o->hosts[o->host_count++] = host;
    if (bytes_eq(suffix, BYTES_LIT(":80")) || bytes_eq(suffix, BYTES_LIT(":443")))
        o->hosts[o->host_count++] = bytes_of(host.p, host.n - suffix.n);
    if (host.n == 0 || suffix.n != 0)
        return;
    unsigned port = r->sender.port != 0 ? r->sender.port : r->gateway->port;
    const char *with_port = arena_printf(&r->arena, "%.*s:%u", (int)host.n, host.p, port);
    if (with_port != NULL)
        o->hosts[o->host_count++] = bytes_str(with_port);
}

/* Version 2 signs the path as the client has encoded it, which is usually the canonical form of Version 4. */
static void add_canonical_path(struct originals *o, struct s3_request *r)
{
    struct bytes sent = o->paths[0];
    struct text_buffer canonical = {0};
    char decoded[HEAD_BYTES_MAX];
    size_t n;

    if (http_percent_decode(sent, false, decoded, &n) != 0)
        return;
    sigv4_append_encoded(&canonical, bytes_of(decoded, n), true);
    const char *path = canonical.failed ? NULL : arena_text(&r->arena, bytes_of(canonical.data, canonical.len));
    if (path != NULL && !bytes_eq(bytes_str(path), sent))
        o->paths[o->path_count++] = bytes_str(path);
    text_release(&canonical);
}

void originals_init(struct originals *o, struct s3_request *r, const struct signature *s)
{
    const struct http_head *head = &r->http->head;

    *o = (struct originals){
        .count = 1,
        .head = head,
        .hosts = {http_header_get(head, "host")},
        .paths = {head->raw_path},
        .host_count = 1,
        .path_count = 1,
        .header_sets = 1,
        .method_count = 1,
    };
    if (head->head_bytes > HEAD_BYTES_MAX)
        return;
    if (s->kind == SIGNATURE_V4)
        add_hosts(o, r);
    else
        add_canonical_path(o, r);
    o->header_sets += signs_removed_header(head, s->signed_headers);
    o->method_count += r->sender.is_proxied && head->method == HTTP_GET && http_header_get(head, "authorization").n != 0;
    o->count = o->host_count * o->path_count * o->header_sets * o->method_count;
}

static void set_header(struct http_head *head, const char *name, struct bytes value)
{
    uint32_t i = 0;

    while (i < head->header_count && !bytes_ieq(head->headers[i].name, bytes_str(name)))
        i++;
    CHECK(i < ARRAY_LEN(head->headers));
    head->header_count += i == head->header_count;
    head->headers[i] = (struct http_header){bytes_str(name), value};
}

/* Takes the next digit of an index whose digits have different bases. */
static uint32_t choose(uint32_t *index, uint32_t choices)
{
    uint32_t choice = *index % choices;

    *index /= choices;
    return choice;
}

void originals_get(const struct originals *o, uint32_t index, struct http_head *out)
{
    CHECK(index < o->count);
    uint32_t host = choose(&index, o->host_count);

    *out = *o->head;
    if (host != 0)
        set_header(out, "host", o->hosts[host]);
    out->raw_path = o->paths[choose(&index, o->path_count)];
    if (choose(&index, o->header_sets) != 0)
        for (const struct removed_header *h = removed_headers; h < removed_headers + ARRAY_LEN(removed_headers); h++)
            if (is_removed(o->head, h->name))
                set_header(out, h->name, bytes_str(h->value));
    if (choose(&index, o->method_count) != 0) {
        out->method = HTTP_HEAD;
        out->method_text = BYTES_LIT("HEAD");
    }
}
