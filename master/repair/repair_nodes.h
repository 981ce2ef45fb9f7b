/* The planner's state per volume server: its incoming and outgoing backfills, its fullness, and since when it is offline.  There
 * is one for each address, even if only the Raft log knows it.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_REPAIR_NODES_H
#define DFS_MASTER_REPAIR_REPAIR_NODES_H

#include "master/topology/room.h"
#include "net/cluster/transfer_limits.h"

/* Servers count as failing together if they go down within the repair delay or within this time. */
#define MASS_FAILURE_WINDOW_MS 5000u

/* Instead of an index into a server's uuids. */
#define DIR_NONE UINT32_MAX

/* Space reserved for planned replicas that the server has not reported yet, less those that are to leave. */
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
    uint32_t in, out;    /* transfers.h */
    uint64_t done_bytes; /* of the incoming ones */
    uint32_t local_moves;
    uint64_t local_bytes; /* that those need */
    struct promises promised;
    struct promises placed;            /* the bytes of those that a disk_load has too */
    uint32_t absent, under_replicated; /* replicas that are offline with it; those whose volume is still served */
    uint32_t lost, lost_location;      /* replicas in directories that it has lost; the newest such directory */
    uint32_t to_drain;
    uint64_t corrupt, repaired;
    bool draining, heard, open; /* at the round's start */
};

/* The transfers of one disk, which is all directories on a device. */
struct disk_load {
    uint32_t in, out;
    uint64_t promised_bytes; /* that the incoming ones still need */
    uint8_t kept_for;        /* the urgency of a volume that waits with this disk as its source; 0 = none */
};

/* What one round counts for a directory. */
struct dir_tally {
    struct disk_load load;   /* only in one directory of each disk: repair_node_load() */
    uint32_t promised_slots; /* for replicas that the server has not reported yet */
    /* The rest is about its drain. */
    uint32_t volumes, blocked;
    uint64_t bytes;
    bool counted; /* it was draining when the round began */
};

struct repair_dir {
    struct dir_tally now, last;
    struct promise trial;
    uint32_t shards;   /* like repair_node.shards */
    uint32_t location; /* when its server was last heard; 0 = none */
};

struct repair_node {
    char url[ADDR_TEXT_MAX];      /* first: the key of the tree */
    struct data_node *node;       /* up or down; NULL if it has never registered here */
    struct node_tally now, last;  /* of the round under way, and of the one before */
    struct promises trial;        /* while a drain or a balance is simulated; else zeros */
    uint32_t trial_cursor;        /* among its volumes */
    struct {
        double mean_fullness; /* of its data center; negative: not computed yet */
        bool is_exhausted;    /* nothing more can be moved off it */
    } balance;                /* while a balance is planned */
    uint32_t shards;              /* that it holds, as of the last round of the coding planner */
    uint32_t offline_shards;      /* of the round under way, while it is down */
    uint32_t rank;                /* as a target, while one is chosen */
    uint64_t went_ms;             /* when it went down with replicas, even if now replaced; 0 = it is up */
    uint64_t failed_ms;           /* when creating a replica here last failed; 0 = never */
    uint64_t progress_ms;         /* when its backfills last made progress, or there were none */
    uint64_t copied_bytes, copied_ms; /* repair_node_note_copied() */
    struct {
        bool away, drained;
        uint32_t lost_location;
        uint64_t went_s, corrupt, repaired;
    } told;                  /* already recorded in the history */
    struct repair_dir *dirs; /* indexed like its uuids */
    uint32_t dir_count;      /* the most uuids that it has had */
};

/* Zeroed, there are none. */
struct repair_nodes {
    struct repair_node **all;
    struct data_node **choice; /* room for a list of as many servers */
    uint32_t count, cap, choice_cap;
    void *by_url;
};

/* NULL if there is none. */
struct repair_node *repair_nodes_find(const struct repair_nodes *ds, const char *url);
/* Find or create; NULL if out of memory. */
struct repair_node *repair_nodes_at(struct repair_nodes *ds, const char *url);
struct repair_node *repair_nodes_of(struct repair_nodes *ds, struct data_node *n);
/* Call it when the server's uuids have changed.  False if out of memory; it must then give them up. */
bool repair_nodes_follow_uuids(const struct data_node *n);
/* Before the topology is released. */
void repair_nodes_release(struct repair_nodes *ds);
/* Sorts `all`: those whose disks of that type are emptiest first. */
void repair_nodes_sort(struct repair_nodes *ds, uint8_t disk_type);
/* Discards the simulated reservations. */
void repair_nodes_end_trial(struct repair_nodes *ds);
/* The number of servers that went down in the window_ms before at_ms and are still offline, if they are at least three and a
 * quarter of all servers, or make up a whole rack of several; else 0. */
uint32_t repair_nodes_mass_failure(const struct repair_nodes *ds, uint64_t at_ms, uint64_t window_ms);

/* Whether its heartbeats come. */
bool repair_node_is_up(const struct repair_node *node);
/* For a server that is up: the bytes that it could hold, and the share of them that its replicas and reservations take.  These
 * and the following consider the disks of one type, or all with DISK_TYPE_ANY. */
double repair_node_capacity(const struct repair_node *node, uint8_t disk_type);
double repair_node_fullness(const struct repair_node *node, uint8_t disk_type);
/* Whether it is up and takes new data. */
bool repair_node_is_open(const struct repair_node *node);
/* Whether an open one has a slot and the room for one more replica, counting the space that it can release. */
bool repair_node_has_room(const struct repair_node *node, uint8_t disk_type, struct room_claim claim);
/* The load of the directory's disk; zeros, or NULL, if the server has no such directory. */
struct disk_load repair_node_load(const struct repair_node *node, uint32_t dir);
struct disk_load *repair_node_edit_load(struct repair_node *node, uint32_t dir);
/* The directory that has the most to spare after the claim, as an index into the server's uuids.  Among those with
 * enough room, one whose disk can take another transfer is preferred. */
uint32_t repair_node_best_dir(const struct repair_node *node, uint8_t disk_type, struct room_claim claim);
/* Whether that directory of an open server has a slot and the bytes for one more replica. */
bool repair_node_dir_has_room(const struct repair_node *node, uint32_t dir, struct room_claim claim);
/* Whether it has that room without releasing garbage or quarantine. */
bool repair_node_dir_is_ready(const struct repair_node *node, uint32_t dir, struct room_claim claim);
/* The same, but if it has not, the server is asked to release them.  A copy must not begin before this returns true. */
bool repair_node_prepare_dir(const struct repair_node *node, uint32_t dir, struct room_claim claim, uint64_t now_ms);
/* A copy has ended.  Its bytes stay reserved until a heartbeat shows the space that it has taken. */
void repair_node_note_copied(struct repair_node *node, uint64_t bytes, uint64_t now_ms);
/* Of the directories with such room, the one with the most; DIR_NONE if there is none.  It is not `but`, which may be DIR_NONE,
 * and is on another device if possible. */
uint32_t repair_node_other_dir(const struct repair_node *node, uint32_t but, uint8_t disk_type, struct room_claim claim);

#endif
