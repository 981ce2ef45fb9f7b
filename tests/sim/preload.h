/* What the files of the preloaded library share.  Each of them replaces a group of functions of the C library. */
#ifndef DFS_TESTS_SIM_PRELOAD_H
#define DFS_TESTS_SIM_PRELOAD_H

#include <dlfcn.h>
#include <errno.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>

#include "tests/sim/world.h"

#define EXPORT __attribute__((visibility("default")))

/* Exports a function under a second name, whose declaration differs only in the names of its types. */
#define ALIAS(name, target) __asm__(".globl " #name "\n.type " #name ", @function\n.set " #name ", " #target)

/* The function that this library has replaced. */
#define REAL(name)                                                                                                                 \
    ({                                                                                                                             \
        static __typeof__(name) *real_;                                                                                            \
                                                                                                                                   \
        if (real_ == NULL)                                                                                                         \
            real_ = dlsym(RTLD_NEXT, #name);                                                                                       \
        real_;                                                                                                                     \
    })

/* ---- turns (preload_threads.c) ---- */

/* The calling thread, or NULL if it is outside the simulation. */
extern thread_local struct thread *self __attribute__((tls_model("initial-exec")));

/* Whether the calling thread sleeps, polls and starts programs in virtual time. */
static inline bool is_simulated(void)
{
    return self != NULL && world->paused == 0;
}

static inline bool is_script(void)
{
    return self->process == world->processes;
}

/* The bit of wake_watchers() that announces a signal.  Those of descriptors count down from it, and those of sockets up from 0.  A
 * collision only wakes a thread in vain. */
#define SIGNALS_WATCH_BIT (WATCH_BITS - 1)

/* Adds a bit to the wakeups of the next wait. */
static inline void watch(uint32_t bit)
{
    self->wakeups.watched[bit % WATCH_BITS / 64] |= UINT64_C(1) << bit % 64;
}

/* One in eight reads finds that its bytes are not in the page cache. */
static inline bool misses_cache(void)
{
    for (const struct disk *disk = world->disks; disk < world->disks + world->disk_count; disk++)
        if (disk->capacity.bytes_per_s != 0)
            return true; /* mincore() cannot tell which disk it is asked about */
    return random_between(1, 8) == 1;
}

/* Sets errno from a negative result of the models. */
static inline ssize_t result_of(ssize_t rc)
{
    return rc < 0 ? (errno = (int)-rc, -1) : rc;
}

/* Waits for the deadline or for one of self->wakeups, and clears those.  It may also return for no reason.  Returns whether the
 * deadline has ended the wait.  Preserves errno, like the three functions below. */
bool wait_until(uint64_t deadline_ns, const char *why);

void sleep_for(uint64_t ns, const char *why);

/* Lets any ready thread run, which may be the caller. */
void yield_turn(const char *why);

/* Advances the clock for work of the calling thread, which may lose the turn or stall. */
void spend(uint64_t ns, const char *why);

/* The same for copying so many bytes. */
void spend_on_bytes(size_t n, const char *why);

/* Waits for a short time for something that the kernel manages. */
void wait_for_kernel(uint64_t deadline_ns, const char *why);

/* ---- processes (preload_processes.c) ---- */

/* Returns the host with this IPv4 address, which is added if it is new. */
struct host *host_with(const char *address);

/* Such a child shares the variables of this library with its parent, and must not change them. */
bool is_vfork_child(void);

/* Waits in real time until the exec of the latest child is complete. */
void await_started_child(void);

/* Raises the signals that were sent to this process.  Only its main thread does so. */
void raise_signals(void);

/* Returns once whether a signal handler has run on this thread. */
bool take_interruption(void);

/* ---- time (preload_clock.c) ---- */

uint64_t ns_of(const struct timespec *t);

/* Returns the virtual time for an absolute time on any of the clocks. */
uint64_t deadline_of(const struct timespec *t);
struct timespec wall_time(void);

/* ---- descriptors (preload_descriptors.c) ---- */

enum descriptor_kind {
    FD_UNKNOWN,
    FD_FILE,   /* a regular file or a directory */
    FD_DEVICE, /* never waited for; also the standard streams of the script */
    FD_KERNEL, /* a pipe, a Unix socket, or anything else that the kernel makes ready */
    FD_SIGNALS,
    FD_SOCKET,
    FD_EVENT,
    FD_TIMER,
    FD_EPOLL,
};

/* The kernel has a descriptor of the right type for each of these.  It reserves the number and keeps the flags. */
struct descriptor {
    enum descriptor_kind kind;
    uint32_t generation; /* increases when the descriptor is closed */
    struct tcp_socket *socket;
    bool is_datagram; /* such a socket only tells which source address a route has */
    uint64_t value;   /* the counter of an eventfd, or the deadline of a timerfd */
    uint64_t changes;
    struct epoll_set *set;
    struct disk *disk; /* of a file; NULL if it is on none of the simulated disks */
    bool is_synchronous;
};

/* Returns the entry of an open descriptor.  It has the kind FD_DEVICE outside the simulation, and for an invalid descriptor. */
struct descriptor *descriptor_of(int fd);

/* Increases whenever the generation of a descriptor of this process changes. */
extern uint64_t descriptor_releases;

/* Returns a cleared entry of this kind for a descriptor that was just created.  `fd` may be -1. */
struct descriptor *descriptor_init(int fd, enum descriptor_kind kind);

/* Releases what the simulation keeps for a descriptor that is being closed. */
void descriptor_release(int fd);

/* In the child of a fork(), which inherits no simulated socket. */
void descriptors_forget(void);

bool descriptor_blocks(int fd);

/* Returns the bit for wake_watchers(). */
uint32_t descriptor_watch_bit(int fd);

/* Read and write pipes and Unix sockets, and block in virtual time. */
void kernel_await_readable(int fd);
ssize_t kernel_write(int fd, const struct iovec *iov, size_t count, int socket_flags);

/* ---- waiting for descriptors (preload_poll.c) ---- */

/* Waits without a deadline for one of the events of poll(). */
void await_events(int fd, short events);
void epoll_set_free(struct epoll_set *set);

/* ---- sockets (preload_sockets.c) ---- */

/* These behave as sendmsg() and recvmsg() do. */
ssize_t socket_send(int fd, const struct iovec *iov, size_t count, int flags);
ssize_t socket_receive(int fd, const struct iovec *iov, size_t count, int flags);

/* ---- files (preload_files.c) ---- */

/* Fills in the entry of a regular file or a directory. */
void file_classify(int fd, struct descriptor *d);

/* These behave as preadv2() and pwritev2() do: pos -1 is the position of the descriptor. */
ssize_t file_read(int fd, const struct iovec *iov, int count, off_t pos);
ssize_t file_write(int fd, const struct iovec *iov, int count, off_t pos);

/* A read of a ring, which does not block its thread. */
struct file_load {
    int fd;
    uint64_t pos, bytes, due_ns;
};

struct file_load file_load_start(int fd, uint64_t pos, uint64_t bytes);

/* Returns the number of bytes, a negated errno, or -EINPROGRESS if the caller must ask again at due_ns. */
int file_load_result(struct file_load *l);

/* Lets the load go on without its ring, as Linux does: the next read of those bytes waits for it, and needs no request of its own.
 */
void file_load_abandon(const struct file_load *l);

/* Sets the times of a file to the virtual clock (preload_machine.c). */
void file_touch(int fd);

/* Returns how much of a preallocation of `n` bytes is carried out.  The free space of a file system that is shared with the machine
 * is made up, so the whole of it could fill the real disk (preload_machine.c). */
off_t bytes_to_allocate(int fd, off_t n);

#endif
