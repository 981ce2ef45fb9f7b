/* Repeats a read of the cluster client until it has a definite outcome. */
#include "gateway/journal/fetch.h"

#include <stdlib.h>

#include "gateway/journal/header.h"
#include "gateway/journal/journal.h"
#include "gateway/journal/timing.h"
#include "needle/check.h"
#include "needle/err.h"

static void attempt(struct fetch *f);

static void free_needle(struct fetch *f)
{
    free((void *)(uintptr_t)f->needle.p);
    f->needle = BYTES_NONE;
}

static void stop(struct fetch *f)
{
    f->is_cancelling = true;
    object_cancel(&f->op);
    f->is_cancelling = false;
    loop_timer_release(&f->timer);
}

static void finish(struct fetch *f, int rc)
{
    stop(f);
    f->req.done(f, rc);
}

static uint64_t patience_left_ms(const struct fetch *f)
{
    uint64_t waited_ms = loop_now_ms(f->client.loop) - f->started_ms;

    return f->req.patience_ms == 0 ? UINT64_MAX : f->req.patience_ms - min_u64(waited_ms, f->req.patience_ms);
}

static void on_timer(void *arg)
{
    struct fetch *f = arg;

    if (f->op.state != OBJECT_IDLE || patience_left_ms(f) == 0)
        finish(f, DFS_EUNAVAILABLE);
    else
        attempt(f);
}

static void pause_and_retry(struct fetch *f)
{
    loop_timer_set(&f->timer, min_u64(retry_pause_ms(++f->failures), patience_left_ms(f)));
}

static int on_head(struct object_op *op, const struct http_head *head)
{
    struct fetch *f = op->req.arg;

    (void)head;
    if (op->size_bytes > JOURNAL_HEADER_BYTES + JOURNAL_BLOB_MAX)
        return DFS_ECORRUPT;
    free_needle(f);
    char *memory = malloc(op->size_bytes + 1);
    if (memory == NULL)
        return DFS_ENOMEM;
    f->needle = bytes_of(memory, op->size_bytes);
    object_set_deadline(op, attempt_timeout_ms(op->size_bytes, f->failures));
    return 0;
}

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct fetch *f = op->req.arg;
    char *to = f->req.buffer != NULL ? f->req.buffer : (char *)(uintptr_t)f->needle.p;

    memcpy(to + at, in.p, in.n);
    return 0;
}

/* The cluster client would wait out an outage with the same short timeout for each request. */
static bool stop_waiting(struct object_op *op, bool for_outage)
{
    (void)op;
    return for_outage;
}

static void on_read(struct object_op *op, int rc)
{
    struct fetch *f = op->req.arg;

    if (f->is_cancelling)
        return;
    if (rc == 0)
        finish(f, 0);
    else if (op->is_gone && (f->req.trusts_absence || (op->is_lost && rc == DFS_ENOTFOUND)))
        finish(f, DFS_ENOTFOUND);
    else if (op->is_lost || op->call_rc == DFS_ECORRUPT)
        finish(f, DFS_ECORRUPT);
    else if (op->status == 401 && f->req.fails_if_denied)
        finish(f, DFS_EDENIED);
    else
        pause_and_retry(f);
}

static void attempt(struct fetch *f)
{
    f->client.timeout_ms = attempt_timeout_ms(f->req.length, f->failures);
    f->op.req = (struct object_request){
        .kind = OBJECT_READ,
        .fid = f->req.fid,
        .query = f->req.is_unverified ? BYTES_LIT("?verify=false") : BYTES_NONE,
        .trusts_absence = f->req.trusts_absence,
        .offset = f->req.offset,
        .length = f->req.length,
        .unchecked = f->req.buffer != NULL,
        .head = f->req.buffer == NULL ? on_head : NULL,
        .take = on_bytes,
        .stop_waiting = stop_waiting,
        .done = on_read,
        .arg = f,
    };
    if (object_start(&f->client, &f->op) != 0)
        pause_and_retry(f);
    else if (f->req.patience_ms != 0)
        loop_timer_set(&f->timer, patience_left_ms(f));
}

void journal_fetch_start(const struct object_client *c, struct fetch *f)
{
    CHECK((f->req.buffer != NULL) == (f->req.length != 0));
    free_needle(f);
    f->client = *c;
    f->client.retries = 1; /* with 0, only one replica would be asked */
    f->started_ms = loop_now_ms(c->loop);
    f->failures = 0;
    f->op.error[0] = '\0';
    if (f->req.looks_up_again)
        master_client_forget(c->masters, f->req.fid.volume_id);
    loop_timer_init(&f->timer, c->loop, on_timer, f);
    attempt(f);
}

void journal_fetch_release(struct fetch *f)
{
    stop(f);
    free_needle(f);
}

const char *journal_fetch_error(const struct fetch *f)
{
    return f->op.error[0] != '\0' && f->op.rc != DFS_ECANCELLED ? f->op.error : "its volume is not available";
}
