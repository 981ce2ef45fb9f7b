/* The HTTP client against a server of raw bytes: reuse, retries, deadlines, cuts, pauses, crowds. */
#include "tests/unit/net/script_server.h"
#include "tests/unit/net/unit.h"

#include <netinet/in.h>
#include <poll.h>

#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/http/http_client_internal.h"
#include "net/keyring.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"
#include "net/tls/context.h"
#include "net/tls/encryption.h"
#include "net/tls/setup.h"

static struct script_server server;
static struct loop *loop;
static struct http_client *client;
static struct addr addr;
#define PATIENCE_MS 60000

static uint32_t pending; /* calls that the loop runs for */

/* One call and what came of it. */
struct probe {
    struct http_call *call;
    char body[8192];
    size_t body_n;
    uint64_t total, mismatches, heard_ms;
    int rc, status, head_status;
    uint32_t heads, bodies, dones;
    uint32_t others_pending; /* when it has ended */
    char header[64];
    int on_body_rc;
    uint32_t pauses, pause_ms;
    struct loop_timer resume;
    bool cancel_in_head, cancel_in_body, check_pattern, resume_inside;
    uint32_t chain; /* start so many more from on_done */
    const char *path;
    char request_text[1024]; /* as it was sent */
};

static void start(struct probe *p, enum http_method method, const char *path);

static void one_done(void)
{
    if (--pending == 0)
        loop_stop(loop);
}

static void on_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct probe *p = arg;
    p->heads++;
    p->head_status = head->status;
    struct bytes h = http_header_get(head, "X-Name");
    if (h.n > 0)
        snprintf(p->header, sizeof p->header, "%.*s", (int)h.n, h.p);
    if (p->cancel_in_head)
        http_call_cancel(call);
}

static void on_resume(void *arg)
{
    struct probe *p = arg;
    http_call_resume(p->call);
}

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct probe *p = arg;
    assert_true(in.n > 0);
    assert_ptr_equal(call, p->call);
    p->bodies++;
    for (size_t i = 0; i < in.n && p->check_pattern; i++)
        p->mismatches += in.p[i] != script_pattern(p->total + i);
    p->total += in.n;
    size_t n = sizeof p->body - p->body_n < in.n ? sizeof p->body - p->body_n : in.n;
    memcpy(p->body + p->body_n, in.p, n);
    p->body_n += n;
    if (p->cancel_in_body) {
        http_call_cancel(call);
        return 0;
    }
    if (p->resume_inside) {
        http_call_resume(call);
        return DFS_EAGAIN;
    }
    if (p->pauses > 0) {
        p->pauses--;
        loop_timer_set(&p->resume, p->pause_ms != 0 ? p->pause_ms : 2);
        return DFS_EAGAIN;
    }
    return p->on_body_rc;
}

static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct probe *p = arg;
    assert_ptr_equal(call, p->call);
    p->dones++;
    p->others_pending = pending - 1;
    p->rc = rc;
    p->status = status;
    p->heard_ms = http_call_heard_ms(call);
    snprintf(p->request_text, sizeof p->request_text, "%.*s", (int)call->text_n, call->text);
    p->call = NULL;
    if (p->chain > 0) {
        p->chain--;
        p->body_n = 0;
        start(p, HTTP_GET, p->path);
    }
    one_done();
}

static const struct http_call_ops ops = {on_head, on_body, on_done};

static struct http_call_request request(struct probe *p, enum http_method method, const char *path)
{
    return (struct http_call_request){.addr = &addr, .method = method, .target = bytes_str(path), .ops = &ops, .arg = p,
                                      .deadline_ms = 20000};
}

static int start_request(struct probe *p, const struct http_call_request *r)
{
    int rc = http_call_start(client, r, &p->call);
    if (rc == 0)
        pending++;
    return rc;
}

static void start(struct probe *p, enum http_method method, const char *path)
{
    struct http_call_request r = request(p, method, path);
    p->path = path;
    assert_int_equal(start_request(p, &r), 0);
}

static void run(void)
{
    if (pending > 0)
        loop_run(loop);
}

static void run_request(struct probe *p, const struct http_call_request *r)
{
    assert_int_equal(start_request(p, r), 0);
    run();
}

static void get(struct probe *p, const char *path)
{
    memset(p, 0, sizeof *p);
    start(p, HTTP_GET, path);
    run();
    assert_int_equal(p->dones, 1);
}

static void new_client(uint32_t max_per_address, uint32_t max_waiting)
{
    struct http_client_options o;
    http_client_options_init(&o);
    o.loop = loop;
    o.max_per_address = max_per_address;
    o.max_waiting = max_waiting;
    assert_int_equal(http_client_new(&o, &client), 0);
}

static int setup(void **)
{
    script_start(&server);
    assert_int_equal(loop_new("client", &loop), 0);
    new_client(64, 65536);
    memset(&addr, 0, sizeof addr);
    strcpy(addr.host, "127.0.0.1");
    addr.port = server.port;
    return 0;
}

static int teardown(void **)
{
    http_client_free(client);
    script_stop(&server);
    loop_free(loop);
    assert_int_equal(pending, 0);
    return 0;
}

static void test_keep_alive(void **)
{
    struct probe p;
    for (int i = 0; i < 5; i++) {
        get(&p, "/ok");
        assert_int_equal(p.rc, 0);
        assert_int_equal(p.status, 200);
        assert_int_equal(p.head_status, 200);
        assert_int_equal(p.heads, 1);
        assert_bytes(bytes_of(p.body, p.body_n), "hello");
        assert_string_equal(p.header, "v");
    }
    assert_int_equal(server.accepted, 1);
    struct http_client_stats s = http_client_stats(client);
    assert_int_equal(s.connects, 1);
    assert_int_equal(s.reused, 4);
    assert_int_equal(s.open, 1);
    /* Asked for, a fresh one. */
    struct http_call_request r = request(&p, HTTP_GET, "/ok");
    r.fresh_connection = true;
    memset(&p, 0, sizeof p);
    run_request(&p, &r);
    assert_int_equal(p.rc, 0);
    assert_int_equal(server.accepted, 2);
    /* From inside on_done as well. */
    memset(&p, 0, sizeof p);
    p.chain = 20;
    start(&p, HTTP_GET, "/ok");
    run();
    assert_int_equal(p.dones, 21);
    assert_int_equal(server.accepted, 2);
}

