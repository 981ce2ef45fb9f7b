/* Parses, validates and evaluates the statements of a policy. */
#include "gateway/s3/auth/policy.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/auth/policy_conditions.h"
#include "gateway/s3/base/names.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/ascii.h"

#define RESOURCE_PREFIX "arn:aws:s3:::"
#define PRINCIPAL_PREFIX "arn:aws:iam::"
#define SESSION_PREFIX   "arn:aws:sts::"
#define WRONG_KIND "The action %.64s does not apply to any resource in its statement. It needs " RESOURCE_PREFIX "%s%s."
#define NO_KIND "The action %.64s applies to neither a bucket nor an object, so a bucket policy cannot deny it."
#define NOT_ALL          "The action %.64s applies only to the resource *."
#define RESOURCE_MAX 2048u /* more than a bucket's name, a slash and a key */
#define VALUE_MAX 4096u    /* of a condition key in a request; it limits the time that patterns take */

/* A bit for each row of s3_actions. */
struct action_set {
    uint64_t words[ACTIONS_MAX / 64];
};

struct principal {
    const char *name;    /* or the id, of a key or role */
    const char *session; /* NULL: it and all its sessions */
    bool is_role;        /* a key of that name is not meant */
};

struct statement {
    bool denies;
    bool excludes_principals, excludes_resources; /* NotPrincipal, NotResource */
    bool names_everybody;
    bool covers_other_actions, covers_other_resources; /* than those of S3 */
    struct principal *principals;
    size_t principal_count;
    struct action_set actions;
    struct strings resources; /* patterns without RESOURCE_PREFIX */
    unsigned resource_kinds;  /* that the statement can apply to */
    struct conditions conditions;
};

struct policy {
    struct arena arena;
    struct statement *statements;
    size_t count;
    uint64_t keys;
    bool is_minio, is_imported;
    bool has_inapplicable;        /* an action that only a stored policy may have */
    char warning[POLICY_WHY_MAX]; /* or empty */
};

static bool set_has(const struct action_set *set, size_t action)
{
    return (set->words[action / 64] >> action % 64 & 1) != 0;
}

static void set_add(struct action_set *set, size_t action)
{
    set->words[action / 64] |= UINT64_C(1) << action % 64;
}

static size_t index_of(const char *action)
{
    return (size_t)(action_named(action) - s3_actions);
}

static bool has_lone_star(const struct strings *texts)
{
    for (size_t i = 0; i < texts->count; i++)
        if (strcmp(texts->v[i], "*") == 0)
            return true;
    return false;
}

/* ---- principals and resources ---- */

