/* Runs the calls of this process: gives each change a ticket, starts a call on the local map or sends it to the holder, and repeats
 * it until it has a result or times out.
 *
 * A running call is in exactly one place: in a queue, in a batch, or in the local map.  The response to a batch waits for all its
 * calls, so a batch has those of one tenant. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"

#define BATCHES_MAX 16u /* under way to one partition; further calls collect for the next batch */
#define BATCHES_OF_ALL_MAX 64u /* up to this many, a tenant that has none under way may send one */
#define TASKS_MAX               64u /* the same for tasks.  Each has a batch of its own, because it may take long */
#define BATCH_BYTES (256u << 10) /* a batch that has this size takes no further call */
#define SILENT_MS 500u /* the register is looked up while a batch is older */
#define OVERDUE_MS (PEER_REPORT_MS + 2000u) /* of silence, which then means that the connection is broken */
#define FORWARDED_LOOKUP_MS 1000u /* a forwarder would hide a change of the holder */
#define EXPIRY_CHECK_MS 100u
#define OPEN_SESSION_TIMEOUT_MS 30000u
/* The holder ends a session after an idle hour.  One that is replaced well before that never leaves a call in doubt. */
#define SESSION_IDLE_MS (20u * 60000u)
#define STALL_MS                5000u /* a tool that waits out outages logs a call that is older */
#define SPARES_MAX 1024u
#define KEY_REMOVED             "the key has been removed"

#define KEPT_SESSION_IDLE_MS (24u * 3600000u) /* instead of SESSION_IDLE_MS; see map_keep_sessions() */

struct partition_exchange {
    struct partition *part;
    struct partition_call *call; /* NULL once the call has ended while the local map still has it */
    enum peer_entry_kind kind;
    uint64_t started_ms, deadline_ms;
    bool has_slot;
    bool may_have_run; /* an attempt with this ticket has ended without a result */
    LIST_ENTRY(partition_exchange) link;

    struct fair_ticket turn; /* for a slot */
    struct exchange_queue *queue;
    TAILQ_ENTRY(partition_exchange) queue_link;
    struct partition_exchange **in_batch;
    bool is_in_map;
    struct map_call local; /* its ticket is also that of a remote call */
};

/* The calls that one request to the holder carries. */
struct batch {
    struct peer_call peer;
    struct partition *part;
    uint64_t holder, sent_ms, tenant;
    uint32_t *counter; /* batch_count or task_count */
    const struct exchange_queue *queue; /* from which its calls came */
    TAILQ_ENTRY(batch) link;
    uint32_t count;
    struct partition_exchange *exchanges[PEER_ENTRIES_MAX]; /* NULL: ended or queued again */
};

/* ---- places ---- */

static void leave_place(struct partition_exchange *x)
{
    if (x->queue != NULL)
        TAILQ_REMOVE(&x->queue->list, x, queue_link);
    if (x->turn.state != FAIR_IDLE)
        fair_queue_remove(&x->part->calls.unticketed, &x->turn);
    if (x->in_batch != NULL)
        *x->in_batch = NULL;
    x->queue = NULL;
    x->in_batch = NULL;
}

static void append(struct exchange_queue *queue, struct partition_exchange *x)
{
    const struct partition_exchange *last = TAILQ_LAST(&queue->list, exchanges);

    queue->is_mixed = last != NULL && (queue->is_mixed || last->turn.tenant != x->turn.tenant);
    TAILQ_INSERT_TAIL(&queue->list, x, queue_link);
    x->queue = queue;
}

static void enqueue(struct partition_exchange *x)
{
    struct calls *c = &x->part->calls;

    leave_place(x);
    if (x->kind == PEER_TASK || x->call->awaits_event)
        append(&c->tasks, x);
    else if (!x->call->changes)
        append(&c->reads, x);
    else if (x->has_slot)
        append(&c->changes, x);
    else
        fair_queue_add(&c->unticketed, &x->turn);
    partition_wake(x->part, 0);
}

static void recycle(struct partition_exchange *x)
{
    struct partitions *p = x->part->set;

    if (p->spare_count == SPARES_MAX) {
        free(x);
        return;
    }
    LIST_INSERT_HEAD(&p->spare_exchanges, x, link);
    p->spare_count++;
}

