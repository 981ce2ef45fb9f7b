/* A pass begins at midnight UTC, when rules fall due.  For each bucket with rules it scans the objects, then the other versions,
 * then the uploads, and it stores its position once a second, so that a new holder continues it.  A row is judged and deleted in
 * one transaction, by the code of an ordinary DELETE: locks hold, and the result can be undone. */
#include "gateway/s3/store/expiry.h"

#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/store/uploads.h"
#include "gateway/s3/store/versions.h"
#include "net/sys/clock.h"
#include "net/sys/system_clock.h"

#define POLL_MS          (UINT64_C(3600) * 1000) /* the longest wait for midnight, in case the clock is set */
#define STORE_MS         1000u
#define STEP_ARENA_BYTES (ARENA_MAX / 4)

/* The scans of a bucket, in their order. */
static const enum row_type SCANS[] = {ROW_OBJECT, ROW_VERSION, ROW_UPLOAD};
#define SCAN_COUNT 3u

struct scan {
    struct s3_txn *t;
    uint32_t day_s;
    uint32_t rows_left;
    S3__LifecyclePass *pass;
    bool has_rules; /* a bucket of this step */

    /* In a scan of versions: the last one that has stayed. */
    struct bytes newer_row;
    uint64_t newer_s;
    uint32_t noncurrent_kept;
};

static bool is_due(const struct scan *s, struct s3_lifecycle_subject subject)
{
    struct s3_expiry expiry = s3_lifecycle_expiry(s->t->bucket, &subject, s->day_s);

    return expiry.rule != NULL && expiry.time_s <= s->t->now_s;
}

/* `version` is NULL for the current one.  A locked version stays. */
static int expire(struct scan *s, char *key, const S3__Object *version, bool *is_gone)
{
    S3__Deletion deletion = S3__DELETION__INIT;
    S3__VersionId id = S3__VERSION_ID__INIT;
    S3__Item outcome = S3__ITEM__INIT;

    deletion.key = key;
    s->t->remover.is_expiry = true;
    if (version != NULL) {
        id.is_null = version->is_null;
        id.number = version->is_null ? 0 : version->version;
        deletion.version = &id;
    }
    int rc = version_delete(s->t, &deletion, s->t->bucket->entry->owner, &outcome);
    *is_gone = rc == 0;
    return rc > 0 ? 0 : rc;
}

/* ---- versions ---- */

static bool has_same_key(struct bytes row, struct bytes other)
{
    return row.n == other.n && memcmp(row.p, other.p, row.n - sizeof(uint64_t)) == 0;
}

/* Sets *is_lone if the key has no row of versions after this one. */
static int find_if_lone(struct s3_txn *t, struct bytes row, bool *is_lone)
{
    struct row_key from = {0}, to;
    struct map_cursor *cursor;
    struct bytes next, value;

    row_add_text(&from, row);
    int rc = map_scan(t->map, row_add_byte(&from, 0), row_after(&to, bytes_of(row.p, row.n - sizeof(uint64_t))), &cursor);
    if (rc == 0)
        rc = map_next(cursor, &next, &value);
    *is_lone = rc == DFS_ENOTFOUND;
    return *is_lone ? 0 : rc;
}

static int visit_version(struct scan *s, struct bytes row, char *key, const S3__Object *object)
{
    struct s3_lifecycle_subject subject = {.kind = S3_LIFECYCLE_NONCURRENT, .key = key, .object = object};
    struct row_key k;
    bool is_current = false, is_lone = false, is_gone = false;
    int rc = 0;

    if (!has_same_key(row, s->newer_row)) {
        S3__Object *visible;

        rc = s3_txn_get(s->t, row_of_key(&k, ROW_OBJECT, s->t->bucket_id, bytes_str(key)), &s3__object__descriptor, &visible);
        if (rc != 0)
            return rc == DFS_ECORRUPT ? 0 : rc; /* the key's versions stay, and the pass goes on */
        is_current = visible == NULL;
        s->newer_s = is_current ? 0 : visible->time_s;
        s->noncurrent_kept = 0;
    }
    if (is_current && object->is_marker)
        rc = find_if_lone(s->t, row, &is_lone);
    subject.kind = is_lone ? S3_LIFECYCLE_LONE_MARKER : S3_LIFECYCLE_NONCURRENT;
    subject.noncurrent_s = s->newer_s;
    subject.newer = s->noncurrent_kept;
    if (rc == 0 && (!is_current || is_lone) && is_due(s, subject))
        rc = expire(s, key, object, &is_gone);
    if (!is_gone) {
        s->newer_row = row;
        s->newer_s = object->time_s;
        s->noncurrent_kept += !is_current;
    }
    return rc;
}

