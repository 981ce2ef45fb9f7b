/* Rows of past versions, with their checksums made right: what decodes encodes to the same, and is found again once sorted. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "net/cluster/past.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const size_t fields = PAST_ROW_BYTES - 4;
    uint8_t row[PAST_ROW_BYTES], again[PAST_ROW_BYTES];
    struct past_list l = {0};

    (void)past_each_row(bytes_of(data, size), past_add, &l);
    for (size_t at = 0; at + fields <= size; at += fields) {
        memcpy(row, data + at, fields);
        be32_put(row + fields, crc32c(0, row, fields));
        if (past_each_row(bytes_of(row, sizeof row), past_add, &l) != 0)
            continue;
        past_encode(&l.v[l.count - 1], again);
        CHECK(memcmp(row, again, sizeof row) == 0);
    }
    past_sort(&l);
    for (size_t i = 0; i < l.count; i++) {
        CHECK(past_seek(&l, l.v[i].key, l.v[i].written_ns) <= i && past_of_key(&l, l.v[i].key).count > 0);
        CHECK(l.v[i].pos + past_bytes(&l.v[i]) > l.v[i].pos);
    }
    free(l.v);
    return 0;
}
