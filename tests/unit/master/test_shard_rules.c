/* The rules of shard sets, on views that are made by hand: a volume with two replicas, and a shard set of 2+1. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/sets/rules.h"
#include "master/sets/shard_rules.h"
#include "needle/check.h"
#include "needle/err.h"

#define SHARD(name)   DFS_PB__SHARD_STATE__SHARD_STATE_##name
#define TASK(name)    DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_##name
#define REPLICA(name) DFS_PB__REPLICA_STATE__REPLICA_##name

enum { ID = 1001, OTHER = 2002, NOW_MS = 1000000, LONG_AGO_MS = NOW_MS - SHARD_RULES_WAIT_MS };

static struct set_view s;
static struct shard_set_view v;
static struct shard_case c;
static struct shard_decision d;
static struct replica_report reports[3];
static struct shard_task_report task;

/* The replicas learn of the change, and compare themselves. */
static void list(uint64_t id, enum shard_set_state state)
{
    const struct set_coding *coding = &s.set.coding;

    assert_true(set_coding_put(&s.set.coding, id, state));
    s.set.generation++;
    for (size_t i = 0; i < ARRAY_LEN(reports); i++) {
        reports[i].generation = s.set.generation;
        reports[i].listing = (uint32_t)(coding->ids[0] * coding->states[0] + coding->ids[1] * coding->states[1]);
        reports[i].compared = true;
    }
}

static void add_replica(enum replica_role role)
{
    static const struct replica replica;
    uint32_t i = s.count++;

    s.replicas[i] = (struct replica_view){.location = i + 1,
                                          .role = role,
                                          .url = "replica",
                                          .replica = &replica,
                                          .report = &reports[i],
                                          .heard = true,
                                          .reported = true};
    set_record_put(&s.set, i + 1, role);
}

static struct holder_view *add_holder(uint32_t shard, enum holder_role role, DfsPb__ShardState state)
{
    uint32_t location = 10 + v.count;

    shard_record_put(&v.record, shard, location, role);
    v.holders[v.count] =
        (struct holder_view){.location = location, .shard = shard, .role = role, .url = "holder", .heard = true, .state = state};
    return &v.holders[v.count++];
}

static void go_away(struct holder_view *h, uint64_t since_ms)
{
    h->heard = false;
    h->state = SHARD(GONE);
    h->away_ms = since_ms;
}

static void begin(enum shard_set_state state)
{
    s = (struct set_view){
        .set = {.volume_id = 7, .replication = 1, .flags = SET_IS_PUBLISHED | SET_WAS_MANAGED}, .replication = 1, .wanted = 2};
    v = (struct shard_set_view){.record = {.id = ID, .volume_id = 7, .generation = 1, .data_shards = 2, .parity_shards = 1}};
    c = (struct shard_case){.volume = &s, .shards = &v, .now_ms = NOW_MS, .changed_ms = NOW_MS};
    task = (struct shard_task_report){.state = TASK(DONE)};
    memset(reports, 0, sizeof reports);
    add_replica(ROLE_FULL);
    add_replica(ROLE_FULL);
    for (uint32_t shard = 0; shard < 3; shard++)
        add_holder(shard, HOLDER_ADMITTED, SHARD(INTACT));
    list(ID, state);
}

/* Returns whether anything is committed. */
static bool judge(void)
{
    v.state = set_coding_state(&s.set.coding, ID);
    v.found = v.usable = v.intact = 0;
    FOREACH_HOLDER (h, &v) {
        v.found |= (uint32_t)holder_view_is_usable(h) << h->shard;
        v.usable |= (uint32_t)(h->role == HOLDER_ADMITTED && holder_view_is_usable(h)) << h->shard;
        v.intact |= (uint32_t)(h->role == HOLDER_ADMITTED && h->state == SHARD(INTACT)) << h->shard;
    }
    shard_rules_judge(&c, &d);
    return d.recodes || d.changes;
}

static bool becomes(enum shard_set_state state)
{
    return judge() && d.recodes && set_coding_state(&d.coding, ID) == state;
}

static enum holder_role role_of(const struct holder_view *h)
{
    return shard_record_role(&d.record, h->shard, h->location);
}

