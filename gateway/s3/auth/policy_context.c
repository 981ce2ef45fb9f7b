/* A condition sees what the request will do, and not how it is spelled.  So a header that the operation ignores has no value, and a
 * value with several spellings has its canonical one. */
#include "gateway/s3/auth/policy_context.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/s3/auth/signature.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define MS_PER_DAY   UINT64_C(86400000)
/* What only the handler knows, after it has looked up the object or parsed the request. */
#define HANDLER_KEYS (KEY(EXISTING_TAG) | NEW_TAG_KEYS | LOCK_KEYS)
#define CIPHER_KEYS  (KEY(SSE) | KEY(SSE_CUSTOMER))

static struct bytes number_text(char out[CONTEXT_NUMBER_MAX], uint64_t number)
{
    return bytes_of(out, (size_t)snprintf(out, CONTEXT_NUMBER_MAX, "%" PRIu64, number));
}

static struct bytes param_or(const struct s3_request *r, const char *name, const char *fallback)
{
    const char *value = s3_param(r, name);
    return bytes_str(value != NULL && value[0] != '\0' ? value : fallback);
}

static struct bytes header_of(const struct s3_request *r, enum condition_key key)
{
    struct bytes value = s3_header(r, condition_keys[key].name + strlen("s3:"));
    return value.n != 0 ? value : BYTES_NONE;
}

/* Ids are hexadecimal, and are accepted in either case. */
static struct bytes version_of(struct policy_context *c, const char *version)
{
    size_t n = 0;
    for (; version[n] != '\0' && n < sizeof c->version; n++)
        c->version[n] = ascii_lower(version[n]);
    return bytes_of(c->version, n);
}

/* "BUCKET/KEY", decoded.  A header that cannot be decoded fails the request later. */
static struct bytes copy_source_of(struct policy_context *c, struct bytes header)
{
    const char *version = header.n != 0 ? memmem(header.p, header.n, "?versionId=", strlen("?versionId=")) : NULL;
    size_t n;

    if (version != NULL)
        header.n = (size_t)(version - header.p);
    if (header.n == 0 || header.n > sizeof c->copy_source || http_percent_decode(header, false, c->copy_source, &n) != 0)
        return header;
    return c->copy_source[0] == '/' ? bytes_of(c->copy_source + 1, n - 1) : bytes_of(c->copy_source, n);
}

static struct bytes retention_of(struct policy_context *c, const S3__Object *written, enum condition_key key)
{
    if (written == NULL || written->lock_mode == S3__LOCK_MODE__UNLOCKED)
        return BYTES_NONE;
    if (key == CONDITION_LOCK_MODE)
        return bytes_str(written->lock_mode == S3__LOCK_MODE__GOVERNANCE ? "GOVERNANCE" : "COMPLIANCE");
    if (key == CONDITION_LOCK_DATE)
        return number_text(c->lock_date, written->retain_until_ms / 1000);
    uint64_t left_ms = written->retain_until_ms - min_u64(written->retain_until_ms, (clock_wall_s() + 1) * 1000);
    return number_text(c->lock_days, (left_ms + MS_PER_DAY - 1) / MS_PER_DAY);
}

static struct bytes arn_of(struct policy_context *c, const S3__AccessKey *signer)
{
    if (signer == NULL)
        return BYTES_NONE;
    snprintf(c->principal_arn, sizeof c->principal_arn, "%s%s", signer->trust != NULL ? ARN_OF_ROLE : ARN_OF_KEY, signer->name);
    return bytes_str(c->principal_arn);
}

/* A signature in a header has no age, and one of Version 2 does not say when it was made. */
static struct bytes signature_value(struct policy_context *c, const struct s3_request *r, enum condition_key key)
{
    const struct signature *s = s3_signature(r);

