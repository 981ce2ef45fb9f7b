/* Chooses the gateway, dials it, and watches the connection. */
#include "cli/nbd/attach/uplink.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define REDIAL_MS     10u
#define ROUND_MS      500u /* the pause after all gateways have failed */
#define WATCH_MS      1000u
#define SILENT_MS     5000u /* after which a gateway that is awaited gets a probe */
/* The same for an idle relay.  It must leave a frozen gateway well before the masters count the client as silent. */
#define IDLE_MS       15000u
#define OPENING_MS    45000u /* for a gateway to open the disk */
/* A connection that breaks after its oldest request has waited so long counts as a failure of its gateway. */
#define SUSPECT_MS    10000u
#define AVOID_MS      60000u /* after a gateway's failure; the next one has then got the lease */
#define MEMORY_MS     75000u /* after which a failure is forgotten; it doubles like the patience */
#define DOUBLINGS_MAX 8u
#define REFRESH_MS    5000u /* between two readings of the credentials and names, while no gateway can be used */
#define LOG_MS        30000u

static uint64_t now_ms(const struct uplink *u)
{
    return loop_now_ms(u->loop);
}

/* ---- gateways that have failed ---- */

static uint32_t recent_failures(const struct uplink *u, uint32_t target)
{
    const struct dial_history *h = &u->plan->targets[target].history;

    return now_ms(u) < h->failed_ms + ((uint64_t)MEMORY_MS << h->failures) ? h->failures : 0;
}

/* The time doubles with each failure, because all gateways may be slow, and a large block map may take long to load. */
static uint64_t patience_ms(const struct uplink *u)
{
    return (uint64_t)(u->is_connected ? NBD_RELAY_PATIENCE_MS : OPENING_MS) << recent_failures(u, u->target);
}

static void blame_gateway(struct uplink *u)
{
    uint32_t failures = (uint32_t)min_u64(recent_failures(u, u->target) + 1, DOUBLINGS_MAX);

    u->plan->targets[u->target].history = (struct dial_history){.failures = failures, .failed_ms = now_ms(u)};
    u->avoids_failed = true;
}

/* The first target from this one on that has not just failed, or else this one. */
static uint32_t next_sound_target(const struct uplink *u, uint32_t first)
{
    for (uint32_t i = first; i < first + u->plan->count; i++) {
        const struct dial_history *h = &u->plan->targets[i % u->plan->count].history;

        if (h->failures == 0 || now_ms(u) >= h->failed_ms + AVOID_MS)
            return i % u->plan->count;
    }
    return first % u->plan->count;
}

/* ---- the plan ---- */

static void run_refresh(struct work *w)
{
    struct uplink *u = CONTAINER_OF(w, struct uplink, refresh);
    char error[DIAL_ERROR_MAX];

    if (dial_plan_new(&u->settings, &u->next_plan, error) != 0)
        log_debug("keeping the credentials and addresses: %s", error);
}

static void on_refreshed(struct work *w)
{
    CONTAINER_OF(w, struct uplink, refresh)->is_refreshing = false;
}

static void start_refresh(struct uplink *u)
{
    dial_plan_free(u->next_plan);
    u->next_plan = NULL;
    u->refreshed_ms = now_ms(u);
    u->is_refreshing = true;
    u->refresh = (struct work){.loop = u->loop, .run = run_refresh, .done = on_refreshed};
    work_submit(u->pool, &u->refresh);
}

/* Between two rounds, when no dial uses an index into the plan.  A name server that fails leaves the addresses as they are. */
static void take_next_plan(struct uplink *u)
{
    struct dial_plan *next = u->is_refreshing ? NULL : u->next_plan;

    if (next == NULL || next->count == 0)
        return;
    uint32_t last = u->plan->count != 0 ? u->target % u->plan->count : 0;

    for (uint32_t old = 0; old < u->plan->count; old++) {
        const struct dial_target *t = &u->plan->targets[old];

        for (uint32_t i = 0; i < next->count; i++) {
            if (memcmp(&next->targets[i].address, &t->address, sizeof t->address) != 0)
                continue;
            next->targets[i].history = t->history;
            if (old == last)
                u->target = i;
        }
    }
    dial_plan_free(u->plan);
    u->plan = next;
    u->next_plan = NULL;
}

