/* Takes a device from its users in order, so that what they have written is stored before the device goes. */
#ifndef DFS_CLI_NBD_ATTACH_DEVICE_USERS_H
#define DFS_CLI_NBD_ATTACH_DEVICE_USERS_H

#include <sys/types.h>

#include "cli/nbd/attach/device.h"

/* Starts a child that flushes the device and its file systems, unmounts each as soon as no program uses it, and removes the device
 * after its last close.  If the users stay for a minute, it ends and leaves the device.  The caller serves the device meanwhile.
 * Returns the child, or -1 with errno. */
pid_t device_users_dismiss(const struct device *d);

#endif
