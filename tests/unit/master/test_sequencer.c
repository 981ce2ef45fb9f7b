/* Keys and volume ids: never twice, whatever happens to the process or the disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "master/base/sequencer.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/lone_master.h"
#include "tests/support/tmpdir.h"

/* Its first write has ended, well or not. */
static void rig_open(struct lone_master *r)
{
    assert_int_equal(lone_master_open(r), 0);
    lone_master_written(r);
}

static int setup(void **state)
{
    struct lone_master *r = calloc(1, sizeof *r);

    r->dir = tmpdir_new("sequencer");
    rig_open(r);
    *state = r;
    return 0;
}

static int teardown(void **state)
{
    struct lone_master *r = *state;

    lone_master_close(r);
    tmpdir_free(r->dir);
    free(r);
    return 0;
}

static uint64_t take(struct lone_master *r, uint64_t count)
{
    uint64_t first = 0;

    assert_int_equal(lone_master_keys(r, count, &first), 0);
    return first;
}

static uint32_t next_volume(struct lone_master *r)
{
    uint32_t id;

    assert_int_equal(lone_master_volume_id(r, &id), 0);
    return id;
}

static void keys_rise_without_gaps_or_repeats(void **state)
{
    struct lone_master *r = *state;
    uint64_t next = take(r, 1) + 1;

    assert_int_equal(next, 2);
    for (int i = 0; i < 1000; i++) {
        uint64_t count = 1 + rand_below(50000), first = take(r, count);

        assert_int_equal(first, next);
        next = first + count;
    }
}

static void a_killed_master_repeats_no_key(void **state)
{
    struct lone_master *r = *state;
    uint64_t greatest = 0;

    for (int round = 0; round < 20; round++) {
        for (int i = 0; i < 50; i++) {
            uint64_t count = 1 + rand_below(9000), first = take(r, count);

            assert_true(first > greatest);
            greatest = first + count - 1;
        }
        lone_master_close(r);
        rig_open(r);
    }
}

static void a_count_larger_than_a_block_is_covered_first(void **state)
{
    struct lone_master *r = *state;
    uint64_t first = take(r, 3 * SEQUENCER_BLOCK + 7);

    lone_master_close(r);
    rig_open(r);
    assert_true(take(r, 1) > first + 3 * SEQUENCER_BLOCK + 6);
    assert_int_equal(sequencer_keys(r->seq, SEQUENCER_COUNT_MAX + 1, &first), DFS_ETOOBIG);
    assert_int_equal(sequencer_keys(r->seq, 0, &first), DFS_EINVAL);
}

static void keys_seen_at_servers_are_left_out(void **state)
{
    struct lone_master *r = *state;

    uint64_t next = 5000001 + MARGIN_KEY_SKIP, before = take(r, 1);

    sequencer_saw_key(r->seq, 5000000);
    assert_true(sequencer_key_overtaken(r->seq, before));
    assert_int_equal(take(r, 1), next);
    assert_false(sequencer_key_overtaken(r->seq, next));
    sequencer_saw_key(r->seq, 17);
    assert_int_equal(take(r, 1), next + 1);
    sequencer_saw_key(r->seq, UINT64_MAX); /* a key of a client's own must not use the numbers up */
    sequencer_saw_key(r->seq, UINT64_MAX - 1);
    sequencer_saw_key(r->seq, SEQUENCER_KEY_END);
    assert_int_equal(take(r, 1), next + 2);
    lone_master_close(r);
    rig_open(r);
    assert_true(take(r, 1) > next + 2);
}

static void at_the_last_key_it_ends(void **state)
{
    struct lone_master *r = *state;
    uint64_t first;

    sequencer_saw_key(r->seq, SEQUENCER_KEY_END - 3);
    assert_int_equal(take(r, 1), SEQUENCER_KEY_END - 2);
    assert_int_equal(sequencer_keys(r->seq, 2, &first), DFS_ENOSPC);
    assert_int_equal(take(r, 1), SEQUENCER_KEY_END - 1);
    assert_int_equal(sequencer_keys(r->seq, 1, &first), DFS_ENOSPC);
    for (int i = 0; i < 3; i++) {
        lone_master_close(r);
        rig_open(r);
        assert_int_equal(sequencer_keys(r->seq, 1, &first), DFS_ENOSPC);
    }
}

