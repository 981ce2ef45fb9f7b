/* needle/erasure/code.c: every pattern of lost shards, and the same parity as SeaweedFS. */
#include "needle_test.h"

#include "needle/erasure/code.h"

/* Long enough for isa-l's vector code, and no multiple of its width. */
#define BYTES 77u

struct shards {
    uint8_t bytes[ERASURE_SHARDS_MAX][BYTES];
};

static void run(const struct erasure_coder *coder, struct shards *s)
{
    uint8_t *pointers[ERASURE_SHARDS_MAX];

    for (unsigned i = 0; i < ERASURE_SHARDS_MAX; i++)
        pointers[i] = ((coder->sources | coder->targets) >> i & 1) != 0 ? s->bytes[i] : NULL;
    erasure_coder_run(coder, pointers, BYTES);
}

static struct shards encoded(struct erasure_code code, uint64_t *seed)
{
    struct erasure_coder coder;
    struct shards s = {0};

    rnd_fill(seed, s.bytes, code.data * BYTES);
    erasure_coder_init_parity(&coder, code);
    run(&coder, &s);
    return s;
}

static void check_loss(struct erasure_code code, const struct shards *whole, uint32_t lost)
{
    struct erasure_coder coder;
    struct shards s = *whole;
    int rc = erasure_coder_init(&coder, code, ~lost, lost);

    assert_int_equal(rc, __builtin_popcount(lost) <= code.parity ? 0 : DFS_EUNAVAILABLE);
    if (rc != 0)
        return;
    assert_int_equal(__builtin_popcount(coder.sources), code.data);
    for (unsigned i = 0; i < erasure_code_shards(code); i++)
        if ((lost >> i & 1) != 0)
            memset(s.bytes[i], 0xee, BYTES);
    run(&coder, &s);
    if (memcmp(&s, whole, sizeof s) != 0)
        fail_msg("%u+%u does not restore the shards %#x", code.data, code.parity, lost);
}

static void test_every_loss_up_to_10_plus_4(void **)
{
    uint64_t seed = test_seed();

    for (uint8_t k = 2; k <= 10; k++)
        for (uint8_t m = 1; m <= 4; m++) {
            struct erasure_code code = {k, m};
            struct shards whole = encoded(code, &seed);

            for (uint32_t lost = 0; lost <= erasure_all_mask(code); lost++)
                check_loss(code, &whole, lost);
        }
}

static void test_random_losses_of_all_codes(void **)
{
    uint64_t seed = test_seed();

    for (unsigned k = 2; k < ERASURE_SHARDS_MAX; k++)
        for (unsigned m = 1; k + m <= ERASURE_SHARDS_MAX; m++) {
            struct erasure_code code = {(uint8_t)k, (uint8_t)m};
            struct shards whole = encoded(code, &seed);

            for (int round = 0; round < 8; round++) {
                uint32_t lost = 0;

                while (__builtin_popcount(lost) < code.parity)
                    lost |= 1u << rnd_below(&seed, k + m);
                check_loss(code, &whole, lost);
            }
        }
}

static void test_only_wanted_shards_are_written(void **)
{
    struct erasure_coder coder;

    assert_int_equal(erasure_coder_init(&coder, (struct erasure_code){2, 3}, 0x1c, 0x05), 0);
    assert_int_equal(coder.sources, 0x0c);
    assert_int_equal(coder.targets, 0x01);
}

/* The file has the same range of each of the 14 shard files that SeaweedFS 4.48 made of a volume with random files. */
static void test_parity_is_that_of_seaweedfs(void **)
{
    struct bytes file = read_file("tests/fixtures/seaweedfs_stripe.bin");
    struct erasure_coder coder;
    struct shards s = {0};

    assert_int_equal(file.n, 14 * BYTES);
    memcpy(s.bytes, file.p, 10 * BYTES);
    erasure_coder_init_parity(&coder, (struct erasure_code){10, 4});
    run(&coder, &s);
    assert_memory_equal(s.bytes, file.p, file.n);
    free((void *)file.p);
}

static void test_limits(void **)
{
    static const uint64_t good[][2] = {{2, 1}, {4, 2}, {10, 4}, {23, 1}, {2, 22}};
    static const uint64_t bad[][2] = {{1, 1}, {4, 0}, {24, 1}, {2, 23}, {260, 2}, {4, UINT64_MAX - 1}};
    struct erasure_code code;

    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_int_equal(erasure_code_make(good[i][0], good[i][1], &code), 0);
        assert_true(code.data == good[i][0] && code.parity == good[i][1]);
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(erasure_code_make(bad[i][0], bad[i][1], &code), DFS_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_loss_up_to_10_plus_4),
        cmocka_unit_test(test_random_losses_of_all_codes),
        cmocka_unit_test(test_only_wanted_shards_are_written),
        cmocka_unit_test(test_parity_is_that_of_seaweedfs),
        cmocka_unit_test(test_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
