/* Tests how updates from the leader become roles, reports and guards in the replica table, on a real store. */
#include "volume/sets/replica_table.h"

#include <errno.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"
#include "volume/base/node.h"
#include "volume/engine/store_replica.h"
#include "volume/sets/set_tasks.h"
#include "volume/sets/set_updates.h"
#include "volume/sets/sets.h"
#include "volume/sets/sets_lifecycle.h"

#define ID 7u
#define EXPECT(want_role, want_state)                                                                                              \
    do {                                                                                                                           \
        assert_int_equal(view().role, want_role);                                                                                  \
        assert_int_equal(entry()->state, DFS_PB__REPLICA_STATE__##want_state);                                                     \
    } while (0)

static const struct fid file = {.volume_id = ID, .key = 1, .cookie = 2};
static char *dir;
static struct {
    struct engine engine;
    struct loop *loop;
    struct replica_table table;
    struct set_updates set_updates;
    struct tasks tasks;
    struct set_tasks set_tasks;
    uint64_t heartbeat;
    bool may_degrade; /* of the sets that are sent */
    int rc;
} x;

static void on_change(struct replica_table *)
{
}

static void on_task_change(void *)
{
}

static void on_taken(void *arg, const struct set_update *n)
{
    *(int *)arg = n->rc;
}

static void start(void)
{
    struct store_options o;
    memset(&x, 0, sizeof x);
    engine_options(&o, dir);
    engine_open(&x.engine, &o, 1);
    assert_int_equal(loop_new("test", &x.loop), 0);
    replica_table_init(&x.table, x.engine.store, on_change);
    x.set_updates.taken = on_taken;
    x.set_updates.arg = &x.rc;
    assert_int_equal(set_updates_init(&x.set_updates, &x.table, x.loop, (DfsPb__Location)DFS_PB__LOCATION__INIT), 0);
    x.tasks = (struct tasks){&x.table.lock, x.loop, .changed = on_task_change};
    set_tasks_init(&x.set_tasks, &x.table, &x.tasks, 3600, true);
    replica_table_scan(&x.table);
}

static void stop(void)
{
    tasks_release(&x.tasks);
    set_tasks_release(&x.set_tasks);
    set_updates_stop(&x.set_updates);
    set_updates_release(&x.set_updates);
    replica_table_release(&x.table);
    loop_free(x.loop);
    engine_close(&x.engine);
}

static void restart(void)
{
    stop();
    start();
}

static int setup(void **)
{
    dir = tmpdir_new("copies");
    fault_install(NULL);
    start();
    assert_int_equal(engine_allocate(&x.engine, ID), 0);
    replica_table_scan(&x.table);
    return engine_put(&x.engine, file, "data", 4);
}

static int teardown(void **)
{
    stop();
    fault_remove();
    tmpdir_free(dir);
    return 0;
}

static struct set_view view(void)
{
    struct set_view v;
    replica_table_view(&x.table, ID, &v);
    return v;
}

static struct local_replica *entry(void)
{
    return replica_table_find(&x.table, ID);
}

/* Members are letters; 'a' is this directory. */
static void send_set(uint32_t generation, const char *full, const char *backfilling)
{
    char names[3][2] = {"a", "b", "c"};
    DfsPb__Location member_locations[3], *place_list[3];
    DfsPb__VolumeKind kind = DFS_PB__VOLUME_KIND__INIT;
    DfsPb__ReplicaSet set = DFS_PB__REPLICA_SET__INIT, *set_list = &set;
    uint32_t members[2][4];
    uint8_t packed[512];
    for (size_t i = 0; i < 3; i++) {
        dfs_pb__location__init(place_list[i] = &member_locations[i]);
        member_locations[i].uuid = i == 0 ? x.set_updates.uuids[0] : names[i];
    }
    set.volume_id = ID;
    set.generation = generation;
    set.kind = &kind;
    set.may_degrade = x.may_degrade;
    for (set.in_sync = members[0]; *full != '\0'; full++)
        set.in_sync[set.n_in_sync++] = (uint32_t)(*full - 'a');
    for (set.backfilling = members[1]; *backfilling != '\0'; backfilling++)
        set.backfilling[set.n_backfilling++] = (uint32_t)(*backfilling - 'a');
    DfsPb__SetUpdate m = set_list_news(&(struct set_list){place_list, &set_list, NULL, 3, 1, 0, false});
    DfsPb__SetUpdate *own = dfs_pb__set_update__unpack(NULL, dfs_pb__set_update__pack(&m, packed), packed);
    assert_int_equal(set_updates_submit(&x.set_updates, own, UPDATE_FROM_LEADER, 0), 0);
}

static int finish(void)
{
    while (x.set_updates.busy || x.tasks.queues[TASK_CREATE].slots[0].running != NULL) {
        clock_sleep_ms(1);
        loop_run_posted(x.loop);
        pthread_mutex_lock(&x.table.lock);
        set_tasks_plan_locked(&x.set_tasks);
        tasks_dispatch(&x.tasks);
        replica_table_verify(&x.table);
        pthread_mutex_unlock(&x.table.lock);
    }
    return x.rc;
}

static int tell(uint32_t generation, const char *full, const char *backfilling)
{
    send_set(generation, full, backfilling);
    return finish();
}

static void response(bool reported)
{
    x.heartbeat++;
    if (reported && entry()->first_heartbeat == 0)
        entry()->first_heartbeat = x.heartbeat;
    replica_table_confirm(&x.table, x.heartbeat, true, UINT64_MAX);
}

static int put(uint32_t generation)
{
    struct engine_op op = {.kind = ENGINE_PUT, .fid = file, .data = "data", .n = 4};
    op.write.generation = generation;
    op.write.append_at_ns = clock_wall_ns();
    engine_start(&x.engine, 0, &op);
    int rc = engine_wait(&op);
    engine_release(&op);
    return rc;
}

static void test_the_disk_comes_first(void **)
{
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = SET_FILE_NAME, .delay_ms = FAULT_UNTIL_RELEASED});
    send_set(5, "ba", "c");
    while (fault_held() == 0)
        clock_sleep_ms(1);
    assert_int_equal(view().generation, 0);
    fault_release();
    assert_int_equal(finish(), 0);
    restart();
    assert_int_equal(tell(4, "a", ""), 0);
    assert_int_equal(tell(6, "aa", ""), DFS_EPROTO);
    assert_int_equal(tell(6, "az", ""), DFS_EPROTO);
    struct set_view v = view();
    assert_true(v.generation == 5 && v.rank == 1 && v.full == 1 && v.count == 2 && !v.leased);
    EXPECT(SET_IN_SYNC, REPLICA_UNVERIFIED);
    assert_int_equal(put(4), DFS_EVERSION);
    assert_int_equal(put(5), 0);
}