struct waits {
    struct sequencer *seq;
    struct sequencer_waiter w[4];
    int calls[4], rc[4];
};

static struct waits waits;

static void on_one_of(struct sequencer_waiter *w, int rc)
{
    size_t i = (size_t)(w - waits.w);

    waits.calls[i]++;
    waits.rc[i] = rc;
    if (i == 1) /* the third is being called too, the fourth waits for the next write */
        for (size_t k = 2; k < 4; k++)
            sequencer_unwait(waits.seq, &waits.w[k]);
}

static void who_went_away_is_not_called(void **state)
{
    struct lone_master *r = *state;

    memset(&waits, 0, sizeof waits);
    waits.seq = r->seq;
    sequencer_set_servers(r->seq, 3); /* a write is under way: the waiters are for the next one */
    for (size_t i = 0; i < 4; i++) {
        waits.w[i].fn = on_one_of;
        sequencer_wait(r->seq, &waits.w[i]);
    }
    sequencer_unwait(r->seq, &waits.w[0]);
    assert_int_equal(lone_master_written(r), 0);
    assert_int_equal(waits.calls[0], 0);
    assert_int_equal(waits.calls[1], 1);
    assert_int_equal(waits.calls[2], 0);
    assert_int_equal(waits.calls[3], 0);
}

static void a_stop_calls_who_waits_and_nobody_later(void **state)
{
    struct lone_master *r = *state;
    uint64_t first;

    memset(&waits, 0, sizeof waits);
    waits.seq = r->seq;
    for (size_t i = 0; i < 4; i++)
        waits.w[i].fn = on_one_of;
    sequencer_wait(r->seq, &waits.w[0]); /* being written */
    sequencer_wait(r->seq, &waits.w[3]); /* not yet */
    sequencer_stop(r->seq);
    assert_int_equal(waits.calls[0], 1);
    assert_int_equal(waits.rc[0], DFS_ECANCELLED);
    assert_int_equal(waits.calls[3], 1);
    assert_int_equal(sequencer_keys(r->seq, 1, &first), DFS_ECANCELLED);
    assert_int_equal(sequencer_volume_id(r->seq, &waits.w[0]), 0);
    lone_master_close(r);
    assert_int_equal(waits.calls[0], 1);
    rig_open(r);
}

static void volume_ids_are_on_the_disk_before_use(void **state)
{
    struct lone_master *r = *state;
    uint32_t last = 0;

    for (int round = 0; round < 5; round++) {
        uint32_t id = next_volume(r);

        assert_true(id > last);
        last = id;
        lone_master_close(r);
        rig_open(r);
        assert_int_equal(sequencer_max_volume_id(r->seq), id);
    }
    sequencer_saw_volume(r->seq, 900);
    assert_int_equal(sequencer_max_volume_id(r->seq), 900);
}

static void overwrite(const char *path, const char *text);

/* A volume that somebody numbered himself uses no ids up, and is not handed out when the sequence comes to it. */
static void a_far_volume_does_not_move_the_sequence(void **state)
{
    static const uint32_t far[] = {UINT32_MAX, UINT32_MAX - 1, 1u << 31, 900 + SEQUENCER_VOLUME_LEAP + 1};
    struct lone_master *r = *state;

    sequencer_saw_volume(r->seq, 900);
    for (size_t i = 0; i < ARRAY_LEN(far); i++) {
        sequencer_saw_volume(r->seq, far[i]);
        assert_int_equal(sequencer_max_volume_id(r->seq), 900);
    }
    assert_int_equal(next_volume(r), 901);
    sequencer_saw_volume(r->seq, far[3]); /* near now */
    assert_int_equal(next_volume(r), far[3] + 1);
}

