/* volume/encoding/: the encoder and the verifier, with a replica and holders in memory. */
#include "tests/unit/needle/needle_test.h"

#include "tests/support/tmpdir.h"
#include "volume/encoding/encoder.h"
#include "volume/encoding/verifier.h"

#define DAT_MAX  (8u << 20)
#define ROWS_MAX 8000u
#define FILE_MAX (5u << 20)
#define NO_POS   UINT64_MAX

struct replica {
    struct superblock superblock;
    uint8_t *dat;
    size_t dat_bytes;
    struct idx_row rows[ROWS_MAX]; /* the live ones */
    uint32_t row_count;
    const uint8_t *old_content;
    uint64_t unreadable_pos, suspect_key;
    uint32_t reads;
};

struct holders {
    struct coding_job job;
    uint8_t *files[ERASURE_SHARDS_MAX];
    uint64_t file_bytes[ERASURE_SHARDS_MAX]; /* once committed */
    struct shard_call *calls;
    uint32_t call_count;
    uint32_t steps, failing_step; /* calls and progress reports; 0 = none fails */
};

static char *temp_dir;
static uint8_t *noise;
static uint64_t seed;

/* ---- the replica ---- */

static struct replica *replica_new(void)
{
    struct replica *r = must_alloc(sizeof *r);

    *r = (struct replica){.superblock.version = NEEDLE_V3, .dat = must_alloc(DAT_MAX), .dat_bytes = 8, .unreadable_pos = NO_POS};
    return r;
}

static void replica_free(struct replica *r)
{
    free(r->dat);
    free(r);
}

/* Returns the position of the record.  It is live unless the key is 0. */
static size_t append(struct replica *r, uint64_t key, size_t data_bytes, uint8_t flags)
{
    struct needle n = {.cookie = 9, .key = key, .flags = flags, .append_at_ns = rnd(&seed)};
    struct bytes data = bytes_of(noise + rnd_below(&seed, 4096), data_bytes);
    size_t pos = r->dat_bytes;

    assert_true(pos + data_bytes + 64 < DAT_MAX && r->row_count < ROWS_MAX);
    seal_needle(NEEDLE_V3, &n, data);
    r->dat_bytes += put_record(NEEDLE_V3, &n, data, r->dat + pos);
    if (key != 0)
        r->rows[r->row_count++] = (struct idx_row){key, needle_offset_of(pos), n.body_bytes};
    return pos;
}

/* The keys are roughly ascending, and some records are dead, too small, or chunk lists. */
static void append_mixed(struct replica *r, uint64_t first_key, uint32_t count, size_t data_max)
{
    for (uint32_t i = 0; i < count; i++)
        append(r, rnd_below(&seed, 5) == 0 ? 0 : first_key + 2 * (i ^ 21), rnd_below(&seed, data_max),
               rnd_below(&seed, 20) == 0 ? NEEDLE_CHUNK_MANIFEST : 0);
}

static int each_live(void *arg, row_fn *fn, void *fn_arg)
{
    struct replica *r = arg;
    int rc = 0;

    for (uint32_t i = 0; i < r->row_count && rc == 0; i++)
        rc = fn(fn_arg, &r->rows[i]);
    return rc;
}

static int read_dat(void *arg, uint64_t pos, size_t n, void *out)
{
    struct replica *r = arg;

    assert_true(pos + n <= r->dat_bytes);
    r->reads++;
    memcpy(out, r->dat + pos, n);
    return r->unreadable_pos >= pos && r->unreadable_pos < pos + n ? DFS_EIO : 0;
}

static int read_content(void *arg, uint64_t pos, size_t n, void *out)
{
    memcpy(out, ((struct replica *)arg)->old_content + pos, n);
    return 0;
}

static bool is_doubted(void *, const struct needle *n)
{
    return n->sum_differs;
}

static void suspect(void *arg, uint64_t key)
{
    ((struct replica *)arg)->suspect_key = key;
}

/* ---- the holders ---- */

