/* Keeps this server's one verdict on whether work with each peer fails, and why.  The leader excludes servers by it
 * (master/sets/links.h), and the status reports the peers that do not respond (volume/health/peers.h).
 *
 * A peer is a suspect from the moment when a write to it fails or is overdue, or the leader reports it as stopped, until no doubt
 * is left.  Writes may be waiting, so one late probe makes a suspect unreachable.  Other peers are probed only in surveys, and must
 * fail twice.  Probes use the address, the port and the key that writes use.
 *
 * An excluded peer gets no writes, so probes must show when its fault ends.  A suspect therefore also gets padded probes, unless it
 * stores large writes.  If its writes keep failing (write_evidence.h) and no probe shows why, the verdict lasts for a fixed time.
 * A write that fails or is overdue also starts a test for packet loss (net/loss_probe.h).  Control loop. */
#ifndef DFS_VOLUME_SETS_LINK_PROBES_H
#define DFS_VOLUME_SETS_LINK_PROBES_H

#include "net/addr.h"
#include "net/health/peer_probe.h"
#include "net/pb/sets.pb-c.h"
#include "net/sys/loop.h"

#define SUSPECTED_PEERS_MAX 32u
#define PROBED_PEERS_MAX    (SUSPECTED_PEERS_MAX + PEER_PROBES_MAX)

struct link_probes;
struct member_locations;

struct surveyed_peer {
    char url[ADDR_TEXT_MAX];
    struct addr addr; /* used if no replica set names the peer; the host is empty if the name does not resolve */
};

/* changed() is called when link_probes_list() has a new result.  `locations` is borrowed.  DFS_ENOMEM. */
int link_probes_new(struct loop *loop, struct member_locations *locations, void (*changed)(void *arg), void *arg,
                    struct link_probes **out);
/* After the loop has ended.  It ends a survey without its callback.  NULL is allowed. */
void link_probes_free(struct link_probes *all);
/* Looks soon for contacts that have failed, and for locations that have stopped. */
void link_probes_wake(struct link_probes *all);
/* Probes up to PEER_PROBES_MAX peers, which are copied and replace those of the last survey.  That one must have ended.  done() is
 * called when each has a new verdict, possibly before this returns. */
void link_probes_survey(struct link_probes *all, const struct surveyed_peer *peers, uint32_t count, void (*done)(void *arg),
                        void *arg);
/* Returns why the peer does not respond, or else 0. */
int link_probes_verdict(struct link_probes *all, const char *url);
/* Puts such a result into words.  The text is static. */
const char *link_probes_error_text(int verdict);
/* Describes the failing peers that replica sets have named, and returns their number.  The texts are valid until the caller returns
 * to the loop. */
size_t link_probes_list(const struct link_probes *all, DfsPb__PeerFault faults[PROBED_PEERS_MAX]);

#endif
