/* Each PlanCleaning takes one bounded step, and moves its position only if all its reads have succeeded. */
#include "gateway/fs/store/cleaning_plan.h"

#include <math.h>

#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/journal/space.h"
#include "net/sys/clock.h"

#define STEP_ROWS     1024u
#define USUAL_SHARE   0.5    /* of dead bytes, from which a needle is emptied however much room there is */
#define SHARE_STEP    0.875  /* a share that has fallen to this part of the last pass's is worth another pass */
#define ADVANCE_STEP  0.75   /* by which the share falls from one pass over pinned needles to the next */
#define ESCALATION_MS 2000u  /* for which a pass must have left the store full, before the next takes fuller needles */
#define REPEAT_MS     60000u /* between passes while space is low, in case the cleaner has failed */
#define GROUP_DIVISOR 8u /* a group's live bytes are stored twice for a while, so they get this part of the room or the margin */

#define FRAGMENTS_MIN      256u
#define FRAGMENT_BYTES     (32u << 10) /* a file is fragmented if it has got a new extent for each so many bytes */
#define SMALL_EXTENT_BYTES (512u << 10)

uint64_t fs_dead_bytes(const struct fs_node *n)
{
    return n->row->needle_bytes + n->row->inline_bytes - n->inode->live_bytes;
}

/* Makes the result of the chosen extents, as far as they fit in a needle.  The layout then ends where the next step begins. */
static int respond(struct fs_txn *t, const struct fs_node *n, Fs__Layout *layout, const bool *is_chosen)
{
    uint32_t bytes = 0;
    size_t kept = 0;

    for (size_t i = 0; i < layout->n_extents; i++) {
        Fs__Extent *e = layout->extents[i];

        if (!is_chosen[i])
            continue;
        bytes += e->length;
        if (bytes > FS_NEEDLE_BYTES) {
            layout->end = e->offset;
            break;
        }
        layout->extents[kept++] = e;
    }
    layout->n_extents = kept;
    t->result.layout = layout;
    return fs_node_respond(t, n);
}

/* ---- dead bytes ---- */

/* The snapshots of other subvolumes are no reason to spare a needle. */
static bool is_victim(const struct fs_txn *t, const struct fs_cleaning_pass *p, const struct fs_node *n, const Fs__NeedleRow *row)
{
    uint32_t dead_bytes = row->size - row->live_bytes;

    if (dead_bytes < FS_BLOCK_BYTES || dead_bytes < row->size * p->dead_share)
        return false;
    if (!fs_placement_may_hold(t, fs_placement_peek(t, fs_scope_of(n->inode->subvolume)), p->collection->name, row->born))
        return false;
    return fs_txn_born(t, fs_scope_of(n->inode->subvolume), row) > p->pin;
}

static bool precedes(const struct fid *a, const struct fid *b)
{
    return a->volume_id != b->volume_id ? a->volume_id < b->volume_id : a->key < b->key;
}

/* DFS_ENOTFOUND: the pass leaves the file alone.  The copies go to its present collection.  If that is not the one
 * which they make room in, they must not take its last space. */
static int admit_file(struct fs_txn *t, const struct fs_cleaning_pass *p, const struct fs_node *n)
{
    const Fs__Subvolume *row;
    int rc = fs_placement_load(t, n->inode->subvolume, &row);

    if (rc != 0)
        return rc == DFS_ECORRUPT ? DFS_ENOTFOUND : rc;
    const struct fs_collection *target = fs_collection_of(t, row);

    if (!fs_placement_uses(t, row, p->collection->name) || fs_placement_is_avoided(t, target->name))
        return DFS_ENOTFOUND;
    return target == p->collection || map_is_full(t->rows.map) || !fs_space_is_low(t, target) ? 0 : DFS_ENOTFOUND;
}

