/* A CRC is linear, so the effect of a replacement on that of the whole file follows from the old and the new record alone. */
#include "volume/backup/file_repair.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/needle_scan.h"
#include "net/sys/disk.h"
#include "volume/backup/backup_dir.h"

/* No further replacement is fetched beyond this. */
#define MEMORY_BYTES_MAX (256u << 20)

struct fetched_record {
    uint64_t pos;
    struct bytes record; /* owned */
};

static int replace(struct file_repair *f, const struct idx_row *row, struct bytes old, file_repair_fetch_fn *fetch, void *arg)
{
    struct fetched_record r = {.pos = needle_offset_bytes(row->offset)};

    if (f->memory_bytes >= MEMORY_BYTES_MAX)
        return DFS_ETOOBIG;
    if (!ARRAY_RESERVE(f->replacements, f->cap, f->count + 1))
        return DFS_ENOMEM;
    int rc = fetch(arg, &r.record);

    if (rc == 0 && (r.record.n != old.n || !needle_scan_verifies(f->version, r.record, row)))
        rc = DFS_ECORRUPT;
    if (rc != 0) {
        free((void *)(uintptr_t)r.record.p);
        return rc;
    }
    uint32_t difference = crc32c(0, old.p, old.n) ^ crc32c(0, r.record.p, r.record.n);

    f->crc ^= crc32c_combine(difference, 0, f->bytes - r.pos - old.n);
    f->replacements[f->count++] = r;
    f->memory_bytes += old.n;
    return 0;
}

int file_repair_check(struct file_repair *f, const struct idx_row *row, file_repair_fetch_fn *fetch, void *arg)
{
    uint64_t pos = needle_offset_bytes(row->offset);
    size_t n = (size_t)needle_record_bytes(f->version, row->size);

    if (pos + n > f->bytes)
        return 0;
    char *old = malloc(n);
    int rc = old != NULL ? backup_file_salvage(f->fd, old, n, pos) : DFS_ENOMEM;

    if (rc == 0 && !needle_scan_verifies(f->version, bytes_of(old, n), row))
        rc = replace(f, row, bytes_of(old, n), fetch, arg);
    free(old);
    return rc;
}

bool file_repair_is_complete(const struct file_repair *f)
{
    return f->crc == f->stored_crc;
}

static int read_back(int fd, const struct fetched_record *r)
{
    char *copy = malloc(r->record.n);

    if (copy == NULL)
        return DFS_ENOMEM;
    int rc = disk_read(fd, copy, r->record.n, r->pos, NULL);

    if (rc == 0 && memcmp(copy, r->record.p, r->record.n) != 0)
        rc = DFS_EIO;
    free(copy);
    return rc;
}

int file_repair_apply(const struct file_repair *f)
{
    int rc = file_repair_is_complete(f) ? 0 : DFS_ECORRUPT;

    for (size_t i = 0; i < f->count && rc == 0; i++)
        rc = disk_write(f->fd, f->replacements[i].record.p, f->replacements[i].record.n, f->replacements[i].pos);
    if (rc == 0)
        rc = disk_sync(f->fd);
    disk_drop_cache(f->fd, 0, f->bytes);
    for (size_t i = 0; i < f->count && rc == 0; i++)
        rc = read_back(f->fd, &f->replacements[i]);
    return rc;
}

void file_repair_release(struct file_repair *f)
{
    for (size_t i = 0; i < f->count; i++)
        free((void *)(uintptr_t)f->replacements[i].record.p);
    free(f->replacements);
}
