/* Validates and serves the calls on one inode. */
#include "gateway/fs/store/files.h"

#include <stdlib.h>
#include <unistd.h>

#include "gateway/fs/store/acls.h"
#include "gateway/fs/store/databases.h"
#include "gateway/fs/store/deferred.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"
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
    bool is_move, defers;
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
    if (e->needle == 0 && (e->data.len != e->length || (e->appends || b->defers ? 0 : e->offset) + e->length > FS_INLINE_BYTES))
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
    for (size_t i = 0; i < b->extent_count; i++) {
        const Fs__Extent *e = b->extents[i];

        if (e->needle != 0)
            slices[count++] = (struct slice){.position = (uint64_t)e->needle << 32 | e->needle_offset, .length = e->length};
    }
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

    if (b->is_move && (b->needle_count > 1 || b->extent_count > FS_LAYOUT_EXTENTS_MAX))
        return EINVAL;
    if (!b->is_move && (b->needle_count > FS_COMMIT_NEEDLES_MAX || b->extent_count > FS_COMMIT_EXTENTS_MAX))
        return E2BIG;
    for (size_t i = 0; i < b->extent_count; i++) {
        int rc = check_extent(b, b->extents[i]);

        if (rc != 0)
            return rc;
        if (b->is_move && i != 0 && b->extents[i]->offset < b->extents[i - 1]->offset + b->extents[i - 1]->length)
            return EINVAL;
        data_bytes += b->extents[i]->data.len;
    }
    if (data_bytes > FS_COMMIT_DATA_MAX)
        return E2BIG;
    return check_slices(t, b);
}

/* ---- what the changes share ---- */

/* That of the file which the call changes. */
static const struct fs_collection *collection_of(const struct fs_txn *t)
{
    return fs_collection_of(t, fs_placement_peek(t, 0));
}

/* EISDIR, EINVAL: it is no regular file. */
static int load_file(struct fs_txn *t, uint64_t id, struct fs_content *out)
{
    *out = (struct fs_content){.txn = t};
    const Fs__Subvolume *unused;
    int rc = fs_node_load(t, id, &out->node);

    if (rc == 0) /* for collection_of() */
        rc = fs_placement_load(t, out->node->inode->subvolume, &unused);
    if (rc != 0)
        return rc;
    if (S_ISDIR(out->node->inode->mode))
        return EISDIR;
    return S_ISREG(out->node->inode->mode) ? 0 : EINVAL;
}

/* A Move frees space.  Needles have taken theirs already, and writers that wait for room add few of them. */
static bool may_use_reserve(const struct fs_txn *t, const struct batch *b)
{
    if (b->extent_count == 0)
        return true;
    for (size_t i = 0; i < b->extent_count; i++)
        if (b->extents[i]->needle == 0)
            return false;
    return b->is_move || fs_space_is_expected(t, collection_of(t));
}

/* Validates the batch, and takes the needles from their grants. */
static int admit_batch(struct fs_txn *t, uint64_t inode, const struct batch *b)
{
    struct grant_use ids[FS_COMMIT_NEEDLES_MAX];
    int rc = check_batch(t, b);

    if (rc == 0)
        rc = fs_limit_admit_write(t, inode, b->extents, b->extent_count);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < b->needle_count; i++)
        ids[i] = (struct grant_use){.grant = b->needles[i]->grant, .fid = fs_needle_fid(b->needles[i])};
    rc = grants_mark_used(&t->rows, ids, b->needle_count);
    if (rc == DFS_ENOTFOUND)
        return FS_GRANT_CLOSED;
    if (rc != 0)
        return rc == DFS_EINVAL ? EINVAL : rc;
    if (t->is_backlog)
        return 0;
    if (b->defers && fs_space_deferrable_bytes(t, collection_of(t)) == 0)
        return FS_NOT_DEFERRED;
    return map_is_full(t->rows.map) && !may_use_reserve(t, b) ? ENOSPC : 0;
}

static const Fs__Needle *needle_of(const struct batch *b, const Fs__Extent *e)
{
    return e->needle != 0 ? b->needles[e->needle - 1] : NULL;
}

uint32_t fs_mode_after(const Fs__Inode *inode, const Fs__Attributes *a)
{
    if ((a->mask & FS_SET_MODE) == 0)
        return inode->mode & ALLPERMS;
    if (a->cleared_bits == 0)
        return a->mode;
    /* Whoever clears any bit also clears those that give rights, even if another host has only just set them. */
    uint32_t group_bit = (inode->mode & S_IXGRP) != 0 ? S_ISGID : a->cleared_bits & S_ISGID;

    return inode->mode & ALLPERMS & ~(S_ISUID | group_bit);
}

