/* The segments that a disk's block map refers to, with their counts of live blocks.  The table keeps those without live blocks on
 * one list for the checkpoint, and the disk's own segments on lists by utilization for the cleaner.  Pure; one thread at a time. */
#ifndef DFS_GATEWAY_NBD_VDISK_SEGMENT_TABLE_H
#define DFS_GATEWAY_NBD_VDISK_SEGMENT_TABLE_H

#include "gateway/nbd/vdisk/disk_needle.h"

/* A smaller segment costs as much as one of this size, so that the cleaner merges small ones. */
#define SEGMENT_COST_MIN_BLOCKS 64u
#define UTILIZATION_LISTS 32u

enum segment_state {
    SEGMENT_FREE,     /* the slot is unused */
    SEGMENT_IN_TAIL,  /* a large record that no checkpoint covers yet */
    SEGMENT_IN_MAP,
    SEGMENT_EXCLUDED, /* in the map, but not for the cleaner to choose: it is being cleaned, or cannot be */
    SEGMENT_DEFERRED, /* likewise, but on a list from which the cleaner can take it back */
};

struct segment_slot {
    struct disk_needle needle;
    uint32_t prev, next;   /* slots on the same list; 0: none */
    uint32_t last_blob;    /* the map writer's serial number of the last blob that described it, */
    uint16_t number;       /* and its number there */
    uint16_t blocks, live;
    uint8_t state, list;
};

/* A segment is known by the index of its slot, which is never 0, and is reused after segment_table_remove(). */
struct segment_table {
    struct segment_slot *slots; /* they move when a segment is added */
    uint32_t slot_count, slot_cap;
    uint32_t depth; /* of the disk; set before the first segment is added */
    uint32_t heads[UTILIZATION_LISTS + 4];
    uint64_t own_bytes;                /* of the disk's own segments */
    uint64_t cost_blocks, live_blocks; /* of those that the cleaner may choose */
};

/* A zeroed table is empty. */
void segment_table_release(struct segment_table *t);

/* Adds a segment without live blocks.  DFS_ENOMEM. */
int segment_table_add(struct segment_table *t, const struct disk_needle *needle, uint32_t blocks, enum segment_state state,
                      uint32_t *out);
/* Frees a slot. */
void segment_table_remove(struct segment_table *t, uint32_t slot);
/* For any state but SEGMENT_FREE. */
void segment_table_set_state(struct segment_table *t, uint32_t slot, enum segment_state state);
/* Sets the count of live blocks, which is at most the segment's size. */
void segment_table_set_live(struct segment_table *t, uint32_t slot, uint32_t live);

/* Returns a segment of the map without live blocks, or 0. */
uint32_t segment_table_first_dead(const struct segment_table *t);
/* Returns a deferred segment with live blocks, or 0. */
uint32_t segment_table_first_deferred(const struct segment_table *t);
/* Returns one of the least utilized segments that the cleaner may choose, or 0. */
uint32_t segment_table_emptiest(const struct segment_table *t);

#endif
