/* Fuzzes a volume's B.move, with a corrected checksum. What decodes has terminated uuids, and encodes to the same mark. */
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "volume/engine/move/move_mark.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t file[MOVE_MARK_BYTES], again[MOVE_MARK_BYTES];
    struct move_mark mark;

    (void)move_mark_decode(bytes_of(data, size), &mark);
    if (size < sizeof file)
        return 0;
    memcpy(file, data, sizeof file);
    be32_put(file + sizeof file - 4, crc32c(0, file, sizeof file - 4));
    if (move_mark_decode(bytes_of(file, sizeof file), &mark) != 0)
        return 0;
    CHECK(mark.generation != 0 && strlen(mark.from_uuid) <= MOVE_UUID_BYTES && strlen(mark.to_uuid) <= MOVE_UUID_BYTES);
    move_mark_encode(&mark, again);
    CHECK(memcmp(file, again, 84) == 0 && be32_get(again + 84) == (be32_get(file + 84) & 3));
    return 0;
}
