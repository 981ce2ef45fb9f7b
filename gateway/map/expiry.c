/* Ends idle sessions and drops the pins of abandoned checks, from time to time. */
#include "gateway/map/state.h"

#include "needle/check.h"
#include "net/sys/clock.h"

#define EXPIRY_INTERVAL_MS 600000u
#define CHECK_PIN_S 86400u

static int expire(struct map_call *call, struct map_txn *t)
{
    return lsm_sessions_expire(t, &CONTAINER_OF(call, struct lsm_expiry, call)->has_more);
}

static void on_expired(struct map_call *call, int rc, struct bytes)
{
    struct map *m = CONTAINER_OF(call, struct map, expiry.call);

    m->expiry.is_running = false;
    if (rc == 0 && m->expiry.has_more)
        m->expiry.next_ms = loop_now_ms(m->loop);
    lsm_wake(m);
}

void lsm_expiry_step(struct map *m)
{
    struct lsm_expiry *e = &m->expiry;
    uint64_t later_ms = loop_now_ms(m->loop) + clock_interval_ms(EXPIRY_INTERVAL_MS);

    if (e->next_ms == 0)
        e->next_ms = later_ms;
    if (e->is_running || !lsm_time_has_come(m, e->next_ms))
        return;
    e->next_ms = later_ms;
    journal_expire_pins(m->journal, MAP_CHECK_PIN_PREFIX, CHECK_PIN_S);
    e->call = (struct map_call){.run = expire, .done = on_expired};
    e->is_running = map_start(m, &e->call) == 0;
}
