/* Orders the peers of a view by their site. */
#include "volume/sets/near_peers.h"

#include "net/site.h"

bool set_peer_is_near(const struct set_view *set, uint32_t peer)
{
    return site_is_near(set->peers[peer]->at.data_center) && (set->stopped >> peer & 1) == 0;
}

static uint32_t list_peers(const struct set_view *set, uint64_t turn, bool near, uint32_t *out)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < set->full; i++) {
        uint32_t peer = (uint32_t)((turn + i) % set->full);

        if (set_peer_is_near(set, peer) == near)
            out[count++] = peer;
    }
    return count;
}

uint32_t set_peers_near_first(const struct set_view *set, uint64_t turn, uint32_t out[SET_MEMBERS_MAX])
{
    uint32_t near = list_peers(set, turn, true, out);

    list_peers(set, turn, false, out + near);
    return near;
}
