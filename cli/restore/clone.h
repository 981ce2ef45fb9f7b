/* A writable clone: a new subvolume with a copy of another one of the same file system.  Either step may be killed and repeated.
 * Both block, return as the functions of fs_admin.h do, and run on the thread of `a`. */
#ifndef DFS_CLI_RESTORE_CLONE_H
#define DFS_CLI_RESTORE_CLONE_H

#include "conf/tool_options.h"
#include "gateway/tools/fs/pin_source.h"

struct clone_request {
    struct pin_source source;
    const char *target;
    bool sets_quota, sets_files;       /* otherwise it gets the source's quota */
    uint64_t quota_bytes, quota_files; /* 0: none */
    const char *collection;            /* a value of -collection that has been checked; "": it gets that of the source */
    bool is_source_gone;               /* a result: only the pin of an earlier run may still have it */
};

/* Whether the request names a collection, and a target that exists has another. */
bool clone_has_other_collection(const struct clone_request *request, const Fs__Subvolume *target);
/* Pins the source and creates the target, or finds them.  *out is in the arena.  EALREADY, with *out: the clone is complete, or
 * release 0.4.0 has created the target.  EEXIST: the target is something else, or a clone of an earlier source of that
 * name.  ENOSPC: it would not fit.  The errors of pin_source.h. */
int clone_prepare(struct fs_admin *a, const Fs__Entry *entry, struct clone_request *request, Fs__Subvolume **out);

struct clone_copy {
    const struct tool_options *options; /* for the clients of its threads */
    const char *target;
    _Atomic bool is_cancelled; /* any thread may set it */
    uint64_t files, bytes;     /* that this run has copied */
};

/* Completes a prepared clone, and makes an earlier run for it stop.  It is no error if the subvolume is complete.  ENOSPC: the
 * cluster or a quota has no room, so the subvolume was purged; the pin stays.  EBADMSG: the source is corrupt or
 * incomplete.  ENOENT: the target or its pin was removed. */
int clone_copy_run(struct fs_admin *a, const Fs__Entry *entry, struct clone_copy *copy);

#endif
