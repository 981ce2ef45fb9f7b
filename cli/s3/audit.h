/* Compares the rows of one checkpoint of a partition with each other, and with a list of needles.  Its temporary files take
 * 64 bytes for each version, and twice that while they are sorted.  One thread. */
#ifndef DFS_CLI_S3_AUDIT_H
#define DFS_CLI_S3_AUDIT_H

#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/service/arena.h"
#include "gateway/tools/journal/needle_inventory.h"
#include "net/pb/s3.pb-c.h"

struct audit_bucket {
    uint64_t id;
    char name[S3_BUCKET_NAME_MAX + 1]; /* "" if no row has it */
    bool exists, is_deleted;
    bool may_lack_names; /* see Bucket in s3.proto */
    bool has_binding;
    uint32_t generation;
    S3__Usage stored, counted;
    uint64_t queued_trash; /* its trash rows according to the garbage queue */
    uint32_t collection_hashes[S3_STORAGE_CLASSES];
    uint64_t misplaced_bytes; /* of its chunks in other collections; copies that share one may count again */
    const char *misplaced_in; /* one of those, from the inventory */
};

/* An entry of the first partition's list of buckets. */
struct audit_entry {
    uint64_t id;
    char name[S3_BUCKET_NAME_MAX + 1];
    uint32_t partition, generation;
};

/* A needle that a row names. */
struct audit_chunk {
    struct fid fid;
    uint64_t body;
};

/* A body whose rows contradict each other. */
struct audit_body {
    uint64_t body, bucket;
    uint64_t stored, counted; /* references; they are equal if only the other fault applies */
    bool is_incomplete;       /* a version has this body, but its parts do not add up to the version's size */
};

/* The caller zeroes it and sets `inventory`. */
struct audit {
    struct needle_inventory *inventory;

    struct { struct audit_bucket *v; size_t count, cap; } buckets; /* in the order of their ids */
    struct { struct audit_entry *v; size_t count, cap; } entries;
    /* After audit_finish(): not in the inventory, so lost or written after the listing. */
    struct { struct audit_chunk *v; size_t count, cap; } unlisted;
    struct { struct audit_body *v; size_t count, cap; } faulty;    /* after audit_finish(), in the order of their ids */
    uint64_t corrupt_rows; /* they cannot be decoded, or have a type that this release does not know */

    /* private */
    struct paged_array facts, chunks;
};

/* Takes a row; their order matters only for misplaced_bytes, which counts those after the bucket's own.  DFS_ENOMEM. */
int audit_row(struct audit *a, struct bytes row, struct bytes value);
/* Marks the needles and fills in `unlisted` and `faulty`, after the last row.  Returns the errors of a paged array. */
int audit_finish(struct audit *a);
void audit_release(struct audit *a);

/* The bucket with that id, or NULL.  Valid until the next row. */
struct audit_bucket *audit_find_bucket(const struct audit *a, uint64_t id);
/* The version in a row of objects, versions or trash, or the upload in a row of uploads.  NULL for any other row, or a corrupt
 * one. */
S3__Object *audit_decode_object(struct arena *arena, struct bytes row, struct bytes value);

#endif
