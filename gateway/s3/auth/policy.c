#include "gateway/s3/auth/policy.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "gateway/s3/base/arena.h"
#include "gateway/s3/base/names.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/whitelist.h"
#include "net/text/ascii.h"

#define RESOURCE_PREFIX "arn:aws:s3:::"
#define PRINCIPAL_PREFIX "arn:aws:iam::"
#define RESOURCE_MAX 2048u /* more than a bucket's name, a slash and a key */
/* Of all patterns together.  Each such byte may be compared with every byte of a key, on the gateway's loop. */
#define BETWEEN_STARS_MAX 512u

struct strings {
    char **v;
    size_t count;
};

enum test { TEST_PREFIX_EQUALS, TEST_PREFIX_LIKE, TEST_SOURCE, TEST_SECURE };

struct condition {
    enum test test;
    bool is_negated;
    struct strings values;
    struct whitelist sources; /* in the arena */
    struct condition *next;
};

struct statement {
    bool denies;
    struct strings principals; /* names of keys, or "*" */
    struct strings actions;    /* patterns in lower case */
    struct strings resources;  /* patterns without RESOURCE_PREFIX */
    struct condition *conditions;
};

struct policy {
    struct arena arena;
    struct statement *statements;
    size_t count;
};

/* An action pattern must match one of these, because a misspelled Deny would protect nothing. */
static const char *const known_actions[] = {
    "AbortMultipartUpload", "BypassGovernanceRetention", "CreateBucket", "DeleteBucket", "DeleteBucketPolicy",
    "DeleteBucketWebsite", "DeleteObject", "DeleteObjectTagging", "DeleteObjectVersion", "DeleteObjectVersionTagging",
    "GetAccelerateConfiguration", "GetBucketAcl", "GetBucketCORS", "GetBucketLocation", "GetBucketLogging", "GetBucketNotification",
    "GetBucketObjectLockConfiguration", "GetBucketOwnershipControls", "GetBucketPolicy", "GetBucketPolicyStatus",
    "GetBucketPublicAccessBlock", "GetBucketRequestPayment", "GetBucketTagging", "GetBucketVersioning", "GetBucketWebsite",
    "GetEncryptionConfiguration", "GetLifecycleConfiguration", "GetObject", "GetObjectAcl", "GetObjectAttributes",
    "GetObjectLegalHold", "GetObjectRetention", "GetObjectTagging", "GetObjectVersion", "GetObjectVersionAcl",
    "GetObjectVersionAttributes", "GetObjectVersionTagging", "GetReplicationConfiguration", "ListAllMyBuckets", "ListBucket",
    "ListBucketMultipartUploads", "ListBucketVersions", "ListMultipartUploadParts", "PutBucketAcl", "PutBucketCORS",
    "PutBucketObjectLockConfiguration", "PutBucketOwnershipControls", "PutBucketPolicy", "PutBucketPublicAccessBlock",
    "PutBucketTagging", "PutBucketVersioning", "PutEncryptionConfiguration", "PutLifecycleConfiguration", "PutObject",
    "PutObjectAcl", "PutObjectLegalHold", "PutObjectRetention", "PutObjectTagging", "PutObjectVersionAcl",
    "PutObjectVersionTagging", "PutReplicationConfiguration",
};

static const struct {
    const char *operator, *key;
    enum test test;
    bool is_negated;
} known_conditions[] = {
    {"StringEquals", "s3:prefix", TEST_PREFIX_EQUALS, false},
    {"StringNotEquals", "s3:prefix", TEST_PREFIX_EQUALS, true},
    {"StringLike", "s3:prefix", TEST_PREFIX_LIKE, false},
    {"StringNotLike", "s3:prefix", TEST_PREFIX_LIKE, true},
    {"IpAddress", "aws:SourceIp", TEST_SOURCE, false},
    {"NotIpAddress", "aws:SourceIp", TEST_SOURCE, true},
    {"Bool", "aws:SecureTransport", TEST_SECURE, false},
};

/* ---- wildcards ---- */

static bool is_continuation(char c)
{
    return (c & 0xc0) == 0x80;
}

static const char *after_character(const char *text)
{
    do
        text++;
    while (is_continuation(*text));
    return text;
}

/* The end of the text that has as many characters as the pattern, or all of a shorter text. */
static const char *tail_for(const char *pattern, const char *text)
{
    const char *tail = text + strlen(text);
    for (; *pattern != '\0' && tail > text; pattern = after_character(pattern))
        do
            tail--;
        while (tail > text && is_continuation(*tail));
    return tail;
}

