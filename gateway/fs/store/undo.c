/* Goes through the trash from old to new, and restores or purges the entries under a path.  An entry's path is found by walking up
 * from its directory, through directories in the trash too. */
#include "gateway/fs/store/undo.h"

#include <unistd.h>

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/directory_keys.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/lease_checks.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/older_acls.h"
#include "gateway/fs/store/sealed_position.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/trash.h"
#include "gateway/fs/store/viewer.h"
#include "gateway/service/outcome.h"
#include "net/cluster/removal_run.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

/* The limits of one call.  Its changes are stored with its ticket. */
#define VISITED_MAX           4096u
#define NODES_MAX             1024u
#define CHANGES_MAX           256u
#define CHANGE_PATH_BYTES_MAX (16u << 10)
#define PURGED_ROWS_MAX       2048u

/* The directories from one up to the walk's top, which is left out. */
struct ancestry {
    uint64_t directory;
    struct fs_node **nodes;
    size_t count;
    bool is_rooted;
    struct bytes path; /* with a slash at its end, unless it is empty */
};

struct walk {
    struct fs_txn *txn;
    uint64_t top;                   /* the directory at which paths begin */
    const struct fs_viewer *viewer; /* of a user's undo; otherwise NULL */
    struct bytes path;
    uint64_t since_ms, until_ms; /* the second is 0 if there is no limit */
    bool is_dry, is_single, overwrites;
    Fs__Position *position;
    int (*visit)(struct walk *w, const struct fs_garbage *g, struct bytes path);
    struct ancestry ancestry; /* of the last entry */
    size_t path_bytes;        /* of the changes, with their removers */
    uint32_t budget;          /* of rows to purge */
    enum fs_census_state census;
};

/* ---- paths ---- */

static bool is_valid_path(struct bytes path)
{
    size_t start = 0;

    if (path.n == 0)
        return true;
    for (size_t end = 0; end <= path.n; end++) {
        if (end < path.n && path.p[end] != '/')
            continue;
        if (fs_check_name(bytes_of(path.p + start, end - start)) != 0)
            return false;
        start = end + 1;
    }
    return true;
}

static int find_ancestry(struct walk *w, uint64_t directory)
{
    struct fs_txn *t = w->txn;
    struct ancestry a = {.directory = directory};
    struct fs_node *n;
    size_t bytes = 0;

    if (w->ancestry.path.p != NULL && w->ancestry.directory == directory)
        return 0;
    while (directory != w->top && directory != FS_ROOT_ID && a.count < FS_DEPTH_MAX) {
        int rc = fs_node_load(t, directory, &n);

        if (rc == ESTALE)
            break;
        if (rc != 0)
            return rc;
        if (!S_ISDIR(n->inode->mode))
            return DFS_ECORRUPT;
        rc = txn_append(&t->rows, &a.nodes, &a.count, n);
        if (rc != 0)
            return rc;
        bytes += n->row->name.len + 1;
        directory = n->row->directory;
    }
    char *text = arena_alloc(&t->arena, bytes + 2);
    if (text == NULL)
        return DFS_ENOMEM;
    char *end = text;
    a.is_rooted = directory == w->top;
    if (!a.is_rooted)
        end = mempcpy(end, "?/", 2);
    for (size_t i = a.count; i > 0; i--) {
        ProtobufCBinaryData name = a.nodes[i - 1]->row->name;

        if (name.len != 0)
            end = mempcpy(end, name.data, name.len);
        *end++ = '/';
    }
    a.path = bytes_of(text, (size_t)(end - text));
    w->ancestry = a;
    return 0;
}

static int find_path(struct walk *w, const struct fs_garbage *g, struct bytes *out)
{
    int rc = find_ancestry(w, g->row->directory);

    if (rc != 0)
        return rc;
    char *text = arena_alloc(&w->txn->arena, w->ancestry.path.n + g->row->name.len);
    if (text == NULL)
        return DFS_ENOMEM;
    memcpy(text, w->ancestry.path.p, w->ancestry.path.n);
    memcpy(text + w->ancestry.path.n, g->row->name.data, g->row->name.len);
    *out = bytes_of(text, w->ancestry.path.n + g->row->name.len);
    return 0;
}

static bool is_wanted(const struct walk *w, struct bytes path)
{
    if (w->path.n == 0)
        return !w->is_single && (w->viewer == NULL || w->ancestry.is_rooted);
    if (!w->ancestry.is_rooted || path.n < w->path.n || memcmp(path.p, w->path.p, w->path.n) != 0)
        return false;
    return path.n == w->path.n || (!w->is_single && path.p[w->path.n] == '/');
}

/* A test that reads no row. */
static bool may_be_wanted(const struct walk *w, struct bytes name)
{
    return !w->is_single || (name.n <= w->path.n && memcmp(w->path.p + w->path.n - name.n, name.p, name.n) == 0);
}

/* Sets *out to whether the user may know the names in the path of the ancestry's entry.  Those that the call has named need no
 * right to list their directories. */
static int is_visible(const struct walk *w, bool *out)
{
    const struct ancestry *a = &w->ancestry;
    struct fs_node *directory;
    size_t path_bytes = 0;
    int rc = fs_node_follow(w->txn, w->top, &directory);

    for (size_t i = a->count; rc == 0; i--) {
        rc = fs_viewer_check_access(w->txn, w->viewer, directory, path_bytes < w->path.n ? X_OK : R_OK | X_OK);
        if (i == 0)
            break;
        directory = a->nodes[i - 1];
        path_bytes += directory->row->name.len + 1;
    }
    *out = rc == 0;
    return rc == EACCES ? 0 : rc;
}

/* ---- the walk ---- */

/* Other keys and buckets may belong to other tenants. */
static Fs__Remover *remover_for_user(struct fs_txn *t, const Fs__Remover *remover)
{
    Fs__Remover *shown = FS_NEW(t, remover);

    if (shown == NULL)
        return NULL;
    shown->user = remover->user;
    shown->is_undo = remover->is_undo;
    shown->is_bucket = remover->is_bucket;
    if (remover->key == (t->key != NULL ? t->key->id : 0))
        shown->host = remover->host;
    return shown;
}

