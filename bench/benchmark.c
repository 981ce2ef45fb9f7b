/* Plain `dfs benchmark`: checks first, then phase after phase, a line a second, the report. */
#include "bench/benchmark.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/benchmark_run.h"
#include "bench/benchmark_source.h"
#include "bench/load/dice.h"
#include "bench/object_list.h"
#include "bench/report/limit.h"
#include "bench/report/live.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/sys/clock.h"


const char *benchmark_version_text = "unknown";

struct bench {
    struct bench_run run;
    struct benchmark_options o; /* as given, with write and read decided */
    struct load *load;
    struct list_file list_out;
    char run_name[48];           /* of its own list, which the next run does not overwrite */
    struct object_list own_list;
    bool has_own_list;
    FILE *kept;                  /* buffers the ids for that list, so that they cost no system call each; NULL: there is none */
    struct list list;
    struct benchmark_contents contents;
    struct benchmark_source source; /* of the phase under way */
    uint64_t transferred_bytes; /* in it, up to the last whole second */
    uint64_t acknowledged; /* writes of this run */
    struct live live;
    FILE *profile;
};

void benchmark_options_init(struct benchmark_options *o)
{
    *o = (struct benchmark_options){
        .server = DEFAULT_MASTER_ADDRESS,
        .concurrency = 16,
        .count = 1048576,
        .size_bytes = 1024,
        .list = "",
        .write = true,
        .read = true,
        .collection = "benchmark",
        .replication = "",
        .ttl = "",
        .disk = "",
        .assign_batch = 1,
        .json = "",
        .csv = "",
        .svg = "",
        .label = "",
        .timeout_ms = 60000,
        .cpuprofile = "",
    };
}

/* Functions that return int: the exit status, 0 when all is well, else 1 after a line on standard error. */

/* ---- before the load ---- */

static int check_options(struct bench *b)
{
    struct benchmark_options *o = &b->o;

    o->write = o->write && !o->read_only;
    o->read = o->read && !o->write_only;
    if (o->timeout_ms == 0)
        o->timeout_ms = 60000;
    return o->write || o->read ? 0 : mode_complain("", "nothing to do: both writing and reading are turned off");
}

static int init_mode(struct bench *b)
{
    const struct benchmark_options *o = &b->o;

    b->run.mode_options = (struct mode_options){
        .masters = o->server,
        .collection = o->collection,
        .replication = o->replication,
        .fsync = o->fsync,
        .use_public_url = o->use_public_url,
        .timeout_ms = o->timeout_ms,
        .loops = o->loops,
        .slots = o->concurrency,
        .seed = o->seed,
        .json = o->json,
        .csv = o->csv,
        .svg = o->svg,
        .label = o->label,
    };
    if (mode_run_init(&b->run.mode, &b->run.mode_options, "") != 0)
        return mode_complain("", "cannot start the random number generator");
    b->run.mode.result.meta.object_bytes = o->size_bytes;
    return 0;
}

static int make_load(struct bench *b)
{
    struct load_options lo = mode_load_options(&b->run.mode, b->o.write ? b->o.size_bytes : 0);
    char error[LOAD_ERROR_MAX];

    lo.ttl = b->o.ttl;
    lo.disk = b->o.disk;
    lo.assign_batch = b->o.assign_batch;
    lo.side_slots = b->o.write && b->o.delete_percent > 0;
    lo.weed_writes = true;
    lo.submit = b->o.submit;
    lo.seed = 0; /* whoever has the list can check the objects */
    return load_new(&lo, &b->load, error) == 0 ? 0 : mode_complain("", "%s", error);
}

static int prepare_list(struct bench *b)
{
    char error[LIST_FILE_ERROR_MAX];

    list_file_path(b->o.list, b->o.write, b->run.list, sizeof b->run.list);
    if (b->o.write) {
        if (list_file_create(&b->list_out, b->run.list, b->o.size_bytes, error) != 0)
            return mode_complain("", "%s", error);
        b->list_out.submit = b->o.submit;
        return 0;
    }
    if (list_read(&b->list, b->run.list, error) != 0)
        return mode_complain("", "%s", error);
    return b->list.count > 0 ? 0 : mode_complain("", "list '%s' has no ids to read", b->run.list);
}

