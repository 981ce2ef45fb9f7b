/* Fills the trash, and empties it.  An entry leaves the trash in one step, and the rows that are left then are queued on their own.
 */
#include "gateway/fs/store/trash.h"

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/deferred.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/service/outcome.h"
#include "needle/check.h"
#include "needle/label.h"
#include "net/cluster/trash_room.h"
#include "net/sys/clock.h"

#define DAY_MS                86400000.0
#define PAUSE_MS              1000u        /* the shortest between two passes, so that a steady flow is swept in batches */
#define EARLY_BYTES_MAX       (128u << 20) /* in one pass while space is low; freed space shows only later */
#define EARLY_BYTES_MIN       4096u        /* that each entry counts as */
#define LAST_RESORT_MS        5000u        /* in a store that stays full so long, a small and recent trash goes too */
/* On a full store, the rows that deletions add come out of the journal's reserve.  Beyond this size small files bypass the trash.
 */
#define RESERVE_BYTES         (2u << 20)
#define SMALL_FILE_BYTES      (1u << 20)
#define ENTRY_OVERHEAD_BYTES  256u /* of the rows that a deletion writes, beside the name */
#define REMOVER_HOST_BYTES    65u  /* as on Linux */
/* Beyond these, an entry records no guards, and so only its owner and its remover restore it. */
#define GUARDS_MAX            16u
#define GUARD_DEPTH_MAX       64u
#define SEARCH_BITS           (S_IXUSR | S_IXGRP | S_IXOTH)
/* A pass that has looked beyond so many entries of other collections delays the next such search by a millisecond. */
#define PASSED_ENTRIES_PER_MS 50u

/* The sweep_step.sums of FS_JOB_GARBAGE. */
struct garbage_sums {
    uint64_t passed_entries;
};

/* ---- deleting rows ---- */

/* The needle of a row that cannot be decoded is left for `dfs fs check`, which finds it as an orphan. */
static int delete_row(struct fs_txn *t, struct bytes key, struct bytes value, uint64_t scope)
{
    struct fs_needle needle;
    struct row_key k;

    if (key.p[0] == FS_ROW_NEEDLE) {
        int rc = fs_needle_decode(&t->arena, key, value, &needle);

        if (rc == DFS_ENOMEM)
            return rc;
        if (rc == 0) {
            map_retire_sized(t->rows.map, &needle.fid, 1, fs_txn_born(t, scope, needle.row), needle.row->size);
            fs_space_expect(t, fs_placement_peek(t, scope), needle.row->size);
        }
    }
    if ((key.p[0] == FS_ROW_LOCKS || key.p[0] == FS_ROW_LOCK_INDEX) && key.n == FS_PAIR_KEY_BYTES) {
        enum fs_row_type other = key.p[0] == FS_ROW_LOCKS ? FS_ROW_LOCK_INDEX : FS_ROW_LOCKS;

        map_delete(t->rows.map, row_of_pair(&k, other, be64_get(key.p + ROW_HEAD_BYTES), be64_get(key.p + 1)));
    }
    map_delete(t->rows.map, key);
    return 0;
}

int fs_rows_delete(struct fs_txn *t, struct bytes prefix, uint64_t scope, uint32_t *budget)
{
    struct map_cursor *cursor;
    struct bytes key, value;

    CHECK(prefix.n == ROW_HEAD_BYTES || t->system->state == FS__STATE__SWEEPING);
    int rc = txn_scan(&t->rows, prefix, &cursor);
    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (*budget == 0 || !fs_txn_has_room(t))
            return FS_UNFINISHED;
        --*budget;
        rc = delete_row(t, key, value, scope);
    }
    if (rc == DFS_ENOTFOUND)
        return 0;
    return fs_txn_defer(t, rc);
}

/* For REMAINS and LOCKS.  Extents go before their needles.  FS_UNFINISHED. */
static int delete_remains(struct fs_txn *t, const Fs__Garbage *g, uint32_t *budget)
{
    const struct {
        enum fs_row_type type;
        uint64_t number;
    } prefixes[] = {{.type = FS_ROW_EXTENT, .number = g->content},
                    {.type = FS_ROW_DEFERRED, .number = g->content},
                    {.type = FS_ROW_PART, .number = t->system->has_buckets ? g->content : 0},
                    {.type = FS_ROW_NEEDLE, .number = g->content},
                    {.type = FS_ROW_XATTR, .number = g->inode},
                    {.type = FS_ROW_LOCKS, .number = g->inode},
                    {.type = FS_ROW_LOCK_INDEX, .number = g->client}};
    struct row_key k;
    int rc = 0;

    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes && rc == 0; i++)
        if (prefixes[i].number != 0)
            rc = fs_rows_delete(t, row_of_number(&k, prefixes[i].type, prefixes[i].number), g->subvolume, budget);
    return rc;
}

