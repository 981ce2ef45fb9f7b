/* Creates, expands and removes volumes. */
#include "cli/csi/controller.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/csi/access.h"
#include "cli/csi/block/disk_id.h"
#include "cli/csi/block/disk_volumes.h"
#include "cli/csi/clone_queue.h"
#include "cli/csi/identity.h"
#include "cli/fs/fs_buckets.h"
#include "cli/fs/fs_placement.h"
#include "cli/restore/clone.h"
#include "gateway/fs/base/claim_limit.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "needle/check.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

/* The lower half of the tag of a claim's pin.  Release 0.7.0 has random tags, and ignores the limit of a claim's class. */
#define KNOWS_LIMIT_TAG 0x6c696d74u

/* Sets op->subvolume, or for a read-only claim the results of its pin. */
static enum grpc_status find_volume(struct csi_op *op)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .name = op->spec.subvolume);

    if (op->spec.is_pin)
        return csi_op_status(op, fs_pin_get(&op->admin, op->entry, &op->spec.pin));
    return csi_op_call(op, FS_CALL(GET_SUBVOLUME, get_subvolume, get));
}

/* A volume without a quota is as large as anybody requires. */
static uint64_t capacity_of(const struct csi_op *op)
{
    uint64_t quota = op->spec.is_pin ? 0 : op->subvolume->quota_bytes;

    return quota != 0 ? min_u64(quota, INT64_MAX) : op->spec.required_bytes;
}

/* ---- removing ---- */

/* It is forced, because Kubernetes deletes no volume that a pod uses, and a mount on a failed node is still registered. */
static enum grpc_status remove_subvolume(struct csi_op *op, bool purges)
{
    Fs__RemoveSubvolume *removal =
        FS_MESSAGE(RemoveSubvolume, remove_subvolume, .id = op->subvolume->id, .is_forced = true, .purges = purges);

    return csi_op_call(op, FS_CALL(REMOVE_SUBVOLUME, remove_subvolume, removal));
}

static enum grpc_status drop_clone_pins(struct csi_op *op)
{
    return csi_op_status(op, clone_pins_drop(&op->admin, op->entry, op->spec.subvolume));
}

static enum grpc_status remove_volume(struct csi_op *op)
{
    enum grpc_status status = csi_op_status(op, clone_queue_cancel(op));

    if (status == GRPC_OK)
        status = find_volume(op);
    if (status == GRPC_OK)
        status = remove_subvolume(op, false);
    if (status == GRPC_OK) {
        log_info("removed '%s'; `dfs undo fs://%s` restores it", op->spec.id, op->spec.id);
        fs_buckets_warn_of_loss((struct served_files){&op->admin, op->call->options, op->entry, op->subvolume->id}, NULL);
    }
    if (status != GRPC_OK && status != GRPC_NOT_FOUND)
        return status;
    return drop_clone_pins(op);
}

static enum grpc_status delete_volume(struct csi_call *call)
{
    const Csi__Reference *request = call->request;
    struct csi_op op = {.call = call};

    if (disk_id_has_scheme(request->id))
        return disk_volume_delete(call);
    enum grpc_status status = volume_spec_from_id(call, request->id, &op.spec);

    if (status == GRPC_OK) {
        csi_cancel(call, CSI_OP_LOCK, op.spec.id, false); /* a call may be waiting for its copy */
        status = csi_op_run(&op, op.spec.is_pin ? csi_op_drop_pin : remove_volume);
    }
    return status == GRPC_NOT_FOUND ? GRPC_OK : status;
}

/* ---- creating ---- */

static bool has_limit(const struct csi_op *op)
{
    return op->subvolume->rate_bytes != 0 || op->subvolume->iops != 0;
}

static bool has_wanted_limit(const struct csi_op *op)
{
    return op->subvolume->rate_bytes == op->spec.rate_bytes && op->subvolume->iops == op->spec.iops;
}

/* Release 0.7.0 may have completed a clone without its limit, which cannot be told from a clone that was to have none. */
static enum grpc_status reject_other_limit(struct csi_op *op)
{
    const struct volume_spec *spec = &op->spec;

