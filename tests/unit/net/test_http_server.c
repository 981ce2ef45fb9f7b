/* The server as a whole: limits on connections, timeouts, drain, idle cost, several loops. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/loop_call.h"
#include "tests/support/http_rig.h"

#include <fcntl.h>
#include <sys/resource.h>

#define H " HTTP/1.1\r\nHost: h\r\n"

static struct rig rig;

static int teardown(void **)
{
    rig_stop(&rig);
    return 0;
}

static void start(uint32_t loops)
{
    rig_init(&rig, loops);
    rig_start(&rig);
}

static struct http_server_stats stats(void)
{
    struct http_server_stats s;
    http_server_stats(rig.server, &s);
    return s;
}

static void wait_for_connections(uint32_t n)
{
    for (int i = 0; i < RIG_WAIT_MS && http_server_connections(rig.server) != n; i++)
        clock_sleep_ms(1);
    assert_int_equal(http_server_connections(rig.server), n);
}

static void test_limit_of_connections(void **)
{
    rig_init(&rig, 1);
    rig.opts.max_connections = 3;
    rig_start(&rig);
    int fds[3];
    for (int i = 0; i < 3; i++) {
        fds[i] = rig_connect(&rig);
        rig_send(fds[i], "GET /hello" H "\r\n");
        rig_expect(fds[i], 200, "hello");
    }
    for (int i = 0; i < 5; i++) {
        struct rig_answer a;
        int fd = rig_connect(&rig);
        rig_try_send(fd, "GET /hello" H "\r\n", 1);
        rig_read(fd, false, &a);
        assert_int_equal(a.head.status, 503);
        assert_string_equal(rig_header(&a, "retry-after"), "1");
        assert_string_equal(rig_header(&a, "connection"), "close");
        assert_true(a.whole);
        rig_answer_free(&a);
        rig_expect_closed(fd, true);
        rig_close(fd);
    }
    assert_int_equal(stats().refused, 5);
    rig_close(fds[0]);
    wait_for_connections(2);
    fds[0] = rig_connect(&rig);
    rig_send(fds[0], "GET /hello" H "\r\n");
    rig_expect(fds[0], 200, "hello");
    for (int i = 0; i < 3; i++)
        rig_close(fds[i]);
}

static void test_idle_timeout(void **)
{
    rig_init(&rig, 1);
    rig.opts.idle_timeout_ms = 3000; /* in which a request must have come */
    rig_start(&rig);
    int never = rig_connect(&rig), once = rig_connect(&rig);
    rig_send(once, "GET /hello" H "\r\n");
    rig_expect(once, 200, "hello");
    rig_expect_closed(never, false);
    rig_expect_closed(once, false);
    assert_int_equal(stats().timeouts, 0); /* idle ones are not counted as slow */
    wait_for_connections(0);
    rig_close(never);
    rig_close(once);
}

/* A head must be whole in its time, however busily it drips. */
static void test_slow_head(void **)
{
    rig_init(&rig, 1);
    rig.opts.head_timeout_ms = 80;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /hello" H);
    for (int i = 0; i < 1000 && rig_try_send(fd, "X: y\r\n", 6); i++)
        clock_sleep_ms(10);
    rig_expect(fd, 408, NULL);
    rig_expect_closed(fd, true);
    assert_int_equal(stats().timeouts, 1);
    rig_close(fd);
}

/* With a budget, each piece of a head waits for a turn once the connection has been denied.  The rig authorizes nothing. */
static void test_slow_head_after_a_denial(void **)
{
    rig_init(&rig, 1);
    rig.opts.head_timeout_ms = 300;
    rig.opts.unauthorized_bytes_max = UINT32_MAX;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /hello" H "\r\nGET /");
    rig_expect(fd, 200, "hello");
    for (int i = 0; i < RIG_WAIT_MS / 10 && stats().timeouts == 0 && rig_try_send(fd, "x", 1); i++)
        clock_sleep_ms(10);
    assert_int_equal(stats().timeouts, 1);
    rig_close(fd);
}

