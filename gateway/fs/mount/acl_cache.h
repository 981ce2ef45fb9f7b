/* The access ACLs that results have shown last.  Each is found by its inode and Inode.acl_version, so none is ever outdated.
 * Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_ACL_CACHE_H
#define DFS_GATEWAY_FS_MOUNT_ACL_CACHE_H

#include "needle/bytes.h"

#define ACL_CACHE_SLOTS 4096u

/* Zeroed memory is an empty cache. */
struct acl_cache {
    struct cached_acl *slots[ACL_CACHE_SLOTS];
};

/* Copies the ACL, which may displace another one.  DFS_EPROTO: it is invalid.  DFS_ENOMEM. */
int acl_cache_add(struct acl_cache *c, uint64_t id, uint64_t version, struct bytes acl);
/* The ACL, which is valid until the next change of the cache, or no bytes. */
struct bytes acl_cache_find(const struct acl_cache *c, uint64_t id, uint64_t version);
/* Empties it. */
void acl_cache_clear(struct acl_cache *c);

#endif
