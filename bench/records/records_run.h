/* What the files of `dfs benchmark records` share: records.c (one run, the row of operations a second) and records_grid.c.  Nobody
 * else includes this. */
#ifndef DFS_BENCH_RECORDS_RECORDS_RUN_H
#define DFS_BENCH_RECORDS_RECORDS_RUN_H

#include "bench/mode_run.h"
#include "bench/object_list.h"
#include "bench/records/record_outcome.h"
#include "bench/records/record_plan.h"
#include "bench/records/record_run.h"
#include "bench/report/live.h"
#include "bench/report/second_table.h"

#define RECORDS_MODE "records"

struct records {
    struct mode_options o;  /* as given, with slots for the reports */
    struct mode_run run;
    struct record_plan plan;
    double runtime_s;       /* 0: each record once */
    struct load_result cpu; /* of the client: only its CPU figures are set */
    struct object_list list; /* of the needles that this process writes */
    char name[RUN_TEXT_MAX];  /* of the list */
    struct second_table table; /* of the phase under way */
    struct live live;
    bool good;
};

/* A line on standard error; returns 1. */
#define records_complain(...) mode_complain(RECORDS_MODE, __VA_ARGS__)

/* Makes the list before anything is written: whatever becomes of this program, `dfs benchmark cleanup` finds it all.  0, or 1 after
 * a line on standard error. */
int records_list_begin(struct records *r);
/* left: needles of it that are still there.  The list goes when there are none, else it is told.  Nothing without a list. */
void records_list_end(struct records *r, uint64_t left);

/* What the mode's options and the plan say; its seconds are drawn in r->live. */
struct record_run_options records_run_options(struct records *r);
/* Adds the client's CPU of a phase to the run's; moves the outcome into the model; says what failed.  DFS_ENOMEM. */
int records_keep(struct records *r, struct record_outcome *out, const char *prefix, double start_s);
/* Seconds since the load began. */
double records_now_s(const struct records *r);

/* The grid, with -procs, -clients or both.  The exit status. */
int records_grid(struct records *r);

#endif
