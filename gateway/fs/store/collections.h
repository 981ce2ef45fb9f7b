/* What a holder keeps in memory about each collection that its file system uses.  It only steers: where a needle is
 * written follows from the rows alone (placement.h).  A row of NULL means the files outside all subvolumes. */
#ifndef DFS_GATEWAY_FS_STORE_COLLECTIONS_H
#define DFS_GATEWAY_FS_STORE_COLLECTIONS_H

#include "gateway/fs/store/cleaning_plan.h"
#include "gateway/fs/store/needle_search.h"
#include "gateway/fs/store/space.h"
#include "gateway/journal/collection_volumes.h"
#include "gateway/journal/space.h"
#include "net/pb/fs.pb-c.h"

struct fs_collection {
    char name[JOURNAL_NAME_MAX]; /* "" for the base, which is part of the holder and begins the list */
    struct fs_collection *next;
    struct fs_space space;
    uint64_t dead_bytes; /* in needles that still exist, added since the last pass began */
    struct fs_cleaning_pass pass;
    /* The journal and the store have these two for the base. */
    struct collection_budget budget;
    uint64_t room_expected_until_ms;
    struct fs_removal_search search;

    /* private */
    bool is_used_by_subvolume;
    struct collection_volumes *volumes; /* or NULL */
};

/* Loops over the holder's collections, whether they are used or not. */
#define FS_COLLECTIONS_EACH(holder, c) for (struct fs_collection *c = &(holder)->base; c != NULL; c = c->next)

/* Finds or adds the collection with that normal name.  The base stands in for it in a snapshot, and if memory is short.
 * The result is valid during the transaction. */
struct fs_collection *fs_collection_get(const struct fs_txn *t, const char *name);
/* The same for the one that gets the subvolume's new needles. */
struct fs_collection *fs_collection_of(const struct fs_txn *t, const Fs__Subvolume *row);
/* The one with the least room among those that may have its needles. */
const struct fs_collection *fs_collection_scarcest(const struct fs_txn *t, const Fs__Subvolume *row);
/* Brings its room and the terms of its pins up to date. */
void fs_collection_sample(const struct fs_txn *t, struct fs_collection *c);
/* Whether a volume belongs to it, as collection_volumes_test() says.  In a holder without a journal, any may. */
enum membership fs_collection_test_volume(const struct fs_txn *t, struct fs_collection *c, uint32_t volume_id);
/* Whether any file may have needles in it. */
bool fs_collection_is_used(const struct fs_txn *t, const struct fs_collection *c);
/* Adds those that the row names.  A new holder learns them all from its first survey of the subvolumes. */
void fs_collections_note(const struct fs_txn *t, const Fs__Subvolume *row);
/* Leaves only the base, and frees what that has allocated. */
void fs_collections_clear(struct fs_collection *base);

#endif
