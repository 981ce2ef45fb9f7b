/* The daemon as a client sees it: one server in the process, no master, requests over a real socket. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/text/ascii.h"
#include "net/gzip.h"
#include "net/sys/rand.h"
#include "tests/support/http_rig.h"
#include "tests/support/port.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"
#include "volume/volume_server.h"

#define LIMIT (1u << 20)

static struct loop *main_loop;
static struct volume_server *server;
static struct volume_options options;
static struct rig at; /* only its port: the client's half of the rig is used */
static char *dir;
static pthread_t thread;

static void *run_main(void *arg)
{
    loop_run(arg);
    return NULL;
}

static void start_server(void)
{
    assert_int_equal(loop_new("main", &main_loop), 0);
    assert_int_equal(volume_server_new(&options, NULL, main_loop, &server), 0);
    assert_int_equal(volume_server_start(server), 0);
    store_load_wait(volume_server_store(server));
    assert_int_equal(pthread_create(&thread, NULL, run_main, main_loop), 0);
}

static void stop_server(void)
{
    loop_stop(main_loop);
    pthread_join(thread, NULL);
    volume_server_free(server);
    loop_free(main_loop);
}

static int setup(void **)
{
    char reason[256];
    struct replica_placement none = {0, 0, 0}, pair = {0, 0, 1};
    struct ttl forever = {0, 0};
    dir = tmpdir_new("volume-server");
    volume_options_init(&options);
    options.dirs[0] = dir;
    options.max_volumes[0] = 8;
    options.dir_count = 1;
    options.port = at.port = port_unused();
    options.port_grpc = port_unused();
    options.masters = "127.0.0.1:1.1"; /* nobody */
    options.file_limit_bytes = LIMIT;
    memset(options.min_free, 0, sizeof options.min_free);
    options.loops = 2;
    options.durability = DURABILITY_NONE;
    start_server();
    struct store *s = volume_server_store(server);
    assert_int_equal(store_allocate(s, 3, BYTES_NONE, none, forever, 3, 0, reason), 0);
    assert_int_equal(store_allocate(s, 4, BYTES_NONE, pair, forever, 3, 0, reason), 0);
    return 0;
}

static int teardown(void **)
{
    stop_server();
    tmpdir_free(dir);
    return 0;
}

/* ---- requests ---- */
static struct rig_answer ask(const char *method, const char *target, const char *headers, const char *body, size_t n)
{
    struct rig_answer a;
    int fd = rig_connect(&at);
    rig_send(fd, "%s %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n%s", method, target, headers);
    if (body != NULL)
        rig_send(fd, "Content-Length: %zu\r\n\r\n", n);
    else
        rig_send(fd, "\r\n");
    if (n > 0)
        rig_send_bytes(fd, body, n);
    rig_read(fd, strcmp(method, "HEAD") == 0, &a);
    rig_close(fd);
    return a;
}

static void expect(const char *method, const char *target, const char *headers, const char *body, int status, const char *answer)
{
    struct rig_answer a = ask(method, target, headers, body, body != NULL ? strlen(body) : 0);
    if (a.head.status != status)
        fail_msg("%s %s: got %d '%s', want %d", method, target, a.head.status, a.body, status);
    if (answer != NULL)
        assert_string_equal(a.body, answer);
    rig_answer_free(&a);
}

static void expect_header(const char *method, const char *target, const char *headers, const char *name, const char *value)
{
    struct rig_answer a = ask(method, target, headers, NULL, 0);
    assert_string_equal(rig_header(&a, name), value);
    rig_answer_free(&a);
}

/* Content that was made of one answer's boundary would find another one in the next. */
static void several_ranges(const char *target)
{
    static const char type[] = "multipart/byteranges; boundary=";
    char before[80] = "", want[400];
    for (int i = 0; i < 3; i++) {
        struct rig_answer a = ask("GET", target, "Range: bytes=0-0,8-9\r\n", NULL, 0);
        const char *got = rig_header(&a, "Content-Type");
        assert_int_equal(a.head.status, 206);
        assert_int_equal(strncmp(got, type, sizeof type - 1), 0);
        got += sizeof type - 1;
        assert_string_not_equal(got, before);
        snprintf(before, sizeof before, "%s", got);
        snprintf(want, sizeof want, "--%s\r\nContent-Range: bytes 0-0/10\r\nContent-Type: text/plain\r\n\r\n0\r\n--%s\r\n"
                 "Content-Range: bytes 8-9/10\r\nContent-Type: text/plain\r\n\r\n89\r\n--%s--\r\n", got, got, got);
        assert_string_equal(a.body, want);
        rig_answer_free(&a);
    }
}

