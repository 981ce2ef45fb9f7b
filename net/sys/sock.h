/* Every socket call of the program: the layer where tests refuse, reset, delay or drop traffic between two addresses
 * (tests/support/bad_link.h).
 *
 * Descriptors come from sock_listen(), sock_accept() and sock_connect(), may go to another loop, and are then given to a struct
 * sock, which its owner embeds:
 *
 *     sock_init(&c->sock, loop_base(loop), fd, on_recv, on_send, c);
 *     n = sock_send(&c->sock, p, len);              // never waits; -1 and EAGAIN: not yet
 *     sock_wait_send(&c->sock, n < (ssize_t)len);   // on_send() when it is worth another try
 *     sock_close(&c->sock, false);
 *
 * Results are those of the system calls: -1 and errno, never EINTR.  A struct sock belongs to the thread of its event base.
 *
 * TLS is a layer of a struct sock (net/tls/tls.h).  Owners need not know of it as long as they keep to this:
 * - They wait for a call, not for a direction: a send that has to receive first is waited for by sock_wait_send(), whatever the
 *   send event is then registered for.
 * - A callback is a reason to try again and no promise: the call may say EAGAIN once more.
 * - They need not empty the socket: what was decrypted and is not fetched makes on_recv() come again, as waiting bytes do.
 * - Bytes that a send did not take are the next that they offer.  Other bytes may break the connection.
 * - sock_send_file() need not be sendfile(2). */
#ifndef DFS_NET_SYS_SOCK_H
#define DFS_NET_SYS_SOCK_H

#include <event2/event.h>
#include <event2/event_struct.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/uio.h>

/* The system calls themselves: same arguments, same results. */
struct sock_ops {
    int (*connect)(int fd, const struct sockaddr *to, socklen_t to_len);
    int (*accept4)(int fd, struct sockaddr *peer, socklen_t *peer_len, int flags);
    int (*getsockopt)(int fd, int level, int name, void *value, socklen_t *len);
    ssize_t (*recv)(int fd, void *buf, size_t n, int flags);
    ssize_t (*send)(int fd, const void *buf, size_t n, int flags);
    ssize_t (*sendmsg)(int fd, const struct msghdr *msg, int flags);
    ssize_t (*sendfile)(int fd, int file, off_t *pos, size_t n);
    int (*close)(int fd);
};

/* For tests, before any loop runs: replaces the system calls; NULL restores them.  The table must outlive its use. */
void sock_set_ops(const struct sock_ops *ops);

/* ---- descriptors: TCP, non-blocking, close-on-exec ---- */

/* A socket that is neither bound nor connected.  Any thread, like the rest of this section. */
int sock_new(int family);
/* With SO_REUSEADDR.  The IPv6 wildcard accepts IPv4, too, whatever net.ipv6.bindv6only says. */
int sock_listen(const struct sockaddr *at, socklen_t at_len, int backlog);
/* A Unix socket that the user and group of the process may connect to.  It replaces a socket at which nobody listens; any other
 * file gives EADDRINUSE.  The caller removes the file in the end. */
int sock_listen_unix(const char *path, int backlog);
/* The connection fails once the peer's host has been silent for about so many seconds, even if nothing is being sent. */
void sock_keep_alive(int fd, unsigned silent_s);
/* Asks for a send buffer of that size; the kernel limits it to net.core.wmem_max.  TCP does better on its own. */
void sock_set_send_buffer(int fd, int bytes);
/* The name of the socket's congestion control algorithm, such as "cubic".  Accepted sockets inherit that of the listening one. */
#define SOCK_ALGORITHM_MAX 16u
int sock_congestion_control(int fd, char out[SOCK_ALGORITHM_MAX]);
int sock_set_congestion_control(int fd, const char *algorithm);
/* Accepts a connection, with TCP_NODELAY.  Here and below, an IPv4-mapped address is returned as AF_INET. */
int sock_accept(int listening, struct sockaddr_storage *peer);
/* Starts to connect, with TCP_NODELAY.  Once writable, the socket is connected or sock_connect_error() has the error. */
int sock_connect(const struct sockaddr *to, socklen_t to_len);
/* The local address, and the peer's address. */
int sock_name(int fd, struct sockaddr_storage *out);
int sock_other_name(int fd, struct sockaddr_storage *out);
/* The local address that the routing table chooses for that destination.  Sends nothing. */
int sock_route_source(const struct sockaddr *to, socklen_t to_len, struct sockaddr_storage *out);
/* Closes a descriptor that no struct sock owns. */
void sock_drop(int fd);

/* ---- on a loop ---- */

