/* Grants, renews and recalls the leases on directories, and bounds their number.
 *
 * A mount uses a lease for at most a second after it has sent a call that renews it.  So a lease that is recalled ends a term after
 * the last renewal, because every later one tells the mount of the recall.  An exclusive one lasts beyond that, until it is
 * returned or its period is no longer in force.  It is the only lease on its directory. */
#include "gateway/fs/store/directory_leases.h"

#include <stdlib.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/store/txn.h"
#include "gateway/map/events.h"
#include "needle/array.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define TERM_MS           (FS_LEASE_MS + FS_LEASE_MARGIN_MS)
#define HISTORIES         16384u
#define PAUSE_MIN_MS      2000u /* above TERM_MS, so that no new lease gets in the way of a change that waits */
#define PAUSE_MAX_MS      64000u
#define PAUSE_MEMORY_MS   300000u  /* after so long without a recall, a pause is the shortest again */
#define AMPLE_NOTICE_MS   500u     /* a mount in use has more for a return, because it polls twice in a term */
#define REPEAT_MS         200u     /* for a change that no notice wakes */
#define IDLE_MS           3600000u /* after which the leases of a mount that has renewed none are freed */
#define EVICTION_PAUSE_MS 10u      /* between two searches through all lessees */

/* A walk through a new tree would pay a round trip for each directory.  So when others have waited for this many leases of a
 * period, the period itself is recalled.  That costs its mount about two flushes, which the lookup of a short path should not. */
#define SINGLE_RECALLS_MAX 4u

/* A time without leases, which doubles whenever leases have been in the way. */
struct pause {
    uint64_t raised_ms;
    uint32_t length_ms; /* 0 until it is first raised */
};

/* The last changes in a directory.  Another directory may take its place, which only costs a recall. */
struct fs_directory_history {
    uint64_t directory;
    struct {
        uint64_t client, time_ms;
    } changes[2]; /* the last, and the last of any other client */
    struct pause pause;
    struct pause reads; /* raised when a read recalls an exclusive lease */
};

/* What the lessees of one subvolume have together. */
struct share {
    uint64_t subvolume;
    uint32_t lessees, leases;
};

TAILQ_HEAD(lease_list, lease);

struct lessee {
    uint64_t client;
    uint64_t epoch; /* 0: its leases are not renewed, and it gets no further one before they have ended */
    uint64_t renewed_ms, granted_ms;
    struct lease_list standing, draining; /* those in these states */
    struct lease_list recalled;           /* all others, in the order of their ends */
    uint32_t count, notices;              /* of all lists; of the notices that wait for a return */
    struct pause pause;                   /* after a notice that it has not answered */
    struct share *share;
    struct hash_link link;
};

/* A lease only moves down this list.  ../LEASES.md has the transitions. */
enum lease_state {
    LEASE_STANDING, /* polls renew it */
    LEASE_DRAINING, /* recalled while exclusive; others wait for the backlog */
    LEASE_RECALLED, /* ends at until_ms, or with its return */
    LEASE_RETURNED, /* only the kernel's names remain, until until_ms */
};

struct lease {
    uint64_t directory, subvolume;
    struct lessee *lessee;
    enum lease_state state;
    bool needs_names, has_ample_notice;
    bool is_awaited;     /* another client has waited for its backlog */
    uint64_t notice;     /* the number of the one that waits for a return, or 0 */
    uint64_t until_ms;   /* once it is recalled */
    uint64_t period;     /* of its client in which it is exclusive, or 0 */
    uint64_t awaited_ms; /* since when, by fs_periods_commit_time_ms() */
    struct hash_link directory_link, pair_link;
    TAILQ_ENTRY(lease) link;
};

/* ---- the tables ---- */

/* No two directories have the same. */
static uint64_t directory_hash(uint64_t directory)
{
    return fs_inode_number(directory) | directory << (64 - FS_TAG_BITS);
}

static uint64_t client_hash(uint64_t client)
{
    return client * UINT64_C(0x9e3779b97f4a7c15) >> 32;
}

static struct lessee *find_lessee(const struct fs_directory_leases *l, uint64_t client)
{
    struct lessee *lessee;

