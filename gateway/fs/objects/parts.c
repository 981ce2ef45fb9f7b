/* A part is charged for its extents from the beginning, so the steps of a completion cannot exceed a quota. */
#include "gateway/fs/objects/parts.h"

#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/quotas.h"
#include "gateway/s3/base/parts.h"

/* ---- reading ---- */

int part_read_summary(struct fs_txn *t, uint64_t content, uint32_t number, S3__Part **out)
{
    struct row_key k;

    return txn_get(&t->rows, fs_part_key(&k, content, FS_PART_SUMMARY, number), &s3__part__descriptor, out);
}

int part_read_list(struct fs_txn *t, uint64_t content, uint32_t count, struct part_list *out)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->rows.map, fs_part_key(&k, content, FS_PART_LIST, 0), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    rc = part_list_open(value, out);
    if (rc != 0)
        return rc;
    return out->count == count ? 0 : DFS_ECORRUPT;
}

/* It goes on after a missed block, so that all are fetched together. */
static int respond_range(struct object_txn *o, uint64_t content, struct part_list list, uint32_t first, uint32_t count)
{
    S3__Part **parts = arena_array(&o->txn->arena, count, sizeof(S3__Part *));

    if (parts == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < count; i++) {
        int rc = part_read_summary(o->txn, content, part_list_number(list, first + i), &parts[i]);

        if (rc == 0 && parts[i] == NULL)
            return DFS_ECORRUPT;
        rc = fs_txn_defer(o->txn, rc);
        if (rc != 0)
            return rc;
    }
    if (o->txn->has_missed)
        return DFS_EAGAIN;
    o->result.parts = parts;
    o->result.n_parts = count;
    o->result.part_offset = part_list_offset(list, first);
    return 0;
}

int object_respond_parts(struct object_txn *o, const S3__GetObject *get, const struct fs_node *n, uint32_t count)
{
    struct part_list list;

    if (get->part_number > count)
        return object_reject(o, S3_INVALID_PART, "The object has no such part.");
    if (get->part_number == 0 && get->parts_limit == 0)
        return 0;
    int rc = part_read_list(o->txn, n->row->content, count, &list);

    if (rc != 0)
        return rc;
    if (part_list_offset(list, count) != n->inode->size)
        return DFS_ECORRUPT;
    if (get->part_number != 0)
        return respond_range(o, n->row->content, list, get->part_number - 1, 1);
    uint32_t first = part_list_find_number(list, (uint32_t)min_u64(get->parts_after, S3_PARTS_MAX) + 1);
    uint32_t listed = (uint32_t)min_u64(min_u64(get->parts_limit, S3_PAGE_MAX), count - first);

    o->result.is_truncated = first + listed < count;
    return respond_range(o, n->row->content, list, first, listed);
}

/* ---- changing ---- */

/* Stands in for the inode that the content does not have yet. */
static struct fs_node node_of(const struct fs_upload *u)
{
    return (struct fs_node){.row = u->row->content, .inode = u->row->content->inode};
}

static int subtract_cost(struct fs_upload *u, uint64_t bytes)
{
    if (u->row->content->content_cost < bytes)
        return DFS_ECORRUPT;
    u->row->content->content_cost -= bytes;
    return 0;
}

static int delete_extents(struct fs_txn *t, struct fs_upload *u, uint32_t number, const Fs__PartExtents *part)
{
    struct row_key k;

    map_delete(t->rows.map, fs_part_key(&k, u->name.id, FS_PART_EXTENTS, number));
    return subtract_cost(u, part->n_extents * FS_EXTENT_COST);
}

