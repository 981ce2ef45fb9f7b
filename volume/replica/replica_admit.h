/* Checks an incoming write or delete against the volume's *replica set*, the list of its replicas (*members*). The set's
 * *generation* is a number that grows whenever the members change. Call these functions on the request's event loop. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_ADMIT_H
#define DFS_VOLUME_REPLICA_REPLICA_ADMIT_H

#include "volume/http/handlers.h"
#include "volume/replica/replica_params.h"

/* How long a write waits for this server to receive a generation that the sender already has. */
#define REPLICA_SET_WAIT_MS 800u
#define REPLICA_CLOCK_ERROR "the timestamp of this write is over a year ahead of the clock of %.180s"

/* Whether a client's write involves only this server: the volume has one replica, and is not being moved. If a move begins before
 * the write reaches the writer thread, the write fails with DFS_EVERSION. */
bool replica_is_alone(struct data_path *s, uint32_t volume_id);

/* Admits a replicated write if its timestamp is credible, it is addressed to this server, and this server is a member of exactly
 * the generation that it names. Returns 0 if so. DFS_EAGAIN: that generation is not known yet, and go_on() is called if the write
 * is admitted later. In all other cases, now or later, the request gets an error response.
 *
 * A write with neither a generation nor a timestamp comes from a client that writes to each replica itself, as SeaweedFS's gateways
 * can. That client does not know the members that are still being copied, so an in-sync member replicates the write
 * (t->relayed). */
int replica_admit(struct http_req *r, uint32_t volume_id, struct replica_params *t, void (*go_on)(struct http_req *r));

#endif
