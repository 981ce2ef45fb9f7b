/* The shard sets in the Raft log: for each one its code and its holders.  Its state is in the volume's replica set (fsm_sets.h).
 * Part of fsm.h; pure.
 *
 *   OFFSET  SIZE  A CHANGE (big endian); the body of a SHARD_SETS entry is a sequence of them
 *   0       4     the generation that it replaces, 0 = no shard set; on a mismatch the change is ignored
 *   4       4     volume id
 *   8       8     id
 *   16      4     generation, a greater one; 0 = the shard set is erased
 *   20      8     bytes of one shard
 *   28      4     encoder
 *   32      4     verifier
 *   36      1     data shards
 *   37      1     parity shards
 *   38      1     flags
 *   39      1     holders
 *   40      4     each: role (3 bits), shard (5), location (24) */
#ifndef DFS_MASTER_RAFT_FSM_SHARDS_H
#define DFS_MASTER_RAFT_FSM_SHARDS_H

#include "master/raft/codec.h"
#include "net/cluster/id_table.h"

#define FSM_SHARDS_MAX              24u /* data and parity together */
#define FSM_HOLDERS_MAX             72u
#define SHARD_CHANGE_BYTES(holders) (40u + 4u * (holders))
/* The limit for all shard sets in a snapshot: 699,000 at 10+4. */
#define FSM_SHARDS_BYTES_MAX        (64u << 20)

/* The values are those of HolderRole in net/pb/sets.proto.  A shard has at most one admitted and one incoming holder. */
enum holder_role {
    HOLDER_ADMITTED,
    HOLDER_INCOMING, /* it copies or reconstructs the shard */
    HOLDER_FORMER,   /* it keeps the shard, because the admitted holder has corrupt blocks */
    HOLDER_RELEASED, /* it may still have a file, which is not needed */
    HOLDER_OUTSIDE,  /* never in the log */
};

struct shard_holder {
    uint32_t location : 24;
    uint32_t shard : 5;
    uint32_t role : 3; /* enum holder_role */
};

enum shard_set_flag {
    SHARD_SET_IS_DELETED = 1, /* all holders are released; it is erased when none has a file */
    SHARD_SET_IS_UNUSED = 2,  /* it was deleted before it became current, so its files are not retained */
    SHARD_SET_FLAGS = 3,
};

struct shard_record {
    uint64_t id;
    uint64_t shard_bytes; /* without the manifest; 0 until it is encoded */
    uint32_t volume_id, generation;
    uint32_t encoder, verifier; /* the location of the replica that has this task now, or 0 */
    uint8_t data_shards, parity_shards;
    uint8_t flags;
    uint8_t count;
    struct shard_holder holders[FSM_HOLDERS_MAX];
};

/* `before` or `after` has generation 0 if there was or is no shard set.  The callback may read the state, but not change it. */
typedef void shard_watch_fn(void *arg, const struct shard_record *before, const struct shard_record *after);

/* Zeroed, it is empty. */
struct fsm_shards {
    struct id_table volumes;
    uint32_t count;
    uint64_t bytes;        /* in a snapshot */
    uint32_t digest;       /* the sum of their checksums */
    shard_watch_fn *watch; /* called after each change; may be NULL */
    void *watch_arg;
};

/* The location that has this role for the shard, or 0. */
uint32_t shard_record_holder(const struct shard_record *r, uint32_t shard, enum holder_role role);
enum holder_role shard_record_role(const struct shard_record *r, uint32_t shard, uint32_t location);
/* Adds the holder, changes its role, or with HOLDER_OUTSIDE removes it.  A full record forgets a released holder to make room, and
 * returns false if it has none. */
bool shard_record_put(struct shard_record *r, uint32_t shard, uint32_t location, enum holder_role role);
bool shard_record_is_valid(const struct shard_record *r);

/* Returns false if there is none; *out is then an empty record of generation 0. */
bool fsm_shards_find(const struct fsm_shards *s, uint32_t volume_id, uint64_t id, struct shard_record *out);
/* The volume's shard set with the next higher id, deleted or not; false if there is none.  Begin with id 0. */
bool fsm_shards_next(const struct fsm_shards *s, uint32_t volume_id, uint64_t id, struct shard_record *out);
/* The next higher id of a volume that has shard sets, or 0. */
uint32_t fsm_shards_next_volume(const struct fsm_shards *s, uint32_t volume_id);
/* Whether the state stays within FSM_SHARDS_BYTES_MAX with that change. */
bool fsm_shards_have_room(const struct fsm_shards *s, const struct shard_record *before, const struct shard_record *after);

/* Encodes or decodes one change.  A reader fails on an invalid record. */
void shard_change_code(struct codec *c, uint32_t *replaces, struct shard_record *r);
/* Applies changes, ignoring any that names a location above location_count.  On DFS_ECORRUPT or DFS_ENOMEM the earlier ones
 * stay. */
int fsm_shards_change(struct fsm_shards *s, struct bytes changes, uint32_t location_count);
/* It is zeroed again. */
void fsm_shards_release(struct fsm_shards *s);

#endif
