/* The holder's calls on names and contents: what they reject, and how they keep a transaction small. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/store/extents.h"
#include "tests/support/fs_store_rig.h"

static uint64_t file;

static int set_up(void **)
{
    rig_start();
    file = rig_make(FS_ROOT_ID, "file", S_IFREG);
    return 0;
}

static int tear_down(void **)
{
    rig_audit();
    rig_stop();
    return 0;
}

static ProtobufCBinaryData filled(size_t bytes)
{
    return (ProtobufCBinaryData){bytes, memset(rig_alloc(bytes + 1, 1), 'x', bytes)};
}

static const char *numbered(size_t length, uint32_t number)
{
    return arena_printf(&rig.arena, "%0*u", (int)length, number);
}

static uint32_t commit_one(Fs__Extent *extent, Fs__Needle *needle)
{
    return RIG_CALL(COMMIT, Commit, commit, .inode = file, .n_needles = needle != NULL, .needles = &needle, .n_extents = 1,
                    .extents = &extent)
        ->error;
}

#define EXTENT(...) FS_MESSAGE(Extent, extent, __VA_ARGS__)

/* Extents of one byte at the offsets from 0 on, each in a needle of its own. */
static void fragment(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(rig_write(file, i, 1, 1, 0)->error, 0);
        arena_release(&rig.arena);
    }
}

static size_t extent_count(void)
{
    return rig_count(rig_rows(FS_ROW_EXTENT));
}

/* ---- names ---- */

static void invalid_names_and_inodes_are_rejected(void **)
{
    static const char *const invalid[] = {"", ".", "..", "a/b"};

    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        assert_int_equal(rig_create(FS_ROOT_ID, invalid[i], S_IFREG)->error, EINVAL);
        assert_int_equal(rig_rename(FS_ROOT_ID, "file", FS_ROOT_ID, invalid[i])->error, EINVAL);
    }
    assert_int_equal(RIG_CALL(LOOKUP, Lookup, lookup, .directory = FS_ROOT_ID, .name = {3, (uint8_t *)"a\0b"})->error, EINVAL);
    assert_int_equal(rig_create(FS_ROOT_ID, numbered(FS_NAME_MAX, 0), S_IFREG)->error, 0);
    assert_int_equal(rig_create(FS_ROOT_ID, numbered(FS_NAME_MAX + 1, 0), S_IFREG)->error, ENAMETOOLONG);
    assert_int_equal(rig_create(FS_ROOT_ID, "x", 0644)->error, EINVAL);
    assert_int_equal(rig_create(FS_ROOT_ID, "x", S_IFLNK)->error, ENOENT);
    for (size_t bytes = FS_TARGET_MAX + 1; bytes >= FS_TARGET_MAX; bytes--) {
        const Fs__Result *r = RIG_CALL(CREATE, Create, create, .directory = FS_ROOT_ID, .name = rig_text("x"), .mode = S_IFLNK,
                                       .target = filled(bytes));

        assert_true(bytes > FS_TARGET_MAX ? r->error == ENAMETOOLONG : r->inodes[0]->size == bytes);
    }
    assert_int_equal(rig_lookup(FS_ROOT_ID + 1, "file")->error, ESTALE);
    assert_null(rig_inode(file ^ 1));
    assert_int_equal(rig_call(FS_MESSAGE(Call, call, .client = 0))->error, ENOSYS);
}

