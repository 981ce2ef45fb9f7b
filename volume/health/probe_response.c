/* Returns the padding of a probe, and tells the prober what would keep its writes from being stored. */
#include "volume/health/probe_response.h"

#include "net/auth/gate.h"
#include "net/health/peer_probe.h"
#include "net/keyring.h"
#include "net/sys/own_fault.h"
#include "volume/engine/store_speed.h"
#include "volume/health/sources.h"

static bool has_troubled_disk(struct store *store)
{
    for (uint32_t i = 0; i < store_location_count(store); i++) {
        struct location_info dir;

        store_location_info(store, i, &dir);
        if (!dir.released && (dir.disk.state != DISK_HEALTHY || store_disk_speed(store, i) != DISK_FAST))
            return true;
    }
    return false;
}

static const char *obstacle_to_writes(const struct http_req *r, const struct health_sources *s)
{
    char fault[OWN_FAULT_TEXT_MAX];

    if (keyring_enforced() && gate_lacks_key(r))
        return PEER_OBSTACLE_KEY;
    if (own_fault_get(fault))
        return PEER_OBSTACLE_FAULT;
    return has_troubled_disk(s->store) ? PEER_OBSTACLE_DISK : NULL;
}

void probe_respond(struct http_req *r, const struct health_sources *s, int status)
{
    const char *obstacle = obstacle_to_writes(r, s);
    struct bytes padding = http_header_get(&r->head, PEER_PROBE_PADDING_HEADER);

    vs_reply_begin(r, status);
    if (obstacle != NULL)
        http_reply_header(r, PEER_OBSTACLE_HEADER, bytes_str(obstacle));
    if (padding.n == PEER_PROBE_PADDING_BYTES)
        http_reply_header(r, PEER_PROBE_PADDING_HEADER, padding);
    http_reply_bytes(r, BYTES_NONE);
}
