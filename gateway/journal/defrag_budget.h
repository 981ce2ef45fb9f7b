/* The limits within which disks and file systems rewrite data that clients read in sequence. */
#ifndef DFS_GATEWAY_JOURNAL_DEFRAG_BUDGET_H
#define DFS_GATEWAY_JOURNAL_DEFRAG_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

/* A tenth of what a rotational disk writes.  Only data that has just been read is rewritten, so slow scans stay far below it. */
#define DEFRAG_BYTES_PER_S (UINT64_C(16) << 20)
#define DEFRAG_BURST_BYTES (UINT64_C(128) << 20)

struct collection_room;
struct journal;

/* A token bucket for one disk or file system.  Zeroed, it is full.  Pure. */
struct defrag_budget {
    uint64_t paid_at_ms; /* when the bytes that were spent will have been earned */
};

/* Whether more may be rewritten now. */
static inline bool defrag_budget_allows(const struct defrag_budget *b, uint64_t now_ms)
{
    return b->paid_at_ms < now_ms + DEFRAG_BURST_BYTES * 1000 / DEFRAG_BYTES_PER_S;
}

/* Counts bytes that are being rewritten. */
static inline void defrag_budget_spend(struct defrag_budget *b, uint64_t bytes, uint64_t now_ms)
{
    if (b->paid_at_ms < now_ms)
        b->paid_at_ms = now_ms;
    b->paid_at_ms += (bytes * 1000 + DEFRAG_BYTES_PER_S - 1) / DEFRAG_BYTES_PER_S;
}

/* Whether the store has room for rewriting parts of live_bytes of the journal's data.  The old copy keeps its space if the journal
 * has a pin, or if `is_inherited` from the parent of a clone, and much more must then be free.  The journal's loop. */
bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool is_inherited);
/* The same for a result of journal_room_in(). */
bool journal_may_defragment_in(const struct journal *j, const struct collection_room *room, uint64_t live_bytes, bool is_inherited);

#endif
