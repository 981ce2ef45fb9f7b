/* Tests gRPC over a faulty network. A call ends exactly once on each side and in time, and a successful call has its response. */
#include "tests/unit/net/grpc_pair.h"

#include "tests/support/bad_link.h"

#define DEADLINE_MS 10000
#define SILENCE_MS 40
#define LARGE_BYTES 100000

static void on_open(struct grpc_call *call)
{
    ((struct pair *)grpc_call_server_arg(call))->opened++;
}

static void on_message(struct grpc_call *call, struct bytes m)
{
    assert_int_equal(grpc_call_send_raw(call, m), 0);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    ((struct pair *)grpc_call_server_arg(call))->closed++;
}

static const struct grpc_call_ops echo = {.on_open = on_open, .on_message = on_message, .on_closed = on_closed};
static const struct grpc_method methods[] = {{"/t.T/Echo", &echo, 0, PERM_PUBLIC}};

/* A server, a channel and a call of n bytes, over a link as it is told for the server's port. */
static enum grpc_status call_over(struct bad_link link, size_t n, uint32_t deadline_ms)
{
    static char message[LARGE_BYTES];
    struct pair p;
    struct seen s;

    pair_new(&p, methods, 1);
    link.port = p.addr.grpc_port;
    bad_link_add(&link);
    struct grpc_call *call = seen_start(&p, &s, "/t.T/Echo", deadline_ms);
    memset(message, 'x', n);
    assert_int_equal(grpc_call_send_raw(call, bytes_of(message, n)), 0);
    grpc_call_half_close(call);
    pair_run(&p);
    assert_int_equal(s.closed, 1);
    if (s.status == GRPC_OK) {
        assert_int_equal(s.messages, 1);
        assert_int_equal(s.bytes, n);
        assert_memory_equal(s.last, message, s.last_n);
    }
    pair_free(&p);
    assert_int_equal(p.closed, p.opened);
    bad_link_clear();
    return s.status;
}

static void end_everywhere(enum bad_link_end end, uint64_t step, uint32_t deadline_ms, enum grpc_status want)
{
    for (int i = 0; i < 4; i++) {
        struct bad_link link = {.dialed = i % 2 == 0, .accepted = i % 2 != 0, .end = end, .of_sent = i / 2 != 0};
        uint32_t before, failed = 0;
        do {
            before = bad_link_strikes();
            enum grpc_status status = call_over(link, 30, deadline_ms);
            assert_true(status == GRPC_OK || status == want);
            failed += status != GRPC_OK;
            link.after += step;
        } while (bad_link_strikes() > before);
        assert_true(failed > 50 / step);
    }
}

static void test_cut_at_every_byte(void **)
{
    end_everywhere(LINK_CUT, 1, DEADLINE_MS, GRPC_UNAVAILABLE);
}

static void test_silent(void **)
{
    end_everywhere(LINK_SILENT, 17, SILENCE_MS, GRPC_DEADLINE_EXCEEDED);
}

/* Without a deadline, the missing response to a ping ends the call. */
static void test_silent_without_deadline(void **)
{
    struct h2_times usual = h2_times;
    h2_times.ping_after_ms = 40;
    h2_times.ping_wait_ms = 60;
    h2_times.tick_ms = 10;
    end_everywhere(LINK_SILENT, 60, 0, GRPC_UNAVAILABLE);
    h2_times = usual;
}

static void test_refused(void **)
{
    assert_int_equal(call_over((struct bad_link){.refused = true}, 30, DEADLINE_MS), GRPC_UNAVAILABLE);
}

static void test_torn(void **)
{
    assert_int_equal(call_over((struct bad_link){.step_bytes = 1, .stutter = 2}, 30, DEADLINE_MS), GRPC_OK);
    assert_int_equal(call_over((struct bad_link){.dialed = true, .step_bytes = 777, .stutter = 3}, LARGE_BYTES, DEADLINE_MS), GRPC_OK);
    assert_int_equal(call_over((struct bad_link){.accepted = true, .step_bytes = 777, .stutter = 3}, LARGE_BYTES, DEADLINE_MS), GRPC_OK);
    assert_int_equal(call_over((struct bad_link){.step_bytes = 50, .pause_ms = 2}, 30, DEADLINE_MS), GRPC_OK);
}

static int install(void **)
{
    bad_link_install();
    return 0;
}

static int clean_up(void **)
{
    bad_link_remove();
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cut_at_every_byte),
        cmocka_unit_test(test_silent),
        cmocka_unit_test(test_silent_without_deadline),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_torn),
    };
    return cmocka_run_group_tests_name("grpc over a bad link", tests, install, clean_up);
}
