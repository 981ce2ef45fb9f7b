/* Each slot of the window takes the next object when its delete has ended. */
#include "net/client/delete_batch.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

struct delete_slot {
    struct object_op op;
    struct delete_batch *batch;
    uint32_t index;
    bool is_busy;
};

static void on_deleted(struct object_op *op, int rc);

static uint32_t slot_count(const struct delete_batch *b)
{
    return b->count < b->window ? b->count : b->window;
}

static void report(struct delete_slot *s)
{
    struct delete_batch *b = s->batch;

    if (b->result != NULL && !b->result(b, s->index, &s->op))
        b->next = b->count;
}

static void start_next(struct delete_slot *s)
{
    struct delete_batch *b = s->batch;

    while (b->next < b->count) {
        s->index = b->next++;
        s->op.req = (struct object_request){.kind = OBJECT_DELETE, .done = on_deleted};
        if (!b->prepare(b, s->index, (uint32_t)(s - b->slots), &s->op.req))
            continue;
        if (object_start(b->client, &s->op) == 0) {
            s->is_busy = true;
            b->running++;
            return;
        }
        report(s);
    }
}

/* `ended` of the running deletes have ended, and are still counted. */
static void fill_slots(struct delete_batch *b, uint32_t ended)
{
    for (uint32_t i = 0; i < slot_count(b) && (b->limit == 0 || b->running - ended < b->limit); i++)
        if (!b->slots[i].is_busy)
            start_next(&b->slots[i]);
}

static void free_slots(struct delete_batch *b)
{
    CHECK(b->running == 0);
    free(b->slots);
    b->slots = NULL;
}

static void drop_running(struct delete_batch *b)
{
    CHECK(b->running > 0);
    if (--b->running > 0)
        return;
    free_slots(b);
    CHECK(b->next == b->count);
    b->done(b, b->is_cancelled ? DFS_ECANCELLED : 0);
}

static void on_deleted(struct object_op *op, int)
{
    struct delete_slot *s = CONTAINER_OF(op, struct delete_slot, op);

    report(s);
    s->is_busy = false;
    fill_slots(s->batch, 1);
    drop_running(s->batch);
}

int delete_batch_start(const struct object_client *c, struct delete_batch *b)
{
    CHECK(b->window > 0 && b->slots == NULL);
    b->client = c;
    b->next = b->running = 0;
    b->is_cancelled = false;
    if (b->count > 0 && (b->slots = calloc(slot_count(b), sizeof *b->slots)) == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < slot_count(b); i++)
        b->slots[i].batch = b;
    fill_slots(b, 0);
    if (b->running > 0)
        return DFS_EAGAIN;
    free_slots(b);
    return 0;
}

void delete_batch_cancel(struct delete_batch *b)
{
    if (b->slots == NULL)
        return;
    b->is_cancelled = true;
    b->next = b->count;
    b->running++; /* keeps the slots until the loop below has ended */
    for (uint32_t i = 0; i < slot_count(b); i++)
        object_cancel(&b->slots[i].op);
    drop_running(b);
}
