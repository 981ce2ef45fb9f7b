/* Puts the same figures into JSON, lines and a table. */
#include "cli/fs/fs_usage.h"

#include <inttypes.h>

#include "cli/admin/limit_options.h"
#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/base/metadata_limit.h"
#include "needle/check.h"
#include "net/text/reporter.h"

static const char *state_name(Fs__State state)
{
    static const char *const names[] = {
        [FS__STATE__NOT_CREATED] = "incomplete", [FS__STATE__ACTIVE] = "active", [FS__STATE__REMOVED] = "removed",
        [FS__STATE__SWEEPING] = "deleting",      [FS__STATE__SWEPT] = "deleted",
    };

    return (size_t)state < ARRAY_LEN(names) ? names[state] : "unknown";
}

void fs_usage_put(struct jsonw *w, struct fs_usage u)
{
    jsonw_put_str(w, "Name", u.name);
    jsonw_put_str(w, "State", state_name(u.state));
    jsonw_put_u64(w, "Created", u.created_ms / 1000);
    jsonw_put_u64(w, "Removed", u.state != FS__STATE__ACTIVE ? u.removed_ms / 1000 : 0);
    jsonw_put_u64(w, "QuotaBytes", u.quota_bytes);
    jsonw_put_u64(w, "QuotaFiles", u.quota_files);
    limit_put(w, u.limit);
    jsonw_put_str(w, "Collection", fs_named_collection(u.placement));
    jsonw_put_u64(w, "Files", u.counters->files);
    jsonw_put_u64(w, "Bytes", u.counters->bytes);
    jsonw_put_u64(w, "MetadataBytes", (uint64_t)u.counters->metadata_bytes);
    jsonw_put_u64(w, "TrashFiles", u.counters->trash_files);
    jsonw_put_u64(w, "TrashBytes", u.counters->trash_bytes);
    jsonw_put_u64(w, "UnnamedFiles", u.counters->unnamed_files);
    jsonw_put_u64(w, "UnnamedBytes", u.counters->unnamed_bytes);
    jsonw_put_u64(w, "Clients", u.counters->clients);
}

static void print_limited(const char *what, uint64_t used, uint64_t quota, struct phrase (*phrase)(uint64_t))
{
    if (quota == 0)
        printf("  %-10s %s, without a quota\n", what, phrase(used).text);
    else
        printf("  %-10s %s of %s%s\n", what, phrase(used).text, phrase(quota).text, used >= quota ? ": the quota is reached" : "");
}

static void print_collection(struct fs_usage u)
{
    const char *name = fs_named_collection(u.placement);

    if (name[0] != '\0')
        printf("  %-10s %s\n", "collection", name);
    else if (u.inherited != NULL && u.inherited[0] != '\0')
        printf("  %-10s %s, that of the file system\n", "collection", u.inherited);
}

void fs_usage_print(struct fs_usage u)
{
    const Fs__Counters *c = u.counters;

    print_limited("used", c->bytes + c->unnamed_bytes, u.quota_bytes, phrase_bytes);
    print_limited("files", c->files + c->unnamed_files, u.quota_files, phrase_number);
    if (c->unnamed_files != 0)
        printf("  %-10s %s (%s), removed but still open\n", "of these", phrase_files(c->unnamed_files).text,
               phrase_bytes(c->unnamed_bytes).text);
    if (u.quota_bytes != 0)
        print_limited("metadata", (uint64_t)c->metadata_bytes, fs_metadata_limit(u.quota_bytes, u.quota_files), phrase_bytes);
    if (rate_limit_is_set(u.limit))
        printf("  %-10s %s\n", "limit", limit_describe(u.limit).text);
    print_collection(u);
    printf("  %-10s %s (%s)\n", "trash", phrase_files(c->trash_files).text, phrase_bytes(c->trash_bytes).text);
    printf("  %-10s %" PRIu32 "\n", "mounts", c->clients);
}

void fs_usage_begin_table(struct table *t, bool has_collections)
{
    static const struct table_column columns[FS_USAGE_COLUMNS + 1] = {
        {"NAME", TABLE_LEFT},   {"STATE", TABLE_LEFT},  {"FILES", TABLE_RIGHT},  {"USED", TABLE_RIGHT},
        {"QUOTA", TABLE_RIGHT}, {"TRASH", TABLE_RIGHT}, {"MOUNTS", TABLE_RIGHT}, {"COLLECTION", TABLE_LEFT},
    };

    table_begin(t, stdout, columns, FS_USAGE_COLUMNS + has_collections);
}

void fs_usage_add_row(struct table *t, struct fs_usage u)
{
    table_text(t, u.name);
    table_text(t, state_name(u.state));
    table_printf(t, "%" PRIu64, u.counters->files);
    table_bytes(t, u.counters->bytes);
    if (u.quota_bytes != 0)
        table_bytes(t, u.quota_bytes);
    else
        table_text(t, "");
    table_bytes(t, u.counters->trash_bytes);
    table_printf(t, "%" PRIu32, u.counters->clients);
    if (t->column_count > FS_USAGE_COLUMNS)
        table_text(t, fs_named_collection(u.placement));
}