static void lose_record(void)
{
    v.record.generation = v.record.count = 0;
    for (uint32_t i = 0; i < v.count; i++)
        v.holders[i].role = HOLDER_OUTSIDE;
}

static void delete_record(unsigned flags)
{
    shard_rules_delete(&v.record, flags);
    for (uint32_t i = 0; i < v.count; i++)
        v.holders[i].role = HOLDER_RELEASED;
}

static void another_replica_verifies_before_it_is_current(void **)
{
    begin(SHARD_SET_NEXT);
    list(OTHER, SHARD_SET_CURRENT);
    v.record.encoder = 2;
    assert_false(judge());
    v.task = &task;
    reports[0].state = REPLICA(UNVERIFIED);
    assert_true(!judge() && d.again);
    reports[0].state = REPLICA(HEALTHY);
    assert_true(judge() && d.changes && d.record.encoder == 0 && d.record.verifier == 1 && d.record.generation == 2);
    v.record = d.record;
    task.state = TASK(RUNNING);
    assert_false(judge());
    task.state = TASK(DONE);
    assert_true(becomes(SHARD_SET_CURRENT) && set_coding_state(&d.coding, OTHER) == SHARD_SET_OLD);
}

static void a_failed_next_is_dropped(void **)
{
    for (int fault = 0; fault < 6; fault++) {
        begin(SHARD_SET_NEXT);
        v.record.verifier = 1;
        v.task = &task;
        c.changed_ms = LONG_AGO_MS;
        switch (fault) {
        case 0:
            task.state = TASK(FAILED);
            break;
        case 1:
            go_away(&v.holders[2], LONG_AGO_MS);
            break;
        case 2:
            v.holders[0].state = SHARD(CORRUPT_BLOCKS);
            break;
        case 3:
            s.replicas[0].role = ROLE_EXPECTED;
            break;
        case 4:
            s.replicas[0].heard = false;
            break;
        default:
            lose_record();
        }
        assert_true(becomes(SHARD_SET_UNLISTED) && d.failure[0] != '\0');
    }
    begin(SHARD_SET_NEXT);
    v.record.encoder = 1;
    go_away(&v.holders[2], NOW_MS - 1);
    assert_true(!judge() && d.again);
    reports[1].uses[0] = ID; /* the log is an old one */
    assert_true(becomes(SHARD_SET_CURRENT));
}

/* Applies the n-th reason not to trust the replicas' reports; false after the last. */
static bool cast_doubt(int n)
{
    bool *flags[] = {&s.unverified, &s.undecodable, &s.partial, &s.replicas[1].restored};

    switch (n) {
    case 0:
        reports[1].generation--;
        return true;
    case 1:
        reports[1].listing++;
        return true;
    case 2:
        s.replicas[1].heard = false;
        return true;
    case 3:
        reports[1].state = REPLICA(UNVERIFIED);
        return true;
    case 4:
        s.replicas[1].reported = false;
        return true;
    case 5:
        add_replica(ROLE_EXPECTED);
        return true;
    case 6:
        add_replica(ROLE_BACKFILLING);
        return true;
    case 7:
        add_replica(ROLE_OUTSIDE);
        reports[2].uses[0] = ID;
        return true;
    case 8:
        s.wanted = 3;
        return true;
    case 9:
        s.set.flags |= SET_IS_UNCONFIRMED;
        return true;
    default:
        return n - 10 < (int)ARRAY_LEN(flags) && (*flags[n - 10] = true);
    }
}

static void retirement_takes_every_replica_in_every_round(void **)
{
    static const enum shard_set_state rounds[] = {SHARD_SET_OLD, SHARD_SET_CLOSED, SHARD_SET_UNLISTED};

    for (size_t i = 0; i < ARRAY_LEN(rounds); i++) {
        for (int n = 0; begin(rounds[i]), cast_doubt(n); n++)
            assert_false(judge());
        if (rounds[i] == SHARD_SET_UNLISTED)
            break;
        assert_true(becomes(rounds[i + 1]));
        reports[0].compared = false;
        assert_false(judge());
    }
    assert_true(judge() && d.record.flags == SHARD_SET_IS_DELETED && role_of(&v.holders[0]) == HOLDER_RELEASED);
    begin(SHARD_SET_OLD);
    reports[0].uses[1] = ID;
    assert_false(judge());
    list(ID, SHARD_SET_CLOSED);
    assert_true(becomes(SHARD_SET_OLD));
}