static void times_versions_and_groups_follow_posix(void **)
{
    const Fs__Inode *root = rig_inode(FS_ROOT_ID), *before = rig_inode(file);
    Fs__Attributes *a =
        FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE | FS_SET_ATIME, .mode = 02775, .uid = 1, .atime_s = -5);

    assert_true(root->mode == (S_IFDIR | 0755) && root->uid == 11 && root->gid == 12 && root->parent == FS_ROOT_ID);
    rig.now_ms += 1000;
    const Fs__Inode *set = RIG_CALL(COMMIT, Commit, commit, .inode = FS_ROOT_ID, .attributes = a)->inodes[0];
    assert_true(set->mode == (S_IFDIR | 02775) && set->uid == 11 && set->atime_s == -5);
    assert_true(set->ctime_s == root->ctime_s + 1 && set->mtime_s == root->mtime_s);
    assert_true(set->previous_version == root->version && set->version > root->version);

    rig.now_ms += 1000;
    const Fs__Result *r = rig_create(FS_ROOT_ID, "directory", S_IFDIR | 0700);
    assert_true(r->inodes[0]->mode == (S_IFDIR | 02700) && r->inodes[0]->gid == 12 && r->inodes[0]->previous_version == 0);
    assert_true(r->inodes[1]->links == 3 && r->inodes[1]->mtime_s == root->mtime_s + 2 &&
                r->inodes[1]->ctime_s == root->ctime_s + 2);
    assert_int_equal(rig_create(FS_ROOT_ID, "other", S_IFREG | 0600)->inodes[0]->mode, S_IFREG | 0600);
    r = rig_rename(FS_ROOT_ID, "file", r->inodes[0]->id, "file");
    assert_true(r->inodes[0]->ctime_s == before->ctime_s + 2 && r->inodes[0]->mtime_s == before->mtime_s);
}

/* Stores a number of links that the rows do not have. */
static void set_links(uint64_t id, uint32_t links)
{
    struct row_key k;
    struct bytes key = row_of_number(&k, FS_ROW_INODE, id);
    Fs__InodeRow *row;

    assert_int_equal(fs_inode_decode(&rig.arena, memory_map_row(key)->value, &row), 0);
    row->inode->links = links;
    free(memory_map_swap(key, memory_row_new(key, arena_pack(&rig.arena, &row->base))));
}

static void only_files_have_a_limit_of_links(void **)
{
    set_links(file, FS_LINKS_MAX - 1);
    assert_int_equal(RIG_CALL(LINK, Link, link, .inode = file, .directory = FS_ROOT_ID, .name = rig_text("a"))->error, 0);
    assert_int_equal(RIG_CALL(LINK, Link, link, .inode = file, .directory = FS_ROOT_ID, .name = rig_text("b"))->error, EMLINK);
    set_links(file, 2);
    set_links(FS_ROOT_ID, FS_LINKS_MAX);
    rig_make(FS_ROOT_ID, "directory", S_IFDIR);
    set_links(FS_ROOT_ID, 3);
}

static void the_cost_of_a_name_does_not_depend_on_its_directory(void **)
{
    uint32_t reads = 0;

    for (uint32_t i = 0; i < FS_LIST_MAX + 10; i++) {
        rig_make(FS_ROOT_ID, numbered(4, i), S_IFREG);
        assert_true(i == 0 || memory_map.reads == reads);
        reads = memory_map.reads;
    }
    const Fs__Result *r = RIG_CALL(LIST, List, list, .directory = FS_ROOT_ID, .limit = UINT32_MAX);
    assert_true(r->n_entries == FS_LIST_MAX && r->has_more && r->entries[0]->inode == NULL);
    r = RIG_CALL(LIST, List, list, .directory = FS_ROOT_ID, .after = r->entries[FS_LIST_MAX - 1]->name, .limit = 11);
    assert_true(r->n_entries == 11 && !r->has_more && memory_map.reads < 20);
}

static void a_page_has_few_long_links(void **)
{
    uint8_t target[FS_TARGET_MAX];

    memset(target, 'x', sizeof target);
    for (uint32_t i = 0; i < 40; i++)
        RIG_CALL(CREATE, Create, create, .directory = FS_ROOT_ID, .name = {1, &(uint8_t){(uint8_t)('A' + i)}}, .mode = S_IFLNK,
                 .target = {sizeof target, target});
    const Fs__Result *r = RIG_CALL(LIST, List, list, .directory = FS_ROOT_ID, .wants_inodes = true);
    assert_true(r->has_more && r->n_entries == 33);
}

static void a_damaged_row_is_never_an_absence(void **)
{
    struct row_key k;
    struct bytes key = row_of_number(&k, FS_ROW_INODE, file);
    struct bytes lookup =
        rig_encode(FS_CALL(LOOKUP, lookup, FS_MESSAGE(Lookup, lookup, .directory = FS_ROOT_ID, .name = rig_text("file"))));
    struct memory_row *row = memory_map_swap(key, NULL);
    Fs__Result *r;

    assert_int_equal(rig_send(rig_serve, lookup, &r), DFS_ECORRUPT);
    memory_map_swap(key, memory_row_new(key, BYTES_NONE));
    assert_int_equal(rig_send(rig_serve, lookup, &r), DFS_ECORRUPT);
    free(memory_map_swap(key, row));
}

