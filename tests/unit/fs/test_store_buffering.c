/* Exclusive leases and their periods: who gets them, who waits for them and for how long, and what they keep free. */
#include "tests/unit/bench/unit.h"

#include <inttypes.h>

#include "gateway/fs/base/reservations.h"
#include "gateway/fs/store/backlog_room.h"
#include "tests/support/fs_batch_rig.h"

#define TERM_MS  (FS_LEASE_MS + FS_LEASE_MARGIN_MS)
#define QUIET_MS 2000u
#define STEP_MS  500u
#define MIB      (UINT64_C(1) << 20)

static struct rig_mount a, b; /* the first buffers */
static uint64_t directory, other_directory, file;

static Fs__Result *poll_as(struct rig_mount *m)
{
    return RIG_CALL_AS(m, POLL, Poll, poll, .census = 0);
}

static void run_job(void)
{
    rig_pass(FS_JOB_SPACE);
    fs_periods_note_commit(&rig.holder.periods);
}

/* Meanwhile the holder runs, and `heard` polls unless it is NULL. */
static void pass(uint64_t ms, struct rig_mount *heard)
{
    for (uint64_t end_ms = rig.now_ms + ms; rig.now_ms < end_ms;) {
        rig.now_ms += min_u64(STEP_MS, end_ms - rig.now_ms);
        run_job();
        if (heard != NULL)
            poll_as(heard);
    }
}

static uint32_t lookup_as(struct rig_mount *m, uint64_t parent, const char *name)
{
    return RIG_CALL_AS(m, LOOKUP, Lookup, lookup, .directory = parent, .name = rig_text(name))->error;
}

static Fs__Result *create_as(struct rig_mount *m, uint64_t parent, const char *name, uint32_t type)
{
    return RIG_CALL_AS(m, CREATE, Create, create, .directory = parent, .name = rig_text(name), .mode = type);
}

static Fs__Result *ask(struct rig_mount *m, uint64_t id, bool wants_exclusive)
{
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id));

    call->directory_request = FS_MESSAGE(DirectoryRequest, directory_request, .directory = id, .wants_exclusive = wants_exclusive);
    return rig_call_as(m, call);
}

static bool grants(const Fs__Result *r, uint64_t id)
{
    for (size_t i = 0; r->buffering != NULL && i < r->buffering->n_directories; i++)
        if (r->buffering->directories[i] == id)
            return true;
    return false;
}

/* Whether a change in the directory makes a lease on it exclusive. */
static bool take(struct rig_mount *m, uint64_t id)
{
    static uint32_t number;

    ask(m, id, false);
    return grants(create_as(m, id, arena_printf(&rig.arena, "n%u", number++), S_IFREG), id);
}

static void give_back(struct rig_mount *m, uint64_t id)
{
    const Fs__Result *r = RIG_CALL_AS(m, WATCH_LEASES, WatchLeases, watch_leases, .number = 0);

    assert_true(r->n_lease_notices != 0);
    const Fs__LeaseNotice *notice = r->lease_notices[r->n_lease_notices - 1];

    assert_int_equal(notice->directory, id);
    RIG_CALL_AS(m, RETURN_LEASE, ReturnLease, return_lease, .feed_id = notice->feed_id, .number = notice->number, .directory = id);
}

static bool is_recalled(struct rig_mount *m)
{
    return poll_as(m)->feed->recalled_period >= m->period;
}

static void end_period(struct rig_mount *m)
{
    assert_int_equal(rig_send_batch(m, true)->error, 0);
    assert_int_equal(m->count, 0);
}

static void set_quota(uint64_t subvolume, uint64_t bytes, uint64_t files)
{
    const Fs__Result *r = RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = subvolume, .sets_bytes = true, .bytes = bytes,
                                   .sets_files = true, .files = files);

    assert_int_equal(r->error, 0);
}

/* Returns the id of a new subvolume, in whose root the mount has an exclusive lease. */
static uint64_t add_tenant(struct rig_mount *m, const char *name)
{
    uint64_t id = rig_subvolume(name, 0, 0);

    rig_mount(m, id, true);
    pass(QUIET_MS, &a);
    assert_true(take(m, id));
    return id;
}

static int set_up(void **)
{
    rig_start();
    directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    other_directory = rig_make(FS_ROOT_ID, "e", S_IFDIR);
    file = rig_make(directory, "f", S_IFREG);
    rig_mount(&a, 0, true);
    rig_mount(&b, 0, false);
    pass(QUIET_MS, NULL);
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    reservations_free(rig.store.reservations);
    rig_stop();
    return 0;
}

/* ---- granting ---- */

