/* The timer, the notes and the transactions of a partition, which several files of this directory use. */
#include "gateway/map/partitions/state.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/err.h"

void partition_wake(struct partition *part, uint64_t at_ms)
{
    if (loop_timer_pending(&part->timer) && part->due_ms <= at_ms)
        return;
    part->due_ms = at_ms;
    loop_timer_set(&part->timer, at_ms - min_u64(at_ms, partition_now_ms(part)));
}

bool partition_time_has_come(struct partition *part, uint64_t at_ms)
{
    if (partition_now_ms(part) >= at_ms)
        return true;
    partition_wake(part, at_ms);
    return false;
}

void partition_set_trouble(struct partition *part, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(part->trouble, sizeof part->trouble, fmt, ap);
    va_end(ap);
}

void partition_set_lost(struct partition *part)
{
    part->is_lost = true;
    partition_set_trouble(part, "the masters have lost the register of '%s'; recover it with `dfs journal rebuild`, or give up "
                          "its contents with `dfs journal accept %s`", part->name, part->name);
}

void partitions_note_company(struct partitions *p)
{
    p->company_ms = loop_now_ms(p->loop) + COMPANY_MS;
}

int partition_serve(struct partition *part, struct map_txn *t, enum peer_entry_kind kind, struct bytes request)
{
    struct mark_request mark;

    if (kind == PEER_ADMIT)
        return admission_run(part, t, request);
    if (kind != PEER_MARK)
        return part->set->options.service->serve(part->state, t, request);
    if (request.n != sizeof mark)
        return DFS_EPROTO;
    memcpy(&mark, request.p, sizeof mark);
    int rc = map_get_mark(t, mark.index);
    if (rc != DFS_ENOTFOUND || mark.sets == 0)
        return rc;
    map_set_mark(t, mark.index);
    return 0;
}
