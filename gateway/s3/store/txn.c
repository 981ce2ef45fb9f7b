#include "gateway/s3/store/txn.h"

#include "gateway/map/capacity.h"
#include "gateway/s3/base/wire.h"
#include "gateway/s3/store/sweep.h"
#include "net/clock/possible_times.h"
#include "net/text/text_buffer.h"

#define SMALL_BUCKET_BYTES 256u /* of a row that is cheaper to decode whole than to copy */

void s3_txn_init(struct s3_txn *t, struct s3_holder *holder, struct map_txn *map)
{
    struct possible_times times = clock_possible_times();
    uint64_t now_ms = times.cluster_ns / NS_PER_MS;

    *t = (struct s3_txn){.holder = holder, .map = map, .now_ms = now_ms, .now_s = now_ms / 1000, .result = S3__RESULT__INIT};
    t->rows = (struct txn){.map = map, .arena = &t->arena, .now_ms = now_ms, .date_ms = times.latest_ns / NS_PER_MS};
    s3__remover__init(&t->remover);
    t->doubts_time = times.earliest_ns != times.latest_ns || times.awaits_vote;
}

int s3_txn_get_usage(struct s3_txn *t, uint64_t bucket, S3__Usage **out)
{
    struct row_key k;
    S3__Usage *restored = NULL;
    int rc = s3_txn_get(t, row_of_number(&k, ROW_USAGE, bucket), &s3__usage__descriptor, out);

    if (rc == 0 && *out != NULL && (*out)->trash_objects != 0)
        rc = s3_txn_get(t, row_of_number(&k, ROW_RESTORED, bucket), &s3__usage__descriptor, &restored);
    if (restored != NULL && restored->trash_objects == (*out)->trash_objects && restored->trash_bytes == (*out)->trash_bytes) {
        (*out)->restored_objects = restored->restored_objects;
        (*out)->restored_bytes = restored->restored_bytes;
    }
    return rc;
}

