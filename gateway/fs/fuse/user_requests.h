/* The mount's side of user_packet.h.  Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_USER_REQUESTS_H
#define DFS_GATEWAY_FS_FUSE_USER_REQUESTS_H

#include "gateway/fs/fuse/request.h"
#include "gateway/fs/fuse/user_packet.h"

/* Both respond to the kernel.  The first is for fuse_lowlevel_ops, and rejects all other ioctls. */
void user_requests_serve_ioctl(fuse_req_t req, fuse_ino_t node, unsigned command, void *arg, struct fuse_file_info *file,
                               unsigned flags, const void *in, size_t in_bytes, size_t out_bytes);
void user_requests_serve_setxattr(fuse_req_t req, fuse_ino_t node, struct bytes value);
/* For a name that begins with USER_RESULT_PREFIX. */
void user_requests_serve_getxattr(fuse_req_t req, const char *name, size_t size);
/* Frees the results that nobody has fetched. */
void user_results_release(struct fuse_channel *c);

#endif
