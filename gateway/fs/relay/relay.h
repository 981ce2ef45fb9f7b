/* Serves the tasks of mounts that have a key: reads and writes needles for them, and runs their calls on snapshots.  DESIGN.md has
 * the rules.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_RELAY_RELAY_H
#define DFS_GATEWAY_FS_RELAY_RELAY_H

#include "gateway/map/partitions/partitions.h"

struct client_load;
struct fs_relay;
struct fs_store;
struct request_results;

/* All five are borrowed.  *partitions may be set later, but before the first task.  DFS_ENOMEM. */
int fs_relay_new(const struct journal_client *client, struct request_results *results, struct client_load *load,
                 struct partitions *const *partitions, struct fs_store *store, struct fs_relay **out);
/* Ends all tasks.  Call it just before partitions_free(); the loop may have ended.  NULL is allowed. */
void fs_relay_free(struct fs_relay *r);
/* For partitions_options.start_task(). */
void fs_relay_start_task(void *relay, struct partition_task *task, struct bytes permit);

#endif
