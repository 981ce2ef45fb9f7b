/* Five consecutive read errors mark a disk as failed until an operator clears the mark. Fewer errors have no effect. */
#include <errno.h>

#include "needle/check.h"
#include "net/sys/rand.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/records/gen_read.h"

#define SMALL 1000u
#define LARGE 700000u

static int setup(void **state)
{
    struct fixture *f = fixture_new("errors", LARGE);

    fixture_open(f, 2);
    *state = f;
    return 0;
}

static struct volume_info info(struct fixture *f)
{
    struct volume_info i;

    vrig_info(f->e.store, VOLUME, &i);
    return i;
}

static void put(struct fixture *f, uint64_t key, size_t n)
{
    assert_int_equal(engine_put(&f->e, fid_of(key), f->data, n), 0);
}

static int check(struct fixture *f, uint64_t key, size_t n)
{
    return engine_check(&f->e, fid_of(key), f->data, n);
}

static int look_only(struct fixture *f, uint64_t key, size_t)
{
    struct engine_op op = {.kind = ENGINE_GET, .fid = fid_of(key), .read.meta_only = true};
    int rc;

    engine_start(&f->e, 0, &op);
    rc = engine_wait(&op);
    engine_release(&op);
    return rc;
}

static void fail_reads(struct fixture *f, uint64_t key, size_t n, int (*get)(struct fixture *f, uint64_t key, size_t n), int times)
{
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .path_has = ".dat", .first = 1, .every = 1, .err = EIO});
    for (int i = 0; i < times; i++)
        assert_int_equal(get(f, key, n), DFS_EIO);
    fault_clear();
}

static void assert_sealed(struct fixture *f)
{
    struct volume_info i = info(f);

    assert_int_equal(i.no_write, VOLUME_READ_FAILED);
    assert_non_null(strstr(i.reason, "consecutive read errors"));
    assert_int_equal(engine_put(&f->e, fid_of(9), "x", 1), DFS_EREADONLY);
    assert_int_equal(engine_delete(&f->e, fid_of(1)), DFS_EREADONLY);
}

static void lift(struct fixture *f)
{
    assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_NONE, true), 0);
    assert_int_equal(info(f).no_write, 0);
    put(f, 9, 10);
}

static void five_in_a_row_end_the_writing(void **state)
{
    static const struct {
        size_t n;
        int (*get)(struct fixture *f, uint64_t key, size_t n);
    } ways[] = {{SMALL, check}, {LARGE, check}, {SMALL, look_only}, {LARGE, look_only}};
    struct fixture *f = *state;

    for (size_t i = 0; i < ARRAY_LEN(ways); i++) {
        put(f, 1, ways[i].n);
        fail_reads(f, 1, ways[i].n, ways[i].get, VOLUME_READ_ERRORS_MAX - 1);
        assert_int_equal(info(f).no_write, 0);
        fail_reads(f, 1, ways[i].n, ways[i].get, 1);
        assert_sealed(f);
        assert_int_equal(check(f, 1, ways[i].n), 0); /* reads go on, and heal nothing */
        assert_sealed(f);
        lift(f);
        fail_reads(f, 1, ways[i].n, ways[i].get, VOLUME_READ_ERRORS_MAX - 1); /* counted from the start */
        assert_int_equal(info(f).no_write, 0);
        assert_int_equal(check(f, 1, ways[i].n), 0);
    }
}

static void a_successful_read_resets_the_error_count(void **state)
{
    static const size_t sizes[] = {SMALL, LARGE};
    struct fixture *f = *state;

    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        put(f, 1, sizes[i]);
        for (int row = 0; row < 4; row++) {
            fail_reads(f, 1, sizes[i], check, VOLUME_READ_ERRORS_MAX - 1);
            if (sizes[i] == LARGE) { /* read through, not sent as it lies there */
                fault_add(&(struct fault_rule){.calls = FAULT(FAULT_MINCORE), .first = 1, .every = 1, .err = ENOMEM});
            }
            assert_int_equal(check(f, 1, sizes[i]), 0);
            fault_clear();
        }
        assert_int_equal(info(f).no_write, 0);
    }
}

/* ---- what waits for the disk fails, what is in memory goes on ---- */

static struct disk_ops dead_disk;

static ssize_t read_cached_only(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    if (flags != 0 && pos < 4096) /* the first record is hot, all else is not in memory */
        return fault_ops()->preadv2(fd, iov, count, pos, flags);
    errno = flags != 0 ? EAGAIN : EIO;
    return -1;
}

