/* Hands a call to a proxy or to its partition, and runs the steps of each partition on a timer of its own. */
#include <stdio.h>
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "needle/err.h"

static void run_steps(void *arg)
{
    struct partition *part = arg;

    calls_step(part);
    if (part->set->options.key != NULL) {
        locator_step(part);
        return;
    }
    holder_step(part);
    if (part->set->options.waits_out_outages)
        locator_list_step(part);
}

struct partition *partition_get(struct partitions *p, uint32_t index)
{
    struct partition *part = p->all[index];

    if (part != NULL || (part = calloc(1, sizeof *part)) == NULL)
        return part;
    part->set = p;
    part->index = index;
    snprintf(part->name, sizeof part->name, "%s/%u", p->name, index);
    loop_timer_init(&part->timer, p->loop, run_steps, part);
    calls_init(part);
    p->all[index] = part;
    return part;
}

int partition_start(struct partitions *p, struct partition_call *call)
{
    static const enum peer_entry_kind kinds[] = {[PARTITION_TRANSACTION] = PEER_CALL,
                                                 [PARTITION_TASK] = PEER_TASK,
                                                 [PARTITION_GATEWAYS] = PEER_LOCATE,
                                                 [PARTITION_ROTATION] = PEER_ROTATE,
                                                 [PARTITION_ADMISSION] = PEER_ADMIT};

    if (call->index >= PARTITIONS_MAX || (p->options.key != NULL && call->index != p->options.key->index))
        return DFS_EINVAL;
    if (call->request.n + call->data.n > PARTITION_REQUEST_MAX)
        return DFS_ETOOBIG;
    if (p->is_freeing)
        return DFS_ECANCELLED;
    if (p->proxy != NULL)
        return proxy_start(p->proxy, call);
    if (p->count == 0)
        label_want(p);
    struct partition *part = partition_get(p, call->index);

    return part != NULL ? calls_start(part, call, kinds[call->kind]) : DFS_ENOMEM;
}

void partition_cancel(struct partition_call *call)
{
    if (call->envelope != NULL)
        proxy_cancel(call);
    else
        calls_cancel(call);
}