static void a_change_or_a_new_directory_makes_a_lease_exclusive(void **)
{
    assert_null(create_as(&a, directory, "without a lease", S_IFREG)->buffering);
    const Fs__Result *made = create_as(&a, directory, "sub", S_IFDIR);

    assert_true(grants(made, made->inodes[0]->id) && !grants(made, directory));
    assert_true(made->buffering->n_ids == 1 && made->buffering->ids[0]->count > FS_BACKLOG_CHANGES_MAX);
    assert_true(take(&a, directory));
    assert_false(take(&b, other_directory));
}

static void none_is_granted_while_another_kernel_may_have_a_name(void **)
{
    assert_true(RIG_CALL_AS(&b, LOOKUP, Lookup, lookup, .directory = directory, .name = rig_text("f"))->inodes[0]->lease_ms != 0);
    assert_false(take(&a, directory));
    pass(TERM_MS, NULL);
    assert_true(take(&a, directory));

    ask(&b, other_directory, false);
    assert_false(take(&a, other_directory));
    give_back(&b, other_directory);
    assert_false(take(&a, other_directory));
    pass(TERM_MS, &a);
    assert_true(take(&a, other_directory));
}

static void a_read_in_an_open_period_clears_the_way(void **)
{
    ask(&b, directory, false);
    assert_false(grants(ask(&a, other_directory, true), other_directory));
    assert_non_null(rig_send_batch(&a, false)->buffering);
    assert_true(grants(ask(&a, other_directory, true), other_directory));
    assert_int_equal(ask(&a, directory, true)->error, FS_LEASED);
    give_back(&b, directory);
    assert_true(grants(ask(&a, directory, true), directory));
    assert_int_equal(lookup_as(&b, directory, "f"), FS_LEASED);
}

/* Each recall ends the period, and the lease of a lookup ends before the next, so only the pause keeps the directory shared. */
static void a_directory_that_another_host_polls_stays_shared_for_longer_each_time(void **)
{
    uint32_t recalls = 0;

    for (uint32_t ms = 0; ms < 60000; ms += QUIET_MS) {
        take(&a, directory);
        if (lookup_as(&b, directory, "awaited") == FS_LEASED) {
            end_period(&a);
            recalls++;
        }
        pass(QUIET_MS, &a);
    }
    assert_in_range(recalls, 2, 6);
}

static void a_change_that_arrives_after_its_period_does_not_open_it_again(void **)
{
    assert_true(take(&a, directory));
    end_period(&a);
    a.period--;
    assert_false(take(&a, directory));
    assert_int_equal(lookup_as(&b, directory, "none"), ENOENT);
}

/* ---- waiting ---- */

static void every_use_by_another_client_waits_for_the_return(void **)
{
    assert_int_equal(RIG_CALL(LINK, Link, link, .inode = file, .directory = other_directory, .name = rig_text("link"))->error, 0);
    assert_int_equal(RIG_CALL(LINK, Link, link, .inode = file, .directory = directory, .name = rig_text("last"))->error, 0);
    pass(QUIET_MS, NULL);
    assert_true(take(&a, directory));
    rig_buffer_create(&a, directory, "new", S_IFREG);
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED);
    const Fs__Result *results[] = {
        RIG_CALL_AS(&b, LOOKUP, Lookup, lookup, .directory = directory, .name = rig_text("new")),
        RIG_CALL_AS(&b, LOOKUP, Lookup, lookup, .directory = FS_ROOT_ID, .name = rig_text("d")),
        RIG_CALL_AS(&b, GET_INODE, GetInode, get_inode, .inode = file),
        RIG_CALL_AS(&b, LIST, List, list, .directory = directory),
        RIG_CALL_AS(&b, LIST, List, list, .directory = other_directory, .wants_inodes = true),
        RIG_CALL_AS(&b, GET_XATTR, GetXattr, get_xattr, .inode = file),
        RIG_CALL_AS(&b, SET_LOCK, SetLock, set_lock, .inode = file, .lock = lock),
        RIG_CALL_AS(&b, UNLINK, Unlink, unlink, .directory = directory, .name = rig_text("new")),
        RIG_CALL_AS(&b, UNLINK, Unlink, unlink, .directory = FS_ROOT_ID, .name = rig_text("d"), .is_directory = true),
        create_as(&b, directory, "f", S_IFREG),
        ask(&b, directory, false),
    };

    for (size_t i = 0; i < ARRAY_LEN(results); i++)
        assert_true(results[i]->error == FS_LEASED && results[i]->wait_ms != 0 && results[i]->directory_lease == NULL);
    assert_int_equal(lookup_as(&b, other_directory, "none"), ENOENT);
    assert_int_equal(lookup_as(&a, directory, "f"), 0);
    assert_int_equal(rig_send_batch(&a, false)->error, 0);
    assert_int_equal(lookup_as(&b, directory, "new"), FS_LEASED);
    give_back(&a, directory);
    assert_int_equal(lookup_as(&b, directory, "new"), 0);
}

