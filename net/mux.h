/* Carries many channels over one connection, so that the small messages of one loop step share a send and a receive.
 *
 * To its owner a channel is a struct sock like any other: it is read, written and closed with the functions of sock.h, and it
 * ends independently of the other channels. The client opens channels, and the server accepts or declines them. The connection
 * is closed with its last channel, so the owners' timeouts and limits are the only ones. If it fails, all channels are reset.
 *
 *     OFFSET  SIZE  MEANING (big-endian)
 *     0       4     channel id; its remainder by MUX_CHANNELS_MAX differs from that of every other open channel
 *     4       2     enum mux_frame
 *     6       2     length of the payload that follows; 0 except in MUX_DATA
 *
 * There is no flow control, so that an owner that does not read never delays another channel. Channels are meant for requests
 * and responses that alternate and have at most MUX_MESSAGE_MAX bytes. A request may have up to MUX_REQUEST_MAX if the server
 * has said so. A channel with more unread bytes is reset, and the connection fails if more than that is unsent for each of its
 * channels. Loop thread. */
#ifndef DFS_NET_MUX_H
#define DFS_NET_MUX_H

#include "net/sys/loop.h"
#include "net/sys/sock.h"

#define MUX_CHANNELS_MAX 64u
#define MUX_MESSAGE_MAX  (32u * 1024u)
#define MUX_REQUEST_MAX  65535u
#define MUX_HEADER_BYTES 8u

/* The HTTP response that accepts an offer names the server's limit for requests. */
#define MUX_LIMIT_HEADER     "X-Dfs-Mux-Limit"
#define MUX_REQUEST_MAX_TEXT "65535"

/* A frame for a channel that is not open is ignored, because it may have crossed the frame that ended the channel. */
enum mux_frame {
    MUX_OPEN = 1, /* from the client */
    MUX_DATA,
    MUX_CLOSE,   /* the receiver's owner reads what has arrived, and then the end of the stream */
    MUX_RESET,   /* unread bytes are dropped, and the owner's calls fail with ECONNRESET */
    MUX_DECLINE, /* from the server, which has read nothing: the calls fail with ECONNREFUSED, and no more channels are opened */
};

struct mux;
struct mux_channel;

/* Called for each channel that the client opens. It calls mux_attach() and returns true, or returns false to decline
 * the channel. `carrier` is the connection. It must not use the loop's scratch memory. */
typedef bool mux_accept_fn(void *arg, const struct sock *carrier, struct mux_channel *channel);

/* Take over the connection of `s`, which becomes channel 0 and keeps its callbacks. Both sides must do so at the same position
 * in the stream. They return false if memory runs out, and the caller must then close `s`.
 * *handle is set, and is reset to NULL once no more channels can be opened; it must outlive all channels. */
bool mux_start_client(struct sock *s, struct loop *loop, struct mux **handle);
bool mux_start_server(struct sock *s, struct loop *loop, mux_accept_fn *accept, void *arg);

/* For the client: notes the largest request that the server has offered to take. It is clamped to the two limits above. */
void mux_set_request_limit(struct mux *m, uint64_t bytes);
uint32_t mux_request_limit(const struct mux *m);
/* The connection that carries the channels. */
const struct sock *mux_sock(const struct mux *m);
/* For the client: opens no more channels, and resets the handle, if nothing has arrived after that loop time. */
void mux_retire_if_silent(struct mux *m, uint64_t since_ms);
/* For the client: returns a new channel, which must be attached at once, or NULL if there is no room or no memory. */
struct mux_channel *mux_open(struct mux *m);
/* Initializes `s` as sock_init() does. sock_close() frees the channel.
 *
 * If the client resets a channel whose bytes the other host has not acknowledged, the whole connection is reset. Otherwise the
 * kernel could still deliver an abandoned request when a network partition heals. */
void mux_attach(struct mux_channel *channel, struct sock *s, event_callback_fn on_recv, event_callback_fn on_send, void *arg);

/* Whether `s` is an open channel, and not a connection of its own. */
bool mux_is_channel(const struct sock *s);
/* Returns the connection that carries `s`, or `s` itself if it is not a channel. It is closed if the connection has failed. */
const struct sock *mux_carrier(const struct sock *s);
/* sock_set_probing() for the connection that carries `s`. It stays on while any channel wants it. */
void mux_set_probing(struct sock *s, bool on);

/* How far the connection that carries a channel has got. */
struct mux_position {
    uint64_t acknowledged_bytes; /* of its output, up to the end of the channel's last data */
    uint64_t received_bytes;
    bool is_delivered;    /* the other host has all of the channel's data */
    bool is_inside_frame; /* more input is on its way */
};
struct mux_position mux_position_of(const struct sock *channel);

#endif
