/* Bucket policies.  The texts use single quotes for JSON's double ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fnmatch.h>
#include <stdio.h>
#include <strings.h>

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
#define DENYING(elements) POLICY("{'Effect': 'Deny', " elements "}")
#define BUCKET "'arn:aws:s3:::photos'"
#define OBJECTS "'arn:aws:s3:::photos/*'"
#define IF(conditions) ", 'Condition': {" conditions "}"
#define LIST(prefix) .action = "s3:ListBucket", .key = "", .values[CONDITION_PREFIX] = bytes_str(prefix)
#define WITH(key, text) .values[CONDITION_##key] = bytes_str(text)
#define TAG(k, x) (&(S3__Pair){.name = (char *)(k), .value = (char *)(x)})
#define TAGS(...) {(S3__Pair *[]){__VA_ARGS__}, sizeof((S3__Pair *[]){__VA_ARGS__}) / sizeof(S3__Pair *)}

static struct bytes unquote(const char *quoted)
{
    static char text[2 * POLICY_TEXT_MAX];
    size_t n = strlen(quoted);
    for (size_t i = 0; i < n; i++)
        text[i] = quoted[i] == '\'' ? '"' : quoted[i];
    return bytes_of(text, n);
}

static int parse(const char *quoted, struct policy **out)
{
    char why[POLICY_WHY_MAX] = "";
    int rc = policy_parse(unquote(quoted), "photos", out, why);
    assert_int_equal(why[0] != '\0', rc == DFS_EINVAL);
    return rc;
}

static const char any_object[] = "any";

static enum policy_effect effect_from(const char *text, const char *ip, struct policy_request q)
{
    struct sockaddr_storage source;
    socklen_t len;
    char why[POLICY_WHY_MAX];
    struct policy *p = NULL;
    assert_int_equal(addr_numeric(ip, 1, &source, &len), 0);
    q.source = (struct sockaddr *)&source;
    q.bucket = "photos";
    q.action = q.action != NULL ? q.action : "s3:GetObject";
    q.key = q.key == any_object ? NULL : q.key != NULL ? q.key : "a";
    assert_int_equal(policy_parse_stored(unquote(text), "photos", &p, why), 0);
    enum policy_effect effect = policy_evaluate(p, &q);
    policy_free(p);
    return effect;
}

#define EFFECT(text, ...) effect_from((text), "10.1.2.3", (struct policy_request){__VA_ARGS__})
#define ALLOWS(text, ...) assert_int_equal(EFFECT(text, __VA_ARGS__), POLICY_ALLOW)
#define DENIES(text, ...) assert_int_equal(EFFECT(text, __VA_ARGS__), POLICY_DENY)
#define IS_SILENT(text, ...) assert_int_equal(EFFECT(text, __VA_ARGS__), POLICY_SILENT)

static void what_cannot_be_enforced_is_rejected(void **)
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
        FOR("{'AWS': 'arn:aws:iam::*:root'}"), FOR("{'AWS': 'arn:aws:iam::1:role/*'}"), FOR("{'Service': 'logging'}"),
        FOR("{'AWS': '*', 'Service': 'logging'}"),
        DOING("'s3:GetObjects'"), DOING("'GetObject'"), DOING("'iam:*'"), DOING("[1]"), DOING("[]"),
        ON("other/*"), ON("photos2"), ON(""), ON("photos/${jwt:sub}/*"), POLICY(STATEMENT("Allow", "'*'", "'*'", "'photos'", "")),
        WHEN("'StringLike': {'aws:SourceVpc': 'x'}"), WHEN("'StringLikeIf': {'s3:prefix': 'x'}"), WHEN("'StringLike': {}"),
        WHEN("'StringLike': {'s3:prefix': []}"), WHEN("'Bool': {'aws:SecureTransport': 'no'}"), WHEN("'Bool': 1"),
        WHEN("'IpAddress': {'aws:SourceIp': ''}"), WHEN("'IpAddress': {'aws:SourceIp': '10.0.0.0/33'}"),
        WHEN("'IpAddress': {'aws:SourceIp': '10.0.0.1,10.0.0.2'}"), WHEN("'IpAddress': {'s3:prefix': '10.0.0.1'}"),
        WHEN("'StringEquals': {'aws:SourceIp': '10.0.0.1'}"), WHEN("'NullIfExists': {'s3:prefix': true}"), WHEN("'Null': {'s3:prefix': 1}"),
        WHEN("'StringEquals': {'s3:ExistingObjectTag/': 'x'}"), WHEN("'StringEquals': {'s3:RequestObjectTag/${aws:username}': 'x'}"),
        WHEN("'NumericEquals': {'s3:max-keys': -1}"), WHEN("'DateLessThan': {'aws:CurrentTime': 'tomorrow!!'}"),
        ON("photos/${aws:username"), ON("${aws:username}/*"), FOR("{'AWS': '${x}'}"), DOING("'s3:${*}'"),
        "{'Version': '2008-10-17', 'Statement': " STATEMENT("Allow", "'*'", "'*'", "'arn:aws:s3:::photos/${aws:username}'", "") "}",
        POLICY("{'Effect': 'Allow', 'NotPrincipal': {'AWS': 'ann'}, 'Action': '*', 'Resource': '*'}"),
        POLICY(STATEMENT("Deny", "'*'", "'*'", "'*'", ", 'NotResource': " BUCKET)),
        DENYING("'Principal': '*', 'NotAction': 's3:GetObjects', 'Resource': '*'"),
        DENYING("'Principal': '*', 'Action': '*', 'NotResource': 'arn:aws:s3:::other/*'"),
    };
    static char padded[POLICY_TEXT_MAX + 2];
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        if (parse(texts[i], NULL) != DFS_EINVAL)
            fail_msg("accepted: %s", texts[i]);
    for (int extra = 0; extra <= 1; extra++) {
        snprintf(padded, sizeof padded, "%-*s", (int)POLICY_TEXT_MAX + extra, FOR("'*'"));
        assert_int_equal(parse(padded, NULL), extra == 0 ? 0 : DFS_EINVAL);
    }
}

static void the_action_of_every_operation_can_be_named(void **)
{
    char text[256];
    for (size_t i = 0; i < s3_operation_count; i++) {
        if (s3_operations[i].method == HTTP_OPTIONS)
            continue;
        snprintf(text, sizeof text, DOING("'%s'"), s3_operations[i].action);
        ALLOWS(text, .action = s3_operations[i].action);
        /* A batch delete and a form go to the bucket, and name their objects in the body. */
        bool names_objects = s3_operations[i].target == S3_ON_OBJECT || s3_operations[i].method == HTTP_POST;
        assert_int_equal(action_named(s3_operations[i].action)->resource,
                         names_objects ? RESOURCE_OBJECT : s3_operations[i].target == S3_ON_BUCKET ? RESOURCE_BUCKET : RESOURCE_OTHER);
    }
    DENIES(DOING("'*'"), .action = "s3:Unknown");
}