/* What follows the prefix, or NULL. */
static char *after_prefix(char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* The name of a key stands for both a user and an account.  The result has no name if the ARN names something else. */
static struct principal principal_of_arn(char *arn)
{
    bool is_session = after_prefix(arn, SESSION_PREFIX) != NULL;
    char *account = after_prefix(arn, is_session ? SESSION_PREFIX : PRINCIPAL_PREFIX);
    char *colon = account != NULL ? strchr(account, ':') : NULL;

    if (colon == NULL)
        return (struct principal){.name = NULL};
    if (is_session) {
        char *name = after_prefix(colon, ":assumed-role/");
        char *slash = name != NULL ? strchr(name, '/') : NULL;

        if (slash == NULL)
            return (struct principal){.name = NULL};
        *slash = '\0';
        return (struct principal){.name = name, .session = slash + 1};
    }
    if (strcmp(colon, ":root") == 0) {
        *colon = '\0';
        return (struct principal){.name = account};
    }
    if (after_prefix(colon, ":role/") != NULL)
        return (struct principal){.name = strrchr(colon, '/') + 1, .is_role = true};
    return (struct principal){.name = after_prefix(colon, ":user/")};
}

static bool is_plain_name(const char *name)
{
    return name != NULL && *name != '\0' && strpbrk(name, "*?/:") == NULL && strstr(name, "${") == NULL;
}

static bool parse_principals(struct policy_parser *p, json_t *value, struct statement *s)
{
    struct strings all;

    if (p->bucket == NULL) {
        s->names_everybody = true;
        return value == NULL || policy_reject(p, "The policy of a key or a session cannot have a Principal.");
    }
    if (s->excludes_principals && !s->denies)
        return policy_reject(p, "NotPrincipal needs the Effect Deny.");
    if (json_object_size(value) == 1 && json_object_get(value, "AWS") != NULL)
        value = json_object_get(value, "AWS");
    else if (!json_is_string(value) || strcmp(json_string_value(value), "*") != 0)
        return policy_reject(
            p, "Each statement of a bucket's policy needs a Principal, which is \"*\" or {\"AWS\": \"NAME OF A KEY\"}.");
    if (!strings_parse(p, value, "Principal", &all))
        return false;
    s->principals = arena_array(p->arena, all.count, sizeof *s->principals);
    if (s->principals == NULL)
        return false;
    for (size_t i = 0; i < all.count; i++) {
        if (strcmp(all.v[i], "*") == 0) {
            s->names_everybody = true;
            continue;
        }
        struct principal one = {.name = all.v[i]};
        if (strchr(all.v[i], ':') != NULL)
            one = principal_of_arn(all.v[i]);
        if (!is_plain_name(one.name) || (one.session != NULL && !is_plain_name(one.session)))
            return policy_reject(
                p, "A principal must be *, the name of a key, or the ARN of one user, role or session: \"%.100s\".", all.v[i]);
        s->principals[s->principal_count++] = one;
    }
    return true;
}

static bool parse_resource(struct policy_parser *p, char **resource, unsigned *kinds)
{
    char shown[101];

    snprintf(shown, sizeof shown, "%s", *resource);
    if (strncmp(*resource, RESOURCE_PREFIX, strlen(RESOURCE_PREFIX)) == 0)
        *resource += strlen(RESOURCE_PREFIX);
    else if (strcmp(*resource, "*") != 0)
        return policy_reject(p, "A resource must begin with " RESOURCE_PREFIX ", unlike \"%s\".", shown);
    if (!pattern_compile(p, *resource, true))
        return false;
    const char *slash = strchrnul(*resource, '/');
    const char *bucket = arena_text(p->arena, bytes_of(*resource, (size_t)(slash - *resource)));
    if (bucket == NULL)
        return false;
    if (p->bucket != NULL && !pattern_matches(bucket, bytes_str(p->bucket), false, NULL))
        return policy_reject(p, "The resource \"%s\" is not in this bucket.", shown);
    *kinds |= *slash != '\0' ? RESOURCE_OBJECT : pattern_has_star(bucket) ? RESOURCE_BUCKET | RESOURCE_OBJECT : RESOURCE_BUCKET;
    return true;
}

static bool parse_resources(struct policy_parser *p, json_t *value, struct statement *s)
{
    if (!strings_parse(p, value, "Resource", &s->resources))
        return false;
    s->covers_other_resources = has_lone_star(&s->resources) != s->excludes_resources;
    for (size_t i = 0; i < s->resources.count; i++)
        if (!parse_resource(p, &s->resources.v[i], &s->resource_kinds))
            return false;
    if (s->excludes_resources)
        s->resource_kinds = RESOURCE_BUCKET | RESOURCE_OBJECT;
    return true;
}

/* ---- actions ---- */

/* Adds the actions that a text names.  It must name one, because a misspelled Deny would protect nothing.  Outside MinIO's
 * dialect, that also holds for s3:DeleteBucketCors, which release 0.7.0 could not even parse. */
static bool find_actions(struct policy_parser *p, const char *text, bool is_minio, struct action_set *out)
{
    const struct action *exact = action_named(text), *unknown = is_minio ? NULL : action_named("s3:DeleteBucketCors");
    bool has_service = bytes_has_iprefix(bytes_str(text), BYTES_LIT("s3:")), is_found = exact != NULL && exact != unknown;

    if (is_found) {
        set_add(out, (size_t)(exact - s3_actions));
    } else if ((has_service || strcmp(text, "*") == 0) && strchr(text, '$') == NULL) {
        char *pattern = arena_text(p->arena, bytes_str(has_service ? text + strlen("s3:") : text));
        if (pattern == NULL || !pattern_compile(p, pattern, true))
            return false;
        for (size_t i = 0; i < s3_action_count; i++) {
            if (&s3_actions[i] != unknown && pattern_matches(pattern, bytes_str(s3_actions[i].name), true, NULL)) {
                set_add(out, i);
                is_found = true;
            }
        }
    }
    return is_found || policy_reject(p, "The action \"%.100s\" is not one of S3.", text);
}

/* A wildcard may cover actions that lack a key which the statement tests.  AWS accepts that, and the key then has no value.  If
 * that exposes the content of objects, the warning replaces any other. */
static void warn_of_absent_keys(struct policy *policy, const struct statement *s, const struct action_set *set, const char *name)
{
    static const char *const actions[] = {"s3:GetObject", "s3:DeleteObject", "s3:PutObject"};
    static const struct policy_request unknown = {.unknown_keys = UINT64_MAX};

    for (size_t i = 0; i < ARRAY_LEN(actions) && (s->resource_kinds & RESOURCE_OBJECT) != 0; i++) {
        size_t action = index_of(actions[i]);
        uint64_t keys = GLOBAL_KEYS | s3_actions[action].keys, absent = s->conditions.keys & ~keys;

        if (!set_has(set, action) || absent == 0 || conditions_hold(&s->conditions, &unknown, keys, s->denies) == s->denies)
            continue;
        snprintf(policy->warning, sizeof policy->warning, "The condition key %s does not apply to %s, so the %s with %.64s %s.",
                 condition_keys[__builtin_ctzll(absent)].name, actions[i], s->denies ? "Deny" : "Allow", name,
                 s->denies ? "never denies that action" : "grants that action regardless of the key");
        return;
    }
}

/* The list of buckets is the resource with an empty name, which only the policy of a key or a session can cover. */
static bool covers_bucket_list(const struct policy_parser *p, const struct statement *s)
{
    bool is_named = false;

    for (size_t i = 0; i < s->resources.count; i++)
        is_named |= pattern_matches(s->resources.v[i], BYTES_LIT(""), false, NULL);
    return p->bucket == NULL && is_named != s->excludes_resources;
}

/* Adds the actions of one entry.  As in AWS, a resource and each condition key of the statement must apply to one of them.  An
 * Allow on the wrong kind of resource exposes nothing and Ceph accepts it, so that is only a warning. */
static void add_actions(struct policy_parser *p, struct policy *policy, struct statement *s, const struct action_set *set,
                        const char *name)
{
    unsigned kinds = 0;
    uint64_t keys = GLOBAL_KEYS;

    for (size_t i = 0; i < s3_action_count; i++) {
        if (!set_has(set, i))
            continue;
        kinds |= s3_actions[i].resource;
        if ((s3_actions[i].resource & s->resource_kinds) != 0)
            keys |= s3_actions[i].keys;
    }
    uint64_t wrong_keys = s->conditions.keys & ~keys;
    bool has_wrong_kind = kinds != RESOURCE_OTHER && (kinds & s->resource_kinds) == 0;
    bool denies_bucket_list = s->denies && action_named(name) == action_named("s3:ListAllMyBuckets") && !covers_bucket_list(p, s);
    const char *bucket = p->bucket != NULL ? p->bucket : "BUCKET", *objects = kinds == RESOURCE_OBJECT ? "/*" : "";

    if (has_wrong_kind && s->denies)
        policy_reject(p, WRONG_KIND, name, bucket, objects);
    else if (denies_bucket_list)
        policy_reject(p, p->bucket != NULL ? NO_KIND : NOT_ALL, name);
    else if (wrong_keys != 0)
        policy_reject(p, "The condition key %s does not apply to %.64s on the resources of its statement.",
                      condition_keys[__builtin_ctzll(wrong_keys)].name, name);
    else if (has_wrong_kind && policy->warning[0] == '\0')
        snprintf(policy->warning, sizeof policy->warning, WRONG_KIND, name, bucket, objects);
    else if (kinds == RESOURCE_OTHER && s->denies && p->bucket != NULL && policy->warning[0] == '\0')
        snprintf(policy->warning, sizeof policy->warning, NO_KIND, name);
    else
        warn_of_absent_keys(policy, s, set, name);
    policy->has_inapplicable |= wrong_keys != 0 || (has_wrong_kind && s->denies) || denies_bucket_list;
    for (size_t i = 0; i < ARRAY_LEN(set->words) && (wrong_keys == 0 || s->denies); i++)
        s->actions.words[i] |= set->words[i];
}

/* In release 0.2.0, the right to get an object was enough for its attributes. */
static void add_implied_actions(struct action_set *set)
{
    if (set_has(set, index_of("s3:GetObject")))
        set_add(set, index_of("s3:GetObjectAttributes"));
    if (set_has(set, index_of("s3:GetObjectVersion")))
        set_add(set, index_of("s3:GetObjectVersionAttributes"));
}

/* AWS checks the condition keys only in the policies of buckets, so an Allow of a user often has s3:prefix both for ListBucket and
 * for another action.  It grants the actions that have the keys, and needs one of these. */
static bool accept_partial_allow(const struct policy_parser *p, struct policy *policy, const struct statement *s)
{
    if (s->denies || memcmp(&s->actions, &(struct action_set){0}, sizeof s->actions) == 0)
        return false;
    if (policy->warning[0] == '\0')
        snprintf(policy->warning, sizeof policy->warning, "%.216s The statement does not allow that action.", p->why);
    policy->has_inapplicable = false;
    return true;
}

/* MinIO does not ask whether the resources or the condition keys fit an action. */
static bool parse_minio_actions(struct policy_parser *p, const struct strings *names, bool excludes, struct statement *s)
{
    for (size_t i = 0; i < names->count; i++) {
        if (!find_actions(p, names->v[i], true, &s->actions))
            return false;
        if (strcmp(names->v[i], "s3:GetObjectVersion") == 0)
            set_add(&s->actions, index_of("s3:GetObject"));
    }
    for (size_t i = 0; excludes && i < ARRAY_LEN(s->actions.words); i++)
        s->actions.words[i] = ~s->actions.words[i];
    return true;
}

static bool parse_actions(struct policy_parser *p, json_t *value, bool excludes, struct policy *policy, struct statement *s)
{
    struct action_set set = {0};
    struct strings names;

    if (!strings_parse(p, value, "Action", &names))
        return false;
    s->covers_other_actions = has_lone_star(&names) != excludes;
    if (policy->is_minio)
        return parse_minio_actions(p, &names, excludes, s);
    for (size_t i = 0; i < names.count; i++) {
        if (!find_actions(p, names.v[i], false, &set))
            return false;
        if (!excludes) {
            add_actions(p, policy, s, &set, names.v[i]);
            set = (struct action_set){0};
        }
    }
    for (size_t i = 0; excludes && i < ARRAY_LEN(set.words); i++)
        set.words[i] = ~set.words[i];
    if (excludes)
        add_actions(p, policy, s, &set, "NotAction");
    else if (!s->denies)
        add_implied_actions(&s->actions);
    return p->bucket != NULL || !policy->has_inapplicable || accept_partial_allow(p, policy, s);
}

/* ---- the document ---- */

static bool has_only(struct policy_parser *p, json_t *object, const char *const *names)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
        if (!is_one_of(bytes_str(name), names))
            return policy_reject(p, "The element \"%.100s\" is not supported.", name);
    return true;
}

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Sets *value to the element `name`, or to its negation, which is `name` after "Not". */
static bool find_either(struct policy_parser *p, json_t *object, const char *negation, json_t **value, bool *is_negated)
{
    const char *name = negation + strlen("Not");

    *is_negated = json_object_get(object, negation) != NULL;
    *value = json_object_get(object, *is_negated ? negation : name);
    return !*is_negated || json_object_get(object, name) == NULL ||
           policy_reject(p, "A statement cannot have both %s and %s.", name, negation);
}

