#include "volume/engine/copy/undo_log.h"

#include <stdlib.h>

void undo_log_add(struct undo_log *log, const struct undo_entry *e)
{
    if (log->entries == NULL)
        log->entries = malloc(UNDO_LOG_ENTRIES * sizeof *log->entries);
    if (log->entries != NULL)
        log->entries[log->count++ % UNDO_LOG_ENTRIES] = *e;
}

const struct undo_entry *undo_log_find(const struct undo_log *log, uint64_t era, uint64_t key, uint64_t time_ns)
{
    for (uint64_t back = 1; back <= log->count && back <= UNDO_LOG_ENTRIES; back++) {
        const struct undo_entry *e = &log->entries[(log->count - back) % UNDO_LOG_ENTRIES];

        if (e->time_ns == time_ns && e->key == key && e->era == era)
            return e;
    }
    return NULL;
}

void undo_log_release(struct undo_log *log)
{
    free(log->entries);
}
