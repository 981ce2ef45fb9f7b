/* SeaweedFS's shards: the input is a .vif, a zero byte, and an .ecx or .ecj.  Its rows must not depend on the pieces in which it
 * arrives, and each row must map to a range of a data shard. */
#include "needle/check.h"
#include "volume/legacy_shards/legacy_volume.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct expected {
    const struct legacy_layout *layout; /* or NULL */
    const char *next;
    size_t row_bytes;
};

static int check_row(void *arg, const uint8_t *bytes)
{
    struct expected *e = arg;
    struct idx_row row;

    CHECK(memcmp(bytes, e->next, e->row_bytes) == 0);
    e->next += e->row_bytes;
    if (e->layout == NULL || e->row_bytes < IDX_ROW_BYTES_4)
        return 0;
    idx_row_decode(e->row_bytes == IDX_ROW_BYTES_4 ? 4 : 5, bytes, &row);
    struct legacy_extent extent = legacy_layout_find(e->layout, needle_offset_bytes(row.offset));
    CHECK(extent.shard < e->layout->code.data && extent.bytes > 0 && extent.pos <= needle_offset_bytes(row.offset));
    return 0;
}

static void check_rows(const struct legacy_layout *layout, struct bytes file, size_t row_bytes)
{
    struct expected e = {layout, file.p, row_bytes};
    struct legacy_rows rows = {.row_bytes = row_bytes, .fn = check_row, .arg = &e};

    for (size_t at = 0, n; at < file.n; at += n) {
        n = (size_t)min_u64(file.n - at, 1u + (uint8_t)file.p[at]);
        CHECK(legacy_rows_feed(&rows, bytes_of(file.p + at, n)) == 0);
    }
    CHECK(e.next == file.p + file.n - file.n % row_bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, 0, size) : NULL;
    struct legacy_layout layout;
    struct volume_vif vif;

    if (end == NULL)
        return 0;
    struct bytes text = bytes_of(data, (size_t)(end - data)), file = bytes_of(end + 1, size - text.n - 1);
    uint64_t shard_bytes = file.n >= sizeof shard_bytes ? be64_get(file.p) : 0;
    bool is_known = volume_vif_parse(text, &vif) == 0 && legacy_layout_make(&vif, shard_bytes, &layout) == 0;

    check_rows(NULL, file, sizeof(uint64_t));
    check_rows(is_known ? &layout : NULL, file, IDX_ROW_BYTES_4);
    check_rows(is_known ? &layout : NULL, file, IDX_ROW_BYTES_5);
    return 0;
}
