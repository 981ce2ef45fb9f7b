/* Builds the table of the cluster from the counters that the status adds up too, and from what the volume servers find in their
 * data directories (stored.h).  A part that cannot be read does not hide the others. */
#include <inttypes.h>

#include "cli/admin/list_walk.h"
#include "cli/admin/tool_run.h"
#include "cli/du/du.h"
#include "cli/du/report.h"
#include "cli/du/stored.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_open.h"
#include "cli/nbd/disk_undo.h"
#include "cli/s3/address.h"
#include "cli/s3/holder_call.h"
#include "gateway/s3/base/usage.h"
#include "needle/check.h"
#include "net/text/reporter.h"

enum { LIVE, TRASH, SNAPSHOTS, STORED };
enum part { BUCKETS, FILE_SYSTEMS, DISKS, COLLECTIONS, PARTS };

static const struct du_column columns[] = {{.heading = "LIVE", .json_name = "LiveBytes", .ranks = true},
                                           {.heading = "TRASH", .json_name = "TrashBytes", .ranks = true},
                                           {.heading = "SNAPSHOTS", .json_name = "SnapshotBytes", .ranks = true},
                                           {.heading = "STORED", .json_name = "StoredBytes", .ranks = false},
                                           {0}};
static const char *const part_names[PARTS] = {"buckets", "file-systems", "disks", "collections"};

struct overview {
    const struct tool_options *o;
    struct du_report report;
    struct du_row totals[PARTS];
    struct fs_admin fs;
    const Fs__Entry *file_system; /* whose subvolumes are being listed */
    struct journal_register *registers;
    uint32_t register_count;
    struct du_stored stored;
    struct du_row all_files; /* the total of the data directories; it has no name if it is unknown */
};

static void add_row(struct overview *s, enum part part, struct du_row row, const char *scheme, const char *name)
{
    char address[2 * JOURNAL_NAME_MAX];

    snprintf(address, sizeof address, "%s%s", scheme, name);
    du_row_add(&s->totals[part], &row);
    du_report_add(&s->report, row, bytes_str(address));
}

static uint32_t partition_of(const struct journal_register *reg)
{
    const char *slash = strchr(reg->name, '/');

    return slash != NULL ? (uint32_t)strtoul(slash + 1, NULL, 10) : 0;
}

/* ---- buckets ---- */

/* The files that a bucket serves count for their file system. */
static int add_partition(struct overview *s, struct partition_client *client, uint32_t index, bool lists_deleted)
{
    S3__BucketEntry place = S3__BUCKET_ENTRY__INIT;
    S3__ListUsage list = S3__LIST_USAGE__INIT;
    int rc = 0;

    place.partition = index;
    list.lists_deleted = lists_deleted;
    for (bool has_more = true; has_more;) {
        struct arena arena = {0};
        S3__Result *page;

        rc = holder_call(client, &arena, &place, S3_CALL(LIST_USAGE, list_usage, &list), &page);
        for (size_t i = 0; rc == 0 && i < page->n_bucket_usages; i++) {
            const S3__BucketUsage *b = page->bucket_usages[i];
            const S3__Usage *u = b->usage != NULL ? b->usage : &(S3__Usage)S3__USAGE__INIT;
            struct du_row row = {
                .kind = lists_deleted ? "deleted-bucket" : "bucket",
                .values = {b->has_binding ? DU_UNKNOWN : usage_bytes(u), usage_trash_bytes(u), DU_UNKNOWN, DU_UNKNOWN}};

            add_row(s, BUCKETS, row, S3_SCHEME, b->name);
        }
        has_more = rc == 0 && page->is_truncated && page->id > list.after;
        list.after = has_more ? page->id : 0;
        arena_release(&arena);
    }
    return rc;
}

/* A pin covers a partition, so what backups keep is only in the total. */
static void add_buckets(struct overview *s)
{
    struct partition_client client;
    int rc = partition_client_open(&client, "s3", DU_TOOL, s->o->server, s->o->timeout_ms);
    bool is_open = rc == 0;

    for (const struct journal_register *reg = s->registers; rc == 0 && reg < s->registers + s->register_count; reg++) {
        if (reg->kind != JOURNAL_KIND_MAP)
            continue;
        du_row_add(&s->totals[BUCKETS], &(struct du_row){.values = {0, 0, reg->usage.pinned_bytes, DU_UNKNOWN}});
        rc = add_partition(s, &client, partition_of(reg), false);
        if (rc == 0)
            rc = add_partition(s, &client, partition_of(reg), true);
    }
    if (rc != 0)
        du_report_fail(&s->report, "buckets are missing", client.admin.error);
    if (is_open)
        partition_client_close(&client);
}

/* ---- file systems ---- */

