/* What the restores of all kinds of addresses share: the backup, the workers that write to the cluster, and the report. */
#ifndef DFS_CLI_RESTORE_RUN_H
#define DFS_CLI_RESTORE_RUN_H

#include <pthread.h>

#include "cli/restore/saved_map.h"
#include "conf/tool_options.h"
#include "gateway/service/chunk_put.h"
#include "gateway/tools/fs/fs_admin.h"

#define RESTORE_TOOL     "restore"
#define RESTORE_NAME_MAX 4200u /* of an address in a message */

struct worker;

/* The restore or the listing of one address, or the copy of a clone. */
struct restore_run {
    const struct tool_options *options;
    const struct file_tool_options *files; /* NULL for a clone */
    struct backup_reader *reader;
    const struct saved_journals *journals;
    const char *address;
    uint64_t earlier_s; /* the Unix time of the earlier state that is used for it, or 0 */
    /* A clone reads from the cluster, has its target to itself, and stops at its first error, which is not printed. */
    bool is_clone;
    int (*before_call)(struct worker *w); /* may be NULL; an error prevents a call to the file system */

    pthread_mutex_t lock; /* for the rest, and for the output */
    uint64_t restored, bytes, present, kept, failed;
    uint64_t shown_ms;
    bool is_stopped; /* by an error that all further items would have too */
    int error;       /* that has stopped a clone; ENOSPC if the cluster or a quota is full */
    char error_line[JOURNAL_ADMIN_ERROR_MAX];

    uint32_t *unavailable_volumes; /* of the cluster; owned */
    size_t unavailable_count, unavailable_cap;
};

/* One thread's connection to the cluster.  A function that takes a worker returns 0, or a code; see worker_report(). */
struct worker {
    struct restore_run *run;
    struct fs_admin cluster;   /* S3 and blobs use only its client and its arena, which has the result of the last call */
    struct arena arena;        /* has the present item */
    struct grant_pool *grants; /* NULL until the first needle is written; the worker stops it, and frees grants_owner */
    void *grants_owner;
    char name[RESTORE_NAME_MAX];         /* the address of the present item */
    char cause[JOURNAL_ADMIN_ERROR_MAX]; /* "" unless worker_fail() has set it */
    bool lacks_space;                    /* the cause is a full cluster or quota */
    uint64_t confirmed_until_ms;         /* for before_call() */
};

/* Sends nothing yet.  `service` is "s3" or "fs".  *w must not move.  Call worker_close() in any case. */
int worker_open(struct worker *w, struct restore_run *run, const char *service);
void worker_close(struct worker *w);
/* Sets the address of the present item. */
void worker_set_name(struct worker *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Set the cause of an error, and yield a code for it.  After the first two, the restore goes on with other items. */
#define worker_reject(w, ...)         (worker_set_cause(w, __VA_ARGS__), DFS_EEXIST)
#define worker_unreadable(w, fid, rc) (worker_blame_needle(w, fid, rc), DFS_ECORRUPT)
#define worker_fail(w, ...)           (worker_set_cause(w, __VA_ARGS__), DFS_ECANCELLED)
/* The same with the error of the last call to the cluster. */
#define worker_call_failed(w)         worker_fail(w, "%s", (w)->cluster.client.admin.error)
void worker_set_cause(struct worker *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void worker_blame_needle(struct worker *w, const struct fid *fid, int rc);
/* Prints the error of the present item, unless rc is 0.  A code without a cause comes from the rows in the backup. */
void worker_report(struct worker *w, int rc);

/* Count the present item: it was restored, is already as in the backup, or differs and stays. */
void worker_count_restored(struct worker *w, uint64_t bytes);
void worker_count_present(struct worker *w);
void worker_count_kept(struct worker *w, const char *part); /* `part` is what differs, or NULL for all of it */

/* Writes a needle under an id of w->grants.  The caller has set what `put` says about the needle, and releases *out. */
int worker_put(struct worker *w, const struct chunk_put *put, struct granted_id *out);

/* The same in two steps.  In between, it must not move, and makes progress whenever the worker waits for the cluster.
 * Its end stops the loop, so meanwhile the worker must not use sync_object() or worker_can_read(). */
struct pending_put {
    struct chunk_put put;
    char trouble[JOURNAL_ERROR_MAX];
    struct sync_wait wait;
    struct granted_id id;
};
/* The first step, and the second. */
void worker_put_start(struct worker *w, const struct chunk_put *put, struct pending_put *p);
int worker_put_await(struct worker *w, struct pending_put *p, struct granted_id *out);
/* Replaces the second step.  It does nothing after that step, or to zeroed memory. */
void worker_put_cancel(struct pending_put *p);

/* Reads content from the backup, or for a clone from the cluster. */
int worker_read_range(struct worker *w, const struct backup_range *range);
/* Whether the cluster can serve the needle.  A volume that was once unavailable is not asked again during the run. */
bool worker_can_read(struct worker *w, const struct fid *fid);

/* Work that several workers share, so that their writes share flushes. */
struct restore_job {
    const char *service;
    void *arg;
    /* Takes the next item, on one thread at a time.  DFS_ENOTFOUND: there is none, unless an item in progress adds one. */
    int (*take)(void *arg, struct worker *w, void **item);
    int (*restore)(void *arg, struct worker *w, void *item);
};
/* Returns when all items are done or reported, or the run has stopped. */
void restore_run_job(struct restore_run *run, const struct restore_job *job);

/* As saved_map_each() for the rows of that type in the first partition of a service, which the backup need not have. */
int restore_each_entry(struct worker *w, const char *service, char type,
                       int (*visit)(void *arg, struct arena *a, struct saved_row row), void *arg);

#endif
