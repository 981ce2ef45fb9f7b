/* A caller with the cluster key is admitted, and a caller without it is rejected. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <string.h>

#include "net/http/cluster_key.h"
#include "net/sys/rand.h"

static bool allows(struct cluster_key *k, const char *value)
{
    struct http_head head = {.header_count = 1};
    head.headers[0] = (struct http_header){BYTES_LIT(CLUSTER_KEY_HEADER), bytes_str(value)};
    return cluster_key_allows(k, &head);
}

static void test_keys(void **)
{
    struct http_head none = {.header_count = 0};
    struct cluster_key k;
    char a[3][CLUSTER_KEY_BYTES + 1], line[CLUSTER_KEY_LINE_MAX], wrong[CLUSTER_KEY_BYTES + 1];
    for (int i = 0; i < 3; i++) {
        cluster_key_generate(a[i]);
        assert_true(cluster_key_is_text(a[i]));
    }
    assert_string_not_equal(a[0], a[1]);
    cluster_key_init(&k);
    assert_string_equal(cluster_key_line(&k, line), "");
    memset(wrong, 0, sizeof wrong);
    assert_false(allows(&k, a[0]));
    assert_false(allows(&k, ""));
    assert_false(cluster_key_allows(&k, &none));
    cluster_key_set(&k, a[0]);
    assert_true(allows(&k, a[0]));
    assert_non_null(strstr(cluster_key_line(&k, line), a[0]));
    assert_string_equal(line + strlen(line) - 2, "\r\n");
    for (size_t i = 0; i < CLUSTER_KEY_BYTES; i++) {
        memcpy(wrong, a[0], sizeof wrong);
        wrong[i] = wrong[i] == 'x' ? 'y' : 'x';
        assert_false(allows(&k, wrong));
    }
    wrong[CLUSTER_KEY_BYTES - 1] = '\0';
    assert_false(allows(&k, wrong));
    /* A master with a new one: servers that were not told yet come in with the old one, but no older one does. */
    cluster_key_set(&k, a[1]);
    cluster_key_set(&k, a[1]);
    assert_true(allows(&k, a[0]) && allows(&k, a[1]));
    cluster_key_set(&k, a[2]);
    assert_true(!allows(&k, a[0]) && allows(&k, a[1]) && allows(&k, a[2]));
    /* What is none changes nothing, and could be no header. */
    static const char *const bad[] = {"", "short", "0123456789abcdef0123456789abcde\n", "0123456789abcdef0123456789abcdef0"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        cluster_key_set(&k, bad[i]);
    assert_true(allows(&k, a[2]));
    cluster_key_release(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_keys)};
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
