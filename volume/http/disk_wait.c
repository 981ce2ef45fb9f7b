/* Watches a request that waits for a disk, with a timer on the request's loop. Every DISK_WAIT_LOOK_MS, the request's handler is
 * told to drop the work if the client has left. Otherwise a client that asked for interim responses gets one if the disk has made
 * progress. So a busy disk does not make the client time out, but a hung disk does. */
#include "volume/http/disk_wait.h"

#include "needle/check.h"
#include "net/http/http_wait.h"
#include "volume/engine/injected_bugs.h"
#include "volume/http/handlers.h"

/* A client that has closed only its sending side looks like one that has left, so a request is not dropped before it has waited
 * this long. */
#define HALF_CLOSED_MS 1000u

static bool has_left(const struct http_req *r)
{
    return r->dead || (http_req_waited_ms(r) >= HALF_CLOSED_MS && http_req_is_lost(r));
}

static void on_look(void *arg)
{
    struct disk_wait *w = arg;
    struct http_req *r = w->request;
    uint64_t since_ms = w->looked_ms;

    w->looked_ms = loop_now_ms(r->loop);
    loop_timer_set(&w->timer, DISK_WAIT_LOOK_MS);
    if (w->ops->drop != NULL && has_left(r) && !INJECTED(BUG_SERVES_LEFT_CLIENTS))
        w->ops->drop(w);
    else if (r->head.wants_progress && w->ops->is_moving(w, since_ms))
        http_req_report_progress(r);
}

void disk_wait_start(struct disk_wait *w, struct http_req *request, const struct disk_wait_ops *ops)
{
    CHECK(w->request == NULL);
    if (request == NULL || (ops->drop == NULL && !request->head.wants_progress))
        return;
    w->request = request;
    w->ops = ops;
    w->began_ms = loop_now_ms(request->loop);
    w->looked_ms = w->began_ms;
    loop_timer_init(&w->timer, request->loop, on_look, w);
    loop_timer_set(&w->timer, DISK_WAIT_LOOK_MS);
}

void disk_wait_stop(struct disk_wait *w)
{
    if (w->request != NULL)
        loop_timer_release(&w->timer);
    w->request = NULL;
}

void disk_wait_reply_dropped(struct http_req *request)
{
    http_req_close_after(request);
    vs_reply_refused(request, 503, "busy", "the client closed its connection while the request waited for a busy disk");
}
