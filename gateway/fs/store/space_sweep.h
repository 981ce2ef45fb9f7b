/* The job of a holder's sweep that watches the store's free space.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_SPACE_SWEEP_H
#define DFS_GATEWAY_FS_STORE_SPACE_SWEEP_H

struct fs_txn;
struct sweep_step;

/* Updates the struct fs_space of each collection, and wakes the work that frees space.  Returns 0, or the error of a
 * read of the map. */
int fs_space_sweep(struct fs_txn *t, struct sweep_step *step);

#endif
