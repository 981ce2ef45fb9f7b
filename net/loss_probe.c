/* Polls its connections at each step, so that it needs no events of its own. */
#include "net/loss_probe.h"

#include <errno.h>
#include <string.h>

#include "net/sys/sock.h"

#define LOSS_POINTS   3
#define LOSSY_POINTS  30 /* at 5 % loss in each direction, fewer than one test in ten million gets there */
#define MOST_POINTS   45 /* so the verdict ends within 5 s of the fault */
#define SOUND_POINTS  (-5)
#define RUN_COUNTED   6u
#define RUN_OF_OUTAGE 30u

#define OVERDUE_MS  400u /* longer than a round trip to another continent */
#define LOST_MS     800u
#define REPEATED_MS 1000u /* TCP has then sent its request again */
#define REST_MS     1000u /* between two tests, because a peer that is merely busy is suspected all the time */

#define RETRANSMISSION_MS 190u /* TCP waits 200 ms at least, by a coarse clock */
#define SLOW_CALLS        2u   /* the first may have needed a new connection */
#define QUICK_CALLS       20u

static_assert(RUN_COUNTED < LOSSY_POINTS / LOSS_POINTS, "one interruption must not make a link lossy");
static_assert(LOSS_TRIALS_MAX > LOST_MS / LOSS_PROBE_STEP_MS, "the trials that are pending together must fit");

bool loss_score_add(struct loss_score *s, enum trial_result result)
{
    if (result == TRIAL_VOID)
        return true;
    s->losses_in_a_row = result == TRIAL_LOST ? s->losses_in_a_row + 1 : 0;
    if (result == TRIAL_LATE && s->points > 0)
        s->points = 0;
    else if (result != TRIAL_LOST)
        s->points--;
    else if (s->losses_in_a_row <= RUN_COUNTED)
        s->points = s->points + LOSS_POINTS < MOST_POINTS ? s->points + LOSS_POINTS : MOST_POINTS;
    s->is_lossy = s->points >= LOSSY_POINTS || (s->is_lossy && s->points > 0);
    return s->points > SOUND_POINTS && s->losses_in_a_row < RUN_OF_OUTAGE;
}

/* A refusal has made the round trip too.  Any other error says that the host is gone, which ends like an outage. */
static enum trial_result look_at(struct loss_trial *t, uint64_t now_ms)
{
    struct sock s = {.fd = t->fd};
    struct sockaddr_storage peer;
    int error = sock_connect_error(&s);
    uint64_t age_ms = now_ms - t->began_ms;

    if (error == ECONNREFUSED || (error == 0 && sock_other_name(t->fd, &peer) == 0)) {
        if (age_ms >= REPEATED_MS) /* this process has been stalled */
            return TRIAL_VOID;
        return t->pending_ms >= OVERDUE_MS ? TRIAL_LATE : TRIAL_PASSED;
    }
    t->pending_ms = (uint32_t)min_u64(age_ms, LOST_MS);
    return error != 0 || age_ms >= LOST_MS ? TRIAL_LOST : TRIAL_PENDING;
}

/* Returns false if this host cannot even try, as when it is out of descriptors. */
static bool begin_trial(struct loss_probe *p, uint64_t now_ms)
{
    if (p->count == LOSS_TRIALS_MAX)
        return true;
    int fd = sock_connect(&p->to.any, addr_socket_len(&p->to));

    if (fd != -1)
        p->trials[p->count++] = (struct loss_trial){.fd = fd, .result = TRIAL_PENDING, .began_ms = now_ms};
    return fd != -1;
}

void loss_probe_start(struct loss_probe *p, const union addr_socket *to, uint64_t now_ms)
{
    if (p->is_running || (p->ended_ms != 0 && now_ms < p->ended_ms + REST_MS))
        return;
    *p = (struct loss_probe){.is_running = true, .to = *to};
}

void loss_probe_note_call(struct loss_probe *p, uint64_t took_ms)
{
    bool is_slow = took_ms >= p->trip_ms + RETRANSMISSION_MS;

    p->slow_calls += is_slow && p->slow_calls < SLOW_CALLS;
    p->quick_calls_in_a_row = is_slow ? 0 : p->quick_calls_in_a_row + 1;
}

bool loss_probe_has_verdict(const struct loss_probe *p)
{
    return p->score.is_lossy && p->slow_calls == SLOW_CALLS;
}

void loss_probe_step(struct loss_probe *p, uint64_t now_ms)
{
    bool goes_on = p->quick_calls_in_a_row < QUICK_CALLS;

    if (!p->is_running)
        return;
    for (struct loss_trial *t = p->trials; t < p->trials + p->count; t++) {
        if (t->result != TRIAL_PENDING)
            continue;
        t->result = look_at(t, now_ms);
        if (t->result == TRIAL_PASSED)
            p->trip_ms = t->pending_ms;
        if (t->result != TRIAL_PENDING)
            sock_drop(t->fd);
    }
    while (goes_on && p->count > 0 && p->trials[0].result != TRIAL_PENDING) {
        goes_on = loss_score_add(&p->score, p->trials[0].result);
        p->count--;
        memmove(p->trials, p->trials + 1, p->count * sizeof *p->trials);
    }
    if (goes_on && begin_trial(p, now_ms))
        return;
    loss_probe_stop(p);
    p->ended_ms = now_ms;
}

void loss_probe_stop(struct loss_probe *p)
{
    for (const struct loss_trial *t = p->trials; t < p->trials + p->count; t++)
        if (t->result == TRIAL_PENDING)
            sock_drop(t->fd);
    *p = (struct loss_probe){0};
}
