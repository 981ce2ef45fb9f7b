/* Where file systems differ in how they give space and take it back: holes, reservations and quotas.  What is said of ZFS follows
 * from its source, and has not been run.  The descriptors are those of disk.h.  All calls may block. */
#ifndef DFS_NET_SYS_FILE_SYSTEM_H
#define DFS_NET_SYS_FILE_SYSTEM_H

#include <stdint.h>

struct file_range {
    uint64_t pos, bytes;
};

/* Whether the descriptor, which may be an O_PATH, is on ZFS. */
bool file_system_is_zfs(int fd);
/* Whether it is on a tmpfs, whose files count toward the limit of memory. */
bool file_system_is_memory(int fd);

/* False if the file is known to have no hole.  Its count of blocks cannot tell, because some may lie beyond its end. */
bool file_may_have_holes(int fd);

/* The part of a range that a hole would return to the file system; its length may be 0.  unit_bytes is disk_hole_unit_bytes(). */
struct file_range file_range_freed(struct file_range range, uint64_t unit_bytes);
/* Whether the range has been punched.  File systems report only whole units as holes, so this examines only those, if the range has
 * any.  A file system that compresses also makes holes of zeros.  False after an error. */
bool file_range_is_punched(int fd, struct file_range range, uint64_t unit_bytes);
/* Whether the range reads as zeros.  False after an error. */
bool file_range_is_zero(int fd, struct file_range range);

/* Takes so many bytes from the free space for a file without content, which holds them until it is truncated or removed.  Its size
 * stays 0, except on ZFS.  The errors are those of disk_preallocate() and disk_write(). */
int file_reserve_blocks(int fd, uint64_t bytes);

/* The project to which the directory's new files belong, or 0 if it has none.  The project may have no quota. */
uint32_t directory_project(const char *path);

#endif
