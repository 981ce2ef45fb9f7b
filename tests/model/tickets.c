/* The tickets of calls to a partition (gateway/map/partitions/DESIGN.md): one slot, two changes one after the other, and attempts
 * that are delayed, duplicated or lose their response.  The map's state is durable, so a change of the holder is a lost response.
 *
 * Claims: a change runs at most once; a change that has succeeded has run; and within a session, a change never runs after the next
 * one of its slot. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { CALLS = 2, SESSIONS = 3, ATTEMPTS = 3 };

enum mistake { NONE, NEW_COUNTER, NEW_SESSION, SAME_COUNTER, ACCEPTS_LOWER, REVIVES_SESSION };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NEW_COUNTER] = {.name = "new_counter"},         /* a repetition has a new counter */
    [NEW_SESSION] = {.name = "new_session"},         /* a call that may have run moves to a new session */
    [SAME_COUNTER] = {.name = "same_counter"},       /* the next call in a slot has the counter of a cancelled one */
    [ACCEPTS_LOWER] = {.name = "accepts_lower"},     /* the map runs any counter but the last */
    [REVIVES_SESSION] = {.name = "revives_session"}, /* the map takes an ended session for a new one */
    {0},
};
static enum mistake mistake;
static int counters;

struct attempt {
    uint8_t call, session, counter; /* counter 0: none */
};

enum response { NO_RESPONSE, SUCCEEDED, REJECTED };

struct state {
    /* The caller. */
    struct attempt ticket;
    uint8_t may_have_run, awaited; /* awaited: 1 + the index of the attempt whose response it would accept */
    uint8_t response, succeeded[CALLS];
    /* An attempt stays in the network, and arrives any number of times. */
    struct attempt attempts[ATTEMPTS];
    uint8_t sent;
    /* The map. */
    uint8_t has_ended[SESSIONS], stored[SESSIONS], last_call[SESSIONS], runs[CALLS], is_reordered;
};

static void begin_call(struct state *z, int call, bool raises_counter)
{
    z->ticket.call = (uint8_t)call;
    z->ticket.counter += raises_counter;
    z->may_have_run = z->awaited = z->response = 0;
}

static bool send_attempt(void *state, int, int)
{
    struct state *z = state;

    if (z->ticket.call == CALLS || z->sent == ATTEMPTS || z->ticket.counter > counters)
        return false;
    z->may_have_run |= z->awaited != 0;
    if (z->may_have_run && mistake == NEW_COUNTER)
        z->ticket.counter++;
    z->attempts[z->sent++] = z->ticket;
    z->awaited = z->sent;
    z->response = NO_RESPONSE;
    return true;
}

static enum response serve(struct state *z, struct attempt a)
{
    if ((z->has_ended[a.session] && mistake != REVIVES_SESSION) || (a.counter < z->stored[a.session] && mistake != ACCEPTS_LOWER))
        return REJECTED;
    if (a.counter != z->stored[a.session]) {
        z->stored[a.session] = a.counter;
        z->runs[a.call]++;
        z->is_reordered |= a.call < z->last_call[a.session];
        z->last_call[a.session] = a.call;
    }
    return SUCCEEDED;
}

/* The caller gets the response to the first arrival of an attempt, or none. */
static bool deliver(void *state, int, int index)
{
    struct state *z = state;

    if (index >= z->sent)
        return false;
    enum response response = serve(z, z->attempts[index]);

    if (z->awaited == index + 1 && z->response == NO_RESPONSE)
        z->response = (uint8_t)response;
    return true;
}

static bool take_response(void *state, int, int)
{
    struct state *z = state;

    if (z->response == NO_RESPONSE || (z->response == REJECTED && z->ticket.session + 1 == SESSIONS))
        return false;
    bool moves = z->response == REJECTED && (!z->may_have_run || mistake == NEW_SESSION);

    z->succeeded[z->ticket.call] = z->response == SUCCEEDED;
    if (z->response == REJECTED)
        z->ticket.session++;
    begin_call(z, z->ticket.call + !moves, true);
    return true;
}

static bool cancel(void *state, int, int)
{
    struct state *z = state;

    if (z->ticket.call == CALLS)
        return false;
    begin_call(z, z->ticket.call + 1, mistake != SAME_COUNTER);
    return true;
}

static bool end_session(void *state, int, int session)
{
    struct state *z = state;

    z->has_ended[session] = true;
    z->stored[session] = 0;
    return true;
}

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int i = 0; i < CALLS; i++)
        if (z->runs[i] > 1 || z->succeeded[i] > z->runs[i])
            return true;
    return z->is_reordered;
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    counters = wide ? 4 : 3;
    z->ticket.counter = 1;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"sends the call, or repeats it", 1, send_attempt},
        {"has the holder receive attempt", ATTEMPTS, deliver},
        {"receives the response", 1, take_response},
        {"cancels the call", 1, cancel},
        {"has the holder end session", SESSIONS, end_session},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), 1, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