static uint32_t set_xattr(const char *name, size_t bytes)
{
    return RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = file, .name = rig_text(name), .value = filled(bytes))->error;
}

static void xattrs_have_limits(void **)
{
    uint32_t count = 0;

    assert_int_equal(set_xattr("", 1), ERANGE);
    assert_int_equal(set_xattr(numbered(FS_NAME_MAX + 1, 0), 1), ERANGE);
    assert_int_equal(set_xattr("a", FS_XATTR_BYTES_MAX + 1), E2BIG);
    while (set_xattr(numbered(FS_NAME_MAX, count), FS_XATTR_BYTES_MAX) == 0)
        count++;
    assert_int_equal(count, FS_XATTR_VALUES_MAX / FS_XATTR_BYTES_MAX);
    while (set_xattr(numbered(FS_NAME_MAX, count), 0) == 0)
        count++;
    assert_int_equal(set_xattr("a", 0), ENOSPC);
    ProtobufCBinaryData list = RIG_CALL(GET_XATTR, GetXattr, get_xattr, .inode = file)->value;
    assert_int_equal(list.len, FS_XATTR_BYTES_MAX);
    assert_string_equal((char *)list.data + FS_NAME_MAX + 1, numbered(FS_NAME_MAX, 1));
}

/* ---- content ---- */

static void invalid_extents_are_rejected(void **)
{
    Fs__Needle *needle = rig_needle(10), foreign = *needle;
    Fs__Extent *twice[] = {EXTENT(.length = 5, .needle = 1), EXTENT(.offset = 5, .length = 5, .needle = 1, .needle_offset = 4)};

    assert_int_equal(commit_one(EXTENT(.length = 0), NULL), EINVAL);
    assert_int_equal(commit_one(EXTENT(.length = 2, .data = filled(1)), NULL), EINVAL);
    assert_int_equal(commit_one(EXTENT(.offset = FS_INLINE_BYTES, .length = 1, .data = filled(1)), NULL), EINVAL);
    assert_int_equal(commit_one(EXTENT(.length = FS_INLINE_BYTES + 1, .data = filled(FS_INLINE_BYTES + 1), .appends = true), NULL),
                     EINVAL);
    assert_int_equal(commit_one(EXTENT(.length = 10, .needle = 2), needle), EINVAL);
    assert_int_equal(commit_one(EXTENT(.length = 9, .needle = 1), needle), EINVAL);
    assert_int_equal(commit_one(EXTENT(.length = 10, .needle = 1, .needle_offset = UINT32_MAX), needle), EINVAL);
    assert_int_equal(commit_one(EXTENT(.offset = UINT64_MAX - 5, .length = 10, .needle = 1), needle), EINVAL);
    assert_int_equal(commit_one(EXTENT(.offset = FS_FILE_BYTES_MAX - 9, .length = 10, .needle = 1), needle), EFBIG);
    assert_int_equal(
        RIG_CALL(COMMIT, Commit, commit, .inode = file, .n_needles = 1, .needles = &needle, .n_extents = 2, .extents = twice)
            ->error,
        EINVAL);
    foreign.key += GRANT_IDS_MAX;
    assert_int_equal(commit_one(EXTENT(.length = 10, .needle = 1), &foreign), EINVAL);

    assert_int_equal(commit_one(EXTENT(.offset = FS_FILE_BYTES_MAX - 10, .length = 10, .needle = 1), needle), 0);
    assert_int_equal(commit_one(EXTENT(.length = 10, .needle = 1), needle), EINVAL);
    assert_int_equal(commit_one(EXTENT(.length = 1, .data = filled(1), .appends = true), NULL), EFBIG);
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = FS_FILE_BYTES_MAX + 1)->error, EFBIG);
    assert_int_equal(RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 2, .length = UINT64_MAX)->error, EINVAL);
}

