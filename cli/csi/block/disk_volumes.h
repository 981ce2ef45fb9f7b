/* The controller's methods for block volumes, to which controller.c passes their requests.  A volume is a virtual disk.  Like all
 * methods they block, on the thread of the call. */
#ifndef DFS_CLI_CSI_BLOCK_DISK_VOLUMES_H
#define DFS_CLI_CSI_BLOCK_DISK_VOLUMES_H

#include "cli/csi/csi_server.h"

/* Whether its class has the parameter `disks`. */
bool disk_volume_is_wanted(const Csi__CreateRequest *request);

/* CreateVolume, DeleteVolume and ControllerExpandVolume, whose requests have the required fields. */
enum grpc_status disk_volume_create(struct csi_call *call);
enum grpc_status disk_volume_delete(struct csi_call *call);
enum grpc_status disk_volume_expand(struct csi_call *call);
/* GRPC_OK, without a response, if the volume exists. */
enum grpc_status disk_volume_find(struct csi_call *call, const char *id);

#endif
