/* A named ACL of the key goes before an untied one, so a change first ties that. */
#include "gateway/fs/objects/object_acls.h"

#include "gateway/fs/base/inode_acls.h"
#include "gateway/fs/objects/attributes.h"
#include "gateway/fs/store/older_acls.h"
#include "gateway/s3/base/public_access.h"

#define TOO_MANY_ACLS "The file has too many hard links with a public ACL. Upload the object again, so that it is a new file."

/* What an inode's object info says about one of its keys. */
struct key_acls {
    struct inode_acls all;
    bool is_untied_here; /* the untied ACL has effect for the key, in some bucket */
};

static struct acl_scope bucket_of(const struct object_txn *o)
{
    return (struct acl_scope){.id = o->bucket, .bound_ms = o->call->bound_ms};
}

static int load(struct object_txn *o, const struct object_name *name, struct key_acls *out)
{
    const struct fs_node *n = name->node;
    int rc = inode_acls_read(&o->txn->arena, n->row, &out->all);

    out->is_untied_here = false;
    if (rc != 0 || out->all.untied == NULL || !inode_acls_had_name(&out->all, name->directory, inode_acls_name_of(name->key)))
        return rc;
    uint64_t lowest = S_ISDIR(n->inode->mode) ? n->id : name->directory;

    return fs_older_acl_is_unmoved(o->txn, lowest, out->all.untied->version, &out->is_untied_here);
}

static S3__Acl untied_acl(const struct object_txn *o, const struct key_acls *a)
{
    return a->is_untied_here && o->call->bound_ms <= a->all.untied->as_of_ms ? (S3__Acl)a->all.untied->acl : S3__ACL__PRIVATE;
}

static S3__Acl effective_acl(const struct object_txn *o, const struct object_name *name, const struct key_acls *a)
{
    uint32_t named = inode_acls_find(&a->all, bucket_of(o), name->key);

    return named != 0 ? (S3__Acl)named : untied_acl(o, a);
}

/* A request through another bucket may have tied it, and so has left it in effect for this one. */
static S3__Acl older_acl(const struct object_txn *o, const struct object_name *name, const struct key_acls *a)
{
    S3__Acl untied = untied_acl(o, a);

    if (untied != S3__ACL__PRIVATE || inode_acls_has_own(&a->all, o->bucket, name->key))
        return untied;
    return effective_acl(o, name, a);
}

int object_read_acl(struct object_txn *o, const struct object_name *name, S3__Acl *out)
{
    struct key_acls a;
    int rc = load(o, name, &a);

    if (rc == 0)
        *out = effective_acl(o, name, &a);
    return rc;
}

int object_read_older_acl(struct object_txn *o, const struct object_name *name, S3__Acl *out)
{
    struct key_acls a;
    int rc = load(o, name, &a);

    if (rc == 0)
        *out = older_acl(o, name, &a);
    return rc;
}

/* An inode with one name forgets the ACLs of its former keys.  For any other, a tied name counts as gained, which takes it from the
 * untied ACL. */
static int tie(struct arena *arena, const struct object_name *name, struct key_acls *a)
{
    bool has_links = object_has_links(name->node);

    if (!has_links)
        inode_acls_keep_only(&a->all, name->key);
    int rc = a->is_untied_here ? inode_acls_tie(arena, &a->all, name->key) : 0;

    if (!has_links)
        inode_acls_drop_untied(&a->all);
    else if (rc == 0 && a->is_untied_here)
        rc = inode_acls_note_name(arena, &a->all, name->directory, inode_acls_name_of(name->key));
    return rc;
}

static size_t count_acls(const struct key_acls *a)
{
    return a->all.count + (a->all.untied != NULL);
}

static int store(struct object_txn *o, const struct object_name *name, struct key_acls *a, S3__Acl acl)
{
    struct arena *arena = &o->txn->arena;
    bool changes = a->is_untied_here || older_acl(o, name, a) != S3__ACL__PRIVATE || acl != effective_acl(o, name, a);
    size_t count = count_acls(a);
    int rc = tie(arena, name, a);

    if (rc == 0)
        rc = inode_acls_set(arena, &a->all, bucket_of(o), name->key, acl);
    if (rc == DFS_ETOOBIG)
        return object_reject(o, S3_KEY_CONFLICT, TOO_MANY_ACLS);
    if (rc != 0 || (!changes && count_acls(a) == count))
        return rc;
    fs_node_change(o->txn, name->node);
    return inode_acls_write(arena, &a->all, name->node->row->info, &name->node->row->info);
}

int object_write_acl(struct object_txn *o, const struct object_name *name, S3__Acl acl)
{
    struct key_acls a;

    if (acl != S3__ACL__PRIVATE && o->call->blocks_acls)
        return object_reject(o, S3_ACCESS_DENIED, S3_PUBLIC_ACL_BLOCKED);
    int rc = load(o, name, &a);

    return rc != 0 ? rc : store(o, name, &a, acl);
}

int object_tie_acl(struct object_txn *o, const struct object_name *name)
{
    struct key_acls a;
    int rc = load(o, name, &a);

    if (rc != 0 || older_acl(o, name, &a) == S3__ACL__PRIVATE)
        return rc;
    return store(o, name, &a, effective_acl(o, name, &a));
}

/* As after a tie, the name counts as gained, so the untied ACL does not return with it either. */
int object_drop_acls(struct object_txn *o, const struct object_name *name)
{
    struct arena *arena = &o->txn->arena;
    struct bytes last_name = inode_acls_name_of(name->key);
    struct fs_node *n = name->node;
    struct inode_acls all;

    if (!object_has_links(n))
        return 0;
    int rc = inode_acls_read(arena, n->row, &all);

    if (rc != 0 || (all.count == 0 && all.untied == NULL))
        return rc;
    inode_acls_remove_key(&all, name->key);
    if (all.untied != NULL && inode_acls_had_name(&all, name->directory, last_name))
        rc = inode_acls_note_name(arena, &all, name->directory, last_name);
    if (rc != 0)
        return rc;
    fs_node_change(o->txn, n);
    return inode_acls_write(arena, &all, n->row->info, &n->row->info);
}
