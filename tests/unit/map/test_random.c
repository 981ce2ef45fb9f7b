/* The map against leveldb, with random transactions, failing requests, crashes and takeovers.
 *
 * Several clients each have one transaction under way, and repeat it with the same ticket at the next holder.  A transaction adds
 * one to a row, which gives its place in the serial order, and responds with that place and a digest of what it has read.  Whenever
 * all have ended, leveldb runs them in that order and must yield the same digests.  A place that is missing or taken twice shows a
 * lost or repeated transaction.  DFS_TEST_ROUNDS sets the number of seeds. */
#include "tests/unit/map/rig.h"

#include <leveldb/c.h>

#include "needle/crc.h"

#define KEYS 700u
#define CLIENTS 8u
#define BATCH 120u /* transactions between two comparisons */
#define BATCHES 5u
#define KEY_BYTES 16u
#define END_KEY "l"

/* One of the two stores, as a transaction sees it. */
struct store {
    struct map_txn *txn; /* NULL: leveldb */
    struct map_cursor *cursor;
    leveldb_iterator_t *iterator;
    uint32_t digest;
};

static leveldb_t *db;
static leveldb_readoptions_t *read_options;
static leveldb_writeoptions_t *write_options;

static void note(struct store *s, struct bytes b)
{
    s->digest = crc32c(crc32c(s->digest, &b.n, sizeof b.n), b.n > 0 ? b.p : "", b.n);
}

static void put(struct store *s, struct bytes key, const struct bytes *value)
{
    char *error = NULL;

    if (s->txn != NULL && value != NULL)
        map_put(s->txn, key, *value);
    else if (s->txn != NULL)
        map_delete(s->txn, key);
    else if (value != NULL)
        leveldb_put(db, write_options, key.p, key.n, value->p, value->n, &error);
    else
        leveldb_delete(db, write_options, key.p, key.n, &error);
    assert_null(error);
}

