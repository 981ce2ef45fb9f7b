/* A small table under a mutex. */
#include "net/auth/tolerated_callers.h"

#include <pthread.h>
#include <stdio.h>

#include "needle/check.h"
#include "net/addr.h"
#include "net/sys/clock.h"
#include "net/text/jsonw.h"

#define CALLERS_MAX 32u
#define WEEK_MS     (7 * 24 * 3600000ull)

struct caller {
    char host[INET6_ADDRSTRLEN];
    uint64_t until_ms; /* 0: the place is free */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct caller callers[CALLERS_MAX];

void tolerated_callers_note(const char *peer)
{
    struct caller caller = {.until_ms = clock_mono_ms() + WEEK_MS}, *oldest = callers, *c = callers;
    struct addr a;

    snprintf(caller.host, sizeof caller.host, "%.*s", INET6_ADDRSTRLEN - 1, addr_parse(bytes_str(peer), &a) == 0 ? a.host : peer);
    pthread_mutex_lock(&lock);
    for (; c < callers + CALLERS_MAX && strcmp(c->host, caller.host) != 0; c++)
        oldest = c->until_ms < oldest->until_ms ? c : oldest;
    *(c < callers + CALLERS_MAX ? c : oldest) = caller;
    pthread_mutex_unlock(&lock);
}

void tolerated_callers_json(struct jsonw *w)
{
    pthread_mutex_lock(&lock);
    for (const struct caller *c = callers; c < callers + CALLERS_MAX; c++)
        if (c->until_ms > clock_mono_ms())
            jsonw_string(w, bytes_str(c->host));
    pthread_mutex_unlock(&lock);
}
