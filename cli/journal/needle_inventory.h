/* Notes which needles of a content collection the rows and roots of its partitions account for.  It does no I/O.  One thread. */
#ifndef DFS_CLI_JOURNAL_NEEDLE_INVENTORY_H
#define DFS_CLI_JOURNAL_NEEDLE_INVENTORY_H

#include "cli/journal/needles.h"
#include "gateway/service/arena.h"

/* The needles of the collection, and which of them a partition knows of. */
struct needle_inventory {
    struct fid_list needles; /* sorted */
    bool *is_known;          /* for each needle */
    bool lacks_cookies;      /* those in `needles` mean nothing */
};

/* Marks those of `count` consecutive ids that are in the inventory.  Returns whether the first is, and has no other cookie. */
bool needle_inventory_mark(struct needle_inventory *inventory, const struct fid *first, uint32_t count);
/* Marks the unused ids of the grant in this row.  DFS_ECORRUPT, also if the arena has failed. */
int needle_inventory_mark_grant(struct needle_inventory *inventory, struct arena *arena, struct bytes value);

#endif