    return csi_fail(op->call, GRPC_ALREADY_EXISTS,
                    "'%s' exists with another rate or iops; to use it, run `dfs fs set %s -rate=%" PRIu64 " -iops=%" PRIu64 "`",
                    spec->id, spec->id, spec->rate_bytes, spec->iops);
}

static enum grpc_status check_limit(struct csi_op *op)
{
    return has_wanted_limit(op) ? GRPC_OK : reject_other_limit(op);
}

/* A clone gets its limit before its copy begins, so one that is complete without a limit was created so. */
static enum grpc_status set_limit_of_clone(struct csi_op *op)
{
    const struct volume_spec *spec = &op->spec;

    if (has_wanted_limit(op))
        return GRPC_OK;
    if (has_limit(op))
        return reject_other_limit(op);
    Fs__SetQuota *set = FS_MESSAGE(SetQuota, set_quota, .subvolume = op->subvolume->id, .sets_rate = true,
                                   .rate_bytes = spec->rate_bytes, .sets_iops = true, .iops = spec->iops);

    return csi_op_call(op, FS_CALL(SET_QUOTA, set_quota, set));
}

static enum grpc_status reply_with_volume(struct csi_op *op, char *id)
{
    const Csi__CreateRequest *request = op->call->request;
    Csi__Volume *volume = CSI_MESSAGE(Volume, volume, .capacity_bytes = (int64_t)capacity_of(op), .volume_id = id,
                                      .content_source = request->volume_content_source);

    log_info("provisioned '%s'", id);
    return csi_reply(op->call, CSI_MESSAGE(CreateResponse, create_response, .volume = volume));
}

static enum grpc_status check_quotas(struct csi_op *op)
{
    const struct volume_spec *spec = &op->spec;
    uint64_t quota = op->subvolume->quota_bytes != 0 ? op->subvolume->quota_bytes : UINT64_MAX;

    if (quota < spec->required_bytes || quota > spec->limit_bytes || op->subvolume->quota_files != spec->quota_files)
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists with another quota", spec->id);
    return GRPC_OK;
}

static enum grpc_status check_collection(struct csi_op *op)
{
    int rc = fs_placement_check(&op->admin, op->spec.collection);

    if (rc == EINVAL)
        return csi_fail(op->call, GRPC_INVALID_ARGUMENT, "the parameter collection: %s", op->admin.client.admin.error);
    return csi_op_status(op, rc);
}

static enum grpc_status reject_other_collection(struct csi_op *op)
{
    return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists with another collection", op->spec.id);
}

static enum grpc_status create_empty(struct csi_op *op)
{
    struct volume_spec *spec = &op->spec;
    Fs__CreateSubvolume *create =
        FS_MESSAGE(CreateSubvolume, create_subvolume, .name = spec->subvolume, .mode = spec->mode, .quota_bytes = spec->quota_bytes,
                   .quota_files = spec->quota_files, .rate_bytes = spec->rate_bytes, .iops = spec->iops,
                   .collection = fs_collection_for_call(spec->collection));
    enum grpc_status status = csi_op_call(op, FS_CALL(CREATE_SUBVOLUME, create_subvolume, create));

    if (status == GRPC_OK)
        status = check_quotas(op);
    if (status != GRPC_OK)
        return status;
    if (op->subvolume->origin > FS__ORIGIN__ORIGIN_EMPTY)
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists, and is a clone", spec->id);
    if (strcmp(create->collection, fs_named_collection(op->subvolume->placement)) != 0)
        return reject_other_collection(op);
    status = check_limit(op);
    if (status != GRPC_OK)
        return status;
    return reply_with_volume(op, spec->id);
}

/* Kubernetes never deletes a volume whose creation has failed, so a clone that cannot be completed is removed here.  The
 * failure may be old, and a command may have completed the clone since. */
static enum grpc_status discard_clone(struct csi_op *op)
{
    char why[JOURNAL_ADMIN_ERROR_MAX];
    uint64_t writer;

    memcpy(why, op->admin.client.admin.error, sizeof why);
    int rc = clone_mark_get(&op->admin, op->entry, op->subvolume->id, &writer);

