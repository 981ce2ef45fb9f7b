/* Maps the hole of an in-place vacuum to the old .dat, stores that map in B.cpm, and reads through it.
 *
 * A vacuum copies the live records of a volume into a new data file (.dat). An *in-place* vacuum lacks the space for that. It swaps
 * in a new .dat that has a hole where the live records belong, and copies them afterwards (deferred.h). The map is a sorted array
 * of *extents*, each a run of records that are adjacent in both files. B.cpm, where B is the volume's base name, has a header and
 * then that array. */
#include "volume/engine/core/deferred.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"

#define MAGIC            "DFSVMAP1"
/* The number of extents that are written with one call. */
#define BATCH_EXTENTS    4096u
/* So many bytes at the end of the mapped range are copied before the swap, because a direct append rewrites the block in which the
 * file ends. */
#define UNDEFERRED_BYTES ((uint64_t)64 << 10)

/* The offsets of the fields in the header of B.cpm. */
enum { AT_COUNT = 8, AT_NEW_END = 16, AT_VERSION = 24, AT_REVISION = 26, AT_CRC = 28, HEADER_BYTES = 32 };

/* ---- the map ---- */

struct deferred *deferred_new(void)
{
    struct deferred *d = calloc(1, sizeof *d);

    if (d != NULL)
        d->old_fd = -1;
    return d;
}

void deferred_free(struct deferred *d)
{
    if (d == NULL)
        return;
    disk_close(&d->old_fd);
    free(d->extents);
    free(d);
}

bool deferred_can_add(const struct deferred *d, uint64_t new_pos, uint64_t old_pos)
{
    return d->count == 0 || (new_pos == d->new_end && old_pos >= d->old_end);
}

int deferred_add(struct deferred *d, uint64_t new_pos, uint64_t old_pos, uint64_t bytes)
{
    CHECK(deferred_can_add(d, new_pos, old_pos));
    if (d->count == 0 || old_pos != d->old_end) {
        if (!ARRAY_RESERVE(d->extents, d->cap, d->count + 1))
            return DFS_ENOMEM;
        d->extents[d->count++] = (struct deferred_extent){.new_pos = new_pos, .old_pos = old_pos};
    }
    d->new_end = new_pos + bytes;
    d->old_end = old_pos + bytes;
    return 0;
}

/* Returns the position in the new file at which extent i ends. */
static uint64_t end_of(const struct deferred *d, uint64_t i)
{
    return i + 1 < d->count ? d->extents[i + 1].new_pos : d->new_end;
}

/* Returns the last extent that begins at or before pos, or else the first one. */
static uint64_t find(const struct deferred *d, uint64_t pos, bool in_old_file)
{
    uint64_t low = 0, high = d->count;

    while (high - low > 1) {
        uint64_t middle = low + (high - low) / 2;

        if ((in_old_file ? d->extents[middle].old_pos : d->extents[middle].new_pos) <= pos)
            low = middle;
        else
            high = middle;
    }
    return low;
}

uint64_t deferred_new_pos(const struct deferred *d, uint64_t old_pos)
{
    uint64_t i = find(d, old_pos, true);
    const struct deferred_extent *e = &d->extents[i];

    return e->new_pos + min_u64(old_pos - min_u64(old_pos, e->old_pos), end_of(d, i) - e->new_pos);
}

uint64_t deferred_first_end(const struct deferred *d)
{
    return d->new_end - min_u64(d->new_end - d->extents[0].new_pos, UNDEFERRED_BYTES);
}

/* ---- the file ---- */

int deferred_save(const struct deferred *d, const struct superblock *sb, int fd)
{
    uint8_t head[HEADER_BYTES] = MAGIC, front[SUPERBLOCK_BYTES], *buf = malloc((size_t)BATCH_EXTENTS * DEFERRED_EXTENT_BYTES);
    int rc = buf == NULL ? DFS_ENOMEM : 0;

    be64_put(head + AT_COUNT, d->count);
    be64_put(head + AT_NEW_END, d->new_end);
    superblock_encode(sb, front);
    head[AT_VERSION] = front[0];
    be16_put(head + AT_REVISION, sb->compact_revision);
    uint32_t crc = crc32c(0, head, AT_CRC);

    for (uint64_t first = 0; rc == 0 && first < d->count; first += BATCH_EXTENTS) {
        size_t count = (size_t)min_u64(BATCH_EXTENTS, d->count - first), n = count * DEFERRED_EXTENT_BYTES;

        for (size_t i = 0; i < count; i++) {
            be64_put(buf + i * DEFERRED_EXTENT_BYTES, d->extents[first + i].new_pos);
            be64_put(buf + i * DEFERRED_EXTENT_BYTES + 8, d->extents[first + i].old_pos);
        }
        crc = crc32c(crc, buf, n);
        rc = disk_write(fd, buf, n, HEADER_BYTES + first * DEFERRED_EXTENT_BYTES);
    }
    free(buf);
    be32_put(head + AT_CRC, crc);
    return rc == 0 ? disk_write(fd, head, sizeof head, 0) : rc;
}

/* Checks that the loaded extents ascend in both files and begin at or after superblock_end(), where the records of a .dat start,
 * and sets old_end. */
static int check_extents(struct deferred *d, const struct superblock *sb)
{
    if (d->extents[0].new_pos < superblock_end(sb))
        return DFS_ECORRUPT;
    for (uint64_t i = 0; i < d->count; i++) {
        const struct deferred_extent *e = &d->extents[i];

        if (end_of(d, i) <= e->new_pos || end_of(d, i) > d->new_end || e->old_pos < d->old_end || e->old_pos > INT64_MAX / 2)
            return DFS_ECORRUPT;
        d->old_end = e->old_pos + (end_of(d, i) - e->new_pos);
    }
    return 0;
}

