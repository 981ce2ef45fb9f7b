/* Takes, removes and lists snapshots.  A snapshot outlives its subvolume, so its source and size are read from its own rows. */
#include "cli/csi/snapshots.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/csi/block/disk_id.h"
#include "cli/csi/block/disk_snapshots.h"
#include "cli/csi/csi_op.h"
#include "cli/fs/fs_open.h"
#include "needle/err.h"
#include "net/sys/log.h"

static bool is_snapshot(const struct fs_pin *pin)
{
    return pin->kind == FS_PIN_SNAPSHOT && pin->subvolume != 0;
}

/* ENOENT: the pin was dropped meanwhile. */
static int describe(struct csi_op *op, const struct fs_pin *pin, struct snapshot_description *d)
{
    struct volume_id source;
    Fs__Subvolume *s;
    int rc = fs_pin_get_subvolume(&op->admin, pin, "", &s);

    if (rc != 0)
        return rc;
    snprintf(source.text, sizeof source.text, "%s/%s", op->entry->name, s->name);
    snapshot_describe(d, volume_id_of_pin(op->entry->name, pin).text, source.text, pin->created_s, pin_source_least_quota(s));
    return 0;
}

/* ---- taking and removing ---- */

/* EEXIST: another subvolume has got the name of the snapshot's source. */
static int reject_replaced_source(struct csi_op *op, const struct fs_pin *pin)
{
    Fs__Subvolume *present;
    int rc = fs_admin_get_subvolume(&op->admin, op->entry, op->spec.source.directory, &present);

    if (rc == 0 && present->id != pin->subvolume)
        return fs_admin_fail(&op->admin, EEXIST, "it is a snapshot of an earlier volume of that name");
    return rc == ENOENT ? 0 : rc;
}

/* Finds the result of an earlier call, whose source may be gone by now.  ENOENT.  EEXIST. */
static int find_taken(struct csi_op *op, struct snapshot_description *out)
{
    struct fs_pin_list pins;
    int rc = fs_pins_list(&op->admin, op->entry, &pins);

    if (rc != 0)
        return rc;
    rc = ENOENT;
    for (uint32_t i = 0; i < pins.count && (rc == ENOENT || rc == EEXIST); i++) {
        if (!is_snapshot(&pins.v[i]) || strcmp(pins.v[i].name, op->spec.pin.name) != 0)
            continue;
        rc = describe(op, &pins.v[i], out);
        if (rc == 0 && strcmp(out->source.text, op->spec.source.text) != 0)
            rc = fs_admin_fail(&op->admin, EEXIST, "it is a snapshot of another volume");
        if (rc == 0)
            rc = reject_replaced_source(op, &pins.v[i]);
    }
    free(pins.v);
    return rc;
}

/* EEXIST. */
static int reject_namesake_in(struct csi_op *op, const Fs__Entry *entry)
{
    const Csi__SnapshotRequest *request = op->call->request;
    const struct fs_pin wanted = volume_pin_of(entry->name, FS_PIN_SNAPSHOT, request->name);
    struct fs_pin_list pins;
    int rc = fs_pins_list(&op->admin, entry, &pins);

    for (uint32_t i = 0; rc == 0 && i < pins.count; i++)
        if (is_snapshot(&pins.v[i]) && strcmp(pins.v[i].name, wanted.name) == 0)
            rc = fs_admin_fail(&op->admin, EEXIST, "it is a snapshot of another volume, in '%s'", entry->name);
    free(pins.v);
    return rc;
}

/* A name is unique for the driver.  Another file system that cannot be read must not stop the snapshots of this one. */
static int reject_foreign_namesakes(struct csi_op *op)
{
    Fs__Result *all;
    int rc = fs_admin_list_entries(&op->admin, &all);

    for (size_t i = 0; rc == 0 && i < all->n_file_systems; i++) {
        const Fs__Entry *entry = all->file_systems[i];

        if (entry->removed_ms == 0 && entry->id != op->entry->id && reject_namesake_in(op, entry) == EEXIST)
            rc = EEXIST;
    }
    return rc;
}