/* ---- tickets ---- */

static bool has_session(struct partition *part)
{
    struct calls *c = &part->calls;
    uint32_t idle_ms = partitions_kind(part->set) == JOURNAL_KIND_FS ? KEPT_SESSION_IDLE_MS : SESSION_IDLE_MS;

    if (partition_now_ms(part) >= c->session_used_ms + clock_interval_ms(idle_ms))
        c->session = 0;
    return c->session != 0;
}

static bool take_ticket(struct partition_exchange *x)
{
    struct calls *c = &x->part->calls;

    if (!has_session(x->part) || c->free_slot_count == 0)
        return false;
    c->free_slot_count--;
    c->counter++;
    x->local.ticket = (struct map_ticket){.session = c->session, .slot = c->free_slots[c->free_slot_count], .counter = c->counter};
    x->has_slot = true;
    return true;
}

/* The next call in the slot has a higher counter, which fences a delayed attempt of this one. */
static void free_slot(struct partition_exchange *x)
{
    struct calls *c = &x->part->calls;

    if (!x->has_slot)
        return;
    x->has_slot = false;
    c->free_slots[c->free_slot_count++] = (uint8_t)x->local.ticket.slot;
    if (c->unticketed.waiting != 0)
        partition_wake(x->part, 0);
}

static void on_session(struct partition_call *call, int rc, struct bytes response)
{
    struct partition *part = CONTAINER_OF(call, struct partition, calls.opening);
    struct calls *c = &part->calls;

    if (rc == 0 && response.n == sizeof c->session) {
        c->session = be64_get(response.p);
        c->session_used_ms = partition_now_ms(part);
    } else if (rc == DFS_EDENIED && part->set->options.key != NULL) {
        partition_set_trouble(part, KEY_REMOVED);
        calls_fail(part, rc);
    } else if (rc != DFS_ETIMEOUT) {
        partition_set_trouble(part, "cannot open a session: %s", dfs_err_text(rc != 0 ? rc : DFS_EPROTO));
        c->resume_ms = partition_now_ms(part) + PARTITION_BACKOFF.limit_ms;
    }
    partition_wake(part, 0);
}

static void issue_tickets(struct partition *part)
{
    struct calls *c = &part->calls;

    while (c->unticketed.waiting != 0) {
        struct partition_exchange *x = CONTAINER_OF(fair_queue_peek(&c->unticketed, 0), struct partition_exchange, turn);

        if (!take_ticket(x))
            break;
        fair_queue_start(&c->unticketed, &x->turn, 0);
        enqueue(x);
    }
    if (c->unticketed.waiting == 0 || c->session != 0 || c->opening.exchange != NULL)
        return;
    c->opening = (struct partition_call){.index = part->index, .timeout_ms = OPEN_SESSION_TIMEOUT_MS, .done = on_session};
    (void)calls_start(part, &c->opening, PEER_OPEN_SESSION); /* the next step tries again */
}

/* ---- ending ---- */

void calls_cancel(struct partition_call *call)
{
    struct partition_exchange *x = call->exchange;

    if (x == NULL)
        return;
    call->exchange = NULL;
    x->call = NULL;
    leave_place(x);
    free_slot(x);
    LIST_REMOVE(x, link);
    if (!x->is_in_map)
        recycle(x);
}

static void finish(struct partition_exchange *x, int rc, struct bytes response, const char *error)
{
    struct partition_call *call = x->call;

    calls_cancel(call);
    call->error = error;
    call->done(call, rc, response);
}

static void fail(struct partition_exchange *x, int rc, const char *why)
{
    char error[TROUBLE_MAX + JOURNAL_NAME_MAX + 64];

    snprintf(error, sizeof error, "the partition '%s' is unavailable: %s", x->part->name, why);
    finish(x, rc, BYTES_NONE, x->part->set->count == 0 || rc == DFS_EUNAVAILABLE || rc == DFS_EDENIED ? why : error);
}

