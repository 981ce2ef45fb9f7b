/* A conversion in any direction keeps every file, every delete and the digest, or else changes nothing. */
#include "tests/unit/coded/unit.h"
#include "volume/engine/store_entries.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_raw.h"
#include "volume/engine/trash/trash.h"

#define LARGE_BYTES (SHARD_SOURCE_READ_MAX + 5000u)

static int convert_with(const struct conversion *conversion)
{
    struct vacuum_outcome out;

    return store_convert(c.r.e.store, conversion, &out);
}

static void expect_uses(uint64_t by_superblock, uint64_t by_conversion)
{
    struct shard_set_uses uses;

    assert_int_equal(store_shard_set_uses(c.r.e.store, RRIG_VOLUME, &uses), 0);
    assert_int_equal(uses.by_superblock, by_superblock);
    assert_int_equal(uses.by_conversion, by_conversion);
}

static void expect_unchanged(uint64_t shard_set)
{
    expect_uses(shard_set, 0);
    assert_false(file_exists("3.cpd") || file_exists("3.cpx") || file_exists("3.cpc"));
    expect_model();
}

static void go_round(void)
{
    struct replica_placement placement;

    assert_int_equal(replica_placement_parse(bytes_str("002"), &placement), 0);
    assert_int_equal(crig_put(&c, 2, LARGE_BYTES), 0);
    encode_and_convert(1);
    struct volume_info coded = crig_info(&c);

    assert_int_equal(coded.stub_count, FILES);
    assert_true(coded.dat_bytes < 1000);
    assert_false(crig_is_stub(&c, TINY));
    expect_model();
    assert_int_equal(store_configure(c.r.e.store, RRIG_VOLUME, placement), 0);
    reopen();
    assert_int_equal(crig_info(&c).logical_bytes, coded.logical_bytes);
    encode_and_convert(2);
    expect_unchanged(2);
    assert_int_equal(crig_convert(&c, 0), 0);
    assert_int_equal(crig_info(&c).dat_bytes, coded.logical_bytes - (SUPERBLOCK_CODED_BYTES - SUPERBLOCK_BYTES));
    reopen();
    expect_unchanged(0);
    assert_int_equal(replica_placement_copies(crig_info(&c).placement), 3);
}

static void test_encode_again_and_decode(void **)
{
    go_round();
}

static void test_the_same_with_leveldb(void **)
{
    c.map_kind = NEEDLE_MAP_LEVELDB;
    reopen();
    go_round();
}

static void test_only_the_same_version_becomes_a_stub(void **)
{
    crig_encode(&c, 1);
    assert_int_equal(crig_delete(&c, 1), 0);
    assert_int_equal(crig_put(&c, 2, 2000), 0);
    assert_int_equal(crig_delete(&c, 3), 0);
    assert_int_equal(crig_put(&c, 3, 1003), 0); /* the same bytes at a later time */
    assert_int_equal(crig_convert(&c, 1), 0);
    assert_int_equal(crig_info(&c).stub_count, FILES - 3);
    expect_model();
}

static void test_inherited_records_match_despite_their_times(void **)
{
    assert_int_equal(store_replica_inherit(c.r.e.store, RRIG_VOLUME, rrig_now_ns + RRIG_SECOND_NS), 0);
    assert_int_equal(crig_convert(&c, 0), DFS_EBUSY);
    assert_int_equal(store_replica_compute_digest(c.r.e.store, RRIG_VOLUME, NULL, NULL, NULL), 0);
    uint64_t digest = rrig_facts(&c.r).digest;

    c.model[1].time_ns ^= 1;
    encode_and_convert(1);
    assert_true(crig_is_stub(&c, 1));
    assert_int_equal(crig_wrong_key(&c), 0);
    assert_int_equal(store_replica_compute_digest(c.r.e.store, RRIG_VOLUME, NULL, NULL, NULL), 0);
    assert_int_equal(rrig_facts(&c.r).digest, digest);
}