static const struct http_handler *rig_handler;
static uint64_t stalls, sent_during_stall, closed_before_promising;

static enum head_rank rank_by_query(void *, struct bytes head)
{
    return memmem(head.p, head.n, "?promising", strlen("?promising")) != NULL ? HEAD_PROMISING : HEAD_UNKNOWN;
}

static void stall_or_count(struct http_req *r)
{
    if (bytes_eq(r->head.query, BYTES_LIT("promising")))
        __atomic_store_n(&closed_before_promising, rig_count(&rig_closed), __ATOMIC_RELEASE);
    if (bytes_eq(r->head.query, BYTES_LIT("stall"))) {
        __atomic_store_n(&stalls, 1, __ATOMIC_RELEASE);
        rig_wait_for(&sent_during_stall, 1);
    }
    rig_handler->on_request(r);
}

/* It overtakes a head and the last byte of a body, which have arrived before it. */
static void test_promising_request_goes_first(void **)
{
    static struct http_handler handler;
    enum { HEAD, BODY, PROMISING, STALL, CLIENTS };
    int fds[CLIENTS];
    rig_init(&rig, 1);
    rig_handler = rig.opts.handler;
    handler = *rig_handler;
    handler.on_request = stall_or_count;
    rig.opts.handler = &handler;
    rig.opts.unauthorized_bytes_max = UINT32_MAX;
    rig.opts.rank_head = rank_by_query;
    rig_start(&rig);
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = rig_connect(&rig);
        rig_send(fds[i], "GET /hello" H "\r\n");
        rig_expect(fds[i], 200, "hello");
    }
    rig_send(fds[BODY], "PUT /echo" H "Content-Length: 2\r\n\r\na");
    rig_wait_for(&rig_opened, CLIENTS + 1);
    rig_send(fds[STALL], "GET /hello?stall" H "\r\n");
    rig_wait_for(&stalls, 1);
    rig_send(fds[HEAD], "GET /hello" H "\r\n");
    rig_send(fds[BODY], "b");
    rig_send(fds[PROMISING], "GET /hello?promising" H "\r\n");
    __atomic_store_n(&sent_during_stall, 1, __ATOMIC_RELEASE);
    for (int i = 0; i < CLIENTS; i++) {
        rig_expect(fds[i], 200, NULL);
        rig_close(fds[i]);
    }
    assert_int_equal(rig_count(&closed_before_promising), CLIENTS + 1);
}

static void test_abandoned_request_stays_in_the_budget(void **)
{
    rig_init(&rig, 1);
    rig.opts.unauthorized_bytes_max = 1;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /held" H "\r\n");
    rig_wait_for(&rig_ended, 1);
    rig_reset(fd);
    wait_for_connections(0);
    fd = rig_connect(&rig);
    rig_send(fd, "GET /hello" H "\r\n");
    rig_expect(fd, 503, NULL);
    rig_close(fd);
    rig_let_go();
    rig_wait_for(&rig_closed, 1);
    fd = rig_connect(&rig);
    rig_send(fd, "GET /hello" H "\r\n");
    rig_expect(fd, 200, "hello");
    rig_close(fd);
}

/* Each head has that time for itself, also when its beginning always comes with the end of the one before. */
static void test_heads_in_pieces(void **)
{
    rig_init(&rig, 1);
    rig.opts.head_timeout_ms = 3000;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /hel");
    for (int i = 0; i < 14; i++) {
        clock_sleep_ms(300);
        rig_send(fd, "lo" H "\r\nGET /hel");
        rig_expect(fd, 200, "hello");
    }
    rig_close(fd);
}

