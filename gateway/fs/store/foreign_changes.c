/* Keeps a table for each lapsed period.  A Batch works on copies of its entries, because its transaction is often begun again. */
#include "gateway/fs/store/foreign_changes.h"

#include "gateway/fs/store/txn.h"
#include "needle/array.h"
#include "needle/order.h"

/* Of 56 bytes each.  A crashed mount keeps its period for an hour, so a full table is no fault. */
#define PERIOD_ENTRIES_MAX 8192u
#define HOLDER_ENTRIES_MAX (32 * PERIOD_ENTRIES_MAX)
#define OWN_ENTRIES_MAX    (2 * FS_BACKLOG_CHANGES_MAX) /* that the backlog itself may add to a full table */

struct fs_found_divergence {
    struct fs_divergence divergence;
    struct fs_found_divergence *next;
};

/* ---- the table ---- */

static struct fs_divergence *find(const struct fs_foreign_changes *f, uint64_t inode)
{
    uint32_t i = lower_bound_u64(f->v, sizeof *f->v, f->count, inode);

    return i < f->count && f->v[i].inode == inode ? &f->v[i] : NULL;
}

/* Replaces the entry of that inode, or adds one if there are fewer than `most`. */
static void put(struct fs_foreign_changes *f, const struct fs_divergence *d, uint32_t most)
{
    uint32_t i = lower_bound_u64(f->v, sizeof *f->v, f->count, d->inode);

    if (i < f->count && f->v[i].inode == d->inode) {
        f->v[i] = *d;
    } else if (f->count < most && ARRAY_RESERVE(f->v, f->cap, f->count + 1)) {
        ARRAY_INSERT(f->v, f->count, i, *d);
    } else {
        f->is_incomplete = true;
        f->lacks_exposures |= (d->kinds & FS_FOREIGN_EXPOSURE) != 0;
    }
}

/* The entry of an inode, or else one without changes for its state before this transaction. */
static struct fs_divergence entry_of(const struct fs_foreign_changes *f, uint64_t client, const struct fs_node *n)
{
    const struct fs_divergence *noted = find(f, n->id);

    if (noted != NULL)
        return *noted;
    if (n->is_new)
        return (struct fs_divergence){.inode = n->id, .mode = n->inode->mode, .uid = n->inode->uid, .gid = n->inode->gid};
    return (struct fs_divergence){.inode = n->id,
                                  .mode = n->stored_mode,
                                  .uid = n->stored_uid,
                                  .gid = n->stored_gid,
                                  .directory = n->stored_directory,
                                  .since_version = n->stored_writer == client ? n->stored_writer_since : n->stored_version,
                                  .data_version = n->stored_data_version};
}

/* ---- the directories above an inode ---- */

/* Sets *out to NULL at the top of the subvolume, and if the home has left the trash or is damaged. */
static int load_home(struct fs_txn *t, const struct fs_node *n, struct fs_node **out)
{
    int rc = n->id != FS_ROOT_ID && !fs_is_subvolume_root(n) ? fs_node_follow(t, n->row->directory, out) : DFS_ECORRUPT;

    if (rc == DFS_ECORRUPT)
        *out = NULL;
    return rc == DFS_ECORRUPT ? 0 : rc;
}

static bool is_marked(const struct fs_foreign_changes *f, const struct fs_node *directory)
{
    const struct fs_divergence *d = find(f, directory->id);

    return d != NULL && (d->kinds & FS_FOREIGN_BELOW) != 0;
}

/* Loads them up to the first that has FS_FOREIGN_BELOW, so that no mark is set without those above it. */
static int load_unmarked(struct fs_txn *t, const struct fs_foreign_changes *f, struct fs_node *n, uint32_t *count)
{
    for (*count = 0; *count < FS_DEPTH_MAX; ++*count) {
        int rc = load_home(t, n, &n);

        if (rc != 0 || n == NULL || is_marked(f, n))
            return rc;
    }
    return 0;
}

