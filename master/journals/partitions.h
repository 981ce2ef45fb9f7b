/* The partitions of a service, S3 or `fs`, as the masters see them.  Only the leader knows their leases and their holders' reports.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_JOURNALS_PARTITIONS_H
#define DFS_MASTER_JOURNALS_PARTITIONS_H

#include "master/journals/registry.h"

struct journals;

struct partition_status {
    uint32_t index;
    bool is_held, is_waiting;
    struct journal_view view;
};

/* What the names of the journals of that kind begin with.  Static. */
const char *partition_prefix(enum journal_kind kind);
/* Sets *out to the next partition of that kind from the register *cursor on.  Returns false after the last. */
bool partition_status_next(const struct journals *journals, enum journal_kind kind, uint32_t *cursor, struct partition_status *out);

#endif
