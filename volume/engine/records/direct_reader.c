/* Reads a file with O_DIRECT (direct_reader.h) through a *window*: a buffer of whole pages that slides along the file. If the
 * window cannot be read at once, it is read again page by page, so that a bad sector costs only its own page. */
#include "volume/engine/records/direct_reader.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/file_cache.h"
#include "volume/engine/records/gen_read.h"

int direct_reader_open(struct direct_reader *p, const char *path)
{
    size_t got;

    p->window = memory_io_buffer(DIRECT_READER_WINDOW_BYTES);
    if (p->window == NULL)
        return DFS_ENOMEM;
    p->direct = disk_open(path, O_RDONLY | O_DIRECT, &p->fd) == 0 &&
                disk_read_direct(p->fd, p->window, memory_page_bytes(), 0, &got) != DFS_EINVAL;
    if (p->direct)
        return 0;
    disk_close(&p->fd);
    return disk_open(path, O_RDONLY, &p->fd);
}

void direct_reader_close(struct direct_reader *p)
{
    disk_close(&p->fd);
    free(p->window);
    p->window = NULL;
}

/* Reads n bytes of whole pages into the window, starting at its byte `at`. Returns whether that succeeded. */
static bool read_pages(const struct direct_reader *p, size_t at, size_t n)
{
    uint64_t pos = p->window_pos + at;
    size_t needed = (size_t)min_u64(n, p->end - pos), got;

    if (p->direct)
        return disk_read_direct(p->fd, p->window + at, n, pos, &got) == 0 && got >= needed;
    /* A .dat is read through its volume, unless the file cache may have closed it: a failure to reopen it would count as lost
     * pages. */
    if (p->gen != NULL && !file_cache_is_handle(p->gen->fd))
        return volume_gen_read(p->gen, p->window + at, needed, pos) == 0;
    return disk_read(p->fd, p->window + at, needed, pos, NULL) == 0;
}

/* Fills the first n bytes of the window one page at a time. An unreadable page is zeroed and marked as lost. */
static int read_page_by_page(struct direct_reader *p, size_t n)
{
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < n; at += memory_page_bytes()) {
        if (read_pages(p, at, memory_page_bytes()))
            continue;
        memset(p->window + at, 0, memory_page_bytes());
        p->lost[at / memory_page_bytes()] = true;
        rc = ++p->failed_reads > DIRECT_READER_FAILED_READS_MAX ? DFS_EIO : p->pace(p->arg, 0);
    }
    return rc;
}

/* Moves the window so that it covers n bytes at pos, and reads it. The window doubles as long as reads are sequential. */
static int move_window(struct direct_reader *p, uint64_t pos, size_t n)
{
    uint64_t from = pos - pos % memory_page_bytes(), bytes = pos + n - from, before = p->window_end - p->window_pos;
    int rc;

    if (pos >= p->window_pos && pos <= p->window_end && bytes < 2 * before)
        bytes = min_u64(min_u64(2 * before, DIRECT_READER_WINDOW_BYTES), p->end - from);
    bytes = (bytes + memory_page_bytes() - 1) / memory_page_bytes() * memory_page_bytes();
    p->window_pos = p->window_end = from;
    memset(p->lost, 0, sizeof p->lost);
    rc = p->pace(p->arg, bytes);
    if (rc == 0 && !read_pages(p, 0, (size_t)bytes))
        rc = read_page_by_page(p, (size_t)bytes);
    if (rc == 0)
        p->window_end = min_u64(from + bytes, p->end);
    return rc;
}

int direct_reader_read(struct direct_reader *p, uint64_t pos, size_t n, const uint8_t **out, bool *lost)
{
    size_t at;
    int rc;

    CHECK(n > 0 && n <= DIRECT_READER_READ_MAX && pos + n <= p->end);
    rc = pos >= p->window_pos && pos + n <= p->window_end ? 0 : move_window(p, pos, n);
    if (rc != 0)
        return rc;
    at = (size_t)(pos - p->window_pos);
    for (size_t page = at / memory_page_bytes(); page <= (at + n - 1) / memory_page_bytes(); page++)
        *lost |= p->lost[page];
    *out = p->window + at;
    return 0;
}
