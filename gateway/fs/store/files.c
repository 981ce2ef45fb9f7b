/* Validates and serves the calls on one inode. */
#include "gateway/fs/store/files.h"

#include <stdlib.h>

#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/trash.h"
#include "gateway/service/grants.h"
#include "needle/order.h"
#include "net/sys/clock.h"

#define EXTENT_COST_BYTES 4096u /* what an extent counts as, beside dead bytes, when cleaning is decided */

/* The needles and extents of a Commit or a Move. */
struct batch {
    Fs__Needle *const *needles;
    Fs__Extent *const *extents;
    size_t needle_count, extent_count;
    bool is_move;
};

/* A part of a needle. */
struct slice {
    uint64_t position; /* the needle's number, and below it the offset */
    uint32_t length;
};

/* ---- validation ---- */

static int check_extent(const struct batch *b, const Fs__Extent *e)
{
    if (e->length == 0 || e->needle > b->needle_count || (e->appends && b->is_move))
        return EINVAL;
    if (!e->appends && e->offset > UINT64_MAX - e->length)
        return EINVAL;
    if (e->needle == 0 && (e->data.len != e->length || (e->appends ? 0 : e->offset) + e->length > FS_INLINE_BYTES))
        return EINVAL;
    if (e->needle != 0 && (e->data.len != 0 || (uint64_t)e->needle_offset + e->length > b->needles[e->needle - 1]->size))
        return EINVAL;
    return e->appends || e->offset + e->length <= FS_FILE_BYTES_MAX ? 0 : EFBIG;
}

/* No byte of a needle belongs to two extents, and in a Commit each belongs to one. */
static int check_slices(struct fs_txn *t, const struct batch *b)
{
    struct slice *slices = arena_array(&t->arena, b->extent_count, sizeof *slices);
    uint64_t unused_bytes = 0;
    size_t count = 0;

    if (slices == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < b->needle_count; i++) {
        if (b->needles[i]->size == 0 || b->needles[i]->size > FS_NEEDLE_BYTES)
            return EINVAL;
        unused_bytes += b->needles[i]->size;
    }
    for (size_t i = 0; i < b->extent_count; i++)
        if (b->extents[i]->needle != 0)
            slices[count++] =
                (struct slice){(uint64_t)b->extents[i]->needle << 32 | b->extents[i]->needle_offset, b->extents[i]->length};
    qsort(slices, count, sizeof *slices, order_by_u64);
    for (size_t i = 0; i < count; i++) {
        if (i != 0 && slices[i].position < slices[i - 1].position + slices[i - 1].length)
            return EINVAL;
        unused_bytes -= slices[i].length;
    }
    return unused_bytes == 0 || b->is_move ? 0 : EINVAL;
}

static int check_batch(struct fs_txn *t, const struct batch *b)
{
    uint64_t data_bytes = 0;

    if (b->needle_count > (b->is_move ? 1 : FS_COMMIT_NEEDLES_MAX) ||
        b->extent_count > (b->is_move ? FS_LAYOUT_EXTENTS_MAX : FS_COMMIT_EXTENTS_MAX))
        return b->is_move ? EINVAL : E2BIG;
    for (size_t i = 0; i < b->extent_count; i++) {
        int rc = check_extent(b, b->extents[i]);

        if (rc != 0)
            return rc;
        if (b->is_move && i != 0 && b->extents[i]->offset < b->extents[i - 1]->offset + b->extents[i - 1]->length)
            return EINVAL;
        data_bytes += b->extents[i]->data.len;
    }
    return data_bytes <= FS_COMMIT_DATA_MAX ? check_slices(t, b) : E2BIG;
}

/* ---- what the changes share ---- */

/* EISDIR, EINVAL: it is no regular file. */
static int load_file(struct fs_txn *t, uint64_t id, struct fs_content *out)
{
    *out = (struct fs_content){.txn = t};
    int rc = fs_node_load(t, id, &out->node);

    return rc != 0 || S_ISREG(out->node->inode->mode) ? rc : S_ISDIR(out->node->inode->mode) ? EISDIR : EINVAL;
}

