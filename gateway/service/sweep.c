/* Schedules the steps of the sweep's jobs. */
#include "gateway/service/sweep.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/service/readers.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define STEP_ROWS  512u
#define BATCH_MS   100u /* garbage that is due at once is collected for this long */
#define DAY_S      86400u
#define OVERDUE_MS (UINT64_C(3600) * 1000)

/* Times are those of clock_mono_ms(). */
struct job {
    uint64_t due_ms; /* of the next pass */
    bool is_in_pass;
    struct sweep_step state; /* after the last step that has committed */
};

struct sweep {
    struct sweep_options options;
    struct loop_timer timer;
    uint64_t settled_ms;
    struct readers readers;
    struct job jobs[SWEEP_JOBS_MAX];
    uint32_t job_count;
    bool is_stopped, is_running;

    /* The step that is running, or was the last. */
    uint32_t job;
    struct map_call call;
    struct sweep_step step;

    alignas(max_align_t) char sums[]; /* of that step, and of each job */
};

/* ---- scheduling ---- */

static uint64_t next_step_ms(const struct job *job)
{
    return job->is_in_pass ? 0 : job->due_ms;
}

static void schedule(struct sweep *s)
{
    uint64_t due_ms = SWEEP_NEVER, now_ms = clock_mono_ms();

    for (size_t i = 0; i < s->job_count; i++)
        due_ms = min_u64(due_ms, next_step_ms(&s->jobs[i]));
    if (!s->is_stopped && !s->is_running && due_ms != SWEEP_NEVER)
        loop_timer_set(&s->timer, due_ms > now_ms ? due_ms - now_ms : 0);
}

void sweep_wake(struct sweep *s, uint32_t job, uint64_t ms)
{
    uint64_t due_ms = clock_mono_ms() + ms;

    if (s != NULL && ms != SWEEP_NEVER && due_ms < s->jobs[job].due_ms) {
        s->jobs[job].due_ms = due_ms;
        schedule(s);
    }
}

void sweep_note_garbage(struct sweep *s, uint32_t job, uint64_t time_ms)
{
    sweep_wake(s, job, time_ms == 0 ? BATCH_MS : clock_interval_ms(SWEEP_POLL_MS));
}

/* ---- steps ---- */

uint64_t sweep_expiry_time_ms(double undo_days)
{
    return cluster_clock_expiry_for_ns((uint64_t)(undo_days * DAY_S) * NS_PER_S) / NS_PER_MS;
}

/* Each of the two keeps its own memory for the sums. */
static void copy_step(const struct sweep *s, struct sweep_step *to, const struct sweep_step *from)
{
    void *sums = memcpy(to->sums, from->sums, s->options.sums_bytes);

    *to = *from;
    to->sums = sums;
}

static int run_step(struct map_call *call, struct map_txn *map)
{
    struct sweep *s = CONTAINER_OF(call, struct sweep, call);
    uint64_t now_ms = clock_mono_ms();

    copy_step(s, &s->step, &s->jobs[s->job].state);
    s->step.settles_in_ms = s->settled_ms > now_ms ? s->settled_ms - now_ms : 0;
    s->step.continues = s->step.has_failed_row = false;
    s->step.overdue_ms = s->step.failed_after = 0;
    return s->options.step(s->options.arg, s->job, map, &s->step);
}

/* A row that cannot be decoded must not block those behind it.  The rows before it get a step of their own, and the next one that
 * fails on it skips it. */
static void skip_corrupt_row(struct sweep *s, struct sweep_step *state)
{
    if (s->step.failed_after > 0) {
        state->limit = s->step.failed_after;
        return;
    }
    log_error("%s partition %" PRIu32 ": cannot %s completely, because a row is corrupt; run `dfs %s check`", s->options.service,
              s->options.index, s->options.jobs[s->job], s->options.service);
    state->position = s->step.position;
    row_add_byte(&state->position, 0);
    state->wait_ms = min_u64(state->wait_ms, clock_interval_ms(SWEEP_POLL_MS));
}

/* Between two steps. */
static void sweep_verify(const struct sweep *s)
{
    bool has_work = false;

    for (const struct job *job = s->jobs; job < s->jobs + s->job_count; job++) {
        CHECK(!job->is_in_pass || (job->state.limit > 0 && job->state.position.n <= ROW_KEY_MAX));
        has_work |= next_step_ms(job) != SWEEP_NEVER;
    }
    CHECK(has_work == loop_timer_pending(&s->timer));
}

