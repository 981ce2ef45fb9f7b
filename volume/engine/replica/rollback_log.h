/* What the latest writes in strict sets have replaced, for all volumes of a folder.  A ring, written in order and searched from its
 * end: writes are many, undos few.  An undo that finds nothing here is not due; the comparison of the copies does the rest.
 * Writer thread. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_ROLLBACK_LOG_H
#define DFS_VOLUME_ENGINE_REPLICA_ROLLBACK_LOG_H

#include <stdbool.h>
#include <stdint.h>

#define ROLLBACK_LOG_ENTRIES 32768u

struct rollback_entry {
    uint64_t era; /* of the volume's ledger */
    uint64_t key, time_ns;
    uint64_t old_ns; /* of the version before, live or not; 0 = none is known */
    uint32_t old_checksum;
    bool old_live;
    bool merged; /* a sister's version: it hides a write of the same time */
};

/* Zeroed, it is empty. */
struct rollback_log {
    struct rollback_entry *entries;
    uint64_t count; /* ever added */
};

/* Without memory it is not noted. */
void rollback_log_add(struct rollback_log *log, const struct rollback_entry *e);
/* Valid until the next one is added; NULL: forgotten. */
const struct rollback_entry *rollback_log_find(const struct rollback_log *log, uint64_t era, uint64_t key, uint64_t time_ns);
void rollback_log_release(struct rollback_log *log);

#endif