static void test_min_replicas_needs_the_flag_and_a_leader(void **)
{
    x.table.min_replicas = MIN_REPLICAS_MAJORITY;
    tell(1, "abc", "");
    assert_int_equal(view().min_replicas, MIN_REPLICAS_ALL);
    x.may_degrade = true;
    tell(2, "ab", "");
    assert_int_equal(view().min_replicas, MIN_REPLICAS_MAJORITY);
    restart(); /* the flag is on disk, and the setting is not */
    assert_int_equal(view().min_replicas, MIN_REPLICAS_ALL);
    x.table.min_replicas = MIN_REPLICAS_ONE;
    assert_int_equal(view().min_replicas, MIN_REPLICAS_ONE);
    tell(3, "ab", "c");
    assert_int_equal(view().min_replicas, MIN_REPLICAS_ALL);
}

static void test_a_set_that_cannot_be_written_takes_no_writes(void **)
{
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = SET_FILE_NAME, .every = 1, .err = ENOSPC});
    tell(1, "ab", "");
    EXPECT(SET_OUTSIDE, REPLICA_BROKEN);
    tell(2, "a", "");
    EXPECT(SET_IN_SYNC, REPLICA_HEALTHY);
    assert_int_equal(put(2), DFS_EVERSION);
    fault_clear();
    tell(3, "a", "");
    assert_int_equal(put(3), 0);
}