/* A body that makes progress is served, one that does not is not. */
static void test_slow_body(void **)
{
    rig_init(&rig, 1);
    rig.opts.body_timeout_ms = 3000;
    rig_start(&rig);
    int drip = rig_connect(&rig), stuck = rig_connect(&rig);
    rig_send(stuck, "PUT /echo" H "Content-Length: 30\r\n\r\nabc");
    rig_send(drip, "PUT /echo" H "Content-Length: 12\r\n\r\n");
    for (int i = 0; i < 12; i++) {
        clock_sleep_ms(300); /* in all more than the timeout, each far less: a machine that is busy adds to it */
        rig_send(drip, "x");
    }
    rig_expect(drip, 200, "xxxxxxxxxxxx");
    rig_expect(stuck, 408, NULL);
    rig_expect_closed(stuck, true);
    rig_wait_for(&rig_closed, 2);
    assert_int_equal(rig_count(&rig_died), 1);
    rig_close(drip);
    rig_close(stuck);
}

/* A handler's own time is not the client's: nothing runs out while it works. */
static void test_held_request_has_no_timeout(void **)
{
    rig_init(&rig, 1);
    rig.opts.body_timeout_ms = rig.opts.idle_timeout_ms = rig.opts.head_timeout_ms = 3000;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /later?ms=3500" H "\r\n");
    rig_expect(fd, 200, "later");
    rig_close(fd);
}

static void test_reader_that_stops(void **)
{
    rig_init(&rig, 1);
    rig.opts.body_timeout_ms = 100;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /source?len=8000000&file=1&piece=8000000" H "\r\n");
    rig_wait_for(&rig_closed, 1);
    assert_int_equal(stats().timeouts, 1);
    wait_for_connections(0);
    rig_close(fd);
}

/* The same for an answer, of which the client takes too little for the socket to have room again within the timeout. */
static void test_slow_reader(void **)
{
    enum { BYTES = 8000000 };
    int few = 65536;
    char some[65536];
    ssize_t got = 1, all = 0;
    rig_init(&rig, 1);
    rig.opts.body_timeout_ms = 3000;
    rig_start(&rig);
    int fd = rig_connect(&rig);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &few, sizeof few), 0);
    rig_send(fd, "GET /source?len=%d&file=1&piece=%d" H "Connection: close\r\n\r\n", BYTES, BYTES);
    for (int i = 0; got > 0; i++) {
        if (i < 15)
            clock_sleep_ms(300);
        got = rig_recv(fd, some, sizeof some);
        all += got;
    }
    assert_int_equal(got, 0);
    assert_true(all > BYTES);
    rig_close(fd);
}

/* Who is refused and neither reads nor goes is not waited for without end. */
static void test_lingering_ends(void **)
{
    start(1);
    int fd = rig_connect(&rig), talker = rig_connect(&rig);
    rig_send(fd, "bad\r\n\r\n");
    rig_send(talker, "bad\r\n\r\n");
    for (int i = 0; i < 200 && rig_try_send(talker, "more\r\n", 6); i++)
        clock_sleep_ms(25);
    wait_for_connections(0);
    rig_close(fd);
    rig_close(talker);
}

static void test_slowloris_beside_an_honest_client(void **)
{
    enum { N = 50 };
    start(1);
    int fds[N], fd = rig_connect(&rig);
    for (int i = 0; i < N; i++)
        fds[i] = rig_connect(&rig);
    for (int round = 0; round < 10; round++) {
        for (int i = 0; i < N; i++)
            rig_send(fds[i], "%c", "GET /hello"[round]);
        rig_send(fd, "GET /hello" H "\r\n");
        rig_expect(fd, 200, "hello");
    }
    for (int i = 0; i < N; i++)
        rig_close(fds[i]);
    rig_close(fd);
}

static struct loop_msg drain_msg;
static void run_drain(struct loop_msg *)
{
    http_server_drain(rig.server);
}

static void end_call(struct loop_call *call, void *)
{
    loop_call_end(call, 0);
}

static void drain(void)
{
    drain_msg.run = run_drain;
    loop_post(rig.loops[0], &drain_msg);
}

