/* Keeps the open files in an LRU list for each device.  One lock guards everything, and is never held over a file call. */
#include "net/sys/file_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/queue.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"
#include "net/sys/loop.h"

#define INODE_BUCKETS    1024u
#define DEVICE_FILES_MIN 2u

struct cached_file {
    struct device *device;
    ino_t ino;
    long inode_generation;   /* 0 if it is not known */
    atomic_bool is_replaced; /* the last opening found another generation */
    int access_mode;
    int fd;          /* -1 while it is closed */
    uint32_t users;  /* calls in progress */
    int flush_errno; /* of a flush before closing, until the owner has been told */
    int write_errno; /* why fd could be opened only for reading, or 0 */
    bool is_busy;    /* a thread opens or closes it without the lock */
    bool is_dirty;   /* a write has ended since the last flush began */
    bool is_kept;    /* its name may be gone */
    bool is_random;
    TAILQ_ENTRY(cached_file) by_use;
    LIST_ENTRY(cached_file) by_inode;
    char path[];
};

struct device {
    dev_t dev;
    uint32_t file_count, open_count;
    TAILQ_HEAD(, cached_file) open; /* the least recently used first */
    LIST_ENTRY(device) link;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;     /* a file is no longer busy */
    struct cached_file **files; /* by handle; NULL if that is free */
    uint32_t count, cap;
    uint32_t first_free; /* no lower handle is free */
    atomic_uint capacity, device_count, kept_count;
    LIST_HEAD(, device) devices;
    LIST_HEAD(, cached_file) inodes[INODE_BUCKETS];
} cache = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static struct cached_file *file_of_locked(int handle)
{
    uint32_t index = (uint32_t)(handle - FILE_CACHE_FIRST_HANDLE);

    CHECK(index < cache.count && cache.files[index] != NULL);
    return cache.files[index];
}

static int fail_with(int error)
{
    errno = error;
    return dfs_err_from_errno(error);
}

/* Judges the result of a lookup by name.  A missing file must look neither like a missing record nor like a failing disk. */
static int check_identity(int rc, const struct stat *st, dev_t dev, ino_t ino)
{
    if (rc == DFS_ENOTFOUND || (rc == 0 && (st->st_dev != dev || st->st_ino != ino)))
        return fail_with(EBUSY);
    return rc;
}

/* A file system may give the inode number of a removed file to the next new one, but with another generation. */
static long inode_generation_of(int fd)
{
    long generation = 0;

    return ioctl(fd, FS_IOC_GETVERSION, &generation) == 0 ? generation : 0;
}

/* ---- closing and opening; these functions release the lock for a time ---- */

static void attach_locked(struct cached_file *f, int fd)
{
    f->fd = fd;
    TAILQ_INSERT_TAIL(&f->device->open, f, by_use);
    f->device->open_count++;
}

static void close_locked(struct cached_file *f)
{
    int fd = f->fd;

    CHECK(fd != -1 && f->users == 0 && !f->is_busy);
    TAILQ_REMOVE(&f->device->open, f, by_use);
    f->device->open_count--;
    f->fd = -1;
    f->is_busy = true;
    pthread_mutex_unlock(&cache.lock);
    if (f->is_dirty && disk_datasync(fd) != 0)
        f->flush_errno = errno;
    disk_close(&fd);
    pthread_mutex_lock(&cache.lock);
    f->is_dirty = false;
    f->is_busy = false;
    pthread_cond_broadcast(&cache.changed);
}

static bool close_oldest_locked(struct device *d)
{
    struct cached_file *f = TAILQ_FIRST(&d->open);

    while (f != NULL && (f->users > 0 || f->is_kept))
        f = TAILQ_NEXT(f, by_use);
    if (f != NULL)
        close_locked(f);
    return f != NULL;
}

static void make_room_locked(struct device *d)
{
    uint64_t share = max_u64(cache.capacity / cache.device_count, DEVICE_FILES_MIN);

    while (d->open_count >= share && close_oldest_locked(d))
        ;
}

/* A file that has become read-only can still be read.  Returns 0 or an errno. */
static int open_by_name(struct cached_file *f, int *fd)
{
    struct stat st;
    int rc = disk_open(f->path, f->access_mode, fd);

    f->write_errno = dfs_err_is_unwritable(rc) ? errno : 0;
    if (dfs_err_is_unwritable(rc))
        rc = disk_open(f->path, O_RDONLY, fd);
    if (rc == 0)
        rc = disk_fstat_brief(*fd, &st);
    rc = check_identity(rc, &st, f->device->dev, f->ino);
    if (rc == 0)
        f->is_replaced = f->inode_generation != 0 && inode_generation_of(*fd) != f->inode_generation;
    if (rc == 0 && !f->is_replaced)
        return 0;
    int error = rc == 0 ? EBUSY : errno;

    disk_close(fd);
    return error;
}

