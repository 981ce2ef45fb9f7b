/* Threads, locks, condition variables and semaphores.  A thread that would block gives up its turn instead. */
#include <link.h>
#include <sched.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/preload.h"

#define TIME_SLICE_NS     MS
#define KERNEL_POLL_NS    (50 * MS) /* the C library writes to pipes without calling the replaced functions */
#define STALL_DOUBLINGS   8         /* a stall lasts from 1 to 512 ms */
#define COPY_UNIT_BYTES   16384 /* smaller copies are free, so that the length of a path or a pid does not change the schedule */
#define COPY_UNIT_NS      (16 * US)
#define DESTRUCTOR_ROUNDS 3 /* of PTHREAD_DESTRUCTOR_ITERATIONS; AddressSanitizer needs the last */

thread_local struct thread *self;

/* Inside pthread_once() a thread must keep the turn, because other callers would block in the kernel. */
static thread_local uint32_t once_depth __attribute__((tls_model("initial-exec")));

static uint32_t lock_waiters;

/* ---- turns ---- */

static void switch_threads(const char *why)
{
    int saved_errno = errno;

    await_started_child();
    if (!pass_turn(self, why))
        await_turn(self);
    memset(&self->wakeups, 0, sizeof self->wakeups);
    if (self->process->signals != 0 && self == self->process->threads)
        raise_signals();
    errno = saved_errno;
}

/* A neighbor spins until the shared quota is used up, so the process runs only in one part of each period.  Each process has
 * another part, as on a machine of its own. */
static uint64_t next_chance_ns(const struct process *p)
{
    uint64_t period_ns = quota_period_ns(p), at_ns = p->quota_used_ns - p->quota_used_ns % period_ns;

    if (at_ns < world->now_ns)
        at_ns = world->now_ns;
    if (p->neighbor_ns == 0)
        return at_ns;
    uint64_t phase_ns = (at_ns + period_ns * (uint64_t)(p - world->processes) * 37 / 100) % period_ns;

    return phase_ns < period_ns * p->millicpus / 500 ? at_ns : at_ns + period_ns - phase_ns;
}

static void await_quota(void)
{
    uint64_t began_ns = world->now_ns, chance_ns = next_chance_ns(self->process);

    if (chance_ns <= began_ns || once_depth > 0)
        return;
    thread_suspend(self, chance_ns);
    switch_threads("quota");
    self->throttled_ns += world->now_ns - began_ns;
}

static void maybe_stall(void)
{
    await_quota();
    if (world->stall_odds == 0 || is_script() || once_depth > 0 || random_between(1, world->stall_odds) != 1)
        return;
    uint64_t least_ns = MS << random_between(0, STALL_DOUBLINGS);

    thread_suspend(self, world->now_ns + random_between(least_ns, 2 * least_ns));
    switch_threads("stall");
}

bool wait_until(uint64_t deadline_ns, const char *why)
{
    thread_suspend(self, deadline_ns);
    switch_threads(why);
    bool timed_out = self->timed_out;

    maybe_stall();
    return timed_out;
}

void sleep_for(uint64_t ns, const char *why)
{
    for (uint64_t deadline_ns = world->now_ns + ns; !wait_until(deadline_ns, why);)
        ;
}

void yield_turn(const char *why)
{
    thread_resume(self);
    switch_threads(why);
}

void spend(uint64_t ns, const char *why)
{
    if (!is_simulated())
        return;
    world->now_ns += ns;
    if (world->now_ns - world->turn_began_ns >= TIME_SLICE_NS && once_depth == 0)
        yield_turn(why);
    maybe_stall();
}

void spend_on_bytes(size_t n, const char *why)
{
    spend(n / COPY_UNIT_BYTES * COPY_UNIT_NS, why);
}

void wait_for_kernel(uint64_t deadline_ns, const char *why)
{
    self->wakeups.kernel = true;
    wait_until(deadline_ns < world->now_ns + KERNEL_POLL_NS ? deadline_ns : world->now_ns + KERNEL_POLL_NS, why);
}