    if (s == NULL)
        return BYTES_NONE;
    if (key == CONDITION_AUTH_TYPE)
        return bytes_str(r->is_form ? "POST" : s->is_link ? "REST-QUERY-STRING" : "REST-HEADER");
    if (key == CONDITION_SIGNATURE_VERSION)
        return bytes_str(s->kind == SIGNATURE_V4 ? SIGV4_ALGORITHM : "AWS");
    return s->kind == SIGNATURE_V4 && (s->is_link || r->is_form) ? number_text(c->signature_age, s->age_s * 1000) : BYTES_NONE;
}

static struct bytes value_of(struct policy_context *c, const struct s3_request *r, const struct s3_access *a,
                             enum condition_key key)
{
    const S3__Object *written = a->written;
    bool copies = r->operation->header != NULL;

    switch (key) {
    case CONDITION_SOURCE_IP:
    case CONDITION_EXISTING_TAG:
    case CONDITION_REQUEST_TAG:
    case CONDITION_REQUEST_TAG_KEYS:
        return BYTES_NONE; /* they have members of their own */
    case CONDITION_SECURE_TRANSPORT:
        return bytes_str(r->sender.is_secure ? "true" : "false");
    case CONDITION_REFERER:
        return http_header_get(&r->http->head, "referer");
    case CONDITION_USER_AGENT:
        return http_header_get(&r->http->head, "user-agent");
    case CONDITION_USERNAME:
        return c->request.role_userid != NULL ? BYTES_NONE : bytes_str(policy_user_name(&c->request));
    case CONDITION_USERID:
        if (c->request.role_userid != NULL)
            return bytes_str(c->request.role_userid);
        return bytes_str(r->signer != NULL ? policy_user_id(&c->request) : ANONYMOUS_ID);
    case CONDITION_PRINCIPAL_ARN:
        return arn_of(c, r->signer);
    case CONDITION_PRINCIPAL_TYPE:
        return bytes_str(r->signer == NULL ? "Anonymous" : r->signer->trust != NULL || r->account != NULL ? "AssumedRole" : "User");
    case CONDITION_CURRENT_TIME:
    case CONDITION_EPOCH_TIME:
        return number_text(c->now, r->policy_time_s != 0 ? r->policy_time_s : clock_wall_s());
    case CONDITION_AUTH_TYPE:
    case CONDITION_SIGNATURE_VERSION:
    case CONDITION_SIGNATURE_AGE:
        return signature_value(c, r, key);
    case CONDITION_PREFIX:
        return a->prefix != NULL ? bytes_str(a->prefix) : param_or(r, "prefix", "");
    case CONDITION_DELIMITER:
        return a->delimiter != NULL ? bytes_str(a->delimiter) : param_or(r, "delimiter", "");
    case CONDITION_MAX_KEYS:
        return param_or(r, "max-keys", "1000");
    case CONDITION_VERSION_ID:
        return a->version != NULL ? version_of(c, a->version) : BYTES_NONE;
    case CONDITION_LOCK_MODE:
    case CONDITION_LOCK_DATE:
    case CONDITION_LOCK_DAYS:
        return retention_of(c, written, key);
    case CONDITION_LEGAL_HOLD:
        return written != NULL && written->has_legal_hold ? bytes_str(written->legal_hold ? "ON" : "OFF") : BYTES_NONE;
    case CONDITION_ACL: /* grants can say the same as a canned ACL */
        if (written != NULL && written->acl != S3__ACL__PRIVATE)
            return bytes_str(written->acl == S3__ACL__PUBLIC_READ ? "public-read" : "public-read-write");
        return header_of(r, key);
    case CONDITION_COPY_SOURCE:
        return copies ? copy_source_of(c, header_of(r, key)) : BYTES_NONE;
    case CONDITION_METADATA_DIRECTIVE:
        return copies ? header_of(r, key) : BYTES_NONE;
    default:
        return header_of(r, key);
    }
}

static bool has_subresource(const struct s3_request *r, const char *name)
{
    return r->operation->subresource != NULL && strcmp(r->operation->subresource, name) == 0;
}

/* Only CreateMultipartUpload has the headers that describe the object, and it was authorized with them.  The later requests are
 * judged by the tags and the cipher of the upload.  The other keys stay unknown, and so does a cipher that may be the default. */
