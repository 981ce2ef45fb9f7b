/* Asking masters: tries, failover, waiting, refusals, and places that are remembered. */
#include "tests/unit/bench/unit.h"

#include "needle/err.h"
#include "net/client/master_client.h"
#include "net/client/peer_health.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/rand.h"
#include "tests/unit/net/canned_server.h"

#define GOOD "{\"fid\":\"5,011ab639e2\",\"url\":\"127.0.0.1:8080\",\"publicUrl\":\"127.0.0.2:8080\",\"count\":1}"
#define PLACES "{\"volumeId\":\"7\",\"locations\":[{\"url\":\"127.0.0.1:8080\"},{\"url\":\"127.0.0.1:8081\"}]}"

/* A port that nobody listens on. */
static uint16_t dead_port(void)
{
    struct canned_server m;
    canned_start(&m, NULL, 0);
    canned_stop(&m);
    return m.port;
}

/* ---- one client, and what came of a question ---- */

static struct loop *loop;
static struct http_client *http;
static struct master_client *client;
static int got_rc;
static uint32_t waiting;

static void client_start(const char *masters, bool public_url)
{
    char error[ASSIGN_ERROR_MAX];
    struct http_client_options ho;
    assert_int_equal(rand_init(), 0);
    assert_int_equal(loop_new("test", &loop), 0);
    http_client_options_init(&ho);
    ho.loop = loop;
    assert_int_equal(http_client_new(&ho, &http), 0);
    struct master_client_options mo = {loop, http, masters, 5000, public_url};
    assert_int_equal(master_client_new(&mo, &client, error), 0);
}

static void client_end(void)
{
    http_client_free(http);
    master_client_free(client);
    loop_free(loop);
}

static void over(int rc)
{
    got_rc = rc;
    if (--waiting == 0)
        loop_stop(loop);
}

static void on_assigned(struct master_assign *, int rc)
{
    over(rc);
}

static void on_looked_up(struct master_lookup *, int rc)
{
    over(rc);
}

static struct master_assign assign;

static int ask_assign(void)
{
    memset(&assign, 0, sizeof assign);
    assign.query = BYTES_LIT("count=1&collection=x");
    assign.done = on_assigned;
    waiting = 1;
    assert_int_equal(master_assign_start(client, &assign), 0);
    loop_run(loop);
    return got_rc;
}

static const char *master_text(uint16_t first, uint16_t second)
{
    static char text[64];
    if (second != 0)
        snprintf(text, sizeof text, "127.0.0.1:%u, 127.0.0.1:%u", first, second);
    else
        snprintf(text, sizeof text, "127.0.0.1:%u", first);
    return text;
}

static void test_assign(void **)
{
    struct canned_server m;
    canned_start(&m, (struct canned_response[]){{200, "", GOOD}}, 1);
    client_start(master_text(m.port, 0), false);
    assert_int_equal(ask_assign(), 0);
    canned_stop(&m);
    assert_string_equal(canned_asked(&m, 0), "GET /dir/assign?count=1&collection=x HTTP/1.1");
    assert_int_equal(assign.reply.fid.volume_id, 5);
    assert_string_equal(assign.addr->host, "127.0.0.1");
    assert_int_equal(assign.addr->port, 8080);
    client_end();
}

static void test_public_url(void **)
{
    struct canned_server m;
    canned_start(&m, (struct canned_response[]){{200, "", GOOD}}, 1);
    client_start(master_text(m.port, 0), true);
    assert_int_equal(ask_assign(), 0);
    canned_stop(&m);
    assert_string_equal(assign.addr->host, "127.0.0.2");
    client_end();
}

static void test_waits_for_growth(void **)
{
    struct canned_server m;
    canned_start(&m,
                 (struct canned_response[]){{503, "Retry-After: 1\r\n", "{\"error\":\"volume growth in progress\"}"},
                                   {503, "", "{\"error\":\"warming up\"}"},
                                   {200, "", GOOD}},
                 3);
    client_start(master_text(m.port, 0), false);
    assert_int_equal(ask_assign(), 0);
    assert_string_equal(assign.reply.error, "");
    canned_stop(&m);
    client_end();
}

/* Not asked again before it wants to be, and not waited for beyond the caller's patience. */
static void test_waits_no_longer_than_its_time(void **)
{
    struct canned_server m;
    canned_start(&m, (struct canned_response[]){{503, "Retry-After: 3600\r\n", "{\"error\":\"in an hour\"}"}}, 1);
    client_start(master_text(m.port, 0), false);
    assert_int_equal(ask_assign(), DFS_ENOSPC);
    assert_string_equal(assign.reply.error, "in an hour");
    assert_int_equal(http_client_stats(http).calls, 1);
    canned_stop(&m);
    client_end();
}