static void a_sender_that_does_not_know_leases_repeats_its_read(void **)
{
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = file));
    Fs__Result *unused;

    assert_true(take(&a, directory));
    assert_int_equal(rig_send(rig_serve, rig_encode(call), &unused), DFS_ESTALE);
}

static void the_end_of_a_period_leaves_shared_leases(void **)
{
    assert_true(take(&a, directory));
    end_period(&a);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
    assert_int_equal(create_as(&b, directory, "g", S_IFREG)->error, FS_LEASED);
}

static void a_directory_of_the_last_batch_gets_a_shared_lease(void **)
{
    assert_true(take(&a, directory));
    poll_as(&a);
    uint64_t made = rig_buffer_create(&a, directory, "made", S_IFDIR)->inode;

    rig_buffer_create(&a, made, "f", S_IFREG);
    end_period(&a);
    assert_int_equal(lookup_as(&b, made, "f"), 0);
    assert_int_equal(RIG_CALL_AS(&b, UNLINK, Unlink, unlink, .directory = made, .name = rig_text("f"))->error, FS_LEASED);
    give_back(&a, made);
    assert_int_equal(RIG_CALL_AS(&b, UNLINK, Unlink, unlink, .directory = made, .name = rig_text("f"))->error, 0);
}

static int serve_and_discard(void *request, struct map_txn *t)
{
    assert_int_equal(rig_serve(request, t), 0);
    return DFS_ECANCELLED;
}

/* The map discards a transaction that it throttles, and runs it again later. */
static void a_batch_that_is_discarded_ends_no_period(void **)
{
    Fs__Result *unused;

    assert_true(take(&a, directory));
    rig_buffer_create(&a, directory, "new", S_IFREG);
    Fs__Call *call = FS_CALL(BATCH, batch, FS_MESSAGE(Batch, batch, .calls = a.backlog, .n_calls = 1, .ends_period = true));

    call->period = a.period;
    rig.client = a.client;
    assert_int_equal(rig_send(serve_and_discard, rig_encode(call), &unused), DFS_ECANCELLED);
    assert_int_equal(lookup_as(&b, directory, "new"), FS_LEASED);
}

static void a_dead_mount_delays_others_once_and_only_where_it_was_changing(void **)
{
    ask(&a, FS_ROOT_ID, false);
    assert_true(take(&a, directory));
    const uint64_t made = rig_buffer_create(&a, directory, "made", S_IFDIR)->inode;

    assert_int_equal(rig_send_batch(&a, false)->error, 0);
    assert_int_equal(create_as(&b, FS_ROOT_ID, "g", S_IFREG)->error, FS_LEASED);
    pass(TERM_MS, NULL);
    assert_int_equal(create_as(&b, FS_ROOT_ID, "g", S_IFREG)->error, 0);
    pass(FS_BUFFERING_SILENCE_MS - TERM_MS - 1, NULL);
    assert_int_equal(lookup_as(&b, other_directory, "none"), ENOENT);
    assert_int_equal(lookup_as(&b, made, "none"), FS_LEASED);
    pass(1, NULL);
    assert_int_equal(lookup_as(&b, made, "none"), ENOENT);
    assert_int_equal(create_as(&b, directory, "g", S_IFREG)->error, 0);
    rig_pass(FS_JOB_CLIENTS);
    rig_take_over();
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
    assert_true(is_recalled(&a));
}

static void a_mount_that_is_heard_keeps_a_recalled_lease_for_a_limited_time(void **)
{
    assert_true(take(&a, directory));
    pass(2 * FS_BUFFERING_RECALL_MS, &a);
    assert_int_equal(lookup_as(&b, directory, "f"), FS_LEASED);
    pass(FS_BUFFERING_RECALL_MS - 1, &a);
    assert_false(poll_as(&a)->feed->renews_leases);
    assert_int_equal(lookup_as(&b, directory, "f"), FS_LEASED);
    pass(1, &a);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
    assert_true(is_recalled(&a));
}

static void a_stall_of_the_holder_is_no_silence(void **)
{
    assert_true(take(&a, directory));
    rig.now_ms += 2 * FS_BUFFERING_SILENCE_MS;
    assert_int_equal(lookup_as(&b, directory, "f"), FS_LEASED);
    pass(FS_BUFFERING_SILENCE_MS / 2, NULL);
    assert_int_equal(lookup_as(&b, directory, "f"), FS_LEASED);
    pass(FS_BUFFERING_SILENCE_MS / 2, NULL);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
}

/* Either the holder's job stalls too, or it runs and finds changes that are stuck. */
static void hear_during_outages(uint64_t ms)
{
    for (uint64_t end_ms = rig.now_ms + ms; rig.now_ms < end_ms; rig.now_ms += STEP_MS)
        poll_as(&a);
    memory_map.delays_changes = true;
    pass(ms, &a);
    memory_map.delays_changes = false;
}

