/* The cache of a backup's checks: its sets of ids, its file, and the lookups that tell what a volume has lost. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/backup/check_file.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "tests/unit/engine/unit.h"
#include "volume/backup/backup_lookup.h"
#include "volume/backup/key_runs.h"

#define VOLUMES 3u
#define KEYS    200u
#define ROWS    100000u

static void add(struct key_runs *runs, uint32_t volume_id, uint64_t key, uint32_t count)
{
    assert_int_equal(key_runs_add(runs, &(struct fid){.volume_id = volume_id, .key = key}, count), 0);
}

/* Sets the flags of the ids to `value`. */
static struct key_runs random_runs(unsigned *seed, bool has[VOLUMES][KEYS], bool value)
{
    struct key_runs runs = {0};

    for (int i = rand_r(seed) % 12; i > 0; i--) {
        uint32_t volume_id = (uint32_t)rand_r(seed) % VOLUMES;
        uint32_t count = 1 + (uint32_t)rand_r(seed) % 30;
        uint32_t key = (uint32_t)rand_r(seed) % (KEYS - count + 1);

        add(&runs, volume_id, key, count);
        memset(&has[volume_id][key], value, count);
    }
    key_runs_join(&runs);
    return runs;
}

static void sets_agree_with_flags_and_survive_their_file(void **)
{
    struct checked_journal journals[] = {{.id = 1}, {.id = UINT64_MAX, .pin = "pin", .last_blob = {.volume_id = 3, .key = 4}}};
    struct index_mark mark = {.volume_id = 2, .crc = UINT32_MAX, .bytes = 17};
    const struct check_cache cache = {.journals = journals, .count = 2, .marks = &mark, .mark_count = 1};
    bool has[VOLUMES][KEYS] = {0};
    unsigned seed = 1;

    add(&journals[1].needles, UINT32_MAX, UINT64_MAX - 2, 2);
    for (unsigned round = 0; round < 400; round++) {
        struct key_runs runs = random_runs(&seed, has, round % 2 == 0);
        struct check_cache copy;
        struct bytes file;

        assert_int_equal((round % 2 == 0 ? key_runs_unite : key_runs_subtract)(&journals[1].needles, &runs), 0);
        assert_int_equal(check_cache_encode(&cache, &file), 0);
        assert_int_equal(check_cache_decode(bytes_of(file.p, round % file.n), &copy), DFS_ECORRUPT);
        assert_int_equal(check_cache_decode(file, &copy), 0);
        assert_true(copy.count == 1 && copy.journals[0].id == UINT64_MAX && copy.journals[0].last_blob.key == 4);
        assert_true(strcmp(copy.journals[0].pin, "pin") == 0 && copy.mark_count == 1 && copy.marks[0].crc == mark.crc);
        for (uint32_t i = 0; i < VOLUMES * KEYS; i++)
            assert_int_equal(key_runs_have(&copy.journals[0].needles, i / KEYS, i % KEYS), has[i / KEYS][i % KEYS]);
        assert_true(key_runs_have(&copy.journals[0].needles, UINT32_MAX, UINT64_MAX - 1));
        check_cache_release(&copy);
        free((void *)(uintptr_t)file.p);
        free(runs.v);
    }
    free(journals[1].needles.v);
}

static void an_entry_advances_only_from_its_own_pin_and_for_30_days(void **)
{
    struct dead_run dead = {.first = {.volume_id = 1, .key = 12}, .count = 2};
    const struct journal_root root = {.dead = {.v = &dead, .count = 1}};
    struct checked_journal j = {.pin = "first", .full_check_s = clock_wall_s() - 29 * UINT64_C(86400)};

    add(&j.needles, 1, 10, 5);
    checked_journal_advance(&j, "first", &root, "second");
    assert_true(key_runs_have(&j.needles, 1, 11) && !key_runs_have(&j.needles, 1, 13) && key_runs_have(&j.needles, 1, 14));
    j.full_check_s -= 86400;
    checked_journal_advance(&j, "second", &root, "second");
    assert_int_equal(j.needles.count, 0);

    j.full_check_s = clock_wall_s();
    add(&j.needles, 1, 10, 1);
    checked_journal_advance(&j, "of another run", &root, "third");
    assert_int_equal(j.needles.count, 0);
}

