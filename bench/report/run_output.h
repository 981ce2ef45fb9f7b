/* The files that a mode leaves its run in: -json, -csv, -svg.  Opened before the run, so that a wrong path costs no minutes, and
 * written after it.  One thread. */
#ifndef DFS_BENCH_REPORT_RUN_OUTPUT_H
#define DFS_BENCH_REPORT_RUN_OUTPUT_H

#include <stdio.h>

#include "bench/report/run_result.h"

#define RUN_OUTPUT_ERROR_MAX 512u

struct run_output {
    const char *paths[3]; /* json, csv, svg; borrowed */
    FILE *files[3];       /* NULL where the path is "" */
    /* May be set after run_output_open(): writes the JSON instead of run_json_write(). */
    int (*write_json)(FILE *f, void *arg);
    void *arg;
};

/* One file: created when it is not there, else as it was until run_output_empty(): a run that cannot begin leaves the report of the
 * last one alone.  NULL with errno. */
FILE *run_output_create(const char *path);
/* Just before it is written.  0 or DFS_EIO. */
int run_output_empty(FILE *f);

/* Whether both are names of one regular file that is there: what is written to one would be lost with the other.  "" is none. */
bool run_output_same(const char *a, const char *b);

/* Creates the files; "" or NULL = none.  0, or DFS_EIO with one line in error: then nothing is open. */
int run_output_open(struct run_output *o, const char *json, const char *csv, const char *svg, char error[RUN_OUTPUT_ERROR_MAX]);

/* Writes what was opened and closes it, also after an error.  0, DFS_EIO, DFS_ENOMEM, DFS_ETOOBIG with one line in error. */
int run_output_write(struct run_output *o, struct run_result *r, char error[RUN_OUTPUT_ERROR_MAX]);

/* Closes without writing.  Idempotent. */
void run_output_close(struct run_output *o);

#endif
