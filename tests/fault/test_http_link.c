/* Tests HTTP over a faulty network. Whatever is cut, lost or fragmented, a call ends exactly once and in time, and it reports
 * success only if it succeeded. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <string.h>

#include "needle/err.h"
#include "net/http/http_client.h"
#include "net/sys/clock.h"
#include "tests/support/bad_link.h"
#include "tests/support/http_rig.h"

#define PATIENCE_MS 60000
#define DEADLINE_MS 30000
#define SILENCE_MS 40
#define UPLOAD_BYTES 40
#define LARGE_BYTES 60000

static struct rig rig;
static struct loop *loop;
static struct http_client *client;
static struct loop_timer patience;

/* A call, and what its caller was told. */
struct told {
    int rc, status, heads, dones;
    size_t bytes, wrong;
};

static void on_head(void *arg, struct http_call *, const struct http_head *)
{
    ((struct told *)arg)->heads++;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct told *t = arg;
    for (size_t i = 0; i < in.n; i++)
        t->wrong += in.p[i] != rig_pattern(t->bytes++);
    return 0;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct told *t = arg;
    t->rc = rc;
    t->status = status;
    t->dones++;
    loop_stop(loop);
}

static void too_late(void *)
{
    fail_msg("a call did not end");
}

/* Sends n bytes to the path and expects `want` of the pattern back, if it is said to have worked. */
static struct told ask(const char *path, size_t n, size_t want, uint32_t deadline_ms)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    static char pattern[LARGE_BYTES];
    struct addr addr = {.host = "127.0.0.1", .port = rig.port};
    struct bytes body = bytes_of(pattern, n);
    struct told t = {0};
    struct http_call *call;
    struct http_call_request r = {.addr = &addr, .method = n > 0 ? HTTP_POST : HTTP_GET, .target = bytes_str(path), .body = &body,
                                  .body_count = n > 0, .deadline_ms = deadline_ms, .fresh_connection = true, .ops = &ops, .arg = &t};
    for (size_t i = 0; i < n; i++)
        pattern[i] = rig_pattern(i);
    assert_int_equal(http_call_start(client, &r, &call), 0);
    loop_timer_set(&patience, PATIENCE_MS);
    loop_run(loop);
    loop_timer_cancel(&patience);
    assert_int_equal(t.dones, 1);
    assert_int_equal(t.wrong, 0);
    if (t.rc == 0) {
        assert_int_equal(t.status, 200);
        assert_int_equal(t.heads, 1);
        assert_int_equal(t.bytes, want);
    }
    return t;
}

static int setup(void **)
{
    struct http_client_options o;
    bad_link_install();
    rig_init(&rig, 1);
    rig.opts.head_timeout_ms = rig.opts.body_timeout_ms = rig.opts.idle_timeout_ms = 500;
    rig_start(&rig);
    assert_int_equal(loop_new("client", &loop), 0);
    loop_timer_init(&patience, loop, too_late, NULL);
    http_client_options_init(&o);
    o.loop = loop;
    assert_int_equal(http_client_new(&o, &client), 0);
    return 0;
}

/* The server lets go of what the client knows nothing of any more, and has closed each request once: rig_stop(). */
static int teardown(void **)
{
    http_client_free(client);
    loop_timer_release(&patience);
    loop_free(loop);
    for (int ms = 0; http_server_connections(rig.server) > 0; ms++) {
        assert_true(ms < PATIENCE_MS);
        clock_sleep_ms(1);
    }
    rig_stop(&rig);
    bad_link_remove();
    return 0;
}