static int save_restored(struct s3_txn *t, const S3__Usage *usage)
{
    struct row_key k;
    struct bytes stored, key = row_of_number(&k, ROW_RESTORED, t->bucket_id);

    if (usage->restored_objects != 0 && usage->trash_objects != 0)
        return s3_txn_put(t, key, &usage->base);
    int rc = map_get(t->map, key, &stored);

    if (rc == 0)
        map_delete(t->map, key);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Writes the counters only if they have changed, so that a transaction that only reads appends nothing to the journal. */
static int save_usage(struct s3_txn *t)
{
    struct row_key k;
    struct bytes stored = BYTES_NONE;

    if (t->usage == NULL)
        return 0;
    S3__Usage plain = *t->usage, whole = plain, *old;

    plain.restored_objects = plain.restored_bytes = 0;
    struct bytes key = row_of_number(&k, ROW_USAGE, t->bucket_id), value = arena_pack(&t->arena, &plain.base);
    t->usage = NULL;
    int rc = value.p != NULL ? map_get(t->map, key, &stored) : DFS_ENOMEM;
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (bytes_eq(value, rc == 0 ? stored : BYTES_NONE) &&
        ((rc = s3_txn_get_usage(t, t->bucket_id, &old)) != 0 || old == NULL || old->restored_objects == whole.restored_objects))
        return rc;
    sweep_note_totals(t->holder);
    if (value.n != 0)
        map_put(t->map, key, value);
    else
        map_delete(t->map, key);
    return save_restored(t, &whole);
}

int s3_txn_end(struct s3_txn *t, int rc)
{
    if (rc == 0)
        rc = save_usage(t);
    if (rc == 0)
        t->holder->reserve_bytes = map_is_full(t->map) ? t->holder->reserve_bytes + t->reserve_bytes : 0;
    arena_release(&t->arena);
    return rc;
}

/* Copies the fields of an encoded Bucket that s3_txn_enter_objects() decodes. */
static int copy_small_settings(struct s3_txn *t, struct bytes rest, struct text_buffer *out)
{
    struct wire_field f;

    for (const char *start = rest.p; rest.n != 0; start = rest.p) {
        if (!wire_take(&rest, &f))
            return DFS_ECORRUPT;
        if (f.number == BUCKET_LIFECYCLE)
            t->has_lifecycle = true;
        else if (f.number != BUCKET_TAGS && f.number != BUCKET_CORS && f.number != BUCKET_POLICY &&
                 f.number != BUCKET_EARLIER_POLICIES)
            text_append(out, bytes_of(start, (size_t)(rest.p - start)));
    }
    return out->failed ? DFS_ENOMEM : 0;
}

static int decode_bucket(struct s3_txn *t, struct bytes value)
{
    struct text_buffer small = {0};
    int rc = 0;

    if (t->is_partial && value.n > SMALL_BUCKET_BYTES) {
        rc = copy_small_settings(t, value, &small);
        value = bytes_of(small.data, small.len);
    }
    if (rc == 0)
        rc = s3_txn_decode(t, value, &s3__bucket__descriptor, &t->bucket);
    text_release(&small);
    if (rc != 0)
        return rc;
    t->has_lifecycle |= t->bucket->n_lifecycle != 0;
    return t->bucket->entry != NULL ? 0 : DFS_ECORRUPT;
}

static int enter(struct s3_txn *t, uint64_t bucket, bool is_partial)
{
    struct row_key k;
    struct bytes value;

    if (bucket == t->bucket_id && t->bucket != NULL && (is_partial || !t->is_partial))
        return 0;
    int rc = save_usage(t);
    if (rc != 0)
        return rc;
    t->bucket_id = bucket;
    t->bucket = NULL;
    t->is_partial = is_partial;
    t->has_lifecycle = false;
    rc = map_get(t->map, row_of_number(&k, ROW_BUCKET, bucket), &value);
    return rc == 0 ? decode_bucket(t, value) : rc == DFS_ENOTFOUND ? 0 : rc;
}

int s3_txn_enter(struct s3_txn *t, uint64_t bucket)
{
    return enter(t, bucket, false);
}

int s3_txn_enter_objects(struct s3_txn *t, uint64_t bucket)
{
    return enter(t, bucket, true);
}

int s3_txn_load_usage(struct s3_txn *t)
{
    if (t->usage != NULL)
        return 0;
    int rc = s3_txn_get_usage(t, t->bucket_id, &t->usage);
    if (rc != 0 || t->usage != NULL)
        return rc;
    t->usage = arena_message(&t->arena, &s3__usage__descriptor);
    return t->usage != NULL ? 0 : DFS_ENOMEM;
}

uint64_t s3_txn_owned_rows(const struct s3_txn *t)
{
    const S3__Usage *u = t->usage;

    return u->objects + u->old_objects + u->uploads + u->trash_objects;
}

int s3_txn_admit_name(struct s3_txn *t)
{
    if (!map_rejects_growth(t->map, MAP_ALL_ROWS))
        return 0;
    int rc = s3_txn_load_usage(t);
    if (rc != 0)
        return rc;
    if (!map_rejects_growth(t->map, s3_txn_owned_rows(t)))
        return 0;
    return s3_txn_reject(t, S3_INSUFFICIENT_STORAGE,
                         "The index of this bucket's partition is full. Delete objects, or use another bucket.");
}

int s3_txn_full_error(const struct s3_txn *t)
{
    return map_stays_full(t->map) ? S3_INSUFFICIENT_STORAGE : S3_SERVICE_UNAVAILABLE;
}

int s3_txn_reject(struct s3_txn *t, enum s3_error error, const char *message)
{
    t->result.message = (char *)message;
    return (int)error;
}

int s3_txn_queue(struct s3_txn *t, struct trash_stamp stamp, const S3__Garbage *garbage)
{
    struct row_key k;

    sweep_note_garbage(t->holder->sweep, SWEEP_GARBAGE, stamp.time_ms);
    return s3_txn_put(t, row_of_pair(&k, ROW_GARBAGE, stamp.time_ms, stamp.number), &garbage->base);
}
