/* A device of the kernel's NBD driver, set up by netlink.  It has one connection, which is one end of a socket pair, and no request
 * timeout.  Without a relay it waits ten minutes for a new socket.  Its backend identifier is "dfs NAME ID", where a restarted
 * relay and the udev rule find it.
 *
 * The calls block, and return 0 or an errno.  Any thread. */
#ifndef DFS_CLI_NBD_ATTACH_DEVICE_H
#define DFS_CLI_NBD_ATTACH_DEVICE_H

#include <stdint.h>

#define DEVICE_PATH_MAX 32u

struct device {
    const char *disk; /* its name; borrowed */
    uint64_t client_id;
    bool read_only; /* for a new device */
    uint32_t index;
    char path[DEVICE_PATH_MAX]; /* "" while there is no device */
};

/* NULL if this process can have a device.  Otherwise a static sentence with the cause and the remedy. */
const char *device_check_kernel(void);
/* Asks the kernel not to make the calling thread, and those that it starts later, wait for I/O when they allocate memory. */
int device_mark_as_flusher(void);
/* Keeps the process from being paged out.  A child does not inherit that. */
int device_lock_memory(void);

/* Looks for a device of d->disk, and with d->client_id unless that is 0.  Sets the other fields. */
bool device_find(struct device *d);
/* Creates the device if it has no path yet, and gives it a new socket.  *fd is the other end, which does not block.  The kernel
 * silently closes the socket if its last one still works. */
int device_connect(struct device *d, uint64_t size_bytes, int *fd);
/* 0 while it is being created. */
uint64_t device_size(const struct device *d);
/* Since Linux 6.9 this waits uninterruptibly for the requests in flight, so another process must serve the device meanwhile. */
int device_resize(const struct device *d, uint64_t size_bytes);
/* EBUSY if the device is mounted, or a part of another one. */
int device_check_unused(const struct device *d);
/* EBUSY if anything has the device or a partition open, in any namespace.  0 if the device is gone. */
int device_remove_if_unused(const struct device *d);
/* Its requests fail from now on.  The caller has closed its end of the socket. */
int device_disconnect(const struct device *d);

#endif
