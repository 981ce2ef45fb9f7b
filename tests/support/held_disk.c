#include "tests/support/held_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define FDS_MAX 4096
#define PAGE_BYTES 4096u

/* A call that is under way, on the stack of its thread. */
struct call {
    struct call *next;
    unsigned kind; /* 0: a write through the cache, or a truncation */
    ino_t ino;
    off_t pos;
    bool chosen, passed;
    struct held_fate fate;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    const struct disk_ops *under;
    struct disk_ops table;
    uint32_t block_bytes;
    unsigned holds;
    bool ending;
    struct call *calls; /* by their places */
    struct held_counts counts;
    struct data_file {
        ino_t ino; /* 0: another file */
        bool direct;
    } files[FDS_MAX];
} held = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static struct data_file file_of(int fd)
{
    pthread_mutex_lock(&held.lock);
    struct data_file f = fd >= 0 && fd < FDS_MAX ? held.files[fd] : (struct data_file){0};
    pthread_mutex_unlock(&held.lock);
    return f;
}

static void set_file(int fd, struct data_file f)
{
    CHECK(fd >= 0 && fd < FDS_MAX);
    pthread_mutex_lock(&held.lock);
    held.counts.open_direct = held.counts.open_direct + f.direct - held.files[fd].direct;
    held.files[fd] = f;
    pthread_mutex_unlock(&held.lock);
}

static bool is_writer_thread(void)
{
    char name[16];

    return pthread_getname_np(pthread_self(), name, sizeof name) == 0 && strstr(name, "writer") != NULL;
}

static bool is_held_locked(const struct call *c, unsigned kinds)
{
    return c->ino != 0 && !c->chosen && !c->passed && (c->kind & held.holds & kinds) != 0;
}

static bool cache_meets_piece(const struct call *a, const struct call *b)
{
    return a->ino == b->ino && a->kind == 0 && (b->kind & (HELD_PIECE | HELD_EXTEND)) != 0;
}

static void enter(struct call *c, unsigned kind, int fd, off_t pos)
{
    struct call **link = &held.calls;

    *c = (struct call){.kind = kind, .ino = file_of(fd).ino, .pos = pos};
    pthread_mutex_lock(&held.lock);
    for (struct call *other = held.calls; other != NULL; other = other->next) {
        CHECK(!cache_meets_piece(c, other) && !cache_meets_piece(other, c));
        if (other->pos <= pos)
            link = &other->next;
    }
    c->next = *link;
    *link = c;
    held.counts.pieces += kind == HELD_PIECE;
    held.counts.pieces_by_writer += kind == HELD_PIECE && is_writer_thread();
    held.counts.flushes_by_writer += kind == HELD_FLUSH && is_writer_thread();
    while (is_held_locked(c, HELD_ANY))
        pthread_cond_wait(&held.changed, &held.lock);
    c->passed = true;
    pthread_mutex_unlock(&held.lock);
}

static ssize_t leave(struct call *c, ssize_t result)
{
    struct call **link = &held.calls;
    int err = errno;

    pthread_mutex_lock(&held.lock);
    while (*link != c)
        link = &(*link)->next;
    *link = c->next;
    if (c->chosen) {
        held.ending = false;
        pthread_cond_broadcast(&held.changed);
    }
    pthread_mutex_unlock(&held.lock);
    errno = c->fate.err != 0 ? c->fate.err : err;
    return c->fate.err != 0 ? -1 : result;
}

/* ---- the table ---- */

static int held_open(const char *path, int flags, mode_t mode)
{
    int fd = held.under->open(path, flags, mode);
    struct stat st;

    if (fd != -1 && (strstr(path, ".dat") != NULL || strstr(path, ".cpd") != NULL) && fstat(fd, &st) == 0)
        set_file(fd, (struct data_file){st.st_ino, (flags & O_DIRECT) != 0});
    return fd;
}

static int held_close(int fd)
{
    set_file(fd, (struct data_file){0});
    return held.under->close(fd);
}