#define REJECTION {401, "", "{\"error\":\"wrong key\"}"}

static void test_a_master_that_rejects_the_key_is_left(void **)
{
    struct canned_server wrong, right;
    canned_start(&wrong, (struct canned_response[]){REJECTION, REJECTION}, 2);
    canned_start(&right, (struct canned_response[]){{503, "", "{\"error\":\"no leader\"}"}, {200, "", GOOD}, {200, "", GOOD}}, 3);
    client_start(master_text(wrong.port, right.port), false);
    assert_int_equal(ask_assign(), 0);
    assert_int_equal(ask_assign(), 0);
    assert_int_equal(http_client_stats(http).calls, 5);
    canned_stop(&wrong);
    canned_stop(&right);
    client_end();
}

static void test_a_key_that_no_master_accepts_fails_at_once(void **)
{
    struct canned_server first, second;
    canned_start(&first, (struct canned_response[]){REJECTION, REJECTION, REJECTION}, 3);
    canned_start(&second, (struct canned_response[]){REJECTION}, 1);
    const uint16_t others[] = {second.port, dead_port()};

    for (uint32_t i = 0; i < ARRAY_LEN(others); i++) {
        client_start(master_text(first.port, others[i]), false);
        assert_int_not_equal(ask_assign(), 0);
        assert_int_equal(assign.status, 401);
        assert_string_equal(assign.reply.error, "wrong key");
        assert_int_equal(assign.resends, 1 + i);
        client_end();
    }
    canned_stop(&first);
    canned_stop(&second);
}

static void test_next_master(void **)
{
    struct canned_server m;
    uint16_t dead = dead_port();
    canned_start(&m, (struct canned_response[]){{200, "", GOOD}, {200, "", GOOD}}, 2);
    client_start(master_text(dead, m.port), false);
    assert_int_equal(ask_assign(), 0);
    /* The dead one is not asked first again. */
    assert_int_equal(ask_assign(), 0);
    assert_int_equal(http_client_stats(http).calls, 3);
    canned_stop(&m);
    client_end();
}

static void test_no_master(void **)
{
    client_start(master_text(dead_port(), dead_port()), false);
    assert_int_equal(ask_assign(), DFS_EUNAVAILABLE);
    assert_non_null(strstr(assign.reply.error, "no response from a master"));
    client_end();
}

static void test_refusal(void **)
{
    struct canned_server m;
    canned_start(&m,
                 (struct canned_response[]){{406, "", "{\"error\":\"No free volumes left!\"}"},
                                   {200, "", "{\"error\":\"said so with 200\"}"},
                                   {500, "", "oops"},
                                   {200, "", "{\"fid\":\"5,011ab639e2\",\"url\":\"no port\"}"}},
                 4);
    client_start(master_text(m.port, 0), false);
    assert_int_equal(ask_assign(), DFS_ENOSPC);
    assert_string_equal(assign.reply.error, "No free volumes left!");
    assert_int_equal(ask_assign(), DFS_ENOSPC);
    assert_string_equal(assign.reply.error, "said so with 200");
    assert_int_equal(ask_assign(), DFS_EPROTO);
    assert_non_null(strstr(assign.reply.error, "oops"));
    assert_int_equal(ask_assign(), DFS_EINVAL);
    assert_non_null(strstr(assign.reply.error, "no port"));
    canned_stop(&m);
    client_end();
}

static void test_answer_without_end(void **)
{
    static char body[MASTER_ANSWER_MAX + 2];
    struct canned_server m;
    memset(body, ' ', sizeof body - 1);
    canned_start(&m, (struct canned_response[]){{200, "", body}}, 1);
    client_start(master_text(m.port, 0), false);
    assert_int_equal(ask_assign(), DFS_ETOOBIG);
    canned_stop(&m);
    client_end();
}

static void test_lookup(void **)
{
    struct canned_server m;
    struct master_lookup l[3];
    const struct addr *places[MASTER_PLACES_MAX];
    canned_start(&m, (struct canned_response[]){{200, "", PLACES}, {404, "", "{\"error\":\"volume id 9 not found\"}"}}, 2);
    client_start(master_text(m.port, 0), false);
    assert_int_equal(master_client_places(client, 7, places), 0);
    /* Three ask at once, the master is asked once. */
    waiting = 3;
    for (size_t i = 0; i < 3; i++) {
        l[i] = (struct master_lookup){.volume_id = 7, .done = on_looked_up};
        assert_int_equal(master_lookup_start(client, &l[i]), 0);
    }
    loop_run(loop);
    assert_int_equal(got_rc, 0);
    assert_int_equal(master_client_places(client, 7, places), 2);
    assert_int_equal(places[0]->port + places[1]->port, 8080 + 8081);
    l[0] = (struct master_lookup){.volume_id = 9, .done = on_looked_up};
    waiting = 1;
    assert_int_equal(master_lookup_start(client, &l[0]), 0);
    loop_run(loop);
    assert_int_equal(got_rc, DFS_ENOTFOUND);
    assert_string_equal(l[0].error, "volume 9: volume id 9 not found");
    assert_int_equal(master_client_places(client, 9, places), 0);
    canned_stop(&m);
    assert_string_equal(canned_asked(&m, 0), "GET /dir/lookup?volumeId=7 HTTP/1.1");
    client_end();
}

