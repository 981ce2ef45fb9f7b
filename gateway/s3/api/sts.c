/* The action and its parameters are in the body or the query, and the signature covers the body.  So a request is received first,
 * and then authenticated. */
#include "gateway/s3/api/sts.h"

#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdlib.h>

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/framing.h"
#include "gateway/s3/auth/issuers.h"
#include "gateway/s3/auth/role_arn.h"
#include "gateway/s3/auth/session.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/xml.h"
#include "gateway/s3/data/data.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/credential_time.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define BODY_MAX           (32u << 10)
#define DURATION_MIN_S     900u
#define DURATION_DEFAULT_S 3600u
#define ARN_WORDS_MAX      16u    /* each takes a lookup */
#define ID_PREFIX          "ASIA" /* of temporary keys in AWS */
#define NOT_TRUSTED        "The role does not exist, or does not trust the caller."

static_assert(SESSION_KEY_BYTES == PARTITIONS_KEY_BYTES, "tokens are sealed with a derived key");

enum parameter { ACTION, VERSION, ROLE_ARN, SESSION_NAME, DURATION, POLICY, WEB_TOKEN, PARAMETERS };
static const char *const parameter_names[PARAMETERS] = {
    "Action", "Version", "RoleArn", "RoleSessionName", "DurationSeconds", "Policy", "WebIdentityToken",
};

struct sts_request {
    char *values[PARAMETERS]; /* NULL if absent */
    uint64_t duration_s;
    const S3__AccessKey *parent; /* of the new session */
    struct web_token token;
    struct bytes arn_rest; /* of a RoleArn that may be a placeholder: the words that have not been looked up */
    uint32_t arn_words;    /* that have */
};

/* ---- parameters ---- */

/* These could only matter to conditions that no policy here may have.  SDKs send an empty list as an empty value. */
static bool has_no_effect(const struct http_param *p)
{
    return p->value.n == 0 || is_one_of(p->name, NAMES("ExternalId", "SourceIdentity")) ||
           bytes_has_iprefix(p->name, BYTES_LIT("Tags.")) || bytes_has_iprefix(p->name, BYTES_LIT("TransitiveTagKeys."));
}

static bool read_parameters(struct s3_request *r, const struct http_params *params)
{
    struct sts_request *q = r->state;

    for (const struct http_param *p = params->v; p != NULL && p < params->v + params->count; p++) {
        enum parameter i = 0;

        while (i < PARAMETERS && strcmp(p->name.p, parameter_names[i]) != 0)
            i++;
        if (i == PARAMETERS && has_no_effect(p))
            continue;
        if (bytes_has_iprefix(p->name, BYTES_LIT("PolicyArns")))
            return s3_failf(r, S3_MALFORMED_POLICY_DOCUMENT, "This server has no managed policies. Use the parameter Policy.");
        if (i == PARAMETERS)
            return s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement the parameter '%.100s'.", p->name.p);
        if (q->values[i] != NULL)
            return s3_failf(r, S3_VALIDATION_ERROR, "The parameter %s is given twice.", parameter_names[i]);
        if ((q->values[i] = s3_new_text(r, p->value)) == NULL)
            return false;
    }
    return true;
}

static bool read_body(struct s3_request *r)
{
    struct http_params params;

    if (r->document.n > BODY_MAX)
        return s3_fail(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED);
    http_params_init(&params);
    int rc = http_params_parse(&params, r->document);
    bool is_read = rc == 0 ? read_parameters(r, &params) : s3_fail(r, rc == DFS_ENOMEM ? S3_SLOW_DOWN : S3_VALIDATION_ERROR);
    http_params_release(&params);
    return is_read;
}

static bool is_session_name(struct bytes name)
{
    for (size_t i = 0; i < name.n; i++)
        if (!ascii_is_alnum(name.p[i]) && strchr("_+=,.@-", name.p[i]) == NULL)
            return false;
    return name.n <= SESSION_NAME_MAX;
}

