/* Unions and differences of the sets of needle ids that tools.h defines.  Pure; any thread. */
#ifndef DFS_VOLUME_BACKUP_KEY_RUNS_H
#define DFS_VOLUME_BACKUP_KEY_RUNS_H

#include "volume/tools/tools.h"

static inline uint64_t key_run_first(const struct key_run *run)
{
    return run->end_key - run->count;
}

/* Like key_runs_sort(), but also joins the runs that overlap or touch.  It drops a run that reaches the key 2^64 - 1, which no
 * master assigns. */
void key_runs_join(struct key_runs *runs);
/* In a sorted set, the index of the first run that has this id or a later one; or the count. */
size_t key_runs_find(const struct key_runs *runs, uint32_t volume_id, uint64_t key);
/* Adds the ids of `more` to a set, and joins it.  DFS_ENOMEM: the set is unchanged. */
int key_runs_unite(struct key_runs *runs, const struct key_runs *more);
/* Removes the ids of one joined set from another.  DFS_ENOMEM: the set is unchanged. */
int key_runs_subtract(struct key_runs *runs, const struct key_runs *removed);

#endif
