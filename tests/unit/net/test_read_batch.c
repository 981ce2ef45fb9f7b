/* Reads that share a request: what each gets of the response, and what becomes of it if that is wrong or another read is cancelled.
 * One server plays the master and the only replica. */
#include "tests/unit/bench/unit.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/object_client.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

#define READS  3u
#define LIST   "GET /5,011ab639e2?ranges=5,011ab639e2:0:2;5,011ab639e2:2:2;5,011ab639e2:4:2 HTTP/1.1"
#define SINGLE "GET /5,011ab639e2?verify=false HTTP/1.1"
#define START(...)                                                                                                                 \
    start((struct canned_response[]){offer, __VA_ARGS__}, ARRAY_LEN(((struct canned_response[]){offer, __VA_ARGS__})))

static const struct canned_response offer = {206, "Content-Range: bytes 0-1/6\r\nX-Dfs-Ranges: true\r\n", "ab"};
static const struct canned_response middle = {206, "Content-Range: bytes 2-3/6\r\n", "CD"};
static struct canned_server server;
static struct object_client client;
static struct read_batch batch;
static struct object_op reads[READS];
static char got[2 * READS + 1];
static uint32_t running;
static struct object_op *victim; /* the first done() cancels it */

static int take(struct object_op *op, uint64_t at, struct bytes in)
{
    assert_true(at + in.n <= op->req.length);
    memcpy(got + op->req.offset + at, in.p, in.n);
    return 0;
}

static void on_done(struct object_op *, int rc)
{
    struct object_op *other = victim;

    assert_true(rc == 0 || rc == DFS_ECANCELLED);
    victim = NULL;
    if (other != NULL)
        object_cancel(other);
    if (--running == 0)
        loop_stop(client.loop);
}

static void start_reads(uint32_t count)
{
    memset(got, '.', 2 * READS);
    for (uint32_t i = 0; i < count; i++, running++) {
        reads[i] = (struct object_op){.req = {.kind = OBJECT_READ,
                                              .fid = {5, 0x1ab639e2, 1},
                                              .query = BYTES_LIT("?verify=false"),
                                              .offset = 2 * i,
                                              .length = 2,
                                              .retry = {.is_persistent = true, .bytes = 1u << 30}, /* a timeout of minutes */
                                              .unchecked = true,
                                              .batch = &batch,
                                              .take = take,
                                              .done = on_done}};
        assert_int_equal(object_start(&client, &reads[i]), 0);
    }
}

/* A single read gets the offer, and then all join the batch. */
static void start(const struct canned_response *responses, uint32_t count)
{
    static char masters[64];
    char error[OBJECT_ERROR_MAX];

    canned_start(&server, responses, count);
    __atomic_store_n(&server.locations, &"{\"locations\":[{\"url\":\"127.0.0.1:@\"}]}"[0], __ATOMIC_RELEASE);
    snprintf(masters, sizeof masters, "127.0.0.1:%u", server.port);
    assert_int_equal(rand_init(), 0);
    client = (struct object_client){.timeout_ms = 60000};
    assert_int_equal(loop_new("test", &client.loop), 0);
    assert_int_equal(object_client_open(&client, masters, false, NULL, error), 0);
    read_batch_init(&batch);
    start_reads(1);
    assert_int_equal(batch.unsent_count, 0);
    loop_run(client.loop);
    start_reads(READS);
    assert_int_equal(batch.unsent_count, READS);
}

static void finish(const char *expected, const char *last_request)
{
    loop_run(client.loop);
    assert_string_equal(got, expected);
    object_client_close(&client);
    loop_free(client.loop);
    canned_stop(&server);
    assert_string_equal(canned_asked(&server, server.count - 1), last_request);
}

static void each_read_gets_its_part(void **)
{
    START({200, "X-Dfs-Served: 7\r\n", "abcdef"});
    read_batch_send(&batch);
    finish("abcdef", LIST);
}

static void a_declined_range_is_read_singly(void **)
{
    START({200, "X-Dfs-Served: 5\r\n", "ab00ef"}, middle);
    read_batch_send(&batch);
    finish("abCDef", SINGLE);
}

static void a_wrong_response_serves_nothing(void **)
{
    const struct canned_response wrong[] = {{200, "", "xxxxxx"},
                                            {200, "X-Dfs-Served: 7\r\n", "xxxxxxx"},
                                            {200, "X-Dfs-Served: all\r\n", "xxxxxx"},
                                            {503, "X-Dfs-Served: 7\r\n", "xxxxxx"},
                                            {200, "X-Dfs-Served: 7\r\nContent-Length: 6\r\n", "xxx"},
                                            {204, "", ""}};

    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        START(wrong[i], middle);
        read_batch_send(&batch);
        object_cancel(&reads[0]);
        object_cancel(&reads[2]);
        finish("..CD..", SINGLE);
    }
}

static void a_read_may_be_cancelled_at_any_time(void **)
{
    START(middle);
    object_cancel(&reads[0]);
    object_cancel(&reads[2]);
    read_batch_send(&batch);
    finish("..CD..", SINGLE);

    START({200, "X-Dfs-Served: 3\r\n", "abcd00"});
    read_batch_send(&batch);
    object_cancel(&reads[1]);
    victim = &reads[2];
    finish("ab....", LIST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_read_gets_its_part),
        cmocka_unit_test(a_declined_range_is_read_singly),
        cmocka_unit_test(a_wrong_response_serves_nothing),
        cmocka_unit_test(a_read_may_be_cancelled_at_any_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