/* Returns 0 or an errno. */
static int open_locked(struct cached_file *f)
{
    int fd = -1, error;

    f->is_busy = true;
    make_room_locked(f->device);
    do {
        bool is_random = f->is_random;

        pthread_mutex_unlock(&cache.lock);
        error = open_by_name(f, &fd);
        if (error == 0 && is_random)
            disk_disable_read_ahead(fd);
        pthread_mutex_lock(&cache.lock);
    } while ((error == EMFILE || error == ENFILE) && close_oldest_locked(f->device));
    if (error == 0)
        attach_locked(f, fd);
    f->is_busy = false;
    pthread_cond_broadcast(&cache.changed);
    return error;
}

/* ---- calls ---- */

/* Opens the file if this use needs that.  Returns 0 or an errno. */
static int prepare_locked(struct cached_file *f, enum file_use use)
{
    int error = 0;

    if (use == FILE_ADVISE_RANDOM) {
        f->is_random = true;
        return 0;
    }
    CHECK(use != FILE_FLUSH || loop_current() == NULL);
    if (use == FILE_READ_CACHED || loop_current() != NULL)
        return f->fd != -1 ? 0 : EAGAIN;
    while (f->is_busy)
        pthread_cond_wait(&cache.changed, &cache.lock);
    if (use == FILE_WRITEBACK)
        return 0;
    if (use == FILE_FLUSH) {
        error = f->flush_errno;
        f->flush_errno = 0;
        if (error == 0)
            f->is_dirty = false;
        return error;
    }
    if (use == FILE_WRITE && f->fd != -1 && f->write_errno != 0 && f->users == 0 && !f->is_kept)
        close_locked(f); /* it may be writable again */
    if (f->fd == -1)
        error = open_locked(f);
    return error == 0 && use == FILE_WRITE ? f->write_errno : error;
}

int file_cache_acquire(int handle, enum file_use use)
{
    pthread_mutex_lock(&cache.lock);
    struct cached_file *f = file_of_locked(handle);
    int error = prepare_locked(f, use);
    int fd = f->fd;

    if (error == 0 && fd != -1) {
        f->users++;
        TAILQ_REMOVE(&f->device->open, f, by_use);
        TAILQ_INSERT_TAIL(&f->device->open, f, by_use);
    }
    pthread_mutex_unlock(&cache.lock);
    if (error == 0)
        return fd != -1 ? fd : FILE_CACHE_NEEDLESS;
    errno = error;
    return -1;
}

void file_cache_release(int handle, enum file_use use)
{
    int error = errno;

    pthread_mutex_lock(&cache.lock);
    struct cached_file *f = file_of_locked(handle);

    CHECK(f->users > 0);
    f->users--;
    f->is_dirty |= use == FILE_WRITE;
    pthread_mutex_unlock(&cache.lock);
    errno = error;
}

bool file_cache_is_closed(int fd)
{
    if (!file_cache_is_handle(fd))
        return false;
    pthread_mutex_lock(&cache.lock);
    bool is_closed = file_of_locked(fd)->fd == -1;

    pthread_mutex_unlock(&cache.lock);
    return is_closed;
}

int file_cache_reopen(int fd)
{
    if (!file_cache_is_handle(fd))
        return 0;
    if (file_cache_acquire(fd, FILE_READ) == -1)
        return dfs_err_from_errno(errno);
    file_cache_release(fd, FILE_READ);
    return 0;
}

int file_cache_stat(int handle, struct stat *out)
{
    struct stat st;

    pthread_mutex_lock(&cache.lock);
    const struct cached_file *f = file_of_locked(handle);

    pthread_mutex_unlock(&cache.lock);
    if (f->is_replaced)
        return fail_with(EBUSY);
    int rc = disk_stat(f->path, &st);

    rc = check_identity(rc, &st, f->device->dev, f->ino);
    if (rc == 0)
        *out = st;
    return rc;
}

/* ---- names that change ---- */

static struct cached_file *find_unkept_locked(const struct stat *st)
{
    struct cached_file *f = LIST_FIRST(&cache.inodes[st->st_ino % INODE_BUCKETS]);

    while (f != NULL && (f->ino != st->st_ino || f->device->dev != st->st_dev || f->is_kept))
        f = LIST_NEXT(f, by_inode);
    return f;
}

