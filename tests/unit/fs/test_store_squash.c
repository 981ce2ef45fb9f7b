/* What the holder enforces for a key that squashes, whatever its mount claims. */
#include "tests/unit/bench/unit.h"

#include <unistd.h>

#include "tests/support/fs_subvolume_rig.h"

enum { ROOT = 0, USER = 1000, ANONYMOUS = 2000 };

static uint64_t public, private_directory, private_file, users_file;
static bool is_by_user;
static Fs__Caller *caller;

static Fs__Result *send_call(Fs__Call *call)
{
    call->is_by_user = is_by_user;
    call->caller = caller;
    return rig_call(call);
}

#define SEND(CASE, Type, type, ...) send_call(FS_CALL(CASE, type, FS_MESSAGE(Type, type, __VA_ARGS__)))
#define SET(id, ...)                SEND(COMMIT, Commit, commit, .inode = (id), .attributes = FS_MESSAGE(Attributes, attributes, __VA_ARGS__))

static Fs__Result *create(uint64_t directory, const char *name, uint32_t mode, uint32_t owner)
{
    return SEND(CREATE, Create, create, .directory = directory, .name = rig_text(name), .mode = mode, .uid = owner, .gid = owner);
}

static int set_up(void **)
{
    rig_start();
    public = create(FS_ROOT_ID, "public", S_IFDIR | 01777, ROOT)->inodes[0]->id;
    private_directory = create(FS_ROOT_ID, "private", S_IFDIR | 0770, ROOT)->inodes[0]->id;
    private_file = create(public, "private", S_IFREG | 0660, ROOT)->inodes[0]->id;
    users_file = create(public, "users", S_IFREG | 0600, USER)->inodes[0]->id;
    return 0;
}

static int tear_down(void **)
{
    caller = NULL;
    rig_check();
    rig_stop();
    return 0;
}

static void use_key(Fs__Squash squash)
{
    Fs__Call *registration = FS_CALL(REGISTER_CLIENT, register_client, FS_MESSAGE(Register, register, .enforces_acls = true));

    rig_use_no_key();
    rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .squash = squash, .uid = ANONYMOUS, .gid = ANONYMOUS)->keys[0]->id;
    assert_int_equal(rig_call(registration)->error, EPROTONOSUPPORT);
    is_by_user = true;
    rig.client = send_call(registration)->client;
}

static uint32_t open_file(uint64_t id, uint32_t access)
{
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id));

    call->opens = access;
    return send_call(call)->error;
}

static uint32_t write_file(uint64_t id)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 1, .data = rig_text("x"));

    return SEND(COMMIT, Commit, commit, .inode = id, .n_extents = 1, .extents = &extent)->error;
}

static uint32_t rename_to(const char *name, uint64_t directory, const char *new_name)
{
    return SEND(RENAME, Rename, rename, .directory = public, .name = rig_text(name), .new_directory = directory,
                .new_name = rig_text(new_name))
        ->error;
}

static void expect_out_of_reach(uint64_t id, const char *name)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED);

    assert_int_equal(open_file(id, R_OK), EACCES);
    assert_int_equal(write_file(id), EACCES);
    assert_int_equal(SEND(GET_INODE, GetInode, get_inode, .inode = id, .extent_limit = 1)->error, EACCES);
    assert_int_equal(SEND(MOVE, Move, move, .inode = id)->error, EACCES);
    assert_int_equal(SEND(RESIZE, Resize, resize, .inode = id)->error, EACCES);
    assert_int_equal(SEND(PUNCH, Punch, punch, .inode = id, .length = 1)->error, EACCES);
    assert_int_equal(SEND(GET_XATTR, GetXattr, get_xattr, .inode = id, .name = rig_text("user.x"))->error, EACCES);
    assert_int_equal(SEND(SET_XATTR, SetXattr, set_xattr, .inode = id, .name = rig_text("user.x"))->error, EACCES);
    assert_int_equal(
        SEND(SET_XATTR, SetXattr, set_xattr, .inode = id, .name = rig_text("system.posix_acl_access"), .removes = true)->error,
        EPERM);
    assert_int_equal(SEND(TEST_LOCK, TestLock, test_lock, .inode = id, .lock = lock)->error, EACCES);
    assert_int_equal(SEND(SET_LOCK, SetLock, set_lock, .inode = id, .lock = lock)->error, EACCES);
    assert_int_equal(SET(id, .mask = FS_SET_MODE, .mode = 0666)->error, EPERM);
    assert_int_equal(SET(id, .mask = FS_SET_UID, .uid = ANONYMOUS)->error, EPERM);
    assert_int_equal(SEND(LINK, Link, link, .inode = id, .directory = public, .name = rig_text("new"))->error, EPERM);
    assert_int_equal(SEND(UNLINK, Unlink, unlink, .directory = public, .name = rig_text(name))->error, EPERM);
    assert_int_equal(rename_to(name, public, "new"), EPERM);
    assert_int_equal(rename_to("own", public, name), EPERM);
}