int fs_trash_discard(struct fs_txn *t, uint64_t subvolume, uint64_t inode, Fs__InodeRow *row, uint32_t *budget)
{
    const Fs__Garbage *g = FS_MESSAGE(Garbage, garbage, .kind = FS__GARBAGE__KIND__REMAINS, .inode = inode, .content = row->content,
                                      .subvolume = fs_scope_of(subvolume));

    fs_deferred_subtract(t, row, row->deferred_bytes);
    int rc = delete_remains(t, g, budget);
    if (rc == FS_UNFINISHED)
        return fs_txn_queue(t, 0, g, NULL);
    return rc;
}

/* ---- entering and leaving the trash ---- */

/* A directory is not, because the entries that it had could not be restored without it. */
static bool is_expendable(struct fs_txn *t, const struct fs_node *n)
{
    if (n->inode->live_bytes >= SMALL_FILE_BYTES || S_ISDIR(n->inode->mode))
        return false;
    if (n->inode->links != 0) /* it is only truncated */
        return true;
    int rc = fs_open_files_load(t);
    if (rc != 0) {
        (void)fs_txn_defer(t, rc);
        return false;
    }
    return !fs_may_be_open(t, n);
}

/* What an undo replaces never does. */
static bool bypasses_trash(struct fs_txn *t, const struct fs_node *n, size_t name_bytes, bool loses_data)
{
    bool is_reserve_used = map_is_full(t->rows.map) && t->holder->reserve_bytes + t->reserve_bytes >= RESERVE_BYTES;

    if (is_reserve_used && !fs_call_is_undo(t->call) && (!loses_data || is_expendable(t, n)))
        return true;
    t->reserve_bytes += 2 * name_bytes + ENTRY_OVERHEAD_BYTES;
    return false;
}

static uint64_t time_of_deletion(const struct fs_txn *t)
{
    return max_u64(t->rows.date_ms, 1);
}

/* Counts an entry of the kind CONTENT.  `times` is 1, or UINT64_MAX in order to subtract. */
static int count_content(struct fs_txn *t, uint64_t subvolume, uint64_t bytes, uint64_t times)
{
    struct fs_subvolume *s;

    t->counters->trash_files += times;
    t->counters->trash_bytes += times * bytes;
    if (subvolume == 0)
        return 0;
    int rc = fs_subvolume_follow(t, subvolume, &s);
    if (rc != 0)
        return rc;
    s->counters->trash_files += times;
    s->counters->trash_bytes += times * bytes;
    return 0;
}

static Fs__Inode permissions_of(const Fs__Inode *inode)
{
    return *FS_MESSAGE(Inode, inode, .mode = inode->mode, .uid = inode->uid, .gid = inode->gid,
                       .has_access_acl = inode->has_access_acl, .acl_version = inode->acl_version);
}

static bool is_further_guard(const Fs__Guards *guards, const Fs__Inode *inode)
{
    const Fs__Inode *last = guards->n_directories != 0 ? guards->directories[guards->n_directories - 1] : NULL;

    if (inode->has_access_acl)
        return true;
    if ((inode->mode & SEARCH_BITS) == SEARCH_BITS)
        return false;
    return last == NULL || last->has_access_acl || last->mode != inode->mode || last->uid != inode->uid || last->gid != inode->gid;
}

/* Leaves the entry without guards if they cannot be known.  A damaged or purged directory above must not prevent a removal. */
static int add_guards(struct fs_txn *t, Fs__Garbage *entry)
{
    Fs__Guards *guards = FS_NEW(t, guards);
    uint64_t id = entry->directory;
    int rc = guards != NULL ? 0 : DFS_ENOMEM;

    for (uint32_t depth = 0; rc == 0 && depth < GUARD_DEPTH_MAX && guards->n_directories < GUARDS_MAX; depth++) {
        struct fs_node *n;

        rc = fs_node_follow(t, id, &n);
        if (rc != 0)
            return rc == DFS_ECORRUPT ? 0 : rc;
        if (is_further_guard(guards, n->inode)) {
            Fs__Inode *guard = FS_NEW(t, inode);

            if (guard == NULL)
                return DFS_ENOMEM;
            *guard = permissions_of(n->inode);
            guard->id = id;
            rc = txn_append(&t->rows, &guards->directories, &guards->n_directories, guard);
        }
        if (id == FS_ROOT_ID) {
            entry->guards = guards;
            break;
        }
        id = n->row->directory;
    }
    return rc;
}

