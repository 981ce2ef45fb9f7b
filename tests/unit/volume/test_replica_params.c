/* The request target that is sent to a replica carries all that the primary decided. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "volume/base/stamps.h"
#include "volume/replica/replica_params.h"

static struct needle sample(void)
{
    struct needle n = {
        .flags = NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED | NEEDLE_HAS_TTL | NEEDLE_HAS_PAIRS | NEEDLE_COMPRESSED,
        .name = BYTES_LIT("a \"b\".txt"),
        .mime = BYTES_LIT("text/plain"),
        .pairs = BYTES_LIT("{\"Color\":\"red\",\"Shape\":\"ro\\u00fcnd\",\"Bad\":\"a\\r\\nX-Evil: 1\"}"),
        .last_modified_s = 1500000000,
        .ttl = {5, TTL_DAY},
    };
    return n;
}

static void test_target(void **)
{
    char out[REPLICA_TARGET_MAX];
    struct fid fid = {.volume_id = 3, .key = 1, .cookie = 0x637037d6};
    struct needle n = sample();
    size_t len = replica_target(&fid, &n, &(struct replica_params){.durability = DURABILITY_GROUP, .stamp_ns = 77}, out);
    assert_string_equal(out, "/3,01637037d6?type=replicate&ts_ns=77&fsync=true&ts=1500000000&ttl=5d");
    assert_int_equal(len, strlen(out));
    n.flags |= NEEDLE_CHUNK_MANIFEST;
    replica_target(&fid, &n, &(struct replica_params){.stamp_ns = 77, .explicit_ts = true}, out);
    assert_string_equal(out, "/3,01637037d6?type=replicate&ts_ns=77&ts=1500000000&ttl=5d&cm=true&ts_given=true");
    replica_target(&fid, NULL, &(struct replica_params){.durability = DURABILITY_PACED, .stamp_ns = 78}, out);
    assert_string_equal(out, "/3,01637037d6?type=replicate&ts_ns=78&paced=true");
}

static const char *parse(const char *query, bool replicate, struct replica_params *out)
{
    struct http_params p;

    http_params_init(&p);
    assert_int_equal(http_params_parse(&p, bytes_str(query)), 0);
    const char *wrong = replica_params_parse(&p, replicate, out);
    http_params_release(&p);
    return wrong;
}

/* The longest that there is fits, and the other end reads the same; of a client it believes the durability alone. */
static void test_both_ends(void **)
{
    char out[REPLICA_TARGET_MAX], again[REPLICA_TARGET_MAX];
    struct fid fid = {.volume_id = UINT32_MAX, .key = UINT64_MAX, .cookie = UINT32_MAX};
    struct needle n = sample();
    struct needle_undo undo = {{UINT64_MAX, UINT64_MAX - 1, UINT64_MAX - 2, UINT64_MAX - 3}, 4, true, UINT64_MAX - 4};
    struct replica_params all = {DURABILITY_GROUP, STAMP_MAX_NS, 0, UINT32_MAX, 0, UINT32_MAX, true, true, true, true, false, undo,
                                 {0}, {CLAIM_CHECKPOINT, UINT64_MAX}}, got;

    n.flags |= NEEDLE_CHUNK_MANIFEST;
    n.last_modified_s = UINT64_MAX;
    assert_in_range(replica_target(&fid, &n, &all, out), 1, sizeof out - 1);
    assert_null(parse(strchr(out, '?') + 1, true, &got));
    assert_true(got.generation == UINT32_MAX && got.relayed && got.with_chunks && got.any_cookie && got.undo.of_delete);
    assert_int_equal(got.waited_ms, UINT32_MAX);
    assert_true(got.undo.count == 4 && got.undo.before_ns == undo.before_ns);
    replica_target(&fid, &n, &got, again);
    assert_string_equal(again, out);
    assert_null(parse(strchr(out, '?') + 1, false, &got));
    replica_target(&fid, NULL, &got, again);
    assert_string_equal(strchr(again, '&'), "&ts_ns=0&fsync=true&reserve=true&remaining=18446744073709551615");
}

static void test_rejections(void **)
{
    static const char *const bad[] = {"undo_ns=1,2,3,4,5", "undo_ns=x", "undo_ns=1,,2", "undo_ns=1&before_ns=-1", "gen=4294967296",
                                      "gen=x", "to=x", "to=4294967296", "ts_ns=18446744073709551615", "waited_ms=4294967296"};
    struct replica_params got;

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert_non_null(parse(bad[i], true, &got));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_target),
        cmocka_unit_test(test_both_ends),
        cmocka_unit_test(test_rejections),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
