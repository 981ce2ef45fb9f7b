/* Tests the socket abstraction layer on a connected pair of each kind of socket that the program uses. */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "tests/unit/net/unit.h"

#include "net/sys/loop.h"
#include "net/sys/sock.h"
#include "net/sys/sock_pair.h"

#define WAIT_MS 10000
#define FILE_BYTES (3200u << 10)

static struct loop *loop;
static struct sockaddr_storage at;
static struct sock dialed, accepted;
static int listening, recv_calls, send_calls;

static void on_recv(evutil_socket_t, short, void *arg)
{
    assert_ptr_equal(arg, loop);
    recv_calls++;
}

static void on_send(evutil_socket_t, short, void *arg)
{
    assert_ptr_equal(arg, loop);
    send_calls++;
}

static void wait_for(int fd, short events)
{
    struct pollfd p = {.fd = fd, .events = events};
    assert_int_equal(poll(&p, 1, WAIT_MS), 1);
}

static int dial(void)
{
    return sock_connect((struct sockaddr *)&at, sizeof(struct sockaddr_in));
}

static int setup(void **)
{
    struct sockaddr_in any = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_storage peer, own;
    recv_calls = send_calls = 0;
    assert_int_equal(loop_new("sock", &loop), 0);
    listening = sock_listen((struct sockaddr *)&any, sizeof any, 8);
    assert_int_equal(sock_name(listening, &at), 0);
    sock_init(&dialed, loop_base(loop), dial(), on_recv, on_send, loop);
    wait_for(listening, POLLIN);
    sock_init(&accepted, loop_base(loop), sock_accept(listening, &peer), on_recv, on_send, loop);
    assert_int_equal(sock_connect_error(&dialed), 0);
    assert_int_equal(sock_name(dialed.fd, &own), 0);
    assert_memory_equal(&own, &peer, sizeof(struct sockaddr_in));
    return 0;
}

static int teardown(void **)
{
    sock_set_ops(NULL);
    sock_close(&dialed, false);
    sock_close(&accepted, false);
    sock_close(&accepted, false);
    sock_drop(listening);
    loop_free(loop);
    return 0;
}

static void test_bytes(void **)
{
    char got[16];
    char text[] = "two pieces";
    struct iovec iov[] = {{text, 4}, {text + 4, 6}};
    assert_int_equal(sock_recv(&accepted, got, sizeof got), -1);
    assert_int_equal(errno, EAGAIN);
    assert_int_equal(sock_peek(&accepted), -1);
    assert_int_equal(sock_peer(&accepted), SOCK_PEER_SENDS);
    assert_int_equal(sock_send(&dialed, "one", 3), 3);
    assert_int_equal(sock_sendv(&dialed, iov, 2, true), 10);
    assert_int_equal(sock_sendv(&dialed, iov, 1, false), 4);
    wait_for(accepted.fd, POLLIN);
    assert_int_equal(sock_peek(&accepted), 1);
    assert_int_equal(sock_discard(&accepted, 3), 3);
    wait_for(accepted.fd, POLLIN);
    assert_int_equal(sock_unread(&accepted), 14);
    assert_int_equal(sock_recv(&accepted, got, sizeof got), 14);
    assert_memory_equal(got, "two piecestwo ", 14);
}

static void test_ends(void **)
{
    char byte;
    assert_int_equal(sock_send(&dialed, "x", 1), 1);
    assert_int_equal(sock_end_sending(&dialed), 0);
    wait_for(accepted.fd, POLLRDHUP);
    assert_int_equal(sock_peer(&accepted), SOCK_PEER_ENDED);
    assert_int_equal(sock_unread(&accepted), 1);
    assert_int_equal(sock_recv(&accepted, &byte, 1), 1);
    assert_int_equal(sock_recv(&accepted, &byte, 1), 0);
    sock_close(&accepted, true);
    wait_for(dialed.fd, POLLIN);
    assert_int_equal(sock_peer(&dialed), SOCK_PEER_GONE);
    assert_int_equal(sock_recv(&dialed, &byte, 1), -1);
    assert_int_equal(errno, ECONNRESET);
    assert_int_equal(sock_send(&dialed, "x", 1), -1); /* and no signal */
}

static void test_ends_in_memory(void **)
{
    for (int reset = 0; reset < 2; reset++) {
        struct sock client, server;
        sock_init(&client, loop_base(loop), SOCK_NO_DESCRIPTOR, on_recv, on_send, loop);
        sock_init(&server, loop_base(loop), SOCK_NO_DESCRIPTOR, on_recv, on_send, loop);
        assert_true(sock_pair_join(&client, &server));
        assert_int_equal(sock_peer(&server), SOCK_PEER_SENDS);
        assert_int_equal(sock_send(&client, "unread", reset ? 6 : 0), reset ? 6 : 0);
        assert_int_equal(sock_peer(&server), SOCK_PEER_SENDS);
        sock_close(&client, reset);
        assert_int_equal(sock_peer(&server), reset ? SOCK_PEER_GONE : SOCK_PEER_ENDED);
        sock_close(&server, false);
    }
}