static int get(struct store *s, struct bytes key)
{
    struct bytes value;
    char *error = NULL, *copy = s->txn == NULL ? leveldb_get(db, read_options, key.p, key.n, &value.n, &error) : NULL;
    int rc = s->txn != NULL ? map_get(s->txn, key, &value) : copy != NULL ? 0 : DFS_ENOTFOUND;

    if (rc == 0)
        note(s, copy != NULL ? bytes_of(copy, value.n) : value);
    leveldb_free(copy);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int next(struct store *s, struct bytes to, char key_copy[KEY_BYTES])
{
    struct bytes key, value;
    int rc = s->txn != NULL ? map_next(s->cursor, &key, &value) : leveldb_iter_valid(s->iterator) ? 0 : DFS_ENOTFOUND;

    if (rc == 0 && s->txn == NULL) {
        key.p = leveldb_iter_key(s->iterator, &key.n);
        value.p = leveldb_iter_value(s->iterator, &value.n);
        rc = lsm_compare(key, to) < 0 ? 0 : DFS_ENOTFOUND;
    }
    if (rc != 0)
        return rc;
    note(s, key);
    note(s, value);
    snprintf(key_copy, KEY_BYTES, "%.*s", (int)key.n, key.p);
    if (s->txn == NULL)
        leveldb_iter_next(s->iterator);
    return 0;
}

/* The keys differ in length, and some are prefixes of others. */
static struct bytes key_of(char out[KEY_BYTES], uint64_t n)
{
    return bytes_of(out, (size_t)snprintf(out, KEY_BYTES, "k%03u%.*s", (unsigned)(n / 3), (int)(n % 3), "/x"));
}

/* Reads up to `count` rows, and now and then skips some.  With `deletes` it deletes them on the way. */
static int scan(struct store *s, uint64_t *random, uint32_t first, uint32_t count, bool deletes)
{
    char from[KEY_BYTES], to_text[KEY_BYTES], key[KEY_BYTES];
    struct bytes start = key_of(from, first);
    struct bytes to = count >= KEYS ? BYTES_LIT(END_KEY) : key_of(to_text, first + next_random(random) % KEYS);
    bool skips = count < KEYS && next_random(random) % 3 == 0;
    int rc = s->txn != NULL ? map_scan(s->txn, start, to, &s->cursor) : 0;

    if (s->txn != NULL && rc == 0)
        map_expect(s->cursor, first % 3 * count / 2); /* unknown, too low or right */
    if (s->txn == NULL) {
        s->iterator = leveldb_create_iterator(db, read_options);
        leveldb_iter_seek(s->iterator, start.p, start.n);
    }
    while (rc == 0 && count-- > 0 && (rc = next(s, to, key)) == 0) {
        if (deletes)
            put(s, bytes_str(key), NULL);
        if (!skips)
            continue;
        struct bytes target = key_of(from, 3 * (strtoul(key + 1, NULL, 10) + 1 + next_random(random) % 9));
        if (s->txn != NULL)
            rc = map_seek(s->cursor, target);
        else
            leveldb_iter_seek(s->iterator, target.p, target.n);
    }
    if (s->txn == NULL)
        leveldb_iter_destroy(s->iterator);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int operate(struct store *s, uint64_t *random)
{
    char key[KEY_BYTES], text[400];
    uint32_t n = (uint32_t)(next_random(random) % KEYS), kind = (uint32_t)(next_random(random) % 100);
    struct bytes value = bytes_of(text, next_random(random) % (kind == 0 ? sizeof text : 24));

    memset(text, (int)next_random(random), sizeof text);
    if (kind < 65)
        put(s, key_of(key, n), kind < 58 ? &value : NULL);
    else if (kind < 85)
        return get(s, key_of(key, n));
    else
        return scan(s, random, n, 1 + (uint32_t)(next_random(random) % 25), kind >= 98);
    return 0;
}

static int run_program(struct store *s, uint64_t seed)
{
    int rc = 0;

    for (uint64_t left = 1 + next_random(&seed) % 10; left > 0 && rc == 0; left--)
        rc = operate(s, &seed);
    return rc;
}

/* ---- the clients ---- */

struct client {
    struct call call;
    uint64_t seed;
    bool is_busy;
};

static struct client clients[CLIENTS];
static struct outcome {
    uint64_t seed;
    uint32_t digest;
} outcomes[BATCH];
static uint32_t compared, started, ended;

/* Some transactions first run another program and discard it, which must leave no trace. */
static int run_client(struct map_txn *t, void *arg)
{
    const struct client *c = arg;
    struct store s = {.txn = t};
    struct bytes row;
    char place[4];
    int rc = c->seed % 5 == 0 ? run_program(&s, ~c->seed) : 0;

    map_discard(t);
    s.digest = 0;
    if (rc != 0 || (rc = run_program(&s, c->seed)) != 0)
        return rc;
    rc = map_get(t, BYTES_LIT("place"), &row);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    be32_put(place, rc == 0 ? be32_get(row.p) + 1 : 0);
    map_put(t, BYTES_LIT("place"), bytes_of(place, sizeof place));
    be64_put(map_respond(t, 8), (uint64_t)be32_get(place) << 32 | s.digest);
    return 0;
}

static void drive(struct client *c, struct holder *h)
{
    if (c->is_busy && c->call.rc == 0) {
        uint32_t place = (uint32_t)(c->call.response >> 32) - compared;

        assert_true(place < BATCH && outcomes[place].seed == 0);
        outcomes[place] = (struct outcome){c->seed, (uint32_t)c->call.response};
        c->is_busy = false;
        ended++;
    }
    if (!h->is_open || (c->is_busy ? c->call.rc == PENDING : started == BATCH))
        return;
    if (c->is_busy) {
        assert_int_equal(c->call.rc, DFS_ESTALE);
    } else {
        c->seed = next_random(&fake.random) | 1ull << 63;
        c->call.call.ticket.counter++;
        c->is_busy = true;
        started++;
    }
    start(h->map, &c->call);
}

/* Ends the holder now and then, in each possible way and in any state, and starts the next. */
static bool advance(struct holder *h)
{
    static uint64_t holder_id;

    if (h->map == NULL)
        start_opening(h, 1 + holder_id++ % 3);
    else if (fake_below(1500) == 0)
        (fake_below(3) == 0 ? map_close : fake_below(2) == 0 ? map_abort : map_free)(h->map);
    for (struct client *c = clients; c < clients + CLIENTS; c++)
        drive(c, h);
    return ended == BATCH && h->is_open && h->map->state == MAP_OPEN;
}

static int scan_all(struct map_txn *t, void *arg)
{
    struct store *s = arg;
    uint64_t random = 0;

    *s = (struct store){.txn = t};
    return scan(s, &random, 0, KEYS, false);
}

static void compare(struct holder *h)
{
    struct store oracle, map;

    for (const struct outcome *o = outcomes; o < outcomes + BATCH; o++) {
        oracle = (struct store){0};
        assert_int_equal(run_program(&oracle, o->seed), 0);
        assert_int_equal(oracle.digest, o->digest);
    }
    assert_int_equal(scan_all(NULL, &oracle), 0);
    assert_int_equal(transact(h->map, scan_all, &map), 0);
    assert_int_equal(map.digest, oracle.digest);
    compared += BATCH;
    started = ended = 0;
    memset(outcomes, 0, sizeof outcomes);
}

static bool stores_only_its_tables(const struct map *m)
{
    uint32_t tables = 0;

    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        tables += m->tree.levels[level].count;
    return is_quiet(m) && fake.stored[JOURNAL_BLOB] == tables;
}

/* A tombstone of the last level hides nothing. */
static uint64_t count_tombstones(const struct map *m)
{
    uint64_t count = 0;

    for (const struct lsm_level *level = m->tree.levels; level < m->tree.levels + LSM_LEVELS - 1; level++)
        for (uint32_t i = 0; i < level->count; i++)
            count += level->v[i]->tombstones;
    return count;
}

static uint64_t purged_tombstones;

/* The next batch shows that the live rows are unchanged. */
static void purge(struct holder *h)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_PURGE};

    flush(h);
    purged_tombstones += count_tombstones(h->map);
    request.value = journal_born(map_journal(h->map)) - 1;
    journal_apply_request(map_journal(h->map), &request);
    RUN_UNTIL(!h->map->purge.is_running);
    assert_int_equal(count_tombstones(h->map), 0);
}

