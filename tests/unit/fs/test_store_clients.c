/* The holder's clients, their locks and the feed, with a clock that the test moves. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/locks.h"
#include "net/cluster/release.h"
#include "tests/support/fs_store_rig.h"

static uint64_t first, second, file;

static int set_up(void **)
{
    rig_start();
    first = rig.client;
    second = rig_register(false);
    file = rig_make(FS_ROOT_ID, "file", S_IFREG);
    return 0;
}

static int tear_down(void **)
{
    rig_audit();
    rig_stop();
    return 0;
}

static Fs__Result *poll_as(uint64_t client)
{
    rig.client = client;
    return RIG_CALL(POLL, Poll, poll, .n_open_inodes = 0);
}

/* Time passes while the holder's job runs, and the second client polls. */
static void pass_time(uint64_t ms)
{
    for (uint64_t end_ms = rig.now_ms + ms; rig.now_ms < end_ms;) {
        rig.now_ms = min_u64(rig.now_ms + FS_CLIENTS_PERIOD_MS, end_ms);
        rig_pass(FS_JOB_CLIENTS);
        poll_as(second);
    }
}

static uint32_t lock_as(uint64_t client, Fs__LockType type, uint64_t from, uint64_t to)
{
    rig.client = client;
    return RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file,
                    .lock = FS_MESSAGE(Lock, lock, .type = type, .first = from, .last = to, .pid = 77))
        ->error;
}

static uint32_t lock_all(uint64_t client)
{
    return lock_as(client, FS__LOCK_TYPE__EXCLUSIVE, 0, INT64_MAX);
}

static const Fs__Lock *conflict_of_second(void)
{
    rig.client = second;
    return RIG_CALL(TEST_LOCK, TestLock, test_lock, .inode = file,
                    .lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__EXCLUSIVE, .last = 100))
        ->conflict;
}

static void a_silent_client_loses_a_wanted_lock_after_a_minute(void **)
{
    assert_int_equal(lock_all(first), 0);
    pass_time(FS_CLIENT_SILENT_MS - 1);
    assert_true(conflict_of_second()->client == first && conflict_of_second()->pid == 77);
    assert_int_equal(lock_all(second), EAGAIN);
    pass_time(1);
    assert_null(conflict_of_second());
    assert_int_equal(rig.report.mounts, 1);
    assert_int_equal(lock_all(second), 0);
    assert_int_equal(poll_as(first)->error, FS_CLIENT_EXPIRED);
    rig_sweep();
    assert_int_equal(rig_count(rig_rows(FS_ROW_LOCKS)), 1);
}

static void a_silent_client_stays_if_the_lock_has_another_conflict(void **)
{
    assert_int_equal(lock_as(first, FS__LOCK_TYPE__SHARED, 0, 9), 0);
    assert_int_equal(lock_as(second, FS__LOCK_TYPE__SHARED, 0, 9), 0);
    pass_time(FS_CLIENT_SILENT_MS);
    assert_int_equal(lock_all(rig_register(false)), EAGAIN);
    assert_int_equal(poll_as(first)->error, 0);
}

static void any_client_expires_after_an_hour(void **)
{
    pass_time(FS_CLIENT_EXPIRY_MS - 1);
    const Fs__Result *r = RIG_CALL(LIST_CLIENTS, ListClients, list_clients);
    assert_true(r->n_clients == 2 && r->clients[0]->id == first && r->clients[0]->silent_ms == FS_CLIENT_EXPIRY_MS - 1);
    pass_time(1);
    assert_int_equal(poll_as(first)->error, FS_CLIENT_EXPIRED);
    assert_int_equal(poll_as(second)->error, 0);
}

static void a_takeover_and_a_stall_begin_the_times_again(void **)
{
    assert_int_equal(lock_all(first), 0);
    pass_time(FS_CLIENT_SILENT_MS - 1);
    rig_take_over();
    pass_time(FS_CLIENT_SILENT_MS - 1);
    assert_int_equal(lock_all(second), EAGAIN);
    rig.now_ms += 2 * RIG_HOUR_MS;
    assert_int_equal(lock_all(second), EAGAIN);
    rig_pass(FS_JOB_CLIENTS);
    pass_time(FS_CLIENT_SILENT_MS - 1);
    assert_int_equal(lock_all(second), EAGAIN);
    pass_time(1);
    assert_int_equal(lock_all(second), 0);
}

