/* Asks for leases on directories along with calls that the mount makes anyway, takes them from the results, and keeps their names
 * in step with the mount's own changes.  ../LEASES.md has the rules.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_DIRECTORIES_H
#define DFS_GATEWAY_FS_MOUNT_DIRECTORIES_H

#include "gateway/fs/mount/operation.h"

/* Whether a lease shows what has the name.  *out is then its vnode, which is current, or NULL if the name is absent. */
bool directories_look_up(struct mount *m, uint64_t directory, const char *name, struct vnode **out);
/* The directory, if a lease shows its names and the mount is changing none of them; otherwise NULL. */
const struct cached_directory *directories_find_listable(struct mount *m, uint64_t directory);

/* These three fill in the request for a call that the cache could not save, and return it, or NULL if the call should have none.
 * It is valid until the cache changes.  The first asks for further names with their inodes, the second only for the lease, for a
 * List that begins after that name, and the third for the layouts of the file's neighbours. */
Fs__DirectoryRequest *directories_ask_for_names(struct mount *m, uint64_t directory, Fs__DirectoryRequest *out);
Fs__DirectoryRequest *directories_ask_for_lease(const struct mount *m, uint64_t directory, struct bytes after,
                                                Fs__DirectoryRequest *out);
Fs__DirectoryRequest *directories_ask_for_layouts(struct mount *m, const struct vnode *file, Fs__DirectoryRequest *out);

/* Ties a change to the operation that will send it, until it has succeeded or the operation ends.  For the name that it may remove,
 * it returns the value of Call.closed_inode. */
uint64_t directories_begin_change(struct operation *op, struct name_change *change, bool may_remove);
/* Lets the cache serve the names again.  Does nothing if the operation has no change. */
void directories_end_change(struct operation *op);
/* Takes what a result says about leases and their names, after its feed was applied and its inodes were learned. */
void directories_learn(struct operation *op, const Fs__Result *result);
/* Takes the names of a List whose inodes, if it has any, were learned. */
void directories_learn_listing(struct mount *m, const Fs__Result *result);

#endif