static void describe_upload(struct policy_request *q, const struct s3_request *r, const struct s3_access *a)
{
    const S3__Cipher *cipher = a->written != NULL ? a->written->cipher : NULL;
    uint64_t known = GLOBAL_KEYS | (r->operation->method == HTTP_PUT ? KEY(COPY_SOURCE) : 0);

    q->values[CONDITION_SSE] = q->values[CONDITION_SSE_CUSTOMER] = BYTES_NONE;
    if (cipher != NULL)
        q->values[cipher->is_customers ? CONDITION_SSE_CUSTOMER : CONDITION_SSE] = BYTES_LIT("AES256");
    if (a->written != NULL)
        known |= NEW_TAG_KEYS | CIPHER_KEYS;
    if (cipher != NULL && !cipher->is_customers && a->bucket->encrypts)
        known &= ~KEY(SSE);
    q->unknown_keys |= ~known;
}

/* A restore ignores the request's headers too.  It is judged like an upload, and also by the ACL and the locks that it brings back.
 * No earlier request has been judged for it, so it is known to have no source of a copy and no KMS key. */
static void describe_restored(struct policy_request *q, const struct s3_request *r, const struct s3_access *a)
{
    describe_upload(q, r, a);
    q->values[CONDITION_SSE_KMS_KEY] = BYTES_NONE;
    q->unknown_keys &= ~(KEY(COPY_SOURCE) | KEY(METADATA_DIRECTIVE) | KEY(SSE_KMS_KEY));
    if (a->written != NULL)
        q->unknown_keys &= ~(LOCK_KEYS | (a->written->acl != S3__ACL__PRIVATE ? KEY(ACL) : 0));
}

void policy_context_init(struct policy_context *c, const struct s3_request *r, const struct s3_access *a, uint64_t keys)
{
    struct policy_request *q = &c->request;

    *q = (struct policy_request){
        .principal = r->signer != NULL ? r->signer->name : NULL,
        .principal_id = r->signer != NULL ? r->signer->id : NULL,
        .session = r->session != NULL ? r->session->content->name : NULL,
        .bucket = a->bucket != NULL ? a->bucket->entry->name : r->bucket_name,
        .key = a->key,
        .unknown_keys = (a->is_preliminary ? HANDLER_KEYS : 0) | (a->key == NULL && !a->is_every_object ? KEY(VERSION_ID) : 0),
        .is_every_object = a->is_every_object,
    };
    if (r->signer != NULL && r->signer->user_name[0] != '\0') {
        q->user_name = r->signer->user_name;
        q->principal_id = NULL;
    }
    if (q->session != NULL && r->signer != NULL && r->signer->trust != NULL) {
        snprintf(c->role_userid, sizeof c->role_userid, "%s:%s", r->signer->id, q->session);
        q->role_userid = c->role_userid;
    }
    if (a->object != NULL)
        q->existing_tags = (struct policy_tags){a->object->tags, a->object->n_tags};
    if (a->written != NULL)
        q->request_tags = (struct policy_tags){a->written->tags, a->written->n_tags};
    if (a->written != NULL && strcmp(r->operation->action, "s3:PutObject") == 0) /* also for its ACL, tags and locks */
        q->extra_keys = action_named("s3:PutObject")->keys;
    if ((keys & KEY(MAX_KEYS)) != 0 && param_or(r, "max-keys", "").n == 0)
        q->default_keys = KEY(MAX_KEYS);
    for (enum condition_key key = 0; key < CONDITION_KEYS; key++)
        if ((keys & KEY_BIT(key)) != 0)
            q->values[key] = value_of(c, r, a, key);
    if (has_subresource(r, "uploadId") && strcmp(a->action, "s3:PutObject") == 0)
        describe_upload(q, r, a);
    else if (has_subresource(r, S3_TRASH_SUBRESOURCE) && strncmp(a->action, "s3:Put", strlen("s3:Put")) == 0)
        describe_restored(q, r, a);
}
