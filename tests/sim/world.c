/* The scheduler.  It makes its system calls directly, because the library replaces the functions of the C library. */
#include "tests/sim/world.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/futex.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/* A turn takes roughly the time that it would on a real core.  Otherwise a load that runs for a second would never end. */
#define TURN_NS        (10 * US)
#define SCRIPT_TURN_NS (50 * US)

struct world *world;

void world_map(int fd)
{
    if (mmap(WORLD_ADDRESS, sizeof *world, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED_NOREPLACE | MAP_NORESERVE, fd, 0) !=
        WORLD_ADDRESS)
        world_fail("cannot map the shared state: %s", strerror(errno));
    world = WORLD_ADDRESS;
    (void)madvise(world, sizeof *world, MADV_DONTDUMP);
}

void world_fail(const char *format, ...)
{
    char text[FAILURE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (world == NULL)
        dprintf(STDERR_FILENO, "FAIL simulation: %s\n", text);
    else if (world->failure[0] == '\0')
        snprintf(world->failure, sizeof world->failure, "%s", text);
    if (world != NULL && world->supervisor == getpid())
        exit(FAILURE_STATUS);
    syscall(SYS_exit_group, FAILURE_STATUS);
    __builtin_unreachable();
}

/* splitmix64 */
uint64_t random_next(uint64_t *state)
{
    uint64_t x = *state += 0x9e3779b97f4a7c15u;

    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

uint64_t random_between(uint64_t low, uint64_t high)
{
    return low + random_next(&world->random) % (high - low + 1);
}

uint64_t swap_descriptor_limit(uint64_t limit)
{
    struct rlimit old;

    getrlimit(RLIMIT_NOFILE, &old);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit < old.rlim_max ? limit : old.rlim_max, old.rlim_max});
    return old.rlim_cur;
}

/* ---- the list of ready threads ---- */

static void ready_add(struct thread *t)
{
    world->ready[world->ready_count++] = t;
}

static void ready_remove(const struct thread *t)
{
    for (uint32_t i = 0; i < world->ready_count; i++)
        if (world->ready[i] == t)
            world->ready[i] = world->ready[--world->ready_count];
}

void thread_resume(struct thread *t)
{
    if (t->state != THREAD_WAITING && t->state != THREAD_RUNNING)
        return;
    t->state = THREAD_READY;
    world->deadlines_ns[t - world->threads] = NEVER;
    if (!t->process->stopped && !t->stopped)
        ready_add(t);
}

void thread_suspend(struct thread *t, uint64_t deadline_ns)
{
    t->state = THREAD_WAITING;
    t->timed_out = false;
    t->waiting_since = world->turns;
    world->deadlines_ns[t - world->threads] = deadline_ns;
    if (deadline_ns < world->next_deadline_ns)
        world->next_deadline_ns = deadline_ns;
}

void wake_key(struct process *p, const void *key, bool all)
{
    struct thread *first = NULL;

    for (struct thread *t = p->threads; t != NULL; t = t->next) {
        if (t->state != THREAD_WAITING || t->wakeups.key != key)
            continue;
        if (all)
            thread_resume(t);
        else if (first == NULL || t->waiting_since < first->waiting_since)
            first = t;
    }
    if (first != NULL)
        thread_resume(first);
}

void wake_watchers(struct process *p, uint32_t bit)
{
    bit %= WATCH_BITS;
    for (struct thread *t = p->threads; t != NULL; t = t->next)
        if (t->state == THREAD_WAITING && (t->wakeups.watched[bit / 64] >> bit % 64 & 1) != 0)
            thread_resume(t);
}

void wake_kernel_waiters(void)
{
    for (struct thread *t = world->threads; t < world->threads + world->thread_count; t++)
        if (t->state == THREAD_WAITING && t->wakeups.kernel)
            thread_resume(t);
}

/* ---- processes and threads ---- */

struct thread *thread_new(struct process *p)
{
    struct thread *t = world->threads, **last = &p->threads;