static void a_recall_counts_only_while_the_holder_can_commit(void **)
{
    for (int is_new_holder = 0; is_new_holder <= 1; is_new_holder++) {
        const uint64_t id = is_new_holder ? other_directory : directory;

        assert_true(take(&a, id));
        if (is_new_holder)
            rig_take_over();
        assert_int_equal(lookup_as(&b, id, "none"), FS_LEASED);
        hear_during_outages(2 * FS_BUFFERING_RECALL_MS);
        const Fs__Result *waiting = ask(&b, id, false);

        assert_true(waiting->error == FS_LEASED && waiting->wait_ms >= 100);
        pass(FS_BUFFERING_RECALL_MS - 3000, &a);
        assert_int_equal(lookup_as(&b, id, "none"), FS_LEASED);
        pass(3000, &a);
        assert_int_equal(lookup_as(&b, id, "none"), ENOENT);
        assert_int_equal(rig.store.leases.overdue_lapses, 1 + is_new_holder);
        end_period(&a);
        pass(QUIET_MS, &a);
    }
}

static void a_dead_mount_lapses_although_a_change_is_stuck(void **)
{
    assert_true(take(&a, directory));
    memory_map.delays_changes = true;
    pass(FS_BUFFERING_SILENCE_MS, NULL);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
}

static void a_walk_recalls_the_period_but_a_path_does_not(void **)
{
    uint64_t made[20];

    assert_true(take(&a, directory));
    for (size_t i = 0; i < ARRAY_LEN(made); i++)
        made[i] = rig_buffer_create(&a, directory, arena_printf(&rig.arena, "%zu", i), S_IFDIR)->inode;
    assert_int_equal(rig_send_batch(&a, false)->error, 0);
    for (size_t i = 0; i < 4; i++) {
        assert_false(is_recalled(&a));
        assert_int_equal(lookup_as(&b, made[i], "none"), FS_LEASED);
        assert_int_equal(lookup_as(&b, made[i], "none"), FS_LEASED);
        give_back(&a, made[i]);
    }
    assert_true(is_recalled(&a));
    assert_int_equal(lookup_as(&b, made[4], "none"), FS_LEASED);
    end_period(&a);
    for (size_t i = 0; i < ARRAY_LEN(made); i++)
        assert_int_equal(lookup_as(&b, made[i], "none"), ENOENT);
    assert_true(take(&a, directory));
    assert_int_equal(lookup_as(&b, made[5], "none"), ENOENT);
}

static void eviction_and_the_removal_of_a_key_end_the_wait_and_the_backlog(void **)
{
    struct rig_mount tenant;
    uint64_t subvolume = add_tenant(&tenant, "t");

    assert_true(take(&a, directory));
    rig_buffer_create(&a, directory, "new", S_IFREG);
    assert_true(RIG_CALL(EVICT, Evict, evict, .client = a.client)->wait_ms != 0);
    assert_int_equal(rig_send_batch(&a, false)->error, FS_CLIENT_EXPIRED);
    assert_int_equal(lookup_as(&b, directory, "new"), ENOENT);
    assert_int_equal(lookup_as(&b, subvolume, "none"), FS_LEASED);
    assert_true(RIG_CALL(REMOVE_KEY, RemoveKey, remove_key, .id = tenant.key)->wait_ms != 0);
    assert_int_equal(lookup_as(&b, subvolume, "none"), ENOENT);
    assert_int_equal(rig.holder.periods.count, 0);
}

/* ---- a new holder ---- */

static void a_new_holder_waits_for_the_backlogs_of_a_subvolume(void **)
{
    struct rig_mount tenant, second;
    uint64_t subvolume = add_tenant(&tenant, "t");

    rig_mount(&second, 0, true);
    assert_true(take(&a, directory) && take(&second, other_directory));
    rig_buffer_create(&a, directory, "new", S_IFREG);
    rig_buffer_create(&second, other_directory, "new", S_IFREG);
    end_period(&tenant);
    rig_take_over();
    assert_int_equal(lookup_as(&b, directory, "new"), FS_LEASED);
    assert_int_equal(lookup_as(&b, FS_ROOT_ID, "t"), 0);
    assert_int_equal(lookup_as(&tenant, subvolume, "none"), ENOENT);
    assert_true(is_recalled(&a));
    end_period(&a);
    assert_int_equal(lookup_as(&b, other_directory, "new"), FS_LEASED);
    end_period(&second);
    assert_int_equal(lookup_as(&b, directory, "new"), 0);
}

static void it_waits_for_a_limited_time(void **)
{
    assert_true(take(&a, directory));
    rig_take_over();
    run_job();
    pass(FS_BUFFERING_RECALL_MS - 1, &a);
    assert_int_equal(lookup_as(&b, directory, "f"), FS_LEASED);
    pass(1, &a);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
    rig_take_over();
    run_job();
    pass(FS_BUFFERING_SILENCE_MS, NULL);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
}

/* ---- quotas, space and limits ---- */