static void expect_no_rights_of_root(void)
{
    const Fs__Inode *own = create(public, "own", S_IFREG | 0444, ROOT)->inodes[0];

    assert_true(own->uid == ANONYMOUS && own->gid == ANONYMOUS);
    assert_int_equal(write_file(own->id), 0);
    assert_int_equal(SET(own->id, .mask = FS_SET_UID, .uid = ROOT)->error, EPERM);
    assert_int_equal(SET(own->id, .mask = FS_SET_GID, .gid = ROOT)->error, EPERM);
    assert_int_equal(SEND(SET_XATTR, SetXattr, set_xattr, .inode = own->id, .name = rig_text(FS_CAPABILITY_XATTR))->error, EPERM);
    assert_int_equal(create(public, "device", S_IFBLK | 0666, USER)->error, EPERM);
    assert_int_equal(create(private_directory, "new", S_IFREG, USER)->error, EACCES);
    assert_int_equal(rename_to("own", private_directory, "new"), EACCES);
    assert_int_equal(SEND(LOOKUP, Lookup, lookup, .directory = private_directory, .name = rig_text("new"))->error, EACCES);
    assert_int_equal(SEND(LIST, List, list, .directory = private_directory)->error, EACCES);
    expect_out_of_reach(private_file, "private");
}

static void root_is_the_anonymous_user(void **)
{
    use_key(FS__SQUASH__SQUASH_ROOT);
    is_by_user = false;
    expect_no_rights_of_root();
    expect_out_of_reach(users_file, "users");
}

static void a_mount_may_act_as_any_user_but_root(void **)
{
    use_key(FS__SQUASH__SQUASH_ROOT);
    expect_no_rights_of_root();
    assert_int_equal(open_file(users_file, R_OK | W_OK), 0);
    assert_int_equal(create(public, "new", S_IFREG, USER)->inodes[0]->uid, USER);
}

static void no_claim_counts_if_all_are_squashed(void **)
{
    use_key(FS__SQUASH__SQUASH_ALL);
    expect_no_rights_of_root();
    expect_out_of_reach(users_file, "users");
    assert_int_equal(create(public, "new", S_IFREG, USER)->inodes[0]->uid, ANONYMOUS);
}

static void no_program_gets_the_rights_of_root(void **)
{
    uint64_t program = create(public, "program", S_IFREG | 04777, ROOT)->inodes[0]->id;
    uint64_t inheriting = create(public, "inheriting", S_IFDIR | 02777, ROOT)->inodes[0]->id;

    use_key(FS__SQUASH__SQUASH_ROOT);
    assert_int_equal(write_file(program), EPERM);
    assert_int_equal(SET(program, .mask = FS_SET_MODE, .mode = 0777)->error, 0);
    assert_int_equal(write_file(program), 0);
    assert_int_equal(SET(program, .mask = FS_SET_MODE, .mode = 04777)->error, EPERM);
    const Fs__Inode *new = create(inheriting, "new", S_IFREG | 02755, USER)->inodes[0];

    assert_int_equal(new->mode, S_IFREG | 0755);
    assert_int_equal(SET(new->id, .mask = FS_SET_MODE, .mode = 02755)->inodes[0]->mode, S_IFREG | 0755);
}

static void group_0_gives_no_rights(void **)
{
    /* u::rw, u:3000:r, g::rw, m::rw, o:: */
    static const char acl[] = "\2\0\0\0\1\0\6\0\xff\xff\xff\xff\2\0\4\0\xb8\x0b\0\0\4\0\6\0\xff\xff\xff\xff"
                              "\x10\0\6\0\xff\xff\xff\xff\x20\0\0\0\xff\xff\xff\xff";
    uint32_t groups[] = {ROOT};

    SEND(SET_XATTR, SetXattr, set_xattr, .inode = private_file, .name = rig_text(FS_ACCESS_ACL_XATTR),
         .value = fs_binary(bytes_of(acl, sizeof acl - 1)));
    SET(users_file, .mask = FS_SET_MODE | FS_SET_GID, .mode = 0660, .gid = ROOT);
    use_key(FS__SQUASH__SQUASH_ROOT);
    assert_int_equal(open_file(private_file, R_OK), 0);
    assert_int_equal(open_file(private_file, W_OK), EACCES);
    caller = FS_MESSAGE(Caller, caller, .uid = USER, .n_groups = 1, .groups = groups, .may_have_other_groups = true);
    assert_int_equal(write_file(users_file), 0);
    caller->uid = USER + 1;
    assert_int_equal(open_file(private_file, R_OK), EACCES);
    assert_int_equal(open_file(users_file, R_OK), EACCES);
    assert_int_equal(write_file(users_file), EACCES);
}

static void the_mark_of_a_clone_is_the_only_trusted_xattr_that_shows(void **)
{
    const ProtobufCBinaryData mark = rig_text(CLONE_MARK_XATTR), other = rig_text("trusted.other");

    assert_int_equal(SEND(SET_XATTR, SetXattr, set_xattr, .inode = private_directory, .name = mark)->error, 0);
    assert_int_equal(SEND(SET_XATTR, SetXattr, set_xattr, .inode = private_directory, .name = other)->error, 0);
    SET(private_directory, .mask = FS_SET_MODE, .mode = 0);
    use_key(FS__SQUASH__SQUASH_ALL);
    assert_int_equal(SEND(GET_XATTR, GetXattr, get_xattr, .inode = private_directory, .name = mark)->error, 0);
    assert_int_equal(SEND(GET_XATTR, GetXattr, get_xattr, .inode = private_directory, .name = other)->error, ENODATA);
    assert_int_equal(SEND(SET_XATTR, SetXattr, set_xattr, .inode = private_directory, .name = mark, .removes = true)->error, EPERM);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(root_is_the_anonymous_user, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_mount_may_act_as_any_user_but_root, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_claim_counts_if_all_are_squashed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(group_0_gives_no_rights, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_program_gets_the_rights_of_root, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_mark_of_a_clone_is_the_only_trusted_xattr_that_shows, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
