/* Translates the way in which a volume is to be used into the options of a mount.  Any thread. */
#ifndef DFS_CLI_CSI_ACCESS_H
#define DFS_CLI_CSI_ACCESS_H

#include "cli/csi/csi_server.h"

#define CSI_MOUNT_OPTIONS_MAX 1024u

/* Who may use the volume at the same time. */
enum csi_sharing { CSI_ALL_NODES, CSI_ONE_NODE, CSI_ONE_POD };

struct csi_access {
    char options[CSI_MOUNT_OPTIONS_MAX]; /* for -o */
    uint64_t buffer_mb;
    bool is_read_only; /* whatever the mount options say */
    enum csi_sharing sharing;
    bool ignores_group;
    bool has_group;
    gid_t group;                      /* the fsGroup of the pod */
    const struct disk_format *format; /* of a block volume; NULL if it is raw */
};

/* Fails with GRPC_INVALID_ARGUMENT if the capability is NULL, or if no volume of that kind can provide it. */
typedef enum grpc_status csi_access_parser(struct csi_call *call, const Csi__VolumeCapability *capability, bool is_read_only,
                                           struct csi_access *out);

/* For a shared volume, and for a block volume, whose mount options only the kernel checks. */
csi_access_parser csi_access_parse, csi_access_parse_for_disk;
/* The same check for each of a list.  *is_read_only says that none of them allows writes. */
enum grpc_status csi_access_check_all(struct csi_call *call, csi_access_parser *parse, Csi__VolumeCapability *const *list,
                                      size_t count, bool *is_read_only);

#endif
