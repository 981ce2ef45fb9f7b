/* Reads with a retry policy: which failures are waited out, and which outcomes are definite.  One server plays the master and two
 * replicas.  How often their locations are looked up depends on the time, so the scripts leave the lookups out. */
#include "tests/unit/bench/unit.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/object_client.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

#define TWO_PLACES   "{\"locations\":[{\"url\":\"127.0.0.1:@\"},{\"url\":\"localhost:@\"}]}"
#define CRC_OF_HELLO "Server: dfs test\r\nETag: \"9a71bb4c\"\r\n"
#define NO_NEEDLE                                                                                                                  \
    {                                                                                                                              \
        404, "X-Dfs-Reason: needle\r\n", ""                                                                                        \
    }
#define BROKEN                                                                                                                     \
    {                                                                                                                              \
        200, CRC_OF_HELLO "Content-Length: 5\r\n", "he"                                                                            \
    }
#define REST "Content-Range: bytes 2-4/5\r\n"
#define DAMAGED                                                                                                                    \
    {                                                                                                                              \
        500, "X-Dfs-Reason: corrupt\r\n", ""                                                                                       \
    }
#define BUSY                                                                                                                       \
    {                                                                                                                              \
        503, "", ""                                                                                                                \
    }
#define START(...) start((struct canned_response[]){__VA_ARGS__}, ARRAY_LEN(((struct canned_response[]){__VA_ARGS__})))

static struct canned_server server;
static struct loop *loop;
static struct object_client client;
static char got[64];
static const struct fid fid = {5, 0x1ab639e2, 1};

static void start(const struct canned_response *responses, uint32_t count)
{
    static char masters[64];
    char error[OBJECT_ERROR_MAX];

    canned_start(&server, responses, count);
    __atomic_store_n(&server.locations, &TWO_PLACES[0], __ATOMIC_RELEASE);
    snprintf(masters, sizeof masters, "127.0.0.1:%u", server.port);
    assert_int_equal(rand_init(), 0);
    assert_int_equal(loop_new("test", &loop), 0);
    client = (struct object_client){.loop = loop, .timeout_ms = 60000};
    assert_int_equal(object_client_open(&client, masters, false, NULL, error), 0);
    memset(got, 0, sizeof got);
}

static void close_client(void)
{
    object_client_close(&client);
    loop_free(loop);
}

/* Every response must have been asked for. */
static void end(void)
{
    close_client();
    canned_stop(&server);
    for (uint32_t i = 0; i < server.count; i++)
        assert_string_equal(canned_asked(&server, i), "GET /5,011ab639e2 HTTP/1.1");
}

static void on_done(struct object_op *op, int rc)
{
    assert_int_equal(rc, op->rc);
    loop_stop(loop);
}

static int run(struct object_request req)
{
    struct object_op op = {.req = req};

    op.req.done = on_done;
    assert_int_equal(object_start(&client, &op), 0);
    loop_run(loop);
    return op.rc;
}

static int take(struct object_op *, uint64_t at, struct bytes in)
{
    assert_true(at == strlen(got) && at + in.n < sizeof got);
    memcpy(got + at, in.p, in.n);
    return 0;
}

static int run_persistent(struct object_retry retry)
{
    retry.is_persistent = true;
    retry.bytes = 1u << 30; /* a timeout of minutes */
    return run(
        (struct object_request){.kind = OBJECT_READ, .fid = fid, .resume = OBJECT_RESUME_ONLY, .retry = retry, .take = take});
}

static void test_policy_waits_out_failures(void **)
{
    START({401, "", ""}, BUSY, BROKEN, {206, CRC_OF_HELLO REST, "llo"});
    assert_int_equal(run_persistent((struct object_retry){0}), 0);
    assert_string_equal(got, "hello");
    end();
    /* One replica that lacks the object does not speak for one that has failed. */
    START(BUSY, NO_NEEDLE, NO_NEEDLE, BUSY, {200, CRC_OF_HELLO, "hello"});
    assert_int_equal(run_persistent((struct object_retry){0}), 0);
    end();
}

static void test_policy_has_definite_outcomes(void **)
{
    START(NO_NEEDLE, NO_NEEDLE);
    assert_int_equal(run_persistent((struct object_retry){0}), DFS_ENOTFOUND);
    end();
    START(DAMAGED, NO_NEEDLE, DAMAGED, NO_NEEDLE);
    assert_int_equal(run_persistent((struct object_retry){0}), DFS_ECORRUPT);
    end();
    START(BUSY, NO_NEEDLE);
    assert_int_equal(
        run((struct object_request){
            .kind = OBJECT_READ, .fid = fid, .trusts_absence = true, .retry = {.is_persistent = true, .bytes = 1u << 30}}),
        DFS_ENOTFOUND);
    end();
    START({401, "", ""});
    assert_int_equal(run_persistent((struct object_retry){.fails_if_denied = true}), DFS_EDENIED);
    end();
    /* The caller has bytes that no further response could be matched with. */
    START({200, "ETag: W/\"1\"\r\nContent-Length: 5\r\n", "he"});
    assert_int_equal(run_persistent((struct object_retry){0}), DFS_EUNAVAILABLE);
    end();
}

static void test_patience_ends_a_read(void **)
{
    START({-1, "", ""});
    assert_int_equal(run_persistent((struct object_retry){.patience_ms = 500}), DFS_EUNAVAILABLE);
    close_client();
    canned_abandon(&server);
}

static int accept_five_bytes(struct object_op *o, const struct http_head *)
{
    return o->size_bytes == 5 ? 0 : DFS_ECORRUPT;
}

static void test_a_wrong_copy_does_not_speak_for_a_failed_replica(void **)
{
    const struct object_request read = {
        .kind = OBJECT_READ, .fid = fid, .head = accept_five_bytes, .retry = {.is_persistent = true, .bytes = 1u << 30}};
    START(BUSY, {200, "", "he"}, BUSY, {200, "", "he"}, {200, "", "hello"});
    assert_int_equal(run(read), 0);
    end();
    START({200, "", "he"}, NO_NEEDLE, {200, "", "he"}, NO_NEEDLE);
    assert_int_equal(run(read), DFS_ECORRUPT);
    end();
}

/* As when the HTTP client has no memory or no room in its queue. */
static int fail_second_request(struct object_op *o)
{
    return ++*(int *)o->req.arg == 2 ? DFS_EBUSY : 0;
}

static void test_a_replica_that_was_not_asked_may_have_a_copy(void **)
{
    const struct canned_response first[] = {NO_NEEDLE, DAMAGED};
    for (size_t i = 0; i < ARRAY_LEN(first); i++) {
        int requests = 0;
        const struct object_request read = {.kind = OBJECT_READ,
                                            .fid = fid,
                                            .fill = fail_second_request,
                                            .retry = {.is_persistent = true, .bytes = 1u << 30},
                                            .arg = &requests};

        START(first[i], {200, "", "hello"});
        assert_int_equal(run(read), 0);
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_policy_waits_out_failures),
        cmocka_unit_test(test_policy_has_definite_outcomes),
        cmocka_unit_test(test_patience_ends_a_read),
        cmocka_unit_test(test_a_wrong_copy_does_not_speak_for_a_failed_replica),
        cmocka_unit_test(test_a_replica_that_was_not_asked_may_have_a_copy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
