/* The grace is a multiple of the time by which a handshake has exceeded the peer's quickest. */
#include "net/http/handshake_grace.h"

#include "needle/bytes.h"

#define DISTANCE_MAX_MS 150u /* of the quickest handshake; the rest of it counts as delay too */
#define JITTER_MS       50u
#define FACTOR          12u /* a request may wait for the handshakes of several hops */
#define GRACE_MAX_MS    6000u
#define LASTS_MS        15000u

void handshake_grace_note(struct handshake_grace *g, uint64_t took_ms, uint64_t now_ms)
{
    if (g->quickest_ms == 0 || took_ms < g->quickest_ms)
        g->quickest_ms = max_u64(took_ms, 1);
    uint64_t usual_ms = min_u64(g->quickest_ms, DISTANCE_MAX_MS) + JITTER_MS;
    uint64_t delay_ms = took_ms - min_u64(took_ms, usual_ms);

    g->grace_ms = max_u64(min_u64(FACTOR * delay_ms, GRACE_MAX_MS), handshake_grace_ms(g, now_ms) / 2);
    g->until_ms = now_ms + LASTS_MS;
}

uint64_t handshake_grace_ms(const struct handshake_grace *g, uint64_t now_ms)
{
    return now_ms < g->until_ms ? g->grace_ms : 0;
}
