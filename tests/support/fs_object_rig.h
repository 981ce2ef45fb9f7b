/* Adds a bucket to fs_batch_rig.h.  It serves the subvolume `web`. */
#ifndef DFS_TESTS_SUPPORT_FS_OBJECT_RIG_H
#define DFS_TESTS_SUPPORT_FS_OBJECT_RIG_H

#include "gateway/fs/objects/objects.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "net/md5.h"
#include "tests/support/fs_batch_rig.h"

#define RIG_BUCKET       9u
#define RIG_S3_NEW(type) arena_message(&rig.arena, &s3__##type##__descriptor)

static struct rig_bucket {
    uint64_t subvolume;
    bool blocks_acls;
} rig_bucket;

static inline void rig_start_bucket(void)
{
    rig_start();
    rig.store.serve_objects = fs_serve_objects;
    rig_use_no_key();
    rig_bucket = (struct rig_bucket){.subvolume = rig_subvolume("web", 0, 0)};
    CHECK(RIG_CALL(ENABLE_BUCKETS, EnableBuckets, enable_buckets)->error == 0);
}

/* Further calls of the rig are those of a command. */
static inline Fs__Result *rig_try_s3(S3__Call *call)
{
    call->bucket = RIG_BUCKET;
    Fs__ObjectCall *wrapped = FS_MESSAGE(ObjectCall, object_call, .subvolume = rig_bucket.subvolume, .owner = (char *)"owner",
                                         .call = fs_binary(arena_pack(&rig.arena, &call->base)), .changes = s3_call_changes(call),
                                         .blocks_acls = rig_bucket.blocks_acls);
    Fs__Call *outer = FS_CALL(OBJECT_CALL, object_call, wrapped);

    rig_use_no_key();
    outer->uses_leases = true;
    return rig_call(outer);
}

/* An error of S3 must have changed nothing. */
static inline S3__Result *rig_s3_result(const Fs__Result *r)
{
    CHECK(r->error == 0);
    struct bytes packed = fs_bytes(r->object_result->items.len != 0 ? r->object_result->items : r->object_result->result);
    S3__Result *result = arena_unpack(&rig.arena, &s3__result__descriptor, packed);

    CHECK(result != NULL && (result->error == 0 || memory_map.writes == 0));
    return result;
}

static inline S3__Result *rig_s3(S3__Call *call)
{
    return rig_s3_result(rig_try_s3(call));
}

/* Its body has so many needles of that size, and its MD5 follows from both. */
static inline S3__PutObject *rig_new_put(const char *key, uint32_t needles, uint32_t size)
{
    S3__PutObject *put = RIG_S3_NEW(put_object);
    S3__Part *part = RIG_S3_NEW(part);

    put->key = (char *)key;
    put->object = RIG_S3_NEW(object);
    put->part = part;
    part->size = (uint64_t)needles * size;
    part->md5 = (ProtobufCBinaryData){.len = MD5_BYTES, .data = rig_alloc(MD5_BYTES, 1)};
    be64_put((char *)part->md5.data, part->size);
    part->chunks = rig_alloc(needles + 1, sizeof(S3__Chunk *));
    while (part->n_chunks < needles) {
        const Fs__Needle *needle = rig_needle(size);
        S3__Chunk *chunk = RIG_S3_NEW(chunk);

        chunk->volume = needle->volume;
        chunk->key = needle->key;
        chunk->cookie = needle->cookie;
        chunk->size = size;
        chunk->grant = needle->grant;
        part->chunks[part->n_chunks++] = chunk;
    }
    return put;
}

static inline S3__Result *rig_put(S3__PutObject *put)
{
    return rig_s3(S3_CALL(PUT_OBJECT, put_object, put));
}

#endif
