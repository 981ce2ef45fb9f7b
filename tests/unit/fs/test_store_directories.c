/* The holder's leases on directories: what they delay, how they end, and how many there are. */
#include "tests/unit/bench/unit.h"

#include "tests/support/fs_subvolume_rig.h"

#define TERM_MS  (FS_LEASE_MS + FS_LEASE_MARGIN_MS)
#define QUIET_MS 2000u

static uint64_t writer, reader, directory, file;

static Fs__Result *call_as(uint64_t client, Fs__Call *call)
{
    rig.client = client;
    call->uses_leases = true;
    call->uses_directory_leases = true;
    return rig_call(call);
}

#define CALL_AS(client, CASE, Type, type, ...) call_as(client, FS_CALL(CASE, type, FS_MESSAGE(Type, type, __VA_ARGS__)))

static Fs__Result *ask(uint64_t client, Fs__DirectoryRequest *request)
{
    Fs__Call *call = FS_CALL(LOOKUP, lookup, FS_MESSAGE(Lookup, lookup, .directory = request->directory, .name = rig_text("none")));

    call->directory_request = request;
    return call_as(client, call);
}

static bool lease(uint64_t client, uint64_t id)
{
    return ask(client, FS_MESSAGE(DirectoryRequest, directory_request, .directory = id))->directory_lease != NULL;
}

static Fs__Feed *poll_as(uint64_t client)
{
    return CALL_AS(client, POLL, Poll, poll, .census = 0)->feed;
}

static uint32_t create_as(uint64_t client, uint64_t parent, const char *name)
{
    return CALL_AS(client, CREATE, Create, create, .directory = parent, .name = rig_text(name), .mode = S_IFREG)->error;
}

static uint32_t unlink_as(uint64_t client, uint64_t parent, const char *name)
{
    return CALL_AS(client, UNLINK, Unlink, unlink, .directory = parent, .name = rig_text(name))->error;
}

static uint32_t touch_as(uint64_t client, uint64_t id)
{
    return CALL_AS(client, COMMIT, Commit, commit, .inode = id)->error;
}

/* The client's last notice about a directory, or NULL. */
static const Fs__LeaseNotice *notice_of(uint64_t client)
{
    const Fs__Result *r = CALL_AS(client, WATCH_LEASES, WatchLeases, watch_leases, .number = 0);
    const Fs__LeaseNotice *last = r->n_lease_notices != 0 ? r->lease_notices[r->n_lease_notices - 1] : NULL;

    return last != NULL && last->directory != 0 ? last : NULL;
}

static void give_back(uint64_t client, const Fs__LeaseNotice *notice)
{
    assert_non_null(notice);
    CALL_AS(client, RETURN_LEASE, ReturnLease, return_lease, .feed_id = notice->feed_id, .number = notice->number,
            .directory = notice->directory);
}

static int set_up(void **)
{
    rig_start();
    writer = rig.client;
    reader = rig_register(false);
    directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    file = rig_make(directory, "f", S_IFREG);
    rig.now_ms += QUIET_MS;
    return 0;
}

static int tear_down(void **)
{
    rig_stop();
    return 0;
}

static void a_lease_stands_while_its_client_polls(void **)
{
    assert_true(lease(reader, directory));
    for (int i = 0; i < 10; i++) {
        rig.now_ms += FS_LEASE_MS / 2;
        assert_true(poll_as(reader)->renews_leases);
    }
    rig.feed_id = rig.holder.feed.id;
    rig.feed_position = rig.holder.feed.position;
    assert_int_equal(touch_as(writer, file), FS_LEASED);
    rig.now_ms += TERM_MS - 1;
    const Fs__Feed *feed = poll_as(reader);

    assert_true(feed->n_recalled == 1 && feed->recalled[0] == directory);
    assert_int_equal(touch_as(writer, file), FS_LEASED);
    rig.now_ms++;
    assert_int_equal(touch_as(writer, file), 0);
}

static void an_idle_client_delays_nothing_and_keeps_its_other_leases(void **)
{
    assert_true(lease(reader, directory) && lease(reader, FS_ROOT_ID));
    uint64_t epoch = poll_as(reader)->lease_epoch;

    rig.now_ms += TERM_MS;
    assert_false(CALL_AS(reader, POLL, Poll, poll, .lets_leases_lapse = true)->feed->renews_leases);
    assert_int_equal(unlink_as(writer, directory, "f"), 0);
    assert_int_equal(poll_as(reader)->lease_epoch, epoch);
    assert_int_equal(create_as(writer, FS_ROOT_ID, "g"), FS_LEASED);
}

