/* Maps positions of a .dat to SeaweedFS's shards. */
#include "volume/legacy_shards/layout.h"

#include "needle/err.h"

#define LARGE_BLOCK_BYTES (1ull << 30)
#define SMALL_BLOCK_BYTES (1ull << 20)
#define DAT_BYTES_MAX     (1ull << 44) /* twice what an index can address */
#define DEFAULT_DATA      10u
#define DEFAULT_PARITY    4u

int legacy_layout_make(const struct volume_vif *vif, uint64_t shard_bytes, struct legacy_layout *out)
{
    struct legacy_layout l = {.block_bytes = SMALL_BLOCK_BYTES};
    bool is_default = vif->shards.data == 0 && vif->shards.parity == 0;

    if (erasure_code_make(is_default ? DEFAULT_DATA : vif->shards.data, is_default ? DEFAULT_PARITY : vif->shards.parity,
                          &l.code) != 0)
        return DFS_ECORRUPT;
    if (vif->shards.block_bytes > DAT_BYTES_MAX || vif->dat_file_bytes > DAT_BYTES_MAX || shard_bytes > DAT_BYTES_MAX)
        return DFS_ECORRUPT;
    if (vif->shards.block_bytes != 0)
        l.block_bytes = vif->shards.block_bytes;
    else if (vif->dat_file_bytes != 0)
        l.large_rows = vif->dat_file_bytes / (l.code.data * LARGE_BLOCK_BYTES);
    else if (shard_bytes != 0)
        l.large_rows = (shard_bytes - 1) / LARGE_BLOCK_BYTES;
    else
        return DFS_ECORRUPT;
    *out = l;
    return 0;
}

struct legacy_extent legacy_layout_find(const struct legacy_layout *l, uint64_t dat_pos)
{
    uint64_t large_bytes = l->large_rows * LARGE_BLOCK_BYTES; /* in each shard */
    bool is_large = dat_pos < large_bytes * l->code.data;
    uint64_t block_bytes = is_large ? LARGE_BLOCK_BYTES : l->block_bytes;
    uint64_t pos = is_large ? dat_pos : dat_pos - large_bytes * l->code.data;
    uint64_t block = pos / block_bytes, inside = pos % block_bytes;

    return (struct legacy_extent){
        .shard = (unsigned)(block % l->code.data),
        .pos = (is_large ? 0 : large_bytes) + block / l->code.data * block_bytes + inside,
        .bytes = block_bytes - inside,
    };
}
