/* The holder's side of deferred writes: when it accepts them, and what a drain replaces. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/base/rewrite.h"
#include "tests/support/fs_store_rig.h"

#define FILE_BYTES  40000u /* of the file that is compared with a copy in memory */
#define NEEDLES_MAX 4096u
#define STEPS       4000u

struct image {
    uint8_t bytes[FILE_BYTES];
};

static uint64_t file;
static uint8_t *needles[NEEDLES_MAX]; /* their contents, by their keys */
static uint32_t wakes;

static void count_wake(void *, uint32_t partition, uint64_t file_system)
{
    assert_true(partition == 1 && file_system == RIG_SYSTEM);
    wakes++;
}

static int set_up(void **)
{
    rig_start();
    rig.store.drain = count_wake;
    rig.holder.is_on_ssd = true;
    file = rig_make(FS_ROOT_ID, "file", S_IFREG);
    wakes = 0;
    return 0;
}

static int tear_down(void **)
{
    rig_audit();
    rig_stop();
    for (uint32_t i = 0; i < NEEDLES_MAX; i++) {
        free(needles[i]);
        needles[i] = NULL;
    }
    return 0;
}

static Fs__Result *defer(uint64_t id, uint64_t offset, uint32_t length, uint8_t value)
{
    uint8_t *data = memset(rig_alloc(length, 1), value, length);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .offset = offset, .length = length, .data = {.len = length, .data = data});

    return RIG_CALL(COMMIT, Commit, commit, .inode = id, .n_extents = 1, .extents = &extent, .defers = true);
}

static void resize(uint64_t size)
{
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = size)->error, 0);
}

static Fs__Result *plan_from(uint64_t first_content)
{
    Fs__Result *plan = RIG_CALL(PLAN_DRAIN, PlanDrain, plan_drain, .first_content = first_content);

    assert_int_equal(plan->error, 0);
    rig.feed_id = plan->feed->id;
    return plan;
}

static Fs__Drain *store_needle(Fs__Drain *drain)
{
    uint8_t *content = NULL;
    uint32_t bytes = 0;

    for (size_t i = 0; i < drain->n_extents; i++) {
        const Fs__Extent *e = drain->extents[i];

        content = realloc(content, bytes + e->length);
        CHECK(content != NULL);
        memcpy(content + bytes, e->data.data, e->length);
        bytes += e->length;
    }
    drain->needle = rig_needle(bytes);
    drain->n_extents = fs_rewrite_extents(drain->extents, drain->n_extents);
    CHECK(drain->needle->key < NEEDLES_MAX);
    needles[drain->needle->key] = content;
    return drain;
}

static void finish(const Fs__Result *plan)
{
    for (size_t i = 0; i < plan->n_drains; i++)
        assert_int_equal(rig_call(FS_CALL(DRAIN, drain, store_needle(plan->drains[i])))->error, 0);
}

static size_t queued_contents(void)
{
    return rig_count(rig_rows(FS_ROW_QUEUE));
}

static void assert_content(const struct image *expected)
{
    const Fs__Layout *l = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = file, .extent_limit = FS_LAYOUT_EXTENTS_MAX)->layout;
    struct image found = {0};

    for (size_t i = 0; i < l->n_extents; i++) {
        const Fs__Extent *e = l->extents[i];
        const uint8_t *data = e->needle == 0 ? e->data.data : needles[l->needles[e->needle - 1]->key] + e->needle_offset;

        memcpy(found.bytes + e->offset, data, e->length);
    }
    assert_memory_equal(found.bytes, expected->bytes, FILE_BYTES);
}

/* ---- commits ---- */

static void assert_not_deferred(void)
{
    assert_int_equal(defer(file, 10000, 1, 1)->error, FS_NOT_DEFERRED);
    assert_int_equal(RIG_CALL(POLL, Poll, poll, .n_open_inodes = 0)->usage->deferrable_bytes, 0);
}

static void the_limit_depends_on_the_ssd_and_the_room(void **)
{
    assert_int_equal(defer(file, 10000, 1, 1)->usage->deferrable_bytes, FS_DEFERRABLE_BYTES);
    assert_int_equal(defer(file, 10000, FS_INLINE_BYTES + 1, 1)->error, EINVAL);
    assert_int_equal(defer(file, FS_FILE_BYTES_MAX, 1, 1)->error, EFBIG);
    memory_map.is_full = true;
    assert_not_deferred();
    memory_map.is_full = false;
    rig.holder.is_on_ssd = false;
    assert_int_equal(defer(file, 10000, 1, 1)->usage->deferrable_bytes, FS_INLINE_BYTES);
    finish(plan_from(0));
    assert_int_equal(queued_contents(), 0);
}

