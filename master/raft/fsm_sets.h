/* The replica sets in the Raft log: for each volume a generation and its members.  Part of fsm.h; pure.
 *
 *   OFFSET  SIZE  A CHANGE (big endian); the body of a SETS entry is a sequence of them
 *   0       4     the generation that it replaces, 0 = no set; on a mismatch the change is ignored
 *   4       4     volume id
 *   8       4     generation, a greater one; 0 = the set is erased
 *   12      8     collection
 *   20      1     replication
 *   21      1     flags
 *   22      1     members; 0x80 is added if the last two fields follow, from FEATURE_SHARDS on
 *   23      4     each: role (2 bits), leaving (1), part (5), location (24)
 *           1     replicas
 *           9     twice: the id of a shard set, and its state */
#ifndef DFS_MASTER_RAFT_FSM_SETS_H
#define DFS_MASTER_RAFT_FSM_SETS_H

#include "master/raft/codec.h"
#include "net/cluster/id_table.h"

#define FSM_MEMBERS_MAX           32u
#define SET_CHANGE_BYTES(members) (23u + 4u * (members))
#define SET_CODING_BYTES          19u
#define SET_SHARD_SETS_MAX        2u
/* The limit for the body of one entry. */
#define SET_CHANGES_BYTES_MAX 8000u
/* The limit for all sets in a snapshot, which is sent as one frame: four million volumes with two replicas. */
#define FSM_SETS_BYTES_MAX        (128u << 20)

enum replica_role : uint8_t {
    ROLE_FULL,
    ROLE_BACKFILLING,
    ROLE_EXPECTED, /* it went OUT of the set, and is backfilled when it returns */
    ROLE_OUTSIDE,  /* never in the log */
};

struct set_member {
    uint32_t location : 24;
    uint32_t part : 5;    /* 0 = all of the volume */
    uint32_t leaving : 1; /* an operator's move retires it after the backfill */
    uint32_t role : 2;    /* enum replica_role */
};

enum set_flag {
    SET_IS_UNMANAGED = 1,   /* replicas are only counted: there is just one, or a member does not support generations */
    SET_IS_PUBLISHED = 2,   /* the volume servers store it */
    SET_WAS_MANAGED = 4,    /* now or earlier: a replica outside the set may have missed writes */
    SET_IS_UNCONFIRMED = 8, /* a log was lost: a member that has not reported yet may have a newer set */
    SET_IS_DELETED = 16,    /* deliberately; the members are those that may still have files */
    SET_IS_DROPPED = 32,    /* deleted with its collection */
    SET_EXPIRES = 64,       /* the volume has a ttl */
    SET_MAY_DEGRADE = 128,  /* -minReplicas applies: every member supported it when last heard; from FEATURE_MIN_REPLICAS on */
    SET_FLAGS = 255,
};

/* The values are those of ShardSetState in net/pb/sets.proto. */
enum shard_set_state { SHARD_SET_UNLISTED, SHARD_SET_NEXT, SHARD_SET_CURRENT, SHARD_SET_OLD, SHARD_SET_CLOSED };

/* What erasure coding adds to a set.  It is all zeros for a volume that is only replicated. */
struct set_coding {
    uint64_t ids[SET_SHARD_SETS_MAX];   /* of its shard sets; 0 = a free position */
    uint8_t states[SET_SHARD_SETS_MAX]; /* enum shard_set_state */
    uint8_t replicas;                   /* replaces the number that the replication asks for; 0 = it does not */
};

struct set_record {
    uint32_t volume_id, generation;
    uint64_t collection; /* fsm_collection_hash() */
    uint8_t replication; /* replica_placement_to_byte() */
    uint8_t flags;
    uint8_t count;
    struct set_coding coding;
    struct set_member members[FSM_MEMBERS_MAX];
};

/* `before` or `after` has generation 0 if there was or is no set.  The callback may read the state, but not change it. */
typedef void set_watch_fn(void *arg, const struct set_record *before, const struct set_record *after);