static void test_a_lease_is_for_what_was_reported(void **)
{
    tell(1, "ab", "");
    EXPECT(SET_IN_SYNC, REPLICA_HEALTHY);
    response(false);
    assert_false(view().leased);
    response(true);
    assert_true(view().leased);
    assert_int_equal(store_unmount(x.engine.store, ID), 0);
    replica_table_scan(&x.table);
    EXPECT(SET_OUTSIDE, REPLICA_ABSENT);
    assert_int_equal(store_mount(x.engine.store, ID), 0);
    replica_table_scan(&x.table);
    response(true);
    EXPECT(SET_OUTSIDE, REPLICA_STEPPED_DOWN);
    tell(2, "ab", "c");
    EXPECT(SET_IN_SYNC, REPLICA_UNVERIFIED);
    assert_false(view().leased);
}

static void test_the_set_of_a_backup_proves_nothing(void **)
{
    tell(1, "a", "");
    restart();
    tell(3, "ab", "");
    response(true);
    assert_false(view().checked);
    tell(4, "a", "c");
    tell(5, "ac", "");
    assert_true(view().checked);
}

static void test_a_backfill_overwrites_no_unmounted_replica(void **)
{
    assert_int_equal(store_unmount(x.engine.store, ID), 0);
    tell(2, "b", "a");
    EXPECT(SET_OUTSIDE, REPLICA_STUCK);
    assert_int_equal(store_mount(x.engine.store, ID), 0);
    assert_int_equal(engine_check(&x.engine, file, "data", 4), 0);
}

static void test_a_backfill_replaces_a_broken_replica_and_stays_partial(void **)
{
    stop();
    vrig_write_file(dir, "7.dat", "no volume at all", 16);
    start();
    tell(2, "b", "a");
    EXPECT(SET_BACKFILLING, REPLICA_BACKFILLING);
    assert_int_equal(put(2), 0);
    tell(3, "b", "");
    restart();
    x.table.masters = MASTERS_KEEP_NONE;
    replica_table_refresh_all(&x.table);
    assert_int_equal(view().role, SET_OUTSIDE);
    tell(5, "ba", "");
    assert_int_equal(view().role, SET_UNMANAGED);
    assert_int_equal(put(0), 0);
}

static void test_a_drop_that_was_picked_yields_to_a_new_generation(void **)
{
    struct volume_info info;
    tell(1, "bc", "");
    pthread_mutex_lock(&x.table.lock);
    entry()->set_task = SET_TASK_DROP;
    local_replica_refresh(&x.table, entry());
    set_tasks_plan_locked(&x.set_tasks);
    tasks_dispatch(&x.tasks);
    entry()->coming = calloc(1, sizeof(struct members));
    assert_non_null(entry()->coming);
    entry()->coming->generation = 2;
    local_replica_install(&x.table, entry());
    pthread_mutex_unlock(&x.table.lock);
    finish();
    assert_true(store_volume_info(x.engine.store, ID, &info));
}

static void test_files_of_no_use_leave_doubt(void **)
{
    tell(2, "a", "");
    vrig_write_file(dir, "vol_dir.uuid", "77777777-5f0a-4c39-9d27-3e1f00098c90", 36);
    restart();
    assert_int_equal(view().role, SET_UNKNOWN);
    vrig_write_file(dir, SET_FILE_NAME, "x", 1);
    vrig_write_file(dir, SET_FILE_NAME ".2", "x", 1);
    restart();
    assert_int_equal(view().role, SET_UNKNOWN);
    response(true);
    assert_int_equal(view().role, SET_UNMANAGED);
}

static void rename_set_files(const char *from_prefix, const char *to_prefix)
{
    char from[PATH_MAX], to[PATH_MAX];
    for (int i = 0; i < 2; i++) {
        snprintf(from, sizeof from, "%s/%s" SET_FILE_NAME "%s", dir, from_prefix, i == 0 ? "" : ".2");
        snprintf(to, sizeof to, "%s/%s" SET_FILE_NAME "%s", dir, to_prefix, i == 0 ? "" : ".2");
        assert_int_equal(rename(from, to), 0);
    }
}

static void *add_directory(void *unused)
{
    (void)set_updates_change_dir(&x.set_updates, 0, true);
    return unused;
}

