/* The costs of a large map, in the product's sizes, on the cluster in memory.  It asserts counts, and prints them with CPU times.
 * DFS_TEST_ROWS sets the number of rows; ten million need 3 GB of memory. */
#include "tests/unit/map/rig.h"

#define CACHE_BYTES (24u << 20)
#define DIRECTORIES 1000u
#define PAGE 1000u
#define CLIENTS 64u
#define KEY_BYTES 32u
#define VALUE_BYTES 100u

static uint64_t rows = 20000, next_row;
static struct holder holder;

/* The rows are spread evenly over the directories, in a random order. */
static struct bytes key_of(char out[KEY_BYTES], char kind, uint64_t row)
{
    uint64_t hash = rand_mix64(row);

    memset(out, kind, KEY_BYTES);
    be32_put(out + 8, (uint32_t)(row % DIRECTORIES));
    out[12] = '/';
    be64_put(out + 13, hash >> 1);
    return bytes_of(out, KEY_BYTES);
}

static void put_row(struct map_txn *t, uint64_t row)
{
    static const char value[VALUE_BYTES];
    char key[KEY_BYTES];

    map_put(t, key_of(key, 'o', row), bytes_of(value, sizeof value));
}

struct meter {
    uint64_t cpu_ns, reads, read_bytes, written_bytes;
};

static struct meter meter_now(void)
{
    return (struct meter){clock_thread_cpu_ns(), fake.reads, fake.read_bytes, fake.written_bytes};
}

/* Prints and returns what has been spent since `from`, for each of `count` operations. */
static struct meter report(const char *what, struct meter from, uint64_t count)
{
    struct meter to = meter_now();

    to = (struct meter){to.cpu_ns - from.cpu_ns, to.reads - from.reads, to.read_bytes - from.read_bytes,
                        to.written_bytes - from.written_bytes};
    print_message("%-42s %10.1f us %9.3f reads %10llu bytes read %7llu written\n", what, (double)to.cpu_ns / 1e3 / (double)count,
                  (double)to.reads / (double)count, (unsigned long long)(to.read_bytes / count),
                  (unsigned long long)(to.written_bytes / count));
    return to;
}

/* ---- writing ---- */

/* Like the PUT of a small object: it reads an absent key and a counter, and writes four rows and its slot. */
static int put_object(struct map_txn *t, void *arg)
{
    uint64_t row = *(uint64_t *)arg;
    char key[KEY_BYTES];
    struct bytes value;
    int rc = map_get(t, key_of(key, 'o', row), &value), usage_rc = map_get(t, BYTES_LIT("q"), &value);

    if (rc == DFS_EAGAIN || usage_rc == DFS_EAGAIN)
        return DFS_EAGAIN;
    assert_int_equal(rc, DFS_ENOTFOUND);
    put_row(t, row);
    map_put(t, BYTES_LIT("q"), bytes_of(key, sizeof key));
    map_put(t, BYTES_LIT("i grant"), bytes_of(key, sizeof key));
    map_put(t, BYTES_LIT("r body"), bytes_of(key, 8));
    return 0;
}

static int put_page(struct map_txn *t, void *arg)
{
    for (uint64_t i = 0; i < PAGE; i++)
        put_row(t, *(uint64_t *)arg + i);
    return 0;
}

static struct client {
    struct call call;
    uint64_t row;
} clients[CLIENTS];

static bool keep_putting(uint64_t end_row)
{
    bool is_done = true;

    for (struct client *c = clients; c < clients + CLIENTS; c++) {
        assert_true(c->call.rc == 0 || c->call.rc == PENDING);
        if (c->call.rc == 0 && next_row < end_row) {
            c->row = next_row++;
            c->call.call.ticket.counter++;
            start(holder.map, &c->call);
        }
        is_done &= c->call.rc == 0;
    }
    return is_done;
}

static void put_objects(const char *what, uint64_t count)
{
    uint64_t session = open_session(holder.map), end_row = next_row + count;
    struct meter from = meter_now();

    for (uint32_t i = 0; i < CLIENTS; i++)
        clients[i].call = (struct call){.call.ticket = {session, i, 0}, .run = put_object, .arg = &clients[i].row};
    RUN_UNTIL(keep_putting(end_row));
    report(what, from, count);
}

/* ---- reading ---- */

struct listing {
    bool deletes, jumps, expects;
    char from[KEY_BYTES];
    uint32_t count;
};

