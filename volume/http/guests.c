/* Attaches guests, and decides which of their calls they serve themselves. */
#include "volume/http/guests.h"

#include <string.h>

#include "net/sys/loop_guest.h"
#include "net/text/ascii.h"
#include "volume/engine/store.h"
#include "volume/http/handlers.h"
#include "volume/sets/sets.h"

/* From this size on, encrypting and sending a write to the peers costs more than the two wakeups that a guest saves. */
#define REPLICATED_BYTES_MAX (32u << 10)

static thread_local struct vs_loop *own;

struct vs_loop *guests_loop_for(const struct addr *server)
{
    if (own == NULL || server->role != ADDR_OF_VOLUME_SERVER)
        return NULL;
    const struct volume_options *o = &own->data->node->o;

    return server->port == o->port && strcmp(addr_name(server), o->ip) == 0 ? own : NULL;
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
static bool suits(const struct http_call_request *req)
{
    bool is_for_needle = req->target.n > 1 && ascii_is_digit(req->target.p[1]);
    uint64_t body_bytes = 0;

    if (!is_for_needle || req->has_large_response || guests_loop_for(req->addr) == NULL)
        return false;
    for (uint32_t i = 0; i < req->body_count; i++)
        body_bytes += req->body[i].n;
    return body_bytes < REPLICATED_BYTES_MAX || is_only_replica(own->data, req->target);
}

struct http_local *guests_attach(struct guests *all)
{
    struct data_path *data = all->data;
    uint32_t number = all->asked++, index = data->loop_count + number;

    if (number >= GUESTS_MAX)
        return NULL;
    struct vs_loop *l = &data->loops[index];
    struct http_local *way = &all->ways[number];

    l->data = data;
    if (loop_new_guest(&l->loop) != 0)
        return NULL;
    loop_set_index(l->loop, (int)index);
    way->suits = suits;
    if (all->prepare(all, l->loop) != 0 || http_server_add_local(data->main_port->http, l->loop, way) != 0)
        return NULL;
    own = l;
    return way;
}

uint32_t guests_count(const struct guests *all)
{
    return (uint32_t)min_u64(all->asked, GUESTS_MAX);
}