static void test_post(void **)
{
    struct probe p;
    struct bytes pieces[] = {BYTES_LIT("one,"), BYTES_NONE, BYTES_LIT("two,"), BYTES_LIT("three,"), BYTES_LIT("four,"),
                             BYTES_LIT("five,"), BYTES_LIT("six")};
    static const enum http_method methods[] = {HTTP_POST, HTTP_PUT, HTTP_DELETE};
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        memset(&p, 0, sizeof p);
        struct http_call_request r = request(&p, methods[i], "/echo");
        r.body = pieces;
        r.body_count = ARRAY_LEN(pieces);
        r.headers = BYTES_LIT("Content-Type: text/plain\r\nX-A: b\r\n");
        run_request(&p, &r);
        assert_int_equal(p.rc, 0);
        assert_int_equal(p.status, 201);
        assert_bytes(bytes_of(p.body, p.body_n), "one,two,three,four,five,six");
    }
    /* Without a body: a length of 0. */
    memset(&p, 0, sizeof p);
    start(&p, HTTP_POST, "/echo");
    run();
    assert_int_equal(p.status, 201);
    assert_int_equal(p.body_n, 0);
    assert_int_equal(p.bodies, 0);
}

/* A body that comes as it is sent, with pauses: a few bytes at a time, none of them twice. */
#define FED_BYTES 6000u
static uint32_t fed;

static void on_more_later(void *arg)
{
    struct probe *p = arg;
    http_call_send_on(p->call);
}

static int feed(void *arg, struct http_call *call, uint64_t off, struct bytes *out)
{
    static char part[777];
    struct probe *p = arg;
    uint64_t left = FED_BYTES - off;
    assert_true(off < FED_BYTES);
    http_call_set_deadline(call, PATIENCE_MS);
    if (fed++ % 2 == 0) {
        loop_timer_set(&p->resume, 1);
        return DFS_EAGAIN;
    }
    size_t n = left < sizeof part ? (size_t)left : sizeof part;
    for (size_t i = 0; i < n; i++)
        part[i] = script_pattern(off + i);
    *out = bytes_of(part, n);
    return 0;
}

static void test_fed_body(void **)
{
    struct bytes pieces[] = {BYTES_LIT("head-"), {NULL, FED_BYTES}, BYTES_LIT("-tail")};
    struct probe p = {0};
    struct http_call_request r = request(&p, HTTP_POST, "/echo");
    r.body = pieces;
    r.body_count = 3;
    r.more = feed;
    loop_timer_init(&p.resume, loop, on_more_later, &p);
    run_request(&p, &r);
    loop_timer_release(&p.resume);
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.status, 201);
    assert_int_equal(p.body_n, 5 + FED_BYTES + 5);
    assert_memory_equal(p.body, "head-", 5);
    for (size_t i = 0; i < FED_BYTES; i++)
        assert_int_equal(p.body[5 + i], script_pattern(i));
    assert_memory_equal(p.body + 5 + FED_BYTES, "-tail", 5);
    assert_true(fed >= 2 * FED_BYTES / 777);
}

static void test_large(void **)
{
    struct probe p;
    size_t n = 3u << 20;
    char *big = malloc(n);
    assert_non_null(big);
    for (size_t i = 0; i < n; i++)
        big[i] = script_pattern(i);
    struct bytes pieces[40];
    for (size_t i = 0; i < 40; i++)
        pieces[i] = bytes_of(big + n / 40 * i, i == 39 ? n - n / 40 * 39 : n / 40);
    memset(&p, 0, sizeof p);
    p.check_pattern = true;
    struct http_call_request r = request(&p, HTTP_POST, "/echo");
    r.body = pieces;
    r.body_count = 40;
    run_request(&p, &r);
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.total, n);
    assert_int_equal(p.mismatches, 0);
    free(big);
}

static void test_forms(void **)
{
    struct probe p;
    get(&p, "/chunked");
    assert_int_equal(p.rc, 0);
    assert_bytes(bytes_of(p.body, p.body_n), "abcdefghijklmnop");
    get(&p, "/interim");
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.status, 200);
    assert_int_equal(p.heads, 1);
    assert_bytes(bytes_of(p.body, p.body_n), "ok");
    get(&p, "/empty204");
    assert_int_equal(p.status, 204);
    get(&p, "/notmod");
    assert_int_equal(p.status, 304);
    memset(&p, 0, sizeof p);
    start(&p, HTTP_HEAD, "/head");
    run();
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.bodies, 0);
    get(&p, "/drip");
    assert_bytes(bytes_of(p.body, p.body_n), "hello");
    get(&p, "/fullhead");
    assert_int_equal(p.rc, 0);
    assert_bytes(bytes_of(p.body, p.body_n), "ok");
    assert_int_equal(server.accepted, 1); /* all of it on one connection */
    get(&p, "/old");
    assert_int_equal(p.rc, 0);
    assert_bytes(bytes_of(p.body, p.body_n), "until the end");
    get(&p, "/close");
    assert_int_equal(p.rc, 0);
    get(&p, "/ok");
    assert_int_equal(p.rc, 0);
    assert_int_equal(server.accepted, 3);
}

static void test_cut(void **)
{
    struct probe p;
    static const char *const paths[] = {"/cut/0", "/cut/1", "/cut/99", "/cutchunk", "/cuthead", "/cutold"};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        get(&p, paths[i]);
        if (p.rc != DFS_ECLOSED)
            fail_msg("%s: %s", paths[i], dfs_err_name(p.rc));
    }
    get(&p, "/cut/99");
    assert_int_equal(p.status, 200); /* what had come */
    get(&p, "/cuthead");
    assert_int_equal(p.status, 0);
    get(&p, "/cut/100");
    assert_int_equal(p.rc, 0);
}

