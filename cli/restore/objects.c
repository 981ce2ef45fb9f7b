/* Restores and lists s3:// addresses: selects the keys, and decides which of their versions the cluster lacks.  A key gets its
 * current version first, so that an older one is never current, not even after a kill. */
#include <stdatomic.h>
#include <stdio.h>

#include "cli/restore/bucket_copy.h"
#include "cli/restore/file_bucket.h"
#include "cli/restore/kinds.h"
#include "cli/restore/listing.h"
#include "gateway/s3/store/rows.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/reporter.h"

#define SERVICE "s3"

/* Visits the selected keys that have a row of one type. */
struct key_cursor {
    enum row_type type;
    struct saved_scan scan;
    char key[S3_KEY_MAX + 1]; /* the next one; "" at the end */
};

struct selection {
    struct bucket_copy copy;
    struct key_cursor objects, versions;
    _Atomic uint64_t old_versions, omitted_versions;
};

/* The restore of one key. */
struct key_restore {
    struct selection *selection;
    struct worker *worker;
    char *key;               /* in the target */
    uint64_t newest_version; /* the number of the newest version there, or UINT64_MAX */
};

static bool is_folder(const char *key)
{
    return key[0] != '\0' && key[strlen(key) - 1] == '/';
}

/* As for `aws s3 cp`, an object keeps the last part of its key in a target that ends with a slash. */
static const char *append_name(const struct s3_address *from, struct s3_address *to)
{
    const char *name = basename(from->key);
    size_t used = strlen(to->key);

    if (used + strlen(name) > S3_KEY_MAX)
        return "a key has at most 1,024 bytes";
    snprintf(to->key + used, sizeof to->key - used, "%s", name);
    return NULL;
}

static const char *parse(const char *address, const struct tool_options *o, struct bucket_copy *out)
{
    const char *why = s3_address_parse(address, o->is_prefix, &out->from);

    if (why == NULL)
        why = s3_address_parse(o->restore_to[0] != '\0' ? o->restore_to : address, o->is_prefix, &out->to);
    if (why != NULL)
        return why;
    if (out->to.key[0] == '\0')
        memcpy(out->to.key, out->from.key, sizeof out->to.key);
    else if (!out->from.is_prefix && is_folder(out->to.key))
        return append_name(&out->from, &out->to);
    return NULL;
}

static const char *check(const char *address, const struct tool_options *o)
{
    struct bucket_copy b;

    return parse(address, o, &b);
}

/* ---- the source ---- */