/* A scan may continue inside a key only if the version that it has seen last still exists, because the next one might otherwise
 * have become the current one.  If not, *from is moved back to the key's beginning. */
static int resume_versions(struct scan *s, struct bytes *from)
{
    struct bytes newer = bytes_of(s->pass->newer_row.data, s->pass->newer_row.len);
    S3__Object *object = NULL;
    int rc = 0;

    if (from->n < ROW_HEAD_BYTES + sizeof(uint64_t))
        return DFS_ECORRUPT;
    if (has_same_key(*from, newer))
        rc = s3_txn_get(s->t, newer, &s3__object__descriptor, &object);
    if (object == NULL) {
        from->n -= sizeof(uint64_t);
        return rc;
    }
    s->newer_row = newer;
    s->newer_s = object->time_s;
    s->noncurrent_kept = s->pass->noncurrent_kept;
    return 0;
}

/* ---- one scan of a bucket ---- */

static int visit(struct scan *s, enum row_type type, struct bytes row, struct bytes value)
{
    struct row_fields fields;
    S3__Object *object;
    bool is_gone;
    int rc = row_parse(row, &fields);

    if (rc != 0 || (rc = s3_txn_decode(s->t, value, &s3__object__descriptor, &object)) != 0)
        return rc == DFS_ECORRUPT ? 0 : rc; /* `dfs s3 check` reports such a row */
    char *key = arena_text(&s->t->arena, fields.key);
    if (key == NULL)
        return DFS_ENOMEM;
    if (type == ROW_VERSION)
        return visit_version(s, row, key, object);
    enum s3_lifecycle_kind kind = type == ROW_OBJECT ? S3_LIFECYCLE_CURRENT : S3_LIFECYCLE_UPLOAD;
    if (!is_due(s, (struct s3_lifecycle_subject){.kind = kind, .key = key, .object = object}))
        return 0;
    return type == ROW_OBJECT ? expire(s, key, NULL, &is_gone) : upload_abort(s->t, fields.key, fields.number);
}

static bool concerns(const S3__LifecycleRule *rule, enum row_type type)
{
    bool expires = rule->expiry_days != 0 || rule->expiry_s != 0;

    if (type == ROW_UPLOAD)
        return rule->enabled && rule->upload_days != 0;
    return rule->enabled && (expires || (type == ROW_VERSION && (rule->expires_markers || rule->noncurrent_days != 0)));
}

/* The longest prefix that all rules for these rows share.  False: there is no such rule. */
static bool common_prefix(const S3__Bucket *bucket, enum row_type type, struct bytes *out)
{
    bool is_found = false;

    for (size_t i = 0; i < bucket->n_lifecycle; i++) {
        const char *prefix = bucket->lifecycle[i]->prefix;
        size_t n = 0;

        if (!concerns(bucket->lifecycle[i], type))
            continue;
        if (!is_found)
            *out = bytes_of(prefix, strnlen(prefix, S3_KEY_MAX));
        while (n < out->n && out->p[n] == prefix[n])
            n++;
        out->n = n;
        is_found = true;
    }
    return is_found;
}

static bool is_step_full(const struct scan *s)
{
    return s->rows_left == 0 || map_room(s->t->map) < 2 * VERSION_STEP_BYTES || s->t->arena.total >= STEP_ARENA_BYTES;
}

static ProtobufCBinaryData binary(struct bytes b)
{
    return (ProtobufCBinaryData){b.n, (uint8_t *)b.p};
}

