/* Serves the core of a mount to the kernel, through the low-level API of libfuse.  DESIGN.md has the rules.  Everything here runs
 * on the loop of the mount, which must be that of the main thread.
 *
 * The order is: fuse_server_new(), mount_new(), mount_start(), fuse_server_mount(); and then fuse_server_stop(), mount_stop(),
 * fuse_server_unmount(), mount_free(), fuse_server_free(). */
#ifndef DFS_GATEWAY_FS_FUSE_FUSE_SERVER_H
#define DFS_GATEWAY_FS_FUSE_FUSE_SERVER_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/sys/loop.h"

#define FUSE_SERVER_ERROR_MAX 512u

struct fuse_server;
struct mount;
struct mount_recall;

struct fuse_server_options {
    struct loop *loop;
    const char *source;      /* for the table of mounts */
    const char *mount_point; /* an absolute path without symbolic links */
    unsigned flags;          /* enum mount_flag */
    /* The file system was unmounted, or cannot be served any longer.  The server has stopped.  Not after fuse_server_stop(). */
    void (*ended)(void *arg);
    void *arg;
    struct bytes words; /* of `-o`; those that give a context of SELinux go to the kernel */
    uint32_t threads;   /* that respond to large reads; with fewer than 2, the loop does */
};

/* Loads libfuse.  The options are copied, and what they point to is borrowed.  Returns 0, or a code with one line in `error`. */
int fuse_server_new(const struct fuse_server_options *o, struct fuse_server **out, char error[FUSE_SERVER_ERROR_MAX]);
/* Makes the mount permanently read-only.  Before fuse_server_mount(). */
void fuse_server_reject_changes(struct fuse_server *s);
/* Adds to the flags of the options, before the mount. */
void fuse_server_add_flags(struct fuse_server *s, unsigned flags);
/* Mounts the directory with the id `root`.  Blocks while fusermount3 runs.  Returns 0, or a code with one line in `error`. */
int fuse_server_mount(struct fuse_server *s, struct mount *m, uint64_t root, char error[FUSE_SERVER_ERROR_MAX]);
/* These two are for a server that has mounted.  The first is kernel_connection_on() of its mount point.  The second says whether it
 * has stopped, or is about to because its last mount is gone. */
uint32_t fuse_server_connection(const struct fuse_server *s);
bool fuse_server_has_ended(const struct fuse_server *s);
/* The callbacks of mount_options, with the server as their argument. */
void fuse_server_invalidate(void *server, uint64_t id);
void fuse_server_drop_attributes(void *server, uint64_t id);
bool fuse_server_expire_name(void *server, uint64_t directory, const char *name, struct mount_recall *recall);
void fuse_server_drop_pages(void *server, uint64_t id, uint64_t offset, uint64_t end);
bool fuse_server_lower_size(void *server, uint64_t id);
/* The running requests fail with ENOTCONN, and so do new ones, except the writes of mapped pages. */
void fuse_server_stop(struct fuse_server *s);
/* Also unmounts, even if files are open.  Blocks.  Allowed in every state. */
void fuse_server_unmount(struct fuse_server *s);
/* After fuse_server_unmount() and mount_free().  NULL is allowed. */
void fuse_server_free(struct fuse_server *s);

#endif