static ssize_t write_piece(int fd, struct iovec piece, off_t pos)
{
    struct call c;

    if ((uintptr_t)piece.iov_base % PAGE_BYTES != 0 || (piece.iov_len | (size_t)pos) % max_u64(held.block_bytes, PAGE_BYTES) != 0) {
        pthread_mutex_lock(&held.lock);
        held.counts.misaligned++;
        pthread_mutex_unlock(&held.lock);
        errno = EINVAL;
        return -1;
    }
    enter(&c, HELD_PIECE, fd, pos);
    if (c.fate.err != 0 || c.fate.bytes != 0)
        piece.iov_len = (size_t)min_u64(piece.iov_len, c.fate.bytes);
    return leave(&c, held.under->pwritev(fd, &piece, 1, pos));
}

static ssize_t held_pwritev(int fd, const struct iovec *iov, int count, off_t pos)
{
    struct call c;

    if (file_of(fd).direct)
        return write_piece(fd, iov[0], pos);
    enter(&c, 0, fd, pos);
    return leave(&c, held.under->pwritev(fd, iov, count, pos));
}

static int held_ftruncate(int fd, off_t bytes)
{
    struct call c;

    enter(&c, 0, fd, bytes);
    return (int)leave(&c, held.under->ftruncate(fd, bytes));
}

static int held_fallocate(int fd, int mode, off_t pos, off_t bytes)
{
    struct call c;

    if (!file_of(fd).direct)
        return held.under->fallocate(fd, mode, pos, bytes);
    enter(&c, HELD_EXTEND, fd, pos);
    return (int)leave(&c, c.fate.err != 0 ? -1 : held.under->fallocate(fd, mode, pos, bytes));
}

static int held_fdatasync(int fd)
{
    struct call c;

    enter(&c, HELD_FLUSH, fd, 0);
    if (leave(&c, c.fate.err != 0 ? -1 : held.under->fdatasync(fd)) == -1)
        return -1;
    enter(&c, HELD_FLUSHED, fd, 0);
    return (int)leave(&c, 0);
}

static int held_fstat(int fd, struct stat *out)
{
    int rc = held.under->fstat(fd, out);

    out->st_blksize = held.block_bytes;
    return rc;
}

/* ---- the test's side ---- */

void held_disk_install(const struct disk_ops *under, uint32_t block_bytes)
{
    held_disk_hold(0);
    held.under = under;
    held.block_bytes = block_bytes;
    held.counts = (struct held_counts){0};
    held.table = *under;
    held.table.open = held_open;
    held.table.close = held_close;
    held.table.pwritev = held_pwritev;
    held.table.ftruncate = held_ftruncate;
    held.table.fallocate = held_fallocate;
    held.table.fdatasync = held_fdatasync;
    held.table.fstat = held_fstat;
    disk_set_ops(&held.table);
}

void held_disk_hold(unsigned kinds)
{
    pthread_mutex_lock(&held.lock);
    held.holds = kinds;
    pthread_cond_broadcast(&held.changed);
    pthread_mutex_unlock(&held.lock);
}

uint32_t held_disk_count(unsigned kinds)
{
    uint32_t n = 0;

    pthread_mutex_lock(&held.lock);
    for (const struct call *c = held.calls; c != NULL; c = c->next)
        n += is_held_locked(c, kinds);
    pthread_mutex_unlock(&held.lock);
    return n;
}

void held_disk_end(unsigned kinds, uint32_t nth, struct held_fate fate)
{
    pthread_mutex_lock(&held.lock);
    struct call *c = held.calls;

    while (c != NULL && !(is_held_locked(c, kinds) && nth-- == 0))
        c = c->next;
    CHECK(c != NULL);
    c->fate = fate;
    c->chosen = held.ending = true;
    pthread_cond_broadcast(&held.changed);
    while (held.ending)
        pthread_cond_wait(&held.changed, &held.lock);
    pthread_mutex_unlock(&held.lock);
}

struct held_counts held_disk_counts(void)
{
    pthread_mutex_lock(&held.lock);
    struct held_counts counts = held.counts;
    pthread_mutex_unlock(&held.lock);
    return counts;
}
