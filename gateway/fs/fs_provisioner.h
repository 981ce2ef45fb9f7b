/* Creates the declared file systems at a gateway's start, and restores their quotas.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_FS_PROVISIONER_H
#define DFS_GATEWAY_FS_FS_PROVISIONER_H

#include "gateway/fs/fs_declarations.h"
#include "gateway/map/partitions/partitions.h"

struct fs_provisioner;

/* Begins when the loop runs.  A declaration that fails is logged, and is tried again until it succeeds.  The partitions and the
 * declarations are borrowed.  Main thread.  DFS_ENOMEM. */
int fs_provisioner_new(const struct journal_client *client, struct partitions *partitions, const struct fs_declarations *declared,
                       struct fs_provisioner **out);
/* After the loop has ended, and before the partitions are freed.  NULL is allowed. */
void fs_provisioner_free(struct fs_provisioner *p);

#endif