    HASH_FOREACH_MATCH (lessee, &l->lessees, client_hash(client), link)
        if (lessee->client == client)
            break;
    return lessee;
}

static struct lease *find_lease(const struct fs_directory_leases *l, uint64_t directory, uint64_t client)
{
    struct lease *lease;

    HASH_FOREACH_MATCH (lease, &l->by_pair, directory_hash(directory) + client_hash(client), pair_link)
        if (lease->directory == directory && lease->lessee->client == client)
            break;
    return lease;
}

/* NULL: out of memory. */
static struct share *find_or_add_share(const struct fs_directory_leases *l, uint64_t subvolume)
{
    const struct lessee *other;

    HASH_FOREACH (other, &l->lessees, link)
        if (other->share->subvolume == subvolume)
            return other->share;
    struct share *share = malloc(sizeof *share);

    if (share != NULL)
        *share = (struct share){.subvolume = subvolume};
    return share;
}

/* NULL: out of memory. */
static struct lessee *add_lessee(struct fs_directory_leases *l, uint64_t client, uint64_t subvolume)
{
    struct lessee *lessee = malloc(sizeof *lessee);
    struct share *share = lessee != NULL ? find_or_add_share(l, subvolume) : NULL;

    if (share == NULL) {
        free(lessee);
        return NULL;
    }
    *lessee = (struct lessee){.client = client, .share = share};
    TAILQ_INIT(&lessee->standing);
    TAILQ_INIT(&lessee->recalled);
    TAILQ_INIT(&lessee->draining);
    share->lessees++;
    hash_table_insert(&l->lessees, &lessee->link, client_hash(client));
    return lessee;
}

static bool add_lease(struct fs_directory_leases *l, struct lessee *lessee, uint64_t directory, uint64_t subvolume)
{
    struct lease *lease = malloc(sizeof *lease);

    if (lease == NULL)
        return false;
    *lease = (struct lease){.directory = directory, .subvolume = subvolume, .lessee = lessee};
    hash_table_insert(&l->by_directory, &lease->directory_link, directory_hash(directory));
    hash_table_insert(&l->by_pair, &lease->pair_link, directory_hash(directory) + client_hash(lessee->client));
    TAILQ_INSERT_TAIL(&lessee->standing, lease, link);
    lessee->count++;
    lessee->share->leases++;
    return true;
}

static void clear_notice(struct lease *lease)
{
    lease->lessee->notices -= lease->notice != 0;
    lease->notice = 0;
}

static struct lease_list *list_of(const struct lease *lease)
{
    if (lease->state == LEASE_STANDING)
        return &lease->lessee->standing;
    return lease->state == LEASE_DRAINING ? &lease->lessee->draining : &lease->lessee->recalled;
}

static void set_state(struct lease *lease, enum lease_state state)
{
    struct lease_list *from = list_of(lease);

    CHECK(state >= lease->state);
    lease->state = state;
    struct lease_list *to = list_of(lease);

    if (to == from)
        return;
    TAILQ_REMOVE(from, lease, link);
    TAILQ_INSERT_TAIL(to, lease, link);
}

static void free_lease(struct fs_holder *h, struct lease *lease)
{
    struct lessee *lessee = lease->lessee;
    struct lease_list *list = list_of(lease);

    fs_open_files_note_directory(&h->open_files, lessee->client, lease->directory);
    if (!INJECTED(FS_BUG_MISCOUNTS_NOTICES))
        clear_notice(lease);
    TAILQ_REMOVE(list, lease, link);
    hash_table_remove(&h->directories.by_directory, &lease->directory_link);
    hash_table_remove(&h->directories.by_pair, &lease->pair_link);
    lessee->count--;
    lessee->share->leases--;
    free(lease);
}

static void free_list(struct fs_holder *h, struct lease_list *list)
{
    for (struct lease *lease = TAILQ_FIRST(list), *next; lease != NULL; lease = next) {
        next = TAILQ_NEXT(lease, link);
        free_lease(h, lease);
    }
}

static void free_lessee(struct fs_holder *h, struct lessee *lessee)
{
    free_list(h, &lessee->standing);
    free_list(h, &lessee->recalled);
    free_list(h, &lessee->draining);
    lessee->share->lessees--;
    if (lessee->share->lessees == 0)
        free(lessee->share);
    hash_table_remove(&h->directories.lessees, &lessee->link);
    free(lessee);
}