static void the_table_decides_what_is_valid(void **)
{
    char text[512];
    for (const struct action *a = s3_actions; a < s3_actions + s3_action_count; a++) {
        bool is_bucket_list = a == action_named("s3:ListAllMyBuckets");
        assert_true(a == s3_actions || strcasecmp(a[-1].name, a->name) < 0);
        if (a == action_named("s3:DeleteBucketCors")) /* only MinIO's dialect has it */
            continue;
        snprintf(text, sizeof text, POLICY(STATEMENT("Deny", "'*'", "'s3:%s'", BUCKET, "")), a->name);
        assert_int_equal(parse(text, NULL) == 0, a->resource != RESOURCE_OBJECT && !is_bucket_list);
        snprintf(text, sizeof text, POLICY(STATEMENT("Deny", "'*'", "'s3:%s'", OBJECTS, "")), a->name);
        assert_int_equal(parse(text, NULL) == 0, a->resource != RESOURCE_BUCKET && !is_bucket_list);
        for (enum condition_key key = 0; key < CONDITION_KEYS && a->resource != RESOURCE_OTHER; key++) {
            const char *name = condition_keys[key].name;
            snprintf(text, sizeof text, POLICY(STATEMENT("Deny", "'*'", "'s3:%s'", "'*'", IF("'Null': {'%s%s': true}"))), a->name, name,
                     name[strlen(name) - 1] == '/' ? "tag" : "");
            bool is_global = name[0] == 'a' || strstr(name, "signature") != NULL || key == CONDITION_AUTH_TYPE;
            assert_int_equal(parse(text, NULL) == 0, is_global || (a->keys & KEY_BIT(key)) != 0);
        }
    }
}

