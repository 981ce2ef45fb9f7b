/* Creates, stops and frees a set of partitions, and runs the steps of each partition on a timer of its own. */
#include "gateway/map/partitions/partitions.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"

#define STOP_POLL_MS 5u

static void run_steps(void *arg)
{
    struct partition *part = arg;

    calls_step(part);
    if (part->set->options.key != NULL)
        locator_step(part);
    else
        holder_step(part);
}

/* NULL: out of memory. */
static struct partition *partition_get(struct partitions *p, uint32_t index)
{
    struct partition *part = p->all[index];

    if (part != NULL || (part = calloc(1, sizeof *part)) == NULL)
        return part;
    part->set = p;
    part->index = index;
    snprintf(part->name, sizeof part->name, "%s/%u", p->name, index);
    loop_timer_init(&part->timer, p->loop, run_steps, part);
    calls_init(part);
    p->all[index] = part;
    return part;
}

int partition_start(struct partitions *p, struct partition_call *call)
{
    static const enum peer_entry_kind kinds[] = {[PARTITION_TRANSACTION] = PEER_CALL,
                                                 [PARTITION_TASK] = PEER_TASK,
                                                 [PARTITION_GATEWAYS] = PEER_LOCATE,
                                                 [PARTITION_ROTATION] = PEER_ROTATE};

    if (call->index >= PARTITIONS_MAX || (p->options.key != NULL && call->index != p->options.key->index))
        return DFS_EINVAL;
    if (call->request.n + call->data.n > PARTITION_REQUEST_MAX)
        return DFS_ETOOBIG;
    if (p->is_freeing)
        return DFS_ECANCELLED;
    if (p->proxy != NULL)
        return proxy_start(p->proxy, call);
    if (p->count == 0)
        label_want(p);
    struct partition *part = partition_get(p, call->index);

    return part != NULL ? calls_start(part, call, kinds[call->kind]) : DFS_ENOMEM;
}

void partition_cancel(struct partition_call *call)
{
    if (call->envelope != NULL)
        proxy_cancel(call);
    else
        calls_cancel(call);
}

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
    label_release(p);
    placement_stop(p);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL)
            calls_release(p->all[i]);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL)
            holder_abort(p->all[i]);
    peer_call_release(&p->locator.call);
    if (p->http != NULL) /* forwarded calls hold requests of the server */
        http_client_stop(p->http);
    http_server_free(p->server);
    peer_client_release(p);
    placement_release(p);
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
        p->objects = o->client->objects;
        p->loop = p->objects->loop;
        snprintf(p->name, sizeof p->name, "%s", o->name);
        loop_timer_init(&p->stop_timer, p->loop, on_stop_poll, p);
        p->has_aes = peer_cipher_has_aes();
        buffer_pool_init(&p->buffers, p->loop, 0);
        p->buffers.spare_limit_bytes = PEER_SPARE_BYTES;
        label_init(p, start_partitions);
        peer_keyring_init(p);
        placement_init(p);
    }
    if (p == NULL || partition_get(p, 0) == NULL || peer_client_init(p) != 0 ||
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
