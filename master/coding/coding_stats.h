/* What one round of the coding planner has counted, and its description in sentences.  Pure; any thread. */
#ifndef DFS_MASTER_CODING_CODING_STATS_H
#define DFS_MASTER_CODING_CODING_STATS_H

#include "master/repair/repair_stats.h"
#include "net/cluster/code_policy.h"
#include "net/text/jsonw.h"

#define CODING_WHY_MAX STATS_EXAMPLE_BYTES

/* Sums over some volumes.  Zeroed, there are none. */
struct coding_counts {
    uint32_t volumes;            /* that have a current shard set */
    uint32_t encoding, decoding; /* from the first step until the old shards are retired */
    uint32_t waiting;            /* due for one of the two */
    uint32_t not_quiet;          /* due for an encode once the policy's quiet time has passed */
    uint32_t quiet_left_s;       /* until the first of those is due */
    uint32_t degraded;           /* a shard is missing, but the others suffice */
    uint32_t unreadable;         /* too few shards are left */
    uint32_t misplaced;          /* a shard must move for the sake of its domain or its disk type */
    uint32_t corrupt;            /* a shard has blocks that could not be repaired yet */
    uint32_t unsettled;          /* the planner or the controller has work left with them */
    uint32_t missing_shards, rebuilding_shards, moving_shards;
    uint64_t shard_bytes;
    uint64_t garbage_bytes; /* an estimate of those that hold deleted files */
    int64_t saved_bytes; /* compared with the volumes' own replication */
    uint64_t waiting_bytes;
    uint64_t done_bytes, total_bytes;                 /* of the encodes and decodes that are running */
    uint64_t rebuild_done_bytes, rebuild_total_bytes; /* of the shards that are being rebuilt or moved */
    /* These are valid if there are `volumes`. */
    uint8_t k, m;          /* 0: they have different codes */
    uint8_t domain;        /* of the volume with the fewest spare domains */
    int32_t spare_domains; /* that may still fail, whichever they are; -1 if a volume is unreadable */
};

struct coding_stats {
    struct coding_counts all;
    uint32_t delayed_shards; /* missing ones that wait for the repair delay */
    uint64_t due_s;          /* when the first of those waits ends; wall clock */
    uint32_t blocked_shards;
    struct stats_examples missing, unreadable; /* which shards */
    struct stats_examples blocked;             /* why a shard cannot be rebuilt or moved */
    struct stats_examples waits;               /* why a volume is not being encoded or decoded */
};

/* The sum takes the fault tolerance of the worse one. */
void coding_counts_add(struct coding_counts *sum, const struct coding_counts *more);
/* Reports one sentence such as "41 volumes are coded 4+2, which saves 1.8 TiB; two more hosts may fail.", or none. */
void coding_counts_say_summary(const struct coding_counts *n, const struct reporter *reporter);
/* The same for the counts of one volume that has a current shard set: "Volume 7 is coded 4+2, ..." */
void coding_counts_say_volume(const struct coding_counts *n, uint32_t volume_id, const struct reporter *reporter);
/* Reports the volumes that wait only for the policy's quiet time, if there are any. */
void coding_counts_say_not_quiet(const struct coding_counts *n, const struct reporter *reporter);
/* Reports the encodes and decodes that are running or due, and then the same for the rebuilds and moves of shards. */
void coding_counts_say_progress(const struct coding_counts *n, const struct reporter *reporter);
void coding_counts_say_rebuilds(const struct coding_counts *n, const struct reporter *reporter);
/* Writes the member "Coding" of the open object. */
void coding_counts_json(const struct coding_counts *n, struct jsonw *w);

#endif