static int start_calls(void *arg, struct shard_call *calls, uint32_t count)
{
    struct holders *h = arg;

    assert_null(h->calls);
    h->calls = calls;
    h->call_count = count;
    return 0;
}

static void serve(struct holders *h, struct shard_call *c)
{
    uint8_t *file = h->files[c->shard];
    uint64_t shard_bytes = h->job.set.geometry.shard_bytes;

    assert_true(c->bytes > 0 && c->offset + c->bytes <= FILE_MAX);
    if (c->kind == SHARD_CALL_WRITE) {
        memcpy(file + c->offset, c->buf, c->bytes);
    } else if (c->kind == SHARD_CALL_COMMIT) {
        h->file_bytes[c->shard] = c->bytes;
    } else if (c->kind == SHARD_CALL_MANIFEST) {
        c->bytes = min_u64(c->bytes, h->file_bytes[c->shard] - shard_bytes);
        memcpy(c->buf, file + shard_bytes, c->bytes);
    } else {
        assert_true(c->kind == SHARD_CALL_READ && (c->flags & SHARD_STORED) != 0 && c->offset + c->bytes <= shard_bytes);
        memcpy(c->buf, file + c->offset, c->bytes);
    }
}

/* The calls take effect only now, which exposes a buffer that is used too early. */
static int wait_for_calls(void *arg)
{
    struct holders *h = arg;
    int rc = 0;

    for (uint32_t i = 0; i < h->call_count; i++)
        if (++h->steps == h->failing_step)
            rc = h->calls[i].rc = DFS_ECANCELLED;
        else
            serve(h, &h->calls[i]);
    h->calls = NULL;
    return rc;
}

static int progress(void *arg, uint64_t done_bytes, uint64_t total_bytes)
{
    struct holders *h = arg;

    assert_true(done_bytes <= total_bytes);
    return ++h->steps == h->failing_step ? DFS_ECANCELLED : 0;
}

static struct holders *holders_new(uint8_t k, uint8_t m, uint64_t set_id)
{
    struct holders *h = must_alloc(sizeof *h);

    *h = (struct holders){
        .job = {
            {"cluster", set_id, 7, "photos", .geometry.code = {k, m}}, temp_dir, start_calls, wait_for_calls, progress, .arg = h}};
    for (int i = 0; i < k + m; i++)
        h->files[i] = must_alloc(FILE_MAX);
    return h;
}

static void holders_free(struct holders *h)
{
    for (unsigned i = 0; i < ERASURE_SHARDS_MAX; i++)
        free(h->files[i]);
    free(h);
}

static int encode(struct holders *h, struct replica *r)
{
    struct encode_source source = {r->superblock, r->dat_bytes, each_live, read_dat, read_content, suspect, is_doubted, r};
    int rc;

    h->job.why[0] = '\0';
    rc = encoder_run(&h->job, &source);
    assert_null(h->calls);
    return rc;
}

static int verify(struct holders *h)
{
    int rc;

    h->job.why[0] = '\0';
    rc = verifier_run(&h->job);
    assert_null(h->calls);
    return rc;
}

static uint8_t *content_of(const struct holders *h)
{
    const struct shard_geometry *g = &h->job.set.geometry;
    uint8_t *content = must_alloc(g->code.data * g->shard_bytes);

    for (unsigned i = 0; i < g->code.data; i++)
        memcpy(content + i * g->shard_bytes, h->files[i], g->shard_bytes);
    return content;
}

/* ---- encoding ---- */

static int order_rows(const void *a, const void *b)
{
    return (int)((const struct idx_row *)a)->key - (int)((const struct idx_row *)b)->key;
}