static void test_protocol(void **)
{
    struct probe p;
    static const char *const paths[] = {"/junk", "/bighead", "/badchunk", "/twolengths", "/interims"};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        get(&p, paths[i]);
        if (p.rc != DFS_EPROTO)
            fail_msg("%s: %s", paths[i], dfs_err_name(p.rc));
    }
    /* Bytes behind an answer: the answer counts, the connection does not. */
    get(&p, "/extra");
    assert_int_equal(p.rc, 0);
    assert_bytes(bytes_of(p.body, p.body_n), "ok");
    int before = server.accepted;
    get(&p, "/ok");
    assert_int_equal(p.rc, 0);
    assert_int_equal(server.accepted, before + 1);
}

static void test_refused_requests(void **)
{
    struct probe p = {0};
    struct http_call *call;
    static const char *const targets[] = {"", "x", "/a b", "/a\r\nX: y", "/a\x7f", "http://h/"};
    for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
        struct http_call_request r = request(&p, HTTP_GET, targets[i]);
        assert_int_equal(http_call_start(client, &r, &call), DFS_EINVAL);
    }
    static const char *const headers[] = {"A: b", "A: b\n", "A: b\r", "\r\n", "A: b\r\n\r\nGET / HTTP/1.1\r\n", "A: b\rc\r\n"};
    for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
        struct http_call_request r = request(&p, HTTP_GET, "/ok");
        r.headers = bytes_str(headers[i]);
        assert_int_equal(http_call_start(client, &r, &call), DFS_EINVAL);
    }
    struct http_call_request r = request(&p, HTTP_OTHER, "/ok");
    assert_int_equal(http_call_start(client, &r, &call), DFS_EINVAL);
    struct addr name = {.host = "no-such-host.invalid", .port = 80};
    r = request(&p, HTTP_GET, "/ok");
    r.addr = &name;
    assert_int_equal(http_call_start(client, &r, &call), DFS_ENOTFOUND);
    assert_int_equal(p.dones, 0);
    /* A name works once it was resolved. */
    struct addr local = {.host = "localhost", .port = server.port};
    r.addr = &local;
    assert_int_equal(http_call_start(client, &r, &call), DFS_ENOTFOUND);
}

/* A kept connection that the server has closed: tried again where that is safe. */
static void test_stale(void **)
{
    struct probe p;
    get(&p, "/once");
    assert_int_equal(p.rc, 0);
    assert_int_equal(http_client_stats(client).open, 1);
    /* Sent at once: the close has not been seen by the loop. */
    get(&p, "/ok");
    assert_int_equal(p.rc, 0);
    get(&p, "/reset"); /* on the kept one: again on a fresh one, then it counts */
    assert_int_equal(p.rc, DFS_ECLOSED);
    assert_int_equal(http_client_stats(client).retries >= 1, 1);

    /* With a body: not again, unless not all of it was sent. */
    uint64_t retries = http_client_stats(client).retries;
    get(&p, "/ok");
    memset(&p, 0, sizeof p);
    struct bytes body = BYTES_LIT("data");
    struct http_call_request r = request(&p, HTTP_POST, "/reset");
    r.body = &body;
    r.body_count = 1;
    run_request(&p, &r);
    assert_int_equal(p.rc, DFS_ECLOSED);
    assert_int_equal(http_client_stats(client).retries, retries);
    /* POST without a body again. */
    get(&p, "/ok");
    int before = server.requests;
    memset(&p, 0, sizeof p);
    start(&p, HTTP_POST, "/reset");
    run();
    assert_int_equal(p.rc, DFS_ECLOSED);
    assert_int_equal(server.requests, before + 2);
    /* A first use is never repeated. */
    before = server.requests;
    memset(&p, 0, sizeof p);
    r = request(&p, HTTP_GET, "/reset");
    r.fresh_connection = true;
    run_request(&p, &r);
    assert_int_equal(server.requests, before + 1);
}

static void on_stop_timer(void *)
{
    loop_stop(loop);
}

/* Turns the loop until that many connections are open: how soon the server's thread closes one is not ours to say. */
static void wait_open(uint32_t n)
{
    struct loop_timer t;
    loop_timer_init(&t, loop, on_stop_timer, NULL);
    for (int i = 0; i < PATIENCE_MS / 5 && http_client_stats(client).open != n; i++) {
        loop_timer_set(&t, 5);
        loop_run(loop);
    }
    loop_timer_release(&t);
    assert_int_equal(http_client_stats(client).open, n);
}

/* An idle connection that is closed by the server is given up while idle. */
static void test_idle_close(void **)
{
    struct probe p;
    get(&p, "/once");
    wait_open(0);
    memset(&p, 0, sizeof p);
    struct bytes body = BYTES_LIT("data");
    struct http_call_request r = request(&p, HTTP_POST, "/echo");
    r.body = &body;
    r.body_count = 1;
    run_request(&p, &r);
    assert_int_equal(p.rc, 0);
}

static void test_idle_timeout(void **)
{
    struct probe p;
    struct http_client_options o;
    http_client_options_init(&o);
    o.loop = loop;
    o.idle_timeout_ms = 20;
    http_client_free(client);
    assert_int_equal(http_client_new(&o, &client), 0);
    get(&p, "/ok");
    assert_int_equal(http_client_stats(client).open, 1);
    wait_open(0);
    get(&p, "/ok");
    assert_int_equal(p.rc, 0);
}

/* Whether to try again: where the machine stood still for as long as a short time limit, all peers were silent. */
static bool stood_still(int *tries, int rc, int want)
{
    return rc != want && ++*tries < 5;
}

/* Without a deadline: a peer that goes silent is given up, one that is merely slow or held back by us is not. */
static void test_stall(void **)
{
    static struct probe p;
    struct http_client_options o;
    http_client_options_init(&o);
    o.loop = loop;
    o.stall_timeout_ms = 1000;
    http_client_free(client);
    assert_int_equal(http_client_new(&o, &client), 0);
    static const char *const paths[] = {"/hang", "/ok", "/drips/25", "/hang"};
    static const int rcs[] = {DFS_ETIMEOUT, 0, 0, DFS_ETIMEOUT};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        int tries = 0;
        do {
            memset(&p, 0, sizeof p);
            struct http_call_request r = request(&p, HTTP_GET, paths[i]);
            r.deadline_ms = 0;
            run_request(&p, &r);
        } while (stood_still(&tries, p.rc, rcs[i]));
        assert_int_equal(p.rc, rcs[i]);
    }
    memset(&p, 0, sizeof p);
    p.pauses = 1;
    p.pause_ms = 1200;
    loop_timer_init(&p.resume, loop, on_resume, &p);
    struct http_call_request r = request(&p, HTTP_GET, "/size/3000000");
    r.deadline_ms = 0;
    run_request(&p, &r);
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.total, 3000000);
    loop_timer_release(&p.resume);
}

