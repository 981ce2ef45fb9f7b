/* The report for machines; bench/REPORT.md says what each field is. */
#include <math.h>

#include "bench/benchmark_run.h"
#include "bench/report/run_json.h"
#include "bench/report/run_stats.h"
#include "net/text/jsonw.h"

static void put_options(struct jsonw *w, const struct bench_run *run)
{
    const struct benchmark_options *o = run->o;
    jsonw_put_object(w, "options");
    jsonw_put_str(w, "server", o->server);
    jsonw_put_u64(w, "c", o->concurrency);
    jsonw_put_u64(w, "n", o->count);
    jsonw_put_u64(w, "size", o->size_bytes);
    jsonw_put_str(w, "list", run->list);
    jsonw_put_str(w, "collection", o->collection);
    jsonw_put_str(w, "replication", o->replication);
    jsonw_put_str(w, "ttl", o->ttl);
    jsonw_put_str(w, "disk", o->disk);
    jsonw_put_bool(w, "fsync", o->fsync);
    jsonw_put_u64(w, "deletePercent", o->delete_percent);
    jsonw_put_bool(w, "readSequentially", o->read_sequentially);
    jsonw_put_printf(w, "seed", "%llu", (unsigned long long)run->mode.seed);
    jsonw_put_u64(w, "assignBatch", o->assign_batch);
    jsonw_put_bool(w, "submit", o->submit);
    jsonw_put_u64(w, "loops", run->mode.result.meta.loops);
    jsonw_object_end(w);
}

/* From whole tenths of a millisecond, as the text prints them. */
static void put_printed_latency(struct jsonw *w, struct latency *l)
{
    struct latency_summary s = latency_coarse_summary(l);

    jsonw_put_object(w, "latency_printed_ms");
    jsonw_put_u64(w, "samples", s.count);
    jsonw_put_double(w, "min", s.min_ms);
    jsonw_put_double(w, "avg", s.avg_ms);
    jsonw_put_double(w, "max", s.max_ms);
    jsonw_put_double(w, "std", s.std_ms);
    jsonw_put_object(w, "percentiles");
    for (int i = 0; i < REPORT_PERCENTILES; i++) {
        char key[8];
        snprintf(key, sizeof key, "%d", report_percentiles[i]);
        jsonw_put_double(w, key, latency_coarse_percentile_ms(l, report_percentiles[i]));
    }
    jsonw_object_end(w);
    jsonw_object_end(w);
}

/* null when it is unknown. */
static void put_known(struct jsonw *w, const char *key, double v)
{
    jsonw_put_double(w, key, v < 0 ? (double)NAN : v);
}

/* How even the phase was: the numbers that show a cliff. */
static int put_steadiness(struct jsonw *w, const struct run_phase *p)
{
    struct run_steadiness s;
    int rc = run_phase_steadiness(p, RUN_REQUESTS, &s);

    jsonw_put_object(w, "steadiness");
    put_known(w, "worst_second", s.worst);
    jsonw_put_u64(w, "seconds_at_zero", s.seconds_at_zero);
    put_known(w, "last_third_to_first_third", s.last_to_first);
    jsonw_object_end(w);
    return rc;
}

static void put_series(struct jsonw *w, const struct run_phase *p)
{
    jsonw_put_array(w, "series");
    for (size_t i = 0; i < p->series_n; i++) {
        const struct run_second *s = &p->series[i];
        jsonw_object(w);
        jsonw_put_double(w, "seconds", s->seconds);
        jsonw_put_u64(w, "completed", s->completed);
        jsonw_put_u64(w, "failed", s->failed);
        jsonw_put_u64(w, "bytes", s->bytes);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static void put_client(struct jsonw *w, const struct load_result *load, uint64_t done)
{
    jsonw_put_object(w, "client");
    jsonw_put_double(w, "cpu_user_s", load->user_s);
    jsonw_put_double(w, "cpu_system_s", load->system_s);
    jsonw_put_double(w, "cpu_us_per_request", done > 0 ? (load->user_s + load->system_s) * 1e6 / (double)done : 0);
    jsonw_put_i64(w, "context_switches_voluntary", load->waits);
    jsonw_put_i64(w, "context_switches_forced", load->preemptions);
    jsonw_object_end(w);
}

static int put_phase(struct jsonw *w, const struct bench_phase *phase)
{
    struct run_phase *p = phase->sum;
    int rc;

    jsonw_object(w);
    jsonw_put_str(w, "name", p->name);
    jsonw_put_u64(w, "started_unix_s", phase->load.started_unix_s);
    jsonw_put_double(w, "seconds", p->seconds);
    jsonw_put_u64(w, "requests", phase->requests);
    jsonw_put_u64(w, "deletes", phase->deletes);
    jsonw_put_u64(w, "completed", p->completed);
    jsonw_put_u64(w, "failed", p->failed);
    jsonw_put_u64(w, "corrupt", p->corrupt);
    jsonw_put_u64(w, "retries", p->retries);
    jsonw_put_str(w, "ended_early", p->ended_early);
    jsonw_put_str(w, "first_error", phase->load.first_error);
    jsonw_put_u64(w, "transferred_bytes", p->bytes);
    jsonw_put_double(w, "requests_per_s", run_phase_rate(p, RUN_REQUESTS));
    jsonw_put_double(w, "bytes_per_s", run_phase_rate(p, RUN_BYTES));
    run_json_put_limit(w, &p->limit);
    /* Its histogram is for `dfs benchmark plot`; without memory for it the report has none, and stays one. */
    (void)run_json_put_latency(w, &p->latency);
    put_printed_latency(w, &p->latency);
    rc = put_steadiness(w, p);
    put_client(w, &phase->load, p->completed + p->failed);
    put_series(w, p);
    jsonw_object_end(w);
    return rc;
}

int report_json_write(FILE *out, void *arg)
{
    const struct bench_run *run = arg;
    const struct run_meta *m = &run->mode.result.meta;
    struct jsonw w;
    int rc = 0;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_u64(&w, "schema", RUN_JSON_SCHEMA);
    jsonw_put_str(&w, "tool", RUN_JSON_TOOL);
    jsonw_put_str(&w, "version", m->version);
    jsonw_put_bool(&w, "good", m->good);
    jsonw_put_str(&w, "label", m->label);
    jsonw_put_object(&w, "machine");
    jsonw_put_str(&w, "host", m->host);
    jsonw_put_u64(&w, "cores", m->cores);
    jsonw_object_end(&w);
    put_options(&w, run);
    run_json_put_servers(&w, &run->mode.result);
    run_json_put_resources(&w, &run->mode.result.resources);
    jsonw_put_array(&w, "phases");
    for (uint32_t i = 0; i < run->phase_count && rc == 0; i++)
        rc = put_phase(&w, &run->phases[i]);
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    if (rc == 0)
        rc = run_json_finish(&w, out);
    jsonw_release(&w);
    return rc;
}
