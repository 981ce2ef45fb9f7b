/* Lets a replica decide whether a rollback applies. When a replicated write fails, the server that received it from the client asks
 * the other replicas to restore the previous version. That is a *rollback*. Each replica must check that the restored version is
 * the one which the write replaced there.
 *
 * The log therefore records what the latest writes to replicated volumes replaced, for all volumes of a data directory. It is a
 * ring buffer that is searched from its end, because writes are frequent and rollbacks rare. A rollback that finds no entry is not
 * applied, and the next comparison of the replicas repairs the difference. Writer thread. */
#ifndef DFS_VOLUME_ENGINE_APPEND_ROLLBACK_LOG_H
#define DFS_VOLUME_ENGINE_APPEND_ROLLBACK_LOG_H

#include <stdint.h>

#define ROLLBACK_LOG_ENTRIES 32768u

/* One stored write, and the version that it replaced. */
struct rollback_entry {
    uint64_t era; /* identifies the volume; changes when it is reopened or filled again, so that older entries no longer match */
    uint64_t key, time_ns;
    uint64_t old_ns; /* the time of the replaced version, which may be a delete; 0 = unknown */
    uint32_t old_checksum;
    bool old_live;
    bool merged; /* repair copied this version from another replica; a write with the same time can then not be rolled back */
};

/* The log. A zeroed struct is an empty log. */
struct rollback_log {
    struct rollback_entry *entries;
    uint64_t count; /* the number of entries ever added, including those that were overwritten */
};

/* Adds an entry, in place of the oldest if the log is full. Drops the entry if memory runs out. */
void rollback_log_add(struct rollback_log *log, const struct rollback_entry *e);
/* Returns the latest entry for the write of that key and time, or NULL if it is no longer in the log. The result is valid until the
 * next entry is added. */
const struct rollback_entry *rollback_log_find(const struct rollback_log *log, uint64_t era, uint64_t key, uint64_t time_ns);
void rollback_log_release(struct rollback_log *log);

#endif
