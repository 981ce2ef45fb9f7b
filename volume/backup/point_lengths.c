/* Reads and writes the table of a compacted volume. */
#include "volume/backup/point_lengths.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"

#define HEAD_BYTES     8u
#define ENTRY_BYTES    24u
#define CRC_BYTES      4u
#define FILE_BYTES_MAX (64u << 20)

static const char *path_of(const char *dir, const struct backup_volume *volume, uint64_t compactions, char out[PATH_MAX])
{
    char name[64];

    snprintf(name, sizeof name, "%" PRIu32 ".%08" PRIx64 ".lengths%" PRIu64, volume->id, volume->history.file_id, compactions % 2);
    return points_path(dir, name, out);
}

int point_lengths_write(const char *dir, const struct backup_volume *next, const struct point_length *lengths, size_t count)
{
    char path[PATH_MAX];
    size_t n = HEAD_BYTES + count * ENTRY_BYTES;

    if (n + CRC_BYTES > FILE_BYTES_MAX)
        return DFS_ETOOBIG;
    char *table = malloc(n + CRC_BYTES);
    if (table == NULL)
        return DFS_ENOMEM;
    be64_put(table, next->history.compactions);
    for (size_t i = 0; i < count; i++) {
        char *entry = table + HEAD_BYTES + i * ENTRY_BYTES;

        be64_put(entry, lengths[i].point_rows);
        be64_put(entry + 8, lengths[i].rows);
        be64_put(entry + 16, lengths[i].dat_bytes);
    }
    be32_put(table + n, crc32c(0, table, n));
    int rc = disk_replace_file(path_of(dir, next, next->history.compactions, path), table, n + CRC_BYTES);
    free(table);
    return rc;
}

static int search(struct bytes table, uint64_t compactions, struct point_length *length)
{
    if (table.n < HEAD_BYTES + CRC_BYTES)
        return DFS_ECORRUPT;
    size_t end = table.n - CRC_BYTES;
    if (be32_get(table.p + end) != crc32c(0, table.p, end) || be64_get(table.p) != compactions)
        return DFS_ECORRUPT;
    for (size_t at = HEAD_BYTES; at + ENTRY_BYTES <= end; at += ENTRY_BYTES) {
        if (be64_get(table.p + at) != length->point_rows)
            continue;
        length->rows = be64_get(table.p + at + 8);
        length->dat_bytes = be64_get(table.p + at + 16);
        return 0;
    }
    return DFS_ENOTFOUND;
}

int point_lengths_find(const char *dir, const struct backup_volume *volume, struct point_length *length)
{
    char path[PATH_MAX], *table = NULL;
    size_t bytes = 0;
    int rc = disk_read_file(path_of(dir, volume, volume->history.compactions, path), FILE_BYTES_MAX, &table, &bytes);

    if (rc == 0)
        rc = search(bytes_of(table, bytes), volume->history.compactions, length);
    free(table);
    return rc;
}

int point_lengths_remove(const char *dir, const struct backup_volume *volume)
{
    char path[PATH_MAX];
    int rc = disk_unlink(path_of(dir, volume, 0, path));

    if (rc != 0)
        return rc;
    return disk_unlink(path_of(dir, volume, 1, path));
}