static int list(struct map_txn *t, void *arg)
{
    struct listing *l = arg;
    struct map_cursor *c;
    struct bytes key, value;
    int rc = map_scan(t, bytes_of(l->from, KEY_BYTES), BYTES_LIT("p"), &c);

    if (rc == 0 && l->expects)
        map_expect(c, PAGE);
    for (l->count = 0; rc == 0 && l->count < PAGE && (rc = map_next(c, &key, &value)) == 0; l->count++) {
        char after[14];

        if (l->deletes)
            map_delete(t, key);
        if (!l->jumps)
            continue;
        memcpy(after, key.p, 13);
        after[13] = (char)0xff;
        rc = map_seek(c, bytes_of(after, sizeof after));
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Returns the attempts of the last time. */
static uint32_t list_pages(const char *what, struct listing l, uint32_t times)
{
    struct call c = {.run = list, .arg = &l};
    struct meter from = meter_now();

    for (uint32_t i = 0; i < times; i++)
        assert_int_equal(complete(holder.map, &c), 0);
    report(what, from, times);
    assert_int_equal(l.count, PAGE);
    if (c.attempts > 1)
        print_message("    in %u attempts\n", c.attempts);
    return c.attempts;
}

static int get_rows(struct map_txn *t, void *)
{
    char key[KEY_BYTES];
    struct bytes value;
    int result = 0;

    for (uint64_t i = 0; i < PAGE; i++) {
        int rc = map_get(t, key_of(key, 'o', rand_mix64(i) % rows), &value);

        result = rc != 0 ? rc : result;
    }
    return result;
}

static void reopen(void)
{
    end(&holder, map_close);
    open_as(&holder, 1);
    RUN_UNTIL(is_quiet(holder.map));
}

static void fetch_all_indexes(struct map *m)
{
    struct lsm_holds holds = {0};
    struct lsm_page *page;

    lsm_holds_begin(&holds, &m->fetcher, UINT64_MAX);
    for (const struct lsm_level *level = m->tree.levels; level < m->tree.levels + LSM_LEVELS; level++)
        for (uint32_t i = 0; i < level->count; i++)
            (void)lsm_hold_index(&holds, level->v[i], &page);
    lsm_wake(m);
    RUN_UNTIL(lsm_holds_are_ready(&holds));
    lsm_holds_release(&holds);
}

/* It takes one round of reads, with one read for each table on its way. */
static void scan_expected_rows(void)
{
    struct listing l = {.expects = true};
    uint64_t page_bytes = (uint64_t)PAGE * (KEY_BYTES + VALUE_BYTES);

    key_of(l.from, 'o', DIRECTORIES / 2);
    reopen();
    fetch_all_indexes(holder.map);
    struct meter from = meter_now();
    assert_int_equal(list_pages("scan of 1,000 expected rows, cold blocks", l, 1), 2);
    assert_in_range(fake.read_bytes - from.read_bytes, 1, page_bytes * 5 / 4 + (uint64_t)LSM_LEVELS * cache->sizes.block_bytes);
    assert_in_range(fake.reads - from.reads, 1,
                    holder.map->tree.levels[0].count + LSM_LEVELS + page_bytes / cache->sizes.table_bytes);
}

static void costs_do_not_grow_with_the_map(void **)
{
    const struct listing first = {.from = "o"};
    struct call gets = {.run = get_rows};
    uint64_t sample = rows / 20;

    set_up(1, CACHE_BYTES, NULL);
    if (rows < 1000000) /* for as many levels and blocks in less time */
        cache->sizes = (struct lsm_sizes){512, 32u << 10, 128u << 10, 128u << 10, 10, 32, 64, 0, 0};
    open_as(&holder, 1);
    put_objects("PUT, from an empty map on", sample);
    flush(&holder);
    list_pages("scan of 1,000, first", first, 1);
    list_pages("scan of 1,000, small map", first, 20);

    struct meter from = meter_now();
    for (; next_row < rows; next_row += PAGE)
        assert_int_equal(transact(holder.map, put_page, &next_row), 0);
    report("row of the bulk load", from, rows - sample);
    flush(&holder);
    put_objects("PUT, large map", sample);
    for (uint32_t level = 0; level < LSM_LEVELS && holder.map->tree.levels[level + (level == 0)].count > 0; level++)
        print_message("    level %u: %u tables, %llu bytes\n", level, holder.map->tree.levels[level].count,
                      (unsigned long long)holder.map->tree.levels[level].bytes);

    end(&holder, map_abort);
    from = meter_now();
    open_as(&holder, 1);
    report("opening after a crash", from, 1);
    reopen();
    assert_in_range(list_pages("scan of 1,000, cold", first, 1), 2, 50);
    list_pages("scan of 1,000, large map", first, 20);
    scan_expected_rows();
    reopen();
    assert_in_range(list_pages("1,000 seeks, cold", (struct listing){.jumps = true, .from = "o"}, 1), 2, 100);
    list_pages("1,000 seeks, again", (struct listing){.jumps = true, .from = "o"}, 1);
    reopen();
    from = meter_now();
    assert_int_equal(complete(holder.map, &gets), 0);
    report("1,000 gets, cold", from, 1);
    assert_in_range(gets.attempts, 2, 20);

    list_pages("deleting 1,000 from the front", (struct listing){.deletes = true, .from = "o"}, (uint32_t)(rows / 10 / PAGE));
    list_pages("scan of 1,000 after the deletes, first", first, 1);
    list_pages("scan of 1,000 after the deletes", first, 20);
    reopen();
    list_pages("scan of 1,000 after the deletes, cold", first, 1);
    end(&holder, map_close);
    tear_down();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(costs_do_not_grow_with_the_map)};
    const char *text = getenv("DFS_TEST_ROWS");

    rows = text != NULL ? strtoull(text, NULL, 10) : rows;
    rig_start();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    rig_stop();
    return failed;
}
