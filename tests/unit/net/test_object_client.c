/* Operations on objects: what is repeated and where, what is final, and that nothing is called done that is not.  One server plays the
 * master and every volume server, so each test reads as the conversation it is. */
#include "tests/unit/bench/unit.h"

#include <dlfcn.h>
#include <netdb.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/client/chunk_reader.h"
#include "net/client/chunk_writer.h"
#include "net/client/delete_batch.h"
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

static void start(const struct canned_response *responses, uint32_t count, uint32_t retries, uint32_t timeout_ms)
{
    static char masters[64];
    char error[OBJECT_ERROR_MAX];

    canned_start(&server, responses, count);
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
#define START(retries, timeout_ms, ...)                                                                                            \
    start((struct canned_response[]){__VA_ARGS__}, ARRAY_LEN(((struct canned_response[]){__VA_ARGS__})), retries, timeout_ms)
#define END(...) end((const char *const[]){__VA_ARGS__})

/* ---- writes ---- */

static void test_write(void **)
{
    START(1, 5000, {200, "", ID("5")}, {201, "", "{}"});
    assert_int_equal(run_write(), 0);
    assert_int_equal(op.fid.volume_id, 5);
    assert_int_equal(op.status, 201);
    assert_int_equal(op.addr->port, server.port);
    END(ASSIGN, PUT("5"));
    assert_non_null(strstr(server.asked[1], "\r\n\r\nhello"));
}

/* Full, read-only, or gone with the request: another volume takes it. */
static void test_write_goes_elsewhere(void **)
{
    static const struct canned_response rejections[] = {{507, "", "full"}, {500, "", "read only"}, {429, "", ""}, {0, "", ""}};
    for (size_t i = 0; i < ARRAY_LEN(rejections); i++) {
        START(1, 5000, {200, "", ID("5")}, rejections[i], {200, "", ID("6")}, {201, "", "{}"});
        assert_int_equal(run_write(), 0);
        assert_int_equal(op.fid.volume_id, 6);
        END(ASSIGN, PUT("5"), ASSIGN, PUT("6"));
    }
}

static void test_write_comes_again_when_told(void **)
{
    START(1, 5000, {200, "", ID("5")}, {503, "Retry-After: 1\r\n", "later"}, {200, "", ID("6")}, {201, "", "{}"});
    uint64_t begun = clock_mono_ns();
    assert_int_equal(run_write(), 0);
    assert_true(clock_mono_ns() - begun >= 990000000u);
    END(ASSIGN, PUT("5"), ASSIGN, PUT("6"));
    /* But waits no longer than for a response. */
    START(1, 5000, {200, "", ID("5")}, {503, "Retry-After: 3600\r\n", "in an hour"});
    assert_int_equal(run_write(), DFS_EPROTO);
    assert_int_equal(op.elsewhere_ms, 3600000);
    END(ASSIGN, PUT("5"));
}

static void test_write_ends(void **)
{
    char want[128];
    START(2, 5000, {200, "", ID("5")}, {500, "", "a"}, {200, "", ID("6")}, {500, "", "b"}, {200, "", ID("7")}, {500, "", "c\n"});
    assert_int_equal(run_write(), DFS_EPROTO);
    snprintf(want, sizeof want, "cannot write 7,011ab639e2 at 127.0.0.1:%u: 500 c", server.port);
    assert_string_equal(op.error, want);
    END(ASSIGN, PUT("5"), ASSIGN, PUT("6"), ASSIGN, PUT("7"));
}

static void test_write_that_is_wrong_is_final(void **)
{
    static const struct canned_response rejections[] = {{400, "", "no"}, {401, "", ""}, {500, "", "Content-MD5 did not match md5"}};
    for (size_t i = 0; i < ARRAY_LEN(rejections); i++) {
        START(3, 5000, {200, "", ID("5")}, rejections[i]);
        assert_int_equal(run_write(), DFS_EPROTO);
        assert_int_equal(op.elsewhere_ms, 0);
        END(ASSIGN, PUT("5"));
    }
}

static void test_assign_rejected(void **)
{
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

static int fill_fails(struct object_op *)
{
    return DFS_ENOMEM;
}

static void test_content_by_id(void **)
{
    START(1, 5000, {200, "", ID("5")}, {500, "", ""}, {200, "", ID("6")}, {201, "", "{}"}, {200, "", ID("7")});
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .fill = fill_with_id}), 0);
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .fill = fill_fails}), DFS_ENOMEM);
    END("GET /dir/assign? HTTP/1.1", "PUT /5,011ab639e2 HTTP/1.1", "GET /dir/assign? HTTP/1.1", "PUT /6,011ab639e2 HTTP/1.1",
        "GET /dir/assign? HTTP/1.1");
    assert_non_null(strstr(server.asked[1], "\r\n\r\n5,011ab639e2"));
    assert_non_null(strstr(server.asked[3], "\r\n\r\n6,011ab639e2"));
}

/* An id that is there already is used first, and only once. */
static void test_spare_id(void **)
{
    START(1, 5000, {500, "", ""}, {200, "", ID("6")}, {201, "", "{}"});
    struct addr addr = {0};
    snprintf(addr.host, sizeof addr.host, "127.0.0.1");
    addr.port = server.port;
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .fid = fid, .addr = &addr}), 0);
    END("PUT /5,011ab639e2 HTTP/1.1", "GET /dir/assign? HTTP/1.1", "PUT /6,011ab639e2 HTTP/1.1");
}