static void test_an_inherited_stub_may_be_later_and_longer_than_the_record(void **)
{
    assert_int_equal(store_replica_inherit(c.r.e.store, RRIG_VOLUME, rrig_now_ns + RRIG_SECOND_NS), 0);
    assert_int_equal(store_replica_compute_digest(c.r.e.store, RRIG_VOLUME, NULL, NULL, NULL), 0);
    uint64_t digest = rrig_facts(&c.r).digest;
    bool differed = true;

    c.model[1].time_ns++; /* the newest version */
    crig_encode(&c, 1);
    uint8_t *first = c.sets[1].content + c.sets[1].records_bytes;
    struct stub stub;

    assert_int_equal(stub_decode(first, 1, &stub), 0);
    stub.body_bytes += 8;
    stub_encode(&stub, 1, first);
    assert_int_equal(crig_convert(&c, 1), 0);
    assert_true(crig_is_stub(&c, 1));
    assert_int_equal(rrig_facts(&c.r).digest, digest);
    assert_int_equal(crig_delete(&c, 1), 0);
    assert_true(rrig_facts(&c.r).summed);
    assert_int_equal(store_replica_compute_digest(c.r.e.store, RRIG_VOLUME, NULL, NULL, &differed), 0);
    assert_false(differed);
}

static unsigned calls_until_writes;

static void write_a_little(void)
{
    static uint32_t bytes = 3000;

    assert_int_equal(crig_put(&c, 1, bytes++), 0);
    assert_int_equal(c.model[2].live ? crig_delete(&c, 2) : crig_put(&c, 2, bytes), 0);
    assert_int_equal(crig_put(&c, FREE_KEY, bytes), 0);
}

static int write_in_progress(void *, uint64_t)
{
    if (--calls_until_writes == 0)
        write_a_little();
    return 0;
}

static int write_in_confirm(void *)
{
    assert_int_equal(crig_put(&c, 3, 1003), 0);
    return 0;
}

static void test_writes_at_each_step(void **)
{
    for (unsigned step = 1; step <= 12; step++) {
        struct conversion conversion = crig_conversion(&c, step % 3);

        if (conversion.shard_set != 0)
            crig_encode(&c, conversion.shard_set);
        conversion.progress = write_in_progress;
        conversion.confirm = write_in_confirm;
        calls_until_writes = 1 + step / 3;
        assert_int_equal(convert_with(&conversion), 0);
        expect_model();
    }
    reopen();
    expect_model();
}

static int refuse(void *)
{
    expect_uses(1, 2);
    assert_int_equal(store_vacuum_commit(c.r.e.store, RRIG_VOLUME, 0, NULL), DFS_ESTALE);
    return DFS_ENOTFOUND;
}

static void test_nothing_is_swapped_without_confirmation(void **)
{
    struct conversion conversion = crig_conversion(&c, 2);

    encode_and_convert(1);
    crig_encode(&c, 2);
    conversion.confirm = refuse;
    assert_int_equal(convert_with(&conversion), DFS_ENOTFOUND);
    expect_unchanged(1);
}

static void test_a_bad_catalog_is_refused(void **)
{
    uint8_t first[STUB_BYTES];

    crig_encode(&c, 1);
    uint8_t *catalog = c.sets[1].content + c.sets[1].records_bytes;

    catalog[STUB_BYTES + 40] ^= 1;
    assert_int_equal(crig_convert(&c, 1), DFS_ECORRUPT);
    memcpy(first, catalog, sizeof first);
    memcpy(catalog + STUB_BYTES, first, sizeof first); /* a key twice */
    assert_int_equal(crig_convert(&c, 1), DFS_ECORRUPT);
    expect_unchanged(0);
}

static void test_a_changed_cookie_stops_it_and_calls_for_a_scrub(void **)
{
    struct scrub_part suspects = {0};

    crig_encode(&c, 1);
    flip_bits("3.dat", SUPERBLOCK_BYTES, 1);
    assert_int_equal(crig_convert(&c, 1), DFS_ESTALE);
    assert_true(store_take_suspects(c.r.e.store, RRIG_VOLUME, &suspects) && scrub_part_has(&suspects, digest_bucket_of(TINY)));
    flip_bits("3.dat", SUPERBLOCK_BYTES, 1);
    expect_unchanged(0);
}

