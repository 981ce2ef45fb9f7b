/* Phases on a load client. */
#include "bench/records/record_run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/load/interrupt.h"
#include "bench/objects/objects_source.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define WAIT_STEP_MS 20u /* between looks at whether to stop, while waiting for the start */

struct record_run {
    struct record_run_options o;
    struct record_set *set;
    struct load *load; /* of load_jobs slots, or NULL */
    uint32_t load_jobs;
    bool stopped;      /* atomic */
    int list_rc;       /* why the list could not be written, when it could not */
    struct object_list own; /* without a list: needles of writes without an answer, in memory alone */
};

int record_run_new(const struct record_run_options *o, struct record_run **out, char error[RECORD_ERROR_MAX])
{
    struct record_run *r = calloc(1, sizeof *r);
    int rc = r != NULL ? 0 : DFS_ENOMEM;

    if (rc == 0) {
        object_list_init(&r->own);
        r->o = *o;
        rc = record_set_new(&o->plan, &r->set);
    }
    if (rc != 0) {
        snprintf(error, RECORD_ERROR_MAX, "no memory for the ids of %" PRIu64 " needles", record_plan_need(&o->plan).needles);
        record_run_free(r);
        return rc;
    }
    *out = r;
    return 0;
}

void record_run_free(struct record_run *r)
{
    if (r == NULL)
        return;
    load_free(r->load);
    record_set_free(r->set);
    object_list_release(&r->own);
    free(r);
}

const struct record_set *record_run_set(const struct record_run *r)
{
    return r->set;
}

const struct load *record_run_load(const struct record_run *r)
{
    return r->load;
}

void record_run_stop(struct record_run *r)
{
    __atomic_store_n(&r->stopped, true, __ATOMIC_RELAXED);
    record_set_stop(r->set);
}

/* As many slots as jobs, so that the jobs spread over all threads. */
static int prepare_load(struct record_run *r, uint32_t jobs, char error[RECORD_ERROR_MAX])
{
    struct load_options o = {
        .masters = r->o.masters,
        .collection = r->o.collection,
        .replication = r->o.replication,
        .fsync = r->o.fsync,
        .use_public_url = r->o.use_public_url,
        .no_verify = r->o.no_verify,
        .timeout_ms = r->o.timeout_ms,
        .slots = jobs,
        .loops = r->o.loops,
        .seed = r->o.plan.seed,
        .object_bytes_max = r->o.plan.needle_bytes,
    };
    char why[LOAD_ERROR_MAX];
    int rc;

    if (r->load != NULL && r->load_jobs == jobs)
        return 0;
    load_free(r->load);
    r->load = NULL;
    rc = load_new(&o, &r->load, why);
    if (rc != 0) {
        r->load = NULL;
        snprintf(error, RECORD_ERROR_MAX, "%s", why);
    }
    r->load_jobs = jobs;
    return rc;
}

static void wait_for_start(struct record_run *r, uint64_t start_ns)
{
    for (;;) {
        uint64_t now = clock_mono_ns(), left_ms = now < start_ns ? (start_ns - now + 999999u) / 1000000u : 0;
        if (left_ms == 0 || __atomic_load_n(&r->stopped, __ATOMIC_RELAXED))
            return;
        clock_sleep_ms(left_ms < WAIT_STEP_MS ? left_ms : WAIT_STEP_MS);
    }
}

static void tell_load(const struct record_run *r, enum record_step step, struct load *l)
{
    if (r->o.on_load != NULL && step != RECORD_DELETE)
        r->o.on_load(l);
}

/* ---- the source of new needles: that of the set, with a list ---- */

static struct object_list *list_of(struct record_run *r)
{
    return r->o.list != NULL ? r->o.list : &r->own;
}

static enum load_next next_listed(void *arg, uint32_t slot, struct load_op *op)
{
    struct record_run *r = arg;
    struct load_source set = record_set_source(r->set);

    return r->list_rc == 0 ? set.next(set.arg, slot, op) : LOAD_NO_MORE;
}

static void done_listed(void *arg, uint32_t slot, const struct load_op *op, int rc, uint64_t end_ns)
{
    struct record_run *r = arg;
    struct load_source set = record_set_source(r->set);

    if (rc == 0 && r->list_rc == 0 && r->o.list != NULL)
        r->list_rc = object_list_add(r->o.list, &op->fid);
    if (object_list_doubts(rc))
        object_list_add_maybe(list_of(r), &op->fid);
    set.done(set.arg, slot, op, rc, end_ns);
}

static struct load_source source_of(struct record_run *r, enum record_step step)
{
    if (step != RECORD_FILL)
        return record_set_source(r->set);
    return (struct load_source){next_listed, done_listed, r};
}