static bool wait_for_key(const void *key, uint64_t deadline_ns, const char *why)
{
    self->wakeups.key = key;
    return wait_until(deadline_ns, why);
}

EXPORT int sched_yield(void)
{
    if (is_simulated())
        sleep_for(US, __func__);
    return 0;
}

/* ---- the life of a thread ---- */

struct start {
    void *(*main)(void *);
    void *arg;
    struct thread *thread;
};

static pthread_key_t exit_key;

/* This is the destructor of a key, so it also runs after pthread_exit().  It lets the other destructors run first. */
static void leave_simulation(void *rounds)
{
    struct thread *t = self;

    if ((uintptr_t)rounds < DESTRUCTOR_ROUNDS) {
        pthread_setspecific(exit_key, (char *)rounds + 1);
        return;
    }
    self = NULL;
    wake_key(t->process, t, true);
    world->departure = (struct departure){THREAD_EXITS, t->process->pid, t->tid};
    thread_free(t);
    pass_turn(NULL, "pthread_exit");
}

static void *thread_main(void *arg)
{
    struct start start = *(struct start *)arg;

    await_turn(start.thread);
    self = start.thread;
    self->tid = gettid();
    free(arg);
    pthread_setspecific(exit_key, (void *)1);
    return start.main(start.arg);
}

EXPORT int pthread_create(pthread_t *handle, const pthread_attr_t *attributes, void *(*main)(void *), void *arg)
{
    static bool has_exit_key;

    if (self == NULL)
        return REAL(pthread_create)(handle, attributes, main, arg);
    if (self->process->refused_bytes != 0) /* there is no room for a stack */
        return EAGAIN;
    has_exit_key = has_exit_key || pthread_key_create(&exit_key, leave_simulation) == 0;
    struct start *start = has_exit_key ? malloc(sizeof *start) : NULL;

    if (start == NULL)
        return EAGAIN;
    struct thread *t = thread_new(self->process);

    *start = (struct start){main, arg, t};
    int rc = REAL(pthread_create)(handle, attributes, thread_main, start);

    if (rc != 0) {
        thread_free(t);
        free(start);
        return rc;
    }
    t->handle = *handle;
    return 0;
}

static struct thread *thread_with(pthread_t handle)
{
    struct thread *t = self->process->threads;

    while (t != NULL && !pthread_equal(t->handle, handle))
        t = t->next;
    return t;
}

EXPORT int pthread_join(pthread_t handle, void **result)
{
    for (const struct thread *t; self != NULL && (t = thread_with(handle)) != NULL && t != self;)
        wait_for_key(t, NEVER, __func__);
    return REAL(pthread_join)(handle, result);
}

EXPORT int pthread_once(pthread_once_t *once, void (*function)(void))
{
    once_depth++;
    int rc = REAL(pthread_once)(once, function);

    once_depth--;
    return rc;
}

/* ---- locks ---- */

/* Code belongs to the object that was loaded next below it.  dladdr() would take the loader's lock, which a thread
 * without the turn may hold, and glibc 2.34 lacks _dl_find_object(). */
static bool is_in_libcrypto(void *code)
{
    const struct link_map *owner = NULL;

    for (const struct link_map *m = _r_debug.r_map; m != NULL; m = m->l_next)
        if (m->l_addr <= (uintptr_t)code && (owner == NULL || m->l_addr > owner->l_addr))
            owner = m;
    return owner != NULL && strstr(owner->l_name, "/libcrypto.") != NULL;
}

/* A stall before a lock lets other threads in between two critical sections.  OpenSSL takes thousands of locks for a handshake, so
 * stalls at those would not be rare events, but make every handshake slow. */
static void maybe_stall_before_lock(void *caller)
{
    if (world->stall_odds != 0 && !is_in_libcrypto(caller))
        maybe_stall();
}

