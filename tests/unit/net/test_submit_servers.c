/* Writes without an id: which servers get them, and what follows a failure.  One server plays the master and the volume servers. */
#include "tests/unit/bench/unit.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/object_client.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

static struct canned_server server;
static struct object_client client;
static struct object_op op;

static void start(const struct canned_response *responses, uint32_t count, uint32_t retries)
{
    static char master[32];
    char error[OBJECT_ERROR_MAX];

    canned_start(&server, responses, count);
    snprintf(master, sizeof master, "127.0.0.1:%u", server.port);
    client = (struct object_client){.timeout_ms = 60000, .retries = retries};
    assert_int_equal(rand_init(), 0);
    assert_int_equal(loop_new("test", &client.loop), 0);
    assert_int_equal(object_client_open(&client, master, false, NULL, error), 0);
}

/* asked: the first line of each request that the server must have received. */
static void end(const char *const *asked)
{
    object_client_close(&client);
    loop_free(client.loop);
    canned_stop(&server);
    for (uint32_t i = 0; i < server.count; i++)
        assert_string_equal(canned_asked(&server, i), asked[i]);
}

static void on_done(struct object_op *o, int rc)
{
    assert_int_equal(rc, o->rc);
    loop_stop(client.loop);
}

#define START(retries, ...)                                                                                                        \
    start((struct canned_response[]){__VA_ARGS__}, ARRAY_LEN(((struct canned_response[]){__VA_ARGS__})), retries)
#define END(...) end((const char *const[]){__VA_ARGS__})
#define ID(volume) "{\"fid\":\"" volume ",011ab639e2\",\"url\":\"127.0.0.1:@\"}"
#define ASSIGN "GET /dir/assign?collection=x HTTP/1.1"
#define PUT(volume) "PUT /" volume ",011ab639e2?ttl=3d HTTP/1.1"
#define OFFER "X-Dfs-Submit: true\r\n"
#define SUBMIT "PUT /submit?ttl=3d&collection=x HTTP/1.1"

static int run_submit(struct submit_servers *servers)
{
    struct bytes body = BYTES_LIT("hello");

    op.req = (struct object_request){.kind = OBJECT_WRITE, .assign_query = BYTES_LIT("collection=x"), .query = BYTES_LIT("?ttl=3d"),
                                     .body = &body, .body_count = 1, .submit = servers, .done = on_done};
    assert_int_equal(object_start(&client, &op), 0);
    loop_run(client.loop);
    return op.rc;
}

/* A list that is full of the server which the last write has added, and which does not expire. */
static void fill_with_last(struct submit_servers *servers)
{
    assert_ptr_equal(servers->entries[servers->turn].addr, op.addr);
    for (size_t i = 0; i < SUBMIT_SERVERS; i++)
        servers->entries[i] = (struct submit_server){op.addr, UINT64_MAX};
}

static void test_submit(void **)
{
    struct submit_servers servers = {0};
    START(0, {200, "", ID("5")}, {201, "", ""}, {200, "", ID("5")}, {201, OFFER, ""}, {201, "X-Dfs-Fid: 9,02aabbccdd\r\n", ""},
          {201, "", ""});
    assert_int_equal(run_submit(&servers), 0);
    assert_memory_equal(servers.entries, (struct submit_servers){0}.entries, sizeof servers.entries); /* as with SeaweedFS */
    assert_int_equal(run_submit(&servers), 0);
    fill_with_last(&servers);
    assert_int_equal(run_submit(&servers), 0);
    assert_true(op.fid.volume_id == 9 && op.fid.key == 2 && op.fid.cookie == 0xaabbccdd);
    assert_int_equal(run_submit(&servers), DFS_EPROTO); /* a success without an id is none */
    END(ASSIGN, PUT("5"), ASSIGN, PUT("5"), SUBMIT, SUBMIT);
}

/* A rejection costs no retry.  A lost response costs one, as it does after an assign. */
static void test_submit_falls_back(void **)
{
    static const struct canned_response failures[] = {{307, "", ""}, {400, "", ""}, {401, "", ""}, {503, "", ""}, {0, "", ""}};
    for (size_t i = 0; i < ARRAY_LEN(failures); i++) {
        struct submit_servers servers = {0};
        START(failures[i].status == 0, {200, "", ID("5")}, {201, OFFER, ""}, failures[i], {200, "", ID("6")}, {201, "", ""});
        assert_int_equal(run_submit(&servers), 0);
        fill_with_last(&servers);
        assert_int_equal(run_submit(&servers), 0);
        assert_int_equal(op.fid.volume_id, 6);
        assert_null(submit_servers_next(&servers, 1));
        END(ASSIGN, PUT("5"), SUBMIT, ASSIGN, PUT("6"));
    }
}

/* Writes spread as the assigns do, and servers that no assign names any more drop out. */
static void test_submit_servers(void **)
{
    static struct addr addrs[3];
    struct submit_servers servers = {0};
    uint32_t writes[3] = {0}, assigns = 0;
    for (int i = 0; i < 3000; i++) {
        const struct addr *addr = submit_servers_next(&servers, 1000 + (uint64_t)i);
        if (addr == NULL)
            submit_servers_add(&servers, addr = &addrs[assigns++ % 3], 1000 + (uint64_t)i);
        writes[addr - addrs]++;
    }
    assert_in_range(assigns, 30, 30 + SUBMIT_SERVERS);
    for (size_t i = 0; i < ARRAY_LEN(writes); i++)
        assert_in_range(writes[i], 900, 1100);
    assert_null(submit_servers_next(&servers, 4000 + SUBMIT_SERVER_LIFE_MS));
}

/* Only a rejection that every server would repeat keeps the client from the other servers. */
static void test_submit_pauses(void **)
{
    static const struct {
        int status;
        bool pauses;
    } cases[] = {{0, false}, {307, false}, {401, true}, {403, true}, {404, true}, {406, false}, {501, true}, {503, false}};
    static struct addr rejecting, other;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct submit_servers servers = {0};
        for (uint32_t k = 0; k < SUBMIT_SERVERS; k++)
            submit_servers_add(&servers, &other, 1000);
        submit_servers_drop(&servers, &rejecting, cases[i].status, 1000);
        assert_ptr_equal(submit_servers_next(&servers, 1001), cases[i].pauses ? NULL : &other);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_submit),
        cmocka_unit_test(test_submit_falls_back),
        cmocka_unit_test(test_submit_servers),
        cmocka_unit_test(test_submit_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
