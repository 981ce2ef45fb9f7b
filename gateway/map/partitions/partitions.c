/* Creates, stops and frees a set of partitions. */
#include "gateway/map/partitions/partitions.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "gateway/map/relays/relays.h"
#include "needle/check.h"
#include "needle/err.h"

#define STOP_POLL_MS 5u

struct partitions_view partitions_view(const struct partitions *p)
{
    return p->proxy != NULL ? proxy_view(p->proxy) : placement_view(p);
}

struct buffer_pool *partitions_buffer_pool(struct partitions *p)
{
    return &p->buffers;
}

struct peer_buffer *partitions_keep_response(struct partitions *p)
{
    CHECK(p->response != NULL);
    p->response->references++;
    return p->response;
}

/* ---- relay loops ---- */

struct partitions *partitions_of_relay_loop(const struct partitions *p, uint32_t index)
{
    CHECK(index < p->options.relay_loop_count);
    return p->relay_loops[index];
}

/* What each loop of the peer port has for itself. */
static void init_loop_parts(struct partitions *p)
{
    buffer_pool_init(&p->buffers, p->loop, 0);
    p->buffers.spare_limit_bytes = PEER_SPARE_BYTES;
    permits_init(p);
}

/* p->options.relay_loop_count counts those that were added. */
static int add_relay_loops(struct partitions *p, const struct partitions_options *o)
{
    CHECK(o->relay_loop_count <= PARTITION_RELAY_LOOPS_MAX);
    for (uint32_t i = 0; i < o->relay_loop_count; i++) {
        struct partitions *proxy;
        int rc = partitions_new_proxy(p, o->relay_loops[i].loop, &proxy);

        if (rc != 0)
            return rc;
        proxy->options.start_task = o->start_task;
        proxy->options.expect_data = o->expect_data;
        proxy->options.task_arg = o->relay_loops[i].task_arg;
        init_loop_parts(proxy);
        p->relay_loops[i] = proxy;
        p->options.relay_loop_count++;
    }
    return 0;
}

static void release_all_permits(struct partitions *p)
{
    for (uint32_t i = 0; i < p->options.relay_loop_count; i++) {
        p->relay_loops[i]->is_freeing = true;
        permits_release(p->relay_loops[i]);
    }
    permits_release(p);
}

static void free_relay_loops(struct partitions *p)
{
    for (uint32_t i = 0; i < p->options.relay_loop_count; i++) {
        proxy_release(p->relay_loops[i]->proxy);
        buffer_pool_release(&p->relay_loops[i]->buffers);
        free(p->relay_loops[i]);
    }
}

/* ---- stopping ---- */

static bool has_maps(const struct partitions *p)
{
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL && p->all[i]->map != NULL)
            return true;
    return false;
}

static void on_stop_poll(void *arg)
{
    struct partitions *p = arg;

    if (has_maps(p))
        loop_timer_set(&p->stop_timer, STOP_POLL_MS);
    else
        p->stopped(p->stopped_arg);
}

void partitions_stop(struct partitions *p, void (*stopped)(void *arg), void *arg)
{
    p->is_stopping = true;
    p->stopped = stopped;
    p->stopped_arg = arg;
    placement_stop(p);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL)
            holder_give_up(p->all[i]);
    loop_timer_set(&p->stop_timer, 0);
}

static void release_owner(struct partitions *p)
{
    p->is_stopping = p->is_freeing = true;
    release_all_permits(p);
    relays_release(p);
    label_release(p);
    placement_stop(p);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL)
            calls_release(p->all[i]);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL)
            holder_abort(p->all[i]);
    peer_call_release(&p->locator.call);
    if (p->client.http != NULL) /* forwarded calls hold requests of the server */
        http_client_stop(p->client.http);
    peer_server_release(p);
    free_relay_loops(p);
    peer_client_release(p);
    placement_release(p);
    exclusion_release(p);
    peer_keyring_release(p);
    replay_filter_release(&p->replays);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        if (p->all[i] != NULL)
            loop_timer_release(&p->all[i]->timer);
        free(p->all[i]);
    }
    calls_free_spares(p);
    buffer_pool_release(&p->buffers);
    map_cache_free(p->cache);
    loop_timer_release(&p->stop_timer);
}

void partitions_free(struct partitions *p)
{
    if (p == NULL)
        return;
    if (p->proxy != NULL)
        proxy_release(p->proxy);
    else
        release_owner(p);
    free(p);
}

/* ---- starting ---- */

static void start_partitions(struct partitions *p)
{
    p->all[0]->exists = true;
    p->all[0]->trouble[0] = '\0';
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        struct partition *part = i < p->count && is_gateway(p) ? partition_get(p, i) : p->all[i];

        if (part != NULL) {
            part->may_be_own = is_gateway(p);
            partition_wake(part, 0);
        }
    }
    if (is_gateway(p) && !p->is_stopping)
        placement_start(p);
}

static int check_options(const struct partitions_options *o)
{
    const char *address = o->client->address;
    struct addr own;

    if (o->count == 0 || o->count > PARTITIONS_MAX) {
        log_error("the number of partitions must be from 1 to %u", PARTITIONS_MAX);
        return DFS_EINVAL;
    }
    if (addr_parse(bytes_str(address), &own) != 0) {
        log_error("'%s' is not an address at which other gateways can reach this one: check -ip", address);
        return DFS_EINVAL;
    }
    if (addr_text_is_any(own.host))
        log_warning("gateways and commands on other hosts cannot reach this gateway at %s: set -ip to an address of this host, and "
                    "use -ip.bind for the address to listen on", address);
    return 0;
}

int partitions_new(const struct partitions_options *o, struct partitions **out)
{
    int rc = o->service != NULL ? check_options(o) : 0;

    if (rc != 0)
        return rc;
    struct partitions *p = calloc(1, sizeof *p);

    if (p != NULL) {
        p->options = *o;
        p->options.relay_loop_count = 0;
        p->objects = o->client->objects;
        p->loop = p->objects->loop;
        snprintf(p->name, sizeof p->name, "%s", o->name);
        loop_timer_init(&p->stop_timer, p->loop, on_stop_poll, p);
        p->has_aes = peer_cipher_has_aes();
        init_loop_parts(p);
        replay_filter_init(&p->replays);
        label_init(p, start_partitions);
        peer_keyring_init(p);
        placement_init(p);
        exclusion_init(p);
    }
    if (p == NULL || partition_get(p, 0) == NULL || peer_client_init(p) != 0 || add_relay_loops(p, o) != 0 ||
        (is_gateway(p) && map_cache_new(o->cache_bytes, &p->cache) != 0)) {
        log_error("cannot set up the partitions: %s", dfs_err_text(DFS_ENOMEM));
        rc = DFS_ENOMEM;
    } else if (is_gateway(p)) {
        label_want(p);
        rc = peer_server_init(p);
    } else if (o->key != NULL) {
        p->count = PARTITIONS_MAX;
        secrets_init(&p->keyring.secrets, o->key->secret);
        p->keyring.version = 1;
    }
    if (rc == 0)
        *out = p;
    else
        partitions_free(p);
    return rc;
}
