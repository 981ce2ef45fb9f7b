/* Operations on objects: what is repeated and where, what is final, and that nothing is called done that is not.  One server plays the
 * master and every volume server, so each test reads as the conversation it is. */
#include "tests/unit/bench/unit.h"

#include "needle/crc.h"
#include "needle/err.h"
#include "net/client/object_client.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

#define ID(volume) "{\"fid\":\"" volume ",011ab639e2\",\"url\":\"127.0.0.1:@\",\"publicUrl\":\"\",\"count\":1}"
#define ONE_PLACE "{\"locations\":[{\"url\":\"127.0.0.1:@\"}]}"
/* Two names of the one server. */
#define TWO_PLACES "{\"locations\":[{\"url\":\"127.0.0.1:@\"},{\"url\":\"localhost:@\"}]}"
#define CRC_OF_HELLO "Server: dfs test\r\nETag: \"9a71bb4c\"\r\n"
#define OTHER_CRC "Server: dfs test\r\nETag: \"9a71bb4d\"\r\n"

static struct canned_server server;
static struct loop *loop;
static struct object_client client;
static struct object_op op;
static char got[64];
static int take_says;
static bool has_group; /* for the next start(): the server is two masters */
static const struct fid fid = {5, 0x1ab639e2, 1};

static void start(const struct canned_answer *answers, uint32_t count, uint32_t retries, uint32_t timeout_ms)
{
    static char masters[64];
    char error[OBJECT_ERROR_MAX];

    canned_start(&server, answers, count);
    snprintf(masters, sizeof masters, "127.0.0.1:%u", server.port);
    if (has_group)
        snprintf(masters, sizeof masters, "127.0.0.1:%u,127.0.0.1:%u", server.port, server.port);
    has_group = false;
    assert_int_equal(rand_init(), 0);
    assert_int_equal(loop_new("test", &loop), 0);
    client = (struct object_client){.loop = loop, .timeout_ms = timeout_ms, .retries = retries};
    assert_int_equal(object_client_open(&client, masters, false, NULL, error), 0);
    memset(got, 0, sizeof got);
    take_says = 0;
}

/* What the server was asked, all in all: the first lines. */
static void end(const char *const *asked)
{
    object_client_close(&client);
    loop_free(loop);
    canned_stop(&server);
    for (uint32_t i = 0; i < server.count; i++)
        assert_string_equal(canned_asked(&server, i), asked[i]);
}

static void on_done(struct object_op *o, int rc)
{
    assert_ptr_equal(o, &op);
    assert_int_equal(rc, op.rc);
    loop_stop(loop);
}

static int run(struct object_request req)
{
    op.req = req;
    op.req.done = on_done;
    assert_int_equal(object_start(&client, &op), 0);
    loop_run(loop);
    return op.rc;
}

static int take(struct object_op *o, uint64_t at, struct bytes in)
{
    assert_true(at + in.n < sizeof got);
    assert_ptr_equal(o, &op);
    memcpy(got + at, in.p, in.n);
    got[at + in.n] = '\0';
    return take_says;
}

static int run_write(void)
{
    struct bytes body[2] = {BYTES_LIT("he"), BYTES_LIT("llo")};
    return run((struct object_request){
        .kind = OBJECT_WRITE, .assign_query = BYTES_LIT("collection=x"), .query = BYTES_LIT("?ttl=3d"), .body = body, .body_count = 2});
}

static int run_read(uint64_t offset, uint64_t length)
{
    return run((struct object_request){.kind = OBJECT_READ, .fid = fid, .offset = offset, .length = length, .take = take});
}

#define ASSIGN "GET /dir/assign?collection=x HTTP/1.1"
#define LOOKUP "GET /dir/lookup?volumeId=5 HTTP/1.1"
#define PUT(volume) "PUT /" volume ",011ab639e2?ttl=3d HTTP/1.1"
#define GET "GET /5,011ab639e2 HTTP/1.1"
#define DELETE "DELETE /5,011ab639e2 HTTP/1.1"
#define START(retries, timeout_ms, ...) \
    start((struct canned_answer[]){__VA_ARGS__}, ARRAY_LEN(((struct canned_answer[]){__VA_ARGS__})), retries, timeout_ms)
#define END(...) end((const char *const[]){__VA_ARGS__})

/* ---- writes ---- */

static void test_write(void **state)
{
    (void)state;
    START(1, 5000, {200, "", ID("5")}, {201, "", "{}"});
    assert_int_equal(run_write(), 0);
    assert_int_equal(op.fid.volume_id, 5);
    assert_int_equal(op.status, 201);
    assert_int_equal(op.addr->port, server.port);
    END(ASSIGN, PUT("5"));
    assert_non_null(strstr(server.asked[1], "\r\n\r\nhello"));
}