/* One upload and its response, ended after 0, `step`, 2 * step ... bytes of each direction, seen from each end. */
static void end_everywhere(enum bad_link_end end, uint64_t step, uint32_t deadline_ms, int want_rc)
{
    for (int i = 0; i < 4; i++) {
        struct bad_link link = {.port = rig.port, .dialed = i % 2 == 0, .accepted = i % 2 != 0, .end = end, .of_sent = i / 2 != 0};
        uint32_t before, failed = 0;
        do {
            before = bad_link_strikes();
            bad_link_add(&link);
            int rc = ask("/echo", UPLOAD_BYTES, UPLOAD_BYTES, deadline_ms).rc;
            bad_link_clear();
            assert_true(rc == 0 || rc == want_rc);
            failed += rc != 0;
            link.after += step;
        } while (bad_link_strikes() > before);
        assert_true(failed > 50 / step);
        assert_int_equal(ask("/echo", UPLOAD_BYTES, UPLOAD_BYTES, DEADLINE_MS).rc, 0);
    }
}

static void test_cut_at_every_byte(void **)
{
    end_everywhere(LINK_CUT, 1, DEADLINE_MS, DFS_ECLOSED);
}

static void test_silent(void **)
{
    end_everywhere(LINK_SILENT, 23, SILENCE_MS, DFS_ETIMEOUT);
}

static void test_refused(void **)
{
    bad_link_add(&(struct bad_link){.port = rig.port, .refused = true});
    assert_int_equal(ask("/hello", 0, 0, DEADLINE_MS).rc, DFS_EUNAVAILABLE);
    bad_link_clear();
    assert_int_equal(ask("/echo", 1, 1, DEADLINE_MS).rc, 0);
}

/* Bodies of every kind. */
static const struct {
    const char *path;
    size_t up, down;
} bodies[] = {
    {"/echo", 3000, 3000},
    {"/direct", LARGE_BYTES, LARGE_BYTES},
    {"/pause", 3000, 3000},
    {"/big?n=9000", 0, 9000},
    {"/source?len=50000&piece=7000", 0, 50000},
    {"/source?len=50000&piece=7000&file=1&back=1", 0, 50000},
    {"/source?len=9000&piece=700&chunked=1&again=2", 0, 9000},
    {"/source?len=9000&piece=700&chunked=1&file=1", 0, 9000},
};
#define BODIES (sizeof bodies / sizeof bodies[0])

static void test_cut_in_bodies(void **)
{
    for (size_t k = 0; k < BODIES * 4; k++) {
        size_t up = bodies[k / 4].up, down = bodies[k / 4].down, most = up > down ? up : down;
        struct bad_link link = {.port = rig.port, .dialed = k % 2 == 0, .accepted = k % 2 != 0, .end = LINK_CUT, .of_sent = k / 2 % 2 != 0};
        for (link.after = 200; link.after < most; link.after += most / 13) {
            bad_link_add(&link);
            int rc = ask(bodies[k / 4].path, up, down, DEADLINE_MS).rc;
            bad_link_clear();
            assert_true(rc == 0 || rc == DFS_ECLOSED);
        }
    }
    assert_true(bad_link_strikes() > BODIES * 13);
}

/* Sockets that move a few bytes at a time, and mostly nothing. */
static void test_torn(void **)
{
    for (int i = 0; i < 6; i++) {
        bad_link_add(&(struct bad_link){.port = rig.port, .dialed = i % 2 != 0, .accepted = i % 3 != 0,
                                        .step_bytes = i < 3 ? 7 : 1499, .stutter = i < 3 ? 1 : 5});
        for (size_t k = 0; k < BODIES; k++)
            assert_int_equal(ask(bodies[k].path, bodies[k].up, bodies[k].down, DEADLINE_MS).rc, 0);
        bad_link_clear();
    }
}

static void test_slow(void **)
{
    bad_link_add(&(struct bad_link){.port = rig.port, .step_bytes = 50, .pause_ms = 2});
    assert_int_equal(ask("/echo", UPLOAD_BYTES, UPLOAD_BYTES, DEADLINE_MS).rc, 0);
    bad_link_clear();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(test_cut_at_every_byte),
        T(test_cut_in_bodies),
        T(test_silent),
        T(test_refused),
        T(test_torn),
        T(test_slow),
    };
    return cmocka_run_group_tests_name("http over a bad link", tests, NULL, NULL);
}
