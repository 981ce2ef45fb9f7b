/* Parses and encodes the messages of the NBD protocol.  The names of the constants are those of its specification. */
#include "gateway/nbd/protocol.h"

#include <stdio.h>

#include "net/addr.h"
#include "net/text/ascii.h"

#define NBD_MAGIC UINT64_C(0x4e42444d41474943)        /* "NBDMAGIC" */
#define NBD_OPTION_MAGIC UINT64_C(0x49484156454f5054) /* "IHAVEOPT" */
#define NBD_OPTION_REPLY_MAGIC UINT64_C(0x3e889045565a9)
#define NBD_REQUEST_MAGIC 0x25609513u
#define NBD_SIMPLE_REPLY_MAGIC 0x67446698u
#define NBD_STRUCTURED_REPLY_MAGIC 0x668e33efu

#define ALLOCATION_CONTEXT "base:allocation"
#define ALLOCATION_CONTEXT_ID 1u
#define BITMAP_PREFIX             "qemu:dirty-bitmap:"
#define BITMAP_CONTEXT_ID         2u
#define EXPORT_NAME_PADDING_BYTES 124u
#define CHUNK_HEADER_BYTES 20u

enum { NBD_FLAG_FIXED_NEWSTYLE = 1, NBD_FLAG_NO_ZEROES = 2 };
enum {
    NBD_FLAG_HAS_FLAGS = 1 << 0,
    NBD_FLAG_READ_ONLY = 1 << 1,
    NBD_FLAG_SEND_FLUSH = 1 << 2,
    NBD_FLAG_SEND_FUA = 1 << 3,
    NBD_FLAG_SEND_TRIM = 1 << 5,
    NBD_FLAG_SEND_WRITE_ZEROES = 1 << 6,
    NBD_FLAG_SEND_DF = 1 << 7,
    NBD_FLAG_CAN_MULTI_CONN = 1 << 8,
    NBD_FLAG_SEND_FAST_ZERO = 1 << 11,
};
enum { CLIENT_RECONNECTS = 1, CLIENT_CAN_MOVE = 2 };
enum { NBD_INFO_EXPORT = 0, NBD_INFO_BLOCK_SIZE = 3, NBD_INFO_DFS_NOTICES = 0x6401, NBD_INFO_DFS_STALLED = 0x6402 };
enum { NBD_REPLY_FLAG_DONE = 1 };
enum { NBD_REPLY_TYPE_OFFSET_DATA = 1, NBD_REPLY_TYPE_BLOCK_STATUS = 5, NBD_REPLY_TYPE_ERROR = 0x8001 };
enum { NBD_STATE_HOLE = 1, NBD_STATE_ZERO = 2, NBD_STATE_DIRTY = 1 };

/* ---- options ---- */

bool nbd_client_flags_parse(const char in[NBD_CLIENT_FLAGS_BYTES], bool *no_zeroes)
{
    uint32_t flags = be32_get(in);

    *no_zeroes = (flags & NBD_FLAG_NO_ZEROES) != 0;
    return (flags & ~(uint32_t)(NBD_FLAG_FIXED_NEWSTYLE | NBD_FLAG_NO_ZEROES)) == 0;
}

bool nbd_option_header_parse(const char in[NBD_OPTION_HEADER_BYTES], struct nbd_option *out)
{
    *out = (struct nbd_option){.type = be32_get(in + 8), .length = be32_get(in + 12)};
    return be64_get(in) == NBD_OPTION_MAGIC && out->length <= NBD_PAYLOAD_MAX;
}

static bool take(struct bytes *rest, size_t n, struct bytes *out)
{
    if (rest->n < n)
        return false;
    *out = bytes_of(rest->p, n);
    *rest = bytes_of(rest->p + n, rest->n - n);
    return true;
}

static bool take_string(struct bytes *rest, struct bytes *out)
{
    struct bytes length;

    return take(rest, 4, &length) && be32_get(length.p) <= NBD_STRING_MAX && take(rest, be32_get(length.p), out);
}

/* The client's information requests are not looked at, because the reply always has all that there is. */
static bool parse_info(struct nbd_option *o, struct bytes rest)
{
    struct bytes count, request;

    if (!take_string(&rest, &o->name) || !take(&rest, 2, &count) || rest.n != (size_t)2 * be16_get(count.p))
        return false;
    while (take(&rest, 2, &request)) {
        o->takes_notices |= be16_get(request.p) == NBD_INFO_DFS_NOTICES;
        o->was_stalled |= be16_get(request.p) == NBD_INFO_DFS_STALLED;
    }
    return true;
}

