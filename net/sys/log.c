/* Formats a line on the stack.  It reaches the kernel in one write(2), so that lines of threads never mix. */
#include "net/sys/log.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log_queue.h"
#include "net/sys/system_clock.h"
#include "net/text/ascii.h"

#define LINE_MAX_BYTES 4096u

_Atomic enum log_level log_threshold = LOG_INFO;

/* Once a file was opened its descriptor number stays the same for good (reopening is a dup3 onto it), so a thread in the
 * middle of a write never holds a closed one. */
static int log_fd = STDERR_FILENO, access_fd = -1;
static _Atomic bool access_wanted;
static char log_path[PATH_MAX]; /* "" = standard error */

static size_t write_prefix(char *line, enum log_level level, const char *file, int at)
{
    uint64_t ns = clock_system_ns();
    time_t s = (time_t)(ns / 1000000000u);
    struct tm tm = {0};
    localtime_r(&s, &tm);
    int n = snprintf(line, 128, "%c%02d%02d %02d:%02d:%02d.%06u %.40s:%d ", "DIWE"[level & 3], tm.tm_mon + 1, tm.tm_mday,
                     tm.tm_hour, tm.tm_min, tm.tm_sec, (unsigned)(ns / 1000 % 1000000), basename(file), at);
    return n > 0 ? (size_t)n : 0;
}

/* Quoted bytes of a client may hold anything: they must neither begin a new line nor control a terminal. */
static void blunt_controls(char *p, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (ascii_is_control(p[i]) && p[i] != '\t')
            p[i] = '?';
}

static void write_all(int fd, const char *p, size_t n)
{
    while (n > 0) {
        ssize_t put = write(fd, p, n);
        if (put == -1 && errno == EINTR)
            continue;
        if (put <= 0)
            return; /* nobody left to tell */
        p += put;
        n -= (size_t)put;
    }
}

static void write_line(const char *line, size_t n)
{
    write_all(__atomic_load_n(&log_fd, __ATOMIC_RELAXED), line, n);
}

static void report_dropped(uint64_t lines)
{
    char text[256];
    size_t prefix = write_prefix(text, LOG_WARNING, __FILE__, __LINE__);

    snprintf(text + prefix, sizeof text - prefix, "%" PRIu64 " log lines were dropped while the log was hanging\n", lines);
    write_line(text, strlen(text));
}

static bool had_error;

bool log_had_error(void)
{
    return __atomic_load_n(&had_error, __ATOMIC_RELAXED);
}

void log_printf(enum log_level level, const char *file, int line, const char *fmt, ...)
{
    int saved_errno = errno;
    char text[LINE_MAX_BYTES];
    size_t prefix = write_prefix(text, level, file, line);
    size_t room = sizeof text - prefix - 1; /* one for the newline */

    if (level == LOG_ERROR)
        __atomic_store_n(&had_error, true, __ATOMIC_RELAXED);
    va_list ap;
    va_start(ap, fmt);
    int n = vsnprintf(text + prefix, room, fmt, ap);
    va_end(ap);
    if (n < 0)
        n = 0;
    size_t len = (size_t)n;
    if (len >= room) {
        len = room - 1;
        memcpy(text + prefix + len - 3, "...", 3);
    }
    blunt_controls(text + prefix, len);
    text[prefix + len] = '\n';
    if (!log_queue_put(text, prefix + len + 1))
        write_line(text, prefix + len + 1);
    errno = saved_errno;
}

bool log_every(struct log_gate *gate, uint64_t interval_ms, uint64_t *suppressed)
{
    /* 0 in next_ms means "never yet", so the first message passes whatever the clock says. */
    uint64_t now = clock_mono_ms();
    uint64_t next = __atomic_load_n(&gate->next_ms, __ATOMIC_RELAXED);
    if (now < next || !__atomic_compare_exchange_n(&gate->next_ms, &next, now + interval_ms, false, __ATOMIC_RELAXED,
                                                   __ATOMIC_RELAXED)) {
        __atomic_add_fetch(&gate->swallowed, 1, __ATOMIC_RELAXED);
        return false;
    }
    uint64_t swallowed = __atomic_exchange_n(&gate->swallowed, 0, __ATOMIC_RELAXED);
    if (suppressed != NULL)
        *suppressed = swallowed;
    return true;
}

static int open_log(const char *path)
{
    if (strcmp(path, "-") == 0)
        return fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    return open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
}

static int open_as(int *kept, const char *path)
{
    int fd = open_log(path);
    if (fd == -1)
        return dfs_err_from_errno(errno);
    int current = __atomic_load_n(kept, __ATOMIC_RELAXED);
    if (current == STDERR_FILENO || current == -1) {
        __atomic_store_n(kept, fd, __ATOMIC_RELAXED);
        return 0;
    }
    int rc = dup3(fd, current, O_CLOEXEC) == -1 ? dfs_err_from_errno(errno) : 0;
    close(fd);
    return rc;
}

int log_open(const char *path)
{
    int rc = open_as(&log_fd, path);

    if (rc == 0)
        snprintf(log_path, sizeof log_path, "%s", path);
    return rc;
}

/* After a failure the lines go on into the previous file. */
static void reopen(void)
{
    if (log_path[0] != '\0')
        (void)open_as(&log_fd, log_path);
}

int log_start_thread(void)
{
    return log_queue_start((struct log_queue_ops){write_line, report_dropped, reopen});
}

int log_access_open(const char *path)
{
    int rc = 0;

    /* The descriptor is never closed: another thread may be about to write to it. */
    if (path[0] != '\0' || access_wanted)
        rc = open_as(&access_fd, path[0] != '\0' ? path : "/dev/null");
    if (rc == 0)
        access_wanted = path[0] != '\0';
    return rc;
}

bool log_access_is_open(void)
{
    return access_wanted;
}

void log_access(const char *line, size_t n)
{
    write_all(__atomic_load_n(&access_fd, __ATOMIC_RELAXED), line, n);
}
