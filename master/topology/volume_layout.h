/* A layout is the volumes with one collection, replica placement, ttl and disk type.  It tracks the writable ones and picks one for
 * an assign.
 *
 * Picking is sticky: on each disk location one volume is handed out for a short run, so that the volume server can write in large
 * batches; then comes the one with the least bytes outstanding, so that all fill evenly; locations take turns.  On rotational
 * disks, volumes that have the same disks fill one after the other.  So they do under many small replicated writes, which
 * write_turn.h keeps together.
 *
 * A volume server rejects what comes after the limit, so ids that would come too late are held back: a volume is roomy while what
 * it holds and what is on its way to it (volume_room.h) stay below 15/16 of the limit.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_VOLUME_LAYOUT_H
#define DFS_MASTER_TOPOLOGY_VOLUME_LAYOUT_H

#include <stdint.h>

#include "master/topology/disk_index.h"
#include "master/topology/placement_filter.h"
#include "master/topology/topology.h"
#include "net/stripe.h"

#define LAYOUT_RUN_IDS 64u
#define LAYOUT_RUN_MS 5u
/* Files up to LAYOUT_SMALL_BYTES may be kept together.  The volumes of a turn then alternate after LAYOUT_TOGETHER_IDS ids. */
#define LAYOUT_SMALL_BYTES  (16u << 10)
#define LAYOUT_TOGETHER_IDS 16u
/* One query examines at most this many disks, and this many volumes of each; the next one continues from there.  So in a large
 * layout "none has room" means none of these, nor the newest volume. */
#define LAYOUT_DISKS_SEEN   32u
#define LAYOUT_VOLUMES_SEEN 16u
#define LAYOUT_WEIGHED_MAX  128u /* volumes of all those disks whose costs are compared */
/* Growth begins when each volume has less left than 1/10 of the limit, or less than this.  Small volumes fill quickly, so this
 * is capped at 1/4 of the limit. */
#define LAYOUT_AHEAD_BYTES (64ull << 20)
/* This many volumes may be full by estimate alone.  Beyond that no growth begins for that reason, unless reports keep confirming
 * the estimate, so that a wrong one cannot use up all slots. */
#define LAYOUT_GUESSED_MAX 4u

/* A layout is busy while so many ids, or ids for so many bytes, are handed out within this time.  Then each disk gets a volume. */
#define LAYOUT_BUSY_MS 1000u
#define LAYOUT_BUSY_IDS 100u
#define LAYOUT_BUSY_BYTES (32ull << 20)

struct volume_growth;

struct layout_demand {
    uint64_t since_ms, busy_until_ms;
    uint64_t ids, bytes; /* handed out since then */
};

/* Where its open volumes are, apart from those that a slow server holds up: master/assign/spread.h. */
struct layout_survey {
    uint32_t servers, disks, replicas;
    uint32_t distinct_replicas; /* as if the volumes that share all their disks were one */
    uint32_t streaming_servers;
    uint64_t digest;      /* of those servers and their numbers of disks */
    double greatest_room; /* of a server, in bytes */
    bool has_overlap;     /* the volumes of some disk are not all on the same servers */
    bool is_unequal;      /* the disks have different weights */
};

struct volume_layout {
    char collection[COLLECTION_NAME_MAX + 1]; /* as text: needle/collection.h */
    struct replica_placement placement;
    struct ttl ttl;
    uint8_t disk_type; /* a number of topology.disk_types, or DISK_TYPE_ANY */
    bool type_requested; /* a client has named the type to this master; else the volumes may have come here by default */
    bool replication_requested; /* a client has named the replication to this master, while the default was another */
    struct topology *topology;
    uint32_t volume_count; /* all of this layout */
    uint32_t least_volume_id, greatest_volume_id; /* among those that it has had; 0: none */
    uint32_t writable_count;
    uint64_t used_s;              /* wall clock: its last assign, or the last write that a server has reported; 0 = unknown */
    uint64_t assigned_ms;         /* loop time of the last id that this master has assigned; 0 = none */
    uint64_t unwritten_ids;       /* how many more ids it has assigned than the servers have reported files since */
    uint32_t offline_volume_id;   /* one of its volumes whose server went down, or 0; see collection_layout_exists() */
    uint32_t nearly_full_count;   /* writable ones that report more than 9/10 of the limit */
    uint32_t degraded_count;      /* writable ones that are degraded */
    struct disk_index open,
        almost_full;              /* writable ones that report less than 15/16 of it, and the others, which pile up in time */
    struct topo_volume *newest;   /* the last one that became writable and open; or NULL */
    struct topo_volume *uncrowded; /* the writable one that was last found to have room; or NULL */
    struct topo_usage usage;
    struct collection_totals *totals; /* of its collection */
    struct volume_growth *growth; /* the last one, ended or not; NULL: there was none */
    uint32_t users;               /* assigns that wait for a volume, and volumes that are being made */
    uint64_t growth_tried_ms;     /* when growing ahead was last tried */
    uint32_t spread;              /* volumes that it should have while it is busy */
    uint64_t spread_until_ms;     /* when that is computed again */
    struct layout_survey survey;  /* of the same time */
    struct write_turn turn;
    struct topo_volume *together; /* the last pick, if that was part of the turn and is still writable; or NULL */
    uint32_t together_left;       /* the ids that it still gets before the next choice */
    struct room_sizes sizes;      /* of what arrived in its volumes */
    struct layout_demand demand;
    struct volume_layout *next;
};

