/* The one policy by which the trash, vacuum, hole punching and the cleaners free space; see SPACE.md.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_SPACE_POLICY_H
#define DFS_NET_CLUSTER_SPACE_POLICY_H

#include <stdint.h>

/* However short space is, a cleaner leaves one byte in so many dead.  Freeing a byte then costs 31 writes. */
#define SPACE_DEAD_DIVISOR_MAX 32u

/* A data directory, or the cluster with one replica counted. */
struct space_state {
    uint64_t room_bytes;     /* for new data, above the reserve; UINT64_MAX if it is unknown */
    uint64_t capacity_bytes; /* 0 if it is unknown */
    uint64_t awaited_bytes;  /* the room for which repairs or drains wait, or 0 */
};

/* In the order of urgency. */
enum space_level {
    SPACE_AMPLE,  /* at least twice the target is free */
    SPACE_ENOUGH, /* at least the target */
    SPACE_SHORT,  /* at least half of it */
    SPACE_SCARCE,
};

/* The capacity without the room. */
uint64_t space_used_bytes(struct space_state s);
/* The room that all background work tries to keep free. */
uint64_t space_target_bytes(struct space_state s);
/* A store of unknown size has ample space unless it has no room at all. */
enum space_level space_level_of(struct space_state s);

/* These two ask for more cleaning while room is awaited. */
/* The share of dead bytes from which a volume or a needle is worth copying.  It exceeds 1 while there is much room. */
double space_dead_share(struct space_state s);
/* The dead bytes that one user of the store may keep, for each byte of room, if it stores `own_bytes` including them. */
double space_waste_per_room(struct space_state s, uint64_t own_bytes);

/* For how long the trash keeps an entry now.  longest_ms is at least shortest_ms, which is not 0. */
uint64_t space_retention_ms(struct space_state s, uint64_t shortest_ms, uint64_t longest_ms);
/* How many bytes one trash may release early in a second.  Their space shows only some seconds later. */
uint64_t space_release_bytes(struct space_state s);

/* ---- pins ---- */

/* What the pins of a journal permit now, as pin_budget.h has decided.  Zeroed, there are none. */
struct pin_terms {
    uint64_t newest;              /* the checkpoint of the newest pin */
    uint64_t spared_through;      /* that of the newest pin whose needles must not be copied, or 0 */
    uint64_t peak_room_bytes;     /* the greatest room in the life of the pins after that one */
    uint64_t rotating_peak_bytes; /* the same for the pins that rotate; 0 if none is known to */
    bool is_loan;                 /* the store is full, and the copies go to its reserve */
};

/* What a cleaner may do now. */
struct cleaning_terms {
    struct space_state space; /* for the functions above */
    uint64_t spared_through;  /* it leaves the needles that were born up to this checkpoint */
    bool is_advance;          /* it cleans for the time after a pin has gone, so its work does not change `space` */
};

/* own_bytes: what the cleaner's disk or file system stores. */
struct cleaning_terms space_cleaning_terms(struct space_state s, const struct pin_terms *pins, uint64_t own_bytes);

#endif
