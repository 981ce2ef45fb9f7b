/* What a key can make the holder store beside the contents of files, and whom its limits affect. */
#include "tests/unit/bench/unit.h"

#include <stdio.h>

#include "gateway/fs/base/metadata_limit.h"
#include "gateway/fs/base/task.h"
#include "gateway/fs/store/quotas.h"
#include "tests/support/fs_subvolume_rig.h"

#define QUOTA_BYTES (1u << 20)
#define LIMIT_BYTES (QUOTA_BYTES + FS_METADATA_BASE_BYTES)
#define STEPS_MAX   100000u

static uint64_t tenant, other, file;
static char filler[FS_XATTR_BYTES_MAX];

static int set_up(void **)
{
    memset(filler, 'x', sizeof filler);
    rig_start();
    tenant = rig_subvolume("tenant", QUOTA_BYTES, 0);
    other = rig_subvolume("other", QUOTA_BYTES, 0);
    file = rig_make(tenant, "file", S_IFREG);
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

static const Fs__Counters *counters_of(uint64_t id)
{
    return RIG_CALL(GET_SUBVOLUME, GetSubvolume, get_subvolume, .id = id)->subvolumes[0]->counters;
}

static const char *name_of(uint32_t number)
{
    static char name[sizeof "4294967295"];

    snprintf(name, sizeof name, "%05u", number);
    return name;
}

static uint32_t set_xattr(uint64_t id, const char *name, size_t bytes)
{
    return RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = id, .name = rig_text(name),
                    .value = fs_binary(bytes_of(filler, bytes)))
        ->error;
}

/* The rows, and the needles that they name. */
static uint64_t stored_bytes(void)
{
    uint64_t bytes = 0;
    struct fs_needle needle;

    for (size_t i = 0; i < memory_map.count; i++) {
        const struct memory_row *row = memory_map.rows[i];

        bytes += row->key.n + row->value.n;
        if (row->key.p[0] == FS_ROW_NEEDLE && fs_needle_decode(&rig.arena, row->key, row->value, &needle) == 0)
            bytes += needle.row->size;
    }
    return bytes;
}

/* ---- ways to store something; each returns the errno of its step ---- */

static uint32_t add_xattr(uint32_t step)
{
    const Fs__Result *r = rig_create(tenant, name_of(step), S_IFREG);

    return r->error != 0 ? r->error : set_xattr(r->inodes[0]->id, "user.x", sizeof filler);
}

static uint32_t add_empty_file(uint32_t step)
{
    return rig_create(tenant, name_of(step), S_IFREG)->error;
}

static uint32_t add_symlink(uint32_t step)
{
    return RIG_CALL(CREATE, Create, create, .directory = tenant, .name = rig_text(name_of(step)), .mode = S_IFLNK,
                    .target = fs_binary(bytes_of(filler, FS_TARGET_MAX)))
        ->error;
}

static uint32_t add_link(uint32_t step)
{
    return RIG_CALL(LINK, Link, link, .inode = file, .directory = tenant, .name = rig_text(name_of(step)))->error;
}

static uint32_t add_tiny_extents(uint32_t step)
{
    return rig_write(file, step * UINT64_C(1000), 1, 500, 2)->error;
}

static uint32_t add_dead_bytes(uint32_t step)
{
    uint64_t offset = step * (uint64_t)FS_BLOCK_BYTES;
    uint32_t error = rig_write(file, offset, FS_BLOCK_BYTES, 1, 0)->error;

    return error != 0 ? error : RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = offset + 1)->error;
}

static void repeat_until_rejected(uint32_t (*add)(uint32_t step))
{
    uint32_t error = 0;

    for (uint32_t step = 0; step < STEPS_MAX && error == 0 && (step % 64 != 0 || stored_bytes() < 4 * LIMIT_BYTES); step++) {
        error = add(step);
        arena_release(&rig.arena);
    }
    assert_int_equal(error, EDQUOT);
    assert_true(stored_bytes() < 2 * LIMIT_BYTES);
}

static void nothing_escapes_the_quota(void **state)
{
    uint32_t (*const ways[])(uint32_t step) = {add_xattr, add_empty_file, add_symlink, add_link, add_tiny_extents, add_dead_bytes};

    for (size_t i = 0; i < ARRAY_LEN(ways); i++) {
        rig_stop();
        set_up(state);
        repeat_until_rejected(ways[i]);
        assert_true(counters_of(tenant)->metadata_bytes > LIMIT_BYTES - 2 * FS_XATTR_BYTES_MAX);
        assert_int_equal(set_xattr(rig_make(other, "f", S_IFREG), "user.x", sizeof filler), 0);
        assert_int_equal(rig_rename(tenant, "file", tenant, "a longer name")->error, 0);
        assert_int_equal(rig_unlink(tenant, "a longer name", false)->error, 0);
    }
}

