/* Lets the load engine use an S3 endpoint instead of a cluster's own API.
 *
 * An object is known by the number in its fid.key, from 1 on.  Its S3 key is the prefix and a hash of that number, so that keys
 * arrive in random order.  Requests are in path style, with signed headers and an unsigned payload, and are never repeated. */
#ifndef DFS_BENCH_LOAD_LOAD_S3_H
#define DFS_BENCH_LOAD_LOAD_S3_H

#include <stdatomic.h>
#include <stdint.h>

#include "net/addr.h"
#include "net/sys/rand.h"

#define LOAD_S3_PAGE 1000u    /* keys of one list */
#define LOAD_S3_TEXT_MAX 101u /* of each text below, with its NUL */
#define LOAD_S3_VERSION_MAX 256u /* of a version id, with its NUL */
#define LOAD_S3_ENDPOINTS_MAX 64u

/* The caller fills it in, and it outlives the engine.  Bucket and prefix need no escaping. */
struct load_s3 {
    struct addr addrs[LOAD_S3_ENDPOINTS_MAX]; /* looked up; each slot uses one of them */
    uint32_t addr_count;
    const char *region, *key_id, *secret, *bucket, *prefix;
    atomic_uint_least64_t last_number; /* each LOAD_WRITE takes the next */
};

/* For load_op.target. */
enum load_s3_target {
    LOAD_S3_OBJECT,
    LOAD_S3_LIST,   /* LOAD_READ: lists a page that must begin with the object, and sets size_bytes to that of the response */
    LOAD_S3_BUCKET, /* LOAD_OVERWRITE: creates the bucket, unless it exists or the key may not */
};

/* The hash in an object's key.  Keys sort as their hashes do. */
static inline uint64_t load_s3_hash(uint64_t number)
{
    return rand_mix64(number);
}

#endif
