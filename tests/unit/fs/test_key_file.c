/* The file of a key, after a person has edited it. */
#include "tests/unit/bench/unit.h"

#include "cli/fs/fs_key_file.h"

#define ID        "id = 00000000000000ff\n"
#define PARTITION "partition = 7\n"
#define SECRET    "secret = 0100000000000000000000000000000000000000000000000000000000000000\n"
#define GATEWAYS  "gateways = a:1\n"

static void spaces_and_carriage_returns_are_ignored(void **)
{
    struct partition_key key;

    assert_true(fs_key_file_parse(BYTES_LIT("# x\r\n\r\n" SECRET ID PARTITION " gateways=a:1 , [::1]:2\r"), &key));
    assert_true(key.id == 255 && key.index == 7 && key.secret[0] == 1);
    assert_string_equal(key.gateways, "a:1,[::1]:2");
}

static void every_line_is_needed_and_checked(void **)
{
    static const char *const texts[] = {
        PARTITION SECRET GATEWAYS,
        ID SECRET GATEWAYS,
        ID PARTITION GATEWAYS,
        ID PARTITION SECRET,
        ID PARTITION SECRET "gateways = a\n",
        ID "partition = 256\n" SECRET GATEWAYS,
        ID PARTITION SECRET GATEWAYS "other = 1\n",
    };
    struct partition_key key;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_false(fs_key_file_parse(bytes_str(texts[i]), &key));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spaces_and_carriage_returns_are_ignored),
        cmocka_unit_test(every_line_is_needed_and_checked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
