/* Probes the relays of a tool, keeps their state, and sends tasks to them. */
#include "gateway/map/relays/relays.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/load/peer_speed.h"

#define PROBE_BACKOFF ((struct backoff){.first_ms = 1000, .limit_ms = 60000})
#define KEEP_MS       600000u /* without a reference, so that a later route needs no probe */
/* A relay may fail only some tasks, such as those that need a master.  So a success resets its backoff only when it has been
 * usable for this long. */
#define RECOVERY_MS   10000u
#define TIMED_BYTES   (256u << 10) /* the time of a smaller task is mostly latency */

struct relay {
    struct partitions *set;
    char address[ADDR_TEXT_MAX];
    uint32_t references;
    uint64_t referenced_ms;
    LIST_ENTRY(relay) link;

    bool is_usable;
    uint32_t failures; /* since it has last recovered.  A probe does not show that the relay reaches the volumes */
    uint64_t next_probe_ms, usable_since_ms;
    struct peer_call probe;
    uint64_t window; /* of its replay filter */
    bool uses_aes;

    uint64_t outstanding_bytes;
    uint64_t turn; /* of its last task */
    struct peer_speed read_speed, write_speed;
};

struct relay_exchange {
    struct peer_call peer;
    struct relay_call *call;
    uint64_t began_ms;
    uint64_t window, outstanding_bytes; /* of the relay at that time */
    bool is_verified;
};

static uint64_t now_ms(const struct relay *r)
{
    return loop_now_ms(r->set->loop);
}

static void note_failure(struct relay *r)
{
    r->is_usable = false;
    r->uses_aes = false; /* another process may be started at that address */
    r->failures++;
    r->next_probe_ms = now_ms(r) + backoff_ms(PROBE_BACKOFF, r->failures);
}

static int send_task(struct relay *r, struct peer_call *c, struct bytes request, struct bytes data)
{
    struct peer_entry entry = {.kind = PEER_TASK, .ticket.counter = r->window, .payload = request, .data = data};

    c->is_relayed = true;
    c->uses_aes = r->uses_aes;
    c->silence_ms = RELAY_PATIENCE_MS;
    peer_message_lend(&c->message, &entry);
    return peer_call_start(r->set, c, r->address, r->set->options.key->index);
}

/* Returns the code of the task. */
static int take_response(struct relay *r, const struct peer_call *c, const struct peer_entry *result)
{
    if (result->kind != PEER_RESULT)
        return DFS_EPROTO;
    if (result->ticket.counter != REPLAY_WINDOW_NONE)
        r->window = result->ticket.counter;
    r->uses_aes = r->set->has_aes && c->response.header.offers_aes;
    return result->rc;
}

/* ---- probes ---- */

static void log_unreachable(const struct relay *r, int rc)
{
    struct relay_table *table = &r->set->relays;
    char why[TROUBLE_MAX];

    if (table->logged != NULL)
        return;
    table->logged = r;
    peer_call_explain(&r->probe, rc, r->address, why);
    log_info("not every gateway can relay for this client, so the others carry more: %s", why);
}

static void on_probed(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t)
{
    struct relay *r = CONTAINER_OF(c, struct relay, probe);

    if (rc == 0)
        rc = take_response(r, c, entries);
    else
        log_unreachable(r, rc);
    peer_call_release(c);
    if (rc != 0) {
        note_failure(r);
        return;
    }
    r->is_usable = true;
    r->usable_since_ms = now_ms(r);
    if (r->set->relays.logged == r)
        r->set->relays.logged = NULL;
}

static void start_probe(struct relay *r)
{
    r->probe = (struct peer_call){.done = on_probed, .is_padded = true};
    int rc = send_task(r, &r->probe, BYTES_NONE, BYTES_NONE);

    if (rc == DFS_EAGAIN) /* its name is being resolved */
        peer_call_release(&r->probe);
    else if (rc != 0)
        on_probed(&r->probe, rc, NULL, 0);
}

bool relay_check(struct relay *r)
{
    if (!r->is_usable && r->probe.http == NULL && now_ms(r) >= r->next_probe_ms)
        start_probe(r);
    return r->is_usable;
}

/* ---- the table ---- */

