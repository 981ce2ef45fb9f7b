/* Fuzzes index entries of past versions, with corrected checksums. What decodes must encode to the same bytes and be found after
 * sorting. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "net/cluster/file_version.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const size_t fields = VERSION_ENTRY_BYTES - 4;
    uint8_t row[VERSION_ENTRY_BYTES], again[VERSION_ENTRY_BYTES];
    struct version_list l = {0};

    (void)file_version_each(bytes_of(data, size), version_list_add, &l);
    for (size_t at = 0; at + fields <= size; at += fields) {
        memcpy(row, data + at, fields);
        be32_put(row + fields, crc32c(0, row, fields));
        if (file_version_each(bytes_of(row, sizeof row), version_list_add, &l) != 0)
            continue;
        file_version_encode(&l.v[l.count - 1], again);
        CHECK(memcmp(row, again, sizeof row) == 0);
    }
    version_list_sort(&l);
    for (size_t i = 0; i < l.count; i++) {
        CHECK(version_list_seek(&l, l.v[i].key, l.v[i].written_ns) <= i && version_list_of_key(&l, l.v[i].key).count > 0);
        CHECK(l.v[i].pos + file_version_bytes(&l.v[i]) > l.v[i].pos);
    }
    free(l.v);
    return 0;
}