static void a_file_system_has_the_same_limit_and_a_quota_of_files_raises_it(void **)
{
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = tenant, .sets_bytes = true);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = QUOTA_BYTES);
    repeat_until_rejected(add_xattr);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_files = true, .files = 1000);
    assert_int_equal(add_xattr(STEPS_MAX), 0);
}

static void what_is_deleted_is_no_longer_counted(void **)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .offset = FS_INLINE_BYTES, .length = 4, .data = rig_text("data"));

    for (uint32_t step = 0; step < 3; step++)
        assert_true(add_dead_bytes(step) == 0 && add_link(step) == 0 && add_tiny_extents(step + 20) == 0);
    assert_int_equal(RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 20100, .length = 100)->error, 0);
    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = file, .n_extents = 1, .extents = &extent, .defers = true)->error, 0);
    assert_int_equal(set_xattr(file, "user.x", 100), 0);
    int64_t whole = counters_of(tenant)->metadata_bytes;

    RIG_CALL(RESIZE, Resize, resize, .inode = file);
    assert_int_equal(rig_undo("", 1, false)->n_changes, 1);
    assert_int_equal(counters_of(tenant)->metadata_bytes, whole);
    RIG_CALL(RESIZE, Resize, resize, .inode = file);
    for (uint32_t step = 0; step < 3; step++)
        rig_unlink(tenant, name_of(step), false);
    rig_unlink(tenant, "file", false);
    assert_true(counters_of(tenant)->trash_metadata_bytes > whole / 2);
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_sweep();
    assert_int_equal(counters_of(tenant)->metadata_bytes, FS_INODE_COST);
    assert_int_equal(counters_of(tenant)->trash_metadata_bytes, 0);
}

/* A command is not limited, and so stands for release 0.4.0. */
static void a_subvolume_above_the_limit_can_shrink(void **)
{
    uint64_t client = rig.client;

    rig_use_no_key();
    for (uint32_t step = 0; step < 2 * LIMIT_BYTES / sizeof filler; step++)
        assert_int_equal(add_xattr(step), 0);
    rig.client = client;
    uint64_t first = rig_lookup(tenant, name_of(0))->inodes[0]->id;

    assert_int_equal(add_empty_file(STEPS_MAX), EDQUOT);
    assert_int_equal(set_xattr(first, "user.x", 10), 0);
    assert_int_equal(rig_unlink(tenant, name_of(1), false)->error, 0);
}

static void metadata_that_an_older_holder_has_deleted_stops_nobody(void **)
{
    Fs__Counters c = FS__COUNTERS__INIT;

    c.files = 10;
    c.metadata_bytes = LIMIT_BYTES;
    c.trash_metadata_bytes = -1;
    fs_counters_seal(&c);
    fs_counters_adopt(&c);
    assert_true(c.metadata_bytes == LIMIT_BYTES && c.trash_metadata_bytes == 0);
    c.files--;
    fs_counters_adopt(&c);
    assert_int_equal(c.metadata_bytes, 0);
}

static void only_a_command_can_ignore_the_quotas(void **)
{
    Fs__Call *call =
        FS_CALL(CREATE, create, FS_MESSAGE(Create, create, .directory = tenant, .name = rig_text("new"), .mode = S_IFREG));

    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = tenant, .sets_files = true, .files = 1);
    call->ignores_quotas = true;
    rig_confine(tenant);
    assert_int_equal(rig_call(call)->error, EDQUOT);
    rig_use_no_key();
    assert_int_equal(rig_call(call)->error, 0);
}

/* Returns the first result that is an error. */
static const Fs__Result *fill_trash(uint64_t directory)
{
    for (uint32_t step = 0;; step++) {
        const Fs__Result *r = rig_create(directory, "f", S_IFREG);

        assert_true(step < 1000);
        if (r->error != 0)
            return r;
        set_xattr(r->inodes[0]->id, "user.x", sizeof filler);
        assert_int_equal(rig_unlink(directory, "f", false)->error, 0);
    }
}

static void a_trash_of_metadata_makes_its_writer_wait_and_is_trimmed(void **)
{
    rig_make(other, "precious", S_IFREG);
    rig_unlink(other, "precious", false);
    rig.holder.base.space.room_bytes = 4 * QUOTA_BYTES;
    assert_true(fill_trash(tenant)->awaits_room);
    rig.now_ms += FS_EXCESS_GRACE_MS;
    const Fs__Result *r = rig_create(tenant, "g", S_IFREG);

    assert_true(r->error == EDQUOT && !r->awaits_room);
    rig_call(FS_CALL(UNREGISTER_CLIENT, unregister_client, FS_MESSAGE(Unregister, unregister)));
    rig_use_no_key();
    rig_pass(FS_JOB_SUBVOLUME_TRASH);
    assert_in_range(counters_of(tenant)->trash_metadata_bytes, 7 * QUOTA_BYTES, 8 * QUOTA_BYTES);
    assert_int_equal(counters_of(other)->trash_files, 1);
    rig_confine(tenant);
    assert_int_equal(add_xattr(0), 0);
}

