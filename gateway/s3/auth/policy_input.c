/* Works on the JSON, because a warning quotes what the operator has written, and a parsed policy no longer has that. */
#include "gateway/s3/auth/policy_input.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/policy_values.h"
#include "needle/check.h"
#include "needle/label.h"
#include "net/text/text_buffer.h"

#define NAME_BYTES    256u
#define WARNING_BYTES 1024u

/* ---- cleaning ---- */

static json_t *unwrap(json_t *root)
{
    static const char *const wrappers[] = {"policyInfo", "Policy", "policy"};

    for (size_t i = 0; i < ARRAY_LEN(wrappers) && json_object_get(root, "Statement") == NULL; i++)
        if (json_is_object(json_object_get(root, wrappers[i])))
            root = json_object_get(root, wrappers[i]);
    return root;
}

/* Alone, an empty list would mean everything or nothing, so it stays and is rejected. */
static bool drop_if_empty(json_t *statement, const char *name, const char *opposite)
{
    json_t *list = json_object_get(statement, name);

    return json_is_array(list) && json_array_size(list) == 0 && element_count(json_object_get(statement, opposite)) != 0 &&
           json_object_del(statement, name) == 0;
}

char *policy_input_clean(struct arena *a, char *text)
{
    json_t *root = json_loads(text, JSON_REJECT_DUPLICATES, NULL), *policy = unwrap(root);
    json_t *statements = json_object_get(policy, "Statement");
    bool is_changed = policy != root;

    for (size_t i = 0; i < element_count(statements); i++) {
        is_changed |= drop_if_empty(element_at(statements, i), "NotAction", "Action");
        is_changed |= drop_if_empty(element_at(statements, i), "Action", "NotAction");
        is_changed |= drop_if_empty(element_at(statements, i), "NotResource", "Resource");
        is_changed |= drop_if_empty(element_at(statements, i), "Resource", "NotResource");
    }
    if (is_changed) {
        char *cleaned = json_dumps(policy, JSON_COMPACT);

        text = cleaned != NULL ? arena_text(a, bytes_str(cleaned)) : NULL;
        free(cleaned);
    }
    json_decref(root);
    return text;
}

/* ---- what statements cover ---- */

struct review {
    json_t *statements, *statement;
    size_t number; /* of `statement`, from 1 */
    void (*warn)(void *arg, const char *sentences);
    void *arg;
};

static bool list_matches(json_t *patterns, const char *text, bool ignores_case)
{
    for (size_t i = 0; i < element_count(patterns); i++) {
        const char *pattern = json_string_value(element_at(patterns, i));

        if (pattern != NULL && wildcards_match(pattern, bytes_str(text), ignores_case))
            return true;
    }
    return false;
}

/* `negation` is "NotAction" or "NotResource". */
static bool covers(json_t *statement, const char *negation, const char *text, bool ignores_case)
{
    json_t *excluded = json_object_get(statement, negation);

    return excluded != NULL ? !list_matches(excluded, text, ignores_case)
                            : list_matches(json_object_get(statement, negation + strlen("Not")), text, ignores_case);
}

static bool covers_action(json_t *statement, const char *action)
{
    return covers(statement, "NotAction", action, true);
}

static bool has_same(json_t *a, json_t *b, const char *element)
{
    return json_object_get(a, element) == json_object_get(b, element) ||
           json_equal(json_object_get(a, element), json_object_get(b, element));
}

/* Whether some statement has the effect of the reviewed one for this action and resource, and for the same senders.  A resource
 * that is NULL stands for those of the reviewed statement. */
static bool is_covered(const struct review *r, const char *action, const char *resource)
{
    for (size_t i = 0; i < element_count(r->statements); i++) {
        json_t *other = element_at(r->statements, i);

        if (has_same(other, r->statement, "Effect") && has_same(other, r->statement, "Principal") && covers_action(other, action) &&
            (resource != NULL ? covers(other, "NotResource", resource, false) : has_same(other, r->statement, "NotResource")) &&
            (json_object_get(other, "Condition") == NULL || has_same(other, r->statement, "Condition")))
            return true;
    }
    return false;
}

static struct action_name {
    char text[NAME_BYTES];
} name_of(size_t action)
{
    struct action_name name;

    snprintf(name.text, sizeof name.text, "s3:%s", s3_actions[action].name);
    return name;
}