/* A response may take longer than the silence that its call allows. */
static void test_silence(void **)
{
    static struct probe p;
    static const char *const paths[] = {"/drips/25", "/hang"};
    static const int rcs[] = {0, DFS_ETIMEOUT};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        int tries = 0;
        do {
            memset(&p, 0, sizeof p);
            struct http_call_request r = request(&p, HTTP_GET, paths[i]);
            r.deadline_ms = 0;
            r.silence_ms = 600;
            run_request(&p, &r);
        } while (stood_still(&tries, p.rc, rcs[i]));
        assert_int_equal(p.rc, rcs[i]);
    }
}

/* The second call gets the connection, and the host acknowledges its request.  That is no progress for the third. */
static void test_line_at_a_silent_server(void **)
{
    static const uint32_t silences_ms[] = {300, 1000, 900};
    struct probe p[ARRAY_LEN(silences_ms)] = {0};

    http_client_free(client);
    new_client(1, 10);
    for (size_t i = 0; i < ARRAY_LEN(p); i++) {
        struct http_call_request r = request(&p[i], HTTP_GET, "/hang");
        r.silence_ms = silences_ms[i];
        assert_int_equal(start_request(&p[i], &r), 0);
    }
    run();
    assert_int_equal(p[2].rc, DFS_ETIMEOUT);
    assert_int_equal(p[2].heard_ms, 0);
}

static void test_tenants_take_turns_in_line(void **)
{
    struct probe busy[8] = {0}, light = {0};
    struct http_call_request r;

    http_client_free(client);
    new_client(1, 10);
    for (size_t i = 0; i < ARRAY_LEN(busy); i++) {
        r = request(&busy[i], HTTP_GET, "/slow/1");
        r.tenant = "disk:busy";
        assert_int_equal(start_request(&busy[i], &r), 0);
    }
    r = request(&light, HTTP_GET, "/slow/1");
    r.tenant = "disk:light";
    assert_int_equal(start_request(&light, &r), 0);
    run();
    assert_int_equal(light.others_pending, ARRAY_LEN(busy) - 2);
    assert_non_null(strstr(light.request_text, "X-Dfs-Tenant: disk:light\r\n"));
}

static void start_urgent(struct probe *p, const char *path)
{
    struct http_call_request r = request(p, HTTP_GET, path);

    r.is_urgent = true;
    assert_int_equal(start_request(p, &r), 0);
}

static void test_urgent_calls_keep_a_connection(void **)
{
    http_client_free(client);
    new_client(1, 10);
    for (unsigned round = 0; round < 2; round++) {
        struct probe stuck[3] = {0}, urgent[2] = {0};

        for (size_t i = 0; i < ARRAY_LEN(stuck); i++)
            start(&stuck[i], HTTP_GET, "/hang");
        pending = 0; /* the loop runs until the urgent calls have ended */
        for (size_t i = 0; i < ARRAY_LEN(urgent); i++)
            start_urgent(&urgent[i], "/slow/1");
        run();
        assert_int_equal(urgent[0].status, 200);
        assert_int_equal(urgent[1].status, 200);
        assert_int_equal(urgent[1].others_pending, 0);
        assert_int_equal(http_client_stats(client).waiting, ARRAY_LEN(stuck) - 1);
        assert_int_equal(http_client_stats(client).connects, 2 + round);
        pending = ARRAY_LEN(stuck) + 1;
        for (size_t i = ARRAY_LEN(stuck); i-- > 0;)
            http_call_cancel(stuck[i].call);
    }
    pending = 0;
}

static void set_read_key(const char *key)
{
    struct token_settings none = {.key.text = "", .other_key.text = ""};
    struct token_settings read = {.key.text = key, .other_key.text = "", .expires_s.number = 10};

    assert_int_equal(tokens_configure(&(struct security_options){.write = none, .read = read}), 0);
}

/* A call can wait in line for longer than its token lasts. */
static void test_token_after_the_line(void **)
{
    struct probe ahead = {0};
    struct probe p = {0};
    char first_text[sizeof p.request_text];

    http_client_free(client);
    new_client(1, 10);
    set_read_key("a key that is long enough for tokens");
    start(&ahead, HTTP_GET, "/slow/1500");
    start(&p, HTTP_GET, "/3,01637037d6");
    snprintf(first_text, sizeof first_text, "%.*s", (int)p.call->text_n, p.call->text);
    run();
    set_read_key("");
    assert_int_equal(p.status, 404);
    assert_non_null(strstr(p.request_text, TOKEN_LINE_START));
    assert_int_equal(strlen(p.request_text), strlen(first_text));
    assert_string_not_equal(p.request_text, first_text);
}

/* A deadline that is set, and taken back, while the call runs. */
static void test_other_deadline(void **)
{
    struct probe p = {0};
    struct http_call_request r = request(&p, HTTP_GET, "/hang");
    r.deadline_ms = 0;
    assert_int_equal(start_request(&p, &r), 0);
    http_call_set_deadline(p.call, 50);
    run();
    assert_int_equal(p.rc, DFS_ETIMEOUT);
    memset(&p, 0, sizeof p);
    r.target = BYTES_LIT("/drips/10"); /* half a second */
    assert_int_equal(start_request(&p, &r), 0);
    http_call_set_deadline(p.call, 50);
    http_call_set_deadline(p.call, 0);
    run();
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.total, 10);
}

static void test_small_reads(void **)
{
    struct probe p;
    struct http_client_options o;
    http_client_options_init(&o);
    o.loop = loop;
    o.read_bytes = 100;
    http_client_free(client);
    assert_int_equal(http_client_new(&o, &client), 0);
    get(&p, "/size/30000");
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.total, 30000);
    get(&p, "/chunked");
    assert_int_equal(p.rc, 0);
    get(&p, "/ok");
    assert_int_equal(p.total, 5);
}

