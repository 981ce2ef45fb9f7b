/* The shard reader against holders in this process, each of which serves, fails or stays silent as a test says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/erasure/manifest.h"
#include "needle/err.h"
#include "net/http/http_server.h"
#include "net/sys/rand.h"
#include "volume/shards/shard_client.h"

#define SHARD_BYTES 40000u
#define NEVER_MS    3600000u
#define SOON_MS     10u
#define READS_MAX   8u

enum behavior { SERVES, ABSENT, CORRUPT, BUSY, SILENT, SHORT, CUT_THEN_CORRUPT };

static struct erasure_code code;
static uint8_t shards[ERASURE_SHARDS_MAX][SHARD_BYTES];
static _Atomic int behaviors[ERASURE_SHARDS_MAX];
static atomic_uint requests[ERASURE_SHARDS_MAX];

static struct loop *loop;
static struct http_server *server;
static struct http_req *held[1024];
static size_t held_count;
static struct addr address;
static struct cluster_key key;
static struct shard_read_stats stats;
static struct shard_layout layout;

/* ---- the holders: one server for all shards ---- */

struct cut_body {
    struct http_source source;
    struct bytes first;
};

static int next_of_cut_body(struct http_source *s, struct http_piece *out)
{
    struct cut_body *b = CONTAINER_OF(s, struct cut_body, source);

    *out = (struct http_piece){.mem = b->first};
    b->first.n = 0;
    return out->mem.n > 0 ? 0 : DFS_ECORRUPT;
}

static void free_cut_body(struct http_source *)
{
}

static void send_half(struct http_req *r, struct bytes range)
{
    struct cut_body *b = http_req_alloc(r, sizeof *b);

    CHECK(b != NULL);
    *b = (struct cut_body){{.next = next_of_cut_body, .free = free_cut_body}, bytes_of(range.p, range.n / 2)};
    http_reply_source(r, &b->source, range.n);
}

static uint64_t query_number(const struct http_req *r, const char *name)
{
    char query[128];

    (void)snprintf(query, sizeof query, "%.*s", (int)r->head.query.n, r->head.query.p);
    const char *at = strstr(query, name);
    CHECK(at != NULL);
    return strtoull(at + strlen(name), NULL, 10);
}

static void on_request(struct http_req *r)
{
    const size_t prefix = strlen("/shards/");
    uint64_t id, offset = query_number(r, "offset="), length = query_number(r, "length=");
    unsigned shard;

    CHECK(shard_name_parse(bytes_of(r->head.path.p + prefix, r->head.path.n - prefix), &id, &shard) == 0);
    CHECK(offset + length <= SHARD_BYTES);
    requests[shard]++;
    enum behavior b = (enum behavior)behaviors[shard];
    if (b == SILENT) {
        CHECK(held_count < ARRAY_LEN(held));
        http_req_hold(held[held_count++] = r);
        return;
    }
    http_req_allow_mux(r);
    http_reply_begin(r, b == ABSENT ? 404 : b == CORRUPT ? 500 : b == BUSY ? 503 : 200);
    if (b == CUT_THEN_CORRUPT) {
        behaviors[shard] = CORRUPT;
        send_half(r, bytes_of(shards[shard] + offset, length));
    } else { /* an error has a body of the right length, too */
        http_reply_bytes(r, bytes_of(shards[b == SERVES ? shard : ERASURE_SHARDS_MAX - 1] + offset, length - (b == SHORT)));
    }
}

static int on_body(struct http_req *, struct bytes in, size_t *taken)
{
    *taken = in.n;
    return 0;
}

static void ignore(struct http_req *)
{
}

/* Each test has its own server, because a request that a test has cancelled may still arrive during the next one. */
static int setup(void **)
{
    static const struct http_handler handler = {on_request, on_body, ignore, ignore};
    struct http_server_options o;

    cluster_key_init(&key);
    assert_int_equal(loop_new("holders", &loop), 0);
    http_server_options_init(&o);
    o.accept_loop = loop;
    o.loops = &loop;
    o.loop_count = 1;
    o.host = "127.0.0.1";
    o.handler = &handler;
    assert_int_equal(http_server_new(&o, &server), 0);
    address = (struct addr){.host = "127.0.0.1", .port = http_server_port(server)};
    return loop_start(loop);
}

static int teardown(void **)
{
    loop_stop(loop);
    loop_join(loop);
    while (held_count > 0) {
        http_req_abort(held[--held_count]);
        http_req_drop(held[held_count]);
    }
    http_server_free(server);
    loop_free(loop);
    cluster_key_release(&key);
    return 0;
}