static void hot_files_do_not_hide_a_dead_disk(void **state)
{
    struct fixture *f = *state;

    put(f, 1, SMALL);
    put(f, 2, LARGE);
    put(f, 3, SMALL);
    dead_disk = *fault_ops();
    dead_disk.preadv2 = read_cached_only;
    disk_set_ops(&dead_disk);
    for (unsigned i = 0; i < VOLUME_READ_ERRORS_MAX; i++) {
        assert_int_equal(info(f).no_write, 0);
        assert_int_equal(check(f, 3, SMALL), DFS_EIO);
        assert_int_equal(check(f, 1, SMALL), 0);
    }
    assert_int_equal(info(f).no_write, VOLUME_READ_FAILED);
    disk_set_ops(fault_ops());
}

/* ---- pieces that are sent by the system ---- */

struct sending {
    struct loop_msg msg;
    struct needle_read r;
    int err; /* what sendfile says of the first piece */
    sem_t done;
};

static void send_first(struct needle_read *r, int rc)
{
    struct sending *s = CONTAINER_OF(r, struct sending, r);
    struct http_piece piece;

    assert_int_equal(rc, 0);
    assert_int_equal(needle_read_piece(r, 0, LARGE, &piece), 0);
    if (s->err != 0)
        needle_read_unsent(r, s->err);
    needle_read_release(r);
    sem_post(&s->done);
}

static void on_send(struct loop_msg *msg)
{
    struct sending *s = CONTAINER_OF(msg, struct sending, msg);

    send_first(&s->r, needle_read_start(&s->r));
}

static void send_file(struct fixture *f, int err, unsigned times)
{
    for (unsigned i = 0; i < times; i++) {
        struct sending s = {.msg.run = on_send, .err = err};

        s.r = (struct needle_read){.store = f->e.store, .loop = f->e.loops[0], .fid = fid_of(1), .done = send_first};
        sem_init(&s.done, 0, 0);
        loop_post(f->e.loops[0], &s.msg);
        while (sem_wait(&s.done) != 0)
            ;
        sem_destroy(&s.done);
    }
}

static void what_sendfile_could_not_read_counts(void **state)
{
    struct fixture *f = *state;

    put(f, 1, LARGE);
    send_file(f, EPIPE, 2 * VOLUME_READ_ERRORS_MAX); /* the client's end of it */
    for (int row = 0; row < 3; row++) {
        send_file(f, EIO, VOLUME_READ_ERRORS_MAX - 1);
        send_file(f, 0, 1);
    }
    assert_int_equal(info(f).no_write, 0);
    send_file(f, EIO, VOLUME_READ_ERRORS_MAX);
    assert_sealed(f);
}

/* ---- how long it lasts ---- */

static void reopen(struct fixture *f)
{
    engine_close(&f->e);
    engine_open(&f->e, &f->o, 2);
}

static void it_outlives_a_restart_and_ends_with_a_word(void **state)
{
    struct fixture *f = *state;

    put(f, 1, SMALL);
    fail_reads(f, 1, SMALL, check, VOLUME_READ_ERRORS_MAX);
    /* The disk does not take the note at first. */
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".vif", .first = 1, .err = EIO});
    store_maintain(f->e.store);
    store_maintain(f->e.store);
    assert_sealed(f);
    for (int i = 0; i < 2; i++) {
        reopen(f);
        assert_int_equal(info(f).no_write, VOLUME_MARKED);
        assert_int_equal(engine_put(&f->e, fid_of(9), "x", 1), DFS_EREADONLY);
        assert_int_equal(check(f, 1, SMALL), 0);
    }
    lift(f);
    store_maintain(f->e.store);
    reopen(f);
    assert_int_equal(info(f).no_write, 0);
    put(f, 2, SMALL);
}

/* Who sees errors restarts at once: before any maintenance. */
static void it_outlives_a_restart_a_moment_later(void **state)
{
    struct fixture *f = *state;

    put(f, 1, SMALL);
    for (int by_mounting = 0; by_mounting < 2; by_mounting++) {
        fail_reads(f, 1, SMALL, check, VOLUME_READ_ERRORS_MAX);
        assert_sealed(f);
        if (by_mounting) {
            assert_int_equal(store_unmount(f->e.store, VOLUME), 0);
            assert_int_equal(store_mount(f->e.store, VOLUME), 0);
        } else {
            reopen(f);
        }
        assert_int_equal(info(f).no_write, VOLUME_MARKED);
        assert_int_equal(check(f, 1, SMALL), 0);
        lift(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(five_in_a_row_end_the_writing, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_successful_read_resets_the_error_count, setup, fixture_free),
        cmocka_unit_test_setup_teardown(hot_files_do_not_hide_a_dead_disk, setup, fixture_free),
        cmocka_unit_test_setup_teardown(what_sendfile_could_not_read_counts, setup, fixture_free),
        cmocka_unit_test_setup_teardown(it_outlives_a_restart_and_ends_with_a_word, setup, fixture_free),
        cmocka_unit_test_setup_teardown(it_outlives_a_restart_a_moment_later, setup, fixture_free),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
