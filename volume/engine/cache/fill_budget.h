/* Limits the CPU time that large records may spend on filling the page cache.
 *
 * The cost of a new page differs tenfold between machines, and one thread fills the pages for a whole data directory.  So the cost
 * is measured, and records bypass the cache with direct I/O while the budget is spent.  The CPU time is added to a *debt*, which
 * passing time pays off, and the budget is spent while the debt is too high.
 *
 * The budget is a part of struct write_cache (write_cache.h), whose lock protects it.  now_ms is monotonic, but another thread may
 * have passed a later value already. */
#ifndef DFS_VOLUME_ENGINE_CACHE_FILL_BUDGET_H
#define DFS_VOLUME_ENGINE_CACHE_FILL_BUDGET_H

#include <stdint.h>

/* An unused budget allows at least this many bytes to be cached, whatever they cost. */
#define FILL_BUDGET_FIRST_BYTES ((uint64_t)16 << 20)
/* After a write has found the budget spent, fill_budget_allows_write() returns false for this long, because caching a small
 * part of the writes would help no reader. */
#define FILL_BUDGET_PAUSE_MS    4000u

/* All fields are private. */
struct fill_budget {
    uint64_t ns_per_ms; /* the nanoseconds of debt that each millisecond pays off */
    uint64_t debt_ns, debt_at_ms;
    uint64_t ns_per_kb; /* the average CPU time that recent writes took for 1 KiB */
    uint64_t paused_until_ms;
};

/* Initializes an unused budget.  millicpus is the thousandths of a CPU that the process may use. */
void fill_budget_init(struct fill_budget *b, uint64_t millicpus, uint32_t dir_count);
/* Returns whether a write may go through the cache now.  If the budget is spent, this begins a pause of FILL_BUDGET_PAUSE_MS. */
bool fill_budget_allows_write(struct fill_budget *b, uint64_t now_ms);
/* Charges the budget for a write of `bytes`, at least one, that took cpu_ns to go through the cache. */
void fill_budget_charge_write(struct fill_budget *b, uint64_t bytes, uint64_t cpu_ns, uint64_t now_ms);
/* Returns whether the budget allows a read to load `bytes` into the page cache.  If so, charges what a write of that size costs. */
bool fill_budget_takes_read(struct fill_budget *b, uint64_t bytes, uint64_t now_ms);

#endif
