/* Watches the data directories with inotify. */
#include "volume/maintenance/dir_watch.h"

#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "volume/engine/store.h"
#include "volume/engine/store_health.h"

#define READ_BYTES 4096u
#define READS_MAX 256u

void dir_watch_add(int fd, struct store *store, uint32_t dir_index)
{
    struct location_info location;

    store_location_info(store, dir_index, &location);
    if (fd >= 0 && !location.released)
        (void)inotify_add_watch(fd, location.dir, IN_CLOSE_WRITE | IN_MOVE | IN_DELETE | IN_EXCL_UNLINK);
}

int dir_watch_open(struct store *store)
{
    int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);

    for (uint32_t i = 0; i < store_location_count(store); i++)
        dir_watch_add(fd, store, i);
    return fd;
}

void dir_watch_close(int fd)
{
    if (fd >= 0)
        close(fd);
}

void dir_watch_take(int fd, void (*touched)(void *arg, uint32_t volume_id, bool written), void *arg)
{
    char events[READ_BYTES];
    struct inotify_event e;
    ssize_t n;

    for (uint32_t i = 0; fd >= 0 && i < READS_MAX && (n = read(fd, events, sizeof events)) > 0; i++)
        for (size_t at = 0; at + sizeof e <= (size_t)n; at += sizeof e + e.len) {
            const char *name = events + at + sizeof e;
            uint32_t volume_id;

            memcpy(&e, events + at, sizeof e);
            volume_id = store_volume_of_file(bytes_of(name, strnlen(name, e.len)));
            if (volume_id != 0)
                touched(arg, volume_id, (e.mask & IN_CLOSE_WRITE) != 0);
        }
}
