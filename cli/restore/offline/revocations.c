/* Finds the later state of a partition, and removes the keys of a file system that it lacks. */
#include "cli/restore/offline/revocations.h"

#include <inttypes.h>

#include "cli/admin/tool_run.h"
#include "gateway/fs/store/rows.h"
#include "needle/err.h"

#define TOOL "restore"

/* ---- file systems ---- */

static int warn_of_key(const struct revocations *r, struct arena *a, const Fs__Key *key)
{
    Fs__FileSystem *system;
    struct row_key k;
    struct bytes value;
    int rc = saved_map_get(r->edit->map, row_begin(&k, FS_ROW_SYSTEM), a, &value);

    if (rc == 0 && (rc = fs_system_decode(a, value, &system)) == 0)
        tool_complain(TOOL,
                      "warning: the key %016" PRIx64 " of fs://%s%s%s is not restored, because it was removed later. "
                      "`dfs fs key new` creates another",
                      key->id, system->entry->name, key->subvolume != 0 ? "/" : "", key->subvolume_name);
    return rc;
}

static int drop_if_removed(void *arg, struct arena *a, struct saved_row row)
{
    struct revocations *r = arg;
    Fs__Key *key;
    struct row_key k;
    struct bytes value;
    int rc = r->later != NULL ? saved_map_get(r->later, row.key, a, &value) : DFS_ENOTFOUND;

    if (rc != DFS_ENOTFOUND || (rc = saved_value_decode(row.value, a, &fs__key__descriptor, &key)) != 0)
        return rc;
    r->count++;
    rc = map_edit_delete(r->edit, row.key);
    if (rc == 0 && key->subvolume != 0)
        rc = map_edit_delete(r->edit, row_of_pair(&k, FS_ROW_SUBVOLUME_KEY, key->subvolume, key->id));
    return rc != 0 ? rc : warn_of_key(r, a, key);
}

static int count_row(void *count, struct arena *, struct saved_row)
{
    (*(uint32_t *)count)++;
    return 0;
}

/* Takes the counters of the file system, or those of a subvolume. */
static int recount_keys(void *edit, struct arena *a, struct saved_row row)
{
    struct map_edit *e = edit;
    Fs__Counters *counters;
    struct row_key k;
    uint32_t keys = 0;
    struct bytes prefix =
        row.key.n == ROW_HEAD_BYTES ? row_of_number(&k, FS_ROW_SUBVOLUME_KEY, be64_get(row.key.p + 1)) : row_begin(&k, FS_ROW_KEY);
    int rc = saved_value_decode(row.value, a, &fs__counters__descriptor, &counters);

    if (rc == 0)
        rc = saved_map_each(e->map, prefix, count_row, &keys);
    if (rc != 0 || counters->keys <= keys)
        return rc;
    counters->keys = keys;
    return map_edit_put(e, row.key, &counters->base);
}

static int revocations_of_file_system(struct revocations *r)
{
    struct row_key k;
    int rc = saved_map_each(r->edit->map, row_begin(&k, FS_ROW_KEY), drop_if_removed, r);

    if (rc != 0 || r->count == 0)
        return rc;
    rc = map_edit_flush(r->edit);
    if (rc == 0)
        rc = saved_map_each(r->edit->map, row_begin(&k, FS_ROW_COUNTERS), recount_keys, r->edit);
    return rc != 0 ? rc : saved_map_each(r->edit->map, row_begin(&k, FS_ROW_SUBVOLUME_COUNTERS), recount_keys, r->edit);
}

/* ---- the later state ---- */

/* A file system may have been removed, but a partition of S3 never is. */
static int open_later(struct backup_reader *point, const struct journal_root *root, struct saved_map **out)
{
    struct saved_journals saved = {0};
    int rc = saved_journals_of_reader(point, &saved);
    const struct journal_root *later = saved_journals_find(&saved, root->id);

    if (rc == 0 && later != NULL && !later->is_removed)
        rc = saved_map_open_at(point, &later->manifest, out);
    else if (rc == 0 && (saved.count == 0 || root->kind != JOURNAL_KIND_FS))
        rc = DFS_ENOTFOUND;
    saved_journals_release(&saved);
    return rc;
}

static int compare(struct backup_reader *own, struct backup_reader *point, struct journal_root *root,
                   const struct needle_access *access)
{
    struct map_edit edit = {.root = root, .access = access};
    struct revocations r = {.edit = &edit};
    int rc = open_later(point, root, &r.later);

    if (rc == 0)
        rc = saved_map_open_at(own, &root->manifest, &edit.map);
    if (rc == 0)
        rc = root->kind == JOURNAL_KIND_FS ? revocations_of_file_system(&r) : revocations_of_s3(&r);
    if (rc == 0 && r.count > 0)
        rc = map_edit_commit(&edit);
    map_edit_release(&edit);
    saved_map_close(edit.map);
    saved_map_close(r.later);
    return rc;
}

/* DFS_ENOTFOUND: there are later points, but none serves. */
static int compare_with_newest(struct restore_source *source, struct backup_reader *own, struct journal_root *root,
                               const struct needle_access *access)
{
    for (uint64_t at_s = 0;;) {
        struct backup_reader *point;
        int rc = backup_reader_of_time(source, at_s, &point);

        if (rc != 0)
            return rc;
        uint64_t point_s = backup_reader_times(point).point_s;
        bool is_later = point_s > backup_reader_times(own).point_s;

        rc = is_later ? compare(own, point, root, access) : at_s == 0 ? 0 : DFS_ENOTFOUND;
        backup_reader_close(point);
        if (rc == 0 || !is_later)
            return rc;
        at_s = point_s - 1;
    }
}

void revocations_apply(struct restore_source *source, struct journal_root *root, const struct needle_access *access)
{
    struct backup_reader *own = NULL;

    if (backup_reader_of_source(source, &own) != 0 || compare_with_newest(source, own, root, access) != 0)
        tool_complain(TOOL,
                      "warning: %s cannot be compared with any later point, so its keys and rights are all as they were. Review "
                      "them before clients can reach the new cluster",
                      journal_label(root->name, root->id).text);
    backup_reader_close(own);
}
