/* Batches of buffered changes: their order, their ids, bad input, and the conflicts of those that are late. */
#include "tests/unit/bench/unit.h"

#include <inttypes.h>
#include <unistd.h>

#include "tests/support/fs_batch_rig.h"

static struct rig_mount a;
static uint64_t directory;
static Fs__Expectation *file; /* "f" in it, as the mount knows it */

static uint64_t id_of(uint64_t parent, const char *name)
{
    const Fs__Result *r = rig_lookup(parent, name);

    return r->error == 0 ? r->inodes[0]->id : 0;
}

/* A hole shows as dots. */
static const char *text_of(uint64_t id)
{
    const Fs__Result *r = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = id, .extent_limit = 100);
    char *text = rig_alloc(r->inodes[0]->size + 1, 1);

    memset(text, '.', r->inodes[0]->size);
    for (size_t i = 0; i < r->layout->n_extents; i++)
        memcpy(text + r->layout->extents[i]->offset, r->layout->extents[i]->data.data, r->layout->extents[i]->length);
    return text;
}

/* As a command, which is another client. */
static void write_text(uint64_t id, const char *text)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = (uint32_t)strlen(text), .data = rig_text(text));

    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = id, .extents = &extent, .n_extents = 1)->error, 0);
}

static const char *conflict_name(const char *name, uint64_t id)
{
    return arena_printf(&rig.arena, "%s.conflict-%" PRIu64, name, fs_inode_number(id));
}

/* Sends the whole backlog, of which so many calls must conflict. */
static const Fs__Result *commit(size_t conflicts)
{
    const Fs__Result *r = rig_send_batch(&a, false);

    assert_int_equal(r->error, 0);
    assert_int_equal(a.count, 0);
    assert_int_equal(r->n_conflicts, conflicts);
    return r;
}

static int set_up(void **)
{
    rig_start();
    rig_use_no_key();
    directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    uint64_t id = rig_make(directory, "f", S_IFREG);

    write_text(id, "first");
    file = rig_expect(id, rig_inode(id)->version);
    rig_mount(&a, 0, true);
    assert_non_null(rig_send_batch(&a, false)->buffering);
    fs_period_lapse(&rig.holder.periods, fs_period_find(&rig.holder.periods, a.client)); /* so that other clients do not wait */
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    rig_audit();
    rig_stop();
    return 0;
}

/* ---- without conflicts ---- */

static void the_calls_take_effect_in_order_in_one_transaction(void **)
{
    uint64_t commits = memory_map.commits;
    Fs__Expectation *sub = rig_buffer_create(&a, directory, "sub", S_IFDIR);
    Fs__Expectation *first = rig_buffer_create(&a, sub->inode, "x", S_IFREG);

    rig_buffer_write(&a, first, 0, BYTES_LIT("one"));
    rig_buffer_write(&a, first, 2, BYTES_LIT("two"));
    rig_buffer_rename(&a, sub->inode, "x", first, "y", NULL);
    Fs__Expectation *second = rig_buffer_create(&a, sub->inode, "x", S_IFREG);

    rig_buffer_unlink(&a, sub->inode, "x", second, false);
    rig_buffer_unlink(&a, directory, "f", file, false);
    const Fs__Result *r = commit(0);

    assert_int_equal(memory_map.commits, commits + 1);
    assert_int_equal(r->n_inodes, 5);
    assert_string_equal(text_of(first->inode), "ontwo");
    assert_true(id_of(sub->inode, "y") == first->inode && id_of(sub->inode, "x") == 0 && id_of(directory, "f") == 0);
    assert_int_equal(rig_undo("d/f", 0, false)->n_changes, 1);
    assert_string_equal(text_of(id_of(directory, "f")), "first");
}

static void the_own_changes_of_a_mount_never_conflict(void **)
{
    Fs__Expectation *made = rig_buffer_create(&a, directory, "new", S_IFREG);

    rig_buffer_write(&a, file, 0, BYTES_LIT("F"));
    commit(0);
    assert_int_equal(RIG_CALL_AS(&a, RESIZE, Resize, resize, .inode = file->inode, .size = 3)->error, 0);
    rig_take_over();
    rig_buffer_write(&a, file, 1, BYTES_LIT("I"));
    rig_buffer_rename(&a, directory, "f", file, "new", made);
    commit(0);
    assert_int_equal(rig_send_batch(&a, true)->error, 0);
    assert_string_equal(text_of(id_of(directory, "new")), "FIr");
}

