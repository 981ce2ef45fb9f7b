/* Reads a pinned checkpoint of each partition, and judges its buckets.  cli/journal/content_check.h does the same for the
 * needles. */
#include "cli/s3/check.h"

#include <inttypes.h>
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/content_check.h"
#include "cli/s3/audit.h"
#include "cli/s3/bucket_repair.h"
#include "cli/s3/holder_call.h"
#include "gateway/s3/store/store.h"
#include "gateway/s3/store/txn.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/text/reporter.h"

static const struct check_service service = {
    .name = "s3",
    .tool = "s3 check",
    .container = {"bucket", "buckets", "Bucket", "Buckets"},
    .item = {"object", "objects", "Key", "Objects"},
    .json_list = "BucketList",
    .repairable = 1u << FAULT_ORPHAN | 1u << FAULT_COUNTERS | 1u << FAULT_REFERENCES | 1u << FAULT_LIST,
    .repairs = "delete the orphans and correct the counters and the list of buckets",
    .owners = "object or upload",
    .other_one = "needle without an object was written through the blob API, or by a gateway of an earlier release",
    .other_many = "needles without an object were written through the blob API, or by a gateway of an earlier release",
};

struct check {
    const struct tool_options *o;
    bool is_restore;
    struct partition_client client;
    struct check_report report;
    struct content_check content;
    struct audit_entry *entries; /* the list of buckets, in the order of their ids */
    size_t entry_count;
    bool has_all_rows; /* otherwise no needle can be called an orphan */
    bool files_are_unreachable;

    /* The partition that is being checked. */
    uint32_t partition;
    struct pinned_map map;
    struct audit audit;
};

static const char *last_error(const struct check *c)
{
    return c->client.admin.error;
}

