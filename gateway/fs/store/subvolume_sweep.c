/* Deletes a tree from its leaves up, so all invariants hold after each step.  A step works on one subvolume. */
#include "gateway/fs/store/subvolume_sweep.h"

#include "gateway/fs/store/open_uploads.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/trash.h"
#include "net/sys/clock.h"

#define TRASH_WAIT_MS 2000u
#define EARLY_WAIT_MS 5000u /* between two that go before their time, because freed space shows only after a vacuum */

/* Deletes the entry, unless it is a directory that has entries itself.  That one is returned. */
static int delete_entry(struct fs_txn *t, struct fs_node *directory, const struct fs_name *name, uint32_t *budget,
                        struct fs_node **below)
{
    struct row_key k;
    struct fs_node *n;
    int rc = fs_node_follow(t, name->id, &n);

    if (rc != 0)
        return rc;
    bool is_directory = S_ISDIR(n->inode->mode);
    if (n->inode->subvolume != directory->inode->subvolume || n->inode->links == 0 || fs_is_subvolume_root(n) ||
        (is_directory && n->row->directory != directory->id))
        return DFS_ECORRUPT;
    if (n->row->entries != 0) {
        *below = n;
        return 0;
    }
    map_delete(t->rows.map, row_of_key(&k, FS_ROW_NAME, directory->id, name->name));
    directory->row->entries--;
    directory->inode->links -= is_directory;
    fs_node_save(t, directory);
    n->inode->links = is_directory ? 0 : n->inode->links - 1;
    if (n->inode->links == 0)
        return fs_trash_bypass(t, n, budget);
    fs_node_save(t, n);
    return 0;
}

/* Empties the directory, or stops at a subdirectory that must be emptied first.  FS_UNFINISHED. */
static int delete_entries(struct fs_txn *t, struct fs_node *directory, uint32_t *budget, struct fs_node **below)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;
    struct fs_name name;
    int rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_NAME, directory->id), &cursor);

    while (rc == 0 && *below == NULL) {
        rc = map_next(cursor, &key, &value);
        if (rc == DFS_ENOTFOUND) /* if an entry has missed a block, the transaction ends with DFS_EAGAIN anyway */
            return directory->row->entries == 0 ? 0 : DFS_ECORRUPT;
        if (rc == 0)
            rc = fs_name_decode(key, value, &name);
        if (rc != 0)
            return rc;
        if (*budget == 0 || !fs_txn_has_room(t))
            return FS_UNFINISHED;
        --*budget;
        rc = fs_txn_defer(t, delete_entry(t, directory, &name, budget, below));
    }
    return rc;
}

/* Leaves only the root.  The position is stored, because a tree may be deeper than one step can walk.  FS_UNFINISHED. */
static int delete_tree(struct fs_txn *t, Fs__Subvolume *row, struct fs_node *root, uint32_t *budget)
{
    struct fs_node *directory;
    int rc = fs_node_load(t, row->swept_directory, &directory);

    if (rc == ESTALE) {
        directory = root;
        rc = 0;
    }
    while (rc == 0 && root->row->entries != 0) {
        struct fs_node *below = NULL;

        if (directory->inode->subvolume != row->id)
            return DFS_ECORRUPT;
        row->swept_directory = directory->id;
        if (*budget == 0)
            return FS_UNFINISHED;
        rc = delete_entries(t, directory, budget, &below);
        if (*budget != 0)
            --*budget;
        if (below != NULL)
            directory = below;
        else if (rc == 0 && directory != root)
            rc = fs_node_follow(t, directory->row->directory, &directory);
    }
    return rc;
}

/* The rows of the subvolume go last, because its inodes, uploads and trash are counted there.  FS_UNFINISHED. */
static int delete_subvolume(struct fs_txn *t, struct sweep_step *step, struct fs_subvolume *s)
{
    uint32_t budget = 4 * step->limit;
    struct fs_node *root;
    int rc = fs_node_follow(t, s->row->id, &root);

    if (rc == 0)
        rc = fs_uploads_abort_all(t, s->row->id, &budget);
    if (rc == 0)
        rc = delete_tree(t, s->row, root, &budget);
    if (rc != 0)
        return rc;
    if (s->counters->trash_files != 0) {
        sweep_wake(t->holder->sweep, FS_JOB_SUBVOLUME_TRASH, 0);
        step->wait_ms = min_u64(step->wait_ms, clock_interval_ms(TRASH_WAIT_MS));
        return 0;
    }
    s->row->state = FS__STATE__SWEPT;
    root->inode->links = 0;
    return fs_trash_bypass(t, root, &budget);
}

/* Whether a subvolume in a full collection goes now, before its time.  A repeated attempt gets the same answer. */
static bool is_next_to_go(struct fs_holder *h, uint64_t id)
{
    if (clock_mono_ms() >= h->early_subvolume_ms + EARLY_WAIT_MS) {
        h->early_subvolume = id;
        h->early_subvolume_ms = clock_mono_ms();
    }
    return h->early_subvolume == id;
}

/* FS_UNFINISHED.  DFS_ENOTFOUND: it is not due, and so is no later one. */
static int sweep_removal(struct fs_txn *t, struct sweep_step *step, struct bytes key)
{
    struct fs_subvolume *s;

    if (key.n != FS_PAIR_KEY_BYTES)
        return DFS_ECORRUPT;
    int rc = fs_both(fs_txn_load_counters(t), fs_subvolume_follow(t, be64_get(key.p + ROW_HEAD_BYTES), &s));
    if (rc != 0)
        return rc;
    if (s->row->state == FS__STATE__ACTIVE)
        return DFS_ECORRUPT;
    if (s->row->state == FS__STATE__SWEEPING)
        return delete_subvolume(t, step, s);
    uint64_t wait_ms = fs_trash_wait_ms(t, step, s->row->removed_ms);
    uint32_t budget = step->limit;
    bool is_last_resort = false;

    if (fs_space_longest_full_ms(t) >= FS_LAST_RESORT_MS) /* the search finds only the needles of inodes */
        rc = fs_uploads_abort_all(t, s->row->id, &budget);
    if (rc == 0 && wait_ms != 0)
        rc = fs_search_removal(t, step, s->row, &is_last_resort);
    if (rc != 0)
        return rc;
    if (wait_ms == 0 || (is_last_resort && is_next_to_go(t->holder, s->row->id))) {
        s->row->state = FS__STATE__SWEEPING;
        return 0;
    }
    step->wait_ms = min_u64(step->wait_ms, min_u64(wait_ms, clock_interval_ms(SWEEP_POLL_MS)));
    if (!is_last_resort && fs_space_longest_full_ms(t) >= FS_LAST_RESORT_MS)
        return 0; /* a later one may be in the collection that is full */
    return DFS_ENOTFOUND;
}

int fs_subvolumes_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (!fs_txn_has_system(t) || !t->system->has_subvolumes)
        return 0;
    int rc = sweep_scan(t->rows.map, row_begin(&k, FS_ROW_REMOVAL), step, &cursor);
    if (rc == 0)
        rc = map_next(cursor, &key, &value);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = sweep_removal(t, step, key);
    if (rc == 0)
        return sweep_continue_at(step, row_after(&k, key));
    if (rc == FS_UNFINISHED)
        return sweep_continue_at(step, key);
    if (rc == DFS_ECORRUPT)
        return sweep_fail_at(step, key, 0, rc);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