static bool has_room(const struct walk *w)
{
    return w->txn->result.n_changes < CHANGES_MAX && w->path_bytes < CHANGE_PATH_BYTES_MAX && fs_txn_has_room(w->txn);
}

static bool is_removal(const struct fs_garbage *g)
{
    return g->row->kind == FS__GARBAGE__KIND__INODE && !g->row->was_replaced;
}

/* `row` is that of the inode, or the truncated one. */
static int report(struct walk *w, const struct fs_garbage *g, struct bytes path, const Fs__InodeRow *row, bool replaces, int error)
{
    struct fs_txn *t = w->txn;
    Fs__Change *change = FS_NEW(t, change);

    if (change == NULL)
        return DFS_ENOMEM;
    change->remover = g->row->remover;
    if (change->remover != NULL && w->viewer != NULL)
        change->remover = remover_for_user(t, change->remover);
    if (change->remover != NULL)
        w->path_bytes += fs__remover__get_packed_size(change->remover);
    change->path = fs_binary(bytes_of(path.p, min_u64(path.n, FS_TARGET_MAX)));
    change->was_truncated = g->row->kind == FS__GARBAGE__KIND__CONTENT;
    change->was_replaced = g->row->was_replaced;
    change->type = change->was_truncated ? S_IFREG : row->inode->mode & S_IFMT;
    change->size = row->inode->size;
    change->deleted_ms = g->time_ms;
    change->replaces = replaces;
    change->error = (uint32_t)error;
    if (w->is_dry && is_removal(g)) { /* the ctime is that of the removal, unless the file has had a further name */
        const Fs__Inode *n = row->inode;

        change->removed_ns =
            row->trash_number == g->number ? (uint64_t)n->ctime_s * NS_PER_S + n->ctime_ns : (g->time_ms + 1) * NS_PER_MS;
        change->written_ns = S_ISDIR(n->mode) ? 1 : (uint64_t)n->mtime_s * NS_PER_S + n->mtime_ns;
        change->directory_ns = (uint64_t)g->row->directory_mtime_s * NS_PER_S + g->row->directory_mtime_ns;
    }
    w->path_bytes += change->path.len;
    return txn_append(&t->rows, &t->result.changes, &t->result.n_changes, change);
}

/* Under release 0.7.0, which records no remover, an operator could clear a directory for the next key without a purge. */
static bool predates_key(const Fs__Key *key, const struct fs_garbage *g)
{
    return key != NULL && (g->number < key->first_entry || (g->row->remover == NULL && g->time_ms < key->created_ms));
}

static int visit_if_wanted(struct walk *w, const struct fs_garbage *g)
{
    struct fs_subvolume *s;
    struct bytes path;

    if (!may_be_wanted(w, fs_bytes(g->row->name)) || predates_key(w->txn->key, g))
        return 0;
    if (fs_confinement(w->txn) != 0 && g->row->subvolume != fs_confinement(w->txn))
        return 0;
    int rc = 0;
    if (g->row->subvolume != 0 && fs_call_is_undo(w->txn->call))
        rc = fs_subvolume_find(w->txn, g->row->subvolume, FS__STATE__ACTIVE, &s);
    if (rc != 0) /* a removed subvolume has no path */
        return rc == ENOENT ? 0 : rc;
    rc = find_path(w, g, &path);
    if (rc != 0)
        return rc;
    bool is_visited = is_wanted(w, path);

    if (is_visited && w->viewer != NULL)
        rc = is_visible(w, &is_visited);
    if (rc != 0 || !is_visited)
        return rc;
    return w->visit(w, g, path);
}