static unsigned fetches;

/* The first peer has another version. */
static int fetch_from_peers(void *, uint64_t key, conversion_use_fn *use, void *use_arg)
{
    struct rrig_version versions[] = {c.model[key], c.model[key]};
    int rc = DFS_ENOTFOUND;

    fetches++;
    versions[0].time_ns++;
    for (size_t i = 0; i < 2 && rc != 0; i++) {
        struct bytes record = rrig_record(&c.r, versions[i]).record;

        rc = use(use_arg, record);
        free((void *)record.p);
    }
    return rc;
}

static void test_a_peer_supplies_what_the_shards_cannot(void **)
{
    struct conversion conversion = crig_conversion(&c, 0);

    assert_int_equal(crig_put(&c, 2, 2 * LARGE_BYTES), 0);
    encode_and_convert(1);
    c.sets[1].bad_byte = 2 * LARGE_BYTES; /* when a part of that record has been written */
    c.sets[1].content[c.sets[1].records_bytes - 100] ^= 1;
    assert_int_equal(convert_with(&conversion), DFS_ECORRUPT);
    expect_uses(1, 0);
    conversion.fetch = fetch_from_peers;
    assert_int_equal(convert_with(&conversion), 0);
    assert_int_equal(fetches, 2);
    reopen();
    assert_string_equal(crig_info(&c).reason, "");
    expect_unchanged(0);
}

static void test_writes_need_no_shards_and_vacuum_is_refused(void **)
{
    double garbage;

    encode_and_convert(1);
    c.source_calls = 0;
    assert_int_equal(engine_delete(&c.r.e, (struct fid){RRIG_VOLUME, 1, 1}), DFS_ECOOKIE);
    assert_int_equal(crig_delete(&c, 1), 0);
    assert_int_equal(crig_put(&c, 2, 1002), 0);
    assert_true(crig_digest_is_right(&c));
    assert_int_equal(c.source_calls, 0);
    assert_true(crig_info(&c).deleted_bytes > 2000);
    assert_true(store_vacuum_check(c.r.e.store, RRIG_VOLUME, &garbage) == 0 && garbage == 0);
    assert_int_equal(rrig_vacuum(&c.r), DFS_EUNSUPPORTED);
    expect_model();
}

static void test_the_size_limit_counts_the_records_of_stubs(void **)
{
    encode_and_convert(1);
    reopen();
    store_set_size_limit(c.r.e.store, crig_info(&c).logical_bytes / 2);
    assert_int_equal(crig_put(&c, 1, 300), DFS_EFULL);
    assert_int_equal(crig_delete(&c, 1), 0);
}

static void test_expired_records_leave_in_any_form(void **)
{
    for (uint64_t shard_set = 0; shard_set <= 2; shard_set += 2) {
        rrig_now_ns += RRIG_SECOND_NS;
        c.model[1] = (struct rrig_version){1, rrig_now_ns, true, 500, .mortal = true};
        assert_int_equal(rrig_write(&c.r, c.model[1], NULL), 0);
        encode_and_convert(1);
        crig_encode(&c, 2);
        rrig_now_ns += 100 * RRIG_SECOND_NS;
        c.model[1].live = false;
        assert_int_equal(crig_wrong_key(&c), 0);
        assert_int_equal(crig_convert(&c, shard_set), 0);
        expect_model();
    }
}

static enum entry_kind read_for_peer(uint64_t key)
{
    char buf[2000];
    struct replica_entry entry = {.key = key};
    struct record_read read = {.buf = buf, .room = sizeof buf, .salvages = true};
    struct bytes right = rrig_record(&c.r, c.model[key]).record;