#define TEXT "Content-Type: text/plain\r\n"

static void test_put_get_delete(void **)
{
    expect("GET", "/3,0100000001", "", NULL, 404, "");
    expect("PUT", "/3,0100000001", TEXT, "hello", 201, "{\"name\":\"3,0100000001\",\"size\":5,\"eTag\":\"9a71bb4c\",\"mime\":\"text/plain\"}");
    expect("PUT", "/3,0100000001", TEXT, "hello", 204, "");
    expect("GET", "/3,0100000001", "", NULL, 200, "hello");
    expect("GET", "/3/0100000001.txt", "", NULL, 200, "hello");
    expect("GET", "/3,0100000002", "", NULL, 404, "");
    expect("PUT", "/3,0100000002", TEXT, "other cookie", 403, NULL);
    expect("DELETE", "/3,0100000002", "", NULL, 404, "{\"size\":0}");
    expect_header("HEAD", "/3,0100000001", "", "Content-Length", "5");
    expect_header("GET", "/3,0100000001", "", "ETag", "\"9a71bb4c\"");
    expect("DELETE", "/3,0100000001", "", NULL, 202, NULL);
    expect("DELETE", "/3,0100000001", "", NULL, 404, "{\"size\":0}");
    expect("GET", "/3,0100000001", "", NULL, 404, "");
}

static void test_bad_requests(void **)
{
    static const char *const paths[] = {"/", "/3", "/3,", "/3,zz", "/3,01", "/x,0100000001", "/3,0100000001_x", "/%zz",
                                        "/3,ffffffffffffffff00000000_1"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        expect("GET", paths[i], "", NULL, 400, NULL);
        expect("PUT", paths[i], TEXT, "x", 400, NULL);
        expect("DELETE", paths[i], "", NULL, 400, NULL);
    }
    expect("PUT", "/3,0200000001?ts=soon", TEXT, "x", 400, NULL);
    expect("PUT", "/3,0200000001?ttl=30s", TEXT, "x", 400, NULL);
    expect("POST", "/3,0200000001", "", "no type", 400, NULL);
    expect("POST", "/3,0200000001", "Content-Type: multipart/form-data\r\n", "--B", 400, NULL);
    expect("PUT", "/3,0200000001", "Content-Type: text/plain\r\nContent-Encoding: gzip\r\n", "not gzip", 400, NULL);
    expect("PUT", "/3,0200000001", "Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==\r\n", "x", 400, NULL);
    expect("PUT", "/3,0200000001", "Content-MD5: no digest\r\n", "x", 400, NULL);
    expect("PUT", "/3,0200000001", "Content-MD5: AAAA\r\n", "x", 400, NULL);
    expect("PATCH", "/3,0200000001", "", NULL, 400, NULL);
    expect("GET", "/3,0200000001", "", NULL, 404, "");
    expect("PUT", "/9,0200000001", TEXT, "x", 500, NULL); /* another server or volume could take it */
    expect_header("GET", "/9,0200000001?proxied=true", "", "X-Dfs-Reason", "volume");
    expect_header("GET", "/3,0200000001", "", "X-Dfs-Reason", "needle");
    expect("GET", "/admin/assign_volume", "", NULL, 501, NULL);
}

static void test_limit(void **)
{
    char *big = malloc(LIMIT + 1);
    memset(big, 'x', LIMIT + 1);
    struct rig_answer a = ask("PUT", "/3,0300000001", TEXT, big, LIMIT);
    assert_int_equal(a.head.status, 201);
    rig_answer_free(&a);
    a = ask("GET", "/3,0300000001", "", NULL, 0);
    assert_int_equal(a.body_n, LIMIT);
    assert_memory_equal(a.body, big, LIMIT);
    rig_answer_free(&a);
    expect("GET", "/3,0300000001", "Range: bytes=1048570-\r\n", NULL, 206, "xxxxxx");
    int fd = rig_connect(&at);
    rig_send(fd, "PUT /3,0300000002 HTTP/1.1\r\nHost: x\r\nContent-Length: %u\r\n\r\n", LIMIT + 1);
    rig_expect(fd, 413, NULL); /* before a byte of the body */
    rig_close(fd);
    fd = rig_connect(&at);
    rig_send(fd, "PUT /3,0300000002 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n", LIMIT + 1);
    rig_try_send(fd, big, LIMIT + 1);
    rig_expect(fd, 413, NULL);
    rig_close(fd);
    expect("GET", "/3,0300000002", "", NULL, 404, "");
    free(big);
}

