/* Handshake slots: who gets one, who is next, and on which threads the steps run. */
#include <arpa/inet.h>
#include <pthread.h>
#include <string.h>
#include "tests/unit/net/unit.h"

#include "net/ip_quota.h"
#include "net/sys/rand.h"
#include "net/tls/handshake_slots.h"

struct client {
    struct handshake_slot handshake_slot;
    struct work step;
    char thread[16]; /* "": its step has not run */
};

static struct client clients[2 * HANDSHAKE_SLOTS];
static size_t client_count;

static void note_thread(struct work *step)
{
    struct client *c = CONTAINER_OF(step, struct client, step);
    pthread_getname_np(pthread_self(), c->thread, sizeof c->thread);
}

static struct client *client_at(const char *address)
{
    struct client *c = &clients[client_count++];
    struct sockaddr_storage from = {.ss_family = AF_INET};

    if (inet_pton(AF_INET, address, &((struct sockaddr_in *)&from)->sin_addr) != 1) {
        from.ss_family = AF_INET6;
        assert_int_equal(inet_pton(AF_INET6, address, &((struct sockaddr_in6 *)&from)->sin6_addr), 1);
    }
    *c = (struct client){.step.run = note_thread};
    handshake_slot_init(&c->handshake_slot, &from, &c->step);
    return c;
}

/* The last of them. */
static struct client *come(const char *address, size_t n)
{
    for (size_t i = 0; i < n; i++)
        assert_int_equal(handshake_slot_submit(&client_at(address)->handshake_slot), HANDSHAKE_SUBMITTED);
    return &clients[client_count - 1];
}

static bool sits(const struct client *c)
{
    return c->handshake_slot.state == HANDSHAKE_ACTIVE;
}

static int start(void **)
{
    client_count = 0;
    return handshake_slots_start();
}

static int all_leave(void **)
{
    handshake_slots_stop();
    for (size_t i = 0; i < client_count; i++)
        if (!handshake_slot_cancel(&clients[i].handshake_slot))
            handshake_slot_release(&clients[i].handshake_slot);
    return 0;
}

static void test_a_client_over_its_limit_leaves_room(void **)
{
    struct client *last = come("192.0.2.1", HANDSHAKE_SLOTS_OVER_QUOTA);
    assert_false(handshake_slot_is_contended(&last->handshake_slot));
    struct client *beyond = come("::ffff:192.0.2.1", 1), *other = come("192.0.2.2", 1);
    assert_true(handshake_slot_is_contended(&last->handshake_slot));
    assert_false(handshake_slot_is_contended(&other->handshake_slot));
    handshake_slots_stop();
    assert_string_equal(last->thread, "tls-lowprio");
    assert_string_equal(beyond->thread, "");
    assert_string_equal(other->thread, "tls-hello");
}

static void test_a_peer_keeps_its_priority(void **)
{
    struct sockaddr_storage peer = {.ss_family = AF_INET};

    assert_int_equal(inet_pton(AF_INET, "198.51.100.1", &((struct sockaddr_in *)&peer)->sin_addr), 1);
    ip_quota_exempt(&peer);
    struct client *last = come("198.51.100.1", 2 * HANDSHAKE_QUOTA);
    handshake_slots_stop();
    assert_string_equal(last->thread, "tls-hello");
}

static void test_who_is_next(void **)
{
    come("2001:db8::1", HANDSHAKE_SLOTS_OVER_QUOTA);
    struct client *older = come("2001:db8::2", 1), *newer = come("2001:db8::3", 1), *gone = come("2001:db8::4", 1);
    struct client *of_few = come("2001:db8:1::1", HANDSHAKE_QUOTA + 1);
    assert_true(handshake_slot_cancel(&gone->handshake_slot));
    assert_false(sits(of_few));
    for (size_t i = 0; i <= HANDSHAKE_QUOTA; i++)
        handshake_slot_release(&clients[i].handshake_slot);
    assert_true(sits(of_few) && !sits(newer));
    handshake_slot_release(&of_few->handshake_slot);
    assert_true(sits(newer) && !sits(older) && !sits(gone));
    assert_false(handshake_slot_cancel(&newer->handshake_slot));
}

static void test_many_addresses_and_no_threads(void **)
{
    char address[32];

    handshake_slots_stop();
    for (unsigned i = 0; i <= HANDSHAKE_SLOTS; i++) {
        snprintf(address, sizeof address, "2001:db8:%x::", i);
        assert_int_equal(handshake_slot_submit(&client_at(address)->handshake_slot),
                         i < HANDSHAKE_SLOTS ? HANDSHAKE_RUN_HERE : HANDSHAKE_REJECTED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_client_over_its_limit_leaves_room, start, all_leave),
        cmocka_unit_test_setup_teardown(test_a_peer_keeps_its_priority, start, all_leave),
        cmocka_unit_test_setup_teardown(test_who_is_next, start, all_leave),
        cmocka_unit_test_setup_teardown(test_many_addresses_and_no_threads, start, all_leave),
    };
    rand_seed_for_tests(1); /* with which these addresses do not share a row */
    return cmocka_run_group_tests(tests, NULL, NULL);
}
