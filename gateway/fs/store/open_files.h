/* Which inodes each mount may have open: those of its last reports, and those that it has asked for since.  The answer errs only
 * toward "open", and needs no response from the mount.  It is kept in memory.  DESIGN.md explains the rules. */
#ifndef DFS_GATEWAY_FS_STORE_OPEN_FILES_H
#define DFS_GATEWAY_FS_STORE_OPEN_FILES_H

#include <stdbool.h>
#include <stdint.h>

struct fs_node;
struct fs_txn;

/* Zeroed, it is empty. */
struct fs_open_files {
    struct fs_opener *clients; /* in the order of their ids */
    uint32_t count, cap;
};

/* Leaves it empty. */
void fs_open_files_release(struct fs_open_files *o);
/* Gives the table the clients that have a row.  One that is new to it may have any existing inode open. */
int fs_open_files_load(struct fs_txn *t);
/* Only after this transaction has loaded the table. */
bool fs_may_be_open(const struct fs_txn *t, const struct fs_node *n);
/* Learns from a call that has its result.  It sets the census of a Poll's result. */
void fs_open_files_note_call(struct fs_txn *t);

#endif
