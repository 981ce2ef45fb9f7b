/* One run gives the pins of all partitions the same name.  An S3 partition seldom still has that pin, so most such buckets lose
 * their binding. */
#include "cli/restore/offline/earlier_files.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/restore/whole_state.h"
#include "gateway/s3/store/rows.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/pb/s3.pb-c.h"

#define TOOL "restore"

struct earlier_subvolume {
    char partition[JOURNAL_NAME_MAX], pin[JOURNAL_NAME_MAX];
    uint64_t id;
};

struct unbound_bucket {
    char name[JOURNAL_NAME_MAX], files[TENANT_ADDRESS_MAX];
    bool has_earlier_files; /* otherwise it has earlier settings and the newest files */
};

struct bucket_scan {
    const struct earlier_files *files;
    struct backup_reader *reader;
    struct map_edit *edit;
    struct saved_map *unedited;
    struct unbound_buckets *unbound;
};

int earlier_files_add(struct earlier_files *files, const struct journal_root *root, uint64_t subvolume,
                      const struct journal_pin *pin)
{
    if (!ARRAY_RESERVE(files->v, files->cap, files->count + 1))
        return DFS_ENOMEM;
    struct earlier_subvolume *s = &files->v[files->count++];

    snprintf(s->partition, sizeof s->partition, "%s", root->name);
    snprintf(s->pin, sizeof s->pin, "%s", pin->name);
    s->id = subvolume;
    return 0;
}

/* False if the backup cannot tell. */
static bool was_same(const struct bucket_scan *s, struct arena *a, struct saved_row row, const char *pin_name)
{
    struct journal_root state = *s->edit->root;
    struct saved_map *map = NULL;
    struct bytes value;
    uint32_t at = 0;

    while (at < state.pins.count && strcmp(state.pins.v[at].name, pin_name) != 0)
        at++;
    if (at == state.pins.count)
        return false;
    state.manifest = state.pins.v[at].manifest;
    bool is_same = saved_map_open_root(s->reader, &state, &map) == 0 && saved_map_get(map, row.key, a, &value) == 0 &&
                   bytes_eq(value, row.value);

    saved_map_close(map);
    return is_same;
}

/* True if the backup cannot tell. */
static bool has_earlier_settings(const struct bucket_scan *s, struct arena *a, struct saved_row row)
{
    struct bytes value;

    for (size_t i = 0; i < s->files->count; i++)
        if (strcmp(s->files->v[i].partition, s->edit->root->name) == 0)
            return true;
    return saved_map_get(s->unedited, row.key, a, &value) != 0 || !bytes_eq(value, row.value);
}

static bool may_publish(const struct bucket_scan *s, struct arena *a, struct saved_row row, const S3__Binding *binding,
                        bool *has_earlier_files)
{
    const struct partition_name partition = partition_name(journal_service(JOURNAL_KIND_FS), binding->partition);

    for (size_t i = 0; i < s->files->count; i++) {
        const struct earlier_subvolume *e = &s->files->v[i];

        if (e->id != binding->subvolume || strcmp(e->partition, partition.text) != 0)
            continue;
        *has_earlier_files = true;
        if (!was_same(s, a, row, e->pin))
            return true;
    }
    return !*has_earlier_files && has_earlier_settings(s, a, row);
}

/* A row that cannot be decoded serves nothing. */
static int unbind(void *scan, struct arena *a, struct saved_row row)
{
    const struct bucket_scan *s = scan;
    struct unbound_buckets *list = s->unbound;
    bool has_earlier_files = false;
    S3__Bucket *bucket;
    int rc = saved_value_decode(row.value, a, &s3__bucket__descriptor, &bucket);

    if (rc != 0 || bucket->binding == NULL || bucket->entry == NULL || !may_publish(s, a, row, bucket->binding, &has_earlier_files))
        return rc == DFS_ECORRUPT ? 0 : rc;
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + 1))
        return DFS_ENOMEM;
    struct unbound_bucket *b = &list->v[list->count++];

    label_text(bytes_str(bucket->entry->name), b->name, sizeof b->name);
    label_text(bytes_str(bucket->binding->name), b->files, sizeof b->files);
    b->has_earlier_files = has_earlier_files;
    bucket->suspended_binding = bucket->binding;
    bucket->binding = NULL;
    return map_edit_put(s->edit, row.key, &bucket->base);
}

int earlier_files_unbind(const struct earlier_files *files, struct backup_reader *reader, struct map_edit *e,
                         struct unbound_buckets *out)
{
    struct bucket_scan scan = {.files = files, .reader = reader, .edit = e, .unbound = out};
    struct row_key k;
    int rc = map_edit_flush(e);

    if (rc == 0)
        rc = saved_map_open_root(reader, e->root, &scan.unedited);
    if (rc == 0)
        rc = saved_map_each(e->map, row_begin(&k, ROW_BUCKET), unbind, &scan);
    saved_map_close(scan.unedited);
    return rc;
}

void unbound_buckets_warn(const struct unbound_buckets *list, bool is_committed)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct unbound_bucket *b = &list->v[i];

        if (is_committed && !b->has_earlier_files)
            tool_complain(TOOL,
                          "warning: the bucket '%s' is not bound, because it has earlier settings, which may publish newer files "
                          "of '%s'. Review its settings, and then run: %s",
                          b->name, b->files, advice_command("dfs s3 bucket %s -fs %s", b->name, b->files).text);
        else if (is_committed)
            tool_complain(TOOL,
                          "warning: the bucket '%s' is not bound, because its settings may publish files of '%s' that were deleted "
                          "before those settings were made. Review both, and then run: %s",
                          b->name, b->files, advice_command("dfs s3 bucket %s -fs %s", b->name, b->files).text);
        else
            tool_complain(TOOL,
                          "warning: the bucket '%s' serves '%s' with the settings of another time, which may publish deleted or "
                          "private files. Before clients can reach the new cluster, review both, or run: %s",
                          b->name, b->files, advice_command("dfs s3 bucket %s -fs none", b->name).text);
    }
}
