/* A list reads one row for each entry that it returns, and seeks past the other rows of a common prefix.  It does not decode the
 * rows: it copies the encoded fields that an Item needs into the response. */
#include "gateway/s3/store/lists.h"

#include "gateway/s3/base/object_key.h"
#include "gateway/s3/base/wire.h"
#include "gateway/s3/store/versions.h"

/* The rows of one type, and the first of them that is not listed yet. */
struct source {
    enum row_type type;
    struct map_cursor *cursor;
    bool has_row;
    struct bytes key, value; /* the object's key, and the row's value */
    uint64_t number;
};

struct item {
    struct bytes key;
    bool has_object, is_latest;
    struct bytes leading, checksum, storage_class, remover; /* the encoded fields up to OBJECT_BODY, and three later ones */
};

struct listing {
    struct s3_txn *txn;
    const S3__List *call;
    struct bytes prefix, delimiter, after;
    struct source sources[2]; /* objects or uploads; for a list of versions also the hidden ones */
    uint64_t newest_of_after; /* the newest version of the key `after` */
    struct item *items;
    uint32_t count, limit;
};

/* ---- the wire format ---- */

/* Rows are encoded in the order of their field numbers, so the fields up to OBJECT_BODY are one range. */
static int pick_fields(struct bytes value, struct item *item)
{
    item->has_object = true;
    item->leading = bytes_of(value.p, 0);
    for (struct bytes rest = value; rest.n != 0;) {
        const char *start = rest.p;
        struct wire_field f;

        if (!wire_take(&rest, &f) || (f.number <= OBJECT_BODY && start != value.p + item->leading.n))
            return DFS_ECORRUPT;
        if (f.number <= OBJECT_BODY)
            item->leading.n = (size_t)(rest.p - value.p);
        else if (f.number == OBJECT_CHECKSUM)
            item->checksum = bytes_of(start, (size_t)(rest.p - start));
        else if (f.number == OBJECT_STORAGE_CLASS)
            item->storage_class = bytes_of(start, (size_t)(rest.p - start));
        else if (f.number == OBJECT_REMOVER)
            item->remover = bytes_of(start, (size_t)(rest.p - start));
    }
    return item->leading.n != 0 ? 0 : DFS_ECORRUPT;
}

/* The size of a field with a number below 16 and `length` bytes of content. */
static size_t field_bytes(size_t length)
{
    size_t bytes = 2 + length;

    while ((length >>= 7) != 0)
        bytes++;
    return bytes;
}

static uint8_t *put_field_head(uint8_t *p, unsigned field, size_t length)
{
    *p++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    for (; length >= 0x80; length >>= 7)
        *p++ = (uint8_t)(length | 0x80);
    *p++ = (uint8_t)length;
    return p;
}

static uint8_t *put_bytes(uint8_t *p, struct bytes b)
{
    return b.n != 0 ? mempcpy(p, b.p, b.n) : p;
}

static size_t object_bytes(const struct item *item)
{
    return item->leading.n + item->checksum.n + item->storage_class.n + item->remover.n;
}

static size_t item_bytes(const struct item *item)
{
    return field_bytes(item->key.n) + (item->has_object ? field_bytes(object_bytes(item)) : 0) + (item->is_latest ? 2 : 0);
}

static int respond(const struct listing *l)
{
    struct s3_txn *t = l->txn;
    size_t bytes = s3__result__get_packed_size(&t->result);

    for (uint32_t i = 0; i < l->count; i++)
        bytes += field_bytes(item_bytes(&l->items[i]));
    uint8_t *p = map_respond(t->map, bytes);
    if (p == NULL)
        return DFS_ENOMEM;
    t->has_responded = true;
    p += s3__result__pack(&t->result, p);
    for (const struct item *item = l->items; item < l->items + l->count; item++) {
        p = put_field_head(p, RESULT_ITEMS, item_bytes(item));
        p = put_bytes(put_field_head(p, ITEM_KEY, item->key.n), item->key);
        if (item->has_object) {
            p = put_field_head(p, ITEM_OBJECT, object_bytes(item));
            p = put_bytes(put_bytes(put_bytes(p, item->leading), item->checksum), item->storage_class);
            p = put_bytes(p, item->remover);
        }
        if (item->is_latest) {
            *p++ = ITEM_IS_LATEST << 3 | WIRE_VARINT;
            *p++ = 1;
        }
    }
    return 0;
}

/* ---- reading the rows ---- */

static struct bytes common_prefix(const struct listing *l, struct bytes key)
{
    return common_prefix_of(key, l->prefix.n, l->delimiter);
}

static int advance(const struct listing *l, struct source *s)
{
    struct row_fields fields;
    struct bytes row;
    int rc = map_next(s->cursor, &row, &s->value);

    s->has_row = false;
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    if (row_parse(row, &fields) != 0 || fields.key.n < l->prefix.n)
        return DFS_ECORRUPT;
    s->has_row = true;
    s->key = fields.key;
    s->number = fields.number;
    return 0;
}

/* The lowest row of a type above all whose objects' keys begin with `prefix`. */
static struct bytes row_past(struct row_key *out, const struct listing *l, enum row_type type, struct bytes prefix)
{
    struct row_key k;

    return row_after(out, row_of_key(&k, type, l->txn->bucket_id, prefix));
}

/* Opens a source at `from`, or at the prefix if that comes later. */
static int open_source(struct listing *l, struct source *s, enum row_type type, struct bytes from)
{
    struct row_key first_row, end_row;
    struct bytes first = row_of_key(&first_row, type, l->txn->bucket_id, l->prefix), end = row_past(&end_row, l, type, l->prefix);

    s->type = type;
    if (s3_key_order(from, end) >= 0)
        return 0;
    int rc = map_scan(l->txn->map, s3_key_order(from, first) > 0 ? from : first, end, &s->cursor);
    if (rc != 0)
        return rc;
    map_expect(s->cursor, l->limit + 1); /* one more row shows whether the page is truncated */
    return advance(l, s);
}

