/* Keeps the counters of a saved file system and of its subvolumes in line with the rows that an edit removes and adds.  The
 * functions may fail with DFS_ECORRUPT or DFS_ENOMEM.  Pure; one thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_SUBVOLUME_COUNTS_H
#define DFS_CLI_RESTORE_OFFLINE_SUBVOLUME_COUNTS_H

#include "gateway/service/arena.h"
#include "net/pb/fs.pb-c.h"

struct subvolume_counts {
    Fs__Counters total;          /* the caller initializes it, and zeroes the rest */
    struct counted_subvolume *v; /* in the order of their ids; the owner frees it */
    size_t count, cap;
};

/* Takes a row from before the edit: an FS_ROW_COUNTERS, an FS_ROW_SUBVOLUME, or after all of those an FS_ROW_SUBVOLUME_COUNTERS. */
int subvolume_counts_load(struct subvolume_counts *c, struct arena *a, struct bytes key, struct bytes value);
/* Counts a row of any type, which is added with the sign 1 and removed with -1. */
int subvolume_counts_add(struct subvolume_counts *c, struct arena *a, struct bytes key, struct bytes value, int sign);
/* Passes the rows of the counters that have changed to put(), and stops with its first error. */
int subvolume_counts_store(struct subvolume_counts *c, int (*put)(void *arg, struct bytes key, const ProtobufCMessage *value),
                           void *arg);

#endif
