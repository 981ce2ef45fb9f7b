/* The finding about unreachable volume servers that this one may have to send replica writes to.  The leader names them, and
 * volume/sets/link_probes.h judges them.  Belongs to the control loop. */
#ifndef DFS_VOLUME_HEALTH_PEERS_H
#define DFS_VOLUME_HEALTH_PEERS_H

#include "net/health/findings.h"

struct peer_probes;
struct health_sources;

/* on_news is called on the control loop when the result has changed, or is that of a new list.  DFS_ENOMEM. */
int peer_probes_new(const struct health_sources *s, void (*on_news)(void *arg), void *arg, struct peer_probes **out);
/* After the control loop and the server's work pool have ended.  NULL is allowed. */
void peer_probes_free(struct peer_probes *p);

/* Probes these servers ("host:port", copied) from now on; those beyond PEER_PROBES_MAX are ignored. */
void peer_probes_set(struct peer_probes *p, uint32_t list_id, char *const *urls, size_t count);
/* Adds a finding if a peer was unreachable in the last complete round, and returns the id of that round's list. */
uint32_t peer_probes_check(const struct peer_probes *p, struct findings *out);

#endif
