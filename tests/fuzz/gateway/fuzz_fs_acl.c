/* The input is a mode and an ACL, which is set, inherited, changed by chmod() and removed, the last two in a full store.  The rows
 * must agree with each other after each step, and the ACL must permit nothing that the mode does not show. */
#include "tests/support/fs_store_rig.h"

#include <unistd.h>

#define OWNER 1u
#define USERS 6u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint32_t set_acl(uint64_t id, const char *name, struct bytes acl, bool removes)
{
    const Fs__Result *r =
        RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = id, .name = rig_text(name), .value = fs_binary(acl), .removes = removes);
    uint32_t error = r->error;

    rig_audit();
    return error;
}

static void check_rights(uint64_t id)
{
    const Fs__Result *r = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = id);
    const struct fs_permissions p = {.mode = r->inodes[0]->mode, .uid = OWNER, .gid = OWNER, .acl = fs_bytes(r->access_acl)};

    CHECK(r->inodes[0]->has_access_acl == (p.acl.n != 0));
    for (uint32_t i = 0; i < USERS * USERS; i++) {
        const struct fs_user user = {.uid = i / USERS, .gid = i % USERS, .is_in_group = NULL};
        uint32_t shown = user.uid == OWNER ? p.mode >> 6 : p.mode >> 3 | p.mode;

        for (uint32_t needed = X_OK; needed <= R_OK; needed *= 2)
            CHECK(!fs_acl_permits(&p, &user, needed) || (shown & needed) != 0);
    }
    rig_audit();
}

static void use_inherited(const char *name, uint32_t mode, struct bytes acl)
{
    const Fs__Result *created = rig_create(FS_ROOT_ID, name, mode);
    Fs__Attributes *attributes = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE, .mode = ~mode & ALLPERMS);

    CHECK(created->error == 0 && (created->inodes[0]->mode & ACCESSPERMS) == (mode & fs_acl_mode(acl)));
    uint64_t id = created->inodes[0]->id;

    check_rights(id);
    memory_map.is_full = true;
    CHECK(RIG_CALL(COMMIT, Commit, commit, .inode = id, .attributes = attributes)->error == 0);
    check_rights(id);
    CHECK(set_acl(id, FS_ACCESS_ACL_XATTR, BYTES_NONE, true) == 0);
    CHECK(set_acl(id, FS_ACCESS_ACL_XATTR, acl, false) == (fs_acl_is_minimal(acl) ? 0 : ENOSPC));
    memory_map.is_full = false;
    CHECK(set_acl(id, FS_DEFAULT_ACL_XATTR, acl, false) == (S_ISDIR(mode) ? 0 : EACCES));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    uint32_t mode = be16_get(data) & ALLPERMS;
    struct bytes acl = bytes_of(data + 2, size - 2);
    bool is_valid = fs_acl_is_valid(acl);

    rig_start();
    CHECK((set_acl(FS_ROOT_ID, FS_ACCESS_ACL_XATTR, acl, false) == 0) == is_valid);
    CHECK((set_acl(FS_ROOT_ID, FS_DEFAULT_ACL_XATTR, acl, false) == 0) == is_valid);
    check_rights(FS_ROOT_ID);
    if (is_valid) {
        use_inherited("f", S_IFREG | mode, acl);
        use_inherited("d", S_IFDIR | mode, acl);
    }
    rig_stop();
    return 0;
}
