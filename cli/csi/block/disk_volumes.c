/* A disk gets its name last, when it has its file system, size and limit.  So a repeated call either finds all that an earlier one
 * asked for, or starts over. */
#include "cli/csi/block/disk_volumes.h"

#include <inttypes.h>
#include <stdio.h>

#include "cli/csi/access.h"
#include "cli/csi/block/disk_op.h"
#include "cli/csi/block/mkfs.h"
#include "cli/csi/volume_spec.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "gateway/tools/nbd/disk_ops.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/replica_placement.h"
#include "net/sys/log.h"

#define PREFIX_PARAMETER "disks"
#define PREFIX_BYTES_MAX 32u
#define DEFAULT_BYTES    (UINT64_C(1) << 30)

struct volume_op {
    struct disk_op op;
    struct volume_spec spec; /* only its sizes, limit and collection */
    struct disk_id id;
    struct disk_name name;
    char replication[sizeof "000"];
    const struct disk_format *format; /* NULL for a raw volume */
    const char *source;               /* its id, or NULL */
    struct disk_snapshot snapshot;    /* of a source that is one; otherwise its disk is 0 */
    struct disk_name source_volume;
};

static struct volume_op *volume_of(struct disk_op *op)
{
    return CONTAINER_OF(op, struct volume_op, op);
}

static enum grpc_status run_for_id(struct volume_op *v, const char *id, enum grpc_status (*step)(struct disk_op *op))
{
    v->op.id = id;
    if (!disk_id_parse_volume(id, &v->name))
        return csi_fail(v->op.call, GRPC_NOT_FOUND, "the volume id '%.200s' does not name a disk", id);
    return disk_op_run(&v->op, step);
}

/* The size for the request, which is at least `least_bytes`. */
static enum grpc_status choose_size(struct volume_op *v, uint64_t least_bytes, uint64_t *out)
{
    uint64_t most_bytes = min_u64(v->spec.limit_bytes, VDISK_SIZE_MAX) / VDISK_BLOCK_BYTES * VDISK_BLOCK_BYTES;

    *out = (max_u64(v->spec.required_bytes, least_bytes) + VDISK_BLOCK_BYTES - 1) / VDISK_BLOCK_BYTES * VDISK_BLOCK_BYTES;
    if (*out > most_bytes)
        return csi_fail(v->op.call, GRPC_OUT_OF_RANGE, "'%s' needs %" PRIu64 " bytes, but may have only %" PRIu64, v->op.id, *out,
                        most_bytes);
    return GRPC_OK;
}

static int grow(struct volume_op *v, uint64_t id, uint64_t size_bytes)
{
    return journal_admin_apply(&v->op.admin, id, &(struct journal_request){.kind = JOURNAL_REQUEST_RESIZE, .value = size_bytes});
}

/* ---- the request to create ---- */

bool disk_volume_is_wanted(const Csi__CreateRequest *request)
{
    for (size_t i = 0; i < request->n_parameters; i++)
        if (strcmp(request->parameters[i]->key, PREFIX_PARAMETER) == 0)
            return true;
    return false;
}

static enum grpc_status apply_parameter(struct volume_op *v, const char *key, const char *value)
{
    struct replica_placement placement;
    struct disk_name prefix;
    bool is_valid;

    if (strcmp(key, PREFIX_PARAMETER) == 0) {
        is_valid = strlen(value) <= PREFIX_BYTES_MAX && disk_name_parse(value, &prefix) && prefix.snapshot[0] == '\0' &&
                   !disk_is_kept(value);
    } else if (strcmp(key, "replication") == 0) {
        is_valid = replica_placement_parse(bytes_str(value), &placement) == 0;
        if (is_valid)
            replica_placement_format(placement, v->replication);
    } else {
        return volume_spec_apply_common(v->op.call, key, value, "collection, disks, replication", &v->spec);
    }
    return is_valid ? GRPC_OK : volume_spec_reject_value(v->op.call, key, value);
}

/* PREFIXNAMESPACE.CLAIM.VOLUME, so that the disk of a deleted claim can be found.  A long one ends with a hash instead. */
static enum grpc_status choose_name(struct volume_op *v, const Csi__CreateRequest *request)
{
    struct csi_call *call = v->op.call;
    const char *prefix = csi_map_get(request->parameters, request->n_parameters, PREFIX_PARAMETER);
    const char *space = csi_map_get(request->parameters, request->n_parameters, CSI_NAMESPACE_PARAMETER);
    const char *claim = csi_map_get(request->parameters, request->n_parameters, CSI_CLAIM_PARAMETER);
    const char *text = claim[0] != '\0' ? arena_printf(&call->arena, "%s.%s.%s", space, claim, request->name) : request->name;
    struct fs_pin rest; /* the names of pins follow the same rule as those of disks */