    if (rc == ENODATA || (rc == 0 && writer == 0))
        return csi_fail(op->call, GRPC_ABORTED, "'%s' was completed or replaced after its copy had failed", op->spec.id);
    if (rc != 0)
        return csi_op_status(op, rc);
    if (remove_subvolume(op, true) != GRPC_OK || drop_clone_pins(op) != GRPC_OK)
        return GRPC_UNAVAILABLE;
    return csi_fail(op->call, GRPC_DATA_LOSS, "%s", why);
}

/* The provisioner takes RESOURCE_EXHAUSTED to mean that nothing is left to delete. */
static enum grpc_status abandon_clone(struct csi_op *op)
{
    int rc = clone_queue_cancel(op);

    if (rc == 0)
        rc = clone_pins_abandon(&op->admin, op->entry, op->spec.subvolume);
    return csi_op_status(op, rc);
}

static enum grpc_status create_clone(struct csi_op *op)
{
    struct volume_spec *spec = &op->spec;
    struct clone_request request = {.source = spec->source,
                                    .target = spec->subvolume,
                                    .sets_quota = true,
                                    .sets_files = true,
                                    .quota_bytes = spec->quota_bytes,
                                    .quota_files = spec->quota_files,
                                    .collection = spec->collection};
    int rc = clone_prepare(&op->admin, op->entry, &request, &op->subvolume);

    if (rc == ENOSPC || rc == EDQUOT)
        return abandon_clone(op);
    if (rc != 0 && rc != EALREADY)
        return csi_op_status(op, rc);
    enum grpc_status status = check_quotas(op);

    if (status != GRPC_OK)
        return status;
    if (clone_has_other_collection(&request, op->subvolume))
        return reject_other_collection(op);
    status = rc == EALREADY ? check_limit(op) : set_limit_of_clone(op);
    if (status != GRPC_OK)
        return status;
    rc = rc == EALREADY ? clone_queue_cancel(op) : clone_queue_await(op);
    if (rc == ENOSPC || rc == EDQUOT)
        return abandon_clone(op);
    if (rc == EBADMSG)
        return discard_clone(op);
    if (rc != 0)
        return csi_op_status(op, rc);
    return reply_with_volume(op, spec->id);
}

static bool is_claim(const struct fs_pin *pin, const struct fs_pin *plain, const struct fs_pin *stem)
{
    size_t length = strlen(stem->name);

    if (pin->kind != FS_PIN_CLAIM)
        return false;
    if (strcmp(pin->name, plain->name) == 0)
        return true;
    return strncmp(pin->name, stem->name, length) == 0 && strrchr(pin->name, '.') == pin->name + length &&
           rate_limit_is_set(claim_limit_of(fs_pin_format(pin).text));
}

/* Completes spec.pin if an earlier call has created the claim, with any limit, and otherwise leaves it without a subvolume. */
static int find_claim(struct csi_op *op)
{
    const struct fs_pin plain = op->spec.pin, stem = volume_limited_stem(&op->spec);
    struct fs_pin common = stem;
    struct fs_pin_list pins;

    for (size_t i = 0; common.name[i] != '\0'; i++)
        if (common.name[i] != plain.name[i])
            memset(common.name + i, 0, sizeof common.name - i);
    int rc = fs_pins_await(&op->admin, op->entry, &common);

    if (rc != 0)
        return rc;
    rc = fs_pins_list(&op->admin, op->entry, &pins);
    for (uint32_t i = 0; rc == 0 && i < pins.count; i++)
        if (is_claim(&pins.v[i], &plain, &stem))
            op->spec.pin = pins.v[i];
    free(pins.v);
    return rc;
}

static enum grpc_status create_writable(struct csi_op *op)
{
    enum grpc_status status = check_collection(op);

    if (status != GRPC_OK)
        return status;
    int rc = find_claim(op);

    if (rc != 0)
        return csi_op_status(op, rc);
    if (op->spec.pin.subvolume != 0)
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists, and is read-only", op->spec.id);
    return op->spec.has_source ? create_clone(op) : create_empty(op);
}

