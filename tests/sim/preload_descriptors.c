/* The table of this process's descriptors, and the calls that apply to every kind of them. */
#include <fcntl.h>
#include <limits.h>
#include <linux/sockios.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "tests/sim/preload.h"

#define EXT4_IOC_PRECACHE_EXTENTS _IO('f', 18)

#define DESCRIPTORS_MAX 32768
#define PIPE_BYTES      (1 << 20) /* a program that fills a pipe through stdio blocks in the kernel, so pipes are large */

static struct descriptor table[DESCRIPTORS_MAX];
static int table_end;
uint64_t descriptor_releases;

/* ---- the table ---- */

/* Returns NULL if the descriptor can have no entry. */
static struct descriptor *entry_of(int fd)
{
    if (self == NULL || fd < 0)
        return NULL;
    if (fd >= DESCRIPTORS_MAX)
        world_fail("more than %d descriptors", DESCRIPTORS_MAX);
    if (fd >= table_end)
        table_end = fd + 1;
    return &table[fd];
}

/* It is not inlined, so that the frequent lookup of a known descriptor needs no stack frame. */
__attribute__((noinline)) static struct descriptor *classify(int fd)
{
    static thread_local struct descriptor untracked __attribute__((tls_model("initial-exec")));
    struct descriptor *d = entry_of(fd);
    struct stat st;

    if (d == NULL || REAL(fstat)(fd, &st) == -1) {
        untracked = (struct descriptor){.kind = FD_DEVICE, .generation = d != NULL ? d->generation : 0};
        return &untracked;
    }
    if (S_ISCHR(st.st_mode) || (is_script() && fd <= STDERR_FILENO))
        d->kind = FD_DEVICE;
    else if (S_ISREG(st.st_mode) || S_ISDIR(st.st_mode))
        file_classify(fd, d);
    else
        d->kind = FD_KERNEL;
    return d;
}

struct descriptor *descriptor_of(int fd)
{
    if (self != NULL && fd >= 0 && fd < table_end && table[fd].kind != FD_UNKNOWN)
        return &table[fd];
    return classify(fd);
}

struct descriptor *descriptor_init(int fd, enum descriptor_kind kind)
{
    struct descriptor *d = entry_of(fd);

    if (d == NULL)
        return descriptor_of(-1);
    descriptor_release(fd);
    d->kind = kind;
    return d;
}

void descriptor_release(int fd)
{
    struct descriptor *d = entry_of(fd);

    if (d == NULL || d->kind == FD_UNKNOWN || is_vfork_child())
        return;
    if (d->kind == FD_SOCKET)
        tcp_release(d->socket);
    if (d->kind == FD_EPOLL)
        epoll_set_free(d->set);
    if (d->kind == FD_KERNEL && is_simulated())
        wake_kernel_waiters();
    *d = (struct descriptor){.generation = d->generation + 1};
    descriptor_releases++;
}

void descriptors_forget(void)
{
    memset(table, 0, (size_t)table_end * sizeof *table);
    descriptor_releases++;
}

bool descriptor_blocks(int fd)
{
    return (REAL(fcntl)(fd, F_GETFL) & O_NONBLOCK) == 0;
}

uint32_t descriptor_watch_bit(int fd)
{
    const struct descriptor *d = descriptor_of(fd);

    if (d->kind == FD_SOCKET)
        return tcp_watch_bit(d->socket);
    return d->kind == FD_SIGNALS ? SIGNALS_WATCH_BIT : SIGNALS_WATCH_BIT - (uint32_t)fd % WATCH_BITS;
}

/* ---- closing and duplicating ---- */

EXPORT int close(int fd)
{
    descriptor_release(fd);
    return REAL(close)(fd);
}

EXPORT int fclose(FILE *f)
{
    int saved_errno = errno;

    descriptor_release(fileno(f));
    errno = saved_errno;
    return REAL(fclose)(f);
}

static int duplicated(int fd, int copy)
{
    const struct descriptor *d = entry_of(fd);

    if (copy == fd || d == NULL || is_vfork_child())
        return copy;
    descriptor_release(copy);
    if (copy != -1 && d->kind == FD_SOCKET) {
        descriptor_init(copy, FD_SOCKET)->socket = d->socket;
        d->socket->references++;
    }
    if (d->is_synchronous)
        descriptor_of(copy)->is_synchronous = true;
    return copy;
}

EXPORT int dup(int fd)
{
    return duplicated(fd, REAL(dup)(fd));
}

EXPORT int dup2(int fd, int copy)
{
    return duplicated(fd, REAL(dup2)(fd, copy));
}

EXPORT int dup3(int fd, int copy, int flags)
{
    return duplicated(fd, REAL(dup3)(fd, copy, flags));
}

EXPORT int fcntl(int fd, int command, ...)
{
    va_list more;

    va_start(more, command);
    int rc = REAL(fcntl)(fd, command, va_arg(more, void *));

    va_end(more);
    return command == F_DUPFD || command == F_DUPFD_CLOEXEC ? duplicated(fd, rc) : rc;
}
ALIAS(fcntl64, fcntl);

EXPORT int ioctl(int fd, unsigned long request, ...)
{
    const struct tcp_socket *s = request == FIONREAD || request == SIOCOUTQ ? descriptor_of(fd)->socket : NULL;
    va_list more;

    va_start(more, request);
    int *argument = va_arg(more, int *);

    va_end(more);
    if (request == EXT4_IOC_PRECACHE_EXTENTS && descriptor_of(fd)->kind == FD_FILE)
        return 0; /* so that every file system suits a ring */
    if (s == NULL)
        return REAL(ioctl)(fd, request, argument);
    *argument = request == FIONREAD ? (int)(s->arrived - s->read) : (int)tcp_unacknowledged(s);
    return 0;
}

