/* The credentials that a FUSE request does not carry. */
#ifndef DFS_GATEWAY_FS_FUSE_CREDENTIALS_H
#define DFS_GATEWAY_FS_FUSE_CREDENTIALS_H

#include "gateway/fs/mount/mount.h"

/* For mount_options.inspect_caller().  It reads /proc, and changes nothing if that does not show the thread.  Any thread. */
void credentials_inspect(const struct mount_request *r, uint32_t group, struct mount_caller *caller);

#endif
