/* Limits the bytes of the uploads or downloads that are in progress, and queues the requests over the limit in FIFO order.
 *
 * All loops share one counter and one queue, under a mutex. Without a limit, only the atomic counter is used. Whichever thread
 * releases bytes admits the waiters at the head of the queue: it counts their bytes at once, so that no newcomer can take them, and
 * posts a message to each waiter's loop. A waiter leaves the queue only through send_on(), so its callback runs exactly once. */
#include "volume/http/in_flight.h"

#include "needle/check.h"
#include "needle/err.h"
#include "volume/http/phases.h"

#define LOOK_MS 500u

void in_flight_init(struct in_flight *f, uint64_t limit_bytes, uint32_t wait_ms)
{
    f->limit_bytes = limit_bytes;
    f->wait_ms = wait_ms;
    pthread_mutex_init(&f->lock, NULL);
    TAILQ_INIT(&f->line);
}

void in_flight_release(struct in_flight *f)
{
    pthread_mutex_destroy(&f->lock);
}

/* Whether the bytes fit under the limit. Any size fits while nothing is in flight, so that a large request can run alone. */
static bool fits(const struct in_flight *f, uint64_t bytes)
{
    uint64_t now = atomic_load(&f->bytes);
    return bytes == 0 || now == 0 || (now < f->limit_bytes && bytes <= f->limit_bytes - now);
}

/* ---- the queue, under the lock ---- */

/* Removes a waiter from the queue, and posts rc to its loop. If rc is 0, the waiter is admitted, and its bytes are counted as in
 * flight. */
static void send_on(struct in_flight_waiter *p, int rc)
{
    TAILQ_REMOVE(&p->f->line, p, entry);
    p->f->waiting--;
    p->waiting = false;
    p->rc = rc;
    if (rc == 0)
        atomic_fetch_add(&p->f->bytes, p->bytes);
    loop_post(p->r->loop, &p->msg);
}

/* Admits waiters from the head of the queue for as long as they fit. */
static void serve_first(struct in_flight *f)
{
    struct in_flight_waiter *p;
    while ((p = TAILQ_FIRST(&f->line)) != NULL && fits(f, p->bytes))
        send_on(p, 0);
}

void in_flight_close(struct in_flight *f)
{
    struct in_flight_waiter *p;
    pthread_mutex_lock(&f->lock);
    f->closed = true;
    while ((p = TAILQ_FIRST(&f->line)) != NULL)
        send_on(p, DFS_ECANCELLED);
    pthread_mutex_unlock(&f->lock);
}

/* ---- a waiter ---- */

static void on_turn(struct loop_msg *msg)
{
    struct in_flight_waiter *p = CONTAINER_OF(msg, struct in_flight_waiter, msg);
    struct http_req *r = p->r;
    loop_timer_release(&p->look);
    phases_add(r, PHASE_LIMIT, (loop_now_ms(r->loop) + p->f->wait_ms - p->until_ms) * 1000000);
    p->turn(p, p->rc);
    http_req_drop(r);
}

/* Checks for a timeout or a lost client. A request that leaves the queue may have been blocking the others. */
static void on_look(void *arg)
{
    struct in_flight_waiter *p = arg;
    struct in_flight *f = p->f;
    uint64_t now_ms = loop_now_ms(p->r->loop);
    bool gone = http_req_is_lost(p->r), over = now_ms >= p->until_ms;
    pthread_mutex_lock(&f->lock);
    if (p->waiting && (gone || over)) {
        send_on(p, gone ? DFS_ECANCELLED : DFS_ETIMEOUT);
        serve_first(f);
    }
    pthread_mutex_unlock(&f->lock);
    if (!gone && !over)
        loop_timer_set(&p->look, p->until_ms - now_ms < LOOK_MS ? p->until_ms - now_ms : LOOK_MS);
}

static void join_line(struct in_flight_waiter *p)
{
    struct in_flight *f = p->f;
    p->until_ms = loop_now_ms(p->r->loop) + f->wait_ms;
    p->msg.run = on_turn;
    loop_timer_init(&p->look, p->r->loop, on_look, p);
    loop_timer_set(&p->look, f->wait_ms < LOOK_MS ? f->wait_ms : LOOK_MS);
    http_req_hold(p->r);
    p->waiting = true;
    f->waiting++;
    TAILQ_INSERT_TAIL(&f->line, p, entry);
}

void in_flight_add(struct in_flight *f, uint64_t bytes)
{
    atomic_fetch_add(&f->bytes, bytes);
}

bool in_flight_try(struct in_flight *f, uint64_t bytes)
{
    bool in = true;
    if (f->limit_bytes == 0) {
        in_flight_add(f, bytes);
        return true;
    }
    pthread_mutex_lock(&f->lock);
    in = bytes == 0 || (f->waiting == 0 && fits(f, bytes));
    if (in)
        in_flight_add(f, bytes);
    pthread_mutex_unlock(&f->lock);
    return in;
}

void in_flight_give(struct in_flight *f, uint64_t bytes)
{
    atomic_fetch_sub(&f->bytes, bytes);
    if (f->limit_bytes == 0)
        return;
    pthread_mutex_lock(&f->lock);
    serve_first(f);
    pthread_mutex_unlock(&f->lock);
}

int in_flight_wait(struct in_flight *f, struct in_flight_waiter *p, struct http_req *r, uint64_t bytes)
{
    int rc = 0;
    pthread_mutex_lock(&f->lock);
    if (f->closed || f->wait_ms == 0 || f->waiting == IN_FLIGHT_LINE_MAX) {
        rc = DFS_EBUSY;
    } else {
        p->f = f;
        p->r = r;
        p->bytes = bytes;
        join_line(p);
        serve_first(f); /* bytes may have been released since in_flight_try(), and nothing else would check again */
    }
    pthread_mutex_unlock(&f->lock);
    return rc;
}