static void repeat(struct partition_exchange *x, bool may_have_run)
{
    if (may_have_run && x->kind == PEER_ADMIT && admission_is_refund(x->call->request)) {
        fail(x, DFS_ETIMEOUT, "the outcome of a refund is unknown"); /* a second one would raise the key's limit */
        return;
    }
    x->may_have_run |= may_have_run;
    if (INJECTED(JOURNAL_BUG_NEW_TICKET))
        free_slot(x);
    enqueue(x);
}

static void end_session(struct partition_exchange *x)
{
    struct calls *c = &x->part->calls;

    if (c->session == x->local.ticket.session)
        c->session = 0;
    if (x->may_have_run) {
        fail(x, DFS_ETIMEOUT, "the session has ended, so the outcome of the request is unknown");
        return;
    }
    free_slot(x);
    enqueue(x);
}

/* Handles the result of map_call.done(), here or at the holder. */
static void take_result(struct partition_exchange *x, int rc, struct bytes response)
{
    if (rc == DFS_ESTALE) {
        repeat(x, true);
    } else if (rc == DFS_ECHANGED && x->has_slot) {
        end_session(x);
    } else {
        if (rc == 0 && x->has_slot)
            x->part->calls.session_used_ms = partition_now_ms(x->part);
        bool lacks_key = rc == DFS_EDENIED && x->part->set->options.key != NULL;

        finish(x, rc, response, lacks_key ? KEY_REMOVED : rc != 0 ? dfs_err_text(rc) : NULL);
    }
}

static const char *trouble_of(const struct partition *part)
{
    const struct partitions *p = part->set;

    if (p->count != 0)
        return part->trouble[0] != '\0' ? part->trouble : "the masters do not respond";
    if (p->label_read.state != NULL && p->label_read.error[0] != '\0')
        return p->label_read.error;
    return p->all[0]->trouble[0] != '\0' ? p->all[0]->trouble : "the masters do not respond";
}

static bool is_silent_for(const struct batch *b, uint32_t duration_ms)
{
    uint64_t since_ms = max_u64(b->sent_ms, http_call_heard_ms(b->peer.http));

    return partition_now_ms(b->part) >= since_ms + duration_ms + cpu_shortage_grace_ms();
}

/* On a slow link, calls grow old although the holder responds.  Only the oldest batch counts, because the host of a stopped
 * process acknowledges the start of every new one. */
static bool is_holder_heard(const struct partition *part)
{
    const struct batch *oldest = TAILQ_FIRST(&part->calls.batches);

    if (oldest == NULL || part->calls.failures > 0)
        return false;
    return !is_silent_for(oldest, STALL_MS);
}

/* A done() may cancel or start other calls, so the calls to fail are first moved to a list of their own. */
static void fail_calls_due(struct partition *part, uint64_t due_ms, int rc)
{
    struct exchange_list due = LIST_HEAD_INITIALIZER(due);
    uint64_t oldest_ms = partition_now_ms(part), suppressed;

    for (struct partition_exchange *x = LIST_FIRST(&part->calls.all), *next; x != NULL; x = next) {
        next = LIST_NEXT(x, link);
        oldest_ms = min_u64(oldest_ms, x->started_ms);
        if (x->deadline_ms <= due_ms) {
            LIST_REMOVE(x, link);
            LIST_INSERT_HEAD(&due, x, link);
        }
    }
    bool is_stalled =
        part->set->options.waits_out_outages && partition_now_ms(part) >= oldest_ms + STALL_MS && !is_holder_heard(part);
    if ((is_stalled || (!LIST_EMPTY(&due) && is_gateway(part->set))) && log_every(&part->trouble_gate, TROUBLE_LOG_MS, &suppressed))
        log_warning("the partition '%s' is unavailable: %s", part->name, trouble_of(part));
    while (!LIST_EMPTY(&due))
        fail(LIST_FIRST(&due), rc, trouble_of(part));
}

void calls_fail(struct partition *part, int rc)
{
    fail_calls_due(part, UINT64_MAX, rc);
}

/* ---- the local map ---- */

static int run_locally(struct map_call *local, struct map_txn *t)
{
    struct partition_exchange *x = CONTAINER_OF(local, struct partition_exchange, local);

    return x->call != NULL ? partition_serve(x->part, t, x->kind, x->call->request) : DFS_ECANCELLED;
}