static void a_missing_block_only_repeats_the_transaction(void **)
{
    for (uint32_t read = 1; read < 30; read++) {
        const char *name = arena_printf(&rig.arena, "n%u", read);
        Fs__Expectation *made = rig_buffer_create(&a, directory, "temporary", S_IFREG);

        rig_buffer_write(&a, made, 0, BYTES_LIT("abc"));
        rig_buffer_write(&a, made, 1, BYTES_LIT("B"));
        rig_buffer_rename(&a, directory, "temporary", made, name, NULL);
        memory_map.miss_at = read;
        commit(0);
        assert_string_equal(text_of(id_of(directory, name)), "aBc");
    }
}

static void a_mount_always_has_ids_and_shares_none(void **)
{
    assert_int_equal(rig_send_batch(&a, true)->error, 0);
    const Fs__Buffering *b = rig_send_batch(&a, false)->buffering;

    for (uint32_t round = 0; round < 40; round++) {
        uint64_t taken = RIG_CALL_AS(&a, CREATE, Create, create, .directory = FS_ROOT_ID, .mode = S_IFREG,
                                     .name = rig_text(arena_printf(&rig.arena, "n%u", round)))
                             ->inodes[0]
                             ->id;
        uint32_t count = 0;

        assert_true(b->n_ids <= 2 &&
                    fs_inode_number(taken) >= fs_inode_number(b->ids[b->n_ids - 1]->first_id) + b->ids[b->n_ids - 1]->count);
        for (size_t i = 0; i < b->n_ids; i++)
            count += b->ids[i]->count;
        assert_true(count >= 2 * FS_BACKLOG_CHANGES_MAX);
        a.next_id = b->ids[0]->first_id + min_u64(999, b->ids[0]->count - 1) * RIG_ID_STEP;
        rig_buffer_create(&a, directory, arena_printf(&rig.arena, "n%u", round), S_IFREG);
        b = commit(0)->buffering;
    }
}

static void a_new_inode_inherits_as_in_a_single_call(void **)
{
    Fs__Attributes *shared = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE | FS_SET_GID, .mode = 02775, .gid = 50);

    assert_int_equal(RIG_CALL_AS(&a, COMMIT, Commit, commit, .inode = directory, .attributes = shared)->error, 0);
    uint64_t made = rig_buffer_create(&a, directory, "sub", S_IFDIR)->inode;

    commit(0);
    assert_true(rig_inode(made)->gid == 50 && (rig_inode(made)->mode & S_ISGID) != 0);
}

/* ---- errors ---- */

static void an_error_ends_the_batch_before_its_call(void **)
{
    Fs__Needle *needle = rig_needle(10);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 10, .needle = 1);
    Fs__Commit *closed =
        FS_MESSAGE(Commit, commit, .inode = file->inode, .needles = &needle, .n_needles = 1, .extents = &extent, .n_extents = 1);

    needle->grant++;
    rig_buffer_create(&a, directory, "before", S_IFREG);
    rig_buffer(&a, FS_CALL(COMMIT, commit, closed), file);
    rig_buffer_create(&a, directory, "after", S_IFREG);
    const Fs__Result *r = rig_send_batch(&a, true);

    assert_true(r->error == 0 && r->applied == 1 && rig.holder.periods.count == 1);
    assert_int_equal(rig_send_batch(&a, true)->error, FS_GRANT_CLOSED);
    assert_true(id_of(directory, "before") != 0 && id_of(directory, "after") == 0 && rig.holder.periods.count == 1);
}

static void outside_a_period_a_quota_admits_exactly_the_calls_that_fit(void **)
{
    assert_int_equal(rig_send_batch(&a, true)->error, 0); /* the next period cannot open so close to the quota */
    for (uint32_t i = 0; i < 100; i++)
        rig_buffer_create(&a, directory, arena_printf(&rig.arena, "n%u", i), S_IFREG);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_files = true, .files = 2 + 37);
    while (rig_send_batch(&a, false)->error == 0)
        assert_true(a.count != 0);
    assert_int_equal(rig_send_batch(&a, false)->error, EDQUOT);
    assert_int_equal(a.count, 100 - 37);
}

