#include "gateway/s3/base/credentials.h"

#include <string.h>

#include "gateway/s3/base/s3_options.h"
#include "needle/utf8.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define UPPER_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define KEY_NAME_MAX 64u

static void fill(char *out, size_t count, const char *alphabet)
{
    for (size_t i = 0; i < count; i++)
        out[i] = alphabet[rand_below((uint32_t)strlen(alphabet))];
    out[count] = '\0';
}

void s3_credentials_generate(struct s3_credentials *out)
{
    fill(out->id, S3_ID_CHARS, UPPER_AND_DIGITS);
    fill(out->secret, S3_SECRET_CHARS, UPPER_AND_DIGITS LOWER);
}

bool s3_key_looks_generated(const S3__AccessKey *key)
{
    return strlen(key->id) == S3_ID_CHARS && strspn(key->id, UPPER_AND_DIGITS) == S3_ID_CHARS &&
           s3_key_secret(key).n == S3_SECRET_CHARS && strspn(key->secret, UPPER_AND_DIGITS LOWER) == S3_SECRET_CHARS;
}

bool s3_key_has_terms(const S3__AccessKey *key)
{
    return key->is_disabled || key->expires_s != 0 || key->parent_name[0] != '\0' || key->user_name[0] != '\0';
}

static struct bytes without_guard(struct bytes secret, char first)
{
    if (secret.n > S3_GUARD_BYTES && secret.p[secret.n - S3_GUARD_BYTES] == first)
        secret.n -= S3_GUARD_BYTES;
    return secret;
}

struct bytes s3_key_secret(const S3__AccessKey *key)
{
    struct bytes secret = bytes_str(key->secret);

    if (key->policy[0] != '\0')
        secret = without_guard(secret, '\n');
    return s3_key_has_terms(key) ? without_guard(secret, '\r') : secret;
}

bool s3_key_has_expired(const S3__AccessKey *key, uint64_t unix_s)
{
    return key->expires_s != 0 && unix_s >= key->expires_s;
}

bool s3_key_has_rights(const S3__AccessKey *key)
{
    return key->admin || key->n_permits != 0 || key->policy[0] != '\0' || key->parent != NULL;
}

const char *const s3_right_names[] = {"none", "read", "write", "own", NULL};

const char *s3_right_name(S3__Right right)
{
    return (unsigned)right <= S3__RIGHT__OWN ? s3_right_names[right] : "unknown";
}

bool s3_has_same_credentials(const S3__AccessKey *a, const S3__AccessKey *b)
{
    return strcmp(a->id, b->id) == 0 && bytes_eq(s3_key_secret(a), s3_key_secret(b));
}

bool s3_is_same_trust(const S3__Trust *a, const S3__Trust *b)
{
    return a->key == b->key && strcmp(a->issuer, b->issuer) == 0 && strcmp(a->audience, b->audience) == 0 &&
           strcmp(a->subject, b->subject) == 0;
}

bool s3_is_same_key(const S3__AccessKey *a, const S3__AccessKey *b)
{
    return strcmp(a->name, b->name) == 0 && s3_has_same_credentials(a, b) && a->admin == b->admin && a->may_create == b->may_create;
}

bool s3_is_key_name(const char *name)
{
    size_t n = strspn(name, UPPER_AND_DIGITS LOWER "._-@+");

    return n <= KEY_NAME_MAX && name[n] == '\0' && ascii_is_alnum(name[0]);
}

bool s3_is_plain_name(const char *name)
{
    return s3_is_key_name(name) && strpbrk(name, "@+") == NULL;
}

/* Spaces and commas separate the fields of the Authorization header. */
bool s3_is_key_id(const char *id)
{
    const unsigned char *p = (const unsigned char *)id;
    size_t bytes = strlen(id);

    for (size_t at = 0, n = 0; at < bytes; at += n)
        if (p[at] <= ' ' || p[at] == 0x7f || p[at] == ',' || (n = utf8_length(p + at, bytes - at)) == 0)
            return false;
    return bytes > 0 && bytes <= S3_CREDENTIAL_MAX;
}

const char *s3_secret_fault(struct bytes secret)
{
    if (secret.n == 0)
        return "is empty";
    /* Clients would drop it, and no signature would match. */
    if (memchr(secret.p, '\r', secret.n) != NULL || memchr(secret.p, '\n', secret.n) != NULL)
        return "contains a line break, perhaps the end of a line in the file that it came from";
    return secret.n > S3_CREDENTIAL_MAX ? "must be at most 128 bytes long" : NULL;
}

const char *s3_secret_file_fault(struct bytes *content)
{
    while (content->n > 0 && (content->p[content->n - 1] == '\n' || content->p[content->n - 1] == '\r'))
        content->n--;
    return bytes_trim(*content).n != content->n ? "begins or ends with a space" : s3_secret_fault(*content);
}
