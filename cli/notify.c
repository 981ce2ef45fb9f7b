/* Sends readiness, status and watchdog notifications to systemd, and holds the roll call that the watchdog depends on. */
#include "cli/notify.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "net/sys/log.h"
#include "net/sys/own_fault.h"
#include "net/text/ascii.h"

#define PINGS_PER_TIMEOUT 4u
#define DEFAULT_PERIOD_MS 5000u
#define TICK_MS           1000u
#define ALERT_TICK_MS     250u /* while something is amiss, so that its end is noticed soon */

static void send_to(const char *path, const char *text)
{
    static const struct timeval timeout = {.tv_sec = 1};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t n = strnlen(path, sizeof to.sun_path);
    /* Stays open, so that a server that has run out of descriptors can still report that it is alive. */
    static int fd = -1;

    memcpy(to.sun_path, path, n);
    if (path[0] == '@')
        to.sun_path[0] = '\0';
    if (fd == -1)
        fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd == -1 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == -1 ||
        sendto(fd, text, strlen(text), 0, (struct sockaddr *)&to, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n)) == -1)
        log_warning("cannot notify systemd at '%s': %m", path);
}

void notify(const char *fmt, ...)
{
    const char *path = getenv("NOTIFY_SOCKET");
    char text[1024];
    va_list ap;

    if (path == NULL || path[0] == '\0')
        return;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    send_to(path, text);
}

static void end_period(struct watchdog *w)
{
    w->elapsed_ms = 0;
    if (w->silent[0] != '\0')
        log_error("thread '%s' is not responding%s", w->silent,
                  w->pings ? ": unless it recovers, the systemd watchdog will kill this process" : "");
    else if (w->pings)
        notify("WATCHDOG=1");
}

static void on_tick(void *arg)
{
    struct watchdog *w = arg;
    struct roll_call_result late = roll_call_tick(w->tick_ms);
    bool is_amiss = own_fault_tick(late.has_stopped ? late.name : "", w->tick_ms) || late.waited_ms > 0;

    snprintf(w->silent, sizeof w->silent, "%s", late.has_stopped || late.waited_ms >= w->period_ms ? late.name : "");
    w->elapsed_ms += w->tick_ms;
    if (w->elapsed_ms >= w->period_ms)
        end_period(w);
    w->tick_ms = (uint32_t)min_u64(is_amiss ? ALERT_TICK_MS : TICK_MS, w->period_ms - w->elapsed_ms);
    loop_timer_set(&w->timer, w->tick_ms);
}

static uint64_t number_of(const char *variable)
{
    const char *text = getenv(variable);
    uint64_t n;

    return text != NULL && bytes_u64(bytes_str(text), &n) ? n : 0;
}

void watchdog_start(struct watchdog *w, struct loop *loop)
{
    uint64_t watched = number_of("WATCHDOG_PID");

    w->period_ms = number_of("WATCHDOG_USEC") / 1000 / PINGS_PER_TIMEOUT;
    w->pings = w->period_ms != 0 && (watched == 0 || watched == (uint64_t)getpid());
    if (!w->pings)
        w->period_ms = DEFAULT_PERIOD_MS;
    w->elapsed_ms = w->period_ms;
    loop_timer_init(&w->timer, loop, on_tick, w);
    loop_timer_set(&w->timer, 0);
}

void watchdog_release(struct watchdog *w)
{
    loop_timer_release(&w->timer);
}