static void on_local_result(struct map_call *local, int rc, struct bytes response)
{
    struct partition_exchange *x = CONTAINER_OF(local, struct partition_exchange, local);

    x->is_in_map = false;
    if (x->call == NULL) {
        recycle(x);
        return;
    }
    if (rc == 0 && x->kind == PEER_ADMIT)
        rc = admission_finish(x->part, x->call->request, response);
    if (rc == DFS_ESTALE) /* the map may report that it has closed only in a later step */
        x->part->calls.resume_ms = partition_now_ms(x->part) + PARTITION_BACKOFF.first_ms;
    take_result(x, rc, response);
}

/* Returns false if memory is short. */
static bool start_locally(struct partition_exchange *x)
{
    x->local = (struct map_call){
        .run = run_locally, .done = on_local_result, .ticket = x->local.ticket, .opens_session = x->kind == PEER_OPEN_SESSION};
    x->local.is_trial = x->local.opens_session && x->call->request.n != 0;
    if (map_start(x->part->map, &x->local) != 0)
        return false;
    leave_place(x);
    x->is_in_map = true;
    /* The calls of a file system's own gateway are background work, which follows the holder. */
    if (x->kind == PEER_CALL && partitions_kind(x->part->set) != JOURNAL_KIND_FS)
        sites_count_calls(x->part, bytes_str(site_name()), 1);
    return true;
}

static void start_queue_locally(struct partition *part, struct exchange_queue *queue)
{
    while (!TAILQ_EMPTY(&queue->list) && part->tenure == TENURE_HELD) {
        struct partition_exchange *x = TAILQ_FIRST(&queue->list);

        if (x->kind == PEER_HEARTBEAT) /* it was meant for a predecessor */
            finish(x, DFS_ECANCELLED, BYTES_NONE, dfs_err_text(DFS_ECANCELLED));
        else if (!start_locally(x))
            return;
    }
}

/* ---- batches ---- */

/* The partition to whose holder the calls are sent, or NULL.  A tool or an excluded gateway cannot create or take a partition, so
 * it calls the holder of partition 0, which then does. */
static const struct partition *route_of(struct partition *part)
{
    struct partition *first = part->set->all[0];

    if (part->holder != 0)
        return part;
    return !may_hold(part->set) && part->vacant_since_ms != 0 && first->holder != 0 ? first : NULL;
}

static void unlink_batch(struct batch *b)
{
    TAILQ_REMOVE(&b->part->calls.batches, b, link);
    --*b->counter;
}

/* Queues again the calls that have no result. */
static void free_batch(struct batch *b, bool may_have_run)
{
    for (uint32_t i = 0; i < b->count; i++)
        if (b->exchanges[i] != NULL)
            repeat(b->exchanges[i], may_have_run);
    peer_call_release(&b->peer);
    free(b);
}

static void pause_sending(struct partition *part)
{
    part->calls.resume_ms = partition_now_ms(part) + backoff_ms(PARTITION_BACKOFF, ++part->calls.failures);
}

static void fail_batch(struct batch *b, int rc, bool may_have_run)
{
    const struct partition *route = route_of(b->part);

    if (route != NULL)
        peer_call_explain(&b->peer, rc, route->address, b->part->trouble);
    b->part->calls.uses_aes = false; /* another host may have that address now */
    pause_sending(b->part);
    free_batch(b, may_have_run);
}

static bool names_window(const struct partition_exchange *x)
{
    return x->kind == PEER_TASK || x->kind == PEER_ADMIT;
}

static void take_entry(struct batch *b, const struct peer_entry *entry)
{
    struct partition_exchange *x = b->exchanges[entry->position];

    if (entry->position == b->count && entry->kind == PEER_RESULT && entry->rc == 0 && entry->payload.n != 0)
        site_warn_unknown("gateway", entry->payload); /* the result of PEER_SITE */
    if (x == NULL)
        return;
    if (entry->rc == DFS_ENOMEM)
        b->part->rejected_ms = partition_now_ms(b->part);
    if (entry->kind == PEER_CHALLENGE)
        b->part->calls.challenge = entry->ticket.counter;
    if (names_window(x) && entry->ticket.counter != REPLAY_WINDOW_NONE)
        b->part->calls.task_window = entry->ticket.counter;
    bool has_permit = x->kind == PEER_ADMIT && entry->kind == PEER_RESULT && entry->rc == 0;

    if (has_permit && !peer_keyring_check_step(b->part->set, entry->ticket.session))
        fail(x, DFS_ELOADING, "this gateway may have missed a rotation");
    else if (entry->kind == PEER_RESULT)
        take_result(x, entry->rc, entry->payload);
    else
        repeat(x, entry->kind != PEER_NOT_HOLDER);
}