/* An interrupted clone may have only its pin. */
static int reject_writable_namesake(struct csi_op *op)
{
    struct fs_pin unused;
    int rc = clone_pin_find_settled(&op->admin, op->entry, op->spec.subvolume, &unused);

    if (rc == ENOENT)
        rc = fs_admin_get_subvolume(&op->admin, op->entry, op->spec.subvolume, &op->subvolume);
    if (rc == 0)
        return fs_admin_fail(&op->admin, EEXIST, "it exists, and is writable");
    return rc == ENOENT ? 0 : rc;
}

static int pin_new_claim(struct csi_op *op)
{
    struct volume_spec *spec = &op->spec;
    int rc = reject_writable_namesake(op);

    if (rate_limit_is_set(volume_spec_limit(spec)))
        snprintf(spec->pin.name, sizeof spec->pin.name, "%.48s" CLAIM_LIMIT_FORMAT, volume_limited_stem(spec).name,
                 spec->rate_bytes, spec->iops);
    spec->pin.tag = (rand_u64() >> 35) << 32 | KNOWS_LIMIT_TAG;
    if (rc == 0)
        rc = pin_source_find(&op->admin, op->entry, &spec->source);
    if (rc == 0)
        rc = pin_source_check_size(&op->admin, spec->source.subvolume, spec->quota_bytes, spec->quota_files);
    if (rc == 0)
        rc = pin_source_pin(&op->admin, op->entry, &spec->source, &spec->pin);
    return rc;
}

/* A claim outlives its source, so it is no error if that is gone. */
static int compare_claim(struct csi_op *op)
{
    struct pin_source *source = &op->spec.source;
    const struct fs_pin *claim = &op->spec.pin;
    struct rate_limit limit = claim_limit_of(fs_pin_format(claim).text);

    if ((uint32_t)claim->tag == KNOWS_LIMIT_TAG && !rate_limit_equals(limit, volume_spec_limit(&op->spec)))
        return fs_admin_fail(&op->admin, EEXIST, "it exists with another rate or iops");
    int rc = pin_source_find(&op->admin, op->entry, source);

    if (rc != 0)
        return rc == ENOENT ? 0 : rc;
    if (source->subvolume->id != claim->subvolume || (source->has_pin && source->pin.checkpoint != claim->checkpoint))
        return fs_admin_fail(&op->admin, EEXIST, "it exists with another source");
    return 0;
}

static enum grpc_status create_claim(struct csi_op *op)
{
    int rc = find_claim(op);

    if (rc == 0)
        rc = op->spec.pin.subvolume == 0 ? pin_new_claim(op) : compare_claim(op);
    if (rc != 0)
        return csi_op_status(op, rc);
    struct volume_id id = volume_id_of_pin(op->spec.file_system, &op->spec.pin);

    return reply_with_volume(op, id.text);
}

static enum grpc_status create_volume(struct csi_call *call)
{
    const Csi__CreateRequest *request = call->request;
    struct csi_op op = {.call = call};

