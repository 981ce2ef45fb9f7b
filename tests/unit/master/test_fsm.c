/* What each entry does to the agreed state, its bounds, and its bytes, which later versions must go on reading. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/raft/fsm.h"
#include "needle/check.h"
#include "needle/err.h"

static struct fsm a;

#define APPLY(...) assert_int_equal(fsm_apply(&a, &(struct entry){__VA_ARGS__}), 0)

static int teardown(void **)
{
    fsm_release(&a);
    return 0;
}

static void numbers_only_rise(void **)
{
    APPLY(ENTRY_IMPORT, .ids = {.key_high_water = 9, .max_volume_id = 8, .term_base = 7, .servers = 6});
    APPLY(ENTRY_KEYS, .ids = {.key_high_water = 1, .servers = 2});
    assert_true(a.ids.key_high_water == 9 && a.ids.max_volume_id == 8 && a.ids.term_base == 7 && a.ids.servers == 2);
    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_MULTI_VOTER);
    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_STATE_FILE);
    assert_int_equal(fsm_apply(&a, &(struct entry){ENTRY_FEATURE, .feature_version = FEATURE_LATEST + 1}), DFS_EVERSION);
    assert_int_equal(a.feature_version, FEATURE_MULTI_VOTER);
}

static void emptied_volumes_are_bounded_and_survive_a_snapshot(void **)
{
    struct codec snapshot = {0};
    uint32_t digest = fsm_digest(&a);

    for (uint32_t serial = 1; serial <= FSM_EMPTIED_MAX; serial++)
        assert_int_equal(fsm_apply(&a, &ENTRY_EMPTIED(100000 - serial, serial)), 0);
    fsm_encode(&a, &snapshot);
    fsm_release(&a);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&snapshot)), 0);
    codec_release(&snapshot);
    assert_int_equal(fsm_apply(&a, &ENTRY_EMPTIED(7, a.emptied_serial + 1)), 0);
    assert_int_equal(a.emptied.count, FSM_EMPTIED_MAX);
    assert_null(id_table_find(&a.emptied, 100000 - 1));
    assert_int_equal(fsm_apply(&a, &ENTRY_EMPTIED(7, 0)), 0);
    assert_null(id_table_find(&a.emptied, 7));
    assert_int_equal(fsm_digest(&a), digest);
}

static void plans_name_places_that_there_are(void **)
{
    APPLY(ENTRY_LOCATION, .location = {.number = 2});
    APPLY(ENTRY_PLAN, .plan = {5, 1, {1}});
    assert_int_equal(a.location_count + a.plan_count, 0);
    APPLY(ENTRY_LOCATION, .location = {.number = 1, .server = "old:1"});
    APPLY(ENTRY_LOCATION, .location = {.number = 1, .server = "new:1"});
    assert_int_equal(a.location_count, 1);
    assert_string_equal(a.locations[0].server, "new:1");
    for (uint32_t id = 1; id <= FSM_PLANS_MAX + 1; id++)
        APPLY(ENTRY_PLAN, .plan = {id, 1, {1}});
    APPLY(ENTRY_MADE, .volume_id = 5);
    APPLY(ENTRY_VOID, .volume_id = 7);
    APPLY(ENTRY_VOID, .volume_id = 7);
    assert_int_equal(a.plan_count, FSM_PLANS_MAX - 2);
    assert_true(fsm_plan(&a, 5) == NULL && fsm_plan(&a, 6) != NULL && fsm_plan(&a, 7) == NULL);
}

static void a_lock_goes_by_its_token(void **)
{
    struct entry e = {ENTRY_LOCK, .lock.token = 1};

    for (uint32_t i = 0; i <= FSM_LOCKS_MAX; i++) {
        snprintf(e.lock.name, sizeof e.lock.name, "%u", i);
        assert_int_equal(fsm_apply(&a, &e), 0);
    }
    assert_int_equal(a.lock_count, FSM_LOCKS_MAX);
    APPLY(ENTRY_LOCK, .lock = {.name = "3", .token = 2});
    APPLY(ENTRY_UNLOCK, .lock = {.name = "3", .token = 1});
    assert_non_null(fsm_lock(&a, "3"));
    APPLY(ENTRY_UNLOCK, .lock = {.name = "3", .token = 2});
    assert_null(fsm_lock(&a, "3"));
}

static void a_newer_entry_is_told_from_a_broken_one(void **)
{
    struct entry e;

    assert_int_equal(entry_decode(BYTES_LIT("\0\5\0\1\0\0\0\4\0\0\1\2"), &e), 0);
    assert_true(e.op == ENTRY_MADE && e.volume_id == 258);
    assert_int_equal(entry_decode(BYTES_LIT("\0\5\0\2\0\0\0\4\0\0\1\2"), &e), DFS_EVERSION);
    assert_int_equal(entry_decode(BYTES_LIT("\1\5\0\1\0\0\0\4\0\0\1\2"), &e), DFS_EVERSION);
    assert_int_equal(entry_decode(BYTES_LIT("\0\5\0\1\0\0\0\3\0\0\1"), &e), DFS_ECORRUPT);
    assert_int_equal(entry_decode(BYTES_LIT("\0\5\0\1\0\0\0\5\0\0\1\2"), &e), DFS_ECORRUPT);
}

static void a_recovered_cluster_names_all_before_it(void **)
{
    static const char first[] = "01234567-89ab-cdef-0123-4567fffe0000";
    char id[] = "01234567-89ab-cdef-0123-4567fffe0000";

    for (int i = 0; i < 3; i++) {
        uuid_make_successor(id);
        assert_true(uuid_succeeds(id, first) && !uuid_succeeds(first, id) && !uuid_succeeds(id, id) && !uuid_succeeds(id, ""));
        assert_true(uuid_continues(id, first) && uuid_continues(id, id) && !uuid_continues(first, id));
        assert_true(uuid_is_same_cluster(id, first) && uuid_is_same_cluster(first, id));
    }
    id[0] = '9';
    assert_false(uuid_succeeds(id, first) || uuid_is_same_cluster(id, first));
}

/* Returns the state that a snapshot of `a` rebuilds; it owns no memory. */
static struct fsm through_a_snapshot(void)
{
    struct codec bytes = {0};
    struct fsm again = {0};