    assert_int_equal(store_entries_read(c.r.e.store, &read, &(struct entry_page){RRIG_VOLUME, 1, &entry, 0, 0}), 0);
    assert_true(bytes_eq(bytes_of(buf, read.used), entry.kind == ENTRY_LIVE ? right : BYTES_NONE));
    free((void *)right.p);
    return entry.kind;
}

static void test_a_peer_gets_whole_records_or_nothing(void **)
{
    encode_and_convert(1);
    assert_int_equal(read_for_peer(1), ENTRY_LIVE);
    assert_int_equal(rrig_merge(&c.r, 0, &c.model[1], 1), DFS_EEXIST);
    c.sets[1].content[100] ^= 1;
    assert_int_equal(read_for_peer(1), ENTRY_UNREAD);
    c.sets[1].error = DFS_EUNAVAILABLE;
    assert_int_equal(read_for_peer(2), ENTRY_UNREAD);
    assert_int_equal(read_for_peer(TINY), ENTRY_LIVE);
}

/* Returns the error of reading the dead version v, or DFS_ECORRUPT if its bytes are wrong. */
static int read_dead(struct rrig_version v)
{
    struct version_list all = {0}, keys = {.v = &(struct file_version){.key = v.key}, .count = 1};
    struct bytes right = rrig_record(&c.r, v).record;
    char buf[2000];
    int rc = DFS_ENOTFOUND;

    assert_int_equal(
        trash_each(c.r.e.store, &(struct trash_query){.volume_id = RRIG_VOLUME, .keys = &keys}, version_list_add, &all), 0);
    for (size_t i = 0; i < all.count; i++)
        if (all.v[i].kind == VERSION_DEAD && all.v[i].written_ns == v.time_ns)
            rc = trash_read(c.r.e.store, RRIG_VOLUME, &(struct trash_span){&all.v[i], 1, 0, right.n}, buf);
    if (rc == 0 && !bytes_eq(right, bytes_of(buf, right.n)))
        rc = DFS_ECORRUPT;
    free(all.v);
    free((void *)right.p);
    return rc;
}

static void test_dead_stubs_are_retained_or_counted_as_lost(void **)
{
    struct rrig_version kept = c.model[1], lost = c.model[2];
    struct location_info location;

    encode_and_convert(1);
    assert_int_equal(crig_delete(&c, 1), 0);
    assert_int_equal(read_dead(kept), 0);
    encode_and_convert(2);
    c.sets[1].error = DFS_EUNAVAILABLE;
    assert_int_equal(read_dead(kept), 0);
    store_location_info(c.r.e.store, 0, &location);
    assert_int_equal(location.trash_losses, 0);

    assert_int_equal(crig_delete(&c, 2), 0);
    c.sets[2].error = DFS_EUNAVAILABLE;
    assert_int_equal(read_dead(lost), DFS_EUNAVAILABLE);
    encode_and_convert(3);
    assert_int_not_equal(read_dead(lost), 0);
    store_location_info(c.r.e.store, 0, &location);
    assert_int_equal(location.trash_losses, 1);
    expect_model();
}

static void test_it_waits_for_the_shards_of_dead_stubs(void **)
{
    struct conversion conversion = crig_conversion(&c, 2);
    struct rrig_version dead = c.model[1];
    struct location_info location;

    encode_and_convert(1);
    assert_int_equal(crig_delete(&c, 1), 0);
    crig_encode(&c, 2);
    conversion.outage_wait_ms = UINT32_MAX;
    c.sets[1].error = DFS_EUNAVAILABLE;
    for (int attempt = 0; attempt < 2; attempt++)
        assert_int_equal(convert_with(&conversion), DFS_EUNAVAILABLE);
    c.sets[1].error = 0;
    expect_unchanged(1);
    assert_int_equal(convert_with(&conversion), 0);
    assert_int_equal(read_dead(dead), 0);
    store_location_info(c.r.e.store, 0, &location);
    assert_int_equal(location.trash_losses, 0);
}

/* ---- seeds ---- */

static struct crig fresh;

static int list_stubs(void *, struct stub_page *page)
{
    return store_list_stubs(c.r.e.store, RRIG_VOLUME, page);
}

