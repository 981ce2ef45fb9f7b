/* Fuzzes what an NBD client sends: its flags, options up to the choice of an export, and then requests.  Whatever is accepted must
 * lie within its buffer or within the export. */
#include <stdlib.h>

#include "gateway/journal/root.h"
#include "gateway/nbd/catalog.h"
#include "gateway/nbd/protocol.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *take(struct bytes *in, size_t n)
{
    const char *p = in->p;

    if (in->n < n)
        return NULL;
    *in = bytes_of(p + n, in->n - n);
    return p;
}

/* The data is copied so that the sanitizer sees a read past its end.  Data that the gateway skips is not there at all. */
static bool ends_handshake(struct nbd_option *o, const char *data, struct nbd_session *s)
{
    size_t kept = o->length <= NBD_OPTION_DATA_MAX ? o->length : 0;
    char *copy = malloc(max_u64(kept, 1));
    struct export_name name;

    CHECK(copy != NULL);
    memcpy(copy, data, kept);
    bool is_valid = nbd_option_data_parse(o, copy) == 0;
    CHECK(!is_valid || o->name.n == 0 || (o->name.p >= copy && o->name.p + o->name.n <= copy + kept));
    bool has_name = is_valid && export_name_parse(o->name, &name);
    if (has_name) {
        CHECK(bytes_eq(o->name, bytes_str(name.text)) && name.parts.disk[0] != '\0' && pin_is_snapshot(name.parts.snapshot));
        s->read_only = name.parts.snapshot[0] != '\0';
    }
    s->structured |= is_valid && o->type == NBD_OPT_STRUCTURED_REPLY;
    s->allocation |= is_valid && o->type == NBD_OPT_SET_META_CONTEXT && s->structured && o->asks_allocation;
    CHECK(o->bitmap.n == 0 || (o->bitmap.p >= copy && o->bitmap.p + o->bitmap.n <= copy + kept));
    s->bitmap |= is_valid && o->type == NBD_OPT_SET_META_CONTEXT && s->structured && o->bitmap.n != 0;
    if (is_valid && o->type == NBD_OPT_DFS_CLIENT) {
        const struct nbd_client *c = &o->client;

        CHECK(c->id != 0 && c->connection != 0 && (c->id | c->connection) >> 62 == 0 && c->host[0] != '\0');
        CHECK(strlen(c->host) == o->length - 24 && strpbrk(c->host, " \"'`<&$\\\n") == NULL);
    }
    free(copy);
    return has_name && (o->type == NBD_OPT_GO || o->type == NBD_OPT_EXPORT_NAME);
}

static void check_request(const struct nbd_request *r, const struct nbd_session *s)
{
    enum nbd_error error = nbd_request_check(r, s);
    bool changes = r->command == NBD_CMD_WRITE || r->command == NBD_CMD_TRIM || r->command == NBD_CMD_WRITE_ZEROES;
    char header[NBD_REPLY_HEADER_MAX];

    CHECK(nbd_reply_header(header, r, s, error, 0) <= sizeof header && be64_get(header + 8) == r->cookie);
    if (error != NBD_OK || r->command == NBD_CMD_FLUSH)
        return;
    CHECK(r->command < NBD_COMMANDS && r->length != 0 && (__uint128_t)r->offset + r->length <= s->size_bytes);
    CHECK(r->length <= NBD_PAYLOAD_MAX || (r->command != NBD_CMD_READ && r->command != NBD_CMD_WRITE));
    CHECK(!changes || !s->read_only);
}

/* The same bytes as a relay would get them from a gateway. */
static void parse_as_relay(struct bytes in)
{
    const char *p = take(&in, NBD_GREETING_BYTES);
    struct nbd_option_reply reply;
    struct nbd_session session;
    char gateways[NBD_STRING_MAX + 1];

    if (p == NULL || !nbd_greeting_parse(p))
        return;
    while ((p = take(&in, NBD_OPTION_REPLY_BYTES)) != NULL && nbd_option_reply_parse(p, &reply)) {
        CHECK(reply.length <= NBD_STRING_MAX);
        if ((p = take(&in, reply.length)) == NULL)
            return;
        nbd_info_parse(bytes_of(p, reply.length), &session);
        nbd_gateways_parse(bytes_of(p, reply.length), gateways);
        CHECK(strlen(gateways) <= reply.length);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct nbd_session session = {.size_bytes = UINT64_C(10) << 30};
    struct bytes in = bytes_of(data, size);
    const char *p = take(&in, NBD_CLIENT_FLAGS_BYTES);
    struct nbd_request request;
    struct nbd_option option;
    bool no_zeroes;

    parse_as_relay(bytes_of(data, size));
    if (p == NULL || !nbd_client_flags_parse(p, &no_zeroes))
        return 0;
    do {
        p = take(&in, NBD_OPTION_HEADER_BYTES);
        if (p == NULL || !nbd_option_header_parse(p, &option) || (p = take(&in, option.length)) == NULL)
            return 0;
    } while (!ends_handshake(&option, p, &session));
    while ((p = take(&in, NBD_REQUEST_BYTES)) != NULL && nbd_request_parse(p, &request)) {
        check_request(&request, &session);
        if (request.command == NBD_CMD_WRITE && take(&in, request.length) == NULL)
            break;
    }
    return 0;
}
