#include "gateway/s3/auth/form_policy.h"

#include <jansson.h>
#include <sodium.h>

#include "gateway/s3/base/names.h"
#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "net/clock/credential_time.h"
#include "net/text/ascii.h"

#define FIELD(f, name) form_field((f), BYTES_LIT(name))
#define BAD_POLICY(message) REJECTED(S3_INVALID_POLICY_DOCUMENT, (message))
#define NAME_SHOWN_MAX 200u

struct verdict form_signature(const struct form *f, struct signature *s)
{
    struct bytes credential = FIELD(f, "x-amz-credential"), v4 = FIELD(f, "x-amz-signature");
    struct bytes key_id = FIELD(f, "awsaccesskeyid"), v2 = FIELD(f, "signature");
    bool has_policy = FIELD(f, "policy").n > 0;
    *s = (struct signature){0};
    if (credential.n > 0 || v4.n > 0) {
        if (!has_policy || v4.n == 0 || !bytes_eq(FIELD(f, "x-amz-algorithm"), BYTES_LIT(SIGV4_ALGORITHM)))
            return REJECTED(S3_INVALID_ARGUMENT,
                            "The form needs policy, x-amz-signature and x-amz-algorithm " SIGV4_ALGORITHM ".");
        if (!signature_parse_credential(credential, s))
            return REJECTED(S3_INVALID_ARGUMENT, "x-amz-credential must have the form KEY/YYYYMMDD/REGION/s3/aws4_request.");
        s->kind = SIGNATURE_V4;
        s->value = v4;
    } else if (has_policy || key_id.n > 0 || v2.n > 0) {
        if (!has_policy || key_id.n == 0 || v2.n == 0)
            return REJECTED(S3_INVALID_ARGUMENT, "A signed form needs a policy, an access key and a signature.");
        *s = (struct signature){.kind = SIGNATURE_V2, .key_id = key_id, .value = v2};
    }
    return ACCEPTED;
}

/* Whether a field has no effect on the upload. */
static bool is_passive(struct bytes name)
{
    return is_one_of(name, NAMES("awsaccesskeyid", "policy", "signature", "x-amz-signature")) ||
           bytes_has_iprefix(name, BYTES_LIT("x-ignore-"));
}

/* ---- the policy ---- */

struct checker {
    struct form *form;
    const char *bucket;
    bool has_condition[FORM_FIELDS_MAX], has_bucket_condition;
};

static struct bytes text_of(const json_t *value)
{
    return bytes_of(json_string_value(value), json_string_length(value));
}

static struct verdict denied(struct form *f, const char *what, struct bytes name)
{
    return REJECTED(S3_ACCESS_DENIED,
                    arena_printf(f->arena, "Invalid according to Policy: %s: %.*s", what, BYTES_SHOWN(name, NAME_SHOWN_MAX)));
}

static bool starts_with(struct bytes value, struct bytes prefix)
{
    return value.n >= prefix.n && bytes_eq(bytes_of(value.p, prefix.n), prefix);
}

/* A browser uses the last type of a list, so "image/png, text/html" must not pass for "image/". */
static bool all_start_with(struct bytes list, struct bytes prefix)
{
    struct bytes element;
    while (bytes_split(&list, ',', &element))
        if (!starts_with(bytes_trim(element), prefix))
            return false;
    return true;
}

/* A field that is absent counts as empty. */
static struct verdict check_field(struct checker *c, struct bytes name, const json_t *expected, bool is_prefix)
{
    struct bytes value = BYTES_LIT("");
    if (!json_is_string(expected))
        return BAD_POLICY("The value in a condition must be a string.");
    for (uint32_t i = 0; i < c->form->field_count; i++) {
        if (bytes_ieq(c->form->fields[i].name, name)) {
            value = c->form->fields[i].value;
            c->has_condition[i] = true;
        }
    }
    if (bytes_ieq(name, BYTES_LIT("bucket"))) {
        value = bytes_str(c->bucket);
        c->has_bucket_condition = true;
    }
    bool holds = !is_prefix                                    ? bytes_eq(value, text_of(expected))
                 : bytes_ieq(name, BYTES_LIT("content-type")) ? all_start_with(value, text_of(expected))
                                                               : starts_with(value, text_of(expected));
    if (holds)
        return ACCEPTED;
    const char *condition = arena_printf(c->form->arena, "[%s, $%.*s, %.*s]", is_prefix ? "starts-with" : "eq",
                                         BYTES_SHOWN(name, NAME_SHOWN_MAX), BYTES_SHOWN(text_of(expected), NAME_SHOWN_MAX));
    return condition != NULL ? denied(c->form, "Policy Condition failed", bytes_str(condition)) : OUT_OF_MEMORY;
}

static bool parse_length(const json_t *value, uint64_t *bytes)
{
    if (!json_is_integer(value))
        return bytes_u64(text_of(value), bytes);
    *bytes = (uint64_t)json_integer_value(value);
    return json_integer_value(value) >= 0;
}

