/* A bucket has an entry in the first partition and its rows in another, so creating and deleting take two steps each: the entry
 * is added first and removed last.  Whoever finds an entry without a bucket takes the missing step. */
#include "gateway/s3/admin/buckets.h"

#include "gateway/s3/base/binding_rules.h"

#define CREATE_ATTEMPTS 3u

/* ---- finding ---- */

int s3_admin_get_entry(struct s3_caller c, const char *name, S3__BucketEntry **out)
{
    S3__Name wanted = S3__NAME__INIT;

    wanted.name = (char *)name;
    return s3_caller_call_for_entry(c, S3_CALL(GET_ENTRY, get_entry, &wanted), out);
}

static int require_bucket(struct s3_caller c, const S3__Result *result)
{
    return result->bucket != NULL && result->bucket->entry != NULL ? 0 : s3_caller_incomplete(c);
}

int s3_admin_read_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__Result **out)
{
    static S3__Usage no_usage = S3__USAGE__INIT;
    S3__Result *result = NULL;
    int rc = s3_caller_call(c, entry, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), &result);

    if (rc != 0 || (rc = require_bucket(c, result)) != 0)
        return rc;
    if (result->usage == NULL)
        result->usage = &no_usage;
    *out = result;
    return 0;
}

int s3_admin_find_bucket(struct s3_caller c, const char *name, S3__Result **out)
{
    S3__BucketEntry *entry = NULL;
    int rc = s3_admin_get_entry(c, name, &entry);

    return rc != 0 ? rc : s3_admin_read_bucket(c, entry, out);
}

int s3_admin_get_last_removal(struct s3_caller c, const char *name, S3__RemovedEntry **out)
{
    S3__Name wanted = S3__NAME__INIT;
    S3__Result *result = NULL;

    wanted.name = (char *)name;
    int rc = s3_caller_call(c, NULL, S3_CALL(GET_LAST_REMOVAL, get_last_removal, &wanted), &result);

    if (rc != 0)
        return rc;
    *out = result->removal;
    return *out != NULL && (*out)->entry != NULL ? 0 : s3_caller_incomplete(c);
}

int s3_admin_read_deleted_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__Bucket **out)
{
    S3__Result *result = NULL;
    int rc = s3_caller_call(c, entry, S3_CALL(GET_DELETED_BUCKET, get_deleted_bucket, &(S3__Empty)S3__EMPTY__INIT), &result);

    if (rc == 0 && (rc = require_bucket(c, result)) == 0)
        *out = result->bucket;
    return rc;
}

int s3_admin_list_entries(struct s3_caller c, S3__Result **out)
{
    S3__ListBuckets list = S3__LIST_BUCKETS__INIT;

    list.limit = S3_BUCKETS_MAX;
    return s3_caller_call(c, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &list), out);
}

/* ---- creating and changing ---- */

/* S3_NO_SUCH_BUCKET: the bucket has been deleted. */
static int create_rows(struct s3_caller c, S3__Bucket *settings, S3__Result **out)
{
    return s3_caller_call_in(c, settings, S3_CALL(CREATE_BUCKET, create_bucket, settings), out);
}

static int remove_entry(struct s3_caller c, S3__BucketEntry *entry)
{
    return s3_caller_call(c, NULL, S3_CALL(REMOVE_ENTRY, remove_entry, entry), NULL);
}

int s3_admin_complete_bucket(struct s3_caller c, S3__Bucket *settings, S3__Result **out)
{
    int rc = create_rows(c, settings, out);

    if (rc != S3_NO_SUCH_BUCKET)
        return rc;
    rc = remove_entry(c, settings->entry);
    return rc != 0 ? rc : S3_NO_SUCH_BUCKET;
}

