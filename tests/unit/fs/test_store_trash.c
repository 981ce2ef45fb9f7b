/* The trash, undo and purge, and the creation and removal of file systems, with a clock that the test moves. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/store/clients.h"
#include "tests/support/fs_store_rig.h"

static int set_up(void **)
{
    rig_start();
    return 0;
}

static int tear_down(void **)
{
    rig_audit();
    rig_stop();
    return 0;
}

/* The tests tell contents apart by their sizes. */
static uint64_t make_file(uint64_t directory, const char *name, uint32_t size)
{
    uint64_t id = rig_make(directory, name, S_IFREG);

    assert_int_equal(rig_write(id, 0, size, 1, 0)->error, 0);
    return id;
}

/* 0: there is no such name. */
static uint64_t size_of(uint64_t directory, const char *name)
{
    const Fs__Result *r = rig_lookup(directory, name);

    return r->error == 0 ? r->inodes[0]->size : 0;
}

static void remove_name(uint64_t directory, const char *name, bool is_directory)
{
    assert_int_equal(rig_unlink(directory, name, is_directory)->error, 0);
}

static void rewrite(uint64_t id, uint32_t size)
{
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = id)->error, 0);
    assert_int_equal(rig_write(id, 0, size, 1, 0)->error, 0);
}

static void expect_change(const Fs__Result *r, size_t i, const char *path, uint32_t error)
{
    assert_true(r->error == 0 && i < r->n_changes);
    assert_string_equal(arena_text(&rig.arena, fs_bytes(r->changes[i]->path)), path);
    assert_int_equal(r->changes[i]->error, error);
}

static const char *numbered(uint32_t number)
{
    return arena_printf(&rig.arena, "%u", number);
}

/* ---- the sweep ---- */

static void trash_stays_for_its_time_and_goes_in_steps(void **)
{
    uint64_t id = rig_make(FS_ROOT_ID, "file", S_IFREG);
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED);

    remove_name(FS_ROOT_ID, "file", false);
    for (uint64_t i = 0; i < 5; i++)
        assert_int_equal(rig_write(id, 2000 * i, 1, 1000, 2)->usage->bytes, 0);
    assert_int_equal(RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = id, .lock = lock)->error, 0);
    rig.now_ms += RIG_DAY_MS - 1;
    rig_sweep();
    rig_pass(FS_JOB_CLIENTS);
    assert_true(rig_inode(id)->links == 0 && rig.report.trash_files == 1 && rig.report.trash_bytes == 5000);
    rig.now_ms++;
    rig_pass(FS_JOB_GARBAGE);
    assert_null(rig_inode(id));
    rig_audit();
    assert_true(rig_pass(FS_JOB_GARBAGE) > 1);
    assert_true(memory_map.retired_count == 5 && rig_count(rig_rows(FS_ROW_GARBAGE)) == 0);
}

static void an_open_file_is_neither_swept_nor_purged(void **)
{
    uint64_t open = make_file(FS_ROOT_ID, "open", 1), closed = make_file(FS_ROOT_ID, "closed", 1);

    assert_int_equal(loop_new("test", &rig.store.loop), 0);
    assert_int_equal(fs_holder_start(&rig.holder, NULL), 0);
    rig.now_ms += FS_LEASE_MS + FS_LEASE_MARGIN_MS; /* the leases of an earlier holder */
    remove_name(FS_ROOT_ID, "open", false);
    remove_name(FS_ROOT_ID, "closed", false);
    rig.now_ms += RIG_DAY_MS;
    assert_int_equal(RIG_CALL(POLL, Poll, poll, .n_open_inodes = 1, .open_inodes = &open)->error, 0);
    uint64_t reported_ms = rig.now_ms;
    uint64_t client = rig.client;
    rig.client = 0; /* the mount is silent */
    expect_change(rig_purge("open", false), 0, "open", EBUSY);
    rig.client = client;
    rig.now_ms = reported_ms + SWEEP_SILENCE_MS - 1;
    rig_sweep();
    assert_true(rig_inode(open) != NULL && rig_inode(closed) == NULL);
    rig.now_ms++;
    rig_sweep();
    assert_null(rig_inode(open));
    rig_take_over();
    loop_free(rig.store.loop);
}

