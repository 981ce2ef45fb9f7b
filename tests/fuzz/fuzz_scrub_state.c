/* Fuzzes a data directory's dfs.scrub, with a corrected checksum. What decodes is sorted and encodes to the same length. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "volume/maintenance/scrub_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct scrub_state l = {0};
    uint8_t *file = malloc(size + 4);
    size_t again;

    CHECK(file != NULL);
    memcpy(file, data, size);
    be32_put(file + size, crc32c(0, data, size));
    if (scrub_state_decode(bytes_of(file, size + 4), &l) == 0) {
        for (uint32_t i = 0; i < l.count; i++)
            CHECK(scrub_state_entry(&l, l.entries[i].volume_id) == &l.entries[i]);
        free(scrub_state_encode(&l, &again));
        CHECK(again == size + 4);
    } else {
        CHECK(l.count == 0);
    }
    free(l.entries);
    free(file);
    return 0;
}
