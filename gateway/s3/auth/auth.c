/* Finds out who has sent a request.  Its signature is read first, then its key is looked up, and then the two are compared. */
#include "gateway/s3/auth/auth.h"

#include <sodium.h>
#include <stdio.h>

#include "gateway/s3/auth/cache.h"
#include "gateway/s3/auth/form_policy.h"
#include "gateway/s3/auth/framing.h"
#include "gateway/s3/auth/originals.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/checksum.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/error_fields.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/credential_time.h"
#include "net/sys/clock.h"
#include "net/sys/system_clock.h"
#include "net/text/ascii.h"

#define CHECKSUM_PREFIX BYTES_LIT("x-amz-checksum-")
#define TEXT_SHOWN_MAX 7000u

struct s3_authentication {
    struct signed_request request;
    struct signature signature;
    struct sigv4_signer signer;
    struct form *form;
    uint8_t content_sha256[SHA256_DIGEST_LENGTH];
    struct bytes token, secret;
    struct s3_session *session; /* that the token has opened; it is referenced until `cleanup` runs */
    struct s3_cleanup cleanup;
    void (*with_key)(struct s3_request *r, const S3__AccessKey *key);
    s3_step *next;
    s3_step *authorized; /* of s3_preauthorize_again() */
};

/* ---- the session ---- */

static void release_session(struct s3_cleanup *cleanup)
{
    session_release(CONTAINER_OF(cleanup, struct s3_authentication, cleanup)->session);
}

static bool check_expiry(struct s3_request *r, const struct s3_session *session)
{
    const S3__Session *s = session->content;
    struct credential_dates dates = {.issued_s = s->issued_s, .expires_s = s->expires_s, .doubt_s = s->doubt_s};

    return !credential_has_expired(dates) || s3_fail(r, S3_EXPIRED_TOKEN);
}

static void find_parent(struct s3_request *r, struct s3_session *session)
{
    struct s3_authentication *a = r->authentication;

    a->session = session_hold(session);
    a->cleanup.run = release_session;
    s3_add_cleanup(r, &a->cleanup);
    if (!bytes_eq(a->signature.key_id, bytes_str(session->content->id)))
        s3_fail(r, S3_INVALID_TOKEN);
    else if (check_expiry(r, session))
        s3_find_key(r, session->content->parent_id, a->with_key);
}

static void open_session(struct s3_request *r, const S3__AccessKey *)
{
    struct partitions_keys keys;
    struct s3_session *session = NULL;
    int rc = DFS_EUNAVAILABLE;

    if (partitions_keys_for(r->gateway->partitions, SESSION_KEY_PURPOSE, &keys))
        rc = session_open(keys.current, r->authentication->token, &session);
    if (rc == DFS_EINVAL)
        rc = session_open(keys.other, r->authentication->token, &session);
    if (rc == 0)
        session->keys_version = keys.version;
    sodium_memzero(&keys, sizeof keys);
    if (rc == 0 && session->content->generation > partitions_generation(r->gateway->partitions)) { /* of a restored copy */
        session_release(session);
        rc = DFS_EINVAL;
    }
    if (rc != 0) {
        s3_fail(r, rc == DFS_EINVAL ? S3_INVALID_TOKEN : s3_error_of(rc));
        return;
    }
    s3_auth_keep_session(r->gateway->auth, session);
    find_parent(r, session);
}

/* A gateway that has just started does not know the partitions' secret.  Any lookup waits until it does. */
static void find_session(struct s3_request *r)
{
    struct s3_authentication *a = r->authentication;
    struct s3_session *session = s3_auth_find_session(r->gateway->auth, a->signature.key_id, a->token);

    if (session != NULL && session->keys_version == partitions_keys_version(r->gateway->partitions))
        find_parent(r, session);
    else if (partitions_view(r->gateway->partitions).count == 0)
        s3_find_key(r, "", open_session);
    else
        open_session(r, NULL);
}

/* ---- the key ---- */

