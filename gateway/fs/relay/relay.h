/* Serves the tasks of mounts that have a key: reads and writes needles for them, and runs their calls on snapshots.  DESIGN.md has
 * the rules.  Each loop of the gateway has one of these. */
#ifndef DFS_GATEWAY_FS_RELAY_RELAY_H
#define DFS_GATEWAY_FS_RELAY_RELAY_H

#include "gateway/map/partitions/partitions.h"

struct client_load;
struct fs_relay;
struct fs_store;
struct request_results;

/* Since the start. */
struct fs_relay_totals {
    _Atomic uint64_t read_bytes, written_bytes;
    _Atomic uint64_t fallbacks; /* tasks that had failed at a relay before */
};

/* All five are borrowed.  *partitions may be set later, but before the first task.  `store` is NULL on a relay loop, which
 * only reads and writes.  DFS_ENOMEM. */
int fs_relay_new(const struct journal_client *client, struct request_results *results, struct client_load *load,
                 struct partitions *const *partitions, struct fs_store *store, struct fs_relay **out);
/* Ends all tasks.  Call it just before partitions_free(); the loop may have ended.  NULL is allowed. */
void fs_relay_free(struct fs_relay *r);
/* For partitions_options.start_task(). */
void fs_relay_start_task(void *relay, struct partition_task *task, struct bytes permit);
/* For partitions_options.expect_data().  It opens grants while the needle arrives. */
void fs_relay_expect_data(void *relay, uint32_t partition, uint32_t bytes, struct bytes permit);
/* Valid as long as r.  Any thread. */
const struct fs_relay_totals *fs_relay_totals(const struct fs_relay *r);

#endif
