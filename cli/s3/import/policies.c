/* Translates the actions and resources of MinIO's statements, and joins statements into policies. */
#include "cli/s3/import/policies.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "gateway/s3/auth/policy_values.h"
#include "gateway/s3/base/names.h"
#include "needle/check.h"
#include "needle/err.h"

#define DUMP_FLAGS (JSON_COMPACT | JSON_SORT_KEYS)

/* The actions of MinIO that decide a request which dfs serves.  In a bucket's policy, each stands for those of dfs in `anonymous`.
 */
static const struct minio_action {
    const char *name;
    const char *anonymous[2];
} minio_actions[] = {
    {"s3:AbortMultipartUpload", {"s3:AbortMultipartUpload"}},
    {"s3:BypassGovernanceRetention", {"s3:BypassGovernanceRetention"}},
    {"s3:CreateBucket", {NULL}},
    {"s3:DeleteBucket", {"s3:DeleteBucket"}},
    {"s3:DeleteBucketCors", {NULL}},
    {"s3:DeleteBucketPolicy", {"s3:DeleteBucketPolicy"}},
    {"s3:DeleteObject", {"s3:DeleteObject", "s3:DeleteObjectVersion"}},
    {"s3:DeleteObjectTagging", {"s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"}},
    {"s3:DeleteObjectVersion", {NULL}},
    {"s3:GetBucketCors", {"s3:GetBucketCORS"}},
    {"s3:GetBucketLocation", {"s3:GetBucketLocation"}},
    {"s3:GetBucketNotification", {"s3:GetBucketNotification"}},
    {"s3:GetBucketObjectLockConfiguration", {"s3:GetBucketObjectLockConfiguration"}},
    {"s3:GetBucketPolicy", {"s3:GetBucketPolicy", "s3:GetBucketAcl"}},
    {"s3:GetBucketPolicyStatus", {"s3:GetBucketPolicyStatus"}},
    {"s3:GetBucketTagging", {"s3:GetBucketTagging"}},
    {"s3:GetBucketVersioning", {"s3:GetBucketVersioning"}},
    {"s3:GetEncryptionConfiguration", {"s3:GetEncryptionConfiguration"}},
    {"s3:GetLifecycleConfiguration", {"s3:GetLifecycleConfiguration"}},
    {"s3:GetObject", {"s3:GetObject", "s3:GetObjectVersion"}},
    {"s3:GetObjectAttributes", {"s3:GetObjectAttributes"}},
    {"s3:GetObjectLegalHold", {"s3:GetObjectLegalHold"}},
    {"s3:GetObjectRetention", {"s3:GetObjectRetention"}},
    {"s3:GetObjectTagging", {"s3:GetObjectTagging", "s3:GetObjectVersionTagging"}},
    {"s3:GetObjectVersion", {NULL}},
    {"s3:GetObjectVersionAttributes", {"s3:GetObjectVersionAttributes"}},
    {"s3:GetReplicationConfiguration", {"s3:GetReplicationConfiguration"}},
    {"s3:ListAllMyBuckets", {NULL}},
    {"s3:ListBucket", {"s3:ListBucket", "s3:ListBucketVersions"}},
    {"s3:ListBucketMultipartUploads", {"s3:ListBucketMultipartUploads"}},
    {"s3:ListBucketVersions", {"s3:ListBucketVersions"}},
    {"s3:ListMultipartUploadParts", {"s3:ListMultipartUploadParts"}},
    {"s3:PutBucketCors", {NULL}}, /* dfs's action also deletes the rules, and MinIO stores none */
    {"s3:PutBucketNotification", {"s3:PutBucketNotification"}},
    {"s3:PutBucketObjectLockConfiguration", {"s3:PutBucketObjectLockConfiguration"}},
    {"s3:PutBucketPolicy", {"s3:PutBucketPolicy", "s3:PutBucketAcl"}},
    {"s3:PutBucketTagging", {"s3:PutBucketTagging"}},
    {"s3:PutBucketVersioning", {"s3:PutBucketVersioning"}},
    {"s3:PutEncryptionConfiguration", {"s3:PutEncryptionConfiguration"}},
    {"s3:PutLifecycleConfiguration", {"s3:PutLifecycleConfiguration"}},
    {"s3:PutObject", {"s3:PutObject"}},
    {"s3:PutObjectLegalHold", {"s3:PutObjectLegalHold"}},
    {"s3:PutObjectRetention", {NULL}},
    {"s3:PutObjectTagging", {"s3:PutObjectTagging", "s3:PutObjectVersionTagging"}},
};
static_assert(ARRAY_LEN(minio_actions) < 64, "a set of actions is a uint64_t");
#define ALL_ACTIONS ((UINT64_C(1) << ARRAY_LEN(minio_actions)) - 1)

