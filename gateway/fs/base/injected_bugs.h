/* Known bugs of a mount or a gateway, which the tests inject to show that their checker detects each one. */
#ifndef DFS_GATEWAY_FS_BASE_INJECTED_BUGS_H
#define DFS_GATEWAY_FS_BASE_INJECTED_BUGS_H

#include "needle/injected.h"

enum fs_bug_kind {
    FS_BUG_CLOSE_DOES_NOT_WAIT,  /* close() returns before the file's commits */
    FS_BUG_NO_INVALIDATION,      /* an open leaves the kernel its outdated size and pages */
    FS_BUG_OPENS_OLD_NAME,       /* names are cached without a lease, and an open by an outdated one gets no ESTALE */
    FS_BUG_APPENDS_AT_OWN_SIZE,  /* the mount chooses the offset of an append */
    FS_BUG_NO_FENCE,             /* a mount that has lost its locks keeps its writes */
    FS_BUG_DRAIN_REPLACES_NEWER, /* a drain also replaces what was written after its plan */
    FS_BUG_NO_DRAIN,             /* deferred writes stay in their rows */
    FS_BUG_NO_DIRECTORY_RECALL,  /* a change does not recall the leases on its directory */
    FS_BUG_FSYNC_SKIPS_BACKLOG,  /* fsync() and an unlock do not wait for the buffered changes */
    FS_BUG_READS_DO_NOT_RECALL,  /* another client reads under an exclusive lease */
    FS_BUG_READS_PASS_TAKEOVER,  /* a new holder does not wait for the backlogs of the mounts */
    FS_BUG_EXCLUSIVE_NOT_ALONE,  /* a lease becomes exclusive although another client has one */
    FS_BUG_NO_INODE_RECALL,      /* a change does not recall the leases on its inode */
    FS_BUG_RENEWS_WITH_NOTICE,   /* a client that has not answered a notice gets renewals */
    FS_BUG_PERIOD_NOT_STORED,    /* a period opens only in the holder's memory */
    FS_BUG_MISCOUNTS_NOTICES,    /* the notice of a lease that is freed still counts */
    FS_BUG_QUOTA_DROPS_BACKLOG,  /* a quota that was lowered rejects buffered changes */
    FS_BUG_RETURN_SKIPS_BACKLOG, /* a mount returns a lease before its buffered changes are committed */
    FS_BUG_UNBOUNDED_BACKLOG,    /* a mount buffers beyond the limits of its period */
    FS_BUG_KEEPS_DATA_VERSION,   /* an overwrite counts as a change of attributes, so other mounts keep their pages */
    FS_BUG_KEEPS_INFO,           /* a mount's change of the content leaves the ETag and the headers of an upload */
    FS_BUG_KEEPS_EMPTY_PARENTS,  /* a DELETE leaves the implicit directories that it has emptied */
    FS_BUG_IGNORES_CONDITIONS,   /* a conditional PUT always succeeds */
    FS_BUG_NO_STALL_WATCH,       /* the holder keeps the data of all writes to a stalled collection */
    FS_BUG_ACL_FOR_ALL_NAMES,    /* the S3 ACL of a key also applies after a rename, and to its hard links */
};

#endif
