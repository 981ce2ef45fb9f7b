/* The directories whose disks are being replaced.  The list is stored as dfs.replacing in each of the other data directories, so
 * that a server that restarts meanwhile does not take the empty mount point for the new disk.
 *
 * The file has three texts for each entry, each ended by a NUL: the uuid of the old directory, the mount point of its disk, and its
 * path as in -dir.  One thread at a time. */
#ifndef DFS_VOLUME_DISKS_REPLACEMENTS_H
#define DFS_VOLUME_DISKS_REPLACEMENTS_H

#include <limits.h>

#include "volume/engine/store_directories.h"

#define REPLACEMENTS_NAME "dfs.replacing"

struct replacement {
    char uuid[STORE_UUID_MAX];
    char mount_point[PATH_MAX];
    char path[PATH_MAX];
    bool is_missing; /* nobody has asked for it: the disk was missing at the start, and may return.  Such an entry is not stored. */
};

/* Finds the entry for a path in the contents of a file.  DFS_ENOTFOUND, DFS_ECORRUPT.  Pure. */
int replacement_decode(struct bytes file, const char *path, struct replacement *out);
/* At a start: returns whether one of the directories records that `path` is being replaced, and that is still so.  Sets *recorded
 * also for an entry that is outdated.  Blocks. */
bool replacement_find(const char *const *dirs, uint32_t count, const char *path, struct replacement *out, bool *recorded);

/* Returns 0 if a directory other than the old one is at the path, on a mounted disk.  Otherwise `why` says what is missing:
 * DFS_EEXIST means that the old directory is there, and DFS_ENOTFOUND anything else.  Blocks. */
int replacement_check(const struct replacement *r, char why[DIR_WHY_MAX]);

/* Writes the entries that are not NULL into every directory in use, or removes the file if there are none.  Returns whether one
 * directory at least has succeeded, and sets *everywhere if all have.  Blocks. */
bool replacements_save(struct store *s, struct replacement *const list[STORE_LOCATIONS_MAX], bool *everywhere);

#endif