/* Answers the holder's census with no open file.  The answer arrives twice. */
static void report_nothing(void)
{
    rig_pass(FS_JOB_SPACE);
    uint64_t census = RIG_CALL(POLL, Poll, poll, .census = 0)->census;
    RIG_CALL(POLL, Poll, poll, .census = census);
    RIG_CALL(POLL, Poll, poll, .census = census);
}

static size_t trash_after_sweep(void)
{
    rig_sweep();
    return rig_count(rig_rows(FS_ROW_GARBAGE));
}

static void a_full_store_gives_up_the_trash_that_cannot_be_open(void **)
{
    report_nothing();
    make_file(FS_ROOT_ID, "file", 1);
    remove_name(FS_ROOT_ID, "file", false);
    memory_map.is_full = true;
    rig.now_ms += RIG_HOUR_MS;
    assert_int_equal(trash_after_sweep(), 1);
    rig_take_over();
    assert_int_equal(trash_after_sweep(), 1);
    report_nothing();
    assert_int_equal(trash_after_sweep(), 1);
    report_nothing();
    assert_int_equal(trash_after_sweep(), 0);
}

static void a_trash_is_trimmed_to_the_room_or_twice_the_quota(void **)
{
    for (int i = 0; i < 6; i++) {
        make_file(FS_ROOT_ID, "file", 100);
        remove_name(FS_ROOT_ID, "file", false);
    }
    report_nothing();
    report_nothing();
    rig.holder.base.space.room_bytes = 400;
    assert_int_equal(trash_after_sweep(), 6);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = 100);
    assert_int_equal(trash_after_sweep(), 4);
    rig.holder.base.space.room_bytes = 1;
    assert_int_equal(trash_after_sweep(), 2);
}

static void a_small_and_recent_trash_goes_last(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "file", FS_NEEDLE_BYTES);

    rewrite(id, 1);
    rewrite(id, 2);
    assert_int_equal(trash_after_sweep(), 2);
    memory_map.is_full = true;
    rig_pass(FS_JOB_SPACE);
    assert_int_equal(trash_after_sweep(), 1);
    rig.now_ms += FS_FULL_GRACE_MS / 2;
    assert_int_equal(trash_after_sweep(), 0);
}

static void deletions_do_not_fill_the_reserve_of_a_full_store(void **)
{
    uint64_t early = make_file(FS_ROOT_ID, "early", 1), small = make_file(FS_ROOT_ID, "small", 1);
    uint64_t large = make_file(FS_ROOT_ID, "large", 1 << 20), truncated = make_file(FS_ROOT_ID, "truncated", 1);

    RIG_CALL(LINK, Link, link, .inode = large, .directory = FS_ROOT_ID, .name = rig_text("link"));
    uint64_t opened = make_file(FS_ROOT_ID, "opened", 1);
    report_nothing();
    report_nothing();
    memory_map.is_full = true;
    rig.holder.reserve_bytes = (2u << 20) - 1;
    remove_name(FS_ROOT_ID, "early", false);
    remove_name(FS_ROOT_ID, "link", false);
    assert_int_equal(rig_count(rig_rows(FS_ROW_GARBAGE)), 1);
    remove_name(FS_ROOT_ID, "small", false);
    remove_name(FS_ROOT_ID, "large", false);
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = truncated)->error, 0);
    assert_true(rig_inode(early) != NULL && rig_inode(small) == NULL && rig_inode(large) != NULL && memory_map.retired_count == 2);
    rig_inode(opened);
    remove_name(FS_ROOT_ID, "opened", false);
    assert_non_null(rig_inode(opened));
}

/* ---- undo and purge ---- */

