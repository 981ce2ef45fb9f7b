/* Lists the needles that a checkpoint has gained since the last check, and looks each one up in the backup. */
#include "cli/backup/pin_check.h"

#include <stdlib.h>

#include "cli/journal/check.h"
#include "cli/s3/audit.h"
#include "gateway/fs/store/rows.h"
#include "gateway/map/new_tables.h"
#include "gateway/nbd/vdisk/disk_manifest.h"
#include "gateway/s3/store/rows.h"
#include "gateway/tools/journal/pinned_map.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "volume/backup/key_runs.h"

#define MAP_MS_PER_GIB 1000u /* a block map is read in one step, so its timeout grows with the disk */
#define MAP_MS_MAX     3600000u
#define UNJOINED_RUNS  65536u /* that may be added to twice the joined ones before they are joined again */

struct losses {
    struct backup_lookup *lookup;
    uint64_t missing, only_in_backup;
    uint32_t missing_volume, gone_volume; /* an example of each */
    char snapshot[JOURNAL_NAME_MAX];      /* one that lacks needles, if only snapshots do */

    const struct checked_journal *checked;
    struct key_runs found; /* beyond its needles */
    size_t joined_count;   /* of `found`, when it was last joined */
    struct fid last_blob;
};

static bool is_checked(const void *checked, const struct fid *fid)
{
    const struct checked_journal *j = checked;

    return key_runs_have(&j->needles, fid->volume_id, fid->key);
}

static int note_found(struct losses *l, const struct fid *fid)
{
    if (l->found.count >= 2 * l->joined_count + UNJOINED_RUNS) {
        key_runs_join(&l->found);
        l->joined_count = l->found.count;
    }
    return key_runs_add(&l->found, fid, 1);
}

/* rc is the result of backup_lookup_find(). */
static int count_loss(struct losses *l, const struct fid *fid, int rc)
{
    if (rc == DFS_ENOTFOUND) {
        l->missing++;
        l->missing_volume = fid->volume_id;
    } else if (rc == DFS_ENOVOLUME) {
        l->only_in_backup++;
        l->gone_volume = fid->volume_id;
    }
    return rc == DFS_ENOMEM ? rc : 0;
}

static int look_up(void *losses, const struct fid *fid)
{
    struct losses *l = losses;

    if (is_checked(l->checked, fid))
        return 0;
    int rc = backup_lookup_find(l->lookup, fid);
    return rc == 0 ? note_found(l, fid) : count_loss(l, fid, rc);
}

/* ---- content ---- */

static int visit_chunk(const struct needle_visitor *v, const S3__Chunk *chunk)
{
    return v->visit(v->arg, &(struct fid){.volume_id = chunk->volume, .cookie = chunk->cookie, .key = chunk->key});
}

/* A row that cannot be decoded is left to the service's check, here and below. */
int visit_s3_row(void *visitor, struct bytes key, struct bytes value)
{
    struct arena arena = {0};
    int rc = 0;

    if (key.n == 0)
        return 0;
    if (key.p[0] == ROW_CHUNKS) {
        const S3__Part *part = arena_unpack(&arena, &s3__part__descriptor, value);

        for (size_t i = 0; part != NULL && i < part->n_chunks && rc == 0; i++)
            rc = visit_chunk(visitor, part->chunks[i]);
    } else {
        const S3__Object *object = audit_decode_object(&arena, key, value);

        if (object != NULL && object->chunk != NULL)
            rc = visit_chunk(visitor, object->chunk);
    }
    arena_release(&arena);
    return rc;
}

int content_needle_decode(struct bytes key, struct bytes value, struct content_needle *out)
{
    struct arena arena = {0};
    struct fs_needle needle = {0};
    int rc = fs_needle_decode(&arena, key, value, &needle);

    *out = (struct content_needle){.is_valid = rc == 0, .content = needle.content, .fid = needle.fid};
    arena_release(&arena);
    return rc == DFS_ENOMEM ? rc : 0;
}

int visit_fs_row(void *visitor, struct bytes key, struct bytes value)
{
    const struct needle_visitor *v = visitor;
    struct content_needle needle;
    int rc = content_needle_decode(key, value, &needle);

    if (rc != 0 || !needle.is_valid)
        return rc;
    return v->visit(v->arg, &needle.fid);
}