/* One statement of MinIO, which is being translated. */
struct statement {
    json_t *source;
    bool denies, excludes_resources;
    uint64_t actions;
    json_t *resources; /* translated */
};

/* ---- reading a statement ---- */

/* A member that is null counts as absent. */
static json_t *member_of(json_t *object, const char *name)
{
    json_t *value = json_object_get(object, name);

    return json_is_null(value) ? NULL : value;
}

static const char *text_at(struct translation *t, json_t *values, size_t i)
{
    const char *text = json_string_value(element_at(values, i));

    t->is_malformed |= text == NULL;
    return text != NULL ? text : "";
}

static bool is_denial(json_t *statement)
{
    return bytes_eq(bytes_str(json_string_value(member_of(statement, "Effect"))), BYTES_LIT("Deny"));
}

static uint64_t actions_like(const char *pattern, int flags)
{
    uint64_t set = 0;

    for (size_t i = 0; i < ARRAY_LEN(minio_actions); i++)
        set |= (uint64_t)(fnmatch(pattern, minio_actions[i].name, flags | FNM_NOESCAPE) == 0) << i;
    return set;
}

static bool has_action(uint64_t set, const char *name)
{
    return (set & actions_like(name, 0)) != 0;
}

static uint64_t actions_in(struct translation *t, json_t *names)
{
    uint64_t set = 0;

    for (size_t i = 0; i < element_count(names); i++) {
        set |= actions_like(text_at(t, names, i), 0);
        if (strcmp(text_at(t, names, i), "s3:GetObjectVersion") == 0)
            set |= actions_like("s3:GetObject", 0);
    }
    return set;
}

static json_t *translate_resources(struct translation *t, struct statement *s, json_t *names)
{
    json_t *out = json_array();

    for (size_t i = 0; i < element_count(names); i++) {
        const char *name = text_at(t, names, i);
        bool is_wider = false;

        if (is_one_of(bytes_str(name), NAMES("*", "**"))) /* later releases of MinIO export the first as the second */
            name = RESOURCE_ARN "*";
        t->is_malformed |= strncmp(name, "arn:", strlen("arn:")) != 0;
        if (strncmp(name, RESOURCE_ARN, strlen(RESOURCE_ARN)) != 0)
            continue; /* it is one of another service */
        json_t *resource = translate_variables(t, name, &is_wider);
        /* For MinIO, the name of an object without wildcards also covers that name with a slash. */
        if (t->bucket != NULL && resource != NULL && strchr(name, '/') != NULL && strpbrk(name, "*?") == NULL && !is_wider)
            translation_push(t, out, json_sprintf("%s/", json_string_value(resource)));
        if (!is_wider || s->denies != s->excludes_resources)
            translation_push(t, out, resource);
        else
            json_decref(resource);
    }
    if (json_array_size(out) == 0 && s->excludes_resources) {
        s->excludes_resources = false;
        translation_push(t, out, json_string(RESOURCE_ARN "*"));
    }
    return translation_sort(t, out);
}

