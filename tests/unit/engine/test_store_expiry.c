/* A volume with a TTL is deleted when the timestamps of its records have expired, and no earlier. The file's mtime, concurrent
 * writes and deletes, and reopening do not change that. */
#include "volume/engine/records/store_expiry.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"
#include "volume/engine/store_replica.h"

#define VOLUME 7u
#define MINUTE_NS 60000000000ull

struct fixture {
    char *dir;
    struct store_options o;
    struct engine e;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    f->dir = tmpdir_new("expiry");
    engine_options(&f->o, f->dir);
    fault_install(NULL);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    fault_remove();
    tmpdir_free(f->dir);
    free(f);
    return 0;
}

/* A volume of 5 minutes with n files, the youngest of which is so old; its file is of the time file_s. */
static void make(struct fixture *f, uint8_t version, uint64_t n, unsigned age_minutes, time_t file_s)
{
    char *path = tmpdir_path(f->dir, "7.dat");
    const struct timespec times[2] = {{.tv_sec = file_s}, {.tv_sec = file_s}};
    struct rig_volume b;

    vrig_volume_init(&b, version, version == NEEDLE_V3 ? 5 : 4);
    b.dat[2] = 5;
    b.dat[3] = TTL_MINUTE;
    b.next_ns = clock_wall_ns() - age_minutes * MINUTE_NS - n;
    for (uint64_t key = 1; key <= n; key++)
        vrig_put_n(&b, key, 100);
    vrig_write(&b, f->dir, "7", version == NEEDLE_V3);
    vrig_volume_release(&b);
    assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
    free(path);
}

static bool served(struct fixture *f)
{
    struct volume *v = store_get(f->e.store, VOLUME);

    volume_unref(v);
    return v != NULL;
}

static uint32_t announced(struct fixture *f)
{
    struct volume_info *infos;
    uint32_t count;

    assert_int_equal(store_snapshot(f->e.store, &infos, &count), 0);
    free(infos);
    return count;
}

static struct fid fid_of(uint64_t key)
{
    return (struct fid){VOLUME, RIG_COOKIE, key};
}

static void the_time_of_the_file_says_nothing(void **state)
{
    struct fixture *f = *state;

    make(f, NEEDLE_V3, 300, 1, time(NULL) - 86400); /* unpacked from an archive */
    engine_open(&f->e, &f->o, 1);
    for (int i = 0; i < 3; i++)
        store_maintain(f->e.store);
    assert_true(served(f));
    assert_int_equal(announced(f), 1);
    engine_close(&f->e);

    make(f, NEEDLE_V3, 300, 30, time(NULL)); /* copied, or opened a moment ago */
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(announced(f), 1); /* not known yet */
    store_maintain(f->e.store);
    assert_false(served(f));
    assert_false(vrig_exists(f->dir, "7.dat"));
    engine_close(&f->e);
}

static void a_half_backfilled_replica_stays(void **state)
{
    struct fixture *f = *state;

    make(f, NEEDLE_V3, 300, 30, time(NULL));
    engine_open(&f->e, &f->o, 1);
    for (uint32_t generation = 1; generation <= 2; generation++) {
        struct replica_guard guard = {.generation = generation, .backfilling = generation == 1};

        assert_int_equal(store_replica_guard(f->e.store, VOLUME, guard), 0);
        store_maintain(f->e.store);
        assert_int_equal(served(f), guard.backfilling);
    }
    engine_close(&f->e);
}

/* A vacuum of SeaweedFS puts files in the order of their keys: the youngest may stand anywhere. */
static void the_youngest_file_may_stand_anywhere(void **state)
{
    struct fixture *f = *state;
    char *path = tmpdir_path(f->dir, "7.dat");
    struct rig_volume b;

    vrig_volume_init(&b, NEEDLE_V3, 5);
    b.dat[2] = 5;
    b.dat[3] = TTL_MINUTE;
    for (uint64_t key = 1; key <= 1000; key++) {
        b.next_ns = clock_wall_ns() - (key == 3 ? 1 : 60) * MINUTE_NS;
        vrig_put_n(&b, key, 100);
    }
    vrig_write(&b, f->dir, "7", true);
    vrig_volume_release(&b);
    engine_open(&f->e, &f->o, 1);
    for (int i = 0; i < 3; i++)
        store_maintain(f->e.store);
    assert_true(served(f));
    engine_close(&f->e);
    free(path);
}

static void a_delete_does_not_put_it_off(void **state)
{
    struct fixture *f = *state;

    make(f, NEEDLE_V3, 10, 30, time(NULL));
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(engine_delete(&f->e, fid_of(4)), 0);
    engine_close(&f->e);
    engine_open(&f->e, &f->o, 1);
    store_maintain(f->e.store);
    assert_false(served(f));
    engine_close(&f->e);
}