static void undo_without_a_time_reverts_the_last_loss_of_one_path(void **)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR), id = make_file(directory, "f", 1);

    make_file(FS_ROOT_ID, "f", 9);
    rewrite(id, 2);
    rewrite(id, 3);
    remove_name(FS_ROOT_ID, "f", false);
    assert_true(rig_undo("d/f", 0, true)->changes[0]->size == 2 && size_of(directory, "f") == 3);
    assert_true(rig_undo("d/f", 0, false)->changes[0]->replaces && size_of(directory, "f") == 2);
    assert_true(rig_undo("d/f", 0, false)->is_undone && size_of(directory, "f") == 2);

    remove_name(directory, "f", false);
    remove_name(FS_ROOT_ID, "d", true);
    expect_change(rig_undo("d", 0, false), 0, "d", EISDIR);
    const Fs__Result *r = rig_undo("d/f", 0, false);
    expect_change(r, 0, "d", 0);
    expect_change(r, 1, "d/f", 0);
    assert_true(size_of(directory, "f") == 2 && size_of(FS_ROOT_ID, "f") == 0);
    assert_true(rig_undo("d/f", 0, false)->is_undone && rig_undo("d", 0, true)->undone_run->last_ms == rig.now_ms);
    assert_int_equal(rig_undo("d/", 0, false)->error, EINVAL);
    assert_int_equal(rig_undo("d/g", 0, false)->n_changes, 0);
}

static void undo_keeps_to_its_path_and_time_and_uses_a_new_directory(void **)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);

    make_file(directory, "old", 1);
    remove_name(directory, "old", false);
    uint64_t since_ms = ++rig.now_ms;
    for (uint32_t i = 1; i <= 600; i++) {
        make_file(directory, numbered(i), i);
        remove_name(directory, numbered(i), false);
    }
    make_file(FS_ROOT_ID, "dd", 1);
    remove_name(FS_ROOT_ID, "dd", false);
    remove_name(FS_ROOT_ID, "d", true);
    directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    rig_make(directory, "1", S_IFDIR);
    make_file(directory, "2", 999);

    const Fs__Result *r = rig_undo("d", since_ms, false);
    expect_change(r, 0, "d/1", EEXIST);
    assert_true(r->n_changes == 600 && r->changes[1]->replaces && !r->changes[2]->replaces);
    assert_true(size_of(directory, "2") == 2 && size_of(directory, "600") == 600);
    assert_true(size_of(directory, "old") == 0 && size_of(FS_ROOT_ID, "dd") == 0);
}

static void undo_finds_what_a_wrong_clock_has_dated_ahead(void **)
{
    make_file(FS_ROOT_ID, "f", 7);
    rig.now_ms += RIG_DAY_MS;
    remove_name(FS_ROOT_ID, "f", false);
    rig.now_ms -= RIG_DAY_MS;
    rig_undo_removals("", rig.now_ms);
    assert_int_equal(size_of(FS_ROOT_ID, "f"), 7);
}

/* Returns after the first call of a walk that takes several.  The clock has then passed the date of "ahead", and "new" has
 * been removed. */
static void pass_a_date_during_the_walk(Fs__Call *call, Fs__Position **position)
{
    for (uint32_t i = 0; i < 300; i++) {
        make_file(FS_ROOT_ID, numbered(i), 1);
        remove_name(FS_ROOT_ID, numbered(i), false);
    }
    make_file(FS_ROOT_ID, "ahead", 7);
    make_file(FS_ROOT_ID, "new", 8);
    rig.now_ms += 1000;
    remove_name(FS_ROOT_ID, "ahead", false);
    rig.now_ms -= 1000;
    *position = rig_call(call)->position;
    assert_non_null(*position);
    rig.now_ms += 500;
    remove_name(FS_ROOT_ID, "new", false);
    rig.now_ms += 1500;
}

static void undo_finds_a_date_that_the_clock_passes_meanwhile(void **)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .since_ms = rig.now_ms);
    Fs__Call *call = FS_CALL(UNDO, undo, undo);

    pass_a_date_during_the_walk(call, &undo->position);
    rig_repeat(call, &undo->position);
    assert_int_equal(size_of(FS_ROOT_ID, "ahead"), 7);
    assert_int_equal(size_of(FS_ROOT_ID, "new"), 0);
}

static void so_does_a_purge(void **)
{
    Fs__Purge *purge = FS_MESSAGE(Purge, purge, .is_dry = false);
    Fs__Call *call = FS_CALL(PURGE, purge, purge);

    pass_a_date_during_the_walk(call, &purge->position);
    rig_repeat(call, &purge->position);
    const Fs__Result *left = rig_purge("", true);
    assert_int_equal(left->n_changes, 1);
    expect_change(left, 0, "new", 0);
}

