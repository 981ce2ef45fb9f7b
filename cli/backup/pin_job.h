/* Reads, pins and unpins many journals side by side, because each step costs several round trips to the other site.  Main thread.
 */
#ifndef DFS_CLI_BACKUP_PIN_JOB_H
#define DFS_CLI_BACKUP_PIN_JOB_H

#include "cli/backup/backup_pins.h"
#include "gateway/journal/pin_change.h"

enum pin_task {
    PIN_TASK_NONE,
    PIN_TASK_PIN,   /* drop the backup's pins other than `kept`, then set `wanted`, or use `kept` if nothing has changed since */
    PIN_TASK_READ,  /* only read the root */
    PIN_TASK_UNPIN, /* drop the backup's pins other than `kept` */
};

struct pin_job {
    /* The caller zeroes the job, and sets these. */
    struct journal_register reg;
    enum pin_task task;
    char kept[JOURNAL_NAME_MAX];    /* "" for none */
    char wanted[JOURNAL_NAME_MAX];  /* becomes `kept` if that pin is used again */
    char running[JOURNAL_NAME_MAX]; /* a copy of a new `wanted`, which keeps that from expiring; "" for none */
    bool may_reuse;
    struct journal_pins saved; /* borrowed; the pins that the saved state names, which are never dropped */

    /* After the task, which is then PIN_TASK_NONE.  The caller releases the read, and may take its root. */
    int rc; /* DFS_ENOTFOUND: the journal is gone */
    char error[JOURNAL_ERROR_MAX];
    struct root_read read;
    bool has_asked_for_copy; /* `running` may exist */

    /* private */
    struct pin_jobs *jobs;
    struct loop_timer timeout;
    struct pin_change change;
    struct object_op *probe;
    uint32_t next_range, reads;
    uint64_t probed_version; /* + 1, of the root whose tail was found empty; UINT64_MAX: it has a tail */
};

/* Runs the tasks of all jobs, for the backup with that id, and returns when they have ended. */
void pin_jobs_run(struct journal_admin *a, const char *backup_id, struct pin_job *jobs, uint32_t count);

#endif
