/* Which headers and tags an object may have, whether a request has brought them or a mount has written them.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_METADATA_RULES_H
#define DFS_GATEWAY_S3_BASE_METADATA_RULES_H

#include "gateway/s3/base/error.h"
#include "needle/bytes.h"
#include "net/pb/s3.pb-c.h"

#define S3_USER_PREFIX     BYTES_LIT("x-amz-meta-")
#define S3_REDIRECT_HEADER "x-amz-website-redirect-location"
#define S3_CONTENT_HEADERS 7u
#define S3_OBJECT_TAGS_MAX 10u

/* The headers that are stored besides user metadata. */
struct s3_content_header {
    const char *stored, *sent, *override, *fallback;
    bool is_for_caches;
};
extern const struct s3_content_header s3_content_headers[S3_CONTENT_HEADERS];

/* The name may be in any case. */
bool s3_header_is_stored(struct bytes name, struct bytes value);

/* Adds up the stored headers of one object.  It begins zeroed. */
struct s3_header_tally {
    size_t count, bytes, user_bytes;
    bool has_invalid;
};
void s3_header_tally_add(struct s3_header_tally *tally, struct bytes name, struct bytes value);
/* S3_OK, InvalidArgument or MetadataTooLarge.  *message is static, and empty for the error's usual text. */
enum s3_error s3_header_tally_error(const struct s3_header_tally *tally, const char **message);

/* Sorts the pairs by name, and returns whether the names differ. */
bool s3_pairs_sort(S3__Pair **pairs, size_t count);
/* Whether the object has exactly these tags.  Both lists are sorted. */
bool s3_has_tags(const S3__Object *object, S3__Pair *const *tags, size_t count);
/* Whether the object has the tags that the call expects, if it expects any. */
bool s3_has_expected_tags(const S3__Object *object, const S3__SetObject *set);
/* Sorts the tags by name.  Returns NULL, or the static message of an InvalidTag.  It does not limit their number. */
const char *s3_tags_check(S3__Pair **tags, size_t count);

#endif
