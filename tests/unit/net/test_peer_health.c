/* For how long a client avoids a target that has failed. */
#include "tests/unit/net/unit.h"

#include "net/client/peer_health.h"

#define GROWING ((struct backoff){.first_ms = 20000, .limit_ms = 80000})
#define FIXED   ((struct backoff){.first_ms = 5000, .limit_ms = 5000})

static struct peer_health health;
static struct addr server;

static int set_up(void **)
{
    health = (struct peer_health){0};
    return addr_parse(BYTES_LIT("127.0.0.1:8080"), &server);
}

/* Fails at that time, and returns when the pause ends. */
static uint64_t fail_for(uint64_t key, struct backoff pause, uint64_t now_ms, uint64_t expected_ms)
{
    peer_health_note_failure(&health, key, pause, now_ms);
    assert_true(peer_health_is_avoided(&health, key, now_ms + expected_ms - 1));
    assert_false(peer_health_is_avoided(&health, key, now_ms + expected_ms));
    return now_ms + expected_ms;
}

static void test_relapses_lengthen_the_pause_up_to_its_limit(void **)
{
    uint64_t key = peer_key_of_server(&server), now_ms = 1000;

    fail_for(key, GROWING, now_ms, 20000);
    now_ms = fail_for(key, GROWING, now_ms + 1, 20000); /* requests that fail together are no relapse */
    now_ms = fail_for(key, GROWING, now_ms, 40000);
    for (int i = 0; i < 40; i++)
        now_ms = fail_for(key, GROWING, now_ms, 80000);
    now_ms = fail_for(key, GROWING, now_ms + 20000, 20000);
    for (int i = 0; i < 3; i++)
        now_ms = fail_for(peer_key_of_volume(7), FIXED, now_ms, 5000);
}

static void test_a_success_ends_the_pause_and_the_history(void **)
{
    uint64_t key = peer_key_of_server(&server), now_ms = fail_for(key, GROWING, 1000, 20000);

    assert_true(peer_health_has_failed(&health, key) && peer_health_is_distrusted(&health, &server, now_ms));
    fail_for(key, GROWING, now_ms, 40000);
    assert_true(peer_health_has_silent(&health, now_ms + 39999));
    peer_health_note_success(&health, key);
    assert_false(peer_health_has_failed(&health, key) || peer_health_is_distrusted(&health, &server, now_ms));
    assert_false(peer_health_has_silent(&health, now_ms));
    fail_for(key, GROWING, now_ms, 20000);
}

static void test_volumes_and_shards_leave_a_server_its_row(void **)
{
    uint64_t now_ms = fail_for(peer_key_of_server(&server), GROWING, 1000, 20000);

    for (uint32_t i = 1; i < 10 * PEER_HEALTH_ROWS; i++) {
        fail_for(peer_key_of_volume(i), FIXED, now_ms + i, 5000);
        fail_for(peer_key_of_shard(i, i % 14), FIXED, now_ms + i, 5000);
    }
    assert_true(peer_health_is_distrusted(&health, &server, now_ms));
    assert_false(peer_health_has_silent(&health, now_ms));
}

/* A silent holder has one shard of each of many sets. */
static void test_hundreds_of_shards_are_remembered(void **)
{
    uint32_t remembered = 0;

    for (uint32_t set = 1; set <= 700; set++)
        fail_for(peer_key_of_shard(set, set % 14), FIXED, 1000, 5000);
    for (uint32_t set = 1; set <= 700; set++) {
        remembered += peer_health_is_avoided(&health, peer_key_of_shard(set, set % 14), 1000);
        assert_false(peer_health_has_failed(&health, peer_key_of_shard(set, set % 14 + 1)));
    }
    assert_in_range(remembered, 680, 700);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_relapses_lengthen_the_pause_up_to_its_limit, set_up),
        cmocka_unit_test_setup(test_a_success_ends_the_pause_and_the_history, set_up),
        cmocka_unit_test_setup(test_volumes_and_shards_leave_a_server_its_row, set_up),
        cmocka_unit_test_setup(test_hundreds_of_shards_are_remembered, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
