/* A plan changes nothing.  An extent leaves the queue only in the transaction that replaces it, so a drain may fail at any step. */
#include "gateway/fs/store/drain.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/store/files.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/quotas.h"
#include "gateway/service/outcome.h"

/* A content gives no further extent after so many, and a plan takes no further content. */
#define PLAN_BYTES              (2u << 20)
#define PLAN_EXTENTS            1024u
/* Each needle of a plan takes a connection to every replica, so their number grows only while the drain falls behind. */
#define CONTENTS_MIN            8u
#define QUEUE_BYTES_PER_CONTENT (32u << 10)

static_assert(PLAN_BYTES + FS_INLINE_BYTES <= FS_NEEDLE_BYTES && PLAN_EXTENTS <= FS_LAYOUT_EXTENTS_MAX, "a drain is one Move");

struct amount {
    uint64_t bytes;
    uint32_t extents;
};

/* What has the counters of a content: its inode, or an entry of the trash. */
struct owner {
    struct fs_node *node;
    struct fs_garbage trash;  /* its row is NULL for an inode */
    struct fs_node truncated; /* what `node` points to otherwise */
    uint64_t trash_cost;      /* of `trash` when it was read */
};

/* ---- owners ---- */

static int load_truncated(struct fs_txn *t, uint64_t content, const Fs__DeferredContent *queued, struct owner *out)
{
    struct row_key k;
    struct bytes key = row_of_pair(&k, FS_ROW_GARBAGE, queued->trash_ms, queued->trash_number);
    struct bytes value;
    int rc = map_get(t->rows.map, key, &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    rc = fs_garbage_decode(&t->arena, key, value, &out->trash);
    if (rc != 0)
        return rc;
    Fs__InodeRow *row = out->trash.row->truncated;

    if (out->trash.row->kind != FS__GARBAGE__KIND__CONTENT || row->content != content)
        return DFS_ECORRUPT;
    out->truncated = (struct fs_node){.id = queued->inode, .row = row, .inode = row->inode};
    out->node = &out->truncated;
    out->trash_cost = fs_trash_cost(out->trash.row);
    return 0;
}

/* An undo returns a content only to the inode that had it, so the queue need not know.  ESTALE: the content has left the queue. */
static int load_owner(struct fs_txn *t, uint64_t content, struct owner *out)
{
    struct row_key k;
    Fs__DeferredContent *queued;
    int rc = txn_get(&t->rows, row_of_number(&k, FS_ROW_QUEUE, content), &fs__deferred_content__descriptor, &queued);

    *out = (struct owner){0};
    if (rc != 0)
        return rc;
    if (queued == NULL)
        return ESTALE;
    rc = fs_node_load(t, queued->inode, &out->node);
    if (outcome_is_failure(rc) || (rc == 0 && out->node->row->content == content))
        return rc;
    return load_truncated(t, content, queued, out);
}

static uint64_t subvolume_of(const struct owner *o)
{
    return o->trash.row != NULL ? o->trash.row->subvolume : o->node->inode->subvolume;
}

static int save_owner(struct fs_txn *t, const struct owner *o)
{
    struct row_key k;

    if (o->trash.row == NULL) {
        fs_node_save(t, o->node);
        return 0;
    }
    int rc = fs_trash_charge(t, o->trash.row->subvolume, (int64_t)(fs_trash_cost(o->trash.row) - o->trash_cost));
    if (rc != 0)
        return rc;
    return txn_put(&t->rows, row_of_pair(&k, FS_ROW_GARBAGE, o->trash.time_ms, o->trash.number), &o->trash.row->base);
}

/* ---- planning ---- */

static bool is_enough(struct amount a)
{
    return a.bytes >= PLAN_BYTES || a.extents >= PLAN_EXTENTS;
}

static int plan_extent(struct fs_txn *t, const struct fs_deferred_extent *queued, Fs__Drain *drain)
{
    struct row_key k;
    struct bytes key = row_of_pair(&k, FS_ROW_EXTENT, queued->content, queued->end);
    struct bytes value;
    struct fs_extent e;
    int rc = map_get(t->rows.map, key, &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    rc = fs_extent_decode(&t->arena, key, value, &e);
    if (rc != 0)
        return rc;
    if (!e.row->is_deferred || e.row->length != queued->length)
        return DFS_ECORRUPT;
    Fs__Extent *extent = FS_NEW(t, extent);

    if (extent == NULL)
        return DFS_ENOMEM;
    extent->offset = e.start;
    extent->length = e.row->length;
    extent->data = e.row->data;
    drain->version = max_u64(drain->version, e.row->version);
    return txn_append(&t->rows, &drain->extents, &drain->n_extents, extent);
}

/* The queue has the lengths, so one attempt asks for the blocks of all extents that it will take. */
static int plan_content(struct fs_txn *t, uint64_t content, const char *collection, struct amount *total)
{
    Fs__Drain *drain = FS_NEW(t, drain);
    struct amount taken = {0};
    struct fs_deferred_extent queued;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (drain == NULL)
        return DFS_ENOMEM;
    drain->content = content;
    drain->collection = (char *)collection;
    int rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_DEFERRED, content), &cursor);
    while (rc == 0 && !is_enough(taken)) {
        rc = map_next(cursor, &key, &value);
        if (rc == 0)
            rc = fs_deferred_extent_decode(key, value, &queued);
        if (rc != 0)
            break;
        taken.bytes += queued.length;
        taken.extents++;
        rc = plan_extent(t, &queued, drain);
        rc = fs_txn_defer(t, rc);
    }
    total->bytes += taken.bytes;
    total->extents += taken.extents;
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (drain->n_extents == 0)
        return 0;
    return txn_append(&t->rows, &t->result.drains, &t->result.n_drains, drain);
}