static bool parse_meta_context(struct nbd_option *o, struct bytes rest)
{
    bool lists = o->type == NBD_OPT_LIST_META_CONTEXT;
    struct bytes count, query, prefix;

    if (!take_string(&rest, &o->name) || !take(&rest, 4, &count))
        return false;
    o->asks_allocation = o->lists_all = lists && be32_get(count.p) == 0;
    for (uint32_t i = be32_get(count.p); i > 0; i--) {
        if (!take_string(&rest, &query))
            return false;
        o->asks_allocation |= bytes_eq(query, BYTES_LIT(ALLOCATION_CONTEXT)) || (lists && bytes_eq(query, BYTES_LIT("base:")));
        o->lists_bitmaps |= lists && (bytes_eq(query, BYTES_LIT("qemu:")) || bytes_eq(query, BYTES_LIT(BITMAP_PREFIX)));
        if (o->bitmap.n == 0 && take(&query, strlen(BITMAP_PREFIX), &prefix) && bytes_eq(prefix, BYTES_LIT(BITMAP_PREFIX)))
            o->bitmap = query;
    }
    return rest.n == 0;
}

static bool host_allows(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-';
}

void nbd_client_host_format(const char *text, char out[NBD_CLIENT_HOST_MAX + 1])
{
    size_t n = strnlen(text, NBD_CLIENT_HOST_MAX);

    for (size_t i = 0; i < n; i++)
        out[i] = host_allows(text[i]) ? text[i] : '_';
    out[n] = '\0';
}

static bool parse_client(struct nbd_client *out, struct bytes rest)
{
    struct bytes head, host;

    if (!take(&rest, 8 + 8 + 4, &head) || !take_string(&rest, &host) || rest.n != 0 || host.n == 0 || host.n > NBD_CLIENT_HOST_MAX)
        return false;
    uint32_t flags = be32_get(head.p + 16);

    *out = (struct nbd_client){.id = be64_get(head.p),
                               .connection = be64_get(head.p + 8),
                               .is_reconnect = (flags & CLIENT_RECONNECTS) != 0,
                               .can_move = (flags & CLIENT_CAN_MOVE) != 0};
    for (size_t i = 0; i < host.n; i++)
        if (!host_allows(out->host[i] = host.p[i]))
            return false;
    return out->id != 0 && out->id <= NBD_CLIENT_NUMBER_MAX && out->connection != 0 && out->connection <= NBD_CLIENT_NUMBER_MAX &&
           flags <= (CLIENT_RECONNECTS | CLIENT_CAN_MOVE);
}

uint32_t nbd_option_data_parse(struct nbd_option *o, const char *data)
{
    struct bytes all = bytes_of(data, o->length);

    switch (o->type) {
    case NBD_OPT_ABORT:
        return 0;
    case NBD_OPT_LIST:
    case NBD_OPT_STARTTLS:
    case NBD_OPT_DFS_KEY:
    case NBD_OPT_STRUCTURED_REPLY:
        return o->length == 0 ? 0 : NBD_REP_ERR_INVALID;
    case NBD_OPT_EXPORT_NAME:
        if (o->length > NBD_STRING_MAX)
            return NBD_REP_ERR_TOO_BIG;
        o->name = all;
        return 0;
    case NBD_OPT_INFO:
    case NBD_OPT_GO:
        if (o->length > NBD_OPTION_DATA_MAX)
            return NBD_REP_ERR_TOO_BIG;
        return parse_info(o, all) ? 0 : NBD_REP_ERR_INVALID;
    case NBD_OPT_LIST_META_CONTEXT:
    case NBD_OPT_SET_META_CONTEXT:
        if (o->length > NBD_OPTION_DATA_MAX)
            return NBD_REP_ERR_TOO_BIG;
        return parse_meta_context(o, all) ? 0 : NBD_REP_ERR_INVALID;
    case NBD_OPT_DFS_CLIENT:
        if (o->length > NBD_OPTION_DATA_MAX)
            return NBD_REP_ERR_TOO_BIG;
        return parse_client(&o->client, all) ? 0 : NBD_REP_ERR_INVALID;
    default:
        return NBD_REP_ERR_UNSUP;
    }
}

/* ---- replies to options ---- */

static void put_number(struct text_buffer *out, uint64_t value, size_t width)
{
    char number[8];

    be64_put(number, value);
    text_append(out, bytes_of(number + sizeof number - width, width));
}

static void put_reply_header(struct text_buffer *out, uint32_t option, uint32_t type, size_t length)
{
    put_number(out, NBD_OPTION_REPLY_MAGIC, 8);
    put_number(out, option, 4);
    put_number(out, type, 4);
    put_number(out, length, 4);
}