/* Version 2 knows when a file was modified, which was in 2023 here; version 1 knows no time, and then nobody does. */
static void old_versions_go_by_what_they_know(void **state)
{
    struct fixture *f = *state;

    for (int version = NEEDLE_V1; version <= NEEDLE_V2; version++) {
        make(f, (uint8_t)version, 10, 1, time(NULL) - 86400);
        engine_open(&f->e, &f->o, 1);
        store_maintain(f->e.store);
        assert_int_equal(served(f), version == NEEDLE_V1);
        engine_close(&f->e);
    }
}

/* The same once more is a write: the file lives from then on.  An empty one, too, which tells no time but that of its record. */
static void a_file_lives_from_its_last_write(void **state)
{
    static const char *const texts[] = {"", "the same text"};
    struct fixture *f = *state;

    for (size_t i = 0; i < 2; i++) {
        size_t n = strlen(texts[i]);
        struct rig_volume b;

        vrig_volume_init(&b, NEEDLE_V3, 5);
        b.dat[2] = 5;
        b.dat[3] = TTL_MINUTE;
        b.next_ns = clock_wall_ns() - 30 * MINUTE_NS;
        vrig_put(&b, 1, RIG_COOKIE, texts[i], n);
        vrig_write(&b, f->dir, "7", true);
        vrig_volume_release(&b);
        engine_open(&f->e, &f->o, 1);
        assert_int_equal(engine_put(&f->e, fid_of(1), texts[i], n), 0);
        for (int again = 0; again < 2; again++) {
            store_maintain(f->e.store);
            assert_true(served(f));
            assert_int_equal(engine_check(&f->e, fid_of(1), texts[i], n), 0);
            engine_close(&f->e);
            if (again == 0)
                engine_open(&f->e, &f->o, 1);
        }
    }
}

static void *maintain_main(void *arg)
{
    store_maintain(arg);
    return NULL;
}

/* The volume seems to have expired, and a file is on its way into it: acknowledged, it is there. */
static void the_writer_decides_last(void **state)
{
    struct fixture *f = *state;
    struct engine_op op = {.kind = ENGINE_PUT, .fid = fid_of(99), .data = "precious", .n = 8};
    pthread_t t;

    make(f, NEEDLE_V3, 10, 30, time(NULL));
    engine_open(&f->e, &f->o, 1);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = "7.dat", .delay_ms = FAULT_UNTIL_RELEASED});
    engine_start(&f->e, 0, &op);
    while (fault_held() == 0)
        clock_sleep_ms(1);
    assert_int_equal(pthread_create(&t, NULL, maintain_main, f->e.store), 0);
    for (struct volume *v = store_get(f->e.store, VOLUME); v != NULL; v = NULL) {
        while ((atomic_load(&v->no_write) & VOLUME_CLOSING) == 0)
            clock_sleep_ms(1); /* the maintenance has made up its mind, and asks the writer */
        volume_unref(v);
    }
    fault_release();
    assert_int_equal(engine_wait(&op), 0);
    engine_release(&op);
    pthread_join(t, NULL);
    assert_int_equal(engine_check(&f->e, fid_of(99), "precious", 8), 0);
    assert_int_equal(engine_put(&f->e, fid_of(100), "more", 4), 0);
    engine_close(&f->e);
}

/* A backup was put in the place of the file while it was served. */
static void another_file_of_that_name_stays(void **state)
{
    struct fixture *f = *state;
    char *path = tmpdir_path(f->dir, "7.dat"), *away = tmpdir_path(f->dir, "away");

    make(f, NEEDLE_V3, 10, 30, time(NULL));
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(rename(path, away), 0);
    vrig_write_file(f->dir, "7.dat", "a backup", 8);
    assert_int_equal(store_delete_volume(f->e.store, VOLUME, false), DFS_EUNAVAILABLE);
    store_maintain(f->e.store);
    assert_int_equal(vrig_file_bytes(f->dir, "7.dat"), 8);
    engine_close(&f->e);
    free(path);
    free(away);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_time_of_the_file_says_nothing),
        TEST(a_half_backfilled_replica_stays),
        TEST(the_youngest_file_may_stand_anywhere),
        TEST(a_delete_does_not_put_it_off),
        TEST(old_versions_go_by_what_they_know),
        TEST(a_file_lives_from_its_last_write),
        TEST(the_writer_decides_last),
        TEST(another_file_of_that_name_stays),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
