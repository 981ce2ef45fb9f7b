/* Records since when the writes to each collection have been failing.  The loops of a gateway share one record, because
 * they share its buffers: a loop whose uploads all wait for a buffer would never see a failure of its own.
 * Times are those of loop_now_ms().  Any thread, except for the first two functions. */
#ifndef DFS_GATEWAY_SERVICE_FAILING_COLLECTIONS_H
#define DFS_GATEWAY_SERVICE_FAILING_COLLECTIONS_H

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

/* Private. */
struct failing_collections {
    pthread_mutex_t lock;
    LIST_HEAD(, failing_collection) all;
    _Atomic uint32_t count; /* spares the lock while nothing fails */
};

/* Before any other thread uses it. */
void failing_collections_init(struct failing_collections *f);
/* After the other threads have stopped using it. */
void failing_collections_release(struct failing_collections *f);

/* A write or an assign has failed.  The name is copied.  Without memory, the collection does not count as failing. */
void failing_collections_note_failure(struct failing_collections *f, const char *collection, uint64_t now_ms);
/* A write has succeeded. */
void failing_collections_note_success(struct failing_collections *f, const char *collection, uint64_t now_ms);
/* The time of the first failure that no success has followed, or 0 if the collection is not failing. */
uint64_t failing_collections_since_ms(struct failing_collections *f, const char *collection, uint64_t now_ms);

#endif