/* ---- the calls of others ---- */

static uint32_t content_kinds(const struct fs_node *n)
{
    const Fs__Inode *inode = n->inode;
    bool has_other_content = n->stored_content != 0 && n->row->content != n->stored_content;

    if (S_ISDIR(inode->mode))
        return n->has_changed_data ? FS_FOREIGN_GROWTH : 0;
    if (inode->size < n->stored_size || has_other_content || inode->emptied_version == inode->version)
        return FS_FOREIGN_TRUNCATION;
    return (inode->size > n->stored_size ? FS_FOREIGN_GROWTH : 0) | (n->has_overwritten ? FS_FOREIGN_OVERWRITE : 0);
}

static uint32_t access_kinds(const struct fs_node *n)
{
    const Fs__Inode *inode = n->inode;
    uint32_t added_bits = inode->mode & ~n->stored_mode;
    uint32_t kinds = inode->mode != n->stored_mode || n->has_changed_acl ? FS_FOREIGN_MODE : 0;

    if (inode->uid != n->stored_uid || inode->gid != n->stored_gid)
        kinds |= FS_FOREIGN_OWNER | FS_FOREIGN_READERS;
    if (n->has_changed_acl || (added_bits & fs_reading_bits(inode->mode)) != 0)
        kinds |= FS_FOREIGN_READERS;
    if (S_ISREG(inode->mode) && ((added_bits & (S_ISUID | S_ISGID)) != 0 || inode->has_capability))
        kinds |= FS_FOREIGN_PRIVILEGES;
    return kinds;
}

static uint32_t kinds_of_change(const struct fs_node *n)
{
    bool has_other_links = n->inode->links == 0 || (!S_ISDIR(n->inode->mode) && n->inode->links != n->stored_links);
    bool has_other_place = has_other_links || n->row->directory != n->stored_directory;

    return FS_FOREIGN_CHANGE | content_kinds(n) | access_kinds(n) | (n->has_set_times ? FS_FOREIGN_TIMES : 0) |
           (has_other_place ? FS_FOREIGN_PLACE : 0);
}

/* An entry stands for all later changes, so a period that has one stays watched. */
static bool is_watched(const struct fs_txn *t, const struct fs_period *p)
{
    return p->client != t->client && (p->state == FS_PERIOD_LAPSED || p->foreign.count != 0);
}

static uint64_t total_entries(const struct fs_periods *all)
{
    uint64_t total = 0;

    for (uint32_t i = 0; i < all->count; i++)
        total += all->v[i].foreign.count;
    return total;
}

static uint32_t most_entries(const struct fs_periods *all)
{
    return total_entries(all) < HOLDER_ENTRIES_MAX ? PERIOD_ENTRIES_MAX : 0;
}

static void add_kinds(struct fs_period *p, const struct fs_node *n, uint32_t kinds, uint32_t most)
{
    struct fs_divergence d = entry_of(&p->foreign, p->client, n);

    d.kinds |= kinds;
    put(&p->foreign, &d, most);
}

/* A new inode is noted only in its directories. */
static int note(struct fs_txn *t, struct fs_period *p, struct fs_node *n, uint32_t kinds, uint32_t most)
{
    uint32_t count = 0;

    if (n->inode->subvolume != p->subvolume)
        return 0;
    int rc = p->foreign.is_incomplete || n->is_removed ? 0 : load_unmarked(t, &p->foreign, n, &count);

    if (rc != 0)
        return rc;
    if (p->foreign.count == 0 && !p->foreign.is_incomplete) /* the next holder must learn from the row that it lacks this table */
        sweep_wake(t->holder->sweep, FS_JOB_CLIENTS, 0);
    if (!n->is_new)
        add_kinds(p, n, kinds, most);
    for (; count > 0 && load_home(t, n, &n) == 0 && n != NULL; count--)
        add_kinds(p, n, FS_FOREIGN_BELOW, most);
    return 0;
}

