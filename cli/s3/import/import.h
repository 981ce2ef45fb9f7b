/* One run of `dfs s3 import`.  Each part of it, the accounts and the buckets, goes through three phases:
 *
 *   read    parses its export, without a cluster.  A damaged file fails here.
 *   plan    compares that with the cluster, checks the limits, and completes the report.  It changes nothing.
 *   apply   makes the changes.  Each is one transaction that leaves a safe state, so a run that was killed is simply repeated.
 *
 * No part begins a phase before all have ended the previous one.  A phase returns 0, or the result of command_fail().  Main thread.
 */
#ifndef DFS_CLI_S3_IMPORT_IMPORT_H
#define DFS_CLI_S3_IMPORT_IMPORT_H

#include "cli/s3/command_run.h"
#include "cli/s3/import/export.h"
#include "cli/s3/import/report.h"
#include "needle/err.h"

struct import {
    struct command_run run; /* its arena holds only 32 MiB, so a part may release it between its calls */
    struct minio_export iam, buckets;
    struct report report;
};

/* Fails the import with "'PATH' is damaged: DIR/NAME " and the text, such as "is not JSON (line 3)".  Returns DFS_ECORRUPT. */
int import_damaged(struct import *im, const struct minio_export *e, const char *dir, const char *name, const char *fmt, ...)
    __attribute__((format(printf, 5, 6)));

#define import_out_of_memory(im) command_fail(&(im)->run, DFS_ENOMEM, "out of memory")

/* Returns the exit status. */
int tool_s3_import(const struct tool_options *o, int argc, char **argv);

#endif