static void free_relay(struct relay *r)
{
    CHECK(r->references == 0);
    if (r->set->relays.logged == r)
        r->set->relays.logged = NULL;
    peer_call_release(&r->probe);
    LIST_REMOVE(r, link);
    free(r);
}

static void free_unused(struct partitions *p)
{
    for (struct relay *r = LIST_FIRST(&p->relays.all), *next; r != NULL; r = next) {
        next = LIST_NEXT(r, link);
        if (r->references == 0 && now_ms(r) >= r->referenced_ms + KEEP_MS)
            free_relay(r);
    }
}

static struct relay *add_relay(struct partitions *p, const char *address)
{
    struct addr parsed;

    if (strlen(address) >= ADDR_TEXT_MAX || addr_parse(bytes_str(address), &parsed) != 0)
        return NULL;
    struct relay *r = malloc(sizeof *r);

    if (r == NULL)
        return NULL;
    *r = (struct relay){.set = p, .references = 1, .window = REPLAY_WINDOW_UNKNOWN};
    snprintf(r->address, sizeof r->address, "%s", address);
    LIST_INSERT_HEAD(&p->relays.all, r, link);
    free_unused(p);
    return r;
}

struct relay *relay_get(struct partitions *p, uint64_t id, const char *address)
{
    const struct partition *part = p->all[p->options.key->index];
    struct relay *r;

    if (part != NULL && id == part->holder) /* the key may name it by another address than it advertises */
        address = part->address;
    LIST_FOREACH (r, &p->relays.all, link) {
        if (strcmp(r->address, address) == 0) {
            r->references++;
            return r;
        }
    }
    return add_relay(p, address);
}

struct relay *relay_ref(struct relay *r)
{
    r->references++;
    return r;
}

void relay_unref(struct relay *r)
{
    if (r == NULL)
        return;
    CHECK(r->references > 0);
    r->references--;
    r->referenced_ms = now_ms(r);
}

static bool goes_before(const struct relay *a, const struct relay *b)
{
    if (a->outstanding_bytes != b->outstanding_bytes)
        return a->outstanding_bytes < b->outstanding_bytes;
    return a->turn < b->turn;
}

static struct peer_speed *speed_of(struct relay *r, bool is_write)
{
    return is_write ? &r->write_speed : &r->read_speed;
}

static bool is_slower_than_most(struct relay *r, struct relay *const *relays, uint32_t count, bool is_write)
{
    const struct peer_speed *all[RELAY_CHOICES_MAX];

    CHECK(count <= RELAY_CHOICES_MAX);
    for (uint32_t i = 0; i < count; i++)
        all[i] = relays[i]->is_usable ? speed_of(relays[i], is_write) : NULL;
    return peer_speed_is_avoided(speed_of(r, is_write), &slow_among_equals, all, count, now_ms(r));
}

struct relay *relay_choose(struct relay *const *relays, uint32_t count, bool is_write, const struct relay *except)
{
    struct relay *best = NULL;

    for (uint32_t i = 0; i < count; i++) {
        if (relays[i] == except || !relay_check(relays[i]))
            continue;
        bool is_better = best == NULL || goes_before(relays[i], best);

        if (is_better && !is_slower_than_most(relays[i], relays, count, is_write))
            best = relays[i];
    }
    return best;
}

static void take_turn(struct relay *r)
{
    r->set->relays.turns++;
    r->turn = r->set->relays.turns;
}

bool relay_is_candidate(struct relay *r, struct relay *const *relays, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (relays[i] == r)
            return relay_check(r) && !is_slower_than_most(r, relays, count, false);
    return false;
}

bool relay_is_idle(const struct relay *r)
{
    return r->outstanding_bytes == 0;
}

struct relay *relay_find_holder(struct relay *const *relays, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct partitions *p = relays[i]->set;
        const struct partition *part = p->all[p->options.key->index];

        if (part != NULL && strcmp(relays[i]->address, part->address) == 0)
            return relays[i];
    }
    return NULL;
}

void relays_order_turns(struct relay *const *relays, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        take_turn(relays[i]);
}

uint64_t relays_holder_epoch(const struct partitions *p)
{
    const struct partition *part = p->all[p->options.key->index];

    return part != NULL ? part->epoch : 0;
}

void relays_release(struct partitions *p)
{
    for (struct relay *r = LIST_FIRST(&p->relays.all), *next; r != NULL; r = next) {
        next = LIST_NEXT(r, link);
        free_relay(r);
    }
}

