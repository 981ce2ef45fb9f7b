#include "gateway/fs/objects/attributes.h"

#include "gateway/fs/base/inode_acls.h"
#include "gateway/fs/store/xattrs.h"
#include "gateway/s3/base/metadata_rules.h"
#include "gateway/s3/base/parts.h"
#include "gateway/s3/base/percent_encoding.h"
#include "net/http/http_util.h"
#include "net/md5.h"
#include "net/text/ascii.h"

#define LAST_DATE_S  INT64_C(253402300799) /* the end of the year 9999, after which S3's formats have no date */
#define PAIRS_MAX    1024u                 /* more than the limits on their sizes allow */
#define KEPT_IN_PAIR "/:@,"                /* a query needs no escape for these, and content types stay readable */

struct pairs {
    S3__Pair **list;
    size_t count;
};

/* ---- the object info ---- */

static S3__Object info_of(const S3__Object *object)
{
    S3__Object info = S3__OBJECT__INIT;

    if (object->md5.len == MD5_BYTES) {
        info.md5 = object->md5;
        info.parts = object->parts;
        if (object->checksum != NULL && checksum_is_whole(object->checksum))
            info.checksum = object->checksum;
    } else { /* a restore has set them, for derive_etag() */
        info.born = object->born;
        info.body = object->body;
        info.version = object->version;
    }
    info.owner = object->owner;
    info.storage_class = object->storage_class;
    return info;
}

/* Damaged object info counts as absent, so the file stays readable, and is private. */
S3__Object *object_read_info(struct object_txn *o, const struct fs_node *n)
{
    struct arena *arena = &o->txn->arena;
    S3__Object *info = n->row->info.len != 0 ? arena_unpack(arena, &s3__object__descriptor, fs_bytes(n->row->info)) : NULL;

    if (info == NULL)
        return arena->failed ? NULL : arena_message(arena, &s3__object__descriptor);
    *info = info_of(info);
    return info;
}

int object_write_info(struct object_txn *o, struct fs_node *n, const S3__Object *object)
{
    struct fs_txn *t = o->txn;
    const S3__Object info = info_of(object);
    struct inode_acls acls;

    fs_node_change(t, n);
    int rc = inode_acls_read(&t->arena, n->row, &acls);

    return rc != 0 ? rc : inode_acls_write(&t->arena, &acls, fs_binary(arena_pack(&t->arena, &info.base)), &n->row->info);
}

/* ---- queries ---- */

static int write_pairs(struct fs_txn *t, struct fs_node *n, const char *xattr, struct pairs pairs)
{
    struct text_buffer query = {0};

    for (size_t i = 0; i < pairs.count; i++) {
        if (i != 0)
            text_append(&query, BYTES_LIT("&"));
        s3_append_encoded(&query, pairs.list[i]->name, KEPT_IN_PAIR);
        text_append(&query, BYTES_LIT("="));
        s3_append_encoded(&query, pairs.list[i]->value, KEPT_IN_PAIR);
    }
    int rc = query.failed ? DFS_ENOMEM : fs_xattr_write(t, n, bytes_str(xattr), bytes_of(query.data, query.len));

    text_release(&query);
    return rc;
}

/* DFS_EINVAL. */
static int unescape(struct fs_txn *t, struct bytes text, char **out)
{
    size_t bytes;

    *out = arena_alloc(&t->arena, text.n + 1);
    if (*out == NULL)
        return DFS_ENOMEM;
    return http_percent_decode(text, true, *out, &bytes);
}

/* DFS_EINVAL. */
static int parse_pairs(struct fs_txn *t, struct bytes query, struct pairs *out)
{
    struct bytes field, name;
    int rc = 0;

    while (rc == 0 && bytes_split(&query, '&', &field)) {
        if (field.n == 0 || !bytes_split(&field, '=', &name))
            continue;
        if (out->count == PAIRS_MAX)
            return DFS_EINVAL;
        S3__Pair *pair = arena_message(&t->arena, &s3__pair__descriptor);

        if (pair == NULL)
            return DFS_ENOMEM;
        rc = unescape(t, name, &pair->name);
        if (rc == 0)
            rc = unescape(t, field, &pair->value);
        if (rc == 0)
            rc = txn_append(&t->rows, &out->list, &out->count, pair);
    }
    return rc;
}

/* A malformed query has no pairs. */
static int read_pairs(struct fs_txn *t, const struct fs_node *n, const char *xattr, struct pairs *out)
{
    struct bytes query;
    int rc = fs_xattr_read(t, n, bytes_str(xattr), &query);

    *out = (struct pairs){0};
    if (rc != 0 || query.n == 0)
        return rc;
    rc = parse_pairs(t, query, out);
    if (rc != 0)
        *out = (struct pairs){0};
    return rc == DFS_EINVAL ? 0 : rc;
}

/* ---- headers and tags ---- */

static struct pairs headers_of(const S3__Object *object)
{
    return (struct pairs){.list = object->headers, .count = object->n_headers};
}

static struct pairs tags_of(const S3__Object *object)
{
    return (struct pairs){.list = object->tags, .count = object->n_tags};
}

static enum s3_error headers_error(struct pairs headers, const char **message)
{
    struct s3_header_tally tally = {.has_invalid = !s3_pairs_sort(headers.list, headers.count)};

    for (size_t i = 0; i < headers.count; i++) {
        struct bytes name = bytes_str(headers.list[i]->name);
        struct bytes value = bytes_str(headers.list[i]->value);

        tally.has_invalid |= !s3_header_is_stored(name, value);
        s3_header_tally_add(&tally, name, value);
    }
    return s3_header_tally_error(&tally, message);
}