static int cursor_advance(const struct bucket_copy *b, struct key_cursor *c)
{
    struct arena arena = {0};
    struct row_fields fields;
    struct saved_row row;
    struct row_key k;
    int rc = saved_map_next(b->rows, &c->scan, &arena, &row);

    c->key[0] = '\0';
    if (rc == 0)
        rc = row_parse(row.key, &fields);
    if (rc == 0 && (b->from.is_prefix || bytes_eq(fields.key, bytes_str(b->from.key)))) {
        snprintf(c->key, sizeof c->key, "%.*s", (int)fields.key.n, fields.key.p);
        if (c->type == ROW_VERSION) /* the oldest version comes last */
            lsm_bound_set_after(&c->scan.from, row_of_version(&k, fields.bucket, fields.key, 0));
    }
    arena_release(&arena);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int cursor_begin(const struct bucket_copy *b, enum row_type type, struct key_cursor *c)
{
    struct row_key k;

    c->type = type;
    saved_scan_begin(&c->scan, row_of_key(&k, type, b->source->entry->id, bytes_str(b->from.key)));
    return cursor_advance(b, c);
}

static int open_bucket(struct worker *w, struct bucket_copy *b)
{
    const struct restore_run *run = w->run;
    S3__BucketEntry *entry;
    struct row_key k;
    int rc = saved_map_open(run->reader, run->journals, SERVICE, 0, &b->catalog);

    if (rc == 0)
        rc = saved_map_get_message(b->catalog, row_of_text(&k, ROW_ENTRY, bytes_str(b->from.bucket)), &w->arena,
                                   &s3__bucket_entry__descriptor, &entry);
    if (rc == 0)
        rc = saved_map_open(run->reader, run->journals, SERVICE, entry->partition, &b->rows);
    if (rc == 0)
        rc = saved_map_get_message(b->rows, row_of_number(&k, ROW_BUCKET, entry->id), &w->arena, &s3__bucket__descriptor,
                                   &b->source);
    if (rc == DFS_ENOTFOUND)
        return worker_reject(w, "the backup has no such bucket; -list shows what it has");
    if (rc == 0)
        b->source->entry = entry;
    return rc;
}

static bool restores_bucket_itself(const struct worker *w, const struct bucket_copy *b)
{
    return !w->run->options->lists_backup && b->from.key[0] == '\0' && b->to.key[0] == '\0' && !bucket_copy_renames(b);
}

/* Call close_source() in any case.  A listing takes every key as a prefix, as `dfs ls` does. */
static int open_source(struct worker *w, struct selection *s)
{
    struct bucket_copy *b = &s->copy;

    (void)parse(w->run->address, w->run->options, b);
    if (w->run->options->lists_backup)
        b->from.is_prefix = true;
    int rc = open_bucket(w, b);
    const S3__Binding *binding = rc == 0 ? file_bucket_binding(b->source) : NULL;

    if (binding != NULL && restores_bucket_itself(w, b))
        return 0;
    if (binding != NULL)
        return worker_reject(w, "this bucket served the files of a file system: use fs://%s/KEY instead", binding->name);
    if (rc == 0)
        rc = cursor_begin(b, ROW_OBJECT, &s->objects);
    if (rc == 0)
        rc = cursor_begin(b, ROW_VERSION, &s->versions);
    if (rc != 0 || b->from.key[0] == '\0' || s->objects.key[0] != '\0' || s->versions.key[0] != '\0')
        return rc;
    if (b->from.is_prefix)
        return worker_reject(w, "the backup has no key with this prefix");
    return worker_reject(w, "the backup has no such object; -prefix restores all keys that begin like this");
}

static void close_source(struct selection *s)
{
    saved_map_close(s->copy.rows);
    saved_map_close(s->copy.catalog);
}

static int take_key(void *arg, struct worker *w, void **item)
{
    struct selection *s = arg;
    const char *lowest = s->objects.key;

    if (lowest[0] == '\0' || (s->versions.key[0] != '\0' && strcmp(s->versions.key, lowest) < 0))
        lowest = s->versions.key;
    if (lowest[0] == '\0')
        return DFS_ENOTFOUND;
    char *key = arena_text(&w->arena, bytes_str(lowest));
    if (key == NULL)
        return DFS_ENOMEM;
    if (strcmp(s->objects.key, key) == 0)
        worker_report(w, cursor_advance(&s->copy, &s->objects));
    if (strcmp(s->versions.key, key) == 0)
        worker_report(w, cursor_advance(&s->copy, &s->versions));
    *item = key;
    return 0;
}

/* ---- one key ---- */

static bool are_same_pairs(S3__Pair *const *a, S3__Pair *const *b, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(a[i]->name, b[i]->name) != 0 || strcmp(a[i]->value, b[i]->value) != 0)
            return false;
    return true;
}

static struct bytes wrapped_key_of(const S3__Object *o)
{
    return o->cipher != NULL ? bytes_of(o->cipher->wrapped_key.data, o->cipher->wrapped_key.len) : BYTES_NONE;
}

/* An object that somebody has encrypted with another key keeps its ETag. */
static bool is_same_object(const S3__Object *a, const S3__Object *b)
{
    if (a->size != b->size || a->parts != b->parts || a->n_headers != b->n_headers || a->n_tags != b->n_tags)
        return false;
    return bytes_eq(bytes_of(a->md5.data, a->md5.len), bytes_of(b->md5.data, b->md5.len)) &&
           bytes_eq(wrapped_key_of(a), wrapped_key_of(b)) && are_same_pairs(a->headers, b->headers, a->n_headers) &&
           are_same_pairs(a->tags, b->tags, a->n_tags);
}

/* Finds a version or delete marker in the target, or the newest if `id` is NULL.  *out is NULL if there is none. */
static int find_in_target(const struct key_restore *r, S3__VersionId *id, struct arena *a, S3__Object **out)
{
    const struct bucket_copy *b = &r->selection->copy;
    S3__GetObject get = S3__GET_OBJECT__INIT;
    S3__Result *result;

    *out = NULL;
    if (b->lacks_target)
        return 0;
    get.key = r->key;
    get.version = id;
    int rc = holder_call(&r->worker->cluster.client, a, b->target->entry, S3_CALL(GET_OBJECT, get_object, &get), &result);
    if (rc != 0 && rc != S3_NO_SUCH_KEY && rc != S3_NO_SUCH_VERSION && rc != S3_METHOD_NOT_ALLOWED)
        return worker_call_failed(r->worker);
    *out = result->object;
    return 0;
}

