/* Checks that the key of a request exists, for as long as the request keeps memory.  A removed key still authenticates, because
 * its secret is derived. */
#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"

static void on_permit(struct permit_wait *wait, int rc)
{
    struct key_watch *w = CONTAINER_OF(wait, struct key_watch, wait);

    loop_timer_set(&w->timer, PERMIT_MS);
    w->checked(w, rc);
}

/* The main loop serves keys only as the holder or as a forwarder. */
static int check(struct key_watch *w)
{
    struct bytes unused;
    int rc = DFS_ESTALE;

    if (is_relay_loop(w->set) || w->is_forwarded || w->set->all[w->wait.index]->tenure == TENURE_HELD)
        rc = permits_get(w->set, &w->wait, &unused);
    if (rc != DFS_EAGAIN)
        loop_timer_set(&w->timer, PERMIT_MS);
    return rc;
}

static void on_timer(void *arg)
{
    struct key_watch *w = arg;
    int rc = check(w);

    if (rc != DFS_EAGAIN)
        w->checked(w, rc);
}

int key_watch_start(struct key_watch *w, const struct peer_header *header, bool checks_now)
{
    w->wait = (struct permit_wait){.index = header->partition, .key = header->key, .done = on_permit};
    loop_timer_init(&w->timer, w->set->loop, on_timer, w);
    if (checks_now)
        return check(w);
    loop_timer_set(&w->timer, PERMIT_MS);
    return 0;
}

void key_watch_release(struct key_watch *w)
{
    permit_wait_cancel(&w->wait);
    loop_timer_release(&w->timer);
}