static void a_stored_policy_holds_as_far_as_it_applies(void **)
{
#define UNLESS_PRIVATE IF("'StringNotLike': {'s3:prefix': 'private/*'}")
#define BOTH "['s3:GetObject', 's3:ListBucket']"
    static const char *const texts[] = {
        POLICY(STATEMENT("Allow", "'*'", BOTH, "'*'", UNLESS_PRIVATE)), POLICY(STATEMENT("Deny", "'*'", BOTH, "'*'", UNLESS_PRIVATE)),
        POLICY(STATEMENT("Deny", "'*'", BOTH, OBJECTS, "")),            POLICY(STATEMENT("Allow", "'*'", "'s3:*'", OBJECTS, UNLESS_PRIVATE)),
        POLICY(STATEMENT("Deny", "'*'", "'s3:L*Bucket*'", OBJECTS, "")), POLICY(STATEMENT("Allow", "'*'", "'s3:Get*'", "'*'", UNLESS_PRIVATE)),
    };
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        assert_int_equal(parse(texts[i], NULL), DFS_EINVAL);
    struct policy *p = NULL;
    assert_int_equal(parse(POLICY(STATEMENT("Allow", "'*'", BOTH, BUCKET, "")), &p), 0);
    assert_non_null(strstr(policy_warning(p), "s3:GetObject"));
    policy_free(p);
    IS_SILENT(texts[0], .key = "private/a");
    ALLOWS(texts[0], LIST("public/"));
    DENIES(texts[1], .key = "a");
    DENIES(texts[2], .key = "a");
    IS_SILENT(texts[3], .key = "private/a");
    IS_SILENT(texts[5], .key = "private/a");
}

