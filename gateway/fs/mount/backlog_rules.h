/* Says for each kind of call how it relates to the changes that a mount has buffered.  Private to this directory; the mount's
 * loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_BACKLOG_RULES_H
#define DFS_GATEWAY_FS_MOUNT_BACKLOG_RULES_H

#include "gateway/fs/mount/operation.h"

/* Sets the `backlog_rule` and the `subjects` of an operation for its next call. */
void backlog_rules_classify(struct operation *op, const Fs__Call *call);

#endif
