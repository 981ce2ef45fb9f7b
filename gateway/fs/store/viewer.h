/* The permissions of a user who reads a snapshot or restores from the trash.  No kernel has checked them, so a doubt counts against
 * the user.  "The trash and snapshots for users" in DESIGN.md has the rules.  A viewer that is NULL may do everything.  The
 * conventions of txn.h apply, and each check fails with EACCES. */
#ifndef DFS_GATEWAY_FS_STORE_VIEWER_H
#define DFS_GATEWAY_FS_STORE_VIEWER_H

#include "gateway/fs/base/acl.h"
#include "gateway/fs/store/txn.h"

struct fs_viewer {
    struct fs_node *directory; /* at which the call's path begins */
    uint64_t mount_root;       /* the directories above it do not count */
    bool is_root;

    /* private */
    struct fs_user user;
    const Fs__Caller *caller; /* with the user's groups; NULL if it has only one */
    bool lacks_group_0;
};

/* Applies the squashing of the call's key.  `viewpoint` may be NULL.  EINVAL, ENOTDIR.  ESTALE: the directory is not admitted. */
int fs_viewer_init(struct fs_txn *t, const Fs__Viewpoint *viewpoint, struct fs_viewer *out);
bool fs_viewer_owns(const struct fs_viewer *v, const struct fs_node *n);
/* `needed` combines R_OK, W_OK and X_OK. */
int fs_viewer_check_access(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *n, uint32_t needed);
/* For searching each directory above `n`, as far as those are still known. */
int fs_viewer_check_ancestors(struct fs_txn *t, const struct fs_viewer *v, struct fs_node *n);
/* For giving `n` a name in the directory, or taking one from it. */
int fs_viewer_check_naming(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *directory, const struct fs_node *n);
/* Whether the user owns `n`, or has caused its entry. */
bool fs_viewer_has_claim(const struct fs_viewer *v, const Fs__Garbage *entry, const struct fs_node *n);
/* For restoring an entry of the kind INODE, whose inode is `n`, to the directory that has lost it. */
int fs_viewer_check_entry(struct fs_txn *t, const struct fs_viewer *v, const Fs__Garbage *entry, const struct fs_node *n);
/* Whether the user could reach such an entry's name when it was removed. */
int fs_viewer_check_earlier_access(struct fs_txn *t, const struct fs_viewer *v, const Fs__Garbage *entry);
/* For restoring an entry of the kind CONTENT. */
int fs_viewer_check_content(struct fs_txn *t, const struct fs_viewer *v, const Fs__Garbage *entry);

#endif
