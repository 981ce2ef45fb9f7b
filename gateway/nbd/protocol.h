/* The NBD wire format: fixed newstyle negotiation, requests, and simple and structured replies.  All numbers are big-endian.
 * The parsers check everything that a client sends, so the layers behind them see only valid requests.  Pure; any thread. */
#ifndef DFS_GATEWAY_NBD_PROTOCOL_H
#define DFS_GATEWAY_NBD_PROTOCOL_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "net/text/text_buffer.h"

#define NBD_PAYLOAD_MAX (32u << 20)
#define NBD_PREFERRED_BLOCK_BYTES 4096u
#define NBD_STRING_MAX 4096u
#define NBD_RELAY_PAYLOAD_MAX     (2u << 20) /* that a relay asks its client to keep to */
#define NBD_LOCAL_SEND_BUFFER_BYTES (1 << 20) /* of a Unix socket; the default takes 1 MiB in five sends */

/* What the handshake has agreed on. */
struct nbd_session {
    uint64_t size_bytes;
    bool read_only;
    bool structured; /* structured replies */
    bool allocation; /* the metadata context base:allocation */
    bool bitmap;     /* a dirty bitmap */
    bool is_relayed; /* the server is a relay, which serves one connection */
    uint64_t key_id; /* that the client has proved, or 0 */
    /* A relay says these two with private information requests in NBD_OPT_GO, which other servers ignore. */
    bool takes_notices;
    bool was_stalled; /* its requests have made no progress on an earlier connection */
};

/* ---- the handshake ---- */

#define NBD_CLIENT_FLAGS_BYTES 4u
#define NBD_OPTION_HEADER_BYTES 16u
#define NBD_OPTION_DATA_MAX (16u << 10) /* longer data is skipped, and the option is rejected */

enum nbd_option_type {
    NBD_OPT_EXPORT_NAME = 1,
    NBD_OPT_ABORT = 2,
    NBD_OPT_LIST = 3,
    NBD_OPT_STARTTLS = 5,
    NBD_OPT_INFO = 6,
    NBD_OPT_GO = 7,
    NBD_OPT_STRUCTURED_REPLY = 8,
    NBD_OPT_LIST_META_CONTEXT = 9,
    NBD_OPT_SET_META_CONTEXT = 10,
    NBD_OPT_DFS_CLIENT = 0x64667301, /* private: struct nbd_client */
    NBD_OPT_DFS_KEY = 0x64667302,    /* private, and without data: the client will start TLS with a key */
};

#define NBD_REP_ERR_UNSUP 0x80000001u
#define NBD_REP_ERR_POLICY 0x80000002u
#define NBD_REP_ERR_INVALID 0x80000003u
#define NBD_REP_ERR_TLS_REQD 0x80000005u
#define NBD_REP_ERR_UNKNOWN 0x80000006u
#define NBD_REP_ERR_SHUTDOWN     0x80000007u /* only for a named client, which should try another gateway */
#define NBD_REP_ERR_TOO_BIG 0x80000009u
#define NBD_REP_ERR_DFS_DETACHED 0xe4667301u /* private: the disk is no longer attached to the client that reconnects */
#define NBD_REP_DFS_GATEWAYS     0x64667301u /* private: a comma list of addresses, when a client with a key names itself */

#define NBD_CLIENT_HOST_MAX   64u
#define NBD_CLIENT_NUMBER_MAX ((UINT64_C(1) << 62) - 1) /* of an id or a connection */

/* What a client says of itself before it chooses a disk.
 *
 *   OFFSET  SIZE  MEANING
 *        0     8  its id: random, and not 0.  Each attempt at a first connection has a new one.
 *        8     8  the number of this connection: not 0, and higher than that of any earlier one
 *       16     4  flags: 1 for a reconnect, 2 if it knows other gateways.  Others are rejected.
 *       20     4  the length of its host's name
 *       24        that name: letters, digits, '.', '_' and '-' */
struct nbd_client {
    uint64_t id, connection;
    bool is_reconnect, can_move;
    char host[NBD_CLIENT_HOST_MAX + 1];
};

/* Makes the name of a client's host from any text that is not empty: it is shortened, and gets '_' for other characters. */
void nbd_client_host_format(const char *text, char out[NBD_CLIENT_HOST_MAX + 1]);

struct nbd_option {
    uint32_t type;
    uint32_t length;      /* of its data */
    struct bytes name;    /* of an export: any bytes, within the data */
    bool asks_allocation; /* the queries of a metadata option match base:allocation */
    bool lists_all, lists_bitmaps; /* a listing has no query; or one that matches all dirty bitmaps */
    struct bytes bitmap;           /* the name of the first dirty bitmap that a query names, within the data; or empty */
    bool takes_notices, was_stalled; /* as in a session */
    struct nbd_client client;
};

/* False if the client has set an unknown flag; the connection must then be closed. */
bool nbd_client_flags_parse(const char in[NBD_CLIENT_FLAGS_BYTES], bool *no_zeroes);
/* Sets the type and the length.  False if the magic is wrong or the length exceeds NBD_PAYLOAD_MAX; the connection must then be
 * closed. */
bool nbd_option_header_parse(const char in[NBD_OPTION_HEADER_BYTES], struct nbd_option *out);
/* Sets the other fields from o->length bytes of data, which it does not read if they exceed NBD_OPTION_DATA_MAX.  Returns 0, or
 * the NBD_REP_ERR_* code of the reply. */
uint32_t nbd_option_data_parse(struct nbd_option *o, const char *data);

