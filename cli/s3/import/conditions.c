/* Translates the conditions of MinIO's statements.  They differ from AWS's in what a qualifier does to a negation, and in what they
 * make of a key that a request lacks. */
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "cli/s3/import/translation.h"
#include "gateway/s3/auth/policy_values.h"
#include "gateway/s3/base/names.h"
#include "needle/err.h"
#include "net/text/ascii.h"

#define FOR_ALL      "ForAllValues:"
#define FOR_ANY      "ForAnyValue:"
#define OPERATOR_MAX 80u

enum verdict { DEPENDS, ALWAYS, NEVER, INEXPRESSIBLE };

struct test {
    const char *op; /* without its qualifier */
    const char *key;
    json_t *values; /* translated: an array of strings */
    bool is_for_all, is_negated, compares_texts, is_null;
};

static bool begins(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool has_value(const struct test *c, const char *wanted)
{
    for (size_t i = 0; i < json_array_size(c->values); i++)
        if (strcasecmp(json_string_value(json_array_get(c->values, i)), wanted) == 0)
            return true;
    return false;
}

static bool matches_empty_text(const struct test *c)
{
    for (size_t i = 0; i < json_array_size(c->values); i++) {
        const char *pattern = json_string_value(json_array_get(c->values, i));

        if (pattern[strstr(c->op, "Like") != NULL ? strspn(pattern, "*") : 0] == '\0')
            return true;
    }
    return false;
}

static enum verdict constant(bool holds)
{
    return holds ? ALWAYS : NEVER;
}

static enum verdict judge_absent(const struct test *c)
{
    if (c->is_null)
        return constant(has_value(c, "true"));
    return constant(c->compares_texts ? c->is_for_all != c->is_negated : strstr(c->op, "IfExists") != NULL);
}

static enum verdict judge_empty(const struct test *c)
{
    if (c->is_null)
        return constant(has_value(c, "false"));
    return constant(c->compares_texts && matches_empty_text(c) != c->is_negated);
}

/* What a later release of MinIO makes of another operator is unknown. */
static bool is_known(const char *op)
{
    return is_one_of(bytes_str(op),
                     NAMES("StringEquals", "StringNotEquals", "StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", "StringLike",
                           "StringNotLike", "IpAddress", "NotIpAddress", "Null", "Bool", "NumericEquals", "NumericNotEquals",
                           "NumericLessThan", "NumericLessThanEquals", "NumericGreaterThan", "NumericGreaterThanIfExists",
                           "NumericGreaterThanEquals", "DateEquals", "DateNotEquals", "DateLessThan", "DateLessThanEquals",
                           "DateGreaterThan", "DateGreaterThanEquals"));
}

/* For MinIO these are empty if the request lacks them. */
static bool is_always_present(const char *key)
{
    return is_one_of(bytes_str(key), NAMES("aws:Referer", "aws:UserAgent", "s3:versionid", "s3:authType", "s3:signatureversion"));
}

/* Only the users of LDAP and OpenID have these. */
static bool is_never_present(const char *key)
{
    return begins(key, "jwt:") || begins(key, "ldap:") || begins(key, "sts:") || begins(key, "svc:") ||
           strcmp(key, "aws:groups") == 0;
}

/* The bit of a key of dfs, or 0. */
static uint64_t bit_of(const char *key)
{
    for (enum condition_key i = 0; i < CONDITION_KEYS; i++) {
        struct bytes name = bytes_str(condition_keys[i].name);

        if (bytes_has_iprefix(bytes_str(key), name) && (key[name.n] != '\0') == (name.p[name.n - 1] == '/'))
            return KEY_BIT(i);
    }
    return 0;
}

static bool is_valid(struct translation *t, const char *op, const struct test *c)
{
    json_t *trial = json_pack("{s:s, s:{s:s, s:s, s:s, s:{s:{s:O}}}}", POLICY_DIALECT, POLICY_MINIO, "Statement", "Effect", "Allow",
                              "Action", "s3:*", "Resource", "*", "Condition", op, c->key, c->values);
    char *text = json_dumps(trial, JSON_COMPACT), why[POLICY_WHY_MAX];
    int rc = text != NULL ? policy_parse(bytes_str(text), NULL, NULL, why) : DFS_ENOMEM;

    t->failed |= rc == DFS_ENOMEM;
    free(text);
    json_decref(trial);
    return rc == 0;
}

/* Takes the reference to `values`.  False: the operator already tests the key for something else. */
static bool add_test(struct translation *t, json_t *out, const char *op, const char *key, json_t *values)
{
    if (json_object_get(out, op) == NULL)
        translation_put(t, out, op, json_object());
    json_t *keys = json_object_get(out, op), *present = json_object_get(keys, key);
    bool fits = present == NULL || json_equal(present, values);

    if (present == NULL)
        translation_put(t, keys, key, json_incref(values));
    json_decref(values);
    return fits;
}

/* The operator that does in dfs what the test does in MinIO. */
static void choose_operator(const struct test *c, char out[OPERATOR_MAX])
{
    const char *qualifier = "", *suffix = "";

    if (c->compares_texts && is_always_present(c->key)) {
        qualifier = matches_empty_text(c) && c->is_negated ? FOR_ANY : "";
        suffix = matches_empty_text(c) && !c->is_negated ? "IfExists" : "";
    } else if (c->compares_texts && c->is_for_all) {
        qualifier = c->is_negated ? FOR_ANY : FOR_ALL;
    }
    snprintf(out, OPERATOR_MAX, "%s%s%s", qualifier, c->op, suffix);
}

/* What only MinIO's dialect can say, and a bucket's policy cannot. */
static bool needs_dialect(const struct test *c, const struct action *action)
{
    uint64_t bit = bit_of(c->key);

    if (bit == KEY(EXISTING_TAG))
        return begins(action->name, "PutObject") || strstr(action->name, "Attributes") != NULL;
    return (bit & NEW_TAG_KEYS) != 0 && (action->keys & KEY(EXISTING_TAG)) != 0 && (action->keys & bit) == 0;
}

/* Whether MinIO tells a list without the parameter from one with an empty value, as AWS does not. */
static bool separates_empty(const struct test *c, const struct action *action)
{
    return action != NULL && (bit_of(c->key) & action->keys & (KEY(PREFIX) | KEY(DELIMITER))) != 0 &&
           judge_absent(c) != judge_empty(c);
}

static bool is_ascii(const char *text)
{
    while (*text != '\0' && (unsigned char)*text < 0x80)
        text++;
    return *text == '\0';
}

/* MinIO compares the source of a copy as it was sent, but dfs decodes it and drops its version.  dfs knows only ASCII's cases. */
static bool compares_otherwise(const struct test *c)
{
    for (size_t i = 0; i < json_array_size(c->values); i++) {
        const char *value = json_string_value(json_array_get(c->values, i));

        if (bit_of(c->key) == KEY(COPY_SOURCE) && (strchr(value, '%') != NULL || strstr(value, "versionId") != NULL))
            return true;
        if (strstr(c->op, "IgnoreCase") != NULL && !is_ascii(value))
            return true;
    }
    return false;
}

static enum verdict translate_test(struct translation *t, const struct test *c, bool denies, const struct action *action,
                                   json_t *out)
{
    uint64_t bit = bit_of(c->key);
    char op[OPERATOR_MAX];

    if (!is_known(c->op))
        return INEXPRESSIBLE;
    if (is_never_present(c->key))
        return judge_absent(c);
    if ((is_always_present(c->key) && c->is_null) || (action != NULL && (bit & (KEY(USERNAME) | KEY(USERID))) != 0))
        return judge_empty(c);
    if (bit == 0 || (bit == KEY(PRINCIPAL_TYPE) && t->is_for_root) || (action != NULL && needs_dialect(c, action)))
        return INEXPRESSIBLE;
    if (action != NULL && (bit & (GLOBAL_KEYS | action->keys)) == 0)
        return is_always_present(c->key) ? judge_empty(c) : judge_absent(c);
    if (compares_otherwise(c) || (separates_empty(c, action) && (denies || c->is_null)))
        return INEXPRESSIBLE;
    choose_operator(c, op);
    if (!is_valid(t, op, c) || !add_test(t, out, op, c->key, json_incref(c->values)))
        return INEXPRESSIBLE;
    /* In dfs, an absent number has a default, or differs from every value. */
    bool may_be_absent = (bit & (KEY(CURRENT_TIME) | KEY(EPOCH_TIME))) == 0;
    bool needs_number = (begins(op, "Numeric") || begins(op, "Date")) && may_be_absent && judge_absent(c) == NEVER;
    if (separates_empty(c, action))
        translation_lose(t, "the difference between an empty and an absent %s", c->key);
    else if (!needs_number)
        return DEPENDS;
    return add_test(t, out, "Null", c->key, json_pack("[s]", "false")) ? DEPENDS : NEVER;
}

static json_t *translate_values(struct translation *t, json_t *values, bool *is_wider)
{
    json_t *out = json_array();

    t->is_malformed |= element_count(values) == 0;
    for (size_t i = 0; i < element_count(values); i++) {
        json_t *value = element_at(values, i);

        if (json_is_string(value))
            translation_push(t, out, translate_variables(t, json_string_value(value), is_wider));
        else if (json_is_integer(value))
            translation_push(t, out, json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value)));
        else if (json_is_boolean(value))
            translation_push(t, out, json_string(json_is_true(value) ? "true" : "false"));
        else
            t->is_malformed = true;
    }
    return translation_sort(t, out);
}