int fs_directory_leases_init(struct fs_directory_leases *l)
{
    *l = (struct fs_directory_leases){.histories = calloc(HISTORIES, sizeof *l->histories), .epoch = 1};
    return l->histories != NULL ? 0 : DFS_ENOMEM;
}

void fs_directory_leases_release(struct fs_holder *h)
{
    struct fs_directory_leases *l = &h->directories;

    for (struct hash_link *link = hash_table_walk(&l->lessees, NULL), *next; link != NULL; link = next) {
        next = hash_table_walk(&l->lessees, link);
        free_lessee(h, CONTAINER_OF(link, struct lessee, link));
    }
    hash_table_release(&l->lessees);
    hash_table_release(&l->by_directory);
    hash_table_release(&l->by_pair);
    free(l->histories);
    *l = (struct fs_directory_leases){0};
}

/* ---- the end of leases ---- */

static void raise_pause(struct pause *p, uint64_t now_ms)
{
    bool recurs = p->length_ms != 0 && now_ms - p->raised_ms < PAUSE_MEMORY_MS;

    p->length_ms = recurs ? (uint32_t)min_u64(2 * (uint64_t)p->length_ms, PAUSE_MAX_MS) : PAUSE_MIN_MS;
    p->raised_ms = now_ms;
}

static uint64_t end_of_term_ms(const struct lessee *lessee)
{
    return lessee->renewed_ms != 0 ? lessee->renewed_ms + TERM_MS : 0;
}

/* NULL unless the client has one that is in force. */
static struct fs_period *period_of(const struct fs_holder *h, const struct lessee *lessee)
{
    struct fs_period *p = fs_period_find(&h->periods, lessee->client);

    return p != NULL && fs_period_is_in_force(&h->periods, p) ? p : NULL;
}

static bool is_exclusive(const struct fs_holder *h, const struct lease *lease)
{
    const struct fs_period *p = lease->period != 0 ? period_of(h, lease->lessee) : NULL;

    return p != NULL && p->number == lease->period;
}

/* From now on it ends like a shared one, and may be freed at once. */
static void end_draining(struct fs_holder *h, struct lease *lease, enum lease_state state, uint64_t now_ms)
{
    CHECK(lease->state == LEASE_DRAINING);
    set_state(lease, state);
    lease->period = 0;
    if (lease->until_ms <= now_ms)
        free_lease(h, lease);
}

/* Frees what has ended by time.  A mount that has left a notice unanswered would delay a change in each of its directories, so it
 * loses them all.  They have ended by then, because nothing is renewed while a notice waits. */
static void expire(struct fs_holder *h, struct lessee *lessee, uint64_t now_ms)
{
    bool has_ignored_notice = false;

    for (struct lease *lease = TAILQ_FIRST(&lessee->draining), *next; lease != NULL && !is_exclusive(h, lease); lease = next) {
        next = TAILQ_NEXT(lease, link);
        end_draining(h, lease, LEASE_RECALLED, now_ms);
    }
    for (struct lease *lease = TAILQ_FIRST(&lessee->recalled), *next; lease != NULL && lease->until_ms <= now_ms; lease = next) {
        next = TAILQ_NEXT(lease, link);
        h->store->leases.directory_timeouts += lease->notice != 0;
        has_ignored_notice |= lease->notice != 0 && lease->has_ample_notice;
        free_lease(h, lease);
    }
    if (has_ignored_notice) {
        lessee->epoch = 0;
        raise_pause(&lessee->pause, now_ms);
    }
    if (lessee->epoch != 0 || TAILQ_EMPTY(&lessee->standing))
        return;
    struct fs_period *p = period_of(h, lessee);

    if (p != NULL) /* the exclusive ones must stay until the backlog is committed */
        fs_period_recall(&h->periods, p);
    else if (end_of_term_ms(lessee) <= now_ms)
        free_list(h, &lessee->standing);
}

