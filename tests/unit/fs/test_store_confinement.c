/* A confined key reaches nothing outside its subvolume, with any call of fs.proto. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/base/task.h"
#include "tests/support/fs_subvolume_rig.h"

/* A directory with the file "f", which has content and the xattr "user.x". */
struct tree {
    uint64_t directory, file;
};

static struct tree own, neighbour, top;
static uint64_t trusted_client;
static Fs__Key *permit; /* with which calls run on a snapshot, or NULL */

static struct tree fill(uint64_t directory)
{
    uint64_t file = rig_make(directory, "f", S_IFREG);

    assert_int_equal(rig_write(file, 0, 10000, 1, 0)->error, 0);
    assert_int_equal(RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = file, .name = rig_text("user.x"))->error, 0);
    return (struct tree){.directory = directory, .file = file};
}

static int set_up(void **)
{
    rig_start();
    trusted_client = rig.client;
    permit = NULL;
    own = fill(rig_subvolume("own", 50000, 0));
    neighbour = fill(rig_subvolume("neighbour", 0, 0));
    top = fill(FS_ROOT_ID);
    rig_confine(own.directory);
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

static int admit(void *, struct map_txn *t)
{
    return fs_store_service.admit_key(&rig.holder, t, rig.key);
}

static Fs__Key *get_permit(void)
{
    assert_int_equal(memory_map_run(admit, NULL), 0);
    return arena_unpack(&rig.arena, &fs__key__descriptor, bytes_of(memory_map.response, memory_map.response_bytes));
}

static int serve_snapshot(void *request, struct map_txn *t)
{
    return fs_store_serve_snapshot(t, permit, 0, *(struct bytes *)request);
}

static Fs__Result *send_call(Fs__Call *call)
{
    Fs__Result *result = NULL;

    assert_int_equal(rig_send(permit != NULL ? serve_snapshot : rig_serve, rig_encode(call), &result), 0);
    return result;
}

#define SEND(CASE, Type, type, ...) send_call(FS_CALL(CASE, type, FS_MESSAGE(Type, type, __VA_ARGS__)))

static Fs__Result *send_for_user(Fs__Call *call)
{
    uint64_t client = rig.client;

    rig.client = 0;
    Fs__Result *result = send_call(call);

    rig.client = client;
    return result;
}

/* Sends a valid call about `t`.  There are two variants, which differ in the id or name that they take from it.  NULL: no such call
 * is known here. */
static Fs__Result *probe(Fs__Call__OpCase op, struct tree t, bool is_second)
{
    struct tree from = is_second ? own : t, to = is_second ? t : own;
    uint64_t inode = is_second ? t.directory : t.file;
    ProtobufCBinaryData present = rig_text("f"), absent = rig_text("new");
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED, .is_flock = is_second);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 1, .data = rig_text("x"));
    Fs__Viewpoint *viewpoint =
        FS_MESSAGE(Viewpoint, viewpoint, .directory = t.directory, .mount_root = is_second ? t.directory : 0);

    switch (op) {
    case FS__CALL__OP_USER_UNDO:
        return send_for_user(FS_CALL(USER_UNDO, user_undo, FS_MESSAGE(Undo, undo, .since_ms = 1, .viewpoint = viewpoint)));
    case FS__CALL__OP_BROWSE:
        return send_for_user(FS_CALL(BROWSE, browse, FS_MESSAGE(Browse, browse, .viewpoint = viewpoint, .path = present)));
    case FS__CALL__OP_POLL:
        return SEND(POLL, Poll, poll, .subvolume = t.directory);
    case FS__CALL__OP_LOOKUP:
        return SEND(LOOKUP, Lookup, lookup, .directory = t.directory, .name = is_second ? rig_text("own") : present);
    case FS__CALL__OP_GET_INODE:
        return SEND(GET_INODE, GetInode, get_inode, .inode = inode, .extent_limit = 9);
    case FS__CALL__OP_LIST:
        return SEND(LIST, List, list, .directory = t.directory, .wants_inodes = is_second);
    case FS__CALL__OP_CREATE:
        return SEND(CREATE, Create, create, .directory = t.directory, .name = is_second ? present : absent, .mode = S_IFREG);
    case FS__CALL__OP_LINK:
        return SEND(LINK, Link, link, .inode = from.file, .directory = to.directory, .name = absent);
    case FS__CALL__OP_UNLINK:
        return SEND(UNLINK, Unlink, unlink, .directory = t.directory, .name = is_second ? absent : present);
    case FS__CALL__OP_RENAME:
        return SEND(RENAME, Rename, rename, .directory = from.directory, .name = present, .new_directory = to.directory,
                    .new_name = absent);
    case FS__CALL__OP_COMMIT:
        return SEND(COMMIT, Commit, commit, .inode = inode, .n_extents = !is_second, .extents = &extent);
    case FS__CALL__OP_MOVE:
        return SEND(MOVE, Move, move, .inode = inode, .n_extents = 1, .extents = &extent);
    case FS__CALL__OP_RESIZE:
        return SEND(RESIZE, Resize, resize, .inode = inode);
    case FS__CALL__OP_PUNCH:
        return SEND(PUNCH, Punch, punch, .inode = inode, .length = 1);
    case FS__CALL__OP_GET_XATTR:
        return SEND(GET_XATTR, GetXattr, get_xattr, .inode = t.file, .name = rig_text(is_second ? "" : "user.x"));
    case FS__CALL__OP_SET_XATTR:
        return SEND(SET_XATTR, SetXattr, set_xattr, .inode = t.file,
                    .name = rig_text(is_second ? "system.posix_acl_access" : "user.x"), .removes = true);
    case FS__CALL__OP_TEST_LOCK:
        return SEND(TEST_LOCK, TestLock, test_lock, .inode = inode, .lock = lock, .waiter = FS_MESSAGE(Waiter, waiter, .id = 1));
    case FS__CALL__OP_SET_LOCK:
        return SEND(SET_LOCK, SetLock, set_lock, .inode = inode, .lock = lock, .waiter = FS_MESSAGE(Waiter, waiter, .id = 1));
    default:
        return NULL;
    }
}

