/* Which addresses of the masters are used, and what survives in the file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/client/master_map.h"

#define CLUSTER       "12345678-1234-4234-8234-123456789abc"
#define OTHER_CLUSTER "87654321-1234-4234-8234-123456789abc"
#define SET_MEMBERS(...)                                                                                                           \
    master_map_set_members(&map, CLUSTER, (const char *[]){__VA_ARGS__}, ARRAY_LEN(((const char *[]){__VA_ARGS__})))

static struct master_map map;

static const char *list(void)
{
    static char buffer[MASTER_LIST_MAX];

    return master_map_list(&map, buffer);
}

static void a_new_member_is_used_once_it_has_responded(void **)
{
    master_map_init(&map, "a:1, b:1");
    SET_MEMBERS("a:1.10001", "b:1.10001", "c:1.10001", "d:1.7");
    assert_string_equal(list(), "a:1, b:1");
    master_map_note(&map, "c:1", "c:1.10001");
    master_map_note(&map, "d:1", "d:1.7");
    master_map_note(&map, "e:1", "c:1");
    assert_string_equal(list(), "a:1,b:1,c:1,d:1.7");
    assert_false(master_map_is_given_outdated(&map));
    SET_MEMBERS("c:1.10001", "d:1.8");
    assert_string_equal(list(), "c:1,d:1.8");
    assert_true(master_map_is_given_outdated(&map));
    master_map_note(&map, "c:1", NULL);
    assert_null(strstr(list(), "c:1"));
}

static void an_alias_stands_for_its_master(void **)
{
    struct text_buffer file = {0};

    master_map_init(&map, "nat:1,nat:2");
    SET_MEMBERS("a:1", "b:1");
    master_map_note(&map, "nat:1", "a:1");
    master_map_note(&map, "a:1", "a:1");
    assert_string_equal(list(), "nat:1,nat:2");
    master_map_encode(&map, &file);
    assert_int_equal(file.len, 0);
    master_map_note(&map, "nat:2", "b:1");
    SET_MEMBERS("b:1");
    assert_string_equal(list(), "nat:2");
}

static void names_that_are_no_addresses_are_ignored(void **)
{
    master_map_init(&map, "a:1");
    SET_MEMBERS("", "b", "b:1,c:1", "b:1\nroute x:1", "a:1", "a:1");
    assert_int_equal(map.member_count, 1);
    assert_int_equal(map.route_count, 1);
}

static void the_file_is_for_one_list_and_one_cluster(void **)
{
    struct text_buffer file = {0};

    master_map_init(&map, "a:1,b:1");
    SET_MEMBERS("b:1", "c:1");
    master_map_note(&map, "c:1", "c:1");
    master_map_encode(&map, &file);
    struct bytes contents = bytes_of(file.data, file.len);

    master_map_init(&map, "a:1");
    assert_false(master_map_decode(&map, contents));
    master_map_init(&map, "a:1,b:1");
    master_map_set_members(&map, OTHER_CLUSTER, NULL, 0);
    assert_false(master_map_decode(&map, contents));
    master_map_init(&map, "a:1,b:1");
    for (size_t n = 0; n < contents.n; n++)
        if (n == 0 || contents.p[n - 1] != '\n')
            assert_false(master_map_decode(&map, bytes_of(contents.p, n)));
    assert_string_equal(list(), "a:1,b:1");
    assert_true(master_map_decode(&map, contents));
    assert_string_equal(list(), "b:1,c:1");
    assert_string_equal(map.cluster_id, CLUSTER);
    text_release(&file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_member_is_used_once_it_has_responded),
        cmocka_unit_test(an_alias_stands_for_its_master),
        cmocka_unit_test(names_that_are_no_addresses_are_ignored),
        cmocka_unit_test(the_file_is_for_one_list_and_one_cluster),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