static void test_a_new_set_file_makes_no_in_sync_replica_partial(void **)
{
    pthread_t adder;
    tell(2, "b", "a");
    rename_set_files("", "later-");
    restart();
    tell(1, "ab", "");
    rename_set_files("later-", "");
    x.table.dirty = 1;
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = SET_FILE_NAME, .delay_ms = FAULT_UNTIL_RELEASED});
    assert_int_equal(pthread_create(&adder, NULL, add_directory, NULL), 0);
    for (; fault_held() == 0; loop_run_posted(x.loop))
        clock_sleep_ms(1);
    replica_table_scan(&x.table); /* between reading the file and installing its sets */
    fault_clear();
    fault_release();
    finish();
    pthread_join(adder, NULL);
    assert_true(view().generation == 2 && entry()->partial);
}

static void *read_views(void *done)
{
    while (!atomic_load((atomic_bool *)done)) {
        struct set_view v = view();
        if (v.generation % 2 == 1 ? v.role != SET_IN_SYNC || v.count != 2 : v.role != SET_OUTSIDE || v.count != 1)
            return done;
    }
    return NULL;
}

static void test_a_view_is_of_one_generation(void **)
{
    atomic_bool done = false;
    pthread_t reader;
    void *torn;
    tell(1, "abc", "");
    assert_int_equal(pthread_create(&reader, NULL, read_views, &done), 0);
    for (uint32_t generation = 2; generation < 60; generation++)
        tell(generation, generation % 2 == 1 ? "abc" : "b", "");
    done = true;
    pthread_join(reader, &torn);
    assert_null(torn);
}

static void test_only_a_direct_departure_makes_a_replica_redundant(void **)
{
    tell(1, "abc", "");
    tell(2, "bc", "");
    assert_true(entry()->is_redundant);
    tell(3, "b", ""); /* it has missed the writes of a generation */
    assert_false(entry()->is_redundant);
    tell(4, "ab", "");
    tell(6, "b", ""); /* anything may have happened in between */
    assert_false(entry()->is_redundant);
    tell(7, "ab", "c");
    tell(8, "c", ""); /* the operator has accepted a stale replica */
    assert_false(entry()->is_redundant);
}

/* Opens the volume again, and returns the new opening. */
static uint64_t reopen(void)
{
    struct replica_facts facts;
    assert_int_equal(store_unmount(x.engine.store, ID), 0);
    assert_int_equal(store_mount(x.engine.store, ID), 0);
    assert_int_equal(store_replica_facts(x.engine.store, ID, &facts), 0);
    return facts.opening;
}

/* Has the table look at the volume first.  Only a replica that has not reported BACKFILLED may skip a put. */
static bool is_backfilled(struct sets *s)
{
    sets_report_scrub(s, ID, &(struct scrub_report){0});
    return !sets_skip_put(s, ID, 0);
}

/* These sets are not started, which is as if their control loop were too busy to scan the store. */
static void test_a_backfill_counts_for_its_opening_before_any_scan(void **)
{
    static const struct volume_node node;
    struct sets *s;
    tell(2, "b", "a");
    assert_int_equal(sets_new(&(struct sets_deps){.node = &node, .control = x.loop, .store = x.engine.store}, &s), 0);
    uint64_t opening = reopen();
    assert_int_equal(sets_report_backfilled(s, ID, 2, opening, 1), 0);
    assert_true(is_backfilled(s));
    reopen();
    assert_false(is_backfilled(s));
    assert_int_equal(sets_report_backfilled(s, ID, 2, opening, 1), 0);
    assert_false(is_backfilled(s));
    sets_stop(s);
    sets_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_disk_comes_first, setup, teardown),
        cmocka_unit_test_setup_teardown(test_min_replicas_needs_the_flag_and_a_leader, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_set_that_cannot_be_written_takes_no_writes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_lease_is_for_what_was_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_set_of_a_backup_proves_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_backfill_overwrites_no_unmounted_replica, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_backfill_replaces_a_broken_replica_and_stays_partial, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_drop_that_was_picked_yields_to_a_new_generation, setup, teardown),
        cmocka_unit_test_setup_teardown(test_files_of_no_use_leave_doubt, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_new_set_file_makes_no_in_sync_replica_partial, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_view_is_of_one_generation, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_a_direct_departure_makes_a_replica_redundant, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_backfill_counts_for_its_opening_before_any_scan, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