static void say(const struct review *r, const char *sentences)
{
    char shown[WARNING_BYTES];

    label_text(bytes_str(sentences), shown, sizeof shown);
    r->warn(r->arg, shown);
}

/* ---- the objects of a bucket without the bucket ---- */

/* Whether the statement has an action on buckets that, for this one, would follow from MinIO's reading only. */
static bool misses_bucket(const struct review *r, const char *bucket, bool excludes)
{
    if (list_matches(json_object_get(r->statement, excludes ? "NotResource" : "Resource"), bucket, false))
        return false;
    for (size_t i = 0; i < s3_action_count; i++)
        if (s3_actions[i].resource == RESOURCE_BUCKET && covers_action(r->statement, name_of(i).text) &&
            (excludes || !is_covered(r, name_of(i).text, bucket)))
            return true;
    return false;
}

static void review_resources(const struct review *r)
{
    bool excludes = json_object_get(r->statement, "NotResource") != NULL;
    const char *element = excludes ? "NotResource" : "Resource";
    json_t *resources = json_object_get(r->statement, element);
    char bucket[NAME_BYTES], text[WARNING_BYTES];

    for (size_t i = 0; i < element_count(resources); i++) {
        const char *resource = json_string_value(element_at(resources, i));
        const char *slash = resource != NULL ? strchr(resource, '/') : NULL;

        if (slash == NULL || strcmp(slash, "/*") != 0)
            continue;
        snprintf(bucket, sizeof bucket, "%.*s", (int)(slash - resource), resource);
        if (!misses_bucket(r, bucket, excludes))
            continue;
        snprintf(
            text, sizeof text,
            "In statement %zu, %s/* means only the objects. MinIO also applies it to the actions on the bucket, such as listing "
            "it and setting its policy. For that meaning, add \"%s\" to %s.",
            r->number, bucket, bucket, element);
        say(r, text);
    }
}

/* ---- an action without its form for versions ---- */

static bool is_denied_too(const struct review *r, const char *action)
{
    json_t *resources = json_object_get(r->statement, "Resource");

    for (size_t i = 0; i < element_count(resources); i++)
        if (!is_covered(r, action, json_string_value(element_at(resources, i))))
            return false;
    return resources != NULL || is_covered(r, action, NULL);
}

static void review_denial(const struct review *r)
{
    struct text_buffer missing = {0};
    char text[WARNING_BYTES];

    for (size_t i = 0; i < s3_action_count; i++) {
        const struct action_name plain = name_of(i);
        const char *versioned =
            strcmp(plain.text, "s3:ListBucket") == 0 ? "s3:ListBucketVersions" : s3_action_for_version(plain.text);
        bool denies_plain = covers_action(r->statement, plain.text);
        const char *other = denies_plain ? versioned : plain.text;

        if (denies_plain != covers_action(r->statement, versioned) && !is_denied_too(r, other))
            text_printf(&missing, "%s\"%s\"", missing.len != 0 ? ", " : "", other);
    }
    if (missing.len != 0) {
        bool excludes = json_object_get(r->statement, "NotAction") != NULL;

        snprintf(
            text, sizeof text,
            "Statement %zu denies only one of an action and its form for versions. Unlike MinIO, dfs judges the two separately, so "
            "the other stays possible. To deny both, %s %s %s.",
            r->number, excludes ? "remove" : "add", missing.data, excludes ? "from NotAction" : "to Action");
        say(r, text);
    }
    text_release(&missing);
}

void policy_input_warn(const char *text, void (*warn)(void *arg, const char *sentences), void *arg)
{
    json_t *root = json_loads(text, 0, NULL);
    struct review r = {.statements = json_object_get(root, "Statement"), .warn = warn, .arg = arg};

    /* A policy that names its dialect has MinIO's meaning. */
    for (r.number = 1; json_object_get(root, POLICY_DIALECT) == NULL && r.number <= element_count(r.statements); r.number++) {
        r.statement = element_at(r.statements, r.number - 1);
        review_resources(&r);
        if (bytes_eq(bytes_str(json_string_value(json_object_get(r.statement, "Effect"))), BYTES_LIT("Deny")))
            review_denial(&r);
    }
    json_decref(root);
}
