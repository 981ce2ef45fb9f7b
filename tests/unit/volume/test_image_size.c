/* Tests the size that is read from an image's header, and the size after a requested transformation. The expected sizes are
 * those that SeaweedFS 4.48 returns. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "volume/read/image_size.h"

static const struct {
    uint32_t width, height; /* of the image */
    struct image_params wanted;
    uint32_t new_width, new_height; /* 0: it stays */
} cases[] = {
    {400, 200, {.width = 100}, 100, 50},
    {400, 200, {.height = 50}, 100, 50},
    {400, 200, {100, 100, IMAGE_MODE_DEFAULT, {0}}, 100, 100},
    {400, 200, {100, 60, IMAGE_MODE_DEFAULT, {0}}, 100, 60},
    {400, 200, {100, 100, IMAGE_MODE_FIT, {0}}, 100, 50},
    {400, 200, {90, 50, IMAGE_MODE_FILL, {0}}, 90, 50},
    {400, 200, {.width = 1000}, 0, 0},
    {400, 200, {400, 200, IMAGE_MODE_FILL, {0}}, 0, 0},
    {641, 479, {.width = 100}, 100, 75},
    {641, 479, {.height = 50}, 67, 50},
    {641, 479, {100, 100, IMAGE_MODE_FIT, {0}}, 100, 74},
    {641, 479, {90, 50, IMAGE_MODE_FIT, {0}}, 66, 50},
    {333, 777, {.width = 100}, 100, 233},
    {333, 777, {100, 100, IMAGE_MODE_FIT, {0}}, 42, 100},
    {1000, 3, {.width = 100}, 100, 1},
    {1000, 3, {7, 7, IMAGE_MODE_DEFAULT, {0}}, 7, 7},
    {400, 200, {.crop = {10, 10, 60, 40}}, 50, 30},
    {400, 200, {.width = 25, .crop = {10, 10, 60, 40}}, 25, 15},
    {50, 50, {.crop = {10, 10, 60, 40}}, 0, 0}, /* it has no such part */
    {50, 50, {.width = 25, .crop = {10, 10, 60, 40}}, 25, 25},
};

static void test_sizes(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct image_plan p;
        bool changes = image_plan_make(&cases[i].wanted, cases[i].width, cases[i].height, &p);
        if (changes != (cases[i].new_width != 0) || (changes && (p.width != cases[i].new_width || p.height != cases[i].new_height)))
            fail_msg("case %zu: %d, %u x %u", i, changes, p.width, p.height);
    }
}

/* Whatever is asked: something is left of the image, and what is taken of it lies inside. */
static void test_every_plan_is_inside(void **)
{
    static const uint32_t some[] = {0, 1, 2, 3, 99, 100, 65535, 2147483647};
    struct image_plan p;
    for (uint32_t n = 0; n < 8 * 8 * 7 * 7 * 3; n++) {
        struct image_params w = {some[n % 8], some[n / 8 % 8], (enum image_mode)(n / 3136), {0}};
        uint32_t width = some[1 + n / 64 % 7], height = some[1 + n / 448 % 7];
        image_plan_make(&w, width, height, &p);
        assert_true(p.width > 0 && p.height > 0 && p.from.width > 0 && p.from.height > 0);
        assert_true((uint64_t)p.from.x + p.from.width <= width && (uint64_t)p.from.y + p.from.height <= height);
    }
}

#define PNG_HEAD "\x89PNG\r\n\x1a\n\0\0\0\rIHDR"
#define JPEG_HEAD "\xff\xd8\xff\xe0\0\4xx\xff\xff\xc4\0\2"