/* A layer between the owner and its descriptor.  It waits on the descriptor, and activates the owner's events. */
struct sock;
struct sock_layer {
    const struct sock_layer_ops *ops;
    bool passes_sends; /* sends go straight to the descriptor */
};
struct sock_layer_ops {
    bool (*waits_changed)(struct sock_layer *l);
    int (*connect_error)(struct sock_layer *l);
    ssize_t (*recv)(struct sock_layer *l, void *buf, size_t n, int flags); /* 0, MSG_TRUNC, or MSG_PEEK for one byte */
    ssize_t (*sendv)(struct sock_layer *l, const struct iovec *iov, size_t count, bool more);
    int (*end_sending)(struct sock_layer *l);        /* called before the descriptor's shutdown */
    void (*close)(struct sock_layer *l, bool reset); /* closes the descriptor and frees the layer */
    void (*moved)(struct sock_layer *l, struct sock *to);
    void (*change_base)(struct sock_layer *l, struct event_base *base); /* NULL if the layer cannot */
};

/* The fd of an open sock whose layer does all its work (net/mux.h).  System calls reject it. */
#define SOCK_NO_DESCRIPTOR (-2)

struct sock {
    int fd; /* -1: closed */
    bool waits_recv, waits_send;
    struct sock_layer *layer; /* NULL: none */
    struct event recv_event, send_event;
};

/* Takes fd; waits for nothing yet.  A listening socket is one whose on_recv() accepts; it needs no on_send(). */
void sock_init(struct sock *s, struct event_base *base, int fd, event_callback_fn on_recv, event_callback_fn on_send, void *arg);
/* Gives the descriptor and its layer to a new owner, which waits for nothing yet.  `from` is closed afterwards. */
void sock_move(struct sock *to, struct sock *from, event_callback_fn on_recv, event_callback_fn on_send, void *arg);
/* Ends all waits, and gives the socket to the thread of another base, to which the owner then posts.  Its TLS handshake, if it has
 * one, must be over. */
void sock_change_base(struct sock *s, struct event_base *base);
/* Accepts a closed socket.  reset: the peer sees a reset, and so knows that its data is incomplete.  No callback follows. */
void sock_close(struct sock *s, bool reset);

/* Enables or disables the callback, which is level-triggered.  False if out of memory. */
bool sock_wait_recv(struct sock *s, bool on);
bool sock_wait_send(struct sock *s, bool on);
/* Schedules one call of on_recv(), even if nothing has arrived. */
void sock_recv_soon(struct sock *s);

/* 0, or the errno of the connection attempt. */
int sock_connect_error(struct sock *s);
/* The peer's numeric address without the port, for messages.  Returns out, or "?". */
#define SOCK_ADDRESS_TEXT_MAX 64
const char *sock_other_address(struct sock *s, char out[SOCK_ADDRESS_TEXT_MAX]);

/* Returns 0 at the end of the stream. */
ssize_t sock_recv(struct sock *s, void *buf, size_t n);
/* Like sock_recv(), but the bytes are discarded, or stay in the socket. */
ssize_t sock_discard(struct sock *s, size_t n);
ssize_t sock_peek_bytes(struct sock *s, void *buf, size_t n);
ssize_t sock_peek(struct sock *s); /* one byte */
/* The peer's state, without receiving: it may send more, it has shut down sending, or the connection is broken. */
enum sock_peer { SOCK_PEER_SENDS, SOCK_PEER_ENDED, SOCK_PEER_GONE };
enum sock_peer sock_peer(struct sock *s);
/* Bytes waiting in the receive queue; -1 if unknown. */
ssize_t sock_unread(struct sock *s);
/* Bytes sent but not yet acknowledged; -1 if unknown. */
ssize_t sock_under_way(struct sock *s);
/* What TCP knows about acknowledgements; all zero if unknown. */
struct sock_acks {
    bool is_awaited;    /* packets are in flight; bytes that wait for the peer's window are not */
    uint32_t timeouts;  /* retransmission timeouts in a row */
    uint32_t probes;    /* keepalives or window probes in a row without a response, including one that has just been sent */
    uint32_t silent_ms; /* since the last acknowledgement */
};
struct sock_acks sock_acks(const struct sock *s);
/* Sets whether a keepalive is sent after each second of silence.  Only two minutes without a response end the connection. */
void sock_set_probing(const struct sock *s, bool on);

/* Return the number of bytes accepted.  more: further bytes follow immediately, so a small packet may wait for them. */
ssize_t sock_send(struct sock *s, const void *p, size_t n);
ssize_t sock_sendv(struct sock *s, struct iovec *iov, size_t count, bool more);
/* Sends bytes of a file from pos on; returns 0 at its end.  May block on the disk if they are not cached. */
ssize_t sock_send_file(struct sock *s, int file, uint64_t pos, size_t n);
/* Shuts down sending; receiving continues. */
int sock_end_sending(struct sock *s);

/* While corked, only full packets are sent.  The rest follows when it is uncorked, or after 200 ms. */
void sock_cork(struct sock *s, bool on);
/* Limits the unsent bytes queued beyond the peer's window; 0: the system's default. */
void sock_bound_unsent(struct sock *s, int bytes);
/* The connection fails if sent bytes stay unacknowledged this long. */
void sock_set_ack_timeout(struct sock *s, unsigned ms);

#endif
