/* Runs the attempts of transactions, parks those that must wait, and completes them. */
#include "gateway/map/state.h"

#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "gateway/map/events.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

/* The pages that a transaction may hold: always, and at most.  Between the two it needs room in the cache, or to be the map's only
 * large transaction. */
#define HOLD_BYTES_MIN (256u << 10)
#define HOLD_BYTES_MAX (256u << 20)
#define CHANGES_KEPT_BYTES (16u << 10) /* a larger buffer is freed after its attempt */
/* Reads stop waiting for a record of this age, which may lack space or servers for long.  Repeating them at once would
 * double the work of most lists under load.  The next renewal of the lease runs the step that notices the age. */
#define STALL_MS 500u
#define ATTEMPT_COST_MIN_NS 1000u /* so that turns end even if the clock is coarse */

static void make_runnable(struct map_txn *t)
{
    fair_queue_add(&t->map->txns.runnable, &t->turn);
}

/* Takes it from that list. */
static void resume(struct map_txn *t, struct lsm_txn_list *list)
{
    TAILQ_REMOVE(list, t, link);
    make_runnable(t);
}

/* The transaction whose turn it is, or NULL.  No client gives up here, so the order does not depend on the time. */
static struct map_txn *next_runnable(const struct lsm_txns *txns)
{
    struct fair_ticket *turn = fair_queue_peek(&txns->runnable, 0);

    return turn != NULL ? CONTAINER_OF(turn, struct map_txn, turn) : NULL;
}

int map_start(struct map *m, struct map_call *call)
{
    if (m->state == MAP_ENDED)
        return DFS_ESTALE;
    struct map_txn *t = calloc(1, sizeof *t);
    if (t == NULL)
        return DFS_ENOMEM;
    t->map = m;
    t->call = call;
    t->started_ms = loop_now_ms(m->loop);
    call->txn = t;
    t->turn.tenant = call->tenant;
    if (m->state <= MAP_OPEN)
        make_runnable(t);
    else
        TAILQ_INSERT_TAIL(&m->txns.late, t, link);
    lsm_wake(m);
    if (call->ticket.session == 0) /* a client's change can wait for a poll, so that others may join its record */
        loop_timer_expedite(&m->timer);
    return 0;
}

static void finish(struct map_txn *t, int rc)
{
    t->call->txn = NULL;
    t->call->done(t->call, rc, rc == 0 ? bytes_of(t->response, t->response_bytes) : BYTES_NONE);
    lsm_holds_release(&t->holds);
    free(t->response);
    free(t);
}

/* ---- events ---- */

static void end_wait(struct map_txn *t)
{
    struct lsm_txns *txns = &t->map->txns;

    loop_timer_release(&t->event_timer);
    txns->waiting_count--;
    resume(t, &txns->waiting);
}

static void end_all_waits(struct map *m)
{
    while (!TAILQ_EMPTY(&m->txns.waiting))
        end_wait(TAILQ_FIRST(&m->txns.waiting));
}

static void on_wait_timeout(void *arg)
{
    struct map_txn *t = arg;

    end_wait(t);
    lsm_wake(t->map);
}

static void begin_wait(struct map_txn *t, uint32_t timeout_ms)
{
    t->has_waited = true;
    t->map->txns.waiting_count++;
    loop_timer_init(&t->event_timer, t->map->loop, on_wait_timeout, t);
    loop_timer_set(&t->event_timer, timeout_ms);
}

void map_await(struct map_txn *t, uint64_t event, uint32_t timeout_ms)
{
    struct map *m = t->map;

    if (t->has_waited || t->call->ticket.session != 0 || m->state != MAP_OPEN || m->txns.waiting_count == MAP_WAITERS_MAX)
        return;
    t->event = event;
    m->attempt.wait_ms = timeout_ms;
}

void map_signal(struct map_txn *t, uint64_t event)
{
    for (struct map_txn *waiter = TAILQ_FIRST(&t->map->txns.waiting), *next; waiter != NULL; waiter = next) {
        next = TAILQ_NEXT(waiter, link);
        if (waiter->event == event)
            end_wait(waiter);
    }
}

/* ---- attempts ---- */

static uint64_t hold_limit(const struct map_txn *t)
{
    if (t == t->map->txns.large)
        return HOLD_BYTES_MAX;
    return min_u64(max_u64(HOLD_BYTES_MIN, t->holds.bytes + lsm_cache_room(t->map->cache)), HOLD_BYTES_MAX);
}