static void test_polling_ignores_retry_after(void **)
{
    struct canned_server m;
    canned_start(&m, (struct canned_response[]){{503, "Retry-After: 3600\r\n", "{\"error\":\"starting\"}"}, {200, "", GOOD}}, 2);
    client_start(master_text(m.port, 0), false);
    master_client_set_polling(client);
    assert_int_equal(ask_assign(), 0);
    canned_stop(&m);
    client_end();
}

static void stop_loop(void *arg)
{
    loop_stop(arg);
}

static void test_probe_ends_silence(void **)
{
    struct canned_server m;
    struct addr healthy, dead;
    struct loop_timer timer;
    canned_start(&m, (struct canned_response[]){{200, "", ""}}, 1);
    client_start("127.0.0.1:80", false);
    assert_true(addr_parse(bytes_str(master_text(m.port, 0)), &healthy) == 0 && addr_look_up(&healthy) == 0);
    assert_true(addr_parse(bytes_str(master_text(dead_port(), 0)), &dead) == 0 && addr_look_up(&dead) == 0);
    master_client_mark_silent(client, &dead);
    master_client_mark_silent(client, &healthy);
    master_client_probe(client, 1, &dead);
    master_client_probe(client, 1, &healthy);
    loop_timer_init(&timer, loop, stop_loop, loop);
    while (master_client_is_silent(client, &healthy)) {
        loop_timer_set(&timer, 5);
        loop_run(loop);
    }
    assert_true(master_client_is_silent(client, &dead));
    canned_stop(&m);
    assert_string_equal(canned_asked(&m, 0), "HEAD /healthz HTTP/1.1");
    loop_timer_release(&timer);
    client_end();
}

/* The last place is tried first. */
static const struct addr *first_choice(void)
{
    const struct addr *places[MASTER_PLACES_MAX];
    assert_int_equal(master_client_places(client, 7, places), 2);
    return places[1];
}

static void look_up_volume(void)
{
    struct master_lookup l = {.volume_id = 7, .done = on_looked_up};
    waiting = 1;
    assert_int_equal(master_lookup_start(client, &l), 0);
    loop_run(loop);
}

static void test_a_silent_server_needs_a_new_lookup(void **)
{
    struct canned_server m;
    struct loop_timer timer;
    canned_start(&m, (struct canned_response[]){{200, "", PLACES}, {200, "", PLACES}}, 2);
    client_start(master_text(m.port, 0), false);
    look_up_volume();
    loop_timer_init(&timer, loop, stop_loop, loop);
    const struct addr *first = first_choice();
    peer_health_note_failure(master_client_health(client), peer_key_of_server(first),
                             (struct backoff){.first_ms = 5, .limit_ms = 5}, loop_now_ms(loop));
    loop_timer_set(&timer, 20);
    loop_run(loop);
    assert_false(master_client_is_silent(client, first));
    const struct addr *other = first_choice();
    assert_ptr_not_equal(other, first);
    master_client_mark_silent(client, other);
    assert_ptr_equal(first_choice(), first);
    peer_health_note_success(master_client_health(client), peer_key_of_server(other));
    look_up_volume();
    for (uint32_t i = 0; first_choice() != first; i++) {
        assert_true(i < 100);
        loop_timer_set(&timer, 20);
        loop_run(loop);
    }
    canned_stop(&m);
    loop_timer_release(&timer);
    client_end();
}

static void test_a_lone_reader_takes_replicas_in_turns(void **)
{
    struct canned_server m;
    struct loop_timer timer;
    canned_start(&m, (struct canned_response[]){{200, "", PLACES}}, 1);
    client_start(master_text(m.port, 0), false);
    look_up_volume();
    loop_timer_init(&timer, loop, stop_loop, loop);
    uint64_t began_ms = loop_now_ms(loop);
    const struct addr *first = first_choice();
    for (uint32_t i = 0; first_choice() == first; i++) {
        assert_true(i < 100);
        loop_timer_set(&timer, 20);
        loop_run(loop);
    }
    assert_true(loop_now_ms(loop) - began_ms >= 1000);

    /* A silent server loses its turn. */
    const struct addr *second = first_choice();
    master_client_mark_silent(client, second);
    assert_ptr_not_equal(first_choice(), second);
    canned_stop(&m);
    loop_timer_release(&timer);
    client_end();
}

