/* The rows of a bucket have its id in their keys, except for its entries in the garbage queue.  The rights of keys are in the list
 * of buckets, and are left to access_limits.h. */
#include "cli/restore/offline/rollback.h"
#include "cli/restore/saved_check.h"
#include "cli/s3/audit.h"
#include "gateway/s3/store/rows.h"

static const char content_rows[] = {ROW_USAGE,  ROW_OBJECT,    ROW_VERSION,    ROW_NULL_VERSION, ROW_UPLOAD, ROW_PART,
                                    ROW_CHUNKS, ROW_PART_LIST, ROW_REFERENCES, ROW_TRASH,        '\0'};

struct bucket_choice {
    const struct id_set *buckets;
    bool has_events;
};

static int is_of_bucket(void *choice, struct arena *a, struct saved_row row)
{
    const struct bucket_choice *c = choice;
    char type = row.key.p[0];
    const S3__Garbage *garbage;

    if (row.key.n < ROW_HEAD_BYTES || type == '\0')
        return 0;
    if (strchr(content_rows, type) != NULL || (c->has_events && (type == ROW_QUEUE || type == ROW_EVENT)))
        return id_set_has(c->buckets, be64_get(row.key.p + 1));
    if (type != ROW_GARBAGE)
        return 0;
    int rc = saved_value_decode(row.value, a, &s3__garbage__descriptor, &garbage);

    if (rc != 0)
        return rc;
    return garbage->kind != S3__GARBAGE__KIND__ENTRY && id_set_has(c->buckets, garbage->bucket);
}

/* The earlier objects get the earlier settings, because a later policy may publish what was deleted before it.  The entry must
 * agree with the list of buckets. */
static int roll_back_settings(struct map_edit *e, struct saved_map *source, uint64_t id)
{
    struct arena arena = {0};
    struct row_key k;
    struct bytes key = row_of_number(&k, ROW_BUCKET, id);
    S3__Bucket *newest, *earlier;
    int rc = saved_map_get_message(e->map, key, &arena, &s3__bucket__descriptor, &newest);

    if (rc == 0)
        rc = saved_map_get_message(source, key, &arena, &s3__bucket__descriptor, &earlier);
    if (rc == 0) {
        earlier->entry = newest->entry;
        rc = map_edit_put(e, key, &earlier->base);
    }
    arena_release(&arena);
    return rc;
}

static int roll_back(struct map_edit *e, struct saved_map *source, const struct id_set *buckets)
{
    struct bucket_choice choice = {.buckets = buckets, .has_events = source != NULL};
    int rc = 0;

    for (size_t i = 0; source != NULL && i < buckets->count && rc == 0; i++)
        rc = roll_back_settings(e, source, buckets->v[i]);
    if (rc != 0)
        return rc;
    return map_edit_replace(e, source, &(struct row_choice){.arg = &choice, .has = is_of_bucket});
}

/* ---- the objects that come back ---- */

struct removal_scan {
    struct saved_map *newest;
    uint64_t version;    /* of the object that is looked for */
    uint64_t removed_ms; /* of that object; 0 if it is unknown */
    uint64_t first_ms;
};

static int note_removal(void *scan, struct arena *a, struct saved_row row)
{
    struct removal_scan *s = scan;
    const S3__Object *object = audit_decode_object(a, row.key, row.value);
    struct row_fields fields;

    if (object != NULL && object->version == s->version && row_parse(row.key, &fields) == 0)
        s->removed_ms = fields.stamp.time_ms;
    return 0;
}

/* Returns 1 if the row has the version that is looked for, 0 if it has not, or an error. */
static int has_version(const struct removal_scan *s, struct arena *a, struct bytes key)
{
    const S3__Object *object;
    int rc = saved_map_get_message(s->newest, key, a, &s3__object__descriptor, &object);

    return rc == 0 ? object->version == s->version : rc == DFS_ENOTFOUND ? 0 : rc;
}

static int find_removal(void *scan, struct arena *a, struct saved_row row)
{
    struct removal_scan *s = scan;
    const S3__Object *object = audit_decode_object(a, row.key, row.value);
    struct row_fields fields;
    struct row_key k;

    if (object == NULL || object->is_marker || s->first_ms == 0 || row_parse(row.key, &fields) != 0)
        return 0;
    s->version = object->version;
    s->removed_ms = 0;
    int rc = has_version(s, a, row_of_key(&k, ROW_OBJECT, fields.bucket, fields.key));

    if (rc == 0)
        rc = has_version(s, a, row_of_version(&k, fields.bucket, fields.key, s->version));
    if (rc != 0)
        return rc == 1 ? 0 : rc;
    rc = saved_map_each(s->newest, row_of_key_prefix(&k, ROW_TRASH, fields.bucket, fields.key), note_removal, s);
    s->first_ms = min_u64(s->first_ms, s->removed_ms);
    return rc;
}