static void only_a_removal_waits_for_the_names_of_the_kernel(void **)
{
    assert_true(lease(reader, directory));
    assert_int_equal(create_as(writer, directory, "g"), FS_LEASED);
    const Fs__LeaseNotice *first = notice_of(reader);

    assert_false(first->needs_names);
    give_back(reader, first);
    assert_int_equal(CALL_AS(writer, WATCH_LEASES, WatchLeases, watch_leases, .number = 0)->n_lease_notices, 1);
    assert_int_equal(create_as(writer, directory, "g"), 0);
    assert_int_equal(unlink_as(writer, directory, "f"), FS_LEASED);
    assert_true(notice_of(reader)->needs_names);
    give_back(reader, first);
    assert_int_equal(unlink_as(writer, directory, "f"), FS_LEASED);
    give_back(reader, notice_of(reader));
    assert_int_equal(unlink_as(writer, directory, "f"), 0);
}

static void the_entries_of_a_subdirectory_recall_no_lease_on_its_parent(void **)
{
    Fs__Attributes *private = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE, .mode = 0700);

    assert_true(lease(reader, FS_ROOT_ID));
    assert_int_equal(create_as(writer, directory, "g"), 0);
    assert_int_equal(CALL_AS(writer, COMMIT, Commit, commit, .inode = directory, .attributes = private)->error, FS_LEASED);
    assert_true(notice_of(reader)->needs_names);
}

static void each_recall_doubles_the_time_without_leases(void **)
{
    assert_true(lease(reader, directory));
    for (uint32_t pause_ms = QUIET_MS; pause_ms <= 4 * QUIET_MS; pause_ms *= 2) {
        assert_int_equal(touch_as(writer, file), FS_LEASED);
        give_back(reader, notice_of(reader));
        assert_int_equal(touch_as(writer, file), 0);
        rig.now_ms += pause_ms - 1;
        assert_false(lease(reader, directory));
        rig.now_ms++;
        assert_true(lease(reader, directory));
    }
}

static void an_unanswered_notice_ends_all_leases_of_its_client(void **)
{
    assert_true(lease(reader, directory) && lease(reader, FS_ROOT_ID));
    uint64_t epoch = poll_as(reader)->lease_epoch;

    assert_int_equal(unlink_as(writer, directory, "f"), FS_LEASED);
    rig.now_ms += TERM_MS - 1;
    assert_false(poll_as(reader)->renews_leases);
    rig.now_ms++;
    assert_int_equal(unlink_as(writer, directory, "f"), 0);
    assert_int_equal(create_as(writer, FS_ROOT_ID, "g"), 0);
    assert_true(poll_as(reader)->lease_epoch > epoch);
}

static void each_unanswered_notice_doubles_the_time_without_leases_for_its_client(void **)
{
    assert_true(lease(reader, directory));
    for (uint32_t pause_ms = QUIET_MS; pause_ms <= 4 * QUIET_MS; pause_ms *= 2) {
        assert_true(poll_as(reader)->renews_leases);
        assert_int_equal(touch_as(writer, file), FS_LEASED);
        rig.now_ms += TERM_MS;
        assert_int_equal(touch_as(writer, file), 0);
        rig.now_ms += pause_ms - 1;
        assert_false(lease(reader, FS_ROOT_ID));
        rig.now_ms++;
        assert_true(lease(reader, FS_ROOT_ID) && lease(reader, directory));
    }
}

static void a_rename_out_of_a_leased_directory_leaves_a_lease_on_the_inode(void **)
{
    assert_true(lease(reader, directory));
    assert_int_equal(CALL_AS(reader, RENAME, Rename, rename, .directory = directory, .name = rig_text("f"),
                             .new_directory = FS_ROOT_ID, .new_name = rig_text("f"))
                         ->error,
                     0);
    assert_int_equal(unlink_as(writer, FS_ROOT_ID, "f"), FS_LEASED);
    rig.now_ms += TERM_MS;
    assert_int_equal(unlink_as(writer, FS_ROOT_ID, "f"), 0);
}

