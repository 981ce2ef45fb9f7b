/* Files.  They are real files, but a flush takes only virtual time, and those below a simulated disk have its faults. */
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "tests/sim/preload.h"
#include "tests/sim/undo_log.h"

#define FLUSH_LEAST_NS    MS
#define FLUSH_MOST_NS     (4 * MS)
#define LOAD_LEAST_NS     (20 * US)
#define LOAD_MOST_NS      (200 * US)
#define SLOW_FLUSH_NS     (1200 * MS) /* longer than a primary waits before it asks whether its peer is alive */
#define SPINNING_FLUSH_NS (100 * MS)  /* so long that the duration of a request shows its number of serial flushes */
#define RETRY_NS          (50 * MS)   /* for a disk that hangs, and a file that is locked */

/* ---- disks ---- */

/* A path that an operation names, and its disk or NULL.  `path` is set only if there are simulated disks. */
struct location {
    struct disk *disk;
    char path[PATH_MAX];
};

static struct disk *disk_of_path(const char *path)
{
    for (struct disk *disk = world->disks + world->disk_count; disk-- > world->disks;) {
        size_t n = strlen(disk->path);

        if (strncmp(path, disk->path, n) == 0 && (path[n] == '/' || path[n] == '\0'))
            return disk;
    }
    return NULL;
}

static struct disk *locate(int directory_fd, const char *name, struct location *out)
{
    char link[32] = "/proc/self/cwd";
    ssize_t n = 0;

    out->disk = NULL;
    if (self == NULL || world->disk_count == 0)
        return NULL;
    if (directory_fd != AT_FDCWD)
        snprintf(link, sizeof link, "/proc/self/fd/%d", directory_fd);
    if (name[0] != '/' && (n = readlink(link, out->path, PATH_MAX - 1)) == -1)
        return NULL;
    while (strncmp(name, "./", 2) == 0)
        name += 2;
    snprintf(out->path + n, (size_t)(PATH_MAX - n), "%s%s", n > 0 && name[0] != '\0' ? "/" : "", name);
    return out->disk = disk_of_path(out->path);
}

void file_classify(int fd, struct descriptor *d)
{
    struct location at;

    d->kind = FD_FILE;
    d->disk = locate(fd, "", &at);
}

/* Applies those of the disk's faults that are in `faults`.  Returns true with errno set if the operation fails.  The script is
 * spared, so that it can inspect and damage a disk at any time. */
static bool fails(const struct disk *disk, uint32_t faults)
{
    if (disk == NULL || is_script())
        return false;
    while ((disk->faults & faults & (DISK_HANGING | DISK_HANGING_READS)) != 0)
        sleep_for(RETRY_NS, "hanging disk");
    if ((disk->faults & faults & DISK_SLOW) != 0)
        sleep_for(SLOW_FLUSH_NS, "slow disk");
    if ((disk->faults & (DISK_DEAD | (faults & DISK_FAILING))) != 0)
        return result_of(-EIO) == -1;
    return (disk->faults & faults & DISK_FULL) != 0 && result_of(-ENOSPC) == -1;
}

/* ---- the bad file ---- */

/* Whether the descriptor is that of the bad file, and that has the fault.  The script is spared. */
static bool has_file_fault(int fd, enum file_fault fault)
{
    const struct bad_file *bad = &world->bad_file;
    struct stat st;

    if (!is_simulated() || is_script() || (bad->faults & fault) == 0)
        return false;
    return REAL(fstat)(fd, &st) == 0 && st.st_dev == bad->device && st.st_ino == bad->inode;
}

/* Returns true with errno set if a call for these bytes fails. */
static bool range_fails(uint64_t pos, uint64_t bytes)
{
    struct bad_file *bad = &world->bad_file;

    if (pos >= bad->to || pos + bytes <= bad->from)
        return false;
    bad->failed_calls++;
    return result_of(-EIO) == -1;
}

static void heal_range(uint64_t pos, uint64_t bytes)
{
    struct bad_file *bad = &world->bad_file;

    if (pos <= bad->from && pos + bytes >= bad->to)
        bad->faults = 0;
}

/* ---- capacity ---- */

/* NULL if the file's disk has no limit. */
static struct disk_capacity *capacity_of(int fd)
{
    struct disk *disk = descriptor_of(fd)->disk;

    return disk != NULL && disk->capacity.bytes_per_s != 0 && !is_script() ? &disk->capacity : NULL;
}

