/* Notes which needles of the content collections the rows and roots of their partitions account for.  One thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_NEEDLE_INVENTORY_H
#define DFS_GATEWAY_TOOLS_JOURNAL_NEEDLE_INVENTORY_H

#include "gateway/service/arena.h"
#include "gateway/tools/journal/needles.h"
#include "gateway/tools/journal/paged_array.h"

struct derived_volume {
    uint32_t id;
    char collection[JOURNAL_NAME_MAX];
};

/* The needles of the collection and of those that are derived from it, and which of them a partition knows of.  Zeroed, it is
 * empty.  After an error, which needles.rc keeps, the results mean nothing. */
struct needle_inventory {
    struct paged_array needles;
    struct {
        struct derived_volume *v; /* by id */
        size_t count, cap;
    } derived;
};

/* Needles may come in any order, and more than once.  Returns needles.rc. */
int needle_inventory_add(struct needle_inventory *inventory, const struct fid *fid);
/* Ends the additions, and counts the different needles.  Returns needles.rc. */
int needle_inventory_sort(struct needle_inventory *inventory, uint64_t *count);
/* Marks those of `count` consecutive ids that are in the inventory.  Returns whether the first is, and has no other cookie. */
bool needle_inventory_mark(struct needle_inventory *inventory, const struct fid *first, uint32_t count);
/* Marks the unused ids of the grant in this row.  DFS_ECORRUPT, also if the arena has failed. */
int needle_inventory_mark_grant(struct needle_inventory *inventory, struct arena *arena, struct bytes value);
/* Notes the collection of a volume whose id is higher than those before.  DFS_ENOMEM. */
int needle_inventory_add_volume(struct needle_inventory *inventory, uint32_t id, const char *collection);
/* The derived collection of a listed volume, or "" for the base.  Valid as long as the inventory. */
const char *needle_inventory_collection(const struct needle_inventory *inventory, uint32_t volume_id);
/* Whether the needle with that volume and key is marked. */
bool needle_inventory_is_known(struct needle_inventory *inventory, const struct fid *fid);
/* Appends the needles that are not marked.  DFS_ENOMEM, or needles.rc. */
int needle_inventory_list_unknown(struct needle_inventory *inventory, struct fid_list *out);
/* Leaves it empty. */
void needle_inventory_release(struct needle_inventory *inventory);

#endif
