/* An outcome on its way from an agent to the client that asked for it. */
#include <math.h>
#include <string.h>

#include "bench/records/record_outcome.h"
#include "bench/report/run_histogram.h"
#include "bench/report/run_json.h"
#include "needle/err.h"
#include "net/text/fields.h"

/* Seconds of one outcome that are sent: a day of them. */
#define SERIES_MAX 90000u
/* The largest real number that is accepted.  It can be converted to an integer. */
#define REAL_MAX UINT64_C(1000000000000000000)

static const struct field outcome_fields[] = {
    FIELD_OF(record_outcome, seconds, "seconds", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, started_unix_s, "started_unix_s", U64),
    FIELD_OF(record_outcome, user_s, "user_s", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, system_s, "system_s", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, busiest_loop, "busiest_loop", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, jobs_s, "jobs_s", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, jobs_sum, "jobs_sum", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, jobs_min, "jobs_min", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, jobs_max, "jobs_max", REAL, .max = REAL_MAX),
    FIELD_OF(record_outcome, jobs, "jobs", U32, .max = RECORD_JOBS_MAX),
    FIELD_OF(record_outcome, loops, "loops", U32, .max = LOAD_LOOPS_MAX),
    FIELD_OF(record_outcome, ran_out, "ran_out", FLAG),
    FIELD_OF(record_outcome, gave_up, "gave_up", FLAG),
    {0},
};

static const struct field side_fields[] = {
    FIELD_OF(run_phase, seconds, "seconds", REAL, .max = REAL_MAX),
    FIELD_OF(run_phase, completed, "completed", U64),
    FIELD_OF(run_phase, failed, "failed", U64),
    FIELD_OF(run_phase, corrupt, "corrupt", U64),
    FIELD_OF(run_phase, retries, "retries", U64, .is_optional = true), /* older agents do not count them */
    FIELD_OF(run_phase, bytes, "bytes", U64),
    FIELD_OF(run_phase, verify_s, "verify_s", REAL, .min = RUN_UNKNOWN, .max = REAL_MAX),
    {0},
};

static int put_side(struct jsonw *w, const struct run_phase *p)
{
    int rc;

    jsonw_put_object(w, p->name);
    fields_put(w, side_fields, p);
    jsonw_put_str(w, "first_error", p->first_error);
    run_json_put_limit(w, &p->limit);
    rc = run_histogram_put(w, "latency", &p->latency);
    jsonw_put_array(w, "series");
    for (size_t i = 0; i < p->series_n && i < SERIES_MAX; i++) {
        const struct run_second *s = &p->series[i];
        jsonw_array(w);
        jsonw_double(w, s->seconds);
        jsonw_u64(w, s->completed);
        jsonw_u64(w, s->failed);
        jsonw_u64(w, s->bytes);
        jsonw_double(w, s->avg_ms);
        jsonw_double(w, s->max_ms);
        jsonw_array_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
    return rc;
}

int record_outcome_put(struct jsonw *w, const char *key, const struct record_outcome *o)
{
    int rc = 0;

    jsonw_put_object(w, key);
    fields_put(w, outcome_fields, o);
    for (int i = 0; i < RECORD_SIDES && rc == 0; i++)
        rc = put_side(w, &o->sides[i]);
    jsonw_object_end(w);
    return rc;
}

/* ---- back ---- */

static int read_second(const json_t *row, struct run_phase *p)
{
    struct run_second s;
    double v[6];

    if (json_array_size(row) != 6)
        return DFS_ECORRUPT;
    for (size_t i = 0; i < 6; i++) {
        const json_t *n = json_array_get(row, i);
        v[i] = json_number_value(n);
        if (!json_is_number(n) || !isfinite(v[i]) || v[i] < (i < 4 ? 0 : RUN_UNKNOWN) || v[i] > (double)REAL_MAX)
            return DFS_ECORRUPT;
    }
    s = (struct run_second){v[0], (uint64_t)v[1], (uint64_t)v[2], (uint64_t)v[3], v[4], v[5]};
    return run_phase_add_second(p, &s);
}

static int read_side(const json_t *o, struct run_phase *p, uint64_t *long_budget)
{
    const json_t *series = json_object_get(o, "series"), *row;
    const char *error = json_string_value(json_object_get(o, "first_error")), *why;
    size_t i;
    int rc;

    run_text_set(p->first_error, sizeof p->first_error, error);
    if (fields_get(o, side_fields, p) != NULL || run_json_get_limit(o, &p->limit) != 0)
        return DFS_ECORRUPT;
    if (error == NULL || !json_is_array(series) || json_array_size(series) > SERIES_MAX)
        return DFS_ECORRUPT;
    rc = run_histogram_read(json_object_get(o, "latency"), &p->latency, long_budget, &why);
    if (rc == 0 && p->latency.count != p->completed)
        rc = DFS_ECORRUPT;
    json_array_foreach(series, i, row)
        if (rc == 0)
            rc = read_second(row, p);
    return rc;
}

int record_outcome_read(const json_t *json, struct record_outcome *o)
{
    uint64_t long_budget = RUN_LONG_SAMPLES_MAX;
    int rc = 0;

    if (fields_get(json, outcome_fields, o) != NULL)
        return DFS_ECORRUPT;
    for (int i = 0; i < RECORD_SIDES && rc == 0; i++)
        rc = read_side(json_object_get(json, o->sides[i].name), &o->sides[i], &long_budget);
    return rc;
}