static void the_queue_has_a_budget(void **)
{
    uint64_t bytes = 0;

    while (defer(file, bytes, FS_INLINE_BYTES, 1)->error == 0) {
        bytes += FS_INLINE_BYTES;
        assert_true(bytes <= FS_DEFERRED_BYTES_MAX);
        assert_int_equal(wakes != 0, bytes >= FS_DRAIN_DUE_BYTES);
        arena_release(&rig.arena);
    }
    assert_true(bytes > FS_DEFERRED_BYTES_MAX - FS_COMMIT_DATA_MAX);
    assert_not_deferred();
    finish(plan_from(0));
    assert_int_equal(defer(file, bytes, 1, 1)->error, 0);
    resize(0);
    rig_purge("", false);
    assert_int_equal(queued_contents(), 0);
}

static void deferred_bytes_count_once_against_the_quota(void **)
{
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = 5000);
    assert_int_equal(defer(file, 10000, 5000, 1)->error, 0);
    assert_int_equal(defer(file, 20000, 1, 1)->error, EDQUOT);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = 1);
    finish(plan_from(0));
    assert_int_equal(RIG_CALL(POLL, Poll, poll, .n_open_inodes = 0)->usage->bytes, 5000);
}

/* ---- drains ---- */

static void a_drain_joins_extents_and_keeps_the_version(void **)
{
    for (uint64_t i = 0; i < 10; i++)
        defer(file, i * 4096, 4096, 1);
    uint64_t version = rig_inode(file)->version;

    finish(plan_from(0));
    assert_int_equal(rig_count(rig_rows(FS_ROW_EXTENT)), 1);
    assert_int_equal(rig_inode(file)->version, version);
}

static void a_new_holder_drains_by_its_own_plan(void **)
{
    defer(file, 10000, 100, 1);
    Fs__Drain *drain = store_needle(plan_from(0)->drains[0]);

    rig_take_over();
    assert_int_equal(rig_call(FS_CALL(DRAIN, drain, drain))->error, ESTALE);
    rig_pass(FS_JOB_SPACE);
    assert_true(wakes == 1 && rig.store.deferred_bytes == 100);
    finish(plan_from(0));
    rig_pass(FS_JOB_SPACE);
    assert_true(wakes == 1 && rig.store.deferred_bytes == 0);
}

static void a_drain_needs_an_open_grant_and_no_key(void **)
{
    defer(file, 10000, 100, 1);
    Fs__Drain *drain = plan_from(0)->drains[0];

    assert_int_equal(rig_call(FS_CALL(DRAIN, drain, drain))->error, EINVAL);
    store_needle(drain);
    rig.now_ms += RIG_HOUR_MS / 2;
    rig_close_grants();
    assert_int_equal(rig_call(FS_CALL(DRAIN, drain, drain))->error, FS_GRANT_CLOSED);
    rig_use_new_key(false);
    assert_int_equal(rig_call(FS_CALL(DRAIN, drain, drain))->error, EPERM);
    assert_int_equal(RIG_CALL(PLAN_DRAIN, PlanDrain, plan_drain, .first_content = 0)->error, EPERM);
    assert_int_equal(queued_contents(), 1);
}

static void a_pass_goes_on_after_a_damaged_file(void **)
{
    for (uint32_t i = 0; i < FS_DRAINS_MAX + 5; i++)
        defer(rig_make(FS_ROOT_ID, arena_printf(&rig.arena, "%u", i), S_IFREG), 10000, 100, 1);
    struct memory_row *damaged = *rig_rows(FS_ROW_EXTENT).first;

    damaged->value.n--;
    uint64_t next_content = 0;

    do {
        const Fs__Result *plan = plan_from(next_content);

        assert_in_range(plan->n_drains, 1, FS_DRAINS_MAX);
        finish(plan);
        next_content = plan->next_content;
    } while (next_content != 0);
    assert_int_equal(queued_contents(), 1);
    damaged->value.n++;
}

static void a_removed_subvolume_leaves_the_queue(void **)
{
    for (int purges = 0; purges <= 1; purges++) {
        char *name = arena_printf(&rig.arena, "%d", purges);
        uint64_t id = RIG_CALL(CREATE_SUBVOLUME, CreateSubvolume, create_subvolume, .name = name)->subvolumes[0]->id;

        file = rig_make(id, "file", S_IFREG);
        defer(file, 10000, 100, 1);
        resize(0);
        defer(file, 10000, 100, 1);
        assert_int_equal(
            RIG_CALL(REMOVE_SUBVOLUME, RemoveSubvolume, remove_subvolume, .id = id, .is_forced = true, .purges = purges)->error, 0);
        const Fs__Result *plan = plan_from(0);

        assert_int_equal(plan->n_drains, 2);
        rig_pass(FS_JOB_SUBVOLUMES);
        rig_pass(FS_JOB_SUBVOLUME_TRASH);
        rig_pass(FS_JOB_SUBVOLUMES);
        assert_int_equal(queued_contents(), purges ? 0 : 2);
        finish(plan);
        assert_int_equal(queued_contents(), 0);
        RIG_CALL(RESTORE_SUBVOLUME, RestoreSubvolume, restore_subvolume, .id = id);
    }
}