/* The shard set must have exactly the eligible records of a replica that has no stubs. */
static void check_content(struct holders *h, struct replica *r)
{
    const struct shard_geometry *g = &h->job.set.geometry;
    uint8_t *content = content_of(h);
    uint64_t pos = 0, count = 0;

    qsort(r->rows, r->row_count, sizeof *r->rows, order_rows);
    for (uint32_t i = 0; i < r->row_count; i++) {
        struct bytes data,
            record = bytes_of(r->dat + needle_offset_bytes(r->rows[i].offset), needle_record_bytes(NEEDLE_V3, r->rows[i].size));
        struct needle n;
        struct stub s;

        assert_int_equal(needle_decode(NEEDLE_V3, record, &n, &data), 0);
        if (!stub_is_eligible(&n))
            continue;
        assert_true(count < g->stub_count && memcmp(content + pos, record.p, record.n) == 0);
        assert_int_equal(stub_decode(content + g->records_bytes + count++ * STUB_BYTES, h->job.set.set_id, &s), 0);
        assert_true(s.content_offset == pos && stub_matches_record(&s, record));
        pos += record.n;
    }
    assert_true(count == g->stub_count && pos == g->records_bytes);
    for (pos = shard_content_bytes(g); pos < g->code.data * g->shard_bytes; pos++)
        if (content[pos] != 0)
            fail_msg("the padding is not zero");
    for (unsigned i = 0; i < erasure_code_shards(g->code); i++)
        assert_int_equal(h->file_bytes[i], shard_file_bytes(g));
    free(content);
    assert_int_equal(verify(h), 0);
}

static void test_volumes_of_many_shapes(void **)
{
    static const struct {
        uint8_t k, m;
        uint32_t count;
        size_t data_max, large_bytes;
    } rows[] = {
        {2, 1, 0, 1, 0},             /* empty */
        {4, 2, 30, 200, 0},          /* nothing is eligible */
        {2, 1, 600, 16000, 1200000}, /* several stripes, and a record longer than a batch */
        {10, 4, 20, 1000, 2500000},  /* a record in all data shards */
        {22, 2, 7900, 400, 0},       /* the catalog in several shards */
        {2, 22, 100, 3000, 0},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct holders *h = holders_new(rows[i].k, rows[i].m, 1);
        struct replica *r = replica_new();

        append_mixed(r, 2, rows[i].count, rows[i].data_max);
        append(r, 31, rows[i].large_bytes, 0);
        assert_int_equal(encode(h, r), 0);
        assert_true(r->reads <= 100);
        check_content(h, r);
        holders_free(h);
        replica_free(r);
    }
}

/* Records of 512 bytes end exactly where blocks, batches, stripes and shards do. */
static void test_aligned_records(void **)
{
    struct holders *h = holders_new(2, 1, 1);
    struct replica *r = replica_new();

    for (uint64_t key = 1; key <= 4200; key++)
        append(r, key, 475, 0);
    assert_int_equal(encode(h, r), 0);
    assert_int_equal(h->job.set.geometry.records_bytes, 4200 * 512);
    check_content(h, r);
    holders_free(h);
    replica_free(r);
}

static void test_reencode_from_stubs(void **)
{
    struct holders *old = holders_new(2, 1, 1), *h = holders_new(4, 2, 2);
    struct replica *first = replica_new(), *coded = replica_new(), *expected = replica_new();
    const struct shard_geometry *g = &old->job.set.geometry;
    uint8_t *content;
    uint32_t stub_rows;

    append_mixed(first, 2, 600, 4000);
    assert_int_equal(encode(old, first), 0);
    coded->old_content = content = content_of(old);
    superblock_set_coded(&coded->superblock, 1, g->stub_count * STUB_BYTES);
    coded->dat_bytes = superblock_end(&coded->superblock);
    memcpy(coded->dat + SUPERBLOCK_CODED_BYTES, content + g->records_bytes, g->stub_count * STUB_BYTES);
    memcpy(expected->dat + 8, content, g->records_bytes);
    expected->dat_bytes += g->records_bytes;
    for (uint64_t i = 0; i < g->stub_count; i += 1 + rnd_below(&seed, 2)) {
        uint64_t pos = SUPERBLOCK_CODED_BYTES + i * STUB_BYTES;
        struct stub s;

        assert_int_equal(stub_decode(coded->dat + pos, 1, &s), 0);
        coded->rows[coded->row_count++] = (struct idx_row){s.key, needle_offset_of(pos), s.body_bytes};
        expected->rows[expected->row_count++] = (struct idx_row){s.key, needle_offset_of(8 + s.content_offset), s.body_bytes};
    }
    stub_rows = coded->row_count;
    for (int i = 0; i < 2; i++) { /* the same records for both */
        seed = test_seed();
        append_mixed(i == 0 ? coded : expected, 3, 200, 4000);
    }
    assert_int_equal(encode(h, coded), 0);
    check_content(h, expected);

    coded->dat[needle_offset_bytes(coded->rows[stub_rows - 1].offset) + 44] ^= 1;
    assert_int_equal(encode(h, coded), DFS_ECORRUPT);
    assert_int_equal(coded->suspect_key, coded->rows[stub_rows - 1].key);
    free(content);
    holders_free(old);
    holders_free(h);
    replica_free(first);
    replica_free(coded);
    replica_free(expected);
}