/* Full, read-only, or gone with the request: another volume takes it. */
static void test_write_goes_elsewhere(void **state)
{
    static const struct canned_answer refusals[] = {{507, "", "full"}, {500, "", "read only"}, {429, "", ""}, {0, "", ""}};
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(refusals); i++) {
        START(1, 5000, {200, "", ID("5")}, refusals[i], {200, "", ID("6")}, {201, "", "{}"});
        assert_int_equal(run_write(), 0);
        assert_int_equal(op.fid.volume_id, 6);
        END(ASSIGN, PUT("5"), ASSIGN, PUT("6"));
    }
}

static void test_write_comes_again_when_told(void **state)
{
    (void)state;
    START(1, 5000, {200, "", ID("5")}, {503, "Retry-After: 1\r\n", "later"}, {200, "", ID("6")}, {201, "", "{}"});
    uint64_t begun = clock_mono_ns();
    assert_int_equal(run_write(), 0);
    assert_true(clock_mono_ns() - begun >= 990000000u);
    END(ASSIGN, PUT("5"), ASSIGN, PUT("6"));
    /* But waits no longer than for an answer. */
    START(1, 5000, {200, "", ID("5")}, {503, "Retry-After: 3600\r\n", "in an hour"});
    assert_int_equal(run_write(), DFS_EPROTO);
    assert_int_equal(op.elsewhere_ms, 3600000);
    END(ASSIGN, PUT("5"));
}

static void test_write_ends(void **state)
{
    char want[128];
    (void)state;
    START(2, 5000, {200, "", ID("5")}, {500, "", "a"}, {200, "", ID("6")}, {500, "", "b"}, {200, "", ID("7")}, {500, "", "c\n"});
    assert_int_equal(run_write(), DFS_EPROTO);
    snprintf(want, sizeof want, "cannot write 7,011ab639e2 at 127.0.0.1:%u: 500 c", server.port);
    assert_string_equal(op.error, want);
    END(ASSIGN, PUT("5"), ASSIGN, PUT("6"), ASSIGN, PUT("7"));
}

static void test_write_that_is_wrong_is_final(void **state)
{
    static const struct canned_answer refusals[] = {{400, "", "no"}, {401, "", ""}, {500, "", "Content-MD5 did not match md5"}};
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(refusals); i++) {
        START(3, 5000, {200, "", ID("5")}, refusals[i]);
        assert_int_equal(run_write(), DFS_EPROTO);
        assert_int_equal(op.elsewhere_ms, 0);
        END(ASSIGN, PUT("5"));
    }
}

static void test_assign_refused(void **state)
{
    (void)state;
    START(1, 5000, {406, "", "{\"error\":\"no room\"}"}, {200, "", ID("5")}, {201, "", "{}"});
    assert_int_equal(run_write(), 0);
    END(ASSIGN, ASSIGN, PUT("5"));
    START(1, 5000, {406, "", "{\"error\":\"no room\"}"}, {406, "", "{\"error\":\"none at all\"}"});
    assert_int_equal(run_write(), DFS_ENOSPC);
    assert_string_equal(op.error, "cannot assign a file id: none at all");
    assert_int_equal(op.fid.key, 0);
    END(ASSIGN, ASSIGN);
}

static struct bytes content;
static char content_text[FID_TEXT_MAX];

static int fill_with_id(struct object_op *o)
{
    content = bytes_of(content_text, fid_format(&o->fid, content_text));
    o->req.body = &content;
    o->req.body_count = 1;
    return 0;
}

static int fill_fails(struct object_op *o)
{
    (void)o;
    return DFS_ENOMEM;
}

static void test_content_by_id(void **state)
{
    (void)state;
    START(1, 5000, {200, "", ID("5")}, {500, "", ""}, {200, "", ID("6")}, {201, "", "{}"}, {200, "", ID("7")});
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .fill = fill_with_id}), 0);
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .fill = fill_fails}), DFS_ENOMEM);
    END("GET /dir/assign? HTTP/1.1", "PUT /5,011ab639e2 HTTP/1.1", "GET /dir/assign? HTTP/1.1", "PUT /6,011ab639e2 HTTP/1.1",
        "GET /dir/assign? HTTP/1.1");
    assert_non_null(strstr(server.asked[1], "\r\n\r\n5,011ab639e2"));
    assert_non_null(strstr(server.asked[3], "\r\n\r\n6,011ab639e2"));
}

