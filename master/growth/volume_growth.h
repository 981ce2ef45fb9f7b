/* A growth creates volumes: it chooses servers that satisfy a replica placement, and creates the volume on each.
 *
 * Placement xyz exactly: one main server; z more on other servers of its rack, y in other racks of its data center, x in other data
 * centers, each on a server of its own; on other hosts where there are any.  The server with the fewest writable volumes of the
 * layout is next, so that writes spread evenly however small the steps are; among equals the one with the least of its slots
 * used.
 *
 * If servers are down and no complete placement is left, a volume is created on as many servers as -minReplicas requires, or more.
 *
 * An unresponsive server blocks nothing: after a moment the volume is created elsewhere, under another id.  If that server
 * creates the first one in the end, it is a volume like any other.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_GROWTH_VOLUME_GROWTH_H
#define DFS_MASTER_GROWTH_VOLUME_GROWTH_H

#include <stdint.h>

#include "master/base/job.h"
#include "master/base/sequencer.h"
#include "master/growth/plans.h"
#include "master/topology/placement.h"
#include "master/topology/topology.h"
#include "master/topology/volume_layout.h"

#define GROWTH_REPLICAS_MAX   PLACEMENT_REPLICAS_MAX
/* Volumes of one growth, whatever was asked for. */
#define GROWTH_VOLUMES_MAX 4096u
/* volume_growth_hopeful() is false for GROWTH_HOPELESS_MS after a growth that created nothing, and once a growth has been
 * running for GROWTH_SLOW_MS. */
#define GROWTH_HOPELESS_MS 1000u
#define GROWTH_SLOW_MS 2000u
/* A growth on demand creates one volume, or twice as many as the last one if writers wait again within this time. */
#define GROWTH_AGAIN_MS 1000u
/* The number of placements that are tried for a volume, one after the other. */
#define GROWTH_PLACEMENTS_MAX 5u
/* A request for a specific number of volumes gets fewer only after a server has been unresponsive for this long. */
#define GROWTH_COUNTED_MS 5000u
/* A server that has not responded to an AllocateVolume for this long may be left out of a degraded volume. */
#define GROWTH_ABSENT_MS 5000u

struct grower {
    struct loop *loop;
    struct topology *topology;
    struct jobs *jobs;
    struct sequencer *sequencer;
    const struct fsm *fsm; /* for -minReplicas and the servers that the log knows */
    struct plans plans;
    uint64_t preallocate_bytes; /* of new volumes; 0 = none */
    uint32_t step;              /* -master.growth; 0 = by replicas */
    uint32_t step_by_copies[4]; /* -master.growth.copyN; 0 = by demand */
    uint64_t created, failed;   /* counters */
};

struct growth_request {
    struct volume_layout *layout;
    struct placement_filter filter; /* copied */
    uint32_t count;             /* volumes wanted, at most GROWTH_VOLUMES_MAX; 0 = the usual step, cut to the free slots */
    bool can_wait;              /* there are volumes to write to: slots kept for collections without one stay free */
    uint64_t preallocate_bytes; /* 0 = the grower's */
};

/* Servers for one volume on disks of that type, or of any (DISK_TYPE_ANY); *count is the number of replicas.  DFS_ENOSPC with a
 * reason when the placement cannot be met now. */
int volume_growth_place(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f,
                        struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count, char *reason, size_t cap);
/* The same, but never with a server that is silent now; volume_growth_place() takes those when nothing else is left. */
int volume_growth_place_prompt(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f,
                               struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count, char *reason, size_t cap);
/* For when those two fail: the available servers of a placement whose other servers are down, stopping or unresponsive, or have
 * no room because a disk has failed or is full.  They are at least as many as -minReplicas requires, and all support degraded
 * writes.  Returns false if there is no such placement. */
bool volume_growth_place_degraded(struct grower *g, struct replica_placement rp, uint8_t disk_type,
                                  const struct placement_filter *f, struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count);

/* Whether volume_growth_place() would succeed now. */
bool volume_growth_can_place(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f);

/* The text of the error: how many servers could take such a volume, and why the others cannot. */
void volume_growth_explain(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f,
                           char *reason, size_t cap);

/* Whether such a growth would succeed, if only with a degraded volume, judged by the last ping and the last allocation of each
 * server.  A dry run.
 * DFS_EAGAIN: only with a server whose last allocation failed; DFS_ENOSPC: not even then. */
int volume_growth_check(struct grower *g, struct replica_placement rp, uint8_t disk_type);
/* The same, but a volume of blobs cannot have the slots that are kept for the gateways (usable_slots.h). */
int volume_growth_check_for(struct grower *g, struct replica_placement rp, uint8_t disk_type, bool is_for_blobs);
/* The reason for a failure of that check. */
void volume_growth_explain_check(struct grower *g, const struct volume_layout *l, char *reason, size_t cap);
/* After DFS_EAGAIN: whether the backoff of enough of those servers is over. */
bool volume_growth_may_retry(struct grower *g, const struct volume_layout *l);

/* Volumes that a layout in demand should have, so that each disk takes its share of the writes; 0 where the operator set how many
 * are made. */
uint32_t volume_growth_spread(const struct grower *g, const struct volume_layout *l);

/* Starts a growth, or joins the one that the layout has under way; w->fn is called when it has ended, never inside, with 0 if it
 * made a volume at least.  w may be NULL.  On failure, which comes with a reason, w is not called: DFS_ENOSPC, nothing can be
 * placed; DFS_EBUSY, the collection is being deleted; DFS_ESTALE, this master does not lead; DFS_ENOMEM. */
int volume_growth_start(struct grower *g, const struct growth_request *r, struct job_waiter *w, char *reason, size_t cap);
/* Creates elsewhere the volumes that unresponsive servers block; call it about every MASTER_SWEEP_MS. */
void volume_growth_sweep(struct grower *g);
/* This master is no longer the leader: each growth ends, with DFS_ESTALE if it created nothing.  The next leader takes its
 * plans. */
void volume_growth_abandon(struct grower *g);
/* Whether a growth is under way: another one would only join it. */
bool volume_growth_active(const struct volume_layout *l);
/* Whether a growth is likely to bring a volume that matches, judged by how the last ones went.  Cheap. */
bool volume_growth_hopeful(const struct volume_layout *l, const struct placement_filter *f, uint64_t now_ms);
/* Whether the layout's growth fails in a way that volume_growth_check() cannot see: it runs into volume ids that stray files have
 * taken, or has waited GROWTH_COUNTED_MS for its first volume. */
bool volume_growth_is_stuck(const struct volume_layout *l, uint64_t now_ms);
/* How many volumes the layout's last growth made that has ended, and why it made no more ("" when it made all). */
uint32_t volume_growth_made(const struct volume_layout *l);
const char *volume_growth_trouble(const struct volume_layout *l);

#endif
