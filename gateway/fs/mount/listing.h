/* The position of a directory's handle.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_LISTING_H
#define DFS_GATEWAY_FS_MOUNT_LISTING_H

#include "gateway/fs/mount/mount.h"

struct directory_cursor;

/* NULL is allowed. */
void directory_cursor_free(struct mount *m, struct directory_cursor *c);
/* For an exported mount: whether the inode is in the last response of a directory that the thread is still listing.  Each entry
 * counts in its order, and only once unless the next function holds for it. */
bool listing_take_entry(struct mount *m, uint32_t thread, uint64_t id);
/* Whether a thread of NFS-Ganesha has taken this entry last.  It then opens the file repeatedly, only to read its attributes. */
bool listing_is_examining(const struct mount *m, uint32_t thread, uint64_t id);

#endif