static int open_files(struct bench *b)
{
    const char *path = b->o.cpuprofile;

    if (mode_run_open_files(&b->run.mode) != 0)
        return 1;
    b->run.mode.output.write_json = report_json_write;
    b->run.mode.output.arg = &b->run;
    if (path == NULL || path[0] == '\0')
        return 0;
    b->profile = run_output_create(path);
    return b->profile != NULL ? 0 : mode_complain("", "cannot write profile '%s': %s", path, strerror(errno));
}

static int prepare(struct bench *b)
{
    return check_options(b) != 0 || init_mode(b) != 0 || make_load(b) != 0 || mode_reach_master(&b->run.mode) != 0 ||
           prepare_list(b) != 0 || open_files(b) != 0;
}

/* ---- the list for a cleanup ---- */

/* A run works without that list, as that of `weed benchmark` does. */
static void begin_own_list(struct bench *b)
{
    char error[LIST_FILE_ERROR_MAX];

    snprintf(b->run_name, sizeof b->run_name, "run-%" PRIu64 "-%d", clock_wall_s(), getpid());
    if (object_list_locate(&b->own_list, "", b->run_name, error) != 0 ||
        object_list_create(&b->own_list, b->o.server, 0, 0, error) != 0)
        return;
    b->kept = fopen(b->own_list.path, "ae");
    if (b->kept == NULL)
        object_list_unlink(&b->own_list);
}

/* An incomplete list would make a cleanup succeed falsely, so it is removed like an empty one. */
static void end_own_list(struct bench *b)
{
    if (b->kept == NULL)
        return;
    bool is_whole = ferror(b->kept) == 0;

    b->own_list.count = b->source.listed;
    b->has_own_list = fclose(b->kept) == 0 && is_whole && (b->source.listed > 0 || b->source.has_doubts) &&
                      object_list_seal(&b->own_list) == 0;
    if (!b->has_own_list)
        object_list_unlink(&b->own_list);
    b->kept = NULL;
}

static void advise_cleanup(const struct bench *b)
{
    const char *url_option = b->o.use_public_url ? " -usePublicUrl" : "";

    if (b->has_own_list)
        fprintf(stderr, "the blobs stay for later reads; `dfs benchmark cleanup -run-name %s%s` deletes them\n", b->run_name,
                url_option);
    else if (b->acknowledged > b->run.phases[0].deletes)
        fprintf(stderr, "no list could be kept in ~/.cache/dfs/bench, so delete the blobs before the next run, with "
                        "`dfs benchmark cleanup -list %s -master %s%s`\n", b->run.list, b->o.server, url_option);
}

/* ---- a phase ---- */

static void on_second(void *arg, const struct load_second *s)
{
    struct bench *b = arg;
    struct report_progress line = {
        .completed = b->live.completed + s->finished - s->failed,
        .last_completed = b->live.completed,
        .transferred_bytes = b->transferred_bytes + s->bytes,
        .last_transferred_bytes = b->transferred_bytes,
        .total = b->source.total + b->source.deletes,
        .interval_s = s->seconds,
    };

    live_clear(&b->live);
    if (b->kept != NULL)
        fflush(b->kept);
    if (s->is_rest)
        return;
    report_progress_line(stdout, &line);
    fflush(stdout);
    b->transferred_bytes = line.transferred_bytes;
    b->live.count = line.total;
    live_second(&b->live, s);
}

/* The start of a phase as a reader of the JSON reckons it (run_json_read.c), so that both draw the same picture. */
static double start_of(const struct load_result *load, const struct load_result *first)
{
    uint64_t at = load->started_unix_s, first_at = first->started_unix_s;

    return load == first ? 0 : fmax(at > first_at ? (double)(at - first_at) : 0, first->seconds);
}