/* FS_UNFINISHED: the position is at the entry with which the next call begins. */
static int walk_until(struct walk *w, uint64_t until_ms)
{
    struct fs_txn *t = w->txn;
    Fs__Position *p = w->position;
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    struct fs_garbage g;

    if (p->time_ms > until_ms)
        return 0;
    int rc = map_scan(t->rows.map, row_of_pair(&from, FS_ROW_GARBAGE, p->time_ms, p->number),
                      row_of_pair(&to, FS_ROW_GARBAGE, until_ms, UINT64_MAX), &cursor);
    for (uint32_t visited = 0; rc == 0; visited++) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        rc = fs_garbage_decode(&t->arena, key, value, &g);
        if (rc != 0)
            return rc;
        p->time_ms = g.time_ms;
        p->number = g.number;
        if (visited == VISITED_MAX || t->node_count >= NODES_MAX || !has_room(w))
            return FS_UNFINISHED;
        if (p->until_number == 0 || g.number < p->until_number)
            rc = fs_txn_defer(t, visit_if_wanted(w, &g));
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Skips the entries that were added since the walk began, but not those that a wrong clock has dated in the future.  A
 * position of an earlier release has no until_number, and only the present time then tells them apart. */
static int walk_trash(struct walk *w)
{
    Fs__Position *p = w->position;
    uint64_t future_ms = max_u64(w->txn->rows.date_ms, p->until_ms) + 1;

    if (p->until_number != 0)
        return walk_until(w, INT64_MAX);
    int rc = walk_until(w, p->until_ms);
    if (rc != 0)
        return rc;
    if (p->time_ms < future_ms) {
        p->time_ms = future_ms;
        p->number = 0;
    }
    return walk_until(w, INT64_MAX);
}

/* The clock may pass the date of a postdated entry during the walk, so new entries must be known by their numbers. */
static int note_postdated_entries(struct walk *w)
{
    struct map_txn *map = w->txn->rows.map;
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = map_scan(map, row_of_pair(&from, FS_ROW_GARBAGE, w->position->until_ms, UINT64_MAX),
                      row_of_pair(&to, FS_ROW_GARBAGE, UINT64_MAX, 0), &cursor);

    if (rc == 0)
        rc = map_next(cursor, &key, &value);
    if (rc == 0)
        w->position->until_number = map_unique(map);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int begin(struct walk *w, const Fs__Position *given)
{
    Fs__Position *p = FS_NEW(w->txn, position);

    if (p == NULL)
        return DFS_ENOMEM;
    w->position = p;
    p->until_ms = min_u64(given != NULL ? given->until_ms : w->txn->rows.date_ms, INT64_MAX);
    p->time_ms = max_u64(given != NULL ? given->time_ms : w->since_ms, 1);
    if (given != NULL) {
        p->number = given->number;
        p->choice_ms = given->choice_ms;
        p->choice_number = given->choice_number;
        p->has_journals = given->has_journals;
        p->is_at_journals = given->is_at_journals;
        p->census_feed = given->census_feed;
        p->until_number = given->until_number;
    }
    if (!is_valid_path(w->path))
        return EINVAL;
    return given == NULL ? note_postdated_entries(w) : 0;
}

static int end(struct walk *w, int rc)
{
    if (rc != FS_UNFINISHED)
        return rc;
    w->txn->result.position = w->position;
    return 0;
}

/* ---- undo ---- */

/* Whether an undo since this time has restored a name or a content from an entry that is older than `g`. */
static bool has_older_state(const struct walk *w, uint64_t restored_ms, uint64_t restored_number, const struct fs_garbage *g)
{
    return !w->is_single && restored_ms >= w->since_ms && restored_number < g->number;
}

static void mark_restored(struct fs_node *n, const struct fs_garbage *g)
{
    n->row->restored_ms = g->time_ms;
    n->row->restored_number = g->number;
}

/* A restored entry leaves the trash, so without this note a repeated undo would take the run of removals before its own. */
static int note_undone_in(struct fs_txn *t, struct fs_node *n, uint64_t removed_ms)
{
    const Fs__RemovalRun *old = n->row->undone_run != NULL ? n->row->undone_run : FS_MESSAGE(RemovalRun, removal_run);
    const Fs__RemovalRun *chosen = fs_call_is_undo(t->call) ? t->call->undo->run : NULL; /* user_undo has the same place */
    struct removal_run run = {removed_ms, removed_ms};

    if (chosen != NULL && chosen->first_ms <= removed_ms && removed_ms <= chosen->last_ms)
        run = (struct removal_run){min_u64(chosen->first_ms, t->rows.date_ms), min_u64(chosen->last_ms, t->rows.date_ms)};
    run = removal_run_last((struct removal_run){old->first_ms, old->last_ms}, run);
    if (run.first_ms == old->first_ms && run.last_ms == old->last_ms)
        return 0;
    if (!fs_txn_has_room(t))
        return FS_UNFINISHED;
    if (n->row->undone_run == NULL && (n->row->undone_run = FS_NEW(t, removal_run)) == NULL)
        return DFS_ENOMEM;
    n->row->undone_run->first_ms = run.first_ms;
    n->row->undone_run->last_ms = run.last_ms;
    fs_node_save(t, n);
    return 0;
}

int fs_note_undone(struct fs_txn *t, uint64_t directory, uint64_t removed_ms)
{
    for (uint32_t depth = 0; depth <= FS_DEPTH_MAX; depth++) {
        struct fs_node *n;
        int rc = fs_node_follow(t, directory, &n);

        if (rc != 0 || (fs_confinement(t) != 0 && n->inode->subvolume != fs_confinement(t)))
            return rc;
        rc = note_undone_in(t, n, removed_ms);
        if (rc != 0 || directory == FS_ROOT_ID)
            return rc;
        directory = n->row->directory;
    }
    return 0;
}

/* Gives the entry's name to `n`, in place of `present` if that is not NULL. */
static int exchange_name(struct fs_txn *t, const struct fs_garbage *g, struct fs_node *directory, struct fs_node *n,
                         struct fs_node *present)
{
    int rc = fs_older_acl_follow_name(t, g, directory, n);

    if (rc == 0 && present != NULL)
        rc = fs_name_remove(t, directory, fs_bytes(g->row->name), present, true);
    if (rc != 0)
        return rc;
    n->row->trash_ms = 0;
    n->row->trash_number = 0; /* if that is another entry, it stays as a name */
    if (S_ISDIR(n->inode->mode)) {
        mark_restored(n, g);
        n->inode->generation++;
    }
    return fs_name_add(t, directory, fs_bytes(g->row->name), n);
}

/* A directory that has come from the trash gets the mtime that it had before the oldest loss that is reverted.  Any other may have
 * changed in further ways, and gets the present time. */
static int put_back(struct fs_txn *t, const struct fs_garbage *g, struct fs_node *directory, struct fs_node *n,
                    struct fs_node *present)
{
    struct fs_garbage oldest = {.time_ms = directory->row->restored_ms,
                                .number = directory->row->restored_number,
                                .row = FS_MESSAGE(Garbage, garbage, .directory_mtime_s = directory->inode->mtime_s,
                                                  .directory_mtime_ns = directory->inode->mtime_ns)};
    int rc = fs_trash_take(t, g);

    if (rc == 0 && present != n)
        rc = exchange_name(t, g, directory, n, present);
    if (rc != 0)
        return rc;
    fs_name_mark_restored(t, directory->id, n, g);
    if (oldest.time_ms == 0 || present == n)
        return 0;
    if (g->number < oldest.number)
        oldest = *g;
    directory->inode->mtime_s = oldest.row->directory_mtime_s;
    directory->inode->mtime_ns = oldest.row->directory_mtime_ns;
    mark_restored(directory, &oldest);
    return 0;
}

/* DFS_ENOTFOUND. */
static int load_entry(struct fs_txn *t, uint64_t time_ms, uint64_t number, struct fs_garbage *out)
{
    struct row_key k;
    struct bytes key = row_of_pair(&k, FS_ROW_GARBAGE, time_ms, number), value;

    if (time_ms == 0)
        return DFS_ENOTFOUND;
    int rc = map_get(t->rows.map, key, &value);
    if (rc != 0)
        return rc;
    return fs_garbage_decode(&t->arena, key, value, out);
}

/* Gives a file that has just yielded its name the place in the trash from which it had come, so that it is the older state again.
 * Its new entry is the only one with a number above `earlier`.  A file with further names does not record that number. */
static int backdate(struct fs_txn *t, struct fs_node *n, const struct fs_name *name, uint64_t earlier)
{
    uint64_t now_ms = max_u64(t->rows.date_ms, 1);
    struct fs_garbage g;
    struct row_key k, end;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = map_scan(t->rows.map, row_of_pair(&k, FS_ROW_GARBAGE, now_ms, earlier),
                      row_of_pair(&end, FS_ROW_GARBAGE, now_ms, UINT64_MAX), &cursor);

    if (rc != 0 || (rc = map_next(cursor, &key, &value)) != 0 || (rc = fs_garbage_decode(&t->arena, key, value, &g)) != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    map_delete(t->rows.map, row_of_pair(&k, FS_ROW_GARBAGE, g.time_ms, g.number));
    if (n->inode->links == 0) {
        n->row->trash_ms = name->restored_ms;
        n->row->trash_number = name->restored_number;
    }
    sweep_note_garbage(t->holder->sweep, FS_JOB_GARBAGE, name->restored_ms);
    return txn_put(&t->rows, row_of_pair(&k, FS_ROW_GARBAGE, name->restored_ms, name->restored_number), &g.row->base);
}

/* A subvolume at its quota must not fail the transaction, which may restore files of others too.  EDQUOT. */
static int check_quota(struct fs_txn *t, uint64_t subvolume, uint64_t bytes, uint64_t files)
{
    struct fs_subvolume *s;

    if (subvolume == 0)
        return 0;
    int rc = fs_subvolume_follow(t, subvolume, &s);
    if (rc != 0)
        return rc;
    Fs__Counters c = fs_txn_count_subvolume(t, s);
    struct fs_unnamed_usage unnamed = fs_txn_count_unnamed(t, subvolume);

    c.bytes += unnamed.bytes;
    c.files += unnamed.files;
    if (fs_exceeds(s->row->quota_bytes, c.bytes, c.bytes + bytes) || fs_exceeds(s->row->quota_files, c.files, c.files + files))
        return EDQUOT;
    return 0;
}

static uint64_t growth(const Fs__Inode *restored, const Fs__Inode *replaced)
{
    return restored->live_bytes - min_u64(restored->live_bytes, replaced->live_bytes);
}

/* The same for giving a name to `n`, in place of `present` if that is not NULL. */
static int check_quota_of_name(struct fs_txn *t, const struct fs_node *n, const struct fs_node *present)
{
    if (n->inode->links != 0 || fs_unnamed_has(&t->holder->unnamed, n->id))
        return 0;
    if (present != NULL && present->inode->links == 1)
        return check_quota(t, n->inode->subvolume, growth(n->inode, present->inode), 0);
    return check_quota(t, n->inode->subvolume, n->inode->live_bytes, 1);
}

static int restore_ancestor(struct walk *w, struct fs_node *directory, struct fs_node *n, struct bytes path)
{
    struct fs_garbage g;

    if (!has_room(w))
        return FS_UNFINISHED;
    int rc = load_entry(w->txn, n->row->trash_ms, n->row->trash_number, &g);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    if (g.row->kind != FS__GARBAGE__KIND__INODE || g.row->inode != n->id ||
        !bytes_eq(fs_bytes(g.row->name), fs_bytes(n->row->name)))
        return DFS_ECORRUPT;
    rc = check_quota_of_name(w->txn, n, NULL);
    if (rc == 0)
        rc = report(w, &g, path, n->row, false, 0);
    if (rc != 0)
        return rc;
    return put_back(w->txn, &g, directory, n, NULL);
}

/* Whether the user may put each directory of the ancestry from `first` down where it was.  EACCES. */
static int check_missing_ancestors(const struct walk *w, const struct fs_node *directory, size_t first)
{
    int rc = 0;

    for (size_t i = first + 1; i > 0 && rc == 0; i--) {
        const struct fs_node *n = w->ancestry.nodes[i - 1];

        rc = fs_viewer_check_naming(w->txn, w->viewer, directory, n);
        directory = n;
    }
    return rc;
}

/* Finds the directory that has the path of the ancestry now, and restores those that are missing.  In a dry run it is NULL if any
 * is.  ENOENT, EEXIST, EXDEV, EDQUOT, EACCES, FS_UNFINISHED. */
static int restore_ancestors(struct walk *w, struct fs_node **out)
{
    const struct ancestry *a = &w->ancestry;
    size_t path_bytes = 0;

    if (!a->is_rooted)
        return ENOENT;
    int rc = fs_node_follow(w->txn, w->top, out);
    for (size_t i = a->count; i > 0 && rc == 0 && *out != NULL; i--) {
        struct fs_node *n = a->nodes[i - 1];
        struct fs_node *present = n;

        path_bytes += n->row->name.len + 1;
        if (n->inode->links == 0)
            rc = fs_name_find(w->txn, (*out)->id, fs_bytes(n->row->name), &present);
        if (rc != 0)
            return outcome_is_rejection(rc) ? DFS_ECORRUPT : rc;
        if (present != NULL && !S_ISDIR(present->inode->mode))
            return EEXIST;
        if (present != NULL && present->inode->subvolume != n->inode->subvolume)
            return EXDEV;
        rc = present != NULL ? fs_viewer_check_access(w->txn, w->viewer, present, X_OK) : check_missing_ancestors(w, *out, i - 1);
        if (rc == 0 && present == NULL && !w->is_dry) {
            rc = restore_ancestor(w, *out, n, bytes_of(a->path.p, path_bytes - 1));
            present = n;
        }
        *out = present;
    }
    return rc;
}

static bool may_overwrite(const struct walk *w, struct bytes path)
{
    return w->overwrites || path.n == w->path.n;
}

/* Whether the name has only what an undo has taken from an earlier entry than `g`. */
static bool is_provisional(const struct fs_name *name, const struct fs_node *present, const struct fs_garbage *g)
{
    return present->row->provisional_version == present->inode->version && name->restored_ms != 0 &&
           name->restored_number < g->number;
}

/* The name of the SQLite database that would apply this file as its journal.  Empty if there is none, or the user has named the
 * file. */
static struct bytes database_of(const struct walk *w, const struct fs_garbage *g, struct bytes path)
{
    struct bytes name = fs_bytes(g->row->name);

    if (path.n == w->path.n || !(fs_name_ends_with(name, "-journal") || fs_name_ends_with(name, "-wal")))
        return BYTES_NONE;
    return bytes_of(name.p, (size_t)((const char *)memrchr(name.p, '-', name.n) - name.p));
}

/* ECANCELED: the database was written after the journal, which would take committed changes back. */
static int check_journal(struct fs_txn *t, const struct fs_node *directory, struct bytes database_name, const Fs__Inode *journal)
{
    struct fs_node *n = NULL;

    if (!S_ISREG(journal->mode) || fs_check_name(database_name) != 0)
        return 0;
    int rc = fs_name_find(t, directory->id, database_name, &n);
    if (rc != 0)
        return rc;
    if (n == NULL || !S_ISREG(n->inode->mode))
        return 0;
    bool is_older =
        journal->mtime_s != n->inode->mtime_s ? journal->mtime_s < n->inode->mtime_s : journal->mtime_ns < n->inode->mtime_ns;
    return is_older ? ECANCELED : 0;
}

static bool is_reported(int error)
{
    return error == ENOENT || error == EEXIST || error == EISDIR || error == EMLINK || error == EALREADY || error == ECANCELED ||
           error == EXDEV || error == EDQUOT;
}

struct destination {
    struct fs_node *directory, *present;
    struct fs_name name; /* of `present` */
};

/* Finds the directory to which the entry of `n` returns, and what has its name there now.  Both may stay NULL. */
static int find_destination(struct walk *w, const struct fs_garbage *g, struct bytes path, const struct fs_node *n,
                            struct destination *out)
{
    if (w->is_single && S_ISDIR(n->inode->mode))
        return EISDIR;
    int rc = restore_ancestors(w, &out->directory);
    if (rc != 0)
        return rc;
    if (out->directory == NULL)
        return 0;
    rc = fs_name_read(w->txn, out->directory->id, fs_bytes(g->row->name), &out->name, &out->present);
    if (rc == 0)
        rc = fs_viewer_check_naming(w->txn, w->viewer, out->directory, n);
    if (rc == 0 && out->present != NULL && w->viewer != NULL && !S_ISDIR(out->present->inode->mode))
        rc = fs_viewer_check_naming(w->txn, w->viewer, out->directory, out->present);
    if (rc != 0)
        return rc;
    return check_journal(w->txn, out->directory, database_of(w, g, path), n->inode);
}

/* Gives the key of an entry to the implicit directory that has its path.  One that an undo since this time has taken from the trash
 * has been reported then.  FS_UNFINISHED. */
static int give_key(struct walk *w, const struct fs_garbage *g, struct bytes path, struct fs_node *directory,
                    const Fs__DirectoryKey *key)
{
    bool is_known = !w->is_single && directory->row->restored_ms >= w->since_ms;

    if (!fs_txn_has_room_for(w->txn, fs_directory_key_bytes(key)))
        return FS_UNFINISHED;
    int rc = w->is_dry ? 0 : fs_note_undone(w->txn, directory->id, g->time_ms);

    if (rc == 0 && !is_known)
        rc = report(w, g, path, directory->row, false, 0);
    if (rc != 0 || w->is_dry)
        return rc;
    rc = fs_directory_key_restore(w->txn, directory, key);
    return rc != 0 ? rc : fs_older_acl_follow_key(w->txn, g, directory);
}

/* `n` stays in the trash, and its entries return to `present`, which has taken its name. */
static int merge_directory(struct walk *w, const struct fs_garbage *g, struct bytes path, const struct fs_node *n,
                           struct fs_node *present)
{
    Fs__DirectoryKey *key;

    if (fs_node_is_implicit(n) || !fs_node_is_implicit(present) || !fs_viewer_owns(w->viewer, present))
        return 0;
    int rc = fs_directory_key_read(w->txn, n, &key);

    return rc != 0 ? rc : give_key(w, g, path, present, key);
}

/* Whether the directory of a key's entry is still at the same place, perhaps in the trash, and has got no new key. */
static bool lacks_key(const struct fs_node *n, const struct fs_garbage *g)
{
    return S_ISDIR(n->inode->mode) && fs_node_is_implicit(n) && n->row->directory == g->row->directory &&
           bytes_eq(fs_bytes(n->row->name), fs_bytes(g->row->name));
}

/* A directory that is in the trash has a later entry, which reports it in a dry run, or if it cannot return. */
static int restore_key(struct walk *w, const struct fs_garbage *g, struct bytes path)
{
    struct fs_node *n, *directory = NULL;
    int rc = fs_node_load(w->txn, g->row->inode, &n);

    if (rc != 0 || !lacks_key(n, g))
        return rc == ESTALE ? 0 : rc;
    if (!fs_viewer_owns(w->viewer, n))
        return EACCES;
    rc = find_ancestry(w, n->id);
    if (rc == 0)
        rc = restore_ancestors(w, &directory);
    if (rc != 0 || directory == NULL || !fs_node_is_implicit(directory))
        return is_reported(rc) ? 0 : rc;
    rc = give_key(w, g, path, directory, g->row->key);
    if (rc != 0 || w->is_dry)
        return rc;
    return fs_trash_take(w->txn, g);
}

/* For a file that the user neither owns nor has removed.  It must have been within reach then.  If it has kept another name, it may
 * have been written in a place that is closed to the user.  EACCES. */
static int check_foreign_file(const struct walk *w, const struct fs_garbage *g, const struct fs_node *n)
{
    if (n->inode->links != 0 || n->row->trash_number != g->number)
        return EACCES;
    return fs_viewer_check_earlier_access(w->txn, w->viewer, g->row);
}

/* Restores an entry that has passed all checks.  Unless the undo overwrites, what has the name is provisional.  FS_UNFINISHED. */
static int take_name(struct walk *w, const struct fs_garbage *g, struct bytes path, struct fs_node *n, const struct destination *to)
{
    struct fs_txn *t = w->txn;
    bool overwrites = may_overwrite(w, path);
    int rc = is_removal(g) ? fs_note_undone(t, to->directory->id, g->time_ms) : 0;

    if (rc == 0 && S_ISDIR(n->inode->mode))
        rc = note_undone_in(t, n, g->time_ms);
    if (rc == 0)
        rc = report(w, g, path, n->row, to->present != NULL, 0);
    if (rc != 0)
        return rc;
    uint64_t earlier = map_unique(t->rows.map);

    n->row->provisional_version = overwrites ? 0 : fs_txn_version(t);
    rc = put_back(t, g, to->directory, n, to->present);
    if (rc != 0 || overwrites || to->present == NULL)
        return rc;
    rc = backdate(t, to->present, &to->name, earlier);
    return rc != 0 ? rc : report(w, g, path, to->present->row, false, EALREADY);
}

static int restore_name(struct walk *w, const struct fs_garbage *g, struct bytes path)
{
    struct fs_txn *t = w->txn;
    struct fs_node *n;
    struct destination to = {0};
    int rc = fs_node_load(t, g->row->inode, &n);

    if (rc != 0)
        return rc == ESTALE ? 0 : rc;
    if (S_ISDIR(n->inode->mode) && n->row->trash_number != g->number) /* it was restored as an ancestor */
        return 0;
    rc = fs_viewer_check_entry(t, w->viewer, g->row, n);
    if (rc == 0 && !fs_viewer_has_claim(w->viewer, g->row, n))
        rc = check_foreign_file(w, g, n);
    if (rc != 0)
        return rc;
    bool overwrites = may_overwrite(w, path);
    if (g->row->was_replaced && !overwrites)
        return report(w, g, path, n->row, false, EALREADY);
    rc = find_destination(w, g, path, n, &to);
    if (rc == 0 && to.present != NULL && !fs_viewer_has_claim(w->viewer, g->row, n)) /* its successor may be private */
        rc = fs_viewer_check_access(t, w->viewer, to.present, R_OK);
    if (rc == 0 && to.present != NULL) {
        if (overwrites && has_older_state(w, to.name.restored_ms, to.name.restored_number, g))
            return 0;
        if (S_ISDIR(n->inode->mode) && S_ISDIR(to.present->inode->mode))
            return merge_directory(w, g, path, n, to.present);
        t->result.is_undone = w->is_single && to.present == n;
        if (to.present == n && w->is_dry)
            return 0;
        if (to.present == n) /* it was linked there again */
            return put_back(t, g, to.directory, n, n);
        if (S_ISDIR(n->inode->mode) || S_ISDIR(to.present->inode->mode))
            rc = EEXIST;
        else if (!overwrites && !is_provisional(&to.name, to.present, g))
            rc = EALREADY;
    }
    if (rc == 0 && n->inode->links >= FS_LINKS_MAX)
        rc = EMLINK;
    if (rc == 0)
        rc = check_quota_of_name(t, n, to.present);
    if (is_reported(rc))
        return report(w, g, path, n->row, false, rc);
    if (rc != 0)
        return rc;
    if (w->is_dry)
        return report(w, g, path, n->row, to.present != NULL, 0);
    return take_name(w, g, path, n, &to);
}

/* Finds the present path of a file.  EACCES: the user cannot reach it there. */
static int follow_rename(struct walk *w, const struct fs_garbage *present, struct bytes *path)
{
    struct bytes earlier = *path;
    int rc = find_path(w, present, path);

    if (rc != 0 || w->viewer == NULL || (w->ancestry.is_rooted && bytes_eq(*path, earlier)))
        return rc;
    struct walk unnamed = *w;
    bool is_reached = false;

    unnamed.path = BYTES_NONE;
    if (w->ancestry.is_rooted)
        rc = is_visible(&unnamed, &is_reached);
    return rc == 0 && !is_reached ? EACCES : rc;
}

/* A file that is in the trash gets its content too, but is reported only when it gets its name. */
static int restore_content(struct walk *w, const struct fs_garbage *g, struct bytes path)
{
    struct fs_txn *t = w->txn;
    struct fs_node *n;
    int rc = fs_viewer_check_content(t, w->viewer, g->row);

    if (rc != 0)
        return rc;
    if (!may_overwrite(w, path))
        return report(w, g, path, g->row->truncated, false, EALREADY);
    if (database_of(w, g, path).n != 0)
        return report(w, g, path, g->row->truncated, false, ECANCELED);
    rc = fs_node_load(t, g->row->inode, &n);
    if (rc == ESTALE || (rc == 0 && w->is_single && n->inode->links == 0))
        return report(w, g, path, g->row->truncated, false, ENOENT);
    if (rc != 0 || has_older_state(w, n->row->restored_ms, n->row->restored_number, g))
        return rc;
    if (!S_ISREG(n->inode->mode) || g->row->truncated->inode->size > FS_FILE_BYTES_MAX)
        return DFS_ECORRUPT;
    /* The file may have been renamed since then. */
    struct fs_garbage present = {.row = FS_MESSAGE(Garbage, garbage, .directory = n->row->directory, .name = n->row->name)};
    if (n->inode->links != 0) {
        rc = follow_rename(w, &present, &path);
        if (rc == 0)
            rc = check_quota(t, n->inode->subvolume, growth(g->row->truncated->inode, n->inode), 0);
        if (rc == EDQUOT)
            return report(w, g, path, g->row->truncated, false, rc);
        if (rc != 0)
            return rc;
        rc = report(w, g, path, g->row->truncated, n->inode->live_bytes != 0, 0);
    }
    if (rc != 0 || w->is_dry)
        return rc;
    rc = fs_trash_take(t, g);
    if (rc != 0)
        return rc;
    /* A removed file has lost its last content with its name, unless it was still written afterwards. */
    rc = fs_trash_content(t, n, g->time_ms <= n->row->trash_ms ? n->row->trash_ms : 0);
    if (rc != 0)
        return rc;
    fs_content_copy(n->row, g->row->truncated);
    fs_node_change(t, n);
    n->row->content_version = n->inode->version;
    mark_restored(n, g);
    return 0;
}

/* Journals have a pass of their own, because their databases must be back first. */
static int restore(struct walk *w, const struct fs_garbage *g, struct bytes path)
{
    bool is_journal = database_of(w, g, path).n != 0;

    w->position->has_journals |= is_journal;
    if (is_journal != w->position->is_at_journals || (w->until_ms != 0 && g->time_ms >= w->until_ms))
        return 0;
    int rc;

    if (g->row->kind == FS__GARBAGE__KIND__CONTENT)
        rc = restore_content(w, g, path);
    else if (g->row->key != NULL)
        rc = restore_key(w, g, path);
    else
        rc = restore_name(w, g, path);
    w->txn->result.withheld += rc == EACCES && (is_removal(g) || may_overwrite(w, path));
    return rc == EACCES ? 0 : rc;
}

static int choose(struct walk *w, const struct fs_garbage *g, struct bytes)
{
    w->position->choice_ms = g->time_ms;
    w->position->choice_number = g->number;
    return 0;
}

/* What undos have done to the present file of a path. */
struct undone {
    uint64_t number;      /* of the last entry from which one has restored it, or 0 */
    uint64_t named_inode; /* its id, if one has given it the name; otherwise 0 */
};

/* Since an undo has given a name to a file, that name can have lost nothing but contents of this file. */
static bool precedes_undo(const struct fs_garbage *g, struct undone undone)
{
    return undone.named_inode != 0 && (g->row->kind != FS__GARBAGE__KIND__CONTENT || g->row->inode != undone.named_inode);
}

static int restore_choice(struct walk *w, struct undone undone)
{
    struct fs_garbage g;
    int rc = load_entry(w->txn, w->position->choice_ms, w->position->choice_number, &g);

    w->txn->result.is_undone = undone.number > w->position->choice_number ||
                               (rc == 0 && (precedes_undo(&g, undone) || (g.row->remover != NULL && g.row->remover->is_undo)));
    if (rc != 0 || w->txn->result.is_undone)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    w->position->time_ms = UINT64_MAX; /* the walk is over */
    w->visit = restore;
    return visit_if_wanted(w, &g);
}

/* The backlogs that can reach the path may still add to its trash.  FS_LEASED. */
static int await_backlogs(struct fs_txn *t, uint64_t start, struct bytes path)
{
    const char *slash = path.n != 0 ? memchr(path.p, '/', path.n) : NULL;
    struct fs_node *top;
    uint64_t scope = 0;

    if (t->holder->periods.count == 0)
        return 0;
    if (start != FS_ROOT_ID || path.n != 0) {
        struct bytes name = bytes_of(path.p, slash != NULL ? (size_t)(slash - path.p) : path.n);
        int rc = start != FS_ROOT_ID ? fs_node_follow(t, start, &top) : fs_name_find(t, FS_ROOT_ID, name, &top);

        if (rc != 0)
            return rc;
        scope = fs_scope_of(top != NULL ? top->inode->subvolume : 0);
    }
    uint32_t wait_ms = fs_periods_recall_scope(&t->holder->periods, scope);

    return wait_ms != 0 ? fs_leases_wait(t, wait_ms) : 0;
}

static uint64_t recent_number(const struct fs_txn *t, uint64_t time_ms, uint64_t number)
{
    return time_ms + fs_trash_retention_ms(t) > t->rows.date_ms ? number : 0;
}

/* Lets the command tell a directory from a file, and a mistyped path from one that has nothing to restore.  run may be NULL. */
static int describe_path(const struct walk *w, const Fs__RemovalRun *run, struct undone *undone)
{
    struct fs_txn *t = w->txn;
    struct bytes rest = w->path, name;
    struct fs_name entry = {0};
    struct fs_node *n = NULL;
    int rc = fs_node_follow(t, w->top, &n);

    while (rc == 0 && n != NULL && w->path.n != 0 && bytes_split(&rest, '/', &name)) {
        rc = S_ISDIR(n->inode->mode) ? fs_viewer_check_access(t, w->viewer, n, X_OK) : ENOTDIR;
        if (rc == 0)
            rc = fs_name_read(t, n->id, name, &entry, &n);
    }
    t->result.lacks_path = rc != 0 || n == NULL;
    if (!t->result.lacks_path && !S_ISDIR(n->inode->mode)) {
        undone->number = max_u64(recent_number(t, entry.restored_ms, entry.restored_number),
                                 recent_number(t, n->row->restored_ms, n->row->restored_number));
        undone->named_inode = entry.restored_ms != 0 ? n->id : 0;
    } else if (!t->result.lacks_path && (rc = fs_viewer_check_access(t, w->viewer, n, R_OK | X_OK)) == 0) {
        t->result.undone_run = n->row->undone_run != NULL ? n->row->undone_run : FS_NEW(t, removal_run);
        rc = t->result.undone_run != NULL ? 0 : DFS_ENOMEM;
        if (rc == 0 && !w->is_dry && run != NULL && (rc = fs_viewer_check_access(t, w->viewer, n, W_OK)) == 0)
            rc = note_undone_in(t, n, min_u64(run->first_ms, t->rows.date_ms)); /* contents note nothing */
    }
    return rc == EACCES || rc == ENOTDIR ? 0 : rc;
}

static int serve_undo(struct fs_txn *t, const Fs__Undo *undo, const struct fs_viewer *viewer)
{
    struct walk w = {.txn = t,
                     .top = viewer != NULL ? viewer->directory->id : FS_ROOT_ID,
                     .viewer = viewer,
                     .path = fs_bytes(undo->path),
                     .since_ms = undo->since_ms,
                     .until_ms = undo->until_ms,
                     .is_dry = undo->is_dry,
                     .is_single = undo->since_ms == 0,
                     .overwrites = undo->overwrites};
    struct undone undone = {0};
    int rc = begin(&w, undo->position);

    /* The search for a single file may begin at a time that the command has chosen. */
    if (rc == 0 && (undo->position == NULL || (w.is_single && undo->position->number == 0)))
        rc = await_backlogs(t, w.top, w.path);
    t->result.retention_ms = fs_trash_retention_ms(t);
    t->client = 0;
    w.visit = w.is_single ? choose : restore;
    if (rc == 0)
        rc = walk_trash(&w);
    if (rc == 0)
        rc = describe_path(&w, undo->run, &undone);
    if (rc == 0 && w.is_single)
        rc = restore_choice(&w, undone);
    if (rc == 0 && w.position->has_journals && !w.position->is_at_journals) {
        w.position->is_at_journals = true;
        w.position->time_ms = max_u64(w.since_ms, 1);
        w.position->number = 0;
        rc = FS_UNFINISHED;
    }
    return end(&w, rc);
}

int fs_serve_undo(struct fs_txn *t)
{
    return serve_undo(t, t->call->undo, NULL);
}

int fs_serve_user_undo(struct fs_txn *t)
{
    const Fs__Undo *undo = t->call->user_undo;
    struct fs_viewer viewer;
    int rc = t->holder->is_snapshot ? EROFS : fs_viewer_init(t, undo->viewpoint, &viewer);

    if (rc != 0)
        return rc;
    rc = viewer.directory->inode->links == 0 ? ESTALE : fs_limit_admit_undo(t, viewer.directory);
    if (rc == 0 && undo->position != NULL)
        rc = fs_position_unseal(t, undo->position);
    if (rc == 0)
        rc = serve_undo(t, undo, &viewer);
    if (rc != 0 || t->result.position == NULL)
        return rc;
    return fs_position_seal(t, t->result.position);
}

/* ---- purge ---- */

/* Drops an entry that is only a name, which frees no data.  It is reported with EMLINK instead, and stays for the next purge, if
 * its file may exist or be in the trash outside the walk's path.  A file knows only its last name. */
static int purge_name(struct walk *w, const struct fs_garbage *g, struct bytes path, struct fs_node *n)
{
    if (n != NULL && !n->is_removed && S_ISREG(n->inode->mode) && w->path.n != 0) {
        struct fs_garbage last = {.row = FS_MESSAGE(Garbage, garbage, .directory = n->row->directory, .name = n->row->name)};
        struct fs_node *named = n;
        struct bytes last_path;
        int rc = n->inode->links != 0 ? fs_name_find(w->txn, n->row->directory, fs_bytes(n->row->name), &named) : 0;

        if (rc != 0 || (rc = find_path(w, &last, &last_path)) != 0)
            return rc;
        if (named != n || !is_wanted(w, last_path))
            return report(w, g, path, n->row, false, EMLINK);
    }
    return w->is_dry ? 0 : fs_trash_take(w->txn, g);
}

static int purge(struct walk *w, const struct fs_garbage *g, struct bytes path)
{
    struct fs_txn *t = w->txn;
    struct fs_node *n = NULL;
    int rc = 0;

    if (g->row->kind == FS__GARBAGE__KIND__INODE)
        rc = fs_trash_load_inode(t, g, &n);
    if (rc == ESTALE)
        return purge_name(w, g, path, n);
    if (rc != 0)
        return rc;
    if (n != NULL && fs_census_may_be_open(t, w->census, n))
        return report(w, g, path, n->row, false, EBUSY);
    uint64_t content = n != NULL ? n->row->content : g->row->truncated->content;

    if (content != 0 && (t->result.oldest_content == 0 || content < t->result.oldest_content))
        t->result.oldest_content = content;
    if (!w->is_dry)
        rc = fs_trash_purge(t, g, &w->budget);
    if (rc != 0)
        return rc;
    return report(w, g, path, n != NULL ? n->row : g->row->truncated, false, 0);
}

int fs_serve_purge(struct fs_txn *t)
{
    const Fs__Purge *p = t->call->purge;
    struct walk w = {.txn = t,
                     .top = FS_ROOT_ID,
                     .path = fs_bytes(p->path),
                     .since_ms = p->since_ms,
                     .is_dry = p->is_dry,
                     .visit = purge,
                     .budget = PURGED_ROWS_MAX};
    int rc = begin(&w, p->position);

    if (rc != 0)
        return rc;
    if (w.position->census_feed != t->holder->feed.id) {
        fs_census_begin(t);
        w.position->census_feed = t->holder->feed.id;
    }
    rc = fs_census_judge(t, &w.census);
    if (rc != 0)
        return rc;
    t->client = 0;
    t->result.has_more = w.census == FS_CENSUS_RUNNING;
    if (t->result.has_more)
        return end(&w, FS_UNFINISHED);
    rc = walk_trash(&w);
    if (rc == 0)
        rc = describe_path(&w, NULL, &(struct undone){0});
    t->result.existed = rc == 0 && !t->result.lacks_path && t->result.undone_run == NULL;
    return end(&w, rc);
}
