/* A disk table that wraps another one and holds direct writes and flushes of data files, so that a test decides their order and
 * result. It also enforces the rules of direct writes: an unaligned one fails with EINVAL, and the process aborts if a file is
 * written through the cache, or truncated, while a direct write to it is in flight.
 * There is one per process. Call it from the test's thread. */
#ifndef DFS_TESTS_SUPPORT_HELD_DISK_H
#define DFS_TESTS_SUPPORT_HELD_DISK_H

#include <stddef.h>
#include <stdint.h>

#include "net/sys/disk.h"

enum held_kind {
    HELD_PIECE = 1 << 0,   /* a direct write, before it is carried out */
    HELD_EXTEND = 1 << 1,  /* fallocate() on the same descriptor */
    HELD_FLUSH = 1 << 2,   /* fdatasync(), before it is carried out */
    HELD_FLUSHED = 1 << 3, /* and after: it does not cover what is written meanwhile */
    HELD_ANY = (1 << 4) - 1,
};

/* All zero: the call goes through. */
struct held_fate {
    int err;      /* it fails with that errno */
    size_t bytes; /* of a piece, at most so many are written, also if it fails */
};

struct held_counts {
    uint64_t pieces, misaligned, open_direct;
    uint64_t pieces_by_writer, flushes_by_writer; /* that it has not handed to another thread */
};

/* block_bytes: what fstat() says of every file.  Holds nothing yet.  Whoever puts the next table in place removes this one. */
void held_disk_install(const struct disk_ops *under, uint32_t block_bytes);
/* From now on these kinds are held; all others go on. */
void held_disk_hold(unsigned kinds);
/* How many calls of these kinds are held. */
uint32_t held_disk_count(unsigned kinds);
/* Ends one of them, counted from 0 by their places in the file, and waits until it has been carried out. */
void held_disk_end(unsigned kinds, uint32_t nth, struct held_fate fate);
/* Since held_disk_install(). */
struct held_counts held_disk_counts(void);

#endif