/* False if it applies to no request that dfs serves.  The caller releases s->resources in any case. */
static bool read_statement(struct translation *t, json_t *source, struct statement *s)
{
    json_t *actions = member_of(source, "Action"), *other_actions = member_of(source, "NotAction");
    json_t *resources = member_of(source, "Resource"), *other_resources = member_of(source, "NotResource");
    const char *name;
    json_t *value;

    *s = (struct statement){.source = source, .denies = is_denial(source), .excludes_resources = element_count(resources) == 0};
    json_object_foreach (source, name, value)
        t->is_malformed |= !is_one_of(
            bytes_str(name), NAMES("Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition"));
    t->is_malformed |= !s->denies && strcmp(text_at(t, member_of(source, "Effect"), 0), "Allow") != 0;
    t->is_malformed |= (element_count(actions) == 0) == (element_count(other_actions) == 0);
    s->actions = element_count(actions) != 0 ? actions_in(t, actions) : ALL_ACTIONS & ~actions_in(t, other_actions);
    if (s->actions == 0)
        return false;
    t->is_malformed |= s->excludes_resources == (element_count(other_resources) == 0);
    s->resources = translate_resources(t, s, s->excludes_resources ? other_resources : resources);
    return json_array_size(s->resources) != 0;
}

/* ---- writing a statement ---- */

/* The text of a policy with these statements, or NULL if dfs rejects it. */
static char *valid_text(struct translation *t, json_t *statements)
{
    json_t *document = json_pack("{s:s, s:O}", "Version", "2012-10-17", "Statement", statements);
    char why[POLICY_WHY_MAX];

    if (t->bucket == NULL)
        translation_put(t, document, POLICY_DIALECT, json_string(POLICY_MINIO));
    else
        translation_put(t, document, "Id", json_string(POLICY_IMPORTED_ID));
    char *text = json_dumps(document, DUMP_FLAGS);
    int rc = text != NULL ? policy_parse(bytes_str(text), t->bucket, NULL, why) : DFS_ENOMEM;

    json_decref(document);
    t->failed |= rc == DFS_ENOMEM;
    if (rc == 0)
        return text;
    free(text);
    return NULL;
}

/* Takes the references to `actions` and `conditions`. */
static json_t *new_statement(struct translation *t, const struct statement *s, json_t *actions, json_t *conditions)
{
    json_t *out = json_pack("{s:s, s:o, s:O}", "Effect", s->denies ? "Deny" : "Allow", "Action", translation_sort(t, actions),
                            s->excludes_resources ? "NotResource" : "Resource", s->resources);

    t->failed |= out == NULL || conditions == NULL;
    if (t->bucket != NULL) {
        if (json_object_get(conditions, "StringEquals") == NULL)
            translation_put(t, conditions, "StringEquals", json_object());
        translation_put(t, json_object_get(conditions, "StringEquals"), "aws:PrincipalType", json_string("Anonymous"));
        translation_put(t, out, "Principal", json_string("*"));
    }
    if (json_object_size(conditions) != 0)
        translation_put(t, out, "Condition", json_incref(conditions));
    json_decref(conditions);
    return out;
}

/* Takes the reference to `actions`. */
static json_t *new_blanket_denial(struct translation *t, json_t *actions)
{
    const char *bucket = t->bucket != NULL ? t->bucket : "*";
    struct statement s = {.denies = true, .resources = json_pack("[s+, s++]", RESOURCE_ARN, bucket, RESOURCE_ARN, bucket, "/*")};
    json_t *out = new_statement(t, &s, actions, json_object());

    json_decref(s.resources);
    return out;
}

/* Takes the references to `actions` and `conditions`. */
static void add_statement(struct translation *t, const struct statement *s, json_t *actions, json_t *conditions, json_t *out)
{
    json_t *statement = new_statement(t, s, actions, conditions);
    char *text = valid_text(t, statement);

    if (text != NULL) {
        translation_push(t, out, json_incref(statement));
    } else {
        translation_lose(t, "the statement on %.100s", json_string_value(json_array_get(s->resources, 0)));
        if (s->denies)
            translation_push(t, out, new_blanket_denial(t, json_incref(json_object_get(statement, "Action"))));
    }
    free(text);
    json_decref(statement);
}

