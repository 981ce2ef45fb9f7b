/* An ordinary bucket names its collections itself.  Those of a file system are known only to its holder. */
#include "gateway/s3/data/destination.h"

#include "gateway/fs/base/format.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/data/context.h"
#include "needle/check.h"

static void prepare_grants(struct s3_destination *d, struct s3_request *r)
{
    if (d->bytes_max != 0)
        grant_pool_prepare(d->grants, d->collection, d->partition, d->bytes_max < S3_PART_MAX ? d->bytes_max : 0);
    d->next(r, d);
}

static void on_file_target(struct s3_request *r, const struct file_target *target, void *arg)
{
    struct s3_destination *d = arg;

    d->grants = target->grants;
    d->collection = target->collection;
    d->hash = s3_collection_hash(d->collection) + d->partition + 1; /* the holder may fail while the collection works */
    prepare_grants(d, r);
}

void s3_destination_find(struct s3_destination *d, struct s3_request *r, const struct s3_storage *how, uint64_t bytes_max,
                         void (*next)(struct s3_request *r, struct s3_destination *d))
{
    const S3__Binding *binding = r->bucket->binding;

    *d = (struct s3_destination){.collection = "", .data = r->gateway->data, .bytes_max = bytes_max, .next = next};
    if (binding == NULL) {
        d->form = how->key != NULL ? STORED_ENCRYPTED : STORED_PLAIN;
        d->grants = &d->data->grants;
        d->partition = r->bucket->entry->partition;
        d->collection = s3_collection_for(r->bucket, how->storage_class);
        d->hash = s3_collection_hash(d->collection);
        prepare_grants(d, r);
        return;
    }
    CHECK(how->key == NULL);
    d->form = STORED_IN_BLOCKS;
    d->may_be_inline = !how->is_part; /* only the beginning of a file is stored in rows */
    d->partition = binding->partition;
    if (d->may_be_inline && bytes_max <= FS_INLINE_BYTES)
        next(r, d);
    else
        file_targets_find(&d->data->files, r, false, on_file_target, d);
}

uint32_t s3_destination_needle_bytes(const struct s3_destination *d, uint32_t content_bytes)
{
    if (d->form == STORED_PLAIN)
        return content_bytes;
    return d->form == STORED_ENCRYPTED ? cipher_stored_bytes(content_bytes) : fs_stored_bytes(content_bytes);
}

/* A pool knows only its own collections, but those of buckets and of file systems share the buffers. */
bool s3_destination_fails_apart(const struct s3_destination *d)
{
    if (d->grants == NULL)
        return false;
    if (grant_pool_fails_apart(d->grants, d->collection))
        return true;
    return file_targets_are_used(&d->data->files) && s3_destination_is_stalled(d);
}

bool s3_destination_is_stalled(const struct s3_destination *d)
{
    return d->grants != NULL && grant_pool_is_stalled(d->grants, d->collection);
}

void s3_destination_fail(const struct s3_destination *d, struct s3_request *r, enum s3_error error)
{
    if (error == S3_INSUFFICIENT_STORAGE && d->collection[0] != '\0')
        s3_failf(r, error, "The collection '%s' is out of space.", d->collection);
    else
        s3_fail(r, error);
}

void s3_destination_spread_blocks(char *buffer, uint32_t content_bytes)
{
    for (uint32_t end = content_bytes; end > FS_BLOCK_BYTES;) {
        size_t block = (end - 1) / FS_BLOCK_BYTES;
        uint32_t start = (uint32_t)block * FS_BLOCK_BYTES;

        memmove(buffer + block * FS_STORED_BLOCK_BYTES, buffer + start, end - start);
        end = start;
    }
}