static void undo_by_default_gives_free_names_their_last_files(void **)
{
    uint64_t since_ms = rig.now_ms;

    for (uint32_t size = 1; size <= 3; size++) {
        make_file(FS_ROOT_ID, "free", size);
        remove_name(FS_ROOT_ID, "free", false);
    }
    make_file(FS_ROOT_ID, "taken", 1);
    remove_name(FS_ROOT_ID, "taken", false);
    rewrite(make_file(FS_ROOT_ID, "taken", 2), 3);
    for (int run = 0; run < 2; run++) {
        rig_undo_removals("", since_ms);
        assert_true(size_of(FS_ROOT_ID, "free") == 3 && size_of(FS_ROOT_ID, "taken") == 3);
    }
    rig_undo_removals("taken", since_ms);
    assert_int_equal(size_of(FS_ROOT_ID, "taken"), 1);
}

/* Either may be removed before its database. */
static void undo_restores_only_a_journal_that_is_newer_than_its_database(void **)
{
    static const char *const names[] = {"db-journal", "db", "db-wal"};
    uint64_t since_ms = rig.now_ms;

    for (size_t i = 0; i < 3; i++, rig.now_ms++)
        make_file(FS_ROOT_ID, names[i], 1);
    for (size_t i = 0; i < 3; i++)
        remove_name(FS_ROOT_ID, names[2 * i % 3], false);
    expect_change(rig_undo_removals("", since_ms), 1, "db-journal", ECANCELED);
    assert_true(size_of(FS_ROOT_ID, "db-journal") == 0 && size_of(FS_ROOT_ID, "db") == 1 && size_of(FS_ROOT_ID, "db-wal") == 1);
    expect_change(rig_undo("db-journal", 0, false), 0, "db-journal", 0);
}

static void add_link(uint64_t id, uint64_t directory, const char *name)
{
    assert_int_equal(RIG_CALL(LINK, Link, link, .inode = id, .directory = directory, .name = rig_text(name))->error, 0);
}

static void undo_restores_every_name_of_a_file(void **)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR), id = make_file(directory, "a", 1), since_ms = rig.now_ms;

    add_link(id, directory, "b");
    add_link(id, FS_ROOT_ID, "c");
    remove_name(directory, "a", false);
    rewrite(id, 2);
    remove_name(directory, "b", false);
    remove_name(FS_ROOT_ID, "c", false);
    assert_int_equal(rig_undo("d", since_ms, false)->n_changes, 2);
    assert_true(rig_inode(id)->links == 2 && size_of(FS_ROOT_ID, "c") == 0);
    rig_audit();
    assert_int_equal(rig_undo("", since_ms, false)->n_changes, 2);
    assert_true(rig_inode(id)->links == 3 && size_of(FS_ROOT_ID, "c") == 1);

    remove_name(directory, "a", false);
    add_link(id, directory, "a");
    assert_true(rig_undo("", since_ms, false)->n_changes == 0 && rig_inode(id)->links == 3);
}

static void an_earlier_file_with_another_name_stays_within_reach(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 1), since_ms = rig.now_ms;

    add_link(id, FS_ROOT_ID, "other");
    remove_name(FS_ROOT_ID, "f", false);
    make_file(FS_ROOT_ID, "f", 2);
    remove_name(FS_ROOT_ID, "f", false);
    rig.now_ms++;
    rig_undo_removals("", since_ms);
    assert_int_equal(size_of(FS_ROOT_ID, "f"), 2);
    for (int run = 0; run < 2; run++) {
        rig_undo("", since_ms, false);
        assert_true(size_of(FS_ROOT_ID, "f") == 1 && rig_inode(id)->links == 2);
    }
}

static void the_end_of_a_lost_name_leaves_its_file_alone(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "a", 1);

    add_link(id, FS_ROOT_ID, "b");
    add_link(id, FS_ROOT_ID, "c");
    remove_name(FS_ROOT_ID, "c", false);
    remove_name(FS_ROOT_ID, "a", false);
    assert_int_equal(rig_undo("a", 0, false)->n_changes, 1);
    remove_name(FS_ROOT_ID, "b", false);
    rig.now_ms += RIG_DAY_MS;
    remove_name(FS_ROOT_ID, "a", false);
    expect_change(rig_purge("b", false), 0, "b", EMLINK); /* it stays, because its file is in the trash under another name */
    assert_int_equal(rig_count(rig_rows(FS_ROW_GARBAGE)), 3);
    rig_sweep();
    assert_true(rig_count(rig_rows(FS_ROW_GARBAGE)) == 1 && memory_map.retired_count == 0);
    assert_int_equal(rig_undo("a", 0, false)->n_changes, 1);
    remove_name(FS_ROOT_ID, "a", false);
}

