/* Everything that the coding planner knows about one volume at one moment: its replicas, its shard sets and its policy.  Runs on
 * the leader's loop, and the pointers in it are valid for the current step of that loop. */
#ifndef DFS_MASTER_CODING_CODED_VOLUME_H
#define DFS_MASTER_CODING_CODED_VOLUME_H

#include "master/coding/coding_stats.h"
#include "master/repair/planner.h"
#include "master/sets/shard_sets.h"

enum coding_stage {
    STAGE_REPLICATED,
    STAGE_PREPARING, /* it gets a second replica, which the verification needs */
    STAGE_ENCODING,
    STAGE_VERIFYING,
    STAGE_CONVERTING, /* until its replicas use only the current shard set, and no other is listed */
    STAGE_CODED,
    STAGE_DECODING,
};

struct coded_volume {
    uint32_t id;
    struct condition replicas;
    const struct replica *largest;          /* of the members that serve; or NULL */
    const struct collection_policy *policy; /* or NULL */
    const struct code_policy *code;         /* that the policy enforces, which may be "none"; or NULL */
    uint32_t own_replicas;                  /* by its replication, or by the policy's if that is more */
    enum coding_stage stage;
    const struct shard_set_view *current; /* one of `sets`; or NULL */
    uint32_t set_count;
    struct shard_set_view sets[SET_SHARD_SETS_MAX];
};

#define FOREACH_SHARD_SET(s, v) for (const struct shard_set_view *(s) = (v)->sets; (s) < (v)->sets + (v)->set_count; (s)++)

/* Returns false if the volume has no replica set, or was deleted. */
bool coded_volume_get(const struct coding *coding, uint32_t volume_id, struct coded_volume *out);
/* As in the JSON of /ec/status; static. */
const char *coding_stage_name(enum coding_stage stage);

static inline bool coded_volume_wants_code(const struct coded_volume *v)
{
    return v->code != NULL && v->code->k != 0;
}

static inline uint32_t shard_set_size(const struct shard_set_view *s)
{
    return (uint32_t)s->record.data_shards + s->record.parity_shards;
}

/* Whether the replica has reported that it uses this shard set.  With id 0: that it uses none. */
bool replica_uses(const struct replica_view *replica, uint64_t id);
/* Whether every member that serves has a table of stubs, so that another replica would be small. */
bool coded_volume_has_only_stubs(const struct coded_volume *v);
/* Whether some member may still read from the shard set, or convert to it. */
bool coded_volume_needs(const struct coded_volume *v, const struct shard_set_view *s);
/* The rules by which the shards of that set are placed.  If the policy has no code, or the set has too few parity shards for it,
 * they ask for as little as still makes sense. */
struct code_policy coded_volume_rules(const struct coded_volume *v, const struct shard_set_view *s);
/* The disk type for its shards: the policy's, else that of its replicas. */
uint8_t coded_volume_disk_type(const struct topology *t, const struct coded_volume *v);
/* How many domains may fail before a file of the volume is unreadable; -1 if one already is. */
int32_t coded_volume_spare_domains(const struct coded_volume *v, const struct shard_set_view *s);
/* The share of its bytes that a new encode would free.  It must have a current shard set, and a member that serves. */
double coded_volume_garbage_share(const struct coded_volume *v);
/* The counts that follow from the view alone. */
struct coding_counts coded_volume_count(const struct coded_volume *v);

#endif