static void test_only_damage_to_live_records_stops_the_encoder(void **)
{
    struct holders *h = holders_new(2, 1, 1);
    struct replica *r = replica_new();
    size_t dead, live;

    append(r, 1, 500, 0);
    dead = append(r, 0, 500, 0);
    live = append(r, 2, 500, 0);
    append(r, 3, 500, 0);
    for (size_t at = 11; at < 30; at += 4) { /* the key, both lengths, and the data */
        r->dat[live + at] ^= 1;
        r->suspect_key = 0;
        assert_int_equal(encode(h, r), DFS_ECORRUPT);
        assert_int_equal(r->suspect_key, 2);
        r->dat[live + at] ^= 1;
    }
    r->unreadable_pos = live + 100;
    assert_int_equal(encode(h, r), DFS_EIO);
    assert_non_null(strstr(h->job.why, "key 2"));
    assert_int_equal(h->file_bytes[0], 0);

    r->unreadable_pos = dead + 100;
    assert_int_equal(encode(h, r), 0);
    check_content(h, r);
    holders_free(h);
    replica_free(r);
}

static void test_failure_of_every_step(void **)
{
    struct holders *h = holders_new(2, 1, 1);
    struct replica *r = replica_new();

    append(r, 1, 2 * STRIPE_PIECE_BYTES, 0);
    for (int verifies = 0; verifies < 2; verifies++)
        for (h->failing_step = 1;; h->failing_step++) {
            int rc;

            h->steps = 0;
            rc = verifies ? verify(h) : encode(h, r);
            assert_int_equal(rc, h->steps >= h->failing_step ? DFS_ECANCELLED : 0);
            if (rc == 0)
                break;
        }
    holders_free(h);
    replica_free(r);
}

/* ---- verifying ---- */

/* Makes the manifests, and the parity if asked, agree with the shards again, as if the encoder had made the mistake. */
static void reseal(struct holders *h, bool with_parity)
{
    struct shard_manifest m = h->job.set;
    unsigned count = erasure_code_shards(m.geometry.code);
    struct erasure_coder coder;

    erasure_coder_init_parity(&coder, m.geometry.code);
    if (with_parity)
        erasure_coder_run(&coder, h->files, m.geometry.shard_bytes);
    assert_int_equal(shard_manifest_alloc_table(&m), 0);
    for (unsigned i = 0; i < count; i++)
        for (uint64_t b = 0; b < shard_block_count(&m.geometry); b++)
            shard_manifest_set_block_crc(&m, i, b, crc32c(0, h->files[i] + b * SHARD_BLOCK_BYTES, SHARD_BLOCK_BYTES));
    shard_manifest_seal(&m);
    for (unsigned i = 0; i < count; i++)
        shard_manifest_encode(&m, i, h->files[i] + m.geometry.shard_bytes);
    shard_manifest_release(&m);
}

static uint8_t *content_at(struct holders *h, uint64_t pos)
{
    return h->files[pos / h->job.set.geometry.shard_bytes] + pos % h->job.set.geometry.shard_bytes;
}

static void assert_rejected(struct holders *h, const char *words)
{
    assert_int_equal(verify(h), DFS_ECORRUPT);
    if (strstr(h->job.why, words) == NULL)
        fail_msg("'%s' does not say '%s'", h->job.why, words);
}

