/* The digests of one body: those that the gateway stores, and those that the client asks it to verify.  Private to this directory.
 * The functions that take a request follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_DATA_DIGESTS_H
#define DFS_GATEWAY_S3_DATA_DIGESTS_H

#include "gateway/s3/base/checksum.h"
#include "gateway/s3/base/request.h"

/* Its owner zeroes it. */
struct digests {
    S3__ChecksumKind kind; /* of the checksum */
    uint8_t md5_value[MD5_BYTES], checksum_value[CHECKSUM_BYTES_MAX]; /* after digests_verify() */

    bool has_md5;
    struct md5 md5;

    /* private */
    struct checksum_state checksum, sha256;
    bool expects_md5, expects_sha256, expects_checksum, is_in_trailer;
    uint8_t expected_md5[MD5_BYTES], expected_checksum[CHECKSUM_BYTES_MAX];
};

/* Notes what the request's body must hash to.  Without `with_checksum`, its x-amz-checksum-* headers are ignored. */
bool digests_expect(struct digests *d, struct s3_request *r, bool with_checksum);
/* Prepares to compute what is expected, and also the MD5 and a checksum if the arguments ask for them. */
bool digests_begin(struct digests *d, struct s3_request *r, bool with_md5, S3__ChecksumKind kind);
/* These two may run on any thread, one at a time. */
void digests_update(struct digests *d, struct bytes in);
void digests_update_but_md5(struct digests *d, struct bytes in);
/* After the end of the body: computes the values, and compares them with what is expected. */
bool digests_verify(struct digests *d, struct s3_request *r);
/* Allowed in any state. */
void digests_release(struct digests *d);

#endif