    if (text == NULL)
        return csi_fail(call, GRPC_UNAVAILABLE, "%s", dfs_err_text(DFS_ENOMEM));
    pin_derive_name(&rest, text, DISK_NAME_BYTES_MAX - strlen(KEPT_DISK_PREFIX) - strlen(prefix));
    snprintf(v->name.disk, sizeof v->name.disk, "%s%s", prefix, rest.name);
    if (disk_is_kept(v->name.disk))
        return volume_spec_reject_value(call, PREFIX_PARAMETER, prefix);
    v->id = disk_id_of_volume(v->name.disk);
    return GRPC_OK;
}

static enum grpc_status choose_format(struct volume_op *v, const Csi__CreateRequest *request)
{
    for (size_t i = 0; i < request->n_volume_capabilities; i++) {
        struct csi_access access;
        enum grpc_status status = csi_access_parse_for_disk(v->op.call, request->volume_capabilities[i], false, &access);

        if (status != GRPC_OK)
            return status;
        if (access.format != NULL && v->format != NULL && access.format != v->format)
            return csi_fail(v->op.call, GRPC_INVALID_ARGUMENT, "a volume cannot have two fsTypes");
        if (access.format != NULL)
            v->format = access.format;
    }
    return GRPC_OK;
}

static enum grpc_status parse_source(struct volume_op *v, const Csi__ContentSource *content)
{
    const Csi__Reference *named = content->snapshot != NULL ? content->snapshot : content->volume;
    struct pin_source shared;

    if (named == NULL || named->id[0] == '\0')
        return csi_fail(v->op.call, GRPC_INVALID_ARGUMENT, "the content source names neither a snapshot nor a volume");
    v->source = named->id;
    if (content->snapshot != NULL ? disk_id_parse_snapshot(v->source, &v->snapshot)
                                  : disk_id_parse_volume(v->source, &v->source_volume))
        return GRPC_OK;
    if (pin_source_parse(v->source, &shared))
        return csi_fail(v->op.call, GRPC_INVALID_ARGUMENT, "'%s' is shared, and needs a class without `disks`", v->source);
    return csi_fail(v->op.call, GRPC_NOT_FOUND, "there is no source '%.200s'", v->source);
}

static enum grpc_status parse_request(struct volume_op *v, const Csi__CreateRequest *request)
{
    enum grpc_status status = GRPC_OK;

    for (size_t i = 0; status == GRPC_OK && i < request->n_parameters; i++)
        status = apply_parameter(v, request->parameters[i]->key, request->parameters[i]->value);
    if (status == GRPC_OK)
        status = choose_name(v, request);
    if (status == GRPC_OK)
        status = choose_format(v, request);
    if (status == GRPC_OK)
        status = volume_spec_set_size(v->op.call, request->capacity_range, &v->spec);
    if (status == GRPC_OK && request->volume_content_source != NULL)
        status = parse_source(v, request->volume_content_source);
    return status;
}

/* ---- creating ---- */

static enum grpc_status reply_with_volume(struct volume_op *v, uint64_t size_bytes)
{
    const Csi__CreateRequest *request = v->op.call->request;
    Csi__Volume *volume = CSI_MESSAGE(Volume, volume, .capacity_bytes = (int64_t)size_bytes, .volume_id = v->id.text,
                                      .content_source = request->volume_content_source);

    log_info("provisioned '%s'", v->id.text);
    return csi_reply(v->op.call, CSI_MESSAGE(CreateResponse, create_response, .volume = volume));
}

/* A pin of the source's present state has only its size.  DFS_ENOTFOUND. */
static int find_source(struct volume_op *v, uint64_t *id, struct journal_pin *state)
{
    struct journal_register disk;
    int rc = disk_op_find(&v->op, v->snapshot.disk, v->snapshot.disk != 0 ? NULL : v->source_volume.disk, &disk);

    *id = disk.id;
    *state = (struct journal_pin){.size_bytes = disk.usage.size_bytes};
    if (rc == 0 && v->snapshot.disk != 0)
        rc = disk_read_pin(&v->op.admin, disk.id, v->snapshot.name, state);
    return rc == DFS_ENOTFOUND ? journal_admin_fail(&v->op.admin, rc, "there is no source '%s'", v->source) : rc;
}

