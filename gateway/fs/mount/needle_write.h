/* Stores written bytes as a needle under a granted id, and describes them for a Commit or a Move.  Private to this directory; the
 * mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_NEEDLE_WRITE_H
#define DFS_GATEWAY_FS_MOUNT_NEEDLE_WRITE_H

#include "gateway/fs/mount/dirty.h"
#include "gateway/fs/mount/relayed_call.h"
#include "gateway/fs/mount/state.h"
#include "gateway/service/chunk_put.h"

/* Its owner zeroes it once. */
struct needle_write {
    struct dirty data;    /* packed before the start */
    struct granted_id id; /* once it is stored */
    bool is_optional;     /* it fails with ENOSPC even if room is expected */
    /* Once, never inside the start, with an errno.  An outage is waited out. */
    void (*done)(struct needle_write *w, int error);

    /* private */
    struct mount *mount;
    struct destination *destination;
    uint64_t subvolume;
    enum { WRITE_IDLE, WRITE_QUEUED, WRITE_RUNNING } state;
    TAILQ_ENTRY(needle_write) link;
    struct chunk_put put;
    struct relayed_call task; /* these two if the mount has a key; `id` then has no open grant */
    uint64_t proof;
};

/* The messages of a Commit or a Move.  Zero it, and release the arena in the end. */
struct extent_list {
    struct arena arena;
    Fs__Needle *needles[FS_COMMIT_NEEDLES_MAX];
    Fs__Extent *extents[FS_LAYOUT_EXTENTS_MAX];
    size_t needle_count, extent_count;
    size_t data_bytes; /* of the extents without a needle */
};

/* Both are for the whole mount.  The second comes after all writes have been reset. */
void needle_writes_init(struct mount *m);
void needle_writes_release(struct mount *m);
/* Tries the writes again that wait for space. */
void needle_writes_resume(struct mount *m);

/* A large needle is being filled. */
void needle_writes_prepare(struct mount *m);
/* Starts the write of data that is not empty to the collection of that file, or queues it. */
void needle_write_begin(struct mount *m, const struct vnode *v, struct needle_write *w);
/* Cancels the write if it is running, and gives up its id.  The data stays. */
void needle_write_reset(struct needle_write *w);
/* Gives the data and the id of a stored needle to a write that is zeroed. */
void needle_write_move(struct needle_write *to, struct needle_write *from);
/* The holder has rejected the id, if there is one, because a grant was closed. */
void needle_write_note_closed(const struct needle_write *w);
/* Adds the ranges to the list, which must have room: as extents of the needle, or with their bytes if it was not stored.
 * DFS_ENOMEM. */
int needle_write_describe(const struct needle_write *w, bool appends, struct extent_list *list);
/* How many extents that would add now. */
uint32_t needle_write_extent_count(const struct needle_write *w);

#endif
