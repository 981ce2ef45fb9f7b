/* The buckets that served a file system in a backup. */
#ifndef DFS_CLI_RESTORE_SAVED_BINDINGS_H
#define DFS_CLI_RESTORE_SAVED_BINDINGS_H

#include "cli/restore/run.h"
#include "gateway/fs/base/inode_acls.h"

struct saved_binding {
    const struct saved_binding *next;
    struct acl_scope bucket;
    uint64_t subvolume; /* 0: the files outside all subvolumes */
};

/* Lists them in the worker's arena.  It blocks, and fails as saved_map.h describes; *out then has those that it could read.  Any
 * thread. */
int saved_bindings_list(struct worker *w, uint64_t file_system, const struct saved_binding **out);

#endif
