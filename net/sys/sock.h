/* Every socket call of the program: the seam where tests refuse, cut, slow down or lose what goes between two addresses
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
#include <stdbool.h>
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

/* Replace them all (tests; before any loop runs); NULL puts the system calls back.  The table must outlive its use. */
void sock_set_ops(const struct sock_ops *ops);

/* ---- descriptors: TCP, non-blocking, close-on-exec ---- */

/* Neither bound nor connected.  Any thread, as all of these. */
int sock_new(int family);
/* With SO_REUSEADDR.  The IPv6 wildcard accepts IPv4, too, whatever net.ipv6.bindv6only says. */
int sock_listen(const struct sockaddr *at, socklen_t at_len, int backlog);
/* A connection that has come in, with TCP_NODELAY.  Here and below, an IPv4-mapped address is returned as AF_INET. */
int sock_accept(int listening, struct sockaddr_storage *peer);
/* Begins to connect, with TCP_NODELAY.  When it can send it is connected, or sock_connect_error() says why not. */
int sock_connect(const struct sockaddr *to, socklen_t to_len);
/* Its own address, and that of the other end. */
int sock_name(int fd, struct sockaddr_storage *out);
int sock_other_name(int fd, struct sockaddr_storage *out);
/* The local address that the routing table chooses for that destination.  Sends nothing. */
int sock_route_source(const struct sockaddr *to, socklen_t to_len, struct sockaddr_storage *out);
/* Closes one that no struct sock has. */
void sock_drop(int fd);

/* ---- on a loop ---- */

/* What stands between an owner and its descriptor.  It does the waiting, and makes the owner's events active. */
struct sock_layer {
    const struct sock_layer_ops *ops;
    bool passes_sends; /* they go straight to the descriptor */
};
struct sock_layer_ops {
    bool (*waits_changed)(struct sock_layer *l);
    int (*connect_error)(struct sock_layer *l);
    ssize_t (*recv)(struct sock_layer *l, void *buf, size_t n, int flags); /* 0, MSG_TRUNC, or MSG_PEEK for one byte */
    ssize_t (*sendv)(struct sock_layer *l, const struct iovec *iov, size_t count, bool more);
    int (*end_sending)(struct sock_layer *l);        /* before the descriptor's own end */
    void (*close)(struct sock_layer *l, bool reset); /* closes the descriptor and frees the layer */
};

struct sock {
    int fd; /* -1: closed */
    bool waits_recv, waits_send;
    struct sock_layer *layer; /* NULL: none */
    struct event recv_event, send_event;
};

/* Takes fd; waits for nothing yet.  A listening socket is one whose on_recv() accepts; it needs no on_send(). */
void sock_init(struct sock *s, struct event_base *base, int fd, event_callback_fn on_recv, event_callback_fn on_send, void *arg);
/* -1 is fine.  reset: the other end learns that what it got is not whole.  No callback follows. */
void sock_close(struct sock *s, bool reset);

/* Whether the callback is to come, again and again, while the call could do something.  False: no memory for it. */
bool sock_wait_recv(struct sock *s, bool on);
bool sock_wait_send(struct sock *s, bool on);
/* on_recv() soon, once, though nothing may have come. */
void sock_recv_soon(struct sock *s);

/* 0, or the errno of the connecting. */
int sock_connect_error(struct sock *s);
/* The other end in numbers, without its port, for messages: out, or "?". */
#define SOCK_ADDRESS_TEXT_MAX 64
const char *sock_other_address(struct sock *s, char out[SOCK_ADDRESS_TEXT_MAX]);

/* 0: the other end sends no more. */
ssize_t sock_recv(struct sock *s, void *buf, size_t n);
/* The same without the bytes, which are lost, or stay. */
ssize_t sock_discard(struct sock *s, size_t n);
ssize_t sock_peek(struct sock *s);
/* What is known of the other end without receiving: it may send more, or has ended that, or the connection is broken. */
enum sock_peer { SOCK_PEER_SENDS, SOCK_PEER_ENDED, SOCK_PEER_GONE };
enum sock_peer sock_peer(struct sock *s);
/* Bytes that are here and not received; -1: it cannot be told. */
ssize_t sock_unread(struct sock *s);
/* Bytes that were sent and have not arrived; -1: it cannot be told. */
ssize_t sock_under_way(struct sock *s);

/* Bytes that the socket took.
 * more: the next bytes follow at once, so that a small packet may wait for them. */
ssize_t sock_send(struct sock *s, const void *p, size_t n);
ssize_t sock_sendv(struct sock *s, struct iovec *iov, size_t count, bool more);
/* Bytes of a file from pos on; 0 at its end.  May have to wait for the disk when they are not in memory. */
ssize_t sock_send_file(struct sock *s, int file, uint64_t pos, size_t n);
/* The other end is told that no more will come; receiving goes on. */
int sock_end_sending(struct sock *s);

/* While it is on, only full packets leave; the rest follows when it goes off, or after 200 ms. */
void sock_cork(struct sock *s, bool on);
/* How many bytes may wait in the socket beyond what the other end's window takes; 0: the system's bound. */
void sock_bound_unsent(struct sock *s, int bytes);
/* Sent bytes that are not acknowledged for so long break the connection. */
void sock_set_ack_timeout(struct sock *s, unsigned ms);

#endif
