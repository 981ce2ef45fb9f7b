/* Describes the shards of this server in /status and /metrics. */
#include <stdlib.h>

#include "net/text/jsonw.h"
#include "volume/holder/state.h"

static const char *const state_names[] = {
    [SHARD_FILE_WHOLE] = "whole",
    [SHARD_FILE_DAMAGED] = "damaged",
    [SHARD_FILE_FOREIGN] = "foreign",
};

static void put_shard(struct jsonw *w, const struct shard_file_info *s)
{
    char name[SHARD_NAME_MAX];

    jsonw_object(w);
    jsonw_put_str(w, "Name", shard_name_format(s->place.set_id, s->place.index, name));
    jsonw_put_u64(w, "VolumeId", s->volume_id);
    jsonw_put_u64(w, "DiskId", s->place.dir_index);
    jsonw_put_u64(w, "Size", s->file_bytes);
    jsonw_put_str(w, "State", state_names[s->state]);
    jsonw_put_str(w, "Fault", s->fault != NULL ? s->fault : "");
    jsonw_put_u64(w, "BadBlocks", s->bad_blocks);
    jsonw_put_u64(w, "ScrubbedAtSecond", s->verified_ms / 1000);
    jsonw_object_end(w);
}

void holder_status(struct holder *h, struct jsonw *w)
{
    struct shard_file_info *all;
    uint32_t count;

    if (store_shards_list(h->deps.store, SHARD_ANY_DIR, &all, &count) != 0 || count == 0)
        return;
    jsonw_put_array(w, "Shards");
    for (uint32_t i = 0; i < count; i++)
        put_shard(w, &all[i]);
    jsonw_array_end(w);
    free(all);
}

void holder_metrics(struct holder *h, struct text_buffer *out)
{
    uint64_t bytes = 0, unusable = 0, bad_blocks = 0;
    struct shard_file_info *all;
    uint32_t count;

    if (store_shards_list(h->deps.store, SHARD_ANY_DIR, &all, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        bytes += all[i].file_bytes;
        unusable += all[i].state != SHARD_FILE_WHOLE;
        bad_blocks += all[i].bad_blocks;
    }
    free(all);
    metric_put_gauge(out, "dfs_volume_shards", "Shard files in the data directories.", count);
    metric_put_gauge(out, "dfs_volume_shard_bytes", "Bytes of those files.", bytes);
    metric_put_gauge(out, "dfs_volume_shards_unusable", "Shard files that are damaged or of another cluster.", unusable);
    metric_put_gauge(out, "dfs_volume_shard_bad_blocks", "Corrupt blocks of shards that are not repaired yet.", bad_blocks);
    metric_put_counter(out, "dfs_volume_shard_sent_bytes_total", "Bytes of shards that were sent to servers.",
                       metric_value(&h->sent_bytes));
    metric_put_counter(out, "dfs_volume_shard_received_bytes_total", "Bytes of shards that were received from encoders.",
                       metric_value(&h->received_bytes));
    metric_put_counter(out, "dfs_volume_shard_scrubbed_bytes_total", "Bytes of shards that were scrubbed.",
                       metric_value(&h->scrubbed_bytes));
    metric_put_counter(out, "dfs_volume_shard_repaired_blocks_total", "Corrupt blocks of shards that were repaired.",
                       metric_value(&h->repaired_blocks));
    metric_put_counter(out, "dfs_volume_shards_rebuilt_total", "Shards that were rebuilt on this server or moved to it.",
                       metric_value(&h->rebuilt_shards));
}
