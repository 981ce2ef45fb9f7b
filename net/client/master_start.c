/* Probes the masters' ports, and polls their findings. */
#include "net/client/master_start.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "net/client/master_survey.h"
#include "net/health/advice.h"
#include "net/health/findings.h"
#include "net/sys/clock.h"
#include "net/sys/sock.h"

#define PORT_PATIENCE_MS    4000u /* a wrong address fails after so long */
#define SERVICE_PATIENCE_MS 10000u
#define KEY_PATIENCE_MS     4000u /* a daemon looks for a local key twice in this time */
#define QUIET_MS            2000u /* a cluster that starts is ready by then */
#define POLL_MS             100u
#define CONNECT_MS          200
#define SURVEY_MS           2000u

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

/* ---- the service ---- */

static bool is_kind(const json_t *finding, enum finding_kind kind)
{
    return strcmp(survey_text(finding, "Kind"), finding_kind_name(kind)) == 0;
}

/* The finding that no volume server is online names no server. */
static const json_t *find_obstacle(const json_t *health)
{
    const json_t *findings = json_object_get(health, "Findings");

    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *f = json_array_get(findings, i);

        if (is_kind(f, FINDING_NO_LEADER) || (is_kind(f, FINDING_SERVER_DOWN) && survey_text(f, "Server")[0] == '\0'))
            return f;
    }
    return NULL;
}

static void say_obstacle(const char *tool, const json_t *finding)
{
    char line[2 * FINDING_TEXT_MAX + 100];

    snprintf(line, sizeof line, "dfs %s: waiting: %s %s", tool, survey_text(finding, "What"), survey_text(finding, "Advice"));
    advice_print(stderr, line, strlen(line));
    fputc('\n', stderr);
}

void masters_await_service(const char *tool, const char *masters, struct sync_client *c)
{
    struct found_master master = {0};
    uint64_t began_ms = clock_mono_ms();
    bool is_waiting = survey_find_master(masters, SURVEY_MS, false, &master) == 0;
    bool has_said = false;

    while (is_waiting) {
        json_t *health = sync_get_json(c, &master.addr, "/cluster/health", NULL);
        const json_t *obstacle = find_obstacle(health);
        uint64_t waited_ms = clock_mono_ms() - began_ms;

        if (obstacle != NULL && !has_said && waited_ms >= QUIET_MS) {
            say_obstacle(tool, obstacle);
            has_said = true;
        }
        if (obstacle != NULL)
            masters_note_start();
        is_waiting = (obstacle != NULL || (health == NULL && masters_may_reopen() && servers_all_refuse(master.name))) &&
                     waited_ms < SERVICE_PATIENCE_MS;
        json_decref(health);
        if (is_waiting)
            clock_sleep_ms(POLL_MS);
    }
    json_decref(master.status);
}