/* NULL, or the message of an InvalidTag. */
static const char *tags_error(struct pairs tags)
{
    return tags.count <= S3_OBJECT_TAGS_MAX ? s3_tags_check(tags.list, tags.count) : "";
}

int object_check_headers(struct object_txn *o, S3__Object *object)
{
    const char *message;
    enum s3_error error = headers_error(headers_of(object), &message);

    return error == S3_OK ? 0 : object_reject(o, error, message);
}

int object_check_tags(struct object_txn *o, S3__Object *object)
{
    const char *message = tags_error(tags_of(object));

    return message == NULL ? 0 : object_reject(o, S3_INVALID_TAG, message);
}

static int read_headers(struct fs_txn *t, const struct fs_node *n, S3__Object *object)
{
    struct pairs headers;
    const char *unused;
    int rc = read_pairs(t, n, FS_S3_HEADERS_XATTR, &headers);

    for (size_t i = 0; i < headers.count; i++) {
        headers.list[i]->name = arena_lower(&t->arena, bytes_str(headers.list[i]->name));
        if (headers.list[i]->name == NULL)
            return DFS_ENOMEM;
    }
    if (headers_error(headers, &unused) == S3_OK) {
        object->headers = headers.list;
        object->n_headers = headers.count;
    }
    return rc;
}

static int read_tags(struct fs_txn *t, const struct fs_node *n, S3__Object *object)
{
    struct pairs tags;
    int rc = read_pairs(t, n, FS_S3_TAGS_XATTR, &tags);

    if (tags_error(tags) == NULL) {
        object->tags = tags.list;
        object->n_tags = tags.count;
    }
    return rc;
}

int object_write_tags(struct object_txn *o, struct fs_node *n, const S3__Object *object)
{
    return write_pairs(o->txn, n, FS_S3_TAGS_XATTR, tags_of(object));
}

int object_write_attributes(struct object_txn *o, struct fs_node *n, const S3__Object *object)
{
    int rc = object_write_info(o, n, object);

    if (rc == 0)
        rc = write_pairs(o->txn, n, FS_S3_HEADERS_XATTR, headers_of(object));
    return rc != 0 ? rc : object_write_tags(o, n, object);
}

/* ---- objects ---- */

/* The key of a directory has no content, and so the MD5 of no bytes.  A restored file has the ETag of the saved one, whose file
 * system, inode and data version are in its object info. */
static bool derive_etag(struct fs_txn *t, const struct fs_node *n, S3__Object *object)
{
    uint8_t *etag = arena_alloc(&t->arena, MD5_BYTES);
    char identity[3 * sizeof(uint64_t)];
    struct md5 md5;

    if (etag == NULL)
        return false;
    md5_init(&md5);
    if (S_ISREG(n->inode->mode)) {
        bool is_restored = object->body != 0;

        be64_put(identity, is_restored ? object->born : t->call->file_system);
        be64_put(identity + 8, is_restored ? object->body : n->id);
        be64_put(identity + 16, is_restored ? object->version : n->stored_data_version);
        md5_update(&md5, bytes_of(identity, sizeof identity));
        object->parts = 1; /* so that no client takes the ETag for the MD5 of the content */
    }
    md5_final(&md5, etag);
    object->md5 = (ProtobufCBinaryData){.len = MD5_BYTES, .data = etag};
    return true;
}

static bool complete_info(struct object_txn *o, const struct fs_node *n, S3__Object *object)
{
    if (object->md5.len == 0 && !derive_etag(o->txn, n, object))
        return false;
    object->born = 0;
    object->time_s = n->inode->mtime_s < 0 ? 0 : min_u64((uint64_t)n->inode->mtime_s, LAST_DATE_S);
    if (object->owner[0] == '\0')
        object->owner = o->call->owner;
    object->is_null = true;
    object->version = n->is_new ? n->inode->version : n->stored_data_version;
    if (S_ISREG(n->inode->mode)) {
        object->size = n->inode->size;
        object->body = n->id;
        object->has_links = object_has_links(n);
    }
    return true;
}

S3__Object *object_describe(struct object_txn *o, const struct fs_node *n)
{
    S3__Object *object = object_read_info(o, n);

    return object != NULL && complete_info(o, n, object) ? object : NULL;
}

/* The type follows the key, because the names of a file with hard links may have different extensions. */
static int add_content_type(struct fs_txn *t, struct bytes key, S3__Object *object)
{
    struct bytes type = http_mime_by_ext(http_name_ext(key));

    if (type.n == 0)
        return 0;
    for (size_t i = 0; i < object->n_headers; i++)
        if (strcmp(object->headers[i]->name, "content-type") == 0)
            return 0;
    S3__Pair *header = arena_message(&t->arena, &s3__pair__descriptor);
    char *value = arena_text(&t->arena, type);

    if (header == NULL || value == NULL)
        return DFS_ENOMEM;
    header->name = (char *)"content-type";
    header->value = value;
    return txn_append(&t->rows, &object->headers, &object->n_headers, header);
}

int object_describe_fully(struct object_txn *o, const struct fs_node *n, struct bytes key, S3__Object **out)
{
    S3__Object *object = object_read_info(o, n);

    if (object == NULL)
        return DFS_ENOMEM;
    bool is_written_by_mount = S_ISREG(n->inode->mode) && object->md5.len == 0;

    if (!complete_info(o, n, object))
        return DFS_ENOMEM;
    *out = object;
    int rc = read_headers(o->txn, n, object);

    if (rc == 0)
        rc = read_tags(o->txn, n, object);
    if (rc != 0 || !is_written_by_mount)
        return rc;
    return add_content_type(o->txn, key, object);
}