/* Validates the batch, reads the file, and takes the needles from their grants. */
static int begin_batch(struct fs_txn *t, uint64_t id, const struct batch *b, struct fs_content *out)
{
    struct grant_use ids[FS_COMMIT_NEEDLES_MAX];
    int rc = check_batch(t, b);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < b->needle_count; i++)
        ids[i] = (struct grant_use){b->needles[i]->grant, fs_needle_fid(b->needles[i])};
    rc = grants_mark_used(&t->rows, ids, b->needle_count);
    rc = fs_both(load_file(t, id, out), rc == DFS_ENOTFOUND ? FS_GRANT_CLOSED : rc == DFS_EINVAL ? EINVAL : rc);
    return rc == 0 && b->extent_count != 0 && map_is_full(t->rows.map) ? ENOSPC : rc;
}

static const Fs__Needle *needle_of(const struct batch *b, const Fs__Extent *e)
{
    return e->needle != 0 ? b->needles[e->needle - 1] : NULL;
}

static int set_attributes(struct fs_txn *t, struct fs_node *n, const Fs__Attributes *a)
{
    Fs__Inode *inode = n->inode;
    uint32_t mask = a != NULL ? a->mask : 0;

    if ((mask & ~(uint32_t)FS_SET_ALL) != 0 || ((mask & FS_SET_MODE) != 0 && (a->mode & ~(uint32_t)ALLPERMS) != 0) ||
        ((mask & FS_SET_ATIME) != 0 && a->atime_ns >= NS_PER_S) || ((mask & FS_SET_MTIME) != 0 && a->mtime_ns >= NS_PER_S))
        return EINVAL;
    fs_node_change(t, n);
    if ((mask & FS_SET_MODE) != 0)
        inode->mode = (inode->mode & S_IFMT) | a->mode;
    if ((mask & FS_SET_UID) != 0)
        inode->uid = a->uid;
    if ((mask & FS_SET_GID) != 0)
        inode->gid = a->gid;
    if ((mask & FS_SET_ATIME) != 0) {
        inode->atime_s = a->atime_s;
        inode->atime_ns = a->atime_ns;
    }
    if ((mask & FS_SET_MTIME) != 0) {
        inode->mtime_s = a->mtime_s;
        inode->mtime_ns = a->mtime_ns;
    }
    return 0;
}

static Fs__Cleaning cleaning_of(const struct fs_node *n)
{
    uint64_t dead_bytes = n->row->needle_bytes + n->row->inline_bytes - n->inode->live_bytes;
    uint64_t waste = dead_bytes + n->row->new_extents * EXTENT_COST_BYTES, threshold = n->inode->live_bytes + FS_NEEDLE_BYTES;

    return waste > 2 * threshold ? FS__CLEANING__OVERDUE : waste > threshold ? FS__CLEANING__DUE : FS__CLEANING__NOT_DUE;
}

/* ---- calls ---- */

int fs_serve_get_inode(struct fs_txn *t)
{
    const Fs__GetInode *get = t->call->get_inode;
    struct fs_node *n;
    int rc = get->extent_limit == 0 || get->offset < FS_FILE_BYTES_MAX ? fs_node_load(t, get->inode, &n) : EINVAL;

    if (rc != 0 || (rc = fs_node_respond(t, n)) != 0 || get->extent_limit == 0 || !S_ISREG(n->inode->mode))
        return rc;
    return fs_content_layout(t, n, get->offset, (uint32_t)min_u64(get->extent_limit, FS_LAYOUT_EXTENTS_MAX), &t->result.layout);
}

/* The trash does not count, but a file cannot grow in it by more than it could with a name. */
static bool exceeds_quota_in_trash(const struct fs_txn *t, const Fs__Inode *inode, uint64_t earlier_bytes)
{
    return inode->links == 0 && inode->live_bytes > earlier_bytes && t->system->quota_bytes != 0 &&
           t->counters->bytes + inode->live_bytes > t->system->quota_bytes;
}