/* Returns the deepest level that has a table. */
static uint32_t run_round(uint64_t seed)
{
    static const uint64_t cache_bytes[] = {0, 8192, 1u << 20};
    struct holder h;
    uint32_t deepest = 0;

    set_up(seed, cache_bytes[seed % ARRAY_LEN(cache_bytes)], &tiny_sizes);
    cache->manifest_bytes = seed % 3 == 0 ? 1024 : cache->manifest_bytes; /* it only changes compactions, as the keys are short */
    cache->sizes.level_tables = seed % 2 * 2;
    cache->sizes.largest_table_bytes = 8 * tiny_sizes.table_bytes;
    open_as(&h, 1);
    uint64_t session = open_session(h.map);
    for (uint32_t i = 0; i < CLIENTS; i++)
        clients[i] = (struct client){.call = {.call.ticket = {session, i, 0}, .run = run_client, .arg = &clients[i]}};
    compared = 0;
    fake.lease_is_over = true;
    for (uint32_t batch = 0; batch < BATCHES; batch++) {
        fake.failure_percent = batch % 2 == 0 ? 0 : 2;
        fake.is_full = batch % 3 == 1;
        RUN_UNTIL(advance(&h));
        fake.failure_percent = 0;
        compare(&h);
        if (batch == BATCHES - 2)
            purge(&h);
    }
    fake.is_full = false;
    flush(&h);
    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        deepest = h.map->tree.levels[level].count > 0 ? level : deepest;
    /* No table is left behind, whether its compaction was finished or not. */
    skipped_ms += 86401000;
    RUN_UNTIL(stores_only_its_tables(h.map));
    end(&h, map_close);
    assert_int_equal(h.rc, 0);
    tear_down();
    return deepest;
}

static void the_map_agrees_with_leveldb(void **)
{
    const char *text = getenv("DFS_TEST_ROUNDS"), *tmp = getenv("TMPDIR");
    uint64_t rounds = text != NULL ? strtoull(text, NULL, 10) : 3;
    leveldb_options_t *options = leveldb_options_create();
    char path[512], *error = NULL;

    read_options = leveldb_readoptions_create();
    write_options = leveldb_writeoptions_create();
    leveldb_options_set_create_if_missing(options, 1);
    for (uint64_t seed = 1; seed <= rounds; seed++) {
        snprintf(path, sizeof path, "%s/dfs-map-XXXXXX", tmp != NULL ? tmp : "/tmp");
        assert_non_null(mkdtemp(path));
        db = leveldb_open(options, path, &error);
        assert_null(error);
        assert_true(run_round(seed) >= 2);
        leveldb_close(db);
        leveldb_destroy_db(options, path, &error);
        assert_null(error);
    }
    assert_true(purged_tombstones > 0);
    leveldb_options_destroy(options);
    leveldb_readoptions_destroy(read_options);
    leveldb_writeoptions_destroy(write_options);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_map_agrees_with_leveldb)};

    rig_start();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    rig_stop();
    return failed;
}
