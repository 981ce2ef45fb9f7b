/* Copies one version of an object.  Its chunks are copied as they are stored, so an encrypted one needs no key. */
#include "cli/restore/bucket_copy.h"

#include <stdlib.h>

#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/grant_service.h"
#include "gateway/s3/store/rows.h"
#include "gateway/service/outcome.h"
#include "needle/err.h"
#include "needle/s3_chunk.h"

#define UPLOAD_OWNER "dfs restore" /* no key has such a name */

struct id_source {
    struct grant_pool pool;
    struct writer writer;
};

/* Calls the target as holder_call() does.  The result is valid until the worker's next call. */
static int bucket_copy_call(struct worker *w, const struct bucket_copy *b, S3__Call *call, S3__Result **out)
{
    arena_release(&w->cluster.arena);
    return holder_call(&w->cluster.client, &w->cluster.arena, b->target->entry, call, out);
}

/* The same with a cause for each error but S3_PRECONDITION_FAILED. */
static int change(struct worker *w, const struct bucket_copy *b, S3__Call *call, S3__Result **out)
{
    int rc = bucket_copy_call(w, b, call, out);

    if (rc == 0 || rc == S3_PRECONDITION_FAILED)
        return rc;
    if (outcome_is_failure(rc) || rc == S3_INSUFFICIENT_STORAGE || rc == S3_QUOTA_EXCEEDED || rc == S3_NO_SUCH_BUCKET)
        return worker_call_failed(w);
    return worker_reject(w, "%s", w->cluster.client.admin.error);
}

static struct fid fid_of(const S3__Chunk *chunk)
{
    return (struct fid){.volume_id = chunk->volume, .cookie = chunk->cookie, .key = chunk->key};
}

/* ---- chunks ---- */

static const char *collection_for(const struct bucket_copy *b, const S3__Object *object)
{
    return b->collection != NULL ? b->collection : s3_collection_for(b->target, object->storage_class);
}

static int open_grants(struct worker *w)
{
    struct partition_client *client = &w->cluster.client;

    if (w->grants != NULL)
        return 0;
    struct id_source *ids = calloc(1, sizeof *ids);
    if (ids == NULL)
        return DFS_ENOMEM;
    ids->writer.client = client->admin.client.objects;
    grant_pool_init(&ids->pool, &ids->writer, &client->partitions, &s3_grant_service, &client->partitions);
    w->grants = &ids->pool;
    w->grants_owner = ids;
    return 0;
}

/* Changes the chunk so that it names the copy. */
static int copy_chunk(struct worker *w, const struct bucket_copy *b, const char *collection, S3__Chunk *chunk,
                      struct granted_id *id)
{
    struct fid fid = fid_of(chunk);
    struct backup_record record;
    struct s3_block_sums sums;
    int rc = backup_reader_read(w->run->reader, &fid, BACKUP_WRITTEN_ONCE, &record);

    if (rc != 0)
        return worker_unreadable(w, &fid, rc);
    s3_block_sums_init(&sums);
    s3_block_sums_add(&sums, record.data);
    const struct chunk_put put = {.partition = b->target->entry->partition,
                                  .collection = collection,
                                  .needle = record.data,
                                  .headers = s3_block_sums_header(&sums),
                                  .has_crc = true,
                                  .crc = sums.crc,
                                  .date_s = S3_CHUNK_DATE_S};
    rc = worker_put(w, &put, id);
    free(record.memory);
    chunk->volume = id->fid.volume_id;
    chunk->key = id->fid.key;
    chunk->cookie = id->fid.cookie;
    chunk->grant = id->grant_id;
    return rc;
}

/* Copies the chunks of a part of that object, and then sends the call that has this part. */
static int send_part(struct worker *w, const struct bucket_copy *b, const S3__Object *object, S3__Part *part, S3__Call *call)
{
    struct granted_id *ids = calloc(part->n_chunks + 1, sizeof *ids);

    if (ids == NULL)
        return DFS_ENOMEM;
    int rc = open_grants(w);
    for (size_t i = 0; i < part->n_chunks && rc == 0; i++)
        rc = copy_chunk(w, b, collection_for(b, object), part->chunks[i], &ids[i]);
    if (rc == 0)
        rc = change(w, b, call, NULL);
    for (size_t i = 0; i < part->n_chunks; i++)
        granted_id_release(&ids[i]);
    free(ids);
    return rc;
}