static int set_attributes(struct fs_txn *t, struct fs_node *n, const Fs__Attributes *a)
{
    Fs__Inode *inode = n->inode;
    uint32_t mask = a != NULL ? a->mask : 0;

    if ((mask & ~(uint32_t)FS_SET_ALL) != 0 || ((mask & FS_SET_MODE) != 0 && (a->mode & ~(uint32_t)ALLPERMS) != 0) ||
        ((mask & FS_SET_ATIME) != 0 && a->atime_ns >= NS_PER_S) || ((mask & FS_SET_MTIME) != 0 && a->mtime_ns >= NS_PER_S))
        return EINVAL;
    fs_node_change(t, n);
    n->has_set_times |= (mask & (FS_SET_ATIME | FS_SET_MTIME)) != 0;
    if ((mask & FS_SET_MODE) != 0)
        inode->mode = (inode->mode & S_IFMT) | fs_mode_after(inode, a);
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
    if ((mask & FS_SET_MODE) != 0)
        return fs_acl_follow_mode(t, n);
    return 0;
}

/* A mount rewrites the whole file, and may need room for a second copy.  Without that, only the gateway cleans. */
static Fs__Cleaning cleaning_of(const struct fs_txn *t, const struct fs_node *n)
{
    uint64_t waste = fs_dead_bytes(n) + n->row->new_extents * EXTENT_COST_BYTES;
    uint64_t threshold = n->inode->live_bytes + FS_NEEDLE_BYTES;

    if (collection_of(t)->space.room_bytes < threshold)
        return FS__CLEANING__NOT_DUE;
    if (waste > 2 * threshold)
        return FS__CLEANING__OVERDUE;
    return waste > threshold ? FS__CLEANING__DUE : FS__CLEANING__NOT_DUE;
}

/* ---- calls ---- */

int fs_serve_get_inode(struct fs_txn *t)
{
    const Fs__GetInode *get = t->call->get_inode;
    bool is_database = false;
    struct fs_node *n;

    if (get->extent_limit != 0 && get->offset >= FS_FILE_BYTES_MAX)
        return EINVAL;
    int rc = fs_node_load(t, get->inode, &n);
    if (rc != 0)
        return rc;
    rc = fs_node_respond(t, n);
    if (rc == 0 && (t->call->opens & W_OK) != 0)
        rc = fs_foreign_note_use(t, n);
    if (rc == 0 && t->call->sharing != NULL)
        rc = fs_sharing_serve(t, n);
    if (rc == 0 && get->checks_database)
        rc = fs_database_check_data_file(t, n, &is_database);
    if (rc != 0)
        return rc;
    if (is_database)
        t->result.database = n->id;
    if (get->was_scanned && S_ISREG(n->inode->mode))
        fs_scanned_note(t, n, get->offset);
    if (get->extent_limit == 0 || !S_ISREG(n->inode->mode))
        return 0;
    fs_cleaning_note_use(t, n);
    rc = fs_content_layout(t, n, get->offset, (uint32_t)min_u64(get->extent_limit, FS_LAYOUT_EXTENTS_MAX), &t->result.layout);
    if (rc != 0)
        return rc;
    return fs_limit_admit_read(t, n->id, t->result.layout);
}

/* Even a file that no mount has reported as unnamed cannot grow in the trash by more than it could with a name. */
static int check_quota_in_trash(struct fs_txn *t, const Fs__Inode *inode, uint64_t earlier_bytes)
{
    struct fs_subvolume *s;

    if (inode->links != 0 || inode->live_bytes <= earlier_bytes || t->is_backlog)
        return 0;
    if (fs_exceeds(t->system->quota_bytes, 0, t->counters->bytes + inode->live_bytes))
        return EDQUOT;
    if (inode->subvolume == 0)
        return 0;
    int rc = fs_subvolume_follow(t, inode->subvolume, &s);
    if (rc != 0)
        return rc;
    return fs_exceeds(s->row->quota_bytes, 0, s->counters->bytes + inode->live_bytes) ? EDQUOT : 0;
}