static void what_does_not_do_what_it_says_is_a_warning(void **)
{
#define IF_KEPT IF("'StringEquals': {'s3:ExistingObjectTag/keep': 'yes'}")
#define HARMLESS STATEMENT("Allow", "'*'", "'s3:GetObject'", BUCKET, "")
    static const struct {
        const char *text, *warning;
    } cases[] = {
        {POLICY(STATEMENT("Allow", "'*'", "'s3:*'", "[" BUCKET "," OBJECTS "]", UNLESS_PRIVATE)), "s3:GetObject, so the Allow"},
        {POLICY("{'Effect': 'Allow', 'Principal': '*', 'NotAction': 's3:Get*', 'Resource': '*'" UNLESS_PRIVATE "}"), "s3:DeleteObject"},
        {POLICY(HARMLESS "," STATEMENT("Deny", "'*'", "'s3:*'", OBJECTS, IF_KEPT) "," HARMLESS), "s3:DeleteObject, so the Deny"},
        {POLICY(STATEMENT("Deny", "'*'", "'s3:Put*'", OBJECTS, IF_KEPT)), "s3:PutObject, so the Deny"},
        {POLICY(STATEMENT("Deny", "'*'", "'s3:CreateJob'", "'*'", "")), "cannot deny"},
        {POLICY(STATEMENT("Deny", "'*'", "'s3:ListAll*'", "'*'", "")), "cannot deny"},
        {POLICY(STATEMENT("Allow", "'*'", "'s3:*'", BUCKET, UNLESS_PRIVATE)), NULL},
        {POLICY(STATEMENT("Allow", "'*'", "'s3:*'", OBJECTS, IF_KEPT)), NULL},
        {POLICY(STATEMENT("Deny", "'*'", "'s3:Get*'", OBJECTS, IF_KEPT)), NULL},
        {POLICY(STATEMENT("Deny", "'*'", "'s3:*'", "'*'", IF("'Bool': {'aws:SecureTransport': false}"))), NULL},
        {DOING("'s3:ListAllMyBuckets'"), NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct policy *p = NULL;
        assert_int_equal(parse(cases[i].text, &p), 0);
        const char *warning = policy_warning(p);
        if (warning == NULL ? cases[i].warning != NULL : cases[i].warning == NULL || strstr(warning, cases[i].warning) == NULL)
            fail_msg("%s: %s", cases[i].text, warning != NULL ? warning : "no warning");
        policy_free(p);
    }
    /* A stored policy may have this Deny. */
    DENIES(POLICY(STATEMENT("Deny", "'*'", "['s3:ListAllMyBuckets', 's3:GetObject']", "'*'", "")), .key = "a");
}

static void negated_elements(void **)
{
    const char *actions = DENYING("'Principal': '*', 'NotAction': ['s3:Get*', 's3:ListBucket'], 'Resource': '*'");
    const char *resources = DENYING("'Principal': '*', 'Action': '*', 'NotResource': 'arn:aws:s3:::photos/public/*'");
    const char *principals = DENYING("'NotPrincipal': {'AWS': 'ann'}, 'Action': '*', 'Resource': '*'");
    IS_SILENT(actions, .action = "s3:GetObjectTagging");
    DENIES(actions, .action = "s3:PutObject");
    IS_SILENT(resources, .key = "public/a");
    DENIES(resources, .key = "a");
    DENIES(resources, LIST(""));
    IS_SILENT(principals, .principal = "ann");
    DENIES(principals, .principal = "bob");
    DENIES(principals, .principal = NULL);
}

static void variables(void **)
{
    const char *home = ON("photos/${aws:username}/*");
    ALLOWS(home, .principal = "ann", .key = "ann/a");
    IS_SILENT(home, .principal = "ann", .key = "anna/a");
    IS_SILENT(home, .principal = NULL, .key = "/a");
    IS_SILENT(home, .principal = "*", .key = "ann/a");
    IS_SILENT(home, .principal = "\xff", .key = "ann/a");
    ALLOWS(ON("photos/*/${aws:userid}"), .principal = "ann", .principal_id = "ID", .key = "a/ID");
    ALLOWS(ON("photos/${*}${?}${$}{"), .key = "*?${");
    IS_SILENT(ON("photos/${*}"), .key = "a");
    ALLOWS(WHEN("'StringEquals': {'s3:prefix': 'home/${aws:username}'}"), .principal = "ann", LIST("home/ann"));
    ALLOWS(WHEN("'StringNotEquals': {'s3:prefix': '${aws:username}'}"), .principal = NULL, LIST(""));
}

static void principals_and_actions(void **)
{
    ALLOWS(FOR("'*'"), .principal = NULL);
    ALLOWS(FOR("{'AWS': ['*']}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': ['bob', 'ann']}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': 'arn:aws:iam::123:user/ann'}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': 'arn:aws:iam::ann:root'}"), .principal = "ann");
    ALLOWS(FOR("{'AWS': 'ID'}"), .principal = "ann", .principal_id = "ID");
    IS_SILENT(FOR("{'AWS': 'ann'}"), .principal = "anna");
    IS_SILENT(FOR("{'AWS': 'ann'}"), .principal = "Ann");
    IS_SILENT(FOR("{'AWS': 'ann'}"), .principal = NULL);
    ALLOWS(DOING("'S3:GETOBJECT'"), .action = "s3:GetObject");
    ALLOWS(DOING("['s3:Put*', 's3:*Object']"), .action = "s3:GetObject");
    IS_SILENT(DOING("'s3:GetObject'"), .action = "s3:GetObjectVersion");
}

static void resources(void **)
{
    char key[1025] = "";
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

static void short_patterns_match_like_those_of_the_shell(void **)
{
    char pattern[8], prefix[8], text[256];
    struct policy_request q = {.action = "s3:ListBucket", .bucket = "photos", .key = ""};
    for (unsigned i = 0; i < 1365; i++) {
        struct policy *p = NULL;
        spell(pattern, "ab*?", i);
        snprintf(text, sizeof text, WHEN("'StringLike': {'s3:prefix': '%s'}"), pattern);
        assert_int_equal(parse(text, &p), 0);
        for (unsigned k = 0; k < 63; k++) {
            spell(prefix, "ab", k);
            q.values[CONDITION_PREFIX] = bytes_str(prefix);
            if ((policy_evaluate(p, &q) == POLICY_ALLOW) != (fnmatch(pattern, prefix, 0) == 0))
                fail_msg("'%s' and '%s'", pattern, prefix);
        }
        policy_free(p);
    }
}

static void the_cost_of_patterns_is_limited(void **)
{
    static char text[POLICY_TEXT_MAX], list[POLICY_TEXT_MAX - 256];
    for (int extra = 0; extra <= 1; extra++) {
        snprintf(text, sizeof text, WHEN("'StringLike': {'s3:prefix': ['?*%254s?*%999s*?', '*?%*s*']}"), "", "", 254 + extra, "");
        assert_int_equal(parse(text, NULL), extra == 0 ? 0 : DFS_EINVAL);
        char *end = list;
        for (int i = 0; i < 511 + extra; i++)
            end += sprintf(end, i % 2 == 0 ? "'https://*.site%d.example.com/*'," : "'*/${aws:username}/%d/*',", i);
        snprintf(text, sizeof text, WHEN("'StringLike': {'aws:Referer': [%s 'one*', '*/${aws:userid}/*.jpg']}"), list);
        assert_int_equal(parse(text, NULL), extra == 0 ? 0 : DFS_EINVAL);
        if (extra == 0) {
            ALLOWS(text, WITH(REFERER, "https://www.site510.example.com/a"));
            ALLOWS(text, .principal = "ann", WITH(REFERER, "a/ann/ann/509/b"));
            IS_SILENT(text, .principal = "bob", WITH(REFERER, "https://www.site511.example.com/ann/509/b"));
        }
    }
}

static void minio_has_spellings_and_actions_of_its_own(void **)
{
#define OF_MINIO "['s3:ListenBucketNotification', 's3:ListenNotification', 's3:ForceDeleteBucket', 's3:ListBucket']"
    const char *text = "{'ID': 'x', 'Statement': [" STATEMENT("Allow", "{'AWS': ['*']}", OF_MINIO, BUCKET, ", 'Sid': ''") "]}";
    struct policy *p = NULL;
    assert_int_equal(parse(text, &p), 0);
    assert_null(policy_warning(p));
    policy_free(p);
    ALLOWS(text, LIST(""));
    IS_SILENT(text, .action = "s3:DeleteBucket", .key = "");
    assert_int_equal(parse("{'Statement': [" STATEMENT("Deny", "'*'", "'s3:DeleteBucketCors'", BUCKET, "") "]}", &p), DFS_EINVAL);
    assert_int_equal(parse("{'Statement': [" STATEMENT("Deny", "'*'", "'s3:DeleteBucketC*'", BUCKET, "") "]}", &p), DFS_EINVAL);
}

static void conditions(void **)
{
    const char *networks = WHEN("'IpAddress': {'aws:sourceip': ['10.1.0.0/16', 'fd00::/8']}, "
                                "'NotIpAddress': {'aws:SourceIp': '10.1.0.7'}");
    const struct policy_request any = {0};
    ALLOWS(WHEN("'StringLike': {'s3:prefix': ['', 'home/*']}"), LIST("home/ann"));
    ALLOWS(WHEN("'StringEquals': {'s3:prefix': ['', 'home/*']}"), LIST(""));
    IS_SILENT(WHEN("'StringEquals': {'s3:prefix': ['', 'home/*']}"), LIST("home/ann"));
    IS_SILENT(WHEN("'StringLike': {'s3:prefix': '*'}"), LIST(NULL));
    ALLOWS(WHEN("'StringNotLike': {'s3:prefix': '*'}"), LIST(NULL));
    IS_SILENT(WHEN("'StringNotEquals': {'s3:prefix': ['a', 'b']}"), LIST("b"));
    ALLOWS(WHEN("'Bool': {'aws:SecureTransport': true}"), WITH(SECURE_TRANSPORT, "true"));
    IS_SILENT(WHEN("'Bool': {'aws:SecureTransport': 'False'}"), WITH(SECURE_TRANSPORT, "true"));
    assert_int_equal(effect_from(networks, "10.1.2.3", any), POLICY_ALLOW);
    assert_int_equal(effect_from(networks, "fd12::1", any), POLICY_ALLOW);
    assert_int_equal(effect_from(networks, "10.2.2.3", any), POLICY_SILENT);
    assert_int_equal(effect_from(networks, "10.1.0.7", any), POLICY_SILENT);
}

static void an_address_is_only_in_networks_of_its_version(void **)
{
    static const struct {
        const char *network, *address;
        bool is_inside;
    } cases[] = {
        {"::/0", "10.1.2.3", false},           {"::/0", "::ffff:10.1.2.3", false},      {"::/0", "::1", true},
        {"0.0.0.0/0", "2001:db8::1", false},   {"0.0.0.0/0", "::10.1.2.3", false},      {"10.0.0.0/8", "::ffff:10.1.2.3", true},
        {"::ffff:10.0.0.0/104", "10.1.2.3", true}, {"2001:DB8::/33", "2001:db8:8000::", false}, {"2001:DB8::/33", "2001:db8:7fff::", true},
    };
    char text[256];
    for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
        snprintf(text, sizeof text, WHEN("'%sIpAddress': {'aws:SourceIp': '%s'}"), i % 2 != 0 ? "Not" : "", cases[i / 2].network);
        if ((effect_from(text, cases[i / 2].address, (struct policy_request){0}) == POLICY_ALLOW) != (cases[i / 2].is_inside != i % 2))
            fail_msg("%s from %s", text, cases[i / 2].address);
    }
}

static void operators(void **)
{
    /* Whether the condition holds if the key is absent, and if it has each of the values. */
    static const struct {
        const char *condition;
        enum condition_key key;
        const char *values[3], *holds;
    } cases[] = {
        {"'StringEqualsIfExists': {'aws:Referer': 'a'}", CONDITION_REFERER, {"a", "A", ""}, "yyny"},
        {"'StringNotEqualsIgnoreCase': {'aws:Referer': ['a', 'b']}", CONDITION_REFERER, {"A", "b", "c"}, "ynny"},
        {"'ForAnyValue:StringNotLike': {'aws:Referer': 'a*'}", CONDITION_REFERER, {"a", "ab", "b"}, "nnny"},
        {"'Null': {'aws:Referer': 'true'}", CONDITION_REFERER, {"a", "", "true"}, "ynyn"},
        {"'Null': {'aws:Referer': false}", CONDITION_REFERER, {"a", "", "false"}, "nyny"},
        {"'NumericLessThanEquals': {'aws:EpochTime': 10}", CONDITION_EPOCH_TIME, {"9", "10", "11"}, "nyyn"},
        {"'NumericGreaterThan': {'aws:EpochTime': '10'}", CONDITION_EPOCH_TIME, {"9", "10", "011"}, "nnny"},
        {"'NumericNotEquals': {'aws:EpochTime': 10}", CONDITION_EPOCH_TIME, {"9", "10", "11"}, "yyny"},
        {"'DateLessThan': {'aws:CurrentTime': '1970-01-02'}", CONDITION_CURRENT_TIME, {"86399", "86400", "86401"}, "nynn"},
        {"'DateGreaterThanEquals': {'aws:CurrentTime': '1970-01-01T00:01:00Z'}", CONDITION_CURRENT_TIME, {"59", "60", "61"}, "nnyy"},
        {"'StringEquals': {'s3:x-amz-acl': 'a'}", CONDITION_ACL, {"a", "b", ""}, "nnnn"}, /* it does not apply to GetObject */
    };
    char text[256];
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        snprintf(text, sizeof text, WHEN("%s"), cases[i].condition);
        for (size_t k = 0; k <= ARRAY_LEN(cases[i].values); k++) {
            struct policy_request q = {0};
            q.values[cases[i].key] = k > 0 ? bytes_str(cases[i].values[k - 1]) : BYTES_NONE;
            if ((effect_from(text, "::1", q) == POLICY_ALLOW) != (cases[i].holds[k] == 'y'))
                fail_msg("%s with value %zu", text, k);
        }
    }
}

