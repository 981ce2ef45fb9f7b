/* Volume servers as the planner sees them: what goes in and out of each, how full it is, since when it is away.  There is a depot
 * for each address, also for one that only the log knows.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_REPAIR_NODES_H
#define DFS_MASTER_REPAIR_REPAIR_NODES_H

#include "master/topology/topology.h"

/* Replicas that the planner lets into one server at a time, and out of one. */
#define NODE_BACKFILLS_MAX     2u
/* Servers that go within the repair delay went together; so did those that go within this time. */
#define MASS_FAILURE_WINDOW_MS 5000u

/* Replicas that are to come, beyond what the server has reported; less those that are to go. */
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
struct node_tally {
    uint32_t in, out;    /* a backfilling replica chooses its source, so a backfill counts as going out of every full member */
    uint64_t done_bytes; /* of those that come in */
    struct promises promised;
    uint32_t absent, under_replicated; /* replicas that are away with it; those of them whose volume is served all the same */
    uint32_t lost, lost_location;      /* replicas in directories that it has no more; the newest of those directories */
    uint32_t to_drain;
    uint64_t corrupt, repaired;
    bool draining, heard, open; /* at the round's start */
};

struct repair_node {
    char url[ADDR_TEXT_MAX];      /* first: the key of the tree */
    struct data_node *node;       /* up or down; NULL: this master has never met it */
    struct node_tally now, last;  /* of the round under way, and of the one before */
    struct promises trial;        /* while a drain or a balance is thought through; else zeros */
    uint32_t trial_cursor;        /* among its volumes */
    uint32_t rank;                /* as a target, while one is chosen */
    uint64_t went_ms;             /* when it went with replicas, though they may be replaced by now; 0 = it is there */
    uint64_t failed_ms;           /* when a replica could last not be made here; 0 = never */
    uint64_t progress_ms;         /* when its fills last got on, or there were none */
    struct {
        bool away, drained;
        uint32_t lost_location;
        uint64_t went_s, corrupt, repaired;
    } told; /* what the history has */
};

/* Zeroed, there are none. */
struct repair_nodes {
    struct repair_node **all;
    struct data_node **choice; /* room for a list of as many servers */
    uint32_t count, cap;
    void *by_url;
};

/* Find or make; NULL without memory. */
struct repair_node *repair_nodes_at(struct repair_nodes *ds, const char *url);
struct repair_node *repair_nodes_of(struct repair_nodes *ds, struct data_node *n);
/* Before the topology is released. */
void repair_nodes_release(struct repair_nodes *ds);
/* Sorts `all`: those whose disks of that type are emptiest first. */
void repair_nodes_sort(struct repair_nodes *ds, uint8_t disk_type);
/* Forgets what was only thought through. */
void repair_nodes_end_trial(struct repair_nodes *ds);
/* How many servers went in the window_ms up to at_ms and are away still, if they are a quarter of all and three at least, or all
 * of a rack of several; else 0. */
uint32_t repair_nodes_mass_failure(const struct repair_nodes *ds, uint64_t at_ms, uint64_t window_ms);

/* Whether its heartbeats come. */
bool repair_node_is_up(const struct repair_node *d);
/* Of one that is up: the bytes that it could hold at most; the share of them that its replicas take, with those promised.
 * These and the following look at the disks of one type, or at all with DISK_TYPE_ANY. */
double repair_node_capacity(const struct repair_node *d, uint8_t disk_type);
double repair_node_fullness(const struct repair_node *d, uint8_t disk_type);
/* Whether it is up and takes new data. */
bool repair_node_is_open(const struct repair_node *d);
/* Whether an open one has a slot and the bytes for one more replica. */
bool repair_node_has_room(const struct repair_node *d, uint8_t disk_type, uint64_t bytes);
/* The one with the most room: an index into its server's uuids. */
uint32_t repair_node_best_dir(const struct repair_node *d, uint8_t disk_type);

#endif