/* ---- a volume whose index has the keys from 1 to ROWS ---- */

static struct backup_volume volume;
static struct backup_dir dir = {.volumes = &volume, .count = 1};
static uint8_t index_bytes[ROWS + 4][IDX_ROW_BYTES_5];

static void write_file(const char *suffix, const void *content, size_t bytes)
{
    char path[PATH_MAX];

    assert_int_equal(disk_replace_file(backup_dir_path(&dir, &volume, suffix, path), content, bytes), 0);
}

static void set_row(uint32_t number, uint64_t key, uint32_t size)
{
    idx_row_encode(5, &(struct idx_row){.key = key, .offset.units8 = 1, .size = size}, index_bytes[number]);
}

static void commit_index(uint32_t rows)
{
    volume.bytes[ARRIVAL_IDX] = (uint64_t)rows * IDX_ROW_BYTES_5;
    volume.stored_bytes[ARRIVAL_IDX] = volume.bytes[ARRIVAL_IDX];
    volume.crc[ARRIVAL_IDX] = crc32c(0, index_bytes, volume.bytes[ARRIVAL_IDX]);
    write_file(".idx", index_bytes, volume.bytes[ARRIVAL_IDX]);
}

static bool holds(const struct check_cache *cache)
{
    struct backup_lookup lookup = {.dir = &dir};
    bool result = check_cache_holds(cache, &lookup);

    backup_lookup_release(&lookup);
    return result;
}

static int find(uint64_t key)
{
    struct backup_lookup lookup = {.dir = &dir};
    int rc = backup_lookup_find(&lookup, &(struct fid){.volume_id = VOLUME, .key = key});

    backup_lookup_release(&lookup);
    return rc;
}

static void the_cache_holds_until_one_of_its_needles_goes(void **)
{
    static const uint8_t superblock[SUPERBLOCK_BYTES] = {NEEDLE_V3};
    char name[] = "/tmp/check_cache.XXXXXX";
    struct checked_journal j = {0};
    struct check_cache cache = {.journals = &j, .count = 1};

    dir.dir = mkdtemp(name);
    volume = (struct backup_volume){.id = VOLUME, .offset_width = 5, .has_crc = 1, .bytes[ARRIVAL_DAT] = sizeof superblock};
    write_file(".dat", superblock, sizeof superblock);
    for (uint32_t i = 0; i < ROWS; i++)
        set_row(i, i + 1, 1);
    commit_index(ROWS);
    add(&j.needles, VOLUME, 1, 100);
    assert_true(holds(&cache));
    check_cache_mark(&cache, &(struct backup_lookup){.dir = &dir});

    set_row(ROWS, 101, IDX_SIZE_TOMBSTONE);
    commit_index(ROWS + 1);
    assert_true(holds(&cache) && find(101) == DFS_ENOTFOUND && find(1) == 0 && find(ROWS) == 0);
    set_row(ROWS + 1, 100, IDX_SIZE_TOMBSTONE);
    commit_index(ROWS + 2);
    assert_false(holds(&cache));
    set_row(ROWS + 2, 100, 1);
    commit_index(ROWS + 3);
    assert_true(holds(&cache));

    /* The entries before the mark are read only if the CRC of the index shows that they have changed. */
    set_row(50, ROWS + 1, 1);
    write_file(".idx", index_bytes, volume.bytes[ARRIVAL_IDX]);
    assert_true(holds(&cache));
    commit_index(ROWS + 3);
    assert_false(holds(&cache));
    set_row(200, 51, 1);
    commit_index(ROWS);
    assert_true(holds(&cache));

    check_cache_mark(&cache, &(struct backup_lookup){.dir = &dir});
    volume.state = VOLUME_GONE;
    assert_false(holds(&cache));
    volume.state = VOLUME_CURRENT;
    write_file(".idx", index_bytes, IDX_ROW_BYTES_5);
    assert_false(holds(&cache));

    assert_int_equal(backup_dir_remove(&dir, &volume), 0);
    assert_int_equal(remove(name), 0);
    free(cache.marks);
    free(j.needles.v);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sets_agree_with_flags_and_survive_their_file),
        cmocka_unit_test(an_entry_advances_only_from_its_own_pin_and_for_30_days),
        cmocka_unit_test(the_cache_holds_until_one_of_its_needles_goes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