/* The clients of an imported key have written their policies for MinIO, where a Deny of a delete also covers versions.  A text that
 * is no JSON object stays as it is, and is rejected later. */
static bool add_dialect(struct s3_request *r, char **policy)
{
    json_error_t error;
    json_t *root = json_loads(*policy, JSON_REJECT_DUPLICATES, &error);
    bool is_invalid = root != NULL ? !json_is_object(root) : json_error_code(&error) != json_error_out_of_memory;
    char *text = json_object_set_new(root, POLICY_DIALECT, json_string(POLICY_MINIO)) == 0 ? json_dumps(root, JSON_COMPACT) : NULL;
    bool is_done = text != NULL ? (*policy = s3_new_text(r, bytes_str(text))) != NULL : is_invalid || s3_fail(r, S3_SLOW_DOWN);

    free(text);
    json_decref(root);
    return is_done;
}

/* An empty policy is an error, because its sender has meant to restrict the session. */
static bool check_policy(struct s3_request *r)
{
    struct sts_request *q = r->state;
    char why[POLICY_WHY_MAX];

    if (strlen(q->values[POLICY]) > SESSION_POLICY_MAX)
        return s3_failf(r, S3_MALFORMED_POLICY_DOCUMENT, "The session's policy is longer than 2,048 bytes.");
    if (q->parent == r->signer && s3_follows_minio(r) && !add_dialect(r, &q->values[POLICY]))
        return false;
    int rc = policy_parse(bytes_str(q->values[POLICY]), NULL, NULL, why);
    return rc == 0 || (rc == DFS_EINVAL ? s3_failf(r, S3_MALFORMED_POLICY_DOCUMENT, "%s", why) : s3_fail(r, S3_SLOW_DOWN));
}

static bool check_session(struct s3_request *r)
{
    struct sts_request *q = r->state;

    q->duration_s = DURATION_DEFAULT_S;
    if (q->values[DURATION] != NULL && (!bytes_u64(bytes_str(q->values[DURATION]), &q->duration_s) ||
                                        q->duration_s < DURATION_MIN_S || q->duration_s > SESSION_SECONDS_MAX))
        return s3_failf(r, S3_VALIDATION_ERROR, "DurationSeconds must be from %u to %u.", DURATION_MIN_S, SESSION_SECONDS_MAX);
    return is_session_name(bytes_str(q->values[SESSION_NAME])) ||
           s3_failf(r, S3_VALIDATION_ERROR, "RoleSessionName has at most 64 letters, digits and characters of _+=,.@-.");
}

/* ---- responses ---- */

static void send_result(struct s3_request *r, struct xml_writer *w, const char *result)
{
    xml_close(w, result);
    xml_open(w, "ResponseMetadata");
    xml_bytes(w, "RequestId", http_req_id(r->http));
    xml_close(w, "ResponseMetadata");
    s3_begin(r, 200);
    http_reply_header(r->http, "Cache-Control", BYTES_LIT("no-store"));
    xml_send(r, w);
}

/* `session` is the name of one, or NULL for the key itself. */
static void put_identity(struct xml_writer *w, const char *id_element, const S3__AccessKey *key, const char *session)
{
    xml_open(w, "Arn");
    xml_raw(w, bytes_str(session != NULL ? ARN_OF_SESSION : ARN_OF_KEY));
    xml_content(w, bytes_str(key->name));
    xml_raw(w, bytes_str(session != NULL ? "/" : ""));
    xml_content(w, bytes_str(session));
    xml_close(w, "Arn");
    xml_open(w, id_element);
    xml_content(w, bytes_str(key->id));
    xml_raw(w, bytes_str(session != NULL ? ":" : ""));
    xml_content(w, bytes_str(session));
    xml_close(w, id_element);
}

