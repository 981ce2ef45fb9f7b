/* The text of a request, checked so that no target and no header can end the head early. */
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/proof.h"
#include "net/auth/tokens.h"
#include "net/delete_run.h"
#include "net/http/http_client_internal.h"
#include "net/keyring.h"
#include "net/load/tenant.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"
#include "net/tls/encryption.h"

#define TOKEN_WAIT_S        60u /* of a call whose head may be delayed by a full link */
#define TOKEN_RENEW_MS      1000u
#define MUX_OFFER_LINE "Connection: " HTTP_MUX_OFFER "\r\n"
#define PROGRESS_OFFER_LINE "Connection: " HTTP_PROGRESS_OFFER "\r\n"
#define TENANT_LINE_START TENANT_HEADER ": "

static const char *const method_texts[] = {
    [HTTP_GET] = "GET", [HTTP_HEAD] = "HEAD", [HTTP_POST] = "POST", [HTTP_PUT] = "PUT", [HTTP_DELETE] = "DELETE",
    [HTTP_OPTIONS] = "OPTIONS",
};

static bool target_ok(struct bytes target)
{
    if (target.n == 0 || target.n > HTTP_TARGET_MAX || (target.p[0] != '/' && !bytes_eq(target, BYTES_LIT("*"))))
        return false;
    for (size_t i = 0; i < target.n; i++)
        if ((unsigned char)target.p[i] <= ' ' || target.p[i] == 0x7f)
            return false;
    return true;
}

/* Whole lines, none of them empty: an empty one would end the head early and make the rest a body. */
static bool headers_ok(struct bytes h)
{
    size_t line = 0;
    if (h.n > 2 * HTTP_HEAD_MAX) /* below that, the server says whether it is too much */
        return false;
    for (size_t i = 0; i < h.n; i++) {
        char c = h.p[i];
        if (c == '\0' || (c == '\n' && (i == 0 || h.p[i - 1] != '\r')))
            return false;
        if (c == '\r' && (line == 0 || i + 1 == h.n || h.p[i + 1] != '\n'))
            return false;
        line = c == '\n' ? 0 : line + 1;
    }
    return line == 0;
}

static char *put(char *w, const char *s, size_t n)
{
    if (n > 0)
        memcpy(w, s, n);
    return w + n;
}

static uint32_t token_wait_s(const struct http_call_request *req, uint64_t body_bytes)
{
    bool is_large = req->has_large_response || body_bytes >= HTTP_LARGE_CALL_BYTES;

    if (req->deadline_ms != 0)
        return req->deadline_ms / 1000;
    if (req->silence_ms == 0 || is_large)
        return (uint32_t)max_u64(req->silence_ms / 1000, TOKEN_WAIT_S);
    return req->silence_ms / 1000;
}

/* Writes the line with the call's token, if this process has the key and the target is a file. */
static char *put_token(struct http_call *call, char *w)
{
    const char *target = call->text + strlen(method_texts[call->method]) + 1;
    struct token_grant grant = {
        .use = call->method == HTTP_GET || call->method == HTTP_HEAD ? TOKEN_READ : TOKEN_WRITE,
        .file = bytes_of(target + 1, call->target_n - 1),
        .submit = call->token.is_submit,
        .longer_s = call->token.longer_s,
    };
    uint64_t further_keys = call->method == HTTP_DELETE ? further_keys_in_target(grant.file) : 0;
    char token[JWT_TEXT_MAX];

    if (further_keys != 0)
        grant.count = 1 + further_keys_reach(further_keys);
    if (token_issue(&grant, token) == 0)
        return w;
    call->token.at = (size_t)(w - call->text);
    call->token.signed_ms = loop_now_ms(call->client->o.loop);
    return stpcpy(stpcpy(stpcpy(w, TOKEN_LINE_START), token), "\r\n");
}

static bool begins_with_token(struct bytes headers)
{
    struct bytes start = BYTES_LIT(TOKEN_LINE_START);

    return headers.n > start.n && memcmp(headers.p, start.p, start.n) == 0;
}

#define PROOF_LINE_MAX (sizeof PROOF_HEADER ": \r\n" + PROOF_TEXT_MAX)

/* Writes the proof at w, if the call has one, and the empty line. */
static void end_text(struct http_call *call, char *w, uint64_t body_bytes)
{
    if (call->proofs_at != 0) {
        struct bytes method = bytes_str(method_texts[call->method]), form = call->has_body ? call->pieces[0] : BYTES_NONE;
        struct proof_request q = {method, .query = bytes_of(call->text + method.n + 1, call->target_n), .body_bytes = body_bytes};
        const struct addr *to = &call->peer->addr;

        bytes_split(&q.query, '?', &q.path);
        w = stpcpy(w, PROOF_HEADER ": ");
        w += proof_make(&q, to, to->port, call->body_is_form ? &form : NULL, w);
        w = put(w, "\r\n", 2);
    }
    w = put(w, "\r\n", 2);
    call->text_n = (size_t)(w - call->text);
    call->send_bytes = call->text_n + body_bytes;
}

bool client_request_challenged(struct http_call *call, const struct http_head *head)
{
    const struct addr *to = &call->peer->addr;

    return head->status == 401 && call->proofs_at != 0 && call->challenges < PROOF_NODES_MAX &&
           proof_learn_node(to, to->port, http_header_get(head, PROOF_NODE_HEADER));
}