/* Requests and deletes as one phase of the model.  Requests that were never begun count as failed, except after an interrupt. */
static int sum_up(struct bench *b, struct bench_phase *phase)
{
    const struct load_result *load = &phase->load;
    const struct load_kind_result *requests = &load->kinds[phase->kind == REPORT_WRITE ? LOAD_WRITE : LOAD_READ];
    uint64_t not_begun = b->source.total - b->source.begun;
    bool interrupted = interrupt_came() && not_begun > 0;
    struct run_phase *p;
    int rc = run_result_add_phase(&b->run.mode.result, phase->kind == REPORT_WRITE ? "write" : "read", &p);

    if (rc != 0)
        return rc;
    phase->sum = p;
    phase->deletes = b->source.deletes;
    phase->requests = b->source.total - (interrupted ? not_begun : 0);
    p->start_s = start_of(load, &b->run.phases[0].load);
    p->seconds = load->seconds;
    p->completed = requests->finished + load->kinds[LOAD_DELETE].finished;
    p->failed = phase->requests + phase->deletes - p->completed;
    p->corrupt = requests->corrupt;
    p->retries = requests->retries + load->kinds[LOAD_DELETE].retries;
    p->bytes = requests->bytes;
    run_limit_find(load, phase->kind == REPORT_WRITE ? LOAD_WRITE : LOAD_READ, &p->limit);
    run_text_set(p->ended_early, sizeof p->ended_early, run_ended_early(not_begun > 0 && !interrupted, interrupted));
    run_text_set(p->first_error, sizeof p->first_error, load->first_error);
    for (size_t i = 0; rc == 0 && i < load->series_n && !load->series[i].is_rest; i++) {
        const struct load_second *s = &load->series[i];
        struct run_second second = {s->seconds, s->finished - s->failed, s->failed, s->bytes, RUN_UNKNOWN, RUN_UNKNOWN};
        rc = run_phase_add_second(p, &second);
    }
    return rc == 0 || rc == DFS_ETOOBIG ? latency_merge(&p->latency, &requests->latency) : rc;
}

/* The phase's report for people.  Returns whether all was well. */
static bool print_phase(const struct bench *b, const struct bench_phase *phase)
{
    struct run_phase *p = phase->sum;
    struct report_result result = {phase->kind, b->o.concurrency, p->completed, p->failed, p->bytes, p->seconds};

    report_summary(stdout, &result, &p->latency, b->o.precise);
    fflush(stdout);
    if (phase->requests < b->source.total)
        mode_complain("", "interrupted: %" PRIu64 " of %" PRIu64 " requests were not sent", b->source.total - phase->requests,
                      b->source.total);
    if (p->failed > 0 || b->source.list_rc != 0)
        mode_complain("", "%" PRIu64 " requests failed, the first: %s", p->failed, phase->load.first_error);
    if (p->corrupt > 0)
        mode_complain("", "%" PRIu64 " objects differed from what was written when they were read back", p->corrupt);
    return p->failed == 0 && b->source.list_rc == 0;
}

static int run_phase(struct bench *b, enum report_phase kind, uint64_t total)
{
    struct bench_phase *phase = &b->run.phases[b->run.phase_count];
    struct load_plan plan = {.on_second = on_second, .arg = b};
    int rc;

    phase->kind = kind;
    b->transferred_bytes = 0;
    b->source = (struct benchmark_source){
        .total = total,
        .slots = b->o.concurrency,
        .size_bytes = b->o.size_bytes,
        .delete_percent = b->o.delete_percent,
        .list_out = &b->list_out,
        .kept = b->kept,
        .list = &b->list,
        .contents = &b->contents,
    };
    plan.source = kind == REPORT_WRITE ? benchmark_write_source(&b->source) : benchmark_read_source(&b->source);
    report_title(stdout, kind);
    fflush(stdout);
    live_begin(&b->live, kind == REPORT_WRITE ? "write" : "read", 0, total);
    mode_catch_interrupts(NULL); /* the source looks whether one came: it still deletes what is to be deleted */
    rc = load_run(b->load, &plan, &phase->load);
    live_clear(&b->live);
    if (rc == 0) {
        benchmark_source_end(&b->source);
        if (b->source.list_rc != 0 && phase->load.first_error[0] == '\0')
            snprintf(phase->load.first_error, sizeof phase->load.first_error, "cannot write the list of ids: %s",
                     dfs_err_text(b->source.list_rc));
        rc = sum_up(b, phase);
    }
    if (rc != 0)
        return mode_complain("", "%s", dfs_err_text(rc));
    b->run.phase_count++;
    return print_phase(b, phase) ? 0 : 1;
}

