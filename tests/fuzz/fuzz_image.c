/* Fuzzes image headers. The input is four numbers that describe the requested transformation, followed by the file. */
#include "needle/check.h"
#include "volume/read/image_size.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint32_t width, height;
    struct image_plan p;
    if (size < 16)
        return 0;
    struct image_params w = {be32_get(data),
                             be32_get(data + 4),
                             (enum image_mode)(data[8] % 3),
                             {data[9], data[10], be16_get(data + 11), be16_get(data + 13)}};
    struct bytes image = bytes_of((const char *)data + 16, size - 16);
    struct image_marks m = image_marks_of(image);
    CHECK(m.orientation >= 1 && m.orientation <= 8);
    CHECK(m.colours.n == 0 || (m.colours.p >= image.p && m.colours.p + m.colours.n <= image.p + image.n));
    uint64_t memory_bytes = image_memory_estimate(image, (enum image_format)(IMAGE_JPEG + data[15] % 4), &w, 1u << 28);
    CHECK(memory_bytes == 0 || memory_bytes == UINT64_MAX || (memory_bytes > IMAGE_PROCESS_BYTES && memory_bytes <= 1u << 28));
    if (image_probe(image, &width, &height) == IMAGE_NONE)
        return 0;
    if (image_plan_as_stored(&w, m.orientation, width, height, &p))
        CHECK(p.width > 0 && p.height > 0);
    CHECK(p.from.width > 0 && p.from.height > 0);
    CHECK((uint64_t)p.from.x + p.from.width <= width && (uint64_t)p.from.y + p.from.height <= height);
    return 0;
}
