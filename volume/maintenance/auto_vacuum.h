/* Automatic vacuum. Each disk frees space as net/cluster/SPACE.md says, the worst volume first. The leader sets the interval
 * and the garbage threshold, and its last policy stays in effect while there is no leader. Any thread. */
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

/* Adds its tasks, which do nothing before auto_vacuum_follow().  DFS_ENOMEM; *out must be freed after an error too. */
int auto_vacuum_new(const struct auto_vacuum_deps *deps, struct auto_vacuum **out);
/* Adds the tasks for disks that were added to the store.  DFS_ENOMEM. */
int auto_vacuum_add_disks(struct auto_vacuum *vacuum);
/* After its tasks were stopped.  NULL is allowed. */
void auto_vacuum_free(struct auto_vacuum *vacuum);

/* The policy is copied.  NULL: there is a new leader, which may be one that drives vacuums itself. */
void auto_vacuum_follow(struct auto_vacuum *vacuum, const MasterPb__VacuumPolicy *policy);
/* Sends the results since the last call, and the current failures, if any. On the loop of the leader's heartbeat stream. */
void auto_vacuum_report(struct auto_vacuum *vacuum, struct grpc_call *stream);

/* Whether the last policy leaves garbage in place until its space is needed, and then frees it. */
bool auto_vacuum_defers_garbage(struct auto_vacuum *vacuum);

/* Runs store_vacuum_compact() on request, within the disk's budget. It cancels an automatic vacuum of that volume. Blocks. */
int auto_vacuum_compact(struct auto_vacuum *vacuum, uint32_t volume_id, uint64_t token, int (*progress)(void *arg, uint64_t bytes),
                        void *arg, struct vacuum_outcome *out);

/* Adds "Vacuum" to an object, and samples to /metrics. */
void auto_vacuum_status(struct auto_vacuum *vacuum, struct jsonw *out);
void auto_vacuum_metrics(struct auto_vacuum *vacuum, struct text_buffer *out);
/* Adds to each directory's element the garbage of these volumes that is freed when its space is needed.  Any thread. */
void auto_vacuum_count_garbage(struct auto_vacuum *vacuum, const struct volume_info *volumes, uint32_t count,
                               uint64_t bytes[STORE_LOCATIONS_MAX]);

#endif