static void a_closed_grant_and_an_expired_client_commit_nothing(void **)
{
    Fs__Needle *needle = rig_needle(1);

    rig.now_ms += RIG_HOUR_MS;
    rig_close_grants();
    assert_int_equal(commit_one(EXTENT(.length = 1, .needle = 1), needle), FS_GRANT_CLOSED);
    assert_int_equal(RIG_CALL(EVICT, Evict, evict, .client = rig.client)->error, 0);
    assert_int_equal(rig_write(file, 0, 1, 1, 0)->error, FS_CLIENT_EXPIRED);
}

static void a_commit_that_replaces_too_much_is_rejected(void **)
{
    fragment(FS_REPLACED_EXTENTS_MAX + 1);
    assert_int_equal(rig_write(file, 0, FS_REPLACED_EXTENTS_MAX + 1, 1, 0)->error, E2BIG);
    assert_int_equal(rig_write(file, 0, FS_REPLACED_EXTENTS_MAX, 1, 0)->error, 0);
    assert_int_equal(extent_count(), 2);
}

/* Each small extent makes the transaction write a large inline one again. */
static void a_commit_that_writes_too_much_is_rejected(void **)
{
    for (uint32_t i = 0; i < 200; i++)
        assert_int_equal(commit_one(EXTENT(.length = FS_INLINE_BYTES, .data = filled(FS_INLINE_BYTES), .appends = true), NULL), 0);
    assert_int_equal(rig_write(file, 1, 1, 200, FS_INLINE_BYTES)->error, E2BIG);
    assert_int_equal(rig_write(file, 1, 1, 100, FS_INLINE_BYTES)->error, 0);

    const Fs__Layout *l =
        RIG_CALL(GET_INODE, GetInode, get_inode, .inode = file, .offset = 100 * FS_INLINE_BYTES + 1, .extent_limit = 999)->layout;
    assert_true(l->n_extents == FS_LAYOUT_DATA_MAX / FS_INLINE_BYTES && l->end == 100 * FS_INLINE_BYTES + FS_LAYOUT_DATA_MAX);
}

static Fs__Result *move_range(uint64_t version, uint32_t count, uint32_t length)
{
    Fs__Needle *needle = rig_needle(count * length);
    Fs__Extent **extents = rig_alloc(count, sizeof(Fs__Extent *));

    for (uint32_t i = 0; i < count; i++)
        *(extents[i] = RIG_NEW(extent)) =
            *EXTENT(.offset = (uint64_t)i * length, .length = length, .needle = 1, .needle_offset = i * length);
    return RIG_CALL(MOVE, Move, move, .inode = file, .version = version, .n_needles = 1, .needles = &needle, .n_extents = count,
                    .extents = extents);
}

static void a_move_of_one_layout_fits_and_a_larger_one_replaces_less(void **)
{
    fragment(FS_REPLACED_EXTENTS_MAX + 100);
    const Fs__Result *r = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = file, .extent_limit = UINT32_MAX);
    assert_true(r->layout->n_needles == FS_LAYOUT_EXTENTS_MAX && r->layout->end == FS_LAYOUT_EXTENTS_MAX);
    assert_int_equal(move_range(r->inodes[0]->version, FS_LAYOUT_EXTENTS_MAX, 1)->error, 0);
    assert_int_equal(memory_map.retired_count, FS_LAYOUT_EXTENTS_MAX);
    assert_int_equal(move_range(r->inodes[0]->version, 1, 10000)->error, 0);
    assert_int_equal(extent_count(), 101);
}

static void cleaning_is_due_by_dead_bytes_and_new_extents(void **)
{
    static const Fs__Cleaning after_commit[] = {FS__CLEANING__NOT_DUE, FS__CLEANING__DUE, FS__CLEANING__OVERDUE};

    for (uint64_t i = 0; i < 3; i++)
        assert_int_equal(rig_write(file, 2000 * i, 1, 1000, 2)->cleaning, after_commit[i]);
    assert_int_equal(RIG_CALL(MOVE, Move, move, .inode = file, .ends_pass = true)->cleaning, FS__CLEANING__NOT_DUE);
    for (uint64_t i = 0; i < 3; i++) /* each leaves one byte of the needle before it */
        assert_int_equal(rig_write(file, i, FS_NEEDLE_BYTES, 1, 0)->cleaning, i < 2 ? FS__CLEANING__NOT_DUE : FS__CLEANING__DUE);
}