static void send_session(struct s3_request *r, const S3__Session *session, const char *token)
{
    const struct sts_request *q = r->state;
    bool is_web = q->token.issuer != NULL;
    const char *result = is_web ? "AssumeRoleWithWebIdentityResult" : "AssumeRoleResult";
    char secret[S3_SECRET_CHARS + 1];
    struct xml_writer w;

    session_derive_secret(bytes_str(token), session, s3_key_secret(q->parent), secret);
    xml_begin_sts(&w, is_web ? "AssumeRoleWithWebIdentityResponse" : "AssumeRoleResponse");
    xml_open(&w, result);
    xml_open(&w, "Credentials");
    xml_text(&w, "AccessKeyId", session->id);
    xml_text(&w, "SecretAccessKey", secret);
    xml_text(&w, "SessionToken", token);
    xml_time(&w, "Expiration", session->expires_s * 1000);
    xml_close(&w, "Credentials");
    xml_open(&w, "AssumedRoleUser");
    put_identity(&w, "AssumedRoleId", q->parent, session->name);
    xml_close(&w, "AssumedRoleUser");
    if (is_web) {
        xml_text(&w, "SubjectFromWebIdentityToken", q->token.subject);
        xml_text(&w, "Provider", q->token.issuer);
        xml_text(&w, "Audience", q->parent->trust->audience);
    }
    send_result(r, &w, result);
}

/* The client chooses the session's name, so only its id connects the access log with the subject. */
static void log_session(struct s3_request *r, const S3__Session *session, uint64_t duration_s)
{
    const struct sts_request *q = r->state;
    char sender[SENDER_TEXT_MAX];
    const char *client = sender_format(&r->sender, sender);

    if (q->token.issuer != NULL)
        log_info("the session %s (%s/%s, %" PRIu64 " s) was issued to %s for a token of %s with the subject '%s'", session->id,
                 q->parent->name, session->name, duration_s, client, q->token.issuer, q->token.subject);
    else
        log_info("the session %s (%s/%s, %" PRIu64 " s) was issued to %s for the key '%s' with the id %s", session->id,
                 q->parent->name, session->name, duration_s, client, r->signer->name, r->signer->id);
}

static void create_session(struct s3_request *r)
{
    const struct sts_request *q = r->state;
    S3__Session session = S3__SESSION__INIT;
    struct credential_dates dates = credential_dates_for(q->duration_s);
    struct s3_credentials generated;
    struct partitions_keys keys;
    uint8_t salt[SESSION_SALT_BYTES];
    const char *token = NULL;

    s3_credentials_generate(&generated);
    session.id = memcpy(generated.id, ID_PREFIX, sizeof ID_PREFIX - 1);
    session.parent_id = q->parent->id;
    session.parent_number = q->parent->number;
    session.expires_s = dates.expires_s;
    if (r->signer != NULL && r->signer->expires_s != 0) /* otherwise the key would go on as a role */
        session.expires_s = min_u64(session.expires_s, r->signer->expires_s);
    session.issued_s = dates.issued_s;
    session.doubt_s = dates.doubt_s;
    session.name = bytes_str(q->values[SESSION_NAME]).n != 0 ? q->values[SESSION_NAME] : session.id;
    if (q->values[POLICY] != NULL)
        session.policy = q->values[POLICY];
    session.generation = partitions_generation(r->gateway->partitions);
    if (partitions_keys_for(r->gateway->partitions, SESSION_KEY_PURPOSE, &keys)) {
        rand_bytes(salt, sizeof salt);
        session.salt = (ProtobufCBinaryData){.len = sizeof salt, .data = salt};
        token = session_seal(&r->arena, keys.current, &session);
    }
    sodium_memzero(&keys, sizeof keys);
    if (token == NULL) {
        s3_fail(r, S3_SLOW_DOWN);
        return;
    }
    log_session(r, &session, q->duration_s - min_u64(q->duration_s, dates.expires_s - session.expires_s));
    send_session(r, &session, token);
}

