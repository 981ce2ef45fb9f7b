/* Tells whether the writes to a collection work, on whichever volumes.  The loops of a gateway share one record, because
 * they share its buffers: a loop whose uploads all wait for a buffer would never see a failure of its own.  Background work has a
 * record of its own (gateway/fs/rewriter.h).
 * Times are those of loop_now_ms().  Any thread, except for the first two functions. */
#ifndef DFS_GATEWAY_SERVICE_FAILING_COLLECTIONS_H
#define DFS_GATEWAY_SERVICE_FAILING_COLLECTIONS_H

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

#include "gateway/service/arena.h"

enum collection_writes { WRITES_WORK, WRITES_FAIL, WRITES_ARE_STALLED };

/* Private. */
struct failing_collections {
    pthread_mutex_t lock;
    LIST_HEAD(, failing_collection) all;
    _Atomic uint32_t count; /* spares the lock while nothing fails */
    uint64_t kept_ms;
};

/* Before any other thread uses it.  A failure that no other attempt has followed for kept_ms is forgotten. */
void failing_collections_init(struct failing_collections *f, uint64_t kept_ms);
/* After the other threads have stopped using it. */
void failing_collections_release(struct failing_collections *f);

/* Notes the result of a write, or a failure to get ids.  The name is copied.  Without memory, an error is not noted. */
void failing_collections_note(struct failing_collections *f, const char *collection, int rc, uint64_t now_ms);
/* Writes fail from an error until the next success, and are stalled once that has lasted for 2 s. */
enum collection_writes failing_collections_get(struct failing_collections *f, const char *collection, uint64_t now_ms);
/* Sets *names to copies of the names of all collections whose writes fail, and returns their number.  Without memory it is 0. */
size_t failing_collections_list(struct failing_collections *f, uint64_t now_ms, struct arena *a, char ***names);

#endif
