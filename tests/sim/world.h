/* The state that all processes of a simulation share, and the scheduler.  DESIGN.md describes the whole.
 *
 * Exactly one thread has the turn, and only that thread reads or writes the world, so nothing here needs a lock.  Every process
 * maps the world at the same address, so it can contain pointers. */
#ifndef DFS_TESTS_SIM_WORLD_H
#define DFS_TESTS_SIM_WORLD_H

#include <errno.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/sim/tcp.h"

#define US    UINT64_C(1000)
#define MS    (1000 * US)
#define SEC   (1000 * MS)
#define NEVER UINT64_MAX

#define WORLD_ADDRESS  ((void *)0x550000000000) /* free also under the sanitizers */
#define WORLD_START_NS (1000 * SEC)
#define WALL_START_NS  (2000000000 * SEC) /* May 2033; later than any file that a test copies */
#define PROCESSES_MAX  512
#define THREADS_MAX    4096
#define HOSTS_MAX      256
#define DISKS_MAX      1024
#define PATH_BYTES     256
#define WATCH_BITS     1024
#define FAILURE_BYTES  1024
#define FAILURE_STATUS 70

/* The variable that hands a new program its thread.  Its value is the path of the world, a blank, and the index of the thread. */
#define JOIN_VARIABLE "DFS_SIM"

struct host {
    uint32_t ip; /* host byte order */
    int64_t clock_offset_ns;
    uint32_t site;          /* 0: none */
    uint64_t crossed_bytes; /* that it has sent to hosts of other sites */
};

#define QUOTA_PERIOD_NS (100 * MS) /* of a control group */

struct process {
    pid_t pid; /* 0 if the entry is free, -1 until the process exists */
    bool stopped;
    uint64_t signals; /* bit N - 1: signal N has been sent, and the main thread has yet to raise it */
    uint64_t random;
    size_t refused_bytes;   /* allocations of this size or more fail; 0: none does */
    uint32_t millicpus;     /* its CPU limit, or 0 */
    uint64_t quota_used_ns; /* it has used up its quota until this time */
    uint64_t neighbor_ns;   /* the period in which it shares twice that limit with a busy neighbor; 0: the limit is its own */
    struct host *host;      /* NULL for the machine of the script */
    struct thread *threads; /* the main thread first */
};

static inline uint64_t quota_period_ns(const struct process *p)
{
    return p->neighbor_ns != 0 ? p->neighbor_ns : QUOTA_PERIOD_NS;
}

enum thread_state { THREAD_FREE, THREAD_READY, THREAD_RUNNING, THREAD_WAITING };

/* The events that end a wait before its deadline. */
struct wakeups {
    const void *key;                   /* wake_key() with this address */
    bool kernel;                       /* wake_kernel_waiters() */
    uint64_t watched[WATCH_BITS / 64]; /* wake_watchers() with one of these bits */
};

struct thread {
    uint32_t has_turn; /* a futex */
    enum thread_state state;
    struct process *process;
    struct thread *next;
    uint32_t serial; /* counts threads from the start of the run, so it is equal in repeated runs */
    pid_t tid;
    pthread_t handle;
    uint64_t cpu_ns, waiting_since;
    uint64_t throttled_ns; /* how long it has waited for the quota of its process */
    bool timed_out, stopped;
    struct wakeups wakeups;
};

enum disk_fault {
    DISK_FULL = 1,
    DISK_SLOW = 2,
    DISK_FAILING = 4,
    DISK_HANGING = 8,
    DISK_DEAD = 16,
    DISK_SPINNING = 32,
    DISK_HANGING_READS = 64,
};

#define PREFETCHES_MAX 64

/* A disk with a capacity serves one read or flush at a time, in their order.  Its cache holds only recent prefetches and loads. */
struct disk_capacity {
    uint64_t seek_ns, bytes_per_s; /* bytes_per_s 0: there is no limit */
    uint64_t busy_until_ns, unflushed_bytes, read_bytes;
    uint32_t prefetch_count;
    struct prefetch {
        uint64_t inode, from, to, ready_ns;
        bool is_for_one_read;
    } prefetches[PREFETCHES_MAX];
    uint32_t loaded_count;
    struct loaded {
        uint64_t inode, pos;
    } loaded[PREFETCHES_MAX]; /* by a ring; one read finds each in the cache */
};

struct disk {
    struct disk_capacity capacity;
    char path[PATH_BYTES];
    uint32_t faults;     /* a set of enum disk_fault */
    uint64_t rotated_ns; /* when its current undo log was begun */
};

enum file_fault { FILE_READS_FAIL = 1, FILE_WRITES_FAIL = 2, FILE_FLUSHES_FAIL = 4, FILE_WRITE_HEALS = 8 };

/* The one file in which a range returns EIO.  With FILE_WRITE_HEALS the fault ends when the whole range is overwritten, as that of
 * a sector which the disk then remaps. */
struct bad_file {
    uint64_t device, inode;
    uint64_t from, to;
    uint32_t faults; /* a set of enum file_fault; 0 if no file is bad */
    uint32_t failed_calls;
};

