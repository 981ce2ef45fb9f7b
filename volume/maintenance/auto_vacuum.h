/* Vacuum by the server itself.  Once in the leader's interval each disk vacuums its volumes that are over the leader's threshold,
 * the worst first.  The last word of a leader holds while there is none.  Any thread. */
#ifndef DFS_VOLUME_MAINTENANCE_AUTO_VACUUM_H
#define DFS_VOLUME_MAINTENANCE_AUTO_VACUUM_H

#include <stdint.h>

#include "net/grpc/grpc.h"
#include "net/metrics.h"
#include "net/pb/master.pb-c.h"
#include "net/text/jsonw.h"
#include "volume/engine/store.h"

struct auto_vacuum;

/* All of it is borrowed until auto_vacuum_free(). */
struct auto_vacuum_deps {
    const struct volume_node *node;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
};

/* Starts its threads, which do nothing before auto_vacuum_follow().  DFS_ENOMEM, DFS_ENOTHREAD. */
int auto_vacuum_new(const struct auto_vacuum_deps *deps, struct auto_vacuum **out);
/* Once the server is stopping: ends the threads.  NULL is fine for both. */
void auto_vacuum_stop(struct auto_vacuum *w);
void auto_vacuum_free(struct auto_vacuum *w);

/* The policy is copied.  NULL: there is a new leader, which may be one that drives vacuums itself. */
void auto_vacuum_follow(struct auto_vacuum *w, const MasterPb__VacuumPolicy *policy);
/* Sends what was done since the last call, and what fails, if there is anything.  On the loop of the leader's heartbeat stream. */
void auto_vacuum_report(struct auto_vacuum *w, struct grpc_call *stream);

/* store_vacuum_compact() for somebody who asks for it, within the disk's budget.  A run of the server's own gives way.  Blocks. */
int auto_vacuum_compact(struct auto_vacuum *w, uint32_t volume_id, uint64_t token, int (*progress)(void *arg, uint64_t bytes),
                        void *arg, struct vacuum_outcome *out);

/* Adds "Vacuum" to an object, and samples to /metrics. */
void auto_vacuum_status(struct auto_vacuum *w, struct jsonw *out);
void auto_vacuum_metrics(struct auto_vacuum *w, struct text_buffer *out);

#endif
