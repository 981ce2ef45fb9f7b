/* The allowlists of a process: their canonical form, the word `private`, their limits, and which of them applies. */
#include "tests/unit/net/unit.h"
#include <stdlib.h>

#include "needle/err.h"
#include "net/addr.h"
#include "net/auth/allowlist.h"
#include "net/auth/whitelist.h"
#include "net/text/text_buffer.h"

#define SERVER ALLOWLIST_OF_VOLUME

static int teardown(void **)
{
    allowlist_release(ALLOWLIST_OF_VOLUME);
    allowlist_release(ALLOWLIST_OF_MASTER);
    return 0;
}

/* Any text but an address stands for a client that has none. */
static enum allowlist_match match(const char *host)
{
    struct sockaddr_storage address;

    if (addr_numeric(host, 1, &address, &(socklen_t){0}) != 0)
        address.ss_family = AF_UNSPEC;
    return allowlist_match(SERVER, (const struct sockaddr *)&address);
}

static void set_own(const char *text)
{
    assert_int_equal(allowlist_set_own(SERVER, bytes_str(text), false), 0);
}

static void assert_own(const char *want)
{
    struct text_buffer text = {0};

    allowlist_write(SERVER, ALLOWLIST_PART_OWN, &text);
    assert_bytes(bytes_of(text.data, text.len), want);
    text_release(&text);
}

/* The masters compare these texts when they vote. */
static void equal_lists_have_equal_texts(void **)
{
    static const char *const rows[][2] = {
        {" , ,", ""},
        {"192.0.2.9, Private ,192.0.2.7,private,192.0.2.9/32,", "private,192.0.2.7,192.0.2.9"},
        {"2001:DB8:0::1/128,::ffff:192.0.2.7", "192.0.2.7,2001:db8::1"},
        {"::ffff:192.0.2.0/120,192.0.2.0/24", "192.0.2.0/24"},
        {"192.0.2.200/25,192.0.2.129/25,2001:db8:ffff::1/33", "192.0.2.128/25,2001:db8:8000::/33"},
        {"192.0.2.7,192.0.2.7/0,::1/0", "::/0,0.0.0.0/0,192.0.2.7"},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        set_own(rows[i][0]);
        assert_own(rows[i][1]);
        uint64_t revision = allowlist_revision();

        set_own(rows[i][1]);
        assert_int_equal(allowlist_revision(), revision);
    }
}

static void the_private_networks_end_at_their_edges(void **)
{
    /* The address before a network, its first, its last, and the next. */
    static const char *const rows[][4] = {
        {"9.255.255.255", "10.0.0.0", "10.255.255.255", "11.0.0.0"},
        {"100.63.255.255", "100.64.0.0", "100.127.255.255", "100.128.0.0"},
        {"126.255.255.255", "127.0.0.0", "127.255.255.255", "128.0.0.0"},
        {"169.253.255.255", "169.254.0.0", "169.254.255.255", "169.255.0.0"},
        {"172.15.255.255", "172.16.0.0", "172.31.255.255", "172.32.0.0"},
        {"192.167.255.255", "192.168.0.0", "192.168.255.255", "192.169.0.0"},
        {"::", "::1", "::1", "::2"},
        {"fbff:ffff::", "fc00::", "fdff:ffff::", "fe00::"},
        {"fe7f:ffff::", "fe80::", "febf:ffff::", "fec0::"},
        {"::10.0.0.1", "::ffff:10.0.0.1", "::ffff:127.0.0.1", "64:ff9b::10.0.0.1"},
    };
    static const char *const lists[] = {"", "private"};

    for (size_t l = 0; l < ARRAY_LEN(lists); l++) {
        set_own(lists[l]);
        for (size_t i = 0; i < ARRAY_LEN(rows); i++)
            for (size_t j = 0; j < 4; j++)
                if (match(rows[i][j]) != (j == 1 || j == 2 ? ALLOWLIST_ADMITS : ALLOWLIST_REJECTS))
                    fail_msg("%s under '%s'", rows[i][j], lists[l]);
        assert_int_equal(match("unknown"), ALLOWLIST_REJECTS);
    }
}

