/* A file system in a backup.  The functions block, and fail as run.h describes; between the opening and the close, any thread. */
#ifndef DFS_CLI_RESTORE_SAVED_TREE_H
#define DFS_CLI_RESTORE_SAVED_TREE_H

#include "cli/restore/run.h"
#include "gateway/fs/store/rows.h"

/* Zeroed, it is closed. */
struct saved_tree {
    struct saved_map *rows;
    Fs__FileSystem *system; /* in the arena of the worker that has opened it */
};

/* Close `rows` in any case. */
int saved_tree_open(struct worker *w, const char *name, struct saved_tree *out);
/* Reads an inode into the arena, and sets its id. */
int saved_tree_inode(const struct saved_tree *t, uint64_t id, struct arena *a, Fs__InodeRow **out);
/* The same for the inode of a directory entry.  A directory has only one name, so a walk cannot meet a cycle. */
int saved_tree_follow(const struct saved_tree *t, const struct fs_name *name, struct arena *a, Fs__InodeRow **out);
/* The same for a path below that directory, into the worker's arena.  Symbolic links are not followed. */
int saved_tree_resolve(struct worker *w, const struct saved_tree *t, uint64_t directory, struct bytes path, Fs__InodeRow **out);

/* For struct restore_kind. */
int saved_tree_list(struct worker *w);
int saved_tree_list_all(struct worker *w);

#endif
