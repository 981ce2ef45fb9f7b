/* Tests which names are derived collections, and their roles. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/cluster/collection_role.h"

static void only_a_well_formed_name_has_the_role_of_its_base(void **)
{
    const struct gateway_collections names = {"dfs-log", "dfs-data", "dfs-s3", "fs"};
    const struct {
        const char *name;
        bool is_derived;
        enum collection_role role;
    } cases[] = {
        {"fs", false, COLLECTION_FS},          {"fs@a-1.b_c", true, COLLECTION_FS},
        {"dfs-s3@x", true, COLLECTION_S3},     {"dfs-data@x", true, COLLECTION_JOURNAL_DATA},
        {"s3@x", true, COLLECTION_USER},       {"dfs-data-2@x", true, COLLECTION_USER},
        {"dfs-log@x", false, COLLECTION_USER}, {"ann@example.com", false, COLLECTION_USER},
        {"fs@", false, COLLECTION_USER},       {"@fs", false, COLLECTION_USER},
        {"fs@a@b", false, COLLECTION_USER},    {"fs@a b", false, COLLECTION_USER},
        {"fsx", false, COLLECTION_USER},       {"", false, COLLECTION_USER},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_int_equal(collection_is_derived(cases[i].name), cases[i].is_derived);
        assert_int_equal(collection_role_of(cases[i].name, names), cases[i].role);
    }
    assert_int_equal(collection_role_of("fs@x", (struct gateway_collections){"dfs-log", "dfs-data", "", ""}), COLLECTION_USER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_well_formed_name_has_the_role_of_its_base)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
