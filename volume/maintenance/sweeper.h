/* Vacuum by the server itself.  Once in the leader's interval each disk vacuums its volumes that are over the leader's threshold,
 * the worst first.  The last word of a leader holds while there is none.  Any thread. */
#ifndef DFS_VOLUME_MAINTENANCE_SWEEPER_H
#define DFS_VOLUME_MAINTENANCE_SWEEPER_H

#include <stdint.h>

#include "net/grpc/grpc.h"
#include "net/metrics.h"
#include "net/pb/master.pb-c.h"
#include "net/text/jsonw.h"
#include "volume/engine/store.h"

struct sweeper;
struct volume_server;

/* Starts its threads, which do nothing before sweeper_follow().  DFS_ENOMEM, DFS_ENOTHREAD. */
int sweeper_new(struct volume_server *s, struct sweeper **out);
/* Once the server is stopping: ends the threads.  NULL is fine for both. */
void sweeper_stop(struct sweeper *w);
void sweeper_free(struct sweeper *w);

/* The policy is copied.  NULL: there is a new leader, which may be one that drives vacuums itself. */
void sweeper_follow(struct sweeper *w, const MasterPb__VacuumPolicy *policy);
/* Sends what was done since the last call, and what fails, if there is anything.  On the loop of the leader's heartbeat stream. */
void sweeper_tell(struct sweeper *w, struct grpc_call *stream);

/* store_vacuum_compact() for somebody who asks for it, within the disk's budget.  A run of the server's own gives way.  Blocks. */
int sweeper_compact(struct sweeper *w, uint32_t volume_id, uint64_t token, int (*progress)(void *arg, uint64_t bytes), void *arg,
                    struct vacuum_outcome *out);

/* Adds "Vacuum" to an object, and samples to /metrics. */
void sweeper_status(struct sweeper *w, struct jsonw *out);
void sweeper_metrics(struct sweeper *w, struct metric_text *out);

#endif