static void test_query_too_long(void **)
{
    static char query[OBJECT_QUERY_MAX + 1];
    memset(query, 'x', sizeof query);
    start(NULL, 0, 1, 5000);
    op.req = (struct object_request){.kind = OBJECT_WRITE, .query = bytes_of(query, sizeof query), .done = on_done};
    assert_int_equal(object_start(&client, &op), DFS_ETOOBIG);
    assert_string_not_equal(op.error, "");
    end(NULL);
}

/* ---- reads ---- */

static void test_read(void **)
{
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
static void test_read_goes_elsewhere(void **)
{
    static const struct canned_response wrong[] = {
        {0, "", ""},                                        /* gone */
        {200, OTHER_CRC, "hello"},                          /* another checksum */
        {200, CRC_OF_HELLO "Content-Length: 5\r\n", "hel"}, /* cut short */
        {500, "", "corrupt: checksum"},
        {503, "Retry-After: 3600\r\n", "loading"},
        {404, "", ""},
        {302, "Location: /there\r\n", ""},
    };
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

static void test_range_that_was_not_asked_for(void **)
{
    static const struct canned_response wrong[] = {
        {200, "", "hello"},
        {206, "", "ell"},
        {206, "Content-Range: bytes 0-2/5\r\n", "hel"},
        {206, "Content-Range: bytes 1-33/50\r\n", "ell"},
        {206, "Content-Range: bytes 1-3/5\r\n", "el"},
        {206, "Content-Range: bytes 1-3/5\r\n", "ello"},
    };
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        START(0, 5000, {200, "", ONE_PLACE}, wrong[i]);
        assert_int_not_equal(run_read(1, 3), 0);
        assert_true(strlen(got) <= 3);
        END(LOOKUP, GET);
    }
}

/* No checksum and no length: nobody could tell that it is all. */
static void test_read_wrong_everywhere(void **)
{
    START(1, 5000, {200, "", ONE_PLACE}, {200, OTHER_CRC, "hello"}, {200, OTHER_CRC, "hello"});
    assert_int_equal(run_read(0, 0), DFS_ECORRUPT);
    assert_non_null(strstr(op.error, "the received bytes have CRC 9a71bb4c, its ETag is \"9a71bb4d\""));
    END(LOOKUP, GET, GET);
}

/* Only when every place says so is there no such object. */
static void test_not_found(void **)
{
    START(1, 5000, {200, "", TWO_PLACES}, {404, "", ""}, {404, "", ""});
    assert_int_equal(run_read(0, 0), DFS_ENOTFOUND);
    assert_int_equal(op.status, 404);
    END(LOOKUP, GET, GET);
    START(1, 5000, {200, "", TWO_PLACES}, {0, "", ""}, {404, "", ""}, {404, "", ""}, {0, "", ""});
    assert_int_equal(run_read(0, 0), DFS_ECLOSED);
    END(LOOKUP, GET, GET, GET, GET);
}

/* A volume that nobody has just now may come back, and its objects are not gone. */
static void test_volume_comes_back(void **)
{
    START(0, 5000, {404, "", "{\"error\":\"not found\"}"});
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), DFS_ENOVOLUME);
    END(LOOKUP);
    START(1, 5000, {404, "", "{\"error\":\"not found\"}"}, {200, "", ONE_PLACE}, {202, "", "{}"});
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), 0);
    END(LOOKUP, LOOKUP, DELETE);
}

/* Two rounds of two servers that never respond: four times the time of a request, and the end. */
static void test_time_is_bounded(void **)
{
    START(1, 150, {200, "", TWO_PLACES}, {-1, "", ""}, {-1, "", ""}, {-1, "", ""}, {-1, "", ""});
    assert_int_equal(run_read(0, 0), DFS_ETIMEOUT);
    END(LOOKUP, GET, GET, GET, GET);
}

static void test_take_says_no(void **)
{
    START(1, 5000, {200, "", TWO_PLACES}, {200, "", "hello"});
    take_says = DFS_ENOSPC;
    assert_int_equal(run_read(0, 0), DFS_ENOSPC);
    END(LOOKUP, GET);
}

/* ---- without retries ---- */

