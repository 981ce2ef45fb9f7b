/* The rows are in the order of the list, by key and then by age.  It reads one for each item, and seeks past the others of a common
 * prefix. */
#include "gateway/fs/objects/upload_list.h"

#include "gateway/fs/store/upload_rows.h"
#include "gateway/s3/base/object_key.h"

struct upload_list {
    struct object_txn *objects;
    uint64_t bucket;
    struct bytes prefix, delimiter;
    struct map_cursor *cursor;
};

/* The lowest row above all whose objects' keys begin with `prefix`. */
static struct bytes row_past(struct row_key *out, const struct upload_list *l, struct bytes prefix)
{
    struct row_key k;

    return row_after(out, fs_upload_prefix(&k, l->objects->call->subvolume, l->bucket, prefix));
}

/* The lowest row that follows the call's markers. */
static struct bytes row_past_markers(struct row_key *k, const struct upload_list *l, const S3__List *list)
{
    struct bytes after = bytes_of(list->after_key, strnlen(list->after_key, S3_KEY_MAX)); /* the same keys follow a longer text */
    struct bytes listed = s3_key_begins_with(after, l->prefix) ? common_prefix_of(after, l->prefix.n, l->delimiter) : BYTES_NONE;
    struct fs_upload_name last = {.subvolume = l->objects->call->subvolume, .bucket = l->bucket, .key = after, .id = UINT64_MAX};

    if (listed.n != 0)
        return row_past(k, l, listed);
    if (list->after_version != NULL && list->after_key[after.n] == '\0')
        last.id = list->after_version->number;
    fs_upload_key(k, &last);
    return row_add_byte(k, 0);
}

/* Keeps only what a list shows, because the headers and tags of a page would fill the transaction's arena. */
static int describe(struct arena *kept, struct arena *scratch, uint64_t id, struct bytes value, S3__Object **out)
{
    Fs__UploadRow *row;
    int rc = fs_upload_row_decode(scratch, id, value, &row);

    if (rc != 0)
        return rc;
    S3__Object *object = arena_unpack(scratch, &s3__object__descriptor, fs_bytes(row->object));

    if (object == NULL)
        return scratch->failed ? DFS_ENOMEM : DFS_ECORRUPT;
    object->n_headers = 0;
    object->n_tags = 0;
    object->body = id;
    object->size = row->bytes;
    struct bytes packed = arena_pack(scratch, &object->base);

    if (scratch->failed)
        return DFS_ENOMEM;
    *out = arena_unpack(kept, &s3__object__descriptor, packed);
    return *out != NULL ? 0 : DFS_ENOMEM;
}

static int add_item(struct upload_list *l, struct bytes key, struct bytes value)
{
    struct object_txn *o = l->objects;
    struct fs_txn *t = o->txn;
    struct fs_upload_name name;
    struct row_key k;

    if (fs_upload_key_decode(key, &name) != 0 || name.key.n < l->prefix.n)
        return DFS_ECORRUPT;
    struct bytes common = common_prefix_of(name.key, l->prefix.n, l->delimiter);
    S3__Item *item = arena_message(&t->arena, &s3__item__descriptor);
    char *text = arena_text(&t->arena, common.n != 0 ? common : name.key);

    if (item == NULL || text == NULL || txn_append(&t->rows, &o->result.items, &o->result.n_items, item) != 0)
        return DFS_ENOMEM;
    item->key = text;
    if (common.n != 0)
        return map_seek(l->cursor, row_past(&k, l, common));
    struct arena scratch = {0};
    int rc = describe(&t->arena, &scratch, name.id, value, &item->object);

    arena_release(&scratch);
    return rc;
}

int object_serve_list_uploads(struct object_txn *o, uint64_t bucket, const S3__List *list)
{
    struct upload_list l = {
        .objects = o, .bucket = bucket, .prefix = bytes_str(list->prefix), .delimiter = bytes_str(list->delimiter)};
    uint64_t limit = min_u64(list->limit, S3_PAGE_MAX);
    struct row_key first_row, resumed_row, end_row;
    struct bytes key, value;

    if (limit == 0 || l.prefix.n > S3_KEY_MAX)
        return 0;
    struct bytes first = fs_upload_prefix(&first_row, o->call->subvolume, bucket, l.prefix);
    struct bytes resumed = row_past_markers(&resumed_row, &l, list);
    struct bytes end = row_past(&end_row, &l, l.prefix);

    if (s3_key_order(resumed, end) >= 0)
        return 0;
    int rc = map_scan(o->txn->rows.map, s3_key_order(resumed, first) > 0 ? resumed : first, end, &l.cursor);

    while (rc == 0) {
        rc = map_next(l.cursor, &key, &value);
        if (rc != 0 || o->result.n_items == limit)
            break;
        rc = add_item(&l, key, value);
    }
    o->result.is_truncated = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
