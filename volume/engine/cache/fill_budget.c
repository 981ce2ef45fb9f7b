/* Implements the budget for filling the page cache (fill_budget.h) as a leaky bucket. The CPU time of each fill is added to a debt,
 * which passing time pays off at a fixed rate. The budget is spent while the debt exceeds DEBT_ALLOWED_NS. */
#include "volume/engine/cache/fill_budget.h"

#include "needle/bytes.h"
#include "net/sys/clock.h"

/* Filling the cache may take 1/CPU_PART of the process's CPUs, and at most 1/WRITER_PART of the time of the writer threads, of
 * which each data directory has one. */
#define CPU_PART        16u
#define WRITER_PART     2u
/* The most CPU time that is charged for one byte, so that one stall of a virtual CPU cannot spend the budget. */
#define NS_PER_BYTE_MAX 4u
#define DEBT_ALLOWED_NS (FILL_BUDGET_FIRST_BYTES * NS_PER_BYTE_MAX)
/* The cap on the debt. Writes that cannot bypass the cache are charged even when the budget is spent. Without a cap, their debt
 * would keep other writes out of the cache long after they have ended. */
#define DEBT_MAX_NS     (2 * DEBT_ALLOWED_NS)
/* The latest write has this weight (1/n) in the average cost. */
#define LATEST_PART     8u

void fill_budget_init(struct fill_budget *b, uint64_t millicpus, uint32_t dir_count)
{
    *b = (struct fill_budget){.ns_per_ms = min_u64(millicpus * NS_PER_MS / 1000 / CPU_PART, dir_count * NS_PER_MS / WRITER_PART)};
}

/* Reduces the debt by what the time since the last call has paid. */
static void pay(struct fill_budget *b, uint64_t now_ms)
{
    if (now_ms <= b->debt_at_ms)
        return;
    b->debt_ns -= min_u64(b->debt_ns, (now_ms - b->debt_at_ms) * b->ns_per_ms);
    b->debt_at_ms = now_ms;
}

bool fill_budget_allows_write(struct fill_budget *b, uint64_t now_ms)
{
    pay(b, now_ms);
    if (now_ms >= b->paused_until_ms && b->debt_ns > DEBT_ALLOWED_NS)
        b->paused_until_ms = now_ms + FILL_BUDGET_PAUSE_MS;
    return now_ms >= b->paused_until_ms;
}

void fill_budget_charge_write(struct fill_budget *b, uint64_t bytes, uint64_t cpu_ns, uint64_t now_ms)
{
    cpu_ns = min_u64(cpu_ns, bytes * NS_PER_BYTE_MAX);
    pay(b, now_ms);
    b->debt_ns = min_u64(b->debt_ns + cpu_ns, DEBT_MAX_NS);
    b->ns_per_kb = ((LATEST_PART - 1) * b->ns_per_kb + cpu_ns * 1024 / bytes) / LATEST_PART;
}

bool fill_budget_takes_read(struct fill_budget *b, uint64_t bytes, uint64_t now_ms)
{
    uint64_t cpu_ns = bytes / 1024 * b->ns_per_kb;

    pay(b, now_ms);
    if (b->debt_ns + cpu_ns > DEBT_ALLOWED_NS)
        return false;
    b->debt_ns += cpu_ns;
    return true;
}
