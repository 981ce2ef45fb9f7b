/* Caches what the holders have said about keys, for one loop.  tests/model/relay/permits.py checks the rules.
 *
 * A permit is valid for PERMIT_MS from the start of the call that has brought it, and nothing extends it.  Only a key
 * that has once existed can authenticate, so a stranger adds no entry. */
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "gateway/map/relays/relays.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define ASK_EVERY_MS (PERMIT_MS / 2) /* at most, whatever the result was */
#define SWEEP_MS     10000u

struct permit {
    struct partitions *set;
    uint64_t key;
    struct hash_link link;

    struct text_buffer text;
    uint64_t valid_until_ms;

    struct admission_request request;
    struct partition_call call;
    bool is_asking;
    uint64_t asked_ms; /* 0: never */
    int rc;            /* of the last call */
    struct permit_waits waits;
};

void permit_wait_cancel(struct permit_wait *w)
{
    if (w->queue != NULL)
        TAILQ_REMOVE(w->queue, w, link);
    w->queue = NULL;
}

static void add_wait(struct permit_waits *queue, struct permit_wait *w)
{
    permit_wait_cancel(w);
    w->queue = queue;
    TAILQ_INSERT_TAIL(queue, w, link);
}

/* A done() may wait again, so the waits are first moved to a queue of their own. */
static void end_waits(struct permit *e, int rc)
{
    struct permit_waits due = TAILQ_HEAD_INITIALIZER(due);

    while (!TAILQ_EMPTY(&e->waits))
        add_wait(&due, TAILQ_FIRST(&e->waits));
    while (!TAILQ_EMPTY(&due)) {
        struct permit_wait *w = TAILQ_FIRST(&due);

        permit_wait_cancel(w);
        w->done(w, rc);
    }
}

static int keep(struct permit *e, struct bytes permit)
{
    e->valid_until_ms = 0;
    text_release(&e->text);
    text_append(&e->text, permit);
    if (e->text.failed)
        return DFS_ESTALE;
    e->valid_until_ms = e->asked_ms + PERMIT_MS;
    return 0;
}

static void on_response(struct partition_call *call, int rc, struct bytes permit)
{
    struct permit *e = CONTAINER_OF(call, struct permit, call);

    if (rc == 0)
        rc = keep(e, permit);
    else if (rc == DFS_EDENIED)
        e->valid_until_ms = 0;
    else
        rc = DFS_ESTALE;
    e->is_asking = false;
    e->rc = rc;
    end_waits(e, rc);
}

static void ask(struct permit *e, uint64_t now_ms)
{
    int rc = partition_start(e->set, &e->call);

    e->asked_ms = now_ms;
    e->is_asking = rc == 0;
    e->rc = DFS_ESTALE;
}

static void free_permit(struct permit *e)
{
    partition_cancel(&e->call);
    end_waits(e, DFS_ESTALE);
    text_release(&e->text);
    hash_table_remove(&e->set->permits.by_key, &e->link);
    free(e);
}

static void sweep(void *arg)
{
    struct partitions *p = arg;
    const struct hash_table *all = &p->permits.by_key;

    for (struct hash_link *link = hash_table_walk(all, NULL), *next; link != NULL; link = next) {
        struct permit *e = CONTAINER_OF(link, struct permit, link);
        bool is_idle = !e->is_asking && loop_now_ms(p->loop) >= e->asked_ms + PERMIT_MS;

        next = hash_table_walk(all, link);
        if (is_idle || p->is_freeing)
            free_permit(e);
        else
            loop_timer_set(&p->permits.sweep, SWEEP_MS);
    }
}

/* NULL: out of memory. */
static struct permit *find_or_add(struct partitions *p, uint32_t index, uint64_t key)
{
    uint64_t hash = key / 2; /* the ids of keys are odd */
    struct permit *e;

    HASH_FOREACH_MATCH (e, &p->permits.by_key, hash, link)
        if (e->key == key && e->call.index == index)
            return e;
    e = malloc(sizeof *e);
    if (e == NULL)
        return NULL;
    *e = (struct permit){.set = p, .key = key, .request = admission_request_of(key, 0, false)};
    e->call = (struct partition_call){
        .index = index,
        .request = bytes_of(&e->request, sizeof e->request),
        .timeout_ms = is_relay_loop(p) ? RELAY_PATIENCE_MS : PEER_SILENCE_MS,
        .done = on_response,
        .kind = PARTITION_ADMISSION,
    };
    TAILQ_INIT(&e->waits);
    hash_table_insert(&p->permits.by_key, &e->link, hash);
    if (!loop_timer_pending(&p->permits.sweep))
        loop_timer_set(&p->permits.sweep, SWEEP_MS);
    return e;
}

int permits_get(struct partitions *p, struct permit_wait *w, struct bytes *permit)
{
    uint64_t now_ms = clock_mono_ms(); /* the loop's time is too early if the process was stopped during this step */

    if (p->is_freeing)
        return DFS_ESTALE;
    struct permit *e = find_or_add(p, w->index, w->key);

    if (e == NULL)
        return DFS_ESTALE;
    bool is_due = e->asked_ms == 0 || now_ms >= e->asked_ms + ASK_EVERY_MS;

    if (is_due && !e->is_asking)
        ask(e, now_ms);
    if (now_ms < e->valid_until_ms) {
        *permit = bytes_of(e->text.data, e->text.len);
        return 0;
    }
    if (e->is_asking) {
        add_wait(&e->waits, w);
        return DFS_EAGAIN;
    }
    CHECK(e->rc != 0); /* a permit outlasts ASK_EVERY_MS */
    return e->rc;
}

void permits_init(struct partitions *p)
{
    loop_timer_init(&p->permits.sweep, p->loop, sweep, p);
}

void permits_release(struct partitions *p)
{
    CHECK(p->is_freeing);
    sweep(p);
    hash_table_release(&p->permits.by_key);
    loop_timer_release(&p->permits.sweep);
}