void nbd_put_greeting(struct text_buffer *out)
{
    put_number(out, NBD_MAGIC, 8);
    put_number(out, NBD_OPTION_MAGIC, 8);
    put_number(out, NBD_FLAG_FIXED_NEWSTYLE | NBD_FLAG_NO_ZEROES, 2);
}

void nbd_put_ack(struct text_buffer *out, uint32_t option)
{
    put_reply_header(out, option, NBD_REP_ACK, 0);
}

void nbd_put_error(struct text_buffer *out, uint32_t option, uint32_t code, const char *message)
{
    put_reply_header(out, option, code, strlen(message));
    text_append(out, bytes_str(message));
}

void nbd_put_gateways(struct text_buffer *out, const char *list)
{
    put_reply_header(out, NBD_OPT_DFS_CLIENT, NBD_REP_DFS_GATEWAYS, strlen(list));
    text_append(out, bytes_str(list));
}

void nbd_put_list_entry(struct text_buffer *out, const char *name)
{
    put_reply_header(out, NBD_OPT_LIST, NBD_REP_SERVER, 4 + strlen(name));
    put_number(out, strlen(name), 4);
    text_append(out, bytes_str(name));
}

void nbd_put_allocation_context(struct text_buffer *out, uint32_t option)
{
    put_reply_header(out, option, NBD_REP_META_CONTEXT, 4 + strlen(ALLOCATION_CONTEXT));
    put_number(out, option == NBD_OPT_SET_META_CONTEXT ? ALLOCATION_CONTEXT_ID : 0, 4);
    text_append(out, BYTES_LIT(ALLOCATION_CONTEXT));
}

void nbd_put_bitmap_context(struct text_buffer *out, uint32_t option, struct bytes bitmap)
{
    put_reply_header(out, option, NBD_REP_META_CONTEXT, 4 + strlen(BITMAP_PREFIX) + bitmap.n);
    put_number(out, option == NBD_OPT_SET_META_CONTEXT ? BITMAP_CONTEXT_ID : 0, 4);
    text_append(out, BYTES_LIT(BITMAP_PREFIX));
    text_append(out, bitmap);
}

/* Every write is durable and visible to all connections when it is acknowledged, so FLUSH, FUA and MULTI_CONN cost nothing. */
static void put_size_and_flags(struct text_buffer *out, const struct nbd_session *s)
{
    unsigned flags = NBD_FLAG_HAS_FLAGS | NBD_FLAG_SEND_FLUSH | NBD_FLAG_SEND_FUA | (s->is_relayed ? 0 : NBD_FLAG_CAN_MULTI_CONN);

    flags |= s->read_only ? NBD_FLAG_READ_ONLY : NBD_FLAG_SEND_TRIM | NBD_FLAG_SEND_WRITE_ZEROES | NBD_FLAG_SEND_FAST_ZERO;
    flags |= s->structured ? NBD_FLAG_SEND_DF : 0;
    put_number(out, s->size_bytes, 8);
    put_number(out, flags, 2);
}

void nbd_put_info(struct text_buffer *out, uint32_t option, const struct nbd_session *s)
{
    put_reply_header(out, option, NBD_REP_INFO, 2 + 8 + 2);
    put_number(out, NBD_INFO_EXPORT, 2);
    put_size_and_flags(out, s);

    put_reply_header(out, option, NBD_REP_INFO, 2 + 3 * 4);
    put_number(out, NBD_INFO_BLOCK_SIZE, 2);
    put_number(out, 1, 4);
    put_number(out, NBD_PREFERRED_BLOCK_BYTES, 4);
    put_number(out, s->is_relayed ? NBD_RELAY_PAYLOAD_MAX : NBD_PAYLOAD_MAX, 4);
}

void nbd_put_export_name_reply(struct text_buffer *out, const struct nbd_session *s, bool no_zeroes)
{
    static const char padding[EXPORT_NAME_PADDING_BYTES];

    put_size_and_flags(out, s);
    if (!no_zeroes)
        text_append(out, bytes_of(padding, sizeof padding));
}

/* ---- requests ---- */

bool nbd_request_parse(const char in[NBD_REQUEST_BYTES], struct nbd_request *out)
{
    *out = (struct nbd_request){
        .flags = be16_get(in + 4),
        .command = be16_get(in + 6),
        .cookie = be64_get(in + 8),
        .offset = be64_get(in + 16),
        .length = be32_get(in + 24),
    };
    return be32_get(in) == NBD_REQUEST_MAGIC && (out->command != NBD_CMD_WRITE || out->length <= NBD_PAYLOAD_MAX);
}

