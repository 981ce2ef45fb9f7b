/* Chunk manifests: what is taken, what is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <string.h>

#include "needle/err.h"
#include "volume/write/manifest_check.h"
#include "net/gzip.h"

static int parse(const char *json, struct manifest *m)
{
    return manifest_parse(bytes_str(json), m);
}

static void test_good(void **)
{
    struct manifest m;
    assert_int_equal(parse("{\"name\":\"big.txt\",\"mime\":\"text/plain\",\"size\":11,\"chunks\":["
                           "{\"fid\":\"5,1700000002\",\"offset\":6,\"size\":5},{\"fid\":\"4,1600000001\",\"offset\":0,\"size\":6}]}", &m), 0);
    assert_string_equal(m.name, "big.txt");
    assert_string_equal(m.mime, "text/plain");
    assert_int_equal(m.size, 11);
    assert_int_equal(m.count, 2);
    assert_int_equal(m.chunks[0].fid.volume_id, 4); /* by offset */
    assert_int_equal(m.chunks[0].bytes, 6);
    assert_int_equal(m.chunks[1].fid.volume_id, 5);
    assert_int_equal(m.chunks[1].offset, 6);
    manifest_release(&m);

    assert_int_equal(parse("{\"chunks\":[]}", &m), 0); /* an empty file */
    assert_int_equal(m.size, 0);
    assert_string_equal(m.name, "");
    manifest_release(&m);
}

#define CHUNK(rest) "{\"fid\":\"4,1600000001\"," rest "}"

/* What does not tile a file is chunks one after another, as for SeaweedFS. */
static void test_laid_out(void **)
{
    static const struct {
        const char *json;
        uint32_t count;
        uint64_t size, second;
    } t[] = {
        {"{\"size\":5000,\"chunks\":[" CHUNK("\"offset\":0,\"size\":10") "]}", 1, 10, 0},
        {"{\"size\":20,\"chunks\":[" CHUNK("\"offset\":13,\"size\":7") "," CHUNK("\"offset\":0,\"size\":10") "]}", 2, 17, 10},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":5") "," CHUNK("\"offset\":4,\"size\":6") "]}", 2, 11, 5},
        {"{\"chunks\":[" CHUNK("\"size\":5") "," CHUNK("\"size\":6") "]}", 2, 11, 5}, /* as listed */
        {"{\"size\":0,\"chunks\":null}", 0, 0, 0},
        {"{}", 0, 0, 0},
    };
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        struct manifest m;
        assert_int_equal(parse(t[i].json, &m), 0);
        assert_int_equal(m.count, t[i].count);
        assert_int_equal(m.size, t[i].size);
        if (m.count == 2)
            assert_int_equal(m.chunks[1].offset, t[i].second);
        manifest_release(&m);
    }
}