static int take_new(struct csi_op *op, struct snapshot_description *out)
{
    struct volume_spec *spec = &op->spec;
    int rc = pin_source_find(&op->admin, op->entry, &spec->source);

    if (rc == 0)
        rc = reject_foreign_namesakes(op);
    if (rc == 0)
        rc = pin_source_pin(&op->admin, op->entry, &spec->source, &spec->pin);
    if (rc == 0)
        rc = describe(op, &spec->pin, out);
    if (rc == 0)
        log_info("took the snapshot '%s' of '%s'", out->id.text, out->source.text);
    return rc;
}

static enum grpc_status take_snapshot(struct csi_op *op)
{
    struct snapshot_description d;
    int rc = find_taken(op, &d);

    if (rc == ENOENT)
        rc = take_new(op, &d);
    if (rc != 0)
        return csi_op_status(op, rc);
    return csi_reply(op->call, &d.entry);
}

static enum grpc_status create_snapshot(struct csi_call *call)
{
    const Csi__SnapshotRequest *request = call->request;
    struct csi_op op = {.call = call};
    enum grpc_status status = volume_spec_check_snapshot_request(call, request);

    if (status == GRPC_OK) /* the lock of the id covers only one file system or disk */
        status = csi_lock(call, "taking the snapshot", request->name);
    if (status != GRPC_OK)
        return status;
    if (disk_id_has_scheme(request->source_volume_id))
        return disk_snapshot_create(call);
    status = volume_spec_from_snapshot_request(call, request, &op.spec);
    return status == GRPC_OK ? csi_op_run(&op, take_snapshot) : status;
}

static enum grpc_status delete_snapshot(struct csi_call *call)
{
    const Csi__Reference *request = call->request;
    struct csi_op op = {.call = call};