/* The policy is parsed only now, because its patterns take time, and anybody can send one. */
static void grant(struct s3_request *r)
{
    const struct sts_request *q = r->state;

    r->http->is_authorized = q->parent->trust != NULL || s3_key_has_rights(q->parent);
    if (q->values[POLICY] == NULL || check_policy(r))
        create_session(r);
}

/* ---- the actions ---- */

static uint64_t whole_seconds(double time_s)
{
    if (time_s <= 0)
        return 0;
    return time_s < 0x1p63 ? (uint64_t)time_s : INT64_MAX;
}

static void on_keys(struct s3_request *r, struct key_set keys)
{
    const struct sts_request *q = r->state;
    struct credential_dates dates = {.issued_s = whole_seconds(q->token.begins_s), .expires_s = whole_seconds(q->token.expires_s)};
    uint64_t now_s = credential_time_s(clock_wall_s(), dates);

    if (s3_accept(r, web_token_verify(&q->token, keys, q->parent->trust, now_s)))
        grant(r);
}

static void on_role(struct s3_request *r, S3__Result *result)
{
    struct sts_request *q = r->state;
    const S3__Trust *trust = result->access_key != NULL ? result->access_key->trust : NULL;
    bool is_web = q->token.issuer != NULL;

    q->parent = result->access_key;
    if (result->error != S3_OK && result->error != S3_INVALID_ACCESS_KEY_ID)
        s3_fail_with(r, result);
    else if (trust == NULL || q->parent->is_disabled ||
             (is_web ? trust->issuer[0] == '\0' : trust->key_name[0] == '\0' || trust->key != r->signer->number))
        s3_failf(r, S3_ACCESS_DENIED, NOT_TRUSTED);
    else if (!is_web)
        grant(r);
    else if (trust->n_public_keys != 0 || strcmp(q->token.issuer, trust->issuer) != 0) /* another issuer is not worth a fetch */
        on_keys(r, (struct key_set){trust->public_keys, trust->n_public_keys});
    else
        s3_find_issuer_keys(r, trust, q->token.key_id, on_keys);
}

static void find_role(struct s3_request *r)
{
    const struct sts_request *q = r->state;
    S3__Name name = S3__NAME__INIT;

    name.name = role_arn_name(q->values[ROLE_ARN]);
    if (name.name != NULL && s3_is_plain_name(name.name))
        s3_try_call(r, NULL, S3_CALL(GET_NAMED_KEY, get_named_key, &name), on_role);
    else
        s3_failf(r, S3_ACCESS_DENIED, NOT_TRUSTED);
}

/* Clients that want a session of their own key must send some RoleArn.  Such a placeholder is accepted only if none of its words is
 * the name of a role.  `result` is that for the previous word, or NULL. */
static void check_placeholder(struct s3_request *r, S3__Result *result)
{
    struct sts_request *q = r->state;
    bool names_role = result != NULL && result->access_key != NULL && result->access_key->trust != NULL;
    struct bytes word = role_arn_next_word(&q->arn_rest);
    S3__Name name = S3__NAME__INIT;

    if (result != NULL && result->error != S3_OK && result->error != S3_INVALID_ACCESS_KEY_ID) {
        s3_fail_with(r, result);
    } else if (names_role || q->arn_words > ARN_WORDS_MAX || role_arn_is_mistyped(q->values[ROLE_ARN])) {
        s3_failf(r, S3_VALIDATION_ERROR, "Write RoleArn as " ARN_OF_ROLE "NAME.");
    } else if (word.n == 0) {
        q->parent = r->signer;
        grant(r);
    } else {
        q->arn_words++;
        name.name = s3_new_text(r, word);
        if (name.name != NULL)
            s3_try_call(r, NULL, S3_CALL(GET_NAMED_KEY, get_named_key, &name), check_placeholder);
    }
}