static void test_single_tries(void **)
{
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

static void test_outage_is_waited_out(void **)
{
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

/* A measurement must not hide a replica that lacks the object, nor wait again and again for a server that stays away. */
static void test_what_is_no_outage(void **)
{
    has_group = true;
    START(0, 900000, {200, "", TWO_PLACES}, {404, "", ""}, {200, "", ID("5")}, {500, "", "replica"});
    assert_int_equal(run_read(0, 0), DFS_ENOTFOUND);
    assert_true(master_client_outage_may_end(client.masters, 0));
    assert_false(master_client_outage_may_end(client.masters, MASTER_OUTAGE_MS));
    assert_int_equal(run_write(), DFS_EPROTO);
    END(LOOKUP, GET, ASSIGN, PUT("5"));
}

/* ---- stale replicas ---- */

#define STALE "X-Dfs-Stale: 1\r\n"
#define GET_STALE "GET /5,011ab639e2?allowStale=true HTTP/1.1"

static void test_stale(void **)
{
    START(0, 5000, {200, "", TWO_PLACES}, {200, STALE, "older"}, {200, "", "hello"}, {200, STALE, "older"}, {200, STALE, "older"},
          {200, STALE, "older"}, {200, STALE, "older"}, {200, STALE, "older"});
    assert_int_equal(run_read(0, 0), 0);
    assert_string_equal(got, "hello");
    assert_false(op.is_stale);
    assert_int_equal(run_read(0, 0), DFS_ESTALE);
    assert_string_equal(got, "hello");
    assert_int_equal(run((struct object_request){.kind = OBJECT_READ, .fid = fid, .allow_stale = true, .take = take}), 0);
    assert_string_equal(got, "older");
    assert_true(op.is_stale);
    END(LOOKUP, GET, GET, GET, GET, GET_STALE, GET_STALE, GET_STALE);
}

/* ---- false reports of a missing object ---- */

#define NO_VOLUME {404, "X-Dfs-Reason: volume\r\n", ""}
#define NO_NEEDLE {404, "X-Dfs-Reason: needle\r\n", ""}

/* Only a replica that has the volume can say that the object is gone, whichever responds first. */
static void test_missing_volume_is_no_missing_object(void **)
{
    START(0, 5000, {200, "", ONE_PLACE}, NO_VOLUME);
    assert_int_equal(run_read(0, 0), DFS_ENOVOLUME);
    END(LOOKUP, GET);
    START(1, 5000, {200, "", TWO_PLACES}, NO_VOLUME, NO_NEEDLE);
    assert_int_equal(run_read(0, 0), DFS_ENOTFOUND);
    END(LOOKUP, GET, GET);
    START(1, 5000, {200, "", TWO_PLACES}, NO_NEEDLE, NO_VOLUME);
    assert_int_equal(run_read(0, 0), DFS_ENOTFOUND);
    END(LOOKUP, GET, GET);
    has_group = true;
    START(0, 900000, {200, "", TWO_PLACES}, {0, "", ""}, NO_VOLUME);
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), DFS_ENOVOLUME);
    END(LOOKUP, DELETE, DELETE);
}

static void test_lost_objects_and_silent_servers(void **)
{
    const struct object_request read = {.kind = OBJECT_READ, .fid = fid, .trusts_absence = true};
    const struct addr *places[MASTER_PLACES_MAX];
    START(1, 5000, {200, "", TWO_PLACES}, {500, "X-Dfs-Reason: corrupt\r\n", ""}, NO_NEEDLE);
    assert_true(run(read) != 0 && op.is_gone);
    END(LOOKUP, GET, GET);
    START(1, 5000, {200, "", TWO_PLACES}, {503, "", ""}, NO_NEEDLE);
    assert_true(run(read) != 0 && op.is_gone);
    master_client_mark_silent(client.masters, op.addr);
    for (int i = 0; i < 20; i++)
        assert_true(master_client_places(client.masters, fid.volume_id, places) == 2 && places[0] == op.addr);
    END(LOOKUP, GET, GET);
}

/* The server that the caller names is only the first to be tried. */
static void test_hint_is_no_replica_list(void **)
{
    struct addr hint = {.host = "127.0.0.1"};
    const struct object_request read = {.kind = OBJECT_READ, .fid = fid, .addr = &hint, .allow_stale = true, .take = take};
    START(1, 5000, {200, STALE, "older"}, {200, "", ONE_PLACE}, {200, "", "hello"}, {404, "", ""}, {200, "", "again"});
    hint.port = server.port;
    assert_int_equal(run(read), 0);
    assert_string_equal(got, "hello");
    assert_int_equal(run(read), 0);
    assert_string_equal(got, "again");
    END(GET_STALE, LOOKUP, GET_STALE, GET_STALE, GET_STALE);
}

/* ---- HEAD, and a given id ---- */

static void test_head(void **)
{
    START(1, 5000, {200, "", TWO_PLACES}, {200, STALE, ""}, {200, CRC_OF_HELLO "Content-Length: 5\r\n", ""}, {404, "", ""},
          {404, "", ""});
    assert_int_equal(run((struct object_request){.kind = OBJECT_HEAD, .fid = fid}), 0);
    assert_int_equal(op.size_bytes, 5);
    assert_string_equal(op.etag, "\"9a71bb4c\"");
    assert_int_equal(run((struct object_request){.kind = OBJECT_HEAD, .fid = fid}), DFS_ENOTFOUND);
#define HEAD "HEAD /5,011ab639e2 HTTP/1.1"
    END(LOOKUP, HEAD, HEAD, HEAD, HEAD);
}

/* Nothing makes it send a second request: not retries, a second replica, several masters, or Retry-After. */
static void test_write_once(void **)
{
    static const struct canned_response failures[] = {{0, "", ""}, {500, "", ""}, {503, "Retry-After: 1\r\n", ""}};
    struct bytes body = BYTES_LIT("hello");
    for (size_t i = 0; i < ARRAY_LEN(failures); i++) {
        has_group = true;
        START(3, 5000, {200, "", i == 2 ? ONE_PLACE : TWO_PLACES}, failures[i]);
        assert_int_not_equal(
            run((struct object_request){.kind = OBJECT_OVERWRITE, .fid = fid, .once = true, .body = &body, .body_count = 1}), 0);
        assert_int_equal(op.resends, 0);
        END(LOOKUP, "PUT /5,011ab639e2 HTTP/1.1");
    }
}

/* The HTTP client would repeat it if a kept connection closed before the response. */
static void test_once_without_body(void **)
{
    START(3, 5000, {200, "", ONE_PLACE}, {202, CANNED_KEEP_ALIVE, ""}, {0, "", ""});
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), 0);
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid, .once = true}), DFS_ECLOSED);
    assert_int_equal(http_client_stats(client.http).reused, 0);
    END(LOOKUP, DELETE, DELETE);
}

