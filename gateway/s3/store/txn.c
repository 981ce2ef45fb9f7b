#include "gateway/s3/store/txn.h"

#include "gateway/s3/base/wire.h"
#include "gateway/s3/store/sweep.h"
#include "net/sys/clock.h"
#include "net/text/text_buffer.h"

#define SMALL_BUCKET_BYTES 256u /* of a row that is cheaper to decode whole than to copy */

void s3_txn_init(struct s3_txn *t, struct s3_holder *holder, struct map_txn *map)
{
    uint64_t now_ms = clock_wall_ns() / NS_PER_MS;

    *t = (struct s3_txn){.holder = holder, .map = map, .now_ms = now_ms, .now_s = now_ms / 1000, .result = S3__RESULT__INIT};
}

/* Writes the counters only if they have changed, so that a transaction that only reads appends nothing to the journal. */
static int save_usage(struct s3_txn *t)
{
    struct row_key k;
    struct bytes stored = BYTES_NONE;

    if (t->usage == NULL)
        return 0;
    struct bytes key = row_of_number(&k, ROW_USAGE, t->bucket_id), value = arena_pack(&t->arena, &t->usage->base);
    t->usage = NULL;
    int rc = value.p != NULL ? map_get(t->map, key, &stored) : DFS_ENOMEM;
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (bytes_eq(value, rc == 0 ? stored : BYTES_NONE))
        return 0;
    sweep_note_totals(t->holder);
    if (value.n != 0)
        map_put(t->map, key, value);
    else
        map_delete(t->map, key);
    return 0;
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
        else if (f.number != BUCKET_TAGS && f.number != BUCKET_CORS && f.number != BUCKET_POLICY)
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
    struct row_key k;

    if (t->usage != NULL)
        return 0;
    int rc = s3_txn_get(t, row_of_number(&k, ROW_USAGE, t->bucket_id), &s3__usage__descriptor, &t->usage);
    if (rc != 0 || t->usage != NULL)
        return rc;
    t->usage = arena_message(&t->arena, &s3__usage__descriptor);
    return t->usage != NULL ? 0 : DFS_ENOMEM;
}

int s3_txn_reject(struct s3_txn *t, enum s3_error error, const char *message)
{
    t->result.message = (char *)message;
    return (int)error;
}

int s3_txn_decode(struct s3_txn *t, struct bytes value, const ProtobufCMessageDescriptor *type, void *out)
{
    void *message = arena_unpack(&t->arena, type, value);

    if (message == NULL)
        return t->arena.failed ? DFS_ENOMEM : DFS_ECORRUPT;
    memcpy(out, &message, sizeof message);
    return 0;
}

int s3_txn_get(struct s3_txn *t, struct bytes key, const ProtobufCMessageDescriptor *type, void *out)
{
    struct bytes value;
    void *none = NULL;
    int rc = map_get(t->map, key, &value);

    if (rc != DFS_ENOTFOUND)
        return rc == 0 ? s3_txn_decode(t, value, type, out) : rc;
    memcpy(out, &none, sizeof none);
    return 0;
}

int s3_txn_put(struct s3_txn *t, struct bytes key, const ProtobufCMessage *message)
{
    struct bytes value = arena_pack(&t->arena, message);

    if (value.p == NULL)
        return DFS_ENOMEM;
    map_put(t->map, key, value);
    return 0;
}

int s3_txn_get_number(struct s3_txn *t, struct bytes key, uint64_t *out)
{
    struct bytes value;
    int rc = map_get(t->map, key, &value);

    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (rc == 0 && value.n != sizeof *out)
        return DFS_ECORRUPT;
    *out = rc == 0 ? be64_get(value.p) : 0;
    return 0;
}

void s3_txn_put_number(struct s3_txn *t, struct bytes key, uint64_t number)
{
    char value[8];

    be64_put(value, number);
    map_put(t->map, key, bytes_of(value, sizeof value));
}

int s3_txn_scan(struct s3_txn *t, struct bytes prefix, struct map_cursor **out)
{
    struct row_key end;

    return map_scan(t->map, prefix, row_after(&end, prefix), out);
}

int s3_txn_append(struct s3_txn *t, void *array, size_t *count, void *message)
{
    void **elements;

    memcpy(&elements, array, sizeof elements);
    if ((*count & (*count - 1)) == 0) { /* the array is full at every power of two */
        void **larger = arena_array(&t->arena, max_u64(2 * *count, 1), sizeof *larger);

        if (larger == NULL)
            return DFS_ENOMEM;
        if (*count != 0)
            memcpy(larger, elements, *count * sizeof *larger);
        elements = larger;
        memcpy(array, &elements, sizeof elements);
    }
    memcpy(&elements[(*count)++], &message, sizeof message);
    return 0;
}

int s3_txn_queue(struct s3_txn *t, struct trash_stamp stamp, const S3__Garbage *garbage)
{
    struct row_key k;

    sweep_note_garbage(t->holder, stamp.time_ms);
    return s3_txn_put(t, row_of_pair(&k, ROW_GARBAGE, stamp.time_ms, stamp.number), &garbage->base);
}