static bool is_only_for(const char *service, json_t *statement)
{
    json_t *actions = json_object_get(statement, "Action");

    for (size_t i = 0; i < element_count(actions); i++)
        if (!bytes_has_iprefix(bytes_str(json_string_value(element_at(actions, i))), bytes_str(service)))
            return false;
    return element_count(actions) != 0 && json_object_get(statement, "NotAction") == NULL;
}

/* Catalogs of tables allow actions of KMS, and MinIO's built-in policies allow or deny those of its admin API.  Neither exists, and
 * whoever has a policy cannot manage keys. */
static bool has_no_effect(json_t *object, struct policy *policy, const struct statement *s)
{
    if (!is_only_for("admin:", object))
        return !s->denies && is_only_for("kms:", object);
    if (!s->denies && policy->warning[0] == '\0')
        snprintf(policy->warning, sizeof policy->warning, "The actions of MinIO's admin API do not exist, so they allow nothing.");
    return true;
}

static bool parse_statement(struct policy_parser *p, json_t *object, struct policy *policy, struct statement *s)
{
    const json_t *effect = json_object_get(object, "Effect");
    json_t *value;
    bool excludes_actions;

    s->denies = is_text(effect, "Deny");
    if (!s->denies && !is_text(effect, "Allow") && json_is_string(effect))
        return policy_reject(p, "Effect must be \"Allow\" or \"Deny\", unlike \"%.100s\".", json_string_value(effect));
    if (!s->denies && !is_text(effect, "Allow"))
        return policy_reject(p, "A statement must be an object whose Effect is Allow or Deny.");
    if (p->bucket == NULL && has_no_effect(object, policy, s))
        return true;
    return has_only(p, object, NAMES("Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "NotResource",
                                     "Condition")) &&
           find_either(p, object, "NotPrincipal", &value, &s->excludes_principals) && parse_principals(p, value, s) &&
           find_either(p, object, "NotResource", &value, &s->excludes_resources) && parse_resources(p, value, s) &&
           conditions_parse(p, json_object_get(object, "Condition"), &s->conditions) &&
           find_either(p, object, "NotAction", &value, &excludes_actions) && parse_actions(p, value, excludes_actions, policy, s);
}

