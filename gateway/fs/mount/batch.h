/* A batch of the write buffer, and what held_writes.c needs of commits.c to keep the batches of a failed commit.  Private to these
 * two files; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_BATCH_H
#define DFS_GATEWAY_FS_MOUNT_BATCH_H

#include "gateway/fs/mount/needle_write.h"
#include "gateway/fs/mount/operation.h"
#include "gateway/fs/mount/pace.h"

struct batch {
    struct vnode *vnode;
    struct destination *charged; /* with its memory; the one that the file had when the batch was opened */
    uint64_t number, serial;     /* within its file, and within the mount */
    enum { BATCH_OPEN, BATCH_STORING, BATCH_READY, BATCH_HELD } state; /* a file has only held ones, or none */
    bool appends;
    bool is_deferred;       /* its bytes go into the commit, although they end beyond FS_INLINE_BYTES */
    uint64_t append_offset; /* at which the mount expects its first byte */
    int error;              /* of storing it */
    uint64_t opened_ms;
    uint32_t charged_bytes, counted_bytes; /* its shares of mount.buffered_bytes and open_file.dirty_bytes */
    struct pace_share paced;
    struct needle_write write;
    TAILQ_ENTRY(batch) link, open_link, all_link;
};

/* Keeps the data of a batch, which then counts as held and not as buffered. */
void batch_hold(struct mount *m, struct batch *b);
/* Buffers a held batch again as the newest of the mount, and stores it. */
void batch_retry(struct mount *m, struct batch *b);
/* Also removes it from its queues, and drops its reference to the vnode. */
void batch_free(struct mount *m, struct batch *b);
/* Visits the ranges of the file from that offset on, in a batch that has no appends. */
void batch_visit_ranges(struct mount *m, const struct batch *b, uint64_t offset,
                        void (*visit)(struct lost_writes *l, uint64_t inode, uint64_t start, uint64_t end));

/* Whether an append to the file still awaits its commit. */
static inline bool batches_have_appends(const struct open_file *f)
{
    return f->last_append_batch > f->done_batch;
}

/* Frees the first so many batches, and resumes the operations that need not wait any longer. */
void batches_finish(struct mount *m, struct vnode *v, uint32_t count);
/* Counts a failed commit of the file, and logs it with the consequence at its end. */
void batches_note_failure(const struct vnode *v, int error, const char *consequence);
/* Removes the file from the held ones, if it is among them. */
void batches_end_hold(struct mount *m, struct open_file *f);

#endif
