/* Tests the master's directory on a disk that fails, loses power or corrupts data. No id is issued twice, no acknowledged entry
 * is lost, and torn writes and corruption are never mistaken for each other. */
#include <errno.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "master/raft/state_dir.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/fault.h"
#include "tests/support/lone_master.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"

#define SEED 20261225u

/* The greatest that were handed out. */
struct issued_ids {
    uint64_t key;
    uint32_t volume_id;
    bool has_lost_log; /* only then may a master apply the safety margin */
};

/* Runs a master from start to stop. Returns false if an operation failed. */
static bool live(char *dir, struct issued_ids *l)
{
    struct lone_master m = {.dir = dir};
    int rc = lone_master_open(&m);

    if (rc != 0)
        return false;
    assert_int_equal(raft_cluster_fsm(m.group)->ids.unconfirmed, l->has_lost_log);
    for (int i = 0; rc == 0 && i < 2; i++) {
        uint64_t first;
        uint32_t id;

        rc = lone_master_keys(&m, 3 * SEQUENCER_BLOCK, &first);
        if (rc != 0)
            break;
        assert_true(first > l->key);
        l->key = first + 3 * SEQUENCER_BLOCK - 1;
        rc = lone_master_volume_id(&m, &id);
        assert_true(id > l->volume_id);
        l->volume_id = rc == 0 ? id : l->volume_id;
    }
    lone_master_close(&m);
    return rc == 0;
}

/* The directory of a version without a log, which has handed out *l. */
static void write_old_state(const char *dir, struct issued_ids *l)
{
    static const char text[] = "{\"format\": 1, \"cluster_id\": \"90f50494-0123-4567-89ab-0123456789ab\", "
                               "\"key_ceiling\": \"100001\", \"max_volume_id\": 7}\n";
    char *path = tmpdir_path(dir, "state");

    assert_int_equal(disk_replace_file(path, text, strlen(text)), 0);
    *l = (struct issued_ids){.key = 100000, .volume_id = 7};
    free(path);
}

static void assert_covers(const struct fsm_ids *ids, const struct issued_ids *l)
{
    assert_true(l->key == 0 || ids->key_high_water > l->key);
    assert_true(ids->max_volume_id >= l->volume_id);
}

/* The log covers all that was handed out.  So does `state` while it has ids, because it then stands in for a missing log. */
static void the_directory_knows(const char *dir, const struct issued_ids *l)
{
    struct raftlog j = {0};
    struct fsm state = {0};
    struct fsm_ids ids = {0};
    struct state_dir f;
    enum state_found found;
    bool damaged;

    assert_int_equal(state_dir_open(&f, dir), 0);
    assert_int_equal(state_dir_read_state(&f, &found, &ids), 0);
    assert_int_equal(state_dir_read_log(&f, &j, &state, false, &damaged), 0);
    assert_false(damaged);
    assert_true(found == STATE_IDS || found == STATE_IN_LOG || (found == STATE_NONE && l->key == 0));
    if (found == STATE_IDS)
        assert_covers(&ids, l);
    if (found != STATE_IDS || j.self_id != 0)
        assert_covers(&state.ids, l);
    raftlog_release(&j);
    fsm_release(&state);
    state_dir_close(&f);
}

/* How the first of two lives ends; the power goes after the second, if not before. */
enum ending { POWER_CUT, KILL, FAILED_FLUSH };

/* False: the n-th call was not reached. */
static bool crash(enum ending ending, bool has_old_state, uint64_t n)
{
    char *base = tmpdir_new("master"), *dir = tmpdir_path(base, "a"), *after = tmpdir_path(base, "b");
    struct issued_ids l = {0};
    struct simdisk *sim;
    bool whole;

    assert_int_equal(mkdir(dir, 0700), 0);
    if (has_old_state)
        write_old_state(dir, &l);
    sim = simdisk_new(dir);
    simdisk_activate(sim);
    (ending == POWER_CUT ? simdisk_crash_after : ending == KILL ? simdisk_kill_after : simdisk_fail_sync)(sim, n);
    whole = live(dir, &l);
    if (ending == KILL)
        simdisk_restart(sim);
    whole &= live(dir, &l);
    simdisk_activate(NULL);
    for (uint64_t i = 0; i < 3; i++) {
        struct issued_ids copy = l;

        simdisk_crash(sim, SEED + 3 * n + i, i == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM, after);
        the_directory_knows(after, &l);
        assert_true(i != 1 || live(after, &copy));
        tmpdir_remove(after);
    }
    simdisk_free(sim);
    free(dir);
    free(after);
    tmpdir_free(base);
    return !whole;
}