void fs_directory_leases_trim(struct fs_holder *h)
{
    const struct hash_table *lessees = &h->directories.lessees;
    uint64_t now_ms = clock_mono_ms();

    for (struct hash_link *link = hash_table_walk(lessees, NULL), *next; link != NULL; link = next) {
        struct lessee *lessee = CONTAINER_OF(link, struct lessee, link);
        uint64_t used_ms = max_u64(max_u64(lessee->renewed_ms, lessee->granted_ms), lessee->pause.raised_ms);

        next = hash_table_walk(lessees, link);
        if (now_ms - used_ms >= IDLE_MS)
            free_lessee(h, lessee);
        else
            expire(h, lessee, now_ms);
    }
}

static void raise_wait(struct fs_txn *t, uint64_t until_ms)
{
    uint64_t wait_ms = until_ms - min_u64(until_ms, clock_mono_ms());

    t->result.wait_ms = (uint32_t)max_u64(t->result.wait_ms, wait_ms);
}

static void revoke(struct fs_txn *t, struct lessee *lessee)
{
    lessee->epoch = 0;
    if (lessee->count != 0)
        raise_wait(t, end_of_term_ms(lessee));
}

void fs_directory_leases_revoke_client(struct fs_txn *t, uint64_t client)
{
    struct lessee *lessee = find_lessee(&t->holder->directories, client);

    raise_wait(t, t->holder->leases.inherited_until_ms);
    if (lessee != NULL)
        revoke(t, lessee);
}

void fs_directory_leases_revoke_subvolume(struct fs_txn *t, uint64_t subvolume)
{
    const struct lease *lease;

    raise_wait(t, t->holder->leases.inherited_until_ms);
    HASH_FOREACH (lease, &t->holder->directories.by_directory, directory_link)
        if (subvolume == 0 || lease->subvolume == subvolume)
            revoke(t, lease->lessee);
}

void fs_directory_leases_forget(struct fs_txn *t)
{
    struct lessee *lessee = find_lessee(&t->holder->directories, t->client);

    if (lessee != NULL)
        free_lessee(t->holder, lessee);
}

/* ---- granting ---- */

bool fs_directory_leases_apply(const struct fs_txn *t)
{
    if (!t->call->uses_directory_leases || t->client == 0)
        return false;
    return t->key == NULL || t->key->squash == FS__SQUASH__SQUASH_NONE; /* otherwise the holder checks each of its calls */
}

bool fs_directory_is_held(const struct fs_txn *t, uint64_t directory)
{
    const struct lease *lease = find_lease(&t->holder->directories, directory, t->client);

    return lease != NULL && lease->state == LEASE_STANDING && lease->lessee->epoch != 0;
}

bool fs_directory_is_leased_to(const struct fs_directory_leases *l, uint64_t directory, uint64_t client)
{
    return find_lease(l, directory, client) != NULL;
}

bool fs_directory_is_used_by_other(const struct fs_txn *t, uint64_t directory, bool only_exclusive)
{
    const struct lease *lease;

    HASH_FOREACH_MATCH (lease, &t->holder->directories.by_directory, directory_hash(directory), directory_link) {
        bool is_cached = lease->state == LEASE_STANDING || (lease->state != LEASE_RETURNED && clock_mono_ms() < lease->until_ms);

        if (lease->lessee->client != t->client && (is_exclusive(t->holder, lease) || (is_cached && !only_exclusive)))
            return true;
    }
    return false;
}

static struct fs_directory_history *history_of(const struct fs_directory_leases *l, uint64_t directory)
{
    return &l->histories[fs_inode_number(directory) % HISTORIES];
}

/* The first of the leases on the directory, or NULL. */
static struct lease *first_lease(const struct fs_directory_leases *l, uint64_t directory)
{
    struct hash_link *link = hash_table_find(&l->by_directory, directory_hash(directory));

    return link != NULL ? CONTAINER_OF(link, struct lease, directory_link) : NULL;
}

bool fs_directory_is_quiet(const struct fs_txn *t, uint64_t directory)
{
    const struct fs_directory_history *history = history_of(&t->holder->directories, directory);
    uint64_t changed_ms = history->changes[history->changes[0].client == t->client].time_ms;
    uint64_t now_ms = clock_mono_ms();
    uint32_t pause_ms = PAUSE_MIN_MS;

    if (history->directory != directory || changed_ms == 0)
        return true;
    if (history->pause.length_ms != 0 && now_ms - history->pause.raised_ms < PAUSE_MEMORY_MS)
        pause_ms = history->pause.length_ms;
    return now_ms - changed_ms >= pause_ms;
}

