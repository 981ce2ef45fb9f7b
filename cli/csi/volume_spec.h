/* Derives the name and the settings of a volume or a snapshot from the requests to the controller.  Any thread. */
#ifndef DFS_CLI_CSI_VOLUME_SPEC_H
#define DFS_CLI_CSI_VOLUME_SPEC_H

#include "cli/csi/csi_server.h"
#include "gateway/tools/fs/pin_source.h"

#define CSI_RESERVED_PREFIX     "csi.storage.k8s.io/" /* of the parameters that Kubernetes adds */
#define CSI_NAMESPACE_PARAMETER CSI_RESERVED_PREFIX "pvc/namespace"
#define CSI_CLAIM_PARAMETER     CSI_RESERVED_PREFIX "pvc/name"

struct volume_id {
    char text[PIN_SOURCE_TEXT_MAX];
};

struct volume_spec {
    char file_system[FS_SYSTEM_NAME_MAX + 1], subvolume[FS_SUBVOLUME_NAME_MAX + 1];
    char id[PIN_SOURCE_TEXT_MAX];
    bool is_pin;       /* a snapshot or a read-only claim; the id and the pin of a new one still lack the subvolume */
    struct fs_pin pin; /* for a new writable volume: that of a read-only claim of the same name */
    bool has_source;
    struct pin_source source;
    uint64_t required_bytes, limit_bytes; /* the bounds of its size; the second is UINT64_MAX if there is none */
    uint64_t quota_bytes, quota_files;    /* to be set; 0: none */
    uint64_t rate_bytes, iops;            /* likewise */
    uint32_t mode;
    char collection[JOURNAL_NAME_MAX]; /* as a value of -collection; the controller checks it */
};

static inline struct rate_limit volume_spec_limit(const struct volume_spec *spec)
{
    return (struct rate_limit){.bytes_per_s = spec->rate_bytes, .iops = spec->iops};
}

/* All may fail with GRPC_INVALID_ARGUMENT.  This one sets all fields.  The same request always gives the same id, in every
 * release: otherwise a repeated call would leak a subvolume.  GRPC_NOT_FOUND: nothing can have the id of the source. */
enum grpc_status volume_spec_from_request(struct csi_call *call, const Csi__CreateRequest *request, struct volume_spec *out);
/* Checks what the requests for snapshots of all kinds have in common. */
enum grpc_status volume_spec_check_snapshot_request(struct csi_call *call, const Csi__SnapshotRequest *request);
/* Like volume_spec_from_request(), for a snapshot, which has no size. */
enum grpc_status volume_spec_from_snapshot_request(struct csi_call *call, const Csi__SnapshotRequest *request,
                                                   struct volume_spec *out);
/* Sets the names, and clears the rest.  GRPC_NOT_FOUND: no volume can have this id. */
enum grpc_status volume_spec_from_id(struct csi_call *call, const char *id, struct volume_spec *out);
/* Sets the bounds and quota_bytes.  The range may be NULL. */
enum grpc_status volume_spec_set_size(struct csi_call *call, const Csi__CapacityRange *range, struct volume_spec *spec);
/* Applies a parameter that classes of both kinds have.  known: those of this kind apart from the limit, for the error line. */
enum grpc_status volume_spec_apply_common(struct csi_call *call, const char *key, const char *value, const char *known,
                                          struct volume_spec *spec);
/* Fails for an invalid value of a parameter. */
enum grpc_status volume_spec_reject_value(struct csi_call *call, const char *key, const char *value);

/* The id of a snapshot or a read-only claim. */
struct volume_id volume_id_of_pin(const char *file_system, const struct fs_pin *pin);
/* The kind and the name of the pin that a request for that name gets in that file system. */
struct fs_pin volume_pin_of(const char *file_system, enum fs_pin_kind kind, const char *name);
/* What the name of a read-only claim's pin begins with, if the claim has a limit. */
struct fs_pin volume_limited_stem(const struct volume_spec *spec);
/* The reverse of volume_id_of_pin(), which clears the rest.  Returns false unless the pin has that kind, and one subvolume. */
bool volume_spec_from_pin_id(const char *id, enum fs_pin_kind kind, struct volume_spec *out);

#endif