/* Adds who has caused the entry, and the permissions that have guarded it: those of a content's file, or of a name's directory, and
 * those of the directories above. */
static int add_entry(struct fs_txn *t, uint64_t time_ms, const Fs__Garbage *entry, uint64_t *number)
{
    char host[REMOVER_HOST_BYTES];
    Fs__Garbage signed_entry = *entry;
    bool is_name = entry->kind == FS__GARBAGE__KIND__INODE && entry->key == NULL;
    struct fs_node *guard;
    int rc = fs_node_follow(t, is_name ? entry->directory : entry->inode, &guard);

    if (rc == 0)
        rc = add_guards(t, &signed_entry);
    if (rc == 0)
        rc = fs_trash_charge(t, entry->subvolume, (int64_t)fs_trash_cost(entry));
    if (rc != 0)
        return rc;
    Fs__Inode permissions = permissions_of(guard->inode);

    signed_entry.permissions = &permissions;
    label_text(bytes_str(t->client_row != NULL ? t->client_row->host : ""), host, sizeof host);
    signed_entry.remover =
        FS_MESSAGE(Remover, remover, .user = t->call->user, .host = host, .key = t->key != NULL ? t->key->id : 0,
                   .access_key = t->access_key, .is_undo = fs_call_is_undo(t->call), .is_bucket = fs_txn_is_for_bucket(t));
    return fs_txn_queue(t, time_ms, &signed_entry, number);
}

int fs_trash_bypass(struct fs_txn *t, struct fs_node *n, uint32_t *budget)
{
    fs_node_remove(t, n);
    return fs_trash_discard(t, n->inode->subvolume, n->id, n->row, budget);
}

int fs_trash_keep(struct fs_txn *t, struct fs_node *n, const Fs__Garbage *lost)
{
    n->row->directory = lost->directory;
    n->row->name = lost->name;
    n->row->trash_ms = time_of_deletion(t);
    return add_entry(t, n->row->trash_ms, lost, &n->row->trash_number);
}

int fs_trash_name(struct fs_txn *t, struct fs_node *n, const Fs__Garbage *lost)
{
    uint32_t budget = FS_REMOVED_EXTENTS_MAX;
    bool bypasses = bypasses_trash(t, n, lost->name.len + fs_directory_key_bytes(lost->key), n->inode->links == 0);

    if (n->inode->links != 0 && bypasses)
        return 0;
    if (n->inode->links != 0)
        return add_entry(t, time_of_deletion(t), lost, NULL);
    if (bypasses)
        return fs_trash_bypass(t, n, &budget);
    return fs_trash_keep(t, n, lost);
}

int fs_trash_content(struct fs_txn *t, struct fs_node *n, uint64_t lost_ms)
{
    Fs__InodeRow *old = FS_MESSAGE(InodeRow, inode_row, .inode = FS_MESSAGE(Inode, inode, .size = 0));
    Fs__Inode *empty = FS_MESSAGE(Inode, inode, .mtime_s = n->inode->mtime_s, .mtime_ns = n->inode->mtime_ns);
    bool has_extents = n->inode->live_bytes != 0;
    bool bypasses = false;
    uint32_t budget = FS_REMOVED_EXTENTS_MAX;

    if (has_extents)
        bypasses = bypasses_trash(t, n, n->row->name.len, true);
    fs_content_copy(old, n->row);
    fs_content_copy(n->row, FS_MESSAGE(InodeRow, inode_row, .inode = empty));
    if (!has_extents && (old->content == 0 || !t->system->has_buckets)) /* otherwise it may have the rows of parts */
        return 0;
    if (!has_extents || bypasses)
        return fs_trash_discard(t, n->inode->subvolume, 0, old, &budget);
    n->row->restored_ms = 0;
    n->row->restored_number = 0;
    int rc = count_content(t, n->inode->subvolume, old->inode->live_bytes, 1);
    if (rc != 0)
        return rc;
    struct fs_garbage g = {.time_ms = lost_ms != 0 ? lost_ms : time_of_deletion(t),
                           .row = FS_MESSAGE(Garbage, garbage, .kind = FS__GARBAGE__KIND__CONTENT, .inode = n->id,
                                             .directory = n->row->directory, .name = n->row->name, .truncated = old,
                                             .subvolume = n->inode->subvolume)};
    rc = add_entry(t, g.time_ms, g.row, &g.number);
    if (rc != 0)
        return rc;
    return fs_deferred_note_trash(t, &g);
}

