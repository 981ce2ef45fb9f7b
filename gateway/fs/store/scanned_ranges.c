/* Each step judges up to FS_NEEDLE_BYTES of one range, and moves its position only if all its reads have succeeded. */
#include "gateway/fs/store/scanned_ranges.h"

#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/journal/space.h"
#include "net/sys/clock.h"

#define MIB                  (1u << 20)
#define REQUESTS_PER_MIB_MAX 3u
#define GAP_BYTES_MAX        (16u << 10) /* a mount reads across such a gap in a needle */
/* Reports that are this close extend one range.  What lies between them has usually been read too, and was not fragmented. */
#define JOIN_BYTES           (16u * FS_NEEDLE_BYTES)

static bool has_room(const struct fs_txn *t, const struct fs_collection *c, uint64_t live_bytes)
{
    if (fs_space_is_low(t, c) || fs_placement_is_avoided(t, c->name))
        return false;
    if (t->holder->map == NULL)
        return true;
    struct journal *journal = map_journal(t->holder->map);
    struct collection_room room = journal_room_in(journal, c->name);

    return journal_may_defragment_in(journal, &room, live_bytes, false);
}

static bool has_room_anywhere(const struct fs_txn *t)
{
    FS_COLLECTIONS_EACH (t->holder, c)
        if (fs_collection_is_used(t, c) && has_room(t, c, 0))
            return true;
    return false;
}

void fs_scanned_note(struct fs_txn *t, const struct fs_node *n, uint64_t offset)
{
    struct fs_scanned_range *ranges = t->holder->cleaning.scanned.ranges;
    struct fs_scanned_range *unused = NULL;

    if (t->holder->is_snapshot || offset >= n->inode->size)
        return;
    uint64_t end = offset + FS_NEEDLE_BYTES;

    for (struct fs_scanned_range *r = ranges; r < ranges + FS_SCANNED_MAX; r++) {
        if (r->inode == n->id && offset >= r->offset && offset <= r->end + JOIN_BYTES) {
            r->end = max_u64(r->end, end);
            return;
        }
        if (r->inode == 0)
            unused = r;
    }
    if (unused != NULL)
        *unused = (struct fs_scanned_range){n->id, offset, end};
}

/* Returns FS_SCANNED_MAX if none is queued. */
static uint32_t next_range(const struct fs_scanned_ranges *s)
{
    for (uint32_t i = 0; i < FS_SCANNED_MAX; i++) {
        uint32_t at = (s->next + i) % FS_SCANNED_MAX;

        if (s->ranges[at].inode != 0)
            return at;
    }
    return FS_SCANNED_MAX;
}

/* The rewriting itself takes room until a pass has emptied the old needles, so the ranges wait while there is none. */
bool fs_scanned_has_work(const struct fs_txn *t)
{
    struct fs_scanned_ranges *s = &t->holder->cleaning.scanned;

    return next_range(s) < FS_SCANNED_MAX && has_room_anywhere(t) &&
           token_bucket_debt_ms(&s->budget, clock_mono_ms()) <= DEFRAG_DEBT_MS;
}

/* Counts the requests that a mount makes for the extents which begin before layout->end. */
static uint32_t count_requests(const Fs__Layout *layout)
{
    uint32_t ends[1 + FS_LAYOUT_EXTENTS_MAX] = {0}; /* by Extent.needle: where its last request has ended */
    uint32_t requests = 0;

    for (size_t i = 0; i < layout->n_extents && layout->extents[i]->offset < layout->end; i++) {
        const Fs__Extent *e = layout->extents[i];
        uint32_t end = ends[e->needle];

        if (e->needle == 0)
            continue;
        requests += end == 0 || e->needle_offset < end || e->needle_offset - end > GAP_BYTES_MAX;
        ends[e->needle] = e->needle_offset + e->length;
    }
    return requests;
}

/* Keeps the extents that are worth joining, as far as they fit in a needle.  Returns their bytes. */
static uint32_t keep_small_extents(Fs__Layout *layout)
{
    uint32_t bytes = 0;
    size_t kept = 0;

    for (size_t i = 0; i < layout->n_extents && layout->extents[i]->offset < layout->end; i++) {
        Fs__Extent *e = layout->extents[i];

        if (e->needle == 0 || e->length >= MIB)
            continue;
        if (e->length > FS_NEEDLE_BYTES - bytes) {
            layout->end = e->offset;
            break;
        }
        bytes += e->length;
        layout->extents[kept++] = e;
    }
    layout->n_extents = kept;
    return bytes;
}

/* DFS_ENOTFOUND: the range has no further step. */
static int step_in_range(struct fs_txn *t, struct fs_scanned_range *r, struct token_bucket *budget)
{
    Fs__Layout *layout;
    struct fs_node *n;
    const Fs__Subvolume *row;
    int rc = fs_node_load(t, r->inode, &n);

    if (rc == 0)
        rc = fs_placement_load(t, n->inode->subvolume, &row);
    if (rc != 0)
        return rc;
    uint64_t end = min_u64(r->end, n->inode->size);

    if (n->inode->links == 0 || r->offset >= end || !has_room(t, fs_collection_of(t, row), n->inode->live_bytes))
        return DFS_ENOTFOUND;
    rc = fs_content_layout(t, n, r->offset, FS_LAYOUT_EXTENTS_MAX, &layout);
    if (rc == 0)
        rc = fs_node_respond(t, n);
    if (rc != 0)
        return rc;
    layout->end = min_u64(layout->end, min_u64(end, r->offset + FS_NEEDLE_BYTES));
    uint64_t mebibytes = (layout->end - r->offset + MIB - 1) / MIB;

    if (count_requests(layout) > REQUESTS_PER_MIB_MAX * mebibytes) {
        token_bucket_set(budget, DEFRAG_LIMIT, clock_mono_ms());
        token_bucket_claim(budget, &(struct token_claim){.bytes = keep_small_extents(layout)}, clock_mono_ms());
        t->result.layout = layout;
    }
    r->offset = layout->end;
    return r->offset < end ? 0 : DFS_ENOTFOUND;
}

int fs_scanned_plan(struct fs_txn *t)
{
    struct fs_scanned_ranges *s = &t->holder->cleaning.scanned;
    uint32_t at = next_range(s);
    int rc = step_in_range(t, &s->ranges[at], &s->budget);

    t->result.has_more = true;
    /* Damaged rows must not stop the work on other files.  `dfs fs check` reports them. */
    if (rc == DFS_ENOTFOUND || rc == ESTALE || rc == DFS_ECORRUPT) {
        s->ranges[at] = (struct fs_scanned_range){0};
        rc = 0;
    }
    if (rc == 0)
        s->next = at + 1;
    return rc;
}
