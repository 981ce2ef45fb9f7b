/* The line that -json prints for a run of a backup, or for the restore of a whole cluster.  Main thread. */
#ifndef DFS_VOLUME_BACKUP_OUTCOME_H
#define DFS_VOLUME_BACKUP_OUTCOME_H

#include "volume/backup/backup_dir.h"

struct backup_outcome {
    uint64_t time_s;         /* Unix time of the start, or of the recovery point */
    uint64_t volumes, bytes; /* that are up to date */
    uint64_t fetched_bytes;
    bool is_complete;
};

/* Prints with json_print(), as does the next. */
void outcome_print_backup(const struct backup_outcome *o);
/* `volumes` were restored from the state that is selected in `backup`. */
void outcome_print_restore(const struct backup_dir *backup, uint64_t volumes);

#endif
