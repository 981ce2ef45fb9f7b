/* Takes, removes and lists the snapshots of disks. */
#include "cli/csi/block/disk_snapshots.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/csi/block/disk_op.h"
#include "cli/csi/csi_op.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "gateway/tools/nbd/disk_ops.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define NAME_PREFIX "csi." /* tells the driver's snapshots from those of other users of disks */

struct snapshot_op {
    struct disk_op op;
    struct disk_name source;
    struct disk_snapshot snapshot;
};

static struct snapshot_op *snapshot_of(struct disk_op *op)
{
    return CONTAINER_OF(op, struct snapshot_op, op);
}

static void describe(const struct journal_register *disk, const struct journal_pin *pin, struct snapshot_description *out)
{
    snapshot_describe(out, disk_id_of_snapshot(disk->id, pin->name).text, disk_id_of_volume(disk->name).text, pin->created_s,
                      pin->size_bytes);
}

static bool may_have_snapshots(const struct journal_register *reg)
{
    return reg->kind == JOURNAL_KIND_DISK && reg->name[0] != '\0' && reg->usage.pins != 0;
}

/* ---- taking and removing ---- */

/* Finds the result of an earlier call, whose source may be kept by now.  A name is unique for all disks, but another disk that
 * cannot be read must not stop the snapshots of this one.  DFS_ENOTFOUND. */
static int find_taken(struct snapshot_op *s, struct journal_register *disk, struct journal_pin *pin)
{
    struct journal_register *all;
    uint32_t count;
    int rc = journal_admin_list(&s->op.admin, &all, &count);

    if (rc != 0)
        return rc;
    rc = DFS_ENOTFOUND;
    for (uint32_t i = 0; i < count && rc != 0; i++) {
        *disk = all[i];
        if (may_have_snapshots(disk) && disk_read_pin(&s->op.admin, disk->id, s->snapshot.name, pin) == 0)
            rc = 0;
    }
    free(all);
    return rc;
}

static int take_new(struct snapshot_op *s, struct journal_register *disk, struct journal_pin *pin)
{
    int rc = disk_op_find(&s->op, 0, s->source.disk, disk);

    if (rc == 0)
        rc = disk_take_snapshot(&s->op.admin, disk->id, s->snapshot.name, pin);
    if (rc == 0)
        log_info("took the snapshot '%s' of '%s'", disk_id_of_snapshot(disk->id, pin->name).text, s->op.id);
    return rc == DFS_EEXIST ? 0 : rc;
}

static enum grpc_status take(struct disk_op *op)
{
    struct snapshot_description d;
    struct journal_register disk;
    struct journal_pin pin;
    int rc = find_taken(snapshot_of(op), &disk, &pin);

    if (rc == DFS_ENOTFOUND)
        rc = take_new(snapshot_of(op), &disk, &pin);
    if (rc != 0)
        return disk_op_status(op, rc);
    describe(&disk, &pin, &d);
    if (strcmp(d.snapshot.source_volume_id, op->id) != 0)
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' is a snapshot of another volume", d.snapshot.snapshot_id);
    return csi_reply(op->call, &d.entry);
}

/* The source is locked, so that it is not deleted meanwhile. */
enum grpc_status disk_snapshot_create(struct csi_call *call)
{
    const Csi__SnapshotRequest *request = call->request;
    struct snapshot_op s = {.op = {.call = call, .id = request->source_volume_id}};
    struct fs_pin derived;

    if (!disk_id_parse_volume(s.op.id, &s.source))
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the source '%.200s' is not a disk", s.op.id);
    pin_derive_name(&derived, request->name, DISK_NAME_BYTES_MAX - strlen(NAME_PREFIX));
    snprintf(s.snapshot.name, sizeof s.snapshot.name, NAME_PREFIX "%s", derived.name);
    return disk_op_run(&s.op, take);
}