static void a_new_holder_delays_every_change_of_another_client(void **)
{
    rig_take_over();
    rig.holder.leases.inherited_until_ms = rig.now_ms + TERM_MS;
    assert_int_equal(create_as(writer, directory, "g"), FS_LEASED);
    assert_int_equal(touch_as(writer, file), FS_LEASED);
    assert_int_equal(call_as(reader, FS_CALL(UNREGISTER_CLIENT, unregister_client, RIG_NEW(unregister)))->error, 0);
    assert_int_equal(touch_as(writer, file), 0);
}

static void the_removal_of_a_key_says_how_long_its_leases_last(void **)
{
    rig_use_new_key(true);
    uint64_t key = rig.key;

    assert_true(lease(rig.client, directory));
    rig.now_ms += 100;
    rig.key = 0;
    rig.client = 0;
    assert_int_equal(RIG_CALL(REMOVE_KEY, RemoveKey, remove_key, .id = key)->wait_ms, TERM_MS - 100);
    assert_int_equal(touch_as(writer, file), FS_LEASED);
}

static void a_page_has_inodes_and_on_request_layouts(void **)
{
    Fs__DirectoryRequest *request = FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory, .limit = 1);

    rig_write(rig_make(directory, "g", S_IFREG), 0, 10, 1, 0);
    const Fs__DirectoryLease *page = ask(writer, request)->directory_lease;

    assert_true(page->n_entries == 1 && page->entries[0]->inode->home == directory && !page->is_at_end);
    request->after = rig_text("f");
    request->wants_layouts = true;
    page = ask(writer, request)->directory_lease;
    assert_true(page->n_entries == 1 && page->entries[0]->layout->n_extents == 1 && page->is_at_end);
    request->directory = file;
    assert_null(ask(writer, request)->directory_lease);
    request->after = fs_binary(bytes_of(rig_alloc(FS_NAME_MAX + 1, 1), FS_NAME_MAX + 1));
    assert_int_equal(ask(writer, request)->error, EINVAL);
}

static void a_damaged_neighbour_only_ends_the_page(void **)
{
    struct row_key k;

    uint64_t damaged = rig_make(directory, "g", S_IFREG);

    free(memory_map_swap(row_of_number(&k, FS_ROW_INODE, damaged), NULL));
    const Fs__Result *r = ask(writer, FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory, .limit = 10));

    assert_int_equal(r->error, ENOENT);
    assert_true(r->directory_lease->n_entries == 1 && !r->directory_lease->is_at_end);
}

static void a_limited_subvolume_gets_no_contents_ahead(void **)
{
    rig.client = 0;
    uint64_t subvolume = rig_subvolume("limited", 0, 0);
    Fs__DirectoryRequest *request =
        FS_MESSAGE(DirectoryRequest, directory_request, .directory = subvolume, .limit = 10, .wants_layouts = true);

    rig_make(subvolume, "f", S_IFREG);
    rig.now_ms += QUIET_MS;
    assert_int_equal(ask(reader, request)->directory_lease->n_entries, 1);
    rig.client = 0;
    assert_int_equal(RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = subvolume, .sets_iops = true, .iops = 10)->error, 0);
    assert_int_equal(ask(reader, request)->directory_lease->n_entries, 0);
}

/* ---- open files ---- */

/* After this, the holder knows that the client has no file open. */
static void report_nothing(uint64_t client)
{
    uint64_t census = 0;

    for (int i = 0; i < 3; i++)
        census = CALL_AS(client, POLL, Poll, poll, .census = census)->census;
}

/* Whether a full store keeps the file when it is removed. */
static bool stays_after(uint64_t client, Fs__Call *removal)
{
    memory_map.is_full = true;
    rig.holder.reserve_bytes = UINT32_MAX;
    assert_int_equal(call_as(client, removal)->error, 0);
    rig.client = 0;
    return rig_inode(file) != NULL;
}

static Fs__Call *new_unlink(uint64_t parent)
{
    Fs__Unlink *unlink = RIG_NEW(unlink);
    Fs__Call *call = RIG_NEW(call);

    *unlink = *FS_MESSAGE(Unlink, unlink, .directory = parent, .name = rig_text("f"));
    *call = *FS_CALL(UNLINK, unlink, unlink);
    return call;
}

static void lease_and_report(void)
{
    assert_true(lease(reader, directory));
    report_nothing(writer);
    report_nothing(reader);
    rig.now_ms += TERM_MS;
}