/* '*' is any text, and '?' one character of UTF-8.  A mismatch returns only to the latest '*', because whatever an earlier one
 * could absorb, that one can too.  Only the bytes between the first and the last '*' are compared more than once. */
static bool matches(const char *pattern, const char *text, bool lowers_text)
{
    const char *after_star = NULL, *resumed = NULL;
    while (*text != '\0') {
        if (*pattern == '*') {
            bool is_last = strchr(++pattern, '*') == NULL;
            after_star = is_last ? NULL : pattern;
            text = resumed = is_last ? tail_for(pattern, text) : text;
        } else if (*pattern == '?') {
            pattern++;
            text = after_character(text);
        } else if (*pattern == (lowers_text ? ascii_lower(*text) : *text)) {
            pattern++;
            text++;
        } else if (after_star != NULL) {
            pattern = after_star;
            text = resumed = after_character(resumed);
        } else {
            return false;
        }
    }
    return pattern[strspn(pattern, "*")] == '\0';
}

/* ---- parsing ---- */

struct parser {
    struct arena *arena;
    const char *bucket;
    char *why;
    size_t between_stars;
};

__attribute__((format(printf, 2, 3))) static bool reject(struct parser *p, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(p->why, POLICY_WHY_MAX, fmt, ap);
    va_end(ap);
    return false;
}

/* A policy may have a single value wherever it may have an array. */
static size_t element_count(const json_t *value)
{
    return json_is_array(value) ? json_array_size(value) : value != NULL;
}

static json_t *element(json_t *value, size_t i)
{
    return json_is_array(value) ? json_array_get(value, i) : value;
}

static bool parse_strings(struct parser *p, json_t *value, const char *name, struct strings *out)
{
    if ((out->count = element_count(value)) == 0)
        return reject(p, "A statement has no value for %s.", name);
    if ((out->v = arena_array(p->arena, out->count, sizeof *out->v)) == NULL)
        return false;
    for (size_t i = 0; i < out->count; i++) {
        const json_t *e = element(value, i);
        const char *text = json_is_true(e) ? "true" : json_is_false(e) ? "false" : json_string_value(e);
        if (text == NULL)
            return reject(p, "%s must be a string or an array of strings.", name);
        if (strstr(text, "${") != NULL)
            return reject(p, "Policy variables are not supported: \"%.100s\".", text);
        const char *star = strchr(text, '*');
        if (star != NULL && (p->between_stars += (size_t)(strrchr(text, '*') - star)) > BETWEEN_STARS_MAX)
            return reject(p, "The patterns have more than %u bytes in all between their first and last *.", BETWEEN_STARS_MAX);
        if ((out->v[i] = arena_text(p->arena, bytes_str(text))) == NULL)
            return false;
    }
    return true;
}

static bool has_only(struct parser *p, json_t *object, const char *const *names)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
        if (!is_one_of(bytes_str(name), names))
            return reject(p, "The element \"%.100s\" is not supported.", name);
    return true;
}

/* The name of a key stands for both a user and an account.  NULL: the ARN names something else, such as a role. */
static char *name_in_arn(char *arn)
{
    if (strncmp(arn, PRINCIPAL_PREFIX, strlen(PRINCIPAL_PREFIX)) != 0)
        return NULL;
    char *account = arn + strlen(PRINCIPAL_PREFIX), *colon = strchr(account, ':');
    if (colon == NULL)
        return NULL;
    if (strcmp(colon, ":root") == 0) {
        *colon = '\0';
        return account;
    }
    return strncmp(colon, ":user/", strlen(":user/")) == 0 ? colon + strlen(":user/") : NULL;
}

static bool parse_principals(struct parser *p, json_t *value, struct strings *out)
{
    if (json_object_size(value) == 1 && json_object_get(value, "AWS") != NULL)
        value = json_object_get(value, "AWS");
    else if (!json_is_string(value) || strcmp(json_string_value(value), "*") != 0)
        return reject(p, "Principal must be \"*\" or {\"AWS\": ...}.");
    if (!parse_strings(p, value, "Principal", out))
        return false;
    for (size_t i = 0; i < out->count; i++) {
        if (strcmp(out->v[i], "*") == 0)
            continue;
        char *name = strchr(out->v[i], ':') != NULL ? name_in_arn(out->v[i]) : out->v[i];
        if (name == NULL || *name == '\0' || strpbrk(name, "*?/:") != NULL)
            return reject(p, "A principal must be *, the name of a key, or " PRINCIPAL_PREFIX ":user/NAME: \"%.100s\".", out->v[i]);
        out->v[i] = name;
    }
    return true;
}

