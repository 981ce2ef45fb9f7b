/* The queue is ordered by time, so a pass ends at the first entry that is not due even in the scarcest collection.  It
 * skips those before it whose own collections have room.  An entry whose work does not fit in one step stays in the queue, and
 * the next step repeats it on the rows that are left. */
#include "gateway/s3/store/garbage_queue.h"

#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/usage.h"
#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/buckets.h"
#include "gateway/s3/store/collections.h"
#include "gateway/s3/store/event_queue.h"
#include "gateway/s3/store/uploads.h"
#include "gateway/s3/store/versions.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define PAUSE_MS 1000u                       /* the shortest between two passes, so that a steady flow is swept in batches */
#define PART_BYTES ((size_t)S3_PART_CHUNKS_MAX * 64) /* the most that the removal of a part writes */
#define STEP_ARENA_BYTES (ARENA_MAX / 4)
#define EARLY_BYTES_MIN (UINT64_C(64) << 10) /* that each entry counts as if it goes early */
#define SKIPPED_MS 600000u                   /* for which skipped entries are not read again, unless a shortage changes */

enum outcome {
    ENTRY_DONE,
    ENTRY_UNFINISHED, /* the step has no room for the rest */
    ENTRY_HELD,       /* by a reader */
    ENTRY_SKIPPED,    /* only other collections are short of room */
};

struct entry {
    struct trash_stamp stamp;
    uint64_t grace_ms; /* that a GET has to finish */
    S3__Garbage *garbage;
    S3__Trash *trash; /* after load_trash() */
    enum outcome outcome;
    uint64_t bytes; /* of the trash that it has removed */
};

static const struct space_state ample_space = {.room_bytes = UINT64_MAX};

static bool has_room(const struct s3_txn *t, size_t bytes)
{
    return map_room(t->map) >= bytes + TRASH_REMOVAL_BYTES && t->arena.total < STEP_ARENA_BYTES;
}

/* ---- trash ---- */

int trash_decode(struct s3_txn *t, struct bytes value, S3__Trash **out)
{
    int rc = s3_txn_decode(t, value, &s3__trash__descriptor, out);

    return rc == 0 && (*out)->object == NULL ? DFS_ECORRUPT : rc;
}

int garbage_queue_add_body(struct s3_txn *t, uint64_t body)
{
    struct row_key k;
    S3__Garbage garbage = S3__GARBAGE__INIT;

    garbage.kind = S3__GARBAGE__KIND__PARTS;
    garbage.bucket = t->bucket_id;
    garbage.body = body;
    map_delete(t->map, row_of_pair(&k, ROW_PART_LIST, t->bucket_id, body));
    return s3_txn_queue(t, (struct trash_stamp){0, map_unique(t->map)}, &garbage);
}

int garbage_queue_drop_reference(struct s3_txn *t, const S3__Object *object)
{
    struct row_key k;
    struct bytes row = row_of_pair(&k, ROW_REFERENCES, t->bucket_id, object->body);
    uint64_t references = 0;
    int rc = s3_txn_get_number(t, row, &references);

    if (rc != 0)
        return rc;
    if (references > 2)
        s3_txn_put_number(t, row, references - 1);
    else if (references != 0)
        map_delete(t->map, row);
    if (references > 1)
        return 0;
    const S3__Chunk *chunk = object->chunk;
    if (chunk == NULL)
        return object->size != 0 || object->parts != 0 ? garbage_queue_add_body(t, object->body) : 0;
    struct fid fid = {.volume_id = chunk->volume, .cookie = chunk->cookie, .key = chunk->key};

    map_retire_sized(t->map, &fid, 1, object->born, chunk->size);
    return 0;
}

int trash_remove(struct s3_txn *t, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    struct row_key k;
    int rc = s3_txn_load_usage(t);

    if (rc != 0)
        return rc;
    usage_remove_trash(t->usage, trash);
    map_delete(t->map, row_of_trash(&k, ROW_TRASH, t->bucket_id, key, stamp));
    map_delete(t->map, row_of_pair(&k, ROW_GARBAGE, stamp.time_ms, stamp.number));
    return trash->object->body != 0 ? garbage_queue_drop_reference(t, trash->object) : 0;
}