static void short_stalls_are_no_silence(void **)
{
    const uint64_t stall_ms = 2 * FS_CLIENTS_PERIOD_MS;

    assert_int_equal(lock_all(first), 0);
    rig_pass(FS_JOB_CLIENTS);
    for (int i = 0; i < 4; i++) {
        rig.now_ms += FS_CLIENTS_PERIOD_MS + stall_ms;
        assert_int_equal(lock_all(second), EAGAIN);
        rig_pass(FS_JOB_CLIENTS);
        assert_int_equal(lock_all(second), EAGAIN);
    }
    pass_time(FS_CLIENT_SILENT_MS - 4 * FS_CLIENTS_PERIOD_MS);
    assert_int_equal(lock_all(second), 0);
}

static void leaving_and_eviction_release_locks(void **)
{
    assert_int_equal(lock_all(first), 0);
    const Fs__Result *r = RIG_CALL(LIST_CLIENTS, ListClients, list_clients);
    assert_true(r->clients[0]->has_locks && !r->clients[1]->has_locks);
    assert_int_equal(rig_call(FS_CALL(UNREGISTER_CLIENT, unregister_client, &(Fs__Unregister)FS__UNREGISTER__INIT))->error, 0);
    assert_int_equal(lock_all(second), 0);
    rig.client = 0;
    assert_int_equal(RIG_CALL(EVICT, Evict, evict, .client = first)->error, ENOENT);
    assert_int_equal(RIG_CALL(EVICT, Evict, evict, .client = second)->error, 0);
    assert_int_equal(lock_all(rig_register(true)), 0);
}

static void ranges_are_joined_and_limited(void **)
{
    for (uint64_t i = 0; i < 5; i++)
        assert_int_equal(lock_as(first, FS__LOCK_TYPE__SHARED, i * 3 % 5 * 10, i * 3 % 5 * 10 + 9), 0);
    assert_true(conflict_of_second()->first == 0 && conflict_of_second()->last == 49);
    assert_int_equal(lock_as(first, FS__LOCK_TYPE__SHARED, 5, 4), EINVAL);
    assert_int_equal(lock_as(first, FS__LOCK_TYPE__SHARED, 0, UINT64_MAX), EINVAL);

    /* The row of the second client gets all further ranges at once. */
    struct row_key k;
    struct bytes key = row_of_pair(&k, FS_ROW_LOCKS, file, second);
    Fs__LockRow *row =
        FS_MESSAGE(LockRow, lock_row, .n_locks = FS_LOCKS_MAX - 2, .locks = rig_alloc(FS_LOCKS_MAX, sizeof(Fs__Lock *)));
    assert_int_equal(lock_as(second, FS__LOCK_TYPE__SHARED, 0, 0), 0);
    for (uint64_t i = 0; i < row->n_locks; i++)
        *(row->locks[i] = RIG_NEW(lock)) =
            *FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED, .owner = UINT64_MAX - i, .last = INT64_MAX);
    free(memory_map_swap(key, memory_row_new(key, arena_pack(&rig.arena, &row->base))));
    assert_int_equal(lock_as(second, FS__LOCK_TYPE__SHARED, 0, 0), 0);
    assert_int_equal(lock_as(first, FS__LOCK_TYPE__UNLOCKED, 5, 5), ENOLCK);
    assert_int_equal(lock_as(first, FS__LOCK_TYPE__UNLOCKED, 0, 5), 0);
}

/* Registering so many would take too long. */
static void add_to_stored_clients(int32_t count)
{
    struct row_key k;
    struct bytes key = row_begin(&k, FS_ROW_COUNTERS);
    struct memory_row *row = memory_map_swap(key, NULL);
    Fs__Counters *counters = arena_unpack(&rig.arena, &fs__counters__descriptor, row->value);

    counters->clients += (uint32_t)count;
    memory_map_swap(key, memory_row_new(key, arena_pack(&rig.arena, &counters->base)));
    free(row);
}