/* The backlog has one bad call after a good one.  The rig checks that a rejection writes nothing. */
static void expect_invalid(void)
{
    assert_int_equal(rig_send_batch(&a, false)->error, EINVAL);
    a.count = 0;
    rig_buffer_write(&a, file, 0, BYTES_LIT("good"));
}

static void bad_input_writes_nothing(void **)
{
    static const char block[FS_INLINE_BYTES];
    struct rig_mount other;
    uint64_t own_id = a.next_id, subvolume = rig_subvolume("s", 0, 0);

    rig_mount(&other, 0, true);
    rig_send_batch(&other, false);
    rig_buffer_create(&a, directory, "used", S_IFREG);
    commit(0);
    rig_buffer_write(&a, file, 0, BYTES_LIT("good"));
    const uint64_t foreign_ids[] = {0, own_id, own_id + RIG_ID_STEP + 1, file->inode, other.next_id, UINT64_MAX};

    for (size_t i = 0; i < ARRAY_LEN(foreign_ids); i++) {
        a.next_id = foreign_ids[i];
        rig_buffer_create(&a, directory, "x", S_IFREG);
        expect_invalid();
    }
    a.next_id = own_id + RIG_ID_STEP;
    rig_buffer_create(&a, directory, "a/b", S_IFREG);
    expect_invalid();
    rig_buffer_create(&a, subvolume, "x", S_IFREG);
    expect_invalid();
    rig_buffer(&a, FS_CALL(BATCH, batch, FS_MESSAGE(Batch, batch, .calls = a.backlog, .n_calls = 1)), NULL);
    expect_invalid();
    rig_buffer(&a, FS_CALL(EVICT, evict, FS_MESSAGE(Evict, evict, .client = other.client)), file);
    expect_invalid();
    rig_buffer_unlink(&a, directory, "f", NULL, false);
    expect_invalid();
    a.backlog[a.count++] = rig_text("\xff");
    expect_invalid();
    while (a.count <= FS_BATCH_CALLS_MAX)
        rig_buffer_write(&a, file, 0, BYTES_LIT("many"));
    expect_invalid();
    while (a.count <= FS_BATCH_BYTES_MAX / sizeof block)
        rig_buffer_write(&a, file, 0, bytes_of(block, sizeof block));
    expect_invalid();
    assert_int_equal(
        RIG_CALL(CREATE, Create, create, .directory = directory, .name = rig_text("x"), .mode = S_IFREG, .id = a.next_id)->error,
        EINVAL);
}

static void each_call_is_checked_against_the_key(void **)
{
    uint64_t subvolume = rig_subvolume("s", 0, 0);
    Fs__Needle *unproven = rig_needle(10);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 10, .needle = 1);

    rig_mount(&a, subvolume, true);
    rig_send_batch(&a, false);
    rig_buffer_unlink(&a, directory, "f", file, false);
    rig_buffer_write(&a, file, 0, BYTES_LIT("foreign"));
    rig_buffer_create(&a, directory, "x", S_IFREG);
    const Fs__Result *r = commit(2); /* to this key they look purged */

    for (size_t i = 0; i < r->n_inodes; i++)
        assert_true(r->inodes[i]->subvolume == subvolume && r->inodes[i]->links == 0);
    assert_true(id_of(directory, "x") == 0 && rig_inode(id_of(directory, "f"))->version == file->version);
    Fs__Expectation *made = rig_buffer_create(&a, subvolume, "x", S_IFREG);

    commit(0);
    rig_buffer(&a,
               FS_CALL(COMMIT, commit,
                       FS_MESSAGE(Commit, commit, .inode = made->inode, .needles = &unproven, .n_needles = 1, .extents = &extent,
                                  .n_extents = 1)),
               made);
    assert_int_equal(rig_send_batch(&a, false)->error, EPERM);
    rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .is_read_only = true)->keys[0]->id;
    a = (struct rig_mount){.client = rig_register(false), .key = rig.key, .period = 1};
    assert_int_equal(rig_send_batch(&a, false)->error, EROFS);
    rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .squash = FS__SQUASH__SQUASH_ROOT, .uid = 1, .gid = 1)->keys[0]->id;
    Fs__Call *call = FS_CALL(REGISTER_CLIENT, register_client, FS_MESSAGE(Register, register, .buffers = true));

    call->is_by_user = true;
    assert_int_equal(rig_call(call)->error, EINVAL);
}