static void the_key_of_a_file_system_is_stopped_too(void **)
{
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = QUOTA_BYTES);
    rig.holder.base.space.room_bytes = 4 * QUOTA_BYTES;
    rig_use_new_key(false);
    assert_int_equal(fill_trash(FS_ROOT_ID)->error, EDQUOT);
}

static uint32_t lock_byte(uint64_t id, uint64_t offset, Fs__LockType type)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = type, .first = offset, .last = offset);
    uint32_t error = RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = id, .lock = lock)->error;

    arena_release(&rig.arena);
    return error;
}

static void the_mounts_of_a_subvolume_share_a_limit_of_locks(void **)
{
    const uint32_t limit = FS_LOCKS_BASE + QUOTA_BYTES / FS_QUOTA_PER_LOCK, per_file = 64;
    uint64_t id = 0;

    rig_confine(tenant);
    uint64_t first_client = rig.client;

    for (uint32_t i = 0; i < limit; i++) {
        if (i == limit / 2)
            rig_confine(tenant);
        if (i % per_file == 0)
            id = rig_make(tenant, name_of(i), S_IFREG);
        assert_int_equal(lock_byte(id, 2 * (uint64_t)i, FS__LOCK_TYPE__SHARED), 0);
    }
    assert_int_equal(lock_byte(file, 0, FS__LOCK_TYPE__SHARED), ENOLCK);
    assert_int_equal(lock_byte(id, 2 * (uint64_t)(limit - 1), FS__LOCK_TYPE__UNLOCKED), 0);
    assert_int_equal(lock_byte(file, 0, FS__LOCK_TYPE__SHARED), 0);
    uint64_t key = rig.key, client = rig.client;

    rig_use_no_key();
    RIG_CALL(EVICT, Evict, evict, .client = first_client);
    rig.key = key;
    rig.client = client;
    assert_int_equal(lock_byte(file, 2, FS__LOCK_TYPE__SHARED), 0);
}

static void a_flood_of_reports_keeps_only_its_own_trash(void **)
{
    static uint64_t ids[FS_POLL_INODES_MAX];

    rig_make(other, "f", S_IFREG);
    rig_unlink(other, "f", false);
    rig_unlink(tenant, "file", false);
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_confine(tenant);
    for (uint32_t i = 0; i < FS_POLL_INODES_MAX; i++)
        ids[i] = i + 1;
    assert_int_equal(RIG_CALL(POLL, Poll, poll, .n_open_inodes = FS_POLL_INODES_MAX, .open_inodes = ids)->error, 0);
    rig_use_no_key();
    rig_sweep();
    assert_true(counters_of(tenant)->trash_files == 1 && counters_of(other)->trash_files == 0);
    assert_true(fs_tenant_find(&rig.holder.tenants, tenant)->reported.size <= FS_TENANT_REPORT_SLOTS);
}

static void uncommitted_needles_are_limited(void **)
{
    Fs__Key *permit = FS_MESSAGE(Key, key, .subvolume = tenant, .quota_bytes = QUOTA_BYTES, .collection = (char *)"");
    Fs__Needle *needle = rig_needle(QUOTA_BYTES);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = QUOTA_BYTES, .needle = 1);
    uint32_t count = 0;
    struct row_key k;

    rig.store.holders[1] = &rig.holder;
    rig.holder.base.space.room_bytes = 100 * QUOTA_BYTES;
    while (count < 100 && fs_store_admit_needle(&rig.store, 1, permit, QUOTA_BYTES))
        count++;
    assert_int_equal(count, 50);
    assert_true(fs_store_admit_needle(
        &rig.store, 1, FS_MESSAGE(Key, key, .subvolume = other, .quota_bytes = 1, .collection = (char *)""), QUOTA_BYTES));
    rig_confine(tenant);
    struct bytes row = memory_map_row(row_of_number(&k, FS_ROW_KEY, rig.key))->value;

    needle->proof = fs_needle_proof(arena_unpack(&rig.arena, &fs__key__descriptor, row), needle);
    assert_int_equal(
        RIG_CALL(COMMIT, Commit, commit, .inode = file, .n_needles = 1, .needles = &needle, .n_extents = 1, .extents = &extent)
            ->error,
        0);
    assert_true(fs_store_admit_needle(&rig.store, 1, permit, QUOTA_BYTES));
    rig.now_ms += FS_UNCOMMITTED_MS;
    assert_false(fs_store_admit_needle(&rig.store, 1, permit, QUOTA_BYTES));
    rig.now_ms += FS_UNCOMMITTED_MS;
    assert_true(fs_store_admit_needle(&rig.store, 1, permit, QUOTA_BYTES));
}