static void a_file_may_be_open_after_its_lease_has_ended(void **)
{
    lease_and_report();
    assert_int_equal(CALL_AS(writer, RENAME, Rename, rename, .directory = directory, .name = rig_text("f"),
                             .new_directory = FS_ROOT_ID, .new_name = rig_text("f"))
                         ->error,
                     0);
    assert_true(stays_after(writer, new_unlink(FS_ROOT_ID)));
}

static void it_is_not_open_after_the_next_reports(void **)
{
    lease_and_report();
    assert_int_equal(touch_as(writer, file), 0);
    report_nothing(reader);
    assert_false(stays_after(writer, new_unlink(directory)));
}

static void the_lessee_may_have_a_file_open_that_it_removes(void **)
{
    lease_and_report();
    assert_true(stays_after(reader, new_unlink(directory)));
}

static void unless_it_says_otherwise(void **)
{
    Fs__Call *removal = new_unlink(directory);

    lease_and_report();
    removal->closed_inode = file;
    assert_false(stays_after(reader, removal));
}

/* ---- limits ---- */

/* Asks for so many leases without any row, and returns how many are granted. */
static uint32_t walk(uint64_t client, uint64_t subvolume, uint32_t count)
{
    struct fs_txn t = {.holder = &rig.holder, .client = client, .client_subvolume = subvolume};
    uint32_t granted = 0;

    t.call = FS_MESSAGE(Call, call, .client = client, .uses_directory_leases = true, .op_case = FS__CALL__OP_LOOKUP);
    for (uint64_t number = 100; number < 100 + count; number++) {
        granted += fs_directory_grant(&t, number << FS_TAG_BITS, subvolume);
        fs_directory_leases_renew(&t, FS_MESSAGE(Feed, feed, .id = 0));
        rig.now_ms += number % 1000 == 0;
        assert_true(rig.holder.directories.by_pair.count <= FS_LEASES_MAX);
    }
    return granted;
}

static void no_client_and_no_subvolume_takes_all_leases(void **)
{
    const uint64_t greedy = 7, other = 8, third = 9;

    assert_int_equal(walk(1, greedy, FS_CLIENT_DIRECTORIES_MAX + 1000), FS_CLIENT_DIRECTORIES_MAX);
    rig.now_ms += TERM_MS;
    assert_int_equal(walk(1, greedy, 1000), 1000);
    for (uint64_t client = 2; client < 1000; client++)
        (void)walk(client, greedy, 300);
    assert_int_equal(rig.holder.directories.by_pair.count, FS_SUBVOLUME_LEASES_MAX);
    assert_int_equal(walk(1000, other, FS_CLIENT_DIRECTORIES_MAX), FS_CLIENT_DIRECTORIES_MAX);
    assert_int_equal(walk(1001, third, FS_CLIENT_DIRECTORIES_MAX), FS_CLIENT_DIRECTORIES_MAX);
    rig.now_ms += TERM_MS;
    assert_int_equal(walk(1002, 0, 10), 10);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lease_stands_while_its_client_polls),
        TEST(an_idle_client_delays_nothing_and_keeps_its_other_leases),
        TEST(only_a_removal_waits_for_the_names_of_the_kernel),
        TEST(the_entries_of_a_subdirectory_recall_no_lease_on_its_parent),
        TEST(each_recall_doubles_the_time_without_leases),
        TEST(an_unanswered_notice_ends_all_leases_of_its_client),
        TEST(each_unanswered_notice_doubles_the_time_without_leases_for_its_client),
        TEST(a_rename_out_of_a_leased_directory_leaves_a_lease_on_the_inode),
        TEST(a_new_holder_delays_every_change_of_another_client),
        TEST(the_removal_of_a_key_says_how_long_its_leases_last),
        TEST(a_page_has_inodes_and_on_request_layouts),
        TEST(a_damaged_neighbour_only_ends_the_page),
        TEST(a_limited_subvolume_gets_no_contents_ahead),
        TEST(a_file_may_be_open_after_its_lease_has_ended),
        TEST(it_is_not_open_after_the_next_reports),
        TEST(the_lessee_may_have_a_file_open_that_it_removes),
        TEST(unless_it_says_otherwise),
        TEST(no_client_and_no_subvolume_takes_all_leases),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
