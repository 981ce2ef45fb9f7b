/* A ring buffer of recent writes and the versions that they replaced (rollback_log.h). A replica consults it before it undoes a
 * write that has failed on another replica. The buffer is allocated when the first entry is added, so a data directory without
 * replicated volumes needs none. */
#include "volume/engine/append/rollback_log.h"

#include <stdlib.h>

void rollback_log_add(struct rollback_log *log, const struct rollback_entry *e)
{
    if (log->entries == NULL)
        log->entries = malloc(ROLLBACK_LOG_ENTRIES * sizeof *log->entries);
    if (log->entries != NULL)
        log->entries[log->count++ % ROLLBACK_LOG_ENTRIES] = *e;
}

const struct rollback_entry *rollback_log_find(const struct rollback_log *log, uint64_t era, uint64_t key, uint64_t time_ns)
{
    for (uint64_t back = 1; back <= log->count && back <= ROLLBACK_LOG_ENTRIES; back++) {
        const struct rollback_entry *e = &log->entries[(log->count - back) % ROLLBACK_LOG_ENTRIES];

        if (e->time_ns == time_ns && e->key == key && e->era == era)
            return e;
    }
    return NULL;
}

void rollback_log_release(struct rollback_log *log)
{
    free(log->entries);
}
