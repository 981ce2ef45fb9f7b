/* A disk's manifest.  What decodes encodes to the same bytes, and its clone owns none of its blobs.  The input is also tried with
 * its CRC corrected. */
#include <stdlib.h>

#include "gateway/nbd/vdisk/disk_manifest.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "needle/check.h"
#include "needle/crc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_manifest(struct bytes in)
{
    struct disk_manifest m, clone;
    struct bytes out;

    if (disk_manifest_decode(in, &m) != 0) {
        CHECK(vdisk_manifest_clone(in, &out) != 0);
        return;
    }
    CHECK(m.size_bytes > 0 && m.size_bytes <= VDISK_SIZE_MAX && disk_manifest_obsolete_blobs(&m) <= m.blob_count);
    CHECK(disk_manifest_encode(&m, &out) == 0 && bytes_eq(in, out));
    free((void *)out.p);
    if (vdisk_manifest_clone(in, &out) == 0) {
        CHECK(disk_manifest_decode(out, &clone) == 0 && clone.blob_count == m.blob_count);
        for (uint32_t i = 0; i < clone.blob_count; i++)
            CHECK(clone.blobs[i].needle.depth < clone.depth);
        disk_manifest_release(&clone);
        free((void *)out.p);
    } else {
        CHECK(m.depth == UINT32_MAX);
    }
    disk_manifest_release(&m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *corrected;

    try_manifest(bytes_of(data, size));
    if (size < 4)
        return 0;
    CHECK((corrected = malloc(size)) != NULL);
    memcpy(corrected, data, size);
    be32_put(corrected + size - 4, crc32c(0, data, size - 4));
    try_manifest(bytes_of(corrected, size));
    free(corrected);
    return 0;
}
