/* What all parts of an open map do with its shared state. */
#include "gateway/map/state.h"

static void wake_at(struct map *m, uint64_t at_ms)
{
    if (loop_timer_pending(&m->timer) && m->wake_ms <= at_ms)
        return;
    m->wake_ms = at_ms;
    loop_timer_set(&m->timer, at_ms - min_u64(at_ms, loop_now_ms(m->loop)));
}

void lsm_wake(struct map *m)
{
    wake_at(m, 0);
}

bool lsm_time_has_come(struct map *m, uint64_t at_ms)
{
    if (loop_now_ms(m->loop) >= at_ms)
        return true;
    wake_at(m, at_ms);
    return false;
}

bool lsm_succeeded(struct map *m, int rc)
{
    if (rc != 0 && m->state < MAP_ENDING) {
        m->rc = rc;
        m->state = MAP_ENDING;
        journal_abort(m->journal);
    }
    return rc == 0;
}
