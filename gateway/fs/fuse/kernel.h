/* What a FUSE server needs from the kernel beside libfuse.  The loop may make all these calls but the first and the last two. */
#ifndef DFS_GATEWAY_FS_FUSE_KERNEL_H
#define DFS_GATEWAY_FS_FUSE_KERNEL_H

#include <stdint.h>

/* The minor number of the device at this path, which names a FUSE connection.  0 if there is none.  It may send a request. */
uint32_t kernel_connection_at(const char *path);
/* The same for a resolved mount point.  It does not touch a mount of dfs that /proc lists. */
uint32_t kernel_connection_on(const char *mount_point);
/* Whether SELinux is enabled; true if that is unknown. */
bool kernel_has_selinux(void);
/* The seconds after which the kernel aborts a new connection if a request has no response; 0: never.  *setting names the sysctl
 * that decides this. */
uint32_t kernel_request_timeout_s(const char **setting);
/* Lets the page cache read that far ahead; the protocol can only lower the default of 128 KiB.  Does nothing for an ordinary user.
 */
void kernel_set_read_ahead(uint32_t connection, uint32_t bytes);
/* Starts a child process that aborts the connection when the calling thread has ended, and then exits.  Returns 0 or an errno. */
int kernel_abort_at_exit(uint32_t connection);
/* Raises the kernel's size of a file to `size` > 0, if it is lower, and changes no data.  `fd` is the device.  If the last page was
 * not cached, it is left there without content.  This waits for the lock of that page, so it must not run on the loop. */
void kernel_raise_size(int fd, uint64_t node, uint64_t size);
/* Ends the timeout of a name in the directory `node`, and returns whether the kernel will look it up again.  It needs
 * protocol 7.38. This waits for the lock of the directory, so it must not run on the loop. */
bool kernel_expire_name(int fd, uint64_t node, const char *name);

#endif
