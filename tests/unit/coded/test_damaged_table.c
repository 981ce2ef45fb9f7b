/* Opening and scrubbing a coded replica whose index, table or superblock is damaged. */
#include "tests/unit/coded/unit.h"
#include "volume/engine/store_health.h"

static void remove_file(const char *name)
{
    char *path = tmpdir_path(dir, name);

    assert_int_equal(disk_unlink(path), 0);
    free(path);
}

static struct bytes read_file(const char *name)
{
    char *path = tmpdir_path(dir, name), *content;
    size_t n;

    assert_int_equal(disk_read_file(path, 1u << 20, &content, &n), 0);
    free(path);
    return bytes_of(content, n);
}

static void write_file(const char *name, struct bytes content)
{
    char *path = tmpdir_path(dir, name);

    assert_int_equal(disk_replace_file(path, content.p, content.n), 0);
    free(path);
}

static void expect_file(const char *name, struct bytes content)
{
    struct bytes now = read_file(name);

    assert_int_equal(now.n, content.n);
    assert_memory_equal(now.p, content.p, now.n);
    free((void *)now.p);
}

/* Stubs 0 and 1 are dead, and records follow the table. */
static void make_history(void)
{
    encode_and_convert(1);
    assert_int_equal(crig_delete(&c, 1), 0);
    assert_int_equal(crig_put(&c, 2, 700), 0);
    reopen(); /* which removes the zeros behind the records */
}

static void test_a_short_or_missing_index_is_rebuilt(void **)
{
    make_history();
    uint64_t logical_bytes = crig_info(&c).logical_bytes;
    struct bytes idx = read_file("3.idx"), dat = read_file("3.dat");

    for (size_t n = 0; n < idx.n; n += 25) {
        crig_close(&c);
        if (n == 0)
            remove_file("3.idx");
        else
            write_file("3.idx", bytes_of(idx.p, n));
        crig_open(&c, dir);
        assert_int_equal(crig_info(&c).no_write, 0);
        assert_int_equal(crig_info(&c).logical_bytes, logical_bytes);
        expect_model();
        expect_file("3.idx", idx);
        expect_file("3.dat", dat);
    }
    free((void *)idx.p);
    free((void *)dat.p);
}

static void test_an_intact_stub_overrules_its_entry(void **)
{
    make_history();
    struct bytes idx = read_file("3.idx");
    size_t width = idx_row_bytes(c.r.o.offset_width);

    for (size_t at = 0; at < width; at++) {
        crig_close(&c);
        flip_bits("3.idx", 2 * width + at, 0x41);
        crig_open(&c, dir);
        expect_model();
        expect_file("3.idx", idx);
    }
    free((void *)idx.p);
}

static void test_the_newest_time_may_be_that_of_a_stub(void **)
{
    uint64_t newest_ns = c.model[1].time_ns;

    encode_and_convert(1);
    crig_close(&c);
    remove_file("3.ckp");
    crig_open(&c, dir);
    assert_int_equal(crig_info(&c).last_append_ns, newest_ns);
    assert_string_equal(crig_info(&c).reason, "");
}

static void test_a_table_without_records_behind_it(void **)
{
    assert_int_equal(crig_delete(&c, TINY), 0);
    encode_and_convert(1);
    assert_int_equal(crig_info(&c).dat_bytes, stub_table_pos(FILES));
    reopen();
    assert_true(rrig_facts(&c.r).summed);
    crig_close(&c);
    remove_file("3.idx");
    crig_open(&c, dir);
    assert_int_equal(crig_put(&c, TINY, 5), 0);
    expect_model();
}

static void test_a_damaged_front_is_not_opened_or_changed(void **)
{
    static const struct {
        uint64_t pos;
        uint8_t bits;
    } flips[] = {{0, 0x80}, {15, 1}, {23, 8}, {31, 1}};
    struct shard_set_uses uses;

    make_history();
    struct bytes dat = read_file("3.dat");

    for (size_t i = 0; i <= sizeof flips / sizeof *flips; i++) {
        crig_close(&c);
        if (i < sizeof flips / sizeof *flips)
            flip_bits("3.dat", flips[i].pos, flips[i].bits);
        else
            write_file("3.dat", bytes_of(dat.p, stub_table_pos(2)));
        struct bytes damaged = read_file("3.dat");

        crig_open(&c, dir);
        assert_true((crig_info(&c).no_write & VOLUME_BROKEN) != 0);
        assert_int_not_equal(store_shard_set_uses(c.r.e.store, RRIG_VOLUME, &uses), 0);
        expect_file("3.dat", damaged);
        write_file("3.dat", dat);
        free((void *)damaged.p);
    }
    free((void *)dat.p);
}