/* The pages of the attempt before are released only now, so each attempt gets at least as far as that one.  False: it need
 * not wait, and is in no list. */
static bool wait_for_pages(struct map_txn *t)
{
    struct lsm_txns *txns = &t->map->txns;
    struct lsm_holds *latest = &t->map->attempt.holds, earlier = t->holds;

    t->holds = *latest;
    *latest = earlier;
    if (t->holds.is_at_limit && txns->large == NULL)
        txns->large = t;
    if (!lsm_holds_are_ready(&t->holds))
        TAILQ_INSERT_TAIL(&txns->fetching, t, link);
    else if (txns->large != t)
        TAILQ_INSERT_TAIL(&txns->oversized, t, link);
    else
        return false;
    return true;
}

static void end_attempts(struct map_txn *t, struct lsm_txn_list *next)
{
    struct lsm_txns *txns = &t->map->txns;

    lsm_holds_release(&t->holds);
    TAILQ_INSERT_TAIL(next, t, link);
    if (txns->large == t) {
        txns->large = NULL;
        while (!TAILQ_EMPTY(&txns->oversized))
            resume(TAILQ_FIRST(&txns->oversized), &txns->oversized);
    }
}

static void commit(struct map_txn *t)
{
    t->last_record = lsm_log_add(t->map);
    if (t->last_record != 0)
        lsm_memtable_commit(t->map->memtable, t->last_record);
}

/* Whether the last attempt stopped only because it may hold no more pages, and no larger limit is left to try. */
static bool needs_too_much(struct map_txn *t)
{
    return t == t->map->txns.large && t->holds.is_at_limit && t->holds.limit_bytes == HOLD_BYTES_MAX;
}

static int reject(struct map_call *, struct map_txn *)
{
    return DFS_ETOOBIG;
}

/* Puts the transaction in the list of its next state.  False: it is in none, and must run again. */
static bool attempt(struct map_txn *t)
{
    struct map *m = t->map;
    struct lsm_attempt *a = &m->attempt;
    bool is_throttled = lsm_checkpoint_throttles(m); /* before its own writes count */

    *a = (struct lsm_attempt){.holds = a->holds, .changes = {.p = a->changes.p, .cap = a->changes.cap}};
    lsm_holds_begin(&a->holds, &m->fetcher, hold_limit(t));
    t->last_record = 0;
    if (t->ignores_pending)
        lsm_memtable_freeze(m->memtable, m->log.acked);
    t->rc = lsm_sessions_run(t, needs_too_much(t) ? reject : t->call->run);
    if (t->ignores_pending)
        lsm_memtable_freeze(m->memtable, LSM_UNCOMMITTED);

    bool writes = a->changes.n > 0 || a->has_unique, is_listed = true;
    if (t->rc == DFS_EAGAIN) {
        is_listed = wait_for_pages(t);
    } else if (writes && is_throttled) {
        lsm_discard(t);
        end_attempts(t, &m->txns.throttled);
    } else if (!writes && t->rc == 0 && a->wait_ms != 0) {
        begin_wait(t, a->wait_ms);
        lsm_discard(t);
        end_attempts(t, &m->txns.waiting);
    } else {
        if (writes)
            commit(t);
        else
            lsm_memtable_rollback(m->memtable);
        end_attempts(t, &m->txns.ended);
    }
    lsm_holds_clear(&a->holds);
    lsm_buffer_release(&a->sizes);
    if (a->changes.cap > CHANGES_KEPT_BYTES)
        lsm_buffer_release(&a->changes);
    return is_listed;
}

static void resume_fetched(struct lsm_txns *txns)
{
    txns->has_fetched = false;
    for (struct map_txn *t = TAILQ_FIRST(&txns->fetching), *next; t != NULL; t = next) {
        next = TAILQ_NEXT(t, link);
        if (lsm_holds_are_ready(&t->holds))
            resume(t, &txns->fetching);
    }
}

/* The transaction that runs next, or NULL.  Those that were throttled have waited longest. */
static struct map_txn *next_attempt(struct map *m)
{
    if (m->state == MAP_ENDING)
        return NULL;
    if (!TAILQ_EMPTY(&m->txns.throttled) && !lsm_checkpoint_throttles(m))
        return TAILQ_FIRST(&m->txns.throttled);
    return next_runnable(&m->txns);
}