/* ---- conflicts ---- */

static void a_create_whose_name_is_taken_gets_another(void **)
{
    uint64_t theirs = rig_make(directory, "x", S_IFREG);
    Fs__Expectation *made = rig_buffer_create(&a, directory, "x", S_IFREG);

    rig_buffer_write(&a, made, 0, BYTES_LIT("late"));
    rig_buffer_rename(&a, directory, "x", made, "y", NULL);
    rig_buffer_unlink(&a, directory, "x", made, false);
    const Fs__Result *r = commit(3);
    const char *name = conflict_name("x", made->inode);

    assert_true(r->conflicts[0]->outcome == FS__CONFLICT__OUTCOME__RENAMED && r->conflicts[0]->inode == made->inode);
    assert_true(bytes_eq(fs_bytes(r->conflicts[0]->name), bytes_str(name)));
    assert_true(r->conflicts[1]->index == 2 && r->conflicts[1]->outcome == FS__CONFLICT__OUTCOME__SKIPPED);
    assert_int_equal(id_of(directory, "x"), theirs);
    assert_string_equal(text_of(id_of(directory, name)), "late");
    rig_take_over();
    RIG_CALL_AS(&a, POLL, Poll, poll, .dropped_changes = 7);
    const Fs__Client *listed = RIG_CALL(LIST_CLIENTS, ListClients, list_clients, .after = a.client - 1)->clients[0];

    assert_true(listed->buffers && listed->conflicts == 3 && listed->dropped_changes == 7);
}

static void a_long_name_is_cut_between_two_characters(void **)
{
    char name[FS_NAME_MAX + 1] = "x";

    for (size_t i = 1; i + 2 <= FS_NAME_MAX; i += 2)
        memcpy(name + i, "\xc3\xbc", 2);
    for (size_t first = 0; first < 2; first++) {
        const char *wanted = name + first;

        rig_make(directory, wanted, S_IFREG);
        rig_buffer_create(&a, directory, wanted, S_IFREG);
        ProtobufCBinaryData got = commit(1)->conflicts[0]->name;
        const uint8_t *dot = memchr(got.data, '.', got.len);

        assert_true(got.len >= FS_NAME_MAX - 1 && got.len <= FS_NAME_MAX && dot != NULL && dot[-1] == 0xbc);
    }
}

static void a_create_goes_to_the_trash_if_that_name_is_taken_too(void **)
{
    uint64_t theirs = rig_make(directory, conflict_name("f", a.next_id), S_IFREG);
    const char *name = conflict_name("f", rig_buffer_create(&a, directory, "f", S_IFREG)->inode);

    assert_int_equal(commit(1)->conflicts[0]->outcome, FS__CONFLICT__OUTCOME__TRASHED);
    assert_int_equal(id_of(directory, name), theirs);
}

static void a_tree_whose_directory_is_gone_can_be_restored_from_the_trash(void **)
{
    uint64_t since_ms = rig.now_ms;
    Fs__Expectation *sub = rig_buffer_create(&a, directory, "sub", S_IFDIR);

    rig_buffer_write(&a, rig_buffer_create(&a, sub->inode, "x", S_IFREG), 0, BYTES_LIT("late"));
    rig_buffer_write(&a, file, 1, BYTES_LIT("lost"));
    assert_true(rig_unlink(directory, "f", false)->error == 0 && rig_unlink(FS_ROOT_ID, "d", true)->error == 0);
    const Fs__Result *r = commit(3);

    for (size_t i = 0; i < r->n_conflicts; i++)
        assert_int_equal(r->conflicts[i]->outcome, FS__CONFLICT__OUTCOME__TRASHED);
    assert_int_equal(id_of(FS_ROOT_ID, "d"), 0);
    rig_audit();
    assert_int_equal(rig_undo_removals("d", since_ms)->error, 0);
    assert_string_equal(text_of(id_of(id_of(directory, "sub"), "x")), "late");
    assert_string_equal(text_of(id_of(directory, "f")), "first");
    assert_string_equal(text_of(id_of(directory, conflict_name("f", r->conflicts[2]->inode))), ".lost");
}