    fsm_encode(&a, &bytes);
    assert_int_equal(fsm_apply_bytes(&again, codec_written(&bytes)), 0);
    codec_release(&bytes);
    return again;
}

static void min_replicas_needs_its_feature_version(void **)
{
    struct entry e;

    assert_int_equal(entry_decode(BYTES_LIT("\0\14\0\1\0\0\0\1\3"), &e), DFS_ECORRUPT);
    assert_int_equal(entry_decode(BYTES_LIT("\0\14\0\1\0\0\0\1\1"), &e), 0);
    assert_int_equal(fsm_apply(&a, &e), 0);
    assert_int_equal(a.min_replicas, MIN_REPLICAS_ALL);
    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_MIN_REPLICAS);
    assert_int_equal(fsm_apply(&a, &e), 0);
    assert_int_equal(through_a_snapshot().min_replicas, MIN_REPLICAS_MAJORITY);
}

static void a_cluster_is_new_until_it_meets_older_data(void **)
{
    uint32_t digest = fsm_digest(&a);

    assert_int_equal(fsm_apply(&a, &ENTRY_CLUSTER_IS_NEW), 0);
    APPLY(ENTRY_VOID, .volume_id = 1);
    assert_true(through_a_snapshot().is_new);
    assert_int_equal(fsm_digest(&a), digest);
    assert_int_equal(fsm_apply(&a, &ENTRY_CLUSTER_IS_NOT_NEW), 0);
    assert_false(through_a_snapshot().is_new);
    a.is_new = true;
    APPLY(ENTRY_KEYS, .ids.unconfirmed = true);
    assert_false(a.is_new);
    a.is_new = true; /* as during -recover */
    assert_false(through_a_snapshot().is_new);
}