int deferred_load(struct deferred *d, const struct superblock *sb, uint64_t dat_bytes, int fd)
{
    uint8_t head[HEADER_BYTES];
    uint64_t file_bytes = 0;
    int rc = disk_size(fd, &file_bytes);

    static_assert(sizeof *d->extents == DEFERRED_EXTENT_BYTES, "the extents are decoded in place");
    if (rc == 0)
        rc = file_bytes > HEADER_BYTES ? disk_read(fd, head, sizeof head, 0, NULL) : DFS_ECORRUPT;
    if (rc != 0)
        return rc;
    uint64_t count = be64_get(head + AT_COUNT), n = file_bytes - HEADER_BYTES;

    d->new_end = be64_get(head + AT_NEW_END);
    if (memcmp(head, MAGIC, AT_COUNT) != 0 || be16_get(head + AT_REVISION) != sb->compact_revision || d->new_end > dat_bytes ||
        n > dat_bytes || n % DEFERRED_EXTENT_BYTES != 0 || n / DEFERRED_EXTENT_BYTES != count)
        return DFS_ECORRUPT;
    if (!ARRAY_RESERVE(d->extents, d->cap, count))
        return DFS_ENOMEM;
    rc = disk_read(fd, d->extents, (size_t)n, HEADER_BYTES, NULL);
    if (rc != 0)
        return rc;
    if (crc32c(crc32c(0, head, AT_CRC), d->extents, (size_t)n) != be32_get(head + AT_CRC))
        return DFS_ECORRUPT;
    for (struct deferred_extent *e = d->extents; e < d->extents + count; e++)
        *e = (struct deferred_extent){.new_pos = be64_get(&e->new_pos), .old_pos = be64_get(&e->old_pos)};
    d->count = count;
    return check_extents(d, sb);
}

int deferred_read_superblock(int fd, struct superblock *out)
{
    uint8_t head[SUPERBLOCK_CODED_BYTES]; /* a file with a hole is longer than this */
    int rc = disk_read(fd, head, sizeof head, 0, NULL);

    if (rc != 0)
        return rc == DFS_ESHORT ? DFS_ENOTFOUND : rc;
    head[0] ^= DEFERRED_FLAG;
    return superblock_decode(bytes_of(head, sizeof head), out) == 0 ? 0 : DFS_ENOTFOUND;
}

int deferred_repair_version(int dat_fd, int map_fd)
{
    uint8_t head[HEADER_BYTES], front[SUPERBLOCK_CODED_BYTES];
    struct superblock sb;
    int rc = disk_read(map_fd, head, sizeof head, 0, NULL);

    if (rc == 0)
        rc = disk_read(dat_fd, front, sizeof front, 0, NULL);
    if (rc != 0 || memcmp(head, MAGIC, AT_COUNT) != 0 || (front[0] & ~DEFERRED_FLAG) == head[AT_VERSION])
        return rc;
    front[0] = head[AT_VERSION];
    if (superblock_decode(bytes_of(front, sizeof front), &sb) != 0 || sb.compact_revision != be16_get(head + AT_REVISION))
        return 0;
    return disk_write(dat_fd, front, 1, 0);
}

/* ---- reads ---- */

static int read_file(int fd, void *buf, size_t n, uint64_t pos, bool cached)
{
    return n == 0 ? 0 : cached ? disk_read_cached(fd, buf, n, pos) : disk_read(fd, buf, n, pos, NULL);
}

int deferred_read_old(const struct deferred *d, void *buf, size_t n, uint64_t pos, bool cached)
{
    int rc = 0;

    CHECK(n == 0 || (pos >= d->extents[0].new_pos && pos + n <= d->new_end));
    for (uint64_t i = find(d, pos, false), at = pos; rc == 0 && at < pos + n; at = end_of(d, i++)) {
        const struct deferred_extent *e = &d->extents[i];
        size_t part = (size_t)(min_u64(pos + n, end_of(d, i)) - at);

        rc = read_file(d->old_fd, (char *)buf + (at - pos), part, e->old_pos + (at - e->new_pos), cached);
    }
    return rc;
}

/* Reads the part of the range that lies in the hole from the old file, and the rest from the new one. The copying thread truncates
 * the old file only after it has lowered d->end, the position from which the new file is complete. So bytes from the old file are
 * valid if `end` is still beyond them afterwards, and otherwise the read is repeated. */
int deferred_read(const struct deferred *d, int new_fd, void *buf, size_t n, uint64_t pos, bool cached)
{
    if (!deferred_covers(d, pos))
        return read_file(new_fd, buf, n, pos, cached);
    uint64_t from = min_u64(max_u64(pos, d->extents[0].new_pos), pos + n), to;
    char *out = buf;
    int rc;

    do {
        to = min_u64(max_u64(from, atomic_load(&d->end)), pos + n);
        rc = deferred_read_old(d, out + (from - pos), (size_t)(to - from), from, cached);
    } while (to > from && atomic_load(&d->end) < to);
    if (rc == 0)
        rc = read_file(new_fd, out, (size_t)(from - pos), pos, cached);
    if (rc == 0)
        rc = read_file(new_fd, out + (to - pos), (size_t)(pos + n - to), to, cached);
    if (rc == 0 && pos == 0 && n > 0)
        out[0] &= ~DEFERRED_FLAG;
    return rc;
}
