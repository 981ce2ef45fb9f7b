/* Preloaded into dfs by the benchmarks that slow their disks down: from a given moment on, its clocks and timeouts are slowed as
 * much. The file that SLOW_CLOCK names has a struct pace; tests/bench/slow_clock.py writes it.  A timeout that began before that
 * moment ends too early.  The kernel's own timers are not affected. */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S INT64_C(1000000000)

/* Returns the function that this library replaces. */
#define NEXT(name)                                                                                                                 \
    ({                                                                                                                             \
        static __typeof__(name) *next_;                                                                                            \
                                                                                                                                   \
        if (next_ == NULL)                                                                                                         \
            next_ = (__typeof__(name) *)dlsym(RTLD_NEXT, #name);                                                                   \
        next_;                                                                                                                     \
    })

/* Times are those of the real CLOCK_MONOTONIC. */
struct pace {
    int64_t slow_from_ns;
    int64_t factor;
    int64_t wall_ahead_ns;
};

static const volatile struct pace *shared;

static void map_pace(void)
{
    const char *path = getenv("SLOW_CLOCK");
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;

    shared = mmap(NULL, sizeof *shared, PROT_READ, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED)
        abort();
    close(fd);
}

static const volatile struct pace *pace(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, map_pace);
    return shared;
}

static int64_t ns_of(const struct timespec *t)
{
    return t->tv_sec * NS_PER_S + t->tv_nsec;
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
}

static int64_t real_ns(clockid_t id)
{
    struct timespec t;

    NEXT(clock_gettime)(id, &t);
    return ns_of(&t);
}

static int64_t factor(void)
{
    return real_ns(CLOCK_MONOTONIC) >= pace()->slow_from_ns ? pace()->factor : 1;
}

/* All clocks come from one reading, so that none of them can go back. */
static int64_t slowed_ns(clockid_t id)
{
    int64_t ns = real_ns(CLOCK_MONOTONIC), from_ns = pace()->slow_from_ns;

    if (ns > from_ns)
        ns = from_ns + (ns - from_ns) / pace()->factor;
    return id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE ? ns + pace()->wall_ahead_ns : ns;
}

/* At least 1, because 0 would disarm a timer. */
static int64_t real_duration_ns(int64_t ns)
{
    return ns <= 0 ? 1 : ns * factor();
}

static int real_timeout_ms(int ms)
{
    int64_t real_ms = ms > 0 ? ms * factor() : ms;

    return real_ms < INT_MAX ? (int)real_ms : INT_MAX;
}

int clock_gettime(clockid_t id, struct timespec *t)
{
    if (id < 0 || id == CLOCK_PROCESS_CPUTIME_ID || id == CLOCK_THREAD_CPUTIME_ID)
        return NEXT(clock_gettime)(id, t);
    *t = timespec_of(slowed_ns(id));
    return 0;
}

int epoll_wait(int fd, struct epoll_event *events, int count, int ms)
{
    return NEXT(epoll_wait)(fd, events, count, real_timeout_ms(ms));
}

int poll(struct pollfd *fds, nfds_t count, int ms)
{
    return NEXT(poll)(fds, count, real_timeout_ms(ms));
}

int nanosleep(const struct timespec *duration, struct timespec *rest)
{
    struct timespec real = timespec_of(real_duration_ns(ns_of(duration)));
    int rc = NEXT(nanosleep)(&real, &real);

    if (rc == -1 && rest != NULL)
        *rest = timespec_of(ns_of(&real) / factor());
    return rc;
}

int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock, clockid_t id, const struct timespec *end)
{
    struct timespec real_end = timespec_of(real_ns(id) + real_duration_ns(ns_of(end) - slowed_ns(id)));

    return NEXT(pthread_cond_clockwait)(cond, lock, id, &real_end);
}

/* The timers of dfs fire once, and none is on the wall clock. */
int timerfd_settime(int fd, int flags, const struct itimerspec *timer, struct itimerspec *old)
{
    struct itimerspec real = *timer;
    int64_t ns = ns_of(&timer->it_value);

    if (ns != 0)
        real.it_value = timespec_of(real_duration_ns((flags & TFD_TIMER_ABSTIME) != 0 ? ns - slowed_ns(CLOCK_BOOTTIME) : ns));
    return NEXT(timerfd_settime)(fd, 0, &real, old);
}
