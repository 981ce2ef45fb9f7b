/* Bucket policies.  The texts use single quotes for JSON's double ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fnmatch.h>
#include <stdio.h>

#include "gateway/s3/api/operations.h"
#include "gateway/s3/auth/policy.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"

#define POLICY(statements) "{'Version': '2012-10-17', 'Statement': [" statements "]}"
#define STATEMENT(effect, principal, action, resource, more) \
    "{'Effect': '" effect "', 'Principal': " principal ", 'Action': " action ", 'Resource': " resource more "}"
#define FOR(principal) POLICY(STATEMENT("Allow", principal, "'*'", "'*'", ""))
#define DOING(action) POLICY(STATEMENT("Allow", "'*'", action, "'*'", ""))
#define ON(pattern) POLICY(STATEMENT("Allow", "'*'", "'*'", "'arn:aws:s3:::" pattern "'", ""))
#define WHEN(conditions) POLICY(STATEMENT("Allow", "'*'", "'*'", "'*'", ", 'Condition': {" conditions "}"))

static int parse(const char *quoted, struct policy **out)
{
    static char text[2 * POLICY_TEXT_MAX];
    char why[POLICY_WHY_MAX] = "";
    size_t n = strlen(quoted);
    for (size_t i = 0; i < n; i++)
        text[i] = quoted[i] == '\'' ? '"' : quoted[i];
    int rc = policy_parse(bytes_of(text, n), "photos", out, why);
    assert_int_equal(why[0] != '\0', rc == DFS_EINVAL);
    return rc;
}

static enum policy_effect effect_from(const char *text, const char *ip, struct policy_request q)
{
    struct sockaddr_storage source;
    socklen_t len;
    struct policy *p = NULL;
    assert_int_equal(addr_numeric(ip, 1, &source, &len), 0);
    q.source = (struct sockaddr *)&source;
    q.bucket = "photos";
    q.action = q.action != NULL ? q.action : "s3:GetObject";
    q.key = q.key != NULL ? q.key : "a";
    assert_int_equal(parse(text, &p), 0);
    enum policy_effect effect = policy_evaluate(p, &q);
    policy_free(p);
    return effect;
}

#define EFFECT(text, ...) effect_from((text), "10.1.2.3", (struct policy_request){__VA_ARGS__})
#define ALLOWS(text, ...) assert_int_equal(EFFECT(text, __VA_ARGS__), POLICY_ALLOW)
#define IS_SILENT(text, ...) assert_int_equal(EFFECT(text, __VA_ARGS__), POLICY_SILENT)

static void what_cannot_be_enforced_is_rejected(void **state)
{
    static const char *const texts[] = {
        "", "{", "[]", "{}", "{'Statement': []}", "{'Statement': [1]}",
        "{'Version': '2030-01-01', 'Statement': " STATEMENT("Allow", "'*'", "'*'", "'*'", "") "}",
        "{'Other': 1, 'Statement': " STATEMENT("Allow", "'*'", "'*'", "'*'", "") "}",
        POLICY(STATEMENT("allow", "'*'", "'*'", "'*'", "")),
        POLICY(STATEMENT("Deny", "'*'", "'*'", "'*'", ", 'Effect': 'Allow'")),
        POLICY(STATEMENT("Deny", "'*'", "'*'", "'*'", ", 'NotAction': 's3:GetObject'")),
        POLICY("{'Effect': 'Allow', 'Action': '*', 'Resource': '*'}"),
        POLICY("{'Effect': 'Allow', 'Principal': '*', 'Resource': '*'}"),
        POLICY("{'Effect': 'Allow', 'Principal': '*', 'Action': '*'}"),
        FOR("'ann'"), FOR("{'AWS': []}"), FOR("{'AWS': ''}"), FOR("{'AWS': 'an*'}"), FOR("{'AWS': 'arn:aws:iam:::user/*'}"),
        FOR("{'AWS': 'arn:aws:iam::*:root'}"), FOR("{'AWS': 'arn:aws:iam::1:role/r'}"), FOR("{'Service': 'logging'}"),
        FOR("{'AWS': '*', 'Service': 'logging'}"),
        DOING("'s3:GetObjects'"), DOING("'GetObject'"), DOING("'iam:*'"), DOING("[1]"), DOING("[]"),
        ON("other/*"), ON("photos2"), ON(""), ON("photos/${aws:username}/*"), POLICY(STATEMENT("Allow", "'*'", "'*'", "'photos'", "")),
        WHEN("'StringLike': {'aws:Referer': 'x'}"), WHEN("'StringLikeIfExists': {'s3:prefix': 'x'}"), WHEN("'StringLike': {}"),
        WHEN("'StringLike': {'s3:prefix': []}"), WHEN("'Bool': {'aws:SecureTransport': 'no'}"), WHEN("'Bool': 1"),
        WHEN("'IpAddress': {'aws:SourceIp': ''}"), WHEN("'IpAddress': {'aws:SourceIp': '10.0.0.0/33'}"),
        WHEN("'IpAddress': {'aws:SourceIp': '10.0.0.1,10.0.0.2'}"), WHEN("'IpAddress': {'s3:prefix': '10.0.0.1'}"),
    };
    static char padded[POLICY_TEXT_MAX + 2];
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        if (parse(texts[i], NULL) != DFS_EINVAL)
            fail_msg("accepted: %s", texts[i]);
    for (int extra = 0; extra <= 1; extra++) {
        snprintf(padded, sizeof padded, "%-*s", (int)POLICY_TEXT_MAX + extra, FOR("'*'"));
        assert_int_equal(parse(padded, NULL), extra == 0 ? 0 : DFS_EINVAL);
    }
}

static void the_action_of_every_operation_can_be_named(void **state)
{
    char text[256];
    (void)state;
    for (size_t i = 0; i < s3_operation_count; i++) {
        if (s3_operations[i].method == HTTP_OPTIONS)
            continue;
        snprintf(text, sizeof text, DOING("'%s'"), s3_operations[i].action);
        ALLOWS(text, .action = s3_operations[i].action);
    }
}

static void principals_and_actions(void **state)
{
    (void)state;
    ALLOWS(FOR("'*'"), .principal = NULL);
    ALLOWS(FOR("{'AWS': ['*']}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': ['bob', 'ann']}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': 'arn:aws:iam::123:user/ann'}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': 'arn:aws:iam::ann:root'}"), .principal = "ann");
    IS_SILENT(FOR("{'AWS': 'ann'}"), .principal = "anna");
    IS_SILENT(FOR("{'AWS': 'ann'}"), .principal = "Ann");
    IS_SILENT(FOR("{'AWS': 'ann'}"), .principal = NULL);
    ALLOWS(DOING("'S3:GETOBJECT'"), .action = "s3:GetObject");
    ALLOWS(DOING("['s3:Put*', 's3:*Object']"), .action = "s3:GetObject");
    IS_SILENT(DOING("'s3:GetObject'"), .action = "s3:GetObjectVersion");
}

static void resources(void **state)
{
    char key[1025] = "";
    (void)state;
    ALLOWS(ON("photos"), .key = "");
    IS_SILENT(ON("photos"), .key = "a");
    IS_SILENT(ON("photos/*"), .key = "");
    ALLOWS(ON("pho*"), .key = "a/b");
    ALLOWS(ON("photos/*.jpg"), .key = "a.jpg/b.jpg");
    IS_SILENT(ON("photos/*.jpg"), .key = "a.JPG");
    ALLOWS(ON("photos/?.j**"), .key = "\xc3\xa4.j");
    IS_SILENT(ON("photos/*??"), .key = "\xc3\xa4");
    IS_SILENT(ON("photos/public/*"), .key = "*");
    /* With recursion, this would not end. */
    memset(key, 'a', sizeof key - 1);
    IS_SILENT(ON("photos/*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*b"), .key = key);
}