/* How many sets of a collection are not deleted; never 0. */
struct collection_sets {
    uint64_t collection;
    uint32_t count;
};

/* Zeroed, it is empty.  A set of up to three members takes 32 bytes. */
struct fsm_sets {
    struct id_table rows;
    struct id_table codings;             /* of the sets that have one */
    struct collection_sets *collections; /* by ascending hash */
    uint32_t collection_count, collection_cap;
    uint64_t bytes;      /* in a snapshot */
    uint32_t digest;     /* the sum of their checksums */
    set_watch_fn *watch; /* called after each change; may be NULL */
    void *watch_arg;
};

/* The log identifies a collection (needle/collection.h) by 64 bits of the BLAKE2b hash of its name. */
uint64_t fsm_collection_hash(const char *name);
/* How many replicas that replication asks for. */
uint32_t fsm_replica_count(uint8_t replication);
/* ROLE_OUTSIDE if the location is not a member. */
enum replica_role set_record_role(const struct set_record *set, uint32_t location);
/* How many members have that role. */
uint32_t set_record_count(const struct set_record *set, enum replica_role role);
/* Adds the location, changes its role, or with ROLE_OUTSIDE removes it.  Returns false if the set is full. */
bool set_record_put(struct set_record *set, uint32_t location, enum replica_role role);
/* Checks the invariants: no location twice, at least one full member, and no backfilling member in an unmanaged set. */
bool set_record_is_valid(const struct set_record *set);

/* How many replicas a volume with that replication and coding needs: at least two while it lists a shard set. */
uint32_t set_coding_replicas(const struct set_coding *c, uint8_t replication);
/* The id of the first shard set in that state, or 0. */
uint64_t set_coding_find(const struct set_coding *c, enum shard_set_state state);
enum shard_set_state set_coding_state(const struct set_coding *c, uint64_t id);
/* Lists the shard set, changes its state, or with SHARD_SET_UNLISTED removes it.  Returns false if no position is free. */
bool set_coding_put(struct set_coding *c, uint64_t id, enum shard_set_state state);
bool set_coding_equal(const struct set_coding *a, const struct set_coding *b);

/* Whether the volume lists a shard set, in any state.  Such a volume gets no new file ids. */
static inline bool set_record_is_coded(const struct set_record *set)
{
    return (set->coding.ids[0] | set->coding.ids[1]) != 0;
}

/* Returns false if there is none; *out is then an empty set of generation 0. */
bool fsm_sets_find(const struct fsm_sets *s, uint32_t volume_id, struct set_record *out);
/* The set with the next higher volume id; false if there is none. */
bool fsm_sets_next(const struct fsm_sets *s, uint32_t volume_id, struct set_record *out);
/* Whether the state stays within FSM_SETS_BYTES_MAX with that change. */
bool fsm_sets_have_room(const struct fsm_sets *s, const struct set_record *before, const struct set_record *after);

/* Encodes or decodes one change.  A reader fails on an invalid set. */
void set_change_code(struct codec *c, uint32_t *replaces, struct set_record *set);
/* Applies changes, ignoring any that names a location above location_count.  On DFS_ECORRUPT or DFS_ENOMEM the earlier ones
 * stay. */
int fsm_sets_change(struct fsm_sets *s, struct bytes changes, uint32_t location_count);
/* Marks all sets of the collection as deleted and dropped.  This and the next two are linear in the number of sets. */
void fsm_sets_drop(struct fsm_sets *s, uint64_t collection);
/* Marks all managed sets as unconfirmed: the end of the log may have been lost. */
void fsm_sets_mark_unconfirmed(struct fsm_sets *s);
/* The id of one of its volumes that is not deleted, or 0. */
uint32_t fsm_sets_in_collection(const struct fsm_sets *s, uint64_t collection);
/* The number of its volumes that are not deleted, online or not.  Logarithmic in the number of collections. */
uint32_t fsm_sets_count(const struct fsm_sets *s, uint64_t collection);
/* It is zeroed again. */
void fsm_sets_release(struct fsm_sets *s);

#endif
