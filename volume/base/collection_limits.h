/* The parts of the collections' policies that a volume server enforces itself, because they also apply to ids that were assigned
 * earlier.  The leader sends them in its heartbeat responses.  They are not stored.  Any thread. */
#ifndef DFS_VOLUME_BASE_COLLECTION_LIMITS_H
#define DFS_VOLUME_BASE_COLLECTION_LIMITS_H

#include <pthread.h>
#include <stdatomic.h>

#include "needle/collection.h"
#include "needle/ttl.h"
#include "net/pb/master.pb-c.h"

struct collection_limit {
    char collection[COLLECTION_NAME_MAX + 1];
    struct ttl ttl;
    uint64_t quota_bytes, used_bytes; /* both are 0 unless the quota is reached */
};

struct collection_limits {
    pthread_mutex_t lock;         /* taken alone */
    struct collection_limit *all; /* by name */
    atomic_size_t count;          /* written under the lock */
};

/* It starts empty.  No other thread may use it during these two calls. */
void collection_limits_init(struct collection_limits *l);
void collection_limits_release(struct collection_limits *l);
/* Replaces all limits.  If out of memory it removes them, which leaves them to the masters. */
void collection_limits_set(struct collection_limits *l, MasterPb__CollectionLimit *const *sent, size_t count);
/* Returns false if the collection has no limit.  Takes no lock while no collection has one. */
bool collection_limits_find(struct collection_limits *l, const char *collection, struct collection_limit *out);

#endif
