/* Tests the requests of plain `dfs benchmark` without a cluster: ids reach the list in time, files chosen for deletion are
 * deleted, and reads cycle through the list. */
#include "tests/unit/bench/unit.h"

#include <signal.h>

#include "bench/benchmark_source.h"
#include "bench/load/interrupt.h"
#include "bench/load/payload.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "tests/support/tmpdir.h"

#define SECOND_NS 1000000000u

struct world {
    char *dir, *path;
    struct list_file out;
    struct benchmark_source s;
    struct load_source load;
    uint64_t keys; /* the master's next one */
};

static void world_begin(struct world *w, uint64_t total, uint32_t delete_percent)
{
    char error[LIST_FILE_ERROR_MAX];

    memset(w, 0, sizeof *w);
    w->dir = tmpdir_new("source");
    w->path = tmpdir_path(w->dir, "list.txt");
    assert_int_equal(list_file_create(&w->out, w->path, 100, error), 0);
    w->s.total = total;
    w->s.slots = 2;
    w->s.size_bytes = 100;
    w->s.delete_percent = delete_percent;
    w->s.list_out = &w->out;
    w->load = benchmark_write_source(&w->s);
}

static void world_end(struct world *w)
{
    benchmark_source_end(&w->s);
    list_file_close(&w->out);
    free(w->path);
    tmpdir_free(w->dir);
}

static size_t listed(const struct world *w)
{
    char error[LIST_FILE_ERROR_MAX];
    struct list l;
    size_t n;

    list_init(&l);
    assert_int_equal(list_read(&l, w->path, error), 0);
    n = l.count;
    list_release(&l);
    return n;
}

static enum load_next next(struct world *w, uint32_t slot, struct load_op *op)
{
    memset(op, 0, sizeof *op);
    return w->load.next(w->load.arg, slot, op);
}

/* A whole write; false: there is none any more. */
static bool write_one(struct world *w, uint32_t slot, int rc, uint64_t end_ns)
{
    struct load_op op;
    enum load_next what = next(w, slot, &op);

    if (what == LOAD_NO_MORE)
        return false;
    assert_int_equal(what, LOAD_DO);
    assert_int_equal(op.kind, LOAD_WRITE);
    assert_int_equal(op.size_bytes, 100);
    op.fid = (struct fid){3, 0x1234, ++w->keys};
    w->load.done(w->load.arg, slot, &op, rc, end_ns);
    return true;
}

static void test_listed_before_the_next(void **)
{
    struct world w;
    struct load_op op;

    world_begin(&w, 5, 0);
    assert_true(write_one(&w, 0, 0, 0));
    assert_true(write_one(&w, 1, DFS_EPROTO, 0));
    assert_int_equal(listed(&w), 1);
    assert_int_equal(next(&w, 0, &op), LOAD_DO);
    assert_true(write_one(&w, 1, 0, 0) && write_one(&w, 1, 0, 0));
    assert_int_equal(next(&w, 1, &op), LOAD_NO_MORE);
    assert_int_equal(listed(&w), 3);
    assert_int_equal(w.s.begun, 5);
    world_end(&w);
}

/* More than the buffer holds come between two questions. */
static void test_many_at_once(void **)
{
    struct world w;
    struct load_op op = {.kind = LOAD_WRITE, .fid = {.volume_id = 3, .cookie = 4}};

    world_begin(&w, 10000, 0);
    for (op.fid.key = 1; op.fid.key <= 10000; op.fid.key++)
        w.load.done(w.load.arg, 0, &op, 0, 0);
    benchmark_source_end(&w.s);
    assert_int_equal(listed(&w), 10000);
    world_end(&w);
}

static void test_deletes(void **)
{
    struct world w;
    struct load_op op;
    uint64_t now = clock_mono_ns();

    world_begin(&w, 3, 100);
    assert_int_equal(next(&w, 2, &op), LOAD_WAIT);
    assert_true(write_one(&w, 0, 0, now - 2ull * SECOND_NS) && write_one(&w, 1, 0, now + 1000ull * SECOND_NS));
    assert_int_equal(next(&w, 2, &op), LOAD_DO); /* the first is due, and only once */
    assert_int_equal(op.kind, LOAD_DELETE);
    assert_int_equal(op.fid.key, 1);
    w.load.done(w.load.arg, 2, &op, 0, now);
    assert_int_equal(next(&w, 3, &op), LOAD_WAIT);
    assert_true(write_one(&w, 0, DFS_EPROTO, now));
    assert_false(write_one(&w, 0, 0, now));
    assert_int_equal(next(&w, 3, &op), LOAD_WAIT); /* the second is still to be deleted */
    assert_int_equal(w.s.deletes, 2);
    assert_int_equal(listed(&w), 0);
    world_end(&w);
}

