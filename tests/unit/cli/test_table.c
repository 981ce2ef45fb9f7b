/* Tables and suggested commands keep any name as text. */
#include "cli/admin/table.h"

#include <stdlib.h>

#include "needle/check.h"
#include "net/health/advice.h"
#include "tests/unit/net/unit.h"

static const struct table_column columns[] = {{"NAME", TABLE_LEFT}, {"SIZE", TABLE_RIGHT}, {"NOTE", TABLE_LEFT}};

struct output {
    struct table table;
    FILE *file;
    char *text;
    size_t length;
};

static void begin(struct output *o)
{
    o->file = open_memstream(&o->text, &o->length);
    assert_non_null(o->file);
    table_begin(&o->table, o->file, columns, ARRAY_LEN(columns));
}

static void add_row(struct output *o, struct bytes name, uint64_t bytes, const char *note)
{
    table_name(&o->table, name);
    table_bytes(&o->table, bytes);
    table_text(&o->table, note);
}

static void expect(struct output *o, const char *text)
{
    assert_int_equal(table_end(&o->table), 0);
    fclose(o->file);
    if (text != NULL)
        assert_string_equal(o->text, text);
    free(o->text);
}

static void a_table_without_rows_prints_nothing(void **)
{
    struct output o;

    begin(&o);
    expect(&o, "");
}

static void columns_are_aligned_by_their_width_on_a_terminal(void **)
{
    struct output o;

    begin(&o);
    add_row(&o, BYTES_LIT("größe"), 48u << 20, "");
    add_row(&o, BYTES_LIT("a"), 1023, "");
    add_row(&o, BYTES_LIT("写真"), 3u << 10, "two words");
    expect(&o, "NAME      SIZE  NOTE\n"
               "größe  48.0MiB  -\n"
               "a        1023B  -\n"
               "写真    3.0KiB  two words\n");
}

static void a_name_is_one_unambiguous_cell(void **)
{
    struct output o;

    begin(&o);
    add_row(&o, BYTES_LIT(""), 1024, "\033[2J");
    add_row(&o, BYTES_LIT("-"), 1024, "a\nb");
    add_row(&o, BYTES_LIT("a \"b\""), 1024, "\xc2\x9b\xff");
    add_row(&o, BYTES_LIT("\\x00\0"), 1024, "<b>");
    add_row(&o, BYTES_LIT("\xe2\x80\xa8"), 1024, "\xe2\x80");
    expect(&o, "NAME              SIZE  NOTE\n"
               "\"\"              1.0KiB  \\x1b[2J\n"
               "\"-\"             1.0KiB  a\\x0ab\n"
               "\"a \\\"b\\\"\"       1.0KiB  \\xc2\\x9b\\xff\n"
               "\"\\\\x00\\x00\"     1.0KiB  <b>\n"
               "\"\\xe2\\x80\\xa8\"  1.0KiB  \\xe2\\x80\n");
}

static void a_long_table_is_printed_while_it_grows(void **)
{
    const uint32_t rows = 100000;
    struct output o;
    uint32_t lines = 0;

    begin(&o);
    for (uint32_t i = 0; i < rows; i++) {
        add_row(&o, BYTES_LIT("name"), i, "note");
        assert_true(o.table.batch.cap <= 1u << 20);
    }
    table_flush(&o.table);
    for (size_t i = 0; i < o.length; i++)
        lines += o.text[i] == '\n';
    assert_int_equal(lines, rows + 1);
    expect(&o, NULL);
}

static void a_suggested_command_has_no_control_character(void **)
{
    assert_string_equal(advice_command("dfs x -y %s %s", "-a", "-b").text, "dfs x -y -a -- -b");
    assert_string_equal(advice_command("dfs x -y %s", "-a").text, "dfs x -y -a");
    assert_string_equal(advice_command("dfs x %s", "a b'c").text, "dfs x 'a b'\\''c'");
    assert_string_equal(advice_command("dfs x %s", "a'\n1\\\033é").text, "dfs x $'a\\047\\0121\\134\\033é'");
}

static void a_suggested_command_has_no_default_grpc_port(void **)
{
    assert_string_equal(advice_command("dfs x -master %s", "10.0.0.1:9333.19333,b:9333.1,10.0.0.3:9333").text,
                        "dfs x -master 10.0.0.1:9333,b:9333.1,10.0.0.3:9333");
    assert_string_equal(advice_command("dfs x -master %s %s", "[::1]:1.10001", "a:1.10001").text,
                        "dfs x -master '[::1]:1' a:1.10001");
}

static void a_suggested_command_names_each_master_once(void **)
{
    assert_string_equal(advice_command("dfs x -master %s", "b:9333.19333,a:9333,b:9333,b:933,b:9333.1").text,
                        "dfs x -master b:9333,a:9333,b:933,b:9333.1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_table_without_rows_prints_nothing),
        cmocka_unit_test(columns_are_aligned_by_their_width_on_a_terminal),
        cmocka_unit_test(a_name_is_one_unambiguous_cell),
        cmocka_unit_test(a_long_table_is_printed_while_it_grows),
        cmocka_unit_test(a_suggested_command_has_no_control_character),
        cmocka_unit_test(a_suggested_command_has_no_default_grpc_port),
        cmocka_unit_test(a_suggested_command_names_each_master_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