static void the_number_of_clients_is_limited(void **)
{
    const int32_t others = FS_SYSTEM_CLIENTS_MAX - 3;

    add_to_stored_clients(others);
    assert_int_not_equal(rig_register(false), 0);
    assert_int_equal(rig_register(false), 0);
    pass_time(FS_CLIENT_EXPIRY_MS);
    assert_int_not_equal(rig_register(false), 0);
    add_to_stored_clients(-others);
}

static void a_client_that_has_left_takes_no_memory(void **)
{
    assert_int_equal(lock_as(second, FS__LOCK_TYPE__EXCLUSIVE, 0, 9), 0);
    pass_time(FS_CLIENT_SILENT_MS);
    rig.client = first;
    assert_int_equal(rig_call(FS_CALL(UNREGISTER_CLIENT, unregister_client, RIG_NEW(unregister)))->error, 0);
    assert_int_equal(rig.holder.hearing.count, 1);
    assert_int_equal(lock_as(rig_register(false), FS__LOCK_TYPE__EXCLUSIVE, 0, 9), EAGAIN);
}

/* ---- releases ---- */

static const Fs__Result *call_as_release(const char *release, Fs__Call *call)
{
    call->release = (char *)release;
    return rig_call(call);
}

static const Fs__Result *register_as_release(const char *release)
{
    rig.client = 0;
    return call_as_release(release, FS_CALL(REGISTER_CLIENT, register_client, RIG_NEW(register)));
}

static void a_program_that_is_too_old_gets_the_reason(void **)
{
    Fs__Call *get = FS_CALL(GET_FILE_SYSTEM, get_file_system, RIG_NEW(get_file_system));
    Fs__Call *list = FS_CALL(LIST_ENTRIES, list_entries, RIG_NEW(list_entries));

    assert_int_equal(register_as_release("")->error, EPROTONOSUPPORT);
    assert_int_equal(register_as_release("0.8.0")->error, EPROTONOSUPPORT);
    assert_string_equal(call_as_release("0.8.0", get)->reason, RELEASE_REJECTION);
    assert_int_equal(call_as_release("", get)->error, 0); /* as a gateway calls */
    rig.holder.index = 0;
    assert_string_equal(call_as_release("", list)->reason, RELEASE_REJECTION);
    assert_int_equal(call_as_release(PREVIOUS_RELEASE, list)->error, 0);
    rig.holder.index = 1;
    assert_int_equal(register_as_release(PREVIOUS_RELEASE)->error, 0);
    assert_int_equal(register_as_release("0.10.0")->error, 0);
    rig.client = first; /* a registered mount may have buffered writes */
    assert_int_equal(call_as_release("", FS_CALL(POLL, poll, RIG_NEW(poll)))->error, 0);
}

static void the_release_of_a_mount_is_stored(void **)
{
    rig_take_over();
    assert_string_equal(RIG_CALL(LIST_CLIENTS, ListClients, list_clients, .after = second - 1)->clients[0]->release, DFS_VERSION);
}

/* ---- the feed ---- */

static const Fs__Feed *follow(uint64_t client)
{
    const Fs__Feed *feed = poll_as(client)->feed;

    rig.feed_id = feed->id;
    rig.feed_position = feed->position;
    return feed;
}

static void the_feed_has_the_changes_of_others(void **)
{
    uint64_t other = rig_make(FS_ROOT_ID, "other", S_IFREG), since_ms = rig.now_ms;

    assert_true(follow(second)->is_reset);
    rig.client = first;
    memory_map.miss_at = 7;
    const Fs__Result *r = rig_rename(FS_ROOT_ID, "file", FS_ROOT_ID, "other");
    assert_true(r->feed->id == rig.feed_id && r->feed->position == rig.feed_position + 3);
    assert_int_equal(poll_as(first)->feed->n_changed + poll_as(first)->feed->n_unnamed, 0);
    rig.client = second;
    assert_int_equal(rig_lookup(FS_ROOT_ID, "file")->feed->n_unnamed, 2);
    const Fs__Feed *feed = follow(second);
    assert_true(!feed->is_reset && feed->n_changed == 1 && feed->changed[0] == FS_ROOT_ID);
    assert_true(feed->n_unnamed == 2 && feed->unnamed[0] == file && feed->unnamed[1] == other);

    rig.client = first;
    assert_int_equal(RIG_CALL(MOVE, Move, move, .inode = file, .ends_pass = true)->error, 0);
    assert_int_equal(rig_unlink(FS_ROOT_ID, "other", true)->error, ENOTDIR);
    assert_int_equal(poll_as(second)->feed->position, rig.feed_position);
    assert_int_equal(rig_undo("", since_ms, false)->n_changes, 1);
    feed = follow(second);
    assert_true(feed->n_unnamed == 1 && feed->unnamed[0] == file && feed->n_changed == 2);
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_sweep();
    assert_int_equal(follow(second)->changed[0], file);
    rig_take_over();
    assert_true(follow(second)->is_reset);
}

