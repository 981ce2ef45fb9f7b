/* The cache of inodes, and the rules by which it and the kernel's cache follow the feed.  Private to this directory; the mount's
 * loop.  A vnode without a reference is valid until control returns to the loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_VNODES_H
#define DFS_GATEWAY_FS_MOUNT_VNODES_H

#include "gateway/fs/mount/state.h"

/* For a zeroed mount. */
void vnodes_init(struct mount *m);
/* After all references have ended. */
void vnodes_release(struct mount *m);

/* Returns NULL if the inode is not cached. */
struct vnode *vnode_find(struct mount *m, uint64_t id);
/* The same, but adds an empty vnode in that case.  NULL: out of memory. */
struct vnode *vnode_find_or_add(struct mount *m, uint64_t id);
/* Calls visit() for each vnode that has a reference.  It may end the references of others. */
void vnodes_visit_open(struct mount *m, void (*visit)(struct mount *m, struct vnode *v));
/* Takes a reference, which gives the vnode its `file`.  DFS_ENOMEM. */
int vnode_ref(struct mount *m, struct vnode *v);
void vnode_unref(struct mount *m, struct vnode *v);
/* Queues a report that a file may have no name, or that its last handle was released since.  It has a reference. */
void vnode_report_unnamed(struct mount *m, struct vnode *v);

/* Applies the feed of a call that only reads, and that was sent at that time. */
void vnodes_follow_feed(struct mount *m, const Fs__Feed *feed, uint64_t sent_ms);
/* Invalidates the whole cache, and makes the next result begin the feed again. */
void vnodes_reset(struct mount *m);
/* Takes an inode of a result into the cache, after its feed was applied.  Its lease counts from `sent_ms`.  NULL: out of memory. */
struct vnode *vnode_learn(struct mount *m, const Fs__Inode *inode, const Fs__Feed *feed, uint64_t sent_ms, bool is_change);
/* Notes that the last change of the backlog concerns the inode, and gives it that ctime. */
void vnode_predict(struct mount *m, struct vnode *v, struct timespec time);
/* As vnode_learn() for the result of a Batch whose changes have left the backlog.  If the inode is as the mount has predicted, its
 * pages and extents stay. */
void vnode_confirm(struct mount *m, const Fs__Inode *inode, const Fs__Feed *feed, uint64_t sent_ms);
/* Whether no change of the inode is known that is later than the result with this feed. */
bool vnode_is_as_in_result(const struct mount *m, const struct vnode *v, const Fs__Feed *feed);
/* Whether the cached attributes and layouts may be used without a call. */
bool vnode_is_fresh(const struct mount *m, const struct vnode *v);
/* For how long no other mount can change the inode's names, mode and owner; 0 if it has no lease. */
uint32_t vnode_lease_ms(const struct mount *m, const struct vnode *v);
/* For how long the lease on its home lets the mount use the cached inode; 0 if it does not. */
uint32_t vnode_home_lease_ms(const struct mount *m, const struct vnode *v);
/* Whether a lease shows that the cached inode is the newest.  A directory needs its own for that. */
bool vnode_is_covered(const struct mount *m, const struct vnode *v);
/* Whether neither a recall nor a change has overtaken the result with this feed, whose call was sent at that time. */
bool vnode_may_take_lease(const struct mount *m, const struct vnode *v, const Fs__Feed *feed, uint64_t sent_ms);
/* The feed of a result that is as new as the cache. */
Fs__Feed vnodes_present_feed(const struct mount *m);
/* Stops using the lease on an inode, also one that a call which is under way may bring. */
void vnodes_give_up_lease(struct mount *m, uint64_t id);
/* The same for the lease on a directory. */
void vnodes_give_up_directory(struct mount *m, uint64_t id);
/* The access ACL; no bytes if there is none, or if it is not cached.  Valid until the next result. */
struct bytes vnode_acl(const struct mount *m, const struct vnode *v);

/* Takes a layout of the result that has shown the inode with that version, and caches it if that is still current. */
void vnode_keep_layout(struct mount *m, struct vnode *v, uint64_t version, const Fs__Feed *feed, struct file_layout *layout);
/* Takes a layout that is current, and caches it. */
void vnode_add_layout(struct mount *m, struct vnode *v, struct file_layout *layout);
/* Forgets the extents. */
void vnode_drop_layouts(struct mount *m, struct vnode *v);
/* Forgets the extents, and has the kernel drop its pages and raise its size: at once if the file is open, and otherwise at the next
 * open. */
void vnode_outdate(struct mount *m, struct vnode *v);
/* The same without raising the size. */
void vnode_outdate_content(struct mount *m, struct vnode *v);
/* Has the kernel drop the attributes of the directories that the feed has listed. */
void vnodes_drop_changed_directories(struct mount *m);
/* Whether the kernel may have a page with zeros after an earlier end of the file.  It must not be told the size then. */
bool vnode_is_growing_in_kernel(const struct vnode *v);
/* Whether a referenced vnode may be mapped for writing. */
bool vnode_may_have_dirty_pages(const struct vnode *v);
/* Asks for the invalidation that a referenced vnode is owed, if any. */
void vnode_refresh_kernel(struct mount *m, struct vnode *v);
/* Starts the invalidation that is wanted, unless it must wait.  Call it when a read has its extents, and after its response. */
void vnode_start_invalidation(struct mount *m, struct vnode *v);
/* Notes that the running invalidation has ended.  The caller drops its reference afterwards. */
void vnode_invalidated(struct mount *m, struct vnode *v);

/* The attributes, with the changes that are not committed yet, and for how long the kernel may keep them. */
struct mount_entry vnode_entry(const struct mount *m, const struct vnode *v);
/* The same for the kernel to keep. */
struct mount_entry vnode_shown_entry(struct mount *m, struct vnode *v);
/* The same for that thread to keep under a name that the result with this feed has shown. */
struct mount_entry vnode_named_entry(struct mount *m, struct vnode *v, const Fs__Feed *feed, uint32_t thread, uint64_t directory,
                                     const char *name);
/* The value for vnode.name_hash. */
uint32_t vnode_name_hash(uint64_t directory, const char *name);

#endif
