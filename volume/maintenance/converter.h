/* Converts the local replicas to the shard sets that their replica sets name as current, or back to whole records. The replica sets
 * decide when, repeat a conversion that has failed, and own the thread. */
#ifndef DFS_VOLUME_MAINTENANCE_CONVERTER_H
#define DFS_VOLUME_MAINTENANCE_CONVERTER_H

#include <stdint.h>

#include "needle/bytes.h"

struct converter_deps {
    const struct volume_node *node;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
    const struct shard_content *shard_content;
    /* Fetches a record from the peer replicas, with the contract of repair_fetch_record(). */
    int (*fetch)(void *arg, uint32_t volume_id, uint64_t key, int (*use)(void *use_arg, struct bytes record), void *use_arg);
    /* Saves what the server needs to reach the holders after a restart without a master. Blocks. */
    void (*prepare)(void *arg);
    void *arg;
};

/* Registers the worker. Call it before the loops run. *deps is borrowed until sets_stop() has returned. */
void converter_register(struct converter_deps *deps);

#endif