static void shrinking_and_punching_work_in_steps_from_the_end(void **)
{
    const Fs__Result *r;
    uint64_t length = 2 * 2000;
    uint32_t calls = 0;

    for (uint64_t i = 0; i < 4; i++)
        assert_int_equal(rig_write(file, 2000 * i, 2, 1000, 2)->error, 0);
    assert_int_equal(rig_write(file, FS_FILE_BYTES_MAX - 1, 1, 1, 0)->error, 0);
    do {
        size_t before = extent_count();

        r = RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 6001);
        assert_true(before - extent_count() <= FS_REMOVED_EXTENTS_MAX && r->inodes[0]->live_bytes == r->inodes[0]->size &&
                    ++calls < 6);
    } while (r->has_more);
    assert_int_equal(r->inodes[0]->size, 6001);
    do {
        size_t before = extent_count();

        r = RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 1, .length = length);
        length = r->remaining;
        assert_true(before - extent_count() <= FS_REMOVED_EXTENTS_MAX && r->inodes[0]->live_bytes == 2001 + length && ++calls < 15);
    } while (r->has_more);
    assert_true(length == 0 && r->inodes[0]->size == 6001);
}

/* Returns the bytes that the cleaner would be asked to rewrite now. */
static uint64_t planned_bytes(void)
{
    const Fs__Result *r;
    uint64_t bytes = 0;

    rig_pass(FS_JOB_SPACE);
    do {
        r = rig_call(FS_CALL(PLAN_CLEANING, plan_cleaning, RIG_NEW(plan_cleaning)));
        for (size_t i = 0; r->layout != NULL && i < r->layout->n_extents; i++)
            bytes += r->layout->extents[i]->length;
    } while (r->has_more);
    return bytes;
}

/* It keeps everything, and nearly all room has been used since it was set. */
static const struct pin_terms costly_pin = {.newest = UINT64_MAX, .spared_through = UINT64_MAX};

static void the_cleaner_takes_fuller_needles_as_space_runs_out(void **)
{
    const uint32_t eighth = FS_NEEDLE_BYTES / 8;

    rig_write(file, 0, FS_NEEDLE_BYTES, 1, 0);
    rig_write(file, FS_NEEDLE_BYTES, FS_NEEDLE_BYTES, 1, 0);
    RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 2 * eighth, .length = 7 * eighth);
    assert_int_equal(planned_bytes(), 0);
    rig.holder.base.space = (struct fs_space){.room_bytes = 1, .margin_bytes = 2, .pins = costly_pin};
    assert_int_equal(planned_bytes(), 0);
    rig.holder.base.space.pins = (struct pin_terms){0};
    assert_int_equal(planned_bytes(), 2 * eighth);
    memory_map.is_full = true;
    assert_int_equal(planned_bytes(), 0);
    rig.now_ms += FS_FULL_GRACE_MS;
    assert_int_equal(planned_bytes(), 2 * eighth);
    rig.now_ms += FS_FULL_GRACE_MS;
    assert_int_equal(planned_bytes(), 9 * eighth);
}

static void a_pass_leaves_what_is_pinned_after_it_has_begun(void **)
{
    rig_write(file, 0, FS_NEEDLE_BYTES, 1, 0);
    RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 0, .length = FS_NEEDLE_BYTES / 2);
    rig.holder.base.space = (struct fs_space){.room_bytes = 1, .margin_bytes = 2};
    rig_pass(FS_JOB_SPACE);
    rig.holder.base.space.pins = costly_pin;
    assert_int_equal(planned_bytes(), 0);
    rig.holder.base.space.pins = (struct pin_terms){0};
    assert_int_equal(planned_bytes(), FS_NEEDLE_BYTES / 2);
}

static void pinned_needles_are_cleaned_when_a_rotation_has_made_room(void **)
{
    rig_write(file, 0, FS_NEEDLE_BYTES, 1, 0);
    RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = 0, .length = FS_NEEDLE_BYTES / 2);
    rig.holder.base.space = (struct fs_space){.room_bytes = 1, .margin_bytes = 2, .pins = costly_pin};
    assert_int_equal(planned_bytes(), 0);
    rig.holder.base.space.room_bytes = 1000;
    rig.holder.base.space.pins.spared_through = 0;
    assert_int_equal(planned_bytes(), FS_NEEDLE_BYTES / 2);
}