static void tags(void **)
{
    const char *existing = WHEN("'StringEquals': {'s3:ExistingObjectTag/a': '1'}");
    const char *all = WHEN("'ForAllValues:StringEquals': {'s3:RequestObjectTagKeys': ['a', 'b']}");
    const char *any = WHEN("'ForAnyValue:StringEquals': {'s3:RequestObjectTagKeys': 'b'}");
    ALLOWS(existing, .existing_tags = TAGS(TAG("b", "2"), TAG("A", "1")));
    IS_SILENT(existing, .existing_tags = TAGS(TAG("a", "2"), TAG("b", "1")), .request_tags = TAGS(TAG("a", "1")));
    ALLOWS(WHEN("'Null': {'s3:ExistingObjectTag/a': false}"), .existing_tags = TAGS(TAG("a", "")));
    ALLOWS(all, .action = "s3:PutObject");
    ALLOWS(all, .action = "s3:PutObject", .request_tags = TAGS(TAG("a", ""), TAG("b", "")));
    IS_SILENT(all, .action = "s3:PutObject", .request_tags = TAGS(TAG("a", ""), TAG("c", "")));
    IS_SILENT(any, .action = "s3:PutObject");
    ALLOWS(any, .action = "s3:PutObject", .request_tags = TAGS(TAG("a", ""), TAG("b", "")));
}