/* Sets e->trash, unless the row is gone. */
static int load_trash(struct s3_txn *t, struct entry *e)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->map, row_of_trash(&k, ROW_TRASH, t->bucket_id, bytes_str(e->garbage->key), e->stamp), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return trash_decode(t, value, &e->trash);
}

static int sweep_trash(struct s3_txn *t, struct entry *e)
{
    struct row_key k;
    struct bytes key = bytes_str(e->garbage->key);
    int rc = e->trash == NULL ? load_trash(t, e) : 0;
    const S3__Trash *trash = e->trash;

    if (rc != 0 || trash == NULL)
        return rc;
    if (trash->object->body != 0 && sweep_is_read(t->holder->sweep, trash->object->body)) {
        uint64_t references = 0;

        rc = s3_txn_get_number(t, row_of_pair(&k, ROW_REFERENCES, t->bucket_id, trash->object->body), &references);
        e->outcome = references > 1 ? ENTRY_DONE : ENTRY_HELD;
    }
    if (rc != 0 || e->outcome == ENTRY_HELD)
        return rc;
    CHECK(e->stamp.time_ms == 0 || t->now_ms - min_u64(e->stamp.time_ms, t->now_ms) >= e->grace_ms);
    e->bytes = trash->object->size;
    return trash_remove(t, key, e->stamp, trash);
}

/* ---- parts and uploads ---- */

static int remove_part(struct s3_txn *t, uint64_t body, uint32_t number)
{
    struct row_key k;
    int rc = part_retire(t, body, number);

    map_delete(t->map, row_of_part(&k, ROW_PART, t->bucket_id, body, number));
    map_delete(t->map, row_of_part(&k, ROW_CHUNKS, t->bucket_id, body, number));
    return rc;
}

static bool is_listed(struct part_list list, uint32_t number)
{
    uint32_t index = part_list_find_number(list, number);

    return index < list.count && part_list_number(list, index) == number;
}