static void the_writes_to_a_changed_file_go_to_one_copy(void **)
{
    write_text(file->inode, "theirs");
    rig_buffer_write(&a, file, 0, BYTES_LIT("one"));
    uint64_t copy = commit(1)->conflicts[0]->inode;

    rig_buffer_write(&a, file, 4, BYTES_LIT("two"));
    assert_int_equal(commit(1)->conflicts[0]->inode, copy);
    assert_string_equal(text_of(id_of(directory, conflict_name("f", copy))), "one.two");
    assert_string_equal(text_of(file->inode), "theirs");
    write_text(copy, "edited!");
    rig_buffer_write(&a, file, 0, BYTES_LIT("three"));
    assert_int_not_equal(commit(1)->conflicts[0]->inode, copy);
    assert_string_equal(text_of(copy), "edited!");
}

static void a_change_between_two_own_ones_is_a_conflict(void **)
{
    rig_buffer_write(&a, file, 0, BYTES_LIT("F"));
    commit(0);
    write_text(file->inode, "theirs");
    assert_int_equal(RIG_CALL_AS(&a, COMMIT, Commit, commit, .inode = file->inode)->error, 0);
    rig_buffer_unlink(&a, directory, "f", file, false);
    commit(1);
    assert_string_equal(text_of(id_of(directory, "f")), "theirs");
}

static void nothing_of_another_client_is_removed_or_replaced(void **)
{
    Fs__Expectation *tree = rig_expect(directory, rig_inode(directory)->version);
    Fs__Expectation *made = rig_buffer_create(&a, directory, "new", S_IFREG);
    Fs__Attributes *owner = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_UID, .uid = 7);

    commit(0);
    write_text(file->inode, "theirs");
    uint64_t theirs = rig_make(FS_ROOT_ID, "x", S_IFREG), version = rig_inode(file->inode)->version;

    rig_buffer_rename(&a, directory, "new", made, "f", file);
    rig_buffer_rename(&a, directory, "new", made, "f", NULL);
    rig_buffer_rename(&a, directory, "f", file, "g", NULL);
    rig_buffer(&a, FS_CALL(COMMIT, commit, FS_MESSAGE(Commit, commit, .inode = file->inode, .attributes = owner)), file);
    rig_buffer_unlink(&a, FS_ROOT_ID, "x", made, false);
    rig_buffer_unlink(&a, directory, "f", file, false);
    rig_buffer_unlink(&a, FS_ROOT_ID, "d", tree, true);
    const Fs__Result *r = commit(7);

    assert_int_equal(r->n_inodes, 0);
    assert_true(id_of(FS_ROOT_ID, "x") == theirs && rig_inode(id_of(directory, "f"))->version == version);
}

static void set_mode(uint64_t id, uint32_t mode)
{
    Fs__Attributes *attributes = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE, .mode = mode);

    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = id, .attributes = attributes)->error, 0);
}

static void a_new_holder_knows_from_the_row_that_the_content_is_the_same(void **)
{
    set_mode(file->inode, 0664);
    rig_take_over();
    rig_buffer_write(&a, file, 5, BYTES_LIT(" one"));
    commit(0);
    rig_buffer_write(&a, file, 9, BYTES_LIT(" two"));
    commit(0);
    assert_int_equal(rig_send_batch(&a, true)->error, 0);
    assert_string_equal(text_of(file->inode), "first one two");
}

static void a_late_write_never_enters_a_new_set_id_program(void **)
{
    set_mode(file->inode, 04755);
    rig_buffer_write(&a, file, 5, BYTES_LIT("late"));
    assert_int_equal(rig_inode(commit(1)->conflicts[0]->inode)->mode, S_IFREG | 0600);
    assert_string_equal(text_of(file->inode), "first");
}

static void the_later_times_of_another_client_stay(void **)
{
    Fs__Attributes *late = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MTIME, .mtime_s = 1);
    Fs__Attributes *theirs = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MTIME, .mtime_s = 2);

    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = file->inode, .attributes = theirs)->error, 0);
    rig_buffer(&a, FS_CALL(COMMIT, commit, FS_MESSAGE(Commit, commit, .inode = file->inode, .attributes = late)), file);
    commit(0);
    assert_int_equal(rig_inode(file->inode)->mtime_s, 2);
}

