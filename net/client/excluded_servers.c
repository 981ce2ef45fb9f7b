/* One table for the process, because only the loops that renew a lease hear from the leader. */
#include "net/client/excluded_servers.h"

#include <stdatomic.h>

#include "net/client/peer_health.h"
#include "net/host_times.h"
#include "net/text/ascii.h"

static struct host_times named;
static _Atomic uint64_t last_recall, recalled_ms;

void excluded_servers_note(const char *urls, uint64_t now_ms)
{
    struct addr_sockets numeric;
    struct addr server;

    for (struct bytes rest = bytes_str(urls), url; bytes_split(&rest, ',', &url);) {
        if (addr_parse(url, &server) != 0)
            continue;
        host_times_advance_key(&named, peer_key_of_server(&server), now_ms);
        if (addr_sockets(&server, false, &numeric) == 0)
            host_times_advance(&named, (const struct sockaddr *)numeric.v, now_ms);
    }
}

bool excluded_servers_has_host_since(const struct sockaddr *host, uint64_t since_ms)
{
    return host_times_get(&named, host) > since_ms;
}

void excluded_servers_note_recall(uint64_t number, uint64_t now_ms)
{
    if (number != 0 && atomic_exchange(&last_recall, number) != number)
        recalled_ms = now_ms;
}

uint64_t excluded_servers_last_recall(void)
{
    return last_recall;
}

bool excluded_servers_has_since(const struct addr *server, uint64_t since_ms)
{
    return recalled_ms > since_ms || host_times_get_key(&named, peer_key_of_server(server)) > since_ms;
}