static void at_the_last_volume_id_it_ends(void **state)
{
    struct lone_master *r = *state;
    char *path = tmpdir_path(r->dir, "state");
    char *raft = tmpdir_path(r->dir, "raft");

    lone_master_close(r);
    tmpdir_remove(raft); /* as in the directory of a version without a Raft log */
    free(raft);
    overwrite(path, "{\"format\": 1, \"cluster_id\": \"0123456789abcdef0123456789abcdef0123\", \"key_ceiling\": \"9\", "
                    "\"max_volume_id\": 4294967293}");
    rig_open(r);
    assert_int_equal(next_volume(r), UINT32_MAX - 1);
    sequencer_saw_volume(r->seq, UINT32_MAX);
    assert_int_equal(next_volume(r), 0);
    free(path);
}

static void one_folder_takes_one_master(void **state)
{
    struct lone_master *r = *state;
    struct lone_master second = {.dir = r->dir};

    assert_int_equal(lone_master_open(&second), DFS_EBUSY);
}

static void overwrite(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static void put_bytes(const char *path, const char *bytes, size_t n)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    assert_int_equal(fwrite(bytes, 1, n, f), n);
    fclose(f);
}

/* However a crash of the system leaves the file: the master starts, repeats nothing, and keeps what there was.  Cut
 * at every byte, and zeros from there on. */
static uint64_t fixed_wall(void *arg)
{
    return *(uint64_t *)arg * 1000000000u;
}

static void after_a_damage_nothing_is_repeated(void **state)
{
    struct lone_master *r = *state;
    char *path = tmpdir_path(r->dir, "state"), *kept = tmpdir_path(r->dir, "state.damaged"), whole[512] = "", text[512];
    char *raft = tmpdir_path(r->dir, "raft");
    uint64_t now_s = 1800000000;
    struct clock_ops clock = {.wall_ns = fixed_wall, .arg = &now_s};
    bool first = true;
    size_t n;
    FILE *f;

    sequencer_saw_volume(r->seq, 17);
    assert_int_equal(lone_master_written(r), 0);
    f = fopen(path, "r");
    assert_non_null(f);
    n = fread(whole, 1, sizeof whole - 1, f);
    fclose(f);
    for (size_t cut = 0; cut + 2 < n; cut++) {
        for (int zeros = 0; zeros < 2; zeros++) {
            struct stat st;
            uint64_t key, least = take(r, 1000);

            lone_master_close(r);
            tmpdir_remove(raft); /* or the log would know better */
            now_s++;
            clock_set_ops(&clock);
            memset(text, 0, sizeof text);
            memcpy(text, whole, cut);
            put_bytes(path, text, zeros ? n : cut);
            rig_open(r);
            key = take(r, 1);
            assert_true(key > MARGIN_KEY_SKIP); /* ids of before may be on their way to empty volumes */
            if (!first) /* also those of after the damage before this one */
                assert_true(key >= least);
            first = false;
            assert_true(sequencer_servers(r->seq) > 1000);
            assert_int_equal(strlen(sequencer_cluster_id(r->seq)), UUID_BYTES);
            assert_int_equal(stat(kept, &st), 0);
            assert_int_equal(st.st_size, zeros ? n : cut);
        }
    }
    lone_master_close(r);
    clock_set_ops(NULL);
    rig_open(r);
    /* What servers report, late and after a restart too, is passed by far. */
    sequencer_saw_volume(r->seq, 3000);
    assert_int_equal(sequencer_max_volume_id(r->seq), 3000 + MARGIN_VOLUME_SKIP);
    assert_int_equal(lone_master_written(r), 0);
    lone_master_close(r);
    rig_open(r);
    sequencer_saw_volume(r->seq, 3900);
    assert_int_equal(sequencer_max_volume_id(r->seq), 3000 + MARGIN_VOLUME_SKIP);
    sequencer_saw_volume(r->seq, 5000);
    assert_int_equal(sequencer_max_volume_id(r->seq), 5000 + MARGIN_VOLUME_SKIP);
    free(path);
    free(kept);
    free(raft);
}

static void what_is_no_file_is_not_read(void **state)
{
    struct lone_master *r = *state;
    char *path = tmpdir_path(r->dir, "state");

    lone_master_close(r);
    unlink(path);
    assert_int_equal(mkdir(path, 0700), 0);
    assert_int_equal(lone_master_open(r), DFS_EINVAL);
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(mkfifo(path, 0600), 0); /* and nobody waits for a writer */
    assert_int_equal(lone_master_open(r), DFS_EINVAL);
    unlink(path);
    assert_int_equal(lone_master_open(r), 0);
    free(path);
}

