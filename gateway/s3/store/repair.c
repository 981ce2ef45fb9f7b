/* The check has seen a checkpoint, and requests have gone on since.  They change a counter and the rows alike, so the difference
 * that it has found is still the same. */
#include "gateway/s3/store/repair.h"

#include "gateway/s3/store/garbage_queue.h"
#include "gateway/s3/store/rights_history.h"

/* The arithmetic wraps, as that of a counter that was too low has done. */
static int repair_usage(struct s3_txn *t, const S3__Usage *stored, const S3__Usage *counted)
{
    int rc = s3_txn_load_usage(t);

    if (rc != 0)
        return rc;
    t->usage->objects += counted->objects - stored->objects;
    t->usage->bytes += counted->bytes - stored->bytes;
    t->usage->old_objects += counted->old_objects - stored->old_objects;
    t->usage->old_bytes += counted->old_bytes - stored->old_bytes;
    t->usage->uploads += counted->uploads - stored->uploads;
    t->usage->upload_bytes += counted->upload_bytes - stored->upload_bytes;
    t->usage->trash_objects += counted->trash_objects - stored->trash_objects;
    t->usage->trash_bytes += counted->trash_bytes - stored->trash_bytes;
    return 0;
}

/* A count that is lowered twice would lose data, so it must still be the stored one.  A body that no row had cannot have got
 * one. */
static int repair_references(struct s3_txn *t, const S3__WrongReferences *wrong)
{
    struct row_key k;
    struct bytes row = row_of_pair(&k, ROW_REFERENCES, t->bucket_id, wrong->body);
    uint64_t references = 0;
    int rc = s3_txn_get_number(t, row, &references);

    if (rc != 0)
        return rc;
    if (max_u64(references, 1) != max_u64(wrong->stored, 1))
        return s3_txn_reject(t, S3_OPERATION_ABORTED, "The references have changed meanwhile. Run the check again.");
    if (wrong->counted > 1)
        s3_txn_put_number(t, row, wrong->counted);
    else
        map_delete(t->map, row);
    return wrong->counted == 0 ? garbage_queue_add_body(t, wrong->body) : 0;
}

/* A policy names its bucket, so it cannot apply under another name.  The bucket then becomes private, because the policy may have
 * restricted its public access. */
static int repair_entry(struct s3_txn *t, S3__BucketEntry *listed)
{
    S3__Bucket *b = t->bucket, defaults = S3__BUCKET__INIT;
    struct row_key k;

    if (b == NULL)
        return S3_NO_SUCH_BUCKET;
    if (listed->id != t->bucket_id || listed->partition != t->holder->index)
        return S3_INVALID_ARGUMENT;
    if (b->entry == NULL || strcmp(b->entry->name, listed->name) != 0) {
        int rc = policy_replace_in_bucket(t, b, defaults.policy);

        if (rc != 0)
            return rc;
        b->acl = defaults.acl;
        b->public_get = false;
    }
    b->entry = listed;
    return s3_txn_put(t, row_of_number(&k, ROW_BUCKET, t->bucket_id), &b->base);
}

static int accept_loss(struct s3_txn *t)
{
    struct row_key k;

    if (t->bucket == NULL)
        return 0;
    t->bucket->may_lack_names = false;
    return s3_txn_put(t, row_of_number(&k, ROW_BUCKET, t->bucket_id), &t->bucket->base);
}

int s3_serve_repair(struct s3_txn *t, const S3__Call *call)
{
    const S3__Repair *repair = call->repair;
    int rc = repair->stored != NULL && repair->counted != NULL ? repair_usage(t, repair->stored, repair->counted) : 0;

    if (rc == 0 && repair->listed != NULL)
        rc = repair_entry(t, repair->listed);
    if (rc == 0 && repair->accepts_loss)
        rc = accept_loss(t);
    return rc == 0 && repair->references != NULL ? repair_references(t, repair->references) : rc;
}
