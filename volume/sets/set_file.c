/* Reads and writes the two checksummed files that hold a directory's replica sets. */
#include "volume/sets/set_file.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/health/file_error.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"

#define MAGIC "dfssets1"
#define AT_CRC 8u
#define AT_LENGTH 12u
#define AT_SERIAL 16u
#define BODY_MAX (32u << 20)
#define FILE_MAX (4 * (size_t)BODY_MAX)
#define ROOM_BYTES 8192u

static const char *path_of(const struct set_file *f, unsigned which, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/" SET_FILE_NAME "%s", f->dir, which == 0 ? "" : ".2");
    return out;
}

static uint32_t checksum(const char *head, struct bytes body)
{
    return crc32c(crc32c(0, head + AT_LENGTH, SET_FILE_HEAD_BYTES - AT_LENGTH), body.p, body.n);
}

int set_file_decode(struct bytes file, uint64_t *serial, struct bytes *body)
{
    if (file.n < SET_FILE_HEAD_BYTES || memcmp(file.p, MAGIC, AT_CRC) != 0)
        return DFS_ECORRUPT;
    struct bytes found = bytes_of(file.p + SET_FILE_HEAD_BYTES, be32_get(file.p + AT_LENGTH));
    if (found.n > file.n - SET_FILE_HEAD_BYTES || checksum(file.p, found) != be32_get(file.p + AT_CRC))
        return DFS_ECORRUPT;
    *serial = be64_get(file.p + AT_SERIAL);
    *body = found;
    return 0;
}

struct found {
    int rc;
    char *file;
    uint64_t serial;
    struct bytes body;
};

static struct found read_one(const struct set_file *f, unsigned which)
{
    struct found x = {.file = NULL};
    char path[PATH_MAX];
    size_t n = 0;
    x.rc = disk_read_file(path_of(f, which, path), FILE_MAX, &x.file, &n);
    if (x.rc == DFS_EACCES)
        log_warning("cannot read '%s': %s", path, phrase_file_error(f->dir, path, x.rc).text);
    if (x.rc == 0)
        x.rc = set_file_decode(bytes_of(x.file, n), &x.serial, &x.body);
    return x;
}

int set_file_read(struct set_file *f, char **body, size_t *bytes)
{
    struct found a = read_one(f, 0), b = read_one(f, 1);
    bool second = a.rc != 0 || (b.rc == 0 && b.serial > a.serial);
    const struct found *best = second ? &b : &a, *other = second ? &a : &b;
    free(other->file);
    if (best->rc != 0) {
        free(best->file);
        if (a.rc == DFS_EACCES || b.rc == DFS_EACCES)
            return DFS_EACCES;
        return a.rc == DFS_ENOTFOUND && b.rc == DFS_ENOTFOUND ? DFS_ENOTFOUND : DFS_ECORRUPT;
    }
    f->serial = best->serial;
    f->first = second ? 0 : 1;
    f->uneven = other->rc != 0 || other->serial != best->serial;
    *bytes = best->body.n;
    *body = memmove(best->file, best->body.p, best->body.n);
    return 0;
}

/* Allocates blocks for a longer future body while the disk still has space. */
static void keep_room(int fd, uint64_t size, uint64_t needed)
{
    if (size < needed + needed / 2 + ROOM_BYTES / 2)
        (void)disk_write_zeros(fd, size, 2 * needed + ROOM_BYTES - size);
}

static int overwrite(struct set_file *f, unsigned which, const char *head, struct bytes body)
{
    char path[PATH_MAX];
    uint64_t size = 0;
    int fd = -1;
    int rc = disk_open(path_of(f, which, path), O_WRONLY | O_CREAT, &fd);
    if (rc == 0)
        rc = disk_size(fd, &size);
    if (rc == 0) {
        f->named &= size > 0;
        keep_room(fd, size, SET_FILE_HEAD_BYTES + body.n);
        rc = disk_write(fd, body.p, body.n, SET_FILE_HEAD_BYTES);
    }
    if (rc == 0)
        rc = disk_write(fd, head, SET_FILE_HEAD_BYTES, 0);
    if (rc == 0)
        rc = disk_datasync(fd);
    disk_close(&fd);
    if (rc == 0 && !f->named)
        rc = disk_sync_folder(f->dir);
    f->named |= rc == 0;
    return rc;
}

static int replace(const struct set_file *f, unsigned which, const char *head, struct bytes body)
{
    char path[PATH_MAX];
    size_t bytes = SET_FILE_HEAD_BYTES + body.n;
    char *file = malloc(bytes);

    if (file == NULL)
        return DFS_ENOMEM;
    memcpy(file, head, SET_FILE_HEAD_BYTES);
    memcpy(file + SET_FILE_HEAD_BYTES, body.p, body.n);
    int rc = disk_replace_file(path_of(f, which, path), file, bytes);

    free(file);
    return rc;
}

/* A new file has other blocks than the one that has failed. */
static int write_one(struct set_file *f, unsigned which, const char *head, struct bytes body)
{
    int rc = overwrite(f, which, head, body);

    return rc == DFS_EIO ? replace(f, which, head, body) : rc;
}

int set_file_write(struct set_file *f, struct bytes body)
{
    char head[SET_FILE_HEAD_BYTES] = MAGIC;
    if (body.n > BODY_MAX)
        return DFS_ETOOBIG;
    be32_put(head + AT_LENGTH, (uint32_t)body.n);
    be64_put(head + AT_SERIAL, ++f->serial);
    be32_put(head + AT_CRC, checksum(head, body));
    int rc = write_one(f, f->first, head, body);
    if (rc == 0) {
        f->first ^= 1;
        rc = write_one(f, f->first, head, body);
    }
    f->uneven = rc != 0;
    return rc;
}
