/* Serves the requests of a relay loop: starts each task under a permit that the holder has given within the last second. */
#include "gateway/map/peer/peer_request.h"
#include "gateway/map/relays/relays.h"
#include "needle/check.h"
#include "needle/err.h"

/* The secret is checked after the permit, whose arrival shows that this gateway has the holder's secrets or later ones. */
static void start_if_permitted(struct served_call *c)
{
    struct partitions *p = c->request->partitions;
    struct bytes permit;
    bool is_probe = c->payload.n == 0;
    int rc = permits_get(p, &c->permit, &permit);

    if (rc == DFS_EAGAIN)
        return;
    if (rc == 0 && !peer_request_is_authentic(c->request))
        rc = DFS_ESTALE;
    if (rc != 0 || is_probe)
        partition_task_end(&c->task, rc, BYTES_NONE);
    else
        p->options.start_task(p->options.task_arg, &c->task, permit);
}

/* The permit may have expired on its way. */
static void on_permit(struct permit_wait *w, int rc)
{
    struct served_call *c = CONTAINER_OF(w, struct served_call, permit);

    if (rc == 0 && loop_now_ms(c->request->partitions->loop) >= c->deadline_ms)
        rc = DFS_ESTALE;
    if (rc != 0)
        partition_task_end(&c->task, rc, BYTES_NONE);
    else
        start_if_permitted(c);
}

static void run_call(struct served_call *c)
{
    struct served_request *q = c->request;

    if (c->kind != PEER_TASK || !has_key(q)) {
        peer_request_add_result(q, c->position, DFS_EUNSUPPORTED, BYTES_NONE);
        return;
    }
    c->permit = (struct permit_wait){.index = c->task.index, .key = q->reader.header.key, .done = on_permit};
    c->deadline_ms = loop_now_ms(q->partitions->loop) + RELAY_PATIENCE_MS;
    start_if_permitted(c);
}

void task_server_serve(struct served_request *q)
{
    struct peer_entry entries[PEER_ENTRIES_MAX];

    if (q->refusal != 0) {
        peer_request_refuse(q, (struct peer_entry){.kind = PEER_RESULT, .rc = q->refusal});
        return;
    }
    uint32_t count = peer_request_open(q, entries);

    for (uint32_t i = 0; i < count; i++)
        run_call(peer_request_call(q, i, &entries[i]));
}
