/* Volume servers as the planner sees them: what goes in and out of each, how full it is, since when it is away.  There is a depot
 * for each address, also for one that only the log knows.  Belongs to the master's loop. */
#ifndef DFS_MASTER_REPAIR_DEPOTS_H
#define DFS_MASTER_REPAIR_DEPOTS_H

#include "master/topology/topology.h"

/* Copies that the planner lets into one server at a time, and out of one. */
#define DEPOT_COPIES_AT_ONCE 2u
/* Servers that go within the repair delay went together; so did those that go within this time. */
#define DEPOTS_TOGETHER_MS 5000u

/* Copies that are to come, beyond what the server has reported; less those that are to go. */
struct promise {
    int64_t bytes;
    uint32_t slots;
};

/* The same by disk type.  What is promised to DISK_TYPE_ANY counts against every type. */
struct promises {
    struct promise all, any, by_type[DISK_TYPES_MAX];
};

/* Negative bytes are those of a replica that is to leave. */
void promises_add(struct promises *p, uint8_t disk_type, int64_t bytes, uint32_t slots);

/* What one round counts. */
struct depot_tally {
    uint32_t in, out;    /* a filler chooses its source, so a fill counts as going out of every full member */
    uint64_t done_bytes; /* of those that come in */
    struct promises promised;
    uint32_t absent, lacking; /* copies that are away with it; those of them whose volume is served all the same */
    uint32_t lost, lost_place; /* copies in folders that it has no more; the newest of those folders */
    uint32_t to_drain;
    uint64_t corrupt, mended;
    bool draining, heard, open; /* at the round's start */
};

struct depot {
    char url[ADDR_TEXT_MAX];      /* first: the key of the tree */
    struct data_node *node;       /* up or down; NULL: this master has never met it */
    struct depot_tally now, last; /* of the round under way, and of the one before */
    struct promises trial;        /* while a drain or a balance is thought through; else zeros */
    uint32_t trial_cursor;        /* among its volumes */
    uint32_t rank;                /* as a target, while one is chosen */
    uint64_t went_ms;             /* when it went with copies, though they may be replaced by now; 0 = it is there */
    uint64_t failed_ms;           /* when a copy could last not be made here; 0 = never */
    uint64_t progress_ms;         /* when its fills last got on, or there were none */
    struct {
        bool away, drained;
        uint32_t lost_place;
        uint64_t went_s, corrupt, mended;
    } told; /* what the history has */
};

/* Zeroed, there are none. */
struct depots {
    struct depot **all;
    struct data_node **choice; /* room for a list of as many servers */
    uint32_t count, cap;
    void *by_url;
};

/* Find or make; NULL without memory. */
struct depot *depots_at(struct depots *ds, const char *url);
struct depot *depots_of(struct depots *ds, struct data_node *n);
/* Before the topology is released. */
void depots_release(struct depots *ds);
/* Sorts `all`: those whose disks of that type are emptiest first. */
void depots_sort(struct depots *ds, uint8_t disk_type);
/* Forgets what was only thought through. */
void depots_end_trial(struct depots *ds);
/* How many servers went in the window_ms up to at_ms and are away still, if they are a quarter of all and three at least, or all
 * of a rack of several; else 0. */
uint32_t depots_mass_loss(const struct depots *ds, uint64_t at_ms, uint64_t window_ms);

/* Whether its heartbeats come. */
bool depot_is_up(const struct depot *d);
/* Of one that is up: the bytes that it could hold at most; the share of them that its copies take, with those promised.
 * These and the following look at the disks of one type, or at all with DISK_TYPE_ANY. */
double depot_capacity(const struct depot *d, uint8_t disk_type);
double depot_fullness(const struct depot *d, uint8_t disk_type);
/* Whether it is up and takes new data. */
bool depot_is_open(const struct depot *d);
/* Whether an open one has a slot and the bytes for one more copy. */
bool depot_has_room(const struct depot *d, uint8_t disk_type, uint64_t bytes);
/* The one with the most room: an index into its server's uuids. */
uint32_t depot_best_folder(const struct depot *d, uint8_t disk_type);

#endif
