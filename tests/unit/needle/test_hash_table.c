/* needle/hash_table.c: entries are found in the order of their insertion, however the table has grown. */
#include "needle_test.h"

#include "needle/hash_table.h"

#define ENTRIES 3000u
#define HASHES  500u

struct entry {
    uint32_t number;
    bool is_listed;
    struct hash_link link;
};

static struct entry entries[ENTRIES];
static struct hash_table table;

/* Some hashes differ only in bits that never choose a bucket. */
static uint64_t hash_of(uint32_t number)
{
    uint64_t residue = number % HASHES;

    return residue % 3 == 0 ? residue << 40 : residue;
}

static void insert(uint32_t number, uint64_t hash)
{
    entries[number] = (struct entry){.number = number, .is_listed = true};
    hash_table_insert(&table, &entries[number].link, hash);
}

static void remove_every(uint32_t step)
{
    for (uint32_t i = 0; i < ENTRIES; i += step) {
        if (entries[i].is_listed)
            hash_table_remove(&table, &entries[i].link);
        entries[i].is_listed = false;
    }
}

static void assert_matches(uint64_t hash)
{
    struct hash_link *link = hash_table_find(&table, hash);

    for (uint32_t i = ENTRIES; i-- > 0;) {
        if (!entries[i].is_listed || hash_of(i) != hash)
            continue;
        assert_ptr_equal(link, &entries[i].link);
        link = hash_table_find_next(link);
    }
    assert_null(link);
}

static void assert_contents(void)
{
    bool is_seen[ENTRIES] = {false};
    const struct entry *e;
    size_t count = 0;

    HASH_FOREACH (e, &table, link) {
        assert_false(is_seen[e->number]);
        is_seen[e->number] = true;
        count++;
    }
    assert_int_equal(count, table.count);
    for (uint32_t i = 0; i < ENTRIES; i++)
        assert_int_equal(is_seen[i], entries[i].is_listed);
    for (uint32_t i = 0; i < HASHES; i++)
        assert_matches(hash_of(i));
}

static void entries_survive_growth_and_removals(void **)
{
    assert_contents();
    for (uint32_t i = 0; i < ENTRIES; i++) {
        insert(i, hash_of(i));
        if (i < 5 || i % 1000 == 0)
            assert_contents();
        if (i == 1 || i == 700)
            remove_every(7);
    }
    assert_in_range(hash_table_bytes(&table) / sizeof(void *), table.count / 2, table.count);
    for (uint32_t step = 3; step > 0; step--) {
        remove_every(step);
        assert_contents();
    }
    hash_table_release(&table);
    assert_int_equal(hash_table_bytes(&table), 0);
}

static void a_search_goes_on_while_the_table_grows(void **)
{
    const uint32_t matches = 4;
    uint32_t expected = matches, next = 0;
    const struct entry *e;

    while (next < matches)
        insert(next++, 7);
    HASH_FOREACH_MATCH (e, &table, 7, link) {
        expected--;
        assert_int_equal(e->number, expected);
        for (uint32_t end = 4 * next; next < end; next++)
            insert(next, next % 16);
    }
    assert_int_equal(expected, 0);
    remove_every(1);
    hash_table_release(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_survive_growth_and_removals),
        cmocka_unit_test(a_search_goes_on_while_the_table_grows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