/* ---- random changes between the plans and their drains ---- */

static uint32_t below(uint32_t limit)
{
    static unsigned seed = 1;

    return (uint32_t)rand_r(&seed) % limit;
}

static void write_needle(uint32_t offset, uint32_t length, uint8_t value)
{
    uint8_t *content = malloc(length);

    CHECK(content != NULL && rig.next_key < NEEDLES_MAX);
    needles[rig.next_key] = memset(content, value, length);
    assert_int_equal(rig_write(file, offset, length, 1, 0)->error, 0);
}

static void change_range(struct image *expected)
{
    uint32_t length = 1 + below(FS_INLINE_BYTES);
    uint32_t offset = 1 + below(FILE_BYTES - length);
    uint32_t kind = below(10);
    uint8_t value = kind < 2 ? 0 : (uint8_t)(1 + below(255));

    if (kind == 0) {
        length = FILE_BYTES - offset;
        resize(offset);
    } else if (kind == 1) {
        assert_int_equal(RIG_CALL(PUNCH, Punch, punch, .inode = file, .offset = offset, .length = length)->error, 0);
    } else if (kind == 2) {
        write_needle(offset, length, value);
    } else {
        assert_int_equal(defer(file, offset, length, value)->error, 0);
    }
    memset(expected->bytes + offset, value, length);
}

static void change_trash(struct image *expected)
{
    static struct image truncated;
    static bool can_undo;

    if (can_undo && below(4) != 0) {
        assert_int_equal(rig_undo("file", 0, false)->n_changes, 1);
        *expected = truncated;
        can_undo = false;
        return;
    }
    rig_purge("", false);
    can_undo = rig_inode(file)->live_bytes != 0;
    truncated = *expected;
    *expected = (struct image){0};
    resize(0);
}

/* What a mount's cleaner sends after it has read the whole file.  The Move skips the holes. */
static Fs__Move *read_for_cleaning(const struct image *content)
{
    Fs__Move *move = rig_alloc(1, sizeof *move);
    Fs__Extent *extent = rig_alloc(1, sizeof *extent);
    Fs__Needle *needle = rig_needle(FILE_BYTES);
    uint8_t *copy = malloc(FILE_BYTES);

    CHECK(copy != NULL && needle->key < NEEDLES_MAX);
    needles[needle->key] = memcpy(copy, content->bytes, FILE_BYTES);
    *extent = *FS_MESSAGE(Extent, extent, .length = FILE_BYTES, .needle = 1);
    *move = *FS_MESSAGE(Move, move, .inode = file, .version = rig_inode(file)->version, .n_needles = 1, .n_extents = 1);
    move->needles = rig_alloc(1, sizeof *move->needles);
    move->needles[0] = needle;
    move->extents = rig_alloc(1, sizeof *move->extents);
    move->extents[0] = extent;
    return move;
}

static void no_drain_changes_what_a_file_has(void **)
{
    struct image expected = {0};
    const Fs__Result *plans[2] = {NULL, NULL};
    Fs__Move *move = NULL;

    for (uint32_t step = 0; step < STEPS; step++) {
        const Fs__Result **plan = &plans[below(2)];
        uint32_t kind = below(11);

        rig.now_ms++;
        memory_map.miss_at = below(20);
        if (kind == 0) {
            change_trash(&expected);
        } else if (kind < 7) {
            change_range(&expected);
        } else if (kind == 7 && move == NULL) {
            move = read_for_cleaning(&expected);
        } else if (kind == 7) {
            assert_int_equal(rig_call(FS_CALL(MOVE, move, move))->error, 0);
            move = NULL;
        } else if (*plan == NULL) {
            *plan = plan_from(0);
        } else {
            finish(*plan);
            *plan = NULL;
        }
        assert_content(&expected);
        rig_audit();
        if (plans[0] == NULL && plans[1] == NULL && move == NULL)
            arena_release(&rig.arena);
    }
    defer(file, 10000, 100, 1);
    resize(0);
    finish(plan_from(0));
    assert_int_equal(queued_contents(), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_limit_depends_on_the_ssd_and_the_room),
        TEST(the_queue_has_a_budget),
        TEST(deferred_bytes_count_once_against_the_quota),
        TEST(a_drain_joins_extents_and_keeps_the_version),
        TEST(a_new_holder_drains_by_its_own_plan),
        TEST(a_drain_needs_an_open_grant_and_no_key),
        TEST(a_pass_goes_on_after_a_damaged_file),
        TEST(a_removed_subvolume_leaves_the_queue),
        TEST(no_drain_changes_what_a_file_has),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