/* Encodes new content. All holders serve. */
static void encode(uint8_t k, uint8_t m)
{
    uint8_t *pointers[ERASURE_SHARDS_MAX];
    struct erasure_coder coder;

    code = (struct erasure_code){k, m};
    layout = (struct shard_layout){.id = layout.id + 1, .k = k, .m = m, .shard_bytes = SHARD_BYTES};
    for (unsigned s = 0; s < erasure_code_shards(code); s++) {
        for (size_t i = 0; i < SHARD_BYTES; i++)
            shards[s][i] = (uint8_t)rand_mix64(layout.id << 32 | (s * SHARD_BYTES + i));
        pointers[s] = shards[s];
        layout.holders[s] = &address;
        behaviors[s] = SERVES;
        requests[s] = 0;
    }
    erasure_coder_init_parity(&coder, code);
    erasure_coder_run(&coder, pointers, SHARD_BYTES);
}

static const uint8_t *expected(struct shard_range range)
{
    return (const uint8_t *)shards + (range.shard == SHARD_CONTENT ? 0 : range.shard * SHARD_BYTES) + range.offset;
}

static unsigned request_total(void)
{
    unsigned sum = 0;

    for (unsigned s = 0; s < erasure_code_shards(code); s++)
        sum += requests[s];
    return sum;
}

/* ---- a reader on the test's thread ---- */

static struct loop *own_loop;
static struct shard_reader *reader;
static unsigned unfinished;

struct tested_read {
    struct shard_read read;
    int rc;
};

static void open_reader(uint32_t hedge_ms, uint32_t stall_ms, uint64_t memory_bytes)
{
    assert_int_equal(loop_new("reader", &own_loop), 0);
    assert_int_equal(
        shard_reader_new(&(struct shard_reader_options){own_loop, &key, &stats, hedge_ms, stall_ms, memory_bytes}, &reader), 0);
}

static void close_reader(void)
{
    shard_reader_free(reader);
    loop_free(own_loop);
}

static void on_read(struct shard_read *r, int rc)
{
    CONTAINER_OF(r, struct tested_read, read)->rc = rc;
    if (--unfinished == 0 && loop_is_current(own_loop))
        loop_stop(own_loop);
}

static void start(struct tested_read *t, struct shard_range range, unsigned flags)
{
    *t = (struct tested_read){.read = {.range = range, .flags = flags, .done = on_read}};
    t->rc = shard_read_start(reader, &layout, &t->read);
    unfinished += t->rc == 0;
}

/* Whatever a read returns must be right. */
static int finish(struct tested_read *t)
{
    if (unfinished > 0)
        loop_run(own_loop);
    if (t->rc == 0)
        assert_memory_equal(t->read.data, expected(t->read.range), t->read.range.bytes);
    shard_read_release(&t->read);
    return t->rc;
}

static int read_range(struct shard_range range, unsigned flags)
{
    struct tested_read t;

    start(&t, range, flags);
    return finish(&t);
}

/* ---- tests ---- */

static void intact_shards_are_asked_once(void **)
{
    encode(4, 2);
    open_reader(NEVER_MS, NEVER_MS, UINT32_MAX);
    assert_int_equal(read_range((struct shard_range){SHARD_CONTENT, SHARD_BYTES + 7, 100}, 0), 0);
    assert_int_equal(request_total(), 1);
    assert_int_equal(read_range((struct shard_range){SHARD_CONTENT, 5, 4 * SHARD_BYTES - 5}, 0), 0);
    assert_int_equal(request_total(), 5);
    assert_int_equal(read_range((struct shard_range){5, 0, SHARD_BYTES}, SHARD_STORED), 0);
    assert_int_equal(read_range((struct shard_range){5, 0, SHARD_BYTES}, SHARD_RECONSTRUCTED), 0);
    assert_int_equal(requests[5], 1);
    close_reader();
}

static void ranges_outside_the_shards_are_corrupt(void **)
{
    static const struct shard_range ranges[] = {
        {SHARD_CONTENT, 2 * SHARD_BYTES, 1},
        {SHARD_CONTENT, 2 * SHARD_BYTES - 1, 2},
        {SHARD_CONTENT, UINT64_MAX, 2},
        {0, SHARD_BYTES, 1},
        {0, UINT64_MAX, 2},
        {3, 0, 1},
    };

    encode(2, 1);
    open_reader(NEVER_MS, NEVER_MS, UINT32_MAX);
    for (size_t i = 0; i < ARRAY_LEN(ranges); i++)
        assert_int_equal(read_range(ranges[i], 0), DFS_ECORRUPT);
    close_reader();
}