/* Leaves pass->row empty if the scan is complete. */
static int scan_rows(struct scan *s, enum row_type type)
{
    struct row_key first, end;
    struct map_cursor *cursor;
    struct bytes prefix, row, value, from = bytes_of(s->pass->row.data, s->pass->row.len);
    int rc = 0;

    s->pass->row.len = 0;
    s->newer_row = BYTES_NONE;
    if (s->t->bucket == NULL || !common_prefix(s->t->bucket, type, &prefix))
        return 0;
    s->has_rules = true;
    prefix = row_of_key(&first, type, s->t->bucket_id, prefix);
    /* The scan starts over if it has no position, or if the rules have changed. */
    if (from.p == NULL || from.n < prefix.n || memcmp(from.p, prefix.p, prefix.n) != 0)
        from = prefix;
    else if (type == ROW_VERSION)
        rc = resume_versions(s, &from);
    if (rc == 0)
        rc = map_scan(s->t->map, from, row_after(&end, prefix), &cursor);
    for (; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; s->rows_left--) {
        if (is_step_full(s)) {
            s->pass->row = binary(row);
            break;
        }
        rc = visit(s, type, row, value);
    }
    s->pass->newer_row = binary(s->newer_row);
    s->pass->noncurrent_kept = s->noncurrent_kept;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- the pass ---- */

static void move_to_bucket(S3__LifecyclePass *pass, uint64_t bucket)
{
    pass->bucket = bucket;
    pass->scan = 0;
    pass->row.len = 0;
}

/* Continues the pass until the step is full.  DFS_ENOTFOUND: there is no further bucket. */
static int scan_buckets(struct scan *s)
{
    S3__LifecyclePass *pass = s->pass;
    struct row_key from, prefix, end;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = map_scan(s->t->map, row_of_number(&from, ROW_BUCKET, pass->bucket), row_after(&end, row_begin(&prefix, ROW_BUCKET)),
                      &cursor);

    while (rc == 0 && !is_step_full(s) && (rc = map_next(cursor, &row, &value)) == 0) {
        if (row.n != ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        if (be64_get(row.p + 1) != pass->bucket)
            move_to_bucket(pass, be64_get(row.p + 1));
        for (rc = s3_txn_enter(s->t, pass->bucket); rc == 0 && pass->scan < SCAN_COUNT; pass->scan++)
            if ((rc = scan_rows(s, SCANS[pass->scan])) == 0 && pass->row.len != 0)
                return 0;
        move_to_bucket(pass, pass->bucket + 1);
        s->rows_left -= s->rows_left > 0;
    }
    return rc;
}

/* Sets *out to the pass that is under way or is due, or else to NULL. */
static int find_pass(struct s3_txn *t, struct expiry_progress *progress, uint64_t midnight_s, S3__LifecyclePass **out)
{
    struct row_key k;

    if (progress->bytes != 0)
        return s3_txn_decode(t, bytes_of(progress->packed, progress->bytes), &s3__lifecycle_pass__descriptor, out);
    int rc = s3_txn_get(t, row_begin(&k, ROW_LIFECYCLE), &s3__lifecycle_pass__descriptor, out);
    if (rc != 0)
        return rc;
    progress->stored_ms = clock_mono_ms();
    progress->has_rules = *out != NULL && !(*out)->is_complete;
    if (progress->has_rules)
        return 0;
    if (*out != NULL && (*out)->began_s == midnight_s) {
        *out = NULL;
        return 0;
    }
    *out = arena_message(&t->arena, &s3__lifecycle_pass__descriptor);
    if (*out == NULL)
        return DFS_ENOMEM;
    (*out)->began_s = midnight_s;
    return 0;
}

/* A step that stores nothing and deletes nothing costs no flush.  While a pass meets no rules, it stores nothing at all. */
static int keep_position(struct s3_txn *t, struct expiry_progress *progress, const S3__LifecyclePass *pass)
{
    struct row_key k;
    uint64_t now_ms = clock_mono_ms();
    bool fits = s3__lifecycle_pass__get_packed_size(pass) <= sizeof progress->packed;
    bool is_due = pass->is_complete || now_ms - progress->stored_ms >= STORE_MS;

    progress->bytes = fits ? s3__lifecycle_pass__pack(pass, progress->packed) : 0;
    if (fits && !(is_due && progress->has_rules))
        return 0;
    progress->stored_ms = now_ms;
    return s3_txn_put(t, row_begin(&k, ROW_LIFECYCLE), &pass->base);
}

int expiry_step(struct s3_txn *t, struct sweep_step *step)
{
    struct expiry_progress *progress = step->sums;
    struct scan s = {.t = t, .day_s = step->day_s, .rows_left = step->limit};
    uint64_t day_ms = (uint64_t)step->day_s * 1000, midnight_s = t->now_s / step->day_s * step->day_s;
    int rc = find_pass(t, progress, midnight_s, &s.pass);

    step->wait_ms = min_u64(day_ms - t->now_ms % day_ms, POLL_MS);
    if (!clocks_agree(t->now_ms * NS_PER_MS, clock_wall_ns())) /* the expiry time may catch up at any moment */
        step->wait_ms = min_u64(step->wait_ms, clock_interval_ms(SWEEP_POLL_MS));
    if (rc != 0 || s.pass == NULL)
        return rc;
    rc = scan_buckets(&s);
    s.pass->is_complete = rc == DFS_ENOTFOUND;
    if (rc != 0 && !s.pass->is_complete)
        return rc;
    if (s.pass->is_complete && s.pass->began_s != midnight_s)
        step->wait_ms = 0;
    step->continues = !s.pass->is_complete;
    progress->has_rules |= s.has_rules;
    return keep_position(t, progress, s.pass);
}
