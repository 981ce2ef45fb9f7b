/* Reduces the grants of a request to a canned ACL, and expands a canned ACL to grants. */
#include "gateway/s3/api/acl.h"

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/names.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/base/xml.h"
#include "net/text/ascii.h"

#define ALL_USERS "http://acs.amazonaws.com/groups/global/AllUsers"
#define AUTHENTICATED_USERS "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"

enum permission { READ, WRITE, READ_ACP, WRITE_ACP, FULL_CONTROL, PERMISSIONS };

static const struct {
    const char *name, *header;
} permissions[PERMISSIONS] = {
    [READ] = {"READ", "x-amz-grant-read"},
    [WRITE] = {"WRITE", "x-amz-grant-write"},
    [READ_ACP] = {"READ_ACP", "x-amz-grant-read-acp"},
    [WRITE_ACP] = {"WRITE_ACP", "x-amz-grant-write-acp"},
    [FULL_CONTROL] = {"FULL_CONTROL", "x-amz-grant-full-control"},
};

struct grants {
    const char *owner;
    unsigned everybody; /* a bit for each permission */
    bool has_others;    /* for somebody who is neither the owner nor everybody */
    bool has_all_keys;  /* one of those is AuthenticatedUsers, which counts as public */
    bool is_given;      /* the headers have an ACL */
};

static void add_grant(struct grants *g, enum permission permission, struct bytes id, struct bytes uri)
{
    if (bytes_eq(uri, BYTES_LIT(ALL_USERS)))
        g->everybody |= 1u << permission;
    else if (!bytes_eq(id, bytes_str(g->owner)))
        g->has_others = true;
    g->has_all_keys |= bytes_eq(uri, BYTES_LIT(AUTHENTICATED_USERS));
}

static bool fail_unsupported(struct s3_request *r)
{
    return s3_failf(r, S3_NOT_IMPLEMENTED, "The supported ACLs are private, public-read and public-read-write.");
}

static bool reduce_grants(struct s3_request *r, const struct grants *g, S3__Acl *acl)
{
    if (g->has_others)
        return fail_unsupported(r);
    if (g->everybody == 0)
        *acl = S3__ACL__PRIVATE;
    else if (g->everybody == 1u << READ)
        *acl = S3__ACL__PUBLIC_READ;
    else if (g->everybody == (1u << READ | 1u << WRITE))
        *acl = S3__ACL__PUBLIC_READ_WRITE;
    else
        return fail_unsupported(r);
    return true;
}

static bool reduce_in_bucket(struct s3_request *r, const struct grants *g, S3__Acl *acl)
{
    if ((g->everybody != 0 || g->has_all_keys) && s3_public_block(r->bucket).blocks_acls)
        return s3_failf(r, S3_ACCESS_DENIED, S3_PUBLIC_ACL_BLOCKED);
    return reduce_grants(r, g, acl);
}

static bool add_canned(struct s3_request *r, struct grants *g, struct bytes name)
{
    if (bytes_eq(name, BYTES_LIT("public-read")))
        g->everybody = 1u << READ;
    else if (bytes_eq(name, BYTES_LIT("public-read-write")))
        g->everybody = 1u << READ | 1u << WRITE;
    else if (bytes_eq(name, BYTES_LIT("authenticated-read")))
        g->has_others = g->has_all_keys = true;
    else if (is_one_of(name, NAMES("aws-exec-read", "log-delivery-write")))
        g->has_others = true;
    /* A bucket's owner always has every right to its objects. */
    else if (!is_one_of(name, NAMES("private", "bucket-owner-read", "bucket-owner-full-control")))
        return s3_failf(r, S3_INVALID_ARGUMENT, "The canned ACL is unknown.");
    return true;
}

/* The value is a list such as: id="alice", uri="http://...". */
static bool add_header_grants(struct s3_request *r, struct grants *g, enum permission permission, struct bytes value)
{
    struct bytes grantee, type;

    while (bytes_split(&value, ',', &grantee)) {
        if (!bytes_split(&grantee, '=', &type) || grantee.n == 0)
            return s3_failf(r, S3_INVALID_ARGUMENT, "%s is malformed.", permissions[permission].header);
        type = bytes_trim(type);
        grantee = s3_etag_unquote(grantee);
        add_grant(g, permission, bytes_ieq(type, BYTES_LIT("id")) ? grantee : BYTES_NONE,
                  bytes_ieq(type, BYTES_LIT("uri")) ? grantee : BYTES_NONE);
    }
    return true;
}