static void an_open_counts_although_the_notes_are_full(void **)
{
    struct rig_mount other;
    Fs__Call *opening = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = file->inode));

    while (!fs_period_find(&rig.holder.periods, a.client)->foreign.is_incomplete)
        set_mode(rig_make(FS_ROOT_ID, arena_printf(&rig.arena, "n%" PRIu64, memory_map.commits), S_IFREG), 0);
    rig_mount(&other, 0, false);
    opening->opens = W_OK;
    assert_int_equal(rig_call_as(&other, opening)->error, 0);
    rig_buffer_unlink(&a, directory, "f", file, false);
    commit(1);
}

static void buffer_move(uint64_t to, const char *name)
{
    Fs__Rename *rename =
        FS_MESSAGE(Rename, rename, .directory = directory, .name = rig_text("f"), .new_directory = to, .new_name = rig_text(name));

    rig_buffer(&a, FS_CALL(RENAME, rename, rename), file);
}

static void buffer_mode(uint32_t mode)
{
    Fs__Attributes *attributes = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE, .mode = mode);

    rig_buffer(&a, FS_CALL(COMMIT, commit, FS_MESSAGE(Commit, commit, .inode = file->inode, .attributes = attributes)), file);
}

/* As a change that the mount knows. */
static void set_own_mode(uint64_t id, uint32_t mode)
{
    Fs__Attributes *attributes = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE, .mode = mode);

    assert_int_equal(RIG_CALL_AS(&a, COMMIT, Commit, commit, .inode = id, .attributes = attributes)->error, 0);
}

static void a_late_write_still_clears_a_set_id_bit(void **)
{
    set_own_mode(file->inode, 04777);
    set_mode(file->inode, 04775);
    buffer_mode(0777);
    rig_buffer_write(&a, file, 5, BYTES_LIT("late"));
    commit(1);
    assert_int_equal(rig_inode(file->inode)->mode, S_IFREG | 0775);
}

static void conflicts_are_private_in_a_directory_that_was_opened_up(void **)
{
    set_own_mode(file->inode, 0644);
    set_own_mode(directory, 0700);
    write_text(file->inode, "theirs");
    rig_make(directory, "x", S_IFREG);
    rig.now_ms += 2 * FS_LEASE_MS;
    set_mode(directory, 0755);
    rig_buffer_write(&a, file, 5, BYTES_LIT("late"));
    rig_buffer_create(&a, directory, "x", S_IFREG);
    const Fs__Result *r = commit(2);

    for (size_t i = 0; i < r->n_conflicts; i++)
        assert_int_equal(rig_inode(r->conflicts[i]->inode)->mode, S_IFREG | 0600);
}

static void a_copy_does_not_follow_its_file_to_another_directory(void **)
{
    write_text(file->inode, "theirs");
    assert_int_equal(RIG_CALL(RENAME, Rename, rename, .directory = directory, .name = rig_text("f"), .new_directory = FS_ROOT_ID,
                              .new_name = rig_text("f"))
                         ->error,
                     0);
    rig_buffer_write(&a, file, 5, BYTES_LIT("late"));
    uint64_t copy = commit(1)->conflicts[0]->inode;

    assert_int_equal(id_of(directory, conflict_name("f", copy)), copy);
}

static void a_new_holder_knows_that_something_is_exposed(void **)
{
    set_own_mode(file->inode, 0644);
    rig_make(FS_ROOT_ID, "taken", S_IFREG);
    buffer_move(FS_ROOT_ID, "taken");
    commit(1);
    rig_take_over();
    rig_buffer_write(&a, file, 5, BYTES_LIT("secret"));
    commit(1);
    assert_int_equal(rig_send_batch(&a, true)->error, 0);
    assert_string_equal(text_of(file->inode), "first");
}

static Fs__Result *divert(struct rig_mount *m, uint64_t copy, uint64_t home)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 4, .data = rig_text("late"), .appends = true);
    Fs__Diversion *diversion = FS_MESSAGE(Diversion, diversion, .copy = copy, .directory = home, .uid = 7);

    return RIG_CALL_AS(m, COMMIT, Commit, commit, .inode = file->inode, .extents = &extent, .n_extents = 1, .diversion = diversion);
}

