/* Alternates between claiming an id and writing under it, until a write succeeds or S3_OUTAGE_MS have passed. */
#include "gateway/s3/data/chunk_put.h"

#include "gateway/journal/timing.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

/* One server may be full while others are not.  The pauses between so many attempts let the masters learn of it. */
#define REJECTIONS_MAX 10u

static uint64_t now_ms(const struct chunk_put *p)
{
    return loop_now_ms(p->data->gateway->loop);
}

static void fail(struct chunk_put *p, enum s3_error error)
{
    p->error = error;
    loop_timer_set(&p->timer, 0);
}

static void attempt_failed(struct chunk_put *p, int rc)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, TROUBLE_LOG_MS, &more))
        log_warning("a write of an S3 chunk has failed: %s", p->data->writer.trouble);
    granted_id_failed(&p->claim.id, rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE || rc == DFS_ECLOSED);
    granted_id_release(&p->claim.id);
    if (rc == DFS_EDENIED)
        fail(p, S3_INTERNAL_ERROR);
    else if (rc == DFS_ENOSPC && ++p->rejections == REJECTIONS_MAX)
        fail(p, S3_INSUFFICIENT_STORAGE);
    else
        loop_timer_set(&p->timer, retry_pause_ms(p->send.failures));
}

static void on_sent(struct writer_send *s, int rc)
{
    struct chunk_put *p = CONTAINER_OF(s, struct chunk_put, send);
    struct granted_id id = p->claim.id;

    if (rc != 0) {
        attempt_failed(p, rc);
        return;
    }
    p->claim.id.grant = NULL;
    p->done(p, S3_OK, id);
}

static void on_claimed(struct id_claim *c, int rc)
{
    struct chunk_put *p = CONTAINER_OF(c, struct chunk_put, claim);

    loop_timer_cancel(&p->timer);
    if (rc == DFS_ENOSPC)
        fail(p, s3_error_of_cause(rc, p->data->writer.trouble));
    else if (rc != 0)
        fail(p, rc == DFS_ENOMEM ? S3_SLOW_DOWN : S3_INTERNAL_ERROR);
    else if ((rc = writer_send_start(&p->data->writer, &p->send, &c->id.fid, c->id.server)) != 0)
        attempt_failed(p, rc);
}

static void attempt(struct chunk_put *p)
{
    int rc = id_claim_start(&p->data->grants, &p->claim);

    if (rc == DFS_EAGAIN)
        loop_timer_set(&p->timer, p->give_up_ms - now_ms(p));
    else
        on_claimed(&p->claim, rc);
}

static void on_timer(void *arg)
{
    struct chunk_put *p = arg;

    id_claim_cancel(&p->claim);
    if (p->error == S3_OK && now_ms(p) < p->give_up_ms)
        attempt(p);
    else
        p->done(p, p->error != S3_OK ? p->error : S3_SERVICE_UNAVAILABLE, (struct granted_id){0});
}

void chunk_put_start(struct s3_data *d, struct chunk_put *p)
{
    p->data = d;
    p->give_up_ms = now_ms(p) + S3_OUTAGE_MS;
    p->rejections = 0;
    p->error = S3_OK;
    p->claim = (struct id_claim){.partition = p->partition, .bytes = (uint32_t)p->needle.n, .done = on_claimed};
    p->send.body[0] = p->needle;
    p->send.body_count = 1;
    p->send.crc = &p->crc;
    p->send.date_s = S3_CHUNK_DATE_S;
    p->send.avoids_reserve = true;
    p->send.done = on_sent;
    p->send.failures = 0;
    loop_timer_init(&p->timer, d->gateway->loop, on_timer, p);
    attempt(p);
}

void chunk_put_cancel(struct chunk_put *p)
{
    id_claim_cancel(&p->claim);
    writer_send_cancel(&p->send);
    granted_id_release(&p->claim.id);
    loop_timer_release(&p->timer);
}
