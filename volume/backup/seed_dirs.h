/* The old data directories of `dfs backup -seed`, which are only read.  All calls block. */
#ifndef DFS_VOLUME_BACKUP_SEED_DIRS_H
#define DFS_VOLUME_BACKUP_SEED_DIRS_H

#include "volume/backup/backup_dir.h"
#include "volume/engine/store.h"

struct needle_map;

/* Zeroed, it has no directories. */
struct seed_dirs {
    char *names;
    const char *dirs[STORE_LOCATIONS_MAX];
    int lock_fds[STORE_LOCATIONS_MAX];
    uint32_t count;
};

/* Locks the directories of a comma-separated list.  Returns 1 after printing an error.  Always close it, which leaves it empty. */
int seed_dirs_open(struct seed_dirs *s, const char *list, struct console *c);
void seed_dirs_close(struct seed_dirs *s);
/* Opens the longest replica of the volume, and maps each key to its last record there, deleted or not.  The caller closes and frees
 * both, also after a failure.  DFS_ENOTFOUND, or the error of reading the index.  Any thread. */
int seed_dirs_find(const struct seed_dirs *s, const struct backup_volume *volume, int *dat_fd, struct needle_map **records);

#endif
