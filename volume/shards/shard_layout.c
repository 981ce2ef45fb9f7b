/* Derives layouts from the shard sets of the log. */
#include "volume/shards/shard_layout.h"

#include "needle/err.h"
#include "volume/sets/shard_sets.h"

void shard_layout_of(const struct shard_set_info *set, struct shard_layout *out)
{
    *out = (struct shard_layout){.id = set->id, .k = set->data_shards, .m = set->parity_shards, .shard_bytes = set->shard_bytes};
    for (uint32_t i = 0; i < out->k + out->m && i < SHARD_LAYOUT_MAX; i++)
        if (set->holders[i].peer != NULL)
            out->holders[i] = &set->holders[i].peer->at.addr;
}

int shard_layout_find(struct sets *sets, uint64_t id, struct shard_layout *out)
{
    struct shard_set_info set;

    if (!sets_find_shard_set(sets, id, &set))
        return DFS_EUNAVAILABLE;
    shard_layout_of(&set, out);
    return 0;
}