/* ---- the policy of a key ---- */

static void push_actions(struct translation *t, uint64_t set, json_t *out)
{
    if (has_action(set, "s3:GetObjectVersion") && !has_action(set, "s3:GetObject")) { /* only the exact name implies the other */
        translation_push(t, out, json_string("s3:GetObjectVersio?"));
        set &= ~actions_like("s3:GetObjectVersion", 0);
    }
    for (size_t i = 0; i < ARRAY_LEN(minio_actions); i++)
        if ((set >> i & 1) != 0)
            translation_push(t, out, json_string(minio_actions[i].name));
}

/* A pattern is kept if it means the same to dfs, which ignores case. */
static json_t *name_actions(struct translation *t, const struct statement *s)
{
    json_t *names = member_of(s->source, "Action"), *out = json_array();

    if (element_count(names) == 0)
        push_actions(t, s->actions, out);
    for (size_t i = 0; i < element_count(names); i++) {
        const char *name = text_at(t, names, i);
        uint64_t set = actions_like(name, 0);

        if (set == ALL_ACTIONS)
            translation_push(t, out, json_string("s3:*"));
        else if (set != 0 && set == actions_like(name, FNM_CASEFOLD) && strncmp(name, "s3:", strlen("s3:")) == 0)
            translation_push(t, out, json_string(name));
        else
            push_actions(t, set, out);
    }
    return out;
}

static void add_for_key(struct translation *t, const struct statement *s, json_t *out)
{
    json_t *conditions = translate_conditions(t, member_of(s->source, "Condition"), s->denies, NULL);

    if (conditions != NULL)
        add_statement(t, s, name_actions(t, s), conditions, out);
}

/* ---- the policy of a bucket ---- */

/* MinIO compares a principal with the name of the sender, which is empty. */
static bool names_anonymous(struct translation *t, json_t *source)
{
    json_t *principal = member_of(source, "Principal");
    json_t *names = json_is_object(principal) ? member_of(principal, "AWS") : principal;

    t->is_malformed |= element_count(names) == 0;
    for (size_t i = 0; i < element_count(names); i++) {
        const char *name = text_at(t, names, i);

        if (name[strspn(name, "*")] == '\0' || name[strspn(name, "*")] == '?')
            return true;
    }
    return false;
}

static unsigned kinds_of(const struct statement *s)
{
    unsigned kinds = s->excludes_resources ? RESOURCE_BUCKET | RESOURCE_OBJECT : 0;

    for (size_t i = 0; i < json_array_size(s->resources); i++) {
        const char *name = json_string_value(json_array_get(s->resources, i));

        kinds |= strchr(name, '/') != NULL   ? RESOURCE_OBJECT
                 : strchr(name, '*') != NULL ? RESOURCE_BUCKET | RESOURCE_OBJECT
                                             : RESOURCE_BUCKET;
    }
    return kinds;
}

/* `groups` has pairs of a Condition and its actions, because dfs rejects a condition key that an action lacks. */
static void group_action(struct translation *t, const struct statement *s, const char *name, json_t *groups)
{
    json_t *conditions = translate_conditions(t, member_of(s->source, "Condition"), s->denies, action_named(name));
    size_t at = 0;

    if (conditions == NULL)
        return;
    while (at < json_array_size(groups) && !json_equal(json_array_get(json_array_get(groups, at), 0), conditions))
        at++;
    if (at == json_array_size(groups))
        translation_push(t, groups, json_pack("[O, []]", conditions));
    translation_push(t, json_array_get(json_array_get(groups, at), 1), json_string(name));
    json_decref(conditions);
}

