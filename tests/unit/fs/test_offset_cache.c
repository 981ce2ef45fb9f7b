/* The directory offsets of an exported mount, and which of them its cache keeps. */
#include "tests/unit/net/unit.h"

#include <stdio.h>

#include "gateway/fs/base/format.h"
#include "gateway/fs/mount/offset_cache.h"

#define NAMES_BEYOND_CACHE (OFFSET_CACHE_BYTES / FS_NAME_MAX)

static uint64_t add(struct offset_cache *c, const char *name, bool is_preferred)
{
    uint64_t offset = name_offset(FS_ROOT_ID, bytes_str(name));

    offset_cache_add(c, offset, name, is_preferred);
    return offset;
}

static void fill(struct offset_cache *c, bool is_preferred)
{
    char name[FS_NAME_MAX + 1];

    for (unsigned i = 0; i < NAMES_BEYOND_CACHE; i++) {
        snprintf(name, sizeof name, "%0*u", (int)FS_NAME_MAX, i);
        (void)add(c, name, is_preferred);
    }
}

/* The hash is that of `openssl mac -macopt size:8 -macopt hexkey:00000000010000000000000000000000 SIPHASH`. */
static void test_offsets_never_change(void **)
{
    assert_int_equal(name_offset(FS_ROOT_ID, bytes_str("h.txt")), 3 + (UINT64_C(0xf358f0a0687d17a4) >> 2));
}

static void test_preferred_names_outlast_others(void **)
{
    struct offset_cache *c = offset_cache_new();

    assert_non_null(c);
    uint64_t preferred = add(c, "preferred", true);
    uint64_t ordinary = add(c, "ordinary", false);

    (void)add(c, "preferred", false);
    assert_string_equal(offset_cache_find(c, FS_ROOT_ID, ordinary), "ordinary");
    assert_null(offset_cache_find(c, FS_ROOT_ID + 1, ordinary));
    fill(c, false);
    assert_null(offset_cache_find(c, FS_ROOT_ID, ordinary));
    assert_string_equal(offset_cache_find(c, FS_ROOT_ID, preferred), "preferred");
    fill(c, true);
    assert_null(offset_cache_find(c, FS_ROOT_ID, preferred));
    (void)add(c, "ordinary", false);
    assert_non_null(offset_cache_find(c, FS_ROOT_ID, ordinary));
    offset_cache_free(c);
}

static void test_cached_name_is_reused(void **)
{
    struct offset_cache *c = offset_cache_new();

    assert_non_null(c);
    uint64_t offset = add(c, "name", false);
    const char *copy = offset_cache_find(c, FS_ROOT_ID, offset);

    (void)add(c, "name", true);
    fill(c, false);
    assert_ptr_equal(offset_cache_find(c, FS_ROOT_ID, offset), copy);
    offset_cache_add(c, offset, "collision", false);
    assert_null(offset_cache_find(c, FS_ROOT_ID, offset));
    offset_cache_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_offsets_never_change),
        cmocka_unit_test(test_preferred_names_outlast_others),
        cmocka_unit_test(test_cached_name_is_reused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