static void test_conditions_and_ranges(void **)
{
    expect("PUT", "/3,0400000001?ts=1500000000", "Content-Type: text/plain\r\nContent-Disposition: inline; filename=\"n.txt\"\r\n",
           "0123456789", 201, NULL);
    struct rig_answer a = ask("GET", "/3,0400000001", "", NULL, 0);
    char tag[64], match[128];
    snprintf(tag, sizeof tag, "%s", rig_header(&a, "ETag"));
    assert_string_equal(rig_header(&a, "Last-Modified"), "Fri, 14 Jul 2017 02:40:00 GMT");
    assert_string_equal(rig_header(&a, "Content-Disposition"), "inline; filename=n.txt");
    rig_answer_free(&a);
    snprintf(match, sizeof match, "If-None-Match: \"a\", W/%s\r\n", tag);
    expect("GET", "/3,0400000001", match, NULL, 304, "");
    snprintf(match, sizeof match, "If-Match: %s\r\n", tag);
    expect("GET", "/3,0400000001", match, NULL, 200, "0123456789");
    expect("GET", "/3,0400000001", "If-Match: \"x\"\r\n", NULL, 412, "");
    expect("GET", "/3,0400000001", "If-Modified-Since: Fri, 14 Jul 2017 02:40:00 GMT\r\n", NULL, 304, "");
    expect("GET", "/3,0400000001", "If-Modified-Since: Fri, 14 Jul 2017 02:39:59 GMT\r\n", NULL, 200, NULL);
    expect("GET", "/3,0400000001", "If-Unmodified-Since: Fri, 14 Jul 2017 02:39:59 GMT\r\n", NULL, 412, "");
    expect("GET", "/3,0400000001", "If-None-Match: \"x\"\r\nIf-Modified-Since: Fri, 14 Jul 2017 02:40:00 GMT\r\n", NULL, 200, NULL);
    expect("GET", "/3,0400000001", "Range: bytes=2-4\r\n", NULL, 206, "234");
    expect("GET", "/3,0400000001", "Range: bytes=-3\r\n", NULL, 206, "789");
    expect("GET", "/3,0400000001", "Range: bytes=10-\r\n", NULL, 416, NULL);
    expect("GET", "/3,0400000001", "Range: bytes=2-4\r\nIf-Range: \"x\"\r\n", NULL, 200, "0123456789");
    several_ranges("/3,0400000001");
    expect_header("GET", "/3,0400000001?dl=true", "", "Content-Disposition", "attachment; filename=n.txt");
    expect_header("GET", "/3,0400000001?response-content-type=a/b", "", "Content-Type", "a/b");
    expect_header("GET", "/3,0400000001", "Origin: http://a\r\n", "Access-Control-Allow-Origin", "*");
    expect_header("GET", "/3,0400000009", "Origin: http://a\r\n", "Access-Control-Allow-Origin", "*");
}

static void test_gzip(void **)
{
    char plain[200000], out[4096];
    size_t n;
    for (size_t i = 0; i < sizeof plain; i++)
        plain[i] = (char)('a' + i % 7);
    assert_int_equal(gzip_compress(bytes_of(plain, sizeof plain), 9, out, sizeof out, &n), 0);
    struct rig_answer a = ask("PUT", "/3,0500000001", "Content-Type: text/plain\r\nContent-Encoding: gzip\r\n", out, n);
    assert_int_equal(a.head.status, 201);
    assert_non_null(strstr(a.body, "\"size\":200000"));
    rig_answer_free(&a);
    a = ask("GET", "/3,0500000001", "", NULL, 0);
    assert_int_equal(a.body_n, sizeof plain);
    assert_memory_equal(a.body, plain, sizeof plain);
    assert_string_equal(rig_header(&a, "Content-Encoding"), "");
    rig_answer_free(&a);
    expect_header("HEAD", "/3,0500000001", "", "Content-Length", "200000");
    a = ask("GET", "/3,0500000001", "Accept-Encoding: gzip\r\n", NULL, 0);
    assert_string_equal(rig_header(&a, "Content-Encoding"), "gzip");
    assert_int_equal(a.body_n, n);
    assert_memory_equal(a.body, out, n);
    rig_answer_free(&a);
    expect("GET", "/3,0500000001", "Range: bytes=199995-\r\n", NULL, 206, "fgabc");
}