static struct verdict check_array(struct checker *c, const json_t *condition)
{
    struct bytes operator = text_of(json_array_get(condition, 0)), name = text_of(json_array_get(condition, 1));
    bool is_prefix = bytes_ieq(operator, BYTES_LIT("starts-with"));
    uint64_t least, most;
    if (json_array_size(condition) != 3)
        return BAD_POLICY("A condition must be an object, or an array of three elements.");
    if (bytes_ieq(operator, BYTES_LIT("content-length-range"))) {
        if (!parse_length(json_array_get(condition, 1), &least) || !parse_length(json_array_get(condition, 2), &most))
            return BAD_POLICY("content-length-range needs two numbers that are not negative.");
        c->form->file_min = max_u64(c->form->file_min, least);
        c->form->file_max = min_u64(c->form->file_max, most);
        return ACCEPTED;
    }
    if (!is_prefix && !bytes_ieq(operator, BYTES_LIT("eq")))
        return BAD_POLICY("The operator of a condition must be eq, starts-with or content-length-range.");
    if (name.n < 2 || name.p[0] != '$')
        return BAD_POLICY("The name of a field in a condition must begin with $.");
    return check_field(c, bytes_of(name.p + 1, name.n - 1), json_array_get(condition, 2), is_prefix);
}

static struct verdict check_condition(struct checker *c, json_t *condition)
{
    const char *name;
    json_t *value;
    if (json_object_size(condition) == 0)
        return check_array(c, condition);
    json_object_foreach(condition, name, value) {
        struct verdict v = check_field(c, bytes_str(name), value, false);
        if (v.error != S3_OK)
            return v;
    }
    return ACCEPTED;
}

static struct verdict check_document(struct checker *c, const json_t *policy, uint64_t now_s)
{
    const json_t *expiration = json_object_get(policy, "expiration"), *conditions = json_object_get(policy, "conditions");
    uint64_t expires_ms;
    if (!json_is_string(expiration) || !json_is_array(conditions) || json_object_size(policy) != 2)
        return BAD_POLICY("The policy must be a JSON object with the two members \"expiration\" and \"conditions\".");
    if (iso_time_parse(text_of(expiration), &expires_ms) != 0)
        return BAD_POLICY("The policy's expiration must be a time such as 2030-01-31T12:00:00Z.");
    struct credential_dates dates = {.expires_s = expires_ms / 1000};
    if (credential_time_s(now_s, dates) >= dates.expires_s)
        return REJECTED(S3_ACCESS_DENIED, "Invalid according to Policy: Policy expired.");
    for (size_t i = 0; i < json_array_size(conditions); i++) {
        struct verdict v = check_condition(c, json_array_get(conditions, i));
        if (v.error != S3_OK)
            return v;
    }
    if (!c->has_bucket_condition)
        return denied(c->form, "Extra input fields", BYTES_LIT("bucket"));
    for (uint32_t i = 0; i < c->form->field_count; i++) {
        struct bytes name = c->form->fields[i].name;
        /* A checksum can only make the upload fail. */
        if (!c->has_condition[i] && !is_passive(name) && !bytes_has_iprefix(name, BYTES_LIT("x-amz-checksum-")))
            return denied(c->form, "Extra input fields", name);
    }
    return ACCEPTED;
}

struct verdict form_check_policy(struct form *f, const char *bucket, uint64_t now_s)
{
    struct checker c = {.form = f, .bucket = bucket};
    struct bytes encoded = FIELD(f, "policy"), named_bucket = FIELD(f, "bucket");
    unsigned char *text = arena_alloc(f->arena, encoded.n + 1);
    size_t n;
    if (text == NULL)
        return OUT_OF_MEMORY;
    if (named_bucket.p != NULL && !bytes_eq(named_bucket, bytes_str(bucket)))
        return REJECTED(S3_ACCESS_DENIED, "The form's field \"bucket\" names another bucket than the URL.");
    if (encoded.n == 0 ||
        sodium_base642bin(text, encoded.n, encoded.p, encoded.n, " \r\n", &n, NULL, sodium_base64_VARIANT_ORIGINAL) != 0)
        return BAD_POLICY("The policy is not base64.");
    json_t *policy = json_loadb((const char *)text, n, JSON_REJECT_DUPLICATES, NULL);
    struct verdict v = check_document(&c, policy, now_s);
    json_decref(policy);
    return v;
}

/* ---- headers ---- */

struct verdict form_to_headers(struct form *f)
{
    static const struct {
        struct bytes field, header;
    } renamed[] = {
        {BYTES_LIT("acl"), BYTES_LIT("x-amz-acl")},
        {BYTES_LIT("redirect"), BYTES_LIT("success_action_redirect")},
    };
    uint32_t kept = 0;
    for (uint32_t i = 0; i < f->field_count; i++)
        for (size_t k = 0; k < ARRAY_LEN(renamed); k++)
            if (bytes_eq(f->fields[i].name, renamed[k].field) && form_field(f, renamed[k].header).p == NULL)
                f->fields[i].name = renamed[k].header;
    for (uint32_t i = 0; i < f->field_count; i++) {
        struct http_header field = f->fields[i];
        bool is_any_text = bytes_eq(field.name, BYTES_LIT("key")) || bytes_eq(field.name, BYTES_LIT("tagging"));
        if (is_passive(field.name))
            continue;
        if (!is_any_text && (!http_is_token(field.name) || !http_is_value(field.value)))
            return REJECTED(S3_INVALID_ARGUMENT, "A field of the form has a name or a value that is not valid in a header.");
        f->fields[kept++] = field;
    }
    f->field_count = kept;
    return ACCEPTED;
}