static void test_failed_writes_are_avoided(void **)
{
    struct addr one, other;
    client_start("127.0.0.1:80", false);
    assert_int_equal(addr_parse(BYTES_LIT("127.0.0.1:8081"), &one), 0);
    assert_int_equal(addr_parse(BYTES_LIT("127.0.0.1:8082"), &other), 0);

    /* A rejection concerns the volume, whichever primary is named next, and no other volume of the server. */
    master_client_note_write(client, 1, &one, DFS_EPROTO, 0);
    master_client_note_write(client, 2, &one, DFS_EPROTO, 0);
    assert_true(master_client_avoids(client, 1, &other) && master_client_avoids(client, 2, &other));
    assert_false(master_client_avoids(client, 3, &one));
    assert_false(master_client_has_silent_server(client));

    master_client_note_write(client, 1, &other, 0, 0);
    assert_false(master_client_avoids(client, 1, &one));
    assert_true(master_client_avoids(client, 2, &one));

    /* However many volumes fail, they do not take the row of a silent server. */
    master_client_note_write(client, 3, &one, DFS_EUNAVAILABLE, DFS_EUNAVAILABLE);
    for (uint32_t volume_id = 10; volume_id < 1000; volume_id++)
        master_client_note_write(client, volume_id, &other, DFS_EPROTO, 0);
    assert_true(master_client_avoids(client, 4, &one));
    assert_false(master_client_avoids(client, 4, &other));
    client_end();
}

static void test_bad_masters(void **)
{
    static const char *const bad[] = {"", ",", "host", "h:99999", "127.0.0.1:80,x:0"};
    client_start("127.0.0.1:80", false);
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        char error[ASSIGN_ERROR_MAX] = "";
        struct master_client *m;
        struct master_client_options mo = {loop, http, bad[i], 5000, false};
        assert_int_equal(master_client_new(&mo, &m, error), DFS_EINVAL);
        assert_string_not_equal(error, "");
    }
    client_end();
}

static void on_called(struct master_call *, int rc, int, struct bytes)
{
    over(rc);
}

/* Makes a call whose response has these headers, and returns the expiry time afterwards. */
static uint64_t expiry_after_call_s(const char *headers)
{
    struct canned_server m;
    char response[16];
    struct master_call call = {.path = "/call", .response = response, .response_cap = sizeof response, .done = on_called};

    canned_start(&m, (struct canned_response[]){{200, headers, "{}"}}, 1);
    client_start(master_text(m.port, 0), false);
    waiting = 1;
    assert_int_equal(master_call_start(client, &call), 0);
    loop_run(loop);
    assert_int_equal(got_rc, 0);
    canned_stop(&m);
    client_end();
    return cluster_clock_expiry_s();
}

/* The master's time is in 2100, but it permits expiry only up to 2001. */
static void test_a_date_does_not_advance_expiry(void **)
{
    const char *date = "Date: Fri, 01 Jan 2100 00:00:00 GMT\r\n";
    const uint64_t limit_s = 1'000'000'000;

    cluster_clock_start(CLOCK_FOLLOWER, 0);
    assert_int_equal(expiry_after_call_s(date), 0);
    assert_in_range(expiry_after_call_s(CLOCK_HEADER ": 4102444800000000000 1000000000000000000 0\r\n"), limit_s, limit_s + 86400);
    assert_in_range(expiry_after_call_s(date), limit_s, limit_s + 86400);
    cluster_clock_start(CLOCK_UNGUARDED, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_assign),      cmocka_unit_test(test_public_url), cmocka_unit_test(test_waits_for_growth),
        cmocka_unit_test(test_next_master), cmocka_unit_test(test_waits_no_longer_than_its_time),
        cmocka_unit_test(test_no_master), cmocka_unit_test(test_refusal),
        cmocka_unit_test(test_answer_without_end), cmocka_unit_test(test_lookup), cmocka_unit_test(test_bad_masters),
        cmocka_unit_test(test_polling_ignores_retry_after), cmocka_unit_test(test_probe_ends_silence),
        cmocka_unit_test(test_failed_writes_are_avoided), cmocka_unit_test(test_a_master_that_rejects_the_key_is_left),
        cmocka_unit_test(test_a_key_that_no_master_accepts_fails_at_once),
        cmocka_unit_test(test_a_silent_server_needs_a_new_lookup),
        cmocka_unit_test(test_a_lone_reader_takes_replicas_in_turns),
        cmocka_unit_test(test_a_date_does_not_advance_expiry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