static void add_for_bucket(struct translation *t, const struct statement *s, json_t *out)
{
    json_t *groups = json_array(), *group;
    unsigned kinds = kinds_of(s);
    size_t at;

    for (size_t i = 0; i < ARRAY_LEN(minio_actions); i++) {
        for (size_t k = 0; k < ARRAY_LEN(minio_actions[i].anonymous) && (s->actions >> i & 1) != 0; k++) {
            const char *name = minio_actions[i].anonymous[k];

            if (name != NULL && (action_named(name)->resource & kinds) != 0)
                group_action(t, s, name, groups);
        }
    }
    json_array_foreach (groups, at, group)
        add_statement(t, s, json_incref(json_array_get(group, 1)), json_incref(json_array_get(group, 0)), out);
    json_decref(groups);
}

/* For what no single statement of a bucket decides. */
struct overview {
    uint64_t allowed; /* by any */
    bool denies_only_objects, denies_only_versions;
    bool separates_attributes, separates_version_attributes; /* from reading */
};

static void survey(const struct statement *s, struct overview *o)
{
    bool lists = has_action(s->actions, "s3:ListBucket"), lists_versions = has_action(s->actions, "s3:ListBucketVersions");
    bool reads = has_action(s->actions, "s3:GetObject"), denies_bucket = s->denies && (kinds_of(s) & RESOURCE_BUCKET) != 0;

    o->allowed |= s->denies ? 0 : s->actions;
    o->denies_only_objects |= denies_bucket && lists && !lists_versions;
    o->denies_only_versions |= denies_bucket && lists_versions && !lists;
    o->separates_attributes |= !s->denies && reads && !has_action(s->actions, "s3:GetObjectAttributes");
    o->separates_version_attributes |=
        reads != has_action(s->actions, "s3:GetObjectVersion") || reads != has_action(s->actions, "s3:GetObjectVersionAttributes");
}

/* In dfs, whoever may read an object may read its attributes, and a denial of either list covers that of versions. */
static void complete_bucket(struct translation *t, const struct overview *o, json_t *out)
{
    const char *const attributes[] = {o->separates_attributes ? "s3:GetObjectAttributes" : NULL,
                                      o->separates_version_attributes ? "s3:GetObjectVersionAttributes" : NULL};
    json_t *denied = json_array();

    for (size_t i = 0; i < ARRAY_LEN(attributes); i++) {
        if (attributes[i] == NULL)
            continue;
        translation_push(t, denied, json_string(attributes[i]));
        if (has_action(o->allowed, attributes[i]))
            translation_lose(t, "%s apart from reading", attributes[i]);
    }
    if (json_array_size(denied) != 0)
        translation_push(t, out, new_blanket_denial(t, json_incref(denied)));
    json_decref(denied);
    t->allows_uploads = has_action(o->allowed, "s3:PutObject");
    if ((o->denies_only_objects && has_action(o->allowed, "s3:ListBucketVersions")) ||
        (o->denies_only_versions && has_action(o->allowed, "s3:ListBucket")))
        translation_lose(t, "a Deny of only one of s3:ListBucket and s3:ListBucketVersions");
}

/* ---- documents ---- */

json_t *translate_statements(struct translation *t, json_t *document)
{
    json_t *statements = member_of(document, "Statement"), *out = json_array();
    struct overview overview = {0};

    t->failed |= out == NULL;
    t->is_malformed |=
        !json_is_object(document) || (json_object_size(document) != 0 && json_object_get(document, "Statement") == NULL);
    for (size_t i = 0; i < element_count(statements); i++) {
        json_t *source = element_at(statements, i);
        struct statement s;

        if (t->bucket != NULL && !names_anonymous(t, source)) {
            t->names_users = true;
            continue;
        }
        if (read_statement(t, source, &s)) {
            survey(&s, &overview);
            (t->bucket != NULL ? add_for_bucket : add_for_key)(t, &s, out);
        }
        json_decref(s.resources);
    }
    if (t->bucket != NULL)
        complete_bucket(t, &overview, out);
    return out;
}

