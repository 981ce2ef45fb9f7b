/* Compares the time of each tenant's state with the date of a bucket's settings (binding_rules.h), and with the stamps of rights
 * (rights_history.h).  A state has its time in seconds, so a change within that second counts as after it. */
#include "cli/restore/offline/access_limits.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/backup/tenants.h"
#include "cli/restore/offline/saved_rights.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/store/rows.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/advice.h"

#define TOOL "restore"

enum limit_cause { EARLIER_FILES, EARLIER_SETTINGS, LATER_RIGHT };

struct access_limit {
    enum limit_cause cause;
    char bucket[JOURNAL_NAME_MAX];
    char other[TENANT_ADDRESS_MAX]; /* the name of its files, or of the key */
    S3__Right right;
};

struct limit_scan {
    struct earlier_tenants *earlier;
    struct map_edit *edit;
    struct access_limits *limits;
    const S3__BucketEntry *entry; /* whose rights are visited */
    uint64_t right_ms;
};

/* ---- times ---- */

int earlier_tenants_add(struct earlier_tenants *earlier, const struct journal_root *root, uint64_t id, uint64_t state_s,
                        uint64_t removed_ms)
{
    if (!ARRAY_RESERVE(earlier->v, earlier->cap, earlier->count + 1))
        return DFS_ENOMEM;
    struct earlier_tenant *t = &earlier->v[earlier->count++];

    *t = (struct earlier_tenant){.id = id, .state_s = state_s};
    t->right_ms = state_s != NEWEST_STATE ? max_u64(state_s * 1000, removed_ms) : removed_ms;
    snprintf(t->partition, sizeof t->partition, "%s", root->name);
    return 0;
}

/* The earliest times that apply to a tenant. */
static struct earlier_tenant times_of(const struct earlier_tenants *earlier, enum journal_kind kind, uint32_t partition,
                                      uint64_t id)
{
    const struct partition_name name = partition_name(journal_service(kind), partition);
    struct earlier_tenant out = {.state_s = NEWEST_STATE, .right_ms = UINT64_MAX, .has_same_access = true};

    for (size_t i = 0; i < earlier->count; i++) {
        const struct earlier_tenant *t = &earlier->v[i];

        if ((t->id != id && t->id != ALL_TENANTS) || strcmp(t->partition, name.text) != 0)
            continue;
        out.state_s = min_u64(out.state_s, t->state_s);
        out.right_ms = min_u64(out.right_ms, t->right_ms);
        out.has_same_access &= t->has_same_access;
    }
    return out;
}

static int add_limit(struct access_limits *list, struct access_limit limit, const char *bucket, const char *other)
{
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + 1))
        return DFS_ENOMEM;
    label_text(bytes_str(bucket), limit.bucket, sizeof limit.bucket);
    label_text(bytes_str(other), limit.other, sizeof limit.other);
    list->v[list->count++] = limit;
    return 0;
}

/* ---- bindings ---- */

/* A row that cannot be decoded serves nothing. */
static int suspend_if_mixed(void *scan, struct arena *a, struct saved_row row)
{
    const struct limit_scan *s = scan;
    S3__Bucket *bucket;
    int rc = saved_value_decode(row.value, a, &s3__bucket__descriptor, &bucket);

    if (rc != 0 || bucket->binding == NULL || bucket->entry == NULL)
        return rc == DFS_ECORRUPT ? 0 : rc;
    const S3__BucketEntry *entry = bucket->entry;
    uint64_t files_s = times_of(s->earlier, JOURNAL_KIND_FS, bucket->binding->partition, bucket->binding->subvolume).state_s;
    const struct earlier_tenant settings = times_of(s->earlier, JOURNAL_KIND_MAP, entry->partition, entry->id);
    const struct earlier_tenant keys = times_of(s->earlier, JOURNAL_KIND_MAP, 0, ALL_TENANTS);
    uint64_t settings_s = settings.state_s;
    bool has_old_access = (settings_s < files_s && !settings.has_same_access) || (keys.state_s < files_s && !keys.has_same_access);
    bool has_later_settings = files_s < settings_s && s3_access_changed_ms(bucket) / 1000 >= files_s;

    if (files_s != NEWEST_STATE)
        rc = earlier_tenants_add(s->earlier, s->edit->root, entry->id, NEWEST_STATE, files_s * 1000);
    if (rc != 0 || (!has_old_access && !has_later_settings))
        return rc;
    rc = add_limit(s->limits, (struct access_limit){.cause = has_later_settings ? EARLIER_FILES : EARLIER_SETTINGS}, entry->name,
                   bucket->binding->name);
    bucket->suspended_binding = bucket->binding;
    bucket->binding = NULL;
    return rc != 0 ? rc : map_edit_put(s->edit, row.key, &bucket->base);
}