static void a_restored_content_does_not_hide_the_file_that_it_has_replaced(void **)
{
    uint64_t since_ms = rig.now_ms;

    make_file(FS_ROOT_ID, "f", 1);
    rewrite(make_file(FS_ROOT_ID, "new", 2), 3);
    assert_int_equal(rig_rename(FS_ROOT_ID, "new", FS_ROOT_ID, "f")->error, 0);
    rig_undo("", since_ms, false);
    assert_true(size_of(FS_ROOT_ID, "f") == 1 && rig_undo("", since_ms, false)->n_changes == 0);
}

static void a_restored_name_does_not_hide_a_later_truncation(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 1), since_ms = rig.now_ms;

    remove_name(FS_ROOT_ID, "f", false);
    rewrite(id, 2);
    rig_undo("", since_ms, false);
    assert_int_equal(size_of(FS_ROOT_ID, "f"), 1);
}

static void a_content_that_was_written_after_the_removal_is_lost_with_the_undo(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 1);

    remove_name(FS_ROOT_ID, "f", false);
    uint64_t truncated_ms = rig.now_ms += 5000;
    rewrite(id, 2);
    uint64_t undone_ms = rig.now_ms += 5000;
    rig_undo("", truncated_ms, false);
    const Fs__Result *r = rig_undo_removals("", undone_ms);
    assert_true(r->n_changes == 1 && r->changes[0]->size == 2);
}

static void what_an_undo_takes_from_a_removed_file_was_lost_with_its_name(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 1), truncated_ms = rig.now_ms;

    rewrite(id, 2);
    uint64_t removed_ms = rig.now_ms += 5000;
    remove_name(FS_ROOT_ID, "f", false);
    uint64_t undone_ms = rig.now_ms += 5000;
    rig_undo("", truncated_ms, false);
    assert_true(size_of(FS_ROOT_ID, "f") == 1 && rig_undo("", undone_ms, false)->n_changes == 0);
    rig_undo("", removed_ms, false);
    assert_int_equal(size_of(FS_ROOT_ID, "f"), 2);
}

static void undo_without_a_time_keeps_what_an_earlier_undo_has_restored(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 1), since_ms = rig.now_ms;

    remove_name(FS_ROOT_ID, "f", false);
    make_file(FS_ROOT_ID, "f", 2);
    remove_name(FS_ROOT_ID, "f", false);
    rig_undo("", since_ms, false);
    assert_true(rig_undo("f", 0, false)->is_undone && size_of(FS_ROOT_ID, "f") == 1);
    rewrite(id, 3);
    assert_true(rig_undo("f", 0, false)->n_changes == 1 && size_of(FS_ROOT_ID, "f") == 1);
    make_file(FS_ROOT_ID, "new", 4);
    assert_int_equal(rig_rename(FS_ROOT_ID, "new", FS_ROOT_ID, "f")->error, 0);
    assert_true(rig_undo("f", 0, false)->n_changes == 1 && size_of(FS_ROOT_ID, "f") == 1);
}

/* The subdirectory is restored before the older entry of its parent. */
static void restored_directories_have_their_earlier_mtime(void **)
{
    uint64_t top = rig_make(FS_ROOT_ID, "top", S_IFDIR), sub = rig_make(top, "sub", S_IFDIR), since_ms = rig.now_ms;

    make_file(sub, "x", 1);
    rig.now_ms += 1001;
    make_file(top, "f", 1);
    const Fs__Inode *before[] = {rig_inode(top), rig_inode(sub)};
    rig.now_ms += 1001;
    remove_name(sub, "x", false);
    remove_name(top, "f", false);
    remove_name(top, "sub", true);
    remove_name(FS_ROOT_ID, "top", true);
    rig.now_ms += 1001;
    assert_int_equal(rig_undo("", since_ms, false)->n_changes, 4);
    for (size_t i = 0; i < 2; i++)
        assert_true(rig_inode(before[i]->id)->mtime_s == before[i]->mtime_s &&
                    rig_inode(before[i]->id)->mtime_ns == before[i]->mtime_ns);
    remove_name(top, "f", false);
    rig.now_ms += 1001;
    rig_undo("", since_ms, false);
    assert_int_equal(rig_inode(top)->mtime_s, rig.now_ms / 1000);
}

