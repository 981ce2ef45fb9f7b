/* Delays a client's write or delete just after this machine's clock has jumped ahead, until the master servers have voted on which
 * time is right (clock_wait.h). Each waiting request polls for the end of the vote with a timer of its own, because a wait is rare
 * and short. */
#include "volume/write/clock_wait.h"

#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "volume/http/handlers.h"

#define POLL_MS     50u
#define WAIT_MAX_MS 5000u /* the longest wait, in case the clock keeps jumping */

struct clock_wait {
    struct http_req *r;
    void (*go_on)(struct http_req *r);
    struct loop_timer timer;
    uint64_t until_ms;
};

/* Lets the request go on, or rejects it if the server is stopping or the client has left. A client that gave up may have written
 * the blob again through another server, and this write would replace that version. */
static void end_wait(struct clock_wait *w, bool is_stopping)
{
    if (is_stopping) {
        vs_reply_refused(w->r, 503, "stopping", "this server is stopping");
    } else if (http_req_is_lost(w->r)) {
        http_req_close_after(w->r);
        vs_reply_error(w->r, 503, "the client closed its connection while the request waited for the cluster's time");
    } else {
        w->go_on(w->r);
    }
}

static void on_poll(void *arg)
{
    struct clock_wait *w = arg;
    struct http_req *r = w->r;
    bool is_stopping = atomic_load(&vs_of(r)->node->stopping);
    bool is_over = !clock_possible_times().awaits_vote || loop_now_ms(r->loop) >= w->until_ms;

    if (!is_over && !is_stopping && !r->dead) {
        loop_timer_set(&w->timer, POLL_MS);
        return;
    }
    loop_timer_release(&w->timer);
    if (!r->dead)
        end_wait(w, is_stopping);
    http_req_drop(r);
}

/* Whether the volume holds users' blobs. Only writes to such volumes wait. The others belong to gateways, servers that keep dates
 * of their own in their data, and whose journals must not stall. */
static bool holds_blobs(struct http_req *r, uint32_t volume_id)
{
    struct volume_facts v;

    return store_volume_facts(vs_of(r)->store, volume_id, &v) && v.role == COLLECTION_USER;
}

int clock_wait_start(struct http_req *r, uint32_t volume_id, void (*go_on)(struct http_req *r))
{
    if (!clock_possible_times().awaits_vote || !holds_blobs(r, volume_id))
        return 0;
    struct clock_wait *w = http_req_alloc(r, sizeof *w);

    if (w == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return DFS_ENOMEM;
    }
    *w = (struct clock_wait){.r = r, .go_on = go_on, .until_ms = loop_now_ms(r->loop) + WAIT_MAX_MS};
    http_req_hold(r);
    loop_timer_init(&w->timer, r->loop, on_poll, w);
    loop_timer_set(&w->timer, POLL_MS);
    return DFS_EAGAIN;
}
