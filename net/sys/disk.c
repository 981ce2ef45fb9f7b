/* File calls in terms of the table of system calls: whole reads and writes, codes instead of -1. */
#include "net/sys/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk_writeback.h"
#include "net/sys/eintr.h"
#include "net/sys/file_cache.h"
#include "net/sys/file_system.h"
#include "net/sys/memory.h"

/* Zeros are written from one piece of them, many times in a vector. */
#define ZEROS_BYTES ((size_t)64 << 10)
#define ZEROS_VECTORS 16u
#define ZFS_MAGIC 0x2fc12fc1u

/* Set before any thread makes file calls; NULL = the system calls. */
static const struct disk_ops *replaced;

static const struct disk_ops *ops(void)
{
    return __builtin_expect(replaced == NULL, 1) ? disk_system_ops() : replaced;
}

void disk_set_ops(const struct disk_ops *table)
{
    replaced = table;
}

/* Evaluates call(fd, ...), where fd may also be a handle of the file cache. */
#define ON_FILE(use, call, fd, ...)                                                                                                \
    ({                                                                                                                             \
        bool is_handle_ = __builtin_expect(file_cache_is_handle(fd), 0);                                                           \
        int fd_ = is_handle_ ? file_cache_acquire(fd, use) : (fd);                                                                 \
        __typeof__((call)(fd_, ##__VA_ARGS__)) outcome_ = fd_ == FILE_CACHE_NEEDLESS ? 0 : -1;                                     \
        if (!is_handle_ || fd_ >= 0)                                                                                               \
            outcome_ = (call)(fd_, ##__VA_ARGS__);                                                                                 \
        if (is_handle_ && fd_ >= 0)                                                                                                \
            file_cache_release(fd, use);                                                                                           \
        outcome_;                                                                                                                  \
    })

static _Atomic uint64_t io_errors;

uint64_t disk_io_errors(void)
{
    return io_errors;
}

void disk_count_io_error(void)
{
    io_errors++;
}

static int failed(void)
{
    int rc = dfs_err_from_errno(errno);
    CHECK(rc != 0);
    if (errno == EIO)
        disk_count_io_error();
    return rc;
}

/* A result of 0 bytes where some were due: the kernel gave no cause, so we name one for the caller's log line. */
static int failed_without_cause(void)
{
    errno = EIO;
    return DFS_EIO;
}

static int done_or_failed(int result)
{
    return result == -1 ? failed() : 0;
}

/* ---- open, read, write ---- */

/* Non-blocking means nothing to a file; a pipe that somebody made of that name would hold the thread for ever. */
static int open_with_mode(const char *path, int flags, mode_t mode, int *fd)
{
    const int always = O_CLOEXEC | O_NONBLOCK;
    bool is_new = (flags & O_EXCL) != 0;
    int got = RETRY_EINTR(ops()->open(path, flags | always | (is_new ? 0 : O_NOATIME), mode));

    /* Only a file's owner may leave its access time alone.  A new file may belong to somebody else (NFS), and the kernel says so
     * when it has made it: no second try then, and asked for afterwards. */
    if (got == -1 && errno == EPERM && !is_new)
        got = RETRY_EINTR(ops()->open(path, flags | always, mode));
    if (got == -1)
        return failed();
    if (is_new)
        (void)fcntl(got, F_SETFL, (flags & (O_APPEND | O_DIRECT)) | O_NONBLOCK | O_NOATIME);
    *fd = got;
    return 0;
}

int disk_open(const char *path, int flags, int *fd)
{
    return open_with_mode(path, flags, DISK_FILE_MODE, fd);
}

int disk_open_unnamed(const char *dir, int *fd)
{
    static atomic_uint serial;
    char path[PATH_MAX + 64];
    int rc = disk_open(dir, O_TMPFILE | O_RDWR, fd);

    if (rc == 0 || rc == DFS_ENOSPC || rc == DFS_ENOMEM || rc == DFS_ENOFILES)
        return rc;
    snprintf(path, sizeof path, "%s/.stage-%ld-%u", dir, (long)getpid(), atomic_fetch_add(&serial, 1));
    rc = disk_open(path, O_CREAT | O_EXCL | O_RDWR, fd);
    if (rc != 0)
        return rc;
    rc = disk_unlink(path);
    if (rc != 0)
        disk_close(fd);
    return rc;
}

void disk_close(int *fd)
{
    if (*fd == -1)
        return;
    /* Not repeated after EINTR: Linux has given the descriptor back by then. */
    if (file_cache_is_handle(*fd))
        file_cache_remove(*fd);
    else
        ops()->close(*fd);
    *fd = -1;
}

int disk_read(int fd, void *buf, size_t n, uint64_t pos, size_t *got)
{
    size_t have = 0;
    int rc = 0;
    while (have < n) {
        struct iovec iov = {(char *)buf + have, n - have};
        ssize_t part = RETRY_EINTR(ON_FILE(FILE_READ, ops()->preadv2, fd, &iov, 1, (off_t)(pos + have), 0));
        if (part == -1) {
            rc = failed();
            break;
        }
        if (part == 0) {
            rc = DFS_ESHORT;
            break;
        }
        have += (size_t)part;
    }
    if (got != NULL)
        *got = have;
    return rc;
}

int disk_read_direct(int fd, void *buf, size_t n, uint64_t pos, size_t *got)
{
    /* One call: it falls short only at the end of the file, and a second one could not begin at a place that is no multiple of
     * 4096. */
    struct iovec iov = {buf, n};
    ssize_t part = RETRY_EINTR(ON_FILE(FILE_READ, ops()->preadv2, fd, &iov, 1, (off_t)pos, 0));

    if (part == -1)
        return failed();
    *got = (size_t)part;
    return 0;
}

int disk_read_cached(int fd, void *buf, size_t n, uint64_t pos)
{
    struct iovec iov = {buf, n};
    ssize_t part = ON_FILE(FILE_READ_CACHED, ops()->preadv2, fd, &iov, 1, (off_t)pos, RWF_NOWAIT);
    if (part == (ssize_t)n)
        return 0;
    /* Only a part of it, the end of the file, or a file system without RWF_NOWAIT: a thread that may wait has to read it. */
    if (part >= 0)
        errno = EAGAIN;
    if (errno == EINTR || errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL)
        return DFS_EAGAIN;
    return failed();
}

int disk_write(int fd, const void *buf, size_t n, uint64_t pos)
{
    struct iovec iov = {(void *)buf, n};
    return disk_writev(fd, &iov, 1, pos);
}

int disk_write_sparse(int fd, const void *buf, size_t n, uint64_t pos)
{
    enum { RUN_BYTES = 16 << 10 };
    const char *p = buf;
    size_t done = 0;

    for (size_t at = (size_t)(-pos % RUN_BYTES); at + RUN_BYTES < n; at += RUN_BYTES) {
        if (p[at] != 0 || memcmp(p + at, p + at + 1, RUN_BYTES - 1) != 0)
            continue;
        int rc = at > done ? disk_write(fd, p + done, at - done, pos + done) : 0;
        if (rc != 0)
            return rc;
        done = at + RUN_BYTES;
    }
    return disk_write(fd, p + done, n - done, pos + done);
}

int disk_write_zeros(int fd, uint64_t pos, uint64_t n)
{
    static const char zeros[ZEROS_BYTES];

    while (n > 0) {
        struct iovec iov[ZEROS_VECTORS];
        size_t count = 0, bytes = 0;
        int rc;

        while (count < ZEROS_VECTORS && bytes < n) {
            size_t part = n - bytes < ZEROS_BYTES ? (size_t)(n - bytes) : ZEROS_BYTES;
            iov[count++] = (struct iovec){(char *)(uintptr_t)zeros, part};
            bytes += part;
        }
        rc = disk_writev(fd, iov, count, pos);
        if (rc != 0)
            return rc;
        pos += bytes;
        n -= bytes;
    }
    return 0;
}

static bool (*_Atomic on_full)(dev_t dev);

void disk_on_full(bool (*fn)(dev_t dev))
{
    atomic_store(&on_full, fn);
}

static bool room_was_made(int fd)
{
    bool (*make_room)(dev_t dev) = atomic_load(&on_full);
    int err = errno;
    struct stat st;
    bool made = (err == ENOSPC || err == EDQUOT) && make_room != NULL && disk_fstat(fd, &st) == 0 && make_room(st.st_dev);

    errno = err;
    return made;
}

int disk_writev(int fd, struct iovec *iov, size_t count, uint64_t pos)
{
    while (count > 0) {
        if (iov->iov_len == 0) {
            iov++;
            count--;
            continue;
        }
        int batch = count < IOV_MAX ? (int)count : IOV_MAX;
        ssize_t part = RETRY_EINTR(ON_FILE(FILE_WRITE, ops()->pwritev, fd, iov, batch, (off_t)pos));
        if (part == -1 && room_was_made(fd))
            continue;
        if (part == -1)
            return failed();
        if (part == 0)
            return failed_without_cause();
        pos += (uint64_t)part;
        for (size_t left = (size_t)part; left > 0;) {
            size_t step = left < iov->iov_len ? left : iov->iov_len;
            iov->iov_base = (char *)iov->iov_base + step;
            iov->iov_len -= step;
            left -= step;
            if (iov->iov_len == 0) {
                iov++;
                count--;
            }
        }
    }
    return 0;
}

/* Some accept O_DIRECT and use the cache all the same: tmpfs, btrfs for the sake of its checksums, ext4 with data=journal. */
static bool only_pretends_direct(int fd)
{
    struct statfs fs;

#ifdef STATX_DIOALIGN
    struct statx stx;

    if (statx(fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &stx) == 0 && (stx.stx_mask & STATX_DIOALIGN) != 0 &&
        stx.stx_dio_offset_align == 0)
        return true;
#endif
    return fstatfs(fd, &fs) == 0 && (fs.f_type == TMPFS_MAGIC || (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC);
}

int disk_direct_block(int fd, uint32_t *bytes)
{
    struct stat st;

    if (ON_FILE(FILE_READ, ops()->fstat, fd, &st) == -1)
        return failed();
    uint64_t block = max_u64((uint64_t)st.st_blksize, memory_page_bytes());
    if (only_pretends_direct(fd) || DISK_DIRECT_BLOCK_MAX % block != 0)
        return DFS_EUNSUPPORTED;
    *bytes = (uint32_t)block;
    return 0;
}

/* ---- flush ---- */

int disk_datasync(int fd)
{
    return done_or_failed(ON_FILE(FILE_FLUSH, ops()->fdatasync, fd));
}

int disk_sync(int fd)
{
    return done_or_failed(ON_FILE(FILE_FLUSH, ops()->fsync, fd));
}

/* A file system that has no sync_file_range is no failed flush: there the next fdatasync does it all. */
static int sync_range(int fd, uint64_t pos, uint64_t n, unsigned flags)
{
    if (n == 0)
        return 0; /* to the kernel 0 means "to the end" */
    if (ON_FILE(FILE_WRITEBACK, ops()->sync_file_range, fd, (off_t)pos, (off_t)n, flags) == 0)
        return 0;
    return errno == ENOSYS || errno == ESPIPE ? 0 : failed();
}

int disk_writeback_start(int fd, uint64_t pos, uint64_t n)
{
    return sync_range(fd, pos, n, SYNC_FILE_RANGE_WRITE);
}

int disk_writeback_wait(int fd, uint64_t pos, uint64_t n)
{
    return sync_range(fd, pos, n, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
}

bool file_system_is_zfs(int fd)
{
    struct statfs fs;

    return ON_FILE(FILE_READ, fstatfs, fd, &fs) == 0 && (uint32_t)fs.f_type == ZFS_MAGIC;
}

bool file_system_is_memory(int fd)
{
    struct statfs fs;

    return ON_FILE(FILE_READ, fstatfs, fd, &fs) == 0 && fs.f_type == TMPFS_MAGIC;
}

/* ZFS has a cache of its own, and overlayfs does not pass the call on. */
bool disk_supports_writeback(int fd)
{
    struct statfs fs;

    return fstatfs(fd, &fs) == 0 && (uint32_t)fs.f_type != ZFS_MAGIC && fs.f_type != OVERLAYFS_SUPER_MAGIC;
}

void disk_prefetch(int fd, uint64_t pos, uint64_t n)
{
    /* The kernel ignores what exceeds both the device's readahead and its largest request. */
    const uint64_t call_bytes = 512u << 10;

    for (uint64_t end = pos + n, part; pos < end; pos += part) {
        part = min_u64(end - pos, call_bytes - pos % call_bytes);
        (void)ON_FILE(FILE_READ, ops()->fadvise, fd, (off_t)pos, (off_t)part, POSIX_FADV_WILLNEED);
    }
}

void disk_disable_read_ahead(int fd)
{
    (void)ON_FILE(FILE_ADVISE_RANDOM, ops()->fadvise, fd, 0, 0, POSIX_FADV_RANDOM);
}

void disk_drop_cache(int fd, uint64_t pos, uint64_t n)
{
    if (n > 0)
        (void)ON_FILE(FILE_READ, ops()->fadvise, fd, (off_t)pos, (off_t)n, POSIX_FADV_DONTNEED);
}

/* ---- size ---- */

int disk_preallocate(int fd, uint64_t pos, uint64_t n)
{
    if (n == 0)
        return 0;
    return done_or_failed(RETRY_EINTR(ON_FILE(FILE_WRITE, ops()->fallocate, fd, FALLOC_FL_KEEP_SIZE, (off_t)pos, (off_t)n)));
}

int disk_punch_hole(int fd, uint64_t pos, uint64_t n)
{
    return done_or_failed(
        RETRY_EINTR(ON_FILE(FILE_WRITE, ops()->fallocate, fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)pos, (off_t)n)));
}

/* btrfs frees an extent, of up to hundreds of megabytes, only when no part of it is used, whatever st_blocks says.
 * ZFS frees whole records, whose size it reports as that of a block. */
uint64_t disk_hole_unit_bytes(int fd)
{
    struct statfs fs;

    if (ON_FILE(FILE_READ, fstatfs, fd, &fs) == -1 || (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC)
        return 0;
    bool reports_unit = fs.f_type != NFS_SUPER_MAGIC && fs.f_bsize > 0; /* NFS reports the size of a transfer */

    return reports_unit ? (uint64_t)fs.f_bsize : 1;
}

bool disk_is_hole(int fd, uint64_t pos, uint64_t n)
{
    off_t data_pos = ON_FILE(FILE_READ, lseek, fd, (off_t)pos, SEEK_DATA);

    return data_pos != -1 ? (uint64_t)data_pos >= pos + n : errno == ENXIO; /* no data follows */
}

bool file_may_have_holes(int fd)
{
    struct stat st;

    if (disk_fstat_brief(fd, &st) != 0)
        return true;
    return ON_FILE(FILE_READ, lseek, fd, 0, SEEK_HOLE) < st.st_size;
}

int disk_extend(int fd, uint64_t pos, uint64_t n)
{
    return done_or_failed(RETRY_EINTR(ON_FILE(FILE_WRITE, ops()->fallocate, fd, 0, (off_t)pos, (off_t)n)));
}

int disk_truncate(int fd, uint64_t n)
{
    return done_or_failed(RETRY_EINTR(ON_FILE(FILE_WRITE, ops()->ftruncate, fd, (off_t)n)));
}

int disk_size(int fd, uint64_t *n)
{
    struct stat st;
    int rc = disk_fstat(fd, &st);
    if (rc == 0)
        *n = (uint64_t)st.st_size;
    return rc;
}

int disk_stat(const char *path, struct stat *out)
{
    struct stat st;
    if (ops()->stat(path, &st) == -1)
        return failed();
    *out = st;
    return 0;
}

int disk_fstat(int fd, struct stat *out)
{
    struct stat st;
    if (file_cache_is_closed(fd) && file_cache_stat(fd, out) == 0)
        return 0;
    if (ON_FILE(FILE_READ, ops()->fstat, fd, &st) == -1)
        return failed();
    *out = st;
    return 0;
}

int disk_stat_brief(const char *path, struct stat *out)
{
    return done_or_failed(ops()->stat_brief(-1, path, out));
}

int disk_fstat_brief(int fd, struct stat *out)
{
    if (file_cache_is_closed(fd) && file_cache_stat(fd, out) == 0)
        return 0;
    return done_or_failed(ON_FILE(FILE_READ, ops()->stat_brief, fd, NULL, out));
}

int disk_space(const char *folder, struct disk_space *out)
{
    struct statvfs v;
    if (RETRY_EINTR(ops()->statvfs(folder, &v)) == -1)
        return failed();
    out->total_bytes = (uint64_t)v.f_blocks * v.f_frsize;
    out->free_bytes = (uint64_t)v.f_bavail * v.f_frsize;
    return 0;
}

/* ---- names ---- */

int disk_rename(const char *from, const char *to)
{
    int rc = file_cache_keep_open(from);
    if (rc == 0)
        rc = file_cache_keep_open(to);
    return rc != 0 ? rc : done_or_failed(ops()->rename(from, to));
}

int disk_link(const char *from, const char *to)
{
    return done_or_failed(ops()->link(from, to));
}

int disk_unlink(const char *path)
{
    int rc = file_cache_keep_open(path);
    if (rc != 0)
        return rc;
    if (ops()->unlink(path) == 0 || errno == ENOENT)
        return 0;
    return failed();
}

int disk_mkdir(const char *path)
{
    if (ops()->mkdir(path, DISK_FOLDER_MODE) == 0)
        return 0;
    if (errno != EEXIST)
        return failed();
    struct stat st;
    int rc = disk_stat(path, &st);
    if (rc != 0)
        return rc;
    if (S_ISDIR(st.st_mode))
        return 0;
    errno = ENOTDIR;
    return DFS_EEXIST;
}

int disk_rmdir(const char *path)
{
    return done_or_failed(ops()->rmdir(path));
}

int disk_sync_folder(const char *path)
{
    int fd = -1;
    int rc = disk_open(path, O_RDONLY | O_DIRECTORY, &fd);
    if (rc != 0)
        return rc;
    rc = disk_sync(fd);
    /* Some network and user-space file systems have no such call for a folder: nothing better can be asked of them. */
    if (rc != 0 && errno == EINVAL)
        rc = 0;
    int err = errno;
    disk_close(&fd);
    errno = err;
    return rc;
}

static int lock_opened(const char *path, int flags, int *fd)
{
    int got = -1;
    int rc = disk_open(path, flags, &got);
    if (rc != 0)
        return rc;
    if (RETRY_EINTR(ops()->flock(got, LOCK_EX | LOCK_NB)) == -1) {
        int err = errno;
        rc = err == EWOULDBLOCK ? DFS_EBUSY : dfs_err_from_errno(err);
        disk_close(&got);
        errno = err;
        return rc;
    }
    *fd = got;
    return 0;
}

int disk_lock(const char *path, int *fd)
{
    return lock_opened(path, O_RDWR | O_CREAT, fd);
}

int disk_lock_existing(const char *path, int *fd)
{
    return lock_opened(path, O_RDONLY, fd);
}

int disk_list(const char *folder, int (*fn)(const char *name, void *arg), void *arg)
{
    char *names = NULL;
    size_t bytes = 0, count = 0;
    if (ops()->list(folder, &names, &bytes) == -1)
        return failed();
    for (size_t i = 0; i < bytes; i++)
        count += names[i] == '\0';

    int rc = 0;
    const char **sorted = malloc((count + 1) * sizeof *sorted);
    if (sorted == NULL) {
        errno = ENOMEM;
        rc = DFS_ENOMEM;
        goto out;
    }
    const char *name = names;
    for (size_t i = 0; i < count; i++, name += strlen(name) + 1)
        sorted[i] = name;
    qsort(sorted, count, sizeof *sorted, order_by_text_pointer);
    for (size_t i = 0; i < count && rc == 0; i++)
        rc = fn(sorted[i], arg);
out:
    free(sorted);
    free(names);
    return rc;
}

/* ---- small files, whole ---- */

static int folder_of(const char *path, char out[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    size_t n = slash == NULL ? 1 : slash == path ? 1 : (size_t)(slash - path);
    if (n >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return DFS_EINVAL;
    }
    memcpy(out, slash == NULL ? "." : path, n);
    out[n] = '\0';
    return 0;
}

static int write_new_file(const char *path, mode_t mode, const void *buf, size_t n)
{
    int fd = -1;
    int rc = open_with_mode(path, O_WRONLY | O_CREAT | O_TRUNC, mode, &fd);
    if (rc != 0)
        return rc;
    rc = disk_write(fd, buf, n, 0);
    if (rc == 0)
        rc = disk_sync(fd);
    int err = errno;
    disk_close(&fd);
    errno = err;
    return rc;
}

static int replace_file(const char *path, mode_t mode, const void *buf, size_t n)
{
    static const char suffix[] = ".tmp";
    char folder[PATH_MAX], tmp[PATH_MAX];
    size_t length = strlen(path);
    int rc = folder_of(path, folder);
    if (rc != 0)
        return rc;
    if (length + sizeof suffix > sizeof tmp) {
        errno = ENAMETOOLONG;
        return DFS_EINVAL;
    }
    memcpy(tmp, path, length);
    memcpy(tmp + length, suffix, sizeof suffix);

    rc = write_new_file(tmp, mode, buf, n);
    if (rc == 0)
        rc = disk_rename(tmp, path);
    if (rc != 0) {
        int err = errno;
        ops()->unlink(tmp);
        errno = err;
        return rc;
    }
    return disk_sync_folder(folder);
}

int disk_replace_file(const char *path, const void *buf, size_t n)
{
    return replace_file(path, DISK_FILE_MODE, buf, n);
}

int disk_replace_private_file(const char *path, const void *buf, size_t n)
{
    return replace_file(path, S_IRUSR | S_IWUSR, buf, n);
}

int disk_read_file(const char *path, size_t max, char **buf, size_t *n)
{
    int fd = -1;
    struct stat st = {0};
    uint64_t size;
    size_t got = 0;
    char *data = NULL;
    int rc = disk_open(path, O_RDONLY, &fd);
    if (rc != 0)
        return rc;
    rc = disk_fstat(fd, &st);
    size = (uint64_t)st.st_size;
    if (rc == 0 && !S_ISREG(st.st_mode)) {
        errno = S_ISDIR(st.st_mode) ? EISDIR : EINVAL;
        rc = DFS_EINVAL;
    }
    if (rc == 0 && size > max) {
        errno = EFBIG;
        rc = DFS_ETOOBIG;
    }
    if (rc != 0)
        goto out;
    data = malloc((size_t)size + 1);
    if (data == NULL) {
        errno = ENOMEM;
        rc = DFS_ENOMEM;
        goto out;
    }
    rc = disk_read(fd, data, (size_t)size, 0, &got);
    if (rc == DFS_ESHORT)
        rc = 0; /* it shrank under us: what is there is the file */
    if (rc != 0)
        goto out;
    data[got] = '\0';
    *buf = data;
    *n = got;
    data = NULL;
out:;
    int err = errno;
    free(data);
    disk_close(&fd);
    errno = err;
    return rc;
}

/* ---- mappings ---- */

static int map_file(int fd, uint64_t pos, size_t n, void **out)
{
    *out = ops()->map(fd, (off_t)pos, n);
    return *out == (void *)-1 ? -1 : 0;
}

void *disk_map(int fd, uint64_t pos, size_t n)
{
    void *p = NULL;
    return ON_FILE(FILE_READ, map_file, fd, pos, n, &p) == 0 ? p : NULL;
}

void disk_unmap(void *p, size_t n)
{
    ops()->unmap(p, n);
}

int disk_mincore(void *p, size_t n, unsigned char *vec)
{
    return done_or_failed(ops()->mincore(p, n, vec));
}