static bool parse_document(struct policy_parser *p, json_t *root, struct policy *policy)
{
    json_t *version = json_object_get(root, "Version"), *statements = json_object_get(root, "Statement");
    policy->is_minio = p->bucket == NULL && is_text(json_object_get(root, POLICY_DIALECT), POLICY_MINIO);
    policy->is_imported = policy->is_minio || is_text(json_object_get(root, "Id"), POLICY_IMPORTED_ID);
    /* MinIO writes "ID". */
    if (!has_only(p, root, NAMES("Version", "Id", "ID", "Statement", policy->is_minio ? POLICY_DIALECT : NULL)))
        return false;
    if (version != NULL && !is_text(version, "2012-10-17") && !is_text(version, "2008-10-17"))
        return policy_reject(p, "Version must be 2012-10-17 or 2008-10-17.");
    if ((policy->count = element_count(statements)) == 0)
        return policy_reject(p, "The policy has no Statement.");
    if ((policy->statements = arena_array(p->arena, policy->count, sizeof *policy->statements)) == NULL)
        return false;
    p->has_variables = !is_text(version, "2008-10-17");
    for (size_t i = 0; i < policy->count; i++) {
        p->statement = i + 1;
        if (!parse_statement(p, element_at(statements, i), policy, &policy->statements[i]))
            return false;
        policy->keys |= policy->statements[i].conditions.keys;
    }
    return true;
}

