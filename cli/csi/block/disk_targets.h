/* The node's methods for block volumes, to which node.c passes their requests.  There is no staging: the first publication attaches
 * the disk, and the last one that ends detaches it.  The attachment admits one node.  They block, on the thread of the call. */
#ifndef DFS_CLI_CSI_BLOCK_DISK_TARGETS_H
#define DFS_CLI_CSI_BLOCK_DISK_TARGETS_H

#include "cli/csi/target.h"

/* NodePublishVolume, NodeUnpublishVolume, NodeGetVolumeStats and NodeExpandVolume.  They take the locks that they need. */
enum grpc_status disk_target_publish(const struct target *t);
enum grpc_status disk_target_unpublish(const struct target *t);
enum grpc_status disk_target_measure(const struct target *t);
enum grpc_status disk_target_expand(const struct target *t);

#endif
