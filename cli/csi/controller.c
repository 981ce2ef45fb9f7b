/* Creates, expands and removes subvolumes.  Each call has a client of the cluster to itself, as a command has. */
#include "cli/csi/controller.h"

#include <inttypes.h>

#include "cli/csi/access.h"
#include "cli/csi/identity.h"
#include "cli/csi/volume_spec.h"
#include "cli/fs/fs_admin.h"
#include "needle/check.h"
#include "net/sys/log.h"

struct operation {
    struct csi_call *call;
    struct volume_spec spec;
    struct fs_admin admin;
    Fs__Entry *entry;
    const Fs__Subvolume *subvolume; /* from the latest result */
};

/* ---- calls to the cluster ---- */

/* The provisioner forgets a volume after most errors.  So whenever the outcome is unknown, the status is GRPC_UNAVAILABLE, after
 * which it repeats the call even if the claim is gone. */
static enum grpc_status status_of(struct operation *op, int rc)
{
    const char *id = op->spec.id, *why = op->admin.client.admin.error;

    switch (rc) {
    case 0:
        return GRPC_OK;
    case ENOENT:
    case FS_REMOVED:
        return csi_fail(op->call, GRPC_NOT_FOUND, "'%s': %s", id, why);
    case EEXIST:
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists, and is not a subvolume", id);
    case EDQUOT:
    case ENOSPC:
        return csi_fail(op->call, GRPC_RESOURCE_EXHAUSTED, "'%s': %s", id, why);
    case FS_OLD_FORMAT:
        return csi_fail(op->call, GRPC_FAILED_PRECONDITION, "'%s': %s", id, why);
    default:
        return csi_fail(op->call, GRPC_UNAVAILABLE, "'%s': %s", id, why);
    }
}

/* For the calls that return one subvolume. */
static enum grpc_status call_holder(struct operation *op, Fs__Call *call)
{
    Fs__Result *result;
    int rc = fs_admin_call(&op->admin, op->entry, call, &result);

    if (rc != 0)
        return status_of(op, rc);
    if (result->n_subvolumes != 1)
        return csi_fail(op->call, GRPC_UNAVAILABLE, "cannot decode the gateway's response");
    op->subvolume = result->subvolumes[0];
    return GRPC_OK;
}

static enum grpc_status find_subvolume(struct operation *op)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .name = op->spec.subvolume);

    return call_holder(op, FS_CALL(GET_SUBVOLUME, get_subvolume, get));
}

/* Locks the volume, finds its file system, and runs the step. */
static enum grpc_status run_step(struct operation *op, enum grpc_status (*step)(struct operation *op))
{
    enum grpc_status status = csi_lock(op->call, "using", op->spec.id);

    if (status != GRPC_OK)
        return status;
    if (fs_admin_open(&op->admin, "csi controller", op->call->options) != 0)
        return csi_fail(op->call, GRPC_UNAVAILABLE, "%s", op->admin.client.admin.error);
    int rc = fs_admin_get_entry(&op->admin, op->spec.file_system, &op->entry);
    status = status_of(op, rc);
    if (status == GRPC_OK)
        status = step(op);
    fs_admin_close(&op->admin);
    return status;
}

/* ---- the methods ---- */

/* A subvolume without a quota is as large as anybody requires. */
static uint64_t capacity_of(const struct operation *op)
{
    uint64_t quota = op->subvolume->quota_bytes;

    return quota != 0 ? min_u64(quota, INT64_MAX) : op->spec.required_bytes;
}

static enum grpc_status check_capabilities(struct csi_call *call, Csi__VolumeCapability *const *list, size_t count)
{
    enum grpc_status status = GRPC_OK;
    struct csi_access unused;

    for (size_t i = 0; i < count && status == GRPC_OK; i++)
        status = csi_access_parse(call, list[i], false, &unused);
    return status;
}

static enum grpc_status create_subvolume(struct operation *op)
{
    struct volume_spec *spec = &op->spec;
    Fs__CreateSubvolume *create = FS_MESSAGE(CreateSubvolume, create_subvolume, .name = spec->subvolume, .mode = spec->mode,
                                             .quota_bytes = spec->quota_bytes, .quota_files = spec->quota_files);
    enum grpc_status status = call_holder(op, FS_CALL(CREATE_SUBVOLUME, create_subvolume, create));

    if (status != GRPC_OK)
        return status;
    uint64_t quota = op->subvolume->quota_bytes != 0 ? op->subvolume->quota_bytes : UINT64_MAX;
    if (quota < spec->required_bytes || quota > spec->limit_bytes || op->subvolume->quota_files != spec->quota_files)
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists with another quota", spec->id);
    log_info("provisioned '%s'", spec->id);
    Csi__Volume *volume = CSI_MESSAGE(Volume, volume, .capacity_bytes = (int64_t)capacity_of(op), .volume_id = spec->id);
    return csi_reply(op->call, CSI_MESSAGE(CreateResponse, create_response, .volume = volume));
}

static enum grpc_status create_volume(struct csi_call *call)
{
    const Csi__CreateRequest *request = call->request;
    struct operation op = {.call = call};

