/* Hands a call to a proxy or to its partition, and runs the steps of each partition on a timer of its own. */
#include <stdio.h>
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "needle/err.h"

#define REGISTERS_PER_ROUND 4u
#define REGISTER_WANTED_MS  20u

/* A tool that has never reached a gateway finds the others as holders.  It starts again after a partition that does not exist. */
static void look_up_other_holders(struct partition *part)
{
    struct partitions *p = part->set;
    uint32_t *next = &part->forwarding.next_register;

    part->forwarding.wants_other_holders = false;
    if (*next == p->count || (*next != 0 && !p->all[*next - 1]->exists))
        *next = 0;
    for (uint32_t i = 0; i < REGISTERS_PER_ROUND && *next < p->count; i++) {
        struct partition *other = partition_get(p, *next);

        if (other == NULL)
            return;
        other->wanted_ms = max_u64(other->wanted_ms, partition_now_ms(part) + REGISTER_WANTED_MS);
        partition_wake(other, 0);
        ++*next;
    }
}

static void run_steps(void *arg)
{
    struct partition *part = arg;

    calls_step(part);
    if (part->set->options.key != NULL) {
        locator_step(part);
        return;
    }
    holder_step(part);
    if (part->forwarding.wants_other_holders)
        look_up_other_holders(part);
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
