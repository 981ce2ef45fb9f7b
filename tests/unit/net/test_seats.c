/* Seats for handshakes: who gets one, who is next, and on which threads the steps run. */
#include <arpa/inet.h>
#include <pthread.h>
#include <string.h>
#include "tests/unit/net/unit.h"

#include "net/sys/rand.h"
#include "net/tls/seats.h"

struct client {
    struct seat seat;
    struct work step;
    char thread[16]; /* "": its step has not run */
};

static struct client clients[2 * SEATS];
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
    seat_init(&c->seat, &from, &c->step);
    return c;
}

/* The last of them. */
static struct client *come(const char *address, size_t n)
{
    for (size_t i = 0; i < n; i++)
        assert_int_equal(seat_step(&client_at(address)->seat), SEAT_SUBMITTED);
    return &clients[client_count - 1];
}

static bool sits(const struct client *c)
{
    return c->seat.state == SEAT_TAKEN;
}

static int start(void **state)
{
    (void)state;
    client_count = 0;
    return seats_start();
}

static int all_leave(void **state)
{
    (void)state;
    seats_stop();
    for (size_t i = 0; i < client_count; i++)
        if (!seat_withdraw(&clients[i].seat))
            seat_leave(&clients[i].seat);
    return 0;
}

static void test_a_crowd_leaves_room(void **state)
{
    (void)state;
    struct client *last = come("192.0.2.1", SEATS_FOR_CROWDS);
    assert_false(seat_is_wanted(&last->seat));
    struct client *beyond = come("::ffff:192.0.2.1", 1), *other = come("192.0.2.2", 1);
    assert_true(seat_is_wanted(&last->seat));
    assert_false(seat_is_wanted(&other->seat));
    seats_stop();
    assert_string_equal(last->thread, "tls-crowd");
    assert_string_equal(beyond->thread, "");
    assert_string_equal(other->thread, "tls-hello");
}

static void test_who_is_next(void **state)
{
    (void)state;
    come("2001:db8::1", SEATS_FOR_CROWDS);
    struct client *older = come("2001:db8::2", 1), *newer = come("2001:db8::3", 1), *gone = come("2001:db8::4", 1);
    struct client *of_few = come("2001:db8:1::1", SEATS_RATION + 1);
    assert_true(seat_withdraw(&gone->seat));
    assert_false(sits(of_few));
    for (size_t i = 0; i <= SEATS_RATION; i++)
        seat_leave(&clients[i].seat);
    assert_true(sits(of_few) && !sits(newer));
    seat_leave(&of_few->seat);
    assert_true(sits(newer) && !sits(older) && !sits(gone));
    assert_false(seat_withdraw(&newer->seat));
}

static void test_many_addresses_and_no_threads(void **state)
{
    char address[32];

    (void)state;
    seats_stop();
    for (unsigned i = 0; i <= SEATS; i++) {
        snprintf(address, sizeof address, "2001:db8:%x::", i);
        assert_int_equal(seat_step(&client_at(address)->seat), i < SEATS ? SEAT_RUN_HERE : SEAT_REFUSED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_crowd_leaves_room, start, all_leave),
        cmocka_unit_test_setup_teardown(test_who_is_next, start, all_leave),
        cmocka_unit_test_setup_teardown(test_many_addresses_and_no_threads, start, all_leave),
    };
    rand_seed_for_tests(1); /* with which these addresses do not share a row */
    return cmocka_run_group_tests(tests, NULL, NULL);
}
