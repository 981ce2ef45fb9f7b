/* Tests when a request is forwarded to the leader, retried and abandoned. Its steps are recorded as letters; no connection is
 * made. */
#include "master/base/relay.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"

/* steps: the leader that it was sent to, '-' recalled, 'H' handled here, and 'N', 'M', 'D' by enum relay_task_failure */
struct noted {
    struct relay_task relay_task;
    char steps[8];
};

static struct raft_view view;
static struct relay *relay;

static void note(struct relay_task *e, char step)
{
    struct noted *n = CONTAINER_OF(e, struct noted, relay_task);

    assert_true(strlen(n->steps) < sizeof n->steps - 1);
    n->steps[strlen(n->steps)] = step;
}

static int on_send(struct relay_task *e, uint32_t deadline_ms)
{
    assert_true(deadline_ms > 0);
    note(e, e->relay->leader[0]);
    return 0;
}

static void on_recall(struct relay_task *e)
{
    note(e, '-');
}

static void on_here(struct relay_task *e)
{
    note(e, 'H');
}

static void on_fail(struct relay_task *e, enum relay_task_failure failure, const char *why)
{
    assert_int_equal(strstr(why, "try again") == NULL, failure == RELAY_IN_DOUBT);
    note(e, "NMD"[failure]);
}

static void begin(struct noted *n, enum handled_by by, size_t bytes)
{
    static const struct relay_task_ops ops = {on_send, on_recall, on_here, on_fail};

    memset(n->steps, 0, sizeof n->steps);
    relay_task_begin(relay, &n->relay_task, &ops, by, bytes);
}

/* With the step of the loop that follows. */
static void lead(const char *leader)
{
    snprintf(view.leader, sizeof view.leader, "%s", leader);
    view.role = strcmp(leader, "self") == 0 ? MASTER_LEADER : MASTER_FOLLOWER;
    relay_leader_changed(relay);
    assert_true(loop_timer_pending(&relay->timer));
    relay->timer.fn(relay->timer.arg);
}

static int set_up(void **)
{
    struct loop *loop;

    view = (struct raft_view){.role = MASTER_FOLLOWER, .leader = "a", .leader_at.host = "127.0.0.1"};
    return loop_new("test", &loop) != 0 || relay_new(loop, &view, &relay) != 0;
}

static int tear_down(void **)
{
    struct loop *loop = relay->loop;

    assert_int_equal(relay->held_bytes, 0);
    relay_free(relay);
    loop_free(loop);
    return 0;
}

static void an_assign_follows_each_leader(void **)
{
    struct noted n;

    begin(&n, BY_LEADER, 10);
    n.relay_task.until_ms = UINT64_MAX;
    lead("a");
    lead("");
    lead("b");
    lead("self");
    assert_string_equal(n.steps, "a-b-H");
}

static void without_a_leader_only_lookups_are_handled_here(void **)
{
    struct noted in_part, unknown, assign;

    lead("");
    begin(&in_part, BY_LEADER_IF_ANY, 0);
    begin(&unknown, BY_LEADER_FIRST, 0);
    begin(&assign, BY_LEADER, 0);
    assert_string_equal(in_part.steps, "H");
    assert_int_equal(relay->count, 2);
    unknown.relay_task.until_ms = assign.relay_task.until_ms = 1;
    lead("");
    assert_string_equal(unknown.steps, "H");
    assert_string_equal(assign.steps, "N");
}

static void a_growth_is_sent_again_only_when_nothing_was_done(void **)
{
    struct noted rejected, broken;

    begin(&rejected, BY_LEADER_ONCE, 0);
    begin(&broken, BY_LEADER_ONCE, 0);
    relay_task_retry(&rejected.relay_task, true);
    relay_task_retry(&broken.relay_task, false);
    lead("b");
    lead("c");
    assert_string_equal(broken.steps, "aD");
    assert_string_equal(rejected.steps, "ab");
    rejected.relay_task.recall_ms = 1;
    lead("c");
    assert_string_equal(rejected.steps, "ab-D");
}

static void a_vacuum_waits_again_after_each_leader_but_not_forever(void **)
{
    struct noted n;

    begin(&n, BY_LEADER_LONG, 0);
    for (char next[] = "b"; relay->count != 0; next[0]++) {
        n.relay_task.until_ms = 1;
        relay_task_retry(&n.relay_task, false);
        lead(next);
    }
    assert_string_equal(n.steps, "abcdeN");
}

static void errands_are_bounded_and_end_at_a_stop(void **)
{
    static struct noted many[RELAY_TASKS_MAX];
    struct noted more;

    begin(&many[0], BY_LEADER, RELAY_BYTES_MAX);
    begin(&more, BY_LEADER, 1);
    assert_string_equal(more.steps, "M");
    for (size_t i = 1; i < ARRAY_LEN(many); i++)
        begin(&many[i], BY_LEADER, 0);
    begin(&more, BY_LEADER, 0);
    assert_string_equal(more.steps, "M");
    relay_stop(relay);
    for (size_t i = 0; i < ARRAY_LEN(many); i++)
        assert_string_equal(many[i].steps, "a-N");
    begin(&more, BY_LEADER, 0);
    assert_string_equal(more.steps, "N");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_assign_follows_each_leader, set_up, tear_down),
        cmocka_unit_test_setup_teardown(without_a_leader_only_lookups_are_handled_here, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_growth_is_sent_again_only_when_nothing_was_done, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_vacuum_waits_again_after_each_leader_but_not_forever, set_up, tear_down),
        cmocka_unit_test_setup_teardown(errands_are_bounded_and_end_at_a_stop, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
