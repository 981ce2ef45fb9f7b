/* Turns each operation of the benchmark into a signed S3 request, and verifies the response. */
#include "bench/load/load_s3.h"

#include <inttypes.h>
#include <stdio.h>

#include "bench/load/load_internal.h"
#include "bench/load/payload.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/ascii.h"
#include "net/tls/setup.h"

#define SIGNED_HEADERS "host;x-amz-content-sha256;x-amz-date"
#define KEY_MAX (LOAD_S3_TEXT_MAX + 17u)
#define TEXT_MAX 2048u
#define PAGE_BYTES_MAX (4u << 20)
#define ERROR_BYTES_MAX 4096u

static void format_key(const struct load_slot *s, char key[KEY_MAX])
{
    snprintf(key, KEY_MAX, "%s%016" PRIx64, s->worker->o->s3->prefix, load_s3_hash(s->op.fid.key));
}

/* The content does not depend on the seed, so that a later run can verify it. */
static uint64_t content_key(const struct load_slot *s)
{
    return load_s3_hash(s->op.fid.key);
}

/* ---- the response ---- */

/* The text of the next element with that opening tag, or p == NULL. */
static struct bytes next_element(struct bytes *rest, struct bytes tag)
{
    const char *end = rest->p + rest->n, *at = rest->n != 0 ? memmem(rest->p, rest->n, tag.p, tag.n) : NULL;
    const char *close = at != NULL ? memchr(at + tag.n, '<', (size_t)(end - at) - tag.n) : NULL;

    if (close == NULL)
        return BYTES_NONE;
    *rest = bytes_of(close, (size_t)(end - close));
    return bytes_of(at + tag.n, (size_t)(close - at) - tag.n);
}

static struct bytes find_element(const struct load_slot *s, struct bytes tag)
{
    struct bytes document = bytes_of(s->response.data, s->response.len);

    return next_element(&document, tag);
}

/* The page begins with the object, ascends, and is full unless it is the last. */
static bool is_right_page(const struct load_slot *s)
{
    struct bytes rest = bytes_of(s->response.data, s->response.len), previous = BYTES_NONE, key;
    char first[KEY_MAX];
    uint32_t count = 0;

    format_key(s, first);
    for (; (key = next_element(&rest, BYTES_LIT("<Key>"))).p != NULL; previous = key, count++)
        if (count == 0 ? !bytes_eq(key, bytes_str(first)) : key.n != previous.n || memcmp(previous.p, key.p, key.n) >= 0)
            return false;
    return count == LOAD_S3_PAGE || (count != 0 && bytes_eq(find_element(s, BYTES_LIT("<IsTruncated>")), BYTES_LIT("false")));
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct load_slot *s = arg;

    s->is_content &= head->status == 200;
    load_sample_head(s, head);
    if (s->op.kind != LOAD_READ && s->op.version_id == NULL)
        snprintf(s->version_id, sizeof s->version_id, "%.*s",
                 BYTES_SHOWN(http_header_get(head, "x-amz-version-id"), sizeof s->version_id - 1));
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct load_slot *s = arg;

    if (s->is_content)
        load_slot_compare(s, s->got_bytes, in);
    else if (s->response.len < (s->op.target == LOAD_S3_LIST ? PAGE_BYTES_MAX : ERROR_BYTES_MAX))
        text_append(&s->response, in);
    s->got_bytes += in.n;
    return 0;
}

static int judge(struct load_slot *s, int status)
{
    bool is_denied = status == 403 && bytes_eq(find_element(s, BYTES_LIT("<Code>")), BYTES_LIT("AccessDenied"));

    if (s->op.target == LOAD_S3_BUCKET && (status == 409 || is_denied))
        return 0;
    if (status / 100 != 2)
        return DFS_EPROTO;
    if (s->op.target == LOAD_S3_LIST) {
        s->op.size_bytes = s->got_bytes;
        return s->worker->o->no_verify || is_right_page(s) ? 0 : DFS_ECORRUPT;
    }
    return s->op.kind == LOAD_READ && (s->corrupt || s->got_bytes != s->op.size_bytes) ? DFS_ECORRUPT : 0;
}

/* ---- failures ---- */

