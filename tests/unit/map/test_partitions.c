/* Gateways with real maps and real peer ports on loopback, over a cluster in memory.  Their service stores each request as a key,
 * and fails the test if a change finds its own key.  DFS_TEST_ROUNDS sets the length of the random test. */
#include "tests/unit/journal/fake_cluster.h"

#include <time.h>

#include "gateway/map/partitions/state.h"
#include "gateway/map/state.h"
#include "net/health/gateway_faults.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define PARTITIONS    6u
#define CALLS_MAX     20000u
#define PATIENCE_S    300u
#define NO_TIMEOUT_MS UINT32_MAX
#define LARGE_BYTES   (MAP_RESPONSE_MAX / 2 + 1)

/* ---- time ---- */

static struct loop *loop;
static struct loop_timer poll_timer;
static uint64_t skipped_s;

static uint64_t real_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

static uint64_t test_ns(void *)
{
    return real_ns() + skipped_s * NS_PER_S;
}

static void stop_loop(void *arg)
{
    loop_stop(arg);
}

static void turn(void)
{
    loop_timer_set(&poll_timer, fake.event_count == 0 ? 2 : 0);
    loop_run(loop);
}

#define RUN_UNTIL(condition)                                                                                                       \
    for (uint64_t start_ = real_ns(); !(condition); turn())                                                                        \
        if (real_ns() - start_ > PATIENCE_S * NS_PER_S)                                                                            \
    fail_msg("timed out waiting for %s", #condition)

/* ---- the service ---- */

enum verb { ADD = 'a', FIND = 'f', READ_LARGE = 'l', COUNT_SESSIONS = 's' };

struct holding {
    bool is_releasing;
};

static uint32_t takeovers, holdings;

static void *held(void *, uint32_t, struct map *)
{
    takeovers++;
    holdings++;
    return calloc(1, sizeof(struct holding));
}

/* The tenant of the calls that begin next, which is 0 or 1.  The key of a call of tenant 1 has a leading zero. */
static uint64_t tenant;

static uint64_t tenant_of(void *, uint64_t, struct bytes request)
{
    return request.p[1] == '0' && request.n > 2;
}

static uint32_t session_count;

static int count_sessions(struct map_txn *t)
{
    struct map_cursor *cursor;
    struct bytes key, row;
    int rc = lsm_scan(t, BYTES_LIT("\0s"), BYTES_LIT("\0t"), &cursor);

    session_count = 0;
    while (rc == 0 && (rc = map_next(cursor, &key, &row)) == 0)
        session_count++;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int serve(void *state, struct map_txn *t, struct bytes request)
{
    struct bytes key = bytes_of(request.p + 1, request.n - 1), value;
    int rc = map_get(t, key, &value);

    assert_non_null(state);
    if (request.p[0] == READ_LARGE) {
        memset(map_respond(t, LARGE_BYTES), 0, LARGE_BYTES);
        return 0;
    }
    if (request.p[0] == COUNT_SESSIONS)
        rc = count_sessions(t);
    if (request.p[0] == ADD && rc == 0)
        fail_msg("the change %.*s has run twice", (int)key.n, key.p);
    if (request.p[0] == ADD && rc == DFS_ENOTFOUND) {
        map_put(t, key, key);
        rc = 0;
    }
    if (rc == 0)
        memcpy(map_respond(t, key.n), key.p, key.n);
    return rc;
}

static void releasing(void *state)
{
    struct holding *h = state;

    assert_false(h->is_releasing);
    h->is_releasing = true;
}

static void released(void *state)
{
    assert_true(((struct holding *)state)->is_releasing);
    holdings--;
    free(state);
}

/* ---- gateways ---- */

struct gateway {
    struct journal_client client;
    struct partitions *p;
    bool has_stopped;
};

static struct object_client objects;
static uint32_t partition_count;
static struct gateway gateways[3], tool;
static struct gateway *const a = &gateways[0], *const b = &gateways[1], *const c = &gateways[2];

static void start(struct gateway *g, uint64_t holder)
{
    static const struct partition_service service = {
        .held = held, .serve = serve, .tenant_of = tenant_of, .releasing = releasing, .released = released};
    struct partitions_options o = {
        &g->client, "s3", partition_count, g != &tool ? &service : NULL, .peer_host = "127.0.0.1", .cache_bytes = 1u << 20};

    *g = (struct gateway){.client = {&objects, holder, "127.0.0.1:1", .lease_ms = JOURNAL_LEASE_MAX_MS}};
    assert_int_equal(partitions_new(&o, &g->p), 0);
    if (g != &tool)
        snprintf(g->client.address, sizeof g->client.address, "127.0.0.1:%u", http_server_port(g->p->server));
}

static void crash(struct gateway *g)
{
    partitions_free(g->p);
    g->p = NULL;
}

static void on_stopped(void *arg)
{
    ((struct gateway *)arg)->has_stopped = true;
}

static void stop(struct gateway *g)
{
    partitions_stop(g->p, on_stopped, g);
    RUN_UNTIL(g->has_stopped);
    crash(g);
}

static uint32_t load(const struct gateway *g)
{
    return partitions_view(g->p).held;
}

/* ---- calls ---- */

struct test_call {
    struct partition_call call;
    char request[16];
    bool is_done;
    uint32_t place; /* among the calls that have ended */
    int rc;
};

static struct test_call *calls;
static uint32_t call_count, done_count;
static char last_error[1024];

static void on_done(struct partition_call *call, int rc, struct bytes response)
{
    struct test_call *t = CONTAINER_OF(call, struct test_call, call);

    assert_false(t->is_done);
    if (rc == 0 && t->request[0] == READ_LARGE)
        assert_int_equal(response.n, LARGE_BYTES);
    else if (rc == 0)
        assert_true(bytes_eq(response, bytes_str(t->request + 1)));
    else
        snprintf(last_error, sizeof last_error, "%s", call->error);
    t->is_done = true;
    t->place = done_count++;
    t->rc = rc;
}

static struct test_call *begin_within(struct gateway *g, uint32_t index, enum verb verb, uint32_t key, uint32_t timeout_ms)
{
    struct test_call *t = &calls[call_count++];

    assert_true(call_count <= CALLS_MAX);
    snprintf(t->request, sizeof t->request, "%c%s%u", verb, tenant != 0 ? "0" : "", key);
    t->call = (struct partition_call){
        .index = index, .request = bytes_str(t->request), .changes = verb == ADD, .timeout_ms = timeout_ms, .done = on_done};
    t->call.tenant = tenant;
    assert_int_equal(partition_start(g->p, &t->call), 0);
    assert_false(t->is_done);
    return t;
}

/* The key of a change is its index in `calls`. */
static struct test_call *begin_add(struct gateway *g, uint32_t index)
{
    return begin_within(g, index, ADD, call_count, NO_TIMEOUT_MS);
}

static struct test_call *begin_find(struct gateway *g, const struct test_call *added)
{
    return begin_within(g, added->call.index, FIND, (uint32_t)(added - calls), NO_TIMEOUT_MS);
}

static int result_of(const struct test_call *t)
{
    RUN_UNTIL(t->is_done);
    return t->rc;
}

/* Every call that has not been cancelled succeeds, and what was added is found. */
static void check_calls(struct gateway *g)
{
    uint32_t count = call_count;

    for (const struct test_call *t = calls; t < calls + count; t++) {
        if (t->is_done || t->call.exchange != NULL)
            assert_int_equal(result_of(t), 0);
        if (t->is_done && t->call.changes)
            begin_find(g, t);
    }
    for (uint32_t i = count; i < call_count; i++)
        assert_int_equal(result_of(&calls[i]), 0);
}

static int set_up(void **)
{
    fake_start(loop, 1);
    calls = calloc(CALLS_MAX, sizeof *calls);
    call_count = takeovers = 0;
    partition_count = PARTITIONS;
    return 0;
}

static int tear_down(void **)
{
    crash(&tool);
    for (size_t i = 0; i < ARRAY_LEN(gateways); i++)
        crash(&gateways[i]);
    assert_int_equal(holdings, 0);
    RUN_UNTIL(fake.event_count == 0);
    fake_stop();
    free(calls);
    return 0;
}

/* `a` holds partition 0, and `b` has a session there. */
static void start_pair(void)
{
    start(a, 1);
    assert_int_equal(result_of(begin_add(a, 0)), 0);
    start(b, 2);
    assert_int_equal(result_of(begin_add(b, 0)), 0);
}

/* ---- tests ---- */

static void gateways_that_start_together_agree_and_create_only_what_is_called(void **)
{
    for (uint32_t i = 0; i < ARRAY_LEN(gateways); i++) {
        start(&gateways[i], i + 1);
        begin_add(&gateways[i], 3);
        begin_add(&gateways[i], 0);
    }
    check_calls(a);
    assert_int_equal(partitions_view(c->p).count, PARTITIONS);
    assert_int_equal(fake_register(0, "s3/3")->kind, JOURNAL_KIND_MAP);
    assert_null(fake_register(0, "s3/1"));
    assert_int_equal(result_of(begin_add(a, PARTITIONS)), DFS_EINVAL);
}

static void calls_beyond_the_slots_wait_and_large_responses_arrive(void **)
{
    start_pair();
    for (uint32_t i = 0; i < 2 * MAP_SESSION_SLOTS + 10; i++) {
        begin_add(a, 0);
        begin_add(b, 0);
    }
    begin_within(b, 0, READ_LARGE, 0, NO_TIMEOUT_MS);
    begin_within(b, 0, READ_LARGE, 0, NO_TIMEOUT_MS);
    check_calls(b);
}

/* The other tenant has more changes than there are slots, and more reads than fit in the batches. */
static void a_tenant_does_not_wait_for_all_calls_of_another(void **)
{
    static const enum verb verbs[] = {ADD, COUNT_SESSIONS};
    const uint32_t queued = 5 * MAP_SESSION_SLOTS;

    start_pair();
    for (size_t v = 0; v < ARRAY_LEN(verbs); v++) {
        done_count = 0;
        for (uint32_t i = 0; i < queued; i++)
            begin_within(b, 0, verbs[v], call_count, NO_TIMEOUT_MS);
        tenant = 1;
        const struct test_call *single = begin_within(b, 0, verbs[v], call_count, NO_TIMEOUT_MS);
        tenant = 0;
        RUN_UNTIL(done_count > queued);
        assert_int_equal(single->rc, 0);
        assert_in_range(single->place, 0, queued / 2);
    }
}

static void an_ended_session_leaves_only_sent_calls_in_doubt(void **)
{
    start_pair();
    for (struct gateway *g = a; g <= b; g++) {
        g->p->all[0]->calls.session += 1000;
        assert_int_equal(result_of(begin_add(g, 0)), 0);
    }
    struct partition *remote = b->p->all[0];

    remote->calls.session += 1000;
    struct test_call *sent = begin_add(b, 0);

    calls_step(remote);
    calls_redirect(remote); /* the response is lost */
    struct test_call *unsent = begin_add(b, 0);

    assert_int_equal(result_of(sent), DFS_ETIMEOUT);
    assert_non_null(strstr(last_error, "unknown"));
    assert_int_equal(result_of(unsent), 0);
}

static enum peer_entry_kind response_kind;

static void on_peer_response(struct peer_call *call, int rc, const struct peer_entry *entries, uint32_t count)
{
    assert_true(rc == 0 && count == 1 && entries[0].rc == 0);
    response_kind = entries[0].kind;
    peer_call_release(call);
}

static enum peer_entry_kind send_to_holder(struct peer_entry entry)
{
    struct peer_call call = {.done = on_peer_response};

    response_kind = 0;
    peer_message_add(&call.message, &entry);
    assert_int_equal(peer_call_start(b->p, &call, a->client.address, 0), 0);
    RUN_UNTIL(response_kind != 0);
    return response_kind;
}

static void a_replayed_request_opens_no_session(void **)
{
    start_pair();
    struct peer_entry open = {PEER_OPEN_SESSION, .ticket.counter = a->p->all[0]->challenge};

    assert_int_equal(send_to_holder(open), PEER_RESULT);
    assert_int_equal(send_to_holder(open), PEER_CHALLENGE);
}

static void on_rejection(struct peer_call *call, int rc, const struct peer_entry *entries, uint32_t count)
{
    assert_true(rc == 0 && count == 1 && entries[0].rc == DFS_EUNSUPPORTED);
    peer_call_release(call);
}

static void a_heartbeat_to_another_partition_is_rejected(void **)
{
    struct peer_call call = {.done = on_rejection};
    struct text_buffer request = {0};

    start_pair();
    assert_int_equal(result_of(begin_add(b, 1)), 0);
    member_encode(&(struct member){.id = 1, .address = "127.0.0.1:1"}, &request);
    peer_message_add(&call.message, &(struct peer_entry){PEER_HEARTBEAT, .payload = bytes_of(request.data, request.len)});
    text_release(&request);
    assert_int_equal(peer_call_start(a->p, &call, b->client.address, 1), 0);
    RUN_UNTIL(call.http == NULL);
}

/* Reads a large response, and returns whether the first attempt has asked for AES-GCM. */
static bool reads_with_aes(void)
{
    bool uses_aes = b->p->all[0]->calls.uses_aes;

    assert_int_equal(result_of(begin_within(b, 0, READ_LARGE, 0, NO_TIMEOUT_MS)), 0);
    return uses_aes;
}

static void aes_is_used_only_while_both_ends_have_it(void **)
{
    static const bool ends[][2] = {{true, true}, {false, true}, {true, true}, {true, false}, {false, false}};

    start_pair();
    for (size_t i = 0; i < ARRAY_LEN(ends); i++) {
        a->p->has_aes = ends[i][0];
        b->p->has_aes = ends[i][1];
        (void)reads_with_aes(); /* it begins with the previous choice */
        assert_int_equal(reads_with_aes(), ends[i][0] && ends[i][1]);
    }
}

static void a_gateway_is_alone_only_if_no_other_can_have_cached_a_result(void **)
{
    start(a, 1);
    struct test_call *added = begin_add(a, 1);

    assert_int_equal(result_of(added), 0);
    assert_int_equal(partitions_view(a->p).gateways, 1);
    start(&tool, 9);
    assert_int_equal(result_of(begin_find(&tool, added)), 0);
    assert_int_equal(partitions_view(a->p).gateways, 1);

    start(b, 2);
    b->p->is_stopping = true; /* so it sends no heartbeat */
    a->p->company_ms = 0;
    assert_int_equal(result_of(begin_find(b, added)), 0);
    assert_true(a->p->company_ms != 0 && b->p->company_ms != 0 && a->p->placement.member_count == 0);

    crash(b);
    crash(a);
    start(a, 1);
    assert_int_equal(result_of(begin_add(a, 1)), 0);
    assert_true(a->p->company_ms != 0);
    skipped_s += 3;
    RUN_UNTIL(partitions_view(a->p).gateways == 1);
}

static void an_unreachable_holder_keeps_its_partition_until_its_lease_ends(void **)
{
    start(a, 1);
    snprintf(a->client.address, sizeof a->client.address, "127.0.0.2:%u", http_server_port(a->p->server));
    assert_int_equal(result_of(begin_add(a, 0)), 0);
    start(b, 2);
    struct test_call *waiting = begin_add(b, 0);

    RUN_UNTIL(b->p->all[0]->calls.failures >= 5);
    assert_true(takeovers == 1 && !waiting->is_done);
    assert_int_equal(result_of(begin_within(b, 0, FIND, 0, 1)), DFS_ETIMEOUT);
    assert_true(strstr(last_error, a->client.address) != NULL && strstr(last_error, "-ip") != NULL);
    crash(a);
    fake.lease_is_over = true;
    assert_int_equal(result_of(waiting), 0);
}

static void a_lost_partition_is_not_replaced_by_an_empty_one(void **)
{
    start(a, 1);
    struct test_call *added = begin_add(a, 1);

    assert_int_equal(result_of(added), 0);
    *fake_register(0, "s3/1") = (struct journal_register){0};
    RUN_UNTIL(a->p->all[1]->tenure == TENURE_NONE);
    struct test_call *find = begin_find(a, added);

    RUN_UNTIL(a->p->all[1]->lookups >= 3);
    assert_true(!find->is_done && fake_register(0, "s3/1") == NULL);

    crash(a);
    start(a, 1);
    RUN_UNTIL(load(a) == 1);
    start(b, 2);
    for (struct gateway *g = a; g <= b; g++) {
        find = begin_find(g, added);
        RUN_UNTIL(find->is_done || strstr(g->p->all[1]->trouble, "dfs journal rebuild") != NULL);
        assert_true(!find->is_done && fake_register(0, "s3/1") == NULL);
    }
    assert_int_equal(result_of(begin_add(b, 2)), 0);
}

static void a_lost_first_partition_is_not_replaced_either(void **)
{
    start(a, 1);
    assert_int_equal(result_of(begin_add(a, 1)), 0);
    crash(a);
    RUN_UNTIL(fake.event_count == 0);
    *fake_register(0, "s3/0") = (struct journal_register){0};
    start(a, 1);
    RUN_UNTIL(a->p->count != 0 || strstr(a->p->all[0]->trouble, "dfs journal rebuild") != NULL);
    assert_null(fake_register(0, "s3/0"));
}

static struct failing_peers failing_peers_of(const struct gateway *g)
{
    struct failing_peers peers;

    partitions_failing_peers(g->p, &peers);
    return peers;
}

/* Unless a ping of `a` is under way, acts as if the second until the next heartbeats had passed.  Returns false. */
static bool skip_to_heartbeat(void)
{
    for (uint32_t i = 0; i < WATCHED_PEERS_MAX; i++)
        if (a->p->pings.peers[i].small.patient.http != NULL)
            return false;
    loop_timer_set(&a->p->placement.heartbeat_timer, 0);
    loop_timer_set(&b->p->placement.heartbeat_timer, 0);
    return false;
}

static void a_gateway_knows_without_calls_that_it_cannot_reach_a_holder(void **)
{
    start_pair();
    snprintf(b->client.address, sizeof b->client.address, "127.0.0.2:%u", http_server_port(b->p->server));
    assert_int_equal(result_of(begin_add(b, 1)), 0);
    RUN_UNTIL(failing_peers_of(a).count == 1 || skip_to_heartbeat());
    struct failing_peers peers = failing_peers_of(a);

    assert_string_equal(peers.list[0].address, b->client.address);
    assert_int_equal(peers.known, 2);
    snprintf(b->client.address, sizeof b->client.address, "127.0.0.1:%u", http_server_port(b->p->server));
    RUN_UNTIL(failing_peers_of(a).count == 0 || skip_to_heartbeat());
}

/* Returns false. */
static bool skip_second(void)
{
    if (fake.event_count == 0 && b->p->placement.heartbeat.exchange == NULL)
        skipped_s++;
    return false;
}

static void an_excluded_gateway_calls_the_others_and_learns_the_end_from_them(void **)
{
    start_pair();
    assert_int_equal(result_of(begin_add(b, 1)), 0);
    assert_int_equal(load(b), 1);
    fake.excluded_gateway = b->client.address;
    RUN_UNTIL(partitions_view(b->p).is_excluded);
    for (uint32_t i = 0; i < PARTITIONS; i++) /* most of them do not exist yet */
        assert_int_equal(result_of(begin_add(b, i)), 0);
    uint64_t end_s = skipped_s + 10;

    RUN_UNTIL(skipped_s >= end_s || skip_second());
    assert_true(load(a) == PARTITIONS && takeovers == PARTITIONS + 1 && partitions_view(b->p).is_excluded);
    fake.excluded_gateway = NULL;
    RUN_UNTIL(load(b) > 0 || skip_second());
    check_calls(a);
}

static void an_excluded_gateway_that_is_alone_asks_the_leader(void **)
{
    start(b, 2);
    assert_int_equal(result_of(begin_add(b, 0)), 0);
    fake.excluded_gateway = b->client.address;
    RUN_UNTIL(partitions_view(b->p).is_excluded && b->p->all[0]->tenure == TENURE_NONE);
    assert_int_equal(fake_register(0, "s3/0")->holder, 0);
    fake.excluded_gateway = NULL;
    RUN_UNTIL(load(b) == 1);
}

static void a_gateway_that_has_ended_is_not_reported(void **)
{
    start_pair();
    assert_int_equal(result_of(begin_add(b, 1)), 0);
    RUN_UNTIL(a->p->pings.last_holder == 2);
    crash(b);
    for (uint32_t i = 0; i < 12; i++) {
        skipped_s++;
        for (uint32_t n = 0; n < 20; n++)
            turn();
        assert_int_equal(failing_peers_of(a).count, 0);
    }
}

static void checks_of_writes_do_not_pile_up_sessions(void **)
{
    start_pair();
    assert_int_equal(result_of(begin_add(b, 1)), 0);
    RUN_UNTIL((members_find(a->p, 2) != NULL && member_holds(members_find(a->p, 2), 1)) || skip_to_heartbeat());
    for (uint32_t i = 0; i < 5; i++) {
        a->p->write_check.next_ms = 0;
        write_check_suspect(a->p, 2, b->client.address);
        assert_int_equal(a->p->write_check.holder, 2);
        RUN_UNTIL(a->p->write_check.holder == 0);
    }
    assert_int_equal(result_of(begin_within(a, 0, COUNT_SESSIONS, 0, NO_TIMEOUT_MS)), 0);
    assert_int_equal(session_count, 3); /* of both gateways, and the row of the trials */
    assert_int_equal(result_of(begin_within(b, 1, COUNT_SESSIONS, 0, NO_TIMEOUT_MS)), 0);
    assert_int_equal(session_count, 2);
}

/* Its responses to the heartbeats arrive, so no call stalls. */
static void a_first_holder_that_does_not_hear_the_leader_is_replaced_without_calls(void **)
{
    start_pair();
    RUN_UNTIL(b->p->placement.member_count == 1 && b->p->placement.heartbeat.exchange == NULL && fake.event_count == 0);
    fake.holds_renewals = fake.lease_is_over = true;
    skipped_s += JOURNAL_LEASE_MAX_MS / 1000;
    RUN_UNTIL(fake_register(0, "s3/0")->holder == 2);
    fake.holds_renewals = false;
    fake_resume();
}

static uint32_t looked_up_since(const struct gateway *g, uint64_t since_ms)
{
    uint32_t count = 0;

    for (uint32_t i = 1; i < g->p->count; i++)
        count += g->p->all[i]->looked_up_ms >= since_ms;
    return count;
}

/* Returns false. */
static bool skip_idle_second(void)
{
    if (fake.event_count == 0) {
        skipped_s++;
        loop_timer_set(&a->p->placement.heartbeat_timer, 0);
    }
    return false;
}

static void partitions_that_do_not_exist_are_looked_up_in_turn(void **)
{
    start(a, 1);
    RUN_UNTIL(load(a) == 1 && looked_up_since(a, 1) == PARTITIONS - 1);
    skipped_s += 100;
    uint64_t since_ms = clock_mono_ms();

    RUN_UNTIL(looked_up_since(a, since_ms) == PARTITIONS - 1 || skip_idle_second());
    /* One lookup may have been under way at the skip, and the next is due at once. */
    assert_true(clock_mono_ms() - since_ms >= 4000 * (PARTITIONS - 3));
}

static void a_gateway_starts_with_few_lookups_at_a_time(void **)
{
    partition_count = PARTITIONS_MAX;
    start(a, 1);
    RUN_UNTIL(load(a) == 1 && looked_up_since(a, 1) == PARTITIONS_MAX - 1);
    assert_in_range(fake.most_events, 1, 16);
}

static void a_successor_finds_the_partitions_that_are_newer_than_itself(void **)
{
    start(a, 1);
    RUN_UNTIL(load(a) == 1);
    start(b, 2);
    RUN_UNTIL(partitions_view(b->p).count != 0 && looked_up_since(b, 1) == PARTITIONS - 1);
    b->p->placement.recheck_ms = UINT64_MAX;
    assert_int_equal(result_of(begin_add(a, 4)), 0);
    assert_int_equal(result_of(begin_add(a, 5)), 0);
    stop(a);
    RUN_UNTIL(load(b) == 3);
}

static void a_tool_needs_a_gateway_and_holds_nothing(void **)
{
    start(&tool, 9);
    assert_int_equal(result_of(begin_add(&tool, 2)), DFS_ENOTFOUND);
    assert_null(fake_register(0, "s3/0"));
    start(a, 1);
    RUN_UNTIL(load(a) == 1);
    assert_int_equal(result_of(begin_add(&tool, 2)), 0);
    assert_int_equal(load(a), 2);
    stop(a);
    struct test_call *alone = begin_add(&tool, 2);

    RUN_UNTIL(tool.p->all[0]->vacant_since_ms != 0 && tool.p->all[2]->vacant_since_ms != 0);
    skipped_s += 6;
    assert_int_equal(result_of(alone), DFS_EUNAVAILABLE);
    assert_non_null(strstr(last_error, "no gateway is running"));
}

static void a_tool_that_waits_out_outages_outlasts_all_gateways(void **)
{
    start(a, 1);
    start(&tool, 9);
    tool.p->options.waits_out_outages = true;
    RUN_UNTIL(load(a) == 1);
    assert_int_equal(result_of(begin_add(&tool, 2)), 0);
    stop(a);
    struct test_call *unlimited = begin_within(&tool, 2, ADD, call_count, 0);
    struct test_call *limited = begin_within(&tool, 2, FIND, 0, 60000);

    RUN_UNTIL(tool.p->all[0]->vacant_since_ms != 0 && tool.p->all[2]->vacant_since_ms != 0);
    skipped_s += 120;
    assert_int_equal(result_of(limited), DFS_ETIMEOUT);
    uint32_t lookups = tool.p->all[2]->lookups;

    RUN_UNTIL(tool.p->all[2]->lookups > lookups);
    assert_false(unlimited->is_done);
    start(a, 1);
    assert_int_equal(result_of(unlimited), 0);
}

static void partitions_spread_over_gateways_that_join_and_leave(void **)
{
    start(a, 1);
    for (uint32_t i = 0; i < PARTITIONS; i++)
        begin_add(a, i);
    check_calls(a);
    skipped_s += 4;
    start(b, 2);
    start(c, 3);
    RUN_UNTIL(load(a) == 2 && load(b) == 2 && load(c) == 2 && partitions_view(c->p).gateways == 3);
    stop(a);
    RUN_UNTIL(load(b) + load(c) == PARTITIONS); /* without a call */
    skipped_s += 4;
    RUN_UNTIL(load(b) == 3 && load(c) == 3);
    uint32_t own = load(c);

    crash(c);
    start(c, 3);
    RUN_UNTIL(load(c) == own); /* although the lease has not ended */
    check_calls(c);
}

static void disturb(struct gateway *g)
{
    struct partition *part = g->p->all[fake_below(PARTITIONS)];
    uint32_t what = fake_below(16);

    if (what == 0) {
        crash(g);
        start(g, g->client.holder);
    } else if (what == 1) {
        stop(g);
        start(g, g->client.holder); /* a delayed TAKE may have given it a partition, whose lease never ends here */
    } else if (what == 2 && part != NULL) {
        holder_give_up(part);
    } else if (what < 6) {
        partition_cancel(&calls[call_count - 1 - fake_below(8)].call);
    } else if (part != NULL) {
        calls_redirect(part);
    }
}

static void changes_run_once_despite_lost_responses_crashes_and_handovers(void **)
{
    const char *rounds = getenv("DFS_TEST_ROUNDS");

    for (uint32_t i = 0; i < ARRAY_LEN(gateways); i++)
        start(&gateways[i], i + 1);
    for (uint64_t round = rounds != NULL ? min_u64(strtoull(rounds, NULL, 10), CALLS_MAX / 20) : 80; round > 0; round--) {
        for (uint32_t i = 0; i < 8; i++)
            begin_add(&gateways[fake_below(3)], fake_below(PARTITIONS));
        for (uint32_t n = fake_below(40); n > 0; n--)
            turn();
        disturb(&gateways[fake_below(3)]);
    }
    check_calls(a);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(gateways_that_start_together_agree_and_create_only_what_is_called),
        TEST(calls_beyond_the_slots_wait_and_large_responses_arrive),
        TEST(a_tenant_does_not_wait_for_all_calls_of_another),
        TEST(an_ended_session_leaves_only_sent_calls_in_doubt),
        TEST(a_replayed_request_opens_no_session),
        TEST(a_heartbeat_to_another_partition_is_rejected),
        TEST(aes_is_used_only_while_both_ends_have_it),
        TEST(a_gateway_is_alone_only_if_no_other_can_have_cached_a_result),
        TEST(an_unreachable_holder_keeps_its_partition_until_its_lease_ends),
        TEST(a_lost_partition_is_not_replaced_by_an_empty_one),
        TEST(a_lost_first_partition_is_not_replaced_either),
        TEST(a_gateway_knows_without_calls_that_it_cannot_reach_a_holder),
        TEST(an_excluded_gateway_calls_the_others_and_learns_the_end_from_them),
        TEST(an_excluded_gateway_that_is_alone_asks_the_leader),
        TEST(a_gateway_that_has_ended_is_not_reported),
        TEST(checks_of_writes_do_not_pile_up_sessions),
        TEST(a_first_holder_that_does_not_hear_the_leader_is_replaced_without_calls),
        TEST(partitions_that_do_not_exist_are_looked_up_in_turn),
        TEST(a_gateway_starts_with_few_lookups_at_a_time),
        TEST(a_successor_finds_the_partitions_that_are_newer_than_itself),
        TEST(a_tool_needs_a_gateway_and_holds_nothing),
        TEST(a_tool_that_waits_out_outages_outlasts_all_gateways),
        TEST(partitions_spread_over_gateways_that_join_and_leave),
        TEST(changes_run_once_despite_lost_responses_crashes_and_handovers),
    };

    log_threshold = LOG_ERROR;
    clock_set_ops(&(const struct clock_ops){.wall_ns = test_ns, .mono_ns = test_ns});
    if (rand_init() != 0 || loop_new("", &loop) != 0)
        return 1;
    loop_timer_init(&poll_timer, loop, stop_loop, loop);
    objects = (struct object_client){.loop = loop, .timeout_ms = PATIENCE_S * 1000, .masters = (struct master_client *)&fake};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    loop_free(loop);
    return failed;
}