void client_request_prove_again(struct http_call *call)
{
    end_text(call, call->text + call->proofs_at, call->send_bytes - call->text_n);
}

/* A call waits in line for as long as those ahead of it make progress, which can outlast any token. */
void client_request_renew_token(struct http_call *call)
{
    if (call->token.at == 0 || loop_now_ms(call->client->o.loop) - call->token.signed_ms < TOKEN_RENEW_MS)
        return;
    uint64_t body_bytes = call->send_bytes - call->text_n;
    char *w = put_token(call, call->text + call->token.at);

    CHECK(call->sent_bytes == 0);
    if (call->proofs_at != 0)
        call->proofs_at = (size_t)(w - call->text);
    end_text(call, w, body_bytes);
}

static int build_text(struct http_call *call, const struct http_call_request *req, uint64_t body_bytes)
{
    const char *method = method_texts[req->method];
    const struct client_peer *peer = call->peer;
    const char *foreign = call->client->foreign_host;
    struct bytes host = foreign != NULL ? bytes_str(foreign) : bytes_of(peer->host_text, peer->host_n);
    size_t need = strlen(method) + req->target.n + host.n + req->headers.n + NUMBER_TEXT_MAX + 64;
    bool with_credentials = foreign == NULL && !call->client->is_keyless;
    bool with_proofs = with_credentials && keyring_count() != 0 && encryption_allows_proof(&peer->addr);
    bool with_length = call->has_body || req->method == HTTP_POST || req->method == HTTP_PUT;
    bool with_tenant = req->tenant != NULL && tenant_is_of_gateway(bytes_str(req->tenant));
    bool may_multiplex = req->multiplex && !peer->is_local;

    need += TOKEN_LINE_MAX + (with_proofs ? PROOF_LINE_MAX : 0);
    need += may_multiplex ? sizeof MUX_OFFER_LINE : 0;
    need += req->asks_progress ? sizeof PROGRESS_OFFER_LINE : 0;
    need += with_tenant ? sizeof TENANT_LINE_START "\r\n" + strlen(req->tenant) : 0;
    call->multiplex = may_multiplex && need + body_bytes <= MUX_MESSAGE_MAX;
    call->large_bytes = 0;
    if (may_multiplex && !call->multiplex && need + body_bytes <= MUX_REQUEST_MAX)
        call->large_bytes = (uint32_t)(need + body_bytes);
    call->offers_mux = call->multiplex || (call->large_bytes != 0 && peer->mux == NULL); /* an older server would not take it */
    if (!ARRAY_RESERVE(call->text, call->text_cap, max_u64(need, 512)))
        return DFS_ENOMEM;
    char *w = put(call->text, method, strlen(method));
    *w++ = ' ';
    w = put(w, req->target.p, req->target.n);
    w = put(w, " HTTP/1.1\r\nHost: ", 17);
    w = put(w, host.p, host.n);
    w = put(w, "\r\n", 2);
    if (with_length) {
        char number[NUMBER_TEXT_MAX];
        w = put(w, "Content-Length: ", 16);
        w = put(w, number, number_text_u64(body_bytes, number));
        w = put(w, "\r\n", 2);
    }
    if (call->offers_mux)
        w = stpcpy(w, MUX_OFFER_LINE);
    if (req->asks_progress)
        w = stpcpy(w, PROGRESS_OFFER_LINE);
    if (with_tenant) {
        w = stpcpy(w, TENANT_LINE_START);
        w = stpcpy(w, req->tenant);
        w = stpcpy(w, "\r\n");
    }
    w = put(w, req->headers.p, req->headers.n);
    call->target_n = req->target.n;
    call->token = (struct call_token){.longer_s = token_wait_s(req, body_bytes), .is_submit = req->is_submit};
    if (with_credentials && !begins_with_token(req->headers))
        w = put_token(call, w);
    call->body_is_form = req->body_is_form;
    call->proofs_at = with_proofs ? (size_t)(w - call->text) : 0;
    end_text(call, w, body_bytes);
    return 0;
}

static int copy_pieces(struct http_call *call, const struct http_call_request *req, uint64_t *body_bytes)
{
    *body_bytes = 0;
    call->pieces = call->inline_pieces;
    call->piece_count = 0;
    if (req->body_count > CLIENT_INLINE_PIECES) {
        struct bytes *pieces = malloc(req->body_count * sizeof *pieces);
        if (pieces == NULL)
            return DFS_ENOMEM;
        call->pieces = pieces;
    }
    for (uint32_t i = 0; i < req->body_count; i++) {
        if (req->body[i].n == 0)
            continue;
        call->pieces[call->piece_count++] = req->body[i];
        *body_bytes += req->body[i].n;
    }
    call->has_body = *body_bytes > 0;
    return 0;
}

bool client_request_ok(const struct http_call_request *req)
{
    return req->method < HTTP_OTHER && target_ok(req->target) && headers_ok(req->headers);
}

int client_request_build(struct http_call *call, const struct http_call_request *req)
{
    uint64_t body_bytes;
    int rc = copy_pieces(call, req, &body_bytes);
    return rc != 0 ? rc : build_text(call, req, body_bytes);
}