static void on_batch_response(struct peer_call *peer, int rc, const struct peer_entry *entries, uint32_t count)
{
    struct batch *b = CONTAINER_OF(peer, struct batch, peer);
    struct partition *part = b->part;
    bool is_from_holder = true;

    unlink_batch(b);
    partition_wake(part, 0);
    if (rc == DFS_EUNAVAILABLE)
        part->set->unreachable_holder = b->holder;
    if (rc != 0) {
        fail_batch(b, rc, rc != DFS_EUNAVAILABLE);
        return;
    }
    partitions_note_company(part->set);
    part->set->locator.has_reached_holder = true;
    part->calls.uses_aes = part->set->has_aes && peer->response.header.offers_aes && !peer->asks_to_forward;
    for (uint32_t i = 0; i < count; i++)
        is_from_holder &= entries[i].kind != PEER_NOT_HOLDER && entries[i].rc != DFS_ESTALE;
    if (is_from_holder) {
        if (part->calls.failures > 0)
            partition_set_trouble(part, "its holder, %s, does not respond", part->address);
        part->calls.failures = part->lookups = 0;
    } else {
        pause_sending(part);
        if (peer->asks_to_forward)
            peer_call_explain(peer, DFS_EUNAVAILABLE, part->address, part->trouble);
        else if (peer->response.header.sender != b->holder && part->holder != 0)
            peer_call_explain(peer, 0, part->address, part->trouble);
    }
    part->set->response = peer->response.body;
    for (uint32_t i = 0; i < count; i++)
        take_entry(b, &entries[i]);
    part->set->response = NULL;
    free_batch(b, true);
}

static void add_to_batch(struct batch *b, struct partition_exchange *x)
{
    struct peer_entry entry = {
        .kind = x->kind, .position = b->count, .ticket = x->local.ticket, .payload = x->call->request, .data = x->call->data};

    if (x->kind == PEER_OPEN_SESSION)
        entry.ticket.counter = b->part->calls.challenge;
    if (names_window(x))
        entry.ticket.counter = b->part->calls.task_window;
    peer_message_lend(&b->peer.message, &entry);
    leave_place(x);
    x->in_batch = &b->exchanges[b->count++];
    *x->in_batch = x;
}

static bool has_batch(const struct calls *c, const struct exchange_queue *queue, uint64_t tenant)
{
    const struct batch *b;

    TAILQ_FOREACH (b, &c->batches, link)
        if (b->tenant == tenant && b->queue == queue)
            return true;
    return false;
}

/* The first call of the queue that may begin a batch now, or NULL. */
static struct partition_exchange *first_to_send(const struct calls *c, const struct exchange_queue *queue)
{
    struct partition_exchange *x = TAILQ_FIRST(&queue->list);

    if (queue == &c->tasks)
        return c->task_count < TASKS_MAX ? x : NULL;
    if (c->batch_count < BATCHES_MAX)
        return x;
    while (x != NULL && c->batch_count < BATCHES_OF_ALL_MAX) {
        uint64_t tenant = x->turn.tenant;

        if (!has_batch(c, queue, tenant))
            return x;
        if (!queue->is_mixed)
            return NULL;
        while (x != NULL && x->turn.tenant == tenant)
            x = TAILQ_NEXT(x, queue_link);
    }
    return NULL;
}

static void fill_batch(struct batch *b, struct partition_exchange *x, uint32_t calls_max)
{
    b->tenant = x->turn.tenant;
    while (x != NULL && b->count < calls_max && peer_message_bytes(&b->peer.message) < BATCH_BYTES) {
        struct partition_exchange *next = TAILQ_NEXT(x, queue_link);

        if (x->turn.tenant == b->tenant)
            add_to_batch(b, x);
        x = next;
    }
}