/* Writes reach both replicas while the page is on its way. */
static int fetch_stubs(void *arg, struct stub_page *page)
{
    int rc = list_stubs(arg, page);

    assert_int_equal(crig_delete(&c, 3), 0);
    assert_int_equal(rrig_write(&fresh.r, c.model[3], NULL), DFS_ENOTFOUND);
    return rc;
}

static int change_generation(void *)
{
    rrig_guard(&fresh.r, (struct replica_guard){.generation = 2, .backfilling = true});
    return 0;
}

static void test_a_new_replica_is_seeded_without_the_shards(void **)
{
    struct conversion seed = crig_conversion(&fresh, 1), overtaken;
    char *fresh_dir = tmpdir_new("seeded");
    struct vacuum_outcome out;

    encode_and_convert(1);
    assert_int_equal(crig_delete(&c, 1), 0);
    crig_open(&fresh, fresh_dir);
    rrig_guard(&fresh.r, (struct replica_guard){.generation = 1, .backfilling = true});
    assert_int_equal(crig_put(&c, 2, 400), 0);
    assert_int_equal(rrig_write(&fresh.r, c.model[2], NULL), 0);
    assert_int_equal(crig_convert(&fresh, 0), DFS_EBUSY);
    seed.seed = fetch_stubs;
    seed.generation = 1;
    overtaken = seed;
    overtaken.confirm = change_generation;
    overtaken.seed = list_stubs;
    assert_int_equal(store_convert(fresh.r.e.store, &overtaken, &out), DFS_ESTALE);
    seed.generation = 2;
    assert_int_equal(store_convert(fresh.r.e.store, &seed, &out), 0);
    assert_int_equal(fresh.source_calls, 0);
    assert_int_equal(crig_info(&fresh).stub_count, FILES - 2);
    assert_int_equal(rrig_merge(&fresh.r, 0, &c.model[TINY], 1), 0);
    memcpy(fresh.model, c.model, sizeof c.model);
    fresh.sets[1] = c.sets[1];
    assert_int_equal(crig_wrong_key(&fresh), 0);
    assert_true(crig_digest_is_right(&fresh));
    crig_close(&fresh);
    tmpdir_free(fresh_dir);
}

/* ---- a table of several pages ---- */

#define MANY_STUBS (STUB_PAGE_MAX + 100u)

/* All stubs point at the same bytes, which are never read. */
static void make_large_catalog(struct crig_set *set, uint64_t shard_set)
{
    *set = (struct crig_set){.records_bytes = 1024, .stub_count = MANY_STUBS};
    set->content = calloc(1, set->records_bytes + MANY_STUBS * STUB_BYTES);
    assert_non_null(set->content);
    for (uint32_t i = 0; i < MANY_STUBS; i++)
        stub_encode(&(struct stub){.key = 100 + i, .body_bytes = 505, .data_bytes = 500, .append_at_ns = c.model[1].time_ns},
                    shard_set, set->content + set->records_bytes + i * STUB_BYTES);
}

static int offer_large_catalog(void *, struct stub_page *page)
{
    uint64_t first = page->position;

    page->count = (uint32_t)min_u64(MANY_STUBS - first, STUB_PAGE_MAX);
    page->position = (first + page->count) % MANY_STUBS;
    memcpy(page->stubs, c.sets[1].content + c.sets[1].records_bytes + first * STUB_BYTES, page->count * STUB_BYTES);
    return 0;
}