/* A body that could not be sent whole on a closed connection was not processed: it is sent again. */
static void test_stale_unsent(void **)
{
    struct probe p;
    size_t n = 32u << 20;
    char *big = calloc(1, n);
    assert_non_null(big);
    struct bytes body = bytes_of(big, n);
    get(&p, "/once");
    memset(&p, 0, sizeof p);
    struct http_call_request r = request(&p, HTTP_POST, "/echo");
    r.body = &body;
    r.body_count = 1;
    run_request(&p, &r);
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.status, 201);
    assert_int_equal(p.total, n);
    free(big);
}

static void test_early_answer(void **)
{
    struct probe p;
    size_t n = 8u << 20;
    char *big = calloc(1, n);
    assert_non_null(big);
    struct bytes body = bytes_of(big, n);
    memset(&p, 0, sizeof p);
    struct http_call_request r = request(&p, HTTP_POST, "/early");
    r.body = &body;
    r.body_count = 1;
    run_request(&p, &r);
    assert_int_equal(p.rc, 0);
    assert_int_equal(p.status, 413);
    assert_bytes(bytes_of(p.body, p.body_n), "big");
    assert_int_equal(http_client_stats(client).open, 0);
    free(big);
}

/* Only a reset makes the kernel drop what it has not delivered yet. */
static void test_giving_up_resets(void **)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t at_bytes = sizeof at;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), fd = -1;
    assert_int_equal(bind(listener, (struct sockaddr *)&at, at_bytes), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &at_bytes), 0);
    struct addr silent = addr;
    silent.port = ntohs(at.sin_port);
    for (int tries = 0; tries < 100 && fd == -1; tries++) { /* the deadline may pass before it connects */
        struct probe p = {0};
        struct http_call_request r = request(&p, HTTP_DELETE, "/late");
        r.addr = &silent;
        r.deadline_ms = 30;
        run_request(&p, &r);
        assert_int_equal(p.rc, DFS_ETIMEOUT);
        fd = accept(listener, NULL, NULL);
    }
    struct pollfd end = {.fd = fd};
    assert_int_equal(poll(&end, 1, PATIENCE_MS), 1);
    assert_true(end.revents & POLLERR);
    close(fd);
    close(listener);
}

static void test_deadline(void **)
{
    struct probe p = {0}, q = {0};
    struct http_call_request r = request(&p, HTTP_GET, "/hang");
    r.deadline_ms = 30;
    uint64_t from = clock_mono_ms();
    run_request(&p, &r);
    assert_int_equal(p.rc, DFS_ETIMEOUT);
    assert_int_equal(p.status, 0);
    assert_true(clock_mono_ms() - from >= 30);
    /* Waiting in line counts. */
    http_client_free(client);
    new_client(1, 10);
    memset(&p, 0, sizeof p);
    start(&p, HTTP_GET, "/slow/120");
    r = request(&q, HTTP_GET, "/ok");
    r.deadline_ms = 20;
    assert_int_equal(start_request(&q, &r), 0);
    run();
    assert_int_equal(q.rc, DFS_ETIMEOUT);
    assert_int_equal(p.rc, 0);
    assert_bytes(bytes_of(p.body, p.body_n), "slow");
}

static void test_connect(void **)
{
    struct probe p[40];
    struct addr nobody = {.host = "127.0.0.1", .port = 1};
    http_client_free(client);
    new_client(4, 100);
    memset(p, 0, sizeof p);
    for (size_t i = 0; i < ARRAY_LEN(p); i++) {
        struct http_call_request r = request(&p[i], HTTP_GET, "/ok");
        r.addr = &nobody;
        assert_int_equal(start_request(&p[i], &r), 0);
        assert_int_equal(p[i].dones, 0);
    }
    run();
    for (size_t i = 0; i < ARRAY_LEN(p); i++) {
        assert_int_equal(p[i].dones, 1);
        assert_int_equal(p[i].rc, DFS_EUNAVAILABLE);
    }
    /* Nobody answers: a listener whose queue is full swallows the rest. */
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    int deaf = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), fill[8];
    assert_int_equal(bind(deaf, (struct sockaddr *)&a, len), 0);
    assert_int_equal(listen(deaf, 0), 0);
    assert_int_equal(getsockname(deaf, (struct sockaddr *)&a, &len), 0);
    for (size_t i = 0; i < ARRAY_LEN(fill); i++) {
        fill[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        (void)connect(fill[i], (struct sockaddr *)&a, len);
    }
    struct http_client_options o;
    http_client_options_init(&o);
    o.loop = loop;
    o.connect_timeout_ms = 40;
    http_client_free(client);
    assert_int_equal(http_client_new(&o, &client), 0);
    nobody.port = ntohs(a.sin_port);
    memset(p, 0, sizeof p);
    struct http_call_request r = request(&p[0], HTTP_GET, "/ok");
    r.addr = &nobody;
    assert_int_equal(start_request(&p[0], &r), 0);
    run();
    assert_int_equal(p[0].rc, DFS_EUNAVAILABLE);
    for (size_t i = 0; i < ARRAY_LEN(fill); i++)
        close(fill[i]);
    close(deaf);
}

