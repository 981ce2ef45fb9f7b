/* The option -collection of file systems and subvolumes.  The functions block, return as those of fs_admin.h do, and run
 * on the thread of `a`. */
#ifndef DFS_CLI_FS_FS_PLACEMENT_H
#define DFS_CLI_FS_FS_PLACEMENT_H

#include "conf/tool_options.h"
#include "gateway/fs/base/fs_collection.h"
#include "gateway/tools/fs/fs_admin.h"
#include "net/cluster/derived_collection.h"

/* The name that a call carries for a value of -collection. */
static inline char *fs_collection_for_call(const char *value)
{
    return (char *)(collection_is_none(value) ? "" : value);
}

/* Checks a value of -collection with the masters, unless it is "" or `none`.  EINVAL: the error lists
 * the valid names. */
int fs_placement_check(struct fs_admin *a, const char *value);
/* Gives the file system, or that subvolume of it unless that is NULL, the collection of o->collection, which has been
 * checked.  It reports on stderr what that does not affect, and if the replication is weaker there. */
int fs_placement_set(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *subvolume, const struct tool_options *o);

#endif
