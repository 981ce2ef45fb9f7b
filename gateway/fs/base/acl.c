/* An ACL is a version and a list of entries, all little-endian.  The entries are in the order of their tags. */
#include "gateway/fs/base/acl.h"

#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/stat.h>

#include "needle/check.h"

#define HEADER_BYTES    sizeof(struct posix_acl_xattr_header)
#define ENTRY_BYTES     sizeof(struct posix_acl_xattr_entry)
#define MINIMAL_ENTRIES 3u
#define REQUIRED_TAGS   ((uint32_t)(ACL_USER_OBJ | ACL_GROUP_OBJ | ACL_OTHER))
#define NAMED_TAGS      ((uint32_t)(ACL_USER | ACL_GROUP))
#define OWNER_SHIFT     6
#define GROUP_SHIFT     3

struct acl_entry {
    uint32_t tag, rights, id;
};

static size_t count_of(struct bytes acl)
{
    CHECK(acl.n >= HEADER_BYTES + MINIMAL_ENTRIES * ENTRY_BYTES);
    return (acl.n - HEADER_BYTES) / ENTRY_BYTES;
}

static struct acl_entry entry_at(struct bytes acl, size_t index)
{
    struct posix_acl_xattr_entry e;

    memcpy(&e, acl.p + HEADER_BYTES + index * ENTRY_BYTES, sizeof e);
    return (struct acl_entry){.tag = le16toh(e.e_tag), .rights = le16toh(e.e_perm), .id = le32toh(e.e_id)};
}

enum fs_acl_type fs_acl_type_of(struct bytes name)
{
    if (bytes_eq(name, BYTES_LIT(FS_ACCESS_ACL_XATTR)))
        return FS_ACL_ACCESS;
    return bytes_eq(name, BYTES_LIT(FS_DEFAULT_ACL_XATTR)) ? FS_ACL_DEFAULT : FS_ACL_NONE;
}

/* ---- validation ---- */

static bool may_follow(struct acl_entry e, uint32_t previous_tag)
{
    switch (e.tag) {
    case ACL_USER:
    case ACL_GROUP:
        return e.tag >= previous_tag && e.id != (uint32_t)ACL_UNDEFINED_ID;
    case ACL_USER_OBJ:
    case ACL_GROUP_OBJ:
    case ACL_MASK:
    case ACL_OTHER:
        return e.tag > previous_tag;
    default:
        return false;
    }
}

bool fs_acl_is_valid(struct bytes acl)
{
    struct posix_acl_xattr_header header;
    uint32_t previous_tag = 0;
    uint32_t tags = 0;

    if (acl.n < HEADER_BYTES + MINIMAL_ENTRIES * ENTRY_BYTES || acl.n > FS_ACL_BYTES_MAX)
        return false;
    memcpy(&header, acl.p, sizeof header);
    if (le32toh(header.a_version) != POSIX_ACL_XATTR_VERSION || (acl.n - HEADER_BYTES) % ENTRY_BYTES != 0)
        return false;
    for (size_t i = 0; i < count_of(acl); i++) {
        struct acl_entry e = entry_at(acl, i);

        if (!may_follow(e, previous_tag) || e.rights > S_IRWXO)
            return false;
        previous_tag = e.tag;
        tags |= e.tag;
    }
    if ((tags & NAMED_TAGS) != 0 && (tags & ACL_MASK) == 0)
        return false;
    return (tags & REQUIRED_TAGS) == REQUIRED_TAGS;
}

/* ---- modes ----
 * The mode has the rights of the first entry and of the last two.  The last but one is the mask, or else the owning group. */

bool fs_acl_is_minimal(struct bytes acl)
{
    return count_of(acl) == MINIMAL_ENTRIES;
}

uint32_t fs_acl_mode(struct bytes acl)
{
    size_t last = count_of(acl) - 1;

    return entry_at(acl, 0).rights << OWNER_SHIFT | entry_at(acl, last - 1).rights << GROUP_SHIFT | entry_at(acl, last).rights;
}

uint32_t fs_acl_plain_mode(struct bytes acl)
{
    size_t group = 1;

    while (entry_at(acl, group).tag != ACL_GROUP_OBJ)
        group++;
    return fs_acl_mode(acl) & (S_IRWXU | entry_at(acl, group).rights << GROUP_SHIFT | S_IRWXO);
}

static void set_rights(char *acl, size_t index, uint32_t rights)
{
    uint16_t encoded = htole16((uint16_t)(rights & S_IRWXO));

    memcpy(acl + HEADER_BYTES + index * ENTRY_BYTES + offsetof(struct posix_acl_xattr_entry, e_perm), &encoded, sizeof encoded);
}

void fs_acl_set_mode(char *acl, size_t bytes, uint32_t mode)
{
    size_t last = count_of(bytes_of(acl, bytes)) - 1;

    set_rights(acl, 0, mode >> OWNER_SHIFT);
    set_rights(acl, last - 1, mode >> GROUP_SHIFT);
    set_rights(acl, last, mode);
}

/* ---- permissions ---- */

static bool includes(uint32_t rights, uint32_t needed)
{
    return (rights & needed) == needed;
}

static bool is_member(const struct fs_user *user, uint32_t group, bool would_permit)
{
    return user->gid == group || (user->is_in_group != NULL && user->is_in_group(user, group, would_permit));
}

static bool entries_permit(const struct fs_permissions *p, const struct fs_user *user, uint32_t needed)
{
    uint32_t mask = p->mode >> GROUP_SHIFT;
    bool is_in_a_group = false;

    for (size_t i = 0; i < count_of(p->acl); i++) {
        struct acl_entry e = entry_at(p->acl, i);
        bool permits = includes(e.rights & mask, needed);
        bool is_group = e.tag == ACL_GROUP_OBJ || e.tag == ACL_GROUP;

        if (e.tag == ACL_USER && e.id == user->uid)
            return permits;
        if (!is_group || !is_member(user, e.tag == ACL_GROUP ? e.id : p->gid, permits))
            continue;
        if (permits)
            return true;
        is_in_a_group = true;
    }
    return !is_in_a_group && includes(p->mode, needed);
}

bool fs_acl_permits(const struct fs_permissions *p, const struct fs_user *user, uint32_t needed)
{
    bool permits_group = includes(p->mode >> GROUP_SHIFT, needed);

    if (user->uid == p->uid)
        return includes(p->mode >> OWNER_SHIFT, needed);
    if (p->acl.n != 0 && (p->mode & S_IRWXG) != 0) /* Linux ignores an ACL with an empty mask */
        return entries_permit(p, user, needed);
    if (is_member(user, p->gid, permits_group))
        return permits_group;
    return includes(p->mode, needed);
}

bool fs_acl_permits_non_root(const struct fs_permissions *p, uint32_t needed)
{
    if (p->uid != 0 || includes(p->mode, needed))
        return true;
    if (!includes(p->mode >> GROUP_SHIFT, needed))
        return false;
    if (p->acl.n == 0)
        return p->gid != 0;
    for (size_t i = 0; i < count_of(p->acl); i++) {
        struct acl_entry e = entry_at(p->acl, i);
        bool is_for_non_root = e.tag == ACL_GROUP_OBJ ? p->gid != 0 : (e.tag & NAMED_TAGS) != 0 && e.id != 0;

        if (is_for_non_root && includes(e.rights, needed))
            return true;
    }
    return false;
}
