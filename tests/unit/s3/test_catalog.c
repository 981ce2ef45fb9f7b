/* The catalog against partitions, requests and a clock that the test controls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <event2/event.h>

#include "gateway/s3/base/catalog.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define PENDING (-1)
#define MISSING 0

struct client {
    struct s3_request request;
    int64_t seen; /* the number of the key or the id of the bucket, PENDING or MISSING */
};

static struct s3_gateway gateway;
static struct partition_call *in_flight;
static struct client clients[8];
static size_t client_count;
static uint64_t now_ms;

/* ---- what the catalog calls ---- */

int partition_start(struct partitions *, struct partition_call *call)
{
    assert_null(in_flight);
    in_flight = call;
    return 0;
}

/* Only a bucket that serves files needs further partitions. */
int partitions_new(const struct partitions_options *, struct partitions **)
{
    return DFS_ENOMEM;
}

void partition_cancel(struct partition_call *call)
{
    if (in_flight == call)
        in_flight = NULL;
}

struct partitions_view partitions_view(const struct partitions *)
{
    return (struct partitions_view){.gateways = 1};
}

void *s3_alloc(struct s3_request *r, size_t bytes)
{
    return arena_alloc(&r->arena, bytes);
}

void s3_add_cleanup(struct s3_request *r, struct s3_cleanup *c)
{
    c->next = r->cleanups;
    r->cleanups = c;
}

void s3_enter(struct s3_request *)
{
}

void s3_leave(struct s3_request *)
{
}

bool s3_has_ended(const struct s3_request *r)
{
    return r->error != S3_OK;
}

bool s3_fail(struct s3_request *r, enum s3_error error)
{
    r->error = error;
    return false;
}

static uint64_t read_clock(void *)
{
    return now_ms * NS_PER_MS;
}

/* ---- steps ---- */

static void on_key(struct s3_request *r, const S3__AccessKey *key)
{
    r->signer = key;
    CONTAINER_OF(r, struct client, request)->seen = key != NULL ? (int64_t)key->number : MISSING;
}

static void on_bucket(struct s3_request *r, const S3__Bucket *bucket)
{
    CONTAINER_OF(r, struct client, request)->seen = bucket != NULL ? (int64_t)bucket->entry->id : MISSING;
}

static struct client *new_client(void)
{
    clients[client_count] = (struct client){{.gateway = &gateway, .bucket_name = (char *)"photos"}, PENDING};
    return &clients[client_count++];
}

static struct client *find_key(void)
{
    struct client *c = new_client();

    s3_find_key(&c->request, "id", on_key);
    return c;
}

static struct client *find_bucket(void)
{
    struct client *c = new_client();

    s3_find_bucket(&c->request, "photos", on_bucket);
    return c;
}

static void end_request(struct client *c)
{
    for (; c->request.cleanups != NULL; c->request.cleanups = c->request.cleanups->next)
        c->request.cleanups->run(c->request.cleanups);
    arena_release(&c->request.arena);
}

/* Responds to the call in flight, which must be of that kind, with the key or bucket of that number. */
static void respond(S3__Call__OpCase op, uint64_t number)
{
    S3__AccessKey key = S3__ACCESS_KEY__INIT;
    S3__BucketEntry entry = S3__BUCKET_ENTRY__INIT, *entries = &entry;
    S3__Bucket bucket = S3__BUCKET__INIT;
    S3__Result result = S3__RESULT__INIT;
    struct partition_call *call = in_flight;
    struct arena a = {0};

    assert_non_null(call);
    assert_int_equal(((S3__Call *)arena_unpack(&a, &s3__call__descriptor, call->request))->op_case, op);
    key.id = (char *)"id";
    key.number = entry.id = number;
    bucket.entry = &entry;
    result.access_key = &key;
    result.bucket = &bucket;
    result.entries = &entries;
    result.n_entries = 1;
    if (number == MISSING)
        result.error = op == S3__CALL__OP_GET_KEY ? S3_INVALID_ACCESS_KEY_ID : S3_NO_SUCH_BUCKET;
    in_flight = NULL;
    call->done(call, 0, arena_pack(&a, &result.base));
    arena_release(&a);
}

static void do_nothing(struct s3_request *)
{
}

static int set_up(void **)
{
    now_ms = 1000000;
    client_count = 0;
    assert_int_equal(loop_new("test", &gateway.loop), 0);
    assert_int_equal(s3_catalog_new(&gateway, &gateway.catalog), 0);
    s3_catalog_open(gateway.catalog);
    return 0;
}