/* ---- scrub ---- */

static unsigned faults[2]; /* by whether they were repaired */

static int go_on(void *, uint64_t)
{
    return 0;
}

static void count_fault(void *, uint64_t, bool repaired, const char *)
{
    faults[repaired]++;
}

static void expect_scrub(unsigned repaired, unsigned left)
{
    struct scrub_pass pass = {.volume_id = RRIG_VOLUME, .same_times = true, .pace = go_on, .found = count_fault};

    faults[false] = faults[true] = 0;
    assert_int_equal(store_scrub(c.r.e.store, &pass), 0);
    assert_int_equal(faults[true], repaired);
    assert_int_equal(faults[false], left);
    assert_false(pass.irreparable || pass.meta_changed);
}

static void test_scrub_repairs_stubs_from_the_catalog(void **)
{
    crig_encode(&c, 1);
    assert_int_equal(crig_delete(&c, 3), 0); /* so that the table is not the catalog */
    assert_int_equal(crig_convert(&c, 1), 0);
    assert_int_equal(crig_delete(&c, 1), 0);
    reopen();
    struct bytes dat = read_file("3.dat");

    c.source_calls = 0;
    expect_scrub(0, 0);
    assert_int_equal(c.source_calls, 0);
    for (uint64_t at = 0; at < STUB_BYTES; at += 3) {
        flip_bits("3.dat", stub_table_pos(at % (FILES - 1)) + at, 4);
        expect_scrub(1, 0);
        expect_file("3.dat", dat);
    }
    flip_bits("3.dat", SUPERBLOCK_BYTES + 3, 4);
    expect_scrub(1, 0);
    expect_file("3.dat", dat);
    free((void *)dat.p);
}

static void test_a_corrupt_stub_is_an_error_until_the_shards_return(void **)
{
    struct scrub_part suspects = {0};

    make_history();
    crig_close(&c);
    flip_bits("3.dat", stub_table_pos(3) + 11, 1);
    remove_file("3.ckp");
    crig_open(&c, dir);
    assert_int_equal(engine_check(&c.r.e, (struct fid){RRIG_VOLUME, 0, 4}, "", 0), DFS_ECORRUPT);
    assert_true(store_take_suspects(c.r.e.store, RRIG_VOLUME, &suspects));
    c.sets[1].error = DFS_EUNAVAILABLE;
    expect_scrub(0, 1);
    c.sets[1].error = 0;
    expect_scrub(1, 0);
    expect_model();
}

static void test_a_peer_replaces_a_stub_that_was_lost_with_its_entry(void **)
{
    make_history();
    crig_close(&c);
    flip_bits("3.dat", stub_table_pos(FILES - 1) + 11, 1);
    remove_file("3.idx");
    crig_open(&c, dir);
    assert_int_equal(crig_wrong_key(&c), FILES);
    assert_int_equal(store_replica_compute_digest(c.r.e.store, RRIG_VOLUME, NULL, NULL, NULL), 0);
    assert_int_equal(rrig_merge(&c.r, 0, &c.model[FILES], 1), 0);
    expect_scrub(0, 0);
    reopen();
    expect_model();
    assert_int_equal(crig_convert(&c, 0), 0);
    expect_model();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CODED_TEST(test_a_short_or_missing_index_is_rebuilt),
        CODED_TEST(test_an_intact_stub_overrules_its_entry),
        CODED_TEST(test_the_newest_time_may_be_that_of_a_stub),
        CODED_TEST(test_a_table_without_records_behind_it),
        CODED_TEST(test_a_damaged_front_is_not_opened_or_changed),
        CODED_TEST(test_scrub_repairs_stubs_from_the_catalog),
        CODED_TEST(test_a_corrupt_stub_is_an_error_until_the_shards_return),
        CODED_TEST(test_a_peer_replaces_a_stub_that_was_lost_with_its_entry),
    };

    (void)rrig_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