static uint32_t write_as(struct rig_mount *m, uint64_t id, uint64_t offset, uint32_t bytes)
{
    Fs__Needle *needle = rig_needle(bytes);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .offset = offset, .length = bytes, .needle = 1);

    return RIG_CALL_AS(m, COMMIT, Commit, commit, .inode = id, .needles = &needle, .n_needles = 1, .extents = &extent,
                       .n_extents = 1)
        ->error;
}

static void no_lease_is_exclusive_near_a_quota(void **)
{
    struct rig_mount second;

    rig_mount(&second, 0, true);
    set_quota(0, FS_BUFFERING_MARGIN_BYTES - 1, 0);
    assert_false(take(&a, directory));
    set_quota(0, 0, FS_BUFFERING_MARGIN_FILES);
    assert_false(take(&a, directory));
    set_quota(0, FS_BUFFERING_MARGIN_BYTES + FS_BACKLOG_BYTES_MAX - 1, 0);
    assert_true(take(&a, directory));
    assert_false(take(&second, other_directory));
    assert_false(is_recalled(&a));
    set_quota(0, FS_BUFFERING_MARGIN_BYTES - 1, 0);
    assert_true(is_recalled(&a));
}

/* Returns the id of a file with which another client has used all of a quota but the room for one backlog. */
static uint64_t fill_quota(void)
{
    const uint64_t quota_bytes = FS_BUFFERING_MARGIN_BYTES + FS_BACKLOG_BYTES_MAX;
    uint64_t large = rig_make(other_directory, "large", S_IFREG);

    set_quota(0, quota_bytes, 0);
    assert_true(take(&a, directory));
    for (uint64_t offset = 0; offset < quota_bytes - FS_BACKLOG_BYTES_MAX; offset += FS_NEEDLE_BYTES)
        assert_int_equal(write_as(&b, large, offset, FS_NEEDLE_BYTES), 0);
    rig_buffer_write(&a, rig_buffer_create(&a, directory, "new", S_IFREG), 0, BYTES_LIT("data"));
    return large;
}

static void others_wait_for_a_backlog_before_they_reach_the_exact_quota(void **)
{
    uint64_t large = fill_quota();

    assert_int_equal(write_as(&b, large, 100 * MIB, 1), FS_LEASED);
    assert_true(is_recalled(&a));
    end_period(&a);
    assert_int_equal(write_as(&b, large, 100 * MIB, FS_BACKLOG_BYTES_MAX - 4), 0);
    assert_int_equal(write_as(&b, large, 200 * MIB, 1), EDQUOT);
}

static void the_backlog_of_a_silent_mount_keeps_its_room(void **)
{
    uint64_t large = fill_quota();

    pass(FS_BUFFERING_SILENCE_MS, NULL);
    assert_int_equal(write_as(&b, large, 100 * MIB, 1), EDQUOT);
    end_period(&a);
    assert_int_equal(write_as(&b, large, 100 * MIB, 1), 0);
}

static void an_open_file_without_a_name_does_not_take_that_room(void **)
{
    uint64_t large = fill_quota();

    assert_int_equal(RIG_CALL_AS(&b, UNLINK, Unlink, unlink, .directory = other_directory, .name = rig_text("large"))->error, 0);
    assert_int_equal(RIG_CALL_AS(&b, POLL, Poll, poll, .unnamed_inodes = &large, .n_unnamed_inodes = 1)->error, 0);
    assert_int_equal(write_as(&b, large, 100 * MIB, 1), FS_LEASED);
}

static void the_quota_of_a_subvolume_concerns_only_its_mounts(void **)
{
    struct rig_mount tenant;
    uint64_t subvolume = add_tenant(&tenant, "t");

    assert_true(take(&a, directory));
    set_quota(subvolume, MIB, 0);
    assert_true(is_recalled(&tenant));
    assert_false(is_recalled(&a));
    end_period(&tenant);
    assert_false(take(&a, subvolume));
    assert_false(take(&a, FS_ROOT_ID));
}

static void no_lowered_quota_rejects_a_backlog(void **)
{
    static const struct {
        bool is_of_subvolume, is_late;
        uint64_t bytes, files;
    } cases[] = {{false, false, 1, 0}, {false, true, 0, 1}, {true, true, 1, 0}, {true, false, 0, 1}};

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct rig_mount tenant;
        uint64_t subvolume = add_tenant(&tenant, arena_printf(&rig.arena, "t%zu", i));
        uint64_t account = cases[i].is_of_subvolume ? subvolume : 0;

        rig_buffer_write(&tenant, rig_buffer_create(&tenant, subvolume, "new", S_IFREG), 0, BYTES_LIT("data"));
        set_quota(account, cases[i].bytes, cases[i].files);
        pass(cases[i].is_late ? FS_BUFFERING_SILENCE_MS : 0, NULL);
        end_period(&tenant);
        pass(TERM_MS, NULL);
        const Fs__Inode *made = rig_lookup(subvolume, "new")->inodes[0];

        assert_int_equal(made->size, 4);
        if (cases[i].bytes != 0)
            assert_int_equal(rig_write(made->id, MIB, 1, 1, 0)->error, EDQUOT);
        else
            assert_int_equal(create_as(&tenant, subvolume, "further", S_IFREG)->error, EDQUOT);
        set_quota(account, 0, 0);
    }
}