/* All at once: the first counts the text for the others.  One of them leaves meanwhile, and then the first does. */
static void test_gzip_many(void **)
{
    enum { CLIENTS = 12 };
    size_t n, cap = 4096, bytes = LIMIT - 1;
    char *plain = malloc(bytes), *out = malloc(cap);
    for (size_t i = 0; i < bytes; i++)
        plain[i] = (char)('a' + i % 7);
    for (unsigned leaver = 0; leaver < 3; leaver++) {
        char target[64];
        int fd[CLIENTS];
        plain[0] = (char)('A' + leaver);
        snprintf(target, sizeof target, "/3,05%02x00000001", 16 + leaver);
        assert_int_equal(gzip_compress(bytes_of(plain, bytes), 9, out, cap, &n), 0);
        struct rig_answer a = ask("PUT", target, "Content-Type: text/plain\r\nContent-Encoding: gzip\r\n", out, n);
        assert_int_equal(a.head.status, 201);
        rig_answer_free(&a);
        for (unsigned i = 0; i < CLIENTS; i++) {
            fd[i] = rig_connect(&at);
            rig_send(fd[i], "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", target);
        }
        rig_reset(fd[leaver]);
        for (unsigned i = 0; i < CLIENTS; i++) {
            if (i == leaver)
                continue;
            rig_read(fd[i], false, &a);
            assert_int_equal(a.head.status, 200);
            assert_int_equal(a.body_n, bytes);
            assert_memory_equal(a.body, plain, bytes);
            rig_answer_free(&a);
            rig_close(fd[i]);
        }
        expect("GET", target, "Range: bytes=70000-70001,2-4\r\n", NULL, 206, NULL);
    }
    free(plain);
    free(out);
}

/* What another server sent as a replica write is stored as it came: the answer is the same when it is remembered. */
static void test_gzip_cut(void **)
{
    char plain[200000], out[4096];
    size_t n;
    for (size_t i = 0; i < sizeof plain; i++)
        plain[i] = (char)('a' + i % 7);
    assert_int_equal(gzip_compress(bytes_of(plain, sizeof plain), 9, out, sizeof out, &n), 0);
    struct rig_answer a = ask("PUT", "/4,0500000001?type=replicate&ts=5&ts_ns=80", "Content-Encoding: gzip\r\n", out, n - 20);
    assert_int_equal(a.head.status, 201);
    rig_answer_free(&a);
    for (int i = 0; i < 3; i++)
        expect("GET", "/4,0500000001", "", NULL, 500, NULL);
    a = ask("GET", "/4,0500000001", "Accept-Encoding: gzip\r\n", NULL, 0);
    assert_int_equal(a.body_n, n - 20);
    rig_answer_free(&a);
}

/* A chunk is the bytes that are stored, also when it is a manifest: the very one that names it. */
static unsigned own_manifest(char out[256], unsigned bytes)
{
    return (unsigned)snprintf(out, 256, "{\"name\":\"x\",\"size\":%u,\"chunks\":[{\"fid\":\"3,0e00000001\",\"offset\":0,\"size\":%u}]}",
                              bytes, bytes);
}

static void test_manifest_of_itself(void **)
{
    char text[256];
    unsigned own = 0;
    for (int i = 0; i < 3; i++) /* as long as it says */
        own = own_manifest(text, own);
    expect("PUT", "/3,0e00000001?cm=true", "Content-Type: application/json\r\n", text, 201, NULL);
    expect("GET", "/3,0e00000001", "", NULL, 200, text);
    expect("DELETE", "/3,0e00000001", "", NULL, 202, NULL);
    expect("GET", "/3,0e00000001", "", NULL, 404, "");
    own_manifest(text, 1000);
    expect("PUT", "/3,0e00000001?cm=true", "Content-Type: application/json\r\n", text, 201, NULL);
    expect("GET", "/3,0e00000001", "", NULL, 503, NULL); /* no master tells who else might have it whole */
    expect("DELETE", "/3,0e00000001", "", NULL, 202, "{\"size\":1000}");
}