    if (request->n_volume_capabilities == 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume capabilities are missing");
    if (request->name[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the name is missing");
    if (request->n_mutable_parameters != 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "volume attributes classes are not supported");
    if (disk_volume_is_wanted(request))
        return disk_volume_create(call);
    enum grpc_status status = volume_spec_from_request(call, request, &op.spec);
    if (status != GRPC_OK)
        return status;
    if (op.spec.has_source)
        return csi_op_run(&op, op.spec.is_pin ? create_claim : create_writable);
    status = csi_op_run(&op, create_writable);
    /* For this method, the first status would be about a data source, and not about the file system. */
    return status == GRPC_NOT_FOUND ? GRPC_FAILED_PRECONDITION : status;
}

/* ---- the other methods ---- */

static enum grpc_status raise_quota(struct csi_op *op)
{
    enum grpc_status status = find_volume(op);

    if (status != GRPC_OK)
        return status;
    if (capacity_of(op) > op->spec.limit_bytes)
        return csi_fail(op->call, GRPC_OUT_OF_RANGE, "'%s' is larger than the limit, and cannot shrink", op->spec.id);
    if (capacity_of(op) < op->spec.required_bytes) {
        Fs__SetQuota *set =
            FS_MESSAGE(SetQuota, set_quota, .subvolume = op->subvolume->id, .sets_bytes = true, .bytes = op->spec.quota_bytes);

        status = csi_op_call(op, FS_CALL(SET_QUOTA, set_quota, set));
        if (status != GRPC_OK)
            return status;
        log_info("expanded '%s' to %" PRIu64 " bytes", op->spec.id, op->spec.quota_bytes);
    }
    return csi_reply(op->call, CSI_MESSAGE(ExpandResponse, expand_response, .capacity_bytes = (int64_t)capacity_of(op)));
}

static enum grpc_status expand_volume(struct csi_call *call)
{
    const Csi__ExpandRequest *request = call->request;
    struct csi_op op = {.call = call};

    if (request->capacity_range == NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the capacity range is missing");
    if (disk_id_has_scheme(request->volume_id))
        return disk_volume_expand(call);
    enum grpc_status status = volume_spec_from_id(call, request->volume_id, &op.spec);
    if (status == GRPC_OK)
        status = volume_spec_set_size(call, request->capacity_range, &op.spec);
    if (status == GRPC_OK)
        status = csi_op_run(&op, raise_quota);
    return status;
}

static enum grpc_status validate_volume(struct csi_call *call)
{
    const Csi__ValidateRequest *request = call->request;
    struct csi_op op = {.call = call};
    bool is_read_only;

    if (request->n_volume_capabilities == 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume capabilities are missing");
    bool is_disk = disk_id_has_scheme(request->volume_id);
    enum grpc_status status =
        is_disk ? disk_volume_find(call, request->volume_id) : volume_spec_from_id(call, request->volume_id, &op.spec);
    if (status == GRPC_OK && !is_disk)
        status = csi_op_run(&op, find_volume);
    if (status != GRPC_OK)
        return status;
    status = csi_access_check_all(call, is_disk ? csi_access_parse_for_disk : csi_access_parse, request->volume_capabilities,
                                  request->n_volume_capabilities, &is_read_only);
    if (status == GRPC_OK && op.spec.is_pin && !is_read_only)
        status = csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume is read-only");
    if (status != GRPC_OK)
        return csi_reply(call, CSI_MESSAGE(ValidateResponse, validate_response, .message = call->error));
    Csi__Confirmed *confirmed = CSI_MESSAGE(Confirmed, confirmed, .n_volume_capabilities = request->n_volume_capabilities,
                                            .volume_capabilities = request->volume_capabilities);
    return csi_reply(call, CSI_MESSAGE(ValidateResponse, validate_response, .confirmed = confirmed));
}

static enum grpc_status get_capabilities(struct csi_call *call)
{
    Csi__Capability *list[] = {
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__CREATE_DELETE_VOLUME),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__CREATE_DELETE_SNAPSHOT),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__LIST_SNAPSHOTS),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__CLONE_VOLUME),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__EXPAND_VOLUME),
        CSI_CAPABILITY(feature, CSI__CONTROLLER_RPC__CONTROLLER_SINGLE_NODE_MULTI_WRITER),
    };

    return csi_reply(call, CSI_MESSAGE(Capabilities, capabilities, .n_capabilities = ARRAY_LEN(list), .capabilities = list));
}

const struct csi_method csi_controller_methods[] = {
    {.path = CONTROLLER_SERVICE "CreateVolume", .request_type = &csi__create_request__descriptor, .run = create_volume},
    {.path = CONTROLLER_SERVICE "DeleteVolume", .request_type = &csi__reference__descriptor, .run = delete_volume},
    {.path = CONTROLLER_SERVICE "ControllerExpandVolume", .request_type = &csi__expand_request__descriptor, .run = expand_volume},
    {.path = CONTROLLER_SERVICE "ValidateVolumeCapabilities",
     .request_type = &csi__validate_request__descriptor,
     .run = validate_volume},
    {.path = CONTROLLER_SERVICE "ControllerGetCapabilities", .request_type = &csi__empty__descriptor, .run = get_capabilities},
    {.path = NULL},
};
