#include "gateway/s3/auth/role_arn.h"

#include "net/text/ascii.h"

#define ARN_COLONS        5u /* before the resource */
#define MINIO_PLACEHOLDER "arn:xxx:xxx:xxx:xxxx"

char *role_arn_name(char *arn)
{
    if (arn == NULL || strstr(arn, "role/") == NULL)
        return NULL;
    return strrchr(arn, '/') + 1;
}

bool role_arn_is_mistyped(const char *arn)
{
    if (arn == NULL)
        return false;
    return strcasestr(arn, ":role") != NULL || strcasestr(arn, "role/") != NULL || strcasestr(arn, "role%2F") != NULL;
}

struct bytes role_arn_resource(const char *arn)
{
    struct bytes rest = bytes_str(arn), field;

    if (bytes_eq(rest, BYTES_LIT(MINIO_PLACEHOLDER)))
        return BYTES_NONE;
    for (uint32_t i = 0; i < ARN_COLONS; i++)
        (void)bytes_split(&rest, ':', &field);
    return rest.n != 0 ? rest : bytes_str(arn);
}

static bool continues_name(char c)
{
    return ascii_is_alnum(c) || c == '.' || c == '_' || c == '-';
}

struct bytes role_arn_next_word(struct bytes *rest)
{
    size_t from = 0;

    while (from < rest->n && !ascii_is_alnum(rest->p[from]))
        from++;
    if (from == rest->n)
        return BYTES_NONE;
    size_t end = from;
    while (end < rest->n && continues_name(rest->p[end]))
        end++;
    struct bytes word = bytes_of(rest->p + from, end - from);
    *rest = bytes_of(rest->p + end, rest->n - end);
    return word;
}
