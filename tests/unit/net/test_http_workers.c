/* Calls that worker loops carry: where each callback runs, what arrives, and that a cancel leaves nothing behind. */
#include "tests/unit/net/script_server.h"
#include "tests/unit/net/unit.h"

#include "needle/err.h"
#include "net/http/http_workers.h"

#define WORKERS      3u
#define BUFFER_BYTES (1u << 20)
#define PATIENCE_MS  60000u

static struct script_server server;
static struct loop *loop;
static struct http_workers *workers;
static struct http_client *client;
static struct addr addr;
static uint32_t pending;

struct probe {
    struct http_offload offload;
    struct http_call *call;
    char *sent; /* prepare() fills it */
    int prepare_rc;
    bool cancels_in_head, cancels_in_body;

    struct loop *prepared_on, *examined_on;
    size_t examined_bytes, body_bytes;
    char header[8], start[8];
    uint32_t bodies, dones, waits, spent_ms;
    int rc, status;
};

static int prepare(struct http_offload *o)
{
    struct probe *p = CONTAINER_OF(o, struct probe, offload);

    p->prepared_on = loop_current();
    for (size_t i = 0; p->sent != NULL && i < BUFFER_BYTES; i++)
        p->sent[i] = script_pattern(i);
    return p->prepare_rc;
}

static void examine(struct http_offload *o, size_t bytes)
{
    struct probe *p = CONTAINER_OF(o, struct probe, offload);

    p->examined_on = loop_current();
    while (p->examined_bytes < bytes && o->buffer[p->examined_bytes] == script_pattern(p->examined_bytes))
        p->examined_bytes++;
}

static void on_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct probe *p = arg;
    struct bytes value = http_header_get(head, "X-Name");

    CHECK(loop_is_current(loop));
    if (value.n > 0)
        memcpy(p->header, value.p, min_u64(value.n, sizeof p->header - 1));
    if (p->cancels_in_head)
        http_call_cancel(call);
}

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct probe *p = arg;

    CHECK(loop_is_current(loop));
    p->bodies++;
    p->body_bytes += in.n;
    memcpy(p->start, in.p, min_u64(in.n, sizeof p->start - 1));
    if (p->cancels_in_body)
        http_call_cancel(call);
    return 0;
}

static void on_progress(void *arg, uint32_t spent_ms)
{
    struct probe *p = arg;

    CHECK(loop_is_current(loop));
    p->spent_ms += spent_ms;
}

/* The memory is freed at once, so a sanitizer notices a worker that still uses it. */
static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct probe *p = arg;

    p->dones++;
    p->rc = rc;
    p->status = status;
    p->waits = http_call_waits(call);
    free(p->offload.buffer);
    free(p->sent);
    pending--;
    if (pending == 0 && loop_is_current(loop))
        loop_stop(loop);
}

/* The target is overwritten, because the call must have copied it. */
static void start(struct probe *p, const char *path)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    struct bytes body = bytes_of(p->sent, BUFFER_BYTES);
    char target[32];

    snprintf(target, sizeof target, "%s", path);
    struct http_call_request request = {.addr = &addr,
                                        .method = p->sent != NULL ? HTTP_PUT : HTTP_GET,
                                        .target = bytes_str(target),
                                        .body = &body,
                                        .body_count = p->sent != NULL,
                                        .on_progress = on_progress,
                                        .silence_ms = PATIENCE_MS,
                                        .patient = strcmp(path, "/later/1") == 0,
                                        .offload = &p->offload,
                                        .ops = &ops,
                                        .arg = p};

    p->offload = (struct http_offload){malloc(BUFFER_BYTES), BUFFER_BYTES, prepare, examine};
    assert_int_equal(http_call_start(client, &request, &p->call), 0);
    memset(target, 0, sizeof target);
    pending++;
}

static struct probe finished(struct probe p, const char *path)
{
    start(&p, path);
    loop_run(loop);
    assert_int_equal(p.dones, 1);
    return p;
}

static struct probe get(const char *path)
{
    return finished((struct probe){0}, path);
}

static void await_requests(int count)
{
    for (uint32_t ms = 0; ms < PATIENCE_MS && server.requests < count; ms++)
        usleep(1000);
    assert_int_equal(server.requests, count);
}

static int setup(void **)
{
    struct http_client_options o;

    script_start(&server);
    addr = (struct addr){.host = "127.0.0.1", .port = server.port};
    assert_int_equal(loop_new("client", &loop), 0);
    http_client_options_init(&o);
    o.loop = loop;
    assert_int_equal(http_client_new(&o, &client), 0);
    assert_int_equal(http_workers_new("worker", WORKERS, 4, &workers), 0);
    http_client_set_workers(client, workers);
    return 0;
}

static int teardown(void **)
{
    http_workers_free(workers);
    http_client_free(client);
    loop_run_posted(loop);
    loop_free(loop);
    script_stop(&server);
    assert_int_equal(pending, 0);
    return 0;
}