/* It is a part of its file system, and so adds nothing to the total. */
static int add_subvolume(void *arg, const Fs__Subvolume *v)
{
    struct overview *s = arg;
    struct du_row row = {.kind = v->state == FS__STATE__ACTIVE ? "subvolume" : "deleted-subvolume",
                         .values = {v->counters->bytes, v->counters->trash_bytes, DU_UNKNOWN, DU_UNKNOWN}};
    char address[sizeof FS_SCHEME + FS_SYSTEM_NAME_MAX + 1 + FS_SUBVOLUME_NAME_MAX];

    if (v->state != FS__STATE__ACTIVE) {
        row.values[TRASH] += row.values[LIVE];
        row.values[LIVE] = 0;
    }
    snprintf(address, sizeof address, FS_SCHEME "%s/%s", s->file_system->name, v->name);
    du_report_add(&s->report, row, bytes_str(address));
    return 0;
}

/* The status does not count one that is removed, so neither does the total. */
static int add_file_system(struct overview *s, const Fs__Entry *entry)
{
    char address[sizeof FS_SCHEME + FS_SYSTEM_NAME_MAX];
    Fs__Result *found;
    int rc = fs_admin_get_file_system(&s->fs, entry, &found);

    if (rc != 0 || found->file_system->state == FS__STATE__NOT_CREATED || found->file_system->state == FS__STATE__SWEPT)
        return rc;
    const Fs__Counters *c = found->counters;
    struct du_row row = {.kind = "file-system", .values = {c->bytes, c->trash_bytes, DU_UNKNOWN, DU_UNKNOWN}};

    for (const struct journal_register *reg = s->registers; reg < s->registers + s->register_count; reg++)
        if (reg->kind == JOURNAL_KIND_FS && partition_of(reg) == entry->partition)
            row.values[SNAPSHOTS] = reg->usage.pinned_bytes;
    if (found->file_system->state != FS__STATE__ACTIVE) {
        row = (struct du_row){.kind = "deleted-file-system",
                              .values = {0, c->bytes + c->trash_bytes, row.values[SNAPSHOTS], DU_UNKNOWN}};
        snprintf(address, sizeof address, FS_SCHEME "%s", entry->name);
        du_report_add(&s->report, row, bytes_str(address));
        return 0;
    }
    add_row(s, FILE_SYSTEMS, row, FS_SCHEME, entry->name);
    s->file_system = entry;
    return found->file_system->has_subvolumes ? fs_admin_each_subvolume(&s->fs, entry, "", add_subvolume, s) : 0;
}

static void add_file_systems(struct overview *s)
{
    Fs__Result *list;
    uint32_t at = 0;

    while (at < s->register_count && s->registers[at].kind != JOURNAL_KIND_FS)
        at++;
    if (at == s->register_count)
        return;
    int rc = fs_admin_list_entries(&s->fs, &list);

    for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++)
        rc = add_file_system(s, list->file_systems[i]);
    if (rc != 0)
        du_report_fail(&s->report, "file systems are missing", s->fs.client.admin.error);
}

/* ---- disks and collections ---- */

static void add_disks(struct overview *s)
{
    for (const struct journal_register *reg = s->registers; reg < s->registers + s->register_count; reg++) {
        bool is_removed = reg->name[0] == '\0';
        struct du_row row = {.kind = is_removed ? "deleted-disk" : "disk",
                             .values = {is_removed ? 0 : reg->usage.live_bytes, DU_UNKNOWN, reg->usage.pinned_bytes, DU_UNKNOWN}};
        char id[17];

        snprintf(id, sizeof id, "%016" PRIx64, reg->id);
        if (reg->kind == JOURNAL_KIND_DISK)
            add_row(s, DISKS, row, is_removed ? "" : DISK_SCHEME, is_removed ? id : reg->name);
    }
}

static uint64_t number_of(const json_t *entry, const char *name)
{
    const json_t *value = json_object_get(entry, name);

    return json_is_integer(value) ? (uint64_t)json_integer_value(value) : DU_UNKNOWN;
}

static struct du_row row_of_sums(const char *kind, const json_t *sums)
{
    return (struct du_row){.kind = kind,
                           .values = {DU_UNKNOWN, DU_UNKNOWN, DU_UNKNOWN, survey_number(sums, "Bytes")},
                           .garbage_bytes = survey_number(sums, "GarbageBytes"),
                           .expires_s = survey_number(sums, "ExpiresAt")};
}

/* The live data and the trash in the collections of the gateways are those of the other rows.  If a server has not been scanned,
 * the master's figure is the better one for STORED, because it includes that server's volumes. */