int part_drop(struct fs_txn *t, struct fs_upload *u, uint32_t number, const Fs__PartExtents *part)
{
    struct fs_node node = node_of(u);
    struct fs_content content = {.txn = t, .node = &node};
    struct row_key k;
    int rc = delete_extents(t, u, number, part);

    for (size_t i = 0; i < part->n_extents && rc == 0; i++) {
        const Fs__ExtentRow *e = part->extents[i];

        if (u->row->bytes < e->length)
            return DFS_ECORRUPT;
        u->row->bytes -= e->length;
        if (e->needle != NULL)
            rc = fs_content_release_needle(&content, fs_needle_fid(e->needle), e->length);
    }
    if (rc != 0)
        return rc;
    map_delete(t->rows.map, fs_part_key(&k, u->name.id, FS_PART_SUMMARY, number));
    return subtract_cost(u, FS_PART_SUMMARY_COST);
}

int part_append(struct fs_txn *t, struct fs_upload *u, uint32_t number, const Fs__PartExtents *part)
{
    struct fs_node node = node_of(u);
    struct fs_content content = {.txn = t, .node = &node};
    int rc = delete_extents(t, u, number, part);

    for (size_t i = 0; i < part->n_extents && rc == 0; i++) {
        const Fs__ExtentRow *e = part->extents[i];

        if (node.inode->size + e->length > FS_FILE_BYTES_MAX) /* the list of parts ends within that */
            return DFS_ECORRUPT;
        rc = fs_content_write(&content, node.inode->size, FS_MESSAGE(Extent, extent, .length = e->length, .data = e->data),
                              e->needle);
    }
    return rc;
}

static int drop_earlier(struct fs_txn *t, struct fs_upload *u, uint32_t number)
{
    struct row_key k;
    struct bytes value;
    Fs__PartExtents *earlier;
    int rc = map_get(t->rows.map, fs_part_key(&k, u->name.id, FS_PART_EXTENTS, number), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = fs_part_extents_decode(&t->arena, value, &earlier);
    if (rc != 0)
        return rc;
    return part_drop(t, u, number, earlier);
}

/* Stores the row of the chunk's needle, if it has one. */
static int add_chunk(struct fs_content *content, const S3__Chunk *chunk, Fs__PartExtents *part)
{
    struct fs_txn *t = content->txn;
    Fs__ExtentRow *e = FS_NEW(t, extent_row);
    Fs__Needle *needle = FS_NEW(t, needle);

    if (e == NULL || needle == NULL || txn_append(&t->rows, &part->extents, &part->n_extents, e) != 0)
        return DFS_ENOMEM;
    e->length = chunk->size;
    e->data = chunk->data;
    if (chunk->data.len != 0)
        return 0;
    needle->volume = chunk->volume;
    needle->key = chunk->key;
    needle->cookie = chunk->cookie;
    needle->size = chunk->size;
    e->needle = needle;
    return fs_content_add_needle(content, needle, needle->size);
}

int part_store(struct fs_txn *t, struct fs_upload *u, const S3__Part *part)
{
    struct fs_node node = node_of(u);
    struct fs_content content = {.txn = t, .node = &node};
    Fs__PartExtents extents = FS__PART_EXTENTS__INIT;
    S3__Part summary = S3__PART__INIT;
    struct row_key k;
    int rc = drop_earlier(t, u, part->number);

    for (size_t i = 0; i < part->n_chunks && rc == 0; i++)
        rc = add_chunk(&content, part->chunks[i], &extents);
    if (rc == 0)
        rc = txn_put(&t->rows, fs_part_key(&k, u->name.id, FS_PART_EXTENTS, part->number), &extents.base);
    if (rc != 0)
        return rc;
    u->row->bytes += part->size;
    node.row->content_cost += FS_PART_SUMMARY_COST + part->n_chunks * FS_EXTENT_COST;
    summary.number = part->number;
    summary.size = part->size;
    summary.md5 = part->md5;
    summary.checksum = part->checksum;
    summary.time_s = t->rows.date_ms / 1000;
    return txn_put(&t->rows, fs_part_key(&k, u->name.id, FS_PART_SUMMARY, part->number), &summary.base);
}