/* Scans the rows of parts, which are small, and reads the chunks only of those that it removes. */
static int sweep_parts(struct s3_txn *t, struct entry *e, uint32_t *budget)
{
    struct row_key k;
    struct part_list kept = {0};
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = map_get(t->map, row_of_pair(&k, ROW_PART_LIST, t->bucket_id, e->garbage->body), &value);

    if (rc == 0)
        rc = part_list_open(value, &kept);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    struct bytes prefix = row_of_pair(&k, ROW_PART, t->bucket_id, e->garbage->body);
    rc = s3_txn_scan(t, prefix, &cursor);
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        if (row.n != prefix.n + 2)
            return DFS_ECORRUPT;
        uint32_t number = be16_get(row.p + prefix.n);
        if (is_listed(kept, number))
            continue;
        if (*budget == 0 || !has_room(t, PART_BYTES)) {
            e->outcome = ENTRY_UNFINISHED;
            break;
        }
        --*budget;
        rc = remove_part(t, e->garbage->body, number);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int sweep_uploads(struct s3_txn *t, struct entry *e, uint32_t *budget)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct row_fields upload;
    struct bytes row, value;

    if (t->bucket != NULL)
        return 0;
    int rc = s3_txn_scan(t, row_of_number(&k, ROW_UPLOAD, t->bucket_id), &cursor);
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        if (*budget == 0 || !has_room(t, VERSION_STEP_BYTES)) {
            e->outcome = ENTRY_UNFINISHED;
            break;
        }
        --*budget;
        if ((rc = row_parse(row, &upload)) == 0)
            rc = upload_abort(t, upload.key, upload.number);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- the queue ---- */

uint64_t trash_retention_ms(const struct s3_txn *t, uint32_t day_s)
{
    return max_u64((uint64_t)(t->holder->gateway->options->undo_days * 1000.0 * day_s), s3_read_grace_ms(day_s));
}

/* The time until an entry is due.  Even a full store keeps the trash for an hour, because a shorter GET does not tell the
 * holder.  With scarce space, it does not wait until a new holder has heard from the longer ones. */
static uint64_t wait_ms(const struct s3_txn *t, const struct sweep_step *step, struct space_state space, uint64_t time_ms)
{
    uint64_t age_ms = t->now_ms - min_u64(time_ms, t->now_ms);
    uint64_t kept_ms = space_retention_ms(space, s3_read_grace_ms(step->day_s), trash_retention_ms(t, step->day_s));
    uint64_t settles_in_ms = space_level_of(space) == SPACE_SCARCE ? 0 : step->settles_in_ms;

    return time_ms == 0 ? 0 : max_u64(kept_ms - min_u64(age_ms, kept_ms), settles_in_ms);
}

/* Sets ENTRY_SKIPPED unless the entry is due by the room where its data lies.  Its bucket has been entered. */
static int judge_by_room(struct s3_txn *t, const struct sweep_step *step, struct entry *e)
{
    S3__Bucket *bucket = NULL;
    int rc = 0;

    if (wait_ms(t, step, ample_space, e->stamp.time_ms) == 0 || map_stays_full(t->map))
        return 0;
    if (e->garbage->kind != S3__GARBAGE__KIND__ENTRY) {
        bucket = t->bucket;
        rc = bucket == NULL ? bucket_find_deleted(t, &bucket) : 0;
    }
    if (rc != 0)
        return rc;
    if (e->garbage->ignores_space || wait_ms(t, step, collections_bucket_space(t->holder, bucket), e->stamp.time_ms) != 0) {
        e->outcome = ENTRY_SKIPPED;
        return 0;
    }
    if (e->garbage->kind == S3__GARBAGE__KIND__TRASH)
        rc = load_trash(t, e);
    if (rc != 0 || e->trash == NULL)
        return rc;
    if (wait_ms(t, step, collections_object_space(t->holder, bucket, e->trash->object), e->stamp.time_ms) != 0)
        e->outcome = ENTRY_SKIPPED;
    return 0;
}

/* budget: the further rows that the step may remove for entries that have many. */
static int sweep_entry(struct s3_txn *t, const struct sweep_step *step, struct bytes row, struct bytes value, struct entry *e,
                       uint32_t *budget)
{
    struct row_key k;
    int rc = s3_txn_decode(t, value, &s3__garbage__descriptor, &e->garbage);

    if (rc != 0)
        return rc;
    if (strlen(e->garbage->key) > S3_KEY_MAX)
        return DFS_ECORRUPT;
    if (e->garbage->kind != S3__GARBAGE__KIND__ENTRY && (rc = s3_txn_enter_objects(t, e->garbage->bucket)) != 0)
        return rc;
    rc = judge_by_room(t, step, e);
    if (rc != 0 || e->outcome == ENTRY_SKIPPED)
        return rc;
    switch (e->garbage->kind) {
    case S3__GARBAGE__KIND__TRASH:
        rc = sweep_trash(t, e);
        break;
    case S3__GARBAGE__KIND__PARTS:
        rc = sweep_parts(t, e, budget);
        break;
    case S3__GARBAGE__KIND__UPLOADS:
        rc = sweep_uploads(t, e, budget);
        break;
    case S3__GARBAGE__KIND__ENTRY:
        map_delete(t->map, row_of_trash(&k, ROW_REMOVED_ENTRY, 0, bytes_str(e->garbage->key), e->stamp));
        break;
    default:
        return DFS_ECORRUPT;
    }
    if (rc == 0 && e->outcome == ENTRY_DONE)
        map_delete(t->map, row);
    return rc > 0 ? DFS_ECORRUPT : rc;
}

static void note_swept(const struct s3_txn *t, struct sweep_step *step, const struct entry *e)
{
    uint64_t due_ms = e->stamp.time_ms + trash_retention_ms(t, step->day_s);

    if (e->outcome == ENTRY_HELD || e->outcome == ENTRY_SKIPPED)
        step->wait_ms = clock_interval_ms(SWEEP_POLL_MS);
    else if (e->stamp.time_ms != 0 && due_ms > t->now_ms)
        step->early_bytes += max_u64(e->bytes, EARLY_BYTES_MIN);
    else if (e->stamp.time_ms != 0)
        step->overdue_ms = max_u64(step->overdue_ms, t->now_ms - due_ms);
}

/* A shortage starts a pass every second, and those must not all read the trash of the buckets that have room.  Returns
 * whether the pass continues at sums->skipped.last, because an earlier one has skipped what lies before that. */
static bool note_skipped(const struct s3_txn *t, struct s3_sums *sums, struct trash_stamp stamp)
{
    const struct skipped_trash *earlier = &t->holder->sums.skipped;

    if (sums->skipped.until_ms != 0) {
        sums->skipped.last = stamp;
        return false;
    }
    uint32_t shortage_hash = collections_shortage_hash(t->holder);
    uint64_t now_ms = clock_mono_ms();

    if (earlier->shortage_hash != shortage_hash || now_ms >= earlier->until_ms) {
        sums->skipped = (struct skipped_trash){stamp, shortage_hash, now_ms + clock_interval_ms(SKIPPED_MS)};
        return false;
    }
    sums->skipped = *earlier;
    return stamp.time_ms < earlier->last.time_ms;
}

/* After an entry has missed a block, the step still goes through the others, so that the map fetches their blocks together. */
int garbage_queue_step(struct s3_txn *t, struct sweep_step *step)
{
    struct space_state scarcest = collections_scarcest_space(t->holder);
    struct s3_sums *sums = step->sums;
    struct row_key prefix, k;
    struct map_cursor *cursor;
    struct bytes row, value;
    uint32_t budget = step->limit;
    bool has_missed = false;
    int rc = sweep_scan(t->map, row_begin(&prefix, ROW_GARBAGE), step, &cursor);

    if (map_stays_full(t->map))
        scarcest.room_bytes = 0;
    for (uint32_t visited = 0; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; visited++) {
        if (row.n != ROW_HEAD_BYTES + 8) {
            rc = visited == step->limit ? sweep_continue_at(step, row) : sweep_fail_at(step, row, visited, DFS_ECORRUPT);
            break;
        }
        struct entry e = {.stamp = {be64_get(row.p + 1), be64_get(row.p + ROW_HEAD_BYTES)},
                          .grace_ms = s3_read_grace_ms(step->day_s)};
        if (visited < step->limit && event_is_sentinel(e.stamp))
            continue;
        bool may_go_early = step->early_bytes < space_release_bytes(scarcest);
        uint64_t due_in_ms = wait_ms(t, step, may_go_early ? scarcest : ample_space, e.stamp.time_ms);
        if (due_in_ms != 0) {
            step->wait_ms = min_u64(max_u64(due_in_ms, clock_interval_ms(PAUSE_MS)), clock_interval_ms(SWEEP_POLL_MS));
            break;
        }
        if (visited == step->limit || !has_room(t, TRASH_REMOVAL_BYTES))
            e.outcome = ENTRY_UNFINISHED;
        else if ((rc = sweep_entry(t, step, row, value, &e, &budget)) != 0 && rc != DFS_EAGAIN)
            sweep_fail_at(step, row, visited, rc);
        has_missed |= rc == DFS_EAGAIN;
        rc = rc == DFS_EAGAIN ? 0 : rc;
        note_swept(t, step, &e);
        if (rc == 0 && e.outcome == ENTRY_UNFINISHED) {
            rc = sweep_continue_at(step, row);
            break;
        }
        if (rc == 0 && e.outcome == ENTRY_SKIPPED && note_skipped(t, sums, e.stamp)) {
            rc = sweep_continue_at(step, row_of_pair(&k, ROW_GARBAGE, sums->skipped.last.time_ms, sums->skipped.last.number));
            break;
        }
    }
    return has_missed ? DFS_EAGAIN : rc == DFS_ENOTFOUND ? 0 : rc;
}
