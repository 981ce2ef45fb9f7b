/* POSIX ACLs, in the encoding that Linux gives their xattrs, and the check of permissions.  An empty value means that there is no
 * ACL.  All functions but fs_acl_is_valid() need a valid one.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_ACL_H
#define DFS_GATEWAY_FS_BASE_ACL_H

#include <stdint.h>

#include "needle/bytes.h"

#define FS_ACCESS_ACL_XATTR  "system.posix_acl_access"
#define FS_DEFAULT_ACL_XATTR "system.posix_acl_default"
#define FS_ACL_BYTES_MAX     4096u /* the kernel reads an ACL into one page */

enum fs_acl_type { FS_ACL_NONE, FS_ACL_ACCESS, FS_ACL_DEFAULT };

/* What decides who may use an inode. */
struct fs_permissions {
    uint32_t mode, uid, gid;
    struct bytes acl; /* its access ACL; may be empty */
};

struct fs_user {
    uint32_t uid, gid;
    /* Asks about a supplementary group; NULL: there are none.  `would_permit` says whether the group has the needed rights. */
    bool (*is_in_group)(const struct fs_user *user, uint32_t group, bool would_permit);
};

/* The ACL that an xattr of this name holds. */
enum fs_acl_type fs_acl_type_of(struct bytes name);
/* Whether the kernel would accept it, and it has entries. */
bool fs_acl_is_valid(struct bytes acl);
/* Whether a mode says the same. */
bool fs_acl_is_minimal(struct bytes acl);
/* The nine bits of the mode that correspond to it. */
uint32_t fs_acl_mode(struct bytes acl);
/* The same, but with the effective rights of the owning group instead of the mask. */
uint32_t fs_acl_plain_mode(struct bytes acl);
/* Changes it as chmod() does. */
void fs_acl_set_mode(char *acl, size_t bytes, uint32_t mode);
/* Whether a user without capabilities has all the rights of `needed`, which combines R_OK, W_OK and X_OK. */
bool fs_acl_permits(const struct fs_permissions *p, const struct fs_user *user, uint32_t needed);
/* Whether some user other than root, in groups other than 0, has them or could grant them to itself. */
bool fs_acl_permits_non_root(const struct fs_permissions *p, uint32_t needed);

#endif
