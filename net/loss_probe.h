/* Finds a link that loses so many packets that work on it stalls, although most calls succeed in the end.
 *
 * The time of a call cannot show that.  TCP doubles its wait after each loss, so a few calls are late at 5 % loss too, and a busy
 * peer is late without any loss.  This probe opens an empty connection at each step instead.  The peer's kernel responds to it, and
 * TCP repeats it only after a second, so each is an independent trial of one round trip.
 *
 * A loss adds three to a score and a success subtracts one, so the score rises if more than a quarter of the round trips fail.
 * That is a sequential probability ratio test.  It takes about 4 s at 30 % loss in each direction, and half a second on a sound
 * link.  Only the beginning of a run of losses counts, so that one interruption is not taken for a lossy link.  A late success
 * shows a long queue, in which the others may merely wait, and clears the score.
 *
 * A firewall or a full accept queue may drop only new connections.  So the verdict also needs calls on an established connection
 * that were slow, and a run of quick ones ends the test.
 *
 * Times are readings of the monotonic clock.  One thread at a time. */
#ifndef DFS_NET_LOSS_PROBE_H
#define DFS_NET_LOSS_PROBE_H

#include <stdint.h>

#include "net/addr.h"

#define LOSS_PROBE_STEP_MS 100u
#define LOSS_TRIALS_MAX    10u

enum trial_result { TRIAL_PENDING, TRIAL_PASSED, TRIAL_LATE, TRIAL_LOST, TRIAL_VOID };

/* Zeroed, nothing has been tried. */
struct loss_score {
    int32_t points;
    uint32_t losses_in_a_row;
    bool is_lossy;
};

/* Counts the next trial.  Returns false when the test is over, because the link is sound or is down altogether.  Pure. */
bool loss_score_add(struct loss_score *s, enum trial_result result);

/* Embedded, and zeroed before use.  The owner may read is_running. */
struct loss_probe {
    bool is_running;
    struct loss_score score;
    union addr_socket to;
    uint64_t ended_ms;
    uint32_t trip_ms; /* the pending_ms of the last trial that has passed */
    uint32_t slow_calls, quick_calls_in_a_row;
    uint32_t count;
    struct loss_trial {
        int fd; /* while it is pending */
        enum trial_result result;
        uint32_t pending_ms; /* its age when it was last seen pending */
        uint64_t began_ms;
    } trials[LOSS_TRIALS_MAX]; /* the oldest first */
};

/* Begins a test of the link to that address, unless one is running or has just ended. */
void loss_probe_start(struct loss_probe *p, const union addr_socket *to, uint64_t now_ms);
/* A small call to that address has ended after so long.  The owner makes a few of them each second while the test runs. */
void loss_probe_note_call(struct loss_probe *p, uint64_t took_ms);
/* Whether the running test has found the link lossy. */
bool loss_probe_has_verdict(const struct loss_probe *p);
/* Call it every LOSS_PROBE_STEP_MS.  It does nothing unless a test is running. */
void loss_probe_step(struct loss_probe *p, uint64_t now_ms);
/* Ends the test without a verdict, and closes its connections. */
void loss_probe_stop(struct loss_probe *p);

#endif
