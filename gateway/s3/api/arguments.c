/* Parses the ids, numbers and conditions of requests, and checks the rights that their headers need. */
#include "gateway/s3/api/arguments.h"

#include "gateway/s3/auth/auth.h"
#include "net/text/ascii.h"

static void *or_fail(struct s3_request *r, void *allocated)
{
    if (allocated == NULL)
        s3_fail(r, S3_SLOW_DOWN);
    return allocated;
}

void *s3_new_state(struct s3_request *r, size_t bytes)
{
    r->state = s3_alloc(r, bytes);
    return r->state;
}

void *s3_new_message(struct s3_request *r, const ProtobufCMessageDescriptor *type)
{
    return or_fail(r, arena_message(&r->arena, type));
}

char *s3_new_text(struct s3_request *r, struct bytes text)
{
    return or_fail(r, arena_text(&r->arena, text));
}

char *s3_param_or_empty(const struct s3_request *r, const char *name)
{
    const char *value = s3_param(r, name);
    return (char *)(value != NULL ? value : ""); /* protobuf-c wants char *, and only reads it */
}

bool s3_may(const struct s3_request *r, const char *action, S3__Right right, const char *key)
{
    return s3_allows(r, &(struct s3_access){.action = action, .right = right, .bucket = r->bucket, .key = key});
}

bool s3_may_compare(const struct s3_request *r, struct bytes etag, const char *key)
{
    return etag.n == 0 || bytes_eq(etag, BYTES_LIT("*")) || s3_may(r, "s3:GetObject", S3__RIGHT__READ, key);
}

/* Some clients send the header with every delete, so it is no error by itself.  The holder rejects what a lock forbids. */
bool s3_bypasses_governance(const struct s3_request *r, const char *key)
{
    return bytes_ieq(s3_header(r, "x-amz-bypass-governance-retention"), BYTES_LIT("true")) &&
           s3_may(r, "s3:BypassGovernanceRetention", S3__RIGHT__OWN, key);
}

const char *s3_id_format(uint64_t id, char out[S3_ID_TEXT_BYTES + 1])
{
    for (size_t i = S3_ID_TEXT_BYTES; i-- > 0; id >>= 4)
        out[i] = "0123456789abcdef"[id & 15];
    out[S3_ID_TEXT_BYTES] = '\0';
    return out;
}

bool s3_id_parse(const char *text, uint64_t *id)
{
    uint64_t value = 0;

    if (text == NULL || strlen(text) != S3_ID_TEXT_BYTES)
        return false;
    for (size_t i = 0; i < S3_ID_TEXT_BYTES; i++) {
        int digit = ascii_hex(text[i]);
        if (digit < 0)
            return false;
        value = value << 4 | (uint64_t)digit;
    }
    *id = value;
    return true;
}

const char *s3_version_format(const S3__Object *object, char out[S3_ID_TEXT_BYTES + 1])
{
    return object->is_null ? "null" : s3_id_format(object->version, out);
}

bool s3_version_parse(const char *text, S3__VersionId *version)
{
    s3__version_id__init(version);
    version->is_null = strcmp(text, "null") == 0;
    return version->is_null || s3_id_parse(text, &version->number);
}

bool s3_version_argument(struct s3_request *r, const char *text, S3__VersionId **version)
{
    *version = NULL;
    if (text == NULL)
        return true;
    *version = s3_alloc(r, sizeof **version);
    return *version != NULL && (s3_version_parse(text, *version) || s3_failf(r, S3_INVALID_ARGUMENT, "The version id is invalid."));
}

bool s3_number_argument(struct s3_request *r, const char *name, struct bytes text, uint32_t *value)
{
    uint64_t number;

    if (text.n == 0)
        return true;
    if (!bytes_u64(text, &number) || number > INT32_MAX)
        return s3_failf(r, S3_INVALID_ARGUMENT, "%s must be an integer from 0 to 2147483647.", name);
    *value = (uint32_t)number;
    return true;
}

bool s3_page_argument(struct s3_request *r, const char *name, struct bytes text, uint32_t *value)
{
    *value = S3_PAGE_MAX;
    if (!s3_number_argument(r, name, text, value))
        return false;
    *value = (uint32_t)min_u64(*value, S3_PAGE_MAX);
    return true;
}

bool s3_part_number_argument(struct s3_request *r, uint32_t *number)
{
    uint64_t value;

    if (!bytes_u64(bytes_str(s3_param(r, "partNumber")), &value) || value < 1 || value > S3_PARTS_MAX)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The part number must be an integer from 1 to %u.", S3_PARTS_MAX);
    *number = (uint32_t)value;
    return true;
}

bool s3_write_conditions(struct s3_request *r, S3__Conditions **conditions)
{
    struct bytes match = s3_header(r, "if-match"), none_match = s3_header(r, "if-none-match");

    *conditions = NULL;
    if (!s3_reject_header(r, "if-modified-since") || !s3_reject_header(r, "if-unmodified-since"))
        return false;
    if (match.n == 0 && none_match.n == 0)
        return true;
    if (!s3_may_compare(r, match, r->key) || !s3_may_compare(r, none_match, r->key))
        return s3_fail(r, S3_ACCESS_DENIED);
    S3__Conditions *c = *conditions = s3_new_message(r, &s3__conditions__descriptor);
    return c != NULL && (c->if_match = s3_new_text(r, match)) != NULL && (c->if_none_match = s3_new_text(r, none_match)) != NULL;
}

bool s3_reject_header(struct s3_request *r, const char *name)
{
    return s3_header(r, name).p == NULL || s3_failf(r, S3_NOT_IMPLEMENTED, "The header %s is not supported here.", name);
}