/* ---- spare ids ---- */

#define IDS(volume, count) "{\"fid\":\"" volume ",011ab639e2\",\"url\":\"127.0.0.1:@\",\"count\":" count "}"
#define ANY_ASSIGN "GET /dir/assign? HTTP/1.1"
#define PUT_ID(id) "PUT /" id "1ab639e2 HTTP/1.1"

/* The pool takes no more ids than were asked for, and drops those of a volume that rejects a write. */
static void test_id_pool(void **)
{
    struct id_pool pool;
    uint32_t cookies[5];
    char spares[2][64];
    START(0, 5000, {200, "", IDS("5", "1000")}, {201, "", ""}, {201, "", ""}, {201, "", ""}, {200, "", IDS("6", "3")}, {507, "", ""},
          {200, "", IDS("7", "1")}, {201, "", ""}, {200, "", IDS("8", "1")}, {201, "", ""});
    client.reassigns = true;
    assert_int_equal(id_pool_init(&pool, 2, 3), 0);
    for (int i = 0; i < 5; i++) {
        assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .ids = &pool}), 0);
        cookies[i] = op.fid.cookie;
    }
    id_pool_release(&pool);
    assert_false(cookies[0] == cookies[1] && cookies[1] == cookies[2]); /* the spares have random cookies */
    snprintf(spares[0], sizeof spares[0], "PUT /5,02%08x HTTP/1.1", cookies[1]);
    snprintf(spares[1], sizeof spares[1], "PUT /5,03%08x HTTP/1.1", cookies[2]);
    END(ANY_ASSIGN, PUT_ID("5,01"), spares[0], spares[1], ANY_ASSIGN, PUT_ID("6,01"), ANY_ASSIGN, PUT_ID("7,01"),
        ANY_ASSIGN, PUT_ID("8,01"));
}

static void test_spare_ids_expire(void **)
{
    const struct addr *addr;
    struct id_pool pool;
    struct fid id;
    assert_int_equal(id_pool_init(&pool, 2, 9), 0);
    id_pool_add_spares(&pool, &fid, 9, NULL, 1000);
    id_pool_add_spares(&pool, &fid, 2, NULL, 2000);
    assert_true(id_pool_take(&pool, 1000 + ID_POOL_LIFE_MS, &id, &addr));
    assert_false(id_pool_take(&pool, 1000 + ID_POOL_LIFE_MS, &id, &addr));
    id_pool_release(&pool);
}

static bool stop_at_once(struct object_op *, bool for_outage)
{
    return !for_outage;
}

/* There is one second id, and its pause of ten minutes can be cut short. */
static void test_reassign(void **)
{
    START(0, 900000, {200, "", ID("5")}, {503, "Retry-After: 600\r\n", ""}, {200, "", ID("6")}, {507, "", ""});
    client.reassigns = true;
    assert_int_equal(run((struct object_request){.kind = OBJECT_WRITE, .stop_waiting = stop_at_once}), DFS_EPROTO);
    assert_int_equal(op.resends, 1);
    END(ANY_ASSIGN, PUT_ID("5,01"), ANY_ASSIGN, PUT_ID("6,01"));
}

/* ---- streamed writes ---- */

static struct loop_timer later;
static uint64_t produced;
static int produce_fails_with;

static void on_more_input(void *)
{
    produced += 2;
    object_resume(&op);
}

/* Has two more bytes each time it is resumed, and offers more than the piece has. */
static int produce(struct object_op *, uint64_t at, struct bytes *out)
{
    if (at > 0 && produce_fails_with != 0)
        return produce_fails_with;
    if (at < produced) {
        *out = bytes_of(&"hello!"[at], produced - at);
        return 0;
    }
    loop_timer_set(&later, 1);
    return DFS_EAGAIN;
}

static int run_streamed(int fails_with)
{
    static const struct bytes body[] = {{"<", 1}, {NULL, 5}, {">", 1}};

    produced = 0;
    produce_fails_with = fails_with;
    loop_timer_init(&later, loop, on_more_input, NULL);
    return run((struct object_request){.kind = OBJECT_WRITE, .body = body, .body_count = 3, .produce = produce});
}

static void test_streamed_write(void **)
{
    START(1, 5000, {200, "", ID("5")}, {507, "", ""}, {200, "", ID("6")}, {201, "", ""}, {200, "", ID("7")}, {201, "", ""});
    assert_int_equal(run_streamed(0), 0);
    assert_int_equal(run_streamed(DFS_EIO), DFS_EIO);
    END(ANY_ASSIGN, PUT_ID("5,01"), ANY_ASSIGN, PUT_ID("6,01"), ANY_ASSIGN, PUT_ID("7,01"));
    assert_string_equal(strstr(server.asked[3], "\r\n\r\n"), "\r\n\r\n<hello>");
    assert_null(strchr(server.asked[5], '>'));
}

/* ---- resuming ---- */

#define BROKEN {200, CRC_OF_HELLO "Content-Length: 5\r\n", "he"}
#define REST "Content-Range: bytes 2-4/5\r\n"

static int take_forward(struct object_op *o, uint64_t at, struct bytes in)
{
    assert_int_equal(at, strlen(got));
    return take(o, at, in);
}