/* ---- pipes and Unix sockets ---- */

EXPORT int pipe2(int fds[2], int flags)
{
    if (REAL(pipe2)(fds, flags) == -1)
        return -1;
    descriptor_init(fds[0], FD_KERNEL);
    descriptor_init(fds[1], FD_KERNEL);
    (void)REAL(fcntl)(fds[0], F_SETPIPE_SZ, PIPE_BYTES);
    return 0;
}

EXPORT int pipe(int fds[2])
{
    return pipe2(fds, 0);
}

void kernel_await_readable(int fd)
{
    if (!is_simulated())
        return;
    if (descriptor_blocks(fd))
        await_events(fd, POLLIN);
    wake_kernel_waiters(); /* the read makes room for a writer */
}

/* A blocking write is made in pieces that a writable pipe takes at once. */
ssize_t kernel_write(int fd, const struct iovec *iov, size_t count, int socket_flags)
{
    bool blocks = is_simulated() && (socket_flags & MSG_DONTWAIT) == 0 && descriptor_blocks(fd);
    ssize_t total = 0;

    for (size_t i = 0; i < count; i++) {
        for (size_t done = 0; done < iov[i].iov_len;) {
            const char *p = (const char *)iov[i].iov_base + done;
            size_t want = blocks && iov[i].iov_len - done > PIPE_BUF ? PIPE_BUF : iov[i].iov_len - done;

            if (blocks)
                await_events(fd, POLLOUT);
            ssize_t n = socket_flags != 0 ? REAL(send)(fd, p, want, socket_flags) : REAL(write)(fd, p, want);

            if (n == -1)
                return total > 0 ? total : -1;
            if (is_simulated())
                wake_kernel_waiters();
            done += (size_t)n;
            total += n;
        }
    }
    return total;
}

/* ---- eventfd, timerfd and signalfd ---- */

EXPORT int eventfd(unsigned value, int flags)
{
    int fd = REAL(eventfd)(value, flags);

    if (self != NULL && (flags & EFD_SEMAPHORE) != 0)
        world_fail("EFD_SEMAPHORE is not simulated");
    descriptor_init(fd, FD_EVENT)->value = value;
    return fd;
}

EXPORT int timerfd_create(clockid_t id, int flags)
{
    int fd = REAL(timerfd_create)(id, flags);

    descriptor_init(fd, FD_TIMER)->value = NEVER;
    return fd;
}

EXPORT int signalfd(int old, const sigset_t *set, int flags)
{
    int fd = REAL(signalfd)(old, set, flags);

    if (old == -1)
        descriptor_init(fd, FD_SIGNALS);
    return fd;
}

static void set_value(int fd, struct descriptor *d, uint64_t value)
{
    d->value = value;
    d->changes++;
    wake_watchers(self->process, descriptor_watch_bit(fd));
}

EXPORT int timerfd_settime(int fd, int flags, const struct itimerspec *t, struct itimerspec *old)
{
    struct descriptor *d = descriptor_of(fd);

    if (d->kind != FD_TIMER)
        return REAL(timerfd_settime)(fd, flags, t, old);
    if (old != NULL || ns_of(&t->it_interval) != 0)
        world_fail("periodic timers are not simulated");
    if (ns_of(&t->it_value) == 0)
        set_value(fd, d, NEVER);
    else
        set_value(fd, d, (flags & TFD_TIMER_ABSTIME) != 0 ? deadline_of(&t->it_value) : world->now_ns + ns_of(&t->it_value));
    return 0;
}

static ssize_t read_counter(int fd, struct descriptor *d, void *out)
{
    while (d->kind == FD_EVENT ? d->value == 0 : d->value > world->now_ns) {
        if (!descriptor_blocks(fd))
            return result_of(-EAGAIN);
        await_events(fd, POLLIN);
    }
    uint64_t count = d->kind == FD_EVENT ? d->value : 1;

    d->value = d->kind == FD_EVENT ? 0 : NEVER;
    memcpy(out, &count, sizeof count);
    return sizeof count;
}

/* ---- reading and writing ---- */

EXPORT ssize_t readv(int fd, const struct iovec *iov, int count)
{
    struct descriptor *d = descriptor_of(fd);

    if (d->kind == FD_SOCKET)
        return socket_receive(fd, iov, (size_t)count, 0);
    if (d->kind == FD_FILE)
        return file_read(fd, iov, count, -1);
    if (d->kind == FD_EVENT || d->kind == FD_TIMER)
        return read_counter(fd, d, iov->iov_base);
    if (d->kind == FD_KERNEL)
        kernel_await_readable(fd);
    if (d->kind == FD_SIGNALS && descriptor_blocks(fd))
        await_events(fd, POLLIN);
    return REAL(readv)(fd, iov, count);
}

EXPORT ssize_t read(int fd, void *p, size_t n)
{
    return readv(fd, &(struct iovec){p, n}, 1);
}
ALIAS(__read_chk, read);

EXPORT ssize_t writev(int fd, const struct iovec *iov, int count)
{
    struct descriptor *d = descriptor_of(fd);
    uint64_t increment;

    if (d->kind == FD_SOCKET)
        return socket_send(fd, iov, (size_t)count, 0);
    if (d->kind == FD_FILE)
        return file_write(fd, iov, count, -1);
    if (d->kind == FD_KERNEL)
        return kernel_write(fd, iov, (size_t)count, 0);
    if (d->kind != FD_EVENT)
        return REAL(writev)(fd, iov, count);
    memcpy(&increment, iov->iov_base, sizeof increment);
    set_value(fd, d, d->value + increment);
    return sizeof increment;
}

EXPORT ssize_t write(int fd, const void *p, size_t n)
{
    return writev(fd, &(struct iovec){(void *)p, n}, 1);
}
