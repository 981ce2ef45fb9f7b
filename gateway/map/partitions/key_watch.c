/* Checks that the key of a request exists, for as long as the request keeps memory.  A removed key still authenticates, because
 * its secret is derived. */
#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"

#define VALID_MS 1000u /* a check may wait for a flush, so its result is reused */

static struct valid_key *slot_of(const struct partition *part, uint64_t key)
{
    return &part->set->valid_keys[key % VALID_KEYS];
}

void key_watch_note(struct partition *part, uint64_t key, int rc)
{
    struct valid_key *slot = slot_of(part, key);

    if (rc == 0)
        *slot = (struct valid_key){.key = key, .until_ms = partition_now_ms(part) + VALID_MS};
    else if (rc == DFS_EDENIED && slot->key == key)
        slot->until_ms = 0;
}

static int run_check(struct map_call *call, struct map_txn *t)
{
    const struct key_watch *w = CONTAINER_OF(call, struct key_watch, call);

    return w->part->set->options.service->admit_key(w->part->state, t, w->key);
}

static void on_checked(struct map_call *call, int rc, struct bytes permit)
{
    struct key_watch *w = CONTAINER_OF(call, struct key_watch, call);

    (void)permit;
    w->part->key_transactions--;
    key_watch_note(w->part, w->key, rc);
    if (!w->part->set->is_freeing) {
        loop_timer_set(&w->timer, VALID_MS);
        w->checked(w, rc == 0 || rc == DFS_EDENIED ? rc : DFS_ESTALE);
    }
    http_req_drop(w->http);
}

static int start_check(struct key_watch *w)
{
    struct partition *part = w->part;
    const struct valid_key *slot = slot_of(part, w->key);

    if (slot->key == w->key && partition_now_ms(part) < slot->until_ms)
        return 0;
    if (part->tenure != TENURE_HELD || part->key_transactions == KEY_TRANSACTIONS_MAX)
        return DFS_ESTALE;
    w->call = (struct map_call){.run = run_check, .done = on_checked};
    if (map_start(part->map, &w->call) != 0)
        return DFS_ESTALE;
    part->key_transactions++;
    http_req_hold(w->http);
    return DFS_EAGAIN;
}

static int check(struct key_watch *w)
{
    int rc = start_check(w);

    if (rc != DFS_EAGAIN)
        loop_timer_set(&w->timer, VALID_MS);
    return rc;
}

static void on_timer(void *arg)
{
    struct key_watch *w = arg;
    int rc = check(w);

    if (rc != DFS_EAGAIN)
        w->checked(w, rc);
}

int key_watch_start(struct key_watch *w, bool checks_now)
{
    loop_timer_init(&w->timer, w->part->set->loop, on_timer, w);
    if (checks_now)
        return check(w);
    loop_timer_set(&w->timer, VALID_MS);
    return 0;
}

void key_watch_release(struct key_watch *w)
{
    if (w->part != NULL)
        loop_timer_release(&w->timer);
}
