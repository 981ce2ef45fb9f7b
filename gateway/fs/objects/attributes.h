/* The object that stands for an inode.  Its ETag, checksum, owner and class are in the inode's object info, which only S3 writes.
 * Its headers and tags are xattrs in the form of a URL's query, which mounts may write too.  Its ACL depends on the key, so every
 * object here is private; see object_acls.h.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_ATTRIBUTES_H
#define DFS_GATEWAY_FS_OBJECTS_ATTRIBUTES_H

#include "gateway/fs/objects/keys.h"

/* A copy of the object info, which is empty if the inode has none.  It has an md5 only if S3 has written the content.  NULL: memory
 * has run out. */
S3__Object *object_read_info(struct object_txn *o, const struct fs_node *n);

/* Replaces the object info by what it has of the object.  The ACLs stay as they are.  DFS_ENOMEM. */
int object_write_info(struct object_txn *o, struct fs_node *n, const S3__Object *object);

/* Whether the inode may stand for other objects too, which share all of this. */
static inline bool object_has_links(const struct fs_node *n)
{
    return S_ISREG(n->inode->mode) && n->inode->links > 1;
}

/* The object without its headers and tags.  NULL: memory has run out. */
S3__Object *object_describe(struct object_txn *o, const struct fs_node *n);
/* The same with them.  An xattr that no request could have written counts as absent.  The key may imply a content type. */
int object_describe_fully(struct object_txn *o, const struct fs_node *n, struct bytes key, S3__Object **out);

/* These two sort that field of the object, and reject the call if it is invalid. */
int object_check_headers(struct object_txn *o, S3__Object *object);
int object_check_tags(struct object_txn *o, S3__Object *object);
/* Replaces the tags by those of the object.  ENOSPC. */
int object_write_tags(struct object_txn *o, struct fs_node *n, const S3__Object *object);
/* The same for the object info, the headers and the tags. */
int object_write_attributes(struct object_txn *o, struct fs_node *n, const S3__Object *object);

#endif
