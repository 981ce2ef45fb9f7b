/* Shares the process's limit on open files between its volumes and its clients.  Any thread.
 *
 * A volume normally keeps its data file and its index open.  When descriptors are short, further volumes get *handles* of the file
 * cache instead (net/sys/file_cache.h), which closes and reopens their files as needed.  An index in leveldb keeps files open that
 * the cache cannot close, so with such indexes the limit on open files also limits the number of volumes. */
#ifndef DFS_VOLUME_ENGINE_CORE_OPEN_FILES_H
#define DFS_VOLUME_ENGINE_CORE_OPEN_FILES_H

#include <stdint.h>

struct store;
struct volume_gen;

struct open_files {
    uint64_t limit;       /* the process's limit on open files */
    uint64_t volumes;     /* the number of volumes in all directories */
    uint64_t volumes_max; /* with this many volumes, no further one is created; UINT32_MAX without leveldb */
    bool is_tight;        /* the volumes need at least half of the limit */
    bool is_critical;     /* the volumes have indexes in leveldb, and leave too few descriptors for clients */
    uint64_t advised;     /* the limit to recommend to the operator, which leaves room for more volumes */
};

/* Returns how the store's volumes stand against the limit.  Does not block. */
struct open_files open_files_of(struct store *s);
/* If descriptors are short, hands g's data file (.dat) and its volume's index (.idx) to the file cache.  Call it before readers can
 * see g, on the thread that loads or writes the volume. */
void open_files_cache_if_short(struct volume_gen *g);
/* Returns whether the volume's present files are handles of the file cache.  Does not block. */
bool open_files_are_cached(struct store *s, uint32_t volume_id);
/* If descriptors are short, replaces *fd by a handle of the file cache.  *fd is the file of an erasure-coding shard, which no other
 * thread uses yet.  May block. */
void open_files_cache_shard_if_short(const char *path, int *fd);
/* Returns whether a starting server may open another volume and still have descriptors for requests.  May block. */
bool open_files_admit_volume(struct store *s, const char *dir);
/* Returns whether the volume is unreadable because open_files_admit_volume() rejected it.  Does not block. */
bool open_files_kept_closed(struct store *s, uint32_t volume_id);

#endif
