/* Keeps a list of the servers that have outstanding requests. */
#include "net/client/server_loads.h"

#include "needle/check.h"

#define REQUEST_BYTES (64u << 10) /* what a request counts for, apart from its bytes */

/* l->count if the server is idle. */
static uint32_t index_of(const struct server_loads *l, const struct addr *server)
{
    uint32_t i = 0;

    while (i < l->count && l->busy[i].server != server)
        i++;
    return i;
}

struct server_load server_loads_add(struct server_loads *l, const struct addr *server, uint64_t bytes)
{
    struct server_load request = {server, min_u64(bytes, UINT32_MAX) + REQUEST_BYTES};
    uint32_t i = index_of(l, server);

    if (i == SERVER_LOADS_MAX)
        return (struct server_load){0};
    if (i == l->count)
        l->busy[l->count++] = request;
    else
        l->busy[i].work += request.work;
    return request;
}

void server_loads_remove(struct server_loads *l, struct server_load *request)
{
    if (request->work == 0)
        return;
    uint32_t i = index_of(l, request->server);

    CHECK(i < l->count && l->busy[i].work >= request->work);
    l->busy[i].work -= request->work;
    if (l->busy[i].work == 0)
        l->busy[i] = l->busy[--l->count];
    *request = (struct server_load){0};
}

static uint64_t work_at(const struct server_loads *l, const struct addr *server)
{
    uint32_t i = index_of(l, server);

    return i < l->count ? l->busy[i].work : 0;
}

void server_loads_sort(const struct server_loads *l, const struct addr **servers, uint32_t count)
{
    for (uint32_t sorted = 1; sorted < count; sorted++) {
        const struct addr *server = servers[sorted];
        uint64_t work = work_at(l, server);
        uint32_t at = sorted;

        for (; at > 0 && work_at(l, servers[at - 1]) < work; at--)
            servers[at] = servers[at - 1];
        servers[at] = server;
    }
}