static int out_of_memory(struct check *c)
{
    return journal_admin_fail(&c->client.admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
}

static const char *bucket_name(const struct check *c, uint64_t id)
{
    const struct audit_bucket *bucket = audit_find_bucket(&c->audit, id);

    return bucket != NULL ? bucket->name : "";
}

static void note_doubtful(struct check *c, const char *bucket)
{
    snprintf(c->content.doubtful, sizeof c->content.doubtful, "%s", bucket);
}

/* Returns whether a repair was asked for, is safe, and has succeeded. */
static bool repair(struct check *c, const S3__BucketEntry *bucket, S3__Call *call)
{
    struct arena arena = {0};

    if (!c->o->apply || c->audit.corrupt_rows != 0)
        return false;
    int rc = holder_call(&c->client, &arena, bucket, call, NULL);
    arena_release(&arena);
    if (rc != 0)
        check_report_add(&c->report, FAULT_UNVERIFIED, NO_SUBJECT, "a repair has failed: %s", last_error(c));
    return rc == 0;
}

static S3__BucketEntry entry_here(const struct check *c, uint64_t id)
{
    S3__BucketEntry entry = S3__BUCKET_ENTRY__INIT;

    entry.id = id;
    entry.partition = c->partition;
    return entry;
}

/* ---- names without bytes ---- */

static int compare_chunks(const void *a, const void *b)
{
    const struct audit_chunk *x = a, *y = b;

    return (x->body > y->body) - (x->body < y->body);
}

static int compare_bodies(const void *a, const void *b)
{
    const struct audit_body *x = a, *y = b;

    return (x->body > y->body) - (x->body < y->body);
}

/* Leaves only the chunks that are lost in audit.unlisted, in the order of their bodies.  A rebuild has required all
 * volumes to be up, so after a restore a volume that does not respond is one that the backup lacks. */
static int find_lost_chunks(struct check *c)
{
    struct audit *a = &c->audit;
    struct fid_list wanted = {0}, absent = {0}, unreadable = {0};
    size_t kept = 0;
    int rc = 0;

    for (size_t i = 0; i < a->unlisted.count && rc == 0; i++)
        rc = fid_list_add(&wanted, a->unlisted.v[i].fid, 1);
    rc = rc == 0 ? content_check_probe(&c->content, &wanted, &absent, &unreadable, NULL) : out_of_memory(c);
    for (size_t i = 0; i < a->unlisted.count; i++)
        if (fid_list_has(&absent, &a->unlisted.v[i].fid) || (c->is_restore && fid_list_has(&unreadable, &a->unlisted.v[i].fid)))
            a->unlisted.v[kept++] = a->unlisted.v[i];
    a->unlisted.count = kept;
    if (kept > 0)
        qsort(a->unlisted.v, kept, sizeof *a->unlisted.v, compare_chunks);
    free(wanted.v);
    free(absent.v);
    free(unreadable.v);
    return rc;
}

static void report_name(struct check *c, struct arena *arena, struct bytes row, const S3__Object *object)
{
    const struct audit *a = &c->audit;
    const struct audit_chunk chunk = {.body = object->body}, *lost = NULL;
    const struct audit_body body = {.body = object->body}, *faulty = NULL;
    struct row_fields fields;

    if (a->unlisted.count > 0)
        lost = bsearch(&chunk, a->unlisted.v, a->unlisted.count, sizeof chunk, compare_chunks);
    if (a->faulty.count > 0)
        faulty = bsearch(&body, a->faulty.v, a->faulty.count, sizeof body, compare_bodies);
    if ((lost == NULL && (faulty == NULL || !faulty->is_incomplete)) || row_parse(row, &fields) != 0)
        return;
    struct check_subject subject = {
        .container = bucket_name(c, fields.bucket), .item = arena_text(arena, fields.key), .fid = lost != NULL ? &lost->fid : NULL};
    const char *what = row.p[0] == ROW_OBJECT    ? "the object"
                       : row.p[0] == ROW_VERSION ? "a noncurrent version of"
                       : row.p[0] == ROW_UPLOAD  ? "an open upload of"
                                                 : "a deleted version of";
    check_report_add(&c->report, FAULT_MISSING, subject, "%s s3://%s/%.*s has lost %s%s", what, subject.container,
                     BYTES_SHOWN(fields.key, S3_KEY_MAX), lost != NULL ? "the needle " : "the rows of its parts",
                     lost != NULL ? needle_name_of(&lost->fid).text : "");
}

static int take_name(void *check, struct bytes row, struct bytes value)
{
    struct arena arena = {0};
    const S3__Object *object = audit_decode_object(&arena, row, value);

    if (object != NULL)
        report_name(check, &arena, row, object);
    int rc = arena.failed ? DFS_ENOMEM : 0;
    arena_release(&arena);
    return rc;
}

/* The names are not kept in memory, so a loss takes a second scan. */
static int report_missing(struct check *c)
{
    bool has_loss = c->audit.unlisted.count != 0;

    for (size_t i = 0; i < c->audit.faulty.count; i++)
        has_loss |= c->audit.faulty.v[i].is_incomplete;
    return has_loss ? pinned_map_scan(&c->map, take_name, c) : 0;
}

/* ---- counters and references ---- */

struct usage_text {
    char text[320];
};

static struct usage_text describe(const S3__Usage *u)
{
    struct usage_text out;

    snprintf(out.text, sizeof out.text,
             "objects %" PRIu64 " (%" PRIu64 " B), old versions %" PRIu64 " (%" PRIu64 " B), uploads %" PRIu64 " (%" PRIu64
             " B), trash %" PRIu64 " (%" PRIu64 " B)",
             u->objects, u->bytes, u->old_objects, u->old_bytes, u->uploads, u->upload_bytes, u->trash_objects, u->trash_bytes);
    return out;
}

static void check_counters(struct check *c, struct audit_bucket *bucket)
{
    struct usage_text stored = describe(&bucket->stored), counted = describe(&bucket->counted);
    struct check_subject subject = {.container = bucket->name};
    S3__BucketEntry entry = entry_here(c, bucket->id);
    S3__Repair fix = S3__REPAIR__INIT;

    if (bucket->queued_trash != bucket->counted.trash_objects)
        check_report_add(&c->report, FAULT_ROWS, subject,
                         "bucket '%s' has %" PRIu64 " versions in its trash, but the sweep knows of %" PRIu64, bucket->name,
                         bucket->counted.trash_objects, bucket->queued_trash);
    if (!bucket->exists && bucket->counted.objects + bucket->counted.old_objects != 0)
        check_report_add(&c->report, FAULT_ROWS, subject, "partition %" PRIu32 " has objects of the bucket with id %" PRIu64
                         ", but not that bucket", c->partition, bucket->id);
    if (strcmp(stored.text, counted.text) == 0)
        return;
    fix.stored = &bucket->stored;
    fix.counted = &bucket->counted;
    subject.is_repaired = repair(c, &entry, S3_CALL(REPAIR, repair, &fix));
    check_report_add(&c->report, FAULT_COUNTERS, subject, "bucket '%s' has %s, but its counters say %s", bucket->name, counted.text,
                     stored.text);
}

static void check_references(struct check *c, const struct audit_body *body)
{
    struct check_subject subject = {.container = bucket_name(c, body->bucket)};
    S3__BucketEntry entry = entry_here(c, body->bucket);
    S3__WrongReferences wrong = S3__WRONG_REFERENCES__INIT;
    S3__Repair fix = S3__REPAIR__INIT;

    if (body->stored == body->counted)
        return;
    wrong.body = body->body;
    wrong.stored = body->stored;
    wrong.counted = body->counted;
    fix.references = &wrong;
    subject.is_repaired = repair(c, &entry, S3_CALL(REPAIR, repair, &fix));
    check_report_add(&c->report, FAULT_REFERENCES, subject,
                     "in bucket '%s', %" PRIu64 " versions share the body %016" PRIx64 ", but its reference count is %" PRIu64,
                     subject.container, body->counted, body->body, body->stored);
}

/* ---- the list of buckets ---- */

static int compare_entries(const void *a, const void *b)
{
    const struct audit_entry *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static void keep_entries(struct check *c)
{
    c->entries = c->audit.entries.v;
    c->entry_count = c->audit.entries.count;
    c->audit.entries.v = NULL;
    if (c->entry_count > 0)
        qsort(c->entries, c->entry_count, sizeof *c->entries, compare_entries);
}

static void report_unlisted(struct check *c, struct arena *arena, const struct audit_bucket *bucket, S3__BucketEntry *own)
{
    struct check_subject subject = {.container = bucket->name, .is_repaired = c->o->apply || c->is_restore};
    S3__BucketEntry *listed = NULL;

    if (subject.is_repaired && bucket_relist(&c->client, arena, own, &listed) != 0) {
        check_report_add(&c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot list the bucket '%s': %s", bucket->name, last_error(c));
        subject.is_repaired = false;
    }
    if (subject.is_repaired && strcmp(listed->name, bucket->name) != 0)
        check_report_add(&c->report, FAULT_LIST, subject,
                         "two buckets were named '%s'. The unlisted one is now named '%s', is private, and has no policy",
                         bucket->name, listed->name);
    else
        check_report_add(&c->report, FAULT_LIST, subject,
                         "partition %" PRIu32 " has the bucket '%s', but the list of buckets does not", c->partition, bucket->name);
}

static bool is_entry_of(const S3__BucketEntry *entry, const struct audit_bucket *bucket, uint32_t partition)
{
    return entry != NULL && entry->id == bucket->id && entry->partition == partition && entry->generation == bucket->generation;
}

/* A bucket is listed before it is created, and until after it is deleted.  The list was read at another moment than this partition,
 * so a bucket counts as unlisted only if the same generation of it still exists after the present list has lacked it. */
static int check_is_listed(struct check *c, const struct audit_bucket *bucket)
{
    const struct audit_entry key = {.id = bucket->id};
    const struct audit_entry *listed =
        c->entry_count > 0 ? bsearch(&key, c->entries, c->entry_count, sizeof key, compare_entries) : NULL;
    S3__BucketEntry here = entry_here(c, bucket->id), *entry = NULL;
    S3__Result *result = NULL;
    struct arena arena = {0};

    if (listed != NULL && listed->partition == c->partition && listed->generation == bucket->generation &&
        strcmp(listed->name, bucket->name) == 0)
        return 0;
    int rc = s3_admin_get_entry(holder_caller(&c->client, &arena), bucket->name, &entry);
    if (rc == S3_NO_SUCH_BUCKET || (rc == 0 && !is_entry_of(entry, bucket, c->partition)))
        rc = holder_call(&c->client, &arena, &here, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), &result);
    if (rc == 0 && result != NULL && result->bucket != NULL && is_entry_of(result->bucket->entry, bucket, c->partition))
        report_unlisted(c, &arena, bucket, result->bucket->entry);
    arena_release(&arena);
    return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
}

static void complete_entry(struct check *c, const struct audit_entry *entry)
{
    enum bucket_completion done;
    struct arena arena = {0};
    bool may_lack_names = c->map.is_unused && !c->o->force;

    if (c->map.is_unused && !c->is_restore && !content_check_knows_all_journals(&c->content))
        return;
    c->client.takes_vacant |= c->map.is_unused; /* no gateway creates a partition that is marked as used */
    if (bucket_complete(&c->client, &arena, entry->name, entry->id, may_lack_names, &done) != 0)
        check_report_add(&c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot restore bucket '%s': %s", entry->name, last_error(c));
    else if (done == BUCKET_CREATED && !c->o->json)
        printf("The bucket '%s' is empty, because only its name was found. Check its settings.\n", entry->name);
    else if (done == BUCKET_REMOVED && !c->o->json)
        printf("The bucket '%s' is not restored, because it had been deleted.\n", entry->name);
    c->client.takes_vacant = c->is_restore;
    if (done == BUCKET_CREATED && may_lack_names)
        note_doubtful(c, entry->name);
    arena_release(&arena);
}

/* An entry without a bucket is no fault: a creation, deletion or undo is under way or was interrupted, and the next one completes
 * it.  After a restore no client will repeat that request, so -repair -force does. */
static void mention_entries_without_bucket(struct check *c)
{
    for (size_t i = 0; i < c->entry_count; i++) {
        const struct audit_bucket *bucket = audit_find_bucket(&c->audit, c->entries[i].id);

        if (c->entries[i].partition != c->partition || (bucket != NULL && bucket->exists))
            continue;
        if (c->is_restore || (c->o->apply && c->o->force)) {
            complete_entry(c, &c->entries[i]);
            continue;
        }
        if (bucket == NULL || !bucket->is_deleted)
            note_doubtful(c, c->entries[i].name);
        if (!c->o->json)
            printf("The bucket '%s' is listed, but its creation or deletion is not complete. Repeat that request.\n",
                   c->entries[i].name);
    }
}

static void note_lacking_names(struct check *c, const struct audit_bucket *bucket)
{
    S3__BucketEntry entry = entry_here(c, bucket->id);
    S3__Repair fix = S3__REPAIR__INIT;

    fix.accepts_loss = true;
    if (c->o->force)
        (void)repair(c, &entry, S3_CALL(REPAIR, repair, &fix));
    else
        note_doubtful(c, bucket->name);
}

/* ---- file buckets ---- */

/* `dfs fs check` verifies the files themselves.  An outage delays the check only once, and no gateway runs during a restore. */
static void check_binding(struct check *c, const struct audit_bucket *bucket)
{
    const struct check_subject subject = {.container = bucket->name};
    S3__BucketEntry entry = entry_here(c, bucket->id);
    struct arena arena = {0};
    S3__Usage *usage;

    if (c->is_restore || c->files_are_unreachable)
        return;
    int rc = holder_get_file_usage(&c->client, &arena, &entry, &usage);

    arena_release(&arena);
    if (rc == S3_INVALID_BUCKET_STATE) {
        check_report_add(&c->report, FAULT_MISSING, subject, "bucket '%s' cannot serve its files: %s", bucket->name, last_error(c));
    } else if (rc != 0 && rc != S3_NO_SUCH_BUCKET) {
        check_report_add(&c->report, FAULT_UNVERIFIED, subject, "cannot check the bindings from bucket '%s' on: %s", bucket->name,
                         last_error(c));
        c->files_are_unreachable = true;
    }
}

/* ---- partitions ---- */

static int take_row(void *audit, struct bytes row, struct bytes value)
{
    return audit_row(audit, row, value);
}

static int read_partition(struct check *c)
{
    int rc = pinned_map_scan(&c->map, take_row, &c->audit);

    if (rc == 0)
        rc = content_check_own_error(&c->content, audit_finish(&c->audit));
    if (rc == 0)
        rc = find_lost_chunks(c);
    return rc != 0 ? rc : content_check_mark_dead(&c->content, &c->map);
}

static int judge_partition(struct check *c)
{
    struct audit *a = &c->audit;
    int rc = report_missing(c);

    if (a->corrupt_rows != 0) {
        check_report_add(&c->report, FAULT_ROWS, NO_SUBJECT, "partition %" PRIu32 " has %s corrupt or from a newer release",
                         c->partition, phrase_count(a->corrupt_rows, "row that is", "rows that are").text);
        c->has_all_rows = false;
    }
    if (c->partition == 0)
        keep_entries(c);
    for (size_t i = 0; i < a->faulty.count; i++)
        check_references(c, &a->faulty.v[i]);
    for (size_t i = 0; i < a->buckets.count && rc == 0; i++) {
        check_counters(c, &a->buckets.v[i]);
        if (a->buckets.v[i].may_lack_names)
            note_lacking_names(c, &a->buckets.v[i]);
        if (a->buckets.v[i].has_binding)
            check_binding(c, &a->buckets.v[i]);
        if (a->buckets.v[i].misplaced_bytes != 0)
            check_report_add_misplaced(&c->report, a->buckets.v[i].name, a->buckets.v[i].misplaced_bytes,
                                       a->buckets.v[i].misplaced_in);
        c->report.containers += a->buckets.v[i].exists;
        c->report.items += a->buckets.v[i].counted.objects;
        rc = a->buckets.v[i].exists ? check_is_listed(c, &a->buckets.v[i]) : 0;
    }
    mention_entries_without_bucket(c);
    return rc;
}

static void check_partition(struct check *c)
{
    int rc = pinned_map_open(&c->map, &c->client.admin, "s3", c->partition);

    c->audit = (struct audit){.inventory = &c->content.inventory};
    if (rc == 0 && !c->map.is_unused)
        rc = read_partition(c);
    if (rc == 0)
        rc = judge_partition(c);
    if (rc != 0) {
        check_report_add(&c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot check partition %" PRIu32 ": %s", c->partition,
                         last_error(c));
        c->has_all_rows = false;
    }
    content_check_unpin(&c->content, &c->map, c->partition);
    audit_release(&c->audit);
}

/* A call fails early if no gateway is running. */
static int reach_gateway(struct check *c)
{
    S3__ListBuckets one = S3__LIST_BUCKETS__INIT;
    struct arena arena = {0};

    one.limit = 1;
    int rc = holder_call(&c->client, &arena, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &one), NULL);
    arena_release(&arena);
    return rc;
}

static int check_all(struct check *c)
{
    uint32_t count = 0;
    int rc = c->is_restore ? 0 : reach_gateway(c);

    if (rc != 0 || (rc = partition_client_read_label(&c->client, &count, &c->content.collections)) != 0)
        return rc;
    if ((rc = content_check_list(&c->content)) != 0)
        return rc;
    c->has_all_rows = true;
    for (c->partition = 0; c->partition < count; c->partition++)
        check_partition(c);
    return c->has_all_rows ? content_check_orphans(&c->content) : 0;
}

static int serve_vacant(uint32_t index, struct map_txn *t, struct bytes request)
{
    return s3_store_service.serve(&(struct s3_holder){.index = index}, t, request);
}

static int run_check(const struct tool_options *o, bool is_restore)
{
    struct check c = {
        .o = o, .is_restore = is_restore, .report = {.options = o, .service = &service, .ignores_orphans = is_restore}};

    if (partition_client_open(&c.client, "s3", service.tool, o->server, o->timeout_ms) != 0)
        return tool_complain(service.tool, "%s", last_error(&c));
    c.content = (struct content_check){.admin = &c.client.admin,
                                       .report = &c.report,
                                       .kind = JOURNAL_KIND_MAP,
                                       .date_s = S3_CHUNK_DATE_S,
                                       .is_restore = is_restore};
    c.client.takes_vacant = is_restore;
    c.client.serve_vacant = serve_vacant;
    if (check_all(&c) != 0)
        check_report_add(&c.report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot complete the check: %s", last_error(&c));
    partition_client_close(&c.client);
    content_check_release(&c.content);
    free(c.entries);
    return check_report_end(&c.report);
}

int tool_s3_check(const struct tool_options *o)
{
    struct tool_options own = *o;

    own.apply &= !o->dry_run;
    return run_check(&own, false);
}

int s3_check_after_restore(const struct tool_options *o)
{
    return run_check(&(struct tool_options){.server = o->server, .timeout_ms = o->timeout_ms}, true);
}
