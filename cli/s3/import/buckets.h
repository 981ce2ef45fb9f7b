/* The buckets of an import, in the phases of import.h.  A new bucket is created with all its settings in one transaction, so no
 * object is ever stored without its lock.  One that exists changes only with -overwrite, and under the guards of provisioning.
 * Main thread. */
#ifndef DFS_CLI_S3_IMPORT_BUCKETS_H
#define DFS_CLI_S3_IMPORT_BUCKETS_H

#include "cli/s3/import/import.h"

/* Zeroed, it is empty. */
struct imported_buckets {
    struct imported_bucket *items; /* their names point into im->buckets */
    size_t count, cap;
};

/* The three phases.  buckets_release() follows any of them. */
int buckets_read(struct import *im, struct imported_buckets *b);
int buckets_plan(struct import *im, struct imported_buckets *b);
int buckets_apply(struct import *im, const struct imported_buckets *b);
void buckets_release(struct imported_buckets *b);

#endif
