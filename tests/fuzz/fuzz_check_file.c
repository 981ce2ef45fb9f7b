/* The file dfs.checked of a backup.  What decodes can be encoded, and then decodes again. */
#include <stdlib.h>

#include "cli/backup/check_file.h"
#include "needle/check.h"
#include "needle/crc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct check_cache cache, again;
    char *file = malloc(size + 4);
    struct bytes encoded;

    CHECK(file != NULL);
    if (size > 0)
        memcpy(file, data, size);
    be32_put(file + size, crc32c(0, file, size)); /* no mutation would find the checksum */
    if (check_cache_decode(bytes_of(file, size + 4), &cache) == 0) {
        CHECK(check_cache_encode(&cache, &encoded) == 0 && check_cache_decode(encoded, &again) == 0);
        CHECK(again.count <= cache.count && again.mark_count == cache.mark_count);
        free((void *)(uintptr_t)encoded.p);
        check_cache_release(&again);
        check_cache_release(&cache);
    }
    free(file);
    return 0;
}