static int tear_down(void **)
{
    for (size_t i = 0; i < client_count; i++)
        end_request(&clients[i]);
    s3_catalog_free(gateway.catalog);
    loop_free(gateway.loop);
    assert_null(in_flight);
    return 0;
}

/* ---- cases ---- */

static void a_value_ages_from_the_sending_of_its_call(void **)
{
    struct client *first = find_key();
    now_ms += S3_CATALOG_TTL_MS - 1;
    struct client *in_time = find_key();
    now_ms += 1;
    struct client *late = find_key();

    respond(S3__CALL__OP_GET_KEY, 1);
    assert_true(first->seen == 1 && in_time->seen == 1 && late->seen == PENDING);
    respond(S3__CALL__OP_GET_KEY, 2);
    assert_int_equal(late->seen, 2);
    assert_int_equal(first->request.signer->number, 1);
}

static void a_busy_key_is_refreshed_ahead(void **)
{
    find_key();
    respond(S3__CALL__OP_GET_KEY, 1);
    assert_int_equal(find_key()->seen, 1);
    assert_null(in_flight);
    now_ms += S3_CATALOG_TTL_MS - 1;
    assert_int_equal(find_key()->seen, 1);
    respond(S3__CALL__OP_GET_KEY, 2);
    now_ms += 2;
    assert_int_equal(find_key()->seen, 2);
}

static void absence_counts_only_for_earlier_requests(void **)
{
    struct client *first = find_key(), *second = find_key();

    respond(S3__CALL__OP_GET_KEY, MISSING);
    assert_true(first->seen == MISSING && second->seen == PENDING);
    respond(S3__CALL__OP_GET_KEY, 1);
    assert_int_equal(second->seen, 1);
}

static void a_change_outdates_the_call_in_flight(void **)
{
    struct client *before = find_bucket();

    respond(S3__CALL__OP_GET_ENTRY, 1);
    s3_catalog_changed(&new_client()->request, do_nothing);
    struct client *after = find_bucket();
    respond(S3__CALL__OP_GET_BUCKET, 1);
    assert_true(before->seen == 1 && after->seen == PENDING);
    assert_int_equal(find_bucket()->seen, PENDING);
    respond(S3__CALL__OP_GET_ENTRY, 2);
    respond(S3__CALL__OP_GET_BUCKET, MISSING);
    assert_int_equal(after->seen, MISSING);
}

static void a_refresh_finds_the_successor_of_a_bucket(void **)
{
    find_bucket();
    respond(S3__CALL__OP_GET_ENTRY, 1);
    respond(S3__CALL__OP_GET_BUCKET, 1);
    now_ms += S3_CATALOG_TTL_MS - 1;
    assert_int_equal(find_bucket()->seen, 1);
    now_ms += 1;
    struct client *c = find_bucket();
    respond(S3__CALL__OP_GET_BUCKET, MISSING);
    respond(S3__CALL__OP_GET_ENTRY, 2);
    respond(S3__CALL__OP_GET_BUCKET, 2);
    assert_int_equal(c->seen, 2);
}

static void an_outage_is_no_absence(void **)
{
    struct client *gone = find_bucket(), *waiting = find_bucket();
    struct partition_call *call = in_flight;

    end_request(gone);
    in_flight = NULL;
    call->done(call, DFS_ETIMEOUT, BYTES_NONE);
    assert_true(waiting->seen == PENDING && waiting->request.error == S3_SERVICE_UNAVAILABLE);
    assert_int_equal(gone->request.error, S3_OK);
}

static void a_call_ends_with_its_last_request(void **)
{
    struct client *first = find_bucket(), *last = find_bucket();

    end_request(first);
    event_base_loop(loop_base(gateway.loop), EVLOOP_ONCE);
    assert_non_null(in_flight);
    end_request(last);
    s3_catalog_open(gateway.catalog); /* starts the eviction at once */
    event_base_loop(loop_base(gateway.loop), EVLOOP_ONCE);
    assert_null(in_flight);
}

int main(void)
{
    static const struct clock_ops clock = {.wall_ns = read_clock, .mono_ns = read_clock};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_value_ages_from_the_sending_of_its_call, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_busy_key_is_refreshed_ahead, set_up, tear_down),
        cmocka_unit_test_setup_teardown(absence_counts_only_for_earlier_requests, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_change_outdates_the_call_in_flight, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refresh_finds_the_successor_of_a_bucket, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_outage_is_no_absence, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_call_ends_with_its_last_request, set_up, tear_down),
    };

    clock_set_ops(&clock);
    return rand_init() != 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
