/* Reads, trims and replaces extents.  An extent's key has its end, so a scan from an offset finds the one that contains it.  While
 * a cursor is open, only keys up to its last one are written. */
#include "gateway/fs/store/extents.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/store/deferred.h"
#include "gateway/fs/store/quotas.h"
#include "needle/check.h"

/* ---- rows ---- */

/* A cursor over the extents that end after `offset`. */
static int scan(struct fs_txn *t, uint64_t content, uint64_t offset, struct map_cursor **out)
{
    struct row_key from, to;

    return map_scan(t->rows.map, row_of_pair(&from, FS_ROW_EXTENT, content, offset + 1),
                    row_of_pair(&to, FS_ROW_EXTENT, content, UINT64_MAX), out);
}

/* DFS_ENOTFOUND: no further extent begins before `end`. */
static int next(struct fs_txn *t, struct map_cursor *cursor, uint64_t end, struct fs_extent *out)
{
    struct bytes key, value;
    int rc = map_next(cursor, &key, &value);

    if (rc != 0)
        return rc;
    rc = fs_extent_decode(&t->arena, key, value, out);
    if (rc != 0)
        return rc;
    return out->start >= end ? DFS_ENOTFOUND : 0;
}

static uint64_t content_number(struct fs_content *c)
{
    if (c->node->row->content == 0)
        c->node->row->content = map_unique(c->txn->rows.map);
    return c->node->row->content;
}

/* The row may be older than the count. */
static void subtract_cost(struct fs_content *c, uint64_t bytes)
{
    c->node->row->content_cost -= min_u64(bytes, c->node->row->content_cost);
}

/* Stores the part of an extent from `start` to `end`. */
static int put_part(struct fs_content *c, const struct fs_extent *e, uint64_t start, uint64_t end)
{
    Fs__ExtentRow row = *e->row;
    struct row_key k;

    c->node->row->content_cost += FS_EXTENT_COST;
    row.length = (uint32_t)(end - start);
    if (row.needle != NULL)
        row.needle_offset += (uint32_t)(start - e->start);
    else
        row.data = (ProtobufCBinaryData){.len = row.length, .data = row.data.data + (start - e->start)};
    if (row.is_deferred)
        txn_put_number(&c->txn->rows, row_of_pair(&k, FS_ROW_DEFERRED, content_number(c), end), row.length);
    return txn_put(&c->txn->rows, row_of_pair(&k, FS_ROW_EXTENT, content_number(c), end), &row.base);
}

/* The same for a part of an extent of a call, which has the file's bytes from `offset` on. */
static int put_new(struct fs_content *c, const Fs__Extent *extent, const Fs__Needle *needle, uint64_t offset, uint64_t version,
                   uint64_t start, uint64_t end)
{
    Fs__ExtentRow row = FS__EXTENT_ROW__INIT;
    Fs__Needle stored = FS__NEEDLE__INIT;

    row.version = version;
    if (needle != NULL) {
        stored.volume = needle->volume;
        stored.key = needle->key;
        stored.cookie = needle->cookie;
        stored.size = needle->size;
        row.needle = &stored;
        row.needle_offset = extent->needle_offset;
    } else {
        row.data = extent->data;
        row.is_deferred = c->defers;
        c->node->row->inline_bytes += end - start;
    }
    c->node->inode->live_bytes += end - start;
    int rc = put_part(c, &(struct fs_extent){.start = offset, .row = &row}, start, end);
    if (rc != 0 || !row.is_deferred)
        return rc;
    return fs_deferred_add(c->txn, c->node, (uint32_t)(end - start));
}

