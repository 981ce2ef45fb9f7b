/* The subvolumes that a transaction has read.  It has one for each id, and writes their rows and indexes when it ends. */
#ifndef DFS_GATEWAY_FS_STORE_SUBVOLUME_ROWS_H
#define DFS_GATEWAY_FS_STORE_SUBVOLUME_ROWS_H

#include "gateway/fs/store/quotas.h"

struct fs_subvolume {
    Fs__Subvolume *row;     /* may be changed once `counters` is set; the state SWEPT deletes it */
    Fs__Counters *counters; /* after fs_subvolume_follow(); its root is not among their files */
    struct fs_purged purged;

    /* private */
    Fs__Subvolume stored;
    Fs__Counters stored_counters;
    struct fs_subvolume *next;
};

/* A copy of the stored row, which the transaction does not keep among its subvolumes.  ENOENT. */
int fs_subvolume_read(struct fs_txn *t, uint64_t id, Fs__Subvolume **out);
/* Reads no counters, and so does not wait for the last change of a file.  ENOENT. */
int fs_subvolume_load(struct fs_txn *t, uint64_t id, struct fs_subvolume **out);
/* Also reads the counters.  It is for an id that a row names, so its absence is DFS_ECORRUPT. */
int fs_subvolume_follow(struct fs_txn *t, uint64_t id, struct fs_subvolume **out);
/* The same for an id that a call names.  ENOENT, also if its state is later than `last_state`. */
int fs_subvolume_find(struct fs_txn *t, uint64_t id, Fs__State last_state, struct fs_subvolume **out);
/* An ACTIVE one with counters, whose name the caller must set. */
int fs_subvolume_create(struct fs_txn *t, uint64_t id, struct fs_subvolume **out);
/* The quota of bytes of a subvolume that a row names.  If it has none, or the id is 0, that of the file system. */
int fs_subvolume_quota_bytes(struct fs_txn *t, uint64_t id, uint64_t *out);
/* Whether its trash exceeds both the free space and twice its quota.  It has its counters. */
bool fs_subvolume_has_excess(const struct fs_txn *t, const struct fs_subvolume *s);
/* Writes what has changed, and brings the file system's counters, which are loaded, in line with it.  EDQUOT. */
int fs_subvolumes_save(struct fs_txn *t);
/* Adds a subvolume's state to the counters of its file system, which count a detached tree, with its root, as trash.  `times` is 1,
 * or UINT64_MAX in order to subtract.  Pure. */
void fs_subvolume_count(Fs__Counters *total, const Fs__Subvolume *row, const Fs__Counters *c, uint64_t times);

#endif