/* Side slots stay as long as a write is under way, which may be to delete. */
static void test_last_write(void **)
{
    struct world w;
    struct load_op op, written;

    world_begin(&w, 1, 100);
    assert_int_equal(next(&w, 0, &written), LOAD_DO);
    assert_int_equal(next(&w, 0, &op), LOAD_NO_MORE);
    assert_int_equal(next(&w, 2, &op), LOAD_WAIT);
    w.load.done(w.load.arg, 0, &written, 0, 0);
    assert_int_equal(next(&w, 2, &op), LOAD_DO);
    assert_int_equal(next(&w, 2, &op), LOAD_NO_MORE);
    world_end(&w);
}

static void test_list_cannot_be_written(void **)
{
    char error[LIST_FILE_ERROR_MAX];
    struct world w;

    world_begin(&w, 5, 0);
    list_file_close(&w.out);
    assert_int_equal(list_file_create(&w.out, "/dev/full", 100, error), 0);
    assert_true(write_one(&w, 0, 0, 0));
    assert_false(write_one(&w, 0, 0, 0));
    assert_int_equal(w.s.list_rc, DFS_ENOSPC);
    world_end(&w);
}

static void test_reads(void **)
{
    struct fid fids[] = {{1, 2, 3}, {4, 5, 6}};
    struct list l = {.fids = fids, .count = 2, .size_bytes = 1000};
    struct benchmark_source s = {.total = 5, .slots = 5, .list = &l, .contents = &(struct benchmark_contents){0}};
    struct load_source load = benchmark_read_source(&s);

    assert_int_equal(load.next(load.arg, 5, &(struct load_op){0}), LOAD_NO_MORE); /* a side slot */
    for (uint32_t i = 0; i < 5; i++) {
        struct load_op op = {0};
        l.foreign = i == 4;
        assert_int_equal(load.next(load.arg, i, &op), LOAD_DO);
        assert_int_equal(op.kind, LOAD_READ);
        assert_int_equal(op.fid.key, fids[i % 2].key);
        assert_int_equal(op.size_bytes, payload_bytes(op.fid.key, 1000));
        assert_int_equal(op.foreign, i == 4);
    }
    assert_int_equal(load.next(load.arg, 0, &(struct load_op){0}), LOAD_NO_MORE);
}

/* Objects that were written without an id are compared with what was sent, although their list is foreign. */
static void test_content_ids(void **)
{
    struct fid fids[] = {{3, 4, 9}, {3, 4, 2}, {3, 4, 5}};
    struct list l = {.fids = fids, .count = 3, .foreign = true};
    struct benchmark_contents contents = {0};
    struct world w;
    struct load_op op;

    world_begin(&w, 3, 0);
    w.s.contents = &contents;
    for (size_t i = 0; i < 2; i++)
        w.load.done(w.load.arg, 0, &(struct load_op){.kind = LOAD_WRITE, .fid = fids[i], .content_id = 70 + i}, 0, 0);
    w.s.list = &l;
    w.load = benchmark_read_source(&w.s);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(next(&w, 0, &op), LOAD_DO);
        assert_false(op.foreign);
        assert_int_equal(op.content_id, 70 + i);
        assert_int_equal(op.size_bytes, payload_bytes(70 + i, 100));
    }
    assert_int_equal(next(&w, 0, &op), LOAD_DO);
    assert_true(op.foreign);
    free(contents.entries);
    world_end(&w);
}

/* Last: it cannot be taken back. */
static void test_interrupt(void **)
{
    struct world w;
    struct load_op op;

    world_begin(&w, 100, 100);
    assert_true(write_one(&w, 0, 0, 0));
    interrupt_catch(NULL, NULL);
    assert_int_equal(raise(SIGTERM), 0);
    assert_false(write_one(&w, 0, 0, 0));
    assert_int_equal(next(&w, 2, &op), LOAD_DO);
    assert_int_equal(op.kind, LOAD_DELETE);
    assert_int_equal(next(&w, 2, &op), LOAD_NO_MORE);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_listed_before_the_next), cmocka_unit_test(test_many_at_once), cmocka_unit_test(test_deletes),
        cmocka_unit_test(test_last_write),             cmocka_unit_test(test_list_cannot_be_written),
        cmocka_unit_test(test_reads),                  cmocka_unit_test(test_content_ids), cmocka_unit_test(test_interrupt),
    };
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