static bool parse_text(struct policy_parser *p, struct bytes text, struct policy *policy)
{
    json_error_t error;
    if (text.n > POLICY_TEXT_MAX)
        return policy_reject(p, "The policy is larger than 20 KB.");
    if (text.n == 0 || memchr(text.p, '\0', text.n) != NULL)
        return policy_reject(p, "The policy is not JSON.");
    json_t *root = json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES, &error);
    if (root == NULL)
        return policy_reject(p, "The policy is not JSON: line %d: %s.", error.line, error.text);
    bool is_valid = parse_document(p, root, policy);
    json_decref(root);
    return is_valid;
}

static int parse(struct bytes text, const char *bucket, bool is_stored, struct policy **out, char why[POLICY_WHY_MAX])
{
    struct policy *policy = calloc(1, sizeof *policy);
    if (policy == NULL)
        return DFS_ENOMEM;
    struct policy_parser p = {.arena = &policy->arena, .bucket = bucket, .why = why};
    bool is_valid = parse_text(&p, text, policy) && (is_stored || !policy->has_inapplicable);
    int rc = is_valid ? 0 : policy->arena.failed ? DFS_ENOMEM : DFS_EINVAL;
    if (rc == 0 && out != NULL)
        *out = policy;
    else
        policy_free(policy);
    return rc;
}