/* Returns when the disk will have served it. */
static uint64_t occupy(struct disk_capacity *c, uint64_t bytes)
{
    if (c->busy_until_ns < world->now_ns)
        c->busy_until_ns = world->now_ns;
    c->busy_until_ns += c->seek_ns + bytes * 1000 * MS / c->bytes_per_s;
    return c->busy_until_ns;
}

static void await_disk(uint64_t ready_ns)
{
    if (ready_ns > world->now_ns)
        sleep_for(ready_ns - world->now_ns, "busy disk");
}

static uint64_t inode_of(int fd)
{
    struct stat st;

    return REAL(fstat)(fd, &st) == 0 ? st.st_ino : 0;
}

static void prefetch(int fd, uint64_t pos, uint64_t bytes, bool is_for_one_read)
{
    struct disk_capacity *c = capacity_of(fd);

    if (c == NULL)
        return;
    struct prefetch *p = &c->prefetches[c->prefetch_count++ % PREFETCHES_MAX];

    *p = (struct prefetch){inode_of(fd), pos, pos + bytes, occupy(c, bytes), is_for_one_read};
    c->read_bytes += bytes;
}

/* Returns when the bytes will be there. */
static uint64_t occupy_for_read(struct disk_capacity *c, uint64_t inode, uint64_t pos, uint64_t bytes)
{
    for (struct prefetch *p = c->prefetches; p < c->prefetches + PREFETCHES_MAX; p++) {
        if (p->inode != inode || pos < p->from || pos >= p->to)
            continue;
        if (p->is_for_one_read)
            p->to = 0;
        return p->ready_ns;
    }
    c->read_bytes += bytes;
    return occupy(c, bytes);
}

/* Returns once whether a ring has loaded the bytes. */
static bool take_loaded(struct disk_capacity *c, uint64_t inode, uint64_t pos)
{
    for (struct loaded *l = c->loaded; l < c->loaded + PREFETCHES_MAX; l++) {
        if (l->inode == inode && l->pos == pos) {
            l->inode = 0;
            return true;
        }
    }
    return false;
}

static void occupy_for_flush(struct disk_capacity *c)
{
    uint64_t bytes = c->unflushed_bytes;

    c->unflushed_bytes = 0;
    await_disk(occupy(c, bytes));
}

/* ---- flushes ---- */

static int flush(int fd)
{
    struct disk *disk = descriptor_of(fd)->disk;
    uint64_t began_ns = world->now_ns;
    struct stat st; /* the flush continues if another thread closes or replaces the descriptor */

    if (REAL(fstat)(fd, &st) == -1)
        return -1;
    if (capacity_of(fd) != NULL)
        occupy_for_flush(capacity_of(fd));
    sleep_for(random_between(FLUSH_LEAST_NS, FLUSH_MOST_NS), "fsync");
    if (disk != NULL && (disk->faults & DISK_SPINNING) != 0)
        sleep_for(SPINNING_FLUSH_NS, "spinning disk");
    if (fails(disk, DISK_HANGING | DISK_SLOW | DISK_FAILING))
        return -1;
    if (has_file_fault(fd, FILE_FLUSHES_FAIL) && range_fails(0, UINT64_MAX))
        return -1;
    undo_log_flush(disk, &st, began_ns);
    return 0;
}

static bool is_simulated_file(int fd)
{
    return is_simulated() && descriptor_of(fd)->kind == FD_FILE;
}

EXPORT int fsync(int fd)
{
    return is_simulated_file(fd) ? flush(fd) : REAL(fsync)(fd);
}

EXPORT int fdatasync(int fd)
{
    return is_simulated_file(fd) ? flush(fd) : REAL(fdatasync)(fd);
}

/* It makes nothing durable. */
EXPORT int sync_file_range(int fd, off64_t pos, off64_t n, unsigned flags)
{
    if (!is_simulated_file(fd))
        return REAL(sync_file_range)(fd, pos, n, flags);
    if ((flags & SYNC_FILE_RANGE_WAIT_AFTER) != 0)
        sleep_for(FLUSH_LEAST_NS, __func__);
    return fails(descriptor_of(fd)->disk, 0) ? -1 : 0;
}

EXPORT int syncfs(int fd)
{
    if (!is_simulated_file(fd))
        return REAL(syncfs)(fd);
    undo_log_clear(descriptor_of(fd)->disk);
    return 0;
}