static void test_refused(void **)
{
    struct sock s;
    sock_drop(listening);
    listening = dial();
    if (listening != -1) {
        sock_init(&s, loop_base(loop), listening, on_recv, on_send, loop);
        wait_for(s.fd, POLLOUT);
        errno = sock_connect_error(&s);
        assert_int_not_equal(errno, 0);
    }
    assert_int_equal(errno, ECONNREFUSED);
}

/* ---- replaced calls ---- */

static int interrupted, sendfiles;

static ssize_t recv_interrupted(int fd, void *buf, size_t n, int flags)
{
    if (interrupted-- > 0) {
        errno = EINTR;
        return -1;
    }
    return recv(fd, buf, n, flags);
}

static ssize_t no_sendfile(int, int, off_t *, size_t)
{
    sendfiles++;
    errno = EINVAL;
    return -1;
}

static void test_interrupted(void **)
{
    static const struct sock_ops ops = {.recv = recv_interrupted, .close = close};
    char byte;
    assert_int_equal(sock_send(&dialed, "x", 1), 1);
    wait_for(accepted.fd, POLLIN);
    sock_set_ops(&ops);
    interrupted = 3;
    assert_int_equal(sock_recv(&accepted, &byte, 1), 1);
    assert_int_equal(interrupted, -1);
}

/* The whole file comes over, and more than the socket takes at once.  The receiver takes all that has arrived, because a few
 * unread bytes of a large segment can keep TCP's window closed. */
static void send_whole_file(void)
{
    static uint32_t words[FILE_BYTES / sizeof(uint32_t)];
    FILE *f = tmpfile();
    size_t sent = 0, got = 0, wrong = 0;
    assert_non_null(f);
    for (uint32_t i = 0; i < FILE_BYTES / sizeof i; i++)
        assert_int_equal(fwrite(&i, sizeof i, 1, f), 1);
    assert_int_equal(fflush(f), 0);
    while (got < FILE_BYTES) {
        ssize_t n = sock_send_file(&dialed, fileno(f), sent, FILE_BYTES);
        if (n == -1)
            assert_int_equal(errno, EAGAIN);
        else
            sent += (size_t)n;
        if (got == sent) { /* the sender's buffer is full until the acknowledgement arrives */
            assert_int_equal(n, -1);
            wait_for(dialed.fd, POLLOUT);
            continue;
        }
        wait_for(accepted.fd, POLLIN);
        n = sock_recv(&accepted, (char *)words + got, FILE_BYTES - got);
        assert_true(n > 0);
        got += (size_t)n;
    }
    for (uint32_t i = 0; i < FILE_BYTES / sizeof i; i++)
        wrong += words[i] != i;
    assert_int_equal(wrong, 0);
    assert_int_equal(sock_send_file(&dialed, fileno(f), sent, 1), 0);
    assert_int_equal(sock_send_file(&dialed, -1, 0, 1), -1);
    assert_int_equal(errno, EBADF);
    fclose(f);
}

static void test_file(void **)
{
    send_whole_file();
}

static void test_file_without_sendfile(void **)
{
    static const struct sock_ops ops = {.recv = recv, .send = send, .sendfile = no_sendfile, .close = close};
    sendfiles = 0;
    sock_set_ops(&ops);
    send_whole_file();
    assert_true(sendfiles > 0);
}

/* ---- callbacks ---- */

static void turn(int times)
{
    while (times-- > 0)
        event_base_loop(loop_base(loop), EVLOOP_ONCE | EVLOOP_NONBLOCK);
}

static void test_waits(void **)
{
    assert_int_equal(sock_send(&dialed, "x", 1), 1);
    wait_for(accepted.fd, POLLIN);
    turn(2);
    assert_int_equal(recv_calls, 0);
    assert_true(sock_wait_recv(&accepted, true));
    assert_true(sock_wait_recv(&accepted, true));
    turn(2);
    assert_int_equal(recv_calls, 2);
    assert_true(sock_wait_recv(&accepted, false));
    sock_recv_soon(&accepted);
    turn(2);
    assert_int_equal(recv_calls, 3);
    assert_true(sock_wait_send(&accepted, true));
    turn(1);
    assert_int_equal(send_calls, 1);
    sock_recv_soon(&accepted);
    sock_close(&accepted, false);
    turn(2);
    assert_int_equal(recv_calls, 3);
    assert_int_equal(send_calls, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(test_bytes),
        T(test_ends),
        T(test_ends_in_memory),
        T(test_refused),
        T(test_interrupted),
        T(test_file),
        T(test_file_without_sendfile),
        T(test_waits),
    };
    return cmocka_run_group_tests_name("sock", tests, NULL, NULL);
}