/* An id that is there already is used first, and only once. */
static void test_spare_id(void **state)
{
    (void)state;
    START(1, 5000, {500, "", ""}, {200, "", ID("6")}, {201, "", "{}"});
    struct addr addr = {0};
    snprintf(addr.host, sizeof addr.host, "127.0.0.1");
    addr.port = server.port;
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .fid = fid, .addr = &addr}), 0);
    END("PUT /5,011ab639e2 HTTP/1.1", "GET /dir/assign? HTTP/1.1", "PUT /6,011ab639e2 HTTP/1.1");
}

static void test_query_too_long(void **state)
{
    static char query[OBJECT_QUERY_MAX + 1];
    (void)state;
    memset(query, 'x', sizeof query);
    start(NULL, 0, 1, 5000);
    op.req = (struct object_request){.kind = OBJECT_WRITE, .query = bytes_of(query, sizeof query), .done = on_done};
    assert_int_equal(object_start(&client, &op), DFS_ETOOBIG);
    assert_string_not_equal(op.error, "");
    end(NULL);
}

/* ---- reads ---- */

static void test_read(void **state)
{
    (void)state;
    START(1, 5000, {200, "", ONE_PLACE}, {200, CRC_OF_HELLO, "hello"}, {206, "Content-Range: bytes 1-3/5\r\n", "ell"});
    assert_int_equal(run_read(0, 0), 0);
    assert_string_equal(got, "hello");
    assert_int_equal(op.got_bytes, 5);
    assert_int_equal(run_read(1, 3), 0);
    assert_string_equal(got, "ell");
    END(LOOKUP, GET, GET);
    assert_non_null(strstr(server.asked[2], "\r\nRange: bytes=1-3\r\n"));
}

/* Whatever is wrong with the first place, the second one is asked, and what the first one sent is void. */
static void test_read_goes_elsewhere(void **state)
{
    static const struct canned_answer wrong[] = {
        {0, "", ""},                              /* gone */
        {200, OTHER_CRC, "hello"},        /* another checksum */
        {200, CRC_OF_HELLO "Content-Length: 5\r\n", "hel"}, /* cut short */
        {500, "", "corrupt: checksum"},
        {503, "Retry-After: 3600\r\n", "loading"},
        {404, "", ""},
        {302, "Location: /there\r\n", ""},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        START(1, 5000, {200, "", TWO_PLACES}, wrong[i], {200, CRC_OF_HELLO, "hello"});
        assert_int_equal(run_read(0, 0), 0);
        assert_string_equal(got, "hello");
        assert_int_equal(op.got_bytes, 5);
        END(LOOKUP, GET, GET);
        assert_int_not_equal(strstr(server.asked[1], "\r\nHost: localhost:") != NULL,
                             strstr(server.asked[2], "\r\nHost: localhost:") != NULL);
    }
}

static void test_range_that_was_not_asked_for(void **state)
{
    static const struct canned_answer wrong[] = {
        {200, "", "hello"}, {206, "", "ell"}, {206, "Content-Range: bytes 0-2/5\r\n", "hel"}, {206, "Content-Range: bytes 1-33/50\r\n", "ell"},
        {206, "Content-Range: bytes 1-3/5\r\n", "el"}, {206, "Content-Range: bytes 1-3/5\r\n", "ello"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        START(0, 5000, {200, "", ONE_PLACE}, wrong[i]);
        assert_int_not_equal(run_read(1, 3), 0);
        assert_true(strlen(got) <= 3);
        END(LOOKUP, GET);
    }
}

/* No checksum and no length: nobody could tell that it is all. */
static void test_read_wrong_everywhere(void **state)
{
    (void)state;
    START(1, 5000, {200, "", ONE_PLACE}, {200, OTHER_CRC, "hello"}, {200, OTHER_CRC, "hello"});
    assert_int_equal(run_read(0, 0), DFS_ECORRUPT);
    assert_non_null(strstr(op.error, "what came has CRC 9a71bb4c, its ETag is \"9a71bb4d\""));
    END(LOOKUP, GET, GET);
}

/* Only when every place says so is there no such object. */
static void test_not_found(void **state)
{
    (void)state;
    START(1, 5000, {200, "", TWO_PLACES}, {404, "", ""}, {404, "", ""});
    assert_int_equal(run_read(0, 0), DFS_ENOTFOUND);
    assert_int_equal(op.status, 404);
    END(LOOKUP, GET, GET);
    START(1, 5000, {200, "", TWO_PLACES}, {0, "", ""}, {404, "", ""}, {404, "", ""}, {0, "", ""});
    assert_int_equal(run_read(0, 0), DFS_ECLOSED);
    END(LOOKUP, GET, GET, GET, GET);
}

/* A volume that nobody has just now may come back, and its objects are not gone. */
static void test_volume_comes_back(void **state)
{
    (void)state;
    START(0, 5000, {404, "", "{\"error\":\"not found\"}"});
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), DFS_ENOVOLUME);
    END(LOOKUP);
    START(1, 5000, {404, "", "{\"error\":\"not found\"}"}, {200, "", ONE_PLACE}, {202, "", "{}"});
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), 0);
    END(LOOKUP, LOOKUP, DELETE);
}