static bool is_share_full(const struct share *share)
{
    return share->subvolume != 0 && share->leases >= FS_SUBVOLUME_LEASES_MAX;
}

static bool has_room(const struct fs_directory_leases *l, const struct lessee *lessee)
{
    return lessee->count < FS_CLIENT_DIRECTORIES_MAX && !is_share_full(lessee->share) && l->by_pair.count < FS_LEASES_MAX;
}

static bool has_more_leases(const struct lessee *a, const struct lessee *b)
{
    return a->share != b->share ? a->share->leases > b->share->leases : a->count > b->count;
}

/* The holder does not know which leases a mount still uses.  So the greatest lessee of the greatest subvolume loses all, and asks
 * for those again. */
static void evict(struct fs_holder *h, struct lessee *asking, uint64_t now_ms)
{
    struct fs_directory_leases *l = &h->directories;
    struct lessee *chosen = asking;
    struct lessee *other;

    if (asking->count < FS_CLIENT_DIRECTORIES_MAX) {
        if (now_ms < l->next_eviction_ms)
            return;
        l->next_eviction_ms = now_ms + EVICTION_PAUSE_MS;
        HASH_FOREACH (other, &l->lessees, link)
            if ((other->share == asking->share || !is_share_full(asking->share)) && has_more_leases(other, chosen))
                chosen = other;
    }
    chosen->epoch = 0;
    expire(h, chosen, now_ms);
}

static bool may_begin_epoch(const struct lessee *lessee, uint64_t now_ms)
{
    return lessee->count == 0 && now_ms >= lessee->pause.raised_ms + lessee->pause.length_ms;
}

bool fs_directory_grant(struct fs_txn *t, uint64_t directory, uint64_t subvolume)
{
    struct fs_directory_leases *l = &t->holder->directories;
    struct lessee *lessee = find_lessee(l, t->client);
    uint64_t now_ms = clock_mono_ms();

    if (lessee == NULL)
        lessee = add_lessee(l, t->client, t->client_subvolume);
    if (lessee == NULL)
        return false;
    lessee->granted_ms = now_ms;
    expire(t->holder, lessee, now_ms);
    if (fs_directory_is_leased_to(l, directory, t->client))
        return fs_directory_is_held(t, directory);
    struct lease *other = first_lease(l, directory);

    if (other != NULL && is_exclusive(t->holder, other))
        return false;
    if (other != NULL) /* a period that a discarded transaction had opened may return with the same number */
        other->period = 0;
    if (!fs_directory_is_quiet(t, directory) || (lessee->epoch == 0 && !may_begin_epoch(lessee, now_ms)))
        return false;
    if (!has_room(l, lessee))
        evict(t->holder, lessee, now_ms);
    if (!has_room(l, lessee) || (lessee->epoch == 0 && !may_begin_epoch(lessee, now_ms)))
        return false;
    if (lessee->epoch == 0) {
        lessee->epoch = l->epoch + 1;
        l->epoch += 2;
    }
    return add_lease(l, lessee, directory, subvolume);
}

void fs_directory_leases_renew(struct fs_txn *t, Fs__Feed *feed)
{
    struct lessee *lessee = find_lessee(&t->holder->directories, t->call->client);
    uint64_t now_ms = clock_mono_ms();

    if (!t->call->uses_directory_leases)
        return;
    feed->lease_epoch = t->holder->directories.epoch;
    if (lessee == NULL || t->client == 0)
        return;
    if (!fs_directory_leases_apply(t))
        lessee->epoch = 0;
    expire(t->holder, lessee, now_ms);
    if (lessee->epoch == 0)
        return;
    feed->lease_epoch = lessee->epoch;
    if (fs_call_changes(t->call) || (lessee->notices != 0 && !INJECTED(FS_BUG_RENEWS_WITH_NOTICE)))
        return;
    if (t->call->op_case == FS__CALL__OP_POLL && t->call->poll->lets_leases_lapse)
        return;
    lessee->renewed_ms = now_ms;
    feed->renews_leases = true;
}

/* ---- exclusive leases ---- */