static bool add_collection(void *arg, const json_t *entry)
{
    struct overview *s = arg;
    const char *name = json_object_get(entry, "Collection") != NULL ? survey_text(entry, "Collection") : "?";
    json_t *volumes = du_stored_sums(&s->stored, "volume", name), *trash = du_stored_sums(&s->stored, "trash", name);
    struct du_row row = row_of_sums("collection", volumes), kept = row_of_sums("trash", trash);

    if (number_of(entry, "Volumes") == 0 && kept.values[STORED] > 0) /* a policy outlasts the removal of its collection */
        return true;
    if (!s->stored.is_complete)
        row.values[STORED] = number_of(entry, "StoredBytes");
    if (strcmp(survey_text(entry, "Role"), "user") == 0) {
        uint64_t trash_bytes = survey_number(volumes, "TrashBytes") + survey_number(trash, "TrashBytes");

        row.values[LIVE] = number_of(entry, "Bytes");
        row.values[TRASH] = trash_bytes > 0 || s->stored.is_complete ? trash_bytes : DU_UNKNOWN;
        row.expires_s = max_u64(row.expires_s, kept.expires_s);
    } else {
        row.expires_s = 0;
    }
    json_object_set_new(volumes, "IsListed", json_true());
    json_object_set_new(trash, "IsListed", json_true());
    add_row(s, COLLECTIONS, row, "", name);
    return true;
}

/* Adds the bytes that no row of a listed collection has. */
static void add_other_files(struct overview *s)
{
    static const char *const kinds[] = {"trash",      "volume",    "preallocated", "indexes",
                                        "quarantine", "temporary", "reserve",      "other"};
    const char *name;
    const json_t *sums;

    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        bool is_trash = strcmp(kinds[i], "trash") == 0, is_volume = strcmp(kinds[i], "volume") == 0;
        struct du_row sum = row_of_sums(is_volume ? "unlisted-volumes" : kinds[i], NULL);

        json_object_foreach (json_object_get(s->stored.kinds, kinds[i]), name, sums) {
            struct du_row row = row_of_sums("deleted-collection", sums);
            bool is_listed = json_is_true(json_object_get(sums, "IsListed"));

            if (is_trash && !is_listed) {
                row.values[LIVE] = 0;
                row.values[TRASH] = survey_number(sums, "TrashBytes");
                add_row(s, COLLECTIONS, row, "", name);
            } else if (is_trash || !is_listed) {
                du_row_add(&sum, &row);
            }
        }
        if (sum.values[STORED] > 0)
            du_report_add(&s->report, sum, BYTES_LIT("*"));
        du_row_add(&s->all_files, &sum);
    }
}

static void add_collections(struct overview *s)
{
    struct list_walk walk = {.target = admin_target("/col/ls"), .array = "Collections", .take = add_collection, .arg = s};
    struct admin admin;

    if (admin_open(&admin, DU_TOOL, s->o) != 0) {
        s->report.status = 1;
        return;
    }
    du_stored_collect(&s->stored, &admin, &s->report);
    if (list_walk_run(&admin, &walk) == 0) { /* or else every collection would seem to be deleted */
        struct du_row *total = &s->totals[COLLECTIONS], listed = *total;

        s->all_files = row_of_sums("total", NULL);
        add_other_files(s);
        du_row_add(&s->all_files, total);
        s->all_files.values[LIVE] = s->all_files.values[TRASH] = DU_UNKNOWN;
        if (s->stored.is_complete)
            s->all_files.name = (char *)"data-directories";
        else /* only the masters' figures cover every server */
            *total = (struct du_row){.kind = listed.kind,
                                     .name = listed.name,
                                     .values = {listed.values[LIVE], DU_UNKNOWN, DU_UNKNOWN, listed.values[STORED]}};
    } else {
        s->report.status = 1;
    }
    if (walk.warning[0] != '\0')
        du_report_fail(&s->report, "collections may be missing", walk.warning);
    json_decref(s->stored.kinds);
    admin_close(&admin);
}

/* ---- the table ---- */

int du_cluster(const struct tool_options *o, const char *scheme)
{
    static const char *const schemes[PARTS] = {S3_SCHEME, FS_SCHEME, DISK_SCHEME, ""};
    static void (*const adders[PARTS])(struct overview * s) = {add_buckets, add_file_systems, add_disks, add_collections};
    struct overview s = {.o = o, .report.columns = columns};
    struct du_row totals[PARTS + 1];
    size_t count = 0;

    if (fs_admin_open(&s.fs, DU_TOOL, o) != 0)
        return 1;
    if (journal_admin_list(&s.fs.client.admin, &s.registers, &s.register_count) != 0)
        du_report_fail(&s.report, "cannot read the counters", s.fs.client.admin.error);
    for (enum part part = 0; part < PARTS && s.registers != NULL; part++) {
        if (scheme[0] != '\0' && strcmp(scheme, schemes[part]) != 0)
            continue;
        s.totals[part] =
            (struct du_row){.kind = "total", .name = (char *)part_names[part], .values = {0, DU_UNKNOWN, DU_UNKNOWN, DU_UNKNOWN}};
        adders[part](&s);
        totals[count++] = s.totals[part];
    }
    if (s.all_files.name != NULL)
        totals[count++] = s.all_files;
    free(s.registers);
    fs_admin_close(&s.fs);
    return du_report_end(&s.report, totals, count, o->json);
}