static void a_reader_that_is_far_behind_is_reset(void **)
{
    follow(first);
    for (uint32_t i = 0; i < FS_FEED_RESULT_MAX; i++)
        fs_feed_add(&rig.holder.feed, file, 0, first, false, false);
    assert_int_equal(poll_as(second)->feed->n_changed, FS_FEED_RESULT_MAX);
    fs_feed_add(&rig.holder.feed, file, 0, first, false, false);
    assert_true(poll_as(second)->feed->is_reset);
    while (rig.holder.feed.position < rig.feed_position + FS_FEED_ENTRIES)
        fs_feed_add(&rig.holder.feed, file, 0, first, false, false);
    assert_false(poll_as(first)->feed->is_reset);
    fs_feed_add(&rig.holder.feed, file, 0, first, false, false);
    assert_true(poll_as(first)->feed->is_reset);
    rig.feed_position = UINT64_MAX;
    assert_true(poll_as(first)->feed->is_reset);
}

/* ---- data versions ---- */

static void assert_data_version(bool is_kept, uint64_t *version)
{
    const Fs__Feed *feed = follow(second);
    size_t same_data_count = feed->changed_with_same_data + feed->unnamed_with_same_data;
    uint64_t earlier = *version;

    *version = rig_inode(file)->data_version;
    assert_int_equal(*version == earlier, is_kept);
    assert_int_equal(same_data_count, is_kept);
    rig.client = first;
}

static void only_the_content_changes_the_data_version(void **)
{
    Fs__Attributes *attributes = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE | FS_SET_MTIME, .mode = 0600);
    uint64_t version = 0;

    follow(second);
    rig.client = first;
    rig_write(file, 0, 100000, 1, 0);
    assert_data_version(false, &version);
    RIG_CALL(COMMIT, Commit, commit, .inode = file, .attributes = attributes);
    assert_data_version(true, &version);
    RIG_CALL(LINK, Link, link, .inode = file, .directory = FS_ROOT_ID, .name = rig_text("link"));
    assert_data_version(true, &version);
    rig_unlink(FS_ROOT_ID, "link", false);
    assert_data_version(true, &version);
    rig_rename(FS_ROOT_ID, "file", FS_ROOT_ID, "moved");
    assert_data_version(true, &version);
    assert_int_equal(rig_write(file, 50000, 10000, 1, 0)->inodes[0]->previous_data_version, version);
    assert_data_version(false, &version);
    RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 10, .length = 10);
    assert_data_version(false, &version);
    RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 200000);
    assert_data_version(false, &version);
    RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 0);
    RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 200000);
    assert_data_version(false, &version);
    assert_int_equal(rig_undo("moved", 0, false)->n_changes, 1); /* to the same size */
    assert_data_version(false, &version);
    rig_rename(FS_ROOT_ID, "moved", FS_ROOT_ID, "file");
    assert_data_version(true, &version);
    rig_take_over();
    assert_int_equal(rig_inode(file)->data_version, version);
}

/* That release raises the version, and keeps the fields that it does not know. */
static void a_change_by_an_older_holder_voids_the_data_version(void **)
{
    struct row_key k;
    struct bytes key = row_of_number(&k, FS_ROW_INODE, file);
    Fs__InodeRow *row;

    rig_rename(FS_ROOT_ID, "file", FS_ROOT_ID, "moved");
    assert_int_equal(fs_inode_decode(&rig.arena, (*rig_rows_of(FS_ROW_INODE, file).first)->value, &row), 0);
    assert_true(row->data_version != 0 && row->data_version < row->inode->version);
    row->inode->version++;
    free(memory_map_swap(key, memory_row_new(key, arena_pack(&rig.arena, &row->base))));
    assert_int_equal(rig_inode(file)->data_version, row->inode->version);
    rig_rename(FS_ROOT_ID, "moved", FS_ROOT_ID, "file");
    assert_int_equal(rig_inode(file)->data_version, row->inode->version);
}