static void end_at_each_call(bool has_old_state)
{
    for (enum ending ending = POWER_CUT; ending <= FAILED_FLUSH; ending++) {
        uint64_t struck = 0;

        for (uint64_t n = 1; n < struck + 8; n++)
            struck += crash(ending, has_old_state, n);
        printf("ending %d: %" PRIu64 " places\n", ending, struck);
        assert_true(struck > 8);
    }
}

static void the_end_comes_at_each_call(void **)
{
    end_at_each_call(false);
}

static void the_end_comes_at_each_call_of_an_import(void **)
{
    end_at_each_call(true);
}

static void each_call_fails_once(void **)
{
    uint64_t n = 1;

    for (bool struck = true; struck; n++) {
        char *dir = tmpdir_new("master");
        struct issued_ids l = {0};
        int rule;

        fault_install(NULL);
        rule = fault_add(&(struct fault_rule){.calls = FAULT_ANY, .first = n, .err = n % 3 == 0 ? ENOSPC : EIO});
        live(dir, &l);
        live(dir, &l);
        struck = fault_hits(rule) != 0;
        fault_remove();
        the_directory_knows(dir, &l);
        tmpdir_free(dir);
    }
    assert_true(n > 50);
}

static void the_reserve_bridges_a_full_disk(void **)
{
    struct lone_master m = {.dir = tmpdir_new("master")};
    int rule;

    fault_install(NULL);
    assert_int_equal(lone_master_open(&m), 0);
    assert_int_equal(lone_master_written(&m), 0);
    rule = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_UNLINK), .path_has = "reserve"});
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = "raft/log", .err = ENOSPC});
    assert_int_equal(lone_master_written(&m), 0);
    assert_int_equal(fault_hits(rule), 1);
    lone_master_close(&m);
    fault_remove();
    tmpdir_free(m.dir);
}

static void a_log_that_is_removed_in_use_is_written_again(void **)
{
    struct lone_master m = {.dir = tmpdir_new("master")};
    char *raft = tmpdir_path(m.dir, "raft");
    struct issued_ids l = {0};

    assert_int_equal(lone_master_open(&m), 0);
    assert_int_equal(lone_master_written(&m), 0);
    tmpdir_remove(raft);
    assert_int_equal(lone_master_volume_id(&m, &l.volume_id), 0);
    lone_master_close(&m);
    the_directory_knows(m.dir, &l);
    free(raft);
    tmpdir_free(m.dir);
}

static void every_damage_is_noticed(void **)
{
    char *dir = tmpdir_new("master"), *path = tmpdir_path(dir, "raft/log"), *file = NULL;
    struct issued_ids l = {0};
    struct raftlog j = {0};
    size_t n;

    assert_true(live(dir, &l));
    assert_int_equal(disk_read_file(path, RAFTLOG_FILE_MAX, &file, &n), 0);
    for (size_t at = 0; at < n; at++) {
        bool in_mark = at >= RAFTLOG_MARK_AT && at < RAFTLOG_MARK_AT + RAFTLOG_MARK_BYTES;

        assert_int_equal(raftlog_parse(bytes_of(file, at), &j), DFS_ECORRUPT);
        file[at] ^= 0x10;
        assert_int_equal(raftlog_parse(bytes_of(file, n), &j), in_mark ? 0 : DFS_ECORRUPT);
        file[at] ^= 0x10;
        raftlog_release(&j);
    }
    for (size_t at = n; at-- > 0;) {
        file[at] = 0;
        assert_int_equal(raftlog_parse(bytes_of(file, n), &j), DFS_ECORRUPT);
    }
    assert_int_equal(truncate(path, (off_t)n - 1), 0);
    l.has_lost_log = true;
    assert_true(live(dir, &l));
    the_directory_knows(dir, &l);
    free(file);
    free(path);
    tmpdir_free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_end_comes_at_each_call),
        cmocka_unit_test(the_end_comes_at_each_call_of_an_import),
        cmocka_unit_test(each_call_fails_once),
        cmocka_unit_test(the_reserve_bridges_a_full_disk),
        cmocka_unit_test(a_log_that_is_removed_in_use_is_written_again),
        cmocka_unit_test(every_damage_is_noticed),
    };

    printf("seed %u\n", SEED);
    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    return rand_init() != 0 || cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
