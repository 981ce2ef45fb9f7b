/* Lookups follow the name server while it works, and do not wait for it when it hangs. */
#include "tests/unit/net/unit.h"

#include <dlfcn.h>
#include <netdb.h>
#include <stdatomic.h>

#include "needle/err.h"
#include "net/name_cache.h"
#include "net/sys/clock.h"

#define NAMES       20u
#define HANG_MAX_MS 30000u /* so that a lookup which waits makes the test fail, and not hang */

static _Atomic(const char *) response; /* for every name; NULL: `failure` */
static atomic_int failure;
static _Atomic uint64_t hangs_until_ms;
static atomic_uint queries;

int getaddrinfo(const char *, const char *service, const struct addrinfo *hints, struct addrinfo **out)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    queries++;
    while (clock_mono_ms() < hangs_until_ms)
        clock_sleep_ms(1);
    const char *address = response;

    return address != NULL ? real(address, service, hints, out) : failure;
}

/* The addresses, or the text of the error. */
static const char *look_up(int (*how)(struct addr *a), const char *name)
{
    static struct addr a;

    a = (struct addr){0};
    snprintf(a.host, sizeof a.host, "%s", name);
    int rc = how(&a);

    return rc == 0 ? a.host : dfs_err_text(rc);
}

/* A query on a busy machine may outlast the caller's patience, and then serves a later lookup. */
static void await_result(const char *name, const char *wanted)
{
    for (int i = 0; i < 10000 && strcmp(look_up(addr_look_up_briefly, name), wanted) != 0; i++)
        clock_sleep_ms(1);
    assert_string_equal(look_up(addr_look_up_briefly, name), wanted);
}

static void an_address_lasts_until_the_name_server_contradicts_it(void **)
{
    response = "192.0.2.1";
    assert_string_equal(look_up(addr_look_up, "moving"), "192.0.2.1");
    response = "192.0.2.2";
    await_result("moving", "192.0.2.2");
    failure = EAI_AGAIN;
    response = NULL;
    assert_string_equal(look_up(addr_look_up, "moving"), "192.0.2.2");
    assert_string_equal(look_up(addr_look_up, "other"), dfs_err_text(DFS_EAGAIN));
    for (int i = 0; i < 2; i++) {
        failure = i == 0 ? EAI_SYSTEM : EAI_FAIL;
        assert_string_equal(look_up(addr_look_up, "moving"), "192.0.2.2");
        assert_string_equal(look_up(addr_look_up, "other"), dfs_err_text(DFS_ENOTFOUND));
    }
    failure = EAI_NONAME;
    await_result("moving", dfs_err_text(DFS_ENOTFOUND));
}

static void known_names_wait_once_for_a_hanging_name_server(void **)
{
    char names[NAMES][16];

    response = "192.0.2.3";
    for (uint32_t i = 0; i < NAMES; i++) {
        snprintf(names[i], sizeof names[i], "node%u", i);
        assert_string_equal(look_up(addr_look_up, names[i]), "192.0.2.3");
    }
    hangs_until_ms = clock_mono_ms() + HANG_MAX_MS;
    queries = 0;
    uint32_t waits = 0;

    for (uint32_t i = 0; i < 3 * NAMES; i++) {
        uint64_t began_ms = clock_mono_ms();

        assert_string_equal(look_up(addr_look_up, names[i % NAMES]), "192.0.2.3");
        waits += clock_mono_ms() - began_ms >= NAME_PATIENCE_MS / 2;
    }
    assert_in_range(waits, 0, NAMES / 4); /* each stall of the machine looks like one more */
    assert_true(queries <= NAMES);
    assert_string_equal(look_up(addr_look_up_briefly, "unknown"), dfs_err_text(DFS_EAGAIN));
    response = "192.0.2.4";
    hangs_until_ms = 0;
    await_result("unknown", "192.0.2.4");
    await_result(names[0], "192.0.2.4");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_address_lasts_until_the_name_server_contradicts_it),
        cmocka_unit_test(known_names_wait_once_for_a_hanging_name_server),
    };
    return cmocka_run_group_tests_name("name cache", tests, NULL, NULL);
}
