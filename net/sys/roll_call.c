/* A tick marks each call as overdue, and counts the time of those that the previous tick has marked. */
#include "net/sys/roll_call.h"

#include <pthread.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "net/sys/clock.h"

static LIST_HEAD(, roll_member) members = LIST_HEAD_INITIALIZER(members);
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static thread_local struct roll_member *this_thread;

void roll_call_join(struct roll_member *m, bool is_this_thread)
{
    m->has_cpu_clock = is_this_thread && pthread_getcpuclockid(pthread_self(), &m->cpu_clock) == 0;
    m->thread_id = is_this_thread ? gettid() : 0;
    if (is_this_thread)
        this_thread = m;
    pthread_mutex_lock(&lock);
    LIST_INSERT_HEAD(&members, m, link);
    pthread_mutex_unlock(&lock);
}

void roll_call_leave(struct roll_member *m)
{
    pthread_mutex_lock(&lock);
    LIST_REMOVE(m, link);
    pthread_mutex_unlock(&lock);
    if (this_thread == m)
        this_thread = NULL;
}

void roll_call_begin_blocking(void)
{
    if (this_thread != NULL)
        this_thread->blocking_depth++;
}

void roll_call_end_blocking(void)
{
    if (this_thread != NULL)
        this_thread->blocking_depth--;
}

/* Whether the thread has used the processor since the last time that this was asked. */
static bool has_run(struct roll_member *m)
{
    uint64_t former_ns = m->cpu_ns;
    struct timespec t;

    if (m->has_cpu_clock && clock_gettime(m->cpu_clock, &t) == 0)
        m->cpu_ns = (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
    return m->cpu_ns != former_ns;
}

static bool has_low_priority(pid_t thread_id)
{
    return getpriority(PRIO_PROCESS, (id_t)thread_id) > getpriority(PRIO_PROCESS, 0);
}

static void count_wait(struct roll_member *m, uint32_t passed_ms)
{
    bool is_busy = has_run(m) && m->waited_ms > 0;
    bool may_starve = m->thread_id != 0 ? has_low_priority(m->thread_id) : m->has_low_priority;

    if (m->waits_for_disk != NULL && m->waits_for_disk(m)) {
        m->waited_ms = m->idle_ms = 0;
    } else if (m->waited_ms < UINT32_MAX - passed_ms) {
        m->waited_ms += passed_ms;
        m->idle_ms = is_busy || may_starve || m->blocking_depth > 0 ? 0 : m->idle_ms + passed_ms;
    }
}

static void tick_member(struct roll_member *m, uint32_t passed_ms)
{
    enum roll_state state = m->state;

    if (state == ROLL_OVERDUE) {
        count_wait(m, passed_ms);
        return;
    }
    m->waited_ms = m->idle_ms = 0;
    if (state == ROLL_CALLED) {
        atomic_compare_exchange_strong(&m->state, &state, ROLL_OVERDUE);
    } else if (m->give_work != NULL) {
        m->state = ROLL_OVERDUE;
        m->give_work(m);
    }
}

struct roll_call_result roll_call_tick(uint32_t passed_ms)
{
    struct roll_call_result worst = {.waited_ms = 0};
    struct roll_member *m;

    pthread_mutex_lock(&lock);
    LIST_FOREACH (m, &members, link) {
        tick_member(m, passed_ms);
        bool has_stopped = m->idle_ms >= ROLL_CALL_STOPPED_MS || m->waited_ms >= ROLL_CALL_BUSY_MS;

        if (has_stopped == worst.has_stopped ? m->waited_ms <= worst.waited_ms : worst.has_stopped)
            continue;
        memcpy(worst.name, m->name, sizeof worst.name);
        worst.waited_ms = m->waited_ms;
        worst.has_stopped = has_stopped;
    }
    pthread_mutex_unlock(&lock);
    return worst;
}