/* FUA is valid for every command. */
static bool has_valid_flags(const struct nbd_request *r, const struct nbd_session *s)
{
    unsigned valid = NBD_CMD_FLAG_FUA;

    if (r->command == NBD_CMD_READ && s->structured)
        valid |= NBD_CMD_FLAG_DF;
    else if (r->command == NBD_CMD_WRITE_ZEROES)
        valid |= NBD_CMD_FLAG_NO_HOLE | NBD_CMD_FLAG_FAST_ZERO;
    else if (r->command == NBD_CMD_BLOCK_STATUS)
        valid |= NBD_CMD_FLAG_REQ_ONE;
    return (r->flags & ~valid) == 0;
}

static enum nbd_error check_range(const struct nbd_request *r, const struct nbd_session *s, enum nbd_error past_the_end)
{
    if (r->length == 0)
        return NBD_EINVAL;
    return r->offset <= s->size_bytes && r->length <= s->size_bytes - r->offset ? NBD_OK : past_the_end;
}

enum nbd_error nbd_request_check(const struct nbd_request *r, const struct nbd_session *s)
{
    if (!has_valid_flags(r, s))
        return NBD_EINVAL;
    switch (r->command) {
    case NBD_CMD_READ:
        if (r->length > NBD_PAYLOAD_MAX)
            return s->structured ? NBD_EOVERFLOW : NBD_EINVAL;
        return check_range(r, s, NBD_EINVAL);
    case NBD_CMD_WRITE:
    case NBD_CMD_WRITE_ZEROES:
        return s->read_only ? NBD_EPERM : check_range(r, s, NBD_ENOSPC);
    case NBD_CMD_TRIM:
        return s->read_only ? NBD_EPERM : check_range(r, s, NBD_EINVAL);
    case NBD_CMD_BLOCK_STATUS:
        return s->allocation || s->bitmap ? check_range(r, s, NBD_EINVAL) : NBD_EINVAL;
    case NBD_CMD_FLUSH:
        return r->offset == 0 && r->length == 0 ? NBD_OK : NBD_EINVAL;
    default:
        return NBD_EINVAL;
    }
}

/* ---- replies to requests ---- */

/* Begins the last chunk of a reply.  prefix_bytes: the part of its payload that precedes the data. */
static size_t put_chunk_header(char *out, const struct nbd_request *r, uint16_t type, uint32_t prefix_bytes, uint32_t data_bytes)
{
    be32_put(out, NBD_STRUCTURED_REPLY_MAGIC);
    be16_put(out + 4, NBD_REPLY_FLAG_DONE);
    be16_put(out + 6, type);
    be64_put(out + 8, r->cookie);
    be32_put(out + 16, prefix_bytes + data_bytes);
    return CHUNK_HEADER_BYTES + prefix_bytes;
}

size_t nbd_reply_header(char out[NBD_REPLY_HEADER_MAX], const struct nbd_request *r, const struct nbd_session *s,
                        enum nbd_error error, uint32_t data_bytes)
{
    char *prefix = out + CHUNK_HEADER_BYTES;

    if (!s->structured || (r->command != NBD_CMD_READ && r->command != NBD_CMD_BLOCK_STATUS)) {
        be32_put(out, NBD_SIMPLE_REPLY_MAGIC);
        be32_put(out + 4, error);
        be64_put(out + 8, r->cookie);
        return NBD_SIMPLE_REPLY_BYTES;
    }
    if (error != NBD_OK) {
        be32_put(prefix, error);
        be16_put(prefix + 4, 0); /* the length of a message */
        return put_chunk_header(out, r, NBD_REPLY_TYPE_ERROR, 6, 0);
    }
    if (r->command == NBD_CMD_READ) {
        be64_put(prefix, r->offset);
        return put_chunk_header(out, r, NBD_REPLY_TYPE_OFFSET_DATA, 8, data_bytes);
    }
    be32_put(prefix, s->allocation ? ALLOCATION_CONTEXT_ID : BITMAP_CONTEXT_ID);
    put_chunk_header(out, r, NBD_REPLY_TYPE_BLOCK_STATUS, 4, data_bytes);
    if (s->allocation && s->bitmap)
        be16_put(out + 4, 0); /* another chunk follows */
    return NBD_STATUS_HEADER_BYTES;
}

