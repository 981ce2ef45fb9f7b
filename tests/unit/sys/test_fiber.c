/* Fibers and waits: the same procedure on a fiber and in a command, cancellation, the guard page, and the signal mask. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/sys/await.h"

#define HOUR_MS 3600000u
#define FIBERS  200u

/* cmocka's assertions jump, so the fibers only record what they see. */
struct job {
    struct fiber fiber;
    int results[3];
    unsigned starts, dones;
    bool has_begun, has_returned;
    struct job *victim;
};

static struct loop *loop;
static unsigned running;

struct operation {
    struct loop_timer timer;
    struct sync_wait outcome;
    int result;
};

static void on_operation(void *arg)
{
    struct operation *op = arg;

    sync_finish(&op->outcome, op->result);
}

static int operation_start(struct job *j, struct operation *op, uint64_t ms)
{
    j->starts++;
    loop_timer_init(&op->timer, loop, on_operation, op);
    loop_timer_set(&op->timer, ms);
    return 0;
}

static int operation_await(struct job *j, uint64_t ms, int result)
{
    struct operation op = {.result = result};
    int rc = AWAIT(loop, &op.outcome, operation_start(j, &op, ms));

    loop_timer_release(&op.timer);
    return rc;
}

static struct job *job_of(struct fiber *f)
{
    return CONTAINER_OF(f, struct job, fiber);
}

static void on_done(struct fiber *f)
{
    job_of(f)->dones += fiber_current() == NULL;
    if (--running == 0)
        loop_stop(loop);
}

static void start(struct job *j, void (*run)(struct fiber *f))
{
    j->fiber = (struct fiber){.run = run, .done = on_done};
    running++;
    assert_int_equal(fiber_start(loop, &j->fiber), 0);
}

static int set_up(void **)
{
    running = 0;
    return loop_new("test", &loop);
}

static int tear_down(void **)
{
    loop_free(loop);
    return 0;
}

/* ---- waiting ---- */

static void procedure(struct fiber *f)
{
    struct job *j = job_of(f);
    struct sync_wait never = {0}, at_once = {0};
    char own[4096];

    memset(own, j->results[0], sizeof own);
    j->results[0] = operation_await(j, 1, DFS_EBUSY);
    sync_finish(&at_once, DFS_EEXIST);
    j->results[1] = await_result(loop, &at_once, 0);
    j->results[2] = await_result(loop, &never, DFS_EINVAL);
    j->has_returned = !await_for(loop, &never, 1) && await_sleep(loop, 1) == 0 && memcmp(own, own + 1, sizeof own - 1) == 0;
}

static void assert_procedure(const struct job *j)
{
    assert_int_equal(j->results[0], DFS_EBUSY);
    assert_int_equal(j->results[1], DFS_EEXIST);
    assert_int_equal(j->results[2], DFS_EINVAL);
    assert_true(j->has_returned);
}

static void test_a_command_runs_the_loop(void **)
{
    struct job j = {0};

    procedure(&j.fiber);
    assert_procedure(&j);
}

/* The second round gets the addresses of the first one's stacks. */
static void test_fibers_run_side_by_side(void **)
{
    static struct job jobs[FIBERS];

    for (unsigned round = 1; round <= 2; round++) {
        for (unsigned i = 0; i < FIBERS; i++) {
            jobs[i].results[0] = (int)i;
            start(&jobs[i], procedure);
        }
        loop_run(loop);
        for (unsigned i = 0; i < FIBERS; i++) {
            assert_procedure(&jobs[i]);
            assert_int_equal(jobs[i].dones, round);
            assert_false(fiber_is_running(&jobs[i].fiber));
        }
    }
}

/* ---- cancelling ---- */

static void wait_long(struct fiber *f)
{
    struct job *j = job_of(f);
    void *volatile memory = malloc(1); /* LeakSanitizer would notice a fiber that is only dropped */

    j->has_begun = true;
    j->results[0] = operation_await(j, HOUR_MS, 0);
    j->results[1] = operation_await(j, 0, 0);
    j->results[2] = await_sleep(loop, HOUR_MS);
    free(memory);
    j->has_returned = true;
}

static void assert_cancelled(const struct job *j)
{
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(j->results[i], DFS_ECANCELLED);
    assert_true(j->has_returned);
    assert_int_equal(j->starts, 1);
    assert_int_equal(j->dones, 0);
    assert_false(fiber_is_running(&j->fiber));
}

static void test_a_fiber_that_has_not_begun_never_runs(void **)
{
    struct job j = {0};

    start(&j, wait_long);
    fiber_cancel(&j.fiber);
    fiber_cancel(&j.fiber);
    assert_int_equal(await_sleep(loop, 1), 0);
    assert_false(j.has_begun);
    assert_int_equal(j.dones, 0);
}

static void cancel_victim(struct fiber *f)
{
    struct job *j = job_of(f);

    while (!j->victim->has_begun)
        await_sleep(loop, 1);
    fiber_cancel(&j->victim->fiber);
    running--;
    j->has_returned = fiber_current() == f && await_sleep(loop, 1) == 0;
}

static void test_one_fiber_cancels_another(void **)
{
    struct job victim = {0}, j = {.victim = &victim};

    start(&victim, wait_long);
    start(&j, cancel_victim);
    loop_run(loop);
    assert_cancelled(&victim);
    assert_true(j.has_returned);
}

static bool is_blocked(int signal)
{
    sigset_t mask;

    return pthread_sigmask(SIG_BLOCK, NULL, &mask) == 0 && sigismember(&mask, signal) == 1;
}

static void stop_and_wait_long(struct fiber *f)
{
    job_of(f)->victim->results[0] = is_blocked(SIGUSR1);
    loop_stop(loop);
    wait_long(f);
    job_of(f)->victim->results[1] = is_blocked(SIGUSR1);
}

/* As in a daemon.  The thread of a loop blocks all signals, and a fiber always has the mask of the thread that runs it. */
static void test_the_main_thread_starts_and_cancels(void **)
{
    struct job masks = {0}, j = {.victim = &masks};

    start(&j, stop_and_wait_long);
    assert_int_equal(loop_start(loop), 0);
    loop_join(loop);
    fiber_cancel(&j.fiber);
    assert_cancelled(&j);
    assert_true(masks.results[0]);
    assert_false(masks.results[1]);
    assert_false(is_blocked(SIGUSR1));
}

/* ---- the guard ---- */

static void write_below_the_stack(struct fiber *)
{
    volatile char *below = (char *)__builtin_frame_address(0) - FIBER_STACK_BYTES;

    *below = 1;
}

/* Without the guard, the write would reach the stack of the other fiber. */
static void test_an_overflow_faults(void **)
{
    struct job j = {0}, neighbor = {0};
    int status;
    pid_t child = fork();

    if (child == 0) {
        sigset_t segv;

        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        /* A fault while it is blocked kills the process, even if a sanitizer has a handler that cannot be replaced. */
        sigemptyset(&segv);
        sigaddset(&segv, SIGSEGV);
        sigprocmask(SIG_BLOCK, &segv, NULL);
        if (loop_new("child", &loop) == 0) {
            start(&j, write_below_the_stack);
            start(&neighbor, procedure);
            loop_run(loop);
        }
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), SIGSEGV);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_overflow_faults),
        cmocka_unit_test_setup_teardown(test_a_command_runs_the_loop, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_fibers_run_side_by_side, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_fiber_that_has_not_begun_never_runs, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_one_fiber_cancels_another, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_main_thread_starts_and_cancels, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