static int differs_in(struct volume_op *v, const char *what)
{
    return journal_admin_fail(&v->op.admin, DFS_EEXIST, "it exists with another %s", what);
}

/* A clone outlives its source, so it is no error if that is gone. */
static int compare_source(struct volume_op *v, const struct journal_root *root)
{
    struct journal_pin wanted, cloned;
    uint64_t id;
    int rc = root->parent_id != 0 ? find_source(v, &id, &wanted) : differs_in(v, "source");

    if (rc == 0 && id != root->parent_id)
        return differs_in(v, "source");
    if (rc == 0 && v->snapshot.disk != 0 && (rc = disk_read_pin(&v->op.admin, id, root->parent_pin, &cloned)) == 0 &&
        cloned.checkpoint != wanted.checkpoint)
        return differs_in(v, "source");
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* A clone has the placement of its source, unless the class names one. */
static bool has_other(const struct volume_op *v, const char *parameter, const char *wanted, const char *present)
{
    return (v->source == NULL || parameter[0] != '\0') && strcmp(wanted, present) != 0;
}

static int compare(struct volume_op *v, const struct root_read *r)
{
    const struct volume_spec *spec = &v->spec;
    bool has_format = true;
    int rc = 0;

    if (r->root.usage.size_bytes < spec->required_bytes || r->root.usage.size_bytes > spec->limit_bytes)
        return differs_in(v, "size");
    if (!rate_limit_equals(r->reg.limit, volume_spec_limit(&v->spec)))
        return differs_in(v, "rate or iops");
    if (has_other(v, v->replication, v->replication, r->root.replication))
        return differs_in(v, "replication");
    if (has_other(v, spec->collection, collection_is_derived(spec->collection) ? spec->collection : "", r->root.collection))
        return differs_in(v, "collection");
    if (v->source != NULL)
        return compare_source(v, &r->root);
    if (r->root.parent_id != 0)
        return differs_in(v, "source");
    if (v->format != NULL)
        rc = disk_has_format(&v->op.admin, r->id, v->format, &has_format);
    return rc != 0 || has_format ? rc : differs_in(v, "fsType");
}

static enum grpc_status adopt(struct volume_op *v, uint64_t id)
{
    struct root_read r = {.id = id};
    int rc = journal_admin_read(&v->op.admin, &r);

    if (rc == 0)
        rc = compare(v, &r);
    enum grpc_status status = rc == 0 ? reply_with_volume(v, r.root.usage.size_bytes) : disk_op_status(&v->op, rc);

    root_read_release(&r);
    return status;
}

static struct disk_copy describe_new_disk(struct volume_op *v)
{
    return (struct disk_copy){.admin = &v->op.admin,
                              .replication = v->replication,
                              .collection = v->spec.collection[0] != '\0' ? v->spec.collection : NULL,
                              .limit = volume_spec_limit(&v->spec)};
}

static int leave_empty(void *, struct open_disk *)
{
    return 0;
}

static enum grpc_status create_empty(struct volume_op *v)
{
    struct disk_copy copy = describe_new_disk(v);
    uint64_t least_bytes = v->format != NULL ? v->format->least_bytes : VDISK_BLOCK_BYTES;

    if (v->spec.required_bytes == 0)
        least_bytes = max_u64(least_bytes, min_u64(DEFAULT_BYTES, v->spec.limit_bytes / VDISK_BLOCK_BYTES * VDISK_BLOCK_BYTES));
    enum grpc_status status = choose_size(v, least_bytes, &copy.size_bytes);

    if (status != GRPC_OK)
        return status;
    int rc = v->format != NULL ? disk_create_formatted(&copy, v->format, v->name.disk)
                               : disk_create_filled(&copy, v->name.disk, leave_empty, NULL);

    return rc == 0 ? reply_with_volume(v, copy.size_bytes) : disk_op_status(&v->op, rc);
}

static enum grpc_status create_clone(struct volume_op *v)
{
    struct disk_copy copy = describe_new_disk(v);
    struct disk_clone clone = {.snapshot = v->snapshot.disk != 0 ? v->snapshot.name : NULL, .source = v->source};
    struct journal_pin state;
    enum grpc_status status = disk_op_status(&v->op, find_source(v, &clone.parent_id, &state));

    if (status == GRPC_OK)
        status = choose_size(v, state.size_bytes, &copy.size_bytes);
    if (status == GRPC_OK)
        status = disk_op_status(&v->op, disk_create_cloned(&copy, &clone, v->name.disk));
    return status == GRPC_OK ? reply_with_volume(v, copy.size_bytes) : status;
}

static enum grpc_status create(struct disk_op *op)
{
    struct volume_op *v = volume_of(op);
    struct journal_register disk;
    int rc = disk_op_find(op, 0, v->name.disk, &disk);

    if (rc != DFS_ENOTFOUND)
        return rc == 0 ? adopt(v, disk.id) : disk_op_status(op, rc);
    rc = journal_admin_check_collection(&op->admin, JOURNAL_KIND_DISK, v->spec.collection);
    if (rc == DFS_ENOTFOUND)
        return csi_fail(op->call, GRPC_INVALID_ARGUMENT, "the parameter collection: %s", op->admin.error);
    if (rc != 0)
        return disk_op_status(op, rc);
    return v->source != NULL ? create_clone(v) : create_empty(v);
}

enum grpc_status disk_volume_create(struct csi_call *call)
{
    struct volume_op v = {.op = {.call = call, .id = v.id.text}};
    enum grpc_status status = parse_request(&v, call->request);

    return status == GRPC_OK ? disk_op_run(&v.op, create) : status;
}

/* ---- the other methods ---- */

static int keep_for_snapshots(struct volume_op *v, uint64_t id)
{
    struct journal_admin *a = &v->op.admin;
    char kept[JOURNAL_NAME_MAX];

    if (!disk_kept_name(v->name.disk, kept))
        return journal_admin_fail(a, DFS_EEXIST, "its name is too long to keep it for its snapshots; delete those first");
    int rc = journal_admin_rename(a, id, kept);

    if (rc == 0)
        log_info("'%s' is kept as '%s' until its last snapshot is deleted", v->op.id, kept);
    return rc;
}

static enum grpc_status remove_or_keep(struct disk_op *op)
{
    struct volume_op *v = volume_of(op);
    char kept[JOURNAL_NAME_MAX];
    struct journal_register disk;
    int rc = disk_op_find(op, 0, v->name.disk, &disk);

    if (rc == 0 && (rc = disk_op_remove(op, &disk)) == 0)
        return GRPC_OK;
    if (rc == DFS_EEXIST)
        rc = keep_for_snapshots(v, disk.id);
    else if (rc == DFS_ENOTFOUND && disk_kept_name(v->name.disk, kept)) /* an earlier call may have ended after the rename */
        rc = disk_op_find(op, 0, kept, &disk);
    if (rc == 0)
        rc = disk_op_end_keeping(op, disk.id);
    if (rc == DFS_EBUSY || rc == DFS_EEXIST)
        return csi_fail(op->call, GRPC_FAILED_PRECONDITION, "'%s': %s", op->id, op->admin.error);
    return disk_op_status(op, rc);
}

enum grpc_status disk_volume_delete(struct csi_call *call)
{
    const Csi__Reference *request = call->request;
    enum grpc_status status = run_for_id(&(struct volume_op){.op.call = call}, request->id, remove_or_keep);

    return status == GRPC_NOT_FOUND ? GRPC_OK : status;
}

static enum grpc_status expand(struct disk_op *op)
{
    struct volume_op *v = volume_of(op);
    struct journal_register disk;
    uint64_t size_bytes;
    enum grpc_status status = disk_op_status(op, disk_op_find(op, 0, v->name.disk, &disk));

    if (status == GRPC_OK)
        status = choose_size(v, disk.usage.size_bytes, &size_bytes);
    if (status == GRPC_OK)
        status = disk_op_status(op, grow(v, disk.id, size_bytes));
    if (status != GRPC_OK)
        return status;
    log_info("expanded '%s' to %" PRIu64 " bytes", op->id, size_bytes);
    return csi_reply(op->call, CSI_MESSAGE(ExpandResponse, expand_response, .capacity_bytes = (int64_t)size_bytes,
                                           .node_expansion_required = true));
}

enum grpc_status disk_volume_expand(struct csi_call *call)
{
    const Csi__ExpandRequest *request = call->request;
    struct volume_op v = {.op.call = call};
    enum grpc_status status = volume_spec_set_size(call, request->capacity_range, &v.spec);

    return status == GRPC_OK ? run_for_id(&v, request->volume_id, expand) : status;
}

static enum grpc_status find(struct disk_op *op)
{
    return disk_op_status(op, disk_op_find(op, 0, volume_of(op)->name.disk, &(struct journal_register){0}));
}

enum grpc_status disk_volume_find(struct csi_call *call, const char *id)
{
    return run_for_id(&(struct volume_op){.op.call = call}, id, find);
}
