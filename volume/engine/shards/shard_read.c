/* Reads ranges of a shard file.  The CRCs of the blocks are read from the file as well, so a shard needs no memory for them. */
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/location/shard_dir.h"

#define BLOCKS_AT_ONCE 16u

typedef int read_fn(struct stored_shard *shard, void *buf, size_t n, uint64_t pos);

static int read_cached(struct stored_shard *shard, void *buf, size_t n, uint64_t pos)
{
    return disk_read_cached(shard->fd, buf, n, pos);
}

static int read_waiting(struct stored_shard *shard, void *buf, size_t n, uint64_t pos)
{
    struct disk_location *loc = shard->dir->loc;
    uint64_t began_ns = clock_mono_ns();
    struct disk_call call = disk_call_begin(loc->monitor, DISK_IO_READ);
    int rc = disk_call_end(call, disk_read(shard->fd, buf, n, pos, NULL));
    uint64_t took_ns = clock_mono_ns() - began_ns;

    metric_observe_ns(&loc->read_seconds, took_ns);
    return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
}

/* Another shard that has been copied over the open file agrees with its own CRCs, and only its footer differs. */
static int check_identity(struct stored_shard *shard, read_fn *read_at)
{
    uint8_t crc[SHARD_CRC_BYTES];
    int rc = read_at(shard, crc, sizeof crc, shard->file_bytes - sizeof crc);

    return rc == 0 && be32_get(crc) != shard->footer_crc ? DFS_ECORRUPT : rc;
}

static int read_verified(struct stored_shard *shard, uint64_t offset, uint8_t *buf, size_t n, read_fn *read_at)
{
    const struct shard_geometry *g = &shard->manifest.geometry;
    uint8_t crcs[BLOCKS_AT_ONCE * SHARD_CRC_BYTES];
    size_t blocks = n / SHARD_BLOCK_BYTES;
    int rc = read_at(shard, buf, n, offset);

    CHECK(offset % SHARD_BLOCK_BYTES == 0 && n % SHARD_BLOCK_BYTES == 0 && offset + n <= g->shard_bytes);
    for (size_t i = 0; rc == 0 && i < blocks; i++) {
        if (i % BLOCKS_AT_ONCE == 0)
            rc = read_at(shard, crcs, min_u64(blocks - i, BLOCKS_AT_ONCE) * SHARD_CRC_BYTES,
                         shard_block_crc_pos(g, shard->index, offset / SHARD_BLOCK_BYTES + i));
        if (rc == 0 &&
            crc32c(0, buf + i * SHARD_BLOCK_BYTES, SHARD_BLOCK_BYTES) != be32_get(crcs + i % BLOCKS_AT_ONCE * SHARD_CRC_BYTES))
            rc = DFS_ECORRUPT;
    }
    return rc == 0 ? check_identity(shard, read_at) : rc;
}

/* Finds out which blocks have caused an error.  A second try may well succeed, because it does not use the same cached pages. */
static int read_block_by_block(struct stored_shard *shard, uint64_t offset, uint8_t *buf, size_t n)
{
    int result = 0;

    disk_drop_cache(shard->fd, offset, n);
    for (size_t at = 0; at < n; at += SHARD_BLOCK_BYTES) {
        int rc = read_verified(shard, offset + at, buf + at, SHARD_BLOCK_BYTES, read_waiting);

        if (rc == DFS_ECORRUPT || rc == DFS_EIO)
            stored_shard_mark_block(shard, (offset + at) / SHARD_BLOCK_BYTES, true);
        result = result != 0 ? result : rc;
    }
    return result;
}

/* Small files are read this way, and their readers reconstruct after an error, so nobody else would find the block soon. */
static int read_unverified(struct stored_shard *shard, uint64_t offset, void *buf, size_t n)
{
    uint64_t end = min_u64(offset + n, shard->manifest.geometry.shard_bytes);
    int rc = read_waiting(shard, buf, n, offset);

    for (uint64_t block = offset / SHARD_BLOCK_BYTES; rc == DFS_EIO && block * SHARD_BLOCK_BYTES < end; block++)
        stored_shard_mark_block(shard, block, true);
    return rc;
}

int stored_shard_read(struct stored_shard *shard, uint64_t offset, void *buf, size_t n, bool verify)
{
    int rc = shard_dir_check(shard->dir);

    if (rc != 0)
        return rc;
    if (!verify)
        return read_unverified(shard, offset, buf, n);
    rc = read_verified(shard, offset, buf, n, read_waiting);
    return rc == DFS_ECORRUPT || rc == DFS_EIO ? read_block_by_block(shard, offset, buf, n) : rc;
}

int stored_shard_read_cached(struct stored_shard *shard, uint64_t offset, void *buf, size_t n, bool verify)
{
    int rc = shard_dir_check(shard->dir);

    if (rc != 0)
        return rc;
    if (disk_queue_waiting(stored_shard_queue(shard)) > 0) /* a miss would make the kernel fetch the pages out of turn */
        return DFS_EAGAIN;
    rc = verify ? read_verified(shard, offset, buf, n, read_cached) : read_cached(shard, buf, n, offset);
    return rc == 0 ? 0 : DFS_EAGAIN;
}

struct disk_queue *stored_shard_queue(struct stored_shard *shard)
{
    return &shard->dir->loc->read_queue;
}

struct tenant_load *stored_shard_tenants(struct stored_shard *shard)
{
    return shard->dir->loc->tenants;
}

struct work_pool *stored_shard_readers(struct stored_shard *shard)
{
    return shard->dir->loc->readers;
}
