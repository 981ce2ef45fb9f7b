/* Gives the copy of an inode what makes it the same object of a bucket: its object info and its parts, or for a directory whether
 * it is a key.  gateway/fs/objects/DESIGN.md explains those.  The functions block, and fail as run.h describes; any thread. */
#ifndef DFS_CLI_RESTORE_INFO_COPY_H
#define DFS_CLI_RESTORE_INFO_COPY_H

#include "cli/restore/inode_copy.h"

/* A name in the backup. */
struct saved_name {
    uint64_t directory;
    const char *text;
};

/* A name that the copy has or gets in the target. */
struct copied_name {
    struct saved_name saved; /* its directory is 0 if the copy is in another place */
    uint64_t directory;
};

/* Sets t->keeps_info and t->bindings for a target that exists, and lets that have buckets if the source has had some. */
int info_copy_prepare(struct worker *w, struct tree_copy *t);
/* What the copy of the saved inode is to have, in the worker's arena.  It has ACLs only for `names`, which are those that the copy
 * gets in their saved places. */
int info_copy_plan(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, const struct saved_name *names,
                   size_t count, struct info_state *out);
/* Reads that of an inode of the target, into the worker's arena. */
int info_copy_read(struct worker *w, const struct tree_copy *t, uint64_t id, struct info_state *out);
/* Whether S3 sees `present`, which has this name, as the saved inode or as its planned copy. */
int info_copy_is_same(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct copied_name name,
                      struct info_state planned, struct info_state present, bool *out);
/* Whether the name would have its planned ACLs as a new hard link of `present`. */
int info_copy_may_link(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct copied_name name,
                       struct info_state planned, struct info_state present, bool *out);
/* Gives it to an inode of the target.  A file is new, has all its content, and also gets the saved parts. */
int info_copy_write(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct info_state state, uint64_t id);

#endif