static void on_step_done(struct map_call *call, int rc, struct bytes)
{
    struct sweep *s = CONTAINER_OF(call, struct sweep, call);
    struct job *job = &s->jobs[s->job];

    CHECK(s->is_running && job->is_in_pass);
    s->is_running = false;
    if (rc == DFS_ESTALE || s->is_stopped)
        return;
    if (rc == 0) {
        copy_step(s, &job->state, &s->step);
        job->state.limit = STEP_ROWS;
        job->is_in_pass = s->step.continues;
        if (!job->is_in_pass && s->options.completed != NULL)
            s->options.completed(s->options.arg, s->job, &job->state);
    } else if (rc == DFS_ECORRUPT && s->step.has_failed_row) {
        skip_corrupt_row(s, &job->state);
    } else {
        log_warning("%s partition %" PRIu32 ": cannot %s: %s", s->options.service, s->options.index, s->options.jobs[s->job],
                    dfs_err_text(rc));
        job->state.wait_ms = clock_interval_ms(SWEEP_POLL_MS);
        job->is_in_pass = false;
    }
    if (!job->is_in_pass)
        sweep_wake(s, s->job, job->state.wait_ms);
    schedule(s);
    if (verify_enabled)
        sweep_verify(s);
}

static void start_step(struct sweep *s)
{
    struct job *job = &s->jobs[s->job];

    CHECK(!s->is_running && !s->is_stopped);
    if (!job->is_in_pass) {
        void *sums = memset(job->state.sums, 0, s->options.sums_bytes);

        job->state = (struct sweep_step){.day_s = s->options.day_s, .limit = STEP_ROWS, .wait_ms = SWEEP_NEVER, .sums = sums};
        job->due_ms = SWEEP_NEVER;
        job->is_in_pass = true;
    }
    s->is_running = true;
    s->step.has_failed_row = false;
    s->call = (struct map_call){.run = run_step, .done = on_step_done};
    int rc = map_start(s->options.map, &s->call);
    if (rc != 0)
        on_step_done(&s->call, rc, BYTES_NONE);
}

/* The jobs that are due take turns. */
static void on_timer(void *arg)
{
    struct sweep *s = arg;

    for (size_t i = 0; i < s->job_count; i++) {
        s->job = (s->job + 1) % s->job_count;
        if (next_step_ms(&s->jobs[s->job]) <= clock_mono_ms()) {
            start_step(s);
            return;
        }
    }
    schedule(s);
}

int sweep_scan(struct map_txn *t, struct bytes prefix, const struct sweep_step *step, struct map_cursor **out)
{
    struct row_key end;

    return map_scan(t, step->position.n != 0 ? bytes_of(step->position.p, step->position.n) : prefix, row_after(&end, prefix), out);
}

static int set_position(struct sweep_step *step, struct bytes row)
{
    if (row.n >= ROW_KEY_MAX)
        return DFS_ECORRUPT;
    memcpy(step->position.p, row.p, row.n);
    step->position.n = row.n;
    return 0;
}

int sweep_continue_at(struct sweep_step *step, struct bytes row)
{
    step->continues = true;
    return set_position(step, row);
}

int sweep_fail_at(struct sweep_step *step, struct bytes row, uint32_t visited, int rc)
{
    step->has_failed_row = set_position(step, row) == 0;
    step->failed_after = visited;
    return rc;
}

/* ---- readers ---- */

void sweep_note_read(struct sweep *s, uint64_t body)
{
    uint64_t now_ms = clock_mono_ms();

    if (s != NULL)
        readers_add(&s->readers, body, now_ms, now_ms + clock_interval_ms(SWEEP_SILENCE_MS));
}

bool sweep_is_read(const struct sweep *s, uint64_t body)
{
    return s != NULL && readers_have(&s->readers, body, clock_mono_ms());
}

/* ---- starting and stopping ---- */

int sweep_new(const struct sweep_options *o, struct sweep **out)
{
    struct sweep *s = calloc(1, sizeof *s + (SWEEP_JOBS_MAX + 1) * o->sums_bytes);

    if (s == NULL)
        return DFS_ENOMEM;
    s->options = *o;
    s->step.sums = s->sums;
    for (; s->job_count < SWEEP_JOBS_MAX && o->jobs[s->job_count] != NULL; s->job_count++)
        s->jobs[s->job_count].state.sums = s->sums + (s->job_count + 1) * o->sums_bytes;
    s->settled_ms = clock_mono_ms() + clock_interval_ms(SWEEP_SILENCE_MS);
    loop_timer_init(&s->timer, o->loop, on_timer, s);
    schedule(s);
    *out = s;
    return 0;
}

void sweep_stop(struct sweep *s)
{
    if (s == NULL)
        return;
    s->is_stopped = true;
    loop_timer_cancel(&s->timer);
}

void sweep_free(struct sweep *s)
{
    if (s == NULL)
        return;
    loop_timer_release(&s->timer);
    readers_release(&s->readers);
    free(s);
}

bool sweep_is_in_pass(const struct sweep *s, uint32_t job)
{
    return s->jobs[job].is_in_pass;
}

uint64_t sweep_overdue_ms(const struct sweep *s, uint32_t job)
{
    const struct job *j = &s->jobs[job];

    return j->is_in_pass && j->state.overdue_ms >= OVERDUE_MS ? j->state.overdue_ms : 0;
}