/* ---- the order of waiters ----
 * The owners belong to the two clients in turn, and each has its number as the id of its waiter. */

#define UNLOCKED  FS__LOCK_TYPE__UNLOCKED
#define SHARED    FS__LOCK_TYPE__SHARED
#define EXCLUSIVE FS__LOCK_TYPE__EXCLUSIVE

static uint32_t set_flock(uint64_t owner, Fs__LockType type, Fs__Waiter *waiter)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = type, .is_flock = true, .owner = owner);

    rig.client = owner % 2 != 0 ? first : second;
    return RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = lock, .waiter = waiter)->error;
}

static uint32_t wait_for_flock(uint64_t owner, Fs__LockType type, uint32_t waited_ms)
{
    return set_flock(owner, type, FS_MESSAGE(Waiter, waiter, .id = owner, .waited_ms = waited_ms));
}

static void waiters_are_served_in_the_order_in_which_they_began(void **)
{
    assert_int_equal(wait_for_flock(1, EXCLUSIVE, 0), 0);
    assert_int_equal(wait_for_flock(3, EXCLUSIVE, 0), EAGAIN);
    assert_int_equal(wait_for_flock(4, EXCLUSIVE, 0), EAGAIN);
    assert_int_equal(wait_for_flock(2, EXCLUSIVE, UINT32_MAX), EAGAIN); /* it has waited at an earlier holder */
    for (uint64_t next = 2; next <= 4; next++) {
        assert_int_equal(set_flock(next - 1, UNLOCKED, NULL), 0);
        assert_int_equal(set_flock(1, SHARED, NULL), EAGAIN);
        for (uint64_t later = next + 1; later <= 4; later++)
            assert_int_equal(wait_for_flock(later, EXCLUSIVE, 0), EAGAIN);
        assert_int_equal(wait_for_flock(next, EXCLUSIVE, 0), 0);
    }
    assert_int_equal(rig.holder.lock_queue.count, 0);
}

static void a_waiter_that_gives_up_or_falls_silent_loses_its_turn(void **)
{
    assert_int_equal(set_flock(1, EXCLUSIVE, NULL), 0);
    assert_int_equal(wait_for_flock(2, EXCLUSIVE, 0), EAGAIN);
    RIG_CALL(TEST_LOCK, TestLock, test_lock, .waiter = FS_MESSAGE(Waiter, waiter, .id = 2, .gives_up = true));
    assert_int_equal(set_flock(1, UNLOCKED, NULL), 0);
    assert_int_equal(set_flock(1, EXCLUSIVE, NULL), 0);

    assert_int_equal(wait_for_flock(2, EXCLUSIVE, 0), EAGAIN);
    assert_int_equal(set_flock(1, UNLOCKED, NULL), 0);
    pass_time(FS_WAITER_SILENT_MS - 1);
    assert_int_equal(set_flock(1, EXCLUSIVE, NULL), EAGAIN);
    pass_time(1);
    assert_int_equal(set_flock(1, EXCLUSIVE, NULL), 0);
}

static void a_reader_yields_to_a_blocked_writer_for_a_limited_time(void **)
{
    assert_int_equal(set_flock(1, SHARED, NULL), 0);
    for (uint32_t ms = 0; ms < FS_WAITER_YIELD_MS; ms += 100) {
        assert_int_equal(wait_for_flock(2, EXCLUSIVE, ms), EAGAIN);
        assert_int_equal(wait_for_flock(3, SHARED, ms), EAGAIN);
        assert_int_equal(wait_for_flock(1, EXCLUSIVE, 0), 0); /* an owner converts its lock at once */
        assert_int_equal(wait_for_flock(1, SHARED, 0), 0);
        pass_time(100);
    }
    assert_int_equal(wait_for_flock(3, SHARED, FS_WAITER_YIELD_MS), 0);
    assert_int_equal(set_flock(4, SHARED, NULL), 0);
}