    if (request->id[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the snapshot id is missing");
    if (disk_id_has_scheme(request->id))
        return disk_snapshot_delete(call);
    if (!volume_spec_from_pin_id(request->id, FS_PIN_SNAPSHOT, &op.spec))
        return GRPC_OK;
    enum grpc_status status = csi_op_run(&op, csi_op_drop_pin);

    return status == GRPC_NOT_FOUND ? GRPC_OK : status;
}

/* ---- listing ---- */

/* The order is by file system, subvolume and name, and those of disks come last.  A token is the id at which the next page begins,
 * and stays valid if that snapshot is removed. */
struct listing {
    struct csi_op op; /* its spec has the only file system to list, or "" */
    struct snapshot_page page;
    struct volume_spec first;
    uint64_t skipped_subvolume; /* of the present file system: it is not the wanted source */
};

static int order_entries(const void *a, const void *b)
{
    const Fs__Entry *const *x = a, *const *y = b;

    return strcmp((*x)->name, (*y)->name);
}

static int order_pins(const void *a, const void *b)
{
    const struct fs_pin *x = a, *y = b;

    if (x->subvolume != y->subvolume)
        return x->subvolume < y->subvolume ? -1 : 1;
    return strcmp(x->name, y->name);
}

static bool wants_file_system(const struct listing *l, const Fs__Entry *entry)
{
    const char *only = l->op.spec.file_system;

    if (entry->removed_ms != 0 || l->page.next != NULL || strcmp(entry->name, l->first.file_system) < 0)
        return false;
    return only[0] == '\0' || strcmp(only, entry->name) == 0;
}

static bool wants_pin(const struct listing *l, const struct fs_pin *pin)
{
    if (!is_snapshot(pin) || l->page.next != NULL || pin->subvolume == l->skipped_subvolume)
        return false;
    if (strcmp(l->op.entry->name, l->first.file_system) == 0 && order_pins(pin, &l->first.pin) < 0)
        return false;
    return l->page.request->snapshot_id[0] == '\0' || order_pins(pin, &l->op.spec.pin) == 0;
}

static int list_pin(struct listing *l, const struct fs_pin *pin)
{
    const char *source = l->page.request->source_volume_id;
    struct snapshot_description *d;
    int rc = snapshot_page_prepare(&l->page, &d);

    if (rc != 0)
        return fs_admin_fail(&l->op.admin, rc, "%s", dfs_err_text(rc));
    rc = describe(&l->op, pin, d);
    if (rc != 0)
        return rc == ENOENT ? 0 : rc;
    if (source[0] != '\0' && strcmp(source, d->source.text) != 0)
        l->skipped_subvolume = pin->subvolume;
    else
        snapshot_page_add(&l->page, d);
    return 0;
}

static int list_file_system(struct listing *l, Fs__Entry *entry)
{
    struct fs_pin_list pins;
    int rc = fs_pins_list(&l->op.admin, entry, &pins);

    l->op.entry = entry;
    l->skipped_subvolume = 0;
    if (rc == 0 && pins.count != 0)
        qsort(pins.v, pins.count, sizeof *pins.v, order_pins);
    for (uint32_t i = 0; rc == 0 && i < pins.count; i++)
        if (wants_pin(l, &pins.v[i]))
            rc = list_pin(l, &pins.v[i]);
    free(pins.v);
    return rc;
}

static enum grpc_status list_shared(struct listing *l)
{
    Fs__Result *all;

    if (fs_admin_open(&l->op.admin, CONTROLLER_TOOL, l->op.call->options) != 0)
        return csi_fail(l->op.call, GRPC_UNAVAILABLE, "%s", l->op.admin.client.admin.error);
    int rc = fs_admin_list_entries(&l->op.admin, &all);

    if (rc == 0 && all->n_file_systems != 0)
        qsort(all->file_systems, all->n_file_systems, sizeof(Fs__Entry *), order_entries);
    for (size_t i = 0; rc == 0 && i < all->n_file_systems; i++)
        if (wants_file_system(l, all->file_systems[i]))
            rc = list_file_system(l, all->file_systems[i]);
    enum grpc_status status = rc == 0 ? GRPC_OK : csi_fail(l->op.call, GRPC_UNAVAILABLE, "%s", l->op.admin.client.admin.error);

    fs_admin_close(&l->op.admin);
    return status;
}

/* Returns false if no snapshot of a subvolume can match. */
static bool parse_filter(struct listing *l)
{
    if (l->page.request->snapshot_id[0] != '\0')
        return volume_spec_from_pin_id(l->page.request->snapshot_id, FS_PIN_SNAPSHOT, &l->op.spec);
    if (l->page.request->source_volume_id[0] != '\0')
        return volume_spec_from_id(l->op.call, l->page.request->source_volume_id, &l->op.spec) == GRPC_OK;
    return true;
}

static bool may_match_disk(const char *filter)
{
    return filter[0] == '\0' || disk_id_has_scheme(filter);
}

static enum grpc_status list_snapshots(struct csi_call *call)
{
    const Csi__ListSnapshotsRequest *request = call->request;
    struct listing l = {.op.call = call, .page = {.call = call, .request = request}};
    const char *token = request->starting_token;
    bool is_among_disks = disk_id_parse_snapshot(token, &(struct disk_snapshot){0});
    enum grpc_status status = GRPC_OK;

    if (request->max_entries < 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the number of entries is negative");
    if (token[0] != '\0' && !is_among_disks && !volume_spec_from_pin_id(token, FS_PIN_SNAPSHOT, &l.first))
        return csi_fail(call, GRPC_ABORTED, "the token '%.200s' is not from an earlier response", token);
    if (!is_among_disks && parse_filter(&l))
        status = list_shared(&l);
    if (status == GRPC_OK && l.page.next == NULL && may_match_disk(request->snapshot_id) &&
        may_match_disk(request->source_volume_id))
        status = disk_snapshots_list(&l.page);
    if (status == GRPC_OK)
        status = csi_reply(call, CSI_MESSAGE(ListSnapshotsResponse, list_snapshots_response, .n_entries = l.page.count,
                                             .entries = l.page.entries, .next_token = l.page.next));
    free(l.page.entries);
    return status;
}

const struct csi_method csi_snapshot_methods[] = {
    {.path = CONTROLLER_SERVICE "CreateSnapshot", .request_type = &csi__snapshot_request__descriptor, .run = create_snapshot},
    {.path = CONTROLLER_SERVICE "DeleteSnapshot", .request_type = &csi__reference__descriptor, .run = delete_snapshot},
    {.path = CONTROLLER_SERVICE "ListSnapshots", .request_type = &csi__list_snapshots_request__descriptor, .run = list_snapshots},
    {.path = NULL},
};
