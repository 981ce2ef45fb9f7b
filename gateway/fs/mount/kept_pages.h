/* Remembers which content the kernel has cached of the files whose vnodes have left the mount's cache, in some 50 bytes for each.
 * An entry ends when the kernel forgets the inode, so the host's memory limits their number.  One thread. */
#ifndef DFS_GATEWAY_FS_MOUNT_KEPT_PAGES_H
#define DFS_GATEWAY_FS_MOUNT_KEPT_PAGES_H

#include "needle/hash_table.h"

/* Zeroed, it is empty. */
struct kept_pages {
    struct hash_table files;
};

/* Adds an inode that it does not have.  Without memory it does nothing, which only costs the file its pages. */
void kept_pages_add(struct kept_pages *k, uint64_t id, uint64_t data_version);
/* Removes the inode, and returns its data version; 0 if it is not there. */
uint64_t kept_pages_take(struct kept_pages *k, uint64_t id);
/* Leaves it empty. */
void kept_pages_release(struct kept_pages *k);

#endif
