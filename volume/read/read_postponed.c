/* Lets a read wait while no replica is known to be current, for example while the masters elect a leader.
 *
 * A waiting read holds only its request.  Each loop keeps a list of these reads, and starts them all over every PAUSE_MS, so each
 * decides again which replica may serve it (read_eligibility.h).  After WAIT_MS, the caller responds with read_reject_stale()
 * instead. */
#include "net/sys/clock.h"
#include "volume/read/handlers_read.h"
#include "volume/read/read_op.h"

#define WAIT_MS  10000u /* the longest wait, from the arrival of the request; enough for an election */
#define PAUSE_MS 500u

struct postponed_read {
    struct postponed_read *next;
    struct http_req *r;
    void (*go_on)(struct http_req *r);
};

static void resume_all(void *arg)
{
    struct vs_loop *l = arg;
    struct postponed_read *p = l->postponed;

    l->postponed = NULL;
    loop_timer_release(&l->postponed_timer);
    while (p != NULL) {
        struct postponed_read *next = p->next; /* p is in the request's memory, and is freed with it */
        struct http_req *r = p->r;

        if (!loop_is_current(l->loop))
            vs_reply_refused(r, 503, "stopping", "this server is stopping");
        else if (!r->dead)
            p->go_on(r);
        http_req_drop(r);
        p = next;
    }
}

void vs_read_loop_stop(struct vs_loop *l)
{
    resume_all(l);
}

/* Whether the read may wait for another pause.  Requests of other volume servers and of dfs's own clients, which are recognized by
 * asking for interim responses, never wait here.  Their senders would rather try another replica, and do their own waiting. */
static bool may_wait(const struct http_req *r)
{
    uint64_t waited_ms = (clock_mono_ns() - r->start_ns) / 1000000;

    return !r->head.wants_progress && waited_ms + PAUSE_MS < WAIT_MS && loop_is_current(r->loop) &&
           !atomic_load(&vs_of(r)->node->stopping);
}

bool read_postpone(struct http_req *r, void (*go_on)(struct http_req *r))
{
    struct vs_loop *l = vs_loop_of(r);
    struct postponed_read *p = may_wait(r) ? http_req_alloc(r, sizeof *p) : NULL;

    if (p == NULL)
        return false;
    if (l->postponed == NULL) {
        loop_timer_init(&l->postponed_timer, l->loop, resume_all, l);
        loop_timer_set(&l->postponed_timer, PAUSE_MS);
    }
    *p = (struct postponed_read){l->postponed, r, go_on};
    l->postponed = p;
    http_req_hold(r);
    return true;
}

void read_reject_stale(struct http_req *r)
{
    vs_reply_begin(r, 503);
    http_reply_header(r, "X-Dfs-Reason", BYTES_LIT("behind"));
    http_reply_header(r, STALE_HEADER, BYTES_LIT("true"));
    http_reply_error_body(r, 503,
                          BYTES_LIT("this file may have been overwritten or deleted, and no replica that is known to be current "
                                    "responds: try again, or accept old data with " STALE_PARAMETER "=true"));
}