    if (request->n_volume_capabilities == 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume capabilities are missing");
    enum grpc_status status = volume_spec_from_request(call, request, &op.spec);
    if (status == GRPC_OK)
        status = check_capabilities(call, request->volume_capabilities, request->n_volume_capabilities);
    if (status == GRPC_OK)
        status = run_step(&op, create_subvolume);
    /* For this method, the first status would be about a data source, and not about the file system. */
    return status == GRPC_NOT_FOUND ? GRPC_FAILED_PRECONDITION : status;
}

/* It is forced, because Kubernetes deletes no volume that a pod uses, and a mount on a failed node is still registered. */
static enum grpc_status remove_subvolume(struct operation *op)
{
    enum grpc_status status = find_subvolume(op);

    if (status != GRPC_OK)
        return status;
    Fs__RemoveSubvolume *removal = FS_MESSAGE(RemoveSubvolume, remove_subvolume, .id = op->subvolume->id, .is_forced = true);
    status = call_holder(op, FS_CALL(REMOVE_SUBVOLUME, remove_subvolume, removal));
    if (status == GRPC_OK)
        log_info("removed '%s'; `dfs undo fs://%s` restores it", op->spec.id, op->spec.id);
    return status;
}

static enum grpc_status delete_volume(struct csi_call *call)
{
    const Csi__DeleteRequest *request = call->request;
    struct operation op = {.call = call};
    enum grpc_status status = volume_spec_from_id(call, request->volume_id, &op.spec);

    if (status == GRPC_OK)
        status = run_step(&op, remove_subvolume);
    return status == GRPC_NOT_FOUND ? GRPC_OK : status;
}

static enum grpc_status raise_quota(struct operation *op)
{
    enum grpc_status status = find_subvolume(op);

    if (status != GRPC_OK)
        return status;
    if (capacity_of(op) > op->spec.limit_bytes)
        return csi_fail(op->call, GRPC_OUT_OF_RANGE, "'%s' is larger than the limit, and cannot shrink", op->spec.id);
    if (capacity_of(op) < op->spec.required_bytes) {
        Fs__SetQuota *set =
            FS_MESSAGE(SetQuota, set_quota, .subvolume = op->subvolume->id, .sets_bytes = true, .bytes = op->spec.quota_bytes);

        status = call_holder(op, FS_CALL(SET_QUOTA, set_quota, set));
        if (status != GRPC_OK)
            return status;
        log_info("expanded '%s' to %" PRIu64 " bytes", op->spec.id, op->spec.quota_bytes);
    }
    return csi_reply(op->call, CSI_MESSAGE(ExpandResponse, expand_response, .capacity_bytes = (int64_t)capacity_of(op)));
}

static enum grpc_status expand_volume(struct csi_call *call)
{
    const Csi__ExpandRequest *request = call->request;
    struct operation op = {.call = call};

    if (request->capacity_range == NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the capacity range is missing");
    enum grpc_status status = volume_spec_from_id(call, request->volume_id, &op.spec);
    if (status == GRPC_OK)
        status = volume_spec_set_size(call, request->capacity_range, &op.spec);
    if (status == GRPC_OK)
        status = run_step(&op, raise_quota);
    return status;
}

static enum grpc_status validate_volume(struct csi_call *call)
{
    const Csi__ValidateRequest *request = call->request;
    struct operation op = {.call = call};

    if (request->n_volume_capabilities == 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume capabilities are missing");
    enum grpc_status status = volume_spec_from_id(call, request->volume_id, &op.spec);
    if (status == GRPC_OK)
        status = run_step(&op, find_subvolume);
    if (status != GRPC_OK)
        return status;
    if (check_capabilities(call, request->volume_capabilities, request->n_volume_capabilities) != GRPC_OK)
        return csi_reply(call, CSI_MESSAGE(ValidateResponse, validate_response, .message = call->error));
    Csi__Confirmed *confirmed = CSI_MESSAGE(Confirmed, confirmed, .n_volume_capabilities = request->n_volume_capabilities,
                                            .volume_capabilities = request->volume_capabilities);
    return csi_reply(call, CSI_MESSAGE(ValidateResponse, validate_response, .confirmed = confirmed));
}

static enum grpc_status get_capabilities(struct csi_call *call)
{
    Csi__Capability *list[] = {
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__CREATE_DELETE_VOLUME),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__EXPAND_VOLUME),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__CONTROLLER_SINGLE_NODE_MULTI_WRITER),
    };

    return csi_reply(call, CSI_MESSAGE(Capabilities, capabilities, .n_capabilities = ARRAY_LEN(list), .capabilities = list));
}

#define SERVICE "/csi.v1.Controller/"

const struct csi_method csi_controller_methods[] = {
    {.path = SERVICE "CreateVolume", .request_type = &csi__create_request__descriptor, .run = create_volume},
    {.path = SERVICE "DeleteVolume", .request_type = &csi__delete_request__descriptor, .run = delete_volume},
    {.path = SERVICE "ControllerExpandVolume", .request_type = &csi__expand_request__descriptor, .run = expand_volume},
    {.path = SERVICE "ValidateVolumeCapabilities", .request_type = &csi__validate_request__descriptor, .run = validate_volume},
    {.path = SERVICE "ControllerGetCapabilities", .request_type = &csi__empty__descriptor, .run = get_capabilities},
    {.path = NULL},
};