/* A name with several addresses: the first that is listened at answers, whether the others refuse or say nothing. */
static void test_many_addresses(void **)
{
    struct addr many = addr;
    struct probe p[3];
    memset(p, 0, sizeof p);
    snprintf(many.host, sizeof many.host, "::1,127.0.0.2,127.0.0.1,127.0.0.3");
    struct http_call_request r = request(&p[0], HTTP_GET, "/ok");
    r.addr = &many;
    assert_int_equal(start_request(&p[0], &r), 0);
    run();
    assert_int_equal(p[0].rc, 0);
    assert_int_equal(p[0].status, 200);

    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(addr.port), .sin_addr.s_addr = htonl(0x7f000004)};
    int deaf = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), fill[8];
    assert_int_equal(bind(deaf, (struct sockaddr *)&a, sizeof a), 0);
    assert_int_equal(listen(deaf, 0), 0);
    for (size_t i = 0; i < ARRAY_LEN(fill); i++) {
        fill[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        (void)connect(fill[i], (struct sockaddr *)&a, sizeof a);
    }
    http_client_free(client);
    struct http_client_options o;
    http_client_options_init(&o);
    o.loop = loop;
    o.connect_timeout_ms = 200;
    assert_int_equal(http_client_new(&o, &client), 0);
    snprintf(many.host, sizeof many.host, "127.0.0.4,127.0.0.1");
    int tries = 0;
    do {
        memset(&p[1], 0, sizeof p[1]);
        r = request(&p[1], HTTP_GET, "/ok");
        r.addr = &many;
        assert_int_equal(start_request(&p[1], &r), 0);
        run();
    } while (stood_still(&tries, p[1].rc, 0));
    assert_int_equal(p[1].rc, 0);
    assert_int_equal(p[1].status, 200);

    snprintf(many.host, sizeof many.host, "127.0.0.2,127.0.0.3");
    r = request(&p[2], HTTP_GET, "/ok");
    r.addr = &many;
    assert_int_equal(start_request(&p[2], &r), 0);
    run();
    assert_int_equal(p[2].rc, DFS_EUNAVAILABLE);
    for (size_t i = 0; i < ARRAY_LEN(fill); i++)
        close(fill[i]);
    close(deaf);
}

static void test_cancel(void **)
{
    struct probe p = {0}, q = {0}, w = {0};
    p.cancel_in_head = true;
    start(&p, HTTP_GET, "/ok");
    run();
    assert_int_equal(p.rc, DFS_ECANCELLED);
    assert_int_equal(p.bodies, 0);
    assert_int_equal(http_client_stats(client).open, 0);
    q.cancel_in_body = true;
    start(&q, HTTP_GET, "/size/1000000");
    run();
    assert_int_equal(q.rc, DFS_ECANCELLED);
    assert_int_equal(q.bodies, 1);
    /* From a callback of another call, in line, and before anything happened. */
    http_client_free(client);
    new_client(1, 10);
    memset(&p, 0, sizeof p);
    memset(&q, 0, sizeof q);
    start(&p, HTTP_GET, "/hang");
    start(&q, HTTP_GET, "/ok");
    start(&w, HTTP_GET, "/ok");
    http_call_cancel(q.call);
    assert_int_equal(q.dones, 1);
    http_call_cancel(p.call);
    assert_int_equal(p.rc, DFS_ECANCELLED);
    run();
    assert_int_equal(w.rc, 0);
    /* A chain that starts anew inside a cancel's on_done. */
    memset(&p, 0, sizeof p);
    start(&p, HTTP_GET, "/hang");
    p.chain = 1;
    p.path = "/ok";
    http_call_cancel(p.call);
    run();
    assert_int_equal(p.dones, 2);
    assert_int_equal(p.rc, 0);
    /* One that could not connect. */
    struct addr nobody = {.host = "127.0.0.1", .port = 1};
    memset(&p, 0, sizeof p);
    struct http_call_request r = request(&p, HTTP_GET, "/ok");
    r.addr = &nobody;
    assert_int_equal(start_request(&p, &r), 0);
    http_call_cancel(p.call);
    assert_int_equal(p.rc, DFS_ECANCELLED);
    run();
}

static void test_body_refused(void **)
{
    struct probe p = {0};
    p.on_body_rc = DFS_ENOSPC;
    start(&p, HTTP_GET, "/size/1000000");
    run();
    assert_int_equal(p.rc, DFS_ENOSPC);
    assert_int_equal(p.status, 200);
    assert_int_equal(p.bodies, 1);
}

static void test_pause(void **)
{
    static struct probe p;
    static const char *const paths[] = {"/size/3000000", "/chunked", "/ok", "/drip", "/old"};
    static const uint64_t sizes[] = {3000000, 16, 5, 5, 13};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++)
        for (int inside = 0; inside < 2; inside++) {
            memset(&p, 0, sizeof p);
            p.pauses = 5;
            p.resume_inside = inside;
            p.check_pattern = i == 0;
            loop_timer_init(&p.resume, loop, on_resume, &p);
            start(&p, HTTP_GET, paths[i]);
            run();
            assert_int_equal(p.rc, 0);
            assert_int_equal(p.total, sizes[i]);
            assert_int_equal(p.mismatches, 0);
            loop_timer_release(&p.resume);
        }
    /* Paused for good: the deadline ends it. */
    memset(&p, 0, sizeof p);
    p.pauses = 1;
    loop_timer_init(&p.resume, loop, on_stop_timer, NULL);
    start(&p, HTTP_GET, "/size/3000000");
    run(); /* the timer above stops the loop once */
    http_call_set_deadline(p.call, 60);
    run();
    assert_int_equal(p.rc, DFS_ETIMEOUT);
    assert_int_equal(p.bodies, 1);
    loop_timer_release(&p.resume);
}

/* Thousands at once over a few connections, in order, bounded. */
static void test_crowd(void **)
{
    enum { CALLS = 5000 };
    struct probe *p = calloc(CALLS, sizeof *p);
    assert_non_null(p);
    http_client_free(client);
    new_client(32, CALLS - 32);
    for (size_t i = 0; i < CALLS; i++)
        start(&p[i], HTTP_GET, i % 100 == 7 ? "/once" : i % 100 == 8 ? "/close" : "/ok");
    struct probe extra = {0};
    struct http_call_request r = request(&extra, HTTP_GET, "/ok");
    assert_int_equal(start_request(&extra, &r), DFS_EBUSY);
    assert_int_equal(http_client_stats(client).waiting, CALLS - 32);
    run();
    for (size_t i = 0; i < CALLS; i++) {
        if (p[i].rc != 0)
            fail_msg("call %zu: %s", i, dfs_err_name(p[i].rc));
        assert_int_equal(p[i].dones, 1);
        assert_bytes(bytes_of(p[i].body, p[i].body_n), "hello");
    }
    assert_int_equal(http_client_stats(client).waiting, 0);
    assert_true(http_client_stats(client).open <= 32);
    free(p);
}