/* What a client may send as a chunk list, and what it is told of one that cannot be what it meant. */
static void test_sent(void **)
{
    static const char *const good[] = {
        "{\"name\":\"a\",\"mime\":\"b/c\",\"size\":16,\"chunks\":["
         CHUNK("\"offset\":10,\"size\":6") "," CHUNK("\"offset\":0,\"size\":10") "]}",
        "{\"chunks\":[" CHUNK("\"offset\":0,\"size\":10") "," CHUNK("\"offset\":10,\"size\":0") "]}", /* as SeaweedFS ends full ones */
        "{\"name\":\"none\",\"size\":0,\"chunks\":[]}",
    };
    static const struct {
        const char *json, *why;
    } bad[] = {
        {"\xef\xbb\xbf{\"chunks\":[]}", "byte order mark"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":1") ",]}", "line 1"},
        {"{\"chunks\":[]} more", "line 1"},
        {"{\"chunks\":[],\"chunks\":[]}", "duplicate"},
        {"", "line"}, {"no list", "line 1"}, {"{}", "no 'chunks'"}, {"[]", "no 'chunks'"}, {"{\"chunks\":{}}", "no 'chunks'"},
        {"{\"chunks\":[7]}", "not an object"}, {"{\"chunks\":[{\"offset\":0,\"size\":1}]}", "fid is missing"},
        {"{\"chunks\":[{\"fid\":\"4,x\",\"offset\":0,\"size\":1}]}", "not a file id"},
        {"{\"chunks\":[" CHUNK("\"offset\":0") "]}", "size is missing"},
        {"{\"chunks\":[" CHUNK("\"offset\":\"0\",\"size\":1") "]}", "offset is not a whole number"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":1.5") "]}", "size is not a whole number"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":-1") "]}", "negative"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":99999999999999999999") "]}", "line 1"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":9223372036854775807") ","
          CHUNK("\"offset\":9223372036854775807,\"size\":1") "]}", "maximum file size"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":5") "," CHUNK("\"offset\":4,\"size\":6") "]}", "overlap"},
        {"{\"chunks\":[" CHUNK("\"offset\":0,\"size\":5") "," CHUNK("\"offset\":6,\"size\":6") "]}", "missing"},
        {"{\"chunks\":[" CHUNK("\"offset\":1,\"size\":5") "]}", "missing"},
        {"{\"size\":4,\"chunks\":[" CHUNK("\"offset\":0,\"size\":5") "]}", "4 bytes"},
        {"{\"size\":\"5\",\"chunks\":[" CHUNK("\"offset\":0,\"size\":5") "]}", "size is not a whole number"},
        {"{\"name\":7,\"chunks\":[]}", "name is not a string"},
    };
    char why[MANIFEST_WHY_MAX], packed[512];
    size_t n;
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        assert_int_equal(manifest_check(bytes_str(good[i]), false, why), 0);
        assert_int_equal(gzip_compress(bytes_str(good[i]), 6, packed, sizeof packed, &n), 0);
        assert_int_equal(manifest_check(bytes_of(packed, n), true, why), 0);
        assert_int_equal(manifest_check(bytes_of(packed, n), false, why), DFS_EINVAL);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(manifest_check(bytes_str(bad[i].json), false, why), DFS_EINVAL);
        if (strstr(why, bad[i].why) == NULL)
            fail_msg("%s: told '%s', not '%s'", bad[i].json, why, bad[i].why);
    }
}

static void test_bad(void **)
{
    static const struct {
        int rc;
        const char *json;
    } bad[] = {
        {DFS_EPROTO, ""}, {DFS_EPROTO, "[]"}, {DFS_EPROTO, "{"}, {DFS_EPROTO, "null"}, {DFS_EPROTO, "17"},
        {DFS_EPROTO, "{\"chunks\":3}"},
        {DFS_EPROTO, "{\"size\":\"10\",\"chunks\":[]}"},
        {DFS_EPROTO, "{\"chunks\":[" CHUNK("\"offset\":\"0\",\"size\":1") "]}"},
        {DFS_EPROTO, "{\"chunks\":[" CHUNK("\"offset\":0,\"size\":1e30") "]}"},
        {DFS_ECORRUPT, "{\"chunks\":[{\"fid\":\"zz\",\"offset\":0,\"size\":1}]}"},
        {DFS_ECORRUPT, "{\"chunks\":[{\"offset\":0,\"size\":1}]}"},
        {DFS_ECORRUPT, "{\"chunks\":[" CHUNK("\"offset\":0,\"size\":-1") "]}"},
        {DFS_ECORRUPT, "{\"chunks\":[" CHUNK("\"offset\":-5,\"size\":1") "]}"},
        {DFS_ECORRUPT, "{\"chunks\":[" CHUNK("\"offset\":0,\"size\":9223372036854775807") ","
                       CHUNK("\"offset\":1,\"size\":9223372036854775807") "]}"},
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct manifest m;
        memset(&m, 0x5a, sizeof m);
        assert_int_equal(parse(bad[i].json, &m), bad[i].rc);
        assert_int_equal(m.count, 0x5a5a5a5a); /* untouched */
    }
}

static void test_compressed(void **)
{
    const char *json = "{\"name\":\"z\",\"size\":1,\"chunks\":[{\"fid\":\"4,1600000001\",\"offset\":0,\"size\":1}]}";
    char out[512];
    size_t n;
    struct manifest m;
    assert_int_equal(gzip_compress(bytes_str(json), 6, out, sizeof out, &n), 0);
    assert_int_equal(manifest_parse_stored(bytes_of(out, n), true, &m), 0);
    assert_string_equal(m.name, "z");
    manifest_release(&m);
    assert_int_not_equal(manifest_parse_stored(bytes_of(out, n), false, &m), 0);
    assert_int_not_equal(manifest_parse_stored(bytes_of(out, n - 9), true, &m), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),
        cmocka_unit_test(test_laid_out), cmocka_unit_test(test_sent),
        cmocka_unit_test(test_bad),
        cmocka_unit_test(test_compressed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
