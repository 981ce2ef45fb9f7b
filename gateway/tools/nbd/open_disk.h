/* A disk that a command opens itself, with a bounded window of requests.  Every function blocks, and returns 0, or a code with one
 * line in the admin's `error`.  One that has seen no progress for the admin's timeout fails with DFS_ETIMEOUT. */
#ifndef DFS_GATEWAY_TOOLS_NBD_OPEN_DISK_H
#define DFS_GATEWAY_TOOLS_NBD_OPEN_DISK_H

#include "gateway/nbd/vdisk/vdisk.h"
#include "gateway/tools/journal/journal_admin.h"

/* The caller zeroes it, and sets the fields down to `arg`. */
struct open_disk {
    struct journal_admin *admin;
    /* Gets the data of each read, in any order.  An error, with its line in the admin, ends the transfer. */
    int (*take)(void *arg, uint64_t offset, struct bytes data);
    void *arg;

    struct vdisk *disk; /* NULL once it is closed */

    /* private */
    struct sync_wait event;
    uint64_t id, window_bytes;
    uint32_t requests;
    bool is_open;
    int rc;
};

/* Opens a checkpoint read-only, or takes the disk with that id.  Call open_disk_close() after any outcome. */
int open_disk_read_only(struct open_disk *d, struct bytes manifest);
int open_disk_take(struct open_disk *d, uint64_t id);
/* Start a request of at most VDISK_PAYLOAD_MAX bytes, once the window has room.  The data is copied.  They may return the error of
 * an earlier request. */
int open_disk_read(struct open_disk *d, uint64_t offset, uint32_t length);
int open_disk_write(struct open_disk *d, uint64_t offset, struct bytes data);
/* Runs the loop once.  A caller that has no request for long calls it, so that the lease is renewed. */
int open_disk_poll(struct open_disk *d);
/* Waits for all requests. */
int open_disk_drain(struct open_disk *d);
/* Closes the disk if rc is 0, and otherwise aborts it.  Returns the first error, rc included. */
int open_disk_close(struct open_disk *d, int rc);

#endif
