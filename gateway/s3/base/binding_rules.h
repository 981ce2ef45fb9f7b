/* Which settings a bucket may have if it serves the files of a file system, and what the end of that needs.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BINDING_RULES_H
#define DFS_GATEWAY_S3_BASE_BINDING_RULES_H

#include "gateway/s3/base/call.h"

/* The call that precedes the end of a binding, and the deletion of a bucket that has one.  Afterwards nobody could reach the open
 * uploads, which count toward the quota of the files.  It lives until the end of the block. */
#define S3_ABORT_ALL_UPLOADS S3_CALL(ABORT_UPLOAD, abort_upload, &(S3__Upload)S3__UPLOAD__INIT)

#define S3_SERVES_OTHER_FILES "The bucket serves other files. End that first, with -fs none."

/* `b` may be NULL. */
static inline bool s3_has_same_files(const S3__Binding *a, const S3__Binding *b)
{
    return b != NULL && a->file_system == b->file_system && a->subvolume == b->subvolume;
}

/* Returns NULL, or a static message that names a setting of the bucket which does not apply to files. */
const char *s3_objection_to_binding(const S3__Bucket *b);

/* A checksum of a bound bucket's binding, and of the settings that decide who may use the files. */
uint32_t s3_access_crc(const S3__Bucket *b);
/* Since when (Unix time) it has had those.  UINT64_MAX: that is unknown, because release 0.7.0 has stored them.  A restore compares
 * it with the time of the files. */
uint64_t s3_access_changed_ms(const S3__Bucket *b);
/* Dates those settings of a bound bucket, unless their date is known.  Returns whether it has. */
bool s3_access_date(S3__Bucket *b, uint64_t now_ms);

#endif