/* The result has nothing but the error and the feed, so it has no lease either. */
static void expect_only(Fs__Result *r, uint32_t error)
{
    assert_int_equal(r->error, error);
    r->error = 0;
    r->feed = NULL;
    assert_int_equal(fs__result__get_packed_size(r), 0);
}

static void try_call(const ProtobufCFieldDescriptor *op)
{
    const struct tree outside[] = {neighbour, top, {.directory = 12345, .file = 12345}};
    Fs__Call *empty = RIG_NEW(call);

    empty->op_case = op->id;
    empty->poll = arena_message(&rig.arena, op->descriptor); /* any member of the union */
    if (probe(op->id, top, false) == NULL) {
        expect_only(send_call(empty), EPERM);
        return;
    }
    bool is_refused = permit != NULL && fs_call_changes(empty);

    for (size_t i = 0; i < ARRAY_LEN(outside); i++) {
        expect_only(probe(op->id, outside[i], false), is_refused ? EROFS : ESTALE);
        expect_only(probe(op->id, outside[i], true), is_refused ? EROFS : ESTALE);
    }
    assert_int_equal(rig.holder.lock_queue.count, 0);
    assert_int_equal(probe(op->id, own, false)->error, is_refused ? EROFS : 0);
}

/* It goes through the descriptor, so a new call fails here unless it is closed to keys or has a probe. */
static void each_call_is_closed_or_confined(void **state)
{
    for (unsigned i = 0; i < fs__call__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *op = &fs__call__descriptor.fields[i];
        bool has_own_test = op->id == FS__CALL__OP_REGISTER_CLIENT || op->id == FS__CALL__OP_UNREGISTER_CLIENT ||
                            op->id == FS__CALL__OP_WATCH_LEASES || op->id == FS__CALL__OP_RETURN_LEASE ||
                            op->id == FS__CALL__OP_BATCH; /* in test_store_batches.c */

        if ((op->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 || has_own_test)
            continue;
        permit = get_permit();
        try_call(op);
        permit = NULL;
        try_call(op);
        tear_down(state);
        set_up(state);
    }
}

static void without_a_client_it_lists_only_its_own_files(void **)
{
    const Fs__Call__OpCase ops[] = {FS__CALL__OP_LOOKUP, FS__CALL__OP_LIST};
    uint64_t client = rig.client;

    rig.client = 0;
    for (size_t i = 0; i < ARRAY_LEN(ops); i++)
        try_call(protobuf_c_message_descriptor_get_field(&fs__call__descriptor, ops[i]));
    expect_only(probe(FS__CALL__OP_GET_INODE, own, false), EPERM);
    rig.client = client;
}

static void it_registers_at_its_own_root_and_unregisters_only_itself(void **)
{
    const Fs__Result *r = rig_call(FS_CALL(REGISTER_CLIENT, register_client, FS_MESSAGE(Register, register)));
    Fs__Call *unregister = FS_CALL(UNREGISTER_CLIENT, unregister_client, FS_MESSAGE(Unregister, unregister));

    assert_true(r->inodes[0]->id == own.directory && r->inodes[0]->parent == own.directory);
    assert_true(r->usage->bytes == 10000 && r->usage->files == 1 && r->usage->quota_bytes == 50000);
    assert_int_equal(RIG_CALL(POLL, Poll, poll)->usage->bytes, 10000);
    assert_int_equal(rig_call(unregister)->usage->bytes, 10000);
    rig.client = trusted_client;
    expect_only(rig_call(unregister), EPERM);
}

static void its_feed_has_only_its_own_inodes(void **)
{
    uint64_t key = rig.key, client = rig.client;

    rig.feed_id = rig.holder.feed.id;
    rig.feed_position = rig.holder.feed.position;
    rig_use_no_key();
    rig_unlink(neighbour.directory, "f", false);
    rig_unlink(top.directory, "f", false);
    rig_unlink(own.directory, "f", false);
    rig.key = key;
    rig.client = client;
    const Fs__Feed *feed = RIG_CALL(POLL, Poll, poll)->feed;

    assert_true(feed->n_changed == 1 && feed->changed[0] == own.directory);
    assert_true(feed->n_unnamed == 1 && feed->unnamed[0] == own.file);
}

static void it_delays_no_other_with_a_lease(void **)
{
    Fs__Lookup *lookup = FS_MESSAGE(Lookup, lookup, .name = rig_text("f"));
    Fs__Unlink *unlink = FS_MESSAGE(Unlink, unlink, .name = rig_text("f"));
    Fs__Call *look = FS_CALL(LOOKUP, lookup, lookup), *remove = FS_CALL(UNLINK, unlink, unlink);

    look->uses_leases = true;
    remove->uses_leases = true;
    lookup->directory = neighbour.directory;
    rig_call(look);
    lookup->directory = own.directory;
    rig_call(look);
    rig_use_no_key();
    unlink->directory = neighbour.directory;
    assert_int_equal(rig_call(remove)->error, 0);
    unlink->directory = own.directory;
    assert_int_equal(rig_call(remove)->error, FS_LEASED);
}

static void it_sees_and_returns_only_its_own_leases(void **)
{
    Fs__Call *look = FS_CALL(LOOKUP, lookup, FS_MESSAGE(Lookup, lookup, .directory = neighbour.directory, .name = rig_text("f")));
    Fs__Call *remove = FS_CALL(UNLINK, unlink, FS_MESSAGE(Unlink, unlink, .directory = neighbour.directory, .name = rig_text("f")));
    Fs__Call *watch = FS_CALL(WATCH_LEASES, watch_leases, FS_MESSAGE(WatchLeases, watch_leases));
    uint64_t key = rig.key, client = rig.client;

    look->uses_leases = true;
    remove->uses_leases = true;
    rig.key = 0;
    rig.client = trusted_client;
    rig_call(look);
    rig.client = 0;
    assert_int_equal(rig_call(remove)->error, FS_LEASED);
    rig.client = trusted_client;
    const Fs__LeaseNotice *notice = rig_call(watch)->lease_notices[0];
    Fs__Call *give_back = FS_CALL(RETURN_LEASE, return_lease,
                                  FS_MESSAGE(ReturnLease, return_lease, .feed_id = notice->feed_id, .number = notice->number));

    rig.key = key;
    expect_only(rig_call(watch), EPERM);
    expect_only(rig_call(give_back), EPERM);
    rig.client = client;
    expect_only(rig_call(watch), 0);
    expect_only(rig_call(give_back), 0);
    permit = get_permit();
    expect_only(send_call(watch), EINVAL);
    expect_only(send_call(give_back), 0);
    permit = NULL;
    rig.key = 0;
    rig.client = 0;
    assert_int_equal(rig_call(remove)->error, FS_LEASED);
    rig.client = trusted_client;
    rig_call(give_back);
    rig.client = 0;
    assert_int_equal(rig_call(remove)->error, 0);
}

static void it_keeps_only_its_own_files_open(void **)
{
    uint64_t open_inodes[] = {own.file, neighbour.file, top.file};
    uint64_t key = rig.key, client = rig.client;
    Fs__Purge *purge = FS_MESSAGE(Purge, purge);

    rig_use_no_key();
    rig_unlink(own.directory, "f", false);
    rig_unlink(neighbour.directory, "f", false);
    rig_unlink(top.directory, "f", false);
    purge->position = rig_call(FS_CALL(PURGE, purge, purge))->position;
    rig.key = key;
    rig.client = client;
    RIG_CALL(POLL, Poll, poll, .census = rig.holder.hearing.census, .n_open_inodes = 3, .open_inodes = open_inodes);
    rig_use_no_key();
    const Fs__Result *r = rig_repeat(FS_CALL(PURGE, purge, purge), &purge->position);

    assert_int_equal(r->n_changes, 3);
    for (size_t i = 0; i < r->n_changes; i++)
        assert_int_equal(r->changes[i]->error, i == 0 ? EBUSY : 0);
}

static int decode_read(Fs__Needle *needle)
{
    char head[FS_TASK_HEAD_MAX];
    Fs__Task *task = FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__READ, .needle = needle, .length = 1);
    struct bytes data, request = fs_task_encode(task, head, sizeof head);

    return fs_task_decode(&rig.arena, get_permit(), request, &task, &data);
}