static void spell(char *out, const char *alphabet, unsigned number)
{
    unsigned base = (unsigned)strlen(alphabet);
    for (; number > 0; number = (number - 1) / base)
        *out++ = alphabet[(number - 1) % base];
    *out = '\0';
}

static void short_patterns_match_like_those_of_the_shell(void **state)
{
    char pattern[8], prefix[8], text[256];
    struct policy_request q = {.action = "s3:ListBucket", .bucket = "photos", .key = "", .prefix = prefix};
    (void)state;
    for (unsigned i = 0; i < 1365; i++) {
        struct policy *p = NULL;
        spell(pattern, "ab*?", i);
        snprintf(text, sizeof text, WHEN("'StringLike': {'s3:prefix': '%s'}"), pattern);
        assert_int_equal(parse(text, &p), 0);
        for (unsigned k = 0; k < 63; k++) {
            spell(prefix, "ab", k);
            if ((policy_evaluate(p, &q) == POLICY_ALLOW) != (fnmatch(pattern, prefix, 0) == 0))
                fail_msg("'%s' and '%s'", pattern, prefix);
        }
        policy_free(p);
    }
}

static void the_cost_of_patterns_is_limited(void **state)
{
    char text[2048];
    (void)state;
    for (int extra = 0; extra <= 1; extra++) {
        snprintf(text, sizeof text, WHEN("'StringLike': {'s3:prefix': ['*%255s*%999s', '*%*s*']}"), "", "", 255 + extra, "");
        assert_int_equal(parse(text, NULL), extra == 0 ? 0 : DFS_EINVAL);
    }
}