static bool is_known_action(const char *pattern)
{
    if (strncmp(pattern, "s3:", 3) != 0)
        return strcmp(pattern, "*") == 0;
    for (size_t i = 0; i < ARRAY_LEN(known_actions); i++)
        if (matches(pattern + 3, known_actions[i], true))
            return true;
    return false;
}

static bool parse_actions(struct parser *p, json_t *value, struct strings *out)
{
    if (!parse_strings(p, value, "Action", out))
        return false;
    for (size_t i = 0; i < out->count; i++) {
        for (char *c = out->v[i]; *c != '\0'; c++)
            *c = ascii_lower(*c);
        if (!is_known_action(out->v[i]))
            return reject(p, "The action \"%.100s\" is not one of this server.", out->v[i]);
    }
    return true;
}

static bool parse_resources(struct parser *p, json_t *value, struct strings *out)
{
    if (!parse_strings(p, value, "Resource", out))
        return false;
    for (size_t i = 0; i < out->count; i++) {
        if (strncmp(out->v[i], RESOURCE_PREFIX, strlen(RESOURCE_PREFIX)) == 0)
            out->v[i] += strlen(RESOURCE_PREFIX);
        else if (strcmp(out->v[i], "*") != 0)
            return reject(p, "A resource must begin with " RESOURCE_PREFIX ", unlike \"%.100s\".", out->v[i]);
        const char *bucket = arena_text(p->arena, bytes_of(out->v[i], strcspn(out->v[i], "/")));
        if (bucket == NULL)
            return false;
        if (!matches(bucket, p->bucket, false))
            return reject(p, "The resource \"%.100s\" is not in this bucket.", out->v[i]);
    }
    return true;
}

static bool parse_sources(struct parser *p, struct condition *c)
{
    if ((c->sources.v = arena_array(p->arena, c->values.count, sizeof *c->sources.v)) == NULL)
        return false;
    for (size_t i = 0; i < c->values.count; i++) {
        struct whitelist one;
        whitelist_init(&one);
        bool is_valid = whitelist_add(&one, bytes_str(c->values.v[i]), NULL) == 0 && one.n == 1;
        if (is_valid)
            c->sources.v[c->sources.n++] = one.v[0];
        whitelist_release(&one);
        if (!is_valid)
            return reject(p, "\"%.100s\" is neither an IP address nor a network.", c->values.v[i]);
    }
    return true;
}

static bool parse_condition(struct parser *p, const char *operator, const char *key, json_t *value, struct statement *s)
{
    size_t k = 0;
    while (k < ARRAY_LEN(known_conditions) &&
           (strcmp(operator, known_conditions[k].operator) != 0 || strcasecmp(key, known_conditions[k].key) != 0))
        k++;
    if (k == ARRAY_LEN(known_conditions))
        return reject(p, "The condition %.40s on %.60s is not supported. Only s3:prefix, aws:SourceIp and aws:SecureTransport are.",
                      operator, key);
    struct condition *c = arena_alloc(p->arena, sizeof *c);
    if (c == NULL || !parse_strings(p, value, known_conditions[k].key, &c->values))
        return false;
    c->test = known_conditions[k].test;
    c->is_negated = known_conditions[k].is_negated;
    c->next = s->conditions;
    s->conditions = c;
    for (size_t i = 0; c->test == TEST_SECURE && i < c->values.count; i++)
        if (strcasecmp(c->values.v[i], "true") != 0 && strcasecmp(c->values.v[i], "false") != 0)
            return reject(p, "aws:SecureTransport must be true or false.");
    return c->test != TEST_SOURCE || parse_sources(p, c);
}

static bool parse_conditions(struct parser *p, json_t *conditions, struct statement *s)
{
    const char *operator, *key;
    json_t *keys, *value;
    if (conditions != NULL && !json_is_object(conditions))
        return reject(p, "Condition must be an object.");
    json_object_foreach(conditions, operator, keys) {
        if (json_object_size(keys) == 0)
            return reject(p, "The condition %.40s must be an object with at least one key.", operator);
        json_object_foreach(keys, key, value)
            if (!parse_condition(p, operator, key, value, s))
                return false;
    }
    return true;
}

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

static bool parse_statement(struct parser *p, json_t *object, struct statement *s)
{
    const json_t *effect = json_object_get(object, "Effect");
    s->denies = is_text(effect, "Deny");
    if (!s->denies && !is_text(effect, "Allow"))
        return reject(p, "A statement must be an object whose Effect is Allow or Deny.");
    return has_only(p, object, NAMES("Sid", "Effect", "Principal", "Action", "Resource", "Condition")) &&
           parse_principals(p, json_object_get(object, "Principal"), &s->principals) &&
           parse_actions(p, json_object_get(object, "Action"), &s->actions) &&
           parse_resources(p, json_object_get(object, "Resource"), &s->resources) &&
           parse_conditions(p, json_object_get(object, "Condition"), s);
}

