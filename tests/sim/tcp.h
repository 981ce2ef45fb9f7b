/* A model of TCP over IPv4, in the shared memory of the simulation.  Only the thread that has the turn may call it.
 *
 * Addresses are in host byte order.  A function that can fail returns a negative errno value.  None of them blocks. */
#ifndef DFS_TESTS_SIM_TCP_H
#define DFS_TESTS_SIM_TCP_H

#include <stdint.h>
#include <sys/types.h>

#define SOCKETS_MAX         8192
#define SOCKET_BUFFER_BYTES (1u << 20) /* the send buffer and the peer's receive buffer together */
#define LINK_RULES_MAX      1024
#define FILTERS_MAX         256
#define LISTENING_PORTS     (-1)
#define LINK_CUT            UINT64_MAX
#define LINK_REFUSES        1u /* a delay, in ns, which stands for a firewall that refuses new connections */

struct process;

struct address {
    uint32_t ip;
    uint16_t port;
};

enum socket_state { SOCKET_FREE, SOCKET_NEW, SOCKET_LISTENING, SOCKET_CONNECTING, SOCKET_CONNECTED };

/* What a sender remembers while a filter applies to its connection. */
struct recovery {
    uint64_t timeout_ns;     /* until the next retransmission; 0 if the last one was acknowledged */
    uint64_t unacknowledged; /* bytes that have arrived */
    uint32_t window;         /* packets in one round trip; 0: the initial number */
    uint32_t spare_packets;  /* that the window still allows before the first timeout */
    bool is_wedged;          /* by a packet that is too large */
    uint64_t passable_bytes; /* those before that packet which have yet to arrive */
    bool is_idle;            /* only a keepalive is due */
    uint32_t keepalives;     /* sent without a response */
};

struct tcp_socket {
    enum socket_state state;
    struct process *owner; /* NULL once it is closed; it stays allocated until its peer is closed too */
    uint32_t references;   /* descriptors */
    struct address local, remote;
    struct tcp_socket *peer;
    struct tcp_socket *next_queued; /* of a listener: the first connection to accept; of those: the next */
    int error;                      /* reported once */
    uint64_t changes;               /* for edge-triggered epoll */

    /* Of the bytes in its buffer, which the peer has sent, those from `read` to `arrived` are readable. */
    uint64_t sent, arrived, read;
    bool fin_sent, fin_arrived, reset_sent;
    bool broken; /* by a reset, a timeout or a failure to connect */
    bool reset_on_close;
    bool is_accepted;  /* it is the end with the listening port */
    bool is_forgotten; /* by a firewall, which drops all its packets */
    struct recovery recovery;

    uint32_t segment_bytes; /* the most that its next delivery carries */
    uint64_t cut_since_ns;  /* since when what it sends is being lost; 0 if it is not */
    uint32_t user_timeout_ms;
    bool keepalive;
    uint32_t keepalive_idle_s, keepalive_interval_s, keepalive_count;
};

/* Delays, limits or cuts what one address sends to another, on connections of which one end has the port.  0 matches any port. */
struct link_rule {
    uint32_t from, to;
    uint16_t port;
    uint64_t delay_ns;     /* or LINK_CUT */
    uint64_t bytes_per_s;  /* which its connections share; 0: no limit */
    uint32_t loss_percent; /* of the segments that find such a link busy */
    uint64_t idle_ns;      /* when it will have carried all that is queued */
};

/* Drops single packets, including acknowledgements, as a firewall or a bad link does.  It spares those within one host. */
struct packet_filter {
    uint32_t from, to;     /* 0 matches any address */
    int port;              /* of the destination; 0 matches any, and LISTENING_PORTS any that accepts connections */
    uint32_t loss_percent; /* of the matching packets */
    uint32_t max_bytes;    /* larger IP packets are lost, and no ICMP message says so; 0: no limit */
};

struct network {
    uint64_t next_due_ns; /* no delivery is earlier */
    uint64_t latency_ns;  /* a segment takes from half to one and a half times as long */
    uint32_t socket_count, rule_count, filter_count;
    uint16_t next_port;
    struct link_rule rules[LINK_RULES_MAX];
    struct packet_filter filters[FILTERS_MAX];
    uint64_t due_ns[SOCKETS_MAX]; /* when all that a socket has sent arrives */
    struct tcp_socket sockets[SOCKETS_MAX];
    char buffers[SOCKETS_MAX][SOCKET_BUFFER_BYTES]; /* only the pages that are used take memory */
};

/* Returns a socket with one reference. */
struct tcp_socket *tcp_new(struct process *owner);

/* Drops a reference, and closes the socket with the last. */
void tcp_release(struct tcp_socket *s);
void tcp_close_all(const struct process *owner);

/* Returns the bit with which wake_watchers() announces changes of the socket. */
uint32_t tcp_watch_bit(const struct tcp_socket *s);

int tcp_bind(struct tcp_socket *s, struct address local);
int tcp_listen(struct tcp_socket *s);

/* Returns the source address with which the owner of `s` reaches an address. */
uint32_t tcp_source(const struct tcp_socket *s, uint32_t remote_ip);

/* Returns -EINPROGRESS if the handshake has begun. */
int tcp_connect(struct tcp_socket *s, struct address remote);

/* Returns NULL if no connection is waiting. */
struct tcp_socket *tcp_accept(struct tcp_socket *listener);

/* Returns the number of bytes that can be sent now, which is not 0. */
ssize_t tcp_send_room(struct tcp_socket *s);

/* `n` must not exceed tcp_send_room().  `write_bytes` is the size of the whole write of which these bytes are a part. */
void tcp_send(struct tcp_socket *s, const void *p, size_t n, size_t write_bytes);

/* Returns the number of bytes, or 0 at the end of the stream.  With p == NULL they are discarded. */
ssize_t tcp_receive(struct tcp_socket *s, void *p, size_t n, bool peek);
int tcp_shutdown(struct tcp_socket *s, int how);
void tcp_set_keepalive(struct tcp_socket *s, bool on);

/* Returns the events of poll() that are true now.  It may omit POLLOUT if that is not among the `wanted` ones. */
uint32_t tcp_events(const struct tcp_socket *s, uint32_t wanted);

/* Returns the bytes that were sent and are not acknowledged. */
uint32_t tcp_unacknowledged(const struct tcp_socket *s);

void tcp_add_rule(struct link_rule rule);
void tcp_add_filter(struct packet_filter filter);

/* Drops all further packets of the connections that an address now has with others. */
void tcp_forget_connections(uint32_t ip);

/* Ends all rules and filters, and the effect of tcp_forget_connections(). */
void tcp_heal(void);

/* Delivers what is due.  The scheduler calls it. */
void tcp_deliver(void);

#endif
