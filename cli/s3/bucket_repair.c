#include "cli/s3/bucket_repair.h"

int bucket_relist(struct partition_client *c, struct arena *arena, S3__BucketEntry *own, S3__BucketEntry **listed)
{
    S3__Repair repair = S3__REPAIR__INIT;
    int rc = s3_caller_call_for_entry(holder_caller(c, arena), S3_CALL(RELIST_ENTRY, relist_entry, own), listed);

    if (rc != 0)
        return rc;
    repair.listed = *listed;
    return holder_call(c, arena, own, S3_CALL(REPAIR, repair, &repair), NULL);
}

int bucket_complete(struct partition_client *c, struct arena *arena, const char *name, uint64_t id, bool may_lack_names,
                    enum bucket_completion *out)
{
    S3__Bucket bucket = S3__BUCKET__INIT;
    S3__Result *result = NULL;
    int rc = s3_admin_get_entry(holder_caller(c, arena), name, &bucket.entry);

    *out = BUCKET_UNCHANGED;
    bucket.may_lack_names = may_lack_names;
    if (rc != 0 || bucket.entry->id != id)
        return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
    rc = s3_admin_complete_bucket(holder_caller(c, arena), &bucket, &result);
    if (rc == 0 && !result->existed)
        *out = BUCKET_CREATED;
    if (rc == S3_NO_SUCH_BUCKET)
        *out = BUCKET_REMOVED;
    return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
}
