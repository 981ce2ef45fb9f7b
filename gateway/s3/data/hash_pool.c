/* The loop queues the jobs and forms a batch whenever a thread is free, so the threads share no state. */
#include "gateway/s3/data/hash_pool.h"


#include "needle/check.h"
#include "net/sys/cgroup.h"

#define BATCH_BYTES_MAX (1u << 20) /* of each job; then the waiting jobs get their turn */
#define STEP_BYTES (32u << 10)     /* of each job; what MD5 has read is still in the cache for the other hashes */

static void dispatch(struct hash_pool *p);

static void run_batch(struct work *w)
{
    struct hash_batch *b = CONTAINER_OF(w, struct hash_batch, work);
    struct md5 *states[MD5_LANES];

    for (uint32_t i = 0; i < b->count; i++)
        states[i] = &b->jobs[i]->digests->md5;
    for (size_t left = b->bytes, n; left > 0; left -= n) {
        n = min_u64(left, STEP_BYTES);
        md5_update_lanes(states, b->in, b->count, n);
        for (uint32_t i = 0; i < b->count; i++) {
            digests_update_but_md5(b->jobs[i]->digests, bytes_of(b->in[i], n));
            b->in[i] += n;
        }
    }
}

static void on_batch_done(struct work *w)
{
    struct hash_batch *b = CONTAINER_OF(w, struct hash_batch, work);
    struct hash_pool *p = b->pool;

    p->is_reporting = true;
    for (uint32_t i = 0; i < b->count; i++)
        b->jobs[i]->done(b->jobs[i], b->bytes);
    p->is_reporting = false;
    b->count = 0;
    p->batch_count--;
    p->threads->batch_count--;
    dispatch(p);
}

/* A loop may always queue one batch, because the end of another loop's batch does not wake it. */
static uint32_t idle_threads(const struct hash_pool *p)
{
    uint32_t idle = p->threads->count - (uint32_t)min_u64(p->threads->batch_count, p->threads->count);

    return (uint32_t)min_u64(max_u64(idle, p->batch_count == 0), HASH_THREADS_MAX - p->batch_count);
}

/* Lanes make each stream slower, so they are used only if the jobs would otherwise wait for a thread. */
static uint32_t batch_size(const struct hash_pool *p, uint32_t idle)
{
    uint32_t each = (p->job_count + idle - 1) / idle;

    return each >= MD5_LANES_MIN && md5_has_lanes() ? (uint32_t)min_u64(each, MD5_LANES) : 1;
}

/* Eight lanes cost as much as three.  So if there are enough uploads for three, jobs wait for each other while they can. */
static bool should_wait(const struct hash_pool *p)
{
    uint64_t lanes = min_u64(p->upload_count / p->threads->count, MD5_LANES);
    const struct hash_job *j;

    if (p->job_count >= lanes || lanes < MD5_LANES_MIN || !md5_has_lanes())
        return false;
    STAILQ_FOREACH(j, &p->jobs, link)
    if (!j->may_wait)
        return false;
    return true;
}

static void dispatch(struct hash_pool *p)
{
    uint32_t idle;

    for (struct hash_batch *b = p->batches; p->job_count > 0 && p->threads->pool != NULL && (idle = idle_threads(p)) > 0; b++) {
        if (should_wait(p))
            return;
        if (b->count != 0)
            continue;
        *b = (struct hash_batch){
            .work = {.run = run_batch, .done = on_batch_done}, .pool = p, .count = batch_size(p, idle), .bytes = BATCH_BYTES_MAX};
        for (uint32_t i = 0; i < b->count; i++) {
            struct hash_job *j = b->jobs[i] = STAILQ_FIRST(&p->jobs);

            STAILQ_REMOVE_HEAD(&p->jobs, link);
            b->in[i] = j->in.p;
            b->bytes = min_u64(b->bytes, j->in.n);
        }
        p->job_count -= b->count;
        p->batch_count++;
        p->threads->batch_count++;
        hash_pool_run(p, &b->work);
    }
}

void hash_pool_submit(struct hash_pool *p, struct hash_job *j)
{
    STAILQ_INSERT_TAIL(&p->jobs, j, link);
    p->job_count++;
    if (!p->is_reporting)
        dispatch(p);
}

void hash_pool_hurry(struct hash_pool *p, struct hash_job *j)
{
    bool might_wait = j->may_wait;

    j->may_wait = false;
    if (might_wait && !p->is_reporting)
        dispatch(p);
}

void hash_pool_run(struct hash_pool *p, struct work *w)
{
    w->loop = p->loop;
    w->privileged = true; /* no thread is to be kept for other work */
    work_submit(p->threads->pool, w);
}

int hash_threads_init(struct hash_threads *t, uint32_t loops)
{
    *t = (struct hash_threads){.count = (uint32_t)min_u64((cgroup_usable_cpus() + 1) / 2, (uint64_t)loops * HASH_THREADS_MAX)};
    return work_pool_new("s3-hash", t->count, &t->pool);
}

void hash_pool_init(struct hash_pool *p, struct hash_threads *t, struct loop *loop)
{
    *p = (struct hash_pool){.loop = loop, .threads = t};
    STAILQ_INIT(&p->jobs);
}

/* All requests have ended, so the jobs that have not begun need no result. */
void hash_pool_release(struct hash_pool *p)
{
    struct hash_job *j;

    if (p->threads->pool != NULL)
        work_pool_free(p->threads->pool);
    p->threads->pool = NULL;
    loop_run_posted(p->loop);
    while ((j = STAILQ_FIRST(&p->jobs)) != NULL) {
        STAILQ_REMOVE_HEAD(&p->jobs, link);
        j->done(j, j->in.n);
    }
}