/* Each appends the server's part of one step of the handshake.  nbd_put_info() does not include the final acknowledgement. */
void nbd_put_greeting(struct text_buffer *out);
void nbd_put_ack(struct text_buffer *out, uint32_t option);
void nbd_put_error(struct text_buffer *out, uint32_t option, uint32_t code, const char *message);
void nbd_put_gateways(struct text_buffer *out, const char *list);
void nbd_put_list_entry(struct text_buffer *out, const char *name);
void nbd_put_allocation_context(struct text_buffer *out, uint32_t option);
void nbd_put_bitmap_context(struct text_buffer *out, uint32_t option, struct bytes bitmap);
void nbd_put_info(struct text_buffer *out, uint32_t option, const struct nbd_session *s);
void nbd_put_export_name_reply(struct text_buffer *out, const struct nbd_session *s, bool no_zeroes);

/* ---- transmission ---- */

#define NBD_REQUEST_BYTES 28u
#define NBD_REPLY_HEADER_MAX 28u
#define NBD_EXTENT_BYTES 8u
#define NBD_STATUS_HEADER_BYTES 24u

enum nbd_command {
    NBD_CMD_READ = 0,
    NBD_CMD_WRITE = 1,
    NBD_CMD_DISC = 2,
    NBD_CMD_FLUSH = 3,
    NBD_CMD_TRIM = 4,
    NBD_CMD_WRITE_ZEROES = 6,
    NBD_CMD_BLOCK_STATUS = 7,
    NBD_COMMANDS
};

enum nbd_command_flag {
    NBD_CMD_FLAG_FUA = 1,
    NBD_CMD_FLAG_NO_HOLE = 2,
    NBD_CMD_FLAG_DF = 4,
    NBD_CMD_FLAG_REQ_ONE = 8,
    NBD_CMD_FLAG_FAST_ZERO = 16,
};

enum nbd_error { NBD_OK = 0, NBD_EPERM = 1, NBD_EIO = 5, NBD_EINVAL = 22, NBD_ENOSPC = 28, NBD_EOVERFLOW = 75 };

/* A notice is a simple reply with this cookie, which belongs to no request.  Its error is the sum of the flags that hold.  A
 * gateway sends one in each period in which any does. */
#define NBD_NOTICE_COOKIE UINT64_MAX
#define NBD_NOTICE_MS     1000u
enum nbd_notice {
    NBD_NOTICE_WAITING = 1,  /* requests wait for a reason that every gateway would have */
    NBD_NOTICE_EXCLUDED = 2, /* the leader has excluded the gateway's node */
};
/* For how long a relay first waits for its oldest request.  That is more than the fault of another node stalls a gateway, and with
 * the default lease leaves time to move within a minute. */
#define NBD_RELAY_PATIENCE_MS 18000u

struct nbd_request {
    uint64_t cookie, offset;
    uint32_t length;
    uint16_t command, flags;
};

/* False if the magic is wrong or a write exceeds NBD_PAYLOAD_MAX; the connection must then be closed. */
bool nbd_request_parse(const char in[NBD_REQUEST_BYTES], struct nbd_request *out);
/* NBD_OK means that the command is known, and that its range is not empty and lies within the export, if it has one.  The payload
 * of a rejected write must still be consumed. */
enum nbd_error nbd_request_check(const struct nbd_request *r, const struct nbd_session *s);

/* Writes what precedes the reply's data, and returns its length.  data_bytes: of a successful read, or of the extents of a
 * successful block status for the session's first context; otherwise 0. */
size_t nbd_reply_header(char out[NBD_REPLY_HEADER_MAX], const struct nbd_request *r, const struct nbd_session *s,
                        enum nbd_error error, uint32_t data_bytes);
/* In a session with both contexts, writes what precedes the extents of the dirty bitmap, which follow those of the allocation. */
void nbd_bitmap_header(char out[NBD_STATUS_HEADER_BYTES], const struct nbd_request *r, uint32_t data_bytes);
/* Writes one extent of a block status reply.  is_set: it is dirty, or for the allocation it is mapped. */
void nbd_extent_put(char out[NBD_EXTENT_BYTES], uint32_t length, bool is_bitmap, bool is_set);

/* ---- the client's side, for a relay ---- */

#define NBD_GREETING_BYTES     18u
#define NBD_OPTION_REPLY_BYTES 20u
#define NBD_SIMPLE_REPLY_BYTES 16u

enum { NBD_REP_ACK = 1, NBD_REP_SERVER = 2, NBD_REP_INFO = 3, NBD_REP_META_CONTEXT = 4 };

struct nbd_option_reply {
    uint32_t option, type, length;
};

/* Each appends one step of the handshake. */
void nbd_put_client_flags(struct text_buffer *out);
void nbd_put_empty_option(struct text_buffer *out, enum nbd_option_type type);
void nbd_put_client(struct text_buffer *out, const struct nbd_client *client);
void nbd_put_go(struct text_buffer *out, const char *name, bool was_stalled); /* it asks for notices */
void nbd_request_put(char out[NBD_REQUEST_BYTES], const struct nbd_request *r);

/* Each returns false if the connection must be closed.  The data of an option's reply has at most NBD_STRING_MAX bytes. */
bool nbd_greeting_parse(const char in[NBD_GREETING_BYTES]);
bool nbd_option_reply_parse(const char in[NBD_OPTION_REPLY_BYTES], struct nbd_option_reply *out);
bool nbd_simple_reply_parse(const char in[NBD_SIMPLE_REPLY_BYTES], uint64_t *cookie, uint32_t *error);
/* Copies the valid addresses from the data of an NBD_REP_DFS_GATEWAYS, with commas between them. */
void nbd_gateways_parse(struct bytes data, char out[NBD_STRING_MAX + 1]);
/* Sets size_bytes and read_only if this data of an NBD_REP_INFO has them. */
void nbd_info_parse(struct bytes data, struct nbd_session *out);

#endif