static struct test test_of(const char *op, const char *key)
{
    struct test c = {.key = strcmp(key, LDAP_USERNAME) == 0 ? "aws:username" : key, .is_for_all = begins(op, FOR_ALL)};

    c.op = op + (c.is_for_all ? strlen(FOR_ALL) : begins(op, FOR_ANY) ? strlen(FOR_ANY) : 0);
    c.is_negated = strstr(c.op, "Not") != NULL;
    c.compares_texts = begins(c.op, "String");
    c.is_null = strcmp(c.op, "Null") == 0;
    return c;
}

json_t *translate_conditions(struct translation *t, json_t *conditions, bool denies, const struct action *action)
{
    json_t *out = json_object(), *keys, *values;
    const char *op, *key;
    char earlier_loss[LOSS_MAX];
    bool never_holds = false, is_exact = true;

    memcpy(earlier_loss, t->loss, LOSS_MAX);
    t->failed |= out == NULL;
    t->is_malformed |= conditions != NULL && !json_is_object(conditions);
    json_object_foreach (conditions, op, keys) {
        t->is_malformed |= !json_is_object(keys);
        json_object_foreach (keys, key, values) {
            struct test c = test_of(op, key);
            bool is_wider = false;

            c.values = translate_values(t, values, &is_wider);
            enum verdict verdict = is_wider ? INEXPRESSIBLE : translate_test(t, &c, denies, action, out);
            if (verdict == INEXPRESSIBLE)
                translation_lose(t, "the condition %.40s on %.80s", op, key);
            never_holds |= verdict == NEVER;
            is_exact &= verdict != INEXPRESSIBLE;
            json_decref(c.values);
        }
    }
    if (never_holds) /* so nothing of this statement is lost */
        memcpy(t->loss, earlier_loss, LOSS_MAX);
    if (!never_holds && (is_exact || denies))
        return out;
    json_decref(out);
    return NULL;
}
