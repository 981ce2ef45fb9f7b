/* The controller's methods for the snapshots of block volumes, to which snapshots.c passes their requests.  Like all methods they
 * block, on the thread of the call. */
#ifndef DFS_CLI_CSI_BLOCK_DISK_SNAPSHOTS_H
#define DFS_CLI_CSI_BLOCK_DISK_SNAPSHOTS_H

#include "cli/csi/snapshot_page.h"

/* CreateSnapshot, with the name locked, and DeleteSnapshot. */
enum grpc_status disk_snapshot_create(struct csi_call *call);
enum grpc_status disk_snapshot_delete(struct csi_call *call);
/* Adds those that the request selects, in the order of their ids, and sends no response.  Without a filter, these are only the
 * snapshots that the driver has taken. */
enum grpc_status disk_snapshots_list(struct snapshot_page *page);

#endif
