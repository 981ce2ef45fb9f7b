/* Sizes the tables of each level, and judges the size of the manifest. */
#include "gateway/map/capacity.h"

#include "gateway/map/state.h"
#include "needle/err.h"
#include "net/cluster/index_limits.h"

/* Percentages of the capacity.  A manifest of twice the capacity can still be stored. */
#define LARGE_TENANTS_PERCENT 100u
#define ALL_TENANTS_PERCENT   125u
#define LONG_KEYS_PERCENT     150u

#define LARGE_TENANT_DIVISOR 64u /* of all entries */
#define SHORT_KEY_BYTES      64u

/* Tables of the usual size reach these too, so a larger table has no larger filter or index. */
#define LARGE_TABLE_ENTRIES     32768u
#define LARGE_TABLE_INDEX_BYTES (128u << 10)
#define INDEX_ENTRY_BYTES       18u /* beside its key */

uint64_t lsm_table_target_bytes(const struct map *m, uint32_t level)
{
    const struct lsm_sizes *sizes = &m->cache->sizes;

    if (level == 0 || sizes->level_tables == 0)
        return sizes->table_bytes;
    uint64_t share = m->tree.levels[level].bytes / sizes->level_tables;
    return max_u64(sizes->table_bytes, min_u64(share, sizes->largest_table_bytes));
}

bool lsm_table_may_grow(uint64_t entries, uint64_t index_bytes)
{
    return entries < LARGE_TABLE_ENTRIES && index_bytes < LARGE_TABLE_INDEX_BYTES;
}

uint32_t lsm_block_target_bytes(const struct map *m, uint64_t target_bytes, size_t entry_bytes, size_t separator_bytes)
{
    const struct lsm_sizes *sizes = &m->cache->sizes;
    uint64_t table_bytes = min_u64(target_bytes, (uint64_t)LARGE_TABLE_ENTRIES * entry_bytes);
    uint64_t most_blocks = LARGE_TABLE_INDEX_BYTES / (INDEX_ENTRY_BYTES + separator_bytes);

    if (table_bytes <= sizes->table_bytes)
        return sizes->block_bytes;
    return (uint32_t)max_u64(sizes->block_bytes, table_bytes / most_blocks);
}

uint32_t lsm_capacity_percent(const struct map *m)
{
    uint64_t listed_bytes = 0;

    for (uint32_t level = 0; level <= LSM_UNFINISHED; level++)
        listed_bytes += m->tree.levels[level].listed_bytes;
    return (uint32_t)(100 * listed_bytes / m->cache->manifest_bytes);
}

bool lsm_needs_room(const struct map *m)
{
    return journal_is_full(m->journal) || lsm_capacity_percent(m) >= LARGE_TENANTS_PERCENT;
}

bool lsm_rejects_key(const struct map *m, struct bytes key)
{
    return key.n > SHORT_KEY_BYTES && !m->attempt.removes_name && lsm_capacity_percent(m) >= LONG_KEYS_PERCENT;
}

bool map_has_rejected_key(const struct map_txn *t)
{
    return t->map->attempt.rc == DFS_ENOSPC;
}

void map_note_removal(struct map_txn *t)
{
    t->map->attempt.removes_name = true;
}

static bool is_large_tenant(const struct map *m, uint64_t owned_rows)
{
    uint64_t entries = 0;

    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        entries += m->tree.levels[level].entries;
    return owned_rows >= entries / LARGE_TENANT_DIVISOR;
}

bool map_rejects_growth(const struct map_txn *t, uint64_t owned_rows)
{
    uint32_t percent = lsm_capacity_percent(t->map);

    return percent >= ALL_TENANTS_PERCENT || (percent >= LARGE_TENANTS_PERCENT && is_large_tenant(t->map, owned_rows));
}

bool map_rejects_trash(const struct map_txn *t, uint64_t owned_rows)
{
    uint32_t percent = lsm_capacity_percent(t->map);

    return percent >= LONG_KEYS_PERCENT || (percent >= LARGE_TRASH_PERCENT && is_large_tenant(t->map, owned_rows));
}