static void another_spelling_of_a_tag_gains_nothing(void **)
{
#define TAGGED(effect, operator) POLICY(STATEMENT(effect, "'*'", "'*'", "'*'", IF("'" operator "': {'s3:RequestObjectTag/Class': 'a'}")))
    S3__Pair *pairs[] = {TAG("Class", "b"), TAG("class", "a"), TAG("Class", "b")};
    for (size_t first = 0; first <= 1; first++) {
        struct policy_tags both = {pairs + first, 2};
        DENIES(TAGGED("Deny", "StringEquals"), .action = "s3:PutObject", .request_tags = both);
        DENIES(TAGGED("Deny", "StringNotEquals"), .action = "s3:PutObject", .request_tags = both);
        IS_SILENT(TAGGED("Allow", "StringEquals"), .action = "s3:PutObject", .request_tags = both);
        IS_SILENT(TAGGED("Allow", "StringNotEquals"), .action = "s3:PutObject", .request_tags = both);
    }
    DENIES(TAGGED("Deny", "StringEquals"), .action = "s3:PutObject", .request_tags = TAGS(TAG("CLASS", "a")));
    IS_SILENT(TAGGED("Deny", "StringEquals"), .action = "s3:PutObject", .request_tags = TAGS(TAG("Class", "A")));
    IS_SILENT(TAGGED("Allow", "StringEquals"), .action = "s3:PutObject");
    DENIES(TAGGED("Deny", "StringNotEquals"), .action = "s3:PutObject");
}

