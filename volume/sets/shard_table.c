/* A hash table of shard sets, and their conversion from and to messages. */
#include "volume/sets/shard_table.h"

#include <stdlib.h>

#include "needle/err.h"

#define ROLE(name) DFS_PB__HOLDER_ROLE__HOLDER_ROLE_##name

/* ---- one shard set ---- */
static bool is_valid(const DfsPb__ShardSet *m, size_t location_count)
{
    uint64_t shards = (uint64_t)m->data_shards + m->parity_shards;
    if (m->id == 0 || m->volume_id == 0 || m->generation == 0 || shards > SET_SHARDS_MAX || m->n_holders > SHARD_HOLDERS_MAX)
        return false;
    for (size_t i = 0; i < m->n_holders; i++) {
        const DfsPb__Holder *h = m->holders[i];
        if (h->location >= location_count || h->shard >= (m->deleted ? SET_SHARDS_MAX : shards) ||
            (unsigned)h->role > ROLE(RELEASED))
            return false;
    }
    return m->deleted || (m->data_shards >= 2 && m->parity_shards >= 1);
}

int known_shard_set_from_message(const DfsPb__ShardSet *m, struct member_location *const *known, size_t count,
                                 struct known_shard_set **out)
{
    if (!is_valid(m, count))
        return DFS_EPROTO;
    struct known_shard_set *set = malloc(sizeof *set + m->n_holders * sizeof set->holders[0]);
    if (set == NULL)
        return DFS_ENOMEM;
    *set = (struct known_shard_set){.id = m->id,
                                  .shard_bytes = m->shard_bytes,
                                  .volume_id = m->volume_id,
                                  .generation = m->generation,
                                  .data_shards = (uint8_t)m->data_shards,
                                  .parity_shards = (uint8_t)m->parity_shards,
                                  .deleted = m->deleted != 0,
                                  .count = (uint32_t)m->n_holders};
    for (uint32_t i = 0; i < set->count; i++)
        set->holders[i] =
            (struct known_holder){known[m->holders[i]->location], (uint8_t)m->holders[i]->shard, (uint8_t)m->holders[i]->role};
    *out = set;
    return 0;
}

bool known_shard_set_equal(const struct known_shard_set *a, const struct known_shard_set *b)
{
    if (a->generation != b->generation || a->shard_bytes != b->shard_bytes || a->deleted != b->deleted || a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++)
        if (a->holders[i].at != b->holders[i].at || a->holders[i].shard != b->holders[i].shard ||
            a->holders[i].role != b->holders[i].role)
            return false;
    return true;
}

bool known_shard_set_names(const struct known_shard_set *set, uint32_t shard, uint32_t dir_index, DfsPb__HolderRole role)
{
    for (const struct known_holder *h = set->holders; h < set->holders + set->count; h++)
        if (h->shard == shard && h->at->dir_index == dir_index && h->role == role)
            return true;
    return false;
}

void known_shard_set_list(const struct known_shard_set *set, struct set_list *l)
{
    DfsPb__ShardSet *m = set_list_add_shard_set(l, set->count);
    if (m == NULL)
        return;
    m->id = set->id;
    m->volume_id = set->volume_id;
    m->generation = set->generation;
    m->data_shards = set->data_shards;
    m->parity_shards = set->parity_shards;
    m->shard_bytes = set->shard_bytes;
    m->deleted = set->deleted;
    for (uint32_t i = 0; i < set->count; i++) {
        m->holders[i]->shard = set->holders[i].shard;
        m->holders[i]->location = set_list_index(l, set->holders[i].at);
        m->holders[i]->role = set->holders[i].role;
    }
}

static void describe(const struct known_shard_set *set, struct shard_set_info *out)
{
    *out = (struct shard_set_info){.id = set->id,
                                   .shard_bytes = set->shard_bytes,
                                   .volume_id = set->volume_id,
                                   .generation = set->generation,
                                   .data_shards = set->data_shards,
                                   .parity_shards = set->parity_shards,
                                   .deleted = set->deleted};
    for (uint32_t i = 0; i < SET_SHARDS_MAX; i++)
        out->holders[i].dir_index = out->formers[i].dir_index = out->incoming[i].dir_index = SHARD_NOT_LOCAL;
    for (const struct known_holder *h = set->holders; h < set->holders + set->count; h++) {
        struct shard_holder *by_shard = h->role == ROLE(ADMITTED) || set->deleted ? out->holders
                                        : h->role == ROLE(FORMER)               ? out->formers
                                        : h->role == ROLE(INCOMING)             ? out->incoming
                                                                                : NULL;
        if (by_shard != NULL)
            by_shard[h->shard] =
                (struct shard_holder){&atomic_load(&h->at->contact)->peer, h->at->uuid, h->at->dir_index, h->at->stopped};
    }
}

/* ---- the table; ids are random, so they need no hashing ---- */
static_assert(SHARD_NOT_LOCAL == NOT_OURS, "a directory index is passed on as it is");

static struct known_shard_set **link_to(struct shard_table *t, uint64_t id)
{
    struct known_shard_set **at = &t->chains[id % SHARD_TABLE_CHAINS];
    while (*at != NULL && (*at)->id != id)
        at = &(*at)->chain;
    return at;
}

struct known_shard_set *shard_table_find(struct shard_table *t, uint64_t id)
{
    return *link_to(t, id);
}

struct known_shard_set *shard_table_next(struct shard_table *t, const struct known_shard_set *set)
{
    struct known_shard_set *next = set != NULL ? set->chain : NULL;
    for (uint64_t i = set != NULL ? set->id % SHARD_TABLE_CHAINS + 1 : 0; next == NULL && i < SHARD_TABLE_CHAINS && t->count > 0;
         i++)
        next = t->chains[i];
    return next;
}

bool shard_table_look_up(struct shard_table *t, uint64_t id, struct shard_set_info *out)
{
    pthread_rwlock_rdlock(&t->lock);
    const struct known_shard_set *set = shard_table_find(t, id);
    if (set != NULL)
        describe(set, out);
    pthread_rwlock_unlock(&t->lock);
    return set != NULL;
}

int shard_table_put(struct shard_table *t, struct known_shard_set *set)
{
    struct known_shard_set **at = link_to(t, set->id), *replaced = *at;
    if (replaced == NULL && t->count == SHARD_TABLE_MAX) {
        free(set);
        return DFS_ENOMEM;
    }
    set->chain = replaced != NULL ? replaced->chain : NULL;
    t->count += replaced == NULL;
    pthread_rwlock_wrlock(&t->lock);
    *at = set;
    pthread_rwlock_unlock(&t->lock);
    free(replaced);
    return 0;
}

void shard_table_remove(struct shard_table *t, struct known_shard_set *set)
{
    pthread_rwlock_wrlock(&t->lock);
    *link_to(t, set->id) = set->chain;
    pthread_rwlock_unlock(&t->lock);
    t->count--;
    free(set);
}

/* Readers on many loops must not starve the writer, which holds the replica table's lock. */
void shard_table_init(struct shard_table *t)
{
    t->lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
}

void shard_table_release(struct shard_table *t)
{
    for (struct known_shard_set *set = shard_table_next(t, NULL), *next; set != NULL; set = next) {
        next = shard_table_next(t, set);
        free(set);
    }
    pthread_rwlock_destroy(&t->lock);
}
