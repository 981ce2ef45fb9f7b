/* When the failed writes to a peer count against it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "needle/err.h"
#include "volume/sets/write_evidence.h"

static void note(struct write_evidence *e, enum write_target target, int rc, uint64_t sent_ms, uint64_t ended_ms)
{
    write_evidence_note(e, &(struct write_outcome){.target = target, .rc = rc, .sent_ms = sent_ms, .ended_ms = ended_ms});
}

static void time_out_twice(struct write_evidence *e)
{
    note(e, WRITE_TO_DATA, DFS_ETIMEOUT, 1000, 3500);
    note(e, WRITE_TO_DATA, DFS_ETIMEOUT, 5500, 8000);
}

static void test_another_peer_must_store_the_same_kind(void **)
{
    struct write_evidence peer = {0}, other = {0};

    note(&other, WRITE_TO_DATA, 0, 900, 910);
    time_out_twice(&peer);
    note(&other, WRITE_TO_JOURNAL, 0, 5500, 5510);
    note(&peer, WRITE_TO_JOURNAL, 0, 5500, 5510);
    assert_false(write_evidence_blames(&peer, &other, WRITE_TO_DATA, 8000));
    assert_false(write_evidence_blames(&peer, &peer, WRITE_TO_DATA, 8000));
    note(&other, WRITE_TO_DATA, 0, 5500, 5510);
    assert_true(write_evidence_blames(&peer, &other, WRITE_TO_DATA, 8000));
    note(&other, WRITE_TO_DATA, DFS_ETIMEOUT, 5600, 8100);
    assert_false(write_evidence_blames(&peer, &other, WRITE_TO_DATA, 8100));
}

static void test_single_and_distant_failures_do_not_count(void **)
{
    struct write_evidence peer = {0}, other = {0};

    note(&other, WRITE_TO_DATA, 0, 1000, 1010);
    note(&peer, WRITE_TO_DATA, DFS_ETIMEOUT, 1000, 30000);
    note(&peer, WRITE_TO_DATA, DFS_ETIMEOUT, 1100, 30100);
    assert_false(write_evidence_blames(&peer, &other, WRITE_TO_DATA, 30100));
    note(&other, WRITE_TO_DATA, 0, 60000, 60010);
    note(&peer, WRITE_TO_DATA, DFS_EIO, 60000, 60010);
    note(&peer, WRITE_TO_DATA, DFS_EIO, 63000, 63010);
    assert_false(write_evidence_blames(&peer, &other, WRITE_TO_DATA, 63010));
    note(&peer, WRITE_TO_DATA, DFS_EIO, 64000, 64010);
    assert_true(write_evidence_blames(&peer, &other, WRITE_TO_DATA, 64010));
}

static void test_a_stored_write_or_an_excuse_ends_the_failures(void **)
{
    struct write_evidence stores = {0}, excused = {.excused_ms = 2000}, other = {0};

    note(&other, WRITE_TO_DATA, 0, 5500, 5510);
    note(&stores, WRITE_TO_DATA, 0, 2000, 2010);
    time_out_twice(&stores);
    time_out_twice(&excused);
    assert_false(write_evidence_blames(&stores, &other, WRITE_TO_DATA, 8000));
    assert_false(write_evidence_blames(&excused, &other, WRITE_TO_DATA, 8000));
    assert_int_equal(write_evidence_failing_since_ms(&excused, WRITE_TO_DATA, 8000), 5500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_another_peer_must_store_the_same_kind),
        cmocka_unit_test(test_single_and_distant_failures_do_not_count),
        cmocka_unit_test(test_a_stored_write_or_an_excuse_ends_the_failures),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
