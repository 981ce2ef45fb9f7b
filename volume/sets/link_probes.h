/* Keeps this server's one verdict on whether it can reach each peer.  The leader excludes servers by it (master/sets/links.h), and
 * the status reports it (volume/health/peers.h).
 *
 * A peer is a suspect from the moment when a write to it fails or is overdue, or the leader reports it as stopped, until it
 * responds in time.  Writes may be waiting, so one late probe makes a suspect unreachable.  Other peers are probed only in surveys,
 * and must fail twice.  Probes use the address and the port that writes use.  Control loop. */
#ifndef DFS_VOLUME_SETS_LINK_PROBES_H
#define DFS_VOLUME_SETS_LINK_PROBES_H

#include "net/addr.h"
#include "net/health/peer_probe.h"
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
/* Returns why the peer is unreachable, or else 0.  DFS_ENOTFOUND means that its name does not resolve. */
int link_probes_verdict(struct link_probes *all, const char *url);
/* Returns the number of unreachable peers that replica sets have named.  Their URLs are valid as long as the locations. */
size_t link_probes_list(const struct link_probes *all, char *urls[PROBED_PEERS_MAX]);

#endif
