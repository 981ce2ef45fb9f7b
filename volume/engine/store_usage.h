/* Reports the space of a data directory as du(1) and df(1) see it.  A scan looks at every file, so only `dfs du` asks for one, and
 * no routine work does.  The *trash* keeps deleted data for `dfs undo`, and a *shard* is a part of an erasure-coded volume. */
#ifndef DFS_VOLUME_ENGINE_STORE_USAGE_H
#define DFS_VOLUME_ENGINE_STORE_USAGE_H

#include <stddef.h>
#include <stdint.h>

#include "needle/collection.h"

struct location_info;
struct store;

/* The space that one data file, shard or file of the trash takes.  An entry with volume_id 0 is instead the sum of all other files
 * of its `kind`. */
struct file_usage {
    const char *kind; /* a static name of the kind of file; dfs-http(7) lists the names */
    uint64_t bytes;   /* as du(1) counts them */
    uint32_t volume_id;
    char shard[8]; /* "-NN" for a shard in the trash, or "" */
    char collection[COLLECTION_NAME_MAX + 1];
    uint64_t garbage_bytes; /* the part of `bytes` that is dead records, which a compaction removes */
    uint64_t trash_bytes;   /* the most bytes that `dfs undo` can restore from the file */
    uint64_t expires_s;     /* the latest Unix time until which they can be restored; 0 if trash_bytes is 0 */
};

struct usage_list {
    struct file_usage *entries;
    size_t count, cap;
};

/* Lists the space of all files below the directory, counting each disk block once.  Other data directories and file systems below
 * it are skipped.  The caller frees out->entries, which after an error has what could be counted.  DFS_ETIMEOUT, DFS_EUNAVAILABLE,
 * DFS_ENOMEM, or a disk error.  Blocks. */
int store_scan_usage(struct store *s, uint32_t dir_index, struct usage_list *out);
/* Describes a directory like store_location_info(), but as df(1) would: space that is preallocated and unwritten is not free. */
void store_location_df(struct store *s, uint32_t dir_index, struct location_info *out);

#endif
