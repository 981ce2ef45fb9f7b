/* A log of written bytes, with a sorted array of the ranges that are still visible. */
#include "gateway/fs/mount/dirty.h"

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"

#define GROWTH 4u

static uint64_t end_of(const struct dirty_range *r)
{
    return r->offset + r->length;
}

/* The index of the first range that ends after `offset`. */
static uint32_t find(const struct dirty *d, uint64_t offset)
{
    uint32_t i = lower_bound_u64(d->ranges, sizeof *d->ranges, d->range_count, offset);

    return i > 0 && end_of(&d->ranges[i - 1]) > offset ? i - 1 : i;
}

int dirty_reserve(struct dirty *d, uint32_t bytes)
{
    CHECK(bytes <= FS_NEEDLE_BYTES);
    if (bytes <= d->capacity)
        return 0;
    uint32_t capacity = (uint32_t)min_u64(max_u64(bytes, (uint64_t)GROWTH * d->capacity), FS_NEEDLE_BYTES);
    char *stored = buffer_pool_get(d->pool, fs_stored_bytes(capacity));

    if (stored == NULL)
        return DFS_ENOMEM;
    if (d->stored != NULL) {
        memcpy(stored, d->stored, fs_stored_bytes(d->used));
        buffer_pool_put(d->pool, d->stored, fs_stored_bytes(d->capacity));
    }
    d->stored = stored;
    d->capacity = capacity;
    return 0;
}

/* Puts `added` in place of what it overlaps from the range `first` on.  The array has room for two more. */
static void insert(struct dirty *d, uint32_t first, struct dirty_range added)
{
    struct dirty_range parts[3];
    uint32_t count = 0, after = first;

    while (after < d->range_count && d->ranges[after].offset < end_of(&added))
        after++;
    if (after > first && d->ranges[first].offset < added.offset) {
        parts[count] = d->ranges[first];
        parts[count++].length = (uint32_t)(added.offset - d->ranges[first].offset);
    }
    parts[count++] = added;
    if (after > first && end_of(&d->ranges[after - 1]) > end_of(&added)) {
        const struct dirty_range *last = &d->ranges[after - 1];
        uint32_t cut = (uint32_t)(end_of(&added) - last->offset);

        parts[count++] = (struct dirty_range){.offset = end_of(&added), .length = last->length - cut, .at = last->at + cut};
    }
    memmove(d->ranges + first + count, d->ranges + after, (d->range_count - after) * sizeof *parts);
    memcpy(d->ranges + first, parts, count * sizeof *parts);
    d->range_count += count - (after - first);
}

int dirty_add(struct dirty *d, uint64_t offset, struct bytes data)
{
    uint32_t i = find(d, offset), length = (uint32_t)data.n;

    CHECK(data.n > 0 && data.n <= FS_NEEDLE_BYTES - d->used);
    if (i < d->range_count && d->ranges[i].offset <= offset && offset + length <= end_of(&d->ranges[i])) {
        fs_blocks_write(d->stored, d->ranges[i].at + (uint32_t)(offset - d->ranges[i].offset), data.p, length);
        return 0;
    }
    if (!ARRAY_RESERVE(d->ranges, d->range_cap, d->range_count + 2))
        return DFS_ENOMEM;
    if (dirty_reserve(d, d->used + length) != 0)
        return DFS_ENOMEM;
    fs_blocks_write(d->stored, d->used, data.p, length);

    struct dirty_range added = {.offset = offset, .length = length, .at = d->used};

    if (i > 0 && end_of(&d->ranges[i - 1]) == offset && d->ranges[i - 1].at + d->ranges[i - 1].length == d->used) {
        i--;
        added = d->ranges[i];
        added.length += length;
    }
    insert(d, i, added);
    d->used += length;
    return 0;
}

bool dirty_overlaps(const struct dirty *d, uint64_t offset, uint32_t length)
{
    uint32_t i = find(d, offset);

    return i < d->range_count && d->ranges[i].offset < offset + length;
}

void dirty_copy(const struct dirty *d, uint64_t offset, uint32_t length, char *to, char *is_set)
{
    for (uint32_t i = find(d, offset); i < d->range_count && d->ranges[i].offset < offset + length; i++) {
        const struct dirty_range *r = &d->ranges[i];
        uint64_t from = max_u64(r->offset, offset);
        uint32_t n = (uint32_t)(min_u64(end_of(r), offset + length) - from);

        fs_blocks_read(d->stored, r->at + (uint32_t)(from - r->offset), to + (from - offset), n);
        memset(is_set + (from - offset), 1, n);
    }
}

uint64_t dirty_end(const struct dirty *d)
{
    return d->range_count != 0 ? end_of(&d->ranges[d->range_count - 1]) : 0;
}

/* Fills an empty buffer with the visible bytes from the `first` to the `end`th, in the order of their offsets. */
static int slice(const struct dirty *d, uint32_t first, uint32_t end, struct dirty *out)
{
    char block[FS_BLOCK_BYTES];
    uint32_t before = 0;
    int rc = dirty_reserve(out, end - first);

    for (const struct dirty_range *r = d->ranges; r < d->ranges + d->range_count && before < end; r++) {
        uint32_t to = (uint32_t)min_u64(r->length, end - before);
        uint32_t from = first > before ? first - before : 0;

        while (rc == 0 && from < to) {
            uint32_t n = (uint32_t)min_u64(to - from, sizeof block);

            fs_blocks_read(d->stored, r->at + from, block, n);
            rc = dirty_add(out, r->offset + from, bytes_of(block, n));
            from += n;
        }
        before += r->length;
    }
    if (rc != 0)
        dirty_release(out);
    return rc;
}

static int keep_first(struct dirty *d, uint32_t bytes)
{
    struct dirty kept = {.pool = d->pool};
    int rc = slice(d, 0, bytes, &kept);

    if (rc == 0) {
        dirty_release(d);
        *d = kept;
    }
    return rc;
}

int dirty_pack(struct dirty *d)
{
    uint32_t visible = 0;
    bool is_in_order = true;

    for (uint32_t i = 0; i < d->range_count; i++) {
        is_in_order &= d->ranges[i].at == visible;
        visible += d->ranges[i].length;
    }
    if (is_in_order && visible == d->used)
        return 0;
    return keep_first(d, visible);
}

int dirty_split(struct dirty *d, struct dirty *second)
{
    int rc = slice(d, d->used / 2, d->used, second);

    if (rc != 0)
        return rc;
    rc = keep_first(d, d->used / 2);
    if (rc != 0)
        dirty_release(second);
    return rc;
}

void dirty_truncate(struct dirty *d, uint64_t size)
{
    uint32_t i = find(d, size);

    if (i < d->range_count && d->ranges[i].offset < size) {
        d->ranges[i].length = (uint32_t)(size - d->ranges[i].offset);
        i++;
    }
    d->range_count = i;
}

void dirty_release(struct dirty *d)
{
    if (d->stored != NULL)
        buffer_pool_put(d->pool, d->stored, fs_stored_bytes(d->capacity));
    free(d->ranges);
    *d = (struct dirty){.pool = d->pool};
}