int record_run_phase(struct record_run *r, const struct record_phase *phase, struct record_outcome *out,
                     char error[RECORD_ERROR_MAX])
{
    struct load_plan plan = {
        .source = source_of(r, phase->step),
        .seconds = phase->seconds,
        .cancelled = r->o.on_load != NULL && phase->step != RECORD_DELETE ? interrupt_came : NULL,
        .on_second = phase->on_second,
        .arg = phase->arg,
    };
    struct load_result result;
    int rc = prepare_load(r, phase->jobs, error);

    if (rc != 0)
        return rc;
    record_set_begin(r->set, phase->step, phase->jobs, phase->once);
    wait_for_start(r, phase->start_ns);
    load_result_init(&result);
    tell_load(r, phase->step, r->load);
    rc = load_run(r->load, &plan, &result);
    tell_load(r, phase->step, NULL);
    if (rc == 0) {
        rc = record_outcome_init(out);
        if (rc == 0)
            rc = record_outcome_take(out, &result, r->set, phase->jobs);
        /* Deletes are on no side, yet their failures are told. */
        if (rc == 0 && result.first_error[0] != '\0' && out->sides[RECORD_WRITES].first_error[0] == '\0')
            run_text_set(out->sides[RECORD_WRITES].first_error, RUN_TEXT_MAX, result.first_error);
        load_result_release(&result);
        if (rc == 0 && phase->step == RECORD_FILL)
            rc = r->list_rc;
        if (rc != 0)
            record_outcome_release(out);
    }
    if (rc != 0 && rc == r->list_rc)
        snprintf(error, RECORD_ERROR_MAX, "cannot write list '%.300s': %s", r->o.list->path, dfs_err_text(r->list_rc));
    else if (rc != 0)
        snprintf(error, RECORD_ERROR_MAX, "%s", dfs_err_text(rc));
    return rc;
}

/* Once over all jobs: until so many needles are there. */
static int sweep(struct record_run *r, enum record_step step, uint64_t wanted, double *seconds, uint64_t *retries,
                 char error[RECORD_ERROR_MAX])
{
    struct record_phase phase = {
        .step = step,
        .jobs = r->o.plan.jobs,
        .once = true,
        .on_second = r->o.on_second,
        .arg = r->o.arg,
    };
    struct record_outcome out;
    int rc;

    *seconds = 0;
    if (record_set_present(r->set) == wanted)
        return 0;
    rc = record_run_phase(r, &phase, &out, error);
    if (rc != 0)
        return rc;
    *seconds = out.seconds;
    if (retries != NULL)
        *retries += out.sides[RECORD_WRITES].retries;
    if (record_set_present(r->set) != wanted) {
        bool stopped = record_outcome_error(&out)[0] == '\0';
        rc = stopped ? DFS_ECANCELLED : DFS_EIO;
        snprintf(error, RECORD_ERROR_MAX, "%s", stopped ? "stopped" : record_outcome_error(&out));
    }
    record_outcome_release(&out);
    return rc;
}

int record_run_fill(struct record_run *r, double *seconds, uint64_t *retries, char error[RECORD_ERROR_MAX])
{
    return sweep(r, RECORD_FILL, record_plan_needles(&r->o.plan) * r->o.plan.jobs, seconds, retries, error);
}

/* What writes without an answer may have left. */
static int delete_maybe(struct record_run *r, char error[RECORD_ERROR_MAX])
{
    struct list *maybe = &list_of(r)->maybe;
    struct objects_source source = {.list = list_of(r)};
    struct load_plan plan = {.source = objects_delete_source(&source)};
    struct load_result result;
    int rc;

    if (maybe->count == 0 || r->load == NULL)
        return 0;
    rc = load_run(r->load, &plan, &result);
    if (rc != 0) {
        snprintf(error, RECORD_ERROR_MAX, "%s", dfs_err_text(rc));
        return rc;
    }
    if (source.maybe_removed + source.maybe_gone == maybe->count) {
        maybe->count = 0;
    } else {
        rc = DFS_EIO;
        snprintf(error, RECORD_ERROR_MAX, "%s", result.first_error);
    }
    load_result_release(&result);
    return rc;
}

int record_run_delete(struct record_run *r, double *seconds, char error[RECORD_ERROR_MAX])
{
    int rc;

    /* A stop is for the load, not for tidying up after it. */
    record_set_resume(r->set);
    rc = sweep(r, RECORD_DELETE, 0, seconds, NULL, error);
    if (rc == 0)
        rc = delete_maybe(r, error);
    if (__atomic_load_n(&r->stopped, __ATOMIC_RELAXED))
        record_set_stop(r->set);
    return rc;
}