static void learn_gateways(struct uplink *u, const struct dial *d)
{
    if (u->plan->known == NULL || d->gateways[0] == '\0')
        return;
    known_gateways_take(u->plan->known, d->gateways, d->target.text);
    if (u->is_refreshing || strcmp(u->settings.learned, d->gateways) == 0)
        return;
    memcpy(u->settings.learned, d->gateways, sizeof u->settings.learned);
    start_refresh(u);
}

/* ---- dialling ---- */

static void name_host(char out[NBD_CLIENT_HOST_MAX + 1])
{
    char name[HOST_NAME_MAX + 1] = "";

    gethostname(name, sizeof name - 1);
    nbd_client_host_format(name[0] != '\0' ? name : "localhost", out);
}

static void note_failure(struct uplink *u, enum dial_result result, const char *error)
{
    uint64_t suppressed;

    dial_cancel(&u->probe);
    if (u->failures++ == 0 || result > u->best_result) {
        u->best_result = result;
        snprintf(u->best_error, sizeof u->best_error, "%s", error);
    }
    u->target++;
    loop_timer_set(&u->next, u->failures < u->plan->count ? 0 : ROUND_MS);
    if (u->failures < u->plan->count)
        return;
    u->failures = 0;
    u->avoids_failed = u->best_result == DIAL_NOT_YET;
    take_next_plan(u);
    if (!u->is_refreshing && now_ms(u) >= u->refreshed_ms + REFRESH_MS)
        start_refresh(u);
    if (u->id != 0 && !u->is_ending && log_every(&u->gate, LOG_MS, &suppressed))
        log_warning("disk '%s' waits for a gateway: %s", u->disk, u->best_error);
    u->failed(u, u->best_error, u->best_result == DIAL_NO_DISK);
}

/* The time since the boot also rises across a restart of the relay, and no id outlives the boot.  If attempts at a first connection
 * shared an id, a delayed one could attach the disk to that id again after the client has lost it. */
static void dial_next(void *arg)
{
    struct uplink *u = arg;

    if (u->failures == 0)
        take_next_plan(u);
    struct nbd_client client = {.id = u->id != 0 ? u->id : rand_u64() % NBD_CLIENT_NUMBER_MAX + 1,
                                .connection = max_u64(clock_mono_ns() / 1000, u->last_connection + 1),
                                .is_reconnect = u->id != 0,
                                .can_move = u->plan->has_several};

    if (u->plan->count == 0) {
        note_failure(u, DIAL_UNREACHABLE,
                     u->plan->is_blank ? "its key or its certificates cannot be read" : "no name in -gateway can be resolved");
        return;
    }
    name_host(client.host);
    u->last_connection = client.connection;
    u->target = u->avoids_failed ? next_sound_target(u, u->target) : u->target % u->plan->count;
    u->dialled_ms = now_ms(u);
    u->dial.was_stalled = disk_relay_awaits_gateway(u->relay) && recent_failures(u, u->target) != 0;
    dial_start(&u->dial, u->plan, u->target, u->disk, &client);
}

/* Unless it has failed, the same gateway comes first, because it needs no lease from another. */
static void leave_gateway(struct uplink *u, const char *why, bool has_failed)
{
    if (!u->is_ending)
        log_info("disk '%s' has left the gateway %s: %s", u->disk, u->plan->targets[u->target].text, why);
    if (has_failed) {
        blame_gateway(u);
        u->target++;
    }
    u->is_connected = false;
    dial_cancel(&u->probe);
    loop_timer_set(&u->next, REDIAL_MS);
}

static void on_lost(void *arg, const char *why)
{
    struct uplink *u = arg;

    leave_gateway(u, why, disk_relay_stalled_ms(u->relay) >= SUSPECT_MS);
}

static void on_dialled(struct dial *d, enum dial_result result)
{
    struct uplink *u = CONTAINER_OF(d, struct uplink, dial);

    if (result == DIAL_DETACHED) {
        uplink_stop(u);
        u->detached(u, d->error);
        return;
    }
    if (result != DIAL_DONE) {
        note_failure(u, result, d->error);
        return;
    }
    dial_cancel(&u->probe);
    u->id = d->client.id;
    u->is_connected = true;
    u->avoids_failed = false;
    u->failures = 0;
    u->gate = (struct log_gate){0};
    disk_relay_take_gateway(u->relay, &d->sock, on_lost, u);
    if (u->is_ending) {
        disk_relay_send_disconnect(u->relay);
        return;
    }
    log_info("disk '%s' uses the gateway %s", u->disk, d->target.text);
    learn_gateways(u, d);
    u->connected(u, &d->session);
}

