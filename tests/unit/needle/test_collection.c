/* Any collection name in a file name maps to one string that every protocol can carry, and is found by that string. */
#include "needle/collection.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/err.h"

static void names_as_text(void **)
{
    static const struct {
        const char *name, *text;
    } good[] = {
        {"", ""},
        {"photos", "photos"},
        {"my photos", "my photos"},
        {"ann@example.com", "ann@example.com"},
        {"100%", "100%"},
        {"a\"b<c>&\\", "a\"b<c>&\\"},
        {"\xd1\x84\xd0\xbe", "\xd1\x84\xd0\xbe"},
        {"\xf0\x9f\x98\x80", "\xf0\x9f\x98\x80"},
        {"a\nb\x7f", "a%0Ab%7F"},
        {"caf\xe9", "caf%E9"},                /* ISO 8859-1 */
        {"\xc0\xaf", "%C0%AF"},               /* longer than need be */
        {"\xed\xa0\x80", "%ED%A0%80"},        /* half of a pair */
        {"\xf4\x90\x80\x80", "%F4%90%80%80"}, /* past the last one */
        {"\xc2\x85", "%C2%85"},               /* a control character */
        {"\xe2\x82", "%E2%82"},               /* truncated */
    };
    char text[COLLECTION_NAME_MAX + 1], again[COLLECTION_NAME_MAX + 1];

    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_int_equal(collection_name_text(bytes_str(good[i].name), text), 0);
        assert_string_equal(text, good[i].text);
        assert_int_equal(collection_name_text(bytes_str(text), again), 0);
        assert_string_equal(again, text);
        assert_true(collection_name_is(bytes_str(good[i].name), text) && collection_name_is(bytes_str(text), text));
    }
    assert_false(collection_name_is(bytes_str("photo"), "photos"));
}

static void names_that_no_file_can_have(void **)
{
    char longest[COLLECTION_NAME_MAX + 1], text[COLLECTION_NAME_MAX + 1] = "untouched";

    assert_int_equal(collection_name_text(bytes_str("a/b"), text), DFS_EINVAL);
    assert_int_equal(collection_name_text(bytes_of("a\0b", 3), text), DFS_EINVAL);
    memset(longest, 'c', sizeof longest);
    assert_int_equal(collection_name_text(bytes_of(longest, sizeof longest), text), DFS_ETOOBIG);
    memset(longest, 0xff, sizeof longest);
    assert_int_equal(collection_name_text(bytes_of(longest, 84), text), DFS_ETOOBIG);
    assert_string_equal(text, "untouched");
    assert_int_equal(collection_name_text(bytes_of(longest, 83), text), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_as_text),
        cmocka_unit_test(names_that_no_file_can_have),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