static bool parse_headers(struct s3_request *r, struct grants *g)
{
    struct bytes canned = s3_header(r, "x-amz-acl");
    const struct http_header *h;

    g->is_given = canned.n != 0;
    for (uint32_t at = 0; (h = s3_next_header(r, &at)) != NULL;) {
        if (h->value.n == 0 || !bytes_has_iprefix(h->name, BYTES_LIT("x-amz-grant-")))
            continue;
        if (canned.n != 0)
            return s3_failf(r, S3_INVALID_REQUEST, "A request may have a canned ACL or grants, but not both.");
        enum permission p = READ;
        while (p < PERMISSIONS && !bytes_ieq(h->name, bytes_str(permissions[p].header)))
            p++;
        if (p == PERMISSIONS)
            return fail_unsupported(r);
        if (!add_header_grants(r, g, p, h->value))
            return false;
        g->is_given = true;
    }
    return canned.n == 0 || add_canned(r, g, canned);
}

bool s3_acl_of_new_bucket(struct s3_request *r, const char *owner, S3__Acl *acl)
{
    struct grants g = {.owner = owner};

    return (s3_follows_minio(r) || parse_headers(r, &g)) && reduce_grants(r, &g, acl);
}

/* A bucket without ACLs still accepts one that gives its owner full control, and nothing else.  In AWS, `private` is such an ACL
 * if it comes from the owner's account.  Here, a key with a right to the bucket counts as a member of that account. */
static bool grants_only_bucket_owner(const struct s3_request *r, const struct grants *g)
{
    struct bytes canned = s3_header(r, "x-amz-acl");

    if (g->everybody != 0 || g->has_others)
        return false;
    return canned.n == 0 || bytes_eq(canned, BYTES_LIT("bucket-owner-full-control")) || s3_signer_has_right(r, S3__RIGHT__WRITE);
}

bool s3_acl_of_new_object(struct s3_request *r, const char *owner, S3__Acl *acl)
{
    struct grants g = {.owner = owner};

    if (!s3_follows_minio(r) && !parse_headers(r, &g))
        return false;
    if (s3_acls_are_disabled(r->bucket) && !grants_only_bucket_owner(r, &g))
        return s3_fail(r, S3_ACL_NOT_SUPPORTED);
    return reduce_in_bucket(r, &g, acl);
}

static bool parse_document(struct s3_request *r, struct grants *g)
{
    const struct xml_node *root = xml_document(r, "AccessControlPolicy");

    if (root == NULL)
        return false;
    const char *new_owner = xml_child_text(xml_child(root, "Owner"), "ID");
    if (new_owner != NULL && strcmp(new_owner, g->owner) != 0)
        return s3_failf(r, S3_ACCESS_DENIED, "An ACL cannot change the owner.");
    for (const struct xml_node *n = xml_child(xml_child(root, "AccessControlList"), "Grant"); n != NULL; n = xml_next(n)) {
        const struct xml_node *grantee = xml_child(n, "Grantee");
        enum permission p = READ;
        while (p < PERMISSIONS && !bytes_eq(bytes_str(xml_child_text(n, "Permission")), bytes_str(permissions[p].name)))
            p++;
        if (p == PERMISSIONS || grantee == NULL)
            return s3_fail(r, S3_MALFORMED_XML);
        add_grant(g, p, bytes_str(xml_child_text(grantee, "ID")), bytes_str(xml_child_text(grantee, "URI")));
    }
    return true;
}

bool s3_acl_of_request(struct s3_request *r, const char *owner, S3__Acl *acl)
{
    struct grants g = {.owner = owner};

    if (s3_acls_are_disabled(r->bucket))
        return s3_fail(r, S3_ACL_NOT_SUPPORTED);
    if (!parse_headers(r, &g))
        return false;
    if (g.is_given && r->document.n != 0)
        return s3_failf(r, S3_INVALID_REQUEST, "The ACL may be in the headers or in the body, but not in both.");
    return (g.is_given || parse_document(r, &g)) && reduce_in_bucket(r, &g, acl);
}

/* A grant to the owner, or to everybody if that is NULL. */
static void write_grant(struct xml_writer *w, const char *owner, enum permission permission)
{
    text_printf(&w->text, "<Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"%s\">",
                owner != NULL ? "CanonicalUser" : "Group");
    if (owner != NULL) {
        xml_text(w, "ID", owner);
        xml_text(w, "DisplayName", owner);
    } else {
        xml_text(w, "URI", ALL_USERS);
    }
    xml_close(w, "Grantee");
    xml_text(w, "Permission", permissions[permission].name);
    xml_close(w, "Grant");
}

void s3_send_acl(struct s3_request *r, const char *owner, S3__Acl acl)
{
    struct xml_writer w;

    xml_begin(&w, "AccessControlPolicy");
    xml_owner(&w, "Owner", owner);
    xml_open(&w, "AccessControlList");
    write_grant(&w, owner, FULL_CONTROL);
    if (acl != S3__ACL__PRIVATE)
        write_grant(&w, NULL, READ);
    if (acl == S3__ACL__PUBLIC_READ_WRITE)
        write_grant(&w, NULL, WRITE);
    xml_close(&w, "AccessControlList");
    xml_send(r, &w);
}