int fs_content_add_needle(struct fs_content *c, const Fs__Needle *needle, uint32_t live_bytes)
{
    struct fid fid = fs_needle_fid(needle);
    struct row_key k;
    const Fs__NeedleRow *row = FS_MESSAGE(NeedleRow, needle_row, .cookie = needle->cookie, .size = needle->size,
                                          .live_bytes = live_bytes, .born = map_born(c->txn->rows.map));

    CHECK(live_bytes != 0 && live_bytes <= needle->size);
    c->node->row->needle_bytes += needle->size;
    c->node->row->content_cost += fs_needle_cost(row);
    return txn_put(&c->txn->rows, fs_needle_key(&k, content_number(c), &fid), &row->base);
}

int fs_content_release_needle(struct fs_content *c, struct fid fid, uint32_t bytes)
{
    struct fs_txn *t = c->txn;
    struct row_key k;
    struct fs_needle needle;
    struct bytes key = fs_needle_key(&k, c->node->row->content, &fid), value;
    int rc = map_get(t->rows.map, key, &value);

    if (rc == DFS_ENOTFOUND)
        return DFS_ECORRUPT;
    if (rc != 0)
        return fs_txn_defer(t, rc);
    rc = fs_needle_decode(&t->arena, key, value, &needle);
    if (rc != 0)
        return rc;
    if (needle.row->live_bytes < bytes)
        return DFS_ECORRUPT;
    subtract_cost(c, fs_needle_cost(needle.row));
    needle.row->live_bytes -= bytes;
    t->dead_bytes += bytes;
    if (needle.row->live_bytes != 0) {
        c->node->row->content_cost += fs_needle_cost(needle.row);
        return txn_put(&t->rows, key, &needle.row->base);
    }
    c->node->row->needle_bytes -= needle.row->size;
    t->emptied_bytes += needle.row->size;
    uint64_t scope = c->is_truncated ? 0 : fs_scope_of(c->node->inode->subvolume);
    map_retire_sized(t->rows.map, &needle.fid, 1, fs_txn_born(t, scope, needle.row), needle.row->size);
    map_delete(t->rows.map, key);
    return 0;
}

/* Removes what an extent has of the range. */
static int cut(struct fs_content *c, const struct fs_extent *e, uint64_t start, uint64_t end)
{
    uint32_t bytes = (uint32_t)(min_u64(end, e->end) - max_u64(start, e->start));
    struct row_key k;
    bool keeps_head = e->start < start;
    bool keeps_tail = e->end > end;
    int rc = 0;

    CHECK(start < end && e->start < end);
    subtract_cost(c, FS_EXTENT_COST);
    if (keeps_head)
        rc = put_part(c, e, e->start, start);
    if (rc == 0 && keeps_tail)
        rc = put_part(c, e, end, e->end);
    if (rc != 0)
        return rc;
    if (!keeps_tail)
        map_delete(c->txn->rows.map, row_of_pair(&k, FS_ROW_EXTENT, e->content, e->end));
    if (!keeps_tail && e->row->is_deferred)
        map_delete(c->txn->rows.map, row_of_pair(&k, FS_ROW_DEFERRED, e->content, e->end));
    if (keeps_head && keeps_tail)
        c->node->row->new_extents++;
    c->node->inode->live_bytes -= bytes;
    if (e->row->needle != NULL)
        return fs_content_release_needle(c, fs_needle_fid(e->row->needle), bytes);
    c->node->row->inline_bytes -= bytes;
    if (e->row->is_deferred)
        fs_deferred_subtract(c->txn, c->node->row, bytes);
    return 0;
}

static bool has_room(const struct fs_content *c)
{
    return c->visited < FS_REPLACED_EXTENTS_MAX && fs_txn_has_room(c->txn);
}

/* ---- changes ---- */