/* A single read costs no pause, so that a directory can be removed just after another host has looked at it. */
static bool is_read_by_others(const struct fs_txn *t, uint64_t directory, uint64_t now_ms)
{
    const struct fs_directory_history *history = history_of(&t->holder->directories, directory);

    return history->directory == directory && now_ms + PAUSE_MIN_MS < history->reads.raised_ms + history->reads.length_ms;
}

/* All but the leases on the directory itself.  A buffered change could not wait for a lease on an inode. */
static bool is_unshared(const struct fs_txn *t, uint64_t directory)
{
    const struct fs_leases *inodes = &t->holder->leases;
    const struct fs_lease_request request = {.inode = directory, .client = t->client, .now_ms = clock_mono_ms()};
    bool is_only_client = t->counters != NULL && t->stored_counters.clients == 1;

    if (request.now_ms < inodes->inherited_until_ms && !is_only_client)
        return false;
    if (!fs_directory_is_held(t, directory) || !fs_directory_is_quiet(t, directory))
        return false;
    return !is_read_by_others(t, directory, request.now_ms) && !fs_leases_are_within(inodes, &request);
}

static bool has_one_lease(const struct fs_directory_leases *l, uint64_t directory)
{
    struct lease *lease = first_lease(l, directory);

    return lease != NULL && (hash_table_find_next(&lease->directory_link) == NULL || INJECTED(FS_BUG_EXCLUSIVE_NOT_ALONE));
}

bool fs_directory_may_be_exclusive(const struct fs_txn *t, uint64_t directory)
{
    return has_one_lease(&t->holder->directories, directory) && is_unshared(t, directory);
}

/* Even a new directory may have a further lease, if a discarded transaction has given the same id to another client. */
bool fs_directory_make_exclusive(struct fs_txn *t, uint64_t directory, uint64_t period)
{
    if (!fs_directory_is_held(t, directory) || !has_one_lease(&t->holder->directories, directory))
        return false;
    find_lease(&t->holder->directories, directory, t->client)->period = period;
    return true;
}

uint32_t fs_directory_clear(struct fs_txn *t, uint64_t directory, uint64_t subvolume)
{
    if (fs_directory_may_be_exclusive(t, directory) || !is_unshared(t, directory))
        return 0;
    return fs_directory_recall(t, directory, subvolume, true);
}

/* ---- recalling ---- */

static struct fs_directory_history *claim_history(const struct fs_txn *t, uint64_t directory)
{
    struct fs_directory_history *history = history_of(&t->holder->directories, directory);

    if (history->directory != directory)
        *history = (struct fs_directory_history){.directory = directory};
    return history;
}

static struct fs_directory_history *note_change(const struct fs_txn *t, uint64_t directory, uint64_t now_ms)
{
    struct fs_directory_history *history = claim_history(t, directory);

    if (history->changes[0].client != t->client)
        history->changes[1] = history->changes[0];
    history->changes[0].client = t->client;
    history->changes[0].time_ms = now_ms;
    return history;
}

/* The caller adds the entry to the feed. */
static void mark_recalled(const struct fs_holder *h, struct lease *lease)
{
    CHECK(lease->state == LEASE_STANDING);
    if (!is_exclusive(h, lease))
        lease->period = 0;
    set_state(lease, lease->period != 0 ? LEASE_DRAINING : LEASE_RECALLED);
    lease->until_ms = end_of_term_ms(lease->lessee);
}

static void recall_for_other(const struct fs_holder *h, struct lease *lease)
{
    mark_recalled(h, lease);
    if (lease->state == LEASE_DRAINING)
        h->store->leases.exclusive_recalls++;
    else
        h->store->leases.shared_recalls++;
}

/* Without room for a notice, the lease ends by time. */
static void notify(struct fs_txn *t, struct lease *lease, bool needs_names, uint64_t now_ms)
{
    if (lease->notice != 0 && (lease->needs_names || !needs_names))
        return;
    clear_notice(lease);
    if (lease->lessee->notices == FS_CLIENT_RECALLS_MAX)
        return;
    lease->lessee->notices++;
    lease->notice = fs_leases_next_notice(&t->holder->leases);
    lease->needs_names = needs_names;
    lease->has_ample_notice = lease->state != LEASE_DRAINING && lease->until_ms - now_ms >= AMPLE_NOTICE_MS;
    map_signal(t->rows.map, lease->lessee->client);
}

