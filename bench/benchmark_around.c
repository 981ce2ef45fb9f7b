/* What stands around a run of plain `dfs benchmark`: the servers, and the figures that every report of this program has.  On
 * standard error: standard output is that of `weed benchmark`, line by line. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "bench/benchmark_run.h"
#include "bench/report/live.h"
#include "bench/report/run_stats.h"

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
        fprintf(out, "none (too short)\n");
    else
        fprintf(out, "%.3f\n", s.last_to_first);
}

static void print_resources(FILE *out, const struct bench_run *run)
{
    const struct run_resources *r = &run->mode.result.resources;

    if (r->server_disk_read_bytes >= 0)
        fprintf(out, "the servers read from their disks: %.1f MB\n", (double)r->server_disk_read_bytes / MIB);
    if (r->server_sent_bytes >= 0)
        fprintf(out, "the servers sent: %.1f MB\n", (double)r->server_sent_bytes / MIB);
    if (r->dirty_bytes >= 0)
        fprintf(out, "dirty pages at the end: %.1f MB\n", (double)r->dirty_bytes / MIB);
    if (r->idle_s >= 0)
        fprintf(out, "disk idle after %.2f s\n", r->idle_s);
    else if (run->mode.around.waited_for_idle)
        fprintf(out, "disk not idle within %.1f s\n", run->o->idle_wait_ms / 1e3);
    fprintf(out, "client: %.0f%% of a core in its busiest thread, %.2f s of CPU in all\n", r->client_cpu_share * 100,
            r->cpu_user_s + r->cpu_system_s);
}

void bench_around_print(FILE *out, const struct bench_run *run)
{
    const struct surroundings *s = &run->mode.around;

    for (uint32_t i = 0; i < run->phase_count; i++)
        print_steadiness(out, run->phases[i].sum);
    if (run->phase_count > 0)
        print_resources(out, run);
    if (s->durability[0] != '\0')
        fprintf(out, "durability of the server: %s%s%s\n", s->durability,
                strcmp(s->durability, "group") == 0 ? " (it flushes writes before it responds)" : "",
                run->o->fsync ? ", and -fsync" : "");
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
