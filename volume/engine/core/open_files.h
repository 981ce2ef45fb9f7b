/* Shares the process's limit on open files between its volumes and its clients.  Any thread. */
#ifndef DFS_VOLUME_ENGINE_CORE_OPEN_FILES_H
#define DFS_VOLUME_ENGINE_CORE_OPEN_FILES_H

#include <stdint.h>

struct store;
struct volume_gen;

struct open_files {
    uint64_t limit;       /* on the descriptors of the process */
    uint64_t volumes;     /* in all directories */
    uint64_t volumes_max; /* from this number on, no directory has a free slot; UINT32_MAX without leveldb */
    bool is_tight;        /* the volumes need half of the limit */
    bool is_critical;     /* they leave too few descriptors for clients */
    uint64_t advised;     /* a limit that leaves room for growth */
};

/* Does not block. */
struct open_files open_files_of(struct store *s);
/* If descriptors are short, hands the .dat of a generation that is about to be published, and its volume's .idx, to the file
 * cache (net/sys/file_cache.h).  Loader or writer thread. */
void open_files_cache_if_short(struct volume_gen *g);
/* Whether that has happened to the volume's present files.  Does not block. */
bool open_files_are_cached(struct store *s, uint32_t volume_id);
/* If descriptors are short, replaces that of a shard file, which no other thread uses yet, by a handle.  It may block. */
void open_files_cache_shard_if_short(const char *path, int *fd);
/* Whether a start may open another volume and still serve requests.  It may block. */
bool open_files_admit_volume(struct store *s, const char *dir);
/* Whether the volume is unreadable because that has said no.  Does not block. */
bool open_files_kept_closed(struct store *s, uint32_t volume_id);

#endif
