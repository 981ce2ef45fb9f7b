/* Register calls against scripted masters: the form that is sent, failover, and the result of each kind of response. */
#include "tests/unit/bench/unit.h"

#include "gateway/journal/register_client.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

#define RENEWED "{\"result\":\"ok\",\"leaseLeftMs\":2000,\"requests\":[{\"kind\":1,\"name\":\"daily\",\"value\":\"ffffffffffffffff\"}]}"
#define NO_ROUTE {404, "", "404 page not found\n"}

static struct canned_server first, second;
static struct register_call call;
static int result;

static void on_done(struct register_call *done, int rc)
{
    result = rc;
    loop_stop(done->arg);
}

/* Each master has one response; that of the second is optional. */
static int run(enum register_op op, struct canned_response of_first, struct canned_response of_second)
{
    struct object_client client = {.timeout_ms = 600000};
    char masters[64], error[OBJECT_ERROR_MAX];

    canned_start(&first, &of_first, 1);
    canned_start(&second, &of_second, of_second.status != 0);
    snprintf(masters, sizeof masters, "127.0.0.1:%u", first.port);
    if (of_second.status != 0)
        snprintf(masters + strlen(masters), sizeof masters - strlen(masters), ",127.0.0.1:%u", second.port);
    assert_int_equal(loop_new("test", &client.loop), 0);
    assert_int_equal(object_client_open(&client, masters, false, NULL, error), 0);
    call = (struct register_call){.op = op, .reg = {.id = 0xab, .name = "a b&c"}, .arg = client.loop, .done = on_done};
    assert_int_equal(register_call_start(&client, &call), 0);
    loop_run(client.loop);
    object_client_close(&client);
    loop_free(client.loop);
    canned_stop(&first);
    canned_stop(&second);
    return result;
}

static int run_one(enum register_op op, int status, const char *body)
{
    return run(op, (struct canned_response){status, "", body}, (struct canned_response){0});
}

static void a_renewal_returns_requests(void **)
{
    assert_int_equal(run_one(REGISTER_RENEW, 200, RENEWED), 0);
    assert_string_equal(canned_asked(&first, 0), "POST /journal HTTP/1.1");
    assert_non_null(strstr(first.asked[0], "\r\n\r\nop=renew&id=00000000000000ab&name=a%20b%26c"));
    assert_true(call.request_count == 1 && call.requests[0].kind == JOURNAL_REQUEST_PIN && call.requests[0].value == UINT64_MAX);
}

static void a_rejection_returns_the_register(void **)
{
    assert_int_equal(run_one(REGISTER_TAKE, 409, "{\"result\":\"held\",\"error\":\"no\\u001b\",\"leaseLeftMs\":9,"
                                                 "\"register\":{\"id\":\"ab\",\"epoch\":3,\"address\":\"host:1\"}}"), DFS_EBUSY);
    assert_true(call.lease_left_ms == 9 && call.reg.epoch == 3);
    assert_string_equal(call.reg.address, "host:1");
    assert_string_equal(call.error, "no?");
}

static void other_responses_are_never_taken_for_a_result(void **)
{
    assert_int_equal(run_one(REGISTER_RENEW, 200, "{}"), DFS_EUNAVAILABLE);
    assert_int_equal(run_one(REGISTER_RENEW, 409, "{\"result\":\"of a newer version\"}"), DFS_EUNAVAILABLE);
    assert_int_equal(run_one(REGISTER_RENEW, 503, "{\"error\":\"no leader\"}"), DFS_EUNAVAILABLE);
    assert_int_equal(run_one(REGISTER_RENEW, 0, ""), DFS_EUNAVAILABLE);
    assert_int_equal(run_one(REGISTER_GET, 401, "{\"error\":\"this request requires the cluster key\"}"), DFS_EDENIED);
    assert_non_null(strstr(call.error, "requires the cluster key"));
}

static void a_master_without_the_route_is_not_the_last_word(void **)
{
    assert_int_equal(run(REGISTER_GET, (struct canned_response)NO_ROUTE, (struct canned_response){200, "", RENEWED}), 0);
    assert_int_equal(run(REGISTER_GET, (struct canned_response)NO_ROUTE, (struct canned_response)NO_ROUTE), DFS_EUNSUPPORTED);
    assert_non_null(strstr(call.error, "-disableHttp"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_renewal_returns_requests),
        cmocka_unit_test(a_rejection_returns_the_register),
        cmocka_unit_test(other_responses_are_never_taken_for_a_result),
        cmocka_unit_test(a_master_without_the_route_is_not_the_last_word),
    };

    return rand_init() != 0 || cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