static enum grpc_status drop(struct disk_op *op)
{
    const struct disk_snapshot *snapshot = &snapshot_of(op)->snapshot;
    struct journal_pin pin;
    int rc = disk_op_find(op, snapshot->disk, NULL, &(struct journal_register){0});

    if (rc == 0 && (rc = disk_read_pin(&op->admin, snapshot->disk, snapshot->name, &pin)) == 0 &&
        (rc = disk_drop_snapshot(&op->admin, snapshot->disk, &pin)) == 0)
        log_info("removed '%s'", op->id);
    if (rc == 0 || rc == DFS_ENOTFOUND)
        rc = disk_op_end_keeping(op, snapshot->disk);
    return disk_op_status(op, rc);
}

enum grpc_status disk_snapshot_delete(struct csi_call *call)
{
    const Csi__Reference *request = call->request;
    struct snapshot_op s = {.op = {.call = call, .id = request->id}};

    return disk_id_parse_snapshot(request->id, &s.snapshot) ? disk_op_run(&s.op, drop) : GRPC_OK;
}

/* ---- listing ---- */

static int order_pins(const void *a, const void *b)
{
    const struct journal_pin *x = a, *y = b;

    return strcmp(x->name, y->name);
}

static bool wants_disk(const struct snapshot_page *page, const struct journal_register *disk)
{
    const char *source = page->request->source_volume_id;
    struct disk_snapshot named;

    if (!may_have_snapshots(disk) || (source[0] != '\0' && strcmp(source, disk_id_of_volume(disk->name).text) != 0))
        return false;
    if (disk_id_parse_snapshot(page->request->starting_token, &named) && disk->id < named.disk)
        return false;
    return page->request->snapshot_id[0] == '\0' ||
           (disk_id_parse_snapshot(page->request->snapshot_id, &named) && named.disk == disk->id);
}

static bool wants_pin(const Csi__ListSnapshotsRequest *request, uint64_t disk, const char *name)
{
    const struct disk_id id = disk_id_of_snapshot(disk, name);

    if (!pin_is_snapshot(name) || (disk_id_has_scheme(request->starting_token) && strcmp(id.text, request->starting_token) < 0))
        return false;
    if (request->snapshot_id[0] != '\0')
        return strcmp(id.text, request->snapshot_id) == 0;
    return request->source_volume_id[0] != '\0' || strncmp(name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0;
}

static int list_disk(struct snapshot_page *page, struct journal_admin *a, const struct journal_register *disk)
{
    struct root_read r = {.id = disk->id};
    struct journal_pins *pins = &r.root.pins;
    int rc = journal_admin_read(a, &r);

    if (rc == 0 && pins->count != 0)
        qsort(pins->v, pins->count, sizeof *pins->v, order_pins);
    for (uint32_t i = 0; rc == 0 && i < pins->count && page->next == NULL; i++) {
        struct snapshot_description *d;

        if (!wants_pin(page->request, disk->id, pins->v[i].name))
            continue;
        if ((rc = snapshot_page_prepare(page, &d)) != 0) {
            journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
            break;
        }
        describe(disk, &pins->v[i], d);
        snapshot_page_add(page, d);
    }
    root_read_release(&r);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

enum grpc_status disk_snapshots_list(struct snapshot_page *page)
{
    const struct tool_options *o = page->call->options;
    struct journal_register *all = NULL;
    struct journal_admin admin;
    uint32_t count = 0;
    int rc = journal_admin_open(&admin, CONTROLLER_TOOL, o->server, o->timeout_ms);

    if (rc == 0) {
        rc = journal_admin_list(&admin, &all, &count);
        for (uint32_t i = 0; rc == 0 && i < count && page->next == NULL; i++)
            if (wants_disk(page, &all[i]))
                rc = list_disk(page, &admin, &all[i]);
        free(all);
        journal_admin_close(&admin);
    }
    return rc == 0 ? GRPC_OK : csi_fail(page->call, GRPC_UNAVAILABLE, "%s", admin.error);
}