static void the_number_of_queued_waiters_is_limited(void **)
{
    assert_int_equal(set_flock(0, EXCLUSIVE, NULL), 0);
    for (uint64_t owner = 1; owner <= FS_WAITERS_MAX + 1; owner++)
        assert_int_equal(wait_for_flock(owner, EXCLUSIVE, 0), EAGAIN);
    assert_int_equal(rig.holder.lock_queue.count, FS_WAITERS_MAX);
}

/* ---- closes ---- */

static void close_flock(uint64_t owner, bool is_last)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .is_flock = true, .owner = owner);
    Fs__Closing *closing = FS_MESSAGE(Closing, closing, .n_owners = 1, .owners = &lock, .is_last = is_last);

    rig.client = owner % 2 != 0 ? first : second;
    assert_int_equal(RIG_CALL(TEST_LOCK, TestLock, test_lock, .inode = file, .closing = closing)->error, 0);
}

static uint64_t awaited_close(void)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = EXCLUSIVE, .is_flock = true, .owner = 100);

    rig.client = second;
    const Fs__Result *r = RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = lock);

    assert_int_equal(r->error, EAGAIN);
    return r->last_close;
}

static void a_close_ends_no_lock_and_counts_only_for_a_while(void **)
{
    close_flock(1, false); /* it has no lock */
    assert_int_equal(rig.holder.closing_locks.count, 0);
    assert_int_equal(set_flock(1, SHARED, NULL), 0);
    assert_int_equal(set_flock(3, SHARED, NULL), 0);
    close_flock(1, false);
    assert_int_equal(awaited_close(), 0); /* the other lock is held */
    close_flock(3, false);
    assert_int_equal(awaited_close(), 2);
    close_flock(1, true);
    close_flock(3, true);
    pass_time(FS_RELEASE_SILENT_MS - 1);
    assert_int_equal(awaited_close(), 2);
    pass_time(1);
    assert_int_equal(awaited_close(), 0);

    assert_int_equal(set_flock(3, UNLOCKED, NULL), 0);
    close_flock(1, false);
    close_flock(1, false);
    pass_time(FS_CLOSE_GRACE_MS - 1);
    assert_int_equal(awaited_close(), 4);
    pass_time(1);
    assert_int_equal(awaited_close(), 0);
    close_flock(1, false);
    assert_int_equal(set_flock(1, SHARED, NULL), 0);
    assert_int_equal(awaited_close(), 0);
}

static void the_lock_of_a_silent_client_does_not_hide_a_close(void **)
{
    assert_int_equal(set_flock(1, SHARED, NULL), 0);
    rig.client = rig_register(false);
    assert_int_equal(
        RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = FS_MESSAGE(Lock, lock, .type = SHARED, .is_flock = true))
            ->error,
        0);
    pass_time(FS_CLIENT_SILENT_MS);
    close_flock(1, false);
    assert_int_equal(awaited_close(), 1);
}

/* ---- databases ---- */

static void make_lock_file(const char *name, const char *beginning)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = (uint32_t)strlen(beginning), .data = rig_text(beginning));

    file = rig_make(FS_ROOT_ID, name, S_IFREG);
    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = file, .n_extents = 1, .extents = &extent)->error, 0);
}

static const Fs__Result *use_database(uint64_t client)
{
    rig.client = client;
    return RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = FS_MESSAGE(Lock, lock, .type = SHARED),
                    .waiter = FS_MESSAGE(Waiter, waiter, .id = 1));
}

static uint32_t claim_as(uint64_t client)
{
    rig.client = client;
    return RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .claims = true)->error;
}

static void check_claims(const char *database_name, const char *lock_name)
{
    uint64_t database = rig_make(FS_ROOT_ID, database_name, S_IFREG);

    make_lock_file(lock_name, "\xde\xc0\xef\xbe");
    assert_int_equal(use_database(first)->database, database);
    assert_int_equal(use_database(second)->database, database);
    assert_int_equal(claim_as(first), EBUSY);
    assert_int_equal(lock_as(second, UNLOCKED, 0, INT64_MAX), 0);
    assert_int_equal(claim_as(first), 0);
    assert_int_equal(lock_as(first, EXCLUSIVE, 77, 77), 0); /* as a reader does for its pid */
    rig_take_over();
    assert_int_equal(use_database(second)->error, EBUSY);
    assert_true(use_database(first)->is_for_one_mount);
    assert_int_equal(lock_as(first, UNLOCKED, 0, INT64_MAX), 0);
    assert_int_equal(use_database(first)->error, 0);
    assert_int_equal(use_database(second)->error, 0);
}