static void the_log_records_that_it_may_lack_sets(void **)
{
    uint32_t digest = fsm_digest(&a);

    assert_int_equal(fsm_apply(&a, &ENTRY_MAY_LACK_SETS), 0);
    assert_true(through_a_snapshot().may_lack_sets);
    assert_int_equal(a.location_count, 0);
    assert_int_equal(fsm_digest(&a), digest);
    assert_int_equal(fsm_apply(&a, &ENTRY_LACKS_NO_SETS), 0);
    assert_false(through_a_snapshot().may_lack_sets);
}

static void the_state_of_balancing_is_bounded_and_invisible_to_older_masters(void **)
{
    uint32_t digest = fsm_digest(&a);
    struct codec snapshot = {0};

    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_MODE, BALANCE_MODE_OFF)), 0);
    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_RUN, BALANCE_RUN_CANCELLED)), 0);
    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_MODE, 99)), 0);
    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_RUN, 99)), 0);
    for (uint32_t id = 1; id <= FSM_PINS_MAX + 1; id++)
        assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_PIN, balance_pin_value(id, 7))), 0);
    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_PIN, balance_pin_value(1, 0))), 0);
    assert_int_equal(fsm_digest(&a), digest);
    fsm_encode(&a, &snapshot);
    fsm_release(&a);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&snapshot)), 0);
    codec_release(&snapshot);
    assert_true(a.feature_version == 0 && a.balance.mode == BALANCE_MODE_OFF && a.balance.run == BALANCE_RUN_CANCELLED);
    assert_int_equal(a.balance.pins.count, FSM_PINS_MAX - 1);
    assert_int_equal(((const struct fsm_pin *)id_table_find(&a.balance.pins, 2))->location, 7);
    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_PIN, balance_pin_value(0, 0))), 0);
    assert_int_equal(fsm_apply(&a, &ENTRY_BALANCE(BALANCE_FIELD_MODE, BALANCE_MODE_ON)), 0);
    assert_true(a.balance.pins.count == 0 && a.balance.run == BALANCE_RUN_NONE);
    a.is_new = true;
    APPLY(ENTRY_KEYS, .ids.unconfirmed = true);
    assert_int_equal(a.balance.mode, BALANCE_MODE_UNSET);
}

static void set_replication(const char *collection, uint32_t more_fields)
{
    struct entry e = {.op = ENTRY_POLICY, .policy_change.replaces = POLICY_REPLICATION | more_fields};

    e.policy_change.to = (struct collection_policy){.fields = e.policy_change.replaces, .replication.same_rack = 2};
    e.policy_change.to.quota_bytes = more_fields == POLICY_QUOTA;
    snprintf(e.policy_change.to.collection, sizeof e.policy_change.to.collection, "%s", collection);
    assert_int_equal(fsm_apply(&a, &e), 0);
}

static uint32_t fields_of(const char *collection)
{
    const struct collection_policy *p = fsm_policies_find(&a.policies, fsm_collection_hash(collection));

    return p != NULL ? p->fields : 0;
}

/* Returns the state as a snapshot restores it. */
static struct fsm_replication enter_stage(enum replication_stage stage)
{
    uint64_t value = replication_stage_value(stage, (struct replica_placement){0});
    struct codec snapshot = {0};

    assert_int_equal(fsm_apply(&a, &ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, value)), 0);
    fsm_encode(&a, &snapshot);
    fsm_release(&a);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&snapshot)), 0);
    codec_release(&snapshot);
    assert_int_equal(a.replication.stage, stage);
    return a.replication;
}

static void a_snapshot_keeps_what_a_stage_has_followed(void **)
{
    assert_false(enter_stage(REPLICATION_PENDING).is_recovered);
    assert_false(enter_stage(REPLICATION_RAISING).only_moves);
    assert_false(enter_stage(REPLICATION_CHOSEN).only_moves);
    assert_true(enter_stage(REPLICATION_RAISING).only_moves);
    assert_true(enter_stage(REPLICATION_RAISING).only_moves);
    assert_false(enter_stage(REPLICATION_LOST).only_moves);
    assert_true(enter_stage(REPLICATION_PENDING).is_recovered);
    assert_false(enter_stage(REPLICATION_RAISING).is_recovered);
    assert_false(a.replication.only_moves);
}

