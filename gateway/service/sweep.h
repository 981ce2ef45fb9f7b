/* Schedules the background work of a partition's holder, such as closing silent grants and working off the garbage queue.  The
 * map's loop.
 *
 * Each job makes passes over its rows.  A pass consists of steps, and each step is one bounded transaction.  Only one step of a
 * partition is under way at a time, so requests wait for at most one of them.  A job without work has no timer. */
#ifndef DFS_GATEWAY_SERVICE_SWEEP_H
#define DFS_GATEWAY_SERVICE_SWEEP_H

#include "gateway/map/map.h"
#include "gateway/service/row_key.h"

/* For this long after its last sign of life, a grant stays open and a body that is being read stays.  A new holder has seen no such
 * signs yet, and waits as long.  Pass it through clock_interval_ms(). */
#define SWEEP_SILENCE_MS (UINT64_C(15) * 60 * 1000)
/* The longest pause of a job that has failed, or has garbage waiting, so that a full store or a changed clock is noticed. */
#define SWEEP_POLL_MS    60000u
#define SWEEP_NEVER      UINT64_MAX
#define SWEEP_JOBS_MAX   10u

struct sweep;
struct sweep_step;

struct sweep_options {
    struct loop *loop;
    struct map *map;
    const char *service; /* "s3"; for messages, as is the index */
    uint32_t index;
    uint32_t day_s; /* passed on to the steps */
    /* The jobs are numbered by their place in this list, which ends at the first NULL.  A name follows "cannot" in a message. */
    const char *jobs[SWEEP_JOBS_MAX];
    size_t sums_bytes; /* of sweep_step.sums; may be 0 */
    /* Runs a step of a job as a transaction; see map_call.run(). */
    int (*step)(void *arg, uint32_t job, struct map_txn *map, struct sweep_step *step);
    /* The last step of a pass has committed.  May be NULL. */
    void (*completed)(void *arg, uint32_t job, const struct sweep_step *step);
    void *arg;
};

/* Every job begins with a pass.  The options are copied, and what they point to is borrowed.  DFS_ENOMEM. */
int sweep_new(const struct sweep_options *o, struct sweep **out);
/* Starts no further transaction.  NULL is allowed. */
void sweep_stop(struct sweep *s);
/* After all transactions have ended.  NULL is allowed. */
void sweep_free(struct sweep *s);
/* Whether the job has begun a pass and not ended it. */
bool sweep_is_in_pass(const struct sweep *s, uint32_t job);
/* How far the job's pass is behind, if that is an hour or more.  Otherwise 0. */
uint64_t sweep_overdue_ms(const struct sweep *s, uint32_t job);

/* A transaction may call the following, because a repetition does no harm.  All accept NULL, for a holder without a sweep. */

/* Makes the job begin a pass within `ms`, or after the pass that is under way. */
void sweep_wake(struct sweep *s, uint32_t job, uint64_t ms);
/* The same for an entry with this time that has been added to the job's garbage queue.  One with the time 0 is due at once. */
void sweep_note_garbage(struct sweep *s, uint32_t job, uint64_t time_ms);
/* Keeps the sweep away from a body for SWEEP_SILENCE_MS.  A body is any number that is unique in the partition. */
void sweep_note_read(struct sweep *s, uint64_t body);
/* Whether a reader has recently asked for this body. */
bool sweep_is_read(const struct sweep *s, uint64_t body);

/* ---- for the jobs ---- */

/* What a step gets and leaves.  Its changes are kept only if its transaction commits. */
struct sweep_step {
    uint32_t day_s;         /* the length of a day, which tests shorten */
    uint64_t settles_in_ms; /* until the wait of a new holder ends */
    uint32_t limit;         /* of the rows to visit */

    /* These are kept through a pass, which begins with an empty position and SWEEP_NEVER. */
    struct row_key position; /* the first row to visit */
    uint64_t wait_ms;        /* from the end of this pass to the next one */
    uint64_t early_bytes;    /* of the trash that was removed before its time, because the store is full */
    void *sums;              /* what the job adds up; it begins as zeros */

    /* These begin as 0 in each step. */
    bool continues;        /* the pass has another step */
    uint64_t overdue_ms;   /* how long the oldest row that this step has worked on had been due */
    uint32_t failed_after; /* see sweep_fail_at() */
    bool has_failed_row;
};

/* The expiry time (net/clock/cluster_clock.h) for a trash that is kept for `undo_days`. */
uint64_t sweep_expiry_time_ms(double undo_days);
/* A cursor over the rows that begin with `prefix`, from the step's position on. */
int sweep_scan(struct map_txn *t, struct bytes prefix, const struct sweep_step *step, struct map_cursor **out);
/* Ends the step; the next one begins with `row`.  DFS_ECORRUPT: no row has so long a key. */
int sweep_continue_at(struct sweep_step *step, struct bytes row);
/* Notes that the work on `row` has failed, after that on `visited` others.  If the data is corrupt, the pass then goes on without
 * that row.  Returns rc. */
int sweep_fail_at(struct sweep_step *step, struct bytes row, uint32_t visited, int rc);

#endif
