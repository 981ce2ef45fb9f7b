/* What a call with a key may do at the holder. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/base/task.h"
#include "gateway/fs/store/keys.h"
#include "tests/support/fs_store_rig.h"

static uint64_t administrator, file;

static int set_up(void **)
{
    rig_start();
    administrator = rig.client;
    file = rig_make(FS_ROOT_ID, "file", S_IFREG);
    assert_int_equal(rig_write(file, 0, 10000, 1, 0)->error, 0);
    return 0;
}

static int tear_down(void **)
{
    rig.key = 0;
    rig_audit();
    rig_stop();
    return 0;
}

static int admit(void *, struct map_txn *t)
{
    return fs_store_service.admit_key(&rig.holder, t, rig.key);
}

static Fs__Key *permit(void)
{
    assert_int_equal(memory_map_run(admit, NULL), 0);
    return arena_unpack(&rig.arena, &fs__key__descriptor, bytes_of(memory_map.response, memory_map.response_bytes));
}

static Fs__Call *empty_call(const ProtobufCFieldDescriptor *op)
{
    Fs__Call *call = RIG_NEW(call);

    call->op_case = op->id;
    call->poll = arena_message(&rig.arena, op->descriptor); /* any member of the union */
    return call;
}

static uint32_t lock(Fs__LockType type)
{
    return RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = FS_MESSAGE(Lock, lock, .type = type, .is_flock = true))
        ->error;
}

/* It goes through the descriptor, so it covers future calls too. */
static void only_the_calls_of_a_mount_are_open(void **)
{
    for (int is_read_only = 0; is_read_only <= 1; is_read_only++) {
        rig_use_new_key(is_read_only);
        for (unsigned i = 0; i < fs__call__descriptor.n_fields; i++) {
            const ProtobufCFieldDescriptor *op = &fs__call__descriptor.fields[i];

            if ((op->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 || op->id <= FS__CALL__OP_UNREGISTER_CLIENT)
                continue;
            Fs__Call *call = empty_call(op);
            uint32_t error = rig_call(call)->error;
            bool is_about_leases = op->id == FS__CALL__OP_WATCH_LEASES || op->id == FS__CALL__OP_RETURN_LEASE;
            bool is_batch = op->id == FS__CALL__OP_BATCH;
            bool is_for_users = op->id == FS__CALL__OP_USER_UNDO || op->id == FS__CALL__OP_BROWSE;

            assert_int_equal(error == EPERM, op->id > FS__CALL__OP_SET_LOCK && !is_about_leases && !is_batch && !is_for_users);
            if (op->id < FS__CALL__OP_SET_LOCK || is_batch || is_for_users)
                assert_int_equal(error == EROFS, is_read_only && fs_call_changes(call));
        }
    }
}

static void a_key_acts_only_as_its_own_clients(void **)
{
    rig_use_new_key(false);
    uint64_t others[] = {0, administrator, rig.client};

    rig_use_new_key(false);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        rig.client = others[i];
        assert_int_equal(rig_create(FS_ROOT_ID, "new", S_IFREG)->error, EPERM);
        assert_int_equal(rig_call(FS_CALL(UNREGISTER_CLIENT, unregister_client, RIG_NEW(unregister)))->error, EPERM);
    }
}

static void a_read_only_key_takes_only_shared_locks(void **)
{
    rig_use_new_key(true);
    assert_int_equal(lock(FS__LOCK_TYPE__EXCLUSIVE), EROFS);
    assert_int_equal(lock(FS__LOCK_TYPE__SHARED), 0);
    assert_int_equal(lock(FS__LOCK_TYPE__UNLOCKED), 0);
}

static uint32_t commit(Fs__Needle *needle, bool is_move)
{
    Fs__Extent *e = FS_MESSAGE(Extent, extent, .length = needle->size, .needle = 1);

    if (is_move)
        return RIG_CALL(MOVE, Move, move, .inode = file, .n_needles = 1, .needles = &needle, .n_extents = 1, .extents = &e)->error;
    return RIG_CALL(COMMIT, Commit, commit, .inode = file, .n_needles = 1, .needles = &needle, .n_extents = 1, .extents = &e)
        ->error;
}

static void a_commit_needs_the_proof_of_its_own_key(void **)
{
    Fs__Needle *needle = rig_needle(100);

    rig_use_new_key(false);
    needle->proof = fs_needle_proof(permit(), needle);
    rig_use_new_key(false);
    assert_int_equal(commit(needle, false), EPERM);
    assert_int_equal(commit(needle, true), EPERM);
    needle->proof = fs_needle_proof(permit(), needle);
    needle->size++;
    assert_int_equal(commit(needle, false), EPERM);
    needle->size--;
    assert_int_equal(commit(needle, false), 0);

    const Fs__Layout *layout = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = file, .extent_limit = 1)->layout;
    assert_int_equal(layout->needles[0]->proof, needle->proof);
    assert_int_equal(commit(needle, false), EINVAL); /* a proof from a layout does not share the needle */
}

static void removing_a_key_evicts_only_its_clients(void **)
{
    Fs__Result *result;

    rig_use_new_key(false);
    uint64_t key = rig.key, client = rig.client;

    assert_int_equal(lock(FS__LOCK_TYPE__EXCLUSIVE), 0);
    rig.key = 0;
    rig.client = administrator;
    assert_int_equal(RIG_CALL(LIST_KEYS, ListKeys, list_keys)->keys[0]->proof_secret.len, 0);
    assert_int_equal(RIG_CALL(REMOVE_KEY, RemoveKey, remove_key, .id = key)->error, 0);
    assert_int_equal(RIG_CALL(REMOVE_KEY, RemoveKey, remove_key, .id = key)->error, ENOENT);
    assert_int_equal(RIG_CALL(LIST_CLIENTS, ListClients, list_clients)->n_clients, 1);
    assert_int_equal(lock(FS__LOCK_TYPE__EXCLUSIVE), 0);
    rig.key = key;
    rig.client = client;
    assert_int_equal(rig_send(rig_serve, rig_encode(FS_CALL(REGISTER_CLIENT, register_client, RIG_NEW(register))), &result),
                     DFS_EDENIED);
    assert_int_equal(memory_map_run(admit, NULL), DFS_EDENIED);
}

static void a_key_ends_with_its_file_system(void **)
{
    rig_use_new_key(false);
    uint64_t key = rig.key;

    rig.key = rig.client = 0;
    RIG_CALL(REMOVE_FILE_SYSTEM, RemoveFileSystem, remove_file_system, .entry = rig_entry(0), .is_forced = true, .purges = true);
    rig.key = key;
    assert_int_equal(memory_map_run(admit, NULL), DFS_EDENIED);
    rig_pass(FS_JOB_REMOVAL);
    assert_int_equal(rig_count(rig_rows(FS_ROW_KEY)), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_calls_of_a_mount_are_open),      TEST(a_key_acts_only_as_its_own_clients),
        TEST(a_read_only_key_takes_only_shared_locks), TEST(a_commit_needs_the_proof_of_its_own_key),
        TEST(removing_a_key_evicts_only_its_clients),  TEST(a_key_ends_with_its_file_system),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