static void a_fragmented_file_is_rewritten_when_it_is_quiet(void **)
{
    rig_write(file, 0, 100, 300, 100);
    rig.now_ms += FS_QUIET_MS - 1;
    rig_write(file, 1 << 20, 1, 1, 0);
    rig.now_ms += FS_QUIET_MS - 1;
    assert_int_equal(planned_bytes(), 0);
    rig.now_ms++;
    assert_int_equal(planned_bytes(), 30000);
    assert_int_equal(planned_bytes(), 0);
}

static void a_fragmented_file_is_left_while_pins_forbid_copies(void **)
{
    rig.holder.base.space = (struct fs_space){.room_bytes = 1u << 30, .capacity_bytes = UINT64_C(1) << 40, .pins = costly_pin};
    rig_write(file, 0, 100, 300, 100);
    rig.now_ms += FS_QUIET_MS;
    assert_int_equal(planned_bytes(), 0);
    rig.holder.base.space.pins.spared_through = 0;
    rig_write(file, 0, 100, 1, 0);
    rig.now_ms += FS_QUIET_MS;
    assert_int_equal(planned_bytes(), 30000);
}

static void a_fragmented_file_that_is_newer_than_the_pins_is_rewritten(void **)
{
    struct pin_terms older_pin = {.newest = memory_map.commits, .spared_through = memory_map.commits};

    rig.holder.base.space = (struct fs_space){.room_bytes = 1u << 30, .capacity_bytes = UINT64_C(1) << 40, .pins = older_pin};
    assert_true(older_pin.spared_through > 0);
    rig_write(file, 0, 100, 300, 100);
    rig.now_ms += FS_QUIET_MS;
    assert_int_equal(planned_bytes(), 30000);
}

static void report_scan(void)
{
    assert_int_equal(RIG_CALL(GET_INODE, GetInode, get_inode, .inode = file, .was_scanned = true)->error, 0);
}

static void a_scanned_range_is_rewritten_while_its_file_is_written(void **)
{
    const uint32_t piece = 4096, count = 20;

    rig_write(file, 0, piece, count, piece);
    report_scan();
    assert_int_equal(planned_bytes(), 0);
    for (uint32_t i = 0; i < count; i++)
        rig_write(file, (uint64_t)i * piece, piece, 1, 0);
    assert_int_equal(planned_bytes(), 0);
    report_scan();
    rig_write(file, 0, piece, 1, 0);
    assert_int_equal(planned_bytes(), count * piece);
    assert_int_equal(planned_bytes(), 0);
}

static void a_scanned_range_waits_for_room(void **)
{
    const uint32_t piece = 4096, count = 20;

    for (uint32_t i = 0; i < count; i++)
        rig_write(file, (uint64_t)i * piece, piece, 1, 0);
    rig.holder.base.space = (struct fs_space){.room_bytes = 1, .margin_bytes = 2};
    report_scan();
    assert_int_equal(planned_bytes(), 0);
    rig.holder.base.space.room_bytes = UINT64_MAX;
    assert_int_equal(planned_bytes(), count * piece);
}

static void a_full_store_accepts_only_what_frees_space_or_is_needed(void **)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED);

    assert_int_equal(rig_write(file, 0, 100, 1, 0)->error, 0);
    memory_map.is_full = true;
    rig_pass(FS_JOB_SPACE);
    assert_true(rig_create(FS_ROOT_ID, "new", S_IFDIR)->awaits_room);
    assert_true(rig_write(file, 0, 1, 1, 0)->usage->expects_room);
    rig.now_ms += FS_FULL_GRACE_MS;
    assert_false(rig_create(FS_ROOT_ID, "new", S_IFDIR)->awaits_room);
    assert_int_equal(rig_write(file, 0, 1, 1, 0)->error, ENOSPC);
    assert_int_equal(rig_create(FS_ROOT_ID, "new", S_IFDIR)->error, ENOSPC);
    assert_int_equal(rig_create(FS_ROOT_ID, "file", S_IFDIR)->error, EEXIST);
    assert_int_equal(set_xattr("a", 1), ENOSPC);
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 101)->error, ENOSPC);
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 99)->error, 0);
    assert_int_equal(RIG_CALL(PUNCH, Punch, punch, .inode = file, .length = 1)->error, 0);
    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = file)->error, 0);
    assert_int_equal(RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = lock)->error, 0);
    assert_int_equal(rig_rename(FS_ROOT_ID, "file", FS_ROOT_ID, "new")->error, 0);
    assert_true(rig_unlink(FS_ROOT_ID, "new", false)->usage->is_full);
    assert_int_not_equal(rig_register(false), 0);
}