/* With -overwrite, an object that has lost its content is restored although its metadata is the same. */
static int restore_current(struct key_restore *r, const S3__Object *saved, const S3__Object *present)
{
    const struct bucket_copy *b = &r->selection->copy;
    struct worker *w = r->worker;
    bool overwrites = w->run->options->overwrite;
    bool exists = present != NULL && !present->is_marker;
    int rc = S3_PRECONDITION_FAILED;

    if (exists && is_same_object(saved, present) && (!overwrites || bucket_copy_is_readable(w, b, present))) {
        worker_count_present(w);
        return 0;
    }
    if (!exists || overwrites)
        rc = bucket_copy_version(w, b, r->key, saved, true);
    if (rc == S3_PRECONDITION_FAILED) {
        worker_count_kept(w, NULL);
        return 0;
    }
    if (rc != 0)
        return rc;
    r->newest_version = UINT64_MAX;
    worker_count_restored(w, saved->size);
    return 0;
}

static int restore_old_version(const struct key_restore *r, struct arena *a, const S3__Object *saved, bool was_current)
{
    struct selection *s = r->selection;
    S3__VersionId id = S3__VERSION_ID__INIT;
    S3__Object *present;

    if (s->copy.target->versioning == S3__VERSIONING__OFF) {
        s->omitted_versions++;
        return 0;
    }
    id.is_null = saved->is_null;
    id.number = saved->is_null ? 0 : saved->version;
    int rc = find_in_target(r, &id, a, &present);
    bool is_id_reused = present != NULL && saved->is_null && !is_same_object(saved, present);
    if (is_id_reused && !saved->is_marker && !was_current)
        s->omitted_versions++;
    if (rc != 0 || present != NULL)
        return rc;
    rc = S3_PRECONDITION_FAILED;
    if (saved->version < r->newest_version)
        rc = bucket_copy_version(r->worker, &s->copy, r->key, saved, false);
    if (rc == 0)
        s->old_versions++;
    else if (rc == S3_PRECONDITION_FAILED)
        s->omitted_versions++;
    else if (rc == DFS_ECORRUPT) /* the older versions may be intact */
        worker_report(r->worker, rc);
    else
        return rc;
    return 0;
}

static int visit_old_version(void *arg, struct arena *a, struct saved_row row)
{
    S3__Object *saved;
    int rc = saved_value_decode(row.value, a, &s3__object__descriptor, &saved);

    if (rc != 0)
        return rc;
    return restore_old_version(arg, a, saved, false);
}

static int restore_key(void *arg, struct worker *w, void *item)
{
    struct key_restore r = {.selection = arg, .worker = w, .newest_version = UINT64_MAX};
    const struct bucket_copy *b = &r.selection->copy;
    struct bytes key = bytes_str(item);
    S3__Object *saved = NULL, *present;
    struct row_key k;

    r.key = arena_printf(&w->arena, "%s%s", b->to.key, key.p + strlen(b->from.key));
    if (r.key == NULL)
        return DFS_ENOMEM;
    worker_set_name(w, S3_SCHEME "%s/%s", b->to.bucket, r.key);
    if (strlen(r.key) > S3_KEY_MAX)
        return worker_reject(w, "a key has at most 1,024 bytes");
    int rc = saved_map_get_message(b->rows, row_of_key(&k, ROW_OBJECT, b->source->entry->id, key), &w->arena,
                                   &s3__object__descriptor, &saved);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    rc = find_in_target(&r, NULL, &w->arena, &present);
    if (present != NULL)
        r.newest_version = present->version;
    if (rc == 0 && saved != NULL)
        rc = restore_current(&r, saved, present);
    if (rc != 0 || b->source->versioning == S3__VERSIONING__OFF)
        return rc;
    /* Only a key without versions has got it under its own id. */
    if (saved != NULL && present != NULL && b->target->versioning != S3__VERSIONING__OFF)
        rc = restore_old_version(&r, &w->arena, saved, true);
    if (rc != 0)
        return rc;
    return saved_map_each(b->rows, row_of_key_prefix(&k, ROW_VERSION, b->source->entry->id, key), visit_old_version, &r);
}

/* ---- the address ---- */

static struct phrase phrase_versions(uint64_t count)
{
    return phrase_count(count, "older version or delete marker", "older versions and delete markers");
}

