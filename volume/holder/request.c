/* Owns the resources of a request to the holder, and lets it wait for memory and for disks. */
#include "volume/holder/request.h"

#include "needle/check.h"
#include "needle/err.h"
#include "volume/engine/store_tenants.h"
#include "volume/http/request_tenant.h"

/* A holder does not know the collection of a shard. */
#define TENANT_OF_BLOBS "collection:(coded)"

static struct chunk_pool *chunks_of(const struct holder_request *q)
{
    return store_chunks(q->holder->deps.store);
}

/* Clients of other servers wait for these requests, so they use the share that uploads cannot take. */
int holder_request_try_chunk(struct holder_request *q)
{
    void *chunk = q->chunk;
    int rc = chunk != NULL ? 0 : chunk_get(chunks_of(q), true, &chunk);

    if (rc == 0)
        q->chunk = chunk;
    return rc;
}

void holder_request_put_chunk(struct holder_request *q)
{
    chunk_put(chunks_of(q), q->chunk);
    q->chunk = NULL;
}

static void on_close(struct http_req *r)
{
    struct holder_request *q = r->user;

    stored_shard_unref(q->shard);
    holder_request_put_chunk(q);
}

struct holder_request *holder_request_keep(const struct holder_request *parsed)
{
    struct holder_request *q = http_req_alloc(parsed->r, sizeof *q);

    if (q == NULL) {
        stored_shard_unref(parsed->shard);
        holder_request_fail(parsed, DFS_ENOMEM);
        return NULL;
    }
    *q = *parsed;
    q->base.on_close = on_close;
    q->r->user = q;
    return q;
}

static void wake(struct holder_request *q)
{
    struct http_req *r = q->r;

    disk_wait_stop(&q->wait);
    if (!r->dead)
        q->resume(q);
    http_req_drop(r);
}

static void on_chunk(struct loop_msg *msg)
{
    struct holder_request *q = CONTAINER_OF(msg, struct holder_request, waiter.msg);

    pthread_mutex_lock(&q->holder->requests_lock);
    LIST_REMOVE(q, link);
    pthread_mutex_unlock(&q->holder->requests_lock);
    wake(q);
}

int holder_request_get_chunk(struct holder_request *q)
{
    struct holder *h = q->holder;
    int rc = holder_request_try_chunk(q);

    if (rc != DFS_EAGAIN)
        return rc;
    if (h->workers == NULL)
        return DFS_EUNAVAILABLE;
    q->waiter = (struct chunk_waiter){.msg.run = on_chunk, .loop = q->r->loop, .privileged = true};
    http_req_hold(q->r);
    pthread_mutex_lock(&h->requests_lock);
    LIST_INSERT_HEAD(&h->waiting, q, link);
    pthread_mutex_unlock(&h->requests_lock);
    chunk_pool_wait(chunks_of(q), &q->waiter);
    return rc;
}

static void on_work_ended(struct loop_msg *msg)
{
    wake(CONTAINER_OF(msg, struct holder_request, ended));
}

/* The request counts as working until it is posted, because the readers of a disk are joined only after the ports are freed. */
static void end_work(struct holder_request *q)
{
    struct holder *h = q->holder;

    loop_post(q->r->loop, &q->ended);
    pthread_mutex_lock(&h->requests_lock);
    if (--h->working == 0)
        pthread_cond_signal(&h->work_ended);
    pthread_mutex_unlock(&h->requests_lock);
}

static void run_work(struct work *w)
{
    struct holder_request *q = CONTAINER_OF(w, struct holder_request, work);

    q->rc = q->run(q);
    end_work(q);
}

static void run_dispatch(struct work *w)
{
    struct holder_request *q = CONTAINER_OF(w, struct holder_request, dispatch);

    work_submit(q->holder->workers, &q->work);
}

/* Returns false if the server stops. */
static bool begin_work(struct holder_request *q, int (*run)(struct holder_request *q))
{
    struct holder *h = q->holder;

    if (h->workers == NULL)
        return false;
    q->run = run;
    q->ended = (struct loop_msg){.run = on_work_ended};
    http_req_hold(q->r);
    pthread_mutex_lock(&h->requests_lock);
    h->working++;
    pthread_mutex_unlock(&h->requests_lock);
    return true;
}

int holder_request_work(struct holder_request *q, int (*run)(struct holder_request *q))
{
    if (!begin_work(q, run))
        return DFS_EUNAVAILABLE;
    q->work = (struct work){.run = run_work};
    q->dispatch = (struct work){.run = run_dispatch};
    work_submit(q->holder->dispatcher, &q->dispatch);
    return DFS_EAGAIN;
}

static void run_read(struct work *w)
{
    struct holder_request *q = CONTAINER_OF(w, struct holder_request, work);

    q->rc = q->run(q);
    disk_queue_leave(stored_shard_queue(q->shard), &q->turn);
    end_work(q);
}

static void on_turn(struct disk_turn *turn)
{
    struct holder_request *q = CONTAINER_OF(turn, struct holder_request, turn);

    work_submit(stored_shard_readers(q->shard), &q->work);
}

static bool is_moving(struct disk_wait *w, uint64_t since_ms)
{
    struct holder_request *q = CONTAINER_OF(w, struct holder_request, wait);

    return disk_queue_is_moving(stored_shard_queue(q->shard), &q->turn, since_ms);
}

static void drop(struct disk_wait *w)
{
    struct holder_request *q = CONTAINER_OF(w, struct holder_request, wait);

    if (!disk_queue_cancel(stored_shard_queue(q->shard), &q->turn))
        return;
    http_req_abort(q->r);
    end_work(q);
}

int holder_request_read(struct holder_request *q, uint64_t bytes, int (*run)(struct holder_request *q))
{
    static const struct disk_wait_ops wait_ops = {is_moving, drop};
    const char *tenant = request_tenant(q->r) != NULL ? request_tenant(q->r) : TENANT_OF_BLOBS;
    struct tenant_counts counts = {.disk_cost = FAIR_SEEK_COST + bytes};

    if (!begin_work(q, run))
        return DFS_EUNAVAILABLE;
    q->work = (struct work){.run = run_read};
    q->turn = (struct disk_turn){.ticket = {.tenant = tenant_id(tenant), .cost = counts.disk_cost}, .start = on_turn};
    if (q->r->replied)
        q->turn.ticket.tenant = tenant_id_of_begun(q->turn.ticket.tenant);
    tenant_load_add(stored_shard_tenants(q->shard), tenant, &counts, loop_now_ms(q->r->loop));
    disk_wait_start(&q->wait, q->r, &wait_ops);
    if (disk_queue_enter(stored_shard_queue(q->shard), &q->turn))
        on_turn(&q->turn);
    return DFS_EAGAIN;
}

void holder_end_requests(struct holder *h)
{
    struct holder_request *q;

    pthread_mutex_lock(&h->requests_lock);
    while (h->working > 0)
        pthread_cond_wait(&h->work_ended, &h->requests_lock);
    LIST_FOREACH(q, &h->waiting, link)
        if (chunk_pool_unwait(chunks_of(q), &q->waiter))
            loop_post(q->r->loop, &q->waiter.msg);
    pthread_mutex_unlock(&h->requests_lock);
}

void holder_request_fail(const struct holder_request *q, int rc)
{
    char name[SHARD_NAME_MAX];

    (void)shard_name_format(q->place.set_id, q->place.index, name);
    if (rc == DFS_EDENIED)
        vs_reply_error(q->r, 403, "shard %s belongs to another cluster", name);
    else
        vs_reply_error(q->r, http_status_from_err(rc), "shard %s: %s", name, dfs_err_text(rc));
}
