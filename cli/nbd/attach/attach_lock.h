/* The lock file of an attached disk: PATH.lock beside a socket, or /run/dfs-attach/NAME.lock for a device.  Its lock admits one
 * relay, and tells `dfs nbd detach` that relay's process.  Its record tells a restarted relay whether to continue as the same
 * client, and is valid only under the kernel that wrote it.
 *
 * The calls block, and return 0 or an errno.  A process opens the file only once, because closing it drops the locks. */
#ifndef DFS_CLI_NBD_ATTACH_ATTACH_LOCK_H
#define DFS_CLI_NBD_ATTACH_ATTACH_LOCK_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

#include "cli/nbd/attach/device.h"
#include "gateway/nbd/disk_names.h"

/* The values are stored. */
enum attach_phase {
    ATTACH_UNKNOWN,
    ATTACH_ATTACHED,
    ATTACH_ABANDONED, /* the device or socket is gone, but no gateway has confirmed the end */
    ATTACH_ENDED,
};

/* Other releases read it, so it may only grow at its end. */
struct attach_record {
    uint64_t fingerprint, client_id, phase;
    char disk[128];
};

struct attach_lock {
    int fd;
    char path[PATH_MAX];
};

/* Checks the arguments of `dfs nbd attach` or `detach`, and copies the disk's name.  Returns 0, or 2 after a message. */
int attach_parse_disk(const char *tool, int argc, char **argv, struct disk_name *out);

/* socket_path: "" for a device.  Sets the path also after an error.  ENOENT unless it `creates` the file. */
int attach_lock_open(struct attach_lock *l, const char *disk, const char *socket_path, bool creates);
void attach_lock_close(struct attach_lock *l);
/* EAGAIN: another process has it, and *holder is that, or 0 if it is in another PID namespace. */
int attach_lock_take(const struct attach_lock *l, pid_t *holder);
/* The same, but it waits so long for the other process to end. */
int attach_lock_await(const struct attach_lock *l, uint64_t wait_ms, pid_t *holder);

/* The relay shows with a second lock that its socket has a client. */
void attach_lock_show_client(const struct attach_lock *l, bool has_client);
bool attach_lock_shows_client(const struct attach_lock *l);

/* Zeroed if there is no valid one. */
struct attach_record attach_lock_read(const struct attach_lock *l);
int attach_lock_write(const struct attach_lock *l, const char *disk, uint64_t client_id, enum attach_phase phase);
/* Finds the device that a relay has left, if any, and sets *out as device_find() does. */
bool attach_lock_find_device(const struct attach_lock *l, const char *disk, struct device *out);

#endif
