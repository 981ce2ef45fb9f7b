/* One table for the process, because only the loops that renew a lease hear from the leader. */
#include "net/client/excluded_servers.h"

#include <string.h>

#include "needle/crc.h"
#include "net/host_times.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

static struct host_times named;

static uint64_t key_of(const struct addr *server)
{
    return rand_mix64(crc32c(server->port, addr_name(server), strlen(addr_name(server))));
}

void excluded_servers_note(const char *urls, uint64_t now_ms)
{
    struct addr server;

    for (struct bytes rest = bytes_str(urls), url; bytes_split(&rest, ',', &url);)
        if (addr_parse(url, &server) == 0)
            host_times_advance_key(&named, key_of(&server), now_ms);
}

bool excluded_servers_has_since(const struct addr *server, uint64_t since_ms)
{
    return host_times_get_key(&named, key_of(server)) > since_ms;
}
