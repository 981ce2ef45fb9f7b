/* Checks that this host's NFS server can export a mount without losing writes or serving old data.  The section "Export by NFS" of
 * gateway/fs/mount/DESIGN.md gives the reasons.  Main thread. */
#ifndef DFS_CLI_MOUNT_EXPORT_GUARD_H
#define DFS_CLI_MOUNT_EXPORT_GUARD_H

#include <limits.h>

#include "net/sys/loop.h"

#define EXPORT_WHY_MAX 400u

/* Zeroed memory is a guard that has not started. */
struct export_guard {
    const char *mount_point; /* NULL unless it is watching */
    struct loop_timer timer;
    bool had_leases, was_async; /* at the last check */
    bool has_marker;
    int marker; /* which is locked */
    char marker_path[PATH_MAX];
};

/* Why this process cannot export a mount with these flags (enum mount_flag), or NULL. */
const char *export_guard_objection(unsigned flags);
/* From now on, logs an error whenever a setting of the server becomes unsafe.  The mount point is borrowed. */
void export_guard_watch(struct export_guard *g, struct loop *loop, const char *mount_point);
/* For a guard that watches: records that the mount may have uncommitted writes.  It may wait a few seconds for an earlier mount.
 * Returns false, with one line in `why`, if that is impossible or if the running server may have lost writes to the file system. */
bool export_guard_mark(struct export_guard *g, const char *file_system, char why[EXPORT_WHY_MAX]);
/* Stops watching, and removes that record unless writes were lost. */
void export_guard_release(struct export_guard *g, bool has_lost_writes);

#endif