/* `merged` has the statements by their text without Resource.  Users often have many policies that differ only in that. */
static void merge_statement(struct translation *t, json_t *statement, json_t *merged)
{
    json_t *rest = json_copy(statement), *resources = json_object_get(statement, "Resource");

    json_object_del(rest, "Resource");
    char *text = json_dumps(rest, DUMP_FLAGS);
    if (text != NULL && json_object_get(merged, text) == NULL) {
        if (resources != NULL)
            translation_put(t, rest, "Resource", json_array());
        translation_put(t, merged, text, json_incref(rest));
    }
    t->failed |= text == NULL || (resources != NULL &&
                                  json_array_extend(json_object_get(json_object_get(merged, text), "Resource"), resources) != 0);
    free(text);
    json_decref(rest);
}

/* With all statements that deny, and the first `allows` of the others. */
static char *compose_with(struct translation *t, json_t *statements, size_t allows)
{
    json_t *merged = json_object(), *chosen = json_array(), *statement;
    const char *name;
    size_t at, seen = 0;

    json_array_foreach (statements, at, statement)
        if (is_denial(statement) || seen++ < allows)
            merge_statement(t, statement, merged);
    json_object_foreach (merged, name, statement) {
        json_t *resources = json_object_get(statement, "Resource");

        if (resources != NULL)
            translation_put(t, statement, "Resource", translation_sort(t, json_incref(resources)));
        translation_push(t, chosen, json_incref(statement));
    }
    char *text = valid_text(t, chosen);
    json_decref(chosen);
    json_decref(merged);
    return text;
}

char *compose_policy(struct translation *t, json_t *statements)
{
    size_t fitting = 0, too_many = json_array_size(statements);
    char *text = too_many != 0 ? compose_with(t, statements, too_many) : NULL;

    if (text != NULL || too_many == 0)
        return text;
    translation_lose(t, "more than a policy can hold (20 KiB, and 512 patterns with several *)");
    while (too_many - fitting > 1) {
        size_t middle = fitting + (too_many - fitting) / 2;

        text = compose_with(t, statements, middle);
        *(text != NULL ? &fitting : &too_many) = middle;
        free(text);
    }
    return compose_with(t, statements, fitting);
}

bool document_has_action(json_t *document, bool denies, const char *prefix)
{
    json_t *statements = member_of(document, "Statement");

    for (size_t i = 0; i < element_count(statements); i++) {
        json_t *names = member_of(element_at(statements, i), "Action");

        for (size_t k = 0; k < element_count(names) && is_denial(element_at(statements, i)) == denies; k++) {
            const char *name = json_string_value(element_at(names, k));

            if (name != NULL && strncmp(name, prefix, strlen(prefix)) == 0)
                return true;
        }
    }
    return false;
}

static bool tests_tags_or_locks(json_t *statement)
{
    const char *op, *key;
    json_t *keys, *values;

    json_object_foreach (json_object_get(statement, "Condition"), op, keys)
        json_object_foreach (keys, key, values)
            if (strstr(key, ":ExistingObjectTag/") != NULL || (is_denial(statement) && strstr(key, ":object-lock-") != NULL))
                return true;
    return false;
}

void find_tested_buckets(struct translation *t, json_t *statements, json_t *out)
{
    json_t *statement, *resource;
    size_t i, k;

    json_array_foreach (statements, i, statement) {
        if (!tests_tags_or_locks(statement))
            continue;
        if (json_object_get(statement, "Resource") == NULL)
            translation_put(t, out, "*", json_true());
        json_array_foreach (json_object_get(statement, "Resource"), k, resource) {
            const char *name = json_string_value(resource) + strlen(RESOURCE_ARN);
            size_t n = strcspn(name, "/*$"); /* a '*' may span a slash */
            json_t *pattern = json_sprintf("%.*s%s", (int)n, name, name[n] == '*' || name[n] == '$' ? "*" : "");

            translation_put(t, out, json_string_value(pattern), json_true());
            json_decref(pattern);
        }
    }
}
