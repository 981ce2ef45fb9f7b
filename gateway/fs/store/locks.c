/* Finds conflicts between locks, decides whose turn it is, and splits and joins the ranges of an owner. */
#include "gateway/fs/store/locks.h"

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/databases.h"
#include "net/sys/clock.h"

struct client_locks {
    struct fs_locks locks;
    struct client_locks *next;
};

/* The locks of an inode. */
struct survey {
    struct fs_node *node;
    struct client_locks *clients;
    Fs__LockRow *own; /* the row of the call's client, or NULL */
    size_t count;     /* of all ranges */
    bool claims;      /* the call does */
    bool is_pid_lock; /* the wanted one; two hosts may have the same process id */
};

/* ---- conflicts ---- */

static bool overlap(const Fs__Lock *a, const Fs__Lock *b)
{
    return a->first <= b->last && b->first <= a->last;
}

static bool have_same_owner(const Fs__Lock *a, const Fs__Lock *b)
{
    return a->is_flock == b->is_flock && a->owner == b->owner;
}

static bool has_owner(const Fs__LockRow *row, const Fs__Lock *lock)
{
    for (size_t i = 0; row != NULL && i < row->n_locks; i++)
        if (have_same_owner(row->locks[i], lock))
            return true;
    return false;
}

/* `is_claimed`: one of the two clients writes the database, if the file belongs to one. */
static bool conflicts(const struct survey *s, const Fs__Lock *wanted, const Fs__Lock *other, bool is_same_client, bool is_claimed)
{
    if (wanted->type == FS__LOCK_TYPE__UNLOCKED || wanted->is_flock != other->is_flock || !overlap(wanted, other))
        return false;
    if (is_same_client && (s->claims || wanted->owner == other->owner))
        return false;
    if (!is_same_client && s->is_pid_lock && other->first == other->last)
        return false;
    if (wanted->type == FS__LOCK_TYPE__EXCLUSIVE || other->type == FS__LOCK_TYPE__EXCLUSIVE)
        return true;
    enum fs_marker marker = fs_marker_of(s->node, wanted);

    return !is_same_client && (marker == FS_MARKER_OF_WRITER || (marker == FS_MARKER_OF_USER && is_claimed));
}

static Fs__Lock *conflict_in_row(const struct survey *s, const struct fs_locks *locks, uint64_t client, const Fs__Lock *wanted)
{
    for (size_t i = 0; i < locks->row->n_locks; i++)
        if (conflicts(s, wanted, locks->row->locks[i], locks->client == client, s->claims || locks->row->has_claim))
            return locks->row->locks[i];
    return NULL;
}

/* Sets *out to a held lock that is in the way, or to NULL.  Those of a client that is gone or silent do not count.  With `evicts`
 * a silent one is removed; that is discarded if the call is then rejected. */
static int find_conflict(struct fs_txn *t, const struct survey *s, uint64_t client, const Fs__Lock *wanted, bool evicts,
                         Fs__Lock **out)
{
    *out = NULL;
    for (const struct client_locks *c = s->clients; c != NULL; c = c->next) {
        Fs__Lock *conflict = conflict_in_row(s, &c->locks, client, wanted);

        if (conflict == NULL)
            continue;
        int rc = fs_client_find(t, c->locks.client);
        if (rc == 0 && !fs_client_is_silent(t, c->locks.client)) {
            conflict->client = c->locks.client;
            *out = conflict;
            return 0;
        }
        if (rc == 0 && evicts)
            rc = fs_client_remove(t, c->locks.client);
        if (rc != 0 && rc != FS_CLIENT_EXPIRED)
            return rc;
    }
    return 0;
}

/* Sets Result.last_close.  The same locks count as for find_conflict(). */
static int find_last_close(struct fs_txn *t, const struct survey *s, const Fs__Lock *wanted)
{
    uint64_t last = 0;

    for (const struct client_locks *c = s->clients; c != NULL; c = c->next) {
        const Fs__LockRow *row = c->locks.row;

        if (conflict_in_row(s, &c->locks, t->client, wanted) == NULL)
            continue;
        int rc = fs_client_find(t, c->locks.client);

        if (rc == FS_CLIENT_EXPIRED || (rc == 0 && fs_client_is_silent(t, c->locks.client)))
            continue;
        if (rc != 0)
            return rc;
        for (size_t i = 0; i < row->n_locks; i++) {
            if (!conflicts(s, wanted, row->locks[i], c->locks.client == t->client, row->has_claim))
                continue;
            uint64_t number = fs_closing_locks_number(&t->holder->closing_locks, c->locks.client, s->node->id, row->locks[i]);

            if (number == 0)
                return 0;
            last = max_u64(last, number);
        }
    }
    t->result.last_close = last;
    return 0;
}