static int check_content(struct journal_admin *a, const struct root_read *read, struct losses *l)
{
    struct pinned_map map = {.admin = a};
    struct needle_visitor visitor = {.visit = look_up, .arg = l};
    int rc = map_manifest_of_new_tables(read->manifest, is_checked, l->checked, &map.manifest);

    if (rc != 0)
        return journal_admin_fail(a, rc, "cannot read its rows: %s", dfs_err_text(rc));
    if (read->root.kind == JOURNAL_KIND_FS)
        rc = pinned_map_scan_type(&map, FS_ROW_NEEDLE, visit_fs_row, &visitor);
    else
        rc = pinned_map_scan(&map, visit_s3_row, &visitor);
    needle_bytes_free(&map.manifest);
    return rc;
}

/* ---- blocks, tables and snapshots ---- */

/* Counts what the backup lacks of these snapshots.  Their needles stay out of the cache, because the removal of a snapshot would
 * look like their loss there. */
static int look_up_snapshots(const struct journal_root *root, const struct journal_pins *snapshots, struct losses *l)
{
    struct fid_list needles = {0};
    int rc = root_list_pinned(root, snapshots, &needles);

    for (uint32_t i = 0; i < snapshots->count && rc == 0; i++)
        rc = fid_list_add(&needles, snapshots->v[i].manifest.fid, 1);
    fid_list_sort(&needles);
    for (size_t i = 0; i < needles.count && rc == 0; i++)
        rc = count_loss(l, &needles.v[i], backup_lookup_find(l->lookup, &needles.v[i]));
    free(needles.v);
    return rc;
}

