/* The kernel checks a request against the permissions that it has cached, which another host may have changed, so the mount checks
 * again.  Where it cannot know the caller's rights, the kernel's decision stands.  `needed` combines R_OK, W_OK and X_OK.  Private
 * to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PERMISSIONS_H
#define DFS_GATEWAY_FS_MOUNT_PERMISSIONS_H

#include <linux/capability.h>
#include <unistd.h>

#include "gateway/fs/mount/operation.h"

typedef void permission_step(struct operation *op, struct vnode *v);

/* Whether the caller is known, and is neither root nor the kernel's NFS server. */
bool permissions_need_check(const struct operation *op);
/* Resumes the operation with the current permissions, or fails it.  Under a lease, that takes no call. */
void permissions_await(struct operation *op, uint64_t id, permission_step *resume);
/* Returns 0 or EACCES. */
int permissions_check_access(const struct operation *op, const struct vnode *v, uint32_t needed);
/* The same where the kernel has checked nothing, so a doubt gives EACCES. */
int permissions_check_strictly(const struct operation *op, const struct vnode *v, uint32_t needed);
/* Returns 0, or EPERM if the caller may not act as the owner. */
int permissions_check_owner(const struct operation *op, const struct vnode *v);
/* Returns 0, EACCES or EPERM. */
int permissions_check_change(const struct operation *op, const struct vnode *v, const struct mount_attributes *a);

/* Returns whether the holder must check the caller again without group 0.  out->groups has room for MOUNT_GROUPS_MAX + 1. */
bool permissions_describe_caller(const struct mount *m, const struct mount_request *r, Fs__Caller *out);
/* Whether the caller has a capability such as CAP_FSETID.  One that is unknown has all if it is root, and otherwise none. */
bool permissions_have_capability(const struct mount *m, struct mount_request *r, unsigned capability);
/* Whether the caller is in the group.  If its supplementary groups are unknown, the guess stands for them. */
bool permissions_have_group(const struct mount *m, struct mount_request *r, uint32_t group, bool guess);

#endif