static void undo_restores_a_deep_tree_in_steps(void **)
{
    uint64_t ids[700] = {FS_ROOT_ID}, since_ms = rig.now_ms;

    for (size_t i = 1; i < 700; i++)
        ids[i] = rig_make(ids[i - 1], "directory", S_IFDIR);
    for (size_t i = 699; i-- > 0;)
        remove_name(ids[i], "directory", true);
    assert_int_equal(rig_undo("", since_ms, false)->n_changes, 699);
    assert_int_equal(rig_inode(ids[699])->links, 2);
}

static const Fs__Result *undo_as_user(uint64_t directory, Fs__Position *position)
{
    Fs__Viewpoint *viewpoint = FS_MESSAGE(Viewpoint, viewpoint, .directory = directory, .mount_root = directory);

    rig.client = 0;
    return rig_call(
        FS_CALL(USER_UNDO, user_undo, FS_MESSAGE(Undo, undo, .since_ms = 1, .position = position, .viewpoint = viewpoint)));
}

static void the_position_of_a_user_hides_the_entries_of_others(void **)
{
    uint64_t own = rig_make(FS_ROOT_ID, "own", S_IFDIR), other = rig_make(FS_ROOT_ID, "other", S_IFDIR);

    for (uint32_t i = 0; i < 4100; i++) {
        rig_make(other, "f", S_IFREG);
        remove_name(other, "f", false);
    }
    rig_make(own, "f", S_IFREG);
    remove_name(own, "f", false);
    const Fs__Result *r = undo_as_user(own, NULL);

    assert_true(r->error == 0 && r->n_changes == 0 && r->position != NULL);
    Fs__Position position = *r->position, forged = position;

    assert_true(position.time_ms > 2 * rig.now_ms);
    forged.time_ms ^= 1;
    assert_int_equal(undo_as_user(own, &forged)->error, EINVAL);
    r = undo_as_user(own, &position);
    expect_change(r, 0, "f", 0);
    assert_null(r->position);
}

static void a_move_that_has_read_before_an_undo_replaces_nothing(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 5);

    rewrite(id, 5);
    uint64_t version = rig_inode(id)->version;
    Fs__Needle *needle = rig_needle(5);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 5, .needle = 1);
    assert_int_equal(rig_undo("f", 0, false)->n_changes, 1);
    RIG_CALL(MOVE, Move, move, .inode = id, .version = version, .n_needles = 1, .needles = &needle, .n_extents = 1,
             .extents = &extent);
    assert_true(memory_map.retired_count == 1 && memory_map.retired[0].first.key == needle->key);
}

static void undo_respects_the_quota(void **)
{
    make_file(FS_ROOT_ID, "f", 10);
    remove_name(FS_ROOT_ID, "f", false);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = 9);
    assert_int_equal(rig_undo("f", 0, false)->error, EDQUOT);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = 10);
    assert_int_equal(rig_undo("f", 0, false)->error, 0);
}

static void purge_keeps_to_its_path(void **)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR), kept = make_file(FS_ROOT_ID, "dd", 1);

    rewrite(make_file(directory, "f", 1), 2);
    remove_name(directory, "f", false);
    remove_name(FS_ROOT_ID, "d", true);
    remove_name(FS_ROOT_ID, "dd", false);
    assert_true(rig_purge("d", true)->n_changes == 3 && memory_map.retired_count == 0);
    expect_change(rig_purge("d", false), 2, "d", 0);
    assert_true(memory_map.retired_count == 2 && rig_inode(kept) != NULL && rig_inode(directory) == NULL);
}

static const Fs__Result *purge_as_command(Fs__Position *position)
{
    uint64_t client = rig.client;

    rig.client = 0;
    const Fs__Result *r = RIG_CALL(PURGE, Purge, purge, .position = position);
    rig.client = client;
    return r;
}