static int run_resumed(enum object_resume resume)
{
    return run((struct object_request){
        .kind = OBJECT_READ, .fid = fid, .resume = resume, .take = resume == OBJECT_RESUME_ONLY ? take_forward : take});
}

static void test_read_resumes(void **)
{
    START(1, 5000, {200, "", TWO_PLACES}, BROKEN, {503, "", ""}, {206, CRC_OF_HELLO REST, "llo"});
    assert_int_equal(run_resumed(OBJECT_RESUME_ONLY), 0);
    assert_string_equal(got, "hello");
    END(LOOKUP, GET, GET, GET);
    assert_non_null(strstr(server.asked[3], "\r\nRange: bytes=2-\r\n"));
    /* The checksum covers both parts. */
    START(1, 5000, {200, "", TWO_PLACES}, BROKEN, {206, CRC_OF_HELLO REST, "LLO"});
    assert_int_equal(run_resumed(OBJECT_RESUME_ONLY), DFS_ECORRUPT);
    END(LOOKUP, GET, GET);
}

static void test_resume_never_splices(void **)
{
    static const struct canned_response others[] = {
        {206, OTHER_CRC REST, "LLO"},
        {206, REST, "LLO"},
        {206, CRC_OF_HELLO "Content-Range: bytes 2-5/6\r\n", "LLO!"},
        {206, CRC_OF_HELLO "Content-Range: bytes 1-4/5\r\n", "ELLO"},
        {206, CRC_OF_HELLO "Content-Range: bytes 2-4/*\r\n", "LLO"},
        {206, CRC_OF_HELLO "Content-Range: bytes 2-4/99999999999999999999999\r\n", "LLO"},
        {416, "", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        START(1, 5000, {200, "", ONE_PLACE}, BROKEN, others[i]);
        assert_int_equal(run_resumed(OBJECT_RESUME_ONLY), i < 3 ? DFS_ECHANGED : DFS_EPROTO);
        assert_string_equal(got, "he");
        END(LOOKUP, GET, GET);
        START(1, 5000, {200, "", TWO_PLACES}, BROKEN, others[i], {200, "", "other"});
        assert_int_equal(run_resumed(OBJECT_RESUME_OR_RESTART), 0);
        assert_string_equal(got, "other");
        END(LOOKUP, GET, GET, GET);
        assert_null(strstr(server.asked[3], "Range:"));
    }
    /* A server follows If-Range and sends the new version. */
    START(1, 5000, {200, "", TWO_PLACES}, BROKEN, {200, "", "other"});
    assert_int_equal(run_resumed(OBJECT_RESUME_OR_RESTART), 0);
    assert_string_equal(got, "other");
    END(LOOKUP, GET, GET);
    /* Without a strong ETag there is no way to tell. */
    START(1, 5000, {200, "", TWO_PLACES}, {200, "ETag: W/\"1\"\r\nContent-Length: 5\r\n", "he"});
    assert_int_equal(run_resumed(OBJECT_RESUME_ONLY), DFS_ECLOSED);
    END(LOOKUP, GET);
}

static void test_read_from_offset(void **)
{
    struct object_request rest = {.kind = OBJECT_READ, .fid = fid, .offset = 2, .etag = BYTES_LIT("\"9a71bb4c\""), .take = take};
    START(0, 5000, {200, "", ONE_PLACE}, {206, OTHER_CRC REST, "LLO"}, {206, CRC_OF_HELLO REST, "llo"});
    assert_int_equal(run(rest), DFS_ECHANGED);
    assert_string_equal(got, "");
    assert_int_equal(run(rest), 0);
    assert_string_equal(got, "llo");
    assert_int_equal(op.size_bytes, 5);
    END(LOOKUP, GET, GET);
}

static void on_pause_over(void *)
{
    object_resume(&op);
}

static int take_slowly(struct object_op *o, uint64_t at, struct bytes in)
{
    take(o, at, in);
    loop_timer_init(&later, loop, on_pause_over, NULL);
    loop_timer_set(&later, 2 * client.timeout_ms);
    return DFS_EAGAIN;
}

static void test_pause_is_no_timeout(void **)
{
    START(0, 500, {200, "", ONE_PLACE}, {200, "", "hello"});
    assert_int_equal(run((struct object_request){.kind = OBJECT_READ, .fid = fid, .take = take_slowly}), 0);
    END(LOOKUP, GET);
}

/* ---- cancel ---- */

static struct object_op *victim; /* on the heap and freed in done(), so that a sanitizer sees any later use */
static bool (*is_time_to_cancel)(void);
static uint32_t done_count;

static void on_victim_done(struct object_op *o, int rc)
{
    assert_int_equal(rc, DFS_ECANCELLED);
    assert_string_not_equal(o->error, "");
    object_cancel(o); /* it has ended: nothing happens */
    free(o);
    victim = NULL;
    done_count++;
    loop_stop(loop);
}

static void on_look(void *)
{
    if (!is_time_to_cancel()) {
        loop_timer_set(&later, 1);
        return;
    }
    object_cancel(victim);
    assert_null(victim);
}

static void stop_loop(void *)
{
    loop_stop(loop);
}

/* Cancels when `when` holds, or leaves that to a callback; then runs on beyond the first pause of a retry. */
static void run_and_cancel(struct object_request req, bool (*when)(void))
{
    victim = calloc(1, sizeof *victim);
    victim->req = req;
    victim->req.fid = fid;
    victim->req.done = on_victim_done;
    done_count = 0;
    is_time_to_cancel = when;
    assert_int_equal(object_start(&client, victim), 0);
    loop_timer_init(&later, loop, on_look, NULL);
    if (when != NULL)
        loop_timer_set(&later, 0);
    loop_run(loop);
    loop_timer_init(&later, loop, stop_loop, NULL);
    loop_timer_set(&later, OBJECT_PAUSE_FIRST_MS + 20);
    loop_run(loop);
    assert_int_equal(done_count, 1);
}

static bool server_has_last_request(void)
{
    return __atomic_load_n(&server.received_count, __ATOMIC_ACQUIRE) == server.count;
}

static bool waits_for_master(void)
{
    return loop_timer_pending(&victim->ask.assign.question.again);
}

static bool waits_for_round(void)
{
    return victim->state == OBJECT_WAITING;
}

static bool is_paused(void)
{
    return victim->is_paused;
}

static int cancel_in_head(struct object_op *o, const struct http_head *)
{
    object_cancel(o);
    return 0;
}

static int cancel_in_take(struct object_op *o, uint64_t, struct bytes)
{
    object_cancel(o);
    return DFS_EAGAIN;
}

static int take_and_pause(struct object_op *, uint64_t, struct bytes)
{
    return DFS_EAGAIN;
}

static void test_cancel_write(void **)
{
    const struct object_request write = {.kind = OBJECT_WRITE};
    START(3, 5000, {-1, "", ""});
    run_and_cancel(write, server_has_last_request);
    END(ANY_ASSIGN);
    START(3, 5000, {503, "Retry-After: 1\r\n", ""});
    run_and_cancel(write, waits_for_master);
    END(ANY_ASSIGN);
    START(3, 5000, {200, "", ID("5")}, {-1, "", ""});
    run_and_cancel(write, server_has_last_request);
    END(ANY_ASSIGN, PUT_ID("5,01"));
    START(3, 5000, {200, "", ID("5")}, {503, "Retry-After: 1\r\n", ""});
    run_and_cancel(write, waits_for_round);
    END(ANY_ASSIGN, PUT_ID("5,01"));
}

static void test_cancel_read(void **)
{
    START(3, 5000, {-1, "", ""});
    run_and_cancel((struct object_request){.kind = OBJECT_READ}, server_has_last_request);
    END(LOOKUP);
    START(3, 5000, {200, "", TWO_PLACES}, {200, "", "hello"}, {200, "", "hello"}, {200, "", "hello"}, {200, "", "hello"});
    run_and_cancel((struct object_request){.kind = OBJECT_READ, .head = cancel_in_head, .take = take}, NULL);
    run_and_cancel((struct object_request){.kind = OBJECT_READ, .take = cancel_in_take}, NULL);
    run_and_cancel((struct object_request){.kind = OBJECT_READ, .take = take_and_pause}, is_paused);
    assert_int_equal(run_read(0, 0), 0);
    END(LOOKUP, GET, GET, GET, GET);
}

static void cancel_victim(struct master_lookup *, int)
{
    object_cancel(victim);
}

/* Two wait for one lookup, and the first one that is called cancels the other. */
static void test_cancel_in_shared_lookup(void **)
{
    struct master_lookup other = {.volume_id = 5, .done = cancel_victim};
    START(3, 5000, {200, "", ONE_PLACE});
    victim = calloc(1, sizeof *victim);
    victim->req = (struct object_request){.kind = OBJECT_READ, .fid = fid, .done = on_victim_done};
    assert_int_equal(object_start(&client, victim), 0);
    assert_int_equal(master_lookup_start(client.masters, &other), 0);
    loop_run(loop);
    assert_null(victim);
    END(LOOKUP);
}

/* ---- a server that knows the topology ---- */

static struct addr own_addr;
static uint32_t volume_checks;

static void on_located(void *arg)
{
    object_continue(arg, 0);
}

static int locate_later(struct object_op *o)
{
    o->addr = &own_addr;
    loop_timer_init(&later, loop, on_located, o);
    loop_timer_set(&later, 0);
    return DFS_EAGAIN;
}

static int locate_never(struct object_op *)
{
    return DFS_EAGAIN;
}

static int has_volume_at_second_check(struct object_op *)
{
    return volume_checks++ == 0 ? DFS_ENOVOLUME : 0;
}

static void test_locate(void **)
{
    START(5, 5000, {500, "", ""}, {404, "X-Dfs-Reason: volume\r\n", ""}, {404, "", ""}, {404, "", ""});
    master_client_free(client.masters);
    client.masters = NULL;
    own_addr = (struct addr){.host = "127.0.0.1", .port = server.port};
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid, .locate = locate_later,
                                                 .has_volume = has_volume_at_second_check}), DFS_ENOTFOUND);
    assert_true(op.is_gone);
    assert_int_equal(volume_checks, 2);
    run_and_cancel((struct object_request){.kind = OBJECT_READ, .locate = locate_never}, server_has_last_request);
    END(DELETE, DELETE, DELETE, DELETE);
}