static void print_notes(const struct restore_run *run, const struct selection *s)
{
    const S3__Bucket *target = s->copy.target;

    if (s->old_versions != 0)
        printf("%s %s\n", run->options->dry_run ? "would restore" : "restored", phrase_versions(s->old_versions).text);
    if (s->omitted_versions != 0)
        printf("left out %s, because %s; -to with a new bucket restores all\n", phrase_versions(s->omitted_versions).text,
               target->versioning == S3__VERSIONING__OFF ? "the bucket has no versioning" : "other versions would be replaced");
    if (target->n_lifecycle != 0 && run->restored + s->old_versions != 0)
        printf("objects keep their dates, so the lifecycle rules of '%s' may soon delete them again\n", s->copy.to.bucket);
}

static int restore(struct worker *w)
{
    struct selection s = {0};
    int rc = open_source(w, &s);
    bool is_deleted = !s.copy.from.is_prefix && s.objects.key[0] == '\0';

    if (rc == 0 && file_bucket_binding(s.copy.source) != NULL) {
        rc = file_bucket_restore(w, &s.copy);
        close_source(&s);
        return rc;
    }
    if (rc == 0)
        rc = bucket_copy_open_target(w, &s.copy);
    if (rc == 0) {
        restore_run_job(w->run, &(struct restore_job){.service = SERVICE, .arg = &s, .take = take_key, .restore = restore_key});
        print_notes(w->run, &s);
    }
    if (rc == 0 && is_deleted)
        rc = worker_reject(w, "it is deleted in the backup too, which has only its older versions");
    close_source(&s);
    return rc;
}

struct listed_bucket {
    struct worker *worker;
    const char *name;
};

static int print_object(void *arg, struct arena *a, struct saved_row row)
{
    const struct listed_bucket *bucket = arg;
    struct row_fields fields;
    S3__Object *object;
    int rc = row_parse(row.key, &fields);

    if (rc == 0)
        rc = saved_value_decode(row.value, a, &s3__object__descriptor, &object);
    if (rc != 0)
        return rc;
    struct listed_entry e = {.kind = LISTED_OBJECT, .time_s = (int64_t)object->time_s, .bytes = object->size};

    if (row.key.p[0] == ROW_VERSION)
        e.kind = object->is_marker ? LISTED_DELETE_MARKER : LISTED_VERSION;
    listing_print(bucket->worker, &e, S3_SCHEME "%s/%.*s", bucket->name, (int)fields.key.n, fields.key.p);
    return 0;
}

static int list(struct worker *w)
{
    static const enum row_type types[] = {ROW_OBJECT, ROW_VERSION};
    struct selection s = {0};
    struct bucket_copy *b = &s.copy;
    struct row_key k;
    int rc = open_source(w, &s);

    for (size_t i = 0; i < ARRAY_LEN(types) && rc == 0; i++)
        rc = saved_map_each(b->rows, row_of_key(&k, types[i], b->source->entry->id, bytes_str(b->from.key)), print_object,
                            &(struct listed_bucket){w, b->from.bucket});
    close_source(&s);
    return rc;
}

/* A damaged partition is reported, and does not hide the buckets of the others. */
static int print_bucket(void *arg, struct arena *a, struct saved_row row)
{
    struct worker *w = arg;
    struct saved_map *rows = NULL;
    S3__BucketEntry *entry;
    S3__Usage *usage = NULL;
    struct row_key k;
    int rc = saved_value_decode(row.value, a, &s3__bucket_entry__descriptor, &entry);

    if (rc != 0)
        return rc;
    worker_set_name(w, S3_SCHEME "%s", entry->name);
    rc = saved_map_open(w->run->reader, w->run->journals, SERVICE, entry->partition, &rows);
    if (rc == 0)
        rc = saved_map_get_message(rows, row_of_number(&k, ROW_USAGE, entry->id), a, &s3__usage__descriptor, &usage);
    saved_map_close(rows);
    struct listed_entry e = {.kind = LISTED_BUCKET, .time_s = (int64_t)entry->created_s};

    e.bytes = usage != NULL ? usage->bytes : 0;
    if (rc == 0 || rc == DFS_ENOTFOUND)
        listing_print(w, &e, "%s", w->name);
    else
        worker_report(w, rc);
    return 0;
}

static int list_all(struct worker *w)
{
    return restore_each_entry(w, SERVICE, ROW_ENTRY, print_bucket, w);
}

const struct restore_kind restore_objects = {
    .scheme = S3_SCHEME,
    .service = SERVICE,
    .one = "object",
    .many = "objects",
    .check = check,
    .restore = restore,
    .list = list,
    .list_all = list_all,
};
