/* Which inodes each mount may have open: those of its last reports, those that it has asked for since, and those that a lease on a
 * directory has let it open without asking.  The answer errs only toward "open", and needs no response from the mount.  It is kept
 * in memory.  DESIGN.md explains the rules. */
#ifndef DFS_GATEWAY_FS_STORE_OPEN_FILES_H
#define DFS_GATEWAY_FS_STORE_OPEN_FILES_H

#include <stdint.h>

struct fs_node;
struct fs_txn;

/* Zeroed, it is empty. */
struct fs_open_files {
    struct fs_opener *clients; /* in the order of their ids */
    uint32_t count, cap;
    uint64_t last_number; /* of an inode, once the table has a client */
};

/* Leaves it empty. */
void fs_open_files_release(struct fs_open_files *o);
/* Gives the table the clients that have a row.  One that is new to it may have any existing inode open.  Only for
 * fs_open_files_load(), which has loaded the counters. */
int fs_open_files_scan(struct fs_txn *t);
/* Only after this transaction has loaded the table. */
bool fs_may_be_open(const struct fs_txn *t, const struct fs_node *n);
/* The same for the clients other than that of the call. */
bool fs_may_be_open_elsewhere(const struct fs_txn *t, const struct fs_node *n);
/* Notes that the client may have this inode open. */
void fs_open_files_note_inode(struct fs_open_files *o, uint64_t client, uint64_t inode);
/* The same for every existing inode whose home is the directory, because the client's lease on that has ended. */
void fs_open_files_note_directory(struct fs_open_files *o, uint64_t client, uint64_t directory);
/* Keeps that for an inode that leaves the directory. */
void fs_open_files_note_move(struct fs_open_files *o, uint64_t inode, uint64_t directory);
/* Learns from a call that has its result.  It sets the census of a Poll's result. */
void fs_open_files_note_call(struct fs_txn *t);

#endif