static void a_client_that_ignores_the_recall_cannot_pass_a_quota_by_much(void **)
{
    Fs__Expectation *expected = rig_expect(file, rig_inode(file)->version);
    uint32_t needles = 0, files = 0;

    assert_true(take(&a, directory));
    set_quota(0, 1, 0);
    for (; needles < 100; needles++) {
        Fs__Needle *needle = rig_needle(MIB);
        Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = MIB, .needle = 1, .appends = true);
        Fs__Commit *commit =
            FS_MESSAGE(Commit, commit, .inode = file, .needles = &needle, .n_needles = 1, .extents = &extent, .n_extents = 1);

        rig_buffer(&a, FS_CALL(COMMIT, commit, commit), expected);
        if (rig_send_batch(&a, false)->error == EDQUOT)
            break;
    }
    assert_in_range(needles * MIB, FS_BACKLOG_BYTES_MAX, 2 * FS_BACKLOG_BYTES_MAX);
    a.count = 0;
    end_period(&a);
    set_quota(0, 0, 0);
    assert_true(take(&a, directory));
    set_quota(0, 0, 1);
    for (uint32_t error = 0; error == 0 && files < 4 * FS_BACKLOG_CHANGES_MAX; files -= (uint32_t)a.count * (error != 0)) {
        for (; a.count < FS_BATCH_CALLS_MAX; files++)
            rig_buffer_create(&a, directory, arena_printf(&rig.arena, "f%u", files), S_IFREG);
        error = rig_send_batch(&a, false)->error;
    }
    assert_in_range(files, FS_BACKLOG_CHANGES_MAX, 2 * FS_BACKLOG_CHANGES_MAX + FS_BATCH_CALLS_MAX);
}

static void a_full_store_takes_the_largest_buffered_commit(void **)
{
    static const char block[FS_COMMIT_DATA_MAX / FS_COMMIT_EXTENTS_MAX];
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = sizeof block, .appends = true);
    Fs__Extent *extents[FS_COMMIT_EXTENTS_MAX];

    assert_true(take(&a, directory));
    Fs__Expectation *made = rig_buffer_create(&a, directory, "new", S_IFREG);
    Fs__Commit *commit =
        FS_MESSAGE(Commit, commit, .inode = made->inode, .extents = extents, .n_extents = ARRAY_LEN(extents), .defers = true);

    extent->data = fs_binary(bytes_of(block, sizeof block));
    for (size_t i = 0; i < ARRAY_LEN(extents); i++)
        extents[i] = extent;
    rig_buffer(&a, FS_CALL(COMMIT, commit, commit), made);
    memory_map.is_full = true;
    assert_int_equal(rig_send_batch(&a, false)->applied, 1);
    end_period(&a);
    assert_int_equal(rig_inode(made->inode)->size, FS_COMMIT_DATA_MAX);
}

static void a_backlog_may_use_the_reserve_but_not_for_ever(void **)
{
    static const char block[FS_INLINE_BYTES];
    uint64_t stored_bytes = 0;

    assert_true(take(&a, directory));
    memory_map.is_full = true;
    Fs__Expectation *made = rig_buffer_create(&a, directory, "new", S_IFREG);

    assert_int_equal(rig_send_batch(&a, false)->feed->recalled_period, a.period);
    for (; stored_bytes < 4 * (uint64_t)FS_BACKLOG_BYTES_MAX; stored_bytes += sizeof block) {
        rig_buffer_write(&a, made, stored_bytes, bytes_of(block, sizeof block));
        if (rig_send_batch(&a, false)->error != 0)
            break;
    }
    assert_in_range(stored_bytes, FS_BACKLOG_BYTES_MAX, 2 * FS_BACKLOG_BYTES_MAX);
    a.count = 0;
    end_period(&a);
    const Fs__Result *refusal = rig_send_batch(&a, false);

    assert_true(refusal->buffering == NULL && refusal->feed->recalled_period == a.period);
}

