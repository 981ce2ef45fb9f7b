/* Clocks and sleeps. */
#include <semaphore.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <unistd.h>

#include "tests/sim/preload.h"

#define WALL_LEAST_NS (1000000000 * SEC) /* a smaller time is one of a monotonic clock */
#define FAR_FUTURE_S  INT64_C(9000000000)
#define CLOCK_READ_NS US

static thread_local uint64_t reading_ended_ns __attribute__((tls_model("initial-exec")));

static uint64_t wall_offset_ns(void)
{
    const struct host *host = self->process->host;

    return WALL_START_NS + (uint64_t)(host != NULL ? host->clock_offset_ns : 0);
}

static struct timespec timespec_of(uint64_t ns)
{
    return (struct timespec){(time_t)(ns / SEC), (long)(ns % SEC)};
}

uint64_t ns_of(const struct timespec *t)
{
    return (uint64_t)(t->tv_sec < FAR_FUTURE_S ? t->tv_sec : FAR_FUTURE_S) * SEC + (uint64_t)t->tv_nsec;
}

uint64_t deadline_of(const struct timespec *t)
{
    uint64_t ns = ns_of(t);

    if (ns < WALL_LEAST_NS)
        return ns;
    return ns > wall_offset_ns() ? ns - wall_offset_ns() : 0;
}

struct timespec wall_time(void)
{
    return timespec_of(world->now_ns + wall_offset_ns());
}

/* For a clock of pthread_getcpuclockid(), whose id has the complement of the thread's id above its lowest three bits. */
static uint64_t cpu_ns_of_thread(clockid_t id)
{
    for (const struct thread *t = self->process->threads; t != NULL; t = t->next)
        if (t->tid == ~(id >> 3))
            return t->cpu_ns;
    return 0;
}

EXPORT int clock_gettime(clockid_t id, struct timespec *t)
{
    if (self == NULL)
        return REAL(clock_gettime)(id, t);
    spend(0, __func__);
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)
        *t = wall_time();
    else if (id == CLOCK_THREAD_CPUTIME_ID || id == CLOCK_PROCESS_CPUTIME_ID)
        *t = timespec_of(self->cpu_ns + world->now_ns - world->turn_began_ns);
    else if (id < 0)
        *t = timespec_of(cpu_ns_of_thread(id));
    else
        *t = timespec_of(world->now_ns);
    if (is_simulated())
        reading_ended_ns = world->now_ns += CLOCK_READ_NS;
    return 0;
}

/* Python reads the clock before it takes any lock, and how many it takes depends on its compiled files and on the buffering of its
 * output.  Such a reading is therefore free. */
EXPORT int sem_trywait(sem_t *semaphore)
{
    if (is_simulated() && reading_ended_ns == world->now_ns)
        world->now_ns -= CLOCK_READ_NS;
    reading_ended_ns = 0;
    return REAL(sem_trywait)(semaphore);
}

EXPORT int gettimeofday(struct timeval *out, void *)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    TIMESPEC_TO_TIMEVAL(out, &t);
    return 0;
}

EXPORT time_t time(time_t *out)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    if (out != NULL)
        *out = t.tv_sec;
    return t.tv_sec;
}

EXPORT int getrusage(__rusage_who_t who, struct rusage *out)
{
    if (self == NULL)
        return REAL(getrusage)(who, out);
    uint64_t ns = 0;

    for (const struct thread *t = self->process->threads; t != NULL; t = t->next)
        ns += t->cpu_ns;
    *out = (struct rusage){.ru_utime = {(time_t)(ns / SEC), (long)(ns % SEC / US)}};
    return 0;
}

EXPORT int clock_nanosleep(clockid_t id, int flags, const struct timespec *t, struct timespec *left)
{
    if (self == NULL)
        return REAL(clock_nanosleep)(id, flags, t, left);
    uint64_t deadline_ns = (flags & TIMER_ABSTIME) != 0 ? deadline_of(t) : world->now_ns + ns_of(t);

    if (world->paused > 0) {
        struct timespec span = timespec_of(deadline_ns > world->now_ns ? deadline_ns - world->now_ns : 0);

        return REAL(clock_nanosleep)(CLOCK_MONOTONIC, 0, &span, left);
    }
    take_interruption();
    while (!wait_until(deadline_ns, "sleep") && world->now_ns < deadline_ns) {
        if (!take_interruption())
            continue;
        if (left != NULL)
            *left = timespec_of(deadline_ns - world->now_ns);
        return EINTR;
    }
    return 0;
}

EXPORT int nanosleep(const struct timespec *t, struct timespec *left)
{
    return (int)result_of(-clock_nanosleep(CLOCK_MONOTONIC, 0, t, left));
}

EXPORT int usleep(useconds_t us)
{
    struct timespec t = timespec_of(us * US);

    return nanosleep(&t, NULL);
}

EXPORT unsigned sleep(unsigned seconds)
{
    struct timespec left = {.tv_sec = seconds};

    return nanosleep(&left, &left) == 0 ? 0 : (unsigned)left.tv_sec;
}