/* For a lease that is recalled.  Returns the time after which to try again, or 0 if it is not exclusive any longer.  No wait
 * outlasts the limit, because the whole period lapses then. */
static uint32_t await_backlog(struct fs_txn *t, struct lease *lease, bool needs_names, uint64_t now_ms)
{
    const struct fs_periods *all = &t->holder->periods;

    if (!is_exclusive(t->holder, lease))
        return 0;
    struct fs_period *p = fs_period_find(all, lease->lessee->client);

    if (!lease->is_awaited) {
        lease->is_awaited = true;
        lease->awaited_ms = fs_periods_commit_time_ms(all);
        p->awaited_leases++;
        if (p->awaited_leases == SINGLE_RECALLS_MAX)
            fs_period_recall(all, p);
    }
    if (fs_periods_commit_time_ms(all) >= lease->awaited_ms + FS_BUFFERING_RECALL_MS) {
        fs_period_lapse(all, p);
        return 0;
    }
    notify(t, lease, needs_names, now_ms);
    return fs_period_retry_ms(all, lease->awaited_ms);
}

uint32_t fs_directory_recall_exclusive(struct fs_txn *t, uint64_t directory, uint64_t subvolume)
{
    struct fs_holder *h = t->holder;
    struct lease *lease = first_lease(&h->directories, directory);

    if (lease == NULL || lease->lessee->client == t->client || !is_exclusive(h, lease))
        return 0;
    uint64_t now_ms = clock_mono_ms();

    if (lease->state == LEASE_STANDING) {
        recall_for_other(h, lease);
        fs_feed_add_recall(&h->feed, directory, subvolume, t->client);
        raise_pause(&claim_history(t, directory)->reads, now_ms);
    }
    return await_backlog(t, lease, false, now_ms);
}

uint32_t fs_directory_recall(struct fs_txn *t, uint64_t directory, uint64_t subvolume, bool needs_names)
{
    struct fs_holder *h = t->holder;
    uint64_t now_ms = clock_mono_ms();
    struct fs_directory_history *history = note_change(t, directory, now_ms);
    bool has_recalled = false;
    uint64_t wait_ms = 0;

    for (struct hash_link *link = hash_table_find(&h->directories.by_directory, directory_hash(directory)), *next; link != NULL;
         link = next) {
        struct lease *lease = CONTAINER_OF(link, struct lease, directory_link);

        next = hash_table_find_next(link);
        if (lease->lessee->client == t->client)
            continue;
        if (lease->state == LEASE_STANDING) {
            recall_for_other(h, lease);
            has_recalled = true;
        }
        uint32_t backlog_ms = await_backlog(t, lease, needs_names, now_ms);

        if (backlog_ms != 0) {
            wait_ms = backlog_ms;
        } else if (lease->until_ms <= now_ms) {
            expire(h, lease->lessee, now_ms);
        } else if (needs_names || lease->state != LEASE_RETURNED) {
            notify(t, lease, needs_names, now_ms);
            wait_ms = max_u64(wait_ms, lease->until_ms - now_ms);
        }
    }
    if (has_recalled)
        fs_feed_add_recall(&h->feed, directory, subvolume, t->client);
    if (has_recalled && wait_ms != 0)
        raise_pause(&history->pause, now_ms);
    return (uint32_t)min_u64(wait_ms, REPEAT_MS);
}

void fs_directory_retire(struct fs_txn *t, uint64_t directory, uint64_t subvolume)
{
    struct lease *lease = find_lease(&t->holder->directories, directory, t->client);

    if (lease == NULL || lease->state != LEASE_STANDING)
        return;
    mark_recalled(t->holder, lease);
    fs_feed_add_recall(&t->holder->feed, directory, subvolume, 0);
}