static void test_bomb(void **)
{
    size_t n, cap = 1 << 20;
    char *zeros = calloc(1, 4 * LIMIT), *out = malloc(cap);
    assert_int_equal(gzip_compress(bytes_of(zeros, 4 * LIMIT), 9, out, cap, &n), 0);
    struct rig_answer a = ask("PUT", "/3,0600000001", "Content-Encoding: gzip\r\n", out, n);
    assert_int_equal(a.head.status, 413); /* says so itself */
    rig_answer_free(&a);
    memcpy(out + n - 4, "\1\0\0\0", 4); /* lies */
    a = ask("PUT", "/3,0600000001", "Content-Encoding: gzip\r\n", out, n);
    assert_int_equal(a.head.status, 413); /* it is inflated, not believed */
    rig_answer_free(&a);
    expect("GET", "/3,0600000001", "", NULL, 404, NULL);
    free(zeros);
    free(out);
}

/* Pairs named like headers of the answer: one header of each name, framing and validators ours, type and name the pair's. */
static void test_pairs_named_like_headers(void **)
{
    static const char *const once[] = {"ETag", "Content-Type", "Content-Disposition", "Accept-Ranges", "Last-Modified", "Content-Length"};
    const char *target = "/3,0d00000001";
    const char *pairs = TEXT "Content-Disposition: inline; filename=\"ours.txt\"\r\n"
                        "Seaweed-Etag: x\r\nSeaweed-Content-Type: text/x-pair\r\nSeaweed-Content-Disposition: inline; filename=theirs\r\n"
                        "Seaweed-Accept-Ranges: none\r\nSeaweed-Last-Modified: never\r\nSeaweed-Content-Length: 99\r\n"
                        "Seaweed-Content-Range: bytes 0-0/1\r\nSeaweed-Other: kept\r\n";
    expect("PUT", target, pairs, "pairs", 201, NULL);
    struct rig_answer a = ask("GET", target, "", NULL, 0);
    assert_int_equal(a.head.status, 200);
    for (size_t i = 0; i < sizeof once / sizeof once[0]; i++) {
        size_t seen = 0;
        for (size_t k = 0; k < a.head.header_count; k++)
            seen += bytes_ieq(a.head.headers[k].name, bytes_str(once[i]));
        assert_int_equal(seen, 1);
    }
    assert_string_equal(rig_header(&a, "Content-Type"), "text/x-pair");
    assert_string_equal(rig_header(&a, "Content-Disposition"), "inline; filename=theirs");
    assert_string_equal(rig_header(&a, "Accept-Ranges"), "bytes");
    assert_string_equal(rig_header(&a, "Content-Length"), "5");
    assert_string_equal(rig_header(&a, "Content-Range"), "");
    assert_string_equal(rig_header(&a, "Other"), "kept");
    rig_answer_free(&a);
}

static void test_form(void **)
{
    const char *head = "Content-Type: multipart/form-data; boundary=B\r\nSeaweed-color-of: red\r\n";
    expect("POST", "/3,0700000001", head, "--B\r\nContent-Disposition: form-data; name=\"x\"\r\n\r\nfield\r\n--B\r\n"
           "Content-Disposition: form-data; name=\"f\"; filename=\"C:\\\\tmp\\\\b.png\"\r\nContent-Type: png\r\n\r\nDATA\r\n--B--\r\n", 201,
           "{\"name\":\"b.png\",\"size\":4,\"eTag\":\"c78fff92\",\"mime\":\"image/png\"}");
    expect("GET", "/3,0700000001", "", NULL, 200, "DATA");
    expect_header("GET", "/3,0700000001", "", "Color-Of", "red");
    expect_header("GET", "/3,0700000001", "", "Content-Type", "image/png");
    expect("PUT", "/3,0700000002", head, "--B\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a\"\r\n\r\nx", 400, NULL);
    expect("GET", "/3,0700000002", "", NULL, 404, "");
}

static void test_replicated_without_replicas(void **)
{
    expect("PUT", "/4,0100000001", TEXT, "needs two", 500, NULL); /* no master tells where the other is */
    expect("GET", "/4,0100000001", "", NULL, 404, "");
    expect("PUT", "/4,0100000001?type=replicate&ts=5&ts_ns=77", TEXT, "told so", 201, NULL);
    expect("PUT", "/4,0100000001?type=replicate&ts=5&ts_ns=76", TEXT, "too late", 409, NULL);
    expect("GET", "/4,0100000001", "", NULL, 200, "told so");
    expect("PUT", "/4,0200000001?type=replicate&ts=5&ts_ns=99", TEXT, "later", 201, NULL);
    expect("PUT", "/4,0100000001?type=replicate&ts=5&ts_ns=88", TEXT, "late for the volume only", 201, NULL);
    expect("GET", "/4,0100000001", "", NULL, 200, "late for the volume only");
    expect("DELETE", "/4,0100000001?type=replicate&ts_ns=80", "", NULL, 409, NULL);
    expect("DELETE", "/4,0100000001?type=replicate&ts_ns=200", "", NULL, 202, NULL);
}

