/* The file dfs.journals of a backup.  What decodes can be encoded, and then decodes again. */
#include <stdlib.h>

#include "cli/backup/saved.h"
#include "needle/check.h"
#include "needle/crc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct saved_journals saved, again;
    char *file = malloc(size + 4);
    struct bytes encoded;

    CHECK(file != NULL);
    if (size > 0)
        memcpy(file, data, size);
    be32_put(file + size, crc32c(0, file, size)); /* no mutation would find the checksum */
    if (saved_journals_decode(bytes_of(file, size + 4), &saved) == 0) {
        CHECK(saved_journals_encode(&saved, &encoded) == 0 && saved_journals_decode(encoded, &again) == 0);
        CHECK(again.count == saved.count && strcmp(again.collection, saved.collection) == 0);
        free((void *)(uintptr_t)encoded.p);
        saved_journals_release(&again);
        saved_journals_release(&saved);
    }
    free(file);
    return 0;
}