static void a_state_that_is_not_ours_is_left_alone(void **state)
{
    static const char *const bad[] = {
        "{}", "[1]",
        "{\"format\": 2, \"cluster_id\": \"0123456789abcdef0123456789abcdef0123\", \"key_ceiling\": \"9\", \"max_volume_id\": 1}",
        "{\"format\": 1, \"cluster_id\": \"short\", \"key_ceiling\": \"9\", \"max_volume_id\": 1}",
        "{\"format\": 1, \"cluster_id\": \"0123456789abcdef0123456789abcdef0123\", \"key_ceiling\": 9, \"max_volume_id\": 1}",
        "{\"format\": 1, \"cluster_id\": \"0123456789abcdef0123456789abcdef0123\", \"key_ceiling\": \"-9\", \"max_volume_id\": 1}",
        "{\"format\": 1, \"cluster_id\": \"0123456789abcdef0123456789abcdef0123\", \"key_ceiling\": \"9\", \"max_volume_id\": -1}",
    };
    struct lone_master *r = *state;
    char *path = tmpdir_path(r->dir, "state");

    lone_master_close(r);
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        char back[512] = "";
        FILE *f;

        overwrite(path, bad[i]);
        assert_int_equal(lone_master_open(r), DFS_ECORRUPT);
        f = fopen(path, "r");
        assert_non_null(f);
        assert_int_equal(fread(back, 1, sizeof back - 1, f), strlen(bad[i]));
        fclose(f);
        assert_string_equal(back, bad[i]);
    }
    unlink(path);
    assert_int_equal(lone_master_open(r), 0);
    free(path);
}

/* A folder where the temporary file should be: no master that starts can write, while all else in the folder works. */
static char *break_writes(struct lone_master *r)
{
    char *path = tmpdir_path(r->dir, "state.tmp");

    assert_int_equal(mkdir(path, 0700), 0);
    return path;
}

/* The log tries again by itself. */
static void mend_writes(struct lone_master *r, char *path)
{
    assert_int_equal(rmdir(path), 0);
    free(path);
    for (int tries = 0; lone_master_written(r) != 0; tries++)
        assert_true(tries < 200);
}

static void a_failed_write_hands_nothing_out_and_heals(void **state)
{
    struct lone_master *r = *state;
    char *log = tmpdir_path(r->dir, "raft/log"), *broken = tmpdir_path(r->dir, "raft/log.tmp");
    uint64_t first = 0;

    assert_int_equal(mkdir(broken, 0700), 0);
    assert_int_equal(unlink(log), 0); /* so that the next entry needs that temporary file */
    free(log);
    assert_int_equal(sequencer_keys(r->seq, 2 * SEQUENCER_BLOCK, &first), DFS_EAGAIN);
    assert_int_not_equal(lone_master_written(r), 0);
    assert_string_not_equal(sequencer_trouble(r->seq), "");
    assert_int_not_equal(lone_master_written(r), 0);
    mend_writes(r, broken);
    take(r, 2 * SEQUENCER_BLOCK);
    assert_string_equal(sequencer_trouble(r->seq), "");
}

/* As on a full disk: the master starts, knows what it knew, and hands no key out until one write worked; none twice then. */
static void a_start_without_a_write_refuses_keys_until_one_works(void **state)
{
    struct lone_master *r = *state;
    uint64_t greatest = take(r, 7) + 6, first = 0;
    char id[UUID_BYTES + 1], key[CLUSTER_KEY_BYTES + 1], *broken;

    sequencer_saw_volume(r->seq, 17);
    assert_int_equal(lone_master_written(r), 0);
    snprintf(id, sizeof id, "%s", sequencer_cluster_id(r->seq));
    snprintf(key, sizeof key, "%s", sequencer_cluster_key(r->seq));
    assert_int_equal(strlen(key), CLUSTER_KEY_BYTES);
    lone_master_close(r);
    broken = break_writes(r);
    for (int i = 0; i < 3; i++) {
        rig_open(r);
        assert_string_equal(sequencer_cluster_id(r->seq), id);
        assert_string_equal(sequencer_cluster_key(r->seq), key);
        assert_int_equal(sequencer_max_volume_id(r->seq), 17);
        assert_string_not_equal(sequencer_trouble(r->seq), "");
        assert_int_not_equal(lone_master_written(r), 0);
        assert_int_not_equal(sequencer_keys(r->seq, 1, &first), 0);
        if (i < 2)
            lone_master_close(r);
    }
    mend_writes(r, broken);
    assert_true(take(r, 1) > greatest);
    greatest = take(r, 1);
    lone_master_close(r);
    rig_open(r);
    assert_true(take(r, 1) > greatest);
}