/* Damaged rows must not stop the drain of other files.  `dfs fs check` reports them. */
static int plan_unless_damaged(struct fs_txn *t, uint64_t content, struct amount *total)
{
    const Fs__Subvolume *row = NULL;
    struct owner owner;
    int rc = load_owner(t, content, &owner);

    if (rc == 0)
        rc = fs_placement_load(t, subvolume_of(&owner), &row);
    rc = fs_txn_defer(t, rc); /* the plan is then made again, with the right collection */
    const char *collection = fs_current_collection(t->system, row);

    if (rc == 0 && fs_placement_is_avoided(t, collection))
        t->result.has_avoided = true;
    else if (rc == 0)
        rc = plan_content(t, content, collection, total);
    if (rc == DFS_ECORRUPT)
        return 0;
    return fs_txn_defer(t, rc);
}

int fs_serve_plan_drain(struct fs_txn *t)
{
    struct amount total = {0};
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = fs_txn_load_counters(t);

    if (rc != 0)
        return rc;
    uint64_t contents = min_u64(max_u64(t->counters->deferred_bytes / QUEUE_BYTES_PER_CONTENT, CONTENTS_MIN), FS_DRAINS_MAX);

    rc = map_scan(t->rows.map, row_of_number(&from, FS_ROW_QUEUE, t->call->plan_drain->first_content),
                  row_after(&to, row_begin(&prefix, FS_ROW_QUEUE)), &cursor);
    for (uint32_t visited = 0; rc == 0; visited++) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (key.n != ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        uint64_t content = be64_get(key.p + 1);

        if (visited == contents || is_enough(total)) {
            t->result.next_content = content;
            break;
        }
        rc = plan_unless_damaged(t, content, &total);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- replacing ---- */

int fs_serve_drain(struct fs_txn *t)
{
    const Fs__Drain *drain = t->call->drain;
    Fs__Needle *needle = drain->needle;
    Fs__Move *move = FS_MESSAGE(Move, move, .version = drain->version, .n_needles = 1, .needles = &needle,
                                .n_extents = drain->n_extents, .extents = drain->extents);
    struct owner owner;

    if (needle == NULL)
        return EINVAL;
    /* After a restore or an accepted loss, the plan may have bytes that these rows have never had. */
    if (t->call->feed_id != t->holder->feed.id)
        return ESTALE;
    if (INJECTED(FS_BUG_DRAIN_REPLACES_NEWER))
        move->version = fs_txn_version(t);
    int rc = load_owner(t, drain->content, &owner);
    /* A content that has left the queue has no node, so the move only retires the needle. */
    if (rc != 0 && rc != ESTALE)
        return rc;
    struct fs_content c = {.txn = t, .node = owner.node, .is_truncated = owner.trash.row != NULL};

    rc = fs_file_move(&c, move);
    if (rc != 0 || owner.node == NULL)
        return rc;
    uint64_t joined = c.visited - min_u64(c.visited, drain->n_extents);

    owner.node->row->new_extents -= min_u64(joined, owner.node->row->new_extents);
    t->result.has_more = t->counters->deferred_bytes >= FS_DRAIN_DUE_BYTES;
    return save_owner(t, &owner);
}
