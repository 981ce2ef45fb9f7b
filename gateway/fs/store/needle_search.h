/* Finds out whether deleting something would free space in a collection.  The rows of a file system and its subvolumes
 * name every collection that they have used, but only the volumes of the needles show where the data is now. */
#ifndef DFS_GATEWAY_FS_STORE_NEEDLE_SEARCH_H
#define DFS_GATEWAY_FS_STORE_NEEDLE_SEARCH_H

#include <stdint.h>

#include "gateway/journal/collection_volumes.h"
#include "net/pb/fs.pb-c.h"

struct fs_collection;
struct fs_txn;
struct sweep_step;

/* A pass over all inodes for one full collection.  Private; begins zeroed. */
struct fs_removal_search {
    uint64_t last_inode;  /* that the running pass has left behind; 0: none is running */
    uint64_t covered_ms;  /* the running pass covers what was removed up to this time */
    uint64_t searched_ms; /* what was removed up to this time has no needle in the collection */
};

/* Sets *out to whether the content of that inode has a needle in the collection.  If that is unknown, the masters are
 * being asked.  Fails as a read of the map does. */
int fs_search_content(struct fs_txn *t, struct fs_collection *c, const Fs__InodeRow *row, enum membership *out);
/* Sets *is_needed to whether a removed subvolume, or with NULL the removed file system, has data in a collection that has
 * been full for FS_LAST_RESORT_MS.  FS_UNFINISHED: the next step continues the search.  If it waits for the masters, it
 * shortens step->wait_ms. */
int fs_search_removal(struct fs_txn *t, struct sweep_step *step, const Fs__Subvolume *row, bool *is_needed);

#endif