/* Freed with calls everywhere: each is told once. */
static void test_free_busy(void **)
{
    struct probe p[20];
    struct addr nobody = {.host = "127.0.0.1", .port = 1};
    memset(p, 0, sizeof p);
    http_client_free(client);
    new_client(4, 100);
    for (size_t i = 0; i < ARRAY_LEN(p); i++) {
        struct http_call_request r = request(&p[i], HTTP_GET, i % 3 == 0 ? "/hang" : "/ok");
        if (i % 5 == 4)
            r.addr = &nobody;
        assert_int_equal(start_request(&p[i], &r), 0);
    }
    struct loop_timer t;
    loop_timer_init(&t, loop, on_stop_timer, NULL);
    loop_timer_set(&t, 20);
    loop_run(loop);
    loop_timer_release(&t);
    http_client_free(client);
    for (size_t i = 0; i < ARRAY_LEN(p); i++)
        assert_int_equal(p[i].dones, 1);
    assert_int_equal(p[0].rc, DFS_ECANCELLED);
    new_client(4, 100);
}

/* A patient call tells nothing of the answers that asked it to come again. */
static void test_retry_after(void **)
{
    static const struct {
        const char *path;
        uint32_t deadline_ms, waits;
        bool patient;
        int status;
    } row[] = {
        {"/later/2", 20000, 2, true, 200},
        {"/later/99", 20000, 0, false, 503},
        {"/later/99", 900, 0, true, 503}, /* its time would be up: that is the answer */
    };
    int tries = 0;
    for (size_t i = 0; i < ARRAY_LEN(row); i++) {
        struct probe p = {0};
        struct http_call_request r = request(&p, HTTP_GET, row[i].path);
        uint64_t waits = http_client_stats(client).waits, begun = clock_mono_ms();
        atomic_store(&server.requests, 0);
        r.patient = row[i].patient;
        r.deadline_ms = row[i].deadline_ms;
        run_request(&p, &r);
        if (row[i].deadline_ms < 1000 && stood_still(&tries, p.rc, 0)) {
            i--;
            continue;
        }
        assert_int_equal(p.rc, 0);
        assert_int_equal(p.status, row[i].status);
        assert_int_equal(p.heads, 1);
        assert_bytes(bytes_of(p.body, p.body_n), row[i].status == 200 ? "hello" : "busy");
        assert_int_equal(http_client_stats(client).waits - waits, row[i].waits);
        assert_true(clock_mono_ms() - begun >= 1000 * row[i].waits);
    }
    /* One that waits is told of its end, too. */
    struct probe p = {0};
    struct http_call_request r = request(&p, HTTP_GET, "/later/99");
    struct loop_timer t;
    r.patient = true;
    atomic_store(&server.requests, 0);
    assert_int_equal(start_request(&p, &r), 0);
    loop_timer_init(&t, loop, on_stop_timer, NULL);
    loop_timer_set(&t, 200);
    loop_run(loop);
    loop_timer_release(&t);
    http_client_free(client);
    assert_int_equal(p.dones, 1);
    assert_int_equal(p.rc, DFS_ECANCELLED);
    new_client(4, 100);
}

/* Makes the client use TLS with a port that never accepts, and returns its socket. */
static int stall_handshakes(void)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(bind(listener, (struct sockaddr *)&a, len), 0);
    assert_int_equal(listen(listener, 8), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&a, &len), 0);
    addr.port = ntohs(a.sin_port);
    assert_null(openssl_init());
    client->foreign_host = "localhost";
    client->foreign_tls = tls_context_new_foreign("");
    assert_non_null(client->foreign_tls);
    return listener;
}

static void test_retries_share_a_handshake(void **)
{
    int listener = stall_handshakes();

    for (int i = 0; i < 3; i++) {
        struct probe p = {0};
        struct http_call_request r = request(&p, HTTP_GET, "/ok");

        r.deadline_ms = 100;
        run_request(&p, &r);
        assert_int_equal(p.rc, DFS_ETIMEOUT);
    }
    assert_int_equal(http_client_stats(client).connects, 1);
    close(listener);
    struct probe last;

    get(&last, "/ok");
    assert_int_equal(last.rc, DFS_EUNAVAILABLE);
    assert_int_equal(http_client_stats(client).open, 0);
    tls_context_put(client->foreign_tls);
}

/* As if handshakes with the last peer had been slow. */
static void grant_grace(uint64_t ms)
{
    client->last_peer->grace = (struct grace){.grace_ms = ms, .until_ms = UINT64_MAX};
}

static void test_slow_handshakes_take_turns(void **)
{
    int listener = stall_handshakes();
    struct probe p[6] = {0};

    start(&p[0], HTTP_GET, "/ok");
    grant_grace(CPU_SHORTAGE_GRACE_MS);
    for (size_t i = 1; i < 5; i++)
        start(&p[i], HTTP_GET, "/ok");
    assert_int_equal(http_client_stats(client).connects, CLIENT_HANDSHAKES_MAX);
    start_urgent(&p[5], "/ok");
    assert_int_equal(http_client_stats(client).connects, CLIENT_HANDSHAKES_MAX + 1);
    close(listener);
    run();
    for (size_t i = 0; i < ARRAY_LEN(p); i++)
        assert_int_equal(p[i].rc, DFS_EUNAVAILABLE);
    assert_int_equal(client->last_peer->handshakes, 0);
    tls_context_put(client->foreign_tls);
}

static void on_turned(void *arg)
{
    loop_stop(arg);
}

static void turn_loop(void)
{
    struct loop_timer timer;

    loop_timer_init(&timer, loop, on_turned, loop);
    loop_timer_set(&timer, 1);
    loop_run(loop);
    loop_timer_release(&timer);
}

/* Lets a call time out after the server's host has acknowledged it. */
static void time_out(struct http_call_request r)
{
    struct probe p = {0};

    r.arg = &p;
    assert_int_equal(start_request(&p, &r), 0);
    while (p.call->conn == NULL || !client_conn_awaits_response(p.call->conn))
        turn_loop();
    http_call_set_deadline(p.call, 1);
    run();
    assert_int_equal(p.rc, DFS_ETIMEOUT);
    assert_int_equal(p.heads, 0);
}