/* With a session token, `next` gets the session's parent. */
static void find_signer(struct s3_request *r, struct bytes token, void (*next)(struct s3_request *r, const S3__AccessKey *key))
{
    const struct signature *s = &r->authentication->signature;
    if (s->kind == SIGNATURE_NONE) {
        next(r, NULL);
        return;
    }
    if (s->kind == SIGNATURE_V2 && !r->gateway->options->accepts_signature_v2) {
        /* Some clients switch to Version 4 when they see this text, which is that of AWS. */
        s3_failf(r, S3_INVALID_REQUEST,
                 "The authorization mechanism you have provided is not supported. Please use " SIGV4_ALGORITHM ".");
        return;
    }
    if (token.n > 0) {
        r->authentication->token = token;
        r->authentication->with_key = next;
        find_session(r);
        return;
    }
    const char *id = arena_text(&r->arena, s->key_id);
    if (id == NULL)
        s3_accept(r, OUT_OF_MEMORY);
    else
        s3_find_key(r, id, next);
}

static bool reject_key_id(struct s3_request *r, struct bytes key_id)
{
    const char *text = arena_text(&r->arena, key_id);

    if (text == NULL)
        return s3_fail(r, S3_INVALID_ACCESS_KEY_ID);
    return s3_fail_with_fields(r, S3_INVALID_ACCESS_KEY_ID, (struct s3_error_field[]){{"AWSAccessKeyId", text}, {0}});
}

static const char *fault_of(const S3__AccessKey *key)
{
    struct credential_dates dates = {.expires_s = key->expires_s};
    uint64_t now_s = key->expires_s != 0 ? credential_time_s(clock_wall_s(), dates) : 0;

    return key->is_disabled ? "is disabled" : s3_key_has_expired(key, now_s) ? "has expired" : NULL;
}

/* Called once the signature is known to be right, so that only the owner of a key learns its state. */
static bool accept_signer(struct s3_request *r, const S3__AccessKey *key)
{
    bool is_account = key->parent_name[0] != '\0';
    const char *fault = fault_of(key);

    if (fault != NULL)
        return s3_failf(r, S3_INVALID_ACCESS_KEY_ID, "The access key %s.", fault);
    if (is_account && (key->parent == NULL || key->parent->parent_name[0] != '\0'))
        return s3_failf(r, S3_INVALID_ACCESS_KEY_ID, "The parent of this service account has been removed.");
    if (is_account && (fault = fault_of(key->parent)) != NULL)
        return s3_failf(r, S3_INVALID_ACCESS_KEY_ID, "The parent of this service account %s.", fault);
    r->signer = is_account ? key->parent : key;
    r->account = is_account ? key : NULL;
    r->session = r->authentication->session;
    r->session_name = r->session != NULL ? r->session->content->name : NULL;
    return true;
}

/* Checks that the key of a signed request exists, and prepares the signer for it. */
static bool use_key(struct s3_request *r, const S3__AccessKey *key)
{
    struct s3_authentication *a = r->authentication;
    if (key != NULL && (a->session != NULL ? key->number != a->session->content->parent_number : key->trust != NULL))
        key = NULL; /* the parent has been removed, and its id reused; or it is a role, which cannot sign */
    s3_auth_note_key(r->gateway->auth, a->signature.key_id, key);
    if (key == NULL && a->session != NULL)
        return s3_failf(r, S3_INVALID_ACCESS_KEY_ID, "The key or role of this session has been removed.");
    if (key == NULL)
        return reject_key_id(r, a->signature.key_id);
    a->secret = a->session != NULL ? session_secret(a->session, s3_key_secret(key)) : s3_key_secret(key);
    if (a->signature.kind != SIGNATURE_V4)
        return true;
    a->signer.scope = a->signature.scope;
    memcpy(a->signer.time, a->signature.time, sizeof a->signer.time);
    return s3_auth_signing_key(r->gateway->auth, a->signature.key_id, a->secret, a->signer.scope, &a->signer.key) == 0 ||
           s3_failf(r, S3_SIGNATURE_DOES_NOT_MATCH, "The secret key is longer than 1,024 bytes.");
}

/* ---- forms ---- */

static bool verify_form(struct s3_request *r, const S3__AccessKey *key)
{
    struct s3_authentication *a = r->authentication;
    struct bytes policy = form_field(a->form, BYTES_LIT("policy"));
    if (!use_key(r, key))
        return false;
    if (a->signature.kind == SIGNATURE_V4)
        sigv4_sign_policy(&a->signer, policy);
    if (a->signature.kind == SIGNATURE_V4 ? !sigv4_matches(&a->signer, a->signature.value)
                                          : !signature_v2_matches(a->secret, policy, a->signature.value))
        return s3_fail(r, S3_SIGNATURE_DOES_NOT_MATCH);
    return accept_signer(r, key) && s3_accept(r, form_check_policy(a->form, r->bucket_name, clock_wall_s()));
}