int bucket_first_removal(struct saved_map *earlier, struct saved_map *newest, uint64_t bucket, uint64_t *out_ms)
{
    struct removal_scan scan = {.newest = newest, .first_ms = *out_ms};
    struct row_key k;
    int rc = saved_map_each(earlier, row_of_number(&k, ROW_OBJECT, bucket), find_removal, &scan);

    if (rc == 0)
        rc = saved_map_each(earlier, row_of_number(&k, ROW_VERSION, bucket), find_removal, &scan);
    *out_ms = scan.first_ms;
    return rc;
}

/* ---- the trash ---- */

struct trash_scan {
    struct map_edit *edit;
    struct id_set deleted_buckets; /* that lack a chunk of a larger object */
    uint64_t bucket;               /* of the rows that were dropped last */
    uint64_t objects, bytes;       /* that its usage still counts */
    bool has_dropped;
};

static int note_deleted_bucket(void *scan, struct arena *, struct saved_row row)
{
    struct trash_scan *s = scan;
    int rc = saved_row_visit_content(JOURNAL_KIND_MAP, row, &s->edit->find);

    if (rc != DFS_ENOTFOUND || row.key.n < ROW_HEAD_BYTES)
        return rc;
    return id_set_add(&s->deleted_buckets, be64_get(row.key.p + 1));
}

static int update_usage(struct trash_scan *s)
{
    struct arena arena = {0};
    struct row_key k;
    struct bytes key = row_of_number(&k, ROW_USAGE, s->bucket);
    S3__Usage *usage;

    if (s->objects == 0)
        return 0;
    int rc = saved_map_get_message(s->edit->map, key, &arena, &s3__usage__descriptor, &usage);

    if (rc == 0) {
        usage->trash_objects -= min_u64(s->objects, usage->trash_objects);
        usage->trash_bytes -= min_u64(s->bytes, usage->trash_bytes);
        rc = s3__usage__get_packed_size(usage) > 0 ? map_edit_put(s->edit, key, &usage->base) : map_edit_delete(s->edit, key);
    }
    arena_release(&arena);
    s->objects = s->bytes = 0;
    return rc;
}

/* All rows that share the body lack it too, so none of them is left. */
static int drop_if_lacking(void *scan, struct arena *a, struct saved_row row)
{
    struct trash_scan *s = scan;
    struct row_fields fields;
    struct row_key k;
    int rc = saved_row_visit_content(JOURNAL_KIND_MAP, row, &s->edit->find);

    if (rc != DFS_ENOTFOUND)
        return rc;
    const S3__Object *object = audit_decode_object(a, row.key, row.value);

    if (object == NULL || row_parse(row.key, &fields) != 0)
        return DFS_ECORRUPT;
    rc = fields.bucket != s->bucket ? update_usage(s) : 0;
    s->bucket = fields.bucket;
    s->objects++;
    s->bytes += object->size;
    s->has_dropped = true;
    if (rc == 0)
        rc = map_edit_delete(s->edit, row.key);
    if (rc == 0)
        rc = map_edit_delete(s->edit, row_of_pair(&k, ROW_GARBAGE, fields.stamp.time_ms, fields.stamp.number));
    if (rc == 0)
        rc = map_edit_delete(s->edit, row_of_pair(&k, ROW_REFERENCES, fields.bucket, object->body));
    return rc;
}

/* A bucket counts as whole only if it has the chunks of all its larger objects, those in the trash included. */
static int drop_lacking_trash(struct map_edit *e, bool *has_dropped)
{
    struct trash_scan scan = {.edit = e};
    struct row_key k;
    int rc = saved_map_each(e->map, row_begin(&k, ROW_CHUNKS), note_deleted_bucket, &scan);

    if (rc == 0 && scan.deleted_buckets.count > 0)
        rc = roll_back(e, NULL, &scan.deleted_buckets);
    if (rc == 0)
        rc = saved_map_each(e->map, row_begin(&k, ROW_TRASH), drop_if_lacking, &scan);
    if (rc == 0)
        rc = update_usage(&scan);
    *has_dropped = scan.has_dropped || scan.deleted_buckets.count > 0;
    free(scan.deleted_buckets.v);
    return rc;
}

const struct rollback bucket_rollback = {.roll_back = roll_back, .drop_lacking_trash = drop_lacking_trash};