static const char *tls_mistake(void)
{
    switch (tls_last_fault()) {
    case TLS_FAULT_PLAIN_PEER:
        return "the port does not use TLS: begin -endpoint with http://";
    case TLS_FAULT_UNKNOWN_CA:
        return "the CA of its certificate is not trusted: set AWS_CA_BUNDLE to the file of that CA, such as ca.crt";
    case TLS_FAULT_OTHER_HOST:
        return "its certificate names another host: use that name in -endpoint";
    case TLS_FAULT_EXPIRED:
        return "its certificate has expired";
    case TLS_FAULT_OTHER:
        break;
    }
    return NULL;
}

/* dfs, MinIO and nginx reject a request without TLS in different words, but all name HTTPS. */
static bool asks_for_https(const struct load_slot *s)
{
    struct bytes body = bytes_of(s->response.data, s->response.len);

    return bytes_contains(body, BYTES_LIT("use https")) || bytes_contains(body, BYTES_LIT("HTTPS"));
}

/* The cause and the remedy, if the failure shows a mistake in the benchmark's settings.  Otherwise NULL. */
static const char *find_mistake(const struct load_slot *s, int rc, int status)
{
    static const struct {
        const char *code, *text;
    } by_code[] = {
        {"InvalidAccessKeyId", "the endpoint does not know the access key: check AWS_ACCESS_KEY_ID"},
        {"SignatureDoesNotMatch", "the secret is not that of the access key: check AWS_SECRET_ACCESS_KEY"},
        {"AccessDenied", "the access key lacks the permission: use another key, or another -bucket"},
        {"AuthorizationHeaderMalformed", "the endpoint may be in another region: check -region"},
    };
    struct bytes code = find_element(s, BYTES_LIT("<Code>"));
    bool uses_tls = tls_is_on(TLS_HTTP_CLIENT);
    bool is_first_request = s->op.target == LOAD_S3_BUCKET;

    if (status == 0 && uses_tls)
        return tls_mistake();
    if (status == 400 && !uses_tls && asks_for_https(s))
        return "the port requires TLS: begin -endpoint with https://";
    if (status == 0 && is_first_request && (rc == DFS_ECLOSED || rc == DFS_EPROTO))
        return "the port does not respond in HTTP: if it requires TLS, begin -endpoint with https://";
    for (size_t i = 0; status / 100 == 4 && i < ARRAY_LEN(by_code); i++)
        if (bytes_eq(code, bytes_str(by_code[i].code)))
            return by_code[i].text;
    return NULL;
}

static void report_failure(const struct load_slot *s, int rc, int status)
{
    const char *bucket = s->worker->o->s3->bucket;
    const char *verb = s->op.target == LOAD_S3_LIST ? "list from" : s->op.target == LOAD_S3_BUCKET ? "create"
                                                                                                   : load_kind_name(s->op.kind);
    struct bytes code = find_element(s, BYTES_LIT("<Code>"));
    const char *mistake = find_mistake(s, rc, status);
    char key[KEY_MAX] = "", why[KEY_MAX];

    if (s->op.target != LOAD_S3_BUCKET)
        format_key(s, key);
    if (status / 100 > 2)
        snprintf(why, sizeof why, "HTTP %d %.*s", status, BYTES_SHOWN(http_is_token(code) ? code : BYTES_NONE, 48));
    else
        snprintf(why, sizeof why, "%s", rc == DFS_ECORRUPT ? "the response is not what was written" : dfs_err_text(rc));
    load_phase_error(s->worker->phase, s->op.kind, "cannot %s s3://%s/%s: %s%s%s", verb, bucket, key, why,
                     mistake != NULL ? "; " : "", mistake != NULL ? mistake : "");
    if (mistake != NULL && !bytes_eq(code, BYTES_LIT("AccessDenied"))) /* the key may be allowed other operations */
        load_phase_give_up(s->worker->phase);
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct load_slot *s = arg;

    rc = rc != 0 ? rc : judge(s, status);
    if (rc != 0)
        report_failure(s, rc, status);
    s->op.version_id = rc == 0 && s->version_id[0] != '\0' ? s->version_id : NULL;
    load_slot_ended(s, rc);
}

/* ---- the request ---- */