/* A file in the trash is not worth copying, unless it is still in use. */
static int find_file(struct fs_txn *t, struct fs_cleaning_pass *p)
{
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes key, value;

    row_of_number(&from, FS_ROW_INODE, p->inode);
    int rc = map_scan(t->rows.map, row_add_byte(&from, 0), row_after(&to, row_begin(&prefix, FS_ROW_INODE)), &cursor);
    for (uint32_t visited = 0; rc == 0 && visited < STEP_ROWS && fs_txn_has_room(t); visited++) {
        struct fs_node n = {0};

        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (key.n != ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        p->inode = be64_get(key.p + 1);
        if (fs_inode_decode(&t->arena, value, &n.row) != 0)
            continue;
        n.id = p->inode;
        n.inode = n.row->inode;
        if (fs_dead_bytes(&n) < FS_BLOCK_BYTES || (n.inode->links == 0 && !fs_may_be_open(t, &n)))
            continue;
        rc = admit_file(t, p, &n);
        if (rc == 0) {
            p->phase = FS_PASS_AT_NEEDLES;
            p->last = (struct fid){0};
            return 0;
        }
        if (rc == DFS_ENOTFOUND)
            rc = 0;
    }
    return rc;
}

/* DFS_ENOTFOUND: the file has no further victim. */
static int find_group(struct fs_txn *t, struct fs_cleaning_pass *p, const struct fs_node *n)
{
    const struct fs_space *space = &p->collection->space;
    uint64_t limit_bytes = max_u64(max_u64(space->room_bytes, space->margin_bytes) / GROUP_DIVISOR, FS_NEEDLE_BYTES);
    uint64_t live_bytes = 0;
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    struct fs_needle needle;

    p->after = p->last;
    fs_needle_key(&from, n->row->content, &p->after);
    row_after(&to, row_of_number(&prefix, FS_ROW_NEEDLE, n->row->content));
    int rc = map_scan(t->rows.map, row_add_byte(&from, 0), bytes_of(to.p, to.n), &cursor);
    for (uint32_t visited = 0; rc == 0 && visited < 8 * STEP_ROWS && live_bytes < limit_bytes; visited++) {
        rc = map_next(cursor, &key, &value);
        if (rc == 0)
            rc = fs_needle_decode(&t->arena, key, value, &needle);
        if (rc != 0)
            break;
        p->last = needle.fid;
        if (is_victim(t, p, n, needle.row))
            live_bytes += needle.row->live_bytes;
    }
    if (live_bytes == 0 || (rc != 0 && rc != DFS_ENOTFOUND))
        return rc;
    p->phase = FS_PASS_AT_EXTENTS;
    p->offset = 0;
    return 0;
}

static int load_needle(struct fs_txn *t, const struct fs_node *n, struct fid fid, struct fs_needle *out)
{
    struct row_key k;
    struct bytes value;
    struct bytes key = fs_needle_key(&k, n->row->content, &fid);
    int rc = map_get(t->rows.map, key, &value);

    return rc != 0 ? rc : fs_needle_decode(&t->arena, key, value, out);
}

static int judge_needle(struct fs_txn *t, const struct fs_cleaning_pass *p, const struct fs_node *n, struct fid fid,
                        bool *is_chosen)
{
    struct fs_needle needle;

    if (!precedes(&p->after, &fid) || precedes(&p->last, &fid))
        return 0;
    int rc = load_needle(t, n, fid, &needle);
    if (rc == 0)
        *is_chosen = is_victim(t, p, n, needle.row);
    return rc;
}

static int find_extents(struct fs_txn *t, struct fs_cleaning_pass *p, const struct fs_node *n)
{
    bool is_needle_chosen[1 + FS_LAYOUT_EXTENTS_MAX] = {false}; /* by Extent.needle */
    bool is_chosen[FS_LAYOUT_EXTENTS_MAX] = {false};
    Fs__Layout *layout;
    int rc = fs_content_layout(t, n, p->offset, FS_LAYOUT_EXTENTS_MAX, &layout);

    for (size_t i = 0; rc == 0 && i < layout->n_needles; i++)
        rc = judge_needle(t, p, n, fs_needle_fid(layout->needles[i]), &is_needle_chosen[1 + i]);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < layout->n_extents; i++)
        is_chosen[i] = is_needle_chosen[layout->extents[i]->needle];
    rc = respond(t, n, layout, is_chosen);
    p->offset = layout->end;
    if (p->offset >= n->inode->size)
        p->phase = FS_PASS_AT_NEEDLES;
    return rc;
}

