/* Linked before the library, this replaces cli/nbd/attach/device.c.  The program is then dfs, but asks kit/vdisk/loop_driver.py
 * at the socket LOOP_DRIVER instead of the kernel.  A request is one line, and the response is a client's id and a device's index,
 * or two zeros. */
#include "cli/nbd/attach/device.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "net/sys/cgroup.h"

/* Returns the connection, or -1 if there is no such device. */
static int ask(const char *verb, struct device *d, uint64_t size_bytes)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    uint64_t response[2] = {0};

    snprintf(address.sun_path, sizeof address.sun_path, "%s", device_check_kernel() == NULL ? getenv("LOOP_DRIVER") : "");
    if (address.sun_path[0] == '\0' || connect(fd, (struct sockaddr *)&address, sizeof address) != 0 ||
        dprintf(fd, "%s %s %" PRIu64 " %" PRIu64 "\n", verb, d->disk, d->client_id, size_bytes) < 0 ||
        recv(fd, response, sizeof response, MSG_WAITALL) != sizeof response || response[0] == 0) {
        close(fd);
        return -1;
    }
    d->client_id = response[0];
    d->index = (uint32_t)response[1];
    snprintf(d->path, sizeof d->path, "/dev/loop%" PRIu32, d->index);
    return fd;
}

static bool tell(const char *verb, struct device *d, uint64_t size_bytes)
{
    int fd = ask(verb, d, size_bytes);

    return fd != -1 && close(fd) == 0;
}

const char *device_check_kernel(void)
{
    return getenv("LOOP_DRIVER") != NULL ? NULL : "LOOP_DRIVER is not set";
}

int device_mark_as_flusher(void)
{
    return 0;
}

int device_lock_memory(void)
{
    return 0;
}

bool device_find(struct device *d)
{
    d->path[0] = '\0';
    return tell("find", d, 0);
}

int device_connect(struct device *d, uint64_t size_bytes, int *fd)
{
    *fd = ask(d->path[0] == '\0' ? "connect" : "reconnect", d, size_bytes);
    return *fd != -1 && fcntl(*fd, F_SETFL, O_NONBLOCK) == 0 ? 0 : ENODEV;
}

uint64_t device_size(const struct device *d)
{
    char directory[64];

    snprintf(directory, sizeof directory, "/sys/block/loop%" PRIu32, d->index);
    return kernel_file_number(directory, "size", "", 0) * 512;
}

int device_resize(const struct device *d, uint64_t size_bytes)
{
    struct device copy = *d;

    return tell("resize", &copy, size_bytes) ? 0 : ENODEV;
}

int device_check_unused(const struct device *d)
{
    int fd = open(d->path, O_RDONLY | O_EXCL | O_CLOEXEC);

    return fd == -1 ? errno : close(fd);
}

/* The driver has the device open itself, so only a mount counts. */
int device_remove_if_unused(const struct device *d)
{
    struct device now = *d;

    return device_find(&now) && device_check_unused(d) == EBUSY ? EBUSY : device_disconnect(d);
}

int device_disconnect(const struct device *d)
{
    struct device copy = *d;

    (void)tell("disconnect", &copy, 0);
    return 0;
}
