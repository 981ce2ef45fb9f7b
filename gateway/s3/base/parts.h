/* The rules for parts and for the completion of a multipart upload, which the holders of ordinary buckets and of file systems
 * share.  Pure; any thread.  A function that returns int returns 0, an enum s3_error, or a negative DFS_E* code. */
#ifndef DFS_GATEWAY_S3_BASE_PARTS_H
#define DFS_GATEWAY_S3_BASE_PARTS_H

#include "gateway/s3/base/error.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/part_list.h"
#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

/* The messages of an InvalidRequest. */
#define S3_NO_FULL_CHECKSUM "Only a CRC can be a checksum of the full object."
#define S3_OTHER_ALGORITHM  "The part's checksum algorithm is not that of the upload."
#define S3_OTHER_SIZE       "The parts do not add up to the announced size."

/* Whether it has a known algorithm, and a value of that one's length. */
bool checksum_is_whole(const S3__Checksum *checksum);
/* Validates the sizes and sums of a part that a call has brought, and removes a checksum without an algorithm. */
enum s3_error s3_part_check(S3__Part *part);
/* Removes a new upload's checksum if it has no known algorithm.  False: S3_NO_FULL_CHECKSUM. */
bool s3_upload_accept_checksum(S3__Object *upload);
/* False: S3_OTHER_ALGORITHM. */
bool s3_part_suits_upload(const S3__Part *part, const S3__Object *upload);

/* The holder calls the next three in this order, for a list of 1 to S3_PARTS_MAX parts. */

/* The numbers must ascend, up to S3_PARTS_MAX. */
enum s3_error s3_completion_check_order(const S3__CompleteUpload *c);
/* `parts` has the stored part for each that is listed, or NULL.  DFS_ECORRUPT. */
int s3_completion_check_parts(const S3__CompleteUpload *c, S3__Part *const *parts);

struct s3_completion {
    struct arena *arena;
    const S3__CompleteUpload *call;
    S3__Part *const *parts; /* as stored; their checksums may be overwritten */
    /* These are results. */
    struct bytes list;   /* a part list, in the arena */
    const char *message; /* static; NULL unless an error has a text of its own */
};
/* Sets the size, the parts, the MD5 and the checksum of the object with which the upload was created.  DFS_ENOMEM. */
int s3_completion_assemble(struct s3_completion *completion, S3__Object *object);

/* For a call that may repeat the one which has assembled the object.  S3_NO_SUCH_UPLOAD: it lists other parts.  S3_BAD_DIGEST. */
int s3_completion_compare(struct arena *a, const S3__CompleteUpload *c, const S3__Object *object);

#endif
