/* Keeps the checksum of a small file beside it, and corrects a flipped bit. */
#include "volume/engine/location/checked_file.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/engine/store_health.h"

#define SUFFIX              ".crc32c"
#define CHECKSUM_PATH_MAX   (PATH_MAX + sizeof SUFFIX)
#define CHECKSUM_BYTES      4u
/* The search for a flipped bit takes quadratic time. */
#define CORRECTED_BYTES_MAX 4096u

static const char *checksum_path(const char *path, char out[CHECKSUM_PATH_MAX])
{
    (void)snprintf(out, CHECKSUM_PATH_MAX, "%s" SUFFIX, path);
    return out;
}

static bool read_checksum(const char *path, uint32_t *crc)
{
    char name[CHECKSUM_PATH_MAX], *stored = NULL;
    size_t n = 0;
    bool found = disk_read_file(checksum_path(path, name), CHECKSUM_BYTES, &stored, &n) == 0 && n == CHECKSUM_BYTES;

    if (found)
        *crc = be32_get(stored);
    free(stored);
    return found;
}

static bool correct_bit(uint8_t *content, size_t n, uint32_t crc)
{
    for (size_t bit = 0; n <= CORRECTED_BYTES_MAX && bit < 8 * n; bit++) {
        uint8_t mask = (uint8_t)(1u << bit % 8);

        content[bit / 8] ^= mask;
        if (crc32c(0, content, n) == crc)
            return true;
        content[bit / 8] ^= mask;
    }
    return false;
}

int checked_file_read(const char *path, size_t max, char **content, size_t *n, bool *is_intact)
{
    uint32_t crc = 0;
    int rc = disk_read_file(path, max, content, n);

    if (rc != 0)
        return rc;
    bool has_checksum = read_checksum(path, &crc);
    bool matches = has_checksum && crc32c(0, *content, *n) == crc;

    if (has_checksum && !matches && correct_bit((uint8_t *)*content, *n, crc))
        log_warning("'%s' has a flipped bit, which its checksum corrects", path);
    if (is_intact != NULL)
        *is_intact = matches;
    return 0;
}

int checked_file_write(const char *path, struct bytes content, int (*replace)(const char *path, const void *buf, size_t n))
{
    char name[CHECKSUM_PATH_MAX], checksum[CHECKSUM_BYTES];

    be32_put(checksum, crc32c(0, content.p, content.n));
    (void)replace(checksum_path(path, name), checksum, sizeof checksum);
    return replace(path, content.p, content.n);
}

int checked_file_store(struct store *s, uint32_t index, const char *path, struct bytes content)
{
    char name[CHECKSUM_PATH_MAX], checksum[CHECKSUM_BYTES];

    be32_put(checksum, crc32c(0, content.p, content.n));
    (void)store_replace_file(s, index, checksum_path(path, name), bytes_of(checksum, content.n != 0 ? sizeof checksum : 0));
    return store_replace_file(s, index, path, content);
}

void checked_file_remove(const char *path)
{
    char name[CHECKSUM_PATH_MAX];

    (void)disk_unlink(path);
    (void)disk_unlink(checksum_path(path, name));
}
