/* A small ring of servers. */
#include "net/client/submit_servers.h"

#include <stddef.h>

const struct addr *submit_servers_next(struct submit_servers *s, uint64_t now_ms)
{
    if (now_ms < s->paused_until_ms || ++s->writes % SUBMIT_REFRESH_WRITES == 0)
        return NULL;
    s->turn = (s->turn + 1) % SUBMIT_SERVERS;
    return now_ms < s->entries[s->turn].until_ms ? s->entries[s->turn].addr : NULL;
}

void submit_servers_add(struct submit_servers *s, const struct addr *addr, uint64_t now_ms)
{
    struct submit_server *oldest = &s->entries[s->turn];

    for (size_t i = 0; i < SUBMIT_SERVERS; i++)
        if (s->entries[i].until_ms < oldest->until_ms)
            oldest = &s->entries[i];
    *oldest = (struct submit_server){addr, now_ms + SUBMIT_SERVER_LIFE_MS};
}

void submit_servers_drop(struct submit_servers *s, const struct addr *addr, int status, uint64_t now_ms)
{
    for (size_t i = 0; i < SUBMIT_SERVERS; i++)
        if (s->entries[i].addr == addr)
            s->entries[i].until_ms = 0;
    /* The masters cause 401 and 501, and a proxy that passes only file ids causes 403 to 405.  Every server would respond alike. */
    if ((status >= 401 && status <= 405) || status == 501)
        s->paused_until_ms = now_ms + SUBMIT_SERVER_LIFE_MS;
}
