/* Assign: a writable volume, a fresh needle key, a random cookie.
 *
 * From memory, with no disk and no lock on the path.  When no volume takes writes, or all are so full that a write may be
 * refused, a growth is started and the assign waits for it instead of failing; nearly full volumes are handed out where no other
 * can be made (no free slot, or it takes too long).  When it must refuse, the answer says what was looked at, why each fell out,
 * and what to do.
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_ASSIGN_ASSIGN_H
#define DFS_MASTER_ASSIGN_ASSIGN_H

#include <sys/queue.h>

#include "master/base/master_node.h"
#include "master/growth/volume_growth.h"
#include "needle/fid.h"

#define ASSIGN_WAIT_MS 20000u
#define ASSIGN_WAITING_MAX 65536u
#define ASSIGN_REASON_MAX 768
/* Growths that an assign waits for while all volumes are nearly full, one after the other; then it takes one of those. */
#define ASSIGN_HELD_ROUNDS 32u
/* The least time between two tries to grow before there is need. */
#define ASSIGN_AHEAD_MS 50u
/* A request for the plan of a stripe starts no further growth after this time. */
#define ASSIGN_PLAN_MS 1000u

/* What an assign waits for.  The first two are looked at again with each heartbeat and each sweep; the others call back. */
enum assign_need {
    ASSIGN_NEEDS_SERVERS,  /* their volumes, or their room */
    ASSIGN_NEEDS_DELETION, /* of the collection: then its new volumes can be made */
    ASSIGN_NEEDS_SLOT,     /* the removal of an empty volume */
    ASSIGN_NEEDS_KEYS,
    ASSIGN_NEEDS_VOLUMES,  /* a growth: there is none to write to */
    ASSIGN_NEEDS_ROOM,     /* a growth: there are volumes, nearly full */
};

struct assign {
    /* in: views must stay valid until done() */
    struct assigner *assigner;
    uint64_t count; /* 0 = 1 */
    struct bytes collection, replication, ttl, disk;
    struct placement_filter filter;
    struct bytes preferred_node; /* a server's "host:port" or host: its volumes go first if they match and have room */
    bool is_upload;              /* that server asks for an upload without an id */
    bool is_keyless;             /* net/auth/gate.h */
    struct stripe_volumes stripe; /* these three: net/stripe.h */
    bool wants_plan;
    struct bytes stream_node;
    struct bytes near_data_center; /* of the client; without a filter, a replica there is named if that is possible */
    bool needs_writable;         /* it may cause growth only beside a writable volume; see DESIGN.md, "Blocks of ids" */
    bool uses_reserve;           /* see volume_layout_pick_reserve(); only the collections of journals honour it */
    bool is_for_tables;          /* of a partition; all tenants need those, so no disk type is barred (spill_limit.h) */
    bool grows; /* for assign_layout() alone: the caller creates volumes, so existing ones do not choose the disk type */
    uint64_t preallocate_bytes;
    uint32_t growth_count; /* volumes to grow when growing is needed; 0 = the usual */
    uint64_t expected_bytes;
    uint64_t rest_ms; /* give out no id before: the volume of the last one refused it, and its server is about to report that */
    /* On the loop, exactly once, only after assign_start() returned DFS_EAGAIN. */
    void (*done)(struct assign *a, int rc);

    /* out, valid until control returns to the loop */
    struct fid fid;
    struct topo_volume *volume;
    uint32_t at;                /* its replica to write to: any of them, so that no server takes all first copies */
    struct stripe_plan plan;    /* if it was wanted */
    int http_status;            /* when it failed: 400, 406, 429, 503 ... */
    char reason[ASSIGN_REASON_MAX];

    /* private */
    struct volume_layout *layout;
    struct job_waiter growth_wait;
    struct sequencer_waiter key_wait;
    enum assign_need needs;
    bool keyed; /* fid.key is taken */
    uint32_t rounds, held_rounds;
    uint64_t begin_ms, until_ms;
    LIST_ENTRY(assign) link;
};

/* The owner sets the first group of fields, and zeroes the rest. */
struct assigner {
    struct loop *loop;
    struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct jobs *jobs;
    struct emptied_volumes *emptied;
    struct grower *grower;
    struct controller *controller;
    struct lookups *lookups;
    struct policies *policies;

    struct empty_volumes *empty_volumes;
    LIST_HEAD(, assign) waiting; /* assigns that wait for a growth or for keys */
    uint32_t waiting_count;
};

/* May be called again once it has ended, for another id.
 * 0: out is filled.  DFS_EAGAIN: done() will be called.  DFS_ESTALE, here or there: ask the leader.  Other negative: refused, see
 * http_status and reason. */
int assign_start(struct assign *a);
/* After success: stores the indexes of the replicas that are as good to write to as a->at, and returns their number. */
uint32_t assign_primaries(const struct assign *a, uint32_t out[LAYOUT_TARGETS_MAX]);
/* The caller is going away while the assign waits: done() will not be called. */
void assign_cancel(struct assign *a);
/* Servers have come or the warm-up is over: parked assigns try again. */
void assign_retry(struct assigner *assigner);
/* The master is stopping (DFS_ECANCELLED) or leads no more (DFS_ESTALE): ends all that wait. */
void assign_refuse_all(struct assigner *assigner);
/* Answers what has waited too long. */
void assign_sweep(struct assigner *assigner);

/* The layout that the parameters and the collection's policy name; 0 or DFS_EINVAL with a reason and 400 or 406. */
int assign_layout(struct assign *a, struct volume_layout **out);

#endif