static void test_only_large_calls_and_several_loops(void **)
{
    struct http_workers *none = workers;

    assert_true(http_client_offloads(client, HTTP_OFFLOAD_BYTES));
    assert_false(http_client_offloads(client, HTTP_OFFLOAD_BYTES - 1));
    assert_int_equal(http_workers_new("worker", 1, 4, &none), 0);
    http_client_set_workers(client, none);
    assert_false(http_client_offloads(client, BUFFER_BYTES));
}

static void test_a_worker_prepares_and_examines(void **)
{
    struct probe p = finished((struct probe){.sent = malloc(BUFFER_BYTES)}, "/echo");

    assert_int_equal(p.rc, 0);
    assert_int_equal(p.status, 201);
    assert_int_equal(p.examined_bytes, BUFFER_BYTES);
    assert_int_equal(p.body_bytes, BUFFER_BYTES);
    assert_true(p.prepared_on != NULL && p.prepared_on != loop);
    assert_ptr_equal(p.examined_on, p.prepared_on);

    p = get("/ok");
    assert_string_equal(p.header, "v");
    assert_string_equal(p.start, "hello");
    assert_int_equal(get("/chunked").examined_bytes, 16);
    assert_int_equal(server.accepted, 1);
}

static void test_failures_are_not_examined(void **)
{
    struct probe later = get("/later/9"), cut = get("/cut/10"), too_long = get("/size/1048577"), junk = get("/junk");
    struct probe unprepared = finished((struct probe){.prepare_rc = DFS_ENOMEM}, "/ok");

    assert_int_equal(later.status, 503);
    assert_string_equal(later.start, "busy");
    assert_int_equal(cut.rc, DFS_ECLOSED);
    assert_int_equal(too_long.rc, DFS_ECORRUPT);
    assert_int_equal(junk.rc, DFS_EPROTO);
    assert_int_equal(unprepared.rc, DFS_ENOMEM);
    assert_int_equal(server.requests, 4);
    assert_true(later.examined_on == NULL && cut.examined_on == NULL && too_long.examined_on == NULL);
}

static void test_a_name_follows_its_address(void **)
{
    struct addr right = addr, wrong = {.host = "127.0.0.2", .port = server.port};

    addr = (struct addr){.host = "server.invalid", .port = server.port};
    assert_int_equal(http_client_set_address(client, &addr, &wrong), 0);
    assert_int_equal(get("/ok").rc, DFS_EUNAVAILABLE);
    assert_true(http_client_is_unreached(client, &addr));
    assert_int_equal(http_client_set_address(client, &addr, &right), 0);
    assert_int_equal(get("/ok").status, 200);
    assert_false(http_client_is_unreached(client, &addr));
}

static void test_waits_progress_and_silence(void **)
{
    struct probe p = get("/later/1");

    assert_int_equal(p.waits, 1);
    assert_string_equal(p.start, "hello");
    assert_true(get("/drips/20").spent_ms > 0);

    p = (struct probe){0};
    start(&p, "/slow/30000");
    http_call_set_silence(p.call, PATIENCE_MS);
    http_call_set_silence(p.call, 50);
    loop_run(loop);
    assert_int_equal(p.rc, DFS_ETIMEOUT);
}

static void test_cancel_in_callbacks(void **)
{
    struct probe in_head = finished((struct probe){.cancels_in_head = true}, "/ok");
    struct probe in_body = finished((struct probe){.cancels_in_body = true}, "/ok");

    assert_int_equal(in_head.rc, DFS_ECANCELLED);
    assert_int_equal(in_head.bodies, 0);
    assert_int_equal(in_body.rc, DFS_ECANCELLED);
}

/* The delays reach from before the worker's start to after its end. */
static void test_cancel_at_any_time(void **)
{
    for (uint32_t i = 0; i < 100; i++) {
        struct probe p = {.sent = i % 2 == 0 ? malloc(BUFFER_BYTES) : NULL};

        start(&p, p.sent != NULL ? "/echo" : "/size/1048576");
        usleep(i * i);
        http_call_set_silence(p.call, PATIENCE_MS);
        http_call_cancel(p.call);
        assert_int_equal(p.rc, DFS_ECANCELLED);
        loop_run_posted(loop);
        assert_int_equal(p.dones, 1);
        assert_int_equal(p.bodies, 0);
    }
    assert_int_equal(get("/size/1048576").examined_bytes, BUFFER_BYTES);
}

static void test_calls_spread_and_end_with_either_side(void **)
{
    struct probe p[WORKERS] = {0};

    for (uint32_t i = 0; i < WORKERS; i++)
        start(&p[i], "/hang");
    await_requests(WORKERS);
    http_call_cancel(p[0].call);
    http_workers_free(workers);
    workers = NULL;
    http_client_stop(client);
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_int_equal(p[i].rc, DFS_ECANCELLED);
        assert_ptr_not_equal(p[i].prepared_on, p[(i + 1) % WORKERS].prepared_on);
    }
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(test_only_large_calls_and_several_loops),
        T(test_a_worker_prepares_and_examines),
        T(test_failures_are_not_examined),
        T(test_a_name_follows_its_address),
        T(test_waits_progress_and_silence),
        T(test_cancel_in_callbacks),
        T(test_cancel_at_any_time),
        T(test_calls_spread_and_end_with_either_side),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
