/* Caches a route for each volume that is read, and the general one, which names any gateways.  The general route is asked
 * for more often, and shows when gateways have come or gone.  An old route is used until the new one has arrived. */
#include "gateway/fs/mount/routes.h"

#include <stdlib.h>

#include "gateway/fs/base/call.h"
#include "gateway/fs/base/task.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/hash_table.h"

#define FRESH_MS 60000u
#define SOON_MS  2000u /* instead, for the general route while it is used, and after a change of the gateways */
#define KEEP_MS  600000u
#define BEGIN_MS 1000u /* at least, between two requests that begin a stream */

#define TICKS_PER_SWEEP 256u
#define READS_PER_RUN   512u /* small ones; then the next relay has its turn, so that many mounts still use all disks */

static_assert(FS_ROUTE_RELAYS_MAX <= RELAY_CHOICES_MAX, "a task can go to any relay of a route");

struct route {
    struct routes *all;
    uint32_t volume_id;    /* 0: the general route */
    struct hash_link link; /* the hash is that id */

    struct relay *relays[FS_ROUTE_RELAYS_MAX]; /* the near ones first */
    uint32_t count, near_count;
    uint64_t membership;
    uint64_t answered_ms; /* 0: never */

    bool is_asking, begins_stream;
    struct partition_call call;
    char request[FS_TASK_HEAD_BYTES];
    TAILQ_HEAD(, route_wait) waits;
};

struct routes {
    struct loop *loop;
    struct partitions *partitions;
    uint32_t partition;
    struct route general;
    struct hash_table by_volume;
    uint32_t ticks;
    uint64_t membership; /* of the latest response */
    uint64_t used_ms, next_stream_ms;
    uint64_t old_holder_epoch; /* of a holder that knows no routes, or 0 */

    /* The present run of small reads. */
    struct relay *run_relay; /* a reference; NULL before the first */
    uint32_t run_reads;
    uint64_t run_key; /* of the last needle */
};

static uint64_t age_ms(const struct route *r)
{
    return r->answered_ms != 0 ? loop_now_ms(r->all->loop) - r->answered_ms : UINT64_MAX;
}

static bool has_old_holder(const struct routes *all)
{
    return all->old_holder_epoch != 0 && all->old_holder_epoch == relays_holder_epoch(all->partitions);
}

static void drop_relays(struct route *r)
{
    for (uint32_t i = 0; i < r->count; i++)
        relay_unref(r->relays[i]);
    r->count = 0;
    r->near_count = 0;
}

/* Returns the number of usable ones. */
static uint32_t check_relays(const struct route *r)
{
    uint32_t usable = 0;

    for (uint32_t i = 0; i < r->count; i++)
        if (relay_check(r->relays[i]))
            usable++;
    return usable;
}

/* ---- asking ---- */

static void adopt(struct route *r, const Fs__Route *message)
{
    drop_relays(r);
    for (size_t i = 0; i < message->n_relays && r->count < FS_ROUTE_RELAYS_MAX; i++) {
        struct relay *relay = relay_get(r->all->partitions, message->relays[i]->id, message->relays[i]->address);

        if (relay == NULL)
            continue;
        r->relays[r->count++] = relay;
        if (i < message->near_count)
            r->near_count++;
    }
    if (r->begins_stream)
        relays_order_turns(r->relays, r->count);
    r->membership = message->membership;
    r->all->membership = message->membership;
    check_relays(r);
}

void route_wait_cancel(struct route_wait *w)
{
    if (w->route != NULL)
        TAILQ_REMOVE(&w->route->waits, w, link);
    w->route = NULL;
}

static void on_response(struct partition_call *call, int rc, struct bytes response)
{
    struct route *r = CONTAINER_OF(call, struct route, call);
    struct arena arena = {0};
    const Fs__Route *message = NULL;

    r->is_asking = false;
    r->answered_ms = loop_now_ms(r->all->loop);
    if (rc == 0)
        message = arena_unpack(&arena, &fs__route__descriptor, response);
    if (message != NULL)
        adopt(r, message);
    arena_release(&arena);
    if (rc == DFS_EPROTO) {
        r->all->old_holder_epoch = relays_holder_epoch(r->all->partitions);
        drop_relays(&r->all->general);
    }
    while (!TAILQ_EMPTY(&r->waits)) {
        struct route_wait *w = TAILQ_FIRST(&r->waits);

        route_wait_cancel(w);
        w->done(w);
    }
}

static void ask(struct route *r, Fs__Needle *needle, bool begins_stream)
{
    const Fs__Task *task = FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__ROUTE, .needle = needle, .begins_stream = begins_stream);

    r->begins_stream = begins_stream;
    r->call = (struct partition_call){.index = r->all->partition, .done = on_response, .kind = PARTITION_TASK};
    r->call.request = fs_task_encode(task, r->request, sizeof r->request);
    r->is_asking = partition_start(r->all->partitions, &r->call) == 0;
}

static void ask_if_older(struct route *r, Fs__Needle *needle, uint64_t limit_ms)
{
    if (!r->is_asking && age_ms(r) >= limit_ms && !has_old_holder(r->all))
        ask(r, needle, false);
}