static void purge_waits_until_the_mounts_have_reported(void **)
{
    uint64_t id = make_file(FS_ROOT_ID, "f", 1);

    remove_name(FS_ROOT_ID, "f", false);
    const Fs__Result *r = purge_as_command(NULL);
    uint64_t census = RIG_CALL(POLL, Poll, poll, .census = 0)->census;
    assert_true(r->has_more && purge_as_command(r->position)->has_more);
    RIG_CALL(POLL, Poll, poll, .census = census, .n_open_inodes = 1, .open_inodes = &id);
    expect_change(purge_as_command(r->position), 0, "f", EBUSY);

    rig_take_over();
    assert_true((r = purge_as_command(r->position))->has_more);
    RIG_CALL(POLL, Poll, poll, .census = census);
    RIG_CALL(POLL, Poll, poll, .has_no_open_files = true);
    rig_inode(id);
    assert_true(purge_as_command(r->position)->has_more);
    RIG_CALL(POLL, Poll, poll, .has_no_open_files = true);
    expect_change(purge_as_command(r->position), 0, "f", 0);
}

/* ---- file systems ---- */

static uint32_t create_system(uint64_t generation)
{
    return RIG_CALL(CREATE_FILE_SYSTEM, CreateFileSystem, create_file_system, .entry = rig_entry(generation))->error;
}

static uint32_t remove_system(uint64_t generation, bool is_forced)
{
    return RIG_CALL(REMOVE_FILE_SYSTEM, RemoveFileSystem, remove_file_system, .entry = rig_entry(generation),
                    .is_forced = is_forced)
        ->error;
}

static Fs__State state_of_system(void)
{
    return RIG_CALL(GET_FILE_SYSTEM, GetFileSystem, get_file_system)->file_system->state;
}

static void a_removed_file_system_is_restored_only_by_a_later_generation(void **)
{
    make_file(FS_ROOT_ID, "f", 7);
    assert_true(RIG_CALL(CREATE_FILE_SYSTEM, CreateFileSystem, create_file_system, .entry = rig_entry(0))->existed);
    assert_int_equal(remove_system(0, false), EBUSY);
    assert_int_equal(remove_system(0, true), 0);
    assert_int_equal(remove_system(0, false), 0);
    assert_int_equal(rig_lookup(FS_ROOT_ID, "f")->error, FS_REMOVED);
    assert_int_equal(create_system(0), FS_REMOVED);
    rig.now_ms += RIG_DAY_MS - 1;
    rig_pass(FS_JOB_REMOVAL);
    assert_int_equal(create_system(1), 0);
    assert_int_equal(remove_system(0, true), EAGAIN);
    rig.now_ms += RIG_DAY_MS;
    rig_pass(FS_JOB_REMOVAL);
    assert_int_equal(size_of(FS_ROOT_ID, "f"), 7);
}

static void a_partition_is_used_again_once_it_is_swept(void **)
{
    for (uint32_t i = 0; i < 300; i++)
        rewrite(make_file(FS_ROOT_ID, numbered(i), 1), 2);
    assert_int_equal(remove_system(0, true), 0);
    rig.system++;
    assert_int_equal(create_system(0), FS_OCCUPIED);
    rig.system--;
    rig.now_ms += RIG_DAY_MS;
    assert_true(rig_pass(FS_JOB_REMOVAL) > 3);
    rig_close_grants();
    assert_true(state_of_system() == FS__STATE__SWEPT && memory_map.count == 1);
    assert_int_equal(create_system(1), FS_REMOVED);

    rig.system++;
    rig.client = 0;
    assert_int_equal(state_of_system(), FS__STATE__NOT_CREATED);
    assert_int_equal(remove_system(0, false), 0);
    assert_int_equal(create_system(0), FS_REMOVED);
    rig.system++;
    assert_int_equal(create_system(0), 0);
    assert_int_equal(RIG_CALL(LIST, List, list, .directory = FS_ROOT_ID)->n_entries, 0);
    rig.system--;
    assert_int_equal(rig_lookup(FS_ROOT_ID, "0")->error, FS_REMOVED);
}

static Fs__Result *add_entry(const char *name)
{
    return RIG_CALL(ADD_ENTRY, AddEntry, add_entry, .name = (char *)name);
}