/* ---- batches ---- */

static int results[4], end_rc;

static bool prepare_delete(struct delete_batch *b, uint32_t index, uint32_t slot, struct object_request *req)
{
    assert_true(slot < b->window);
    req->fid = fid;
    return index != 1;
}

static bool on_deleted(struct delete_batch *, uint32_t index, const struct object_op *o)
{
    results[index] = o->rc != 0 ? o->rc : o->status;
    return o->rc != DFS_EPROTO;
}

static void on_batch_done(struct delete_batch *, int rc)
{
    end_rc = rc;
    done_count++;
    if (rc == 0)
        loop_stop(loop);
}

static void start_batch(struct delete_batch *b, uint32_t window)
{
    *b = (struct delete_batch){.count = 4, .window = window, .prepare = prepare_delete, .result = on_deleted, .done = on_batch_done};
    memset(results, 0, sizeof results);
    done_count = 0;
    assert_int_equal(delete_batch_start(&client, b), DFS_EAGAIN);
}

static void test_delete_batch(void **)
{
    struct delete_batch b;
    START(0, 5000, {200, "", ONE_PLACE}, {202, "", ""}, {202, "", ""}, {202, "", ""}, {404, "", ""}, {401, "", ""});
    start_batch(&b, 2);
    delete_batch_cancel(&b);
    assert_memory_equal(results, ((int[]){DFS_ECANCELLED, 0, DFS_ECANCELLED, 0}), sizeof results);
    assert_true(done_count == 1 && end_rc == DFS_ECANCELLED);
    start_batch(&b, 2);
    loop_run(loop);
    assert_memory_equal(results, ((int[]){202, 0, 202, 202}), sizeof results);
    start_batch(&b, 1);
    loop_run(loop);
    assert_memory_equal(results, ((int[]){DFS_ENOTFOUND, 0, DFS_EPROTO, 0}), sizeof results);
    assert_true(done_count == 1 && end_rc == 0);
    b.count = 0;
    assert_int_equal(delete_batch_start(&client, &b), 0);
    END(LOOKUP, DELETE, DELETE, DELETE, DELETE, DELETE);
}