void routes_begin_stream(struct routes *all)
{
    uint64_t now_ms = loop_now_ms(all->loop);

    if (all->general.near_count < 2 || all->general.is_asking || now_ms < all->next_stream_ms)
        return;
    all->next_stream_ms = now_ms + BEGIN_MS;
    ask(&all->general, NULL, true);
}

/* ---- the cache ---- */

static void init_route(struct route *r, struct routes *all, uint32_t volume_id)
{
    *r = (struct route){.all = all, .volume_id = volume_id};
    TAILQ_INIT(&r->waits);
}

static void release_route(struct route *r)
{
    CHECK(TAILQ_EMPTY(&r->waits));
    partition_cancel(&r->call);
    drop_relays(r);
}

static struct route *find_route(const struct routes *all, uint32_t volume_id)
{
    return HASH_ENTRY(hash_table_find(&all->by_volume, volume_id), struct route, link);
}

static void sweep(struct routes *all, bool frees_all)
{
    for (struct hash_link *link = hash_table_walk(&all->by_volume, NULL), *next; link != NULL; link = next) {
        struct route *r = CONTAINER_OF(link, struct route, link);
        bool is_unused = !r->is_asking && age_ms(r) >= KEEP_MS;

        next = hash_table_walk(&all->by_volume, link);
        if (is_unused || frees_all) {
            release_route(r);
            hash_table_remove(&all->by_volume, link);
            free(r);
        }
    }
}

bool routes_prepare(struct routes *all, Fs__Needle *needle, struct route_wait *wait)
{
    bool has_choice = all->general.count > 1;

    if (!has_choice)
        return false;
    struct route *r = find_route(all, needle->volume);

    if (r == NULL) {
        r = malloc(sizeof *r);
        if (r == NULL)
            return false;
        init_route(r, all, needle->volume);
        hash_table_insert(&all->by_volume, &r->link, needle->volume);
    }
    ask_if_older(r, needle, r->membership == all->membership ? FRESH_MS : SOON_MS);
    if (wait == NULL || r->answered_ms != 0 || !r->is_asking)
        return false;
    wait->route = r;
    TAILQ_INSERT_TAIL(&r->waits, wait, link);
    return true;
}

static struct relay *choose_for_read(const struct route *r, const struct relay *except)
{
    struct relay *near = relay_choose(r->relays, r->near_count, false, except);

    if (near != NULL)
        return near;
    return relay_choose(r->relays + r->near_count, r->count - r->near_count, false, except);
}

/* A far gateway without a replica is no better than the holder. */
struct relay *routes_choose(struct routes *all, uint32_t volume_id, const struct relay *except)
{
    const struct route *r = find_route(all, volume_id);
    struct relay *relay = NULL;

    all->used_ms = loop_now_ms(all->loop);
    if (r != NULL && all->general.count > 1)
        relay = choose_for_read(r, except);
    if (relay == NULL)
        relay = relay_choose(all->general.relays, all->general.near_count, volume_id == 0, except);
    return relay;
}

/* The first run is the holder's, which has its connections and needs no permit.  A read beside another one takes any relay. */
struct relay *routes_choose_for_small_read(struct routes *all, uint32_t volume_id, uint64_t key)
{
    const struct route *r = find_route(all, volume_id);

    if (r == NULL || r->near_count == 0)
        r = &all->general;
    struct relay *relay = all->run_relay != NULL ? all->run_relay : relay_find_holder(r->relays, r->near_count);

    if (all->run_reads == READS_PER_RUN || !relay_is_candidate(relay, r->relays, r->near_count)) {
        relay = routes_choose(all, volume_id, NULL);
        all->run_reads = 0;
    } else if (!relay_is_idle(relay) && key != all->run_key) {
        return routes_choose(all, volume_id, NULL);
    }
    if (relay == NULL)
        return NULL;
    struct relay *earlier = all->run_relay;

    all->run_relay = relay_ref(relay);
    relay_unref(earlier);
    all->run_reads++;
    all->run_key = key;
    all->used_ms = loop_now_ms(all->loop);
    return relay;
}

void routes_report(struct routes *all, Fs__Poll *poll)
{
    poll->relays = all->general.count;
    poll->reachable_relays = check_relays(&all->general);
}

void routes_tick(struct routes *all)
{
    bool is_used = all->used_ms >= all->general.answered_ms;

    ask_if_older(&all->general, NULL, is_used ? SOON_MS : FRESH_MS);
    check_relays(&all->general);
    all->ticks++;
    if (all->ticks % TICKS_PER_SWEEP == 0)
        sweep(all, false);
}

int routes_new(struct loop *loop, struct partitions *partitions, uint32_t partition, struct routes **out)
{
    struct routes *all = malloc(sizeof *all);

    if (all == NULL)
        return DFS_ENOMEM;
    *all = (struct routes){.loop = loop, .partitions = partitions, .partition = partition};
    init_route(&all->general, all, 0);
    *out = all;
    return 0;
}

void routes_free(struct routes *all)
{
    if (all == NULL)
        return;
    sweep(all, true);
    hash_table_release(&all->by_volume);
    release_route(&all->general);
    relay_unref(all->run_relay);
    free(all);
}
