/* Tells the holder which open files have no name, so that they count toward the quotas until they are closed.
 * vnode_report_unnamed() queues a file.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_UNNAMED_REPORTS_H
#define DFS_GATEWAY_FS_MOUNT_UNNAMED_REPORTS_H

#include "gateway/fs/mount/operation.h"

/* For a zeroed mount. */
void unnamed_reports_init(struct mount *m);
/* After all handles and operations have ended. */
void unnamed_reports_release(struct mount *m);
/* Reports all such files again if that is due, or if the holder may have forgotten them. */
void unnamed_reports_tick(struct mount *m);

#endif
