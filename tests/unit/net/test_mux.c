/* Both ends of a multiplexed connection on one loop, which the tests run step by step. */
#include "tests/unit/net/unit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/mux.h"

#define STEPS_MAX 1000

/* The owner of a channel. It reads at most `appetite` bytes in each callback. */
struct owner {
    struct sock sock;
    size_t appetite, received;
    char text[64]; /* the first bytes */
    bool ended;
    int error;
};

static struct loop *loop;
static struct mux *mux;
static struct owner clients[MUX_CHANNELS_MAX], servers[MUX_CHANNELS_MAX];
static uint32_t accepted, sends;
static size_t receive_bytes;
static bool declines;
static int server_fd;

static ssize_t counted_send(int fd, const void *p, size_t n, int flags)
{
    sends++;
    return send(fd, p, n, flags);
}

static ssize_t limited_recv(int fd, void *p, size_t n, int flags)
{
    return recv(fd, p, min_u64(n, receive_bytes), flags);
}

static const struct sock_ops ops = {.recv = limited_recv, .send = counted_send, .close = close};

static void on_recv(evutil_socket_t, short, void *arg)
{
    static char buf[MUX_MESSAGE_MAX];
    struct owner *o = arg;
    ssize_t n = sock_recv(&o->sock, buf, o->appetite);

    if (n > 0 && o->received + (size_t)n < sizeof o->text)
        memcpy(o->text + o->received, buf, (size_t)n);
    if (n > 0) {
        o->received += (size_t)n;
    } else if (n == 0 || errno != EAGAIN) {
        o->ended = true;
        o->error = n == 0 ? 0 : errno;
        sock_close(&o->sock, false);
    }
}

static void attach(struct mux_channel *channel, struct owner *o)
{
    assert_non_null(channel);
    mux_attach(channel, &o->sock, on_recv, on_recv, o);
    assert_true(sock_wait_recv(&o->sock, true));
}

static bool on_accept(void *, const struct sock *carrier, struct mux_channel *channel)
{
    assert_int_equal(carrier->fd, server_fd);
    if (!declines)
        attach(channel, &servers[++accepted]);
    return !declines;
}

/* A socket pair delivers at once, so a fixed number of steps does all that there is to do. */
static void run(void)
{
    for (int i = 0; i < STEPS_MAX; i++)
        event_base_loop(loop_base(loop), EVLOOP_NONBLOCK | EVLOOP_ONCE);
}

static void say(struct owner *o, const char *text)
{
    assert_int_equal(sock_send(&o->sock, text, strlen(text)), strlen(text));
}

static void open_channels(uint32_t count)
{
    for (uint32_t i = 1; i < count; i++)
        attach(mux_open(mux), &clients[i]);
    run();
}

