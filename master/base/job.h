/* Tracks long-running jobs: which are running, on which volume, since when, and who waits for them.
 *
 * A job is a vacuum, a growth, the deletion of a collection: work that calls volume servers and takes longer than a request.  Each
 * kind of job is a `struct job_kind` in the file that does the work, and its own struct has a `struct job` inside.  The calls, in
 * order:
 *
 *   job_begin()   the job runs when this returns; kinds with start() are queued instead, and start() is called at their turn
 *   job_wait()    registers a callback for its end
 *   job_take()    it is about to work on this volume; rejected while another job has the volume
 *   job_leave()   it is done with the volume
 *   job_end()     calls the waiters, and lets the next queued job begin
 *
 * A kind needs no code for volume servers that vanish: jobs_sweep() ends the calls to such a server, and the job goes on as after
 * any call that failed.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_BASE_JOB_H
#define DFS_MASTER_BASE_JOB_H

#include <stdint.h>
#include <sys/queue.h>

#include "net/sys/loop.h"

struct job;
struct topo_volume;
struct topology;

/* Calls to a server are ended after this many missed heartbeats.  Three mark it down; the rest allow for a server that restarts,
 * or whose heartbeats alone are lost, and that still does what it was asked to. */
#define JOB_SERVER_GONE_PULSES 6u

struct job_kind {
    const char *name;               /* "vacuum": for status documents */
    void (*start)(struct job *j);   /* starts a queued job, never inside job_begin(); NULL: never queued */
    uint32_t at_once;               /* with start(): the cluster-wide limit of running jobs */
    void (*release)(struct job *j); /* it has ended, its struct may be freed; may be NULL */
    void (*give_up)(struct job *j); /* leadership is lost: end soon, but not inside this call; may be NULL */
    const char *volume_is;          /* "being vacuumed": why a volume that it has taken gets no writes; NULL: it gets them */
    bool whole_collection;          /* meanwhile jobs of other kinds neither begin in its collection nor take a volume there */
};

/* A waiter for the end of a job, embedded in its owner.  When zeroed it is not waiting. */
struct job_waiter {
    /* rc is 0 or the error; `why` describes it, and is valid until fn returns. */
    void (*fn)(struct job_waiter *w, int rc, const char *why);
    struct job_waiters *in; /* NULL: it does not wait */
    TAILQ_ENTRY(job_waiter) entry;
};
TAILQ_HEAD(job_waiters, job_waiter);

/* Zeroed memory is an idle job. */
struct job {
    enum { JOB_IDLE, JOB_IN_LINE, JOB_RUNNING } state;
    const struct job_kind *kind;
    struct jobs *jobs;
    const char *collection; /* that all its work is in; NULL: in no single one */
    uint32_t volume_id;     /* of the volume that it has taken; 0 = none */
    uint64_t since_s;       /* when it began or was queued */
    struct job_waiters waiters;
    TAILQ_ENTRY(job) entry;
};
TAILQ_HEAD(job_list, job);

struct jobs {
    struct loop *loop;
    struct topology *topology;
    struct job_list running, in_line; /* in FIFO order */
    struct loop_timer turn;
};

/* No jobs yet. */
void jobs_init(struct jobs *js, struct loop *loop, struct topology *t);
/* The master is stopping.  Queued jobs end with DFS_ECANCELLED.  Running ones continue while there is time, but the kinds that
 * are queued may take hours, so their waiters are called with DFS_ECANCELLED. */
void jobs_stop(struct jobs *js);
/* This master is no longer the leader.  Queued jobs end with DFS_ESTALE, which the waiters of jobs with give_up() get too. */
void jobs_give_up(struct jobs *js);
/* The loop has ended, and so have all calls to servers: ends every job with DFS_ECANCELLED.  Zeroed memory is allowed. */
void jobs_release(struct jobs *js);
/* Ends the calls to servers that are gone; call it about every MASTER_SWEEP_MS. */
void jobs_sweep(struct jobs *js, uint32_t pulse_s);

/* j must be idle.  collection is NULL, or borrowed until the job ends.  DFS_EBUSY: a job of another kind holds the whole
 * collection; kinds that are queued wait for that instead. */
int job_begin(struct jobs *js, struct job *j, const struct job_kind *kind, const char *collection);
/* Leaves its volume, calls the waiters, then kind->release().  A waiter may restart the job if its kind has no release(). */
void job_end(struct job *j, int rc, const char *why);

/* w->fn is called once, at the end of j, which is not idle. */
void job_wait(struct job *j, struct job_waiter *w);
/* Forgets a waiter, also one that does not wait. */
void job_unwait(struct job_waiter *w);

/* One volume at a time.  DFS_EBUSY: job_on_volume() is not NULL; DFS_ENOMEM. */
int job_take(struct job *j, struct topo_volume *v);
/* Also when the volume is gone, and when none was taken. */
void job_leave(struct job *j);
/* The job that has taken the volume, or has the whole collection that it is in; NULL: none. */
const struct job *job_on_volume(const struct jobs *js, const struct topo_volume *v);

/* Whether a job of this kind is running or queued. */
bool jobs_any(const struct jobs *js, const struct job_kind *kind);

#endif