static int respond_notices(struct fs_txn *t, const struct lease_list *list, uint64_t after)
{
    const struct lease *lease;

    TAILQ_FOREACH (lease, list, link) {
        if (lease->notice <= after)
            continue;
        Fs__LeaseNotice *notice = FS_NEW(t, lease_notice);

        if (notice == NULL)
            return DFS_ENOMEM;
        notice->feed_id = t->holder->feed.id;
        notice->number = lease->notice;
        notice->directory = lease->directory;
        notice->needs_names = lease->needs_names;
        int rc = txn_append(&t->rows, &t->result.lease_notices, &t->result.n_lease_notices, notice);

        if (rc != 0)
            return rc;
    }
    return 0;
}

int fs_directory_respond_notices(struct fs_txn *t, uint64_t client, uint64_t after)
{
    const struct lessee *lessee = find_lessee(&t->holder->directories, client);

    if (lessee == NULL || lessee->notices == 0)
        return 0;
    int rc = respond_notices(t, &lessee->recalled, after);

    if (rc != 0)
        return rc;
    return respond_notices(t, &lessee->draining, after);
}

static bool awaits_return(const struct fs_directory_leases *l, uint64_t directory)
{
    const struct lease *lease;

    HASH_FOREACH_MATCH (lease, &l->by_directory, directory_hash(directory), directory_link)
        if (lease->notice != 0)
            return true;
    return false;
}

void fs_directory_return(struct fs_txn *t, uint64_t directory, uint64_t number)
{
    struct fs_holder *h = t->holder;
    struct lease *lease = find_lease(&h->directories, directory, t->client);
    const struct fs_directory_history *history = history_of(&h->directories, directory);

    if (lease == NULL || number == 0 || lease->notice != number)
        return;
    clear_notice(lease);
    if (lease->needs_names)
        free_lease(h, lease);
    else if (lease->state == LEASE_DRAINING)
        end_draining(h, lease, LEASE_RETURNED, clock_mono_ms());
    else
        set_state(lease, LEASE_RETURNED);
    if (history->directory != directory || awaits_return(&h->directories, directory))
        return;
    for (size_t i = 0; i < ARRAY_LEN(history->changes); i++)
        if (history->changes[i].client != 0 && clock_mono_ms() - history->changes[i].time_ms < TERM_MS)
            fs_leases_wake(&h->leases, history->changes[i].client, clock_mono_ms());
}

/* ---- the invariants of ../LEASES.md, by their numbers ---- */

/* 1 */
static void verify_exclusive_is_alone(const struct fs_directory_leases *l, const struct lease *lease)
{
    const struct lease *other;

    if (lease->period == 0)
        return;
    CHECK(lease->state == LEASE_STANDING || lease->state == LEASE_DRAINING);
    HASH_FOREACH_MATCH (other, &l->by_directory, directory_hash(lease->directory), directory_link)
        CHECK(other == lease);
}

/* 6 */
static void verify_notice_stops_renewal(const struct fs_txn *t, const struct lease *lease)
{
    bool is_renewed = lease->lessee->client == t->client && t->result.feed != NULL && t->result.feed->renews_leases;

    CHECK(lease->notice == 0 || (lease->state != LEASE_STANDING && !is_renewed));
}

/* 8 */
static void verify_counts(const struct fs_directory_leases *l, const struct lessee *lessee)
{
    const struct lease_list *lists[] = {&lessee->standing, &lessee->draining, &lessee->recalled};
    const struct lease *lease;
    uint32_t count = 0, notices = 0;

    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        TAILQ_FOREACH (lease, lists[i], link) {
            CHECK(list_of(lease) == lists[i] && find_lease(l, lease->directory, lessee->client) == lease);
            count++;
            notices += lease->notice != 0;
        }
    }
    CHECK(count == lessee->count && count <= lessee->share->leases);
    CHECK(notices == lessee->notices && notices <= FS_CLIENT_RECALLS_MAX);
}

void fs_directory_leases_verify(const struct fs_txn *t)
{
    const struct fs_directory_leases *l = &t->holder->directories;
    const struct lessee *lessee;
    const struct lease *lease;
    size_t count = 0;

    HASH_FOREACH (lease, &l->by_directory, directory_link) {
        verify_exclusive_is_alone(l, lease);
        verify_notice_stops_renewal(t, lease);
    }
    HASH_FOREACH (lessee, &l->lessees, link) {
        verify_counts(l, lessee);
        count += lessee->count;
    }
    CHECK(count == l->by_directory.count && count == l->by_pair.count);
}
