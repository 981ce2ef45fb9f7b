/* Recognizes the loop device by its name and by the device below it.  kubelet puts loop devices of its own there too. */
#include "cli/csi/block/read_only_loop.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/loop.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOOP_NAME  "dfs-csi" /* a driver takes over the devices of earlier releases */
#define SYS_PREFIX "/sys/block/loop"
#define ATTEMPTS   16u /* another process may take a free device first */

static int open_loop(unsigned long index, char path[DEVICE_PATH_MAX])
{
    snprintf(path, DEVICE_PATH_MAX, "/dev/loop%lu", index);
    return open(path, O_RDONLY | O_CLOEXEC);
}

/* One that is being removed clears itself at its last close. */
static bool is_ours(int fd, dev_t below)
{
    struct loop_info64 info;

    return ioctl(fd, LOOP_GET_STATUS64, &info) == 0 && info.lo_rdevice == below && (info.lo_flags & LO_FLAGS_AUTOCLEAR) == 0 &&
           memcmp(info.lo_file_name, LOOP_NAME, sizeof LOOP_NAME) == 0;
}

/* The status of another loop device would wait for the file system of its file, which may hang. */
static bool is_on_device(const char *sys_dir, const char *device)
{
    char path[128], backing[DEVICE_PATH_MAX + 1] = "";

    snprintf(path, sizeof path, "%s/backing_file", sys_dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd == -1)
        return false;
    bool has_text = read(fd, backing, sizeof backing - 1) > 0;

    close(fd);
    backing[strcspn(backing, "\n")] = '\0';
    return has_text && strcmp(basename(backing), basename(device)) == 0;
}

/* Returns its descriptor, or -1. */
static int find(const char *device, char path[DEVICE_PATH_MAX])
{
    struct stat below;
    glob_t bound;
    int fd = -1;

    if (stat(device, &below) != 0 || glob(SYS_PREFIX "*/loop", 0, NULL, &bound) != 0)
        return -1;
    for (size_t i = 0; i < bound.gl_pathc && fd == -1; i++) {
        if (is_on_device(bound.gl_pathv[i], device))
            fd = open_loop(strtoul(bound.gl_pathv[i] + strlen(SYS_PREFIX), NULL, 10), path);
        if (fd != -1 && !is_ours(fd, below.st_rdev)) {
            close(fd);
            fd = -1;
        }
    }
    globfree(&bound);
    return fd;
}

/* Closes the descriptor, which may be -1 with an errno. */
static int control_and_close(int fd, unsigned long request, const void *arg, int *result)
{
    if (fd == -1)
        return errno;
    *result = ioctl(fd, request, arg);
    int error = *result == -1 ? errno : 0;

    close(fd);
    return error;
}

static int create(const char *device, char path[DEVICE_PATH_MAX])
{
    int below = open(device, O_RDONLY | O_CLOEXEC), error = EBUSY, index = 0, unused;
    struct loop_config config = {.fd = (uint32_t)below,
                                 .info = {.lo_flags = LO_FLAGS_READ_ONLY | LO_FLAGS_DIRECT_IO, .lo_file_name = LOOP_NAME}};

    if (below == -1)
        return errno;
    for (unsigned i = 0; i < ATTEMPTS && error == EBUSY; i++) {
        error = control_and_close(open("/dev/loop-control", O_RDWR | O_CLOEXEC), LOOP_CTL_GET_FREE, NULL, &index);
        if (error == 0)
            error = control_and_close(open_loop((unsigned long)index, path), LOOP_CONFIGURE, &config, &unused);
    }
    close(below);
    return error;
}

int read_only_loop_get(const char *device, char out[DEVICE_PATH_MAX])
{
    int fd = find(device, out);

    if (fd == -1)
        return create(device, out);
    close(fd);
    return 0;
}

static int control(const char *device, unsigned long request)
{
    char path[DEVICE_PATH_MAX];
    int unused, fd = find(device, path);

    return fd == -1 ? 0 : control_and_close(fd, request, NULL, &unused);
}

int read_only_loop_grow(const char *device)
{
    return control(device, LOOP_SET_CAPACITY);
}

int read_only_loop_remove(const char *device)
{
    return control(device, LOOP_CLR_FD);
}
