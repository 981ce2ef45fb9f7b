/* The restore of objects from a bucket in the backup to one in the cluster.  The functions block, and fail as run.h describes. */
#ifndef DFS_CLI_RESTORE_BUCKET_COPY_H
#define DFS_CLI_RESTORE_BUCKET_COPY_H

#include "cli/restore/run.h"
#include "cli/s3/address.h"
#include "cli/s3/holder_call.h"

/* The workers only read it. */
struct bucket_copy {
    struct s3_address from, to;
    struct saved_map *catalog, *rows; /* the first partition, and that of the source */
    S3__Bucket *source, *target;      /* each has its entry */
    bool lacks_target;                /* a dry run has not created it */
    bool is_created;                  /* by this run, under a name that was free; or a dry run would do so */
    const char *collection;           /* -collection, where "" is the base; NULL: the target chooses by the class */
};

static inline bool bucket_copy_renames(const struct bucket_copy *b)
{
    return strcmp(b->from.bucket, b->to.bucket) != 0;
}

/* Finds the target, or creates it with the settings of the source.  It is in the worker's arena. */
int bucket_copy_open_target(struct worker *w, struct bucket_copy *b);

/* Copies a version of the source with its content to that key.  S3_PRECONDITION_FAILED, without a cause: see RestoreObject in
 * net/pb/s3.proto. */
int bucket_copy_version(struct worker *w, const struct bucket_copy *b, char *key, const S3__Object *version, bool is_current);
/* Whether all chunks of an object of the target can be read. */
bool bucket_copy_is_readable(struct worker *w, const struct bucket_copy *b, const S3__Object *object);

#endif