EXPORT int posix_fadvise(int fd, off_t pos, off_t n, int advice)
{
    if (!is_simulated_file(fd))
        return REAL(posix_fadvise)(fd, pos, n, advice);
    if (advice == POSIX_FADV_WILLNEED)
        prefetch(fd, (uint64_t)pos, (uint64_t)n, false);
    return 0;
}
ALIAS(posix_fadvise64, posix_fadvise);

/* ---- reading and writing ---- */

static uint64_t bytes_of(const struct iovec *iov, int count)
{
    uint64_t total = 0;

    for (int i = 0; i < count; i++)
        total += iov[i].iov_len;
    return total;
}

static uint64_t read_position(int fd, off_t pos)
{
    return (uint64_t)(pos == -1 ? lseek(fd, 0, SEEK_CUR) : pos);
}

static bool read_fails(int fd, off_t pos, uint64_t bytes)
{
    return fails(descriptor_of(fd)->disk, 0) || (has_file_fault(fd, FILE_READS_FAIL) && range_fails(read_position(fd, pos), bytes));
}

static bool reads_hang(int fd)
{
    const struct disk *disk = descriptor_of(fd)->disk;

    return disk != NULL && (disk->faults & DISK_HANGING_READS) != 0;
}

static ssize_t read_cached(int fd, const struct iovec *iov, int count, off_t pos)
{
    if (read_fails(fd, pos, bytes_of(iov, count)))
        return -1;
    ssize_t n = pos == -1 ? REAL(readv)(fd, iov, count) : REAL(preadv)(fd, iov, count, pos);

    if (n > 0 && is_simulated() && !is_script()) /* the sizes of Python's modules differ between machines */
        spend_on_bytes((size_t)n, "read");
    return n;
}

ssize_t file_read(int fd, const struct iovec *iov, int count, off_t pos)
{
    ssize_t n = read_cached(fd, iov, count, pos);

    if (n > 0 && capacity_of(fd) != NULL)
        await_disk(occupy_for_read(capacity_of(fd), inode_of(fd), (uint64_t)pos, (uint64_t)n));
    return n;
}

EXPORT ssize_t pread(int fd, void *p, size_t n, off_t pos)
{
    return pos < 0 ? result_of(-EINVAL) : file_read(fd, &(struct iovec){p, n}, 1, pos);
}
ALIAS(pread64, pread);
ALIAS(__pread_chk, pread);
ALIAS(__pread64_chk, pread);

EXPORT ssize_t preadv2(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    if (!is_simulated_file(fd))
        return REAL(preadv2)(fd, iov, count, pos, flags);
    if ((flags & RWF_NOWAIT) == 0)
        return fails(descriptor_of(fd)->disk, DISK_HANGING_READS) ? -1 : file_read(fd, iov, count, pos);
    if (!reads_hang(fd) && capacity_of(fd) != NULL && take_loaded(capacity_of(fd), inode_of(fd), (uint64_t)pos))
        return read_cached(fd, iov, count, pos);
    if (reads_hang(fd) || misses_cache()) {
        prefetch(fd, (uint64_t)pos, iov[0].iov_len, true); /* as Linux does */
        return result_of(-EAGAIN);
    }
    return file_read(fd, iov, count, pos);
}
ALIAS(preadv64v2, preadv2);

struct file_load file_load_start(int fd, uint64_t pos, uint64_t bytes)
{
    struct disk_capacity *c = capacity_of(fd);
    uint64_t due_ns =
        c != NULL ? occupy_for_read(c, inode_of(fd), pos, bytes) : world->now_ns + random_between(LOAD_LEAST_NS, LOAD_MOST_NS);

    return (struct file_load){fd, pos, bytes, due_ns};
}

void file_load_abandon(const struct file_load *l)
{
    struct disk_capacity *c = capacity_of(l->fd);

    if (c != NULL)
        c->prefetches[c->prefetch_count++ % PREFETCHES_MAX] =
            (struct prefetch){inode_of(l->fd), l->pos, l->pos + l->bytes, l->due_ns, true};
}

int file_load_result(struct file_load *l)
{
    struct disk_capacity *c = capacity_of(l->fd);
    struct stat st;

    if (l->due_ns <= world->now_ns && reads_hang(l->fd))
        l->due_ns = world->now_ns + RETRY_NS;
    if (l->due_ns > world->now_ns)
        return -EINPROGRESS;
    if (read_fails(l->fd, (off_t)l->pos, l->bytes) || REAL(fstat)(l->fd, &st) == -1)
        return -errno;
    if (c != NULL)
        c->loaded[c->loaded_count++ % PREFETCHES_MAX] = (struct loaded){st.st_ino, l->pos};
    uint64_t rest_bytes = (uint64_t)st.st_size > l->pos ? (uint64_t)st.st_size - l->pos : 0;

    return (int)(rest_bytes < l->bytes ? rest_bytes : l->bytes);
}