static void a_limited_mount_buffers_two_seconds_and_stops_at_its_limit(void **)
{
    static const char block[FS_INLINE_BYTES];
    struct rig_mount tenant;
    uint64_t subvolume = add_tenant(&tenant, "t");

    assert_int_equal(reservations_new(&rig.store.reservations), 0);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = subvolume, .sets_rate = true, .rate_bytes = 100000, .sets_iops = true,
             .iops = 50);
    const Fs__Buffering *limits = rig_send_batch(&tenant, false)->buffering;

    assert_true(limits->max_bytes == 200000 && limits->max_changes == 100);
    Fs__Expectation *made = rig_buffer_create(&tenant, subvolume, "new", S_IFREG);

    for (uint32_t offset = 0; offset + sizeof block <= limits->max_bytes; offset += sizeof block)
        rig_buffer_write(&tenant, made, offset, bytes_of(block, sizeof block));
    assert_int_equal(rig_send_batch(&tenant, false)->error, 0);
    assert_true(tenant.count == 0 && is_recalled(&tenant));
    end_period(&tenant);
    assert_false(take(&tenant, subvolume));
    pass(3000, &tenant);
    assert_true(take(&tenant, subvolume));
}

static void a_backlog_may_exceed_the_limit_but_not_for_ever(void **)
{
    static const char block[FS_INLINE_BYTES];
    struct rig_mount tenant;
    uint64_t subvolume = add_tenant(&tenant, "t");
    uint64_t stored_bytes = 0;
    uint32_t error = 0;

    assert_int_equal(reservations_new(&rig.store.reservations), 0);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = subvolume, .sets_rate = true, .rate_bytes = 1000);
    assert_non_null(rig_send_batch(&tenant, false)->buffering);
    Fs__Expectation *made = rig_buffer_create(&tenant, subvolume, "new", S_IFREG);

    for (; error == 0 && stored_bytes < 4 * (uint64_t)FS_BACKLOG_BYTES_MAX; stored_bytes += sizeof block) {
        rig_buffer_write(&tenant, made, stored_bytes, bytes_of(block, sizeof block));
        error = rig_send_batch(&tenant, false)->error;
    }
    assert_int_equal(error, FS_LIMITED);
    assert_in_range(stored_bytes, FS_BACKLOG_BYTES_MAX, 2 * FS_BACKLOG_BYTES_MAX);
    tenant.period++;
    assert_int_equal(rig_send_batch(&tenant, false)->error, FS_LIMITED);
    tenant.count = 0;
    assert_null(rig_send_batch(&tenant, false)->buffering);
}

/* ---- snapshots, backups and undo ---- */

static bool admits_pin(const char *name)
{
    return fs_store_service.admits_pin(&rig.holder, name);
}

static void a_snapshot_waits_for_the_periods_of_its_own_scope(void **)
{
    struct rig_mount tenant;
    uint64_t subvolume = add_tenant(&tenant, "t");
    const char *name = arena_printf(&rig.arena, "monday+%" PRIu64, subvolume);

    assert_true(take(&a, directory));
    assert_false(admits_pin(name));
    assert_true(is_recalled(&tenant) && !is_recalled(&a));
    end_period(&tenant);
    assert_false(take(&tenant, subvolume));
    assert_false(admits_pin(name)); /* the batch may not be durable */
    run_job();
    assert_true(admits_pin(name));
    assert_true(take(&tenant, subvolume));
    assert_false(admits_pin("all"));
    assert_true(is_recalled(&tenant) && is_recalled(&a));
    pass(FS_BUFFERING_SILENCE_MS, NULL);
    assert_true(admits_pin("all"));
}

static void a_snapshot_waits_until_a_new_holder_knows_the_periods(void **)
{
    assert_true(take(&a, directory));
    rig_take_over();
    rig.now_ms += 2 * FS_BUFFERING_RECALL_MS;
    assert_true(!admits_pin("all") && admits_pin("backup:1"));
    run_job();
    assert_false(admits_pin("all"));
    end_period(&a);
    run_job();
    assert_true(admits_pin("all"));
}

static void a_backup_waits_for_a_second(void **)
{
    assert_true(admits_pin("backup:1"));
    assert_true(take(&a, directory));
    assert_false(admits_pin("backup:2"));
    assert_true(is_recalled(&a));
    pass(FS_BACKUP_WAIT_MS - 1, &a);
    assert_false(admits_pin("backup:2"));
    pass(1, &a);
    assert_true(admits_pin("backup:2"));
}

static void an_undo_waits_for_the_periods_of_its_own_scope(void **)
{
    struct rig_mount tenant;
    Fs__Result *unused;

    add_tenant(&tenant, "t");
    Fs__Expectation *expected = rig_expect(file, rig_inode(file)->version);

    assert_true(take(&a, directory));
    rig_buffer_unlink(&a, directory, "f", expected, false);
    Fs__Call *undo = FS_CALL(UNDO, undo, FS_MESSAGE(Undo, undo, .path = rig_text("d/f")));

    assert_int_equal(rig_send(rig_serve, rig_encode(undo), &unused), DFS_ESTALE);
    assert_true(is_recalled(&a) && !is_recalled(&tenant));
    end_period(&a);
    pass(TERM_MS, NULL);
    assert_int_equal(rig_undo("d/f", 0, false)->n_changes, 1);
    assert_int_equal(lookup_as(&b, directory, "f"), 0);
}