static void what_is_not_known_yet_favours_the_sender(void **)
{
    const char *unless_tagged = POLICY(STATEMENT("Deny", "'*'", "'*'", "'*'", IF("'Null': {'s3:ExistingObjectTag/a': true}")));
    ALLOWS(WHEN("'StringEquals': {'s3:ExistingObjectTag/a': '1'}"), .unknown_keys = KEY(EXISTING_TAG));
    IS_SILENT(WHEN("'StringEquals': {'s3:ExistingObjectTag/a': '1', 'aws:Referer': 'x'}"), .unknown_keys = KEY(EXISTING_TAG));
    IS_SILENT(unless_tagged, .unknown_keys = KEY(EXISTING_TAG));
    DENIES(unless_tagged, .action = "s3:DeleteObject", .unknown_keys = KEY(EXISTING_TAG));
    ALLOWS(ON("photos/a/*"), .key = any_object);
    IS_SILENT(ON("photos"), .key = any_object);
    DENIES(DENYING("'Principal': '*', 'Action': '*', 'Resource': " OBJECTS), .key = any_object);
    IS_SILENT(DENYING("'Principal': '*', 'Action': '*', 'Resource': ['arn:aws:s3:::photos/a*', 'arn:aws:s3:::photos/']"), .key = any_object);
    IS_SILENT(DENYING("'Principal': '*', 'Action': '*', 'NotResource': " OBJECTS), .key = any_object);
#define HOME "'arn:aws:s3:::photos/${aws:username}/*'"
#define ALLOWING_BUT(resource) POLICY("{'Effect': 'Allow', 'Principal': '*', 'Action': '*', 'NotResource': " resource "}")
    ALLOWS(ON("photos/${aws:username}/*"), .principal = "ann", .key = any_object);
    IS_SILENT(POLICY(STATEMENT("Allow", "'*'", "'*'", "[" BUCKET "," HOME "]", "")), .key = any_object);
    ALLOWS(ALLOWING_BUT(HOME), .key = any_object);
    IS_SILENT(ALLOWING_BUT(OBJECTS), .key = any_object);
    DENIES(DENYING("'Principal': '*', 'Action': '*', 'NotResource': " HOME), .key = any_object);
    IS_SILENT(DENYING("'Principal': '*', 'Action': '*', 'NotResource': " HOME), .principal = "ann", .key = any_object);
}