static void lmdb_has_many_readers_or_one_writer(void **)
{
    check_claims("data.mdb", "lock.mdb");
    check_claims("samples", "samples-lock");
}

/* As with MDB_WRITEMAP.  Returns the result of sharing the marker. */
static const Fs__Result *claim_while_opening(void)
{
    assert_int_equal(lock_as(first, EXCLUSIVE, 0, 0), 0);
    const Fs__Result *claimed = RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .claims = true);

    assert_int_equal(claimed->error, 0);
    assert_false(claimed->is_for_one_mount); /* its pages must still be written */
    assert_int_equal(lock_as(first, SHARED, 0, 0), 0);
    return use_database(first);
}

static void the_first_user_claims_before_it_shares_the_marker(void **)
{
    rig_make(FS_ROOT_ID, "data.mdb", S_IFREG);
    make_lock_file("lock.mdb", "\xde\xc0\xef\xbe");
    assert_true(claim_while_opening()->is_for_one_mount);
    assert_int_equal(use_database(second)->error, EBUSY);

    make_lock_file("file-lock", "12345\n");
    assert_false(claim_while_opening()->is_for_one_mount);
    assert_int_equal(use_database(second)->error, 0);
    assert_int_equal(claim_as(first), 0);
    assert_int_equal(use_database(second)->error, 0);
}

static void a_lock_file_of_another_program_needs_no_claim(void **)
{
    make_lock_file("file-lock", "12345\n");
    assert_int_equal(use_database(first)->database, 0);
    make_lock_file("..-lock", "\xde\xc0\xef\xbe");
    assert_int_equal(use_database(first)->error, 0);
}

/* As in two containers. */
static void readers_on_two_hosts_may_have_the_same_process_id(void **)
{
    make_lock_file("lock.mdb", "\xde\xc0\xef\xbe");
    assert_int_equal(lock_as(first, EXCLUSIVE, 77, 77), 0);
    assert_int_equal(lock_as(second, EXCLUSIVE, 77, 77), 0);
    assert_int_equal(lock_as(first, EXCLUSIVE, 0, 0), 0);
    assert_int_equal(lock_as(second, EXCLUSIVE, 0, 0), EAGAIN);

    make_lock_file("file-lock", "12345\n");
    assert_int_equal(lock_as(first, EXCLUSIVE, 77, 77), 0);
    assert_int_equal(lock_as(second, EXCLUSIVE, 77, 77), EAGAIN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_silent_client_loses_a_wanted_lock_after_a_minute),
        TEST(a_silent_client_stays_if_the_lock_has_another_conflict),
        TEST(any_client_expires_after_an_hour),
        TEST(a_takeover_and_a_stall_begin_the_times_again),
        TEST(short_stalls_are_no_silence),
        TEST(leaving_and_eviction_release_locks),
        TEST(ranges_are_joined_and_limited),
        TEST(waiters_are_served_in_the_order_in_which_they_began),
        TEST(a_waiter_that_gives_up_or_falls_silent_loses_its_turn),
        TEST(a_reader_yields_to_a_blocked_writer_for_a_limited_time),
        TEST(the_number_of_queued_waiters_is_limited),
        TEST(the_number_of_clients_is_limited),
        TEST(a_client_that_has_left_takes_no_memory),
        TEST(a_program_that_is_too_old_gets_the_reason),
        TEST(the_release_of_a_mount_is_stored),
        TEST(the_feed_has_the_changes_of_others),
        TEST(a_reader_that_is_far_behind_is_reset),
        TEST(only_the_content_changes_the_data_version),
        TEST(a_change_by_an_older_holder_voids_the_data_version),
        TEST(a_close_ends_no_lock_and_counts_only_for_a_while),
        TEST(the_lock_of_a_silent_client_does_not_hide_a_close),
        TEST(lmdb_has_many_readers_or_one_writer),
        TEST(the_first_user_claims_before_it_shares_the_marker),
        TEST(a_lock_file_of_another_program_needs_no_claim),
        TEST(readers_on_two_hosts_may_have_the_same_process_id),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