static void on_form_key(struct s3_request *r, const S3__AccessKey *key)
{
    struct s3_authentication *a = r->authentication;
    if ((a->signature.kind != SIGNATURE_NONE && !verify_form(r, key)) || !s3_accept(r, form_to_headers(a->form)))
        return;
    r->extra_headers = a->form->fields;
    r->extra_header_count = a->form->field_count;
    a->next(r);
}

static void on_form_fields(struct s3_request *r, struct form *form)
{
    struct s3_authentication *a = r->authentication;
    struct bytes key = form_field(form, BYTES_LIT("key"));
    a->form = form;
    if (key.n == 0) {
        s3_failf(r, S3_INVALID_ARGUMENT, "The form needs a field named \"key\" before its file.");
    } else if (s3_accept(r, form_signature(form, &a->signature))) {
        r->key = (char *)key.p; /* it is in the request's arena */
        signature_date_form(form_field(form, BYTES_LIT("x-amz-date")), clock_wall_s(), &a->signature);
        find_signer(r, form_field(form, BYTES_LIT("x-amz-security-token")), on_form_key);
    }
}

/* ---- headers and links ---- */

static bool signs(struct s3_authentication *a, struct bytes text)
{
    if (a->signature.kind == SIGNATURE_V2)
        return signature_v2_matches(a->secret, text, a->signature.value);
    sigv4_sign_request(&a->signer, text);
    return sigv4_matches(&a->signer, a->signature.value);
}

static struct bytes signed_text(struct s3_request *r, const struct http_head *head, enum signed_form form)
{
    struct s3_authentication *a = r->authentication;
    struct text_buffer *text = s3_auth_scratch(r->gateway->auth);
    struct signed_request request = a->request;
    request.head = head;
    return s3_accept(r, signature_text(&request, &a->signature, form, text)) ? bytes_of(text->data, text->len) : BYTES_NONE;
}

/* Continues as the request that the client has signed.  A HEAD that a proxy has turned into a GET gets no body, although the
 * proxy expects one, so its connection cannot be used again. */
static bool adopt_original(struct s3_request *r, const S3__AccessKey *key, const struct http_head *original)
{
    if (r->authentication->signature.kind == SIGNATURE_V4) {
        r->sender.host = http_header_get(original, "host");
        r->sender.port = 0; /* the signed host has the port that the client has used */
    }
    if (original->method != r->http->head.method) {
        r->http->head.method = original->method;
        http_req_close_after(r->http);
    }
    return accept_signer(r, key);
}

/* Tries all texts but the usual form of the head that has arrived. */
static bool signs_other_text(struct s3_request *r, const S3__AccessKey *key)
{
    struct s3_authentication *a = r->authentication;
    struct originals originals;
    struct http_head original;
    originals_init(&originals, r, &a->signature);
    for (enum signed_form form = SIGNED_USUALLY; form < SIGNED_FORMS; form++) {
        for (uint32_t i = form == SIGNED_USUALLY ? 1 : 0; i < originals.count; i++) {
            originals_get(&originals, i, &original);
            struct bytes text = signed_text(r, &original, form);
            if (text.p == NULL)
                return false;
            if (signs(a, text))
                return adopt_original(r, key, &original);
        }
    }
    return false;
}

static bool verify_request(struct s3_request *r, const S3__AccessKey *key)
{
    struct s3_authentication *a = r->authentication;
    const struct http_head *head = &r->http->head;
    struct bytes text;
    if (!use_key(r, key))
        return false;
    if ((text = signed_text(r, head, SIGNED_USUALLY)).p == NULL)
        return false;
    if (signs(a, text))
        return adopt_original(r, key, head);
    if (signs_other_text(r, key))
        return true;
    if (s3_has_ended(r))
        return false;
    text = signed_text(r, head, SIGNED_USUALLY);
    bool signs_parameter = a->signature.kind != SIGNATURE_V4 && text.n > 0 && memchr(text.p, '?', text.n) != NULL;
    return s3_failf(r, S3_SIGNATURE_DOES_NOT_MATCH,
                    "%s Check the secret key, and that no proxy changes the Host header or the path.%s The server's %s is:\n%.*s",
                    s3_error_info(S3_SIGNATURE_DOES_NOT_MATCH)->text,
                    signs_parameter ? " If the client does not sign the parameters below, use Signature Version 4." : "",
                    a->signature.kind == SIGNATURE_V4 ? "canonical request" : "string to sign", BYTES_SHOWN(text, TEXT_SHOWN_MAX));
}