static void a_full_index_rejects_only_new_names(void **)
{
    memory_map.rejects_growth = true;
    Fs__Result *rejection = rig_create(FS_ROOT_ID, "new", S_IFREG);
    assert_true(rejection->error == ENOSPC && !rejection->awaits_room);
    assert_int_equal(set_xattr("a", 1), ENOSPC);
    assert_int_equal(rig_write(file, 0, 100, 1, 0)->error, 0);
    assert_int_equal(rig_rename(FS_ROOT_ID, "file", FS_ROOT_ID, "new")->error, 0);
    assert_int_equal(rig_unlink(FS_ROOT_ID, "new", false)->error, 0);
    memory_map.rejects_growth = false;
    assert_int_equal(rig_create(FS_ROOT_ID, "new", S_IFREG)->error, 0);
}

static int serve_snapshot(void *request, struct map_txn *t)
{
    return fs_store_serve_snapshot(t, NULL, 0, *(struct bytes *)request);
}

static Fs__Result *on_snapshot(Fs__Call *call)
{
    Fs__Result *r = NULL;

    assert_int_equal(rig_send(serve_snapshot, rig_encode(call), &r), 0);
    return r;
}

static void a_snapshot_serves_reads_without_a_holder(void **)
{
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__EXCLUSIVE);

    assert_int_equal(RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = file, .lock = lock)->error, 0);
    rig.client = 0;
    rig.feed_id = 1;
    const Fs__Result *r = on_snapshot(FS_CALL(LIST, list, FS_MESSAGE(List, list, .directory = FS_ROOT_ID)));
    assert_true(r->n_entries == 1 && r->feed->id == 1 && !r->feed->is_reset);
    assert_int_equal(
        on_snapshot(FS_CALL(POLL, poll, FS_MESSAGE(Poll, poll, .n_open_inodes = 1, .open_inodes = &file)))->usage->files, 1);
    assert_null(on_snapshot(FS_CALL(TEST_LOCK, test_lock, FS_MESSAGE(TestLock, test_lock, .inode = file, .lock = lock)))->conflict);
    assert_int_equal(on_snapshot(FS_CALL(COMMIT, commit, FS_MESSAGE(Commit, commit, .inode = file)))->error, EROFS);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(invalid_names_and_inodes_are_rejected),
        TEST(times_versions_and_groups_follow_posix),
        TEST(only_files_have_a_limit_of_links),
        TEST(the_cost_of_a_name_does_not_depend_on_its_directory),
        TEST(a_page_has_few_long_links),
        TEST(a_damaged_row_is_never_an_absence),
        TEST(xattrs_have_limits),
        TEST(invalid_extents_are_rejected),
        TEST(a_closed_grant_and_an_expired_client_commit_nothing),
        TEST(a_commit_that_replaces_too_much_is_rejected),
        TEST(a_commit_that_writes_too_much_is_rejected),
        TEST(a_move_of_one_layout_fits_and_a_larger_one_replaces_less),
        TEST(cleaning_is_due_by_dead_bytes_and_new_extents),
        TEST(shrinking_and_punching_work_in_steps_from_the_end),
        TEST(the_cleaner_takes_fuller_needles_as_space_runs_out),
        TEST(pinned_needles_are_cleaned_when_a_rotation_has_made_room),
        TEST(a_pass_leaves_what_is_pinned_after_it_has_begun),
        TEST(a_fragmented_file_is_rewritten_when_it_is_quiet),
        TEST(a_fragmented_file_is_left_while_pins_forbid_copies),
        TEST(a_fragmented_file_that_is_newer_than_the_pins_is_rewritten),
        TEST(a_scanned_range_waits_for_room),
        TEST(a_scanned_range_is_rewritten_while_its_file_is_written),
        TEST(a_full_store_accepts_only_what_frees_space_or_is_needed),
        TEST(a_full_index_rejects_only_new_names),
        TEST(a_snapshot_serves_reads_without_a_holder),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