int fs_serve_commit(struct fs_txn *t)
{
    const Fs__Commit *commit = t->call->commit;
    struct batch b = {commit->needles, commit->extents, commit->n_needles, commit->n_extents, false};
    struct fs_content c;
    int rc = b.needle_count + b.extent_count != 0 ? begin_batch(t, commit->inode, &b, &c) : fs_node_load(t, commit->inode, &c.node);
    uint64_t earlier_bytes = rc == 0 ? c.node->inode->live_bytes : 0;

    for (size_t i = 0; i < b.needle_count && rc == 0; i++)
        rc = fs_content_add_needle(&c, b.needles[i], b.needles[i]->size);
    for (size_t i = 0; i < b.extent_count && rc == 0; i++) {
        const Fs__Extent *e = b.extents[i];
        uint64_t offset = e->appends ? c.node->inode->size : e->offset;

        rc = offset + e->length <= FS_FILE_BYTES_MAX ? fs_txn_defer(t, fs_content_write(&c, offset, e, needle_of(&b, e))) : EFBIG;
    }
    if (rc != 0 || exceeds_quota_in_trash(t, c.node->inode, earlier_bytes))
        return rc != 0 ? rc : EDQUOT;
    t->result.cleaning = cleaning_of(c.node);
    return set_attributes(t, c.node, commit->attributes);
}

int fs_serve_move(struct fs_txn *t)
{
    const Fs__Move *move = t->call->move;
    struct batch b = {move->needles, move->extents, move->n_needles, move->n_extents, true};
    struct fs_content c;
    uint32_t live_bytes = 0, inline_bytes = 0;
    int rc = begin_batch(t, move->inode, &b, &c);

    if (rc != 0)
        return rc;
    /* An undo brings back extents that are older than what was read, and a restore takes back the version itself. */
    bool has_read_content = move->version >= c.node->row->content_version && move->version <= c.node->inode->version;
    for (size_t i = 0; i < b.extent_count && has_read_content && rc == 0; i++) {
        const Fs__Extent *e = b.extents[i];

        rc = fs_txn_defer(t, fs_content_move(&c, e, needle_of(&b, e), move->version, e->needle != 0 ? &live_bytes : &inline_bytes));
    }
    if (rc == 0 && live_bytes != 0) {
        rc = fs_content_add_needle(&c, b.needles[0], live_bytes);
    } else if (rc == 0 && b.needle_count != 0) {
        struct fid unused = fs_needle_fid(b.needles[0]);

        map_retire(t->rows.map, &unused, 1, 0);
    }
    if (move->ends_pass)
        c.node->row->new_extents = 0;
    fs_node_save(t, c.node);
    t->result.cleaning = cleaning_of(c.node);
    return rc;
}

int fs_serve_resize(struct fs_txn *t)
{
    const Fs__Resize *resize = t->call->resize;
    struct fs_content c;
    int rc = load_file(t, resize->inode, &c);

    if (rc != 0 || resize->size > FS_FILE_BYTES_MAX)
        return rc != 0 ? rc : EFBIG;
    Fs__Inode *inode = c.node->inode;
    uint64_t size = resize->only_grows ? max_u64(resize->size, inode->size) : resize->size, reached = size;

    if (size > inode->size && map_is_full(t->rows.map))
        return ENOSPC;
    rc = size == 0 ? fs_trash_content(t, c.node) : fs_content_punch(&c, size, inode->size, &reached);
    inode->size = reached;
    t->result.has_more = reached != size;
    return rc == 0 ? set_attributes(t, c.node, resize->attributes) : rc;
}

int fs_serve_punch(struct fs_txn *t)
{
    const Fs__Punch *punch = t->call->punch;
    struct fs_content c;
    uint64_t reached;
    int rc = punch->length != 0 && punch->offset <= UINT64_MAX - punch->length ? load_file(t, punch->inode, &c) : EINVAL;

    if (rc != 0 ||
        (rc = fs_content_punch(&c, punch->offset, min_u64(punch->offset + punch->length, c.node->inode->size), &reached)) != 0)
        return rc;
    t->result.remaining = reached - punch->offset;
    t->result.has_more = t->result.remaining != 0;
    return set_attributes(t, c.node, punch->attributes);
}
