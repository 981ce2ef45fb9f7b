/* Attaches guests, and decides which of their calls they serve themselves. */
#include "volume/http/guests.h"

#include <string.h>

#include "needle/check.h"
#include "net/sys/loop_guest.h"
#include "net/text/ascii.h"
#include "volume/engine/store.h"
#include "volume/http/handlers.h"
#include "volume/sets/sets.h"

/* From this size on, encrypting and sending a write to the peers costs more than the two wakeups that a guest saves. */
#define REPLICATED_BYTES_MAX (32u << 10)

static bool is_this_server(const struct volume_node *node, const struct addr *to)
{
    return to->role == ADDR_OF_VOLUME_SERVER && to->port == node->o.port && strcmp(addr_name(to), node->o.ip) == 0;
}

/* `target` begins with a slash and a file id. */
static bool is_only_replica(const struct data_path *data, struct bytes target)
{
    struct bytes rest = bytes_of(target.p + 1, target.n - 1), id;
    struct volume_facts volume;
    struct set_view set;
    uint32_t volume_id;

    if (!bytes_split(&rest, ',', &id) || volume_id_parse(id, &volume_id) != 0 ||
        !store_volume_facts(data->store, volume_id, &volume))
        return false;
    sets_view(data->sets, volume_id, &set);
    return volume.copies == 1 && set.count == 0;
}

/* A guest serves the requests for needles that cost its thread about as much as a socket would.  Large responses, and large
 * writes that have peers, stay with the server's loops, so that one busy disk or client can still use several cores. */
static bool suits(struct http_local *local, const struct http_call_request *req)
{
    const struct data_path *data = CONTAINER_OF(local, struct guest, local)->data;
    bool is_for_needle = req->target.n > 1 && ascii_is_digit(req->target.p[1]);
    uint64_t body_bytes = 0;

    if (!is_for_needle || req->has_large_response || !is_this_server(data->node, req->addr))
        return false;
    for (uint32_t i = 0; i < req->body_count; i++)
        body_bytes += req->body[i].n;
    return body_bytes < REPLICATED_BYTES_MAX || is_only_replica(data, req->target);
}

struct http_local *guests_attach(struct guests *all)
{
    struct data_path *data = all->data;
    uint32_t number = all->asked++, index = data->loop_count + number;

    if (number >= GUESTS_MAX)
        return NULL;
    struct vs_loop *l = &data->loops[index];
    struct guest *g = &all->v[number];

    l->data = data;
    if (loop_new_guest(&l->loop) != 0)
        return NULL;
    loop_set_index(l->loop, (int)index);
    *g = (struct guest){.local.suits = suits, .data = data};
    if (all->prepare(all, l->loop) != 0 || http_server_add_local(data->main_port->http, l->loop, &g->local) != 0)
        return NULL;
    return &g->local;
}

uint32_t guests_count(const struct guests *all)
{
    return (uint32_t)min_u64(all->asked, GUESTS_MAX);
}