int file_cache_keep_open(const char *path)
{
    struct cached_file *f;
    struct stat st;
    int error = 0;

    if (cache.device_count == 0 || disk_stat_brief(path, &st) != 0)
        return 0;
    pthread_mutex_lock(&cache.lock);
    while (error == 0 && (f = find_unkept_locked(&st)) != NULL) {
        if (f->is_busy) {
            pthread_cond_wait(&cache.changed, &cache.lock); /* its owner may remove it meanwhile */
        } else if (f->fd == -1) {
            error = open_locked(f);
        } else {
            f->is_kept = true;
            cache.kept_count++;
        }
    }
    pthread_mutex_unlock(&cache.lock);
    /* After any other error, the handle has nothing to lose. */
    return error == EMFILE || error == ENFILE ? fail_with(error) : 0;
}

bool file_cache_lost_file(int rc)
{
    return rc == DFS_EBUSY;
}

bool file_cache_failed_to_reopen(int rc)
{
    return file_cache_lost_file(rc) || rc == DFS_ENOFILES;
}

bool file_cache_keeps_too_many(void)
{
    return cache.kept_count > cache.capacity / 2;
}

/* ---- handles ---- */

void file_cache_set_capacity(uint32_t files)
{
    cache.capacity = files;
}

/* NULL if memory is short. */
static struct device *device_of_locked(dev_t dev)
{
    struct device *d;

    LIST_FOREACH (d, &cache.devices, link)
        if (d->dev == dev)
            return d;
    d = calloc(1, sizeof *d);
    if (d == NULL)
        return NULL;
    d->dev = dev;
    TAILQ_INIT(&d->open);
    LIST_INSERT_HEAD(&cache.devices, d, link);
    cache.device_count++;
    return d;
}

static int insert_locked(struct cached_file *f, dev_t dev, int *fd)
{
    uint32_t index = cache.first_free;

    while (index < cache.count && cache.files[index] != NULL)
        index++;
    if (!ARRAY_RESERVE(cache.files, cache.cap, index + 1ull))
        return DFS_ENOMEM;
    f->device = device_of_locked(dev);
    if (f->device == NULL)
        return DFS_ENOMEM;
    f->device->file_count++;
    cache.files[index] = f;
    cache.first_free = index + 1;
    if (index == cache.count)
        cache.count++;
    make_room_locked(f->device);
    attach_locked(f, *fd);
    LIST_INSERT_HEAD(&cache.inodes[f->ino % INODE_BUCKETS], f, by_inode);
    *fd = FILE_CACHE_FIRST_HANDLE + (int)index;
    return 0;
}

int file_cache_add(const char *path, int *fd)
{
    size_t path_bytes = strlen(path) + 1;
    struct stat own, named;

    CHECK(*fd >= 0 && !file_cache_is_handle(*fd));
    int rc = disk_fstat_brief(*fd, &own);

    if (rc != 0)
        return rc;
    rc = disk_stat_brief(path, &named);
    rc = check_identity(rc, &named, own.st_dev, own.st_ino);
    if (rc != 0)
        return rc;
    struct cached_file *f = calloc(1, sizeof *f + path_bytes);

    if (f == NULL)
        return DFS_ENOMEM;
    memcpy(f->path, path, path_bytes);
    f->ino = own.st_ino;
    f->inode_generation = inode_generation_of(*fd);
    f->access_mode = fcntl(*fd, F_GETFL) & O_ACCMODE;
    f->is_dirty = f->access_mode != O_RDONLY; /* its earlier writes are not known */
    pthread_mutex_lock(&cache.lock);
    rc = insert_locked(f, own.st_dev, fd);
    pthread_mutex_unlock(&cache.lock);
    if (rc != 0)
        free(f);
    return rc;
}

void file_cache_remove(int handle)
{
    uint32_t index = (uint32_t)(handle - FILE_CACHE_FIRST_HANDLE);

    pthread_mutex_lock(&cache.lock);
    struct cached_file *f = file_of_locked(handle);
    struct device *d = f->device;

    while (f->is_busy)
        pthread_cond_wait(&cache.changed, &cache.lock);
    LIST_REMOVE(f, by_inode);
    cache.kept_count -= f->is_kept;
    f->is_dirty = false;
    if (f->fd != -1)
        close_locked(f);
    cache.files[index] = NULL;
    cache.first_free = (uint32_t)min_u64(cache.first_free, index);
    d->file_count--;
    if (d->file_count == 0) {
        LIST_REMOVE(d, link);
        cache.device_count--;
        free(d);
    }
    pthread_mutex_unlock(&cache.lock);
    free(f);
}
