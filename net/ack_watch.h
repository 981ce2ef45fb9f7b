/* Finds a connection that the network has silently dropped, as a stateful firewall does when it restarts.
 *
 * TCP retransmits on such a connection for minutes.  A short timeout would also end connections across a link that is down for a
 * moment, or is lossy or full, and reconnecting helps none of those.  So when two retransmissions in a row were needed, the watch
 * opens an empty connection to the same address.  Only if that succeeds, and the old one stays unacknowledged for another second,
 * is the old one dead.  That takes about 2 s, well within the 5 s after which the leader gives up a server.  A busy or paused peer
 * is never affected, because its kernel acknowledges.  An owner that waits with nothing to send may turn on keepalives
 * (sock_set_probing()), whose loss counts in the same way, after about 5 s.
 *
 * Connections are dropped together.  The process therefore remembers when it lost one to each host, and pools close the idle ones
 * from before that time instead of paying a timeout for each.  Those in use do not get the extra second.
 *
 * Times are those of clock_mono_ms().  A watch belongs to the thread of its connection; the table may be used by any thread. */
#ifndef DFS_NET_ACK_WATCH_H
#define DFS_NET_ACK_WATCH_H

#include "net/addr.h"
#include "net/sys/sock.h"

#define ACK_WATCH_FIRST_MS  650u /* from a send to the first look; TCP's second timeout comes no sooner */
#define ACK_WATCH_PERIOD_MS 100u

/* Embedded, and zeroed before use.  Private. */
struct ack_watch {
    int probe_fd;
    bool has_probe;
    uint64_t probed_ms;  /* when the last probe began; 0: nothing is suspected */
    uint64_t reached_ms; /* when it was seen to be connected, or 0 */
};

enum ack_state {
    ACKS_COMPLETE, /* nothing is in flight */
    ACKS_AWAITED,  /* look again after ACK_WATCH_PERIOD_MS */
    ACKS_LOST,     /* the connection is dead, and the loss has been noted */
};

/* Examines the TCP connection `s`, which leads to `to`. */
enum ack_state ack_watch_look(struct ack_watch *w, const struct sock *s, const union addr_socket *to, uint64_t now_ms);
/* Closes the probe, if there is one.  The watch may be used again. */
void ack_watch_reset(struct ack_watch *w);

/* For an owner that gives up a call before the watch has decided.  Notes a loss if the connection is retransmitting, and no slow
 * transfer (net/slow_links.h) explains that.  progress_ms: when the call last made progress. */
void ack_watch_note_given_up(const struct sock *s, const union addr_socket *to, uint64_t progress_ms);
/* Connections to the host on which nothing has arrived after the returned time should not be used again.  0: none was lost. */
uint64_t ack_watch_lost_ms(const struct sockaddr *host);
/* When this process has last lost connections to two hosts together, as after the restart of a firewall.  0: never. */
uint64_t ack_watch_wide_loss_ms(void);

#endif
