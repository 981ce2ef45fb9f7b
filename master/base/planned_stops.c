/* Stores planned stops as locks.  The name has the number of a location or the id of a master, and the token has the start and
 * the duration.  The client is a number that tells the process from its successor: dividing_ms, or the master's incarnation.
 * A lock that release 0.6.0 has stored has no client and no message. */
#include "master/base/planned_stops.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/base/master_node.h"
#include "master/topology/topology.h"
#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/system_clock.h"
#include "net/text/ascii.h"

#define NAME_PREFIX   "planned stop "
#define HOST_MESSAGE  "host"
/* The time of a client's lock is that of the wall clock. */
#define LOCK_TIME     1000u
#define DURATION_BITS 24u

bool planned_stop_is_lock(const struct fsm_lock *l)
{
    return l->time_ns == LOCK_TIME && strncmp(l->name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0;
}

/* A clock that has gone back behind the start ends the stop, because repair is the safe state. */
static uint64_t seconds_left(const struct loop *loop, const struct fsm_lock *l)
{
    uint64_t began_s = l->token >> DURATION_BITS;
    uint64_t until_s = began_s + min_u64(l->token & ((1u << DURATION_BITS) - 1), PLANNED_STOP_MAX_S);
    uint64_t now_s = loop_wall_s(loop);

    if (now_s + CLOCK_TOLERANCE_S < began_s || now_s >= until_s)
        return 0;
    return until_s - now_s;
}

bool planned_stops_next(const struct planned_stops *stops, uint32_t *cursor, struct planned_stop *out)
{
    const struct fsm *state = raft_cluster_fsm(stops->raft);

    while (*cursor < state->lock_count) {
        const struct fsm_lock *l = &state->locks[(*cursor)++];
        uint64_t location;

        if (!planned_stop_is_lock(l) || seconds_left(stops->loop, l) == 0)
            continue;
        if (!bytes_u64(bytes_str(l->name + strlen(NAME_PREFIX)), &location))
            continue;
        if (location == 0 || location > state->location_count)
            continue;
        *out = (struct planned_stop){.location = (uint32_t)location,
                                     .server = state->locations[location - 1].server,
                                     .left_s = seconds_left(stops->loop, l),
                                     .includes_host = strcmp(l->message, HOST_MESSAGE) == 0};
        if (!bytes_u64(bytes_str(l->client), &out->dividing_ms))
            out->dividing_ms = 1000 * (l->token >> DURATION_BITS);
        return true;
    }
    return false;
}

/* 0 unless it is up.  A server that reports no uptime counts from its registration. */
static uint64_t uptime_ms_of(struct planned_stops *stops, const char *server)
{
    const struct data_node *n = topology_node_at(stops->topology, bytes_str(server));

    if (n == NULL || !n->up)
        return 0;
    return min_u64(n->uptime_ms, INT64_MAX) + loop_now_ms(stops->loop) - n->up_ms + 1;
}

static uint64_t wall_ms_before(uint64_t ms)
{
    uint64_t now_ms = clock_wall_ns() / NS_PER_MS;

    return now_ms - min_u64(now_ms, ms);
}

bool planned_stop_is_pending(struct planned_stops *stops, const struct planned_stop *stop)
{
    uint64_t uptime_ms = uptime_ms_of(stops, stop->server);

    return uptime_ms == 0 || wall_ms_before(uptime_ms) < stop->dividing_ms;
}

static struct fsm_lock lock_of_master(const struct raft_member *member)
{
    struct fsm_lock l = {0};

    (void)snprintf(l.name, sizeof l.name, NAME_PREFIX "of master %" PRIu64, member->id);
    (void)snprintf(l.client, sizeof l.client, "%" PRIu64, member->incarnation);
    return l;
}

bool planned_stop_is_pending_for(const struct planned_stops *stops, const struct raft_member *member)
{
    struct fsm_lock own = lock_of_master(member);
    const struct fsm_lock *l = fsm_lock(raft_cluster_fsm(stops->raft), own.name);

    return l != NULL && planned_stop_is_lock(l) && seconds_left(stops->loop, l) > 0 &&
           (!member->up || strcmp(l->client, own.client) == 0);
}

static uint64_t seconds_left_of_server(const struct planned_stops *stops, const char *server)
{
    struct planned_stop stop;
    uint64_t left_s = 0;

    for (uint32_t cursor = 0; planned_stops_next(stops, &cursor, &stop);)
        if (strcmp(stop.server, server) == 0)
            left_s = max_u64(left_s, stop.left_s);
    return left_s;
}

uint64_t planned_stop_delay_ms(const struct planned_stops *stops, const char *server, uint64_t away_ms)
{
    uint64_t left_ms = 1000 * seconds_left_of_server(stops, server);
    uint64_t now_ms = loop_now_ms(stops->loop);

    if (left_ms == 0)
        return stops->self->options.repair_delay_ms;
    return max_u64(stops->self->options.repair_delay_ms, now_ms - min_u64(now_ms, away_ms) + left_ms);
}

static int propose(struct planned_stops *stops, const struct fsm_lock *lock, uint32_t seconds, raft_done_fn *done, void *arg)
{
    struct entry e = {.op = ENTRY_LOCK, .lock = *lock};

    CHECK(seconds <= PLANNED_STOP_MAX_S);
    e.lock.time_ns = LOCK_TIME;
    e.lock.token = loop_wall_s(stops->loop) << DURATION_BITS | seconds;
    if (seconds == 0) /* it must also have ended for a leader whose clock is behind */
        e.lock.token = 0;
    return raft_cluster_propose(stops->raft, &e, done, arg);
}

/* The dividing time is the middle of the process's life so far, so that a later leader's clock may differ by half of that. */
int planned_stop_propose(struct planned_stops *stops, uint32_t location, uint32_t seconds, bool includes_host, raft_done_fn *done,
                         void *arg)
{
    const char *server = raft_cluster_fsm(stops->raft)->locations[location - 1].server;
    struct fsm_lock l = {0};

    (void)snprintf(l.name, sizeof l.name, NAME_PREFIX "%u", location);
    (void)snprintf(l.client, sizeof l.client, "%" PRIu64, wall_ms_before(uptime_ms_of(stops, server) / 2));
    (void)snprintf(l.message, sizeof l.message, "%s", includes_host ? HOST_MESSAGE : "");
    return propose(stops, &l, seconds, done, arg);
}

int planned_stop_propose_for(struct planned_stops *stops, const struct raft_member *member, uint32_t seconds, raft_done_fn *done,
                             void *arg)
{
    struct fsm_lock l = lock_of_master(member);

    return propose(stops, &l, seconds, done, arg);
}

void planned_stops_sweep(struct planned_stops *stops)
{
    const struct fsm *state = raft_cluster_fsm(stops->raft);

    for (uint32_t i = 0; master_leads(stops->self) && i < state->lock_count; i++) {
        const struct fsm_lock *l = &state->locks[i];

        if (!planned_stop_is_lock(l) || seconds_left(stops->loop, l) > 0)
            continue;
        struct entry e = {.op = ENTRY_UNLOCK, .lock = *l};

        e.lock.time_ns = 0; /* small times give that entry other meanings */
        (void)raft_cluster_propose(stops->raft, &e, NULL, NULL);
    }
}