/* Where the previous page has ended inside the versions or uploads of the key `after`. */
struct resumption {
    bool is_inside;
    uint64_t number;    /* of the last one that was listed */
    bool lists_visible; /* the visible version is older than that one, because the newer ones have been deleted */
};

static int find_resumption(struct listing *l, struct resumption *out)
{
    const S3__VersionId *id = l->call->after_version;
    struct version newest, null = {0};

    *out = (struct resumption){0};
    if (id == NULL || l->call->listing == S3__LISTING__OBJECTS || l->after.n == 0 || l->after.n != strlen(l->call->after_key))
        return 0;
    *out = (struct resumption){.is_inside = true, .number = id->number};
    if (l->call->listing == S3__LISTING__UPLOADS)
        return 0;
    int rc = version_find(l->txn, l->after, NULL, &newest);
    if (rc == 0 && id->is_null)
        rc = version_find(l->txn, l->after, id, &null);
    if (rc != 0 || newest.object == NULL)
        return rc;
    if (id->is_null) /* if that version is gone, so is its position, and the key is listed again rather than skipped */
        out->number = null.object != NULL ? null.object->version : UINT64_MAX;
    out->lists_visible = newest.is_visible && newest.object->version < out->number;
    l->newest_of_after = newest.object->version;
    return 0;
}

/* The lowest row of a type that the page may contain. */
static struct bytes first_row(struct row_key *k, const struct listing *l, enum row_type type, const struct resumption *r)
{
    uint64_t bucket = l->txn->bucket_id;
    struct bytes listed = s3_key_begins_with(l->after, l->prefix) ? common_prefix(l, l->after) : BYTES_NONE;

    if (listed.n != 0)
        return row_past(k, l, type, listed);
    struct bytes row = row_of_key(k, type, bucket, l->after);
    if (type == ROW_OBJECT && r->lists_visible)
        return row;
    if (type == ROW_OBJECT || !r->is_inside)
        return row_add_byte(k, 1);
    row_add_byte(k, 0);
    row_add_number(k, type == ROW_VERSION ? ~r->number : r->number);
    return row_add_byte(k, 0);
}

static int open_sources(struct listing *l)
{
    enum row_type type = l->call->listing == S3__LISTING__UPLOADS ? ROW_UPLOAD : ROW_OBJECT;
    struct resumption r;
    struct row_key k;
    int rc = find_resumption(l, &r);

    if (rc == 0)
        rc = open_source(l, &l->sources[0], type, first_row(&k, l, type, &r));
    if (rc == 0 && l->call->listing == S3__LISTING__VERSIONS)
        rc = open_source(l, &l->sources[1], ROW_VERSION, first_row(&k, l, ROW_VERSION, &r));
    return rc;
}

/* NULL at the end.  A visible version comes before the hidden ones of its key. */
static struct source *next_source(struct listing *l)
{
    struct source *first = &l->sources[0], *second = &l->sources[1];

    if (!second->has_row)
        return first->has_row ? first : NULL;
    return first->has_row && s3_key_order(first->key, second->key) <= 0 ? first : second;
}

static int skip_prefix(struct listing *l, struct bytes prefix)
{
    int rc = 0;

    for (struct source *s = l->sources; s < l->sources + 2 && rc == 0; s++) {
        struct row_key k;

        if (!s->has_row || !s3_key_begins_with(s->key, prefix))
            continue;
        rc = map_seek(s->cursor, row_past(&k, l, s->type, prefix));
        if (rc == 0)
            rc = advance(l, s);
    }
    return rc;
}

static bool is_latest(const struct listing *l, const struct source *s)
{
    if (s->type != ROW_VERSION)
        return l->call->listing == S3__LISTING__VERSIONS;
    if (bytes_eq(s->key, l->after))
        return s->number == l->newest_of_after;
    return l->count == 0 || !bytes_eq(s->key, l->items[l->count - 1].key);
}

static int add_item(struct listing *l, struct source *s)
{
    struct item *item = &l->items[l->count];
    struct bytes prefix = common_prefix(l, s->key);

    item->key = prefix.n != 0 ? prefix : s->key;
    item->is_latest = prefix.n == 0 && is_latest(l, s);
    l->count++;
    if (prefix.n != 0)
        return skip_prefix(l, prefix);
    int rc = pick_fields(s->value, item);
    return rc == 0 ? advance(l, s) : rc;
}

int s3_serve_list(struct s3_txn *t, const S3__Call *call)
{
    const S3__List *list = call->list;
    struct listing l = {.txn = t, .call = list, .prefix = bytes_str(list->prefix), .delimiter = bytes_str(list->delimiter)};
    struct source *s = NULL;

    l.limit = (uint32_t)min_u64(list->limit, S3_PAGE_MAX);
    if (l.limit == 0 || l.prefix.n > S3_KEY_MAX)
        return 0;
    l.after = bytes_of(list->after_key, strnlen(list->after_key, S3_KEY_MAX)); /* the same keys follow a longer text */
    l.items = arena_array(&t->arena, l.limit, sizeof *l.items);
    int rc = l.items != NULL ? open_sources(&l) : DFS_ENOMEM;
    while (rc == 0 && (s = next_source(&l)) != NULL && l.count < l.limit)
        rc = add_item(&l, s);
    t->result.is_truncated = s != NULL;
    return rc == 0 && l.count != 0 ? respond(&l) : rc;
}
