/* The S3 ACLs in an inode's object info.  A *named* ACL has effect for one bucket and one key, so no change of names gives it to
 * another.
 *
 * Release 0.7.0 stored an ACL without either.  Such an *untied* ACL has effect where that release served it: in the buckets that
 * were bound by then, and under the names that the inode had by then, unless a directory above them has moved.  Tying makes it a
 * named ACL for those buckets.  gateway/fs/objects/DESIGN.md has the reasons.
 *
 * Pure; any thread.  All memory is in the arena, and the only error is DFS_ENOMEM unless another is named. */
#ifndef DFS_GATEWAY_FS_BASE_INODE_ACLS_H
#define DFS_GATEWAY_FS_BASE_INODE_ACLS_H

#include "gateway/fs/base/call.h"
#include "gateway/service/arena.h"

#define INODE_ACLS_MAX 256u /* named ACLs of one inode, and also the changed places of an untied one */

/* Zeroed, it has none.  Each `acl` is an S3__Acl, of which 0 is private. */
struct inode_acls {
    Fs__NamedAcl **named;
    size_t count;
    Fs__UntiedAcl *untied; /* or NULL */
    bool is_as_released;   /* the object info has no UntiedAcl, so `untied` is made from the row's present version and ctime */
};

/* A bucket, as far as it decides which ACLs apply. */
struct acl_scope {
    uint64_t id;       /* not 0 */
    uint64_t bound_ms; /* of its Binding */
};

/* Damaged object info has no ACLs. */
int inode_acls_read(struct arena *arena, const Fs__InodeRow *row, struct inode_acls *out);
/* *out is `info` with these ACLs instead of its own. */
int inode_acls_write(struct arena *arena, const struct inode_acls *a, ProtobufCBinaryData info, ProtobufCBinaryData *out);

/* ---- named ACLs ---- */

/* The named ACL that has effect for the key in the bucket, or 0. */
uint32_t inode_acls_find(const struct inode_acls *a, struct acl_scope bucket, struct bytes key);
/* Whether the bucket has one of its own for the key, which goes before a tied one. */
bool inode_acls_has_own(const struct inode_acls *a, uint64_t bucket, struct bytes key);
/* Makes `acl` the result of inode_acls_find().  If that takes away a tied ACL, the key loses it in all buckets.
 * DFS_ETOOBIG: the inode has INODE_ACLS_MAX others. */
int inode_acls_set(struct arena *arena, struct inode_acls *a, struct acl_scope bucket, struct bytes key, uint32_t acl);
/* Removes the named ACLs of all other keys. */
void inode_acls_keep_only(struct inode_acls *a, struct bytes key);
/* Removes those of this key, in all buckets. */
void inode_acls_remove_key(struct inode_acls *a, struct bytes key);

/* ---- the untied ACL; the functions need one ---- */

/* Whether release 0.7.0 has left the file with this name, which it has now.  True for a directory, which records its moves. */
bool inode_acls_had_name(const struct inode_acls *a, uint64_t directory, struct bytes name);
/* Whether the directory has the name that it had at this version. */
bool inode_acls_is_unmoved(const Fs__InodeRow *directory, uint64_t version);
/* Records that a directory, whose row still has its old name, gets another one at this version. */
int inode_acls_note_move(struct arena *arena, Fs__InodeRow *directory, uint64_t version);
/* Records that the file has gained or lost the name.  With too many such names, it loses its untied ACL. */
int inode_acls_note_name(struct arena *arena, struct inode_acls *a, uint64_t directory, struct bytes name);
/* Adds a named ACL for the key, and for the buckets in which the untied one has effect.  DFS_ETOOBIG. */
int inode_acls_tie(struct arena *arena, struct inode_acls *a, struct bytes key);

/* ---- copies of an inode, whose version and ctime say nothing about release 0.7.0 ---- */

/* Ties the untied ACL, if there is one and it has effect for the key.  `directory` has the key's last name.  `ancestors` are the
 * rows of the directories on the key's path, in any order, with the inode's own if that is a directory.  DFS_ETOOBIG. */
int inode_acls_keep_older(struct arena *arena, struct inode_acls *a, uint64_t directory, struct bytes key,
                          const Fs__InodeRow *const *ancestors, size_t count);
/* Follows that for the last key.  Also allowed without an untied ACL. */
void inode_acls_drop_untied(struct inode_acls *a);

/* The last name of a key, without the slash of a directory. */
struct bytes inode_acls_name_of(struct bytes key);

#endif