/* Damaged rows must not stop the cleaning of other files.  `dfs fs check` reports them. */
static bool has_ended(int rc)
{
    return rc == DFS_ENOTFOUND || rc == ESTALE || rc == DFS_ECORRUPT;
}

static int step_in_file(struct fs_txn *t, struct fs_cleaning_pass *p)
{
    struct fs_node *n;
    int rc = fs_node_load(t, p->inode, &n);

    if (rc == 0)
        rc = admit_file(t, p, n);
    if (rc == 0 && p->phase == FS_PASS_AT_NEEDLES)
        rc = find_group(t, p, n);
    if (rc == 0 && p->phase == FS_PASS_AT_EXTENTS)
        rc = find_extents(t, p, n);
    if (!has_ended(rc))
        return rc;
    p->phase = FS_PASS_AT_INODES;
    return 0;
}

static struct cleaning_terms terms_of(const struct fs_txn *t, const struct fs_collection *c)
{
    struct cleaning_terms terms = space_cleaning_terms(fs_space_state(t, c), &c->space.pins, t->counters->bytes);

    /* A pass lowers the room until its old needles are deleted.  That must not make it take fuller ones. */
    if (!terms.is_advance && fs_space_full_ms(t, c) < ESCALATION_MS)
        terms.space.room_bytes = max_u64(terms.space.room_bytes, c->space.recent_room_bytes);
    return terms;
}

/* Counts the extents of the result against the room, if pins will keep their old needles. */
static void note_copy(struct fs_txn *t, struct fs_collection *c)
{
    const Fs__Layout *layout = t->result.layout;
    uint64_t bytes = 0;

    for (size_t i = 0; layout != NULL && i < layout->n_extents; i++)
        bytes += layout->extents[i]->length;
    if (bytes == 0 || t->holder->map == NULL || !terms_of(t, c).is_advance)
        return;
    struct journal *journal = map_journal(t->holder->map);

    if (c == &t->holder->base) {
        journal_note_pinned_copy(journal, bytes, t->counters->bytes);
        c->space.pins = journal_pin_terms(journal);
    } else {
        pin_budget_spend(&c->budget.budget, bytes, t->counters->bytes);
        c->space.pins = c->budget.budget.terms;
    }
}

static double dead_share_of(const struct cleaning_terms *terms)
{
    return fmin(space_dead_share(terms->space), USUAL_SHARE);
}

static int step_pass(struct fs_txn *t, struct fs_cleaning_pass *p)
{
    int rc = fs_txn_load_counters(t);

    if (rc != 0)
        return rc;
    /* Room and pins may have changed since the pass began.  A group is finished, because a part of it frees nothing. */
    struct cleaning_terms terms = terms_of(t, p->collection);

    if (p->phase != FS_PASS_AT_EXTENTS) {
        p->pin = max_u64(p->pin, terms.spared_through);
        p->dead_share = fmax(p->dead_share, dead_share_of(&terms));
    }
    if (p->phase != FS_PASS_AT_INODES)
        return step_in_file(t, p);
    rc = fs_open_files_load(t);
    if (rc == 0)
        rc = find_file(t, p);
    if (!has_ended(rc))
        return rc;
    p->phase = FS_PASS_IDLE;
    p->ended_ms = clock_mono_ms();
    return 0;
}

/* A pass does not take the emptiest needles first, so the share falls in steps.  A store that is full for only a moment
 * does not lower it.  The space for copies of pinned needles is limited, so those begin at the top and take small steps. */
