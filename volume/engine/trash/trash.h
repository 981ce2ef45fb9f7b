/* The trash keeps what was deleted, overwritten or dropped within -undoDays. This is the server's interface to it.
 *
 * A *dead version* is a deleted or overwritten record. It stays in the volume's data file until a *vacuum* (compaction), which
 * first copies it to a *segment*, a file in the trash directory (segment.h). Nothing about it is kept in memory. Volumes of formats
 * 1 and 2 store no times, so the trash keeps no dead versions of them. A *dropped* volume is one that was removed as a whole.
 *
 * Calls block, and may return the errors of store_replica.h. */
#ifndef DFS_VOLUME_ENGINE_TRASH_TRASH_H
#define DFS_VOLUME_ENGINE_TRASH_TRASH_H

#include "needle/collection.h"
#include "net/cluster/file_version.h"

struct store;

/* ---- versions (versions.c) ---- */
struct trash_query {
    uint32_t volume_id;
    uint64_t since_ns;            /* only versions that were deleted or overwritten at or after this time */
    bool any_age;                 /* include versions older than -undoDays that still exist */
    const struct version_list *keys; /* only the keys in this sorted list; NULL = all keys */
};
/* Calls fn for the dead versions that match q, the live versions of their keys, and the failed writes that were rolled back. The
 * order is arbitrary, and some repeat. */
int trash_each(struct store *s, const struct trash_query *q, file_version_fn *fn, void *arg);
/* Updates the location in *file if a vacuum has moved that dead version since it was listed. If it is gone, *file is unchanged. */
[[nodiscard]] int trash_relocate(struct store *s, uint32_t volume_id, struct file_version *file);
/* Removes from a sorted list the versions that this replica already has or does not need. */
[[nodiscard]] int trash_keep_missing(struct store *s, uint32_t volume_id, struct version_list *list);

/* A *span* is n bytes, starting at `offset`, of the concatenated records of dead versions. The bytes are not verified. */
struct trash_span {
    const struct file_version *versions;
    size_t count;
    uint64_t offset;
    size_t n;
};
#define TRASH_SPAN_BYTES    (1u << 20)
#define TRASH_SPAN_VERSIONS 4096u
/* Supplies the bytes of a span, as trash_read() does, but possibly from another server. */
typedef int trash_source_fn(void *arg, const struct trash_span *span, char *out);
/* Reads a span. Missing or unreadable parts are returned as zeros. DFS_ESTALE: a vacuum has moved a version since it was listed. */
int trash_read(struct store *s, uint32_t volume_id, const struct trash_span *span, char *out);
/* Stores the dead and rolled-back versions of the list in this replica's trash, with their bytes from `source`, and modifies the
 * list. If space is short, the oldest are skipped. */
[[nodiscard]] int trash_put(struct store *s, uint32_t volume_id, struct version_list *list, trash_source_fn *source, void *arg);
/* Counts one failure to copy dead versions into this replica's trash. Does not block. */
void trash_count_loss(struct store *s, uint32_t volume_id);

/* ---- whole volumes (volumes.c) ---- */
struct trash_volume {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    uint64_t dropped_ns;               /* when it was removed; 0 = the trash has only segments or erasure-coding shards of it */
    uint64_t newest_ns, digest, files; /* a dropped volume's newest timestamp, hash sum and file count, if known */
};
/* Calls fn for each volume in the trash, possibly more than once. A nonzero result of fn stops the iteration and is returned. */
int trash_each_volume(struct store *s, int (*fn)(void *arg, const struct trash_volume *v), void *arg);
/* Moves a dropped volume's files back, ready for store_mount(). DFS_ENOTFOUND, DFS_EEXIST, or DFS_EUNAVAILABLE if its
 * directory is not in service. */
[[nodiscard]] int trash_restore_volume(struct store *s, uint32_t volume_id, uint64_t dropped_ns);
/* Erases versions permanently: overwrites those that have the file ids of the sorted list `files` in all segments, or removes the
 * segments if it is NULL. It always removes the volume's dropped replicas and retired shards. DFS_EEXIST: the purge was done, but
 * data may remain, because a directory has a second data file with this volume id, or SeaweedFS's shards. */
int trash_purge(struct store *s, uint32_t volume_id, const struct version_list *files);

#endif