/* Returns false if nothing was sent. */
static bool send_batch(struct partition *part, struct exchange_queue *queue, const struct partition *route)
{
    struct calls *c = &part->calls;
    bool is_task = queue == &c->tasks;
    uint32_t *counter = is_task ? &c->task_count : &c->batch_count;
    struct partition_exchange *first = first_to_send(c, queue);
    struct batch *b = first != NULL ? malloc(sizeof *b) : NULL;

    if (b == NULL)
        return false;
    *b = (struct batch){.peer.done = on_batch_response, .part = part, .holder = route->holder, .sent_ms = partition_now_ms(part)};
    b->counter = counter;
    b->queue = queue;
    b->peer.silence_ms = is_task ? PEER_TASK_SILENCE_MS : PEER_SILENCE_MS;
    fill_batch(b, first, is_task ? 1 : PEER_ENTRIES_MAX - site_is_set());
    if (site_is_set())
        peer_message_add(&b->peer.message,
                         &(struct peer_entry){.kind = PEER_SITE, .position = b->count, .payload = bytes_str(site_name())});
    b->peer.asks_to_forward = is_forwarded(route);
    b->peer.uses_aes = c->uses_aes && !is_forwarded(route); /* the offer is the holder's, and a forwarder may reject it */
    int rc = peer_call_start(part->set, &b->peer, first_hop(route), part->index);
    if (rc != 0) {
        fail_batch(b, rc, false);
        return false;
    }
    TAILQ_INSERT_TAIL(&c->batches, b, link);
    ++*counter;
    return true;
}

/* Reads have batches of their own, so that they do not wait for the flush of a change. */
static void send_batches(struct partition *part)
{
    const struct partition *route = route_of(part);

    for (bool has_sent = route != NULL; has_sent;) {
        has_sent = send_batch(part, &part->calls.changes, route);
        has_sent |= send_batch(part, &part->calls.reads, route);
        has_sent |= send_batch(part, &part->calls.tasks, route);
        has_sent &= partition_now_ms(part) >= part->calls.resume_ms;
    }
}

void calls_redirect(struct partition *part)
{
    struct calls *c = &part->calls;

    for (struct batch *b = TAILQ_FIRST(&c->batches), *next; b != NULL; b = next) {
        next = TAILQ_NEXT(b, link);
        unlink_batch(b);
        free_batch(b, true);
    }
    c->uses_aes = false;
    c->failures = 0;
    c->resume_ms = 0;
}

void calls_route(struct partition *part, uint64_t holder, const char *address)
{
    if (holder == part->holder && strcmp(address, part->address) == 0)
        return;
    part->holder = holder;
    snprintf(part->address, sizeof part->address, "%s", address);
    forwarding_end(part);
    calls_redirect(part);
}

bool calls_are_stalled(const struct partition *part)
{
    const struct calls *c = &part->calls;
    const struct batch *oldest = TAILQ_FIRST(&c->batches);

    return c->failures > 0 || (oldest != NULL && partition_now_ms(part) >= oldest->sent_ms + SILENT_MS);
}

bool calls_are_silent(const struct partition *part)
{
    const struct batch *b;

    if (LIST_EMPTY(&part->calls.all) || !calls_are_stalled(part))
        return false;
    TAILQ_FOREACH (b, &part->calls.batches, link)
        if (is_silent_for(b, SILENT_MS))
            return true;
    return part->calls.failures > 0;
}

void calls_doubt_batches(struct partition *part)
{
    struct batch *b;

    TAILQ_FOREACH (b, &part->calls.batches, link)
        http_call_set_silence(b->peer.http, SILENT_MS);
    part->calls.failures = 0;
    part->calls.resume_ms = 0;
    partition_wake(part, 0);
}

void calls_resend_overdue(struct partition *part)
{
    for (struct batch *b = TAILQ_FIRST(&part->calls.batches), *next; b != NULL; b = next) {
        next = TAILQ_NEXT(b, link);
        if (!is_silent_for(b, OVERDUE_MS))
            continue;
        unlink_batch(b);
        free_batch(b, true);
    }
}