/* The caller has made some call before, so the number of partitions is known. */
static int add_entry(struct s3_caller c, struct bucket_creation *creation)
{
    S3__AddEntry add = S3__ADD_ENTRY__INIT;
    S3__Result *result = NULL;

    add.name = (char *)creation->name;
    if (creation->owner_id != NULL)
        add.key_id = (char *)creation->owner_id;
    add.gives_no_right = creation->gives_no_right;
    add.partitions = partitions_view(c.partitions).count;
    int rc = s3_caller_call(c, NULL, S3_CALL(ADD_ENTRY, add_entry, &add), &result);

    if (rc != 0)
        return rc;
    if (result->n_entries != 1)
        return s3_caller_incomplete(c);
    creation->had_entry = result->existed;
    if (creation->on_entry != NULL)
        rc = creation->on_entry(creation, result->entries[0]);
    creation->settings->entry = result->entries[0];
    return rc;
}

int s3_admin_create_bucket(struct s3_caller c, struct bucket_creation *creation)
{
    for (uint32_t attempt = 0; attempt < CREATE_ATTEMPTS; attempt++) {
        int rc = add_entry(c, creation);

        if (rc != 0)
            return rc;
        rc = s3_admin_complete_bucket(c, creation->settings, &creation->result);
        if (rc != S3_NO_SUCH_BUCKET)
            return rc != 0 ? rc : require_bucket(c, creation->result);
    }
    return error_line_set(c.error, S3_OPERATION_ABORTED, "somebody keeps deleting the bucket '%s'", creation->name);
}

int s3_admin_set_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__Setting setting, S3__Bucket *values, S3__Result **out)
{
    S3__SetBucket set = S3__SET_BUCKET__INIT;

    set.setting = setting;
    set.values = values;
    return s3_caller_call(c, entry, S3_CALL(SET_BUCKET, set_bucket, &set), out);
}

/* ---- removing ---- */

/* The bucket's own holder cannot tell whether it has files.  One that a mount adds meanwhile is not lost, since none is removed.
 * S3_INVALID_BUCKET_STATE: they are removed with their subvolume. */
static int find_no_files(struct s3_caller c, const S3__Bucket *bucket)
{
    S3__List list = S3__LIST__INIT;
    S3__Result *page = NULL;

    list.limit = 1;
    int rc = s3_caller_call_in(c, bucket, S3_CALL(LIST, list, &list), &page);

    if (rc != 0 || page->n_items == 0)
        return rc;
    return error_line_set(c.error, S3_BUCKET_NOT_EMPTY, "the bucket '%s' serves the files of '%s': end that first, with -fs none",
                          bucket->entry->name, bucket->binding->name);
}

int s3_admin_require_no_files(struct s3_caller c, const S3__Bucket *bucket)
{
    int rc = find_no_files(c, bucket);

    return rc == S3_INVALID_BUCKET_STATE ? 0 : rc;
}

int s3_admin_remove_bucket(struct s3_caller c, const S3__Bucket *bucket)
{
    S3__BucketEntry entry = *bucket->entry;
    S3__Result *result = NULL;
    int rc = 0;

    if (bucket->binding != NULL && (rc = find_no_files(c, bucket)) == 0)
        rc = s3_caller_call_in(c, bucket, S3_ABORT_ALL_UPLOADS, NULL);
    if (rc != 0 && rc != S3_INVALID_BUCKET_STATE)
        return rc;
    rc = s3_caller_call_in(c, bucket, S3_CALL(DELETE_BUCKET, delete_bucket, &(S3__Empty)S3__EMPTY__INIT), &result);
    if (rc != 0 && rc != S3_NO_SUCH_BUCKET) /* if the bucket was deleted before, only its entry is left */
        return rc;
    entry.sequencer = result->id;
    entry.had_collections = result->had_collections;
    return remove_entry(c, &entry);
}

/* The creation is completed before the deletion, so that a delayed one cannot leave rows without an entry. */
int s3_admin_remove_lone_entry(struct s3_caller c, S3__BucketEntry *entry)
{
    S3__Bucket plain = S3__BUCKET__INIT;

    plain.entry = entry;
    int rc = create_rows(c, &plain, NULL);

    return rc != 0 && rc != S3_NO_SUCH_BUCKET ? rc : s3_admin_remove_bucket(c, &plain);
}
