/* Calls to the holder of a partition.  The input is a sequence of encoded calls, each after two bytes with its length, and they
 * go to a partition that has a key, a bucket, objects and an open upload.  No call may find a row corrupt or break an invariant
 * of the rows. */
#include "tests/support/s3_store_rig.h"

#define CALLS_MAX 32u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void populate(void)
{
    uint64_t bucket = rig_new_bucket("bucket", false), upload = rig_create_upload(bucket, "u", NULL)->object->body;
    S3__PutKey *put = RIG_NEW(put_key);

    put->key = RIG_NEW(access_key);
    put->key->id = put->key->name = put->key->secret = (char *)"k";
    put->key->may_create = true;
    CHECK(RIG_CALL(0, PUT_KEY, put)->error == 0);
    CHECK(rig_put_part(bucket, "u", upload, rig_part(1, 2, S3_CHUNK_BYTES))->error == 0);
    CHECK(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("a", rig_part(0, 1, 5)))->error == 0);
    CHECK(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("a/b", rig_part(0, 3, 5)))->error == 0);
    rig.next_chunk = GRANT_IDS_MAX; /* the calls may use the rest of the grant */
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    bool has_own_chunks = true;

    rig_start();
    populate();
    for (uint32_t i = 0; i < CALLS_MAX && size >= 2; i++) {
        struct bytes request = bytes_of(data + 2, min_u64(be16_get(data), size - 2));
        const S3__Call *call = arena_unpack(&rig.arena, &s3__call__descriptor, request);
        S3__Result *result;

        memory_map.miss_at = (uint32_t)(size % 8);
        CHECK(rig_send(request, &result) == (call != NULL ? 0 : DFS_EPROTO));
        has_own_chunks = has_own_chunks && (call == NULL || call->op_case != S3__CALL__OP_OPEN_GRANT);
        arena_release(&rig.arena);
        data += 2 + request.n;
        size -= 2 + request.n;
    }
    rig_audit(has_own_chunks);
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_sweep();
    rig_audit(has_own_chunks);
    rig_stop();
    return 0;
}
