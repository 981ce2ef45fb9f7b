/* Derives layouts from the shard sets of the log. */
#include "volume/shards/shard_layout.h"

#include "needle/err.h"
#include "net/site.h"
#include "volume/sets/shard_sets.h"

void shard_layout_of(const struct shard_set_info *set, struct shard_layout *out)
{
    *out = (struct shard_layout){.id = set->id, .k = set->data_shards, .m = set->parity_shards, .shard_bytes = set->shard_bytes};
    for (uint32_t i = 0; i < out->k + out->m && i < SHARD_LAYOUT_MAX; i++) {
        const struct peer *holder = set->holders[i].peer;

        if (holder == NULL)
            continue;
        out->holders[i] = &holder->at.addr;
        if (site_is_near(holder->at.data_center))
            out->near |= 1u << i;
    }
}

int shard_layout_find(struct sets *sets, uint64_t id, struct shard_layout *out)
{
    struct shard_set_info set;

    if (!sets_find_shard_set(sets, id, &set))
        return DFS_EUNAVAILABLE;
    shard_layout_of(&set, out);
    return 0;
}