static void test_drain(void **)
{
    start(2);
    int idle[4], busy[4], half[2];
    struct rig_answer a;
    for (int i = 0; i < 4; i++) {
        idle[i] = rig_connect(&rig);
        rig_send(idle[i], "GET /hello" H "\r\n");
        rig_expect(idle[i], 200, "hello");
        busy[i] = rig_connect(&rig);
        rig_send(busy[i], "GET /held" H "\r\nGET /hello" H "\r\n");
    }
    for (int i = 0; i < 2; i++) {
        half[i] = rig_connect(&rig);
        rig_send(half[i], i == 0 ? "GET /hel" : "PUT /echo" H "Content-Length: 5\r\n\r\nhe");
    }
    rig_wait_for(&rig_ended, 4);
    rig_wait_for(&rig_opened, 9); /* which the half-sent head is not among */
    wait_for_connections(10);
    clock_sleep_ms(1000); /* nothing tells when the half head has been read */
    drain();
    for (int i = 0; i < 4; i++)
        rig_expect_closed(idle[i], false);
    for (int i = 0; i < 2; i++) /* a loop without an idle connection may not have begun to drain yet */
        assert_int_equal(loop_call(rig.loops[i], end_call, NULL), 0);
    rig_let_go();
    for (int i = 0; i < 4; i++) {
        rig_read(busy[i], false, &a);
        assert_string_equal(a.body, "later");
        assert_string_equal(rig_header(&a, "connection"), "close");
        rig_answer_free(&a);
        rig_expect_closed(busy[i], true);
    }
    rig_send(half[0], "lo" H "\r\n");
    rig_send(half[1], "llo");
    rig_expect(half[0], 200, "hello");
    rig_expect(half[1], 200, "hello");
    rig_expect_closed(half[0], false);
    rig_expect_closed(half[1], false);
    for (int i = 0; i < 4; i++) {
        rig_close(idle[i]);
        rig_close(busy[i]);
    }
    rig_close(half[0]);
    rig_close(half[1]);
    wait_for_connections(0);
    drain(); /* twice is once */
    clock_sleep_ms(5);
    assert_int_equal(http_server_port(rig.server), 0);
}

/* A connection that sends as fast as the client reads never waits for it, and is not an idle one all the same. */
static void test_drain_while_sending(void **)
{
    struct rig_answer a;
    start(1);
    int fd = rig_connect(&rig);
    rig_send(fd, "GET /source?len=50000&piece=1&again=1" H "\r\n");
    rig_wait_for(&rig_opened, 1);
    drain();
    rig_read(fd, false, &a);
    assert_true(a.whole);
    rig_answer_free(&a);
    rig_expect_closed(fd, false);
    rig_close(fd);
}

/* Freed in the middle of everything: nothing leaks, every on_close comes. */
static void test_end_in_the_middle(void **)
{
    start(2);
    int fds[12];
    static const char *const requests[] = {
        "GET /hello" H "\r\n", "PUT /echo" H "Content-Length: 50\r\n\r\nabc", "GET /big?n=9000000" H "\r\n",
        "GET /source?len=8000000" H "\r\n", "GET /hel", "GET / " H "bad\r\n\r\n",
    };
    for (int i = 0; i < 12; i++) {
        fds[i] = rig_connect(&rig);
        rig_send(fds[i], "%s", requests[i % 6]);
    }
    rig_wait_for(&rig_opened, 8);
    rig_stop(&rig);
    for (int i = 0; i < 12; i++)
        rig_close(fds[i]);
    start(1);
}

