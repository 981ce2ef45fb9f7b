/* The needles of a file are ordered by their volumes, so one row of each volume is read.  Nothing lists the inodes of a
 * subvolume, so one pass over all inodes serves all removed subvolumes.  What is removed does not change, and is
 * searched only once. */
#include "gateway/fs/store/needle_search.h"

#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/trash.h"

#define VOLUMES_MAX 1024u /* a file that spans more counts as being in the collection */
#define STEP_INODES 256u
#define RETRY_MS    1000u

int fs_search_content(struct fs_txn *t, struct fs_collection *c, const Fs__InodeRow *row, enum membership *out)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    *out = MEMBERSHIP_OUTSIDE;
    if (row->needle_bytes == 0)
        return 0;
    int rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_NEEDLE, row->content), &cursor);

    for (uint32_t seen = 0; rc == 0 && *out != MEMBERSHIP_INSIDE; seen++) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (key.n < FS_PAIR_KEY_BYTES)
            return DFS_ECORRUPT;
        uint32_t volume_id = (uint32_t)be64_get(key.p + ROW_HEAD_BYTES);
        enum membership membership = seen < VOLUMES_MAX ? fs_collection_test_volume(t, c, volume_id) : MEMBERSHIP_INSIDE;

        if (membership != MEMBERSHIP_OUTSIDE)
            *out = membership;
        rc = map_seek(cursor, row_of_pair(&k, FS_ROW_NEEDLE, row->content, volume_id + 1ull));
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- removed subvolumes and file systems ---- */

/* The inode at which a pass has stopped, because it has a needle in the collection or may have one. */
struct finding {
    enum membership membership;
    uint64_t subvolume;
};

/* A pass must stop only for a subvolume that fs_search_removal() would look for. */
static int is_sought(struct fs_txn *t, const struct fs_collection *c, uint64_t subvolume, bool *out)
{
    const Fs__Subvolume *row = NULL;
    int rc = 0;

    if (t->system->state == FS__STATE__ACTIVE)
        rc = fs_placement_load(t, subvolume, &row);
    *out = t->system->state == FS__STATE__REMOVED;
    if (row != NULL && row->state == FS__STATE__REMOVED)
        *out = row->removed_ms > c->search.searched_ms && fs_placement_uses(t, row, c->name);
    return rc;
}

/* A damaged row is left to `dfs fs check`. */
static int examine_inode(struct fs_txn *t, struct fs_collection *c, struct bytes value, struct finding *out)
{
    Fs__InodeRow *row;
    bool is_wanted = false;
    int rc = fs_inode_decode(&t->arena, value, &row);

    *out = (struct finding){.membership = MEMBERSHIP_OUTSIDE};
    if (rc == 0 && row->needle_bytes != 0)
        rc = is_sought(t, c, row->inode->subvolume, &is_wanted);
    if (rc == 0 && is_wanted) {
        out->subvolume = row->inode->subvolume;
        rc = fs_search_content(t, c, row, &out->membership);
    }
    return rc == DFS_ECORRUPT ? 0 : rc;
}

/* The position moves only past inodes whose reads have succeeded, so an attempt may be repeated.  FS_UNFINISHED. */
static int continue_pass(struct fs_txn *t, struct fs_collection *c, struct finding *out)
{
    struct fs_removal_search *search = &c->search;
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes key, value;

    *out = (struct finding){.membership = MEMBERSHIP_OUTSIDE};
    row_of_number(&from, FS_ROW_INODE, search->last_inode);
    int rc = map_scan(t->rows.map, row_add_byte(&from, 0), row_after(&to, row_begin(&prefix, FS_ROW_INODE)), &cursor);

    for (uint32_t visited = 0; rc == 0; visited++) {
        if (visited == STEP_INODES || !fs_txn_has_room(t))
            return FS_UNFINISHED;
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (key.n != ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        rc = examine_inode(t, c, value, out);
        if (rc != 0 || out->membership != MEMBERSHIP_OUTSIDE)
            return rc;
        search->last_inode = be64_get(key.p + 1);
    }
    if (rc != DFS_ENOTFOUND)
        return rc;
    *search = (struct fs_removal_search){.searched_ms = search->covered_ms};
    return 0;
}

/* A pass that stops at the inode of another subvolume goes on when the sweep has given that one up. */
static int search_in(struct fs_txn *t, struct sweep_step *step, struct fs_collection *c, const Fs__Subvolume *row, bool *is_found)
{
    uint64_t removed_ms = row != NULL ? row->removed_ms : t->system->removed_ms;
    struct finding finding;

    if (removed_ms <= c->search.searched_ms)
        return 0;
    if (c->search.last_inode == 0)
        c->search.covered_ms = max_u64(removed_ms, t->rows.now_ms);
    int rc = continue_pass(t, c, &finding);

    if (rc != 0)
        return rc;
    *is_found = finding.membership == MEMBERSHIP_INSIDE && (row == NULL || finding.subvolume == row->id);
    if (removed_ms > c->search.searched_ms)
        step->wait_ms = min_u64(step->wait_ms, RETRY_MS);
    return 0;
}

static bool may_use(const struct fs_txn *t, const Fs__Subvolume *row, const struct fs_collection *c)
{
    return row != NULL ? fs_placement_uses(t, row, c->name) : fs_collection_is_used(t, c);
}

static bool needs_last_resort(const struct fs_txn *t, const struct fs_collection *c)
{
    return fs_space_full_ms(t, c) >= FS_LAST_RESORT_MS;
}

static bool are_all_full(const struct fs_txn *t, const Fs__Subvolume *row)
{
    bool has_any = false;

    FS_COLLECTIONS_EACH (t->holder, c) {
        if (!may_use(t, row, c))
            continue;
        if (!needs_last_resort(t, c))
            return false;
        has_any = true;
    }
    return has_any;
}

int fs_search_removal(struct fs_txn *t, struct sweep_step *step, const Fs__Subvolume *row, bool *is_needed)
{
    int rc = 0;

    fs_collections_note(t, row);
    *is_needed = are_all_full(t, row);
    FS_COLLECTIONS_EACH (t->holder, c)
        if (rc == 0 && !*is_needed && may_use(t, row, c) && needs_last_resort(t, c))
            rc = search_in(t, step, c, row, is_needed);
    return rc;
}
