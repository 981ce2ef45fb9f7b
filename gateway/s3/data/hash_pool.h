/* The threads that hash and encrypt large bodies.  When more uploads wait than threads are free, one thread computes the MD5 of
 * several at once.  Private to this directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_HASH_POOL_H
#define DFS_GATEWAY_S3_DATA_HASH_POOL_H

#include <sys/queue.h>

#include "gateway/s3/data/digests.h"
#include "gateway/s3/data/md5_lanes.h"
#include "net/sys/work.h"

#define HASH_THREADS_MAX 8u /* that one loop uses at a time */

/* A job cannot be cancelled: its owner keeps it, the digests and the input until done(). */
struct hash_job {
    struct digests *digests; /* with an MD5 */
    struct bytes in;         /* not empty; the owner may extend it while the job runs */
    bool may_wait;           /* for other jobs, because its owner waits for something else too; see hash_pool_hurry() */
    /* The first `bytes` of the input have been hashed, which is at least one.  The owner submits the rest again. */
    void (*done)(struct hash_job *j, size_t bytes);

    STAILQ_ENTRY(hash_job) link; /* private */
};

/* The threads, which all loops share. */
struct hash_threads {
    struct work_pool *pool;
    uint32_t count;
    _Atomic uint32_t batch_count;
};

struct hash_pool {
    struct loop *loop;
    struct hash_threads *threads;
    STAILQ_HEAD(, hash_job) jobs;
    uint32_t job_count, batch_count;
    uint32_t upload_count; /* that may submit jobs; they count themselves */
    bool is_reporting; /* jobs that are submitted meanwhile wait for each other, so that they stay together */
    struct hash_batch {
        struct work work;
        struct hash_pool *pool;
        struct hash_job *jobs[MD5_LANES];
        const char *in[MD5_LANES];
        uint32_t count; /* 0: the batch is free */
        size_t bytes;   /* of each job */
    } batches[HASH_THREADS_MAX];
};

/* Starts the threads for so many loops.  DFS_ENOMEM, DFS_ENOTHREAD. */
int hash_threads_init(struct hash_threads *t, uint32_t loops);
/* Gives one loop the use of them. */
void hash_pool_init(struct hash_pool *p, struct hash_threads *t, struct loop *loop);
/* After all loops and requests have ended: joins the threads, unless that is done, and calls done() of this loop's jobs. */
void hash_pool_release(struct hash_pool *p);

/* Never calls done() itself. */
void hash_pool_submit(struct hash_pool *p, struct hash_job *j);
/* Clears may_wait.  The job need not have been submitted. */
void hash_pool_hurry(struct hash_pool *p, struct hash_job *j);
/* Runs other work on the same threads.  The caller sets run() and done(). */
void hash_pool_run(struct hash_pool *p, struct work *w);

#endif
