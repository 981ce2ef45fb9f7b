/* Notes which needles of a content collection the rows and roots of its partitions account for.  It does no I/O.  One thread. */
#ifndef DFS_CLI_JOURNAL_NEEDLE_INVENTORY_H
#define DFS_CLI_JOURNAL_NEEDLE_INVENTORY_H

#include "cli/journal/needles.h"
#include "gateway/service/arena.h"

struct derived_volume {
    uint32_t id;
    char collection[JOURNAL_NAME_MAX];
};

/* The needles of the collection and of those that are derived from it, and which of them a partition knows of. */
struct needle_inventory {
    struct fid_list needles; /* sorted */
    bool *is_known;          /* for each needle */
    bool lacks_cookies;      /* those in `needles` mean nothing */
    struct {
        struct derived_volume *v; /* by id */
        size_t count, cap;
    } derived;
};

/* Marks those of `count` consecutive ids that are in the inventory.  Returns whether the first is, and has no other cookie. */
bool needle_inventory_mark(struct needle_inventory *inventory, const struct fid *first, uint32_t count);
/* Marks the unused ids of the grant in this row.  DFS_ECORRUPT, also if the arena has failed. */
int needle_inventory_mark_grant(struct needle_inventory *inventory, struct arena *arena, struct bytes value);
/* Notes the collection of a volume whose id is higher than those before.  DFS_ENOMEM. */
int needle_inventory_add_volume(struct needle_inventory *inventory, uint32_t id, const char *collection);
/* The derived collection of a listed volume, or "" for the base.  Valid as long as the inventory. */
const char *needle_inventory_collection(const struct needle_inventory *inventory, uint32_t volume_id);

#endif
