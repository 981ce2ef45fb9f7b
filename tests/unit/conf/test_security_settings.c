/* Tests security.toml as people and programs write it, and that an error names its line. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "conf/security/security_settings.h"
#include "needle/check.h"

static struct security_settings s;

static int read_text(struct bytes text)
{
    security_settings_init(&s);
    security_settings_begin(&s, "f");
    return security_settings_from_toml(&s, text);
}

static void every_spelling_gives_the_same_key(void **)
{
    static const char *const texts[] = {
        "[jwt.signing]\nkey = \"a#\\\\ \xc3\xa4\"\n",
        "# K\xe4se\r\n\r\n\t[ JWT . 'Signing' ] # it's\r\n  Key\t='a#\\ \xc3\xa4'#\"",
        "jwt.signing.key = \"a\\u0023\\\\ \\U000000e4\"",
        "[jwt]\nsigning = { read = {}, \"key\" = '''\na#\\ \xc3\xa4''' }\n",
        "[s3.sse]\nkey = 'b'\nnew = [1, -2]\n[jwt.signing]\nkey = \"\"\"a#\\\\ \\ \n\n  \xc3\xa4\"\"\"\n[jwt.filer_signing]\nkey = 'c'",
    };

    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (read_text(bytes_str(texts[i])) != 0)
            fail_msg("%zu: %s", i, s.error);
        assert_string_equal(s.options.write.key.text, "a#\\ \xc3\xa4");
        assert_string_equal(s.options.read.key.text, "");
    }
}

static void numbers_switches_and_lists(void **)
{
    assert_int_equal(read_text(BYTES_LIT("guard.white_list = [\n'::1', # a\n'10.0.0.1',\n]\naccess.ui = 'True'\n"
                                         "jwt.signing.expires_after_seconds = +3_600")), 0);
    assert_string_equal(s.options.white_list.text, "::1,10.0.0.1");
    assert_string_equal(s.options.access_ui.where, "f:5");
    assert_int_equal(s.options.access_ui.number, 1);
    assert_int_equal(s.options.write.expires_s.number, 3600);
    assert_int_equal(s.options.read.expires_s.number, 60);
}

static void a_rejection_names_the_line_and_no_value(void **)
{
    static const char *const cases[][2] = {
        {"[jwt.signing]\nkey = SECRET", "f:2: a value must be a string in"},
        {"[jwt.signing]\nkey = 12SECRET", "f:2: a value must be a string in"},
        {"[jwt.signing]\nkey = \"SECRET\n\"", "f:2: the closing quote"},
        {"[jwt.signing]\nkey = '''SECRET\n\n", "f:2: the closing quote"},
        {"[jwt.signing]\nkey = \xe2\x80\x9cSECRET\xe2\x80\x9d", "f:2: the line contains a typographic quote"},
        {"[jwt.signing]\nkey\xc2\xa0= 'SECRET'", "f:2: the line contains a no-break space"},
        {"[jwt.signing]\nkey = \"\\SECRET\"", "f:2: invalid escape sequence"},
        {"[jwt.signing]\nkey = \"\\u0000SECRET\"", "f:2: invalid escape sequence"},
        {"[jwt.signing]\nkey = ''SECRET", "f:2: only a # comment"},
        {"[jwt.signing]\nkey = ''\nKEY = 'SECRET'", "f:3: jwt.signing.key is already set in line 2"},
        {"[jwt.signing]\nkeys = 'SECRET'", "f:2: unknown setting; did you mean jwt.signing.key"},
        {"#[jwt.signing]\nkey = 'SECRET'", "f:2: unknown setting"},
        {"[cors.allowed_origins]\n#[jwt.signing]\nkey = 'SECRET'", "f:3: unknown setting"},
        {"[s3.sse]\njwt.signing.key = 'SECRET'", "f:2: unknown setting"},
        {"[jwt.signing]\nexpires_after_seconds = '10s'", "f:2: jwt.signing.expires_after_seconds must be"},
        {"[access]\nui = 'SECRET'", "f:2: access.ui must be"},
        {"[https.volume]\nkey = '-----BEGIN PRIVATE KEY----- SECRET'", "f:2: https.volume.key must be the path of a file"},
        {"[grpc.master]\ncert = '''SECRET\nSECRET'''", "f:2: grpc.master.cert must be the path of a file"},
        {"[grpc.client]\nkey = 'LS0tLS1CRUdJTiSECRET'", "f:2: grpc.client.key must be the path of a file"},
        {"[cluster]\nkey_file = '00112233445566778899aabbccddeeff'", "f:2: cluster.key_file must be the path of a file"},
        {"# a\r[jwt.signing]\rkey = 'SECRET'\r", "f:1: the line contains a carriage return"},
        {"\n[grpc.volumes]", "f:2: unknown section [grpc.volumes]"},
        {"[guard", "f:1: the closing ]"},
        {"guard.white_list = ['a'", "f:1: a comma or"},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++)
        if (read_text(bytes_str(cases[i][0])) != -1 || strstr(s.error, cases[i][1]) != s.error || strstr(s.error, "SECRET") != NULL)
            fail_msg("%zu: %s", i, s.error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_spelling_gives_the_same_key),
        cmocka_unit_test(numbers_switches_and_lists),
        cmocka_unit_test(a_rejection_names_the_line_and_no_value),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