/* The layout keeps its id, so the reader also meets shards that it avoids because they failed in an earlier round. */
static void every_combination_of_faults_has_its_result(void **)
{
    static const enum behavior choices[] = {SERVES, ABSENT, CORRUPT};

    encode(3, 2);
    open_reader(NEVER_MS, NEVER_MS, UINT32_MAX);
    for (unsigned combination = 0; combination < 3 * 3 * 3 * 3 * 3; combination++) {
        unsigned count[CUT_THEN_CORRUPT] = {0};

        for (unsigned s = 0, rest = combination; s < 5; s++, rest /= 3) {
            behaviors[s] = choices[rest % 3];
            count[behaviors[s]]++;
        }
        int want = behaviors[1] == SERVES || count[SERVES] >= 3    ? 0
                   : behaviors[1] == CORRUPT && count[CORRUPT] > 2 ? DFS_ECORRUPT
                                                                   : DFS_EUNAVAILABLE;
        assert_int_equal(read_range((struct shard_range){1, combination, 300}, 0), want);
    }
    close_reader();
}

static void a_rebuild_does_not_wait_for_a_second_lost_shard(void **)
{
    const struct shard_range range = {0, 0, 100};

    encode(4, 2);
    open_reader(NEVER_MS, NEVER_MS, UINT32_MAX);
    layout.holders[0] = layout.holders[1] = NULL;
    behaviors[2] = CORRUPT;
    assert_int_equal(read_range(range, SHARD_RECONSTRUCTED), DFS_ECORRUPT);
    assert_int_equal(read_range(range, 0), DFS_EUNAVAILABLE);
    behaviors[3] = BUSY;
    assert_int_equal(read_range(range, SHARD_RECONSTRUCTED), DFS_EUNAVAILABLE);
    close_reader();
}

static void bad_responses_are_not_used(void **)
{
    encode(10, 4);
    open_reader(NEVER_MS, NEVER_MS, UINT32_MAX);
    behaviors[0] = SHORT;
    behaviors[1] = BUSY;
    behaviors[2] = CUT_THEN_CORRUPT;
    layout.holders[3] = NULL;
    assert_int_equal(read_range((struct shard_range){SHARD_CONTENT, 0, 10 * SHARD_BYTES}, 0), 0);
    assert_int_equal(read_range((struct shard_range){0, 0, 100}, SHARD_STORED), DFS_EUNAVAILABLE);
    assert_int_equal(read_range((struct shard_range){3, 0, 100}, SHARD_STORED), DFS_EUNAVAILABLE);
    behaviors[2] = CUT_THEN_CORRUPT;
    assert_int_equal(read_range((struct shard_range){2, 0, SHARD_BYTES}, SHARD_STORED), DFS_ECORRUPT);
    behaviors[4] = ABSENT;
    assert_int_equal(read_range((struct shard_range){4, 0, 100}, SHARD_STORED), DFS_ENOTFOUND);
    assert_int_equal(read_range((struct shard_range){4, 0, 100}, 0), DFS_EUNAVAILABLE);
    close_reader();
}

static void silent_holders_are_not_waited_for(void **)
{
    struct tested_read reads[READS_MAX];
    uint64_t hedged = metric_value(&stats.hedged);

    encode(4, 2);
    open_reader(SOON_MS, NEVER_MS, 1); /* so one reconstruction runs at a time */
    behaviors[0] = behaviors[2] = SILENT;
    for (unsigned i = 0; i < READS_MAX; i++)
        start(&reads[i], (struct shard_range){0, i, 20000}, 0);
    shard_read_release(&reads[1].read);
    unfinished--;
    for (unsigned i = 0; i < READS_MAX; i++)
        if (i != 1)
            assert_int_equal(finish(&reads[i]), 0);
    assert_true(metric_value(&stats.hedged) >= hedged + READS_MAX - 1);
    close_reader();
}

static void a_silent_shard_is_asked_last(void **)
{
    encode(2, 1);
    open_reader(SOON_MS, NEVER_MS, UINT32_MAX);
    behaviors[0] = SILENT;
    assert_int_equal(read_range((struct shard_range){0, 0, 100}, 0), 0);

    uint64_t hedged = metric_value(&stats.hedged);

    assert_int_equal(read_range((struct shard_range){0, 100, 100}, 0), 0);
    assert_int_equal(metric_value(&stats.hedged), hedged);

    /* The same shard of another set has not failed. */
    layout.id++;
    assert_int_equal(read_range((struct shard_range){0, 0, 100}, 0), 0);
    assert_true(metric_value(&stats.hedged) > hedged);
    close_reader();
}

