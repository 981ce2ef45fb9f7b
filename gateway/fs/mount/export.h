/* What a mount does only when it is exported by NFS.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_EXPORT_H
#define DFS_GATEWAY_FS_MOUNT_EXPORT_H

#include "gateway/fs/mount/operation.h"

struct mount_export {
    uint64_t root, subvolume; /* the mounted directory, and the subvolume that it is in, or 0 */
    struct offset_cache *offsets;
    LIST_HEAD(, directory_cursor) cursors;
    bool is_scanning; /* a directory, for an offset that is not cached */
    struct operation_queue scan_waiters;
};

/* NFS_SERVER_NONE also if the mount is not exported.  Only the request keeps the result, because thread ids are reused. */
enum nfs_server export_server_of(const struct mount *m, struct mount_request *r);
/* mount_lookup() for `.` or `..`, by which the kernel resolves a file handle. */
void export_lookup(struct mount *m, struct mount_request *r, uint64_t id, bool wants_parent);
/* mount_get_attributes() for a regular file.  An NFS client decides by the response whether its cached content is current. */
void export_get_attributes(struct mount *m, struct mount_request *r, struct vnode *v);
/* After the handles have ended.  NULL is allowed. */
void export_free(struct mount_export *e);

#endif