/* Also where the command has chosen the time at which the search for a single file begins. */
static void the_undo_of_a_user_is_told_to_wait(void **)
{
    Fs__Viewpoint *viewpoint = FS_MESSAGE(Viewpoint, viewpoint, .directory = FS_ROOT_ID);
    Fs__Position *positions[] = {NULL, FS_MESSAGE(Position, position, .time_ms = 1, .until_ms = INT64_MAX)};

    assert_true(take(&a, directory));
    for (size_t i = 0; i < ARRAY_LEN(positions); i++) {
        Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = rig_text("d/f"), .viewpoint = viewpoint, .position = positions[i]);
        Fs__Call *call = FS_CALL(USER_UNDO, user_undo, undo);
        Fs__Result *result;

        call->file_system = rig.system;
        call->uses_leases = true;
        assert_int_equal(rig_send(rig_serve, arena_pack(&rig.arena, &call->base), &result), 0);
        assert_int_equal(result->error, FS_LEASED);
    }
}

/* ---- bounds ---- */

static void a_mount_with_too_many_leases_is_recalled_and_stays_protected(void **)
{
    struct fs_txn t = {.holder = &rig.holder, .client = a.client, .call = FS_MESSAGE(Call, call, .client = a.client)};

    assert_true(take(&a, directory));
    for (uint64_t number = 100000; number < 100000 + 2 * FS_CLIENT_DIRECTORIES_MAX; number++)
        (void)fs_directory_grant(&t, number << FS_TAG_BITS, 0);
    const uint64_t made = rig_buffer_create(&a, directory, "made", S_IFDIR)->inode;

    pass(TERM_MS, &a);
    assert_int_equal(rig_send_batch(&a, false)->feed->recalled_period, a.period);
    assert_true(rig.holder.directories.by_pair.count <= FS_CLIENT_DIRECTORIES_MAX);
    assert_int_equal(lookup_as(&b, made, "none"), FS_LEASED);
    end_period(&a);
    poll_as(&a);
    assert_int_equal(lookup_as(&b, made, "none"), ENOENT);
    assert_int_equal(rig.holder.directories.by_pair.count, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_change_or_a_new_directory_makes_a_lease_exclusive),
        TEST(none_is_granted_while_another_kernel_may_have_a_name),
        TEST(a_read_in_an_open_period_clears_the_way),
        TEST(a_directory_that_another_host_polls_stays_shared_for_longer_each_time),
        TEST(a_change_that_arrives_after_its_period_does_not_open_it_again),
        TEST(every_use_by_another_client_waits_for_the_return),
        TEST(a_sender_that_does_not_know_leases_repeats_its_read),
        TEST(the_end_of_a_period_leaves_shared_leases),
        TEST(a_directory_of_the_last_batch_gets_a_shared_lease),
        TEST(a_batch_that_is_discarded_ends_no_period),
        TEST(a_dead_mount_delays_others_once_and_only_where_it_was_changing),
        TEST(a_mount_that_is_heard_keeps_a_recalled_lease_for_a_limited_time),
        TEST(a_stall_of_the_holder_is_no_silence),
        TEST(a_recall_counts_only_while_the_holder_can_commit),
        TEST(a_dead_mount_lapses_although_a_change_is_stuck),
        TEST(a_walk_recalls_the_period_but_a_path_does_not),
        TEST(eviction_and_the_removal_of_a_key_end_the_wait_and_the_backlog),
        TEST(a_new_holder_waits_for_the_backlogs_of_a_subvolume),
        TEST(it_waits_for_a_limited_time),
        TEST(no_lease_is_exclusive_near_a_quota),
        TEST(others_wait_for_a_backlog_before_they_reach_the_exact_quota),
        TEST(the_backlog_of_a_silent_mount_keeps_its_room),
        TEST(an_open_file_without_a_name_does_not_take_that_room),
        TEST(the_quota_of_a_subvolume_concerns_only_its_mounts),
        TEST(no_lowered_quota_rejects_a_backlog),
        TEST(a_client_that_ignores_the_recall_cannot_pass_a_quota_by_much),
        TEST(a_full_store_takes_the_largest_buffered_commit),
        TEST(a_backlog_may_use_the_reserve_but_not_for_ever),
        TEST(a_limited_mount_buffers_two_seconds_and_stops_at_its_limit),
        TEST(a_backlog_may_exceed_the_limit_but_not_for_ever),
        TEST(a_snapshot_waits_for_the_periods_of_its_own_scope),
        TEST(a_snapshot_waits_until_a_new_holder_knows_the_periods),
        TEST(a_backup_waits_for_a_second),
        TEST(an_undo_waits_for_the_periods_of_its_own_scope),
        TEST(the_undo_of_a_user_is_told_to_wait),
        TEST(a_mount_with_too_many_leases_is_recalled_and_stays_protected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