/* ---- chunks ---- */

static struct bytes unwritten;

/* Commits a byte at a time. */
static void feed(struct chunk_writer *w)
{
    char *room;

    while (unwritten.n > 0 && chunk_writer_room(w, &room) > 0) {
        *room = *unwritten.p;
        unwritten = bytes_of(unwritten.p + 1, unwritten.n - 1);
        chunk_writer_commit(w, 1);
    }
    if (unwritten.n == 0)
        chunk_writer_finish(w);
}

static void on_chunks_written(struct chunk_writer *, int rc)
{
    end_rc = rc;
    done_count++;
    loop_stop(loop);
}

static void write_chunks(struct chunk_writer *w, const char *text, uint32_t window, void (*ready)(struct chunk_writer *w))
{
    *w = (struct chunk_writer){.chunk_bytes = 3, .window = window, .ready = ready, .done = on_chunks_written};
    unwritten = bytes_str(text);
    done_count = 0;
    assert_int_equal(chunk_writer_start(&client, w), 0);
    feed(w);
    assert_int_equal(unwritten.n, strlen(text) > 3 * window ? strlen(text) - 3 * window : 0); /* it holds no more than its window */
    loop_run(loop);
    assert_int_equal(done_count, 1);
}

static void test_chunk_writer(void **)
{
    struct chunk_writer w;
    START(1, 5000, {200, "", ID("5")}, {201, "", ""}, {200, "", ID("6")}, {0, "", ""}, {200, "", ID("7")}, {201, "", ""});
    write_chunks(&w, "hello", 1, feed);
    assert_true(end_rc == 0 && w.list.count == 2 && w.list.size == 5);
    assert_true(w.list.chunks[1].fid.volume_id == 7 && w.list.chunks[1].offset == 3 && w.list.chunks[1].bytes == 2);
    chunk_writer_release(&w);
    write_chunks(&w, "", 1, feed);
    assert_true(end_rc == 0 && w.list.count == 0);
    chunk_writer_release(&w);
    END(ANY_ASSIGN, PUT_ID("5,01"), ANY_ASSIGN, PUT_ID("6,01"), ANY_ASSIGN, PUT_ID("7,01"));
    assert_string_equal(strstr(server.asked[1], "\r\n\r\n"), "\r\n\r\nhel");
    assert_string_equal(strstr(server.asked[5], "\r\n\r\n"), "\r\n\r\nlo");
}

/* The list names every chunk that may exist.  A failure waits for the other write in flight, so that the caller's delete cannot
 * overtake it. */
static void test_chunk_writer_ends_early(void **)
{
    struct chunk_writer w;
    START(1, 5000, {200, "", ID("5")}, {200, "", ID("5")}, {400, "", "no"}, {507, "", ""}, {200, "", ID("6")}, {201, "", ""});
    write_chunks(&w, "hello, world", 2, feed);
    assert_int_equal(end_rc, DFS_EPROTO);
    assert_true(w.list.count == 2 && w.list.chunks[0].fid.volume_id + w.list.chunks[1].fid.volume_id == 5 + 6);
    assert_non_null(strstr(w.error, "400 no"));
    chunk_writer_release(&w);
    END(ANY_ASSIGN, ANY_ASSIGN, PUT_ID("5,01"), PUT_ID("5,01"), ANY_ASSIGN, PUT_ID("6,01"));
}

static int take_chunk(struct chunk_reader *r, uint64_t at, struct bytes in)
{
    assert_int_equal(at, r->offset + strlen(got));
    strncat(got, in.p, in.n);
    return 0;
}

static void on_chunks_read(struct chunk_reader *r, int rc)
{
    assert_int_equal(rc, r->op.rc);
    loop_stop(loop);
}

