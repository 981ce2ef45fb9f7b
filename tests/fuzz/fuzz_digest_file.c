/* Fuzzes the saved digest state. The input is also tried with a valid length and CRC, so that the fields are reached. */
#include "needle/check.h"
#include "needle/crc.h"
#include "volume/engine/digest/digest_file.h"

#define ROWS 1000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t file[DIGEST_FILE_BYTES] = {0}, again[DIGEST_FILE_BYTES];
    struct digest_file f;

    CHECK(digest_file_decode(bytes_of(data, size), ROWS, &f) != 0 || size == sizeof file);
    if (size > 0)
        memcpy(file, data, min_u64(size, sizeof file));
    be32_put(file + sizeof file - 4, crc32c(0, file, sizeof file - 4));
    if (digest_file_decode(bytes_of(file, sizeof file), ROWS, &f) != 0)
        return 0;
    time_marks_add(&f.kept.marks, (struct time_mark){f.kept.newest_ns, ROWS}, &f.kept.agreed_ns, 1);
    CHECK(time_marks_entry_after(&f.kept.marks, f.kept.newest_ns) == ROWS);
    digest_file_encode(&f, file);
    CHECK(digest_file_decode(bytes_of(file, sizeof file), ROWS, &f) == 0);
    digest_file_encode(&f, again);
    CHECK(memcmp(file, again, sizeof file) == 0);
    return 0;
}