static bool parse_document(struct parser *p, json_t *root, struct policy *policy)
{
    json_t *version = json_object_get(root, "Version"), *statements = json_object_get(root, "Statement");
    if (!has_only(p, root, NAMES("Version", "Id", "Statement")))
        return false;
    if (version != NULL && !is_text(version, "2012-10-17") && !is_text(version, "2008-10-17"))
        return reject(p, "Version must be 2012-10-17 or 2008-10-17.");
    if ((policy->count = element_count(statements)) == 0)
        return reject(p, "The policy has no Statement.");
    if ((policy->statements = arena_array(p->arena, policy->count, sizeof *policy->statements)) == NULL)
        return false;
    for (size_t i = 0; i < policy->count; i++)
        if (!parse_statement(p, element(statements, i), &policy->statements[i]))
            return false;
    return true;
}

static bool parse_text(struct parser *p, struct bytes text, struct policy *policy)
{
    json_error_t error;
    if (text.n > POLICY_TEXT_MAX)
        return reject(p, "The policy is larger than 20 KB.");
    if (text.n == 0 || memchr(text.p, '\0', text.n) != NULL)
        return reject(p, "The policy is not JSON.");
    json_t *root = json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES, &error);
    if (root == NULL)
        return reject(p, "The policy is not JSON: line %d: %s.", error.line, error.text);
    bool is_valid = parse_document(p, root, policy);
    json_decref(root);
    return is_valid;
}

int policy_parse(struct bytes text, const char *bucket, struct policy **out, char why[POLICY_WHY_MAX])
{
    struct policy *policy = calloc(1, sizeof *policy);
    if (policy == NULL)
        return DFS_ENOMEM;
    struct parser p = {.arena = &policy->arena, .bucket = bucket, .why = why};
    int rc = parse_text(&p, text, policy) ? 0 : policy->arena.failed ? DFS_ENOMEM : DFS_EINVAL;
    if (rc == 0 && out != NULL)
        *out = policy;
    else
        policy_free(policy);
    return rc;
}

void policy_free(struct policy *p)
{
    if (p != NULL)
        arena_release(&p->arena);
    free(p);
}

/* ---- evaluating ---- */

static bool any_matches(const struct strings *patterns, const char *text, bool lowers_text)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (matches(patterns->v[i], text, lowers_text))
            return true;
    return false;
}

static bool any_equals(const struct strings *values, const char *text, int (*compare)(const char *, const char *))
{
    for (size_t i = 0; i < values->count; i++)
        if (compare(values->v[i], text) == 0)
            return true;
    return false;
}

static bool passes_test(const struct condition *c, const struct policy_request *q)
{
    switch (c->test) {
    case TEST_PREFIX_EQUALS:
        return q->prefix != NULL && any_equals(&c->values, q->prefix, strcmp);
    case TEST_PREFIX_LIKE:
        return q->prefix != NULL && any_matches(&c->values, q->prefix, false);
    case TEST_SOURCE:
        return whitelist_allows(&c->sources, q->source);
    case TEST_SECURE:
        return any_equals(&c->values, q->is_secure ? "true" : "false", strcasecmp);
    }
    return false;
}

static bool applies(const struct statement *s, const struct policy_request *q, const char *resource)
{
    /* A principal has no wildcard unless it is "*", which is also the only one that matches the empty name. */
    if (!any_matches(&s->principals, q->principal != NULL ? q->principal : "", false) ||
        !any_matches(&s->actions, q->action, true) || !any_matches(&s->resources, resource, false))
        return false;
    for (const struct condition *c = s->conditions; c != NULL; c = c->next)
        if (passes_test(c, q) == c->is_negated)
            return false;
    return true;
}

enum policy_effect policy_evaluate(const struct policy *p, const struct policy_request *request)
{
    char resource[RESOURCE_MAX];
    enum policy_effect effect = POLICY_SILENT;
    int n = snprintf(resource, sizeof resource, "%s%s%s", request->bucket, request->key[0] != '\0' ? "/" : "", request->key);
    if (n < 0 || (size_t)n >= sizeof resource)
        return POLICY_DENY;
    for (size_t i = 0; i < p->count && effect != POLICY_DENY; i++) {
        const struct statement *s = &p->statements[i];
        if ((s->denies || effect == POLICY_SILENT) && applies(s, request, resource))
            effect = s->denies ? POLICY_DENY : POLICY_ALLOW;
    }
    return effect;
}