static double next_dead_share(const struct fs_txn *t, const struct fs_collection *c, const struct cleaning_terms *terms,
                              double last_share)
{
    if (terms->is_advance && terms->spared_through < c->pass.pin)
        return USUAL_SHARE;
    if (terms->is_advance)
        return fmax(dead_share_of(terms), last_share * ADVANCE_STEP);
    if (fs_space_is_full(t, c) && fs_space_full_ms(t, c) < ESCALATION_MS)
        return last_share;
    return fmax(dead_share_of(terms), last_share / 2);
}

static void begin_pass_if_due(struct fs_txn *t, struct fs_collection *c)
{
    const struct fs_cleaning_pass *last = &c->pass;
    struct cleaning_terms terms = terms_of(t, c);
    uint64_t idle_ms = clock_mono_ms() - last->ended_ms;
    double last_share = last->dead_share != 0 ? last->dead_share : USUAL_SHARE;
    struct fs_cleaning_pass next = {.collection = c, .phase = FS_PASS_AT_INODES, .pin = terms.spared_through};

    if (!terms.is_advance && fs_space_full_ms(t, c) >= ESCALATION_MS && idle_ms < ESCALATION_MS)
        return;
    next.dead_share = next_dead_share(t, c, &terms, last_share);
    bool is_due = c->dead_bytes > min_u64(t->counters->bytes, terms.space.room_bytes / 2) + FS_NEEDLE_BYTES;

    is_due |= next.dead_share < last_share * SHARE_STEP || next.pin < last->pin;
    is_due |= fs_space_is_low(t, c) && idle_ms >= REPEAT_MS;
    if (!is_due)
        return;
    c->pass = next;
    c->dead_bytes = 0;
}

/* ---- fragmented files ---- */

static bool should_defragment(const struct fs_txn *t, const struct fs_node *n)
{
    uint64_t live_bytes = n->inode->live_bytes;

    if (n->row->new_extents < max_u64(FRAGMENTS_MIN, live_bytes / FRAGMENT_BYTES) || n->inode->links == 0)
        return false;
    const struct fs_collection *c = fs_collection_of(t, fs_placement_peek(t, 0));

    return !fs_space_is_low(t, c) && c->space.room_bytes / 2 > live_bytes;
}

void fs_cleaning_note_use(struct fs_txn *t, const struct fs_node *n)
{
    struct fs_fragmented_file *files = t->holder->cleaning.fragmented;
    struct fs_fragmented_file *slot = NULL;

    if (t->holder->is_snapshot || !should_defragment(t, n))
        return;
    for (uint32_t i = 0; i < FS_FRAGMENTED_MAX; i++)
        if (files[i].inode == n->id || (files[i].inode == 0 && slot == NULL))
            slot = &files[i];
    if (slot == NULL || slot->version == n->inode->version)
        return;
    slot->inode = n->id;
    slot->version = n->inode->version;
    slot->changed_ms = clock_mono_ms();
}

static struct fs_fragmented_file *find_quiet_file(struct fs_cleaning_plan *plan)
{
    for (struct fs_fragmented_file *f = plan->fragmented; f < plan->fragmented + FS_FRAGMENTED_MAX; f++)
        if (f->inode != 0 && clock_mono_ms() - f->changed_ms >= FS_QUIET_MS)
            return f;
    return NULL;
}

static bool should_join(const Fs__Extent *a, const Fs__Extent *b)
{
    return a->needle != 0 && b->needle != 0 && a->offset + a->length == b->offset &&
           max_u64(a->length, b->length) < SMALL_EXTENT_BYTES;
}

/* Marks the needles of the layout, by Extent.needle, that a pin keeps whose budget permits no copy. */
static int find_spared(struct fs_txn *t, const struct fs_node *n, const Fs__Layout *layout, uint64_t spared_through,
                       bool *is_spared)
{
    for (size_t i = 0; spared_through != 0 && i < layout->n_needles; i++) {
        struct fs_needle needle;
        int rc = load_needle(t, n, fs_needle_fid(layout->needles[i]), &needle);

        if (rc != 0)
            return rc;
        is_spared[1 + i] = fs_txn_born(t, fs_scope_of(n->inode->subvolume), needle.row) <= spared_through;
    }
    return 0;
}

