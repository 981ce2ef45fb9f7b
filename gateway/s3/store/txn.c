#include "gateway/s3/store/txn.h"

#include "gateway/s3/store/sweep.h"
#include "net/sys/clock.h"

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
    arena_release(&t->arena);
    return rc;
}

int s3_txn_enter(struct s3_txn *t, uint64_t bucket)
{
    struct row_key k;

    if (bucket == t->bucket_id && t->bucket != NULL)
        return 0;
    int rc = save_usage(t);
    if (rc != 0)
        return rc;
    t->bucket_id = bucket;
    t->bucket = NULL;
    rc = s3_txn_get(t, row_of_number(&k, ROW_BUCKET, bucket), &s3__bucket__descriptor, &t->bucket);
    return rc == 0 && t->bucket != NULL && t->bucket->entry == NULL ? DFS_ECORRUPT : rc;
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