static void test_two_loops_share_evenly(void **)
{
    start(2);
    enum { N = 16 };
    int fds[N];
    for (int round = 0; round < 20; round++)
        for (int i = 0; i < N; i++) {
            if (round == 0)
                fds[i] = rig_connect(&rig);
            rig_send(fds[i], i % 3 ? "GET /hello" H "\r\n" : "PUT /later?ms=1" H "Content-Length: 3\r\n\r\nabc");
            if (i % 2)
                rig_expect(fds[i], 200, NULL);
            else if (round > 0)
                rig_expect(fds[i], 200, NULL); /* the one of the round before */
        }
    for (int i = 0; i < N; i++)
        rig_close(fds[i]);
    rig_wait_for(&rig_closed, N * 20); /* a request that waits for its timer would outlive the loops */
}

static size_t resident_bytes(void)
{
    char text[128] = "";
    int fd = open("/proc/self/statm", O_RDONLY);
    ssize_t n = read(fd, text, sizeof text - 1);
    close(fd);
    unsigned long size, pages = 0;
    assert_true(n > 0 && sscanf(text, "%lu %lu", &size, &pages) == 2);
    return pages * 4096;
}

/* Thousands of idle keep-alive connections, each of which was served once, cost little. */
static void test_idle_connections_are_cheap(void **)
{
    struct rlimit lim;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &lim), 0);
    lim.rlim_cur = lim.rlim_max;
    setrlimit(RLIMIT_NOFILE, &lim);
    getrlimit(RLIMIT_NOFILE, &lim);
    /* Both ends are ours, so half of what we may open. */
    size_t n = lim.rlim_cur > 22000 ? 10000 : (size_t)lim.rlim_cur / 2 - 100;
    int *fds = calloc(n, sizeof *fds);
    start(1);
    for (size_t i = 0; i < 100; i++) {
        fds[i] = rig_connect(&rig);
        rig_send(fds[i], "GET /hello" H "\r\n");
        rig_expect(fds[i], 200, "hello");
    }
    size_t before = resident_bytes();
    for (size_t i = 100; i < n; i++) {
        fds[i] = rig_connect(&rig);
        rig_send(fds[i], "GET /hello" H "\r\n");
        rig_expect(fds[i], 200, "hello");
    }
    size_t each = (resident_bytes() - before) / (n - 100);
    print_message("%zu idle connections: %zu bytes each\n", n, each);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) && !defined(__clang__)
    assert_true(each <= 1024);
#endif
    assert_int_equal(http_server_connections(rig.server), n);
    for (size_t i = 0; i < n; i++)
        rig_close(fds[i]);
    free(fds);
    wait_for_connections(0);
}

static void test_address_in_use(void **)
{
    start(1);
    struct http_server *second = (void *)&rig;
    struct http_server_options o = rig.opts;
    o.port = rig.port;
    assert_int_equal(http_server_new(&o, &second), DFS_EBUSY);
    assert_ptr_equal(second, &rig); /* untouched */
    o.host = "no such host.invalid";
    assert_int_equal(http_server_new(&o, &second), DFS_EINVAL);
    o.host = "192.0.2.1"; /* nobody's */
    assert_int_equal(http_server_new(&o, &second), DFS_EINVAL);
}

/* ---- what a server may ask for: trailers, the path as sent, its own error format ---- */

static void keep_trailers(struct http_req *r)
{
    if (!bytes_eq(r->head.query, BYTES_LIT("drop")) && http_req_keep_trailers(r) != 0)
        abort();
}

static int skip_body(struct http_req *, struct bytes in, size_t *taken)
{
    *taken = in.n;
    return 0;
}

static void tell_path_and_trailer(struct http_req *r)
{
    struct bytes sum = http_req_trailer(r, "x-sum"), shown = sum.p != NULL ? sum : BYTES_LIT("none");

    http_reply_text(r, 200, "%.*s %.*s [%.*s]", BYTES_SHOWN(r->head.path, 99), BYTES_SHOWN(r->head.raw_path, 99), (int)shown.n, shown.p);
}

static void ignore_close(struct http_req *)
{
}