/* ---- open files without a name ---- */

static void report_open(uint64_t id)
{
    assert_int_equal(RIG_CALL(POLL, Poll, poll, .n_unnamed_inodes = 1, .unnamed_inodes = &id)->error, 0);
}

static void report_closed(uint64_t id)
{
    assert_int_equal(RIG_CALL(POLL, Poll, poll, .n_closed_inodes = 1, .closed_inodes = &id)->error, 0);
}

static uint64_t make_unnamed(uint64_t directory, uint32_t bytes)
{
    uint64_t id = rig_make(directory, "scratch", S_IFREG);

    assert_int_equal(rig_write(id, 0, bytes, 1, 0)->error, 0);
    assert_int_equal(rig_unlink(directory, "scratch", false)->error, 0);
    report_open(id);
    return id;
}

static uint64_t used_bytes(void)
{
    return RIG_CALL(POLL, Poll, poll, .subvolume = 0)->usage->bytes;
}

static void unnamed_files_share_the_quota_until_they_are_closed(void **)
{
    uint64_t first = make_unnamed(tenant, QUOTA_BYTES - 2), second = make_unnamed(tenant, 1);

    assert_int_equal(rig_write(second, 1, 1, 1, 0)->subvolume_usage->bytes, QUOTA_BYTES);
    assert_int_equal(rig_write(second, 2, 1, 1, 0)->error, EDQUOT);
    assert_int_equal(rig_write(file, 0, 1, 1, 0)->error, EDQUOT);
    assert_int_equal(rig_write(first, 0, 1, 1, 0)->error, 0);
    assert_int_equal(counters_of(tenant)->unnamed_bytes, QUOTA_BYTES);
    make_unnamed(other, QUOTA_BYTES);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_files = true, .files = 6);
    assert_int_equal(add_empty_file(0), EDQUOT);
    report_closed(first);
    assert_int_equal(add_empty_file(0), 0);
    assert_int_equal(rig_write(file, 0, QUOTA_BYTES - 2, 1, 0)->error, 0);
}

static void an_undo_does_not_count_an_open_file_twice(void **)
{
    uint64_t id = make_unnamed(tenant, QUOTA_BYTES);

    assert_int_equal(rig_undo("tenant/scratch", 0, false)->changes[0]->error, 0);
    report_open(id);
    assert_int_equal(used_bytes(), QUOTA_BYTES);
    assert_int_equal(counters_of(tenant)->unnamed_files, 0);
}

static void an_unnamed_file_counts_until_its_last_mount_is_gone(void **)
{
    uint64_t id = make_unnamed(tenant, 1000), first_client = rig.client;

    rig_confine(tenant);
    report_open(id);
    assert_int_equal(used_bytes(), 1000);
    rig_use_no_key();
    RIG_CALL(EVICT, Evict, evict, .client = first_client);
    assert_int_equal(used_bytes(), 1000);
    rig.now_ms += FS_UNNAMED_EXPIRY_MS + 1;
    rig_pass(FS_JOB_CLIENTS);
    assert_int_equal(used_bytes(), 0);
    rig_confine(other);
    report_open(id);
    rig_use_no_key();
    assert_int_equal(used_bytes(), 0);
}

static void one_subvolume_cannot_fill_the_table_of_unnamed_files(void **)
{
    for (uint64_t id = 2; id < FS_UNNAMED_MAX + 2; id++)
        fs_unnamed_open(&rig.holder.unnamed, (struct fs_unnamed_file){.inode = id, .client = 1, .subvolume = other});
    assert_int_equal(counters_of(other)->unnamed_files, FS_SUBVOLUME_UNNAMED_MAX);
    make_unnamed(tenant, 1000);
    assert_int_equal(used_bytes(), 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(nothing_escapes_the_quota, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_file_system_has_the_same_limit_and_a_quota_of_files_raises_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_is_deleted_is_no_longer_counted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_subvolume_above_the_limit_can_shrink, set_up, tear_down),
        cmocka_unit_test_setup_teardown(metadata_that_an_older_holder_has_deleted_stops_nobody, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_a_command_can_ignore_the_quotas, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_trash_of_metadata_makes_its_writer_wait_and_is_trimmed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_key_of_a_file_system_is_stopped_too, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_mounts_of_a_subvolume_share_a_limit_of_locks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_flood_of_reports_keeps_only_its_own_trash, set_up, tear_down),
        cmocka_unit_test_setup_teardown(uncommitted_needles_are_limited, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unnamed_files_share_the_quota_until_they_are_closed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_undo_does_not_count_an_open_file_twice, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_unnamed_file_counts_until_its_last_mount_is_gone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_subvolume_cannot_fill_the_table_of_unnamed_files, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