/* Pins keep the old needles, so the copies count against their budget.  DFS_ENOTFOUND: there is no further step. */
static int step_defragmenting(struct fs_txn *t, struct fs_fragmented_file *f)
{
    bool is_spared[1 + FS_LAYOUT_EXTENTS_MAX] = {false};
    bool is_chosen[FS_LAYOUT_EXTENTS_MAX] = {false};
    Fs__Layout *layout;
    struct fs_node *n;
    const Fs__Subvolume *row;
    int rc = fs_txn_load_counters(t);

    if (rc == 0)
        rc = fs_node_load(t, f->inode, &n);
    if (rc == 0)
        rc = fs_placement_load(t, n->inode->subvolume, &row);
    if (rc != 0)
        return rc;
    struct fs_collection *c = fs_collection_of(t, row);

    if (n->inode->links == 0 || fs_space_is_low(t, c) || fs_placement_is_avoided(t, c->name))
        return DFS_ENOTFOUND;
    rc = fs_content_layout(t, n, f->offset, FS_LAYOUT_EXTENTS_MAX, &layout);
    if (rc == 0)
        rc = find_spared(t, n, layout, terms_of(t, c).spared_through, is_spared);
    if (rc != 0)
        return rc;
    for (size_t i = 1; i < layout->n_extents; i++) {
        const Fs__Extent *before = layout->extents[i - 1];
        const Fs__Extent *after = layout->extents[i];

        if (should_join(before, after) && !is_spared[before->needle] && !is_spared[after->needle]) {
            is_chosen[i - 1] = true;
            is_chosen[i] = true;
        }
    }
    rc = respond(t, n, layout, is_chosen);
    if (rc != 0)
        return rc;
    note_copy(t, c);
    f->offset = layout->end;
    t->result.ends_pass = f->offset >= n->inode->size;
    return t->result.ends_pass ? DFS_ENOTFOUND : 0;
}

/* ---- the plan ---- */

static bool has_pass(const struct fs_txn *t, const struct fs_collection *c)
{
    return c->pass.phase != FS_PASS_IDLE && !fs_placement_is_avoided(t, c->name);
}

/* The collection whose pass takes the next step, or NULL. */
static struct fs_collection *choose_pass(const struct fs_txn *t)
{
    uint32_t count = 0;

    FS_COLLECTIONS_EACH (t->holder, c)
        count += has_pass(t, c);
    if (count == 0)
        return NULL;
    uint32_t turn = t->holder->cleaning.steps % count;

    FS_COLLECTIONS_EACH (t->holder, c) {
        if (!has_pass(t, c))
            continue;
        if (turn == 0)
            return c;
        turn--;
    }
    return NULL;
}

bool fs_cleaning_has_work(struct fs_txn *t)
{
    FS_COLLECTIONS_EACH (t->holder, c)
        if (c->pass.phase == FS_PASS_IDLE && fs_collection_is_used(t, c))
            begin_pass_if_due(t, c);
    return choose_pass(t) != NULL || find_quiet_file(&t->holder->cleaning) != NULL || fs_scanned_has_work(t);
}

static int plan_pass(struct fs_txn *t, struct fs_collection *c)
{
    struct fs_cleaning_pass pass = c->pass;
    int rc = step_pass(t, &pass);

    if (rc != 0)
        return rc;
    c->pass = pass;
    t->holder->cleaning.steps++;
    note_copy(t, c);
    return 0;
}

int fs_serve_plan_cleaning(struct fs_txn *t)
{
    struct fs_fragmented_file *file = find_quiet_file(&t->holder->cleaning);
    struct fs_collection *c = choose_pass(t);

    if (fs_scanned_has_work(t))
        return fs_scanned_plan(t);
    t->result.has_more = file != NULL || c != NULL;
    if (!t->result.has_more)
        return 0;
    if (file == NULL)
        return plan_pass(t, c);
    int rc = step_defragmenting(t, file);

    if (!has_ended(rc))
        return rc;
    *file = (struct fs_fragmented_file){0};
    return 0;
}