static void too_many_silent_holders_fail_a_read(void **)
{
    struct tested_read reads[READS_MAX];

    encode(2, 1);
    open_reader(SOON_MS, 2 * SOON_MS, 1);
    behaviors[0] = behaviors[2] = SILENT;
    for (unsigned i = 0; i < READS_MAX; i++)
        start(&reads[i], (struct shard_range){0, 0, 100}, 0);
    for (unsigned i = 0; i < READS_MAX; i++)
        assert_int_equal(finish(&reads[i]), DFS_EUNAVAILABLE);
    close_reader();
}

static void a_stop_ends_reads(void **)
{
    struct tested_read t;

    encode(2, 1);
    open_reader(NEVER_MS, NEVER_MS, UINT32_MAX);
    start(&t, (struct shard_range){0, 0, 100}, SHARD_RECONSTRUCTED);
    shard_reader_stop(reader);
    assert_int_equal(finish(&t), DFS_ECANCELLED);
    assert_int_equal(read_range((struct shard_range){0, 0, 100}, 0), DFS_ECANCELLED);
    close_reader();
}

static int is_unwanted(void *)
{
    return DFS_ECANCELLED;
}

static void a_batch_can_be_cancelled(void **)
{
    uint8_t byte;
    struct shard_call calls[] = {
        {.kind = SHARD_CALL_READ, .bytes = 1, .buf = &byte, .flags = SHARD_STORED},
        {.kind = SHARD_CALL_COMMIT, .bytes = 1, .dir = "d&offset=0"}, /* the holders of this test need an offset */
        {.kind = SHARD_CALL_CONFIRM, .shard = 1},
    };
    struct shard_client *client;
    struct shard_batch *batch;

    encode(2, 1);
    behaviors[0] = SILENT;
    layout.holders[1] = NULL;
    assert_int_equal(shard_client_new(&key, &stats, &client), 0);
    assert_int_equal(shard_batch_start(client, &layout, calls, ARRAY_LEN(calls), &batch), 0);
    assert_int_equal(shard_batch_wait_while(batch, is_unwanted, NULL), DFS_ECANCELLED);
    assert_int_equal(calls[1].rc, DFS_ECANCELLED);
    assert_int_equal(calls[2].rc, DFS_EUNAVAILABLE);
    shard_client_free(client);
}

static void the_blocking_client_reads_and_stops(void **)
{
    static uint8_t buf[4 * SHARD_BYTES];
    struct shard_call call = {.kind = SHARD_CALL_READ, .bytes = 1, .buf = buf, .flags = SHARD_STORED};
    struct shard_client *client;
    struct shard_batch *batch;

    encode(4, 2);
    behaviors[3] = ABSENT;
    assert_int_equal(shard_client_new(&key, &stats, &client), 0);
    assert_int_equal(shard_client_read(client, &layout, (struct shard_range){SHARD_CONTENT, 0, sizeof buf}, 0, buf), 0);
    assert_memory_equal(buf, shards, sizeof buf);
    behaviors[0] = SILENT;
    assert_int_equal(shard_batch_start(client, &layout, &call, 1, &batch), 0);
    shard_client_stop(client);
    assert_int_equal(shard_batch_wait(batch), DFS_ECANCELLED);
    assert_int_equal(shard_client_run(client, &layout, &call, 1), DFS_ECANCELLED);
    shard_client_free(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(intact_shards_are_asked_once, setup, teardown),
        cmocka_unit_test_setup_teardown(ranges_outside_the_shards_are_corrupt, setup, teardown),
        cmocka_unit_test_setup_teardown(every_combination_of_faults_has_its_result, setup, teardown),
        cmocka_unit_test_setup_teardown(a_rebuild_does_not_wait_for_a_second_lost_shard, setup, teardown),
        cmocka_unit_test_setup_teardown(bad_responses_are_not_used, setup, teardown),
        cmocka_unit_test_setup_teardown(silent_holders_are_not_waited_for, setup, teardown),
        cmocka_unit_test_setup_teardown(a_silent_shard_is_asked_last, setup, teardown),
        cmocka_unit_test_setup_teardown(too_many_silent_holders_fail_a_read, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stop_ends_reads, setup, teardown),
        cmocka_unit_test_setup_teardown(the_blocking_client_reads_and_stops, setup, teardown),
        cmocka_unit_test_setup_teardown(a_batch_can_be_cancelled, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