/* The cost is known only afterwards, so the turn waits in the queue during the attempt.  Returns the time of its end. */
static uint64_t take_turn(struct map_txn *t, uint64_t start_ns)
{
    struct lsm_txns *txns = &t->map->txns;

    if (t->turn.state == FAIR_IDLE)
        resume(t, &txns->throttled);
    bool is_listed = attempt(t);
    uint64_t end_ns = clock_mono_ns();

    t->turn.cost = max_u64(end_ns - start_ns, ATTEMPT_COST_MIN_NS);
    fair_queue_start(&txns->runnable, &t->turn, 0);
    fair_queue_remove(&txns->runnable, &t->turn);
    if (!is_listed)
        make_runnable(t);
    return end_ns;
}

static void run_attempts(struct map *m)
{
    struct map_txn *t = next_attempt(m);
    uint64_t now_ns = t != NULL ? clock_mono_ns() : 0, end_ns = now_ns + LSM_STEP_NS;

    for (; t != NULL && now_ns < end_ns; t = next_attempt(m))
        now_ns = take_turn(t, now_ns);
    if (t != NULL)
        lsm_wake(m);
}

/* ---- completing ---- */

static bool is_stalled(const struct map *m)
{
    const struct lsm_record *oldest = TAILQ_FIRST(&m->log.pending);

    return oldest != NULL && loop_now_ms(m->loop) >= oldest->created_ms + STALL_MS;
}

bool map_delays_changes(const struct map_txn *t)
{
    const struct map *m = t->map;
    const struct lsm_txn_list *lists[] = {&m->txns.ended, &m->txns.throttled, &m->txns.oversized, &m->txns.fetching};
    const struct map_txn *other;

    for (size_t i = 0; i < ARRAY_LEN(lists); i++)
        TAILQ_FOREACH (other, lists[i], link)
            if (other->call->ticket.session != 0 && loop_now_ms(m->loop) >= other->started_ms + STALL_MS)
                return true;
    return is_stalled(m);
}

/* Nobody has learned of the pending changes, so a read may take effect before them. */
static void repeat_without_pending(struct map_txn *t)
{
    struct lsm_txns *txns = &t->map->txns;

    t->ignores_pending = true;
    free(t->response);
    t->response = NULL;
    t->response_bytes = 0;
    resume(t, &txns->ended);
    lsm_wake(t->map);
}

/* The lease is read after the transactions have run and their records are acknowledged, so no successor had begun by then. */
static void complete(struct map *m)
{
    struct lsm_txn_list *ended = &m->txns.ended;

    if (TAILQ_EMPTY(ended) || (m->journal != NULL && !journal_has_lease(m->journal)))
        return;
    for (struct map_txn *t = TAILQ_FIRST(ended), *next; t != NULL && m->state != MAP_ENDING; t = next) {
        next = TAILQ_NEXT(t, link);
        if (t->last_record <= m->log.acked || (INJECTED(JOURNAL_BUG_READS_UNACKNOWLEDGED) && t->call->ticket.session == 0)) {
            TAILQ_REMOVE(ended, t, link);
            finish(t, t->rc);
        } else if (t->is_read_only && is_stalled(m)) {
            repeat_without_pending(t);
        }
    }
}

void lsm_txns_step(struct map *m)
{
    if (m->txns.has_fetched)
        resume_fetched(&m->txns);
    if (m->state != MAP_OPEN)
        end_all_waits(m);
    run_attempts(m);
    lsm_log_step(m);
    complete(m);
}

bool lsm_txns_are_done(const struct map *m)
{
    const struct lsm_txns *t = &m->txns;

    return t->runnable.waiting == 0 && TAILQ_EMPTY(&t->fetching) && TAILQ_EMPTY(&t->throttled) && TAILQ_EMPTY(&t->oversized) &&
           TAILQ_EMPTY(&t->ended) && TAILQ_EMPTY(&t->waiting);
}

void lsm_txns_stop(struct map *m)
{
    struct lsm_txns *txns = &m->txns;
    struct lsm_txn_list *lists[] = {&txns->ended, &txns->throttled, &txns->oversized, &txns->fetching, &txns->late};

    end_all_waits(m);
    for (struct map_txn *t = next_runnable(txns); t != NULL; t = next_runnable(txns)) {
        fair_queue_remove(&txns->runnable, &t->turn);
        TAILQ_INSERT_TAIL(&txns->late, t, link);
    }
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        for (struct map_txn *t = TAILQ_FIRST(lists[i]), *next; t != NULL; t = next) {
            next = TAILQ_NEXT(t, link);
            finish(t, DFS_ESTALE);
        }
        TAILQ_INIT(lists[i]);
    }
    lsm_holds_release(&m->attempt.holds);
    lsm_buffer_release(&m->attempt.changes);
}