int fs_trash_take(struct fs_txn *t, const struct fs_garbage *g)
{
    struct row_key k;
    int rc = fs_txn_load_counters(t);

    if (rc == 0 && g->time_ms != 0)
        rc = fs_trash_charge(t, g->row->subvolume, -(int64_t)fs_trash_cost(g->row));
    if (rc == 0 && g->row->kind == FS__GARBAGE__KIND__CONTENT)
        rc = count_content(t, g->row->subvolume, g->row->truncated->inode->live_bytes, UINT64_MAX);
    map_delete(t->rows.map, row_of_pair(&k, FS_ROW_GARBAGE, g->time_ms, g->number));
    return rc;
}

int fs_trash_load_inode(struct fs_txn *t, const struct fs_garbage *g, struct fs_node **out)
{
    int rc = fs_node_load(t, g->row->inode, out);

    if (rc != 0)
        return rc;
    return (*out)->inode->links != 0 || (*out)->row->trash_number != g->number ? ESTALE : 0;
}

int fs_trash_purge(struct fs_txn *t, const struct fs_garbage *g, uint32_t *budget)
{
    struct fs_node *n;
    int rc;

    CHECK(g->time_ms != 0);
    if (g->row->kind == FS__GARBAGE__KIND__CONTENT) {
        rc = fs_trash_take(t, g);
        if (rc != 0)
            return rc;
        return fs_trash_discard(t, g->row->subvolume, 0, g->row->truncated, budget);
    }
    rc = fs_trash_load_inode(t, g, &n);
    if (rc == ESTALE)
        return fs_trash_take(t, g);
    if (rc != 0)
        return rc;
    fs_node_remove(t, n);
    t->purged.bytes += n->inode->live_bytes;
    t->purged.metadata_bytes += fs_inode_cost(n->row);
    rc = fs_trash_take(t, g);
    if (rc != 0)
        return rc;
    return fs_trash_discard(t, n->inode->subvolume, n->id, n->row, budget);
}

/* ---- the sweep ---- */

uint64_t fs_trash_retention_ms(const struct fs_txn *t)
{
    return max_u64((uint64_t)(t->holder->store->undo_days * DAY_MS), FS_TRASH_MIN_MS);
}

uint64_t fs_trash_wait_ms(const struct fs_txn *t, const struct sweep_step *step, uint64_t time_ms)
{
    uint64_t age_ms = t->rows.now_ms - min_u64(time_ms, t->rows.now_ms);
    uint64_t kept_ms = fs_trash_retention_ms(t);

    return max_u64(kept_ms - min_u64(age_ms, kept_ms), step->settles_in_ms);
}

static uint64_t trash_bytes_left(const struct fs_txn *t)
{
    return fs_trash_size(t->counters, t->purged);
}

bool fs_trash_is_excessive(const struct fs_txn *t)
{
    return fs_trash_exceeds(t, NULL, t->system->quota_bytes, trash_bytes_left(t));
}

/* Whether the entry is older than the policy for space allows now. */
static bool has_outlived_room(const struct fs_txn *t, const struct fs_collection *c, const struct sweep_step *step,
                              uint64_t time_ms)
{
    struct space_state space = trash_room_state(fs_space_state(t, c), &c->space.pins, trash_bytes_left(t));

    if (space_level_of(space) < SPACE_SHORT || step->early_bytes >= space_release_bytes(space))
        return false;
    return time_ms + space_retention_ms(space, FS_TRASH_MIN_MS, fs_trash_retention_ms(t)) <= t->rows.now_ms;
}

/* Old trash and large trashes go first, so that the file system that fills the store does not cost the others their undo. */
static bool must_make_room(const struct fs_txn *t, const struct fs_collection *c, const struct sweep_step *step, uint64_t time_ms)
{
    uint64_t margin_bytes = max_u64(c->space.margin_bytes, FS_NEEDLE_BYTES);

    if (has_outlived_room(t, c, step, time_ms))
        return true;
    if (!fs_space_is_low(t, c) || step->early_bytes >= min_u64(margin_bytes, EARLY_BYTES_MAX))
        return false;
    return time_ms + FS_TRASH_MIN_MS <= t->rows.now_ms || trash_bytes_left(t) >= margin_bytes ||
           fs_space_full_ms(t, c) >= LAST_RESORT_MS;
}