void nbd_bitmap_header(char out[NBD_STATUS_HEADER_BYTES], const struct nbd_request *r, uint32_t data_bytes)
{
    be32_put(out + CHUNK_HEADER_BYTES, BITMAP_CONTEXT_ID);
    put_chunk_header(out, r, NBD_REPLY_TYPE_BLOCK_STATUS, 4, data_bytes);
}

void nbd_extent_put(char out[NBD_EXTENT_BYTES], uint32_t length, bool is_bitmap, bool is_set)
{
    be32_put(out, length);
    if (is_bitmap)
        be32_put(out + 4, is_set ? NBD_STATE_DIRTY : 0);
    else
        be32_put(out + 4, is_set ? 0 : NBD_STATE_HOLE | NBD_STATE_ZERO);
}

/* ---- the client's side ---- */

void nbd_put_client_flags(struct text_buffer *out)
{
    put_number(out, NBD_FLAG_FIXED_NEWSTYLE, 4);
}

static void put_option_header(struct text_buffer *out, uint32_t option, size_t length)
{
    put_number(out, NBD_OPTION_MAGIC, 8);
    put_number(out, option, 4);
    put_number(out, length, 4);
}

void nbd_put_empty_option(struct text_buffer *out, enum nbd_option_type type)
{
    put_option_header(out, type, 0);
}

void nbd_put_client(struct text_buffer *out, const struct nbd_client *client)
{
    put_option_header(out, NBD_OPT_DFS_CLIENT, 8 + 8 + 4 + 4 + strlen(client->host));
    put_number(out, client->id, 8);
    put_number(out, client->connection, 8);
    put_number(out, (client->is_reconnect ? CLIENT_RECONNECTS : 0) | (client->can_move ? CLIENT_CAN_MOVE : 0), 4);
    put_number(out, strlen(client->host), 4);
    text_append(out, bytes_str(client->host));
}

void nbd_put_go(struct text_buffer *out, const char *name, bool was_stalled)
{
    size_t requests = was_stalled ? 2 : 1;

    put_option_header(out, NBD_OPT_GO, 4 + strlen(name) + 2 + 2 * requests);
    put_number(out, strlen(name), 4);
    text_append(out, bytes_str(name));
    put_number(out, requests, 2);
    put_number(out, NBD_INFO_DFS_NOTICES, 2);
    if (was_stalled)
        put_number(out, NBD_INFO_DFS_STALLED, 2);
}

void nbd_request_put(char out[NBD_REQUEST_BYTES], const struct nbd_request *r)
{
    be32_put(out, NBD_REQUEST_MAGIC);
    be16_put(out + 4, r->flags);
    be16_put(out + 6, r->command);
    be64_put(out + 8, r->cookie);
    be64_put(out + 16, r->offset);
    be32_put(out + 24, r->length);
}

bool nbd_greeting_parse(const char in[NBD_GREETING_BYTES])
{
    return be64_get(in) == NBD_MAGIC && be64_get(in + 8) == NBD_OPTION_MAGIC && (be16_get(in + 16) & NBD_FLAG_FIXED_NEWSTYLE) != 0;
}

bool nbd_option_reply_parse(const char in[NBD_OPTION_REPLY_BYTES], struct nbd_option_reply *out)
{
    *out = (struct nbd_option_reply){.option = be32_get(in + 8), .type = be32_get(in + 12), .length = be32_get(in + 16)};
    return be64_get(in) == NBD_OPTION_REPLY_MAGIC && out->length <= NBD_STRING_MAX;
}

bool nbd_simple_reply_parse(const char in[NBD_SIMPLE_REPLY_BYTES], uint64_t *cookie, uint32_t *error)
{
    *error = be32_get(in + 4);
    *cookie = be64_get(in + 8);
    return be32_get(in) == NBD_SIMPLE_REPLY_MAGIC;
}

void nbd_gateways_parse(struct bytes data, char out[NBD_STRING_MAX + 1])
{
    size_t n = 0;

    out[0] = '\0';
    for (struct bytes address; bytes_split(&data, ',', &address);)
        if (addr_parse(address, &(struct addr){0}) == 0 && n + 1 + address.n <= NBD_STRING_MAX)
            n += (size_t)snprintf(out + n, NBD_STRING_MAX + 1 - n, "%s%.*s", n != 0 ? "," : "", (int)address.n, address.p);
}

void nbd_info_parse(struct bytes data, struct nbd_session *out)
{
    if (data.n != 2 + 8 + 2 || be16_get(data.p) != NBD_INFO_EXPORT)
        return;
    out->size_bytes = be64_get(data.p + 2);
    out->read_only = (be16_get(data.p + 2 + 8) & NBD_FLAG_READ_ONLY) != 0;
}
