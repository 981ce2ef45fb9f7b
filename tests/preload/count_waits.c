/* Preloaded into the process of a FUSE mount: counts the round trips that programs wait for, in the first eight bytes of the file
 * COUNT_WAITS.  A round trip is a receipt from a socket after a transmission to one, while a request of the kernel has no response.
 * This needs no knowledge of the protocol, so it measures all file systems alike. */
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#define NEXT(name)                                                                                                                 \
    ({                                                                                                                             \
        static __typeof__(&(name)) next;                                                                                           \
        if (next == NULL)                                                                                                          \
            next = (__typeof__(&(name)))dlsym(RTLD_NEXT, #name);                                                                   \
        next;                                                                                                                      \
    })

#define FUSE_DEVICE  makedev(10, 229)
#define FDS_MAX      4096
#define REQUESTS_MAX 256

enum kind { UNKNOWN, OTHER, DEVICE, SOCKET };

static _Atomic uint64_t *waits;
static _Atomic unsigned char kinds[FDS_MAX];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for the next three */
static uint64_t requests[REQUESTS_MAX];                  /* that have no response */
static int request_count;
static bool has_sent;

__attribute__((constructor)) static void map_counter(void)
{
    const char *path = getenv("COUNT_WAITS");
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;

    waits = mmap(NULL, sizeof *waits, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (waits == MAP_FAILED)
        abort();
    close(fd);
}

static enum kind kind_of(int fd)
{
    struct stat st;

    if (fd < 0 || fd >= FDS_MAX)
        return OTHER;
    if (kinds[fd] != UNKNOWN || fstat(fd, &st) == -1)
        return kinds[fd];
    if (S_ISSOCK(st.st_mode))
        kinds[fd] = SOCKET;
    else
        kinds[fd] = S_ISCHR(st.st_mode) && st.st_rdev == FUSE_DEVICE ? DEVICE : OTHER;
    return kinds[fd];
}

static bool is_awaited(uint32_t opcode)
{
    return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT && opcode != FUSE_RELEASE &&
           opcode != FUSE_RELEASEDIR && opcode != FUSE_INIT;
}

/* Returns `bytes`. */
static ssize_t note_receipt(int fd, const void *start, ssize_t bytes)
{
    enum kind kind = bytes > 0 ? kind_of(fd) : OTHER;
    const struct fuse_in_header *request = start;

    if (kind != DEVICE && kind != SOCKET)
        return bytes;
    pthread_mutex_lock(&lock);
    if (kind == DEVICE && is_awaited(request->opcode) && request_count < REQUESTS_MAX)
        requests[request_count++] = request->unique;
    if (kind == SOCKET && has_sent) {
        (*waits)++;
        has_sent = false;
    }
    pthread_mutex_unlock(&lock);
    return bytes;
}

static void note_transmission(int fd, const void *start)
{
    enum kind kind = kind_of(fd);
    const struct fuse_out_header *response = start;

    if (kind != DEVICE && kind != SOCKET)
        return;
    pthread_mutex_lock(&lock);
    for (int i = 0; kind == DEVICE && i < request_count; i++)
        if (requests[i] == response->unique)
            requests[i] = requests[--request_count];
    has_sent = request_count > 0 && (has_sent || kind == SOCKET);
    pthread_mutex_unlock(&lock);
}

ssize_t read(int fd, void *buffer, size_t bytes)
{
    return note_receipt(fd, buffer, NEXT(read)(fd, buffer, bytes));
}

ssize_t readv(int fd, const struct iovec *parts, int count)
{
    return note_receipt(fd, parts->iov_base, NEXT(readv)(fd, parts, count));
}

ssize_t recv(int fd, void *buffer, size_t bytes, int flags)
{
    return note_receipt(fd, buffer, NEXT(recv)(fd, buffer, bytes, flags));
}

/* Fortified programs call these two instead. */
ssize_t fortified_read(int fd, void *buffer, size_t bytes, size_t room) __asm__("__read_chk");
ssize_t fortified_recv(int fd, void *buffer, size_t bytes, size_t room, int flags) __asm__("__recv_chk");

ssize_t fortified_read(int fd, void *buffer, size_t bytes, size_t room)
{
    if (bytes > room)
        abort();
    return read(fd, buffer, bytes);
}

ssize_t fortified_recv(int fd, void *buffer, size_t bytes, size_t room, int flags)
{
    if (bytes > room)
        abort();
    return recv(fd, buffer, bytes, flags);
}

ssize_t write(int fd, const void *buffer, size_t bytes)
{
    note_transmission(fd, buffer);
    return NEXT(write)(fd, buffer, bytes);
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    if (count > 0)
        note_transmission(fd, parts->iov_base);
    return NEXT(writev)(fd, parts, count);
}

ssize_t send(int fd, const void *buffer, size_t bytes, int flags)
{
    note_transmission(fd, buffer);
    return NEXT(send)(fd, buffer, bytes, flags);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    note_transmission(fd, message);
    return NEXT(sendmsg)(fd, message, flags);
}

int close(int fd)
{
    if (fd >= 0 && fd < FDS_MAX)
        kinds[fd] = UNKNOWN;
    return NEXT(close)(fd);
}