/* Which collections need the space of an entry of some age, as far as the rows of its subvolume tell. */
enum shortage {
    SHORTAGE_NONE,
    SHORTAGE_ELSEWHERE,
    SHORTAGE_PARTIAL, /* some of those that the subvolume has used */
    SHORTAGE_OWN,     /* all of them */
};

static enum shortage shortage_for(const struct fs_txn *t, const Fs__Subvolume *row, const struct sweep_step *step, uint64_t time_ms)
{
    enum shortage shortage = SHORTAGE_NONE;
    bool has_short = false, has_roomy = false;

    if (fs_trash_is_excessive(t))
        return SHORTAGE_OWN;
    fs_collections_note(t, row);
    FS_COLLECTIONS_EACH (t->holder, c) {
        bool is_short = must_make_room(t, c, step, time_ms);

        if (fs_placement_uses(t, row, c->name)) {
            has_short |= is_short;
            has_roomy |= !is_short;
        } else if (is_short && fs_collection_is_used(t, c)) {
            shortage = SHORTAGE_ELSEWHERE;
        }
    }
    if (!has_short)
        return shortage;
    return has_roomy ? SHORTAGE_PARTIAL : SHORTAGE_OWN;
}

/* Sets *out to the row that describes the entry's data, or to NULL if the entry is only a name. */
static int load_content(struct fs_txn *t, const struct fs_garbage *g, const Fs__InodeRow **out)
{
    struct fs_node *n;

    *out = g->row->truncated;
    if (g->row->kind == FS__GARBAGE__KIND__CONTENT)
        return 0;
    int rc = fs_trash_load_inode(t, g, &n);

    *out = rc == 0 ? n->row : NULL;
    return outcome_is_failure(rc) ? rc : 0;
}

/* Sets *frees to whether deleting the entry frees a collection that is short.  An entry without needles takes space only
 * in the journal.  It may also be a directory, without which its files could not be restored, so none of them may stay. */
static int frees_short_collection(struct fs_txn *t, const struct sweep_step *step, const struct fs_garbage *g,
                                  const Fs__Subvolume *row, enum shortage shortage, bool *frees)
{
    const Fs__InodeRow *content = NULL;

    *frees = shortage == SHORTAGE_OWN && (!t->holder->has_room_for_rows || fs_trash_is_excessive(t));
    if (*frees || shortage < SHORTAGE_PARTIAL)
        return 0;
    int rc = load_content(t, g, &content);

    if (rc != 0 || content == NULL || content->needle_bytes == 0)
        return rc;
    *frees = shortage == SHORTAGE_OWN;
    FS_COLLECTIONS_EACH (t->holder, c) {
        enum membership membership;

        if (*frees || !fs_placement_uses(t, row, c->name) || !must_make_room(t, c, step, g->time_ms))
            continue;
        rc = fs_search_content(t, c, content, &membership);
        if (rc != 0)
            return rc;
        *frees = membership == MEMBERSHIP_INSIDE;
    }
    return 0;
}

static int sweep_trash(struct fs_txn *t, struct sweep_step *step, const struct fs_garbage *g, bool is_early, uint32_t *budget)
{
    uint64_t bytes = 0;
    struct fs_node *n;
    bool is_open = false;

    if (g->row->kind == FS__GARBAGE__KIND__CONTENT) {
        bytes = g->row->truncated->needle_bytes;
    } else {
        int rc = fs_trash_load_inode(t, g, &n);

        if (outcome_is_failure(rc))
            return rc;
        if (rc == 0) {
            bytes = n->row->needle_bytes;
            is_open = is_early ? fs_may_be_open(t, n) : fs_was_reported_open(t, n);
        }
    }
    if (is_open) {
        step->wait_ms = min_u64(step->wait_ms, clock_interval_ms(SWEEP_POLL_MS));
        return 0;
    }
    if (is_early)
        step->early_bytes += max_u64(bytes, EARLY_BYTES_MIN);
    else
        step->overdue_ms = max_u64(step->overdue_ms, t->rows.now_ms - g->time_ms - fs_trash_retention_ms(t));
    return fs_trash_purge(t, g, budget);
}