static void keep_divergences(const struct fs_txn *t)
{
    struct fs_period *p = fs_period_find(&t->holder->periods, t->client);

    if (p == NULL || p->number != t->call->period)
        return;
    bool has_room = total_entries(&t->holder->periods) < UINT64_C(2) * HOLDER_ENTRIES_MAX;
    uint32_t most = has_room ? PERIOD_ENTRIES_MAX + OWN_ENTRIES_MAX : 0;

    for (const struct fs_found_divergence *found = t->batch.divergences; found != NULL; found = found->next)
        if (found->divergence.kinds != 0)
            put(&p->foreign, &found->divergence, most);
}

int fs_foreign_note_changes(struct fs_txn *t)
{
    struct fs_periods *all = &t->holder->periods;
    uint32_t most = t->first_changed != NULL ? most_entries(all) : 0;
    int rc = 0;

    for (uint32_t i = 0; i < all->count && t->first_changed != NULL; i++) {
        if (!is_watched(t, &all->v[i]))
            continue;
        for (struct fs_node *n = t->first_changed; n != NULL && rc == 0; n = n->next_changed)
            if (n->inode->version != n->stored_version)
                rc = note(t, &all->v[i], n, kinds_of_change(n), most);
    }
    if (rc == 0 && t->batch.divergences != NULL)
        keep_divergences(t);
    return rc;
}

int fs_foreign_note_use(struct fs_txn *t, struct fs_node *n)
{
    struct fs_periods *all = &t->holder->periods;
    uint32_t most = most_entries(all);
    int rc = 0;

    for (uint32_t i = 0; i < all->count && rc == 0; i++)
        if (is_watched(t, &all->v[i]) && !S_ISDIR(n->inode->mode))
            rc = note(t, &all->v[i], n, FS_FOREIGN_USE, most);
    return rc;
}

bool fs_foreign_are_watched(const struct fs_txn *t, uint64_t subvolume)
{
    const struct fs_periods *all = &t->holder->periods;

    for (uint32_t i = 0; i < all->count; i++)
        if (is_watched(t, &all->v[i]) && all->v[i].subvolume == subvolume)
            return true;
    return false;
}

/* ---- the calls of a Batch ---- */

static const struct fs_foreign_changes *own_table(const struct fs_txn *t)
{
    static const struct fs_foreign_changes none;
    const struct fs_period *p = fs_period_find(&t->holder->periods, t->client);

    return p != NULL && p->number == t->call->period ? &p->foreign : &none;
}

static void forget_access(struct fs_divergence *d)
{
    d->kinds |= FS_FOREIGN_UNKNOWN;
    d->mode = (d->mode & S_IFMT) | S_IRUSR | S_IWUSR | (S_ISDIR(d->mode) ? S_IXUSR : 0);
    d->uid = 0;
    d->gid = 0;
}

static struct fs_divergence entry_of_purged(const struct fs_foreign_changes *f, uint64_t id)
{
    const struct fs_divergence *noted = find(f, id);
    struct fs_divergence d = {.inode = id, .mode = S_IFREG};

    if (noted != NULL)
        d = *noted;
    else
        forget_access(&d);
    return d;
}

static struct fs_divergence *found_earlier(const struct fs_txn *t, uint64_t id, const struct fs_node *n)
{
    if (n != NULL)
        return n->divergence;
    for (struct fs_found_divergence *found = t->batch.divergences; found != NULL; found = found->next)
        if (found->divergence.inode == id)
            return &found->divergence;
    return NULL;
}

static int add_found(struct fs_txn *t, uint64_t id, struct fs_node *n, struct fs_divergence **out)
{
    struct fs_found_divergence *found = arena_alloc(&t->arena, sizeof *found);

    if (found == NULL)
        return DFS_ENOMEM;
    found->divergence = n != NULL ? entry_of(own_table(t), t->client, n) : entry_of_purged(own_table(t), id);
    found->next = t->batch.divergences;
    t->batch.divergences = found;
    *out = &found->divergence;
    if (n != NULL)
        n->divergence = *out;
    return 0;
}

