/* Keeps the lock file.  Its locks are those of fcntl(2), which name their process and outlast an exec. */
#include "cli/nbd/attach/attach_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/nbd/disk_undo.h"
#include "gateway/journal/holder_id.h"
#include "net/sys/clock.h"

#define RUN_DIR "/run/dfs-attach"
#define POLL_MS 20u

enum { RELAY_BYTE, CLIENT_BYTE };

int attach_parse_disk(const char *tool, int argc, char **argv, struct disk_name *out)
{
    if (argc != 1)
        return tool_usagef(tool, "give the name of one disk; for example: dfs %s vm1", tool);
    if (!disk_name_parse(tool_skip_scheme(argv[0], DISK_SCHEME), out))
        return tool_usagef(tool, "invalid name '%.200s'; `dfs nbd ls` lists the disks", argv[0]);
    return out->snapshot[0] == '\0' ? 0 : tool_usage(tool, "a snapshot cannot be attached; `dfs nbd clone` makes a disk of it");
}

int attach_lock_open(struct attach_lock *l, const char *disk, const char *socket_path, bool creates)
{
    bool is_for_device = socket_path[0] == '\0';
    int n = snprintf(l->path, sizeof l->path, "%s%s.lock", is_for_device ? RUN_DIR "/" : "", is_for_device ? disk : socket_path);

    l->fd = -1;
    if ((size_t)n >= sizeof l->path)
        return ENAMETOOLONG;
    if (is_for_device && creates && mkdir(RUN_DIR, 0755) == -1 && errno != EEXIST)
        return errno;
    l->fd = open(l->path, O_RDWR | O_NOFOLLOW | O_CLOEXEC | (creates ? O_CREAT : 0), 0600);
    return l->fd == -1 ? errno : 0;
}

void attach_lock_close(struct attach_lock *l)
{
    if (l->fd != -1)
        close(l->fd);
    l->fd = -1;
}

static struct flock range(off_t byte, short type)
{
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
}

int attach_lock_take(const struct attach_lock *l, pid_t *holder)
{
    struct flock lock;

    do {
        lock = range(RELAY_BYTE, F_WRLCK);
        if (fcntl(l->fd, F_SETLK, &lock) != -1)
            return 0;
        if ((errno != EAGAIN && errno != EACCES) || fcntl(l->fd, F_GETLK, &lock) == -1)
            return errno;
    } while (lock.l_type == F_UNLCK);
    *holder = lock.l_pid > 0 ? lock.l_pid : 0;
    return EAGAIN;
}

int attach_lock_await(const struct attach_lock *l, uint64_t wait_ms, pid_t *holder)
{
    uint64_t until_ms = clock_mono_ms() + wait_ms;
    int error;

    while ((error = attach_lock_take(l, holder)) == EAGAIN && clock_mono_ms() < until_ms)
        clock_sleep_ms(POLL_MS);
    return error;
}

void attach_lock_show_client(const struct attach_lock *l, bool has_client)
{
    struct flock lock = range(CLIENT_BYTE, has_client ? F_WRLCK : F_UNLCK);

    (void)fcntl(l->fd, F_SETLK, &lock);
}

bool attach_lock_shows_client(const struct attach_lock *l)
{
    struct flock lock = range(CLIENT_BYTE, F_WRLCK);

    return fcntl(l->fd, F_GETLK, &lock) != -1 && lock.l_type != F_UNLCK;
}

struct attach_record attach_lock_read(const struct attach_lock *l)
{
    struct attach_record r;
    bool is_whole = pread(l->fd, &r, sizeof r, 0) == (ssize_t)sizeof r;

    if (is_whole && r.fingerprint != 0 && r.fingerprint == holder_id_fingerprint(l->fd) && r.disk[sizeof r.disk - 1] == '\0')
        return r;
    return (struct attach_record){0};
}

/* A crash of the host makes the record invalid anyway, so it is not flushed. */
int attach_lock_write(const struct attach_lock *l, const char *disk, uint64_t client_id, enum attach_phase phase)
{
    struct attach_record r = {.fingerprint = holder_id_fingerprint(l->fd), .client_id = client_id, .phase = phase};

    snprintf(r.disk, sizeof r.disk, "%s", disk);
    ssize_t written = pwrite(l->fd, &r, sizeof r, 0);
    return written == (ssize_t)sizeof r ? 0 : written == -1 ? errno : ENOSPC;
}

/* A device that was disconnected keeps its backend identifier for as long as it is open. */
bool attach_lock_find_device(const struct attach_lock *l, const char *disk, struct device *out)
{
    struct attach_record r = attach_lock_read(l);

    *out = (struct device){.disk = disk, .client_id = r.client_id};
    return r.phase <= ATTACH_ATTACHED && device_find(out);
}
