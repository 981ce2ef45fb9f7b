/* Lists the needles of a checkpoint, and looks each one up in the backup. */
#include "cli/backup/pin_check.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/journal/check.h"
#include "cli/journal/pinned_map.h"
#include "cli/s3/audit.h"
#include "gateway/fs/store/rows.h"
#include "gateway/s3/store/rows.h"
#include "needle/err.h"
#include "net/text/reporter.h"

#define MAP_MS_PER_GIB 1000u /* a block map is read in one step, so its timeout grows with the disk */
#define MAP_MS_MAX     3600000u

struct losses {
    struct backup_lookup *lookup;
    struct damaged_contents *damaged; /* or NULL */
    uint64_t missing, only_in_backup;
    uint32_t missing_volume, gone_volume; /* an example of each */
};

static int look_up(void *losses, const struct fid *fid)
{
    struct losses *l = losses;
    int rc = backup_lookup_find(l->lookup, fid);

    if (rc == DFS_ENOTFOUND) {
        l->missing++;
        l->missing_volume = fid->volume_id;
    } else if (rc == DFS_ENOVOLUME) {
        l->only_in_backup++;
        l->gone_volume = fid->volume_id;
    }
    return rc == DFS_ENOMEM ? rc : 0;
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

int visit_fs_row(void *visitor, struct bytes key, struct bytes value)
{
    const struct needle_visitor *v = visitor;
    struct content_needle needle;
    int rc = content_needle_decode(key, value, &needle);

    if (rc != 0 || !needle.is_valid)
        return rc;
    return v->visit(v->arg, &needle.fid);
}

static int check_fs_row(void *losses, struct bytes key, struct bytes value)
{
    struct losses *l = losses;
    uint64_t missing_before = l->missing;
    struct content_needle needle;
    int rc = content_needle_decode(key, value, &needle);

    if (needle.is_valid)
        rc = look_up(l, &needle.fid);
    if (l->missing > missing_before && l->damaged != NULL)
        rc = damaged_contents_add(l->damaged, needle.content);
    return rc;
}

static int check_content(struct journal_admin *a, const struct journal_root *root, const char *pin, struct losses *l)
{
    struct pinned_map map = {.admin = a, .journal_id = root->id};
    struct needle_visitor visitor = {.visit = look_up, .arg = l};

    snprintf(map.pin, sizeof map.pin, "%s", pin);
    if (root->kind == JOURNAL_KIND_FS)
        return pinned_map_scan_type(&map, FS_ROW_NEEDLE, check_fs_row, l);
    return pinned_map_scan(&map, visit_s3_row, &visitor);
}

/* ---- blocks, tables and snapshots ---- */

/* A needle of a snapshot counts only if its volume is gone, because the snapshot may have been removed during the run. */
static int check_snapshots(const struct journal_root *root, struct losses *l)
{
    struct fid_list needles = {0};
    int rc = root_list_snapshots(root, &needles);

    fid_list_sort(&needles);
    for (size_t i = 0; i < needles.count && rc == 0; i++)
        if (backup_lookup_find(l->lookup, &needles.v[i]) != DFS_ENOTFOUND)
            rc = look_up(l, &needles.v[i]);
    free(needles.v);
    return rc;
}

static int check_structure(struct journal_admin *a, const struct journal_root *root, const char *pin, struct losses *l)
{
    struct fid_list needles = {0};
    int rc = 0;
    uint32_t timeout_ms = a->timeout_ms;

    if (!journal_kind_is_map(root->kind))
        a->timeout_ms += (uint32_t)min_u64((root->usage.live_bytes >> 30) * MAP_MS_PER_GIB, MAP_MS_MAX);
    int listed = journal_list_checkpoint(a, root->id, pin, &needles);
    a->timeout_ms = timeout_ms;
    for (size_t i = 0; i < needles.count && rc == 0; i++)
        rc = look_up(l, &needles.v[i]);
    free(needles.v);
    if (rc == 0)
        rc = check_snapshots(root, l);
    if (rc != 0)
        return journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    return listed;
}

static void describe(struct journal_admin *a, const struct losses *l)
{
    if (l->missing > 0)
        journal_admin_fail(a, DFS_ENOTFOUND, "%s missing, for example from volume %u",
                           phrase_count(l->missing, "needle is", "needles are").text, l->missing_volume);
    else if (l->only_in_backup > 0)
        journal_admin_fail(a, DFS_ENOVOLUME, "it needs volume %u, which only the backup still has", l->gone_volume);
}

uint32_t pin_check(struct journal_admin *a, const struct journal_root *root, const char *pin, struct backup_lookup *lookup,
                   struct damaged_contents *damaged)
{
    struct losses l = {.lookup = lookup, .damaged = damaged};

    int rc = look_up(&l, &root->manifest.fid);
    if (rc == 0 && l.missing + l.only_in_backup > 0) { /* reading it would only time out */
        describe(a, &l);
        return LOST_STATE;
    }
    if (check_structure(a, root, pin, &l) != 0)
        return LOST_STATE;
    bool is_usable = l.missing == 0;
    if (is_usable && journal_kind_is_map(root->kind) && check_content(a, root, pin, &l) != 0)
        return LOST_STATE;
    describe(a, &l);
    return is_usable ? (uint32_t)min_u64(l.missing + l.only_in_backup, LOST_STATE - 1) : LOST_STATE;
}