static void only_an_entry_names_an_address(void **)
{
    set_own("0.0.0.0/0,::/0,private,192.0.2.0/24");
    assert_int_equal(match("192.0.2.7"), ALLOWLIST_NAMES);
    assert_int_equal(match("10.0.0.1"), ALLOWLIST_ADMITS);
    assert_int_equal(match("203.0.113.9"), ALLOWLIST_ADMITS);
    assert_int_equal(match("2001:db8::1"), ALLOWLIST_ADMITS);
    assert_int_equal(match("unknown"), ALLOWLIST_ADMITS);
    assert_int_equal(allowlist_reach(SERVER), ALLOWLIST_EVERYBODY);
}

static void an_own_list_replaces_the_inherited_one(void **)
{
    assert_int_equal(allowlist_inherit(SERVER, BYTES_LIT("192.0.2.1")), 0);
    assert_int_equal(allowlist_set_members(SERVER, BYTES_LIT("192.0.2.2,")), 0);
    assert_true(match("192.0.2.1") == ALLOWLIST_NAMES && match("192.0.2.2") == ALLOWLIST_ADMITS);
    assert_int_equal(match("10.0.0.1"), ALLOWLIST_REJECTS);
    set_own("192.0.2.3");
    assert_true(match("192.0.2.1") == ALLOWLIST_REJECTS && match("192.0.2.2") == ALLOWLIST_REJECTS);
    set_own("private");
    assert_true(match("192.0.2.1") == ALLOWLIST_REJECTS && match("192.0.2.2") == ALLOWLIST_ADMITS);
    assert_int_equal(allowlist_source(ALLOWLIST_OF_MASTER), ALLOWLIST_DEFAULT);
}

static void an_inherited_list_is_never_dropped(void **)
{
    allowlist_do_without(SERVER, ALLOWLIST_AWAITED);
    assert_true(match("::1") == ALLOWLIST_ADMITS && match("10.0.0.1") == ALLOWLIST_WATCHES);
    assert_int_equal(match("192.0.2.1"), ALLOWLIST_REJECTS);
    assert_int_equal(allowlist_inherit(SERVER, BYTES_LIT("192.0.2.1")), 0);
    assert_int_equal(allowlist_inherit(SERVER, BYTES_LIT("")), 0);
    allowlist_do_without(SERVER, ALLOWLIST_UNTOLD);
    assert_true(match("192.0.2.1") == ALLOWLIST_NAMES && match("10.0.0.1") == ALLOWLIST_REJECTS);
}

static void a_bad_list_changes_nothing(void **)
{
    static const char *const bad[] = {"privat", "private/8", "example.org", "192.0.2.1/33", "::/129", "192.0.2.1 192.0.2.2"};

    set_own("192.0.2.1");
    for (size_t i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(allowlist_set_own(SERVER, bytes_str(bad[i]), false), DFS_EINVAL);
    assert_int_equal(allowlist_set_own(SERVER, BYTES_LIT("192.0.2.2\0"), false), DFS_EINVAL);
    assert_own("192.0.2.1");
}

static void the_longest_list_fits(void **)
{
    struct text_buffer text = {0};

    text_printf(&text, "private");
    for (uint32_t i = 0; i < WHITELIST_MAX; i++)
        text_printf(&text, ",2001:db8:ffff:ffff:ffff:ffff:%x:fffe/127", 0x1000 + i);
    assert_int_equal(allowlist_check(bytes_str(text.data)), WHITELIST_MAX + 1);
    set_own(text.data);
    assert_own(text.data);
    text_printf(&text, ",::1");
    assert_int_equal(allowlist_check(bytes_str(text.data)), DFS_ETOOBIG);
    text_release(&text);
    text_printf(&text, "%*s", (int)ALLOWLIST_BYTES_MAX + 1, "private");
    assert_int_equal(allowlist_check(bytes_str(text.data + 1)), 1);
    assert_int_equal(allowlist_check(bytes_str(text.data)), DFS_ETOOBIG);
    text_release(&text);
}

#define TEST(f) cmocka_unit_test_teardown(f, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(equal_lists_have_equal_texts),
        TEST(the_private_networks_end_at_their_edges),
        TEST(only_an_entry_names_an_address),
        TEST(an_own_list_replaces_the_inherited_one),
        TEST(an_inherited_list_is_never_dropped),
        TEST(a_bad_list_changes_nothing),
        TEST(the_longest_list_fits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