static void test_late_query_keeps_its_connection(void **)
{
    struct http_call_request r = request(NULL, HTTP_GET, "/dir/lookup?held");
    struct probe next;

    addr.role = ADDR_OF_MASTER;
    r.is_query = true;
    time_out(r);
    assert_int_equal(http_client_stats(client).open, 1);
    server.is_released = true;
    while (client->last_peer->late_conns > 0)
        turn_loop();
    get(&next, "/ok");
    assert_bytes(bytes_of(next.body, next.body_n), "hello");
    assert_int_equal(http_client_stats(client).connects, 1);
    time_out(request(NULL, HTTP_DELETE, "/hang"));
    assert_int_equal(http_client_stats(client).open, 0);
}

static void test_late_writes_to_a_master_are_reset(void **)
{
    struct http_call_request r = request(NULL, HTTP_POST, "/journal?held");
    struct bytes form = BYTES_LIT("op=announce&id=1");

    addr.role = ADDR_OF_MASTER;
    time_out(request(NULL, HTTP_GET, "/col/delete?held"));
    assert_int_equal(http_client_stats(client).open, 0);
    r.is_urgent = r.body_is_form = true;
    r.body = &form;
    r.body_count = 1;
    time_out(r);
    assert_int_equal(http_client_stats(client).open, 0);
    r.is_query = true;
    time_out(r);
    assert_int_equal(http_client_stats(client).open, 1);
}

static void test_parked_call_lets_others_pass(void **)
{
    struct probe parked = {0}, other;
    struct http_call_request r = request(&parked, HTTP_GET, "/ok");

    get(&other, "/ok");
    grant_grace(CPU_SHORTAGE_GRACE_MS);
    client->last_peer->handshakes = CLIENT_HANDSHAKES_MAX;
    r.fresh_connection = true;
    assert_int_equal(start_request(&parked, &r), 0);
    start(&other, HTTP_GET, "/ok");
    assert_int_equal(http_client_stats(client).waiting, 1);
    assert_null(parked.call->conn);
    client->last_peer->handshakes = 0;
    run();
    assert_int_equal(parked.status, 200);
}

/* A listener whose queue is full drops each SYN. */
static void test_calls_to_a_silent_host_fail_together(void **)
{
    int listener = stall_handshakes(), filler = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(addr.port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct probe p[6] = {0};

    assert_int_equal(listen(listener, 0), 0);
    assert_int_equal(connect(filler, (struct sockaddr *)&a, sizeof a), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, PATIENCE_MS), 1);
    client->o.connect_timeout_ms = 50;
    for (size_t i = 0; i < ARRAY_LEN(p); i++) {
        start(&p[i], HTTP_GET, "/ok");
        grant_grace(CPU_SHORTAGE_GRACE_MS);
    }
    while (pending == ARRAY_LEN(p))
        turn_loop();
    assert_int_equal(http_client_stats(client).connects, ARRAY_LEN(p));
    if (pending > 0)
        run();
    assert_int_equal(p[5].rc, DFS_EUNAVAILABLE);
    close(filler);
    close(listener);
    tls_context_put(client->foreign_tls);
}

/* This leaves the process with a key, so it runs last. */
static void test_plain_response_announces_nothing(void **)
{
    struct addr named = {.host = "a", .port = 8080, .role = ADDR_OF_VOLUME_SERVER};
    struct probe p = {0};
    struct http_call_request r = request(&p, HTTP_GET, "/announce");

    keyring_set_generated(true);
    assert_int_equal(keyring_set(&(struct keyring){.count = 1}), 0);
    addr.role = ADDR_OF_MASTER;
    r.may_be_plain = true;
    run_request(&p, &r);
    assert_int_equal(p.status, 200);
    assert_true(encryption_applies(&named));
    get(&p, "/announce"); /* loopback needs no encryption */
    assert_false(encryption_applies(&named));
}

static void test_late_connections_are_limited(void **)
{
    struct probe next;

    http_client_free(client);
    new_client(1, 10);
    for (unsigned i = 0; i < CLIENT_LATE_CONNS_MAX + 2; i++)
        time_out(request(NULL, HTTP_HEAD, "/hang"));
    assert_int_equal(http_client_stats(client).open, CLIENT_LATE_CONNS_MAX);
    get(&next, "/ok");
    assert_int_equal(next.status, 200);
}

static void test_carrier_outlives_a_late_channel(void **)
{
    struct probe offer = {0};
    struct http_call_request r = request(&offer, HTTP_GET, "/mux");

    r.multiplex = true;
    run_request(&offer, &r);
    assert_non_null(client->last_peer->mux);
    grant_grace(1);
    time_out(r);
    assert_non_null(client->last_peer->mux);
    grant_grace(0);
    time_out(r);
    assert_null(client->last_peer->mux);
    assert_int_equal(http_client_stats(client).connects, 1);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(test_keep_alive),
        T(test_post),
        T(test_large),
        T(test_fed_body),
        T(test_forms),
        T(test_cut),
        T(test_protocol),
        T(test_refused_requests),
        T(test_stale),
        T(test_idle_close),
        T(test_early_answer),
        T(test_idle_timeout),
        T(test_stall),
        T(test_silence),
        T(test_line_at_a_silent_server),
        T(test_tenants_take_turns_in_line),
        T(test_urgent_calls_keep_a_connection),
        T(test_token_after_the_line),
        T(test_other_deadline),
        T(test_small_reads),
        T(test_stale_unsent),
        T(test_deadline),
        T(test_connect),
        T(test_cancel),
        T(test_body_refused),
        T(test_pause),
        T(test_giving_up_resets),
        T(test_retries_share_a_handshake),
        T(test_slow_handshakes_take_turns),
        T(test_late_query_keeps_its_connection),
        T(test_late_writes_to_a_master_are_reset),
        T(test_parked_call_lets_others_pass),
        T(test_calls_to_a_silent_host_fail_together),
        T(test_late_connections_are_limited),
        T(test_carrier_outlives_a_late_channel),
        T(test_crowd),
        T(test_free_busy),
        T(test_many_addresses),
        T(test_retry_after),
        T(test_plain_response_announces_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
