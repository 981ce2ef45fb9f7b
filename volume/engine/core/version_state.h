/* What a generation keeps in memory for its version table (version_table.h), which alone uses the fields.  Any thread. */
#ifndef DFS_VOLUME_ENGINE_CORE_VERSION_STATE_H
#define DFS_VOLUME_ENGINE_CORE_VERSION_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

enum trust { TRUST_UNKNOWN, TRUST_GIVEN, TRUST_DENIED };

struct version_table {
    _Atomic(enum trust) trust; /* only the writer changes the file, and only after it has settled this */
    pthread_mutex_t lock;      /* for the next two, which only the writer changes; never held over a file call */
    uint8_t *pending;          /* a page, or NULL */
    uint32_t pending_count;
};

/* Returns the state of a table that has not been looked at, or NULL if there is no memory. */
struct version_table *version_table_new(void);
/* Entries that are only in memory are lost. */
void version_table_free(struct version_table *t);

#endif