static void conditions(void **state)
{
    const char *networks = WHEN("'IpAddress': {'aws:sourceip': ['10.1.0.0/16', 'fd00::/8']}, "
                                "'NotIpAddress': {'aws:SourceIp': '10.1.0.7'}");
    const struct policy_request any = {0};
    (void)state;
    ALLOWS(WHEN("'StringLike': {'s3:prefix': ['', 'home/*']}"), .prefix = "home/ann");
    ALLOWS(WHEN("'StringEquals': {'s3:prefix': ['', 'home/*']}"), .prefix = "");
    IS_SILENT(WHEN("'StringEquals': {'s3:prefix': ['', 'home/*']}"), .prefix = "home/ann");
    IS_SILENT(WHEN("'StringLike': {'s3:prefix': '*'}"), .prefix = NULL);
    ALLOWS(WHEN("'StringNotLike': {'s3:prefix': '*'}"), .prefix = NULL);
    IS_SILENT(WHEN("'StringNotEquals': {'s3:prefix': ['a', 'b']}"), .prefix = "b");
    ALLOWS(WHEN("'Bool': {'aws:SecureTransport': true}"), .is_secure = true);
    IS_SILENT(WHEN("'Bool': {'aws:SecureTransport': 'False'}"), .is_secure = true);
    assert_int_equal(effect_from(networks, "10.1.2.3", any), POLICY_ALLOW);
    assert_int_equal(effect_from(networks, "fd12::1", any), POLICY_ALLOW);
    assert_int_equal(effect_from(networks, "10.2.2.3", any), POLICY_SILENT);
    assert_int_equal(effect_from(networks, "10.1.0.7", any), POLICY_SILENT);
}

static void a_denial_wins_in_any_order(void **state)
{
#define ALLOW STATEMENT("Allow", "'*'", "'*'", "'*'", "")
#define DENY STATEMENT("Deny", "'*'", "'*'", "'arn:aws:s3:::photos/secret'", "")
    (void)state;
    assert_int_equal(EFFECT(POLICY(ALLOW "," DENY), .key = "secret"), POLICY_DENY);
    assert_int_equal(EFFECT(POLICY(DENY "," ALLOW), .key = "secret"), POLICY_DENY);
    ALLOWS(POLICY(DENY "," ALLOW), .key = "other");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_cannot_be_enforced_is_rejected),
        cmocka_unit_test(the_action_of_every_operation_can_be_named),
        cmocka_unit_test(principals_and_actions),
        cmocka_unit_test(resources),
        cmocka_unit_test(short_patterns_match_like_those_of_the_shell),
        cmocka_unit_test(the_cost_of_patterns_is_limited),
        cmocka_unit_test(conditions),
        cmocka_unit_test(a_denial_wins_in_any_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
