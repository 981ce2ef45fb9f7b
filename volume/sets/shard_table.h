/* The shard sets that this server knows, by id.  Internal to volume/sets.
 *
 * Only set_updates.c changes the table, with the replica table's lock held.  That lock also suffices for reading.  Lookups on the
 * read path take only the table's own read lock. */
#ifndef DFS_VOLUME_SETS_SHARD_TABLE_H
#define DFS_VOLUME_SETS_SHARD_TABLE_H

#include <pthread.h>

#include "volume/sets/member_locations.h"
#include "volume/sets/shard_sets.h"

#define SHARD_TABLE_CHAINS 4096u
#define SHARD_TABLE_MAX    (1u << 20)
#define SHARD_HOLDERS_MAX  72u

struct known_holder {
    struct member_location *at;
    uint8_t shard;
    uint8_t role; /* DfsPb__HolderRole */
};

/* One generation of a shard set. */
struct known_shard_set {
    struct known_shard_set *chain;
    uint64_t id, shard_bytes;
    uint32_t volume_id, generation;
    uint8_t data_shards, parity_shards;
    bool deleted;
    bool encodes, verifies; /* a directory of this server has that task; not stored on disk */
    bool may_encode;        /* the leader announced it when it began, and no encoder has run for it */
    uint64_t stream;        /* the leader's stream that last sent it; 0 = none */
    uint64_t needed_ms;     /* when it was last known to be needed here */
    uint32_t count;
    struct known_holder holders[];
};

struct shard_table {
    pthread_rwlock_t lock;
    struct known_shard_set *chains[SHARD_TABLE_CHAINS];
    uint32_t count;
    uint64_t briefed_stream; /* the last stream on which the leader has sent all the shard sets that concern this server */
};

/* t is zeroed. */
void shard_table_init(struct shard_table *t);
void shard_table_release(struct shard_table *t);
/* As sets_find_shard_set().  Any thread, without the replica table's lock. */
bool shard_table_look_up(struct shard_table *t, uint64_t id, struct shard_set_info *out);

/* ---- with the replica table's lock ---- */
/* Returns NULL if there is none. */
struct known_shard_set *shard_table_find(struct shard_table *t, uint64_t id);
/* Returns the one after r, or the first if r is NULL. */
struct known_shard_set *shard_table_next(struct shard_table *t, const struct known_shard_set *set);
/* Takes ownership of r, even on failure, and frees the one that it replaces.  DFS_ENOMEM. */
int shard_table_put(struct shard_table *t, struct known_shard_set *set);
/* Frees r. */
void shard_table_remove(struct shard_table *t, struct known_shard_set *set);

/* ---- one shard set ---- */
/* Decodes it from a message whose locations are `known`.  *out is malloc'd.  DFS_EPROTO, DFS_ENOMEM. */
int known_shard_set_from_message(const DfsPb__ShardSet *m, struct member_location *const *known, size_t count,
                                 struct known_shard_set **out);
/* Compares what is stored on disk. */
bool known_shard_set_equal(const struct known_shard_set *a, const struct known_shard_set *b);
/* Whether that directory of this server has the role for the shard. */
bool known_shard_set_names(const struct known_shard_set *set, uint32_t shard, uint32_t dir_index, DfsPb__HolderRole role);
/* Appends a copy to the list. */
void known_shard_set_list(const struct known_shard_set *set, struct set_list *l);

#endif
