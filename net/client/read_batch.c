/* Groups the reads of a batch by server, and hands the parts of each response to their reads. */
#include "net/client/read_batch.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/object_attempt.h"
#include "net/local_store.h"
#include "net/range_list.h"
#include "net/text/ascii.h"

/* One request, which ends early if all its reads are cancelled, or a local list. */
struct list_call {
    struct local_list local;
    struct range_list list;
    struct object_op *reads[RANGE_LIST_MAX]; /* NULL: it has left */
    uint32_t read_count;
    struct http_call *call; /* NULL once it has ended, and for a local list */
    uint64_t served;        /* a bit for each range */
    bool is_rejected;       /* the response is not one to a list */
    uint32_t index, at;     /* the range that is being received, and its bytes so far */
};

void read_batch_init(struct read_batch *b)
{
    TAILQ_INIT(&b->unsent);
    b->unsent_count = 0;
}

void read_batch_join(struct object_op *op)
{
    op->list_call = NULL;
    TAILQ_INSERT_TAIL(&op->req.batch->unsent, op, batch_link);
    op->req.batch->unsent_count++;
}

static void remove_unsent(struct object_op *op)
{
    TAILQ_REMOVE(&op->req.batch->unsent, op, batch_link);
    op->req.batch->unsent_count--;
}

void read_batch_leave(struct object_op *op)
{
    struct list_call *l = op->list_call;

    if (l == NULL) {
        remove_unsent(op);
        return;
    }
    for (uint32_t i = 0; i < l->list.count; i++)
        if (l->reads[i] == op)
            l->reads[i] = NULL;
    if (--l->read_count == 0 && l->call != NULL)
        http_call_cancel(l->call);
}

/* ---- the response ---- */

static bool is_served(const struct list_call *l, uint32_t index)
{
    return !l->is_rejected && (l->served >> index & 1) != 0;
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct list_call *l = arg;

    l->is_rejected = head->status != 200 || !head->has_length || head->content_length != l->list.bytes ||
                     !bytes_u64(http_header_get(head, RANGE_LIST_SERVED_HEADER), &l->served);
}

/* The HTTP client passes on no more than Content-Length, which is the sum of the ranges. */
static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct list_call *l = arg;

    if (l->is_rejected)
        return DFS_EPROTO; /* a server that knows no lists would send the whole needle */
    while (in.n > 0 && l->index < l->list.count) {
        struct object_op *op = l->reads[l->index];
        uint32_t left = l->list.ranges[l->index].bytes - l->at, n = (uint32_t)min_u64(in.n, left);

        if (op != NULL && is_served(l, l->index))
            (void)op->req.take(op, l->at, bytes_of(in.p, n));
        in = bytes_of(in.p + n, in.n - n);
        l->at = n < left ? l->at + n : 0;
        l->index += n == left;
    }
    return 0;
}

/* The done() of one read may cancel the others. */
static void on_done(void *arg, struct http_call *call, int rc, int)
{
    struct list_call *l = arg;

    l->call = NULL;
    for (uint32_t i = 0; i < l->list.count; i++) {
        if (l->reads[i] == NULL)
            continue;
        if (rc != 0 && !l->is_rejected)
            object_list_failed(l->reads[i], call, rc);
        else if (is_served(l, i))
            object_list_served(l->reads[i]);
        else
            object_list_declined(l->reads[i]);
    }
    free(l);
}

static void on_local_done(struct local_list *local, int rc, uint32_t served, struct bytes body)
{
    struct list_call *l = CONTAINER_OF(local, struct list_call, local);

    l->served = served;
    on_body(l, NULL, body);
    on_done(l, NULL, rc, 0);
}

/* ---- the request ---- */

static bool start_locally(struct list_call *l, struct local_store *store)
{
    const struct object_op *first = l->reads[0];

    l->local = (struct local_list){&l->list, first->req.tenant, first->timeout_ms, on_local_done};
    return store != NULL && store->read_list(store, first->addr, &l->local);
}

static int start_call(struct list_call *l)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    const struct object_op *first = l->reads[0];
    char target[RANGE_LIST_TARGET_MAX];
    struct http_call_request request = {
        .addr = first->addr,
        .method = HTTP_GET,
        .target = range_list_target(&l->list, target),
        .tenant = first->req.tenant,
        .silence_ms = first->timeout_ms,
        .asks_progress = true,
        .has_large_response = l->list.bytes >= HTTP_LARGE_CALL_BYTES,
        .may_be_plain = object_may_be_plain(&first->req),
        .multiplex = l->list.bytes <= OBJECT_MUX_READ_BYTES_MAX,
        .ops = &ops,
        .arg = l,
    };

    return http_call_start(first->client->http, &request, &l->call);
}

/* Sends `first` together with the later reads for its server.  Returns false if that needs a request for only one, or the
 * request cannot start. */
static bool send_list(struct object_op *first)
{
    struct local_store *store = local_store_get();
    struct list_call *l = store != NULL || TAILQ_NEXT(first, batch_link) != NULL ? calloc(1, sizeof *l) : NULL;

    if (l == NULL)
        return false;
    for (struct object_op *op = first; op != NULL && l->read_count < RANGE_LIST_MAX; op = TAILQ_NEXT(op, batch_link))
        if (op->addr == first->addr && range_list_add(&l->list, &op->fid, op->req.offset, op->req.length))
            l->reads[l->read_count++] = op;
    if (l->reads[0] != first || (!start_locally(l, store) && (l->read_count < 2 || start_call(l) != 0))) {
        free(l);
        return false;
    }
    for (uint32_t i = 0; i < l->read_count; i++) {
        remove_unsent(l->reads[i]);
        l->reads[i]->list_call = l;
    }
    return true;
}

void read_batch_send(struct read_batch *b)
{
    struct object_op *op;

    while ((op = TAILQ_FIRST(&b->unsent)) != NULL) {
        if (send_list(op))
            continue;
        remove_unsent(op);
        object_send_alone(op);
    }
}