    while (t < world->threads + world->thread_count && t->state != THREAD_FREE)
        t++;
    if (t == world->threads + THREADS_MAX)
        world_fail("more than %d threads", THREADS_MAX);
    if (t == world->threads + world->thread_count)
        world->thread_count++;
    *t = (struct thread){.state = THREAD_WAITING, .process = p, .serial = ++world->serials};
    while (*last != NULL)
        last = &(*last)->next;
    *last = t;
    thread_resume(t);
    return t;
}

void thread_free(struct thread *t)
{
    struct thread **at = &t->process->threads;

    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    ready_remove(t);
    world->deadlines_ns[t - world->threads] = NEVER;
    t->state = THREAD_FREE;
}

void thread_set_stopped(struct thread *t, bool stopped)
{
    if (t->stopped != stopped && t->state == THREAD_READY && !t->process->stopped)
        stopped ? ready_remove(t) : ready_add(t);
    t->stopped = stopped;
}

struct process *process_find(pid_t pid)
{
    for (struct process *p = world->processes; p < world->processes + PROCESSES_MAX; p++)
        if (p->pid == pid)
            return p;
    return NULL;
}

struct process *process_new(void)
{
    struct process *p = process_find(0);

    if (p == NULL)
        world_fail("more than %d processes", PROCESSES_MAX);
    *p = (struct process){.pid = -1, .random = random_next(&world->random)};
    thread_new(p);
    return p;
}

void process_free(struct process *p)
{
    while (p->threads != NULL)
        thread_free(p->threads);
    tcp_close_all(p);
    p->pid = 0;
    wake_kernel_waiters();
}

void process_set_stopped(struct process *p, bool stopped)
{
    if (p->stopped == stopped)
        return;
    p->stopped = stopped;
    for (struct thread *t = p->threads; t != NULL; t = t->next)
        if (t->state == THREAD_READY && !t->stopped)
            stopped ? ready_remove(t) : ready_add(t);
    wake_kernel_waiters();
}

/* ---- waiting for the kernel ---- */

static void pause_briefly(void)
{
    syscall(SYS_clock_nanosleep, CLOCK_MONOTONIC, 0, &(struct timespec){.tv_nsec = 20 * US}, NULL);
}

bool process_has_ended(pid_t pid, int timeout_ms)
{
    struct pollfd p = {.fd = BEYOND_LIMIT(syscall(SYS_pidfd_open, pid, 0)), .events = POLLIN};
    struct timespec timeout = {timeout_ms / 1000, (long)(timeout_ms % 1000 * MS)};
    long n;

    if (p.fd == -1 && errno != ESRCH && errno != EINVAL)
        world_fail("cannot watch process %d: %s", pid, strerror(errno));
    if (p.fd == -1)
        return true;
    do
        n = syscall(SYS_ppoll, &p, 1, timeout_ms < 0 ? NULL : &timeout, NULL, 0);
    while (n == -1 && errno == EINTR);
    syscall(SYS_close, p.fd);
    return n > 0;
}

char thread_kernel_state(pid_t pid, pid_t tid)
{
    char text[128] = "";

    snprintf(text, sizeof text, "/proc/%d/task/%d/stat", pid, tid);
    int fd = BEYOND_LIMIT(syscall(SYS_openat, AT_FDCWD, text, O_RDONLY | O_CLOEXEC));
    long n = syscall(SYS_read, fd, text, sizeof text - 2);
    const char *name_end = n > 0 ? memrchr(text, ')', (size_t)n) : NULL;

    syscall(SYS_close, fd);
    return name_end != NULL ? name_end[2] : (char)0;
}

void process_stop_in_kernel(pid_t pid)
{
    syscall(SYS_kill, pid, SIGSTOP);
    while (strchr("TtZ", thread_kernel_state(pid, pid)) == NULL)
        pause_briefly();
}

