/* Derives the name and the settings of a subvolume from the requests to the controller.  Any thread. */
#ifndef DFS_CLI_CSI_VOLUME_SPEC_H
#define DFS_CLI_CSI_VOLUME_SPEC_H

#include "cli/csi/csi_server.h"
#include "gateway/fs/base/call.h"

struct volume_spec {
    char file_system[FS_SYSTEM_NAME_MAX + 1], subvolume[FS_SUBVOLUME_NAME_MAX + 1];
    char id[FS_SYSTEM_NAME_MAX + FS_SUBVOLUME_NAME_MAX + 2];
    uint64_t required_bytes, limit_bytes; /* the bounds of its size; the second is UINT64_MAX if there is none */
    uint64_t quota_bytes, quota_files;    /* to be set; 0: none */
    uint32_t mode;
};

/* All three may fail with GRPC_INVALID_ARGUMENT.  This one sets all fields.  The same request always gives the same id, in every
 * release: otherwise a repeated call would leak a subvolume. */
enum grpc_status volume_spec_from_request(struct csi_call *call, const Csi__CreateRequest *request, struct volume_spec *out);
/* Sets the names, and clears the rest.  GRPC_NOT_FOUND: no subvolume can have this id. */
enum grpc_status volume_spec_from_id(struct csi_call *call, const char *id, struct volume_spec *out);
/* Sets the bounds and quota_bytes.  The range may be NULL. */
enum grpc_status volume_spec_set_size(struct csi_call *call, const Csi__CapacityRange *range, struct volume_spec *spec);

#endif