int fs_file_commit(struct fs_txn *t, const Fs__Commit *commit, uint64_t inode)
{
    struct batch b = {.needles = commit->needles,
                      .extents = commit->extents,
                      .needle_count = commit->n_needles,
                      .extent_count = commit->n_extents,
                      .defers = commit->defers};
    struct fs_content c;
    int rc;

    if (b.needle_count + b.extent_count != 0) {
        rc = load_file(t, inode, &c);
        rc = fs_both(rc, admit_batch(t, inode, &b));
        c.defers = b.defers;
    } else {
        rc = fs_node_load(t, inode, &c.node);
    }
    if (rc != 0)
        return rc;
    uint64_t earlier_bytes = c.node->inode->live_bytes;

    for (size_t i = 0; i < b.needle_count && rc == 0; i++)
        rc = fs_content_add_needle(&c, b.needles[i], b.needles[i]->size);
    for (size_t i = 0; i < b.extent_count && rc == 0; i++) {
        const Fs__Extent *e = b.extents[i];
        uint64_t offset = e->appends ? c.node->inode->size : e->offset;

        if (offset + e->length > FS_FILE_BYTES_MAX)
            return EFBIG;
        rc = fs_content_write(&c, offset, e, needle_of(&b, e));
        rc = fs_txn_defer(t, rc);
    }
    if (rc != 0)
        return rc;
    rc = check_quota_in_trash(t, c.node->inode, earlier_bytes);
    if (rc != 0)
        return rc;
    t->result.cleaning = cleaning_of(t, c.node);
    rc = set_attributes(t, c.node, commit->attributes);
    fs_cleaning_note_use(t, c.node);
    fs_deferred_wake_drain(t, FS_DRAIN_DUE_BYTES);
    return rc;
}

int fs_serve_commit(struct fs_txn *t)
{
    return fs_file_commit(t, t->call->commit, t->call->commit->inode);
}

int fs_file_move(struct fs_content *c, const Fs__Move *move)
{
    struct fs_txn *t = c->txn;
    struct batch b = {.needles = move->needles,
                      .extents = move->extents,
                      .needle_count = move->n_needles,
                      .extent_count = move->n_extents,
                      .is_move = true};
    uint32_t live_bytes = 0;
    int rc = admit_batch(t, move->inode, &b);

    for (size_t i = 0; i < b.extent_count && c->node != NULL && rc == 0; i++) {
        const Fs__Extent *e = b.extents[i];
        uint32_t moved_bytes = 0;

        rc = fs_content_move(c, e, needle_of(&b, e), move->version, &moved_bytes);
        rc = fs_txn_defer(t, rc);
        if (e->needle != 0)
            live_bytes += moved_bytes;
    }
    if (rc != 0 || b.needle_count == 0)
        return rc;
    if (live_bytes == 0) {
        struct fid unused = fs_needle_fid(b.needles[0]);

        map_retire(t->rows.map, &unused, 1, 0);
        return 0;
    }
    if (live_bytes > b.needles[0]->size) /* stored extents overlap */
        return DFS_ECORRUPT;
    t->dead_bytes += b.needles[0]->size - live_bytes;
    return fs_content_add_needle(c, b.needles[0], live_bytes);
}

int fs_serve_move(struct fs_txn *t)
{
    const Fs__Move *move = t->call->move;
    struct fs_content c;
    int rc = load_file(t, move->inode, &c);

    if (rc != 0)
        return rc;
    struct fs_node *n = c.node;

    /* An undo brings back extents that are older than what was read, and a restore takes back the version itself. */
    if (move->version < n->row->content_version || move->version > n->inode->version)
        c.node = NULL;
    rc = fs_file_move(&c, move);
    if (rc != 0)
        return rc;
    if (move->ends_pass)
        n->row->new_extents = 0;
    fs_node_save(t, n);
    t->result.cleaning = cleaning_of(t, n);
    return 0;
}

int fs_serve_resize(struct fs_txn *t)
{
    const Fs__Resize *resize = t->call->resize;
    struct fs_content c;
    int rc = load_file(t, resize->inode, &c);

    if (rc != 0)
        return rc;
    if (resize->size > FS_FILE_BYTES_MAX)
        return EFBIG;
    Fs__Inode *inode = c.node->inode;
    uint64_t size = resize->only_grows ? max_u64(resize->size, inode->size) : resize->size;
    uint64_t reached = size;

    if (size > inode->size && map_is_full(t->rows.map))
        return ENOSPC;
    if (size == 0)
        rc = fs_trash_content(t, c.node, 0);
    else
        rc = fs_content_punch(&c, size, inode->size, &reached);
    if (rc != 0)
        return rc;
    if (size == 0)
        inode->emptied_version = fs_txn_version(t);
    inode->size = reached;
    t->result.has_more = reached != size;
    return set_attributes(t, c.node, resize->attributes);
}

int fs_serve_punch(struct fs_txn *t)
{
    const Fs__Punch *punch = t->call->punch;
    struct fs_content c;
    uint64_t reached;

    if (punch->length == 0 || punch->offset > UINT64_MAX - punch->length)
        return EINVAL;
    int rc = load_file(t, punch->inode, &c);
    if (rc != 0)
        return rc;
    uint64_t end = min_u64(punch->offset + punch->length, c.node->inode->size);
    rc = fs_content_punch(&c, punch->offset, end, &reached);
    if (rc != 0)
        return rc;
    t->result.remaining = reached - punch->offset;
    t->result.has_more = t->result.remaining != 0;
    return set_attributes(t, c.node, punch->attributes);
}