static void a_former_holder_stays_while_it_may_have_more(void **)
{
    begin(SHARD_SET_CURRENT);
    struct holder_view *former = &v.holders[1], *incoming = add_holder(1, HOLDER_INCOMING, SHARD(INTACT));

    assert_false(judge());
    incoming->rebuild = &task;
    assert_true(judge() && role_of(incoming) == HOLDER_ADMITTED && role_of(former) == HOLDER_RELEASED);
    assert_false(shard_rules_remove(&c, former));
    incoming->state = SHARD(CORRUPT_BLOCKS);
    assert_true(judge() && role_of(incoming) == HOLDER_ADMITTED && role_of(former) == HOLDER_FORMER);
    v.record = d.record;
    incoming->role = HOLDER_ADMITTED;
    former->role = HOLDER_FORMER;
    assert_true(!judge() && !shard_rules_remove(&c, former));
    incoming->state = SHARD(INTACT);
    assert_true(judge() && role_of(former) == HOLDER_RELEASED);
    v.record = d.record;
    former->role = HOLDER_RELEASED;
    assert_true(!judge() && !shard_rules_remove(&c, former)); /* a reversed move: an earlier removal may be running there */
    incoming->keeps_file = true;
    assert_true(shard_rules_remove(&c, former));
    go_away(incoming, NOW_MS);
    assert_true(!judge() && !shard_rules_remove(&c, former));
    go_away(incoming, LONG_AGO_MS);
    assert_true(judge() && role_of(former) == HOLDER_ADMITTED);
}

static void reports_replace_a_lost_record(void **)
{
    begin(SHARD_SET_CURRENT);
    lose_record();
    v.holders[2].state = SHARD(UNUSABLE);
    assert_true(judge() && d.record.generation == 1 && role_of(&v.holders[1]) == HOLDER_ADMITTED);
    assert_int_equal(shard_record_holder(&d.record, 2, HOLDER_ADMITTED), 0);

    begin(SHARD_SET_UNLISTED);
    lose_record();
    assert_true(!judge() && !shard_rules_remove(&c, &v.holders[0]));
    reports[0].uses[0] = ID;
    assert_true(becomes(SHARD_SET_CURRENT));
    list(OTHER, SHARD_SET_CURRENT);
    list(OTHER + 1, SHARD_SET_NEXT);
    c.current_decodable = true;
    assert_true(becomes(SHARD_SET_OLD) && set_coding_find(&d.coding, SHARD_SET_CURRENT) == OTHER);
}

static void a_replica_is_replaced_only_if_another_is_sound(void **)
{
    begin(SHARD_SET_UNLISTED);
    delete_record(0);
    v.holders[0].state = v.holders[1].state = SHARD(GONE);
    reports[0].uses[0] = ID;
    assert_true(!judge() && !d.replaces_users && shard_rules_restore(&c) && !shard_rules_remove(&c, &v.holders[2]));
    c.changed_ms = LONG_AGO_MS;
    assert_true(becomes(SHARD_SET_OLD) && !d.replaces_users);
    c.has_sound_member = true;
    assert_true(!judge() && d.replaces_users && !shard_rules_restore(&c));
}

static void a_current_shard_set_is_restored_but_not_for_an_outage(void **)
{
    begin(SHARD_SET_CURRENT);
    reports[0].uses[0] = ID;
    go_away(&v.holders[0], LONG_AGO_MS);
    go_away(&v.holders[1], LONG_AGO_MS);
    assert_true(!judge() && !shard_rules_restore(&c));
    v.holders[1].heard = true;
    assert_true(!judge() && shard_rules_restore(&c));
}