static int setup(void **)
{
    int fds[2];

    for (uint32_t i = 0; i < MUX_CHANNELS_MAX; i++)
        clients[i] = servers[i] = (struct owner){.sock.fd = -1, .appetite = MUX_MESSAGE_MAX};
    accepted = sends = 0;
    declines = false;
    receive_bytes = SIZE_MAX;
    sock_set_ops(&ops);
    assert_int_equal(loop_new("mux", &loop), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    server_fd = fds[1];
    sock_init(&clients->sock, loop_base(loop), fds[0], on_recv, on_recv, clients);
    sock_init(&servers->sock, loop_base(loop), fds[1], on_recv, on_recv, servers);
    assert_true(mux_start_client(&clients->sock, loop, &mux));
    assert_true(mux_start_server(&servers->sock, loop, on_accept, NULL));
    return 0;
}

static int teardown(void **)
{
    for (uint32_t i = 0; i < MUX_CHANNELS_MAX; i++) {
        sock_close(&clients[i].sock, false);
        sock_close(&servers[i].sock, false);
    }
    assert_null(mux);
    loop_free(loop);
    sock_set_ops(NULL);
    return 0;
}

static void test_one_send_carries_a_step(void **)
{
    char text[16];

    open_channels(MUX_CHANNELS_MAX);
    assert_null(mux_open(mux));
    sends = 0;
    for (uint32_t i = 0; i < MUX_CHANNELS_MAX; i++) {
        snprintf(text, sizeof text, "request %u", i);
        say(&clients[i], text);
    }
    run();
    assert_int_equal(sends, 1);
    for (uint32_t i = MUX_CHANNELS_MAX; i-- > 0;)
        say(&servers[i], servers[i].text);
    run();
    assert_int_equal(sends, 2);
    for (uint32_t i = 0; i < MUX_CHANNELS_MAX; i++) {
        snprintf(text, sizeof text, "request %u", i);
        assert_string_equal(clients[i].text, text);
    }
}

static void test_frames_and_reads_in_single_bytes(void **)
{
    receive_bytes = 1;
    open_channels(2);
    say(&clients[0], "first");
    say(&clients[1], "second");
    run();
    assert_string_equal(servers[0].text, "first");
    assert_string_equal(servers[1].text, "second");
    receive_bytes = SIZE_MAX;
    clients[1].appetite = 1;
    say(&servers[1], "response");
    sock_close(&servers[1].sock, false);
    run();
    assert_string_equal(clients[1].text, "response");
    assert_true(clients[1].ended && clients[1].error == 0 && !clients[0].ended);
}

static void test_an_owner_that_does_not_read_affects_no_other(void **)
{
    static const char full[MUX_REQUEST_MAX + 1];

    open_channels(2);
    sock_wait_recv(&servers[0].sock, false);
    assert_int_equal(sock_send(&clients[0].sock, full, sizeof full), -1);
    mux_set_request_limit(mux, MUX_REQUEST_MAX);
    assert_int_equal(sock_send(&clients[0].sock, full, MUX_REQUEST_MAX), MUX_REQUEST_MAX);
    say(&clients[1], "a");
    run();
    assert_false(clients[0].ended);
    say(&clients[0], "!");
    say(&clients[1], "b");
    run();
    assert_int_equal(clients[0].error, ECONNRESET);
    assert_string_equal(servers[1].text, "ab");
}

static void test_only_a_request_may_be_large_and_only_if_the_server_says_so(void **)
{
    static const char large[MUX_REQUEST_MAX + 1];

    open_channels(1);
    sock_wait_recv(&servers[0].sock, false);
    mux_set_request_limit(mux, 0);
    assert_int_equal(sock_send(&clients[0].sock, large, MUX_MESSAGE_MAX + 1), -1);
    mux_set_request_limit(mux, UINT64_MAX);
    assert_int_equal(sock_send(&clients[0].sock, large, sizeof large), -1);
    assert_int_equal(sock_send(&clients[0].sock, large, MUX_REQUEST_MAX), MUX_REQUEST_MAX);
    run();
    assert_false(clients[0].ended);
    assert_int_equal(sock_send(&servers[0].sock, large, MUX_MESSAGE_MAX + 1), -1);
    assert_int_equal(strtoul(MUX_REQUEST_MAX_TEXT, NULL, 10), MUX_REQUEST_MAX);
}

static void test_reset_of_a_delivered_request_keeps_the_connection(void **)
{
    open_channels(2);
    sock_wait_recv(&servers[1].sock, false);
    say(&clients[1], "abandoned");
    run();
    sock_close(&clients[1].sock, true);
    say(&servers[1], "late response");
    attach(mux_open(mux), &clients[2]); /* it takes the place of the channel that was reset */
    say(&clients[2], "next");
    run();
    sock_wait_recv(&servers[1].sock, true);
    run();
    assert_true(servers[1].received == 0 && servers[1].error == ECONNRESET);
    assert_string_equal(servers[2].text, "next");
    assert_true(clients[2].received == 0 && !clients[2].ended);
}

static void test_reset_of_an_undelivered_request_resets_the_connection(void **)
{
    open_channels(2);
    say(&clients[1], "abandoned");
    sock_close(&clients[1].sock, true);
    assert_null(mux);
    run();
    assert_true(clients[0].ended && servers[0].ended && servers[1].ended);
    assert_int_equal(servers[1].received, 0);
}

static void test_declined_channel(void **)
{
    declines = true;
    attach(mux_open(mux), &clients[1]);
    say(&clients[1], "unread");
    say(&clients[0], "read");
    run();
    assert_int_equal(clients[1].error, ECONNREFUSED);
    assert_null(mux);
    assert_string_equal(servers[0].text, "read");
}

static void test_last_channel_sends_its_bytes_and_closes(void **)
{
    say(&servers[0], "bye");
    sock_close(&servers[0].sock, false);
    attach(mux_open(mux), &clients[1]); /* its send fails before the response has been read */
    run();
    assert_string_equal(clients[0].text, "bye");
    assert_true(clients[0].ended && clients[1].ended);
}

static void test_unsent_bytes_are_bounded(void **)
{
    static const char full[MUX_MESSAGE_MAX];
    int taken = 0;

    while (taken < 10 && sock_send(&servers[0].sock, full, sizeof full) > 0)
        taken++;
    assert_int_equal(taken, 2);
    run();
    assert_true(clients[0].ended && servers[0].ended);
}

static bool has_keepalives(void)
{
    int on = 0;
    socklen_t len = sizeof on;

    assert_int_equal(getsockopt(mux_carrier(&clients[0].sock)->fd, SOL_SOCKET, SO_KEEPALIVE, &on, &len), 0);
    return on != 0;
}

static void test_keepalives_last_while_any_channel_wants_them(void **)
{
    open_channels(2);
    mux_set_probing(&clients[0].sock, true);
    mux_set_probing(&clients[1].sock, true);
    mux_set_probing(&clients[0].sock, false);
    assert_true(has_keepalives());
    mux_set_probing(&clients[1].sock, false);
    assert_false(has_keepalives());
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_one_send_carries_a_step),
        TEST(test_frames_and_reads_in_single_bytes),
        TEST(test_an_owner_that_does_not_read_affects_no_other),
        TEST(test_only_a_request_may_be_large_and_only_if_the_server_says_so),
        TEST(test_reset_of_a_delivered_request_keeps_the_connection),
        TEST(test_reset_of_an_undelivered_request_resets_the_connection),
        TEST(test_declined_channel),
        TEST(test_last_channel_sends_its_bytes_and_closes),
        TEST(test_unsent_bytes_are_bounded),
        TEST(test_keepalives_last_while_any_channel_wants_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