/* ---- tasks ---- */

static bool is_fault_of_relay(int rc)
{
    switch (rc) {
    case 0:
    case DFS_EBUSY:
    case DFS_ENOTFOUND:
    case DFS_ECORRUPT:
    case DFS_ENOSPC:
    case DFS_EINVAL:
    case DFS_EREADONLY:
    case DFS_EDENIED:
        return false;
    default:
        return true;
    }
}

/* The task has shared its relay with others, so its time is that of all their bytes. */
static void note_speed(const struct relay_exchange *x)
{
    struct relay *r = x->call->relay;
    uint64_t bytes = max_u64(x->outstanding_bytes, r->outstanding_bytes);

    peer_speed_note(speed_of(r, x->call->data.n != 0), &slow_among_equals, bytes, now_ms(r) - x->began_ms, now_ms(r));
}

static void note_success(const struct relay_exchange *x)
{
    struct relay *r = x->call->relay;

    if (r->is_usable && now_ms(r) >= r->usable_since_ms + RECOVERY_MS)
        r->failures = 0;
    if (x->call->load_bytes >= TIMED_BYTES)
        note_speed(x);
}

static void free_exchange(struct relay_exchange *x)
{
    peer_call_release(&x->peer);
    free(x);
}

/* Returns the code for done().  Tasks that fail together count once. */
static int fail_task(struct relay *r, int rc)
{
    log_debug("a task has failed at the relay %s: %s", r->address, dfs_err_text(rc));
    if (r->is_usable)
        note_failure(r);
    return DFS_EUNAVAILABLE;
}

/* On a worker loop. */
static void examine_response(struct peer_call *peer, const struct peer_entry *result)
{
    struct relay_exchange *x = CONTAINER_OF(peer, struct relay_exchange, peer);

    x->is_verified = result->rc == 0 && x->call->verify != NULL && x->call->verify(x->call, result->payload);
}

static void on_task_response(struct peer_call *peer, int rc, const struct peer_entry *entries, uint32_t)
{
    struct relay_exchange *x = CONTAINER_OF(peer, struct relay_exchange, peer);
    struct relay_call *c = x->call;
    struct partitions *p = c->relay->set;
    struct bytes response = BYTES_NONE;
    bool has_responded = rc == 0;

    c->exchange = NULL;
    if (has_responded)
        rc = take_response(c->relay, peer, entries);
    if (rc == DFS_ESTALE && x->window != c->relay->window) /* it has restarted, or this tool has been idle for long */
        rc = DFS_EBUSY;
    if (!has_responded || is_fault_of_relay(rc))
        rc = fail_task(c->relay, rc);
    if (rc == 0) {
        note_success(x);
        response = entries->payload;
    }
    c->is_verified = rc == 0 && x->is_verified;
    p->response = peer->response.body;
    c->done(c, rc, response);
    p->response = NULL;
    free_exchange(x);
}

int relay_call_start(struct relay *r, struct relay_call *c)
{
    CHECK(c->exchange == NULL);
    struct relay_exchange *x = malloc(sizeof *x);

    if (x == NULL)
        return DFS_ENOMEM;
    *x = (struct relay_exchange){.peer.done = on_task_response, .call = c, .began_ms = now_ms(r), .window = r->window};
    x->peer.expected_bytes = c->response_bytes;
    x->peer.examine = examine_response;
    int rc = send_task(r, &x->peer, c->request, c->data);

    if (rc != 0) {
        free_exchange(x);
        return fail_task(r, rc);
    }
    r->references++;
    relay_call_release(c);
    c->relay = r;
    c->exchange = x;
    r->outstanding_bytes += c->load_bytes;
    x->outstanding_bytes = r->outstanding_bytes;
    if (c->load_bytes >= TIMED_BYTES)
        peer_speed_note_start(speed_of(r, c->data.n != 0), now_ms(r));
    take_turn(r);
    return 0;
}

void relay_call_release(struct relay_call *c)
{
    if (c->relay == NULL)
        return;
    if (c->exchange != NULL)
        free_exchange(c->exchange);
    c->exchange = NULL;
    c->relay->outstanding_bytes -= c->load_bytes;
    relay_unref(c->relay);
    c->relay = NULL;
}
