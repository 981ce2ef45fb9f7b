/* What stands around a run of plain `dfs benchmark`: the servers, and the figures that every report of this program has.  On
 * standard error: standard output is that of `weed benchmark`, line by line. */
#include <inttypes.h>
#include <stdio.h>

#include "bench/benchmark_run.h"
#include "bench/load/client_size.h"
#include "bench/report/live.h"
#include "bench/report/run_stats.h"
#include "net/client/sync_client.h"

void bench_around_end(struct bench_run *run)
{
    struct load_result both = {0};

    for (uint32_t i = 0; i < run->phase_count; i++) {
        const struct load_result *load = &run->phases[i].load;
        both.user_s += load->user_s;
        both.system_s += load->system_s;
        if (load->busiest_loop > both.busiest_loop)
            both.busiest_loop = load->busiest_loop;
    }
    mode_run_end(&run->mode, &both);
    live_rest(&run->mode.around, run->o->idle_wait_ms);
    surroundings_tell(&run->mode.around, &run->mode.result.resources);
}

/* ---- lines ---- */

static void print_steadiness(FILE *out, const struct run_phase *p)
{
    struct run_steadiness s;

    fprintf(out, "%s: ", p->name);
    if (run_phase_steadiness(p, RUN_REQUESTS, &s) != 0 || s.worst < 0) {
        fprintf(out, "over within a second\n");
        return;
    }
    fprintf(out, "worst second %.1f/s, seconds at zero %" PRIu64 ", last third/first third ", s.worst, s.seconds_at_zero);
    if (s.last_to_first < 0)
        fprintf(out, "not known (too short)\n");
    else
        fprintf(out, "%.3f\n", s.last_to_first);
}

static void print_bytes(FILE *out, const char *what, int64_t bytes)
{
    fprintf(out, "%s ", what);
    if (bytes < 0)
        fprintf(out, "not known");
    else
        fprintf(out, "%.1f MB", (double)bytes / MIB);
}

static void print_resources(FILE *out, const struct bench_run *run)
{
    const struct run_resources *r = &run->mode.result.resources;

    print_bytes(out, "the servers read from their disks:", r->server_disk_read_bytes);
    print_bytes(out, ", and sent:", r->server_sent_bytes);
    print_bytes(out, "\ndirty pages at the end:", r->dirty_bytes);
    if (r->idle_s >= 0)
        fprintf(out, ", disk idle after %.2f s\n", r->idle_s);
    else if (run->mode.around.waited_for_idle)
        fprintf(out, ", disk not idle within %.1f s\n", run->o->idle_wait_ms / 1e3);
    else
        fprintf(out, "%s\n", run->o->idle_wait_ms == 0 ? " (-idleWait says how long to wait for an idle disk)" : "");
    fprintf(out, "client: %.0f%% of a core in its busiest thread, %.2f s of CPU in all\n", r->client_cpu_share * 100,
            r->cpu_user_s + r->cpu_system_s);
    client_warn(out, r->client_cpu_share, "try -loops");
}

/* A policy or `-defaultReplication auto` may decide this, so -replication does not tell. */
static void print_replicas(FILE *out, const struct bench_run *run)
{
    struct master_lookup lookup = {.volume_id = run->written_volume_id, .no_wait = true};
    char error[SYNC_ERROR_MAX];
    struct sync_client *c;

    if (sync_client_new(run->mode_options.masters, SURROUNDINGS_ASK_MS, false, &c, error) != 0)
        return;
    if (sync_lookup(c, &lookup) == 0)
        fprintf(out, "replicas of the last blob: %u\n", lookup.count);
    sync_client_free(c);
}

void bench_around_print(FILE *out, const struct bench_run *run)
{
    const struct surroundings *s = &run->mode.around;

    for (uint32_t i = 0; i < run->phase_count; i++)
        print_steadiness(out, run->phases[i].sum);
    if (run->phase_count > 0)
        print_resources(out, run);
    if (s->durability[0] != '\0')
        fprintf(out, "durability of the server: %s%s\n", s->durability, run->o->fsync ? ", and -fsync" : "");
    if (run->written_volume_id != 0)
        print_replicas(out, run);
    if (s->all_local)
        fprintf(out, "client and server shared this machine (%u cores)\n", run->mode.result.meta.cores);
    if (run->phase_count > 0)
        mode_print_retries(out, &run->mode.result);
}

void bench_profile_write(FILE *out, const struct bench_run *run)
{
    for (uint32_t i = 0; i < run->phase_count; i++) {
        const struct run_phase *p = run->phases[i].sum;
        const struct load_result *load = &run->phases[i].load;
        uint64_t done = p->completed + p->failed;
        fprintf(out,
                "%s: user %.3f s, system %.3f s, %.2f us a request, context switches %" PRId64 " voluntary, %" PRId64
                " forced\n",
                p->name, load->user_s, load->system_s,
                done > 0 ? (load->user_s + load->system_s) * 1e6 / (double)done : 0.0, load->waits, load->preemptions);
    }
}