static void test_a_large_table_is_seeded_converted_indexed_and_listed(void **)
{
    struct conversion seed = crig_conversion(&c, 1);
    struct stub_page page = {.shard_set = 2, .stubs = malloc(STUB_PAGE_MAX * STUB_BYTES)};
    char *idx = tmpdir_path(dir, "3.idx");
    uint64_t listed = 0;

    make_large_catalog(&c.sets[1], 1);
    make_large_catalog(&c.sets[2], 2);
    rrig_guard(&c.r, (struct replica_guard){.generation = 1, .backfilling = true});
    seed.seed = offer_large_catalog;
    seed.generation = 1;
    assert_int_equal(convert_with(&seed), 0);
    rrig_guard(&c.r, (struct replica_guard){.generation = 2});
    assert_int_equal(crig_convert(&c, 2), 0);
    crig_close(&c);
    assert_int_equal(disk_unlink(idx), 0);
    crig_open(&c, dir);
    do {
        assert_int_equal(store_list_stubs(c.r.e.store, RRIG_VOLUME, &page), 0);
        assert_memory_equal(page.stubs, c.sets[2].content + c.sets[2].records_bytes + listed * STUB_BYTES, page.count * STUB_BYTES);
        listed += page.count;
    } while (page.position != 0);
    assert_int_equal(listed, MANY_STUBS);
    assert_int_equal(crig_wrong_key(&c), 0);
    free(page.stubs);
    free(idx);
}

/* The number of entries that a tail gets if its last record has that time. */
static uint64_t entries_since(uint64_t since_ns)
{
    struct raw_volume *raw;
    uint64_t first;

    assert_int_equal(raw_open(c.r.e.store, RRIG_VOLUME, &raw), 0);
    assert_int_equal(raw_entry_since(raw, since_ns, &first), 0);
    uint64_t count = raw->entry_count - first;

    raw_close(raw);
    return count;
}

/* The repaired record is older than the reader's last one, and has a lower key, so a conversion moves it in front of that. */
static void test_a_tail_that_resumes_across_a_conversion_gets_a_repaired_record(void **)
{
    rrig_guard(&c.r, (struct replica_guard){.generation = 1});
    assert_int_equal(crig_put(&c, FREE_KEY + 1, 2000), 0);
    uint64_t last_ns = c.model[FREE_KEY + 1].time_ns;

    encode_and_convert(1);
    assert_int_equal(entries_since(last_ns), 1); /* only TINY, which the conversion has put behind the stubs */
    c.model[FREE_KEY] = (struct rrig_version){.key = FREE_KEY, .time_ns = last_ns - 1, .live = true, .bytes = 2000};
    assert_int_equal(rrig_merge(&c.r, 0, &c.model[FREE_KEY], 1), 0);
    encode_and_convert(2);
    assert_true(crig_is_stub(&c, FREE_KEY));
    assert_int_equal(entries_since(last_ns), FREE_KEY + 1);
    assert_int_equal(crig_convert(&c, 0), 0);
    reopen();
    assert_int_equal(entries_since(last_ns), FREE_KEY + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CODED_TEST(test_encode_again_and_decode),
        CODED_TEST(test_the_same_with_leveldb),
        CODED_TEST(test_only_the_same_version_becomes_a_stub),
        CODED_TEST(test_inherited_records_match_despite_their_times),
        CODED_TEST(test_an_inherited_stub_may_be_later_and_longer_than_the_record),
        CODED_TEST(test_writes_at_each_step),
        CODED_TEST(test_nothing_is_swapped_without_confirmation),
        CODED_TEST(test_a_bad_catalog_is_refused),
        CODED_TEST(test_a_changed_cookie_stops_it_and_calls_for_a_scrub),
        CODED_TEST(test_a_peer_supplies_what_the_shards_cannot),
        CODED_TEST(test_writes_need_no_shards_and_vacuum_is_refused),
        CODED_TEST(test_the_size_limit_counts_the_records_of_stubs),
        CODED_TEST(test_expired_records_leave_in_any_form),
        CODED_TEST(test_a_peer_gets_whole_records_or_nothing),
        CODED_TEST(test_dead_stubs_are_retained_or_counted_as_lost),
        CODED_TEST(test_it_waits_for_the_shards_of_dead_stubs),
        CODED_TEST(test_a_new_replica_is_seeded_without_the_shards),
        CODED_TEST(test_a_large_table_is_seeded_converted_indexed_and_listed),
        CODED_TEST(test_a_tail_that_resumes_across_a_conversion_gets_a_repaired_record),
    };

    (void)rrig_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
