#include "tests/sim/undo_log.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/preload.h"

/* The kernel writes everything back after this time.  A disk has two logs, and the older one is dropped when they are rotated. */
#define WRITEBACK_NS   (30 * SEC)
#define LOG_PATH_BYTES (PATH_BYTES + 32)

/* It is followed by the path, by the earlier path of a rename, and by the earlier bytes at `pos`. */
struct record {
    uint64_t kind, time_ns, inode, mode, links, size, pos, n, path_bytes, from_bytes, data_bytes;
};

static void log_path(const struct disk *disk, const char *age, char out[LOG_PATH_BYTES])
{
    snprintf(out, LOG_PATH_BYTES, "%s/disk-%td.%s", world->directory, disk - world->disks, age);
}

void undo_log_clear(struct disk *disk)
{
    char path[LOG_PATH_BYTES];
    int saved_errno = errno;

    for (int i = 0; disk != NULL && i < 2; i++) {
        log_path(disk, i == 0 ? "old" : "new", path);
        REAL(unlink)(path);
    }
    errno = saved_errno;
}

static int open_log(struct disk *disk)
{
    char path[LOG_PATH_BYTES], old[LOG_PATH_BYTES];

    log_path(disk, "new", path);
    if (world->now_ns - disk->rotated_ns > WRITEBACK_NS) {
        log_path(disk, "old", old);
        REAL(unlink)(old); /* ext4 would write out a file that replaces another */
        REAL(rename)(path, old);
        disk->rotated_ns = world->now_ns;
    }
    return BEYOND_LIMIT(REAL(open)(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644));
}

/* The descriptor may not be open for reading. */
static char *read_range(int fd, uint64_t pos, uint64_t n)
{
    char path[32], *data = malloc(n);

    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int reader = BEYOND_LIMIT(REAL(open)(path, O_RDONLY | O_CLOEXEC));

    if (data == NULL || REAL(pread)(reader, data, n, (off_t)pos) != (ssize_t)n)
        world_fail("cannot save the bytes of a file for a power cut: %s", strerror(errno));
    REAL(close)(reader);
    return data;
}

/* Completes the record from `fd`, which may be -1, and appends it with those of its r.n bytes at r.pos that exist. */
static void append(struct disk *disk, struct record r, int fd, const char *path, const char *from)
{
    struct stat st = {0};
    int saved_errno = errno;

    if (disk == NULL || (is_script() && r.kind == UNDO_FLUSH))
        return;
    if (is_script()) {
        undo_log_clear(disk);
        return;
    }
    if (fd != -1 && REAL(fstat)(fd, &st) == 0) {
        r.inode = st.st_ino;
        r.mode = st.st_mode;
        r.links = st.st_nlink;
    }
    if ((r.kind == UNDO_WRITE || r.kind == UNDO_RESIZE) && r.links == 0)
        return;
    r.time_ns = ++world->now_ns;
    r.size = S_ISREG(st.st_mode) ? (uint64_t)st.st_size : 0;
    r.path_bytes = strlen(path);
    r.from_bytes = strlen(from);
    r.data_bytes = r.pos >= r.size ? 0 : r.n < r.size - r.pos ? r.n : r.size - r.pos;
    char *data = r.data_bytes > 0 ? read_range(fd, r.pos, r.data_bytes) : NULL;
    struct iovec iov[] = {{&r, sizeof r}, {(void *)path, r.path_bytes}, {(void *)from, r.from_bytes}, {data, r.data_bytes}};
    int log = open_log(disk);

    if (REAL(writev)(log, iov, 4) != (ssize_t)(sizeof r + r.path_bytes + r.from_bytes + r.data_bytes))
        world_fail("cannot write the undo log of %s: %s", disk->path, strerror(errno));
    REAL(close)(log);
    free(data);
    errno = saved_errno;
}

void undo_log_data(struct disk *disk, enum undo_kind kind, int fd, uint64_t pos, uint64_t n)
{
    append(disk, (struct record){.kind = kind, .pos = pos, .n = kind == UNDO_RESIZE ? UINT64_MAX : n}, fd, "", "");
}

void undo_log_flush(struct disk *disk, const struct stat *st, uint64_t began_ns)
{
    append(disk, (struct record){.kind = UNDO_FLUSH, .inode = st->st_ino, .mode = st->st_mode, .pos = began_ns}, -1, "", "");
}

void undo_log_create(struct disk *disk, const char *path)
{
    append(disk, (struct record){.kind = UNDO_CREATE}, -1, path, "");
}

void undo_log_replace(struct disk *disk, const char *from, const char *path, int removed_fd)
{
    append(disk, (struct record){.kind = from != NULL ? UNDO_RENAME : UNDO_REMOVE, .n = UINT64_MAX}, removed_fd, path,
           from != NULL ? from : "");
}