bool calls_need_lookup(struct partition *part)
{
    bool may_be_outdated = is_forwarded(part) && partition_now_ms(part) >= part->looked_up_ms + FORWARDED_LOOKUP_MS;

    return !LIST_EMPTY(&part->calls.all) && (part->holder == 0 || may_be_outdated || calls_are_stalled(part));
}

/* ---- starting ---- */

void calls_step(struct partition *part)
{
    struct calls *c = &part->calls;
    uint64_t now_ms = partition_now_ms(part);

    if (part->set->count != 0 && part->index >= part->set->count) {
        partition_set_trouble(part, "the service has only %u partitions", part->set->count);
        calls_fail(part, DFS_EINVAL);
    }
    if (now_ms >= c->expire_ms) {
        c->expire_ms = now_ms + EXPIRY_CHECK_MS;
        fail_calls_due(part, now_ms, DFS_ETIMEOUT);
    }
    if (LIST_EMPTY(&c->all))
        return;
    partition_wake(part, c->expire_ms);
    forwarding_step(part);
    if (!partition_time_has_come(part, c->resume_ms))
        return;
    issue_tickets(part);
    if (part->tenure == TENURE_HELD) {
        start_queue_locally(part, &c->changes);
        start_queue_locally(part, &c->reads);
    } else {
        send_batches(part);
    }
}

static struct partition_exchange *allocate_exchange(struct partitions *p)
{
    struct partition_exchange *x = LIST_FIRST(&p->spare_exchanges);

    if (x == NULL)
        return malloc(sizeof *x);
    LIST_REMOVE(x, link);
    p->spare_count--;
    return x;
}

int calls_start(struct partition *part, struct partition_call *call, enum peer_entry_kind kind)
{
    struct calls *c = &part->calls;
    uint64_t now_ms = partition_now_ms(part);
    struct partition_exchange *x = allocate_exchange(part->set);

    CHECK(call->exchange == NULL);
    if (x == NULL)
        return DFS_ENOMEM;
    *x = (struct partition_exchange){.part = part, .call = call, .kind = kind, .started_ms = now_ms};
    x->deadline_ms = call->timeout_ms == 0 && part->set->options.waits_out_outages ? UINT64_MAX : now_ms + call->timeout_ms;
    x->turn = (struct fair_ticket){.tenant = call->tenant, .cost = 1};
    call->exchange = x;
    LIST_INSERT_HEAD(&c->all, x, link);

    bool is_ready = !call->changes || (c->unticketed.waiting == 0 && take_ticket(x));
    if (is_ready && kind == PEER_CALL && part->tenure == TENURE_HELD && now_ms >= c->resume_ms && start_locally(x)) {
        partition_wake(part, now_ms + EXPIRY_CHECK_MS);
        return 0;
    }
    enqueue(x);
    if (TAILQ_EMPTY(&c->batches)) /* otherwise there are several callers, and one more poll may fill the batch */
        loop_timer_expedite(&part->timer);
    return 0;
}

void calls_init(struct partition *part)
{
    struct calls *c = &part->calls;

    fair_queue_init(&c->unticketed, (struct fair_queue_options){0});
    TAILQ_INIT(&c->reads.list);
    TAILQ_INIT(&c->changes.list);
    TAILQ_INIT(&c->tasks.list);
    TAILQ_INIT(&c->batches);
    c->task_window = REPLAY_WINDOW_UNKNOWN;
    /* The slot that was freed last is used first, so a session stores only as many responses as it has calls at a time. */
    for (; c->free_slot_count < MAP_SESSION_SLOTS; c->free_slot_count++)
        c->free_slots[c->free_slot_count] = (uint8_t)(MAP_SESSION_SLOTS - 1 - c->free_slot_count);
}

void calls_release(struct partition *part)
{
    for (struct partition_exchange *x = LIST_FIRST(&part->calls.all), *next; x != NULL; x = next) {
        next = LIST_NEXT(x, link);
        calls_cancel(x->call);
    }
    forwarding_end(part);
    calls_redirect(part);
}

void calls_free_spares(struct partitions *p)
{
    for (struct partition_exchange *x = LIST_FIRST(&p->spare_exchanges), *next; x != NULL; x = next) {
        next = LIST_NEXT(x, link);
        free(x);
    }
}