/* The first start of all. */
static void a_first_start_without_a_write_begins_at_one(void **state)
{
    struct lone_master *r = *state;
    char *broken;
    uint64_t first = 0;

    lone_master_close(r);
    tmpdir_remove(r->dir);
    assert_int_equal(mkdir(r->dir, 0700), 0);
    broken = break_writes(r);
    rig_open(r);
    assert_int_not_equal(sequencer_keys(r->seq, 1, &first), 0);
    assert_int_equal(strlen(sequencer_cluster_id(r->seq)), UUID_BYTES);
    mend_writes(r, broken);
    assert_int_equal(take(r, 1), 1);
}

/* The folder says that a state was there. */
static void a_lost_state_is_like_a_damaged_one(void **state)
{
    struct lone_master *r = *state;
    char *path = tmpdir_path(r->dir, "state");
    uint64_t greatest = take(r, 5);

    sequencer_saw_volume(r->seq, 17);
    assert_int_equal(lone_master_written(r), 0);
    lone_master_close(r);
    unlink(path);
    rig_open(r);
    assert_true(take(r, 1) > greatest + MARGIN_KEY_SKIP);
    assert_true(next_volume(r) > 17 + MARGIN_VOLUME_SKIP);
    free(path);
}

#define OTHER_ID "01234567-89ab-cdef-0123-456789abcdef"

static void a_new_cluster_takes_the_name_that_servers_have(void **state)
{
    struct lone_master *r = *state;
    char own[UUID_BYTES + 1];

    assert_false(sequencer_settled(r->seq));
    assert_false(sequencer_join(r->seq, "short"));
    assert_false(sequencer_join(r->seq, "01234567-89ab-cdef-0123-456789abcd\"}"));
    assert_true(sequencer_join(r->seq, OTHER_ID));
    assert_false(sequencer_settled(r->seq)); /* nobody is told before it is on the disk */
    assert_int_equal(lone_master_written(r), 0);
    assert_true(sequencer_settled(r->seq));
    for (int i = 0; i < 2; i++) {
        assert_string_equal(sequencer_cluster_id(r->seq), OTHER_ID);
        snprintf(own, sizeof own, "%s", OTHER_ID);
        own[0] = '9';
        assert_false(sequencer_join(r->seq, own));
        assert_true(sequencer_join(r->seq, OTHER_ID));
        lone_master_close(r);
        rig_open(r);
    }
}

static void the_first_volume_settles_the_name(void **state)
{
    struct lone_master *r = *state;

    lone_master_close(r);
    rig_open(r);
    assert_false(sequencer_settled(r->seq));
    assert_int_equal(next_volume(r), 1);
    assert_true(sequencer_settled(r->seq));
    assert_int_equal(sequencer_told_volume_id(r->seq), 1);
    assert_false(sequencer_join(r->seq, OTHER_ID));
}

