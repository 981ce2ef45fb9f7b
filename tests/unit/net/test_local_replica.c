/* A client reads from the volume server in its own process first, unless that server's disk is busy.  One server plays the master
 * and both replicas, which differ in their host names. */
#include "tests/unit/bench/unit.h"

#include "needle/check.h"
#include "net/client/object_client.h"
#include "net/local_store.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

#define TWO_REPLICAS "{\"locations\":[{\"url\":\"127.0.0.1:@\"},{\"url\":\"localhost:@\"}]}"
#define LOCAL_HOST   "\r\nHost: 127.0.0.1:"
#define OTHER_HOST   "\r\nHost: localhost:"

static struct canned_server server;
static struct object_client client;
static char local_url[32];
static bool disk_is_busy;

static const char *url_for(struct local_store *, uint32_t)
{
    return local_url;
}

static bool is_busy_for(struct local_store *, const struct fid *, uint64_t)
{
    return disk_is_busy;
}

static void on_done(struct object_op *, int)
{
    loop_stop(client.loop);
}

static int read_blob(void)
{
    struct object_op op = {.req = {.kind = OBJECT_READ, .fid = {5, 0x1ab639e2, 1}, .done = on_done}};

    assert_int_equal(object_start(&client, &op), 0);
    loop_run(client.loop);
    return op.rc;
}

static void a_busy_local_replica_is_tried_second(void **)
{
    static const struct canned_response responses[] = {
        {200, "", TWO_REPLICAS},
        {200, "", "hello"},
        {500, "", "failed"},
        {200, "", "hello"},
    };
    static struct local_store store = {.url_for = url_for, .is_busy_for = is_busy_for};
    char error[OBJECT_ERROR_MAX];

    canned_start(&server, responses, ARRAY_LEN(responses));
    snprintf(local_url, sizeof local_url, "127.0.0.1:%u", server.port);
    local_store_set(&store);
    client = (struct object_client){.timeout_ms = 60000, .retries = 1};
    assert_int_equal(rand_init(), 0);
    assert_int_equal(loop_new("test", &client.loop), 0);
    assert_int_equal(object_client_open(&client, local_url, false, NULL, error), 0);
    assert_int_equal(read_blob(), 0);
    disk_is_busy = true;
    assert_int_equal(read_blob(), 0);
    struct loop *loop = client.loop;

    object_client_close(&client);
    loop_free(loop);
    canned_stop(&server);
    assert_string_equal(canned_asked(&server, 0), "GET /dir/lookup?volumeId=5 HTTP/1.1");
    assert_non_null(strstr(server.asked[1], LOCAL_HOST));
    assert_non_null(strstr(server.asked[2], OTHER_HOST));
    assert_non_null(strstr(server.asked[3], LOCAL_HOST));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_busy_local_replica_is_tried_second)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