/* Writes the headers of the signature.  Path and query are in their canonical forms. */
static struct bytes sign(const struct load_slot *s, const char *method, const char *path, const char *query, char out[TEXT_MAX])
{
    struct load_worker *w = s->worker;
    const struct load_s3 *s3 = w->o->s3;
    struct sigv4_signer *signer = &w->signer;
    uint64_t now_s = loop_wall_s(w->loop);
    char host[ADDR_TEXT_MAX];

    if (now_s != w->signer_s) {
        sigv4_time_format(now_s, signer->time);
        snprintf(w->scope, sizeof w->scope, "%.8s/%s/s3/aws4_request", signer->time, s3->region);
        signer->scope = bytes_str(w->scope);
        sigv4_derive_key(&signer->key, bytes_str(s3->secret), signer->scope);
        w->signer_s = now_s;
    }
    addr_join(bytes_str(addr_name(s->server)), s->server->port, host);
    int n = snprintf(out, TEXT_MAX, "%s\n%s\n%s\nhost:%s\nx-amz-content-sha256:" SIGV4_UNSIGNED_PAYLOAD "\nx-amz-date:%s\n\n"
                     SIGNED_HEADERS "\n" SIGV4_UNSIGNED_PAYLOAD, method, path, query, host, signer->time);
    sigv4_sign_request(signer, bytes_of(out, (size_t)n));
    n = snprintf(out, TEXT_MAX, "x-amz-content-sha256: " SIGV4_UNSIGNED_PAYLOAD "\r\nx-amz-date: %s\r\nAuthorization: "
                 SIGV4_ALGORITHM " Credential=%s/%s, SignedHeaders=" SIGNED_HEADERS ", Signature=%s\r\n%s",
                 signer->time, s3->key_id, w->scope, signer->signature, s->sample.weight != 0 ? HTTP_TIMING_REQUEST : "");
    return bytes_of(out, (size_t)n);
}

void load_s3_begin(struct load_slot *s)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    struct load_worker *w = s->worker;
    struct load_s3 *s3 = w->o->s3;
    struct load_op *op = &s->op;
    bool reads = op->kind == LOAD_READ, deletes = op->kind == LOAD_DELETE;
    char key[KEY_MAX], path[2 * KEY_MAX + 2], query[TEXT_MAX / 2] = "", target[TEXT_MAX], headers[TEXT_MAX];
    struct http_call *call;

    if (op->kind == LOAD_WRITE)
        op->fid.key = atomic_fetch_add(&s3->last_number, 1) + 1;
    s->server = &s3->addrs[s->number % s3->addr_count];
    s->content_key = content_key(s);
    s->is_content = reads && op->target == LOAD_S3_OBJECT;
    s->got_bytes = s->response.len = 0;
    s->version_id[0] = '\0';
    format_key(s, key);
    if (op->version_id != NULL) { /* the buffer is free until the response comes */
        sigv4_append_encoded(&s->response, bytes_str(op->version_id), false);
        snprintf(query, sizeof query, "versionId=%.*s", (int)s->response.len, s->response.data);
        s->response.len = 0;
    }
    if (op->target == LOAD_S3_LIST) /* the key without its last digit sorts just before it */
        snprintf(query, sizeof query, "list-type=2&max-keys=%u&prefix=%s&start-after=%.*s", LOAD_S3_PAGE, s3->prefix,
                 (int)strlen(key) - 1, key);
    snprintf(path, sizeof path, op->target == LOAD_S3_OBJECT ? "/%s/%s" : "/%s", s3->bucket, key);
    snprintf(target, sizeof target, "%s%s%s", path, query[0] != '\0' ? "?" : "", query);

    const struct http_call_request request = {
        .addr = s->server,
        .method = reads ? HTTP_GET : deletes ? HTTP_DELETE : HTTP_PUT,
        .target = bytes_str(target),
        .headers = sign(s, reads ? "GET" : deletes ? "DELETE" : "PUT", path, query, headers),
        .body = &s->parts[1],
        .body_count = op->kind == LOAD_WRITE,
        .deadline_ms = w->o->timeout_ms,
        .ops = &ops,
        .arg = s,
    };
    int rc = op->kind == LOAD_WRITE ? load_slot_fill(s, s->content_key, op->size_bytes) : 0;
    if (rc == 0)
        rc = http_call_start(w->client.http, &request, &call);
    if (rc != 0)
        on_done(s, NULL, rc, 0);
}