static void finish_departure(void)
{
    struct departure d = world->departure;

    world->departure.kind = DEPARTURE_NONE;
    if (d.kind == PROCESS_EXITS)
        process_has_ended(d.pid, -1);
    if (d.kind == PROCESS_STOPS)
        process_stop_in_kernel(d.pid);
    while (d.kind == THREAD_EXITS && syscall(SYS_tgkill, d.pid, d.tid, 0) == 0)
        pause_briefly();
}

/* ---- turns ---- */

static void expire_deadlines(void)
{
    uint64_t next_ns = NEVER;

    for (uint32_t i = 0; i < world->thread_count; i++) {
        uint64_t deadline_ns = world->deadlines_ns[i];

        if (deadline_ns <= world->now_ns) {
            world->threads[i].timed_out = true;
            thread_resume(&world->threads[i]);
        } else if (deadline_ns < next_ns) {
            next_ns = deadline_ns;
        }
    }
    world->next_deadline_ns = next_ns;
}

static struct thread *pick_thread(void)
{
    for (;;) {
        if (world->network.next_due_ns <= world->now_ns)
            tcp_deliver();
        if (world->next_deadline_ns <= world->now_ns)
            expire_deadlines();
        if (world->ready_count > 0)
            break;
        uint64_t next_ns =
            world->next_deadline_ns < world->network.next_due_ns ? world->next_deadline_ns : world->network.next_due_ns;

        if (next_ns == NEVER)
            world_fail("deadlock: every thread waits without a deadline");
        world->now_ns = next_ns;
    }
    struct thread **at = &world->ready[random_between(0, world->ready_count - 1)], *t = *at;

    *at = world->ready[--world->ready_count];
    return t;
}

static void trace_turn(const struct thread *self, const char *why, const struct thread *next)
{
    char line[160];
    int n =
        snprintf(line, sizeof line, "%" PRIu64 " process %d thread %u %s, next %u\n", world->now_ns,
                 self != NULL ? (int)(self->process - world->processes) : -1, self != NULL ? self->serial : 0, why, next->serial);
    int fd = BEYOND_LIMIT(syscall(SYS_openat, AT_FDCWD, world->trace, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644));

    syscall(SYS_write, fd, line, n);
    syscall(SYS_close, fd);
}

static void charge_quota(struct process *p, uint64_t used_ns)
{
    uint64_t period_began_ns = world->turn_began_ns - world->turn_began_ns % quota_period_ns(p);

    if (p->millicpus != 0)
        p->quota_used_ns =
            (p->quota_used_ns > period_began_ns ? p->quota_used_ns : period_began_ns) + used_ns * 1000 / p->millicpus;
}

bool pass_turn(struct thread *self, const char *why)
{
    if (self != NULL) {
        world->now_ns += self->process == world->processes ? SCRIPT_TURN_NS : TURN_NS;
        self->cpu_ns += world->now_ns - world->turn_began_ns;
        charge_quota(self->process, world->now_ns - world->turn_began_ns);
    }
    struct thread *next = pick_thread();

    if (world->trace[0] != '\0')
        trace_turn(self, why, next);
    next->state = THREAD_RUNNING;
    world->turn_began_ns = world->now_ns;
    if (!world->is_over)
        world->schedule_hash = random_next(&(uint64_t){world->schedule_hash ^ world->now_ns ^ (uint64_t)next->serial << 48});
    __atomic_store_n(&world->turns, world->turns + 1, __ATOMIC_RELEASE); /* first, so that the supervisor notices the change */
    __atomic_store_n(&world->current, next, __ATOMIC_RELEASE);
    if (next == self)
        return true;
    __atomic_store_n(&next->has_turn, 1, __ATOMIC_RELEASE);
    syscall(SYS_futex, &next->has_turn, FUTEX_WAKE, 1, NULL, NULL, 0);
    return false;
}

void await_turn(struct thread *self)
{
    while (__atomic_exchange_n(&self->has_turn, 0, __ATOMIC_ACQUIRE) == 0)
        syscall(SYS_futex, &self->has_turn, FUTEX_WAIT, 0, NULL, NULL, 0);
    if (world->departure.kind != DEPARTURE_NONE)
        finish_departure();
}
