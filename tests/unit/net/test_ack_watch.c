/* The HTTP client on a connection that the network has silently dropped. */
#include "tests/unit/net/script_server.h"
#include "tests/unit/net/unit.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/syscall.h>

#include "needle/err.h"
#include "net/http/http_client.h"
#include "net/sys/clock.h"

#define PATIENCE_MS 60000

static struct loop *loop;

/* Every keepalive seems to be lost. */
int getsockopt(int fd, int level, int name, void *value, socklen_t *len)
{
    int rc = (int)syscall(SYS_getsockopt, fd, level, name, value, len);

    if (rc == 0 && level == IPPROTO_TCP && name == TCP_INFO) {
        struct tcp_info *info = value;

        info->tcpi_probes = 10;
        info->tcpi_last_ack_recv = 10000;
    }
    return rc;
}

static void on_done(void *arg, struct http_call *, int rc, int)
{
    *(int *)arg = rc;
    loop_stop(loop);
}

/* The server may have executed the request, and callers ask for a fresh connection so that this happens only once. */
static void test_a_call_on_a_fresh_connection_is_not_repeated(void **)
{
    static const struct http_call_ops ops = {.on_done = on_done};
    static struct script_server server;
    struct http_client_options options;
    struct http_client *client;
    int rc = 0;

    script_start(&server);
    assert_int_equal(loop_new("client", &loop), 0);
    http_client_options_init(&options);
    options.loop = loop;
    assert_int_equal(http_client_new(&options, &client), 0);
    struct addr addr = {.host = "127.0.0.1", .port = server.port};
    struct http_call_request request = {.addr = &addr,
                                        .method = HTTP_GET,
                                        .target = BYTES_LIT("/hang"),
                                        .fresh_connection = true,
                                        .deadline_ms = PATIENCE_MS,
                                        .ops = &ops,
                                        .arg = &rc};
    uint64_t began_ms = clock_mono_ms();

    assert_int_equal(http_call_start(client, &request, NULL), 0);
    loop_run(loop);
    assert_int_equal(rc, DFS_ETIMEOUT);
    assert_true(clock_mono_ms() - began_ms < PATIENCE_MS);
    assert_int_equal(http_client_stats(client).retries, 0);
    assert_int_equal(server.requests, 1);
    http_client_free(client);
    script_stop(&server);
    loop_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_call_on_a_fresh_connection_is_not_repeated)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