/* One of MinIO's root user has no parent here, but the user name of that user. */
static bool is_service_account(const struct s3_request *r)
{
    return r->account != NULL || (r->signer->user_name[0] != '\0' && strcmp(r->signer->user_name, r->signer->id) != 0);
}

static void assume_role(struct s3_request *r)
{
    struct sts_request *q = r->state;

    if (r->session != NULL) {
        s3_failf(r, S3_ACCESS_DENIED, "A session cannot assume a role, or create another session.");
    } else if (is_service_account(r)) {
        s3_failf(r, S3_ACCESS_DENIED, "A service account cannot assume a role, or create a session.");
    } else if (role_arn_name(q->values[ROLE_ARN]) != NULL && !s3_may_assume_roles(r)) {
        s3_failf(r, S3_ACCESS_DENIED, "The policy of the key denies all actions, or all but some of S3, and so also AssumeRole.");
    } else if (check_session(r)) {
        q->arn_rest = role_arn_resource(q->values[ROLE_ARN]);
        if (role_arn_name(q->values[ROLE_ARN]) != NULL)
            find_role(r);
        else
            check_placeholder(r, NULL);
    }
}

static void assume_role_with_web_identity(struct s3_request *r)
{
    struct sts_request *q = r->state;

    if (s3_accept(r, web_token_parse(&r->arena, bytes_str(q->values[WEB_TOKEN]), &q->token)) && check_session(r))
        find_role(r);
}

static void get_caller_identity(struct s3_request *r)
{
    struct xml_writer w;

    xml_begin_sts(&w, "GetCallerIdentityResponse");
    xml_open(&w, "GetCallerIdentityResult");
    put_identity(&w, "UserId", r->signer, r->session != NULL ? r->session->content->name : NULL);
    xml_text(&w, "Account", ARN_ACCOUNT);
    send_result(r, &w, "GetCallerIdentityResult");
}

/* ---- choosing one ---- */

#define STS_OPERATION(operation, step)                                                                                             \
    {                                                                                                                              \
        .name = (operation), .method = HTTP_POST, .action = "", .flags = S3_IS_STS, .run = (step)                                  \
    }

static void on_body(struct s3_request *r)
{
    static const struct s3_operation actions[] = {
        STS_OPERATION("AssumeRole", assume_role),
        STS_OPERATION("AssumeRoleWithWebIdentity", assume_role_with_web_identity),
        STS_OPERATION("GetCallerIdentity", get_caller_identity),
    };
    struct sts_request *q = s3_new_state(r, sizeof *q);

    if (q == NULL || !read_parameters(r, &r->params) || !read_body(r))
        return;
    for (const struct s3_operation *op = actions; op < actions + ARRAY_LEN(actions); op++) {
        if (!bytes_eq(bytes_str(q->values[ACTION]), bytes_str(op->name)))
            continue;
        r->operation = op;
        if (op->run == assume_role_with_web_identity)
            op->run(r);
        else
            s3_authenticate(r, op->run);
        return;
    }
    s3_fail(r, S3_INVALID_ACTION);
}

static void receive_body(struct s3_request *r)
{
    r->content_length = r->http->head.chunked ? S3_LENGTH_UNKNOWN : r->http->head.content_length;
    if (r->content_length != S3_LENGTH_UNKNOWN && r->content_length > BODY_MAX)
        s3_fail(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED);
    else
        s3_receive_document(r, on_body);
}

const struct s3_operation *s3_sts_operation(const struct s3_request *r)
{
    static const struct s3_operation undecided = STS_OPERATION("Sts", receive_body);
    const struct http_head *head = &r->http->head;

    if (head->method == HTTP_GET && s3_param(r, "Action") != NULL)
        return &undecided;
    if (head->method != HTTP_POST)
        return NULL;
    bool is_form = bytes_has_iprefix(http_header_get(head, "content-type"), BYTES_LIT("application/x-www-form-urlencoded"));
    return is_form || s3_param(r, "Action") != NULL ? &undecided : NULL;
}
