/* Keeps the time until which the last progress of a slow write counts. */
#include "volume/base/slow_writes.h"

#include <stdatomic.h>

#define RECENT_MS 500u

static _Atomic uint64_t moving_until_ms;

void slow_writes_note(uint64_t now_ms)
{
    atomic_store_explicit(&moving_until_ms, now_ms + RECENT_MS, memory_order_relaxed);
}

bool slow_writes_are_moving(uint64_t now_ms)
{
    return now_ms < atomic_load_explicit(&moving_until_ms, memory_order_relaxed);
}
