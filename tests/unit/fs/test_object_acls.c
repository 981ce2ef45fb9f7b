/* The ACLs of keys where no mount's driver reaches: exchanges, the limits on one inode, and damaged object info. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/base/inode_acls.h"
#include "tests/support/fs_object_rig.h"

#define PUBLIC S3__ACL__PUBLIC_READ

static uint64_t top;

static int set_up(void **)
{
    rig_start_bucket();
    top = rig_bucket.subvolume;
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

static void put(const char *key, S3__Acl acl)
{
    S3__PutObject *call = rig_new_put(key, 0, 0);

    call->object->acl = acl;
    assert_int_equal(rig_put(call)->error, S3_OK);
}

static S3__Acl acl_of(const char *key)
{
    S3__GetObject call = S3__GET_OBJECT__INIT;

    call.key = (char *)key;
    return rig_s3(S3_CALL(GET_OBJECT, get_object, &call))->object->acl;
}

static uint32_t set_acl(const char *key, S3__Acl acl)
{
    S3__SetObject call = S3__SET_OBJECT__INIT;

    call.key = (char *)key;
    call.attribute = S3__ATTRIBUTE__OBJECT_ACL;
    call.values = RIG_S3_NEW(object);
    call.values->acl = acl;
    return rig_s3(S3_CALL(SET_OBJECT, set_object, &call))->error;
}

static void exchange(const char *a, const char *b)
{
    const Fs__Result *result = RIG_CALL(RENAME, Rename, rename, .directory = top, .name = rig_text(a), .new_directory = top,
                                        .new_name = rig_text(b), .exchanges = true);

    assert_int_equal(result->error, 0);
}

static void an_exchange_publishes_nothing(void **)
{
    put("a", PUBLIC);
    put("b", S3__ACL__PRIVATE);
    put("c/f", PUBLIC);
    put("d/f", S3__ACL__PRIVATE);
    for (unsigned exchanges = 1; exchanges <= 2; exchanges++) {
        exchange("a", "b");
        exchange("c", "d");
        assert_true(acl_of("b") == S3__ACL__PRIVATE && acl_of("d/f") == S3__ACL__PRIVATE);
        assert_int_equal(acl_of("a"), exchanges == 2 ? PUBLIC : S3__ACL__PRIVATE);
        assert_int_equal(acl_of("c/f"), acl_of("a"));
    }
}

static void no_link_displaces_the_acl_of_another(void **)
{
    const char *name = NULL;

    put("f", PUBLIC);
    uint64_t id = rig_lookup(top, "f")->inodes[0]->id;

    for (unsigned count = 2; count <= INODE_ACLS_MAX + 1; count++) {
        name = arena_printf(&rig.arena, "%u", count);
        assert_int_equal(RIG_CALL(LINK, Link, link, .inode = id, .directory = top, .name = rig_text(name))->error, 0);
        assert_int_equal(set_acl(name, PUBLIC), count <= INODE_ACLS_MAX ? S3_OK : S3_KEY_CONFLICT);
    }
    assert_true(acl_of("f") == PUBLIC && acl_of(name) == S3__ACL__PRIVATE);
    assert_int_equal(set_acl("2", S3__ACL__PRIVATE), S3_OK);
    assert_int_equal(set_acl(name, PUBLIC), S3_OK);
}

static void link_as(uint64_t id, const char *name)
{
    assert_int_equal(RIG_CALL(LINK, Link, link, .inode = id, .directory = top, .name = rig_text(name))->error, 0);
}

static void delete_key(const char *key)
{
    S3__DeleteObjects call = S3__DELETE_OBJECTS__INIT;
    S3__Deletion deletion = S3__DELETION__INIT, *list = &deletion;

    deletion.key = (char *)key;
    call.deletions = &list;
    call.n_deletions = 1;
    assert_int_equal(rig_s3(S3_CALL(DELETE_OBJECTS, delete_objects, &call))->error, S3_OK);
}

static void a_deleted_or_replaced_link_leaves_no_acl(void **)
{
    put("f", PUBLIC);
    uint64_t id = rig_lookup(top, "f")->inodes[0]->id;

    for (unsigned i = 0; i <= INODE_ACLS_MAX; i++) {
        const char *name = arena_printf(&rig.arena, "%u", i);

        link_as(id, name);
        assert_int_equal(set_acl(name, PUBLIC), S3_OK);
        if (i % 2 == 0)
            put(name, S3__ACL__PRIVATE);
        delete_key(name);
        link_as(id, name);
        assert_int_equal(acl_of(name), S3__ACL__PRIVATE);
    }
    assert_int_equal(acl_of("f"), PUBLIC);
}

static struct inode_acls read_info(struct bytes info)
{
    const Fs__InodeRow *row =
        FS_MESSAGE(InodeRow, inode_row, .inode = FS_MESSAGE(Inode, inode, .mode = S_IFREG, .links = 1), .info = fs_binary(info));
    struct inode_acls acls;

    assert_int_equal(inode_acls_read(&rig.arena, row, &acls), 0);
    return acls;
}

static struct bytes released_info(uint32_t acl)
{
    return arena_pack(&rig.arena, &FS_MESSAGE(InodeAcls, inode_acls, .acl = acl)->base);
}

static void an_older_acl_ends_when_its_names_are_too_many(void **)
{
    struct inode_acls acls = read_info(released_info(PUBLIC));

    for (uint64_t directory = 1; directory <= INODE_ACLS_MAX; directory++) {
        assert_int_equal(inode_acls_note_name(&rig.arena, &acls, directory, BYTES_LIT("link")), 0);
        assert_false(inode_acls_had_name(&acls, directory, BYTES_LIT("link")));
    }
    assert_true(inode_acls_had_name(&acls, 1, BYTES_LIT("f")));
    assert_int_equal(inode_acls_note_name(&rig.arena, &acls, 1, BYTES_LIT("last")), 0);
    assert_null(acls.untied);
}

static void a_damaged_info_is_private(void **)
{
    struct bytes whole = released_info(PUBLIC);

    assert_null(read_info(bytes_of(whole.p, whole.n - 1)).untied);
    assert_null(read_info(released_info(77)).untied);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_exchange_publishes_nothing),
        TEST(no_link_displaces_the_acl_of_another),
        TEST(a_deleted_or_replaced_link_leaves_no_acl),
        TEST(an_older_acl_ends_when_its_names_are_too_many),
        TEST(a_damaged_info_is_private),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