static bool is_checksum_of_nothing(const struct http_header *h)
{
    uint8_t given[CHECKSUM_BYTES_MAX], empty[CHECKSUM_BYTES_MAX];
    if (!bytes_has_iprefix(h->name, CHECKSUM_PREFIX))
        return false;
    S3__ChecksumKind kind = checksum_named(bytes_of(h->name.p + CHECKSUM_PREFIX.n, h->name.n - CHECKSUM_PREFIX.n));
    return checksum_type(kind) != NULL && checksum_parse(kind, h->value, given, NULL) == 0 &&
           checksum_of(kind, BYTES_LIT(""), empty) == 0 && memcmp(given, empty, checksum_type(kind)->bytes) == 0;
}

/* Some SDKs add a checksum to every upload, even to a link, for which they have no body yet. */
static void drop_default_checksum(struct s3_request *r)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < r->extra_header_count; i++) {
        const struct http_header *h = &r->extra_headers[i];
        if (!is_checksum_of_nothing(h) && !bytes_eq(h->name, BYTES_LIT("x-amz-sdk-checksum-algorithm")))
            r->extra_headers[kept++] = *h;
    }
    r->extra_header_count = kept;
}

/* x-amz-content-sha256 says how the body is framed and protected.  Content-Encoding has no part in that. */
static bool describe_body(struct s3_request *r)
{
    struct s3_authentication *a = r->authentication;
    const struct http_head *head = &r->http->head;
    struct bytes hash = a->signature.payload_hash;
    bool signs_trailers = bytes_eq(hash, BYTES_LIT("STREAMING-" SIGV4_ALGORITHM "-PAYLOAD-TRAILER"));

    r->content_length = head->chunked ? S3_LENGTH_UNKNOWN : head->content_length;
    if (bytes_eq(hash, BYTES_LIT(SIGV4_UNSIGNED_PAYLOAD)))
        return true;
    if (bytes_eq(hash, BYTES_LIT("STREAMING-UNSIGNED-PAYLOAD-TRAILER")))
        return s3_expect_chunks(r, NULL, true);
    if (signs_trailers || bytes_eq(hash, BYTES_LIT("STREAMING-" SIGV4_ALGORITHM "-PAYLOAD"))) {
        if (a->signature.kind != SIGNATURE_V4)
            return s3_failf(r, S3_INVALID_REQUEST, "Signed chunks need a request that is signed with " SIGV4_ALGORITHM ".");
        return s3_expect_chunks(r, &a->signer, signs_trailers);
    }
    if (hash.n != SIGV4_HEX_BYTES ||
        sodium_hex2bin(a->content_sha256, sizeof a->content_sha256, hash.p, hash.n, NULL, NULL, NULL) != 0)
        return s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-content-sha256 must be a SHA-256 in hex, " SIGV4_UNSIGNED_PAYLOAD
                                                ", or a STREAMING value that is unsigned or uses " SIGV4_ALGORITHM ".");
    r->content_sha256 = a->content_sha256;
    return true;
}

static void on_key(struct s3_request *r, const S3__AccessKey *key)
{
    struct s3_authentication *a = r->authentication;
    if (a->signature.kind != SIGNATURE_NONE && !verify_request(r, key))
        return;
    drop_default_checksum(r);
    if (describe_body(r))
        a->next(r);
}

/* The clients of STS do not send the digest that they have signed. */
static bool hash_document(struct s3_request *r, struct bytes *out)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char *hex = s3_alloc(r, SIGV4_HEX_BYTES + 1);

    if (hex == NULL)
        return false;
    crypto_hash_sha256(digest, (const uint8_t *)r->document.p, r->document.n);
    *out = bytes_str(sodium_bin2hex(hex, SIGV4_HEX_BYTES + 1, digest, sizeof digest));
    return true;
}