static int load_locks(struct fs_txn *t, uint64_t inode, struct survey *s)
{
    struct client_locks **end = &s->clients;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_LOCKS, inode), &cursor);

    if (rc != 0)
        return rc;
    for (;;) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            return rc == DFS_ENOTFOUND ? 0 : rc;
        struct client_locks *c = arena_alloc(&t->arena, sizeof *c);
        if (c == NULL)
            return DFS_ENOMEM;
        rc = fs_locks_decode(&t->arena, key, value, &c->locks);
        if (rc != 0)
            return rc;
        if (c->locks.client == t->client)
            s->own = c->locks.row;
        s->count += c->locks.row->n_locks;
        c->next = NULL;
        *end = c;
        end = &c->next;
    }
}

/* Validates the wanted lock, reads the inode's locks, and sets the result's conflict and last_close. */
static int survey(struct fs_txn *t, uint64_t inode, Fs__Lock *wanted, struct survey *out)
{
    if (wanted != NULL && wanted->is_flock) {
        wanted->first = 0;
        wanted->last = INT64_MAX;
    }
    if (wanted == NULL || wanted->first > wanted->last || wanted->last > INT64_MAX)
        return EINVAL;
    int rc = fs_node_load(t, inode, &out->node);
    if (t->holder->is_snapshot)
        return rc;
    rc = fs_both(rc, load_locks(t, inode, out));
    if (rc == 0 && fs_call_changes(t->call))
        rc = fs_database_check_pid_lock(t, out->node, wanted, &out->is_pid_lock);
    if (rc != 0)
        return rc;
    rc = find_conflict(t, out, t->client, wanted, fs_call_changes(t->call), &t->result.conflict);
    if (rc != 0 || t->result.conflict == NULL)
        return rc;
    return find_last_close(t, out, wanted);
}

/* Such a request must not wait.  If the writer's host died, LMDB would go on from the outdated lock file that it has left, whereas
 * a later attempt finds the file unused, and initializes it. */
static bool has_met_claim(const struct fs_txn *t, const struct survey *s, const Fs__Lock *wanted)
{
    const Fs__Lock *conflict = t->result.conflict;

    return conflict != NULL && conflict->type == FS__LOCK_TYPE__SHARED && wanted->type == FS__LOCK_TYPE__SHARED &&
           fs_marker_of(s->node, wanted) == FS_MARKER_OF_USER;
}

/* ---- the order of waiters ---- */

/* Queues the call's waiter, if it has one, and sets the result's conflict if it is the turn of an earlier one.  EBUSY. */
static int check_turn(struct fs_txn *t, const struct survey *s, const Fs__Lock *wanted, const Fs__Waiter *waiter)
{
    struct fs_lock_queue *q = &t->holder->lock_queue;
    struct fs_waiter *own = NULL;
    Fs__Lock *blocked = NULL;

    if (wanted->type == FS__LOCK_TYPE__UNLOCKED)
        return 0;
    if (waiter != NULL && has_met_claim(t, s, wanted))
        return EBUSY;
    fs_lock_queue_expire(q);
    if (waiter != NULL)
        own = fs_lock_queue_enter(q, t->client, waiter, s->node->id, wanted);
    for (uint32_t i = 0; i < q->count && &q->waiters[i] != own; i++) {
        struct fs_waiter *earlier = &q->waiters[i];
        Fs__Lock *obstacle;

        if (earlier->inode != s->node->id || !conflicts(s, wanted, &earlier->lock, earlier->client == t->client, false))
            continue;
        t->result.remaining++;
        if (t->result.conflict != NULL)
            continue;
        int rc = find_conflict(t, s, earlier->client, &earlier->lock, false, &obstacle);
        if (rc != 0)
            return rc;
        if (obstacle == NULL && !earlier->yields)
            t->result.conflict = &earlier->lock;
        else
            blocked = &earlier->lock;
    }
    if (own == NULL)
        return 0;
    if (t->result.conflict != NULL)
        own->blocked_ms = clock_mono_ms();
    else if (!has_owner(s->own, wanted) && clock_mono_ms() - own->blocked_ms < FS_WAITER_YIELD_MS)
        t->result.conflict = blocked;
    own->yields = blocked != NULL && t->result.conflict == blocked;
    return 0;
}

/* ---- calls ---- */

static int note_closing(struct fs_txn *t, uint64_t inode, const Fs__Closing *closing)
{
    struct survey s = {0};

    if (t->holder->is_snapshot || closing->n_owners > FS_CLOSING_OWNERS_MAX)
        return EINVAL;
    int rc = fs_node_load(t, inode, &s.node);

    rc = fs_both(rc, load_locks(t, inode, &s));
    for (size_t i = 0; i < closing->n_owners && rc == 0; i++)
        if (has_owner(s.own, closing->owners[i]))
            fs_closing_locks_add(&t->holder->closing_locks, t->client, inode, closing->owners[i], closing->is_last);
    return rc;
}

