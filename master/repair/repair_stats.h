/* The replication statistics of one planner round, and their description in sentences.  Pure; any thread. */
#ifndef DFS_MASTER_REPAIR_REPAIR_STATS_H
#define DFS_MASTER_REPAIR_REPAIR_STATS_H

#include "net/addr.h"
#include "net/cluster/min_replicas.h"
#include "net/text/reporter.h"

#define STATS_SERVERS_MAX   6u
#define STATS_EXAMPLES_MAX  3u
#define STATS_EXAMPLE_BYTES 600u

/* The conditions of a volume, which may have several. */
enum trait {
    TRAIT_UNDER_REPLICATED, /* at least one full replica is up, but too few */
    TRAIT_UNAVAILABLE,      /* no full replica is up */
    TRAIT_BACKFILLING,
    TRAIT_OVER_REPLICATED,
    TRAIT_MISPLACED,
    TRAIT_INCONSISTENT,
    TRAIT_UNVERIFIED,
    TRAIT_MOVING,   /* for a drain, a balance or an operator's move */
    TRAIT_BLOCKED,  /* the planner can do nothing for it */
    TRAIT_WAITING,  /* for the repair delay or the mass-failure guard */
    TRAIT_CHANGING, /* a change of its set is in flight */
    TRAIT_CORRUPT,
    TRAIT_DEGRADED, /* under-replicated, but -minReplicas lets it accept puts */
    TRAIT_CONVERTING, /* it does not follow its collection's policy yet */
    TRAITS,
};
#define TRAIT(name) (1u << TRAIT_##name)

struct stats_server {
    char url[ADDR_TEXT_MAX];
    uint32_t volumes;
    uint64_t since_s; /* absent ones */
    uint64_t bytes;   /* from here on: drained ones */
    uint32_t shards;
    uint32_t disk;    /* with is_disk: the number of the one directory that is drained */
    bool is_disk;
    bool holds_master;   /* as in its disk_report */
    bool is_journal_dir;
    bool is_needed;      /* it is drained, but its process may not be stopped now */
    bool is_unconfirmed; /* its replicas are not counted yet, or its server has not learned of the drain */
};

/* The first few of `count`. */
struct stats_servers {
    struct stats_server first[STATS_SERVERS_MAX];
    uint32_t count;
};

struct stats_examples {
    uint32_t volume_ids[STATS_EXAMPLES_MAX]; /* that each sentence is about, or 0 */
    char first[STATS_EXAMPLES_MAX][STATS_EXAMPLE_BYTES];
    uint32_t count;
};

struct stats_conversions {
    uint32_t collections;              /* that have volumes left to convert */
    struct stats_examples left, waits; /* what the first few have left, and why some of their volumes wait */
    bool needs_operator;
    bool at_risk; /* until the operator acts, a volume lacks a replica that its policy asks for */
};

struct repair_stats {
    uint64_t began_ms; /* loop time at which its round began */
    uint32_t volumes;
    uint32_t with[TRAITS];
    uint32_t due_repairs; /* volumes that lack a replica, and are not blocked */
    uint32_t due_drains;  /* others that must leave a disk, and are not blocked */
    uint32_t balance_moves;
    const char *balance_pause; /* why the balance that is in progress waits, as a static text; or NULL */
    bool advises_balance;      /* the cluster is uneven, and no operator has turned automatic balancing off */
    bool is_balance_unset;     /* the cluster has several servers, and nobody has turned automatic balancing on or off */
    uint64_t corrupt_records, repaired_records;
    uint64_t left_bytes, bytes_per_s; /* of the running and due backfills */
    uint64_t due_s;                   /* when the first wait ends; wall clock */
    uint32_t mass_failure_servers;    /* servers that failed together; 0 = the mass-failure guard is off */
    char locked_by[128];              /* who has the shell's lock */
    bool locked;
    enum min_replicas min_replicas;
    char master[ADDR_TEXT_MAX + 8]; /* this master, for the suggested commands */
    struct stats_servers absent;    /* each with the volumes that it leaves under-replicated */
    struct stats_servers drained;   /* each with what is left on it */
    struct stats_server expected;   /* an offline server that fully replicated volumes wait for */
    struct stats_examples unavailable, blocked, corrupt, doubled;
    struct stats_conversions conversions;
};

/* Whether every volume has all its replicas, verified and correctly placed. */
bool repair_stats_settled(const struct repair_stats *c);
/* Whether something is wrong that will not be repaired automatically. */
bool repair_stats_needs_operator(const struct repair_stats *c);
/* Says what is in order; problems are findings.  has_loss: a server has reported a loss that the replica sets do not show. */
void repair_stats_describe(const struct repair_stats *c, bool has_loss, const struct reporter *reporter);
/* Whether nothing is left on a server or a disk that is being drained. */
static inline bool stats_server_is_drained(const struct stats_server *server)
{
    return server->volumes == 0 && server->shards == 0 && !server->is_unconfirmed;
}

/* The sentence on a server or a disk that is being drained. */
void repair_stats_say_drain(const struct stats_server *server, const struct reporter *reporter);
/* A reporter's `say`: stores the sentence in a struct stats_examples, if that has room. */
void repair_stats_keep_example(void *examples, const char *text);

struct volume_examples {
    struct stats_examples *examples;
    uint32_t volume_id; /* that the sentences are about, or 0 */
};

/* Like repair_stats_keep_example(), but takes a struct volume_examples, and stores its volume id with the sentence. */
void repair_stats_keep_volume_example(void *volume_examples, const char *text);

#endif
