/* Decides which transfers are slow, and keeps the times of their hosts. */
#include "net/slow_links.h"

#include "needle/check.h"
#include "net/host_times.h"

#define FAST_BYTES_PER_MS 8192u /* such a connection has so many packets in flight that it repairs a loss without a pause */

static struct host_times heard;

void slow_links_note(const struct sockaddr *host, uint64_t bytes, uint64_t period_ms, uint64_t heard_ms)
{
    if (bytes < period_ms * FAST_BYTES_PER_MS)
        host_times_advance(&heard, host, heard_ms);
}

uint64_t slow_links_heard_ms(const struct sockaddr *host)
{
    return host_times_get(&heard, host);
}

uint64_t slow_links_server_heard_ms(const struct addr *server)
{
    struct addr_sockets all;
    uint64_t heard_ms = 0;

    if (addr_sockets(server, false, &all) != 0)
        return 0;
    for (uint32_t i = 0; i < all.count; i++)
        heard_ms = max_u64(heard_ms, slow_links_heard_ms(&all.v[i].any));
    return heard_ms;
}