static void diverted_writes_go_to_a_private_copy(void **)
{
    uint64_t copy = divert(&a, 0, directory)->conflicts[0]->inode;

    assert_int_equal(divert(&a, copy, directory)->conflicts[0]->inode, copy);
    assert_string_equal(text_of(id_of(directory, conflict_name("f", copy))), "latelate");
    assert_true(rig_inode(copy)->mode == (S_IFREG | 0600) && rig_inode(copy)->uid == 7);
    assert_string_equal(text_of(file->inode), "first");
    assert_int_equal(divert(&a, directory, directory)->error, EISDIR);
    assert_int_equal(divert(&a, 0, file->inode)->error, ENOTDIR);
    assert_int_equal(divert(&(struct rig_mount){0}, 0, directory)->error, EPERM);
}

static void diverted_writes_need_no_quota_of_files(void **)
{
    assert_int_equal(RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_files = true, .files = 1)->error, 0);
    assert_int_equal(divert(&a, 0, directory)->conflicts[0]->outcome, FS__CONFLICT__OUTCOME__TRASHED);
}

/* No mount sends this.  In a full store the removal bypasses the trash. */
static void a_batch_may_write_to_a_file_that_it_has_removed(void **)
{
    Fs__Unlink *unlink = FS_MESSAGE(Unlink, unlink, .directory = directory, .name = rig_text("g"));
    Fs__Call *removal = FS_CALL(UNLINK, unlink, unlink);
    uint64_t id = rig_make(directory, "g", S_IFREG);
    Fs__Expectation *empty = rig_expect(id, rig_inode(id)->version);

    removal->closed_inode = id;
    rig_buffer(&a, removal, empty);
    rig_buffer_write(&a, empty, 0, BYTES_LIT("late"));
    memory_map.is_full = true;
    rig.holder.reserve_bytes = UINT32_MAX;
    assert_int_equal(commit(1)->conflicts[0]->outcome, FS__CONFLICT__OUTCOME__RENAMED);
    memory_map.is_full = false;
}

static void a_late_batch_waits_for_the_leases_of_others(void **)
{
    struct rig_mount other;

    rig_mount(&other, 0, true);
    uint64_t theirs = RIG_CALL_AS(&other, CREATE, Create, create, .directory = directory, .name = rig_text("sub"), .mode = S_IFDIR)
                          ->inodes[0]
                          ->id;

    rig_buffer_create(&other, theirs, "x", S_IFREG);
    rig_buffer_create(&a, theirs, "x", S_IFREG);
    assert_int_equal(rig_send_batch(&a, false)->error, FS_LEASED);
    assert_int_equal(rig_send_batch(&other, true)->n_conflicts, 0);
    commit(1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_calls_take_effect_in_order_in_one_transaction),
        TEST(the_own_changes_of_a_mount_never_conflict),
        TEST(a_missing_block_only_repeats_the_transaction),
        TEST(a_mount_always_has_ids_and_shares_none),
        TEST(a_new_inode_inherits_as_in_a_single_call),
        TEST(an_error_ends_the_batch_before_its_call),
        TEST(outside_a_period_a_quota_admits_exactly_the_calls_that_fit),
        TEST(bad_input_writes_nothing),
        TEST(each_call_is_checked_against_the_key),
        TEST(a_create_whose_name_is_taken_gets_another),
        TEST(a_long_name_is_cut_between_two_characters),
        TEST(a_create_goes_to_the_trash_if_that_name_is_taken_too),
        TEST(a_tree_whose_directory_is_gone_can_be_restored_from_the_trash),
        TEST(the_writes_to_a_changed_file_go_to_one_copy),
        TEST(a_change_between_two_own_ones_is_a_conflict),
        TEST(nothing_of_another_client_is_removed_or_replaced),
        TEST(a_new_holder_knows_from_the_row_that_the_content_is_the_same),
        TEST(a_late_write_never_enters_a_new_set_id_program),
        TEST(the_later_times_of_another_client_stay),
        TEST(an_open_counts_although_the_notes_are_full),
        TEST(a_late_write_still_clears_a_set_id_bit),
        TEST(conflicts_are_private_in_a_directory_that_was_opened_up),
        TEST(a_copy_does_not_follow_its_file_to_another_directory),
        TEST(a_new_holder_knows_that_something_is_exposed),
        TEST(diverted_writes_go_to_a_private_copy),
        TEST(diverted_writes_need_no_quota_of_files),
        TEST(a_batch_may_write_to_a_file_that_it_has_removed),
        TEST(a_late_batch_waits_for_the_leases_of_others),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
