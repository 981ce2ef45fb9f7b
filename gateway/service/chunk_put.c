/* Supplies a put of the writer with granted ids. */
#include "gateway/service/chunk_put.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

/* One server may be full while others are not.  The pauses between so many attempts let the masters learn of it. */
#define REJECTIONS_MAX 10u

static void finish(struct chunk_put *p, int rc)
{
    struct granted_id id = p->claim.id;

    p->claim.id = (struct granted_id){0};
    chunk_put_cancel(p);
    p->done(p, rc, id);
}

static bool is_final(struct writer_put *put, int rc)
{
    static struct log_gate gate;
    struct chunk_put *p = CONTAINER_OF(put, struct chunk_put, put);
    uint64_t more;

    if (log_every(&gate, GRANT_TROUBLE_LOG_MS, &more))
        log_warning("a write of %s has failed: %s", p->pool->service->chunk, chunk_put_trouble(p));
    granted_id_note_write(&p->claim.id, rc);
    granted_id_release(&p->claim.id);
    return rc == DFS_EDENIED || (rc == DFS_ENOSPC && ++p->rejections == REJECTIONS_MAX);
}

static void on_put(struct writer_put *put, int rc)
{
    struct chunk_put *p = CONTAINER_OF(put, struct chunk_put, put);

    if (rc == 0)
        granted_id_note_write(&p->claim.id, 0);
    finish(p, rc == 0 || rc == DFS_EDENIED ? rc : p->rejections == REJECTIONS_MAX ? DFS_ENOSPC : DFS_EUNAVAILABLE);
}

static void prepare(struct writer_put *put)
{
    struct chunk_put *p = CONTAINER_OF(put, struct chunk_put, put);

    if (p->prepare != NULL)
        p->prepare(p, &put->fid);
}

static void on_claimed(struct id_claim *c, int rc)
{
    struct chunk_put *p = CONTAINER_OF(c, struct chunk_put, claim);

    if (rc != 0) {
        finish(p, rc);
        return;
    }
    writer_put_send(&p->put, &c->id.fid, c->id.server);
}

static void order_id(struct writer_put *put)
{
    struct chunk_put *p = CONTAINER_OF(put, struct chunk_put, put);

    id_claim_cancel(&p->claim);
    int rc = p->target != NULL ? id_claim_start(p->target, &p->claim) : DFS_ENOMEM;
    if (rc != DFS_EAGAIN)
        on_claimed(&p->claim, rc);
}

void chunk_put_start(struct grant_pool *pool, struct chunk_put *p)
{
    p->pool = pool;
    p->target = grant_pool_hold_target(pool, p->collection);
    p->rejections = 0;
    p->claim = (struct id_claim){.partition = p->partition, .bytes = (uint32_t)p->needle.n, .done = on_claimed};
    p->put = (struct writer_put){
        .needle = p->needle,
        .headers = p->headers,
        .tenant = p->tenant,
        .is_data = true,
        .is_borrowed = true,
        .crc = p->has_crc ? &p->crc : NULL,
        .date_s = p->date_s,
        .avoids_reserve = !pool->uses_reserve,
        .patience_ms = p->patience_ms,
        .done = on_put,
        .prepare = prepare,
        .order_id = order_id,
        .is_final = is_final,
    };
    writer_put_start(p->target != NULL ? p->target->writer : pool->writer, &p->put);
    /* This saves a turn of the loop.  It cannot call done(), because only a server's response makes a failed write final. */
    if (grant_pool_has_id(pool, p->collection, p->partition))
        order_id(&p->put);
}

void chunk_put_cancel(struct chunk_put *p)
{
    id_claim_cancel(&p->claim);
    writer_put_cancel(&p->put);
    granted_id_release(&p->claim.id);
    grant_target_release(p->target);
    p->target = NULL;
}

const char *chunk_put_trouble(const struct chunk_put *p)
{
    return p->put.writer->trouble;
}