/* ---- watching ---- */

static void give_up_gateway(struct uplink *u, const char *why)
{
    char error[DIAL_ERROR_MAX];

    if (u->is_connected) {
        disk_relay_drop_gateway(u->relay);
        leave_gateway(u, why, true);
        return;
    }
    blame_gateway(u);
    dial_cancel(&u->dial);
    snprintf(error, sizeof error, "%s: %s", u->dial.target.text, why);
    note_failure(u, DIAL_UNREACHABLE, error);
}

static void on_probed(struct dial *d, enum dial_result result)
{
    struct uplink *u = CONTAINER_OF(d, struct uplink, probe);
    bool was_heard = u->is_connected && disk_relay_progress_ms(u->relay) > u->probed_ms;

    if (result != DIAL_DONE && !was_heard)
        give_up_gateway(u, "it does not respond");
}

/* A relay that has come back to an excluded gateway has found no better one. */
static bool must_leave_excluded(const struct uplink *u)
{
    return u->is_connected && !u->is_ending && disk_relay_gateway_is_excluded(u->relay) && recent_failures(u, u->target) == 0 &&
           next_sound_target(u, u->target + 1) != u->target;
}

static void watch(void *arg)
{
    struct uplink *u = arg;
    bool is_awaited = !u->is_connected || u->is_ending || disk_relay_awaits_gateway(u->relay);
    uint64_t since_ms = u->is_connected ? disk_relay_progress_ms(u->relay) : u->dialled_ms;

    loop_timer_set(&u->watch, WATCH_MS);
    if (!u->is_connected && !(dial_is_running(&u->dial) && u->dial.has_greeting))
        return;
    uint64_t stalled_ms = u->is_connected && !u->is_ending ? disk_relay_stalled_ms(u->relay) : now_ms(u) - since_ms;

    if (stalled_ms >= patience_ms(u)) {
        give_up_gateway(u, "it runs, but makes no progress; `dfs status` may say why");
    } else if (must_leave_excluded(u)) {
        give_up_gateway(u, "its node is excluded");
    } else if (!dial_is_running(&u->probe) && now_ms(u) >= max_u64(since_ms, u->probed_ms) + (is_awaited ? SILENT_MS : IDLE_MS)) {
        u->probed_ms = now_ms(u);
        dial_start(&u->probe, u->plan, u->target, NULL, NULL);
    }
}

/* ---- the owner's calls ---- */

void uplink_start(struct uplink *u)
{
    u->refreshed_ms = now_ms(u);
    u->target = dial_plan_first(u->plan, u->disk);
    dial_init(&u->dial, u->loop, on_dialled);
    dial_init(&u->probe, u->loop, on_probed);
    loop_timer_init(&u->next, u->loop, dial_next, u);
    loop_timer_init(&u->watch, u->loop, watch, u);
    loop_timer_set(&u->next, 0);
    loop_timer_set(&u->watch, WATCH_MS);
}

/* NBD_CMD_DISC has no reply, and may be lost.  So the relay reconnects, and repeats it until that is rejected. */
void uplink_end(struct uplink *u)
{
    u->is_ending = true;
    if (u->is_connected)
        disk_relay_send_disconnect(u->relay);
}

void uplink_stop(struct uplink *u)
{
    disk_relay_drop_gateway(u->relay);
    u->is_connected = false;
    dial_cancel(&u->dial);
    dial_cancel(&u->probe);
    loop_timer_cancel(&u->next);
    loop_timer_cancel(&u->watch);
}

void uplink_resume(struct uplink *u, uint32_t target)
{
    u->target = target;
    loop_timer_set(&u->next, 0);
    loop_timer_set(&u->watch, WATCH_MS);
}

uint32_t uplink_target(const struct uplink *u)
{
    return u->target;
}

void uplink_release(struct uplink *u)
{
    loop_timer_release(&u->dial.timer);
    loop_timer_release(&u->probe.timer);
    loop_timer_release(&u->next);
    loop_timer_release(&u->watch);
    dial_plan_free(u->plan);
    dial_plan_free(u->next_plan);
}