static void test_heads(void **)
{
    static const struct {
        enum image_format format;
        struct bytes data;
        uint32_t width, height;
    } heads[] = {
        {IMAGE_PNG, BYTES_LIT(PNG_HEAD "\0\0\1\x90\0\0\0\xc8"), 400, 200},
        {IMAGE_NONE, BYTES_LIT(PNG_HEAD "\0\0\1\x90\0\0\0"), 0, 0},
        {IMAGE_NONE, BYTES_LIT(PNG_HEAD "\0\0\0\0\0\0\0\xc8"), 0, 0},
        {IMAGE_GIF, BYTES_LIT("GIF89a\x90\1\xc8\0"), 400, 200},
        {IMAGE_NONE, BYTES_LIT("GIF89a\x90\1\xc8"), 0, 0},
        {IMAGE_JPEG, BYTES_LIT(JPEG_HEAD "\xff\xc2\0\x11\x8\0\xc8\1\x90"), 400, 200},
        {IMAGE_NONE, BYTES_LIT(JPEG_HEAD "\xff\xc2\0\x11\x8\0\xc8\1"), 0, 0},
        {IMAGE_NONE, BYTES_LIT("\xff\xd8\xff\xe0\xff\xff\xff\xc0\0\x11\x8\0\xc8\1\x90"), 0, 0},
        {IMAGE_WEBP, BYTES_LIT("RIFF\0\0\0\0WEBPVP8 \0\0\0\0\0\0\0\x9d\1\x2a\x90\1\xc8\0"), 400, 200},
        {IMAGE_WEBP, BYTES_LIT("RIFF\0\0\0\0WEBPVP8L\0\0\0\0\x2f\x8f\xc1\x31\0\0\0\0\0\0"), 400, 200},
        {IMAGE_WEBP, BYTES_LIT("RIFF\0\0\0\0WEBPVP8X\0\0\0\0\0\0\0\0\x8f\1\0\xc7\0\0"), 400, 200},
        {IMAGE_NONE, BYTES_LIT("RIFF\0\0\0\0WEBPVP8X\0\0\0\0\0\0\0\0\x8f\1\0\xc7\0"), 0, 0},
        {IMAGE_NONE, BYTES_LIT("<svg width='400' height='200' xmlns='http://www.w3.org/2000/svg'/>"), 0, 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(heads); i++) {
        uint32_t width, height;
        enum image_format f = image_probe(heads[i].data, &width, &height);
        if (f != heads[i].format || (f != IMAGE_NONE && (width != heads[i].width || height != heads[i].height)))
            fail_msg("head %zu: %d, %u x %u", i, (int)f, width, height);
    }
}

#define SOF(components) "\xff\xc0\0\x11\x8\0\xc8\1\x90" components
#define EXIF_HEAD "\xff\xe1\0\x22" "Exif\0\0"
#define EXIF_6 EXIF_HEAD "II*\0\x08\0\0\0" "\1\0" "\x12\1\3\0\1\0\0\0\6\0\0\0" "\0\0\0\0"
#define PROFILE "\xff\xe2\0\x14ICC_PROFILE\0\1\1rgb!"

static void test_marks(void **)
{
    static const struct {
        struct bytes data;
        uint32_t orientation;
        bool colours;
    } rows[] = {
        {BYTES_LIT("\xff\xd8" EXIF_6 PROFILE SOF("\3")), 6, true},
        {BYTES_LIT("\xff\xd8" PROFILE "\xff" EXIF_6 SOF("\3")), 6, true},
        {BYTES_LIT("\xff\xd8" EXIF_HEAD "MM\0*\0\0\0\x08" "\0\1" "\1\x12\0\3\0\0\0\1\0\3\0\0" "\0\0\0\0" SOF("\3")), 3, false},
        {BYTES_LIT("\xff\xd8" EXIF_6 PROFILE SOF("\1")), 6, false},
        {BYTES_LIT("\xff\xd8" EXIF_6 PROFILE SOF("\4")), 6, false},
        {BYTES_LIT("\xff\xd8" EXIF_6 PROFILE), 6, false},
        {BYTES_LIT("\xff\xd8" EXIF_HEAD "II*\0\x08\0\0\0" "\1\0" "\x12\1\3\0\1\0\0\0\x9\0\0\0" "\0\0\0\0" SOF("\3")), 1, false},
        {BYTES_LIT("\xff\xd8" EXIF_HEAD "II*\0\xff\xff\xff\xff" "\1\0" "\x12\1\3\0\1\0\0\0\6\0\0\0" "\0\0\0\0" SOF("\3")), 1, false},
        {BYTES_LIT("\xff\xd8" "\xff\xe1\xff\xff" "Exif\0\0II*\0" SOF("\3")), 1, false},
        {BYTES_LIT(PNG_HEAD "\0\0\1\x90\0\0\0\xc8"), 1, false},
        {BYTES_NONE, 1, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct image_marks m = image_marks_of(rows[i].data);
        bool whole = m.colours.n == sizeof PROFILE - 1 && memcmp(m.colours.p, PROFILE, m.colours.n) == 0;
        if (m.orientation != rows[i].orientation || (rows[i].colours ? !whole : m.colours.n != 0))
            fail_msg("row %zu: %u, %zu bytes", i, m.orientation, m.colours.n);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sizes),
        cmocka_unit_test(test_every_plan_is_inside),
        cmocka_unit_test(test_heads),
        cmocka_unit_test(test_marks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
