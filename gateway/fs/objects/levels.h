/* Reads the entries of one directory in the order of their keys.  That differs from the order of the rows, because the key of a
 * directory ends with a slash: the rows have `a` before `a.b`, but `a/` follows `a.b`.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_LEVELS_H
#define DFS_GATEWAY_FS_OBJECTS_LEVELS_H

#include "gateway/fs/objects/keys.h"

struct level {
    struct level *parent; /* these two belong to the caller */
    size_t path_bytes;

    /* private */
    struct object_txn *objects;
    uint64_t directory;
    struct map_cursor *cursor;
    struct fs_name ahead;        /* the last row of the cursor; its id is 0 at the end */
    struct postponed *postponed; /* directories that the cursor has passed; the first has the lowest key */
};

/* Begins with the first entry that has a key from `low` on, for itself or below it.  `low` is relative to the directory, and is
 * copied.  The level is in the arena.  FS_LEASED. */
int level_open(struct object_txn *o, uint64_t directory, struct bytes low, struct level **out);
/* The name is valid until the transaction ends.  DFS_ENOTFOUND: there is no further entry. */
int level_next(struct level *l, struct fs_name *out);
/* Skips the rows before `low`, which must not differ from the key of the last entry before its own last byte.  Some lower entries
 * may still follow. */
int level_skip(struct level *l, struct bytes low);

#endif
