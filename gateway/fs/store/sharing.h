/* The leases of the mounts that have a file open for writing, by which each waits for the others to see its writes.  "Shared files"
 * in ../LEASES.md has the protocol.  They are only in the holder's memory, and end by time.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_SHARING_H
#define DFS_GATEWAY_FS_STORE_SHARING_H

#include <stdint.h>
#include <sys/queue.h>

#include "needle/hash_table.h"

#define FS_SHARING_SLOTS 1024u

struct fs_node;
struct fs_txn;

struct fs_sharing {
    TAILQ_HEAD(, fs_writer) by_age; /* in the order of their last renewals */
    struct hash_table by_inode;
    uint32_t subvolume_writers[FS_SHARING_SLOTS]; /* by the number of the file's subvolume */
};

/* For zeroed memory. */
void fs_sharing_init(struct fs_sharing *s);
/* Frees the leases that have ended by that time of clock_mono_ms(). */
void fs_sharing_trim(struct fs_sharing *s, uint64_t now_ms);
/* Also allowed for zeroed memory. */
void fs_sharing_release(struct fs_sharing *s);

/* Serves the `sharing` of a GetInode of this inode.  FS_LEASED. */
int fs_sharing_serve(struct fs_txn *t, const struct fs_node *n);
/* Gives a Create with `sharing` its lease.  The call has its result. */
void fs_sharing_note_creation(struct fs_txn *t);
/* Renews the leases on the `written_inodes` of a call that has passed the checks of its client, or grants them. */
int fs_sharing_renew(struct fs_txn *t);
/* Takes the ReturnLease for a notice with `written_inode`. */
void fs_sharing_confirm(struct fs_txn *t);

#endif
