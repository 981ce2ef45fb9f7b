/* The timer and the notes of a partition, which all files of this directory use. */
#include "gateway/map/partitions/state.h"

#include <stdarg.h>
#include <stdio.h>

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

void partitions_note_company(struct partitions *p)
{
    p->company_ms = loop_now_ms(p->loop) + COMPANY_MS;
}
