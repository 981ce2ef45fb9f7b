/* Keeps the last offset of each host. */
#include "net/wrong_clocks.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "net/sys/system_clock.h"

/* Longer than a rejected server or a gateway waits before it calls again. */
#define KEPT_MS 15000u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct wrong_clock entries[WRONG_CLOCKS_MAX];

static struct wrong_clock *entry_for_locked(const struct wrong_clock *clock)
{
    struct wrong_clock *oldest = entries;

    for (struct wrong_clock *e = entries; e < entries + WRONG_CLOCKS_MAX; e++) {
        if (e->source == clock->source && strcmp(e->host, clock->host) == 0)
            return e;
        if (e->noted_ms < oldest->noted_ms)
            oldest = e;
    }
    return oldest;
}

void wrong_clocks_note(const char *host, enum wrong_clock_source source, int64_t offset_s)
{
    struct wrong_clock clock = {.source = source, .offset_s = offset_s, .noted_ms = clock_mono_ms()};

    (void)snprintf(clock.host, sizeof clock.host, "%s", host);
    pthread_mutex_lock(&lock);
    *entry_for_locked(&clock) = clock;
    pthread_mutex_unlock(&lock);
}

uint32_t wrong_clocks_list(struct wrong_clock out[WRONG_CLOCKS_MAX])
{
    uint32_t count = 0;

    pthread_mutex_lock(&lock);
    for (const struct wrong_clock *e = entries; e < entries + WRONG_CLOCKS_MAX; e++)
        if (e->host[0] != '\0' && clock_mono_ms() - e->noted_ms < KEPT_MS)
            out[count++] = *e;
    pthread_mutex_unlock(&lock);
    return count;
}

struct phrase phrase_clock_offset(int64_t offset_s)
{
    struct phrase span = phrase_span(clock_round_offset_s((uint64_t)llabs(offset_s))), p;

    (void)snprintf(p.text, sizeof p.text, "%.40s %s the cluster's time", span.text, offset_s > 0 ? "ahead of" : "behind");
    return p;
}
