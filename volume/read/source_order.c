/* Orders the servers that have a volume, for a read that this server proxies: shuffles them, and then sorts them by nearness. */
#include "volume/read/source_order.h"

#include <string.h>

#include "needle/check.h"
#include "net/site.h"
#include "net/sys/rand.h"
#include "volume/sets/sets_read.h"

static_assert(VOLUME_LOOKUP_LOCATIONS_MAX <= PEER_HEALTH_SORT_MAX && SET_MEMBERS_MAX <= PEER_HEALTH_SORT_MAX,
              "all locations of a volume can be sorted");

static const struct volume_location *location_of(const struct addr *addr)
{
    return (const struct volume_location *)(const void *)((const char *)addr - offsetof(struct volume_location, addr));
}

uint32_t source_order(struct vs_loop *l, const struct volume_locations *at, const struct volume_location *out[PEER_HEALTH_SORT_MAX])
{
    const struct addr *servers[PEER_HEALTH_SORT_MAX] = {0};
    uint32_t count = 0, near = 0;

    for (uint32_t i = 0; i < at->count; i++) {
        if (strcmp(at->v[i].url, l->data->node->self_url) == 0)
            continue;
        uint32_t place = rand_below(count + 1); /* shuffles while inserting */

        servers[count++] = servers[place];
        servers[place] = &at->v[i].addr;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct volume_location *v = location_of(servers[i]);

        if (site_is_near(v->data_center) && !sets_is_silent(l->data->sets, v->url))
            near |= 1u << i;
    }
    peer_health_sort_by_site(&l->peers, servers, count, near, loop_now_ms(l->loop));
    for (uint32_t i = 0; i < count; i++)
        out[i] = location_of(servers[i]);
    return count;
}