/* Finds or creates the layout.  collection is in text form.  DFS_ENOMEM, DFS_EINVAL, DFS_ENOSPC (TOPOLOGY_LAYOUTS_MAX). */
int volume_layout_get(struct topology *t, struct bytes collection, struct replica_placement rp, struct ttl ttl, uint8_t disk_type,
                      struct volume_layout **out);
struct volume_layout *volume_layout_find(struct topology *t, struct bytes collection, struct replica_placement rp,
                                         struct ttl ttl, uint8_t disk_type);

static inline enum collection_role volume_layout_role(const struct volume_layout *l)
{
    return topology_collection_role(l->topology, l->collection);
}

/* Whether the server's version protects the layout's volumes. */
static inline bool volume_layout_is_supported(const struct volume_layout *l, const struct data_node *n)
{
    return data_node_supports(n, volume_layout_role(l));
}

static inline bool volume_layout_holds_journals(const struct volume_layout *l)
{
    return collection_holds_journals(volume_layout_role(l));
}

/* Whether a writable volume has a replica that matches. */
bool volume_layout_reaches(struct volume_layout *l, const struct placement_filter *f);
/* Adds to each server's `load` how many of the writable volumes it has, apart from slow ones. */
void volume_layout_add_loads(const struct volume_layout *l);

/* A writable volume with a replica that matches, or NULL.  expected_bytes of each id (0 = by what arrived lately).  Roomy ones go
 * first, then those that are full by estimate alone.  Within each of these classes, degraded volumes go last. */
struct topo_volume *volume_layout_pick(struct volume_layout *l, const struct placement_filter *f, uint64_t count,
                                       uint64_t expected_bytes, uint64_t now_ms);

/* The same, but NULL when no volume that matches is roomy, so that all of the ids may go to it without one being rejected. */
struct topo_volume *volume_layout_pick_roomy(struct volume_layout *l, const struct placement_filter *f, uint64_t count,
                                             uint64_t expected_bytes, uint64_t now_ms);

/* The same, for a writer that also uses the volumes of `stripe`: the result is on the disks that those use least. */
struct topo_volume *volume_layout_pick_for_stripe(struct volume_layout *l, const struct placement_filter *f,
                                                  const struct stripe_volumes *stripe, uint64_t count,
                                                  uint64_t expected_bytes, uint64_t now_ms);
/* Whether a replica is on a slow server.  Such a volume is picked only if no other has room and all its replicas. */
bool volume_layout_is_slow(const struct topo_volume *v);
/* Whether the replicas of both are on the same disks. */
bool volume_layout_share_disks(const struct topo_volume *a, const struct topo_volume *b);
/* Whether any disk has a replica of both. */
bool volume_layout_overlap(const struct topo_volume *a, const struct topo_volume *b);
/* Whether files of that size (0 = by what arrived lately) are kept together while the layout is busy. */
bool volume_layout_keeps_together(const struct volume_layout *l, uint64_t expected_bytes);

/* A random volume that may accept a write with reserve=true although none is writable, or NULL.  Heartbeats do not say whether a
 * volume accepts only deletes for lack of space or by an operator's mark, so the write may still fail.  Walks all replicas. */
struct topo_volume *volume_layout_pick_reserve(struct volume_layout *l, const struct placement_filter *f);

/* Whether all writable volumes that match will soon be full, so that growing should begin before none is left. */
bool volume_layout_crowded(struct volume_layout *l, const struct placement_filter *f);

/* Why to grow though there are volumes that match: no reason; an estimate of how full they get; what servers report. */
enum layout_need { LAYOUT_NEEDS_NONE, LAYOUT_NEEDS_PERHAPS, LAYOUT_NEEDS_SOON };
enum layout_need volume_layout_need(struct volume_layout *l, const struct placement_filter *f);

/* Whether the layout is busy: see LAYOUT_BUSY_MS. */
bool volume_layout_busy(const struct volume_layout *l, uint64_t now_ms);

/* Puts the volume into the writable set or takes it out, by its state. */
void volume_layout_update(struct topology *t, struct topo_volume *v);
void volume_layout_remove(struct volume_layout *l, struct topo_volume *v);
/* Call before a replica is removed. */
void volume_layout_unindex(struct replica *r);

/* Why a volume does not take writes, for errors: a short static text; NULL when it does. */
const char *volume_layout_why_not(const struct topology *t, const struct topo_volume *v);
/* Whether the volume's replica set accepts puts now, and through which servers.  Stores the indexes into v->replicas of the
 * listed replicas whose servers are neither stopping nor unresponsive, and returns their number, or 0 if the set accepts no put.
 * Reasons that do not concern the set, such as a full volume, are left to the function above.  Only the leader's result is
 * complete. */
#define LAYOUT_TARGETS_MAX 32u
uint32_t volume_layout_write_targets(const struct topo_volume *v, uint32_t out[LAYOUT_TARGETS_MAX]);

/* Calls fn once for each writable volume, disk by disk. */
void volume_layout_each_writable(const struct volume_layout *l, void (*fn)(const struct topo_volume *v, void *arg), void *arg);
/* Calls fn for every layout; its non-zero return ends the walk and is returned. */
int volume_layout_each(struct topology *t, int (*fn)(struct volume_layout *l, void *arg), void *arg);

/* Frees layouts that hold no volume and that nobody waits for, when there are many: a name that was only asked for must not be
 * remembered for ever.  Not for callers that go on to use a layout, here or further up the stack. */
void volume_layout_drop_idle(struct topology *t);

void volume_layout_free(struct volume_layout *l);

#endif
