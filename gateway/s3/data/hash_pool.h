/* The threads that hash and encrypt large bodies.  When more uploads wait than threads are free, one thread computes the MD5 of
 * several at once.  Private to this directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_HASH_POOL_H
#define DFS_GATEWAY_S3_DATA_HASH_POOL_H

#include <sys/queue.h>

#include "gateway/s3/data/digests.h"
#include "gateway/s3/data/md5_lanes.h"
#include "net/sys/work.h"

#define HASH_THREADS_MAX 8u

/* A job cannot be cancelled: its owner keeps it, the digests and the input until done(). */
struct hash_job {
    struct digests *digests; /* with an MD5 */
    struct bytes in;         /* not empty; the owner may extend it while the job runs */
    /* The first `bytes` of the input have been hashed, which is at least one.  The owner submits the rest again. */
    void (*done)(struct hash_job *j, size_t bytes);

    STAILQ_ENTRY(hash_job) link; /* private */
};

struct hash_pool {
    struct loop *loop;
    struct work_pool *threads;
    STAILQ_HEAD(, hash_job) jobs;
    uint32_t job_count, idle_threads;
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

/* DFS_ENOMEM, DFS_ENOTHREAD. */
int hash_pool_init(struct hash_pool *p, struct loop *loop);
/* After the loop and all requests have ended: calls done() of all jobs, and joins the threads.  Allowed for a zeroed pool. */
void hash_pool_release(struct hash_pool *p);

/* Never calls done() itself. */
void hash_pool_submit(struct hash_pool *p, struct hash_job *j);
/* Runs other work on the same threads.  The caller sets run() and done(). */
void hash_pool_run(struct hash_pool *p, struct work *w);

#endif