/* FS_UNFINISHED.  DFS_ENOTFOUND: it is not due, and so is no later one. */
static int sweep_entry(struct fs_txn *t, struct sweep_step *step, const struct fs_garbage *g, uint32_t *budget)
{
    struct garbage_sums *sums = step->sums;
    const Fs__Subvolume *row;
    int rc = fs_placement_load(t, g->row->subvolume, &row);

    if (rc != 0)
        return rc;
    if (g->time_ms == 0) {
        rc = delete_remains(t, g->row, budget);
        if (rc != 0)
            return rc;
        return fs_trash_take(t, g);
    }
    uint64_t wait_ms = fs_trash_wait_ms(t, step, g->time_ms);
    enum shortage shortage = shortage_for(t, row, step, g->time_ms);
    bool is_due = wait_ms == 0;

    if (!is_due)
        rc = frees_short_collection(t, step, g, row, shortage, &is_due);
    if (rc != 0)
        return rc;
    if (is_due)
        return sweep_trash(t, step, g, wait_ms != 0, budget);
    wait_ms = min_u64(max_u64(wait_ms, clock_interval_ms(PAUSE_MS)), clock_interval_ms(SWEEP_POLL_MS));
    step->wait_ms = min_u64(step->wait_ms, wait_ms);
    if (shortage == SHORTAGE_NONE || clock_mono_ms() < t->holder->trash_search_ms)
        return DFS_ENOTFOUND;
    sums->passed_entries++;
    return 0;
}

/* A collection may stay full for long without any trash of its own, and the searches must not occupy the holder. */
void fs_trash_note_pass(struct fs_holder *h, const struct sweep_step *step)
{
    const struct garbage_sums *sums = step->sums;

    if (sums->passed_entries != 0)
        h->trash_search_ms = clock_mono_ms() + sums->passed_entries / PASSED_ENTRIES_PER_MS;
}

/* The lost name of a hard link may outlive its subvolume. */
static int sweep_subvolume_entry(struct fs_txn *t, struct sweep_step *step, const struct fs_garbage *g, uint32_t *budget)
{
    const struct fs_purged before = t->purged;
    struct fs_subvolume *s;

    if (g->time_ms == 0 || g->row->subvolume == 0)
        return 0;
    int rc = fs_subvolume_find(t, g->row->subvolume, FS__STATE__SWEEPING, &s);
    if (rc != 0)
        return rc == ENOENT ? 0 : rc;
    if (s->row->state == FS__STATE__SWEEPING)
        return fs_trash_purge(t, g, budget);
    if (!fs_subvolume_has_excess(t, s))
        return 0;
    step->wait_ms = clock_interval_ms(FS_EXCESS_GRACE_MS / 4); /* for the files that are still open */
    rc = sweep_trash(t, step, g, true, budget);
    s->purged.bytes += t->purged.bytes - before.bytes;
    s->purged.metadata_bytes += t->purged.metadata_bytes - before.metadata_bytes;
    return rc;
}

typedef int entry_visitor(struct fs_txn *t, struct sweep_step *step, const struct fs_garbage *g, uint32_t *budget);

/* After an entry has missed a block, the step still goes through the others, so that the map fetches their blocks together. */
static int sweep_queue(struct fs_txn *t, struct sweep_step *step, entry_visitor *visit)
{
    struct fs_garbage g;
    struct row_key prefix;
    struct map_cursor *cursor;
    struct bytes key, value;
    uint32_t budget = 4 * step->limit;

    if (!fs_txn_has_system(t))
        return 0;
    int rc = fs_open_files_load(t);
    if (rc != 0)
        return rc;
    rc = sweep_scan(t->rows.map, row_begin(&prefix, FS_ROW_GARBAGE), step, &cursor);
    for (uint32_t visited = 0; rc == 0; visited++) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (visited >= step->limit || budget == 0 || !fs_txn_has_room(t))
            return sweep_continue_at(step, key);
        rc = fs_garbage_decode(&t->arena, key, value, &g);
        if (rc == 0)
            rc = visit(t, step, &g, &budget);
        rc = fs_txn_defer(t, rc);
        if (rc == FS_UNFINISHED)
            return sweep_continue_at(step, key);
        if (rc == DFS_ECORRUPT)
            return sweep_fail_at(step, key, visited, rc);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_trash_sweep(struct fs_txn *t, struct sweep_step *step)
{
    return sweep_queue(t, step, sweep_entry);
}

int fs_trash_sweep_subvolumes(struct fs_txn *t, struct sweep_step *step)
{
    if (t->system == NULL || !t->system->has_subvolumes)
        return 0;
    return sweep_queue(t, step, sweep_subvolume_entry);
}
