/* What follows from the rows about where the needles of a file system or a subvolume are.  Wherever a subvolume's row
 * is passed, NULL means the files outside all subvolumes.  Names are in their normal form (fs_collection.h). */
#ifndef DFS_GATEWAY_FS_STORE_PLACEMENT_H
#define DFS_GATEWAY_FS_STORE_PLACEMENT_H

#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/store/txn.h"

/* Whether the file system or any subvolume has ever named a collection. */
static inline bool fs_has_collections(const struct fs_txn *t)
{
    return t->system != NULL && t->system->has_collections;
}

/* The row of that subvolume, or NULL if the transaction has not loaded it.  For 0, the last one that it has loaded. */
const Fs__Subvolume *fs_placement_peek(const struct fs_txn *t, uint64_t subvolume);
/* Whether the subvolume may have needles in that collection. */
bool fs_placement_uses(const struct fs_txn *t, const Fs__Subvolume *row, const char *collection);
/* The same for one of its needles, by the `born` in that needle's row. */
bool fs_placement_may_hold(const struct fs_txn *t, const Fs__Subvolume *row, const char *collection, uint64_t born);
/* Whether the call is a plan that should write nothing to the collection. */
bool fs_placement_is_avoided(const struct fs_txn *t, const char *collection);

#endif
