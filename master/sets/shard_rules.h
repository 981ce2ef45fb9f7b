/* The rules of shard sets: from the views of a volume and of one shard set they derive the next change.  SHARDS.md has them as a
 * table.  Pure; any thread. */
#ifndef DFS_MASTER_SETS_SHARD_RULES_H
#define DFS_MASTER_SETS_SHARD_RULES_H

#include "master/sets/shard_sets.h"

/* How long the rules wait for a server that is away, or for a report that may be on its way. */
#define SHARD_RULES_WAIT_MS 10000u
#define SHARD_FAILURE_MAX   400u

struct shard_case {
    const struct set_view *volume;
    const struct shard_set_view *shards;
    uint64_t now_ms;
    uint64_t changed_ms;    /* when the volume's shard sets, files or tasks last changed, at the earliest when this leader began */
    bool begun;             /* this leader has proposed the shard set, and not yet listed it */
    bool current_decodable; /* the volume has a current shard set, of which enough shards are found */
    bool has_sound_member;  /* a healthy in-sync member uses only listed shard sets of which enough shards are found */
};

/* At most one of `recodes` and `changes` is set. */
struct shard_decision {
    bool recodes; /* the volume's set gets `coding` */
    struct set_coding coding;
    bool changes; /* `record` is committed; it has its next generation */
    struct shard_record record;
    bool replaces_users;             /* members that use the shard set give up their files */
    bool again;                      /* the decision may change with time alone */
    char failure[SHARD_FAILURE_MAX]; /* why a next shard set is dropped; or "" */
};

/* Decides the automatic changes.  The volume's replica set must need no change itself. */
void shard_rules_judge(const struct shard_case *c, struct shard_decision *out);
/* Whether the holder is to give up its file now. */
bool shard_rules_remove(const struct shard_case *c, const struct holder_view *h);
/* Whether the servers are to take the shards back from their retention areas. */
bool shard_rules_restore(const struct shard_case *c);
/* Whether the volume's replicas prove that none of them uses the shard set, or the volume is deleted. */
bool shard_rules_is_unused(const struct set_view *s, uint64_t id);
/* A healthy in-sync member other than `except` to encode or verify the shard set; 0 if there is none. */
uint32_t shard_rules_worker(const struct set_view *s, uint64_t id, uint32_t except);
/* Adds the flags and SHARD_SET_IS_DELETED, and releases all holders. */
void shard_rules_delete(struct shard_record *r, unsigned flags);

#endif