static int read_part_row(const struct bucket_copy *b, enum row_type type, uint64_t body, uint32_t number, struct arena *a,
                         S3__Part **out)
{
    struct row_key k;

    return saved_map_get_message(b->rows, row_of_part(&k, type, b->source->entry->id, body, number), a, &s3__part__descriptor, out);
}

/* The same as send_part() for a part whose chunks are in a row of their own. */
static int send_stored_part(struct worker *w, const struct bucket_copy *b, const S3__Object *object, S3__Part *part, S3__Call *call)
{
    struct arena arena = {0};
    S3__Part *content;
    int rc = read_part_row(b, ROW_CHUNKS, object->body, part->number, &arena, &content);

    if (rc == 0) {
        part->chunks = content->chunks;
        part->n_chunks = content->n_chunks;
        rc = send_part(w, b, object, part, call);
        part->chunks = NULL;
        part->n_chunks = 0;
    }
    arena_release(&arena);
    return rc;
}

static int copy_single(struct worker *w, const struct bucket_copy *b, S3__RestoreObject restore)
{
    const S3__Object *object = restore.object;
    S3__Call *call = S3_CALL(RESTORE_OBJECT, restore_object, &restore);
    S3__Part part = S3__PART__INIT;
    S3__Chunk chunk = S3__CHUNK__INIT;
    S3__Chunk *chunks[] = {&chunk};

    part.number = 1;
    part.size = object->size;
    part.md5 = object->md5;
    part.checksum = object->checksum;
    restore.part = &part;
    if (object->chunk == NULL && object->size != 0)
        return send_stored_part(w, b, object, &part, call);
    if (object->chunk != NULL) {
        chunk = *object->chunk;
        part.chunks = chunks;
        part.n_chunks = 1;
    }
    return send_part(w, b, object, &part, call);
}

/* ---- objects with parts ---- */

static int abort_upload(struct worker *w, const struct bucket_copy *b, char *key, uint64_t id)
{
    S3__Upload upload = S3__UPLOAD__INIT;

    upload.key = key;
    upload.id = id;
    int rc = bucket_copy_call(w, b, S3_CALL(ABORT_UPLOAD, abort_upload, &upload), NULL);
    return rc == S3_NO_SUCH_UPLOAD ? 0 : rc;
}

/* A restore that was killed may have left one. */
static int abort_earlier_uploads(struct worker *w, const struct bucket_copy *b, char *key, struct arena *a)
{
    S3__List list = S3__LIST__INIT;
    S3__Result *result;

    list.listing = S3__LISTING__UPLOADS;
    list.prefix = key;
    list.limit = S3_PAGE_MAX;
    int rc = holder_call(&w->cluster.client, a, b->target->entry, S3_CALL(LIST, list, &list), &result);
    for (size_t i = 0; rc == 0 && i < result->n_items; i++) {
        const S3__Item *item = result->items[i];

        if (item->object != NULL && strcmp(item->key, key) == 0 && strcmp(item->object->owner, UPLOAD_OWNER) == 0)
            rc = abort_upload(w, b, key, item->object->body);
    }
    if (rc != 0)
        return worker_call_failed(w);
    return 0;
}

static int create_upload(struct worker *w, const struct bucket_copy *b, char *key, uint64_t *out)
{
    S3__CreateUpload create = S3__CREATE_UPLOAD__INIT;
    S3__Object upload = S3__OBJECT__INIT;
    S3__Result *result;

    upload.owner = (char *)UPLOAD_OWNER;
    create.key = key;
    create.object = &upload;
    int rc = change(w, b, S3_CALL(CREATE_UPLOAD, create_upload, &create), &result);
    if (rc != 0)
        return rc;
    if (result->object == NULL)
        return worker_fail(w, "the gateway's response is incomplete");
    *out = result->object->body;
    return 0;
}

