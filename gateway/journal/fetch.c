/* Collects the bytes of one read of the cluster client. */
#include "gateway/journal/fetch.h"

#include <stdlib.h>

#include "gateway/journal/header.h"
#include "gateway/journal/journal.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/timing.h"
#include "net/sys/await.h"

static void free_needle(struct fetch *f)
{
    free((void *)(uintptr_t)f->needle.p);
    f->needle = BYTES_NONE;
}

static int on_head(struct object_op *op, const struct http_head *)
{
    struct fetch *f = op->req.arg;

    if (op->size_bytes > JOURNAL_HEADER_BYTES + JOURNAL_MANIFEST_MAX)
        return DFS_ECORRUPT;
    free_needle(f);
    char *memory = malloc(op->size_bytes + 1);
    if (memory == NULL)
        return DFS_ENOMEM;
    f->needle = bytes_of(memory, op->size_bytes);
    object_set_timeout(op, attempt_timeout_ms(op->size_bytes, op->failures));
    return 0;
}

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct fetch *f = op->req.arg;
    char *to = f->req.buffer != NULL ? f->req.buffer : (char *)(uintptr_t)f->needle.p;

    if (in.p != to + at)
        memmove(to + at, in.p, in.n);
    return 0;
}

/* The rest of a range is received in place.  Its first bytes are not, because they arrive together with the headers. */
static size_t offer_room(struct object_op *op, void **p)
{
    struct fetch *f = op->req.arg;

    *p = (char *)f->req.buffer + op->got_bytes;
    return op->got_bytes != 0 ? f->req.length - op->got_bytes : 0;
}

static void examine(struct http_offload *o, size_t bytes)
{
    struct fetch *f = CONTAINER_OF(o, struct fetch, offload);

    f->is_verified = bytes == f->req.length && f->req.verify != NULL && f->req.verify(f);
}

static void on_read(struct object_op *op, int rc)
{
    struct fetch *f = op->req.arg;

    if (rc != DFS_ECANCELLED)
        f->req.done(f, rc);
}

void journal_fetch_start(const struct object_client *c, struct fetch *f)
{
    CHECK((f->req.buffer != NULL) == (f->req.length != 0));
    free_needle(f);
    if (f->req.looks_up_again)
        master_client_forget(c->masters, f->req.fid.volume_id);
    f->is_verified = false;
    f->offload = (struct http_offload){.buffer = f->req.buffer, .buffer_bytes = f->req.length, .examine = examine};
    f->op.req = (struct object_request){
        .kind = OBJECT_READ,
        .fid = f->req.fid,
        .tenant = f->req.tenant,
        .is_of_gateway = true,
        .is_content = f->req.buffer != NULL,
        .query = f->req.is_unverified ? BYTES_LIT("?verify=false") : BYTES_NONE,
        .trusts_absence = f->req.trusts_absence,
        .offset = f->req.offset,
        .length = f->req.length,
        .retry = {.is_persistent = true,
                  .fails_if_denied = f->req.fails_if_denied,
                  .bytes = f->req.length,
                  .patience_ms = f->req.patience_ms},
        .unchecked = f->req.buffer != NULL,
        .head = f->req.buffer == NULL ? on_head : NULL,
        .take = on_bytes,
        .room = f->req.buffer != NULL ? offer_room : NULL,
        .batch = f->req.batch,
        .offload = http_client_offloads(c->http, f->req.length) ? &f->offload : NULL,
        .done = on_read,
        .arg = f,
    };
    CHECK(object_start(c, &f->op) == 0);
}

void journal_fetch_release(struct fetch *f)
{
    object_cancel(&f->op);
    free_needle(f);
}

static void on_awaited(struct fetch *f, int rc)
{
    sync_finish(f->awaited, rc);
}

int journal_fetch_await(const struct object_client *c, struct fetch *f)
{
    struct sync_wait outcome = {0};

    if (fiber_is_cancelled())
        return DFS_ECANCELLED;
    f->awaited = &outcome;
    f->req.done = on_awaited;
    journal_fetch_start(c, f);
    int rc = await_result(c->loop, &outcome, 0);

    if (!outcome.is_done)
        journal_fetch_release(f);
    f->awaited = NULL;
    return rc;
}
