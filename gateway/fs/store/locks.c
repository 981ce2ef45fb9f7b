/* Finds conflicts between locks, and splits and joins the ranges of an owner. */
#include "gateway/fs/store/locks.h"

#include "gateway/fs/store/clients.h"

#define SQLITE_WAL_USER_BYTE 128u

/* What the locks of an inode mean for a wanted one. */
struct survey {
    Fs__LockRow *own; /* the row of the call's client, or NULL */
    size_t count;     /* of all ranges */
};

static bool overlap(const Fs__Lock *a, const Fs__Lock *b)
{
    return a->first <= b->last && b->first <= a->last;
}

static bool have_same_owner(const Fs__Lock *a, const Fs__Lock *b)
{
    return a->is_flock == b->is_flock && a->owner == b->owner;
}

static Fs__Lock *find_conflict(const Fs__LockRow *row, bool is_own, const Fs__Lock *wanted)
{
    for (size_t i = 0; i < row->n_locks && wanted->type != FS__LOCK_TYPE__UNLOCKED; i++) {
        Fs__Lock *held = row->locks[i];

        if (held->is_flock == wanted->is_flock && !(is_own && held->owner == wanted->owner) && overlap(held, wanted) &&
            (held->type == FS__LOCK_TYPE__EXCLUSIVE || wanted->type == FS__LOCK_TYPE__EXCLUSIVE))
            return held;
    }
    return NULL;
}

/* Sets the result's conflict, unless that client is gone or silent.  A change removes a silent one; that is discarded if it then
 * finds another conflict. */
static int judge(struct fs_txn *t, const struct fs_locks *locks, const Fs__Lock *wanted)
{
    Fs__Lock *conflict = find_conflict(locks->row, locks->client == t->client, wanted);
    int rc = conflict != NULL ? fs_client_find(t, locks->client) : 0;

    if (conflict == NULL || rc != 0)
        return rc == FS_CLIENT_EXPIRED ? 0 : rc;
    if (fs_client_is_silent(t, locks->client))
        return fs_call_changes(t->call) ? fs_client_remove(t, locks->client) : 0;
    conflict->client = locks->client;
    t->result.conflict = conflict;
    return 0;
}

/* Each user of a database in WAL mode holds a shared lock on one byte of the file that they all map.  That mapping is not coherent
 * between mounts, so they must exclude each other. */
static bool is_for_one_mount(const struct fs_node *n, const Fs__Lock *lock)
{
    return lock->type == FS__LOCK_TYPE__SHARED && lock->first == SQLITE_WAL_USER_BYTE && lock->last == SQLITE_WAL_USER_BYTE &&
           fs_name_ends_with(fs_bytes(n->row->name), "-shm");
}

/* It stops at the first conflict. */
static int survey(struct fs_txn *t, uint64_t inode, Fs__Lock *wanted, struct survey *out)
{
    struct row_key k;
    struct fs_node *n = NULL;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (wanted != NULL && wanted->is_flock) {
        wanted->first = 0;
        wanted->last = INT64_MAX;
    }
    if (wanted == NULL || wanted->first > wanted->last || wanted->last > INT64_MAX)
        return EINVAL;
    int rc = fs_txn_defer(t, fs_node_load(t, inode, &n));
    if (rc != 0 || t->holder->is_snapshot)
        return rc;
    Fs__Lock for_others = *wanted;
    if (n != NULL && is_for_one_mount(n, wanted))
        for_others.type = FS__LOCK_TYPE__EXCLUSIVE;
    rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_LOCKS, inode), &cursor);
    while (rc == 0 && t->result.conflict == NULL && (rc = map_next(cursor, &key, &value)) == 0) {
        struct fs_locks locks;

        if ((rc = fs_locks_decode(&t->arena, key, value, &locks)) != 0)
            return rc;
        if (locks.client == t->client)
            out->own = locks.row;
        out->count += locks.row->n_locks;
        rc = judge(t, &locks, locks.client == t->client ? wanted : &for_others);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_serve_test_lock(struct fs_txn *t)
{
    struct survey s = {0};

    return survey(t, t->call->test_lock->inode, t->call->test_lock->lock, &s);
}

/* Adds a part of a lock to the row. */
static int keep(struct fs_txn *t, Fs__LockRow *row, const Fs__Lock *from, uint64_t first, uint64_t last)
{
    Fs__Lock *lock = arena_alloc(&t->arena, sizeof *lock);

    if (lock == NULL)
        return DFS_ENOMEM;
    *lock = *FS_MESSAGE(Lock, lock, .type = from->type, .is_flock = from->is_flock, .owner = from->owner, .first = first,
                        .last = last, .pid = from->pid);
    return txn_append(&t->rows, &row->locks, &row->n_locks, lock);
}

/* Fills `row` with the locks of `old` after the change.  The ranges of an owner never overlap, and those that touch differ in type.
 */
static int apply(struct fs_txn *t, const Fs__LockRow *old, const Fs__Lock *wanted, Fs__LockRow *row)
{
    uint64_t first = wanted->first, last = wanted->last;
    int rc = 0;

    for (size_t i = 0; old != NULL && i < old->n_locks && rc == 0; i++) {
        Fs__Lock *held = old->locks[i];
        bool is_own = have_same_owner(held, wanted);

        if (is_own && held->type == wanted->type && held->first <= wanted->last + 1 && wanted->first <= held->last + 1) {
            first = min_u64(first, held->first);
            last = max_u64(last, held->last);
        } else if (is_own && overlap(held, wanted)) {
            if (held->first < wanted->first)
                rc = keep(t, row, held, held->first, wanted->first - 1);
            if (rc == 0 && held->last > wanted->last)
                rc = keep(t, row, held, wanted->last + 1, held->last);
        } else {
            rc = txn_append(&t->rows, &row->locks, &row->n_locks, held);
        }
    }
    return rc == 0 && wanted->type != FS__LOCK_TYPE__UNLOCKED ? keep(t, row, wanted, first, last) : rc;
}

int fs_serve_set_lock(struct fs_txn *t)
{
    const Fs__SetLock *set = t->call->set_lock;
    Fs__LockRow row = FS__LOCK_ROW__INIT;
    struct survey s = {0};
    struct row_key k, index;
    int rc = t->client != 0 ? survey(t, set->inode, set->lock, &s) : EINVAL;

    if (rc != 0 || t->result.conflict != NULL)
        return rc != 0 ? rc : EAGAIN;
    if ((rc = apply(t, s.own, set->lock, &row)) != 0)
        return rc;
    size_t before = s.own != NULL ? s.own->n_locks : 0;
    if (row.n_locks > before && s.count - before + row.n_locks > FS_LOCKS_MAX)
        return ENOLCK;
    for (size_t i = 0; i < row.n_locks; i++)
        t->result.has_more |= have_same_owner(row.locks[i], set->lock);

    struct bytes key = row_of_pair(&k, FS_ROW_LOCKS, set->inode, t->client);
    struct bytes index_key = row_of_pair(&index, FS_ROW_LOCK_INDEX, t->client, set->inode);
    if (row.n_locks != 0 && s.own == NULL)
        map_put(t->rows.map, index_key, BYTES_NONE);
    if (row.n_locks == 0 && s.own != NULL) {
        map_delete(t->rows.map, index_key);
        map_delete(t->rows.map, key);
    }
    return row.n_locks != 0 ? txn_put(&t->rows, key, &row.base) : 0;
}
