/* Tests files whose records look like something else: empty files, which resemble a tombstone, and zero cookies, which resemble
 * a torn header. They must survive a power cut or the loss of the index, and every record must have its index entry. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/needle.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/volume.h"

#define VOLUME 3u
#define HELD_MS 20000

static const uint32_t cookies[] = {NEEDLE_COOKIE_BATCH_DELETE, NEEDLE_COOKIE_CATCH_UP, 0x55};

/* What is done with one id, and whether it is a file in the end. */
enum deed { EMPTY, EMPTY_TWICE, EMPTY_OVER_DATA, EMPTY_DELETED, EMPTY_AGAIN, DATA, DATA_DELETED, DEEDS };
static const size_t size_of[DEEDS] = {0, 0, 0, SIZE_MAX, 0, 8, SIZE_MAX};

static struct fid fid_of(uint32_t cookie, enum deed deed)
{
    return (struct fid){VOLUME, cookie, 1 + 100 * (uint64_t)(cookie % 7) + deed};
}

/* Both were sent before the first was acknowledged, so neither is taken for a repetition. */
static void put_twice_at_once(struct engine *e, struct fid fid)
{
    struct engine_op ops[2] = {{.kind = ENGINE_PUT, .fid = fid, .data = ""}, {.kind = ENGINE_PUT, .fid = fid, .data = ""}};

    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = ".dat", .first = 1, .delay_ms = FAULT_UNTIL_RELEASED});
    engine_start(e, 0, &ops[0]);
    for (int i = 0; i < HELD_MS && fault_held() == 0; i++)
        clock_sleep_ms(1);
    assert_int_equal(fault_held(), 1);
    engine_start(e, 0, &ops[1]);
    clock_sleep_ms(5);
    fault_release();
    for (int i = 0; i < 2; i++) {
        assert_int_equal(engine_wait(&ops[i]), 0);
        engine_release(&ops[i]);
    }
    fault_clear();
}

static void do_deed(struct engine *e, struct fid fid, enum deed deed)
{
    bool data = deed == DATA || deed == DATA_DELETED || deed == EMPTY_OVER_DATA;

    if (deed == EMPTY_TWICE) {
        put_twice_at_once(e, fid);
        return;
    }
    assert_int_equal(engine_put(e, fid, "precious", data ? 8 : 0), 0);
    if (deed == EMPTY_DELETED || deed == EMPTY_AGAIN || deed == DATA_DELETED)
        assert_int_equal(engine_delete(e, fid), 0);
    if (deed == EMPTY_AGAIN || deed == EMPTY_OVER_DATA)
        assert_int_equal(engine_put(e, fid, "", 0), 0);
}

static void check_deeds(struct engine *e)
{
    for (size_t c = 0; c < ARRAY_LEN(cookies); c++)
        for (int deed = 0; deed < DEEDS; deed++) {
            int rc = engine_check(e, fid_of(cookies[c], (enum deed)deed), "precious", size_of[deed] == SIZE_MAX ? 0 : size_of[deed]);

            if (rc != (size_of[deed] == SIZE_MAX ? DFS_ENOTFOUND : 0))
                fail_msg("cookie %08x, deed %d: %s", cookies[c], deed, dfs_err_name(rc));
        }
}

static void are_what_they_were(void **)
{
    char *base = tmpdir_new("odd"), *root = tmpdir_path(base, "disk"), *cut = tmpdir_path(base, "cut"), *idx, *ckp;
    struct store_options o;
    struct simdisk *sim;
    struct engine e;

    assert_int_equal(disk_mkdir(root), 0);
    sim = simdisk_new(root);
    simdisk_activate(sim);
    fault_install(simdisk_ops());
    engine_options(&o, root);
    engine_open(&e, &o, 1);
    assert_int_equal(engine_allocate(&e, VOLUME), 0);
    for (size_t c = 0; c < ARRAY_LEN(cookies); c++)
        for (int deed = 0; deed < DEEDS; deed++)
            do_deed(&e, fid_of(cookies[c], (enum deed)deed), (enum deed)deed);
    check_deeds(&e);
    simdisk_crash(sim, 1, SIMDISK_DROP_ALL, cut); /* the rows were never synced */
    engine_close(&e);
    fault_remove();
    simdisk_free(sim);

    engine_options(&o, cut);
    engine_open(&e, &o, 1);
    check_deeds(&e);
    engine_close(&e);
    idx = tmpdir_path(cut, "3.idx");
    ckp = tmpdir_path(cut, "3.ckp");
    assert_int_equal(unlink(idx) | unlink(ckp), 0);
    engine_open(&e, &o, 1);
    check_deeds(&e);
    engine_close(&e);
    free(idx);
    free(ckp);
    free(cut);
    free(root);
    tmpdir_free(base);
}

/* ---- no memory for a row ---- */

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define OWN_REALLOC 0 /* they have theirs */
#else
#define OWN_REALLOC 1
extern void *libc_realloc(void *p, size_t n) __asm__("__libc_realloc");
static atomic_bool no_rows;

void *realloc(void *p, size_t n)
{
    if (atomic_load(&no_rows) && n % sizeof(struct idx_row) == 0 && n / sizeof(struct idx_row) >= 64) {
        errno = ENOMEM;
        return NULL;
    }
    return libc_realloc(p, n);
}
#endif

/* The row of a record is all that says so at the next start, when a checkpoint vouches for the others. */
static void no_record_without_its_row(void **)
{
#if OWN_REALLOC
    char *dir = tmpdir_new("rows");
    struct store_options o;
    struct engine e;
    int rc;

    engine_options(&o, dir);
    engine_open(&e, &o, 1);
    assert_int_equal(engine_allocate(&e, VOLUME), 0);
    atomic_store(&no_rows, true);
    rc = engine_put(&e, (struct fid){VOLUME, 1, 1}, "precious", 8);
    atomic_store(&no_rows, false);
    assert_int_equal(rc, DFS_ENOMEM);
    assert_int_equal(engine_check(&e, (struct fid){VOLUME, 1, 1}, "", 0), DFS_ENOTFOUND);
    assert_int_equal(engine_put(&e, (struct fid){VOLUME, 1, 2}, "more", 4), 0);
    engine_close(&e);
    engine_open(&e, &o, 1);
    assert_int_equal(engine_check(&e, (struct fid){VOLUME, 1, 1}, "", 0), DFS_ENOTFOUND);
    assert_int_equal(engine_check(&e, (struct fid){VOLUME, 1, 2}, "more", 4), 0);
    engine_close(&e);
    tmpdir_free(dir);
#endif
}

/* A record of that id would be one that covers dead bytes. */
static void the_id_of_fillers_is_rejected(void **)
{
    char *dir = tmpdir_new("filler");
    struct store_options o;
    struct engine e;

    engine_options(&o, dir);
    engine_open(&e, &o, 1);
    assert_int_equal(engine_allocate(&e, VOLUME), 0);
    assert_int_equal(engine_put(&e, (struct fid){VOLUME, 0, 0}, "precious", 8), DFS_EINVAL);
    assert_int_equal(engine_put(&e, (struct fid){VOLUME, 1, 0}, "precious", 8), 0);
    engine_close(&e);
    engine_open(&e, &o, 1);
    assert_int_equal(engine_check(&e, (struct fid){VOLUME, 1, 0}, "precious", 8), 0);
    engine_close(&e);
    tmpdir_free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(are_what_they_were),
        cmocka_unit_test(no_record_without_its_row),
        cmocka_unit_test(the_id_of_fillers_is_rejected),
    };

    log_threshold = LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
