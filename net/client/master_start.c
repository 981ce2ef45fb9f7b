/* Probes the masters' ports, and keeps the deadlines of a start. */
#include "net/client/master_start.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "net/addr.h"
#include "net/sys/clock.h"
#include "net/sys/sock.h"

#define PORT_PATIENCE_MS 4000u /* a wrong address fails after so long */
#define KEY_PATIENCE_MS  4000u /* a daemon looks for a local key twice in this time */
#define POLL_MS          100u
#define CONNECT_MS       200

/* ---- the port ---- */

/* An address that is silent may be that of a distant master. */
static bool refuses(const union addr_socket *to)
{
    struct sockaddr_storage peer;
    struct pollfd p = {.fd = sock_connect(&to->any, addr_socket_len(to)), .events = POLLOUT};

    if (p.fd == -1)
        return true;
    bool has_failed = poll(&p, 1, CONNECT_MS) == 1 && sock_other_name(p.fd, &peer) == -1;

    sock_drop(p.fd);
    return has_failed;
}

/* Waiting does not help an entry that is invalid or does not resolve. */
static int needs_no_wait(struct bytes entry, void *)
{
    struct addr_sockets sockets;
    struct addr a;

    if (addr_parse(entry, &a) != 0 || addr_look_up(&a) != 0 || addr_sockets(&a, false, &sockets) != 0)
        return 1;
    for (uint32_t i = 0; i < sockets.count; i++)
        if (!refuses(&sockets.v[i]))
            return 1;
    return 0;
}

bool servers_all_refuse(const char *addresses)
{
    return addr_list_each(bytes_str(addresses), needs_no_wait, NULL) == 0;
}

bool server_await_port(const char *what, const char *addresses, uint32_t timeout_ms)
{
    uint64_t patience_ms = PORT_PATIENCE_MS;

    if (timeout_ms != 0 && timeout_ms < patience_ms)
        patience_ms = timeout_ms;
    uint64_t until_ms = clock_mono_ms() + patience_ms;

    if (!servers_all_refuse(addresses))
        return true;
    if (isatty(STDERR_FILENO))
        fprintf(stderr, "dfs: waiting for %s to start at %s\n", what, addresses);
    do
        clock_sleep_ms(POLL_MS);
    while (clock_mono_ms() < until_ms && servers_all_refuse(addresses));
    return clock_mono_ms() < until_ms;
}

static _Atomic uint64_t reopens_until_ms; /* 0 in a daemon, and if the masters' ports were never open */

void masters_note_start(void)
{
    if (reopens_until_ms != 0)
        reopens_until_ms = clock_mono_ms() + PORT_PATIENCE_MS;
}

bool masters_may_reopen(void)
{
    return clock_mono_ms() < reopens_until_ms;
}

/* ---- the key ---- */

static _Atomic uint64_t admits_until_ms; /* UINT64_MAX until the first rejection */

void masters_expect_local_key(void)
{
    admits_until_ms = UINT64_MAX;
}

bool masters_may_admit_soon(void)
{
    atomic_compare_exchange_strong(&admits_until_ms, &(uint64_t){UINT64_MAX}, clock_mono_ms() + KEY_PATIENCE_MS);
    return clock_mono_ms() < admits_until_ms;
}

static bool (*_Atomic key_finder)(void);

void masters_set_key_finder(bool (*fn)(void))
{
    key_finder = fn;
}

bool masters_find_late_key(void)
{
    bool (*find)(void) = atomic_exchange(&key_finder, NULL);
    bool is_found = find != NULL && find();

    if (find != NULL && !is_found)
        key_finder = find;
    return is_found;
}

void masters_await_port(const char *masters, uint32_t timeout_ms)
{
    static bool was_called;

    if (was_called)
        return;
    was_called = true;
    if (server_await_port("a master", masters, timeout_ms))
        reopens_until_ms = clock_mono_ms() + PORT_PATIENCE_MS;
    (void)masters_find_late_key();
}