/* What the next thread must wait for before it runs, because the previous one could not finish that while it had the turn. */
struct departure {
    enum { DEPARTURE_NONE, THREAD_EXITS, PROCESS_EXITS, PROCESS_STOPS } kind;
    pid_t pid, tid;
};

struct world {
    uint64_t now_ns, turn_began_ns, random;
    uint64_t turns, schedule_hash;
    bool is_over;          /* later turns are left out of the hash */
    uint64_t handshake_ns; /* what each end of a TLS connection costs a process with a CPU limit */
    uint32_t stall_odds;   /* a thread of a daemon stalls at one in so many opportunities; 0: never */
    time_t real_start_s;
    pid_t supervisor;
    char failure[FAILURE_BYTES]; /* the first text of world_fail() */
    char path[PATH_BYTES], library[PATH_BYTES], directory[PATH_BYTES], trace[PATH_BYTES];
    struct thread *current;
    struct departure departure;
    struct thread *starting; /* of the latest program that was started, until it is known to run */
    uint32_t paused;         /* the current thread works in real time */
    uint32_t serials, thread_count, ready_count, host_count, disk_count;
    char capture_path[256];    /* the file that gets all bytes between sites, or "" */
    uint64_t next_deadline_ns; /* no deadline is earlier */
    uint64_t deadlines_ns[THREADS_MAX];
    struct thread *ready[THREADS_MAX];
    struct thread threads[THREADS_MAX];
    struct process processes[PROCESSES_MAX]; /* the script first */
    struct host hosts[HOSTS_MAX];
    struct disk disks[DISKS_MAX];
    struct bad_file bad_file;
    struct network network;
};

/* NULL in a process outside the simulation. */
extern struct world *world;

/* Maps the file of a world and sets `world`. */
void world_map(int fd);

/* Ends the calling process.  The supervisor then prints why the simulation cannot continue, and ends the whole run. */
__attribute__((noreturn, format(printf, 1, 2))) void world_fail(const char *format, ...);

/* Returns the next number of the generator with this state. */
uint64_t random_next(uint64_t *state);

/* Returns a number from `low` to `high`, both included, from the generator of the schedule. */
uint64_t random_between(uint64_t low, uint64_t high);

/* Evaluates a call that opens a descriptor for the simulation's own use.  That succeeds even if the process has none left. */
#define BEYOND_LIMIT(call)                                                                                                         \
    ({                                                                                                                             \
        int fd_ = (int)(call);                                                                                                     \
                                                                                                                                   \
        if (fd_ == -1 && errno == EMFILE) {                                                                                        \
            uint64_t limit_ = swap_descriptor_limit(UINT64_MAX);                                                                   \
                                                                                                                                   \
            fd_ = (int)(call);                                                                                                     \
            swap_descriptor_limit(limit_);                                                                                         \
        }                                                                                                                          \
        fd_;                                                                                                                       \
    })

/* Sets the caller's soft limit, at most to the hard one, and returns the former. */
uint64_t swap_descriptor_limit(uint64_t limit);

/* ---- processes and threads ---- */

/* Returns a new process with pid -1 and a main thread, which is ready. */
struct process *process_new(void);

/* Returns NULL if the process is not part of the simulation. */
struct process *process_find(pid_t pid);

/* Removes a process that has ended or is about to, with its threads and sockets. */
void process_free(struct process *p);

/* The threads of a stopped process get no turn. */
void process_set_stopped(struct process *p, bool stopped);

/* Waits at most timeout_ms of real time for the kernel to finish a process.  Returns whether it has. */
bool process_has_ended(pid_t pid, int timeout_ms);

/* Sends SIGSTOP, and waits in real time until /proc shows the process as stopped. */
void process_stop_in_kernel(pid_t pid);

/* Returns the letter for the state of a thread in /proc, or 0 if there is no such thread. */
char thread_kernel_state(pid_t pid, pid_t tid);

/* Returns a new thread, which is ready. */
struct thread *thread_new(struct process *p);
void thread_free(struct thread *t);

/* A stopped thread gets no turn, whatever wakes it. */
void thread_set_stopped(struct thread *t, bool stopped);

/* ---- scheduling ---- */

/* Lets `t`, which has the turn, wait until the deadline or one of its wakeups.  The caller must then pass the turn. */
void thread_suspend(struct thread *t, uint64_t deadline_ns);

/* Makes a thread ready if it is waiting or running. */
void thread_resume(struct thread *t);

/* Wakes the threads of a process that wait for the key: all, or the one that has waited longest. */
void wake_key(struct process *p, const void *key, bool all);
void wake_watchers(struct process *p, uint32_t bit);

/* Wakes the threads that wait for something that the kernel manages, such as a pipe or a child. */
void wake_kernel_waiters(void);

/* Gives the turn to a random ready thread, and first advances the clock if there is none.  `self` is the caller's thread, or NULL
 * if it has none.  `why` names the call for the trace.  Returns whether `self` was chosen.  If not, the caller must leave the world
 * alone. */
bool pass_turn(struct thread *self, const char *why);

/* Blocks in the kernel until `self` has the turn. */
void await_turn(struct thread *self);

#endif
