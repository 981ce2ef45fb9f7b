/* Tests how the leader's order to remove a shard fares when its stream ends. */
#include "volume/sets/shard_tasks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/clock.h"

enum { SET_ID = 1001, GENERATION = 2 };

static struct replica_table table;
static struct shard_tasks tasks;
static struct tasks runner;
static struct loop *loop;

static void on_change(void *)
{
}

static int wait_until_cancelled(void *, struct shard_task *task)
{
    while (!shard_task_is_cancelled(task))
        clock_sleep_ms(1);
    return DFS_ECANCELLED;
}

static int setup(void **)
{
    static struct contact contact;
    static struct member_location here = {.contact = &contact};
    struct known_shard_set *r = malloc(sizeof *r + sizeof r->holders[0]);

    table = (struct replica_table){.lock = PTHREAD_MUTEX_INITIALIZER};
    memset(&tasks, 0, sizeof tasks);
    assert_non_null(r);
    assert_int_equal(loop_new("test", &loop), 0);
    shard_table_init(&table.shards);
    runner = (struct tasks){&table.lock, loop, .changed = on_change};
    shard_tasks_init(&tasks, &table, &runner);
    shard_tasks_set_worker(&tasks, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_REMOVE, wait_until_cancelled, NULL);
    *r = (struct known_shard_set){.id = SET_ID, .volume_id = 7, .generation = GENERATION, .deleted = true, .stream = 1, .count = 1};
    r->holders[0] = (struct known_holder){.at = &here, .role = DFS_PB__HOLDER_ROLE__HOLDER_ROLE_RELEASED};
    return shard_table_put(&table.shards, r);
}

static int teardown(void **)
{
    tasks_release(&runner);
    loop_run_posted(loop);
    shard_table_release(&table.shards);
    loop_free(loop);
    return 0;
}

static void order_removal(void)
{
    shard_tasks_remove_locked(&tasks, &(DfsPb__ShardRemoval){.shard_set_id = SET_ID, .generation = GENERATION});
    tasks_dispatch(&runner);
}

static bool is_removing(void)
{
    return shard_tasks_is_removing_locked(&tasks, (struct shard_place){.set_id = SET_ID});
}

/* Returns whether the task remains after a new stream has cancelled its attempt. */
static bool survives_a_new_stream(bool is_ordered_again)
{
    DfsPb__ShardTaskReport report;

    order_removal();
    assert_true(is_removing());
    shard_tasks_restart_locked(&tasks);
    if (is_ordered_again)
        order_removal();
    for (; is_removing(); loop_run_posted(loop))
        clock_sleep_ms(1);
    tasks_dispatch(&runner);
    assert_int_equal(shard_tasks_report_locked(&tasks, &report, 1), 1);
    assert_int_equal(report.failures, 0);
    return report.state != DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_OVER;
}

static void an_order_ends_with_its_stream(void **)
{
    assert_false(survives_a_new_stream(false));
}

static void a_cancelled_removal_that_is_ordered_again_is_repeated(void **)
{
    assert_true(survives_a_new_stream(true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_order_ends_with_its_stream, setup, teardown),
        cmocka_unit_test_setup_teardown(a_cancelled_removal_that_is_ordered_again_is_repeated, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
