/* What the files of plain `dfs benchmark` share: benchmark.c (checks, phases), benchmark_around.c (figures beside the report) and
 * report_json.c (the report for machines).  Nobody else includes this. */
#ifndef DFS_BENCH_BENCHMARK_RUN_H
#define DFS_BENCH_BENCHMARK_RUN_H

#include <stdio.h>

#include "bench/benchmark.h"
#include "bench/load/load.h"
#include "bench/mode_run.h"
#include "bench/report.h"

struct bench_phase {
    enum report_phase kind;
    struct load_result load;
    struct run_phase *sum;      /* requests and deletes together; in the run's result */
    uint64_t requests, deletes; /* that were asked for; after an interrupt, requests are those that were begun */
};

struct bench_run {
    const struct benchmark_options *o;
    struct mode_options mode_options;
    struct mode_run mode;       /* what the modes share, used here too */
    char list[4096];
    struct bench_phase phases[2];
    uint32_t phase_count;
};

/* After the last phase: waits for the servers' disks and fills the result's resources. */
void bench_around_end(struct bench_run *run);
/* Lines with the figures that weed's report does not have. */
void bench_around_print(FILE *out, const struct bench_run *run);
/* -cpuprofile, as text. */
void bench_profile_write(FILE *out, const struct bench_run *run);

/* The report as JSON (bench/REPORT.md).  arg: a struct bench_run.  DFS_ENOMEM, DFS_EIO. */
int report_json_write(FILE *out, void *arg);

#endif