/* Two rounds of two places that never answer: four times the time of a request, and the end. */
static void test_time_is_bounded(void **state)
{
    (void)state;
    START(1, 150, {200, "", TWO_PLACES}, {-1, "", ""}, {-1, "", ""}, {-1, "", ""}, {-1, "", ""});
    assert_int_equal(run_read(0, 0), DFS_ETIMEOUT);
    END(LOOKUP, GET, GET, GET, GET);
}

static void test_take_says_no(void **state)
{
    (void)state;
    START(1, 5000, {200, "", TWO_PLACES}, {200, "", "hello"});
    take_says = DFS_ENOSPC;
    assert_int_equal(run_read(0, 0), DFS_ENOSPC);
    END(LOOKUP, GET);
}

/* ---- without retries ---- */

static void test_single_tries(void **state)
{
    (void)state;
    START(0, 5000, {200, "", TWO_PLACES}, {500, "", "x"}, {503, "Retry-After: 1\r\n", ""}, {200, "", "hello"}, {200, "", ID("5")},
          {507, "", "full"}, {200, "", ID("5")}, {0, "", ""});
    assert_int_equal(run_read(0, 0), DFS_EPROTO);
    assert_int_equal(run_read(0, 0), 0); /* was told to come again */
    assert_int_equal(run_write(), DFS_EPROTO);
    assert_int_equal(op.elsewhere_ms, 100); /* the caller may */
    assert_int_equal(run_write(), DFS_ECLOSED);
    assert_int_equal(op.elsewhere_ms, 0);
    END(LOOKUP, GET, GET, GET, ASSIGN, PUT("5"), ASSIGN, PUT("5"));
}

/* ---- several masters ---- */

static void test_outage_is_waited_out(void **state)
{
    (void)state;
    has_group = true;
    START(0, 900000, {200, "", ID("5")}, {0, "", ""}, {406, "", "{\"error\":\"one server\"}"}, {200, "", ID("6")},
          {500, "", "replica"}, {200, "", ID("7")}, {201, "", "{}"});
    assert_int_equal(run_write(), 0);
    END(ASSIGN, PUT("5"), ASSIGN, ASSIGN, PUT("6"), ASSIGN, PUT("7"));
    has_group = true;
    START(0, 900000, {200, "", TWO_PLACES}, {502, "", ""}, {200, "", "hello"});
    assert_int_equal(run_read(0, 0), 0);
    END(LOOKUP, GET, GET);
    has_group = true;
    START(0, 900000, {200, "", TWO_PLACES}, {500, "", "replica"}, {404, "", ""});
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), 0);
    END(LOOKUP, DELETE, DELETE);
}

/* A measurement must not hide a copy that lacks the object, nor wait again and again for a server that stays away. */
static void test_what_is_no_outage(void **state)
{
    (void)state;
    has_group = true;
    START(0, 900000, {200, "", TWO_PLACES}, {404, "", ""}, {200, "", ID("5")}, {500, "", "replica"});
    assert_int_equal(run_read(0, 0), DFS_ENOTFOUND);
    assert_true(master_client_outage_may_end(client.masters, 0));
    assert_false(master_client_outage_may_end(client.masters, MASTER_OUTAGE_MS));
    assert_int_equal(run_write(), DFS_EPROTO);
    END(LOOKUP, GET, ASSIGN, PUT("5"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_outage_is_waited_out),
        cmocka_unit_test(test_what_is_no_outage),
        cmocka_unit_test(test_write),
        cmocka_unit_test(test_write_goes_elsewhere),
        cmocka_unit_test(test_write_comes_again_when_told),
        cmocka_unit_test(test_write_ends),
        cmocka_unit_test(test_write_that_is_wrong_is_final),
        cmocka_unit_test(test_assign_refused),
        cmocka_unit_test(test_content_by_id),
        cmocka_unit_test(test_spare_id),
        cmocka_unit_test(test_query_too_long),
        cmocka_unit_test(test_read),
        cmocka_unit_test(test_read_goes_elsewhere),
        cmocka_unit_test(test_range_that_was_not_asked_for),
        cmocka_unit_test(test_read_wrong_everywhere),
        cmocka_unit_test(test_not_found),
        cmocka_unit_test(test_volume_comes_back),
        cmocka_unit_test(test_time_is_bounded),
        cmocka_unit_test(test_take_says_no),
        cmocka_unit_test(test_single_tries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