#define DEFINE_LOCK(name, try_lock, type)                                                                                          \
    EXPORT int name(__typeof__(type) *lock)                                                                                        \
    {                                                                                                                              \
        int rc;                                                                                                                    \
                                                                                                                                   \
        if (self == NULL)                                                                                                          \
            return REAL(name)(lock);                                                                                               \
        maybe_stall_before_lock(__builtin_return_address(0));                                                                      \
        while ((rc = try_lock(lock)) == EBUSY) {                                                                                   \
            lock_waiters++;                                                                                                        \
            wait_for_key(lock, NEVER, __func__);                                                                                   \
            lock_waiters--;                                                                                                        \
        }                                                                                                                          \
        return rc;                                                                                                                 \
    }

#define DEFINE_UNLOCK(name, type)                                                                                                  \
    EXPORT int name(__typeof__(type) *lock)                                                                                        \
    {                                                                                                                              \
        if (self != NULL && lock_waiters > 0)                                                                                      \
            wake_key(self->process, lock, true);                                                                                   \
        return REAL(name)(lock);                                                                                                   \
    }

DEFINE_LOCK(pthread_mutex_lock, pthread_mutex_trylock, pthread_mutex_t)
DEFINE_LOCK(pthread_rwlock_rdlock, pthread_rwlock_tryrdlock, pthread_rwlock_t)
DEFINE_LOCK(pthread_rwlock_wrlock, pthread_rwlock_trywrlock, pthread_rwlock_t)
DEFINE_UNLOCK(pthread_mutex_unlock, pthread_mutex_t)
DEFINE_UNLOCK(pthread_rwlock_unlock, pthread_rwlock_t)

/* ---- condition variables ---- */

static int wait_for_condition(pthread_cond_t *condition, pthread_mutex_t *lock, uint64_t deadline_ns)
{
    pthread_mutex_unlock(lock);
    bool timed_out = wait_for_key(condition, deadline_ns, "pthread_cond_wait");

    pthread_mutex_lock(lock);
    return timed_out ? ETIMEDOUT : 0;
}

EXPORT int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *lock)
{
    return self != NULL ? wait_for_condition(condition, lock, NEVER) : REAL(pthread_cond_wait)(condition, lock);
}

EXPORT int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *t)
{
    return self != NULL ? wait_for_condition(condition, lock, deadline_of(t)) : REAL(pthread_cond_timedwait)(condition, lock, t);
}

EXPORT int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *lock, clockid_t id, const struct timespec *t)
{
    return self != NULL ? wait_for_condition(condition, lock, deadline_of(t))
                        : REAL(pthread_cond_clockwait)(condition, lock, id, t);
}

EXPORT int pthread_cond_signal(pthread_cond_t *condition)
{
    if (self == NULL)
        return REAL(pthread_cond_signal)(condition);
    wake_key(self->process, condition, false);
    return 0;
}

EXPORT int pthread_cond_broadcast(pthread_cond_t *condition)
{
    if (self == NULL)
        return REAL(pthread_cond_broadcast)(condition);
    wake_key(self->process, condition, true);
    return 0;
}

/* ---- semaphores ---- */

static int wait_for_semaphore(sem_t *semaphore, uint64_t deadline_ns)
{
    for (bool timed_out = false; sem_trywait(semaphore) == -1; timed_out = wait_for_key(semaphore, deadline_ns, "sem_wait"))
        if (timed_out)
            return (int)result_of(-ETIMEDOUT);
    return 0;
}

EXPORT int sem_wait(sem_t *semaphore)
{
    return self != NULL ? wait_for_semaphore(semaphore, NEVER) : REAL(sem_wait)(semaphore);
}

EXPORT int sem_timedwait(sem_t *semaphore, const struct timespec *t)
{
    return self != NULL ? wait_for_semaphore(semaphore, deadline_of(t)) : REAL(sem_timedwait)(semaphore, t);
}

EXPORT int sem_clockwait(sem_t *semaphore, clockid_t id, const struct timespec *t)
{
    return self != NULL ? wait_for_semaphore(semaphore, deadline_of(t)) : REAL(sem_clockwait)(semaphore, id, t);
}

EXPORT int sem_post(sem_t *semaphore)
{
    if (self != NULL)
        wake_key(self->process, semaphore, false);
    return REAL(sem_post)(semaphore);
}
