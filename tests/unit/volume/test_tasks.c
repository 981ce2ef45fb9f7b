/* Tests the limits, the order, the waits and the retries of the task runner, and its status. */
#include "volume/base/tasks.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/clock.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct tasks runner;
static struct loop *loop;

/* It runs until it is given a result or is cancelled. */
struct held_task {
    struct task task;
    atomic_bool released;
    int rc;
};

static void on_change(void *)
{
}

static int run(struct task *t)
{
    struct held_task *h = (struct held_task *)t;
    while (!t->cancelled && !atomic_exchange(&h->released, false))
        clock_sleep_ms(1);
    return h->rc;
}

static void end(struct task *t, int rc)
{
    if (rc == 0)
        task_set_state(t, TASK_DONE);
    else
        (void)task_fail(t, "it broke");
}

static int setup(void **)
{
    static const struct task_ops ops = {sizeof(struct held_task), .run = run, .end = end};
    static const enum task_kind kinds[] = {TASK_ENCODE, TASK_REBUILD, TASK_REMOVE, TASK_CREATE, TASK_MOVE};
    assert_int_equal(loop_new("test", &loop), 0);
    runner = (struct tasks){&lock, loop, .changed = on_change};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        tasks_register(&runner, kinds[i], &ops, NULL);
    return 0;
}

static int teardown(void **)
{
    tasks_release(&runner);
    loop_run_posted(loop);
    loop_free(loop);
    return 0;
}

static struct task *add(enum task_kind kind, uint32_t volume_id, uint64_t shard_set_id, uint32_t shard)
{
    struct task *t = tasks_want(&runner, (struct task_key){kind, volume_id, shard_set_id, .shard = shard});
    tasks_dispatch(&runner);
    return t;
}

static void finish(struct task *t, int rc)
{
    assert_int_equal(t->state, TASK_RUNNING);
    ((struct held_task *)t)->rc = rc;
    ((struct held_task *)t)->released = true;
    for (; t->state == TASK_RUNNING; loop_run_posted(loop))
        clock_sleep_ms(1);
    tasks_dispatch(&runner);
}

static void tasks_that_hang_hold_only_their_slots(void **)
{
    struct task *moves[5];
    for (uint32_t i = 0; i < 5; i++)
        moves[i] = add(TASK_MOVE, i + 1, 0, 0);
    assert_int_equal(moves[4]->state, TASK_WAITING);
    finish(moves[3], 0);
    finish(moves[4], 0);
    assert_int_equal(moves[0]->state, TASK_RUNNING);
}

static void a_task_waits_only_for_its_own_volume_or_shard(void **)
{
    struct task *move = add(TASK_MOVE, 1, 0, 0), *encode = add(TASK_ENCODE, 1, 9, 0);
    finish(add(TASK_ENCODE, 2, 8, 0), 0);
    assert_int_equal(encode->state, TASK_WAITING);
    finish(move, 0);
    finish(encode, 0);

    struct task *removal = add(TASK_REMOVE, 1, 9, 3), *rebuild = add(TASK_REBUILD, 1, 9, 3);
    finish(add(TASK_REBUILD, 1, 9, 4), 0);
    assert_int_equal(rebuild->state, TASK_WAITING);
    finish(removal, 0);
    finish(rebuild, 0);
}

static void a_shared_queue_goes_by_priority(void **)
{
    struct task *first = add(TASK_DROP, 1, 0, 0), *purge = add(TASK_PURGE, 0, 0, 0);
    struct task *drop = add(TASK_DROP, 2, 0, 0), *create = add(TASK_CREATE, 3, 0, 0);
    finish(first, 0);
    finish(create, 0);
    finish(drop, 0);
    finish(purge, 0);
}

static void a_failure_is_listed_and_may_be_final(void **)
{
    static const char final[] =
        "[{\"Kind\":\"encode\",\"Volume\":7,\"State\":\"failed\",\"Failures\":1,\"LastError\":\"it broke\"}]";
    struct bytes text;
    struct jsonw w;
    finish(add(TASK_ENCODE, 7, 9, 0), DFS_EIO);
    jsonw_init(&w, false);
    jsonw_array(&w);
    tasks_status(&runner, &w);
    jsonw_array_end(&w);
    assert_int_equal(jsonw_done(&w, &text), 0);
    assert_memory_equal(text.p, final, strlen(final));
    jsonw_release(&w);
}

static void a_failed_task_is_repeated_after_a_pause(void **)
{
    struct task *t = add(TASK_REBUILD, 7, 9, 0);
    uint64_t began_ms = clock_mono_ms();
    ((struct held_task *)t)->rc = DFS_EIO;
    ((struct held_task *)t)->released = true;
    for (; t->failures == 0 || t->state != TASK_RUNNING; tasks_dispatch(&runner)) {
        clock_sleep_ms(1);
        loop_run_posted(loop);
    }
    assert_true(clock_mono_ms() >= began_ms + clock_interval_ms(1000));
    finish(t, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(tasks_that_hang_hold_only_their_slots, setup, teardown),
        cmocka_unit_test_setup_teardown(a_task_waits_only_for_its_own_volume_or_shard, setup, teardown),
        cmocka_unit_test_setup_teardown(a_shared_queue_goes_by_priority, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failure_is_listed_and_may_be_final, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failed_task_is_repeated_after_a_pause, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