static void a_deleted_shard_set_waits_for_its_holders(void **)
{
    begin(SHARD_SET_UNLISTED);
    s.set.flags |= SET_IS_DELETED;
    reports[0].uses[0] = ID;
    assert_true(judge() && d.record.flags == SHARD_SET_IS_DELETED);
    delete_record(0);
    assert_true(!judge() && shard_rules_remove(&c, &v.holders[0]));
    v.holders[0].state = v.holders[1].state = SHARD(GONE);
    go_away(&v.holders[2], 1);
    c.changed_ms = LONG_AGO_MS;
    assert_false(judge()); /* running downloads still need the first two */
    v.holders[2].dir_gone = true;
    assert_true(judge() && d.record.generation == 0);
}

static void a_shard_that_is_stored_after_the_deletion_is_removed(void **)
{
    begin(SHARD_SET_UNLISTED);
    struct holder_view *rebuilder = add_holder(1, HOLDER_INCOMING, SHARD(GONE));

    delete_record(0);
    v.holders[0].state = v.holders[1].state = v.holders[2].state = SHARD(GONE);
    assert_true(!judge() && d.again);
    rebuilder->state = SHARD(INTACT);
    assert_true(!judge() && shard_rules_remove(&c, rebuilder));
    rebuilder->state = SHARD(GONE);
    c.changed_ms = LONG_AGO_MS;
    struct holder_view *renamed = add_holder(2, HOLDER_OUTSIDE, SHARD(INTACT));

    assert_true(judge() && role_of(renamed) == HOLDER_RELEASED);
}

static void a_full_record_lets_its_holders_remove_their_files(void **)
{
    for (int is_deleted = 0; is_deleted <= 1; is_deleted++) {
        begin(is_deleted ? SHARD_SET_UNLISTED : SHARD_SET_CURRENT);
        while (v.count < FSM_HOLDERS_MAX)
            add_holder(0, HOLDER_RELEASED, SHARD(INTACT));
        if (is_deleted)
            delete_record(0);
        struct holder_view *outside = add_holder(0, HOLDER_OUTSIDE, SHARD(INTACT));

        assert_false(judge()); /* removals are ordered only while nothing is committed */
        v.holders[3].state = SHARD(GONE);
        assert_true(judge() && role_of(outside) == HOLDER_RELEASED && role_of(&v.holders[3]) == HOLDER_OUTSIDE);
        assert_int_equal(d.record.count, FSM_HOLDERS_MAX);
    }
}

static void a_backfill_onto_a_closed_shard_set_is_not_admitted(void **)
{
    struct decision decision;

    begin(SHARD_SET_CLOSED);
    add_replica(ROLE_BACKFILLING);
    reports[2].state = REPLICA(BACKFILLED);
    reports[2].uses[0] = ID;
    rules_judge(&s, &decision);
    assert_false(decision.changes);
    assert_true(becomes(SHARD_SET_OLD));
    list(ID, SHARD_SET_OLD);
    rules_judge(&s, &decision);
    assert_true(decision.changes && set_record_role(&decision.set, 3) == ROLE_FULL);
    assert_true(set_coding_equal(&decision.set.coding, &s.set.coding));
}

static void no_replica_is_retired_while_shards_are_missing(void **)
{
    struct decision decision;

    begin(SHARD_SET_CURRENT);
    add_replica(ROLE_OUTSIDE);
    assert_int_equal(rules_retire(&s, 3, &decision), 0);
    s.undecodable = true;
    assert_int_equal(rules_retire(&s, 3, &decision), DFS_EDENIED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(another_replica_verifies_before_it_is_current),
        cmocka_unit_test(a_failed_next_is_dropped),
        cmocka_unit_test(retirement_takes_every_replica_in_every_round),
        cmocka_unit_test(a_former_holder_stays_while_it_may_have_more),
        cmocka_unit_test(reports_replace_a_lost_record),
        cmocka_unit_test(a_replica_is_replaced_only_if_another_is_sound),
        cmocka_unit_test(a_current_shard_set_is_restored_but_not_for_an_outage),
        cmocka_unit_test(a_deleted_shard_set_waits_for_its_holders),
        cmocka_unit_test(a_shard_that_is_stored_after_the_deletion_is_removed),
        cmocka_unit_test(a_full_record_lets_its_holders_remove_their_files),
        cmocka_unit_test(a_backfill_onto_a_closed_shard_set_is_not_admitted),
        cmocka_unit_test(no_replica_is_retired_while_shards_are_missing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
