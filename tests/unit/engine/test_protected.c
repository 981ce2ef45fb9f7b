/* Files from which an operator has removed the write permission stay unchanged, even if the server runs as root. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

#define VOLUME 7u

struct fixture {
    char *dir;
    struct store_options o;
    struct engine e;
    unsigned char hash[32];
};

static struct fid fid_of(uint64_t key)
{
    return (struct fid){VOLUME, RIG_COOKIE, key};
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    f->dir = tmpdir_new("protected");
    engine_options(&f->o, f->dir);
    fault_install(NULL);
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(engine_allocate(&f->e, VOLUME), 0);
    assert_int_equal(engine_put(&f->e, fid_of(1), "keep me", 7), 0);
    assert_int_equal(engine_put(&f->e, fid_of(2), "gone", 4), 0);
    assert_int_equal(engine_delete(&f->e, fid_of(2)), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    fault_remove();
    (void)chmod(f->dir, 0755);
    tmpdir_free(f->dir);
    free(f);
    return 0;
}

static void set_mode(struct fixture *f, const char *name, mode_t mode)
{
    char *path = tmpdir_path(f->dir, name);

    assert_int_equal(chmod(path, mode), 0);
    free(path);
}

static void expect_sealed(struct fixture *f)
{
    struct volume_info info;

    assert_int_equal(engine_put(&f->e, fid_of(1), "overwritten", 11), DFS_EREADONLY);
    assert_int_equal(engine_delete(&f->e, fid_of(1)), DFS_EREADONLY);
    assert_int_equal(engine_put(&f->e, fid_of(3), "new", 3), DFS_EREADONLY);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), DFS_EREADONLY);
    vrig_info(f->e.store, VOLUME, &info);
    assert_int_not_equal(info.no_write, 0);
    assert_non_null(strstr(info.reason, "write permission"));
    store_maintain(f->e.store);
    assert_int_equal(engine_check(&f->e, fid_of(1), "keep me", 7), 0);
}

/* Sealed between two starts. */
static void sealed_at_opening(struct fixture *f, const char *name, bool dat)
{
    unsigned char after[32];

    engine_close(&f->e);
    set_mode(f, name, 0444);
    vrig_hash(f->dir, "7.dat", f->hash);
    engine_open(&f->e, &f->o, 1);
    expect_sealed(f);
    if (dat) {
        assert_int_not_equal(store_configure(f->e.store, VOLUME, (struct replica_placement){.same_rack = 1}), 0);
        assert_int_equal(store_delete_volume(f->e.store, VOLUME, false), DFS_EREADONLY);
    }
    engine_close(&f->e);
    vrig_hash(f->dir, "7.dat", after);
    assert_memory_equal(f->hash, after, 32);

    set_mode(f, name, 0644);
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(engine_put(&f->e, fid_of(3), "new", 3), 0);
    engine_close(&f->e);
}

static void a_dat_without_write_permission(void **state)
{
    sealed_at_opening(*state, "7.dat", true);
}

static void an_idx_without_write_permission(void **state)
{
    sealed_at_opening(*state, "7.idx", false);
}

static void sealed_while_it_is_served(void **state)
{
    struct fixture *f = *state;
    unsigned char after[32];

    set_mode(f, "7.dat", 0444);
    vrig_hash(f->dir, "7.dat", f->hash);
    expect_sealed(f);
    vrig_hash(f->dir, "7.dat", after);
    assert_memory_equal(f->hash, after, 32);
    set_mode(f, "7.dat", 0644);
    store_maintain(f->e.store);
    assert_int_equal(engine_put(&f->e, fid_of(3), "new", 3), 0);

    set_mode(f, "7.dat", 0444);
    vrig_hash(f->dir, "7.dat", f->hash);
    store_maintain(f->e.store);
    engine_close(&f->e);
    vrig_hash(f->dir, "7.dat", after);
    assert_memory_equal(f->hash, after, 32);
}

/* The copy is finished when the permission goes: it does not take the volume's place. */
static void sealed_before_the_commit_of_a_vacuum(void **state)
{
    struct fixture *f = *state;
    unsigned char after[32];

    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    set_mode(f, "7.dat", 0444);
    vrig_hash(f->dir, "7.dat", f->hash);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), DFS_EREADONLY);
    engine_close(&f->e);
    vrig_hash(f->dir, "7.dat", after);
    assert_memory_equal(f->hash, after, 32);
}

static uint32_t names(const char *dir)
{
    char command[4200];
    unsigned n = 0;
    FILE *p;

    snprintf(command, sizeof command, "ls -a '%s' | wc -l", dir);
    p = popen(command, "r");
    assert_int_equal(fscanf(p, "%u", &n), 1);
    pclose(p);
    return n;
}

static void a_directory_without_write_permission(void **state)
{
    struct fixture *f = *state;
    char reason[256];
    uint32_t before;

    engine_close(&f->e);
    before = names(f->dir);
    assert_int_equal(chmod(f->dir, 0555), 0);
    engine_open(&f->e, &f->o, 1);
    expect_sealed(f);
    assert_int_not_equal(store_allocate(f->e.store, 8, BYTES_NONE, (struct replica_placement){0}, (struct ttl){0}, 0, 0, reason), 0);
    engine_close(&f->e);
    assert_int_equal(names(f->dir), before);
}

/* Fails as the kernel does for a file that chattr made immutable. */
static void an_immutable_file(void **state)
{
    struct fixture *f = *state;

    engine_close(&f->e);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = "7.dat", .first = 1, .err = EPERM});
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = "7.dat", .first = 2, .err = EPERM});
    engine_open(&f->e, &f->o, 1);
    expect_sealed(f);
    engine_close(&f->e);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_dat_without_write_permission),       TEST(an_idx_without_write_permission),      TEST(sealed_while_it_is_served),
        TEST(sealed_before_the_commit_of_a_vacuum), TEST(a_directory_without_write_permission), TEST(an_immutable_file),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