static bool reject_time(struct s3_request *r)
{
    struct bytes amz_date = s3_header(r, "x-amz-date");
    const char *request_time = arena_text(&r->arena, amz_date.n != 0 ? amz_date : s3_header(r, "date"));
    char server_time[ISO_TIME_BYTES + 1];
    char skew_ms[sizeof "4294967295"];

    if (request_time == NULL)
        return s3_fail(r, S3_REQUEST_TIME_TOO_SKEWED);
    iso_time_format(clock_wall_s() * 1000, server_time);
    snprintf(skew_ms, sizeof skew_ms, "%u", SIGNATURE_SKEW_MAX_S * 1000);
    const struct s3_error_field fields[] = {
        {"RequestTime", request_time}, {"ServerTime", server_time}, {"MaxAllowedSkewMilliseconds", skew_ms}, {0}};

    return s3_fail_with_fields(r, S3_REQUEST_TIME_TOO_SKEWED, fields);
}

static bool read_signature(struct s3_request *r)
{
    struct s3_authentication *a = r->authentication;
    struct http_head *head = &r->http->head;
    if (!s3_accept(r, signature_join_headers(&r->arena, head)) ||
        !s3_accept(r, signature_query_headers(&r->arena, head, &r->params, &r->extra_headers, &r->extra_header_count)))
        return false;
    a->request = (struct signed_request){
        .head = head,
        .params = &r->params,
        .query_headers = r->extra_headers,
        .query_header_count = r->extra_header_count,
        .host_bucket = r->is_host_style ? r->bucket_name : NULL,
        .subresource = r->operation->subresource,
    };
    if ((r->operation->flags & S3_IS_STS) != 0 && !hash_document(r, &a->request.body_sha256))
        return false;
    struct verdict verdict = signature_parse(&a->request, clock_wall_s(), &a->signature);

    /* Clients on this machine sign by its clock even if that is outvoted. */
    if (verdict.error == S3_REQUEST_TIME_TOO_SKEWED && !clocks_agree(clock_system_ns(), clock_wall_ns()))
        verdict = signature_parse(&a->request, clock_system_s(), &a->signature);
    if (verdict.error == S3_REQUEST_TIME_TOO_SKEWED)
        return reject_time(r);
    return s3_accept(r, verdict);
}

void s3_authenticate(struct s3_request *r, s3_step *next)
{
    if ((r->authentication = s3_alloc(r, sizeof *r->authentication)) == NULL)
        return;
    r->authentication->next = next;
    if (r->is_form)
        s3_receive_form(r, on_form_fields);
    else if (read_signature(r))
        find_signer(r, s3_header(r, "x-amz-security-token"), on_key);
}

const struct signature *s3_signature(const struct s3_request *r)
{
    return r->authentication != NULL && r->signer != NULL ? &r->authentication->signature : NULL;
}

static const S3__AccessKey *signing_key(const struct s3_request *r)
{
    return r->account != NULL ? r->account : r->signer;
}

static void on_current_key(struct s3_request *r, const S3__AccessKey *key)
{
    if (key == NULL || key->number != signing_key(r)->number || !bytes_eq(s3_key_secret(key), s3_key_secret(signing_key(r))))
        s3_fail(r, S3_INVALID_ACCESS_KEY_ID);
    else if ((r->session == NULL || check_expiry(r, r->session)) && accept_signer(r, key))
        r->authentication->next(r);
}

void s3_authenticate_again(struct s3_request *r, s3_step *next)
{
    r->authentication->next = next;
    if (r->signer != NULL)
        s3_find_key(r, signing_key(r)->id, on_current_key);
    else
        next(r);
}

static void on_current_bucket(struct s3_request *r, const S3__Bucket *bucket)
{
    if (r->bucket != NULL && (bucket == NULL || bucket->entry->id != r->bucket->entry->id)) {
        s3_fail(r, S3_NO_SUCH_BUCKET);
        return;
    }
    r->bucket = bucket;
    if (s3_preauthorize(r))
        r->authentication->authorized(r);
}

static void find_current_bucket(struct s3_request *r)
{
    if (r->bucket != NULL)
        s3_find_bucket(r, r->bucket_name, on_current_bucket);
    else
        on_current_bucket(r, NULL);
}

void s3_preauthorize_again(struct s3_request *r, s3_step *next)
{
    r->authentication->authorized = next;
    s3_authenticate_again(r, find_current_bucket);
}
