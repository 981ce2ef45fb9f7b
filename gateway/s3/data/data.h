/* Moves the content of objects between clients and needles.  It cuts content into chunks, hashes and encrypts them on a pool of
 * threads, and writes them under ids that the bucket's partition has granted.  A request that finds no memory for a chunk waits
 * for it.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_DATA_DATA_H
#define DFS_GATEWAY_S3_DATA_DATA_H

#include "gateway/s3/base/request.h"

/* Reads the key file and starts the threads, or shares those and the memory with g->main, whose data is freed last.  Blocks.  Logs
 * the cause of an error. */
int s3_data_new(struct s3_gateway *g, struct s3_data **out);
/* Returns the grants that no request uses, and then calls stopped(). */
void s3_data_stop(struct s3_data *d, void (*stopped)(void *arg), void *arg);
/* After the requests on all loops have ended, and before the partitions are freed.  NULL is allowed. */
void s3_data_free(struct s3_data *d);

/* ---- encryption ---- */

/* The key of a body, in the request's arena.  Wherever one is expected, NULL means that the body is not encrypted. */
struct s3_body_key;

/* Whether the request should still wait, because it may need a master key, and the leader has not compared those yet. */
bool s3_awaits_key_comparison(const struct s3_request *r);
/* For a new object or upload: follows the request's encryption headers or the bucket's default, and sets object->cipher. */
bool s3_new_body_key(struct s3_request *r, S3__Object *object, struct s3_body_key **key);
/* For a copy that shares a body which is not encrypted, or is under SSE-S3: wraps its key with the newest master key. */
bool s3_share_body_key(struct s3_request *r, S3__Object *object, const struct s3_body_key *key);
/* For an object or upload that exists: checks the customer's key in the request's headers, or in its copy-source headers. */
bool s3_open_body_key(struct s3_request *r, const S3__Object *object, bool is_copy_source, struct s3_body_key **key);
/* Adds the encryption headers of that object to the response. */
void s3_put_cipher_headers(struct s3_request *r, const S3__Object *object);

/* ---- content ---- */

/* The part has size, md5, checksum and chunks, and is in the request's arena.  Its grants stay open until the request ends. */
typedef void s3_part_step(struct s3_request *r, S3__Part *part);

/* How content is to be stored. */
struct s3_storage {
    S3__StorageClass storage_class;
    S3__ChecksumKind checksum; /* unless it is NO_CHECKSUM, the part gets one of that kind, and the request may not name another */
    const struct s3_body_key *key;
    bool is_part; /* of a multipart upload */
};

/* Stores the request's content in its bucket's collection for that class, or as the content of a file if the bucket has a binding.
 * Verifies content_sha256, Content-MD5 and the checksum in a header or trailer. */
void s3_store_content(struct s3_request *r, struct s3_storage how, s3_part_step *next);
/* For a bucket with a binding: finds the bytes that the quotas of its files have left, or UINT64_MAX if there is none.  Unless it
 * is to be exact, the number may be a second old, and `next` may be called before this returns. */
void s3_find_quota_left(struct s3_request *r, bool is_exact, void (*next)(struct s3_request *r, uint64_t bytes));
/* Receives the request's body into `document`, and verifies the same.  x-amz-checksum-* is not verified for
 * CompleteMultipartUpload, where it describes the object. */
void s3_receive_document(struct s3_request *r, s3_step *next);

/* A range of an object.  What it points to is valid as long as the request. */
struct s3_extent {
    const S3__Bucket *bucket;
    const S3__Object *object;
    const struct s3_body_key *key;
    uint64_t offset, length;
};

/* Responds with the extent.  When its first bytes have been read and verified, begin() calls s3_begin() and adds the headers.  A
 * later failure closes the connection.  If the object is a file that is overwritten before then, outdated() is called instead. */
void s3_send_content(struct s3_request *r, const struct s3_extent *from, s3_step *begin, s3_step *outdated);
/* Stores a copy of the extent in the same way.  *from must last as long as the request. */
void s3_copy_content(struct s3_request *r, const struct s3_extent *from, struct s3_storage how, s3_part_step *next);

#endif
