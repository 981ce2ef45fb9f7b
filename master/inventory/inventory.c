/* Gives the requests for lists their slices of time in turn. */
#include "master/inventory/inventory.h"

#include <stdlib.h>

#include "master/inventory/list_page.h"
#include "needle/err.h"
#include "net/http/http_server.h"
#include "net/sys/clock.h"

/* It is allocated in the memory of its HTTP request. */
struct list_request {
    struct http_req *http;
    struct list_page page;
    STAILQ_ENTRY(list_request) entry;
};

static void respond(struct list_request *q)
{
    struct bytes text;
    int rc;

    if (q->page.status != 0) {
        http_reply_error(q->http, q->page.status, "%s", q->page.error);
        return;
    }
    list_page_end(&q->page);
    rc = jsonw_done(&q->page.w, &text);
    if (rc == 0)
        http_reply_json_text(q->http, 200, text);
    else
        http_reply_error(q->http, 503, "%s", dfs_err_text(rc));
}

/* Returns true when the page is complete or has failed. */
static bool run_slice(struct list_page *p)
{
    uint64_t until_ns = clock_mono_ns() + INVENTORY_SLICE_NS;

    while (p->status == 0 && !p->kind->step(p))
        if (clock_mono_ns() >= until_ns)
            return false;
    return true;
}

static void finish_first(struct inventory *inv)
{
    struct list_request *q = STAILQ_FIRST(&inv->queue);

    STAILQ_REMOVE_HEAD(&inv->queue, entry);
    inv->count--;
    if (!q->http->dead)
        respond(q);
    list_page_release(&q->page);
    http_req_drop(q->http);
}

static void on_timer(void *arg)
{
    struct inventory *inv = arg;
    struct list_request *q = STAILQ_FIRST(&inv->queue);

    if (q->http->dead || run_slice(&q->page)) {
        finish_first(inv);
    } else {
        STAILQ_REMOVE_HEAD(&inv->queue, entry);
        STAILQ_INSERT_TAIL(&inv->queue, q, entry);
    }
    if (inv->count > 0)
        loop_timer_set(&inv->timer, 0);
}

void inventory_serve(struct inventory *inv, const struct list_kind *kind, struct http_req *r, const struct http_params *params)
{
    struct list_request *q = inv->count < INVENTORY_REQUESTS_MAX ? http_req_alloc(r, sizeof *q) : NULL;
    void *walk = q != NULL ? http_req_alloc(r, kind->walk_bytes) : NULL;

    if (walk == NULL) {
        http_reply_error(r, 503, "too many lists are being read at once; try again");
        return;
    }
    q->http = r;
    q->page = (struct list_page){.inventory = inv, .kind = kind, .params = params, .walk = walk};
    list_page_begin(&q->page);
    http_req_hold(r);
    STAILQ_INSERT_TAIL(&inv->queue, q, entry);
    if (inv->count++ == 0)
        loop_timer_set(&inv->timer, 0);
}

void inventory_init(struct inventory *inv)
{
    STAILQ_INIT(&inv->queue);
    loop_timer_init(&inv->timer, inv->loop, on_timer, inv);
}

void inventory_stop(struct inventory *inv)
{
    while (inv->count > 0) {
        list_page_fail(&STAILQ_FIRST(&inv->queue)->page, 503, "this master is stopping");
        finish_first(inv);
    }
    loop_timer_cancel(&inv->timer);
}

void inventory_release(struct inventory *inv)
{
    loop_timer_release(&inv->timer);
}