static void the_list_keeps_a_partition_until_it_is_freed(void **)
{
    assert_int_equal(add_entry("a")->error, EINVAL);
    rig_stop();
    rig_start_partition(0);
    assert_int_equal(add_entry("-a")->error, EINVAL);
    Fs__Entry *a = add_entry("a")->entry;
    assert_true(add_entry("a")->error == EEXIST && add_entry("a")->entry->id == a->id);
    RIG_CALL(REMOVE_ENTRY, RemoveEntry, remove_entry, .entry = a);
    assert_int_equal(RIG_CALL(GET_ENTRY, GetEntry, get_entry, .name = a->name)->error, ENOENT);
    Fs__Entry *b = add_entry("a")->entry;
    assert_true(b->partition == 2 && b->id > a->id);
    assert_int_equal(RIG_CALL(RESTORE_ENTRY, RestoreEntry, restore_entry, .entry = a)->error, EEXIST);
    RIG_CALL(REMOVE_ENTRY, RemoveEntry, remove_entry, .entry = b, .frees_partition = true);
    assert_int_equal(RIG_CALL(RESTORE_ENTRY, RestoreEntry, restore_entry, .entry = b)->error, ENOENT);
    assert_int_equal(RIG_CALL(RESTORE_ENTRY, RestoreEntry, restore_entry, .entry = a)->entry->generation, 1);
    RIG_CALL(REMOVE_ENTRY, RemoveEntry, remove_entry, .entry = a);
    assert_int_equal(RIG_CALL(GET_ENTRY, GetEntry, get_entry, .name = a->name)->entry->id, a->id);

    uint64_t id = add_entry("new")->entry->id;
    assert_int_not_equal(RIG_CALL(RELIST_ENTRY, RelistEntry, relist_entry, .replaced_id = id, .entry = b)->entry->removed_ms, 0);
    for (uint32_t i = 3; i < PARTITIONS_MAX; i++)
        assert_int_equal(add_entry(numbered(i))->entry->partition, i);
    assert_int_equal(add_entry("new")->error, EMFILE);
    assert_int_equal(RIG_CALL(LIST_ENTRIES, ListEntries, list_entries)->n_file_systems, PARTITIONS_MAX - 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(trash_stays_for_its_time_and_goes_in_steps),
        TEST(an_open_file_is_neither_swept_nor_purged),
        TEST(a_full_store_gives_up_the_trash_that_cannot_be_open),
        TEST(a_trash_is_trimmed_to_the_room_or_twice_the_quota),
        TEST(a_small_and_recent_trash_goes_last),
        TEST(deletions_do_not_fill_the_reserve_of_a_full_store),
        TEST(undo_without_a_time_reverts_the_last_loss_of_one_path),
        TEST(undo_keeps_to_its_path_and_time_and_uses_a_new_directory),
        TEST(undo_by_default_gives_free_names_their_last_files),
        TEST(undo_finds_what_a_wrong_clock_has_dated_ahead),
        TEST(undo_finds_a_date_that_the_clock_passes_meanwhile),
        TEST(so_does_a_purge),
        TEST(undo_restores_only_a_journal_that_is_newer_than_its_database),
        TEST(undo_restores_every_name_of_a_file),
        TEST(an_earlier_file_with_another_name_stays_within_reach),
        TEST(the_end_of_a_lost_name_leaves_its_file_alone),
        TEST(a_restored_content_does_not_hide_the_file_that_it_has_replaced),
        TEST(a_restored_name_does_not_hide_a_later_truncation),
        TEST(a_content_that_was_written_after_the_removal_is_lost_with_the_undo),
        TEST(what_an_undo_takes_from_a_removed_file_was_lost_with_its_name),
        TEST(undo_without_a_time_keeps_what_an_earlier_undo_has_restored),
        TEST(restored_directories_have_their_earlier_mtime),
        TEST(undo_restores_a_deep_tree_in_steps),
        TEST(the_position_of_a_user_hides_the_entries_of_others),
        TEST(a_move_that_has_read_before_an_undo_replaces_nothing),
        TEST(undo_respects_the_quota),
        TEST(purge_keeps_to_its_path),
        TEST(purge_waits_until_the_mounts_have_reported),
        TEST(a_removed_file_system_is_restored_only_by_a_later_generation),
        TEST(a_partition_is_used_again_once_it_is_swept),
        TEST(the_list_keeps_a_partition_until_it_is_freed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
