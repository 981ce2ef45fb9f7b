/* What was deleted, overwritten or dropped within -undoDays: the server's view.
 *
 * A dead version stays in its .dat until a vacuum, which first puts it into a box (box.h) in the data folder's attic (loft.h).
 * Nothing of it is kept in memory.  Volumes of versions 1 and 2 store no times, so they have no past versions.
 *
 * Calls block, and may bring the errors of store_replica.h. */
#ifndef DFS_VOLUME_ENGINE_TRASH_TRASH_H
#define DFS_VOLUME_ENGINE_TRASH_TRASH_H

#include "needle/collection.h"
#include "net/cluster/file_version.h"

struct store;

/* ---- versions (versions.c) ---- */
struct trash_query {
    uint32_t volume_id;
    uint64_t since_ns;            /* only what died from then on */
    bool any_age;                 /* also what is older than -undoDays and still there */
    const struct version_list *keys; /* sorted; NULL = all */
};
/* Calls fn for dead versions, for the live ones of their keys, and for refused writes: in no order, and some twice. */
int trash_each(struct store *s, const struct trash_query *q, file_version_fn *fn, void *arg);
/* Finds a dead version that a vacuum has moved since it was listed.  One that is gone stays as it is. */
int trash_relocate(struct store *s, uint32_t volume_id, struct file_version *p);
/* Drops from a sorted list what this copy has, or has no use for. */
int trash_keep_missing(struct store *s, uint32_t volume_id, struct version_list *list);

/* n bytes from `offset` on, of the records of dead versions laid end to end.  They are not verified. */
struct trash_span {
    const struct file_version *versions;
    size_t count;
    uint64_t offset;
    size_t n;
};
#define TRASH_SPAN_BYTES    (1u << 20)
#define TRASH_SPAN_VERSIONS 4096u
typedef int trash_source_fn(void *arg, const struct trash_span *span, char *out);
/* What is gone or cannot be read comes as zeros.  DFS_ESTALE: a vacuum has moved one since it was listed. */
int trash_read(struct store *s, uint32_t volume_id, const struct trash_span *span, char *out);
/* Keeps the dead and refused versions of a list, which is changed.  Where room is short, the oldest are left out. */
int trash_put(struct store *s, uint32_t volume_id, struct version_list *list, trash_source_fn *source, void *arg);
/* Counts that versions which should have come here have not.  Does not block. */
void trash_count_loss(struct store *s, uint32_t volume_id);

/* ---- whole volumes (volumes.c) ---- */
struct trash_volume {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    uint64_t dropped_ns;               /* 0: there are only boxes of it */
    uint64_t newest_ns, digest, files; /* of a dropped one, where its checkpoint tells */
};
/* A volume may come several times.  What fn returns other than 0 ends the walk, and is returned. */
int trash_each_volume(struct store *s, int (*fn)(void *arg, const struct trash_volume *v), void *arg);
/* Gives a dropped volume's files their names again, for store_mount().  DFS_ENOTFOUND, DFS_EEXIST. */
int trash_restore_volume(struct store *s, uint32_t volume_id, uint64_t dropped_ns);
/* Overwrites the versions with the keys and cookies of a sorted list in all boxes; with NULL it removes the boxes.  Dropped copies
 * of the volume are removed in both cases.  DFS_EEXIST: that is done, but a folder has a second .dat of the id, or shards. */
int trash_purge(struct store *s, uint32_t volume_id, const struct version_list *files);

#endif
