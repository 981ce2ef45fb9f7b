/* Reads ranges of needles, checks their blocks, and assembles parts of a file from them.  Private to this directory; the mount's
 * loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_NEEDLE_READ_H
#define DFS_GATEWAY_FS_MOUNT_NEEDLE_READ_H

#include "gateway/fs/mount/state.h"

/* Fills a buffer with a part of a file.  The owner zeroes it, and sets the first fields. */
struct assembly {
    char *buffer;
    uint64_t offset; /* in the file, of the buffer's first byte */
    /* Called when the last needle that was waited for has been read or has failed. */
    void (*done)(struct assembly *a);
    bool defers_copies; /* the buffer is complete only after assembly_copy() */

    int rc; /* of the first failure.  DFS_ENOTFOUND: the needle `failed` no longer exists */
    struct fid failed;
    LIST_HEAD(, assembly_piece) pieces; /* that are waited for */
    LIST_HEAD(, assembly_piece) copies; /* that are deferred */
};

/* Fills in the bytes from `from` to `to`, which the layout covers: holes at once, and needles at once or later.  It uses what
 * `ahead` has, unless that is NULL.  Never calls done(). */
void assembly_add(struct mount *m, struct assembly *a, const struct file_layout *l, uint64_t from, uint64_t to,
                  const struct read_ahead *ahead);
/* Makes the deferred copies.  Any thread, while the loop leaves the assembly alone. */
void assembly_copy(const struct assembly *a);
/* Stops waiting, and forgets the failure and the deferred copies. */
void assembly_reset(struct assembly *a);

/* Notes a read that is about to begin.  One that is not sequential drops what was read ahead. */
void read_ahead_note(struct mount *m, struct read_ahead *ahead, const struct noted_read *r);
/* Reads further ahead, as far as the window allows and the cache has the extents. */
void read_ahead_extend(struct mount *m, struct read_ahead *ahead, const struct layout_cache *layouts);
/* Drops what was read ahead. */
void read_ahead_clear(struct mount *m, struct read_ahead *ahead);

#endif