/* Reads the parts without their chunks. */
static int read_parts(const struct bucket_copy *b, uint64_t body, struct arena *a, S3__CompleteUpload *out)
{
    struct part_list list;
    struct row_key k;
    struct bytes value;
    int rc = saved_map_get(b->rows, row_of_pair(&k, ROW_PART_LIST, b->source->entry->id, body), a, &value);

    if (rc == 0)
        rc = part_list_open(value, &list);
    if (rc != 0)
        return rc;
    out->parts = arena_array(a, list.count, sizeof(S3__Part *));
    if (out->parts == NULL)
        return DFS_ENOMEM;
    out->n_parts = list.count;
    for (uint32_t i = 0; i < list.count && rc == 0; i++)
        rc = read_part_row(b, ROW_PART, body, part_list_number(list, i), a, &out->parts[i]);
    return rc;
}

static int copy_parts(struct worker *w, const struct bucket_copy *b, S3__RestoreObject restore)
{
    S3__CompleteUpload complete = S3__COMPLETE_UPLOAD__INIT;
    S3__PutPart put = S3__PUT_PART__INIT;
    struct arena arena = {0};
    int rc = read_parts(b, restore.object->body, &arena, &complete);

    if (rc == 0)
        rc = abort_earlier_uploads(w, b, restore.key, &arena);
    if (rc == 0)
        rc = create_upload(w, b, restore.key, &complete.upload);
    put.key = restore.key;
    put.upload = complete.upload;
    put.is_restored = true;
    for (size_t i = 0; i < complete.n_parts && rc == 0; i++) {
        put.part = complete.parts[i];
        rc = send_stored_part(w, b, restore.object, put.part, S3_CALL(PUT_PART, put_part, &put));
    }
    complete.key = restore.key;
    complete.has_size = true;
    complete.size = restore.object->size;
    complete.checksum = restore.object->checksum;
    restore.upload = &complete;
    if (rc == 0)
        rc = change(w, b, S3_CALL(RESTORE_OBJECT, restore_object, &restore), NULL);
    if (rc != 0 && complete.upload != 0)
        (void)abort_upload(w, b, restore.key, complete.upload); /* or else the next run does */
    arena_release(&arena);
    return rc;
}

/* ---- versions ---- */

int bucket_copy_version(struct worker *w, const struct bucket_copy *b, char *key, const S3__Object *version, bool is_current)
{
    S3__RestoreObject restore = S3__RESTORE_OBJECT__INIT;
    S3__Object object = *version;

    if (w->run->options->dry_run)
        return 0;
    if (bucket_copy_renames(b))
        object.acl = S3__ACL__PRIVATE;
    if (!b->target->lock_enabled) {
        object.lock_mode = S3__LOCK_MODE__UNLOCKED;
        object.retain_until_ms = 0;
        object.has_legal_hold = false;
        object.legal_hold = false;
    }
    object.collection_hash = object.is_marker ? 0 : s3_collection_hash(collection_for(b, &object));
    restore.key = key;
    restore.object = &object;
    restore.is_current = is_current;
    restore.overwrites = w->run->options->overwrite;
    if (object.is_marker)
        return change(w, b, S3_CALL(RESTORE_OBJECT, restore_object, &restore), NULL);
    if (object.parts != 0)
        return copy_parts(w, b, restore);
    return copy_single(w, b, restore);
}

bool bucket_copy_is_readable(struct worker *w, const struct bucket_copy *b, const S3__Object *object)
{
    S3__Locate locate = S3__LOCATE__INIT;

    if (object->chunk != NULL) {
        struct fid fid = fid_of(object->chunk);

        return worker_can_read(w, &fid);
    }
    locate.body = object->body;
    while (locate.offset < object->size) {
        S3__Result *result;

        if (bucket_copy_call(w, b, S3_CALL(LOCATE, locate, &locate), &result) != 0 || result->n_chunks == 0)
            return false;
        for (size_t i = 0; i < result->n_chunks; i++) {
            struct fid fid = fid_of(result->chunks[i]);

            if (result->chunks[i]->size == 0 || !worker_can_read(w, &fid))
                return false;
            locate.offset += result->chunks[i]->size;
        }
    }
    return true;
}
