/* The leader's rules for a journal's lease, at given times. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/journals/lease.h"
#include "needle/err.h"

enum { HOLDER = 1, OTHER = 2, LEASE_MS = 2000, INHERITED_MS = 1000 };

static struct journal_register reg;
static struct lease lease;

static int setup(void **)
{
    reg = (struct journal_register){.id = 7, .epoch = 1, .holder = HOLDER, .lease_ms = LEASE_MS};
    lease = (struct lease){0};
    lease_reset(&lease, &reg, INHERITED_MS);
    return 0;
}

static void a_new_leader_assumes_a_renewal(void **)
{
    assert_int_equal(lease_renew(&lease, &reg, true, 0), 0); /* this must not shorten it */
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, INHERITED_MS + LEASE_MS - 1), DFS_EBUSY);
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, INHERITED_MS + LEASE_MS), 0);
}

static void only_a_confirmed_leader_renews(void **)
{
    assert_int_equal(lease_renew(&lease, &reg, false, 9000), DFS_EAGAIN);
    assert_int_equal(lease_left_ms(&lease, &reg, 9000), 0);
    assert_int_equal(lease_renew(&lease, &reg, true, 9000), 0); /* an ended lease resumes if nobody has taken the journal */
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, 9000 + LEASE_MS - 1), DFS_EBUSY);
    assert_int_equal(lease_renew(&lease, &reg, true, 9000 + LEASE_MS - 1), 0);
}

static void a_proposed_take_stops_renewals_until_it_is_settled(void **)
{
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, 9000), 0);
    uint64_t before_barrier = lease.takes_proposed;

    assert_int_equal(lease_renew(&lease, &reg, true, 900000), DFS_EBUSY);
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, 900000), 0);
    lease_settle_takes(&lease, before_barrier);
    assert_int_equal(lease_renew(&lease, &reg, true, 900000), DFS_EBUSY);
    lease_settle_takes(&lease, lease.takes_proposed);
    assert_int_equal(lease_renew(&lease, &reg, true, 900000), 0);
}

static void an_old_barrier_does_not_settle_a_take_of_the_next_epoch(void **)
{
    assert_int_equal(lease_begin_take(&lease, &reg, HOLDER, false, 0), 0); /* a restarted holder does not wait */
    uint64_t before_barrier = lease.takes_proposed;

    reg.epoch++;
    lease_reset(&lease, &reg, INHERITED_MS);
    assert_int_equal(lease_renew(&lease, &reg, true, 0), 0);
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, 9000), 0);
    lease_settle_takes(&lease, before_barrier);
    assert_int_equal(lease_renew(&lease, &reg, true, 9000), DFS_EBUSY);
}

static void a_released_journal_is_taken_at_once(void **)
{
    reg.holder = 0;
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, false, 0), 0);
}

static void a_forced_take_waits_for_the_lease(void **)
{
    const uint64_t end_ms = 5000 + LEASE_MS;

    assert_int_equal(lease_renew(&lease, &reg, true, 5000), 0);
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, true, 5001), DFS_EBUSY);
    assert_int_equal(lease_renew(&lease, &reg, true, 5002), DFS_EBUSY);
    assert_int_equal(lease_begin_take(&lease, &reg, OTHER, true, end_ms - 1), DFS_EBUSY);
    assert_int_equal(lease_renew(&lease, &reg, true, end_ms + LEASE_FORCE_MS - 1), DFS_EBUSY);
    assert_int_equal(lease_renew(&lease, &reg, true, end_ms + LEASE_FORCE_MS), 0); /* the taker has given up */
}

static void requests_are_delivered_once_and_expire(void **)
{
    struct journal_request out[JOURNAL_REQUESTS_MAX];

    for (uint64_t i = 0; i < 2 * JOURNAL_REQUESTS_MAX + 2; i++)
        lease_add_request(&lease, &(struct journal_request){JOURNAL_REQUEST_RESIZE, .value = i / 2}, 0);
    assert_int_equal(lease_take_requests(&lease, 0, out), JOURNAL_REQUESTS_MAX);
    assert_int_equal(out[JOURNAL_REQUESTS_MAX - 1].value, JOURNAL_REQUESTS_MAX - 1);
    assert_int_equal(lease_take_requests(&lease, 0, out), 0);

    lease_add_request(&lease, &(struct journal_request){JOURNAL_REQUEST_UNPIN, .name = "old"}, 0);
    lease_add_request(&lease, &(struct journal_request){JOURNAL_REQUEST_UNPIN, .name = "new"}, 1);
    assert_int_equal(lease_take_requests(&lease, LEASE_REQUEST_MS, out), 1);
    assert_string_equal(out[0].name, "new");

    lease_add_request(&lease, &(struct journal_request){JOURNAL_REQUEST_UNPIN, .name = "old"}, 0);
    lease_reset(&lease, &reg, INHERITED_MS);
    assert_int_equal(lease_take_requests(&lease, 0, out), 0);
}

#define TEST(f) cmocka_unit_test_setup(f, setup)

static void a_holder_that_its_relay_has_left_gets_one_more_renewal(void **)
{
    const struct gateway_name old = {.id = 7, .connection = 1}, moved = {.id = 7, .connection = 2};
    const struct gateway_name other = {.id = 8, .connection = 1};
    uint64_t end_ms = INHERITED_MS + LEASE_MS + LEASE_MOVE_MS;

    lease_note_move(&lease, &moved, 0);
    assert_false(lease_is_abandoned(&lease, &old, 1));
    assert_true(lease_is_abandoned(&lease, &old, 3000)); /* unless it asks too late */
    lease_note_client(&lease, &old);
    assert_true(lease_is_abandoned(&lease, &old, end_ms - 1));
    assert_false(lease_is_abandoned(&lease, &old, end_ms)); /* the other gateway has given up */
    assert_false(lease_is_abandoned(&lease, &other, 1));    /* the other side of a migration */
    assert_false(lease_is_abandoned(&lease, &moved, 1));
    lease_note_client(&lease, &moved);
    assert_int_equal(lease.move.until_ms, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_leader_assumes_a_renewal),
        TEST(only_a_confirmed_leader_renews),
        TEST(a_proposed_take_stops_renewals_until_it_is_settled),
        TEST(an_old_barrier_does_not_settle_a_take_of_the_next_epoch),
        TEST(a_released_journal_is_taken_at_once),
        TEST(a_forced_take_waits_for_the_lease),
        TEST(a_holder_that_its_relay_has_left_gets_one_more_renewal),
        TEST(requests_are_delivered_once_and_expire),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