int policy_parse(struct bytes text, const char *bucket, struct policy **out, char why[POLICY_WHY_MAX])
{
    return parse(text, bucket, false, out, why);
}

int policy_parse_stored(struct bytes text, const char *bucket, struct policy **out, char why[POLICY_WHY_MAX])
{
    return parse(text, bucket, true, out, why);
}

void policy_free(struct policy *p)
{
    if (p != NULL)
        arena_release(&p->arena);
    free(p);
}

/* ---- what a policy contains ---- */

uint64_t policy_keys(const struct policy *p)
{
    return p->is_minio && (p->keys & NEW_TAG_KEYS) != 0 ? p->keys | KEY(EXISTING_TAG) : p->keys;
}

bool policy_is_minio(const struct policy *p)
{
    return p->is_minio;
}

bool policy_is_imported(const struct policy *p)
{
    return p->is_imported;
}

const char *policy_warning(const struct policy *p)
{
    return p->warning[0] != '\0' ? p->warning : NULL;
}

bool policy_is_public(const struct policy *p)
{
    for (const struct statement *s = p->statements; s < p->statements + p->count; s++)
        if (!s->denies && s->names_everybody && !conditions_limit_senders(&s->conditions))
            return true;
    return false;
}

bool policy_has_deny(const struct policy *p)
{
    for (const struct statement *s = p->statements; s < p->statements + p->count; s++)
        if (s->denies)
            return true;
    return false;
}

uint64_t policy_last_turn_s(const struct policy *p, uint64_t unix_s)
{
    uint64_t last_s = 0;

    for (const struct statement *s = p->statements; s < p->statements + p->count; s++)
        last_s = max_u64(last_s, conditions_last_turn_s(&s->conditions, unix_s));
    return last_s;
}

const char *policy_principal(const struct policy *p, size_t index)
{
    for (const struct statement *s = p->statements; s < p->statements + p->count; s++) {
        if (index < s->principal_count)
            return s->principals[index].name;
        index -= s->principal_count;
    }
    return NULL;
}

/* ---- evaluating ---- */

static bool is_sender(const struct principal *one, const struct policy_request *q)
{
    if (one->is_role && q->role_userid == NULL)
        return false;
    if (one->session != NULL && (q->session == NULL || strcmp(one->session, q->session) != 0))
        return false;
    return strcmp(one->name, q->principal) == 0 || (q->principal_id != NULL && strcmp(one->name, q->principal_id) == 0);
}

static bool names_sender(const struct statement *s, const struct policy_request *q)
{
    for (size_t i = 0; i < s->principal_count && q->principal != NULL; i++)
        if (is_sender(&s->principals[i], q))
            return true;
    return s->names_everybody && (s->denies || !q->must_be_named);
}

/* AWS has no such statement.  It treats the role as a user, as release 0.3.0 did. */
static bool names_role_as_key(const struct statement *s, const struct policy_request *q)
{
    for (size_t i = 0; i < s->principal_count && q->role_userid != NULL; i++)
        if (!s->principals[i].is_role && s->principals[i].session == NULL && is_sender(&s->principals[i], q))
            return true;
    return false;
}

/* For MinIO a bucket ends with a slash, and a pattern without wildcards also matches without a final slash. */
static bool matches_resource(const struct statement *s, const char *pattern, const struct policy_request *q, struct bytes resource)
{
    if (q->is_minio && resource.p[resource.n - 1] == '/' && !pattern_has_wildcard(pattern) &&
        pattern_matches(pattern, bytes_of(resource.p, resource.n - 1), false, q))
        return true;
    if (s->denies != s->excludes_resources)
        return pattern_excludes(pattern, resource, false, q);
    return pattern_matches(pattern, resource, false, q);
}

static bool names_resource(const struct statement *s, const struct policy_request *q, struct bytes resource)
{
    for (size_t i = 0; i < s->resources.count; i++)
        if (matches_resource(s, s->resources.v[i], q, resource))
            return true;
    return false;
}

/* For an object that is not known yet, so that `resource` ends with the slash.  An Allow applies if it may cover some object, and a
 * Deny if it covers all.  With is_every_object it is the other way around. */
