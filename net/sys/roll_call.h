/* Finds a thread of this process that has stopped, as in a deadlock.
 *
 * Each loop, writer, flusher and thread of a pool is a member.  Whoever gives it work calls it, and it responds when it takes work.
 * A member has stopped when a call has had no response for ROLL_CALL_STOPPED_MS.  That time is counted in ticks and never read from
 * a clock, so a pause of the whole process blames nobody. */
#ifndef DFS_NET_SYS_ROLL_CALL_H
#define DFS_NET_SYS_ROLL_CALL_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>
#include <time.h>

/* Less than a disk needs to count as stalled.  It leaves the leader 10 s to let clients work without this node. */
#define ROLL_CALL_STOPPED_MS 4000u
/* The limit for a thread that uses the processor meanwhile, has a low priority, or has announced that it blocks. */
#define ROLL_CALL_BUSY_MS    30000u
#define ROLL_CALL_NAME_BYTES 16u

enum roll_state { ROLL_IDLE, ROLL_CALLED, ROLL_OVERDUE };

/* Embedded in its owner, zeroed before use.  The callbacks run in roll_call_tick(), must not block, and may be NULL. */
struct roll_member {
    char name[ROLL_CALL_NAME_BYTES];
    bool has_low_priority;                         /* of a pool; that of a single thread is found out */
    void (*give_work)(struct roll_member *m);      /* for a member that is not called otherwise; it is called before this */
    bool (*waits_for_disk)(struct roll_member *m); /* such time does not count, because disk_health.h judges it */

    /* private */
    _Atomic(enum roll_state) state;
    LIST_ENTRY(roll_member) link;
    atomic_uint blocking_depth;
    bool has_cpu_clock;
    clockid_t cpu_clock;
    pid_t thread_id;
    uint64_t cpu_ns;
    uint32_t waited_ms, idle_ms; /* since the call; the end of that time in which the thread has not run */
};

/* is_this_thread: the member is the calling thread alone, which must leave before it ends.  Otherwise any thread. */
void roll_call_join(struct roll_member *m, bool is_this_thread);
void roll_call_leave(struct roll_member *m);

/* Around work for which the calling thread blocks by design, such as a reload.  They nest, and do nothing if it is no member. */
void roll_call_begin_blocking(void);
void roll_call_end_blocking(void);

/* Must precede the handover of the work, so that a response follows.  Any thread; never blocks. */
static inline void roll_member_call(struct roll_member *m)
{
    if (atomic_load_explicit(&m->state, memory_order_relaxed) == ROLL_IDLE)
        atomic_store_explicit(&m->state, ROLL_CALLED, memory_order_relaxed);
}

/* Must follow the taking of the work.  Never blocks. */
static inline void roll_member_respond(struct roll_member *m)
{
    if (atomic_load_explicit(&m->state, memory_order_relaxed) != ROLL_IDLE)
        atomic_store_explicit(&m->state, ROLL_IDLE, memory_order_release);
}

/* A member that has stopped, or else the one that has waited longest. */
struct roll_call_result {
    char name[ROLL_CALL_NAME_BYTES]; /* "" if all have responded */
    uint32_t waited_ms;
    bool has_stopped;
};

/* passed_ms is the interval that was planned since the last tick.  One thread only. */
struct roll_call_result roll_call_tick(uint32_t passed_ms);

#endif
