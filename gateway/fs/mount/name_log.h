/* The names that a directory's handle has listed.  Each is stored once, at a position that never changes, so the log grows with the
 * directory and not with the number of seeks.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_NAME_LOG_H
#define DFS_GATEWAY_FS_MOUNT_NAME_LOG_H

#include "needle/bytes.h"

/* Zeroed memory is an empty log. */
struct name_log {
    char *names; /* each with a NUL */
    uint32_t bytes, cap;
    uint64_t dropped_bytes;
    uint32_t *slots; /* a hash table of indexes into `names`, plus 1 */
    uint32_t slot_count, name_count;
};

/* Finds or adds a name, which contains no NUL.  DFS_ENOMEM. */
int name_log_add(struct name_log *log, struct bytes name, uint64_t *position);
/* Returns NULL if no name begins at the position.  The name is valid until the log changes. */
const char *name_log_at(const struct name_log *log, uint64_t position);
/* Drops the older half of a log that has more bytes than that. */
void name_log_trim(struct name_log *log, uint32_t bytes_max);
void name_log_release(struct name_log *log);

#endif
