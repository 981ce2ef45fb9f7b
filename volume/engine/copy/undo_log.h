/* What the latest writes in strict sets have replaced, for all volumes of a folder.  A ring, written in order and searched from its
 * end: writes are many, undos few.  An undo that finds nothing here is not due; the comparison of the copies does the rest.
 * Writer thread. */
#ifndef DFS_VOLUME_ENGINE_COPY_UNDO_LOG_H
#define DFS_VOLUME_ENGINE_COPY_UNDO_LOG_H

#include <stdbool.h>
#include <stdint.h>

#define UNDO_LOG_ENTRIES 32768u

struct undo_entry {
    uint64_t era; /* of the volume's ledger */
    uint64_t key, time_ns;
    uint64_t old_ns; /* of the version before, live or not; 0 = none is known */
    uint32_t old_checksum;
    bool old_live;
    bool merged; /* a sister's version: it hides a write of the same time */
};

/* Zeroed, it is empty. */
struct undo_log {
    struct undo_entry *entries;
    uint64_t count; /* ever added */
};

/* Without memory it is not noted. */
void undo_log_add(struct undo_log *log, const struct undo_entry *e);
/* Valid until the next one is added; NULL: forgotten. */
const struct undo_entry *undo_log_find(const struct undo_log *log, uint64_t era, uint64_t key, uint64_t time_ns);
void undo_log_release(struct undo_log *log);

#endif