static void test_a_damaged_time_does_not_win_for_ever(void **)
{
    size_t n;
    expect("PUT", "/4,0300000001?type=replicate&ts=5&ts_ns=72340172838076673", TEXT, "eight bytes of 1", 201, NULL);
    char *dat = vrig_read_file(dir, "4.dat", &n), *time = memmem(dat, n, "\1\1\1\1\1\1\1\1", 8);
    assert_non_null(time);
    vrig_overwrite(dir, "4.dat", (uint64_t)(time - dat), "\x3f", 1); /* the year 2113 */
    free(dat);
    expect("PUT", "/4,0300000001?type=replicate&ts=5&ts_ns=300", TEXT, "new", 201, NULL);
    expect("GET", "/4,0300000001", "", NULL, 200, "new");
}

static void test_batch(void **)
{
    expect("PUT", "/3,0800000001", TEXT, "a", 201, NULL);
    expect("PUT", "/3,0900000001", TEXT, "b", 201, NULL);
    struct rig_answer a = ask("POST", "/delete?fid=3,0800000001&fid=3,0900000002&fid=zz&fid=3,0900000001"
                               "&fid=77,0800000001", "", "", 0);
    assert_int_equal(a.head.status, 202);
    /* Not "not found": whoever asked would take the file for deleted. */
    assert_non_null(strstr(a.body, "{\"fid\":\"77,0800000001\",\"size\":0,\"status\":500,\"error\":\"the volume is not on this server"));
    assert_non_null(strstr(a.body, "\"fid\":\"3,0800000001\""));
    assert_non_null(strstr(a.body, "{\"fid\":\"3,0900000002\",\"size\":0,\"status\":404"));
    assert_non_null(strstr(a.body, "{\"fid\":\"zz\",\"size\":0,\"status\":400"));
    rig_answer_free(&a);
    expect("GET", "/3,0800000001", "", NULL, 404, "");
    expect("GET", "/3,0900000001", "", NULL, 404, "");
}

static void test_status(void **)
{
    expect("GET", "/healthz", "", NULL, 200, "");
    expect("HEAD", "/healthz", "", NULL, 200, NULL);
    expect("GET", "/readyz", "", NULL, 503, NULL); /* no master */
    expect("OPTIONS", "/status", "", NULL, 200, "");
    static const char *const pages[] = {"/status", "/metrics", "/stats/disk", "/stats/counter", "/stats/memory",
                                       "/stats/health", "/ui/index.html"};
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        expect("GET", pages[i], "", NULL, 200, NULL);
    struct rig_answer a = ask("GET", "/status", "", NULL, 0);
    assert_non_null(strstr(a.body, "\"Id\":3,"));
    assert_non_null(strstr(a.body, "\"ReplicaPlacement\":{\"node\":1}"));
    rig_answer_free(&a);
}

/* What was answered is there after a clean stop, and nothing had to be repaired. */
static void test_restart(void **)
{
    expect("PUT", "/3,0a00000001", TEXT, "kept", 201, NULL);
    stop_server();
    start_server();
    expect("GET", "/3,0a00000001", "", NULL, 200, "kept");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_put_get_delete),
        cmocka_unit_test(test_bad_requests),
        cmocka_unit_test(test_limit),
        cmocka_unit_test(test_conditions_and_ranges),
        cmocka_unit_test(test_gzip),
        cmocka_unit_test(test_gzip_many),
        cmocka_unit_test(test_gzip_cut),
        cmocka_unit_test(test_manifest_of_itself),
        cmocka_unit_test(test_bomb),
        cmocka_unit_test(test_form),
        cmocka_unit_test(test_pairs_named_like_headers),
        cmocka_unit_test(test_replicated_without_replicas),
        cmocka_unit_test(test_a_damaged_time_does_not_win_for_ever),
        cmocka_unit_test(test_batch),
        cmocka_unit_test(test_status),
        cmocka_unit_test(test_restart),
    };
    rand_init();
    return cmocka_run_group_tests(tests, setup, teardown);
}
