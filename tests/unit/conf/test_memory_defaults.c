/* The defaults of caches and buffers on machines and in containers of various sizes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "conf/config.h"
#include "conf/memory_defaults.h"

#define NO_LIMIT (UINT64_MAX >> 20)

static void defaults_follow_the_memory(void **)
{
    static const struct {
        uint64_t machine_mb, limit_mb;
        uint64_t s3_cache_mb, fs_cache_mb, volume_pool_mb, s3_pool_mb;
    } cases[] = {
        {0, NO_LIMIT, 24, 64, 128, 256}, /* the size is unknown */
        {2048, NO_LIMIT, 24, 64, 128, 256},
        {8192, NO_LIMIT, 792, 448, 128, 256},
        {262144, NO_LIMIT, 32536, 16320, 1024, 2048},
        {262144, 8192, 792, 448, 128, 256},
        {8192, 262144, 792, 448, 128, 256},
        {262144, 192, 6, 12, 24, 24},
        {UINT64_C(1) << 30, NO_LIMIT, 1048576, 1048576, 65536, 1048576}, /* the largest values of the options */
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct config c;

        assert_int_equal(config_init(&c), 0);
        assert_int_equal(memory_defaults_apply(&c, CMD_SERVER, cases[i].machine_mb << 20, cases[i].limit_mb << 20), 0);
        assert_int_equal(c.s3.cache_bytes >> 20, cases[i].s3_cache_mb);
        assert_int_equal(c.fs.cache_bytes >> 20, cases[i].fs_cache_mb);
        assert_int_equal(c.volume.pool_bytes >> 20, cases[i].volume_pool_mb);
        assert_int_equal(c.s3.service.pool_bytes >> 20, cases[i].s3_pool_mb);
        config_release(&c);
    }
}

static void a_given_value_stays_even_if_it_is_the_usual_default(void **)
{
    struct config c;

    assert_int_equal(config_init(&c), 0);
    assert_int_equal(option_set_in_section(&c, CMD_S3, CMD_S3, "cacheMB", "24", "dfs.ini:1"), 0);
    assert_int_equal(memory_defaults_apply(&c, CMD_S3, UINT64_C(256) << 30, UINT64_MAX), 0);
    assert_int_equal(c.s3.cache_bytes, 24u << 20);
    config_release(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(defaults_follow_the_memory),
        cmocka_unit_test(a_given_value_stays_even_if_it_is_the_usual_default),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
