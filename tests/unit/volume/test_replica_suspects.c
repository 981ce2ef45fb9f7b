/* A replica that did not answer is left alone for a while, and asked again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "needle/err.h"
#include "volume/base/replica_suspects.h"

static void only_silence_counts(void **)
{
    static const int fine[] = {0, DFS_EUNAVAILABLE, DFS_ESTALE, DFS_EIO, DFS_ECLOSED};
    struct replica_suspects t = {.count = 0};
    uint64_t silent_ms;

    for (size_t i = 0; i < sizeof fine / sizeof fine[0]; i++) {
        replica_suspects_note(&t, "a:1", SUSPECT_DATA, fine[i], 1000, 1001);
        assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, 1002, &silent_ms));
    }
    replica_suspects_note(&t, "a:1", SUSPECT_DATA, DFS_ETIMEOUT, 1000, 3500);
    assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, 3501, &silent_ms));
    assert_int_equal(silent_ms, 2501);
    assert_false(replica_suspects_hold(&t, "b:1", SUSPECT_DATA, 3501, &silent_ms));
    replica_suspects_note(&t, "a:1", SUSPECT_DATA, 0, 3000, 3502);
    assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, 3503, &silent_ms));
}

static void one_finds_out(void **)
{
    struct replica_suspects t = {.count = 0};
    uint64_t silent_ms, now = 3500;

    replica_suspects_note(&t, "a:1", SUSPECT_DATA, DFS_ETIMEOUT, 1000, now);
    for (int round = 0; round < 3; round++) {
        assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now + REPLICA_PROBE_MS - 1, &silent_ms));
        now += REPLICA_PROBE_MS;
        assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now, &silent_ms));
        replica_suspects_note_sent(&t, "a:1", SUSPECT_DATA, now);
        assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now, &silent_ms));
        now += 2500;
        replica_suspects_note(&t, "a:1", SUSPECT_DATA, DFS_ETIMEOUT, now - 2500, now);
        assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now, &silent_ms));
        assert_int_equal(silent_ms, now - 1000);
    }
}

/* A write needs both peers, whose probes become due at different moments. */
static void a_probe_stays_due_until_it_is_sent(void **)
{
    struct replica_suspects t = {.count = 0};
    uint64_t silent_ms, first_ms = 3500, second_ms = 4000;

    replica_suspects_note(&t, "a:1", SUSPECT_DATA, DFS_ETIMEOUT, 1000, first_ms);
    replica_suspects_note(&t, "b:1", SUSPECT_DATA, DFS_ETIMEOUT, 1500, second_ms);
    for (uint64_t now = second_ms; now <= second_ms + REPLICA_PROBE_MS; now += 50) {
        assert_int_equal(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now, &silent_ms), now < first_ms + REPLICA_PROBE_MS);
        assert_int_equal(replica_suspects_hold(&t, "b:1", SUSPECT_DATA, now, &silent_ms), now < second_ms + REPLICA_PROBE_MS);
    }
    replica_suspects_note_sent(&t, "c:1", SUSPECT_DATA, second_ms);
    assert_false(replica_suspects_has(&t, "c:1"));
}

/* Nobody wrote for a while: it may have been back for long, so no write is refused on its account. */
static void old_news_do_not_count(void **)
{
    struct replica_suspects t = {.count = 0};
    uint64_t silent_ms, now = 3500;

    replica_suspects_note(&t, "a:1", SUSPECT_DATA, DFS_ETIMEOUT, 1000, now);
    now += REPLICA_PROBE_MS;
    assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now, &silent_ms));
    replica_suspects_note_sent(&t, "a:1", SUSPECT_DATA, now);
    assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now + 1, &silent_ms));
    now += REPLICA_SUSPECT_MS;
    for (int i = 0; i < 5; i++)
        assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, now, &silent_ms));
}

static void no_more_than_fit(void **)
{
    struct replica_suspects t = {.count = 0};
    uint64_t silent_ms;
    char url[32];

    for (unsigned i = 0; i < REPLICA_SUSPECTS_MAX + 3; i++) {
        snprintf(url, sizeof url, "host%u:8080", i);
        replica_suspects_note(&t, url, SUSPECT_DATA, DFS_ETIMEOUT, 1000 + i, 4000);
    }
    assert_int_equal(t.count, REPLICA_SUSPECTS_MAX);
    assert_false(replica_suspects_hold(&t, "host2:8080", SUSPECT_DATA, 4001, &silent_ms)); /* the longest silent were forgotten */
    assert_true(replica_suspects_hold(&t, "host3:8080", SUSPECT_DATA, 4001, &silent_ms));
    assert_true(replica_suspects_hold(&t, url, SUSPECT_DATA, 4001, &silent_ms));
}

static void test_an_array_does_not_condemn_the_ssd(void **)
{
    struct replica_suspects t = {.count = 0};
    uint64_t silent_ms;

    replica_suspects_note(&t, "a:1", SUSPECT_DATA, DFS_ETIMEOUT, 1000, 3500);
    assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_JOURNAL, 3501, &silent_ms));
    replica_suspects_note(&t, "a:1", SUSPECT_JOURNAL, 0, 3501, 3502);
    assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_DATA, 3503, &silent_ms));
    replica_suspects_note(&t, "a:1", SUSPECT_SERVER, DFS_ETIMEOUT, 3000, 4000);
    assert_true(replica_suspects_hold(&t, "a:1", SUSPECT_JOURNAL, 4001, &silent_ms));
    assert_false(replica_suspects_hold(&t, "a:1", SUSPECT_JOURNAL, 4000 + REPLICA_SERVER_PROBE_MS, &silent_ms));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_array_does_not_condemn_the_ssd),
        cmocka_unit_test(only_silence_counts),
        cmocka_unit_test(one_finds_out),
        cmocka_unit_test(a_probe_stays_due_until_it_is_sent),
        cmocka_unit_test(old_news_do_not_count),
        cmocka_unit_test(no_more_than_fit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
