/* Lent bodies, between the real client and the real server. */
#include "tests/unit/net/unit.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/http/http_client_internal.h"
#include "net/http/http_loan.h"
#include "tests/support/http_rig.h"

#define BODY_BYTES  1500001u
#define FIRST_BYTES 70001u

struct put {
    struct loop *loop;
    struct http_call *call;
    struct loop_timer timer;
    char *body;
    uint64_t socket_bytes, echoed_bytes;
    uint32_t kept_connections;
    int rc, status;
};

static void on_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct put *p = arg;

    (void)head;
    p->socket_bytes = call->sent_bytes - call->text_n;
}

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct put *p = arg;

    if (call->status != 200)
        return 0;
    assert_true(p->echoed_bytes + in.n <= BODY_BYTES);
    assert_memory_equal(in.p, p->body + p->echoed_bytes, in.n);
    p->echoed_bytes += in.n;
    return 0;
}

/* The body is unmapped, so that a later copy would crash. */
static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct put *p = arg;

    assert_false(call->loan.is_offered);
    munmap(p->body, BODY_BYTES);
    p->rc = rc;
    p->status = status;
    loop_stop(p->loop);
}

static void cancel_after_first_copy(void *arg)
{
    struct put *p = arg;
    struct http_loan *loan = &p->call->loan;

    if (loan->is_offered && !http_loan_exists(bytes_str(loan->token), BODY_BYTES))
        http_call_cancel(p->call);
    else
        loop_timer_set(&p->timer, 1);
}

/* A call for /stuck is cancelled. */
static void put(struct put *p, uint16_t port, const char *path)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    struct addr addr = {.host = "127.0.0.1", .port = port};
    struct http_client_options options;
    struct http_client *client;

    *p = (struct put){.body = mmap(NULL, BODY_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)};
    assert_true(p->body != MAP_FAILED);
    for (size_t i = 0; i < BODY_BYTES; i++)
        p->body[i] = rig_pattern(i);
    struct bytes pieces[] = {{p->body, FIRST_BYTES}, {p->body + FIRST_BYTES, BODY_BYTES - FIRST_BYTES}};
    struct http_call_request request = {
        .addr = &addr,
        .method = HTTP_PUT,
        .target = bytes_str(path),
        .lends_body = true,
        .body = pieces,
        .body_count = 2,
        .ops = &ops,
        .arg = p,
    };

    assert_int_equal(loop_new("client", &p->loop), 0);
    http_client_options_init(&options);
    options.loop = p->loop;
    options.connect_timeout_ms = RIG_WAIT_MS;
    assert_int_equal(http_client_new(&options, &client), 0);
    assert_int_equal(http_call_start(client, &request, &p->call), 0);
    loop_timer_init(&p->timer, p->loop, cancel_after_first_copy, p);
    if (strcmp(path, "/stuck") == 0)
        loop_timer_set(&p->timer, 1);
    loop_run(p->loop);
    p->kept_connections = http_client_stats(client).open;
    loop_timer_release(&p->timer);
    http_client_free(client);
    loop_free(p->loop);
}

static void expect_echo(uint16_t port, const char *path, uint64_t socket_bytes)
{
    struct put p;

    put(&p, port, path);
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.echoed_bytes, BODY_BYTES);
    assert_int_equal(p.socket_bytes, socket_bytes);
    assert_int_equal(p.kept_connections, 1);
}

static void test_body_bypasses_the_socket(void **state)
{
    struct rig rig;

    (void)state;
    rig_init(&rig, 1);
    rig_start(&rig);
    expect_echo(rig.port, "/echo", 0);
    expect_echo(rig.port, "/direct", 0);
    expect_echo(rig.port, "/pause", 0);
    rig_stop(&rig);
}

static void test_rejected_or_cancelled_during_a_hang(void **state)
{
    struct rig rig;
    struct put p;

    (void)state;
    rig_init(&rig, 1);
    rig_start(&rig);
    put(&p, rig.port, "/early");
    assert_int_equal(p.status, 413);
    assert_int_equal(p.kept_connections, 0);
    put(&p, rig.port, "/mid");
    assert_int_equal(p.status, 400);
    assert_int_equal(p.kept_connections, 0);
    put(&p, rig.port, "/stuck");
    assert_int_equal(p.rc, DFS_ECANCELLED);
    rig_wait_for(&rig_closed, 3);
    assert_int_equal(rig_count(&rig_ended), 0);
    rig_stop(&rig);
}

static void test_only_the_rest_of_an_offered_loan_is_copied(void **state)
{
    struct bytes piece = BYTES_LIT("abcd");
    struct http_loan loan = {0};
    char out[2];

    (void)state;
    http_loan_offer(&loan, &piece, 1);
    struct bytes token = bytes_str(loan.token);

    assert_false(http_loan_copy(BYTES_LIT("foreign"), 4, out, 2));
    assert_false(http_loan_copy(token, 5, out, 2));
    assert_true(http_loan_copy(token, 4, out, 2));
    assert_false(http_loan_copy(token, 4, out, 2));
    assert_int_equal(http_loan_end(&loan), 2);
    assert_false(http_loan_copy(token, 2, out, 2));
    assert_memory_equal(out, "ab", 2);
}

/* Sends its port through fd, and serves until the other end is closed. */
static void serve_in_child(int fd)
{
    struct rig rig;
    char byte;

    rig_init(&rig, 1);
    rig_start(&rig);
    rig_send_bytes(fd, &rig.port, sizeof rig.port);
    rig_recv(fd, &byte, 1);
    rig_stop(&rig);
    _exit(0);
}

static void test_another_process_gets_the_body(void **state)
{
    int fds[2];
    uint16_t port = 0;

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    pid_t child = fork();

    assert_true(child != -1);
    if (child == 0) {
        close(fds[0]);
        serve_in_child(fds[1]);
    }
    close(fds[1]);
    assert_int_equal(rig_recv(fds[0], &port, sizeof port), sizeof port);
    expect_echo(port, "/echo", BODY_BYTES);
    close(fds[0]);
    assert_int_equal(waitpid(child, NULL, 0), child);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_another_process_gets_the_body),
        cmocka_unit_test(test_body_bypasses_the_socket),
        cmocka_unit_test(test_rejected_or_cancelled_during_a_hang),
        cmocka_unit_test(test_only_the_rest_of_an_offered_loan_is_copied),
    };

    if (rand_init() != 0)
        return EXIT_FAILURE;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
