/* Stores planned stops as locks.  The name has the number of a location, and the token has the start and the duration. */
#include "master/planned_stops.h"

#include <stdio.h>

#include "master/master.h"
#include "needle/check.h"
#include "net/sys/system_clock.h"
#include "net/text/ascii.h"

#define NAME_PREFIX   "planned stop "
/* The time of a client's lock is that of the wall clock. */
#define LOCK_TIME     1000u
#define DURATION_BITS 24u

bool planned_stop_is_lock(const struct fsm_lock *l)
{
    return l->time_ns == LOCK_TIME && strncmp(l->name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0;
}

/* A clock that has gone back behind the start ends the stop, because repair is the safe state. */
static uint64_t seconds_left(const struct master_server *m, const struct fsm_lock *l)
{
    uint64_t began_s = l->token >> DURATION_BITS;
    uint64_t until_s = began_s + min_u64(l->token & ((1u << DURATION_BITS) - 1), PLANNED_STOP_MAX_S);
    uint64_t now_s = loop_wall_s(m->loop);

    if (now_s + CLOCK_TOLERANCE_S < began_s || now_s >= until_s)
        return 0;
    return until_s - now_s;
}

bool planned_stops_next(const struct master_server *m, uint32_t *cursor, struct planned_stop *out)
{
    const struct fsm *state = raft_cluster_fsm(m->raft);

    while (*cursor < state->lock_count) {
        const struct fsm_lock *l = &state->locks[(*cursor)++];
        uint64_t location;

        if (!planned_stop_is_lock(l) || seconds_left(m, l) == 0)
            continue;
        if (!bytes_u64(bytes_str(l->name + strlen(NAME_PREFIX)), &location))
            continue;
        if (location == 0 || location > state->location_count)
            continue;
        *out = (struct planned_stop){(uint32_t)location, state->locations[location - 1].server, seconds_left(m, l)};
        return true;
    }
    return false;
}

static uint64_t seconds_left_of_server(const struct master_server *m, const char *server)
{
    struct planned_stop stop;
    uint64_t left_s = 0;

    for (uint32_t cursor = 0; planned_stops_next(m, &cursor, &stop);)
        if (strcmp(stop.server, server) == 0)
            left_s = max_u64(left_s, stop.left_s);
    return left_s;
}

uint64_t planned_stop_delay_ms(const struct master_server *m, const char *server, uint64_t away_ms)
{
    uint64_t left_ms = 1000 * seconds_left_of_server(m, server);
    uint64_t now_ms = loop_now_ms(m->loop);

    if (left_ms == 0)
        return m->options.repair_delay_ms;
    return max_u64(m->options.repair_delay_ms, now_ms - min_u64(now_ms, away_ms) + left_ms);
}

int planned_stop_propose(struct master_server *m, uint32_t location, uint32_t seconds, raft_done_fn *done, void *arg)
{
    struct entry e = {.op = ENTRY_LOCK, .lock.time_ns = LOCK_TIME};

    CHECK(seconds <= PLANNED_STOP_MAX_S);
    (void)snprintf(e.lock.name, sizeof e.lock.name, NAME_PREFIX "%u", location);
    e.lock.token = loop_wall_s(m->loop) << DURATION_BITS | seconds;
    if (seconds == 0) /* it must also have ended for a leader whose clock is behind */
        e.lock.token = 0;
    return raft_cluster_propose(m->raft, &e, done, arg);
}

void planned_stops_sweep(struct master_server *m)
{
    const struct fsm *state = raft_cluster_fsm(m->raft);

    for (uint32_t i = 0; master_leads(m) && i < state->lock_count; i++) {
        const struct fsm_lock *l = &state->locks[i];

        if (!planned_stop_is_lock(l) || seconds_left(m, l) > 0)
            continue;
        struct entry e = {.op = ENTRY_UNLOCK, .lock = *l};

        e.lock.time_ns = 0; /* small times give that entry other meanings */
        (void)raft_cluster_propose(m->raft, &e, NULL, NULL);
    }
}