static int write_phase(struct bench *b)
{
    begin_own_list(b);
    int status = run_phase(b, REPORT_WRITE, b->o.count);

    list_file_close(&b->list_out);
    b->acknowledged = b->run.phases[0].load.kinds[LOAD_WRITE].finished;
    end_own_list(b);
    return status;
}

static void shuffle(struct list *l, uint64_t seed)
{
    struct dice dice = {seed};
    for (size_t i = l->count; i > 1; i--) {
        size_t j = (size_t)(dice_u64(&dice) % i);
        struct fid t = l->fids[i - 1];
        l->fids[i - 1] = l->fids[j];
        l->fids[j] = t;
    }
}

/* At random means in a random order: every object is read once before any is read again, so that a run of writes and reads
 * verifies all that it wrote. */
static int read_phase(struct bench *b)
{
    char error[LIST_FILE_ERROR_MAX];
    uint64_t total = b->o.count;

    if (b->o.write && !b->o.submit) { /* written by this run: nothing beside the list needs to say so */
        b->list.foreign = false;
        b->list.size_bytes = b->o.size_bytes;
    }
    if (b->o.write && list_read(&b->list, b->run.list, error) != 0)
        return mode_complain("", "%s", error);
    if (b->list.count == 0)
        return b->o.write && b->o.delete_percent > 0 ? 0 : mode_complain("", "list '%s' has no ids to read", b->run.list);
    if (b->o.read_sequentially)
        total = b->list.count;
    else if (b->o.write)
        total = b->acknowledged;
    if (!b->o.read_sequentially)
        shuffle(&b->list, b->run.mode.seed);
    return run_phase(b, REPORT_READ, total);
}

/* ---- the end ---- */

static int write_profile(struct bench *b)
{
    FILE *f = b->profile;
    bool good;

    if (f == NULL)
        return 0;
    b->profile = NULL;
    errno = 0;
    good = run_output_empty(f) == 0;
    bench_profile_write(f, &b->run);
    good = fflush(f) == 0 && ferror(f) == 0 && good;
    if (fclose(f) == 0 && good)
        return 0;
    return mode_complain("", "cannot write profile '%s': %s", b->o.cpuprofile,
                         errno != 0 ? strerror(errno) : dfs_err_text(DFS_EIO));
}

static int run_all(struct bench *b)
{
    int status = 0;

    report_version(stdout, benchmark_version_text);
    mode_run_begin(&b->run.mode);
    if (b->o.write)
        status = write_phase(b);
    if (b->o.read && !interrupt_came())
        status |= read_phase(b);
    bench_around_end(&b->run);
    bench_around_print(stderr, &b->run);
    mode_run_note_servers(&b->run.mode, b->load);
    advise_cleanup(b);
    status |= write_profile(b);
    return b->run.phase_count > 0 ? mode_run_finish(&b->run.mode, status == 0) : 1;
}

static void release(struct bench *b)
{
    load_free(b->load);
    for (size_t i = 0; i < ARRAY_LEN(b->run.phases); i++)
        load_result_release(&b->run.phases[i].load);
    mode_run_release(&b->run.mode);
    if (b->profile != NULL)
        fclose(b->profile);
    list_file_close(&b->list_out);
    object_list_release(&b->own_list);
    list_release(&b->list);
    free(b->contents.entries);
    free(b);
}

int benchmark_run(const struct benchmark_options *options)
{
    struct bench *b = calloc(1, sizeof *b);
    int status;

    if (b == NULL)
        return 1;
    b->o = *options;
    b->run.o = &b->o;
    b->list_out.fd = -1;
    object_list_init(&b->own_list);
    list_init(&b->list);
    status = prepare(b) != 0 ? 1 : run_all(b);
    release(b);
    return status;
}