static bool covers_unknown_object(const struct statement *s, const struct policy_request *q, struct bytes resource)
{
    bool must_cover_all = s->denies != q->is_every_object, names_some = false, names_all = false;

    for (size_t i = 0; i < s->resources.count; i++) {
        const char *pattern = s->resources.v[i];
        bool may_name_objects =
            strchr(pattern, '/') != NULL || (q->is_every_object ? pattern_has_wildcard(pattern) : pattern_has_star(pattern));

        names_some |= may_name_objects && (q->is_every_object || pattern_can_match(pattern, q)) &&
                      pattern_fits_prefix(pattern, resource);
        names_all |= pattern_ends_with_star(pattern) && matches_resource(s, pattern, q, resource);
    }
    if (s->excludes_resources)
        return must_cover_all ? !names_some : !names_all;
    return must_cover_all ? names_all : names_some;
}

static bool applies(const struct statement *s, const struct policy_request *q, const struct action *action, struct bytes resource)
{
    if (!set_has(&s->actions, (size_t)(action - s3_actions)) || names_sender(s, q) == s->excludes_principals)
        return false;
    struct policy_request as_key;
    if (names_role_as_key(s, q)) {
        as_key = *q;
        as_key.is_named_as_key = true;
        q = &as_key;
    }
    if (q->key == NULL ? !covers_unknown_object(s, q, resource) : names_resource(s, q, resource) == s->excludes_resources)
        return false;
    uint64_t keys = GLOBAL_KEYS | action->keys | q->extra_keys;
    if (s->denies && (s->conditions.keys & keys & q->unknown_keys) != 0)
        return false;
    return conditions_hold(&s->conditions, q, keys, s->denies);
}

size_t policy_examples(const struct policy *p, const struct policy_request *q, char (*out)[POLICY_EXAMPLE_BYTES], size_t max)
{
    char resource[RESOURCE_MAX];
    size_t count = 0, n = (size_t)snprintf(resource, sizeof resource, "%.255s/", q->bucket);

    for (const struct statement *s = p->statements; s < p->statements + p->count; s++) {
        for (size_t i = 0; i < s->resources.count && !s->denies && count < max; i++) {
            const char *pattern = s->resources.v[i];
            const char *slash = pattern_fits_prefix(pattern, bytes_of(resource, n)) ? strchr(pattern, '/') : NULL;

            if (slash != NULL && slash[1] != '\0' && pattern_example(slash + 1, q, resource + n, POLICY_EXAMPLE_BYTES) &&
                pattern_matches(pattern, bytes_str(resource), false, q))
                memcpy(out[count++], resource + n, strlen(resource + n) + 1);
        }
    }
    return count;
}

static bool denies_roles(const struct policy *p, const struct policy_request *q)
{
    for (const struct statement *s = p->statements; s < p->statements + p->count; s++)
        if (s->denies && s->covers_other_actions && s->covers_other_resources &&
            conditions_hold(&s->conditions, q, GLOBAL_KEYS, true))
            return true;
    return false;
}

enum policy_effect policy_evaluate(const struct policy *p, const struct policy_request *q)
{
    const struct action *action = action_named(q->action);
    enum policy_effect effect = POLICY_SILENT;
    char resource[RESOURCE_MAX];
    int n = snprintf(resource, sizeof resource, "%s%s%s", q->bucket, q->key == NULL || q->key[0] != '\0' || q->is_minio ? "/" : "",
                     q->key != NULL ? q->key : "");

    if (n < 0 || (size_t)n >= sizeof resource)
        return POLICY_DENY;
    for (size_t i = 0; i < CONDITION_KEYS; i++)
        if (q->values[i].n > VALUE_MAX)
            return POLICY_DENY;
    if (action == NULL)
        return strcmp(q->action, POLICY_ASSUME_ROLE) != 0 || denies_roles(p, q) ? POLICY_DENY : POLICY_SILENT;
    for (size_t i = 0; i < p->count && effect != POLICY_DENY; i++) {
        const struct statement *s = &p->statements[i];
        if ((s->denies || effect == POLICY_SILENT) && applies(s, q, action, bytes_of(resource, (size_t)n)))
            effect = s->denies ? POLICY_DENY : POLICY_ALLOW;
    }
    return effect;
}
