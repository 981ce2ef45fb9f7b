/* Decides whether the shards of a data directory can be given up with its disk. */
#include <stdlib.h>

#include "needle/err.h"
#include "volume/holder/sources.h"

/* What the leader last heard may be old, so each other holder is asked. */
static bool is_dispensable(struct holder *h, struct shard_place place)
{
    struct shard_call calls[ERASURE_SHARDS_MAX];
    struct block_sources s;
    uint32_t count = 0, confirmed = 0;

    if (block_sources_find(h, place, &s) != 0)
        return false;
    if (s.set.deleted)
        return true;
    for (uint32_t i = 0; i < s.set.data_shards + s.set.parity_shards; i++)
        if (s.set.holders[i].peer != NULL && !s.set.holders[i].stopped && s.set.holders[i].dir_index != place.dir_index)
            calls[count++] = (struct shard_call){.kind = SHARD_CALL_CONFIRM, .shard = i, .rc = DFS_EUNAVAILABLE};
    if (count < s.set.data_shards)
        return false;
    (void)shard_client_run(h->deps.client, &s.layout, calls, count);
    for (uint32_t i = 0; i < count; i++)
        confirmed += calls[i].rc == 0;
    return confirmed >= s.set.data_shards;
}

int holder_examine_dir(struct holder *h, uint32_t dir_index, bool ask, struct holder_stake *out)
{
    struct shard_file_info *all;
    uint32_t count;
    int rc = store_shards_list(h->deps.store, dir_index, &all, &count);

    if (rc != 0)
        return rc;
    *out = (struct holder_stake){0};
    for (uint32_t i = 0; i < count; i++) {
        if (all[i].state == SHARD_FILE_FOREIGN)
            continue;
        out->shards++;
        if (ask && !out->needed && !is_dispensable(h, all[i].place)) {
            out->needed = true;
            (void)shard_name_format(all[i].place.set_id, all[i].place.index, out->needed_name);
        }
    }
    free(all);
    return 0;
}