static size_t format_xml(int status, struct bytes message, struct bytes request_id, char *out)
{
    return (size_t)snprintf(out, HTTP_ERROR_BODY_MAX, "<e s='%d' id='%d'>%.*s</e>", status, request_id.n > 0, BYTES_SHOWN(message, 99));
}

static void start_gateway(void)
{
    static const struct http_handler handler = {keep_trailers, skip_body, tell_path_and_trailer, ignore_close};

    rig_init(&rig, 1);
    rig.opts.handler = &handler;
    rig.opts.format_error = format_xml;
    rig.opts.error_type = "application/xml";
    rig_start(&rig);
}

#define CHUNKED "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n"

static void test_trailers_and_raw_path(void **)
{
    start_gateway();
    int fd = rig_connect(&rig);
    rig_send(fd, "PUT ///a//b?x" H CHUNKED "X-Summary: no\r\nx-sum\r\nX-S");
    rig_expect_silence(fd, 20);
    rig_send(fd, "um:  abc= \r\nX-Sum: second\r\n\r\n");
    rig_expect(fd, 200, "/a//b ///a//b [abc=]");
    rig_send(fd, "PUT http://h//a" H CHUNKED "\r\nPUT /a" H CHUNKED "X-Sum:\r\n\r\nPUT /a?drop" H CHUNKED "X-Sum: 1\r\n\r\nGET /" H "\r\n");
    rig_expect(fd, 200, "/a //a [none]");
    rig_expect(fd, 200, "/a /a []");
    rig_expect(fd, 200, "/a /a [none]");
    rig_expect(fd, 200, "/ / [none]");
    rig_close(fd);
    for (int digits = (int)HTTP_TRAILERS_MAX - 7; digits <= (int)HTTP_TRAILERS_MAX - 2; digits++) {
        char text[HTTP_TRAILERS_MAX + 200];

        fd = rig_connect(&rig);
        rig_send_bytes(fd, text, (size_t)snprintf(text, sizeof text, "PUT /a" H CHUNKED "a:%0*d\r\n\r\n", digits, 0));
        rig_expect(fd, digits + 5 <= (int)HTTP_TRAILERS_MAX ? 200 : 400, NULL);
        rig_close(fd);
    }
}

static void test_error_format(void **)
{
    static const struct {
        const char *request, *body;
    } cases[] = {
        {"PUT /a" H "Transfer-Encoding: chunked\r\n\r\nzz\r\n", "<e s='400' id='1'>malformed chunked body</e>"},
        {"PUT /a" H "Expect: more\r\n\r\n", "<e s='417' id='1'>only Expect: 100-continue is supported</e>"},
        {"GET /a HTTP/9.9\r\n\r\n", "<e s='505' id='1'>"},
    };
    start_gateway();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct rig_answer a;
        int fd = rig_connect(&rig);

        rig_send(fd, "%s", cases[i].request);
        rig_read(fd, false, &a);
        assert_string_equal(rig_header(&a, "Content-Type"), "application/xml");
        assert_ptr_equal(strstr(a.body, cases[i].body), a.body);
        rig_answer_free(&a);
        rig_close(fd);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_teardown(name, teardown)
        T(test_limit_of_connections),
        T(test_idle_timeout),
        T(test_slow_head),
        T(test_slow_head_after_a_denial),
        T(test_promising_request_goes_first),
        T(test_abandoned_request_stays_in_the_budget),
        T(test_heads_in_pieces),
        T(test_slow_body),
        T(test_held_request_has_no_timeout),
        T(test_slow_reader),
        T(test_reader_that_stops),
        T(test_lingering_ends),
        T(test_slowloris_beside_an_honest_client),
        T(test_drain),
        T(test_drain_while_sending),
        T(test_end_in_the_middle),
        T(test_two_loops_share_evenly),
        T(test_idle_connections_are_cheap),
        T(test_address_in_use),
        T(test_trailers_and_raw_path),
        T(test_error_format),
    };
    return cmocka_run_group_tests_name("http_server", tests, NULL, NULL);
}