/* 3+2 with two blocks in each shard, and 100 records of 3,040 bytes. */
static struct holders *encoded_sample(void)
{
    struct holders *h = holders_new(3, 2, 1);
    struct replica *r = replica_new();

    for (uint64_t key = 1; key <= 100; key++)
        append(r, key, 3000, 0);
    assert_int_equal(encode(h, r), 0);
    replica_free(r);
    return h;
}

static void test_verifier_rejects_wrong_shards(void **)
{
    struct holders *h = encoded_sample(), *other = encoded_sample();
    uint64_t shard_bytes = h->job.set.geometry.shard_bytes;
    uint8_t *own = h->files[3];

    for (unsigned i = 0; i < 5; i++) {
        h->files[i][shard_bytes - 1] ^= 1;
        assert_rejected(h, "block 1 of shard");
        h->files[i][shard_bytes - 1] ^= 1;
        h->files[i][shard_bytes] ^= 1;
        assert_rejected(h, "manifest of shard");
        h->files[i][shard_bytes] ^= 1;
        h->file_bytes[i]--;
        assert_rejected(h, "manifest of shard");
        h->file_bytes[i]++;
    }
    h->files[3] = h->files[4];
    assert_rejected(h, "has shard 4 instead");
    h->files[3] = other->files[3];
    assert_rejected(h, "shard 3 belongs to another encoding");
    h->files[3] = own;
    h->job.set.cluster_id[0] ^= 1;
    assert_rejected(h, "another encoding");
    h->job.set.cluster_id[0] ^= 1;
    h->job.set.volume_id++;
    assert_rejected(h, "another encoding");
    h->job.set.volume_id--;
    assert_int_equal(verify(h), 0);
    h->files[4][70000] ^= 1;
    reseal(h, false);
    assert_rejected(h, "block 1 of shard 4 is not the parity");
    holders_free(other);
    holders_free(h);
}

static void test_verifier_rejects_wrong_content(void **)
{
    struct holders *h = encoded_sample();
    struct shard_geometry *g = &h->job.set.geometry;
    uint64_t end = g->records_bytes;
    const uint64_t positions[] = {0, 5000, g->shard_bytes - 1, g->shard_bytes, 2 * g->shard_bytes + 9, end - 1, end, end + 5599};
    uint8_t *last = content_at(h, end + 99 * STUB_BYTES);
    struct stub right, wrong;

    for (size_t i = 0; i < ARRAY_LEN(positions); i++) {
        *content_at(h, positions[i]) ^= 1;
        reseal(h, true);
        assert_rejected(h, positions[i] < end ? "the record of key" : "of the catalog is corrupt");
        *content_at(h, positions[i]) ^= 1;
    }
    assert_int_equal(stub_decode(last, 1, &right), 0);
    for (int i = 0; i < 5; i++) {
        static const char *const words[] = {"differs from its stub", "out of order", "out of order", "bytes of records", NULL};

        wrong = right;
        wrong.append_at_ns += i == 0;
        wrong.key -= i == 1;
        wrong.content_offset -= i == 2 ? 8 : 0;
        wrong.body_bytes += i == 3 ? 8 : 0;
        stub_encode(&wrong, 1, last);
        reseal(h, true);
        if (words[i] != NULL)
            assert_rejected(h, words[i]);
    }
    assert_int_equal(verify(h), 0);
    holders_free(h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_volumes_of_many_shapes),
        cmocka_unit_test(test_aligned_records),
        cmocka_unit_test(test_reencode_from_stubs),
        cmocka_unit_test(test_only_damage_to_live_records_stops_the_encoder),
        cmocka_unit_test(test_failure_of_every_step),
        cmocka_unit_test(test_verifier_rejects_wrong_shards),
        cmocka_unit_test(test_verifier_rejects_wrong_content),
    };
    int failed;

    seed = test_seed();
    temp_dir = tmpdir_new("encoder");
    noise = must_alloc(3u << 20);
    rnd_fill(&seed, noise, 3u << 20);
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    free(noise);
    tmpdir_free(temp_dir);
    return failed;
}