int fs_serve_test_lock(struct fs_txn *t)
{
    const Fs__TestLock *test = t->call->test_lock;
    struct survey s = {0};

    if (test->waiter != NULL && test->waiter->gives_up) {
        fs_lock_queue_leave(&t->holder->lock_queue, t->client, test->waiter->id);
        return 0;
    }
    if (test->closing != NULL)
        return note_closing(t, test->inode, test->closing);
    int rc = survey(t, test->inode, test->lock, &s);
    if (rc != 0 || test->waiter == NULL || t->client == 0)
        return rc;
    return check_turn(t, &s, test->lock, test->waiter);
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
    if (rc != 0 || wanted->type == FS__LOCK_TYPE__UNLOCKED)
        return rc;
    return keep(t, row, wanted, first, last);
}

/* The first user of an LMDB database has its marker exclusively until it has initialized the lock file. */
static bool is_opening_database(const struct survey *s)
{
    for (size_t i = 0; s->own != NULL && i < s->own->n_locks; i++)
        if (s->own->locks[i]->type == FS__LOCK_TYPE__EXCLUSIVE && fs_marker_of(s->node, s->own->locks[i]) == FS_MARKER_OF_USER)
            return true;
    return false;
}

/* A claim on a file that is no lock file of LMDB does nothing.  Before the file is initialized only its name tells, so
 * describe_marker() decides about such a claim. */
static int claim(struct fs_txn *t, uint64_t inode)
{
    Fs__Lock marker = fs_database_marker();
    struct survey s = {.claims = true};
    struct row_key k;
    int rc = survey(t, inode, &marker, &s);

    if (rc != 0 || s.own == NULL)
        return rc;
    if (!is_opening_database(&s)) {
        bool is_lock_file;

        rc = fs_database_check_lock_file(t, s.node, &is_lock_file);
        if (rc != 0 || !is_lock_file)
            return rc;
        if (t->result.conflict != NULL)
            return EBUSY;
        t->result.is_for_one_mount = true;
    }
    s.own->has_claim = true;
    return txn_put(&t->rows, row_of_pair(&k, FS_ROW_LOCKS, inode, t->client), &s.own->base);
}

/* Tells the mount what a lock that it has got means for a database. */
static int describe_marker(struct fs_txn *t, const struct survey *s, const Fs__Lock *lock, Fs__LockRow *row)
{
    enum fs_marker marker = fs_marker_of(s->node, lock);

    t->result.is_for_one_mount = marker == FS_MARKER_OF_WRITER;
    if (marker != FS_MARKER_OF_USER || lock->type != FS__LOCK_TYPE__SHARED)
        return 0;
    int rc = fs_database_find(t, s->node, &t->result.database);

    if (rc != 0)
        return rc;
    if (t->result.database == 0 && is_opening_database(s))
        row->has_claim = false;
    t->result.is_for_one_mount = row->has_claim;
    return 0;
}

int fs_serve_set_lock(struct fs_txn *t)
{
    const Fs__SetLock *set = t->call->set_lock;
    Fs__LockRow row = FS__LOCK_ROW__INIT;
    struct survey s = {0};
    struct row_key k, index;

    if (t->client == 0)
        return EINVAL;
    if (set->claims)
        return claim(t, set->inode);
    int rc = survey(t, set->inode, set->lock, &s);
    if (rc == 0)
        rc = check_turn(t, &s, set->lock, set->waiter);
    if (rc != 0)
        return rc;
    if (t->result.conflict != NULL)
        return EAGAIN;
    if (set->waiter != NULL)
        fs_lock_queue_leave(&t->holder->lock_queue, t->client, set->waiter->id);
    row.has_claim = s.own != NULL && s.own->has_claim;
    rc = apply(t, s.own, set->lock, &row);
    if (rc == 0)
        rc = describe_marker(t, &s, set->lock, &row);
    if (rc == 0 && set->lock->type != FS__LOCK_TYPE__UNLOCKED)
        rc = fs_foreign_note_use(t, s.node);
    if (rc != 0)
        return rc;
    size_t before = s.own != NULL ? s.own->n_locks : 0;
    if (row.n_locks > before && s.count - before + row.n_locks > FS_LOCKS_MAX)
        return ENOLCK;
    rc = fs_client_count_locks(t, (int64_t)row.n_locks - (int64_t)before);
    if (rc != 0)
        return rc;
    t->result.has_more = has_owner(&row, set->lock);
    fs_closing_locks_remove(&t->holder->closing_locks, t->client, set->inode, set->lock);

    struct bytes key = row_of_pair(&k, FS_ROW_LOCKS, set->inode, t->client);
    struct bytes index_key = row_of_pair(&index, FS_ROW_LOCK_INDEX, t->client, set->inode);
    if (row.n_locks != 0 && s.own == NULL)
        map_put(t->rows.map, index_key, BYTES_NONE);
    if (row.n_locks == 0 && s.own != NULL) {
        map_delete(t->rows.map, index_key);
        map_delete(t->rows.map, key);
    }
    if (row.n_locks == 0)
        return 0;
    return txn_put(&t->rows, key, &row.base);
}