static uint64_t write_position(int fd, off_t pos)
{
    if ((REAL(fcntl)(fd, F_GETFL) & O_APPEND) != 0)
        return (uint64_t)lseek(fd, 0, SEEK_END);
    return read_position(fd, pos);
}

ssize_t file_write(int fd, const struct iovec *iov, int count, off_t pos)
{
    const struct descriptor *d = descriptor_of(fd);
    uint64_t total = bytes_of(iov, count);

    if (fails(d->disk, DISK_HANGING | DISK_FULL))
        return -1;
    if (has_file_fault(fd, FILE_WRITES_FAIL) && range_fails(write_position(fd, pos), total))
        return -1;
    if (has_file_fault(fd, FILE_WRITE_HEALS))
        heal_range(write_position(fd, pos), total);
    if (d->disk != NULL)
        undo_log_data(d->disk, UNDO_WRITE, fd, write_position(fd, pos), total);
    ssize_t n = pos == -1 ? REAL(writev)(fd, iov, count) : REAL(pwritev)(fd, iov, count, pos);

    if (n <= 0 || !is_simulated_file(fd))
        return n;
    file_touch(fd);
    if (capacity_of(fd) != NULL)
        capacity_of(fd)->unflushed_bytes += (uint64_t)n;
    if (!is_script())
        spend_on_bytes((size_t)n, "write");
    return d->is_synchronous && flush(fd) == -1 ? -1 : n;
}

EXPORT ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t pos)
{
    return pos < 0 ? result_of(-EINVAL) : file_write(fd, iov, count, pos);
}
ALIAS(pwritev64, pwritev);

EXPORT ssize_t pwrite(int fd, const void *p, size_t n, off_t pos)
{
    return pwritev(fd, &(struct iovec){(void *)p, n}, 1, pos);
}
ALIAS(pwrite64, pwrite);

/* Callers then fall back on writes, which the disks record. */
EXPORT ssize_t copy_file_range(int from, off64_t *from_pos, int to, off64_t *to_pos, size_t n, unsigned flags)
{
    return is_simulated_file(to) ? result_of(-ENOSYS) : REAL(copy_file_range)(from, from_pos, to, to_pos, n, flags);
}

static int touched(int fd, int rc)
{
    if (rc == 0 && is_simulated_file(fd))
        file_touch(fd);
    return rc;
}

EXPORT int ftruncate(int fd, off_t size)
{
    struct disk *disk = descriptor_of(fd)->disk;

    if (fails(disk, 0))
        return -1;
    undo_log_data(disk, UNDO_RESIZE, fd, (uint64_t)size, 0);
    return touched(fd, REAL(ftruncate)(fd, size));
}
ALIAS(ftruncate64, ftruncate);