static void it_neither_reads_nor_commits_the_needle_of_another(void **)
{
    Fs__Needle *needle = probe(FS__CALL__OP_GET_INODE, own, false)->layout->needles[0];

    assert_int_equal(decode_read(needle), 0);
    rig_confine(neighbour.directory);
    assert_int_equal(decode_read(needle), DFS_EINVAL);
    expect_only(SEND(COMMIT, Commit, commit, .inode = neighbour.file, .n_needles = 1, .needles = &needle), EPERM);
    expect_only(SEND(MOVE, Move, move, .inode = neighbour.file, .n_needles = 1, .needles = &needle), EPERM);
}

static void it_restores_only_its_own_trash(void **)
{
    uint64_t key = rig.key, client = rig.client;
    Fs__Undo *undo =
        FS_MESSAGE(Undo, undo, .since_ms = 1, .viewpoint = FS_MESSAGE(Viewpoint, viewpoint, .directory = own.directory));

    rig.key = 0;
    rig.client = trusted_client;
    assert_int_equal(rig_unlink(own.directory, "f", false)->error, 0);
    assert_int_equal(rig_unlink(neighbour.directory, "f", false)->error, 0);
    assert_int_equal(rig_unlink(top.directory, "f", false)->error, 0);
    rig.key = key;
    rig.client = client;
    const Fs__Result *result = send_for_user(FS_CALL(USER_UNDO, user_undo, undo));

    assert_int_equal(result->n_changes, 1);
    assert_int_equal(result->withheld, 0);
    assert_int_equal(rig_lookup(own.directory, "f")->error, 0);
}

static void a_snapshot_without_its_subvolume_shows_nothing(void **)
{
    permit = get_permit();
    permit->subvolume++;
    expect_only(SEND(POLL, Poll, poll), ESTALE);
    expect_only(probe(FS__CALL__OP_LIST, own, false), ESTALE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_call_is_closed_or_confined, set_up, tear_down),
        cmocka_unit_test_setup_teardown(without_a_client_it_lists_only_its_own_files, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_registers_at_its_own_root_and_unregisters_only_itself, set_up, tear_down),
        cmocka_unit_test_setup_teardown(its_feed_has_only_its_own_inodes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_delays_no_other_with_a_lease, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_sees_and_returns_only_its_own_leases, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_keeps_only_its_own_files_open, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_neither_reads_nor_commits_the_needle_of_another, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_restores_only_its_own_trash, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_snapshot_without_its_subvolume_shows_nothing, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
