/* Tests the list of findings: its order, size limit, timestamps and text. */
#include "tests/unit/net/unit.h"

#include "net/health/findings.h"

static struct findings all, before;

static void add(enum finding_kind kind, enum severity severity)
{
    struct finding f = finding_of(kind, severity, "a:1");

    findings_add(&all, &f);
}

static void the_gravest_is_never_left_out(void **)
{
    findings_clear(&all, 1);
    for (unsigned i = 0; i < 100; i++)
        add(FINDING_SLOW, SEVERITY_AT_RISK);
    add(FINDING_CORRUPT, SEVERITY_UNREADABLE);
    add(FINDING_SERVER_DOWN, SEVERITY_FINE);
    assert_int_equal(all.verdict, SEVERITY_UNREADABLE);
    assert_int_equal(all.list[0].kind, FINDING_CORRUPT);
    assert_int_equal(all.left_out, 102 - FINDINGS_MAX);
    assert_int_equal(all.of_kind[FINDING_SLOW], 100);
    assert_int_equal(all.of_kind[FINDING_SERVER_DOWN], 0);
}

static void many_of_one_kind_hide_no_other(void **)
{
    findings_clear(&all, 1);
    add(FINDING_MASTERS, SEVERITY_AT_RISK);
    for (unsigned i = 0; i < 100; i++)
        add(FINDING_SERVER_DOWN, SEVERITY_AT_RISK);
    add(FINDING_NO_WRITES, SEVERITY_AT_RISK);
    assert_int_equal(all.list[FINDINGS_MAX - 3].kind, FINDING_SERVER_DOWN);
    assert_int_equal(all.list[FINDINGS_MAX - 2].kind, FINDING_NO_WRITES);
    assert_int_equal(all.list[FINDINGS_MAX - 1].kind, FINDING_MASTERS);
    assert_int_equal(all.left_out, 102 - FINDINGS_MAX);
}

static void what_lasts_keeps_its_time(void **)
{
    findings_init(&before, "a:1", 10);
    findings_clear(&all, 20);
    add(FINDING_UNKNOWN, SEVERITY_AT_RISK);
    add(FINDING_SLOW, SEVERITY_AT_RISK);
    findings_date(&all, &before, 20);
    assert_int_equal(all.list[0].since_s, 20);
    assert_int_equal(all.list[1].since_s, 10);
}

static void notes_of_one_kind_have_their_own_times(void **)
{
    static const char *const texts[] = {"Blobs are open.", "A machine has joined."};

    findings_clear(&before, 10);
    for (uint64_t now_s = 10; now_s <= 30; now_s += 10) {
        findings_clear(&all, now_s);
        for (uint32_t i = 0; i < (now_s == 10 ? 1 : 2); i++) {
            add(FINDING_SECURITY, SEVERITY_FINE);
            finding_say(all.list[i].what, "%s", texts[i]);
        }
        findings_date(&all, &before, now_s);
        for (uint32_t i = 0; i < all.count; i++)
            assert_int_equal(all.list[i].since_s, 10 + 10 * i);
        findings_copy(&before, &all);
    }
}

static void an_expiry_is_not_dated_from_its_warning(void **)
{
    findings_clear(&before, 10);
    for (uint64_t now_s = 10; now_s <= 40; now_s += 10) {
        findings_clear(&all, now_s);
        add(FINDING_CERTIFICATE, SEVERITY_AT_RISK);
        all.list[0].faults = now_s < 30 ? 0 : FAULT_EXPIRED;
        findings_date(&all, &before, now_s);
        assert_int_equal(all.list[0].since_s, now_s < 30 ? 10 : 30);
        findings_copy(&before, &all);
    }
}

static void a_command_is_whole_and_ends_its_line(void **)
{
    char text[FINDING_TEXT_MAX] = "";

    finding_say(text, "%s in 'a\033\n'.", phrase_files(1048210).text);
    finding_say(text, "Type: this");
    finding_say(text, "Type: %*s", (int)FINDING_TEXT_MAX - 20, "too long");
    finding_say(text, "Wait.");
    assert_string_equal(text, "1,048,210 files in 'a?\?'. Type: this\nWait.");
}

static const char *trimmed(const char *text, size_t cap)
{
    static char out[128];

    int length = snprintf(out, cap, "%s", text);

    assert_int_equal(length, strlen(text));
    sentence_trim(out, cap);
    return out;
}

static void a_text_that_does_not_fit_ends_at_a_boundary(void **)
{
    char text[FINDING_TEXT_MAX] = "";

    assert_string_equal(trimmed("It is full; add servers or disks.", 40), "It is full; add servers or disks.");
    assert_string_equal(trimmed("It is full; add servers or disks.", 28), "It is full [...]");
    assert_string_equal(trimmed("It is full. Add servers or disks.", 28), "It is full. [...]");
    assert_string_equal(trimmed("No clause ends anywhere in here", 28), "No clause ends [...]");
    assert_string_equal(trimmed("Wait. Or run: dfs purge -collection 'a; b. c d e'", 48), "Wait. [...]");
    assert_string_equal(trimmed("Run: dfs status\nThen wait for a long time.", 32), "Run: dfs status\n[...]");
    finding_say(text, "Check it. Then run: dfs disk replace %0*d", (int)FINDING_TEXT_MAX, 0);
    assert_string_equal(text, "Check it. [...]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_gravest_is_never_left_out),
        cmocka_unit_test(many_of_one_kind_hide_no_other),
        cmocka_unit_test(what_lasts_keeps_its_time),
        cmocka_unit_test(notes_of_one_kind_have_their_own_times),
        cmocka_unit_test(an_expiry_is_not_dated_from_its_warning),
        cmocka_unit_test(a_command_is_whole_and_ends_its_line),
        cmocka_unit_test(a_text_that_does_not_fit_ends_at_a_boundary),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