EXPORT int fallocate(int fd, int mode, off_t pos, off_t n)
{
    struct disk *disk = descriptor_of(fd)->disk;

    if (fails(disk, (mode & FALLOC_FL_PUNCH_HOLE) != 0 ? 0 : DISK_FULL))
        return -1;
    if ((mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0)
        undo_log_data(disk, UNDO_WRITE, fd, (uint64_t)pos, (uint64_t)n);
    else if ((mode & FALLOC_FL_KEEP_SIZE) == 0)
        undo_log_data(disk, UNDO_WRITE, fd, (uint64_t)(pos + n), 0);
    return touched(fd, REAL(fallocate)(fd, mode, pos, mode == FALLOC_FL_KEEP_SIZE ? bytes_to_allocate(fd, n) : n));
}
ALIAS(fallocate64, fallocate);

EXPORT int flock(int fd, int operation)
{
    int rc;

    if (!is_simulated() || (operation & LOCK_NB) != 0)
        return REAL(flock)(fd, operation);
    while ((rc = REAL(flock)(fd, operation | LOCK_NB)) == -1 && errno == EWOULDBLOCK)
        sleep_for(RETRY_NS, __func__);
    return rc;
}

/* ---- names ---- */

/* Direct I/O and synchronous writes would wait for the real disk. */
static int open_at(int directory_fd, const char *name, int flags, mode_t mode)
{
    struct location at;

    if (!is_simulated())
        return REAL(openat)(directory_fd, name, flags, mode);
    if (fails(locate(directory_fd, name, &at), 0))
        return -1;
    bool creates = (flags & O_CREAT) != 0 && faccessat(directory_fd, name, F_OK, 0) == -1;
    bool truncates = (flags & O_TRUNC) != 0 && !creates && at.disk != NULL;
    int fd = REAL(openat)(directory_fd, name, flags & ~(O_DIRECT | O_SYNC | (truncates ? O_TRUNC : 0)), mode);

    if (fd == -1)
        return -1;
    descriptor_release(fd);
    if (truncates)
        (void)!ftruncate(fd, 0);
    if (creates)
        undo_log_create(at.disk, at.path);
    if (creates || (flags & O_TRUNC) != 0)
        touched(fd, 0);
    if ((flags & O_DSYNC) != 0)
        descriptor_of(fd)->is_synchronous = true;
    return fd;
}

#define MODE_ARGUMENT(flags)                                                                                                       \
    ({                                                                                                                             \
        va_list more_;                                                                                                             \
                                                                                                                                   \
        va_start(more_, flags);                                                                                                    \
        mode_t mode_ = ((flags)&O_CREAT) != 0 || ((flags)&O_TMPFILE) == O_TMPFILE ? va_arg(more_, mode_t) : 0;                     \
        va_end(more_);                                                                                                             \
        mode_;                                                                                                                     \
    })

EXPORT int openat(int directory_fd, const char *name, int flags, ...)
{
    return open_at(directory_fd, name, flags, MODE_ARGUMENT(flags));
}
ALIAS(openat64, openat);
ALIAS(__openat_2, openat);
ALIAS(__openat64_2, openat);

EXPORT int open(const char *path, int flags, ...)
{
    return open_at(AT_FDCWD, path, flags, MODE_ARGUMENT(flags));
}
ALIAS(open64, open);
ALIAS(__open_2, open);
ALIAS(__open64_2, open);

static int created(const struct location *at, int rc)
{
    if (rc == 0)
        undo_log_create(at->disk, at->path);
    return rc;
}

EXPORT int mkdirat(int directory_fd, const char *name, mode_t mode)
{
    struct location at;

    return fails(locate(directory_fd, name, &at), 0) ? -1 : created(&at, REAL(mkdirat)(directory_fd, name, mode));
}

EXPORT int mkdir(const char *path, mode_t mode)
{
    return mkdirat(AT_FDCWD, path, mode);
}

EXPORT int link(const char *existing, const char *path)
{
    struct location at;

    return fails(locate(AT_FDCWD, path, &at), 0) ? -1 : created(&at, REAL(link)(existing, path));
}

/* Keeps what is about to lose its name readable for the undo log.  Returns -1 if there is no need. */
static int hold(const struct location *at)
{
    return at->disk != NULL ? BEYOND_LIMIT(REAL(open)(at->path, O_PATH | O_NOFOLLOW | O_CLOEXEC)) : -1;
}

static int replaced(const struct location *from, const struct location *at, int held_fd, int rc)
{
    int saved_errno = errno;

    if (rc == 0 && from != NULL && from->disk != at->disk) {
        undo_log_clear(from->disk);
        undo_log_clear(at->disk);
    } else if (rc == 0) {
        undo_log_replace(at->disk, from != NULL ? from->path : NULL, at->path, held_fd);
    }
    if (held_fd != -1)
        REAL(close)(held_fd);
    errno = saved_errno;
    return rc;
}

EXPORT int unlinkat(int directory_fd, const char *name, int flags)
{
    struct location at;

    if (fails(locate(directory_fd, name, &at), 0))
        return -1;
    int held_fd = hold(&at);

    return replaced(NULL, &at, held_fd, REAL(unlinkat)(directory_fd, name, flags));
}

EXPORT int unlink(const char *path)
{
    return unlinkat(AT_FDCWD, path, 0);
}

EXPORT int rmdir(const char *path)
{
    return unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

EXPORT int renameat(int from_fd, const char *from_name, int to_fd, const char *to_name)
{
    struct location from, to;

    locate(from_fd, from_name, &from);
    if (fails(locate(to_fd, to_name, &to), 0))
        return -1;
    int held_fd = hold(&to);

    return replaced(&from, &to, held_fd, REAL(renameat)(from_fd, from_name, to_fd, to_name));
}

EXPORT int rename(const char *from, const char *to)
{
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