/* Leaves only the snapshots that the journal still has. */
static int drop_removed_snapshots(struct journal_admin *a, uint64_t journal_id, struct journal_pins *snapshots)
{
    struct root_read read = {.id = journal_id};
    uint32_t kept = 0;
    int rc = journal_admin_read(a, &read);

    for (uint32_t i = 0; rc == 0 && i < snapshots->count; i++) {
        const struct journal_pin *now = journal_pins_find(&read.root.pins, snapshots->v[i].name);

        if (now != NULL && now->checkpoint == snapshots->v[i].checkpoint && !read.root.is_removed)
            snapshots->v[kept++] = snapshots->v[i];
    }
    snapshots->count = kept;
    root_read_release(&read);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int name_damaged_snapshot(const struct journal_root *root, const struct journal_pins *snapshots, struct losses *l)
{
    struct losses trial = {.lookup = l->lookup};
    int rc = 0;

    for (uint32_t i = 0; i < snapshots->count && rc == 0 && trial.missing == 0; i++) {
        rc = look_up_snapshots(root, &(struct journal_pins){&snapshots->v[i], 1}, &trial);
        if (trial.missing > 0)
            memcpy(l->snapshot, snapshots->v[i].name, sizeof l->snapshot);
    }
    return rc;
}

/* No pin of the backup keeps a snapshot's needles, so one that was removed during the run may lack some.  That is no loss. */
static int check_snapshots(struct journal_admin *a, const struct journal_root *root, struct losses *l)
{
    struct journal_pins snapshots = {.v = calloc(root->pins.count + 1, sizeof *snapshots.v)};
    struct losses trial = {.lookup = l->lookup};
    int rc = snapshots.v == NULL ? DFS_ENOMEM : 0;

    for (uint32_t i = 0; i < root->pins.count && rc == 0; i++)
        if (pin_is_snapshot(root->pins.v[i].name))
            snapshots.v[snapshots.count++] = root->pins.v[i];
    if (rc == 0)
        rc = look_up_snapshots(root, &snapshots, &trial);
    if (rc == 0 && trial.missing > 0)
        rc = drop_removed_snapshots(a, root->id, &snapshots);
    if (rc == 0 && trial.missing > 0 && l->missing == 0)
        rc = name_damaged_snapshot(root, &snapshots, l);
    if (rc == 0 && trial.missing + trial.only_in_backup > 0)
        rc = look_up_snapshots(root, &snapshots, l);
    free(snapshots.v);
    return rc == 0 ? 0 : journal_admin_fail(a, rc, "cannot check its snapshots: %s", dfs_err_text(rc));
}

/* Takes the blobs up to the last checked one out of a disk's manifest.  Later blobs override earlier ones, so the rest maps every
 * block that has changed, as the whole does.  A manifest that cannot be decoded stays, and fails when it is loaded. */
static void drop_checked_blobs(struct bytes *manifest, struct losses *l)
{
    struct disk_manifest whole;
    struct bytes encoded;
    uint32_t checked_count = 0;

    l->last_blob = (struct fid){0};
    if (disk_manifest_decode(*manifest, &whole) != 0)
        return;
    for (uint32_t i = 0; i < whole.blob_count; i++) {
        l->last_blob = whole.blobs[i].needle.stored.fid;
        if (fid_equal(&l->last_blob, &l->checked->last_blob))
            checked_count = i + 1;
    }
    if (checked_count > 0) {
        struct disk_manifest rest = whole;

        rest.blobs += checked_count;
        rest.blob_count -= checked_count;
        if (disk_manifest_encode(&rest, &encoded) == 0) {
            needle_bytes_free(manifest);
            *manifest = encoded;
        }
    }
    disk_manifest_release(&whole);
}

static int check_structure(struct journal_admin *a, const struct journal_root *root, struct root_read *read, struct losses *l)
{
    struct fid_list needles = {0};
    int rc = 0;
    uint32_t timeout_ms = a->timeout_ms;

    if (!journal_kind_is_map(root->kind)) {
        a->timeout_ms += (uint32_t)min_u64((root->usage.live_bytes >> 30) * MAP_MS_PER_GIB, MAP_MS_MAX);
        drop_checked_blobs(&read->manifest, l);
    }
    int listed = journal_list_checkpoint(a, read, &needles);
    a->timeout_ms = timeout_ms;
    fid_list_sort(&needles);
    for (size_t i = 0; i < needles.count && rc == 0; i++)
        rc = look_up(l, &needles.v[i]);
    free(needles.v);
    if (rc != 0)
        return journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    return listed;
}

/* ---- the check ---- */

/* Sets *is_usable if no block and no table is missing. */
static int check_checkpoint(struct journal_admin *a, const struct journal_root *root, const char *pin, struct losses *l,
                            bool *is_usable)
{
    struct root_read read = {.id = root->id, .wants_manifest = true, .pin = pin};
    int rc = journal_admin_read(a, &read);

    if (rc == 0)
        rc = check_structure(a, root, &read, l);
    *is_usable = l->missing == 0;
    if (rc == 0 && *is_usable && journal_kind_is_map(root->kind))
        rc = check_content(a, &read, l);
    root_read_release(&read);
    return rc;
}

static void describe(struct journal_admin *a, const struct losses *l)
{
    if (l->snapshot[0] != '\0')
        journal_admin_fail(a, DFS_ENOTFOUND, "%s missing from snapshots such as '%s', for example from volume %u",
                           phrase_count(l->missing, "needle is", "needles are").text, l->snapshot, l->missing_volume);
    else if (l->missing > 0)
        journal_admin_fail(a, DFS_ENOTFOUND, "%s missing, for example from volume %u",
                           phrase_count(l->missing, "needle is", "needles are").text, l->missing_volume);
    else if (l->only_in_backup > 0)
        journal_admin_fail(a, DFS_ENOVOLUME, "it needs volume %u, which only the backup still has", l->gone_volume);
}

static uint32_t count_lost(struct journal_admin *a, const struct journal_root *root, const char *pin, struct losses *l)
{
    bool is_usable = true;
    int rc = look_up(l, &root->manifest.fid);

    if (rc != 0) {
        journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
        return LOST_STATE;
    }
    if (l->missing + l->only_in_backup > 0) { /* reading it would only time out */
        describe(a, l);
        return LOST_STATE;
    }
    if (!is_checked(l->checked, &root->manifest.fid) && check_checkpoint(a, root, pin, l, &is_usable) != 0)
        return LOST_STATE;
    if (check_snapshots(a, root, l) != 0)
        return LOST_STATE;
    describe(a, l);
    return is_usable ? (uint32_t)min_u64(l->missing + l->only_in_backup, LOST_STATE - 1) : LOST_STATE;
}

uint32_t pin_check(struct journal_admin *a, const struct journal_root *root, const char *pin, struct backup_lookup *lookup,
                   struct checked_journal *checked)
{
    struct losses l = {.lookup = lookup, .checked = checked, .last_blob = checked->last_blob};
    uint32_t lost = count_lost(a, root, pin, &l);

    if (checked->needles.count == 0)
        checked->full_check_s = clock_wall_s();
    checked->last_blob = l.last_blob;
    key_runs_join(&l.found);
    if (lost != 0 || key_runs_unite(&checked->needles, &l.found) != 0)
        checked_journal_clear(checked);
    free(l.found.v);
    return lost;
}