static void which_policies_are_public(void **)
{
    static const struct {
        const char *text;
        bool is_public;
    } cases[] = {
        {FOR("'*'"), true},
        {FOR("{'AWS': ['ann', '*']}"), true},
        {FOR("{'AWS': 'ann'}"), false},
        {POLICY(STATEMENT("Deny", "'*'", "'*'", "'*'", "")), false},
        {WHEN("'StringEquals': {'aws:Referer': 'x'}"), true},
        {WHEN("'IpAddress': {'aws:SourceIp': ['10.0.0.0/8', '2001:db8::/32', 'fd00::/8']}"), false},
        {WHEN("'IpAddress': {'aws:SourceIp': ['10.0.0.0/8', '0.0.0.0/1']}"), true},
        {WHEN("'IpAddress': {'aws:SourceIp': '2000::/3'}"), true},
        {WHEN("'NotIpAddress': {'aws:SourceIp': '10.0.0.0/8'}"), true},
        {WHEN("'StringEquals': {'aws:username': 'ann'}"), false},
        {WHEN("'StringEqualsIfExists': {'aws:username': 'ann'}"), true},
        {WHEN("'StringLike': {'aws:username': 'a*'}"), true},
        {WHEN("'StringEquals': {'aws:userid': 'anonymous'}"), true},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct policy *p = NULL;
        assert_int_equal(parse(cases[i].text, &p), 0);
        if (policy_is_public(p) != cases[i].is_public)
            fail_msg("%s", cases[i].text);
        policy_free(p);
    }
}

static void a_denial_wins_in_any_order(void **)
{
#define ALLOW STATEMENT("Allow", "'*'", "'*'", "'*'", "")
#define DENY STATEMENT("Deny", "'*'", "'*'", "'arn:aws:s3:::photos/secret'", "")
    assert_int_equal(EFFECT(POLICY(ALLOW "," DENY), .key = "secret"), POLICY_DENY);
    assert_int_equal(EFFECT(POLICY(DENY "," ALLOW), .key = "secret"), POLICY_DENY);
    ALLOWS(POLICY(DENY "," ALLOW), .key = "other");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_cannot_be_enforced_is_rejected),
        cmocka_unit_test(the_action_of_every_operation_can_be_named),
        cmocka_unit_test(the_table_decides_what_is_valid),
        cmocka_unit_test(a_stored_policy_holds_as_far_as_it_applies),
        cmocka_unit_test(what_does_not_do_what_it_says_is_a_warning),
        cmocka_unit_test(negated_elements),
        cmocka_unit_test(variables),
        cmocka_unit_test(principals_and_actions),
        cmocka_unit_test(resources),
        cmocka_unit_test(short_patterns_match_like_those_of_the_shell),
        cmocka_unit_test(the_cost_of_patterns_is_limited),
        cmocka_unit_test(minio_has_spellings_and_actions_of_its_own),
        cmocka_unit_test(conditions),
        cmocka_unit_test(an_address_is_only_in_networks_of_its_version),
        cmocka_unit_test(operators),
        cmocka_unit_test(tags),
        cmocka_unit_test(another_spelling_of_a_tag_gains_nothing),
        cmocka_unit_test(what_is_not_known_yet_favours_the_sender),
        cmocka_unit_test(which_policies_are_public),
        cmocka_unit_test(a_denial_wins_in_any_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
