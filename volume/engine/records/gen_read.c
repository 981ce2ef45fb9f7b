/* Reads the .dat (the data file) of an open volume, and counts consecutive read errors, too many of which make the volume read-only
 * (gen_read.h). The count is one atomic word in the volume, because any thread may read. */
#include "volume/engine/records/gen_read.h"

#include <errno.h>
#include <string.h>

#include "needle/err.h"
#include "volume/engine/records/salvage.h"
#include "volume/engine/records/stub_table.h"

/* A flag next to the count in volume->read_errors: the last error came from a read of the page cache. */
#define ERROR_OF_MEMORY 0x80000000u
/* The cached checksums of the blocks of large records may use this fraction (1/n) of the memory budget -poolMB. By default they
 * then cover about 50 GB of records. */
#define SUMS_POOL_DIVISOR 8u

/* ---- consecutive errors ---- */

/* Counts one read error, and sets VOLUME_READ_FAILED if that makes VOLUME_READ_ERRORS_MAX in a row. err is the errno. */
static void count_error(struct volume *v, int err, bool cached)
{
    unsigned before = atomic_load_explicit(&v->read_errors, memory_order_relaxed), number;

    do {
        number = before & ~ERROR_OF_MEMORY;
        number += number < VOLUME_READ_ERRORS_MAX;
    } while (!atomic_compare_exchange_weak_explicit(&v->read_errors, &before, number | (cached ? ERROR_OF_MEMORY : 0),
                                                    memory_order_relaxed, memory_order_relaxed));
    if (number == VOLUME_READ_ERRORS_MAX)
        volume_set_no_write(v, VOLUME_READ_FAILED,
                            "'%s.dat' had %u consecutive read errors (%s): check the disk, then mark the volume writable",
                            v->base, number, strerror(err));
}

/* Counts rc if it is a read error of the disk (DFS_EIO), and returns it with errno unchanged. A fault of the file itself, such as
 * being too short, is reported elsewhere. */
static int count_result(const struct volume_gen *g, int rc, bool cached)
{
    int err = errno;

    if (rc == DFS_EIO)
        count_error(g->volume, err, cached);
    errno = err;
    return rc;
}

void volume_gen_read_error(const struct volume_gen *g, int err)
{
    disk_count_io_error();
    count_error(g->volume, err, true);
}

void volume_gen_read_good(const struct volume_gen *g, bool cached)
{
    unsigned errors = atomic_load_explicit(&g->volume->read_errors, memory_order_relaxed);

    if (errors != 0 && (!cached || (errors & ERROR_OF_MEMORY) != 0))
        atomic_store_explicit(&g->volume->read_errors, 0, memory_order_relaxed);
}

/* ---- block sums ---- */

void volume_gen_keep_sums(struct volume_gen *g, uint64_t pos, struct block_sums *sums)
{
    /* Keep no checksums of blocks in the volumes of a gateway's journals. With them, later reads would skip the check of the whole
     * record, but a journal's reader must learn of damage from the status of the response, which needs that check first. When that
     * reader asks for a range, it verifies the range itself. */
    if (!collection_holds_journals(volume_role(g->volume)))
        file_sums_put(&g->sums, pos, sums, g->volume->shared->options.pool_bytes / SUMS_POOL_DIVISOR);
}

/* ---- reads ---- */

static int read_dat(const struct volume_gen *g, void *buf, size_t n, uint64_t pos, bool cached)
{
    return count_result(g, deferred_read(g->deferred, g->fd, buf, n, pos, cached), cached);
}

int volume_gen_read(const struct volume_gen *g, void *buf, size_t n, uint64_t pos)
{
    return read_dat(g, buf, n, pos, false);
}

void volume_gen_prefetch(const struct volume_gen *g, uint64_t pos, uint64_t n)
{
    if (volume_has_slow_reads(g->volume))
        disk_prefetch(g->fd, pos, n);
}

static int read_gen(const void *g, void *buf, size_t n, uint64_t pos)
{
    return volume_gen_read(g, buf, n, pos);
}

int volume_gen_salvage(const struct volume_gen *g, void *buf, size_t n, uint64_t pos)
{
    return salvage_pages(read_gen, g, buf, n, pos, 1);
}

int volume_gen_read_cached(const struct volume_gen *g, void *buf, size_t n, uint64_t pos)
{
    return read_dat(g, buf, n, pos, true);
}

/* Reads and decodes the header and the trailer of a record, and checks that they belong to the index entry. */
static int read_record_ends(const struct volume_gen *g, const struct idx_row *row, uint8_t trail[NEEDLE_TRAILER_MAX],
                            struct needle *n)
{
    uint64_t pos = needle_offset_bytes(row->offset), bytes = needle_record_bytes(g->version, row->size), trail_at;
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    struct bytes in = bytes_of((const char *)head, sizeof head);
    uint32_t data_bytes;
    int rc = volume_gen_read(g, head, sizeof head, pos);

    if (rc == 0)
        rc = needle_data_bytes(g->version, in, &data_bytes);
    if (rc != 0)
        return rc;
    trail_at = needle_trail_offset(g->version, row->size, data_bytes);
    if (be32_get(head + 12) != row->size || be64_get(head + 4) != row->key || trail_at >= bytes ||
        bytes - trail_at > NEEDLE_TRAILER_MAX)
        return DFS_ECORRUPT;
    rc = volume_gen_read(g, trail, (size_t)(bytes - trail_at), pos + trail_at);
    if (rc != 0)
        return rc;
    return needle_decode_split(g->version, in, bytes_of((const char *)trail, (size_t)(bytes - trail_at)), n);
}

int volume_gen_read_needle(const struct volume_gen *g, const struct idx_row *row, uint8_t trail[NEEDLE_TRAILER_MAX],
                           struct needle *n)
{
    struct stub stub;

    if (!volume_gen_has_stub(g, row->offset))
        return read_record_ends(g, row, trail, n);
    int rc = volume_gen_read_stub(g, row, false, &stub);

    if (rc == 0)
        *n = stub_needle(&stub);
    return rc;
}
