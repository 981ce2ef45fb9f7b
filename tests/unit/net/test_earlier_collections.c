/* Tests the list of a disk's earlier collections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "net/cluster/earlier_collections.h"

static void a_change_lists_each_other_collection_once(void **)
{
    char list[JOURNAL_NAME_MAX] = "", name[JOURNAL_NAME_MAX];
    const char *cursor = list;

    earlier_collections_change(list, NULL, "dfs-data@a");
    assert_string_equal(list, "");
    earlier_collections_change(list, "dfs-data@a", "dfs-data@ab");
    earlier_collections_change(list, "dfs-data@ab", "");
    earlier_collections_change(list, "", "dfs-data@a");
    assert_string_equal(list, "@ab@");
    assert_true(earlier_collections_next(&cursor, "dfs-data-2", name));
    assert_string_equal(name, "dfs-data-2@ab");
    assert_true(earlier_collections_next(&cursor, "dfs-data-2", name));
    assert_string_equal(name, "");
    assert_false(earlier_collections_next(&cursor, "dfs-data-2", name));
}

static void the_oldest_entries_make_room(void **)
{
    char list[JOURNAL_NAME_MAX] = "", previous[JOURNAL_NAME_MAX], wanted[JOURNAL_NAME_MAX];

    for (int i = 0; i < 5; i++) {
        snprintf(previous, sizeof previous, "dfs-data@%060d", i);
        earlier_collections_change(list, previous, "");
    }
    snprintf(wanted, sizeof wanted, "@%060d@%060d", 3, 4);
    assert_string_equal(list, wanted);
}

static void the_present_collection_comes_before_the_earlier_ones(void **)
{
    const struct journal_register reg = {.collection = "dfs-data@a", .earlier_collections = "@ab@"};
    char seen[JOURNAL_NAME_MAX] = "";
    int length = 0;

    DISK_COLLECTIONS_EACH (c, &reg, "dfs-data")
        length += snprintf(seen + length, sizeof seen - (size_t)length, "(%s)", c.name);
    assert_string_equal(seen, "(dfs-data@a)(dfs-data@ab)()");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_change_lists_each_other_collection_once),
                                       cmocka_unit_test(the_oldest_entries_make_room),
                                       cmocka_unit_test(the_present_collection_comes_before_the_earlier_ones)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