static void the_end_of_a_raise_removes_only_the_temporary_replications(void **)
{
    static const char *const marked[] = {"plain", "limited", "confirmed", "absent"};
    const struct replica_placement three = {.same_rack = 2};
    struct codec snapshot = {0};

    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_LATEST);
    assert_int_equal(fsm_apply(&a, &ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, replication_stage_value(REPLICATION_RAISING, three))), 0);
    assert_int_equal(fsm_apply(&a, &ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, UINT64_MAX)), 0);
    set_replication("own", 0);
    set_replication("plain", 0);
    set_replication("limited", POLICY_QUOTA);
    set_replication("confirmed", 0);
    for (size_t i = 0; i < ARRAY_LEN(marked); i++)
        assert_int_equal(fsm_apply(&a, &ENTRY_REPLICATION(REPLICATION_FIELD_TEMPORARY, fsm_collection_hash(marked[i]))), 0);
    set_replication("confirmed", 0);
    fsm_encode(&a, &snapshot);
    fsm_release(&a);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&snapshot)), 0);
    codec_release(&snapshot);
    assert_true(a.replication.stage == REPLICATION_RAISING && a.replication.value.same_rack == 2 && a.policies.count == 4);
    assert_int_equal(fsm_apply(&a, &ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, replication_stage_value(REPLICATION_CHOSEN, three))), 0);
    assert_int_equal(fields_of("plain") | fields_of("absent"), 0);
    assert_int_equal(fields_of("limited"), POLICY_QUOTA);
    assert_int_equal(fields_of("own") & fields_of("confirmed"), POLICY_REPLICATION);
}

static void the_last_allowlist_survives_a_snapshot(void **)
{
    uint32_t digest = fsm_digest(&a);
    struct codec snapshot = {0};
    struct entry e;

    assert_int_equal(fsm_apply_bytes(&a, BYTES_LIT("\0\26\0\1\0\0\0\13\0\0\0\7private")), 0);
    assert_string_equal(a.allowlist, "private");
    assert_int_equal(a.feature_version, FEATURE_ALLOWLIST);
    assert_int_not_equal(fsm_digest(&a), digest);
    digest = fsm_digest(&a);
    APPLY(ENTRY_ALLOWLIST, .allowlist = BYTES_LIT("192.0.2.7"));
    assert_int_not_equal(fsm_digest(&a), digest);
    fsm_encode(&a, &snapshot);
    fsm_release(&a);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&snapshot)), 0);
    codec_release(&snapshot);
    assert_string_equal(a.allowlist, "192.0.2.7");
    /* An empty list, one with a zero byte, and one that is longer than its entry. */
    assert_int_equal(entry_decode(BYTES_LIT("\0\26\0\1\0\0\0\4\0\0\0\0"), &e), DFS_ECORRUPT);
    assert_int_equal(entry_decode(BYTES_LIT("\0\26\0\1\0\0\0\7\0\0\0\3::\0"), &e), DFS_ECORRUPT);
    assert_int_equal(entry_decode(BYTES_LIT("\0\26\0\1\0\0\0\7\0\0\0\4::1"), &e), DFS_ECORRUPT);
}

#define TEST(f) cmocka_unit_test_teardown(f, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(numbers_only_rise),
        TEST(emptied_volumes_are_bounded_and_survive_a_snapshot), TEST(plans_name_places_that_there_are), TEST(a_lock_goes_by_its_token),
        TEST(a_newer_entry_is_told_from_a_broken_one), TEST(a_recovered_cluster_names_all_before_it),
        TEST(min_replicas_needs_its_feature_version), TEST(a_cluster_is_new_until_it_meets_older_data),
        TEST(the_log_records_that_it_may_lack_sets),
        TEST(the_state_of_balancing_is_bounded_and_invisible_to_older_masters),
        TEST(the_end_of_a_raise_removes_only_the_temporary_replications), TEST(the_last_allowlist_survives_a_snapshot),
        TEST(a_snapshot_keeps_what_a_stage_has_followed),
    };

    return rand_init() != 0 || cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