int fs_divergence_find(struct fs_txn *t, uint64_t id, struct fs_node *n, struct fs_divergence **out)
{
    *out = found_earlier(t, id, n);
    int rc = *out == NULL ? add_found(t, id, n, out) : 0;

    if (rc == 0 && n == NULL) /* also if an earlier call of the batch has removed it */
        (*out)->kinds |= FS_FOREIGN_CHANGE | FS_FOREIGN_PLACE;
    return rc;
}

/* The rows tell only whether the content is the same. */
static void assume_the_worst(struct fs_divergence *d, const struct fs_node *n, uint64_t version)
{
    d->kinds |= FS_FOREIGN_CHANGE | FS_FOREIGN_TIMES | FS_FOREIGN_PLACE | FS_FOREIGN_ACCESS | FS_FOREIGN_READERS;
    if (d->data_version > version || version > n->inode->version)
        d->kinds |= FS_FOREIGN_CONTENT;
    if (S_ISREG(n->inode->mode) && ((n->inode->mode & (S_ISUID | S_ISGID)) != 0 || n->inode->has_capability))
        d->kinds |= FS_FOREIGN_PRIVILEGES;
    d->since_version = version;
    forget_access(d);
}

int fs_divergence_since(struct fs_txn *t, struct fs_node *n, uint64_t version, struct fs_divergence **out)
{
    int rc = fs_divergence_find(t, n->id, n, out);

    if (rc == 0 && (version < (*out)->since_version || version > n->inode->version))
        assume_the_worst(*out, n, version);
    return rc;
}

bool fs_divergence_is_in_doubt(const struct fs_txn *t)
{
    return own_table(t)->is_incomplete;
}

int fs_divergence_note_skip(struct fs_txn *t, struct fs_node *n, bool exposes)
{
    uint32_t kinds = exposes ? FS_FOREIGN_EXPOSURE : 0;
    int rc = 0;

    t->batch.has_exposure |= exposes;
    for (uint32_t depth = 0; rc == 0 && n != NULL && depth < FS_DEPTH_MAX; depth++) {
        struct fs_divergence *d;

        rc = fs_divergence_find(t, n->id, n, &d);
        if (rc != 0)
            break;
        d->kinds |= kinds;
        kinds = FS_FOREIGN_BELOW;
        rc = load_home(t, n, &n);
    }
    return rc;
}

/* Sets *out to whether the inode or a directory above it has one of these kinds. */
static int has_on_path(struct fs_txn *t, struct fs_node *n, uint32_t kinds, bool *out)
{
    const struct fs_foreign_changes *f = own_table(t);
    int rc = 0;

    *out = false;
    if (f->count == 0 && !t->batch.has_exposure)
        return 0;
    for (uint32_t depth = 0; rc == 0 && n != NULL && !*out && depth < FS_DEPTH_MAX; depth++) {
        const struct fs_divergence *d = n->divergence != NULL ? n->divergence : find(f, n->id);

        *out = d != NULL && (d->kinds & kinds) != 0;
        rc = load_home(t, n, &n);
    }
    return rc;
}

int fs_divergence_is_exposed(struct fs_txn *t, struct fs_node *n, bool *out)
{
    *out = own_table(t)->lacks_exposures;
    return *out ? 0 : has_on_path(t, n, FS_FOREIGN_EXPOSURE, out);
}

int fs_divergence_is_opened_up(struct fs_txn *t, struct fs_node *n, bool *out)
{
    *out = fs_divergence_is_in_doubt(t);
    return *out ? 0 : has_on_path(t, n, FS_FOREIGN_READERS | FS_FOREIGN_PLACE, out);
}