/* E2BIG, if `checks_room` is set. */
static int clear(struct fs_content *c, uint64_t start, uint64_t end, bool checks_room)
{
    struct map_cursor *cursor;
    struct fs_extent e;

    if (c->node->row->content == 0 || start >= c->node->inode->size)
        return 0;
    int rc = scan(c->txn, c->node->row->content, start, &cursor);
    while (rc == 0) {
        rc = next(c->txn, cursor, end, &e);
        if (rc != 0)
            break;
        if (checks_room && !has_room(c))
            return E2BIG;
        rc = cut(c, &e, start, end);
        c->visited++;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* A full store has smaller transactions.  A mount halves an ordinary commit then, but it cannot halve one that it has buffered. */
static bool must_fit(const struct fs_txn *t)
{
    return t->is_backlog && t->result.applied == 0 && map_is_full(t->rows.map);
}

int fs_content_write(struct fs_content *c, uint64_t offset, const Fs__Extent *extent, const Fs__Needle *needle)
{
    uint64_t end = offset + extent->length;

    if (!fs_txn_has_room(c->txn) && !must_fit(c->txn))
        return E2BIG;
    int rc = clear(c, offset, end, true);
    if (rc != 0)
        return rc;
    c->node->has_changed_data = !INJECTED(FS_BUG_KEEPS_DATA_VERSION);
    c->node->has_overwritten |= offset < c->node->stored_size;
    c->node->row->new_extents++;
    c->node->inode->size = max_u64(c->node->inode->size, end);
    return put_new(c, extent, needle, offset, fs_txn_version(c->txn), offset, end);
}

/* Adjacent parts become one extent, which is stored once the cursor has passed it. */
int fs_content_move(struct fs_content *c, const Fs__Extent *extent, const Fs__Needle *needle, uint64_t version, uint32_t *bytes)
{
    uint64_t start = extent->offset, end = start + extent->length, run_start = 0, run_end = 0;
    struct map_cursor *cursor;
    struct fs_extent e;

    if (c->node->row->content == 0 || !has_room(c))
        return 0;
    int rc = scan(c->txn, c->node->row->content, start, &cursor);
    for (; rc == 0 && has_room(c); c->visited++) {
        rc = next(c->txn, cursor, end, &e);
        if (rc != 0)
            break;
        uint64_t from = max_u64(start, e.start);
        uint64_t to = min_u64(end, e.end);

        if (e.row->version > version)
            continue;
        if (from != run_end && run_start != run_end)
            rc = put_new(c, extent, needle, start, version, run_start, run_end);
        if (from != run_end)
            run_start = from;
        run_end = to;
        *bytes += (uint32_t)(to - from);
        if (rc == 0)
            rc = cut(c, &e, start, end);
    }
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (run_start == run_end)
        return 0;
    return put_new(c, extent, needle, start, version, run_start, run_end);
}

/* Counts the extents that end after `start` and before `end`, up to FS_REMOVED_EXTENTS_MAX.  One more may overlap the range. */
static int count_extents(struct fs_content *c, uint64_t start, uint64_t end, uint32_t *count)
{
    uint64_t content = c->node->row->content;
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = map_scan(c->txn->rows.map, row_of_pair(&from, FS_ROW_EXTENT, content, start + 1),
                      row_of_pair(&to, FS_ROW_EXTENT, content, end), &cursor);

    *count = 0;
    while (rc == 0 && *count < FS_REMOVED_EXTENTS_MAX) {
        rc = map_next(cursor, &key, &value);
        if (rc == 0)
            ++*count;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* A cursor only moves forward, so a bisection finds an offset after which half the limit or more is left. */
int fs_content_punch(struct fs_content *c, uint64_t start, uint64_t end, uint64_t *reached)
{
    uint64_t low = start, high = end;
    uint32_t count = 0;

    *reached = start;
    if (start >= end || c->node->row->content == 0)
        return 0;
    c->node->has_changed_data = true;
    c->node->has_overwritten = true;
    int rc = count_extents(c, start, end, &count);
    while (rc == 0 && (count == FS_REMOVED_EXTENTS_MAX || (*reached != start && count < FS_REMOVED_EXTENTS_MAX / 2))) {
        if (count == FS_REMOVED_EXTENTS_MAX)
            low = *reached;
        else
            high = *reached;
        if (high - low < 2) /* only malformed keys let the count change faster than the offset */
            return DFS_ECORRUPT;
        *reached = low + (high - low) / 2;
        rc = count_extents(c, *reached, end, &count);
    }
    if (rc != 0)
        return rc;
    return clear(c, *reached, end, false);
}

void fs_content_copy(Fs__InodeRow *to, const Fs__InodeRow *from)
{
    to->inode->size = from->inode->size;
    to->inode->live_bytes = from->inode->live_bytes;
    to->inode->mtime_s = from->inode->mtime_s;
    to->inode->mtime_ns = from->inode->mtime_ns;
    to->content = from->content;
    to->needle_bytes = from->needle_bytes;
    to->inline_bytes = from->inline_bytes;
    to->deferred_bytes = from->deferred_bytes;
    to->new_extents = from->new_extents;
    to->content_cost = from->content_cost;
}

/* ---- layouts ---- */

struct layout {
    Fs__Layout *message;
    uint16_t *slots; /* a hash table of the needles: 1 + the index, or 0 */
    uint32_t slot_count;
};

static int list_needle(struct fs_txn *t, struct layout *l, Fs__Needle *needle, uint32_t *number)
{
    uint32_t i = (uint32_t)((needle->key * UINT64_C(0x9e3779b97f4a7c15) >> 32) + needle->volume) % l->slot_count;

    if (l->slots == NULL)
        l->slots = arena_array(&t->arena, l->slot_count, sizeof *l->slots);
    if (l->slots == NULL)
        return DFS_ENOMEM;
    for (; l->slots[i] != 0; i = (i + 1) % l->slot_count) {
        const Fs__Needle *listed = l->message->needles[l->slots[i] - 1];

        if (listed->key == needle->key && listed->volume == needle->volume) {
            *number = l->slots[i];
            return 0;
        }
    }
    l->slots[i] = (uint16_t)(l->message->n_needles + 1);
    *number = l->slots[i];
    return txn_append(&t->rows, &l->message->needles, &l->message->n_needles, needle);
}

static int list_extent(struct fs_txn *t, struct layout *l, const struct fs_extent *e)
{
    Fs__Extent *extent = FS_NEW(t, extent);

    if (extent == NULL)
        return DFS_ENOMEM;
    extent->offset = e->start;
    extent->length = e->row->length;
    extent->needle_offset = e->row->needle_offset;
    extent->data = e->row->data;
    if (e->row->needle != NULL) {
        int rc = list_needle(t, l, e->row->needle, &extent->needle);
        if (rc != 0)
            return rc;
    }
    return txn_append(&t->rows, &l->message->extents, &l->message->n_extents, extent);
}

int fs_content_layout(struct fs_txn *t, const struct fs_node *n, uint64_t offset, uint32_t limit, Fs__Layout **out)
{
    struct layout l = {.message = FS_NEW(t, layout), .slot_count = 2 * limit};
    struct map_cursor *cursor;
    struct fs_extent e;
    size_t data_bytes = 0;

    if (l.message == NULL)
        return DFS_ENOMEM;
    *out = l.message;
    l.message->start = offset;
    l.message->end = FS_FILE_BYTES_MAX;
    if (n->row->content == 0 || offset >= n->inode->size)
        return 0;
    int rc = scan(t, n->row->content, offset, &cursor);
    uint64_t last_end = 0;
    while (rc == 0) {
        rc = next(t, cursor, UINT64_MAX, &e);
        if (rc != 0)
            break;
        if (e.start < last_end)
            return DFS_ECORRUPT;
        last_end = e.end;
        data_bytes += e.row->data.len;
        if (l.message->n_extents == limit || data_bytes > FS_LAYOUT_DATA_MAX) {
            l.message->end = e.start;
            break;
        }
        rc = list_extent(t, &l, &e);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
