/* Builds tables, and reads their indexes. */
#include "gateway/map/table.h"

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"

#define PART_BYTES 12u

struct lsm_table *lsm_table_copy(const struct lsm_table *table)
{
    struct lsm_table *copy = malloc(sizeof *copy + table->first.n + table->last.n);

    if (copy == NULL)
        return NULL;
    char *keys = (char *)(copy + 1);
    *copy = *table;
    copy->first.p = memcpy(keys, table->first.p, table->first.n);
    copy->last.p = memcpy(keys + table->first.n, table->last.p, table->last.n);
    return copy;
}

/* ---- the index ---- */

int lsm_index_open(const struct lsm_table *table, struct bytes in, struct lsm_block *out)
{
    uint64_t offset = 0;

    if (lsm_block_open(in, out) != 0 || out->count != table->blocks)
        return DFS_ECORRUPT;
    for (uint32_t i = 0; i < out->count; i++) {
        struct lsm_entry e;

        lsm_block_entry(out, i, &e);
        if (e.value.n != PART_BYTES)
            return DFS_ECORRUPT;
        struct lsm_part part = lsm_index_part(out, i);
        if (part.offset != offset || part.bytes == 0)
            return DFS_ECORRUPT;
        offset += part.bytes;
    }
    return offset == table->index.offset ? 0 : DFS_ECORRUPT;
}

uint32_t lsm_index_find(const struct lsm_block *index, struct bytes key)
{
    uint32_t i = lsm_block_find(index, key);

    return i == 0 || (i < index->count && bytes_eq(lsm_block_key(index, i), key)) ? i : i - 1;
}

struct lsm_part lsm_index_part(const struct lsm_block *index, uint32_t block)
{
    struct bytes key = lsm_block_key(index, block);
    const char *value = key.p + key.n;

    return (struct lsm_part){be32_get(value), be32_get(value + 4), be32_get(value + 8)};
}

/* ---- building ---- */

static struct lsm_part part_from(const struct lsm_buffer *out, size_t offset)
{
    return (struct lsm_part){(uint32_t)offset, (uint32_t)(out->n - offset), crc32c(0, out->p + offset, out->n - offset)};
}

static void end_block(struct lsm_builder *b)
{
    size_t start = b->data.start;
    char value[PART_BYTES];

    lsm_block_end(&b->data);
    struct lsm_part part = part_from(&b->data.out, start);
    be32_put(value, part.offset);
    be32_put(value + 4, part.bytes);
    be32_put(value + 8, part.crc);
    lsm_block_add(&b->index, &(struct lsm_entry){.key = bytes_of(b->data.out.p + start + 2, b->separator_bytes),
                                                 .value = bytes_of(value, sizeof value)});
    b->blocks++;
}

static struct bytes last_key(const struct lsm_builder *b)
{
    return b->entries > 0 ? bytes_of(b->data.out.p + b->last_at, b->last_bytes) : BYTES_NONE;
}

int lsm_builder_add(struct lsm_builder *b, const struct lsm_entry *e)
{
    if (!ARRAY_RESERVE(b->hashes, b->hash_cap, b->entries + 1ull))
        return DFS_ENOMEM;
    if (b->data.out.n == b->data.start)
        b->separator_bytes = min_u64(lsm_shared_bytes(last_key(b), e->key) + 1, e->key.n);
    if (b->entries == 0)
        b->first_bytes = e->key.n;
    b->last_at = b->data.out.n + 2;
    b->last_bytes = e->key.n;
    lsm_block_add(&b->data, e);
    if (b->data.out.has_failed || b->data.offsets.has_failed)
        return DFS_ENOMEM;
    b->hashes[b->entries++] = lsm_filter_hash(e->key);
    b->tombstones += e->is_tombstone;
    if (b->data.out.n - b->data.start + b->data.offsets.n >= b->block_bytes)
        end_block(b);
    return 0;
}

int lsm_builder_finish(struct lsm_builder *b, struct lsm_table **out)
{
    struct lsm_buffer *blob = &b->data.out;

    if (blob->n > b->data.start)
        end_block(b);
    lsm_block_end(&b->index);
    struct lsm_table table = {.blocks = b->blocks, .entries = b->entries, .tombstones = b->tombstones};
    lsm_buffer_add(blob, bytes_of(b->index.out.p, b->index.out.n));
    table.index = part_from(blob, b->data.start);
    lsm_filter_write(blob, b->hashes, b->entries);
    if (blob->has_failed || b->index.out.has_failed)
        return DFS_ENOMEM;
    table.filter = part_from(blob, (size_t)table.index.offset + table.index.bytes);
    table.needle.bytes = (uint32_t)blob->n;
    table.first = bytes_of(blob->p + 2, b->first_bytes);
    table.last = bytes_of(blob->p + b->last_at, b->last_bytes);
    *out = lsm_table_copy(&table);
    return *out != NULL ? 0 : DFS_ENOMEM;
}

void lsm_builder_release(struct lsm_builder *b)
{
    lsm_buffer_release(&b->data.out);
    lsm_buffer_release(&b->data.offsets);
    lsm_buffer_release(&b->index.out);
    lsm_buffer_release(&b->index.offsets);
    free(b->hashes);
    *b = (struct lsm_builder){.block_bytes = b->block_bytes};
}
