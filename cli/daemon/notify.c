/* Sends readiness, status and watchdog notifications to systemd, and holds the roll call that the watchdog depends on. */
#include "cli/daemon/notify.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/log.h"
#include "net/sys/own_fault.h"
#include "net/sys/thread.h"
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
    static _Atomic int fd = -1;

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

static void end_period(const struct watchdog *w, const char *silent)
{
    if (silent[0] != '\0')
        log_error("thread '%s' is not responding%s", silent,
                  w->pings ? ": unless it recovers, the systemd watchdog will kill this process" : "");
    else if (w->pings)
        notify("WATCHDOG=1");
}

/* Publishes the result of a tick, and waits for the next.  Returns false if the thread is to end. */
static bool rest(struct watchdog *w, const char *silent, uint32_t ms)
{
    struct timespec deadline = thread_deadline(ms);

    pthread_mutex_lock(&w->lock);
    snprintf(w->silent, sizeof w->silent, "%s", silent);
    while (!w->is_stopping && thread_wait(&w->wake, &w->lock, &deadline) == 0)
        continue;
    bool goes_on = !w->is_stopping;

    pthread_mutex_unlock(&w->lock);
    return goes_on;
}

static void *watchdog_main(void *arg)
{
    struct watchdog *w = arg;
    uint64_t elapsed_ms = w->period_ms;
    uint32_t tick_ms = 0;

    pthread_setname_np(pthread_self(), "dfs-watchdog");
    for (;;) {
        struct roll_call_result late = roll_call_tick(tick_ms);
        bool is_amiss = own_fault_tick(late.has_stopped ? late.name : "", tick_ms) || late.waited_ms > 0;
        const char *silent = late.has_stopped || late.waited_ms >= w->period_ms ? late.name : "";

        cpu_shortage_tick();
        elapsed_ms += tick_ms;
        if (elapsed_ms >= w->period_ms) {
            elapsed_ms = 0;
            end_period(w, silent);
        }
        tick_ms = (uint32_t)min_u64(is_amiss ? ALERT_TICK_MS : TICK_MS, w->period_ms - elapsed_ms);
        if (!rest(w, silent, tick_ms))
            return NULL;
    }
}

static uint64_t number_of(const char *variable)
{
    const char *text = getenv(variable);
    uint64_t n;

    return text != NULL && bytes_u64(bytes_str(text), &n) ? n : 0;
}

void watchdog_start(struct watchdog *w)
{
    uint64_t watched = number_of("WATCHDOG_PID");

    w->period_ms = number_of("WATCHDOG_USEC") / 1000 / PINGS_PER_TIMEOUT;
    w->pings = w->period_ms != 0 && (watched == 0 || watched == (uint64_t)getpid());
    if (!w->pings)
        w->period_ms = DEFAULT_PERIOD_MS;
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->wake, NULL);
    int rc = thread_start(&w->thread, watchdog_main, w);

    w->is_running = rc == 0;
    if (rc != 0)
        log_error("the watchdog does not run: %s", dfs_err_text(rc));
}

bool watchdog_find_silent(struct watchdog *w, char name[ROLL_CALL_NAME_BYTES])
{
    pthread_mutex_lock(&w->lock);
    memcpy(name, w->silent, sizeof w->silent);
    pthread_mutex_unlock(&w->lock);
    return name[0] != '\0';
}

void watchdog_release(struct watchdog *w)
{
    if (!w->is_running)
        return;
    pthread_mutex_lock(&w->lock);
    w->is_stopping = true;
    pthread_cond_signal(&w->wake);
    pthread_mutex_unlock(&w->lock);
    pthread_join(w->thread, NULL);
    pthread_cond_destroy(&w->wake);
    pthread_mutex_destroy(&w->lock);
    w->is_running = false;
}