/* An old state: servers know of more. */
static void doubt_leaves_all_numbers_behind(void **state)
{
    struct lone_master *r = *state;
    uint64_t key = take(r, 1), again;

    assert_int_equal(next_volume(r), 1);
    sequencer_doubt(r->seq, 40);
    assert_int_equal(sequencer_max_volume_id(r->seq), 40 + MARGIN_VOLUME_SKIP);
    assert_true(sequencer_key_overtaken(r->seq, key)); /* who has not told anybody of it takes another */
    again = take(r, 1);
    assert_true(again > key + MARGIN_KEY_SKIP);
    assert_false(sequencer_key_overtaken(r->seq, again));
    sequencer_doubt(r->seq, 0); /* nothing new */
    sequencer_doubt(r->seq, 41);
    assert_int_equal(sequencer_max_volume_id(r->seq), 40 + MARGIN_VOLUME_SKIP);
    sequencer_doubt(r->seq, UINT32_MAX); /* nobody was ever there */
    assert_int_equal(sequencer_max_volume_id(r->seq), 40 + MARGIN_VOLUME_SKIP);
    assert_int_equal(next_volume(r), 41 + MARGIN_VOLUME_SKIP);
}

static void a_follower_hands_out_nothing_and_remembers(void **state)
{
    struct lone_master *r = *state;
    uint64_t first = take(r, 1);

    memset(&waits, 0, sizeof waits);
    waits.w[0].fn = on_one_of;
    sequencer_wait(r->seq, &waits.w[0]);
    sequencer_follow(r->seq);
    assert_int_equal(waits.rc[0], DFS_ESTALE);
    assert_int_equal(sequencer_keys(r->seq, 1, &first), DFS_ESTALE);
    assert_int_equal(next_volume(r), 0);
    assert_true(sequencer_join(r->seq, OTHER_ID));
    assert_false(sequencer_doubt(r->seq, 40));
    sequencer_saw_key(r->seq, 5000000);
    sequencer_saw_volume(r->seq, 17);
    assert_int_equal(sequencer_max_volume_id(r->seq), 0);
    sequencer_lead(r->seq);
    assert_string_not_equal(sequencer_cluster_id(r->seq), OTHER_ID);
    assert_true(take(r, 1) > 5000000);
    assert_int_equal(next_volume(r), 1);
    assert_int_equal(waits.calls[0], 1);
}

static void the_term_goes_on_behind_what_servers_remember(void **state)
{
    struct lone_master *r = *state;

    sequencer_saw_term(r->seq, UINT64_MAX);
    sequencer_saw_term(r->seq, 70);
    assert_true(sequencer_term(r->seq) < 70); /* a deposed leader gets no further */
    assert_int_equal(lone_master_written(r), 0);
    assert_int_equal(sequencer_term(r->seq), 71);
    lone_master_close(r);
    rig_open(r);
    assert_true(sequencer_term(r->seq) > 71);
}

static void files_are_not_for_everyone(void **state)
{
    struct lone_master *r = *state;
    char *path = tmpdir_path(r->dir, "state");
    struct stat st;

    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07, 0);
    free(path);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(keys_rise_without_gaps_or_repeats), TEST(a_killed_master_repeats_no_key),
        TEST(a_count_larger_than_a_block_is_covered_first), TEST(keys_seen_at_servers_are_left_out),
        TEST(volume_ids_are_on_the_disk_before_use), TEST(one_folder_takes_one_master),
        TEST(a_state_that_is_not_ours_is_left_alone), TEST(after_a_damage_nothing_is_repeated), TEST(what_is_no_file_is_not_read),
        TEST(a_failed_write_hands_nothing_out_and_heals),
        TEST(files_are_not_for_everyone), TEST(at_the_last_key_it_ends), TEST(who_went_away_is_not_called),
        TEST(a_stop_calls_who_waits_and_nobody_later), TEST(a_start_without_a_write_refuses_keys_until_one_works),
        TEST(a_far_volume_does_not_move_the_sequence), TEST(at_the_last_volume_id_it_ends),
        TEST(a_first_start_without_a_write_begins_at_one), TEST(a_lost_state_is_like_a_damaged_one),
        TEST(a_new_cluster_takes_the_name_that_servers_have), TEST(the_first_volume_settles_the_name),
        TEST(doubt_leaves_all_numbers_behind), TEST(a_follower_hands_out_nothing_and_remembers),
        TEST(the_term_goes_on_behind_what_servers_remember),
    };

    if (rand_init() != 0)
        return 1;
    log_threshold = LOG_ERROR;
    rand_seed_for_tests(20261130);
    printf("seed 20261130\n");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