/* Of "hello", an empty chunk, and "hello". */
static int read_chunks(uint64_t offset, uint64_t length)
{
    struct manifest_chunk chunks[] = {{fid, 0, 0, 5}, {fid, 1, 5, 0}, {fid, 2, 5, 5}};
    struct manifest list = {.size = 10, .count = 3, .chunks = chunks};
    struct chunk_reader r = {.list = &list, .offset = offset, .length = length, .take = take_chunk, .done = on_chunks_read};

    got[0] = '\0';
    assert_int_equal(chunk_reader_start(&client, &r), 0);
    loop_run(loop);
    return r.op.rc;
}

#define GET_RAW "GET /5,011ab639e2?cm=false HTTP/1.1"

static void test_chunk_reader(void **)
{
    START(1, 5000, {200, "", TWO_PLACES}, {206, REST, "llo"}, BROKEN, {206, CRC_OF_HELLO REST, "llo"}, {200, "", "longer"},
          {200, "", "hello"}, {206, "Content-Range: bytes 0-0/5\r\n", "h"}, {200, OTHER_CRC, "hello"});
    assert_int_equal(read_chunks(2, 8), 0);
    assert_string_equal(got, "llohello");
    assert_int_equal(read_chunks(0, 6), 0);
    assert_string_equal(got, "helloh");
    assert_int_equal(read_chunks(0, 10), DFS_ECORRUPT);
    END(LOOKUP, GET_RAW, GET_RAW, GET_RAW, GET_RAW, GET_RAW, GET_RAW, GET_RAW);
    START(0, 5000, {200, "", ONE_PLACE}, {200, "", "hell"}, {416, "", ""});
    assert_int_equal(read_chunks(0, 10), DFS_ECORRUPT);
    assert_int_equal(read_chunks(2, 8), DFS_ECORRUPT);
    assert_string_equal(got, "");
    END(LOOKUP, GET_RAW, GET_RAW);
}

/* ---- names ---- */

static bool name_server_hangs;
static uint32_t names_resolved;

/* Stands in for the name server, which knows only localhost.  A call from a running loop fails the test. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **out)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (hints != NULL && (hints->ai_flags & AI_NUMERICHOST) != 0)
        return real(name, service, hints, out);
    CHECK(loop_current() == NULL);
    __atomic_add_fetch(&names_resolved, 1, __ATOMIC_RELAXED);
    while (__atomic_load_n(&name_server_hangs, __ATOMIC_RELAXED))
        usleep(1000);
    return strcmp(name, "localhost") == 0 ? real("127.0.0.1", service, hints, out) : EAI_NONAME;
}

#define ID_AT(host) "{\"fid\":\"5,011ab639e2\",\"url\":\"" host ":@\",\"count\":1}"

static void test_names(void **)
{
    const struct object_request write = {.kind = OBJECT_WRITE};
    START(0, 5000, {200, "", ID_AT("localhost")}, {200, "", ID("5")}, {201, "", ""}, {200, "", ID_AT("localhost")}, {201, "", ""},
          {200, "", ID_AT("gone.invalid")}, {200, "", "{\"locations\":[{\"url\":\"gone.invalid:@\"},{\"url\":\"localhost:@\"}]}"},
          {202, "", ""});
    names_resolved = 0;
    __atomic_store_n(&name_server_hangs, true, __ATOMIC_RELAXED);
    run_and_cancel(write, waits_for_master);
    assert_int_equal(run(write), 0); /* the loop goes on meanwhile */
    __atomic_store_n(&name_server_hangs, false, __ATOMIC_RELAXED);
    assert_int_equal(run(write), 0);
    assert_int_equal(__atomic_load_n(&names_resolved, __ATOMIC_RELAXED), 1);
    assert_int_equal(run(write), DFS_ENOTFOUND);
    assert_non_null(strstr(op.error, "gone.invalid"));
    assert_int_equal(run((struct object_request){.kind = OBJECT_DELETE, .fid = fid}), 0);
    END(ANY_ASSIGN, ANY_ASSIGN, PUT_ID("5,01"), ANY_ASSIGN, PUT_ID("5,01"), ANY_ASSIGN, LOOKUP, DELETE);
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
        cmocka_unit_test(test_assign_rejected),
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
        cmocka_unit_test(test_stale),
        cmocka_unit_test(test_missing_volume_is_no_missing_object),
        cmocka_unit_test(test_hint_is_no_replica_list),
        cmocka_unit_test(test_lost_objects_and_silent_servers),
        cmocka_unit_test(test_head),
        cmocka_unit_test(test_write_once),
        cmocka_unit_test(test_once_without_body),
        cmocka_unit_test(test_id_pool),
        cmocka_unit_test(test_spare_ids_expire),
        cmocka_unit_test(test_reassign),
        cmocka_unit_test(test_streamed_write),
        cmocka_unit_test(test_read_resumes),
        cmocka_unit_test(test_resume_never_splices),
        cmocka_unit_test(test_read_from_offset),
        cmocka_unit_test(test_pause_is_no_timeout),
        cmocka_unit_test(test_cancel_write),
        cmocka_unit_test(test_cancel_read),
        cmocka_unit_test(test_cancel_in_shared_lookup),
        cmocka_unit_test(test_locate),
        cmocka_unit_test(test_delete_batch),
        cmocka_unit_test(test_chunk_writer),
        cmocka_unit_test(test_chunk_writer_ends_early),
        cmocka_unit_test(test_chunk_reader),
        cmocka_unit_test(test_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
