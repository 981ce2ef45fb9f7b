/* Changes the rows of a saved partition without a cluster.  The changes become tables of level 0 in a further checkpoint, as if a
 * holder had made them.  They follow from the backup alone, so all machines of a restore write the same needles.
 *
 * All calls block, and may fail as those of saved_map.h do.  Main thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_MAP_EDIT_H
#define DFS_CLI_RESTORE_OFFLINE_MAP_EDIT_H

#include "cli/backup/pin_check.h"
#include "cli/journal/new_roots.h"
#include "cli/restore/saved_map.h"

struct map_edit {
    /* The caller zeroes the edit, and sets these; all are borrowed. */
    struct journal_root *root;
    struct saved_map *map; /* of the root's checkpoint; it shows the changes that are flushed */
    const struct needle_access *access;
    /* Returns 0 if the backup has the needle, and DFS_ENOTFOUND if it lacks it.  Without a function, no changed row may name
     * content, and the commit reads no other rows. */
    struct needle_visitor find;

    /* private */
    struct row_change *changes;
    size_t count, cap;
    struct fid_list touched; /* the content that the changed rows have named, or name now */
};

/* Selects the rows that map_edit_replace() exchanges. */
struct row_choice {
    void *arg;
    /* Returns 1 for such a row, 0 for another one, or an error. */
    int (*has)(void *arg, struct arena *a, struct saved_row row);
    /* May be NULL.  Receives each row that is removed with the sign -1, and each that is added with 1. */
    int (*count)(void *arg, struct arena *a, struct saved_row row, int sign);
};

/* Replaces the chosen rows by those of `source`, or by none if that is NULL, and flushes.  DFS_EEXIST: a row of the source has the
 * key of one that is not chosen. */
int map_edit_replace(struct map_edit *e, struct saved_map *source, const struct row_choice *choice);
/* These two change one row.  Between two flushes, a key gets no two different changes. */
int map_edit_put(struct map_edit *e, struct bytes key, const ProtobufCMessage *value);
int map_edit_delete(struct map_edit *e, struct bytes key);
/* The same for a value that is not a message, and names no content. */
int map_edit_put_bytes(struct map_edit *e, struct saved_row row);
/* Adds a row that is not a message, and names no content.  DFS_EEXIST: the map has its key. */
int map_edit_add(struct map_edit *e, struct saved_row row);
/* Stores the changes as tables, and adds those to the map. */
int map_edit_flush(struct map_edit *e);
/* Gives the root its next checkpoint.  Content that the rows name again is revived, and what they no longer name is retired.
 * DFS_ENOTFOUND: the backup lacks content that a row names. */
int map_edit_commit(struct map_edit *e);
/* Frees what the edit owns. */
void map_edit_release(struct map_edit *e);

#endif