/* ---- rights ---- */

/* A right without a stamp is that of the bucket's creator, or is from release 0.7.0. */
static int withhold_if_later(void *scan, struct arena *a, struct saved_row row)
{
    const struct limit_scan *s = scan;
    S3__AccessKey *key;
    struct row_key k;
    struct bytes stamp;

    if (row.key.n != ROW_HEAD_BYTES + sizeof(uint64_t) || row.value.n != sizeof(uint64_t))
        return 0;
    uint64_t number = be64_get(row.key.p + ROW_HEAD_BYTES), bucket = s->entry->id;
    int rc = saved_map_get(s->edit->map, row_of_pair(&k, ROW_PERMIT_STAMP, number, bucket), a, &stamp);

    if (rc != 0 || stamp.n != sizeof(uint64_t) || be64_get(stamp.p) < s->right_ms)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = saved_key_get(s->edit->map, a, number, &key);
    if (rc == 0)
        rc = add_limit(s->limits, (struct access_limit){.cause = LATER_RIGHT, .right = (S3__Right)be64_get(row.value.p)},
                       s->entry->name, key->name);
    return rc != 0 ? rc : saved_right_lower(s->edit, number, bucket, S3__RIGHT__NO_RIGHT);
}

static int withhold_later_rights(void *scan, struct arena *a, struct saved_row row)
{
    struct limit_scan *s = scan;
    struct row_key k;
    int rc = saved_value_decode(row.value, a, &s3__bucket_entry__descriptor, &s->entry);

    if (rc != 0)
        return rc == DFS_ECORRUPT ? 0 : rc;
    struct earlier_tenant times = times_of(s->earlier, JOURNAL_KIND_MAP, s->entry->partition, s->entry->id);

    if (times.right_ms == UINT64_MAX || s->entry->created_s > times.state_s) /* such a bucket is empty */
        return 0;
    if (times_of(s->earlier, JOURNAL_KIND_MAP, 0, ALL_TENANTS).state_s <= times.right_ms / 1000) /* the rights are no newer */
        return 0;
    s->right_ms = times.right_ms;
    return saved_map_each(s->edit->map, row_of_number(&k, ROW_PERMIT_INDEX, s->entry->id), withhold_if_later, s);
}

/* ---- both ---- */

int access_limits_apply(struct earlier_tenants *earlier, struct map_edit *e, struct access_limits *out)
{
    struct limit_scan scan = {.earlier = earlier, .edit = e, .limits = out};
    struct row_key k;
    int rc = map_edit_flush(e);

    if (rc == 0)
        rc = saved_map_each(e->map, row_begin(&k, ROW_BUCKET), suspend_if_mixed, &scan);
    if (rc == 0)
        rc = saved_map_each(e->map, row_begin(&k, ROW_ENTRY), withhold_later_rights, &scan);
    return rc;
}

static void warn_of_right(const struct access_limit *l, bool is_committed)
{
    const char *right = is_committed ? s3_right_name(l->right) : "none";

    tool_complain(TOOL, "warning: the key '%s' has got its right to the bucket '%s' after the state that is restored, %s run: %s",
                  l->other, l->bucket,
                  is_committed ? "so that right is withheld. If the key may read the earlier objects,"
                               : "and keeps it. Unless the key may read the earlier objects,",
                  advice_command("dfs s3 allow %s %s %s", l->other, l->bucket, right).text);
}

void access_limits_warn(const struct access_limits *list, bool is_committed)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct access_limit *l = &list->v[i];

        if (l->cause == LATER_RIGHT)
            warn_of_right(l, is_committed);
        else if (is_committed && l->cause == EARLIER_SETTINGS)
            tool_complain(TOOL,
                          "warning: the bucket '%s' is not bound, because it has earlier settings or keys, which may publish "
                          "newer files of '%s'. Review its settings and the keys, and then run: %s",
                          l->bucket, l->other, advice_command("dfs s3 bucket %s -fs %s", l->bucket, l->other).text);
        else if (is_committed)
            tool_complain(TOOL,
                          "warning: the bucket '%s' is not bound, because its settings may publish files of '%s' that were deleted "
                          "before those settings were made. Review both, and then run: %s",
                          l->bucket, l->other, advice_command("dfs s3 bucket %s -fs %s", l->bucket, l->other).text);
        else
            tool_complain(TOOL,
                          "warning: the bucket '%s' serves '%s' with the settings of another time, which may publish deleted or "
                          "private files. Before clients can reach the new cluster, review both, or run: %s",
                          l->bucket, l->other, advice_command("dfs s3 bucket %s -fs none", l->bucket).text);
    }
}
