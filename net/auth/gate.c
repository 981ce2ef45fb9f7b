#include "net/auth/gate.h"

#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/allowlist.h"
#include "net/auth/browser.h"
#include "net/auth/gate_bugs.h"
#include "net/auth/tokens.h"
#include "net/auth/tolerated_callers.h"
#include "net/auth/watchers.h"
#include "net/grpc/grpc.h"
#include "net/http/forwarded.h"
#include "net/http/http_server.h"
#include "net/keyring.h"
#include "net/local_peer.h"
#include "net/metrics.h"
#include "net/submit.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/sock.h"
#include "net/text/ascii.h"
#include "net/text/jsonw.h"
#include "net/tls/encryption.h"
#include "net/tls/tls.h"
#include "net/wrong_clocks.h"

#define WARNINGS_MAX 3u
#define LOG_EVERY_MS 10000u
#define CLIENT_WITH_KEY "holder-of-the-key"
#define CLIENT_WITH_TOKEN "holder-of-a-token"
#define CLIENT_WATCHER "watcher"
#define CHALLENGE_TEXT "the proof of the cluster key was made for another address; it must name this node"

static const char *const rejection_names[GATE_REJECTIONS] = {
    [REJECTED_ALLOWLIST] = "whitelist", [REJECTED_TOKEN] = "token",   [REJECTED_KEY] = "key",
    [REJECTED_ADMIN] = "admin",         [REJECTED_CLOSED] = "closed", [REJECTED_BROWSER] = "browser",
};

static struct gate_settings settings;

static enum allowlist_daemon daemon_of(const struct gate *g)
{
    return g->o.of_master ? ALLOWLIST_OF_MASTER : ALLOWLIST_OF_VOLUME;
}

/* Any text but a numeric address counts as a client that has none. */
static enum allowlist_match match_host(const struct gate *g, const char *host)
{
    struct sockaddr_storage address;

    if (addr_numeric(host, 1, &address, &(socklen_t){0}) != 0)
        address.ss_family = AF_UNSPEC;
    return allowlist_match(daemon_of(g), (const struct sockaddr *)&address);
}

bool gate_lists_host(const struct gate *g, const char *host)
{
    return match_host(g, host) >= ALLOWLIST_ADMITS;
}

bool gate_names_host(const struct gate *g, const char *host)
{
    return match_host(g, host) == ALLOWLIST_NAMES;
}

bool gate_has_own_list(const struct gate *g)
{
    return allowlist_source(daemon_of(g)) == ALLOWLIST_OWN;
}

/* Whether an operator has chosen the list in effect. */
static bool is_chosen(const struct gate *g)
{
    enum allowlist_source source = allowlist_source(daemon_of(g));

    return source == ALLOWLIST_OWN || source == ALLOWLIST_CLUSTER;
}

bool gate_is_restricted(const struct gate *g)
{
    return is_chosen(g) && allowlist_reach(daemon_of(g)) != ALLOWLIST_EVERYBODY;
}

/* A stranger is not told what the list has. */
const char *gate_allowlist_step(const struct gate *g, const char *host, char out[GATE_STEP_MAX])
{
    bool is_of_masters = !gate_has_own_list(g) || (g->o.of_master && !allowlist_is_borrowed(ALLOWLIST_OF_MASTER));

    if (allowlist_source(daemon_of(g)) == ALLOWLIST_DEFAULT)
        snprintf(out, GATE_STEP_MAX, "set whiteList = " ALLOWLIST_PRIVATE ",%.64s on the masters", host);
    else
        snprintf(out, GATE_STEP_MAX, "add %.64s to whiteList on %s", host,
                 is_of_masters ? "the masters" : "this server");
    return out;
}

/* The check of one request.  Functions that take it return whether the request may proceed, and record the reason if not. */
struct access_check {
    struct gate *gate;
    bool lenient; /* ignore keys that are optional */
    enum proof_verdict proof;
    bool misdirected; /* the proof is good, but does not name this node */
    bool asks_for_watch_token;
    bool is_for_status; /* which the private networks may read while the allowlist is awaited */
    enum gate_rejection rejection;
    char why[256];
};

__attribute__((format(printf, 3, 4))) static bool reject(struct access_check *check, enum gate_rejection rejection, const char *fmt,
                                                         ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(check->why, sizeof check->why, fmt, ap);
    va_end(ap);
    check->rejection = rejection;
    return false;
}

static bool reject_for_key(struct access_check *check)
{
    if (check->proof == PROOF_STALE)
        return reject(check, REJECTED_KEY, "the proof of the cluster key has expired, or the clocks are over %d s apart",
                      PROOF_GOOD_S);
    if (check->proof == PROOF_UNENCRYPTED)
        return reject(check, REJECTED_KEY, "from another machine, a proof of the cluster key counts only with TLS");
    if (check->proof == PROOF_WRONG)
        return reject(check, REJECTED_KEY, "the caller's key is not this cluster's key%s",
                      keyring_is_generated() ? "" : " (cluster.key_file)");
    if (keyring_is_generated())
        return reject(check, REJECTED_KEY,
                      "this request requires the cluster key: run the command on a node, as the server's user or "
                      "as root, or join this machine with `dfs token new`");
    return reject(check, REJECTED_KEY, "this request requires the cluster key (cluster.key_file) or a client certificate");
}

static bool reject_address(struct access_check *check, const char *address)
{
    char step[GATE_STEP_MAX];

    if (allowlist_source(daemon_of(check->gate)) == ALLOWLIST_AWAITED)
        return reject(check, REJECTED_ALLOWLIST,
                      "this server has not yet learned the cluster's allowlist from the leader: try again");
    const char *whose = !gate_has_own_list(check->gate) ? "cluster" : check->gate->o.of_master ? "master" : "server";

    if (strpbrk(address, ".:") == NULL)
        return reject(check, REJECTED_ALLOWLIST, "a client without an address is not on the -whiteList of this %s: let each proxy "
                      "send its client's in X-Forwarded-For, and use at most %u proxies", whose, FORWARDED_HOPS);
    return reject(check, REJECTED_ALLOWLIST, "%s is not on the -whiteList of this %s: %s", address, whose,
                  gate_allowlist_step(check->gate, address, step));
}

/* Whether the rejection ends by itself, so that the caller should try again. */
static bool is_temporary(const struct access_check *check)
{
    return check->rejection == REJECTED_ALLOWLIST && allowlist_source(daemon_of(check->gate)) == ALLOWLIST_AWAITED;
}

static bool reject_unset(struct access_check *check)
{
    return reject(check, REJECTED_CLOSED, "this route has no permission defined");
}

/* A server whose key was rejected is told about its key, not about what a client would need. */
static void count_rejection(struct access_check *check, const char *peer)
{
    static struct log_gate rate;
    uint64_t before;

    if (check->proof == PROOF_ABANDONED) /* such as a command on this machine that has just exited */
        return;
    if (check->proof != PROOF_GOOD && check->proof != PROOF_MISSING)
        reject_for_key(check);
    atomic_fetch_add_explicit(&check->gate->rejected[check->rejection], 1, memory_order_relaxed);
    if (check->rejection == REJECTED_KEY && log_every(&rate, LOG_EVERY_MS, &before))
        log_warning("rejected %s: %s (%llu more since the last such message)", peer, check->why, (unsigned long long)before);
}

static bool address_is_listed(struct access_check *check, struct bytes address)
{
    char text[INET6_ADDRSTRLEN];

    snprintf(text, sizeof text, "%.*s", BYTES_SHOWN(address, sizeof text - 1));
    return gate_lists_host(check->gate, text) || reject_address(check, text);
}

static bool passes(const struct access_check *check, const struct sockaddr *address)
{
    return allowlist_match(daemon_of(check->gate), address) >= (check->is_for_status ? ALLOWLIST_WATCHES : ALLOWLIST_ADMITS);
}

/* `private` includes the machine itself, also before the cluster knows its public address. */
static bool peer_passes(const struct access_check *check, const struct sockaddr_storage *peer, int fd)
{
    return passes(check, (const struct sockaddr *)peer) ||
           (allowlist_reach(daemon_of(check->gate)) != ALLOWLIST_ONLY_NAMED && peer_is_local(fd, peer));
}

/* A request through proxies has only the rights that they and all clients that they name have. */
static bool forwarded_are_listed(struct access_check *check, const struct forwarded *f)
{
    char text[INET6_ADDRSTRLEN];

    for (const union addr_socket *client = f->clients; client < f->clients + f->count; client++)
        if (!passes(check, &client->any))
            return reject_address(check, forwarded_format(client, text));
    return true;
}

static bool has_key_file(void)
{
    return keyring_count() != 0;
}

static bool has_any_key(void)
{
    return has_key_file() || tokens_needed(TOKEN_WRITE) || tokens_needed(TOKEN_READ);
}

static bool demands_key(const struct access_check *check)
{
    if (INJECTED(GATE_BUG_ADMITS_STRANGERS) && keyring_is_generated())
        return false;
    return check->lenient ? keyring_enforced() : has_key_file();
}

static bool demands_configured_key(const struct access_check *check)
{
    return demands_key(check) && !keyring_is_generated();
}

static bool demands_generated_key(const struct access_check *check)
{
    return demands_key(check) && keyring_is_generated();
}

static bool demands_token(const struct access_check *check, enum token_use use)
{
    return check->lenient ? tokens_enforced(use) : tokens_needed(use);
}

static bool demands_any_configured_key(const struct access_check *check)
{
    return demands_configured_key(check) || demands_token(check, TOKEN_WRITE) || demands_token(check, TOKEN_READ);
}

bool gate_has_optional_key(void)
{
    return has_key_file() != keyring_enforced() || tokens_needed(TOKEN_WRITE) != tokens_enforced(TOKEN_WRITE) ||
           tokens_needed(TOKEN_READ) != tokens_enforced(TOKEN_READ);
}

bool gate_admits_keyless(void)
{
    return keyring_is_generated() && keyring_enforced();
}

bool gate_enforces_all_keys(void)
{
    return keyring_enforced() && tokens_enforced(TOKEN_WRITE) && tokens_enforced(TOKEN_READ);
}

/* The counter shows when the keys can be made mandatory, and the log shows which callers are not ready. */
static bool tolerate(struct access_check *check, const char *peer)
{
    static struct log_gate rate;
    uint64_t before;

    if (check->gate->o.of_master)
        tolerated_callers_note(peer);
    atomic_fetch_add_explicit(&check->gate->tolerated, 1, memory_order_relaxed);
    if (log_every(&rate, LOG_EVERY_MS, &before))
        log_info("admitted %s only because a key is optional: %s (%llu more since the last such message)", peer, check->why,
                 (unsigned long long)before);
    return true;
}

/* Under a generated key, a proof counts where nobody could have recorded it, and there its time does not matter. */
static enum proof_verdict on_connection(enum proof_verdict proof, const struct sock *s)
{
    if ((proof != PROOF_GOOD && proof != PROOF_STALE) || !gate_admits_keyless())
        return proof;
    if (encryption_protects(s))
        return PROOF_GOOD;
    if (sock_other_name(s->fd, &(struct sockaddr_storage){0}) != 0)
        return PROOF_ABANDONED;
    return proof == PROOF_GOOD ? PROOF_UNENCRYPTED : PROOF_STALE;
}

/* fd: the request's socket. */
static bool proves_key(struct access_check *check, enum proof_verdict proof, const struct proof_destination *to, int fd)
{
    check->proof = proof;
    check->misdirected = check->proof == PROOF_GOOD && !node_identity_matches(&check->gate->o.identity, fd, to);
    return check->proof == PROOF_GOOD && !check->misdirected;
}

/* It travels in plain text with the replicas of blobs, so an enforced key of either kind replaces it. */
static bool issued_key_counts(const struct access_check *check, bool is_shown)
{
    return is_shown && !demands_configured_key(check) && !gate_admits_keyless();
}

/* ---- HTTP ---- */

/* For a request that another master has forwarded, the client's address is checked, not that master's.  Only that master has seen
 * a watcher's token. */
static bool client_is_listed(struct access_check *check, const struct gate_request *q)
{
    if (q->client.p == NULL || (q->permission == PERM_STATUS && bytes_eq(q->client, BYTES_LIT(CLIENT_WATCHER))))
        return true;
    return address_is_listed(check, q->client);
}

/* The clients behind the sender.  A proxy that reports only the scheme or the host has one that may be anywhere. */
static struct forwarded clients_of(const struct http_req *r)
{
    const struct http_head *h = &r->head;
    struct forwarded f = forwarded_of(h);

    if (f.count == 0 && (http_header_get(h, "Forwarded").p != NULL || http_header_get(h, "X-Forwarded-Proto").p != NULL ||
                         http_header_get(h, "X-Forwarded-Host").p != NULL))
        f.clients[f.count++] = (union addr_socket){.v6.sin6_family = AF_UNSPEC};
    return f;
}

static bool is_listed(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    const struct forwarded forwarded = clients_of(r);

    if (!issued_key_counts(check, q->has_issued_key) && !peer_passes(check, http_req_peer_addr(r), http_req_fd(r)))
        return reject_address(check, http_req_peer(r));
    return forwarded_are_listed(check, &forwarded) && client_is_listed(check, q);
}

bool gate_lists_sender(struct gate *g, struct http_req *r)
{
    return is_listed(&(struct access_check){.gate = g}, r, &(struct gate_request){0});
}

/* Whether the daemon's own list names the sender and each of its clients.  An inherited list gives no right that its absence
 * would not give, or an upgrade would open the daemon. */
static bool is_named_here(const struct access_check *check, struct http_req *r)
{
    const struct forwarded forwarded = clients_of(r);
    enum allowlist_daemon d = daemon_of(check->gate);
    bool is_named = gate_has_own_list(check->gate) && gate_names_host(check->gate, http_req_peer(r));

    for (uint32_t i = 0; i < forwarded.count; i++)
        is_named = is_named && allowlist_match(d, &forwarded.clients[i].any) == ALLOWLIST_NAMES;
    return is_named;
}

static bool has_token(struct access_check *check, struct http_req *r, const struct gate_request *q, enum token_use use)
{
    char why[TOKEN_WHY_MAX];

    if (!demands_token(check, use))
        return true;
    struct bytes token = token_of_request(&r->head);
    enum jwt_verdict verdict = q->as_manifest ? token_check_manifest(token, q->file, why) : token_check(use, token, q->file, why);
    if (verdict == JWT_GOOD && q->last_file.n > 0)
        verdict = token_check(use, token, q->last_file, why);
    return verdict == JWT_GOOD || reject(check, REJECTED_TOKEN, "wrong jwt: %s", why);
}

/* A master serves only its own pages.  On a volume server any uploaded file is a page of the same origin. */
static bool is_not_from_page(struct access_check *check, struct http_req *r)
{
    enum initiator by = initiator_of(&r->head);

    return by == INITIATOR_USER || (by == INITIATOR_SAME_ORIGIN && check->gate->o.of_master) ||
           reject(check, REJECTED_BROWSER, "a web page may have caused this request: send it with a program such as curl");
}

bool gate_gives_tokens(const struct http_head *head)
{
    return initiator_of(head) != INITIATOR_ANY_PAGE;
}

static bool may_write(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    return is_listed(check, r, q) && has_token(check, r, q, TOKEN_WRITE);
}

/* Whoever has a token was given it by a client of the masters, so the cluster's list has been applied.  This does not hold for a
 * replica write, which would change only one replica. */
static bool may_write_as_visitor(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    return demands_token(check, TOKEN_WRITE) && !gate_has_own_list(check->gate) ? has_token(check, r, q, TOKEN_WRITE)
                                                                                : may_write(check, r, q);
}

static bool is_for_watchers(const struct gate_request *q)
{
    return (q->permission == PERM_STATUS || q->permission == PERM_UI) && q->port != PORT_PUBLIC && q->client.p == NULL;
}

/* A token is the client's own, whereas an address may be that of a proxy, whose clients must then be allowed too. */
static bool is_watcher(const struct access_check *check, struct http_req *r)
{
    const struct forwarded forwarded = clients_of(r);
    struct bytes authorization = http_header_get(&r->head, "Authorization");
    const struct sockaddr *peer = (const struct sockaddr *)http_req_peer_addr(r);
    bool are_allowed = watchers_admit(peer, authorization) || passes(check, peer);

    for (const union addr_socket *client = forwarded.clients; client < forwarded.clients + forwarded.count; client++)
        are_allowed = are_allowed && (watchers_admit(&client->any, authorization) || passes(check, &client->any));
    return are_allowed;
}

static bool may_read_status(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    if (!demands_any_configured_key(check) &&
        (!demands_generated_key(check) || allowlist_reach(daemon_of(check->gate)) == ALLOWLIST_EVERYBODY))
        return true;
    if (q->port == PORT_PUBLIC)
        return reject(check, REJECTED_CLOSED, "this port is read-only: ask the server's main port");
    check->is_for_status = true;
    /* Links to a status work, but a volume server's CORS headers must not let other pages read it. */
    return (is_listed(check, r, q) || (is_for_watchers(q) && is_watcher(check, r))) &&
           (http_header_get(&r->head, "Origin").p == NULL || is_not_from_page(check, r));
}

/* In a cluster with configured keys, only an address that the operator has named is an administrator.  A proxy's
 * certificate, or its use of the admin port, says nothing of its client. */
static bool may_administrate(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    if (!is_listed(check, r, q) || !is_not_from_page(check, r))
        return false;
    if (issued_key_counts(check, q->has_issued_key))
        return true;
    if (check->gate->o.has_admin_port && q->port != PORT_ADMIN)
        return reject(check, REJECTED_ADMIN, "this request is served only on -master.port.admin");
    if (!demands_any_configured_key(check))
        return true;
    bool is_trusted = http_req_certified(r) || (q->port == PORT_ADMIN && addr_text_is_loopback(http_req_peer(r)));

    return is_named_here(check, r) || (is_trusted && clients_of(r).count == 0) ||
           reject(check, REJECTED_ADMIN,
                  check->gate->o.of_master
                      ? "this request requires an entry in -whiteList, a client certificate, or -master.port.admin on loopback"
                      : "this request requires the cluster key, an entry in -whiteList, or a client certificate");
}

/* A page can let its own name resolve to loopback, and then looks like a program.  So a listener there serves the daemon's own
 * routes only under names that no such page has.  Blobs need their ids, and TLS has checked the name. */
static bool is_under_own_name(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    const struct gate_options *o = &check->gate->o;
    const char *const names[] = {o->identity.host, o->public_url};

    if (q->permission == PERM_PUBLIC || q->permission == PERM_READ || q->permission == PERM_WRITE || q->permission == PERM_REPLICA)
        return true;
    return !check->gate->is_on_loopback[q->port] || !host_may_be_rebound(&r->head, names, ARRAY_LEN(names)) || http_req_is_tls(r) ||
           reject(check, REJECTED_BROWSER,
                  "this port listens on loopback, and serves this route under no other name: send 127.0.0.1 "
                  "or localhost in the header Host");
}

static bool request_meets(struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    if (!is_under_own_name(check, r, q))
        return false;
    if (q->is_for_gateway && demands_key(check))
        return reject(check, REJECTED_KEY, GATE_GATEWAYS_NEED_KEY);
    switch (q->permission) {
    case PERM_PUBLIC:
        return true;
    case PERM_STATUS:
    case PERM_PROBE:
        return may_read_status(check, r, q);
    case PERM_UI:
        if (demands_token(check, TOKEN_WRITE) && !settings.ui)
            return reject(check, REJECTED_CLOSED, "this page requires access.ui when jwt.signing is set");
        return may_read_status(check, r, q);
    case PERM_CLIENT:
        return is_listed(check, r, q);
    case PERM_UPLOAD:
        return is_listed(check, r, q) && (!demands_token(check, TOKEN_WRITE) || is_not_from_page(check, r));
    case PERM_DELETE:
        return is_listed(check, r, q) && is_not_from_page(check, r);
    case PERM_READ:
        return has_token(check, r, q, TOKEN_READ);
    case PERM_WRITE:
        return may_write_as_visitor(check, r, q);
    case PERM_BATCH:
        if (demands_token(check, TOKEN_WRITE))
            return reject(check, REJECTED_TOKEN, "wrong jwt: a token covers only one file; use DELETE, or /delete on a master");
        return is_listed(check, r, q) && is_not_from_page(check, r);
    case PERM_REPLICA:
        if (demands_key(check) && q->has_dfs_terms)
            return reject(check, REJECTED_KEY, "only a server of this cluster may make this request");
        if (demands_configured_key(check) && !settings.replicate_by_token && !http_req_certified(r))
            return reject(check, REJECTED_KEY,
                          "type=replicate requires the cluster key, a client certificate or cluster.replicate_by_token");
        return may_write(check, r, q) && is_not_from_page(check, r);
    case PERM_LEGACY:
        return may_administrate(check, r, q);
    case PERM_ADMIN:
        return demands_generated_key(check) ? reject_for_key(check) : may_administrate(check, r, q);
    case PERM_SERVER:
        return (q->has_issued_key && !demands_key(check)) ||
               reject(check, REJECTED_KEY, "only a server of this cluster may make this request");
    case PERM_UNSET:
        break;
    }
    return reject_unset(check);
}

/* A probe comes from the orchestrator's address and needs only the status code.  A caller that sent a key is not a probe. */
static bool respond_to_probe(const struct access_check *check, struct http_req *r, const struct gate_request *q)
{
    bool is_for_address = check->rejection == REJECTED_ALLOWLIST || (check->rejection == REJECTED_CLOSED && keyring_is_generated());

    if (q->permission != PERM_PROBE || !is_for_address || check->proof != PROOF_MISSING)
        return false;
    http_reply_begin(r, 200);
    http_reply_header(r, "X-Dfs-Reason", bytes_str(rejection_names[check->rejection]));
    http_reply_error_body(r, 200, bytes_str(check->why));
    return true;
}

/* Blobs, and content under -plainContent, travel in plain text.  Their proofs name needles or an upload, and have no other use. */
static enum proof_verdict proof_of_request(const struct http_req *r, struct proof_destination *to)
{
    const struct http_head *h = &r->head;
    struct proof_request q = {h->method_text, h->path, h->query, h->chunked ? UINT64_MAX : h->content_length};
    enum proof_verdict proof = proof_check(http_header_get(h, PROOF_HEADER), &q, to);
    bool is_for_needle = (h->path.n > 1 && ascii_is_digit(h->path.p[1])) || bytes_eq(h->path, BYTES_LIT(SUBMIT_PATH));

    return is_for_needle && proof == PROOF_GOOD ? proof : on_connection(proof, http_req_sock(r));
}

static bool request_proves_key(struct access_check *check, struct http_req *r)
{
    struct proof_destination to;

    return proves_key(check, proof_of_request(r, &to), &to, http_req_fd(r));
}

static bool is_for_client(const struct http_head *h)
{
    for (struct bytes rest = h->query, parameter; bytes_split(&rest, '&', &parameter);)
        if (bytes_eq(parameter, BYTES_LIT(GATE_FOR_CLIENT)))
            return true;
    return false;
}

/* The destination of the proof is not checked, because a caller behind NAT that a token has admitted was never challenged.
 * It is verified again, because a slow body may outlast a rotation. */
bool gate_lacks_key(const struct http_req *r)
{
    struct proof_destination to;

    if (!has_key_file())
        return false;
    return is_for_client(&r->head) || proof_of_request(r, &to) != PROOF_GOOD;
}

bool gate_is_keyless(const struct http_req *r, struct bytes client)
{
    return gate_admits_keyless() && (gate_lacks_key(r) || (client.p != NULL && !bytes_eq(client, BYTES_LIT(CLIENT_WITH_KEY))));
}

/* A listed filer has a write token only for its writes.  The destination of the proof is not checked, as in gate_lacks_key(). */
bool gate_knows_writer(struct gate *g, struct http_req *r, struct bytes file)
{
    struct access_check check = {.gate = g, .lenient = true};
    struct gate_request q = {.file = file};
    struct proof_destination to;

    if (gate_is_restricted(g) ? is_listed(&check, r, &q) : may_write(&check, r, &q))
        return true;
    return has_key_file() && proof_of_request(r, &to) == PROOF_GOOD;
}

static bool reject_request(struct access_check *check, struct http_req *r)
{
    count_rejection(check, http_req_peer(r));
    int status = is_temporary(check) ? 503 : 401;

    http_reply_begin(r, status);
    if (check->asks_for_watch_token) /* a browser then shows its dialog */
        http_reply_header(r, "WWW-Authenticate", BYTES_LIT("Basic realm=\"dfs status\""));
    http_reply_header(r, "X-Dfs-Reason", bytes_str(rejection_names[check->rejection]));
    http_reply_error_body(r, status, bytes_str(check->why));
    return false;
}

/* Routine behind NAT, so neither counted nor logged. */
static bool challenge_request(const struct gate *g, struct http_req *r)
{
    http_reply_begin(r, 401);
    http_reply_header(r, "X-Dfs-Reason", bytes_str(rejection_names[REJECTED_KEY]));
    http_reply_headerf(r, PROOF_NODE_HEADER, "%u", g->o.identity.node_id);
    http_reply_error_body(r, 401, BYTES_LIT(CHALLENGE_TEXT));
    return false;
}

/* A server whose proofs are rejected for their time cannot report its clock in any other way. */
static void note_stale_proof(const char *host, struct bytes shown)
{
    uint8_t made[sizeof(uint64_t)]; /* a proof begins with its time */

    if (shown.n < 2 * sizeof made || sodium_hex2bin(made, sizeof made, shown.p, 2 * sizeof made, NULL, NULL, NULL) != 0)
        return;
    wrong_clocks_note(host, WRONG_CLOCK_IN_PROOF, (int64_t)min_u64(be64_get(made), INT64_MAX) - (int64_t)clock_wall_s());
}

/* The proof is checked last, so that it adds no cost for clients. */
bool gate_admits(struct gate *g, struct http_req *r, const struct gate_request *q)
{
    struct access_check check;

    check.gate = g;
    check.lenient = check.misdirected = check.is_for_status = false;
    check.proof = PROOF_MISSING;
    if (request_meets(&check, r, q))
        return true;
    if (q->permission != PERM_UNSET && !(q->is_for_gateway && is_for_client(&r->head)) && request_proves_key(&check, r) &&
        (bytes_eq(q->client, BYTES_LIT(CLIENT_WITH_KEY)) || client_is_listed(&check, q)))
        return true;
    if (check.misdirected)
        return challenge_request(g, r);
    check.lenient = true;
    if (gate_has_optional_key() && request_meets(&check, r, q))
        return tolerate(&check, http_req_peer(r));
    if (check.proof == PROOF_STALE && g->o.of_master && q->is_for_gateway)
        note_stale_proof(http_req_peer(r), http_header_get(&r->head, PROOF_HEADER));
    check.asks_for_watch_token = check.rejection == REJECTED_ALLOWLIST && is_for_watchers(q) && watchers_have_token();
    return !respond_to_probe(&check, r, q) && reject_request(&check, r);
}

/* The leader believes CLIENT_WITH_KEY only from a master that proves the key itself.  A listed client keeps its address,
 * unless the leader would then take its request for a keyless one. */
const char *gate_client_name(struct gate *g, struct http_req *r, enum permission permission)
{
    struct access_check check = {.gate = g, .proof = PROOF_MISSING};

    if (g->o.of_master && gate_admits_keyless() && permission != PERM_ADMIN && !gate_lacks_key(r))
        return CLIENT_WITH_KEY;
    if (gate_lists_sender(g, r))
        return http_req_peer(r);
    if (request_proves_key(&check, r))
        return CLIENT_WITH_KEY;
    if (permission == PERM_WRITE)
        return CLIENT_WITH_TOKEN;
    return is_watcher(&check, r) ? CLIENT_WATCHER : http_req_peer(r);
}

bool gate_admits_form(struct gate *g, struct http_req *r, struct bytes form)
{
    if (proof_fits_body(http_header_get(&r->head, PROOF_HEADER), form))
        return true;
    struct access_check check = {.gate = g, .proof = PROOF_MISSING};
    reject(&check, REJECTED_KEY, "the proof of the cluster key was made for another request");
    return reject_request(&check, r);
}

/* ---- gRPC ---- */

static bool caller_is_listed(struct access_check *check, struct grpc_call *call)
{
    struct sockaddr_storage address = {0};
    struct addr peer = {0};

    if (addr_parse(bytes_str(grpc_call_peer(call)), &peer) == 0)
        (void)addr_numeric(peer.host, 1, &address, &(socklen_t){0});
    return peer_passes(check, &address, grpc_call_fd(call)) || reject_address(check, peer.host);
}

static bool call_proves_key(struct access_check *check, struct grpc_call *call)
{
    struct proof_request q = {.method = PROOF_GRPC, .path = bytes_str(grpc_call_method(call)->path)};
    struct proof_destination to;

    return grpc_call_certified(call) ||
           proves_key(check, on_connection(proof_check(grpc_call_proof(call), &q, &to), grpc_call_sock(call)), &to,
                      grpc_call_fd(call));
}

bool gate_call_has_key(struct gate *g, struct grpc_call *call)
{
    return has_key_file() && call_proves_key(&(struct access_check){.gate = g}, call);
}

/* Whether a key leaves the method to the allowlist.  A node whose proof has failed must learn why, and not go on without it. */
static bool is_left_open(const struct access_check *check, enum permission permission)
{
    if (keyring_is_generated())
        return check->proof == PROOF_MISSING &&
               (permission == PERM_CLIENT || permission == PERM_BATCH || permission == PERM_LEGACY);
    /* A client that needs a certificate to get tokens over HTTP needs one here too. */
    return permission == PERM_CLIENT && !settings.master_http_certified;
}

static bool call_meets(struct access_check *check, struct grpc_call *call, bool from_server,
                       bool (*is_member)(struct grpc_call *call))
{
    enum permission permission = grpc_call_method(call)->permission;

    if (permission == PERM_UNSET)
        return reject_unset(check);
    if (demands_key(check) ? call_proves_key(check, call) : permission == PERM_STATUS)
        return true;
    if (demands_key(check) && !is_left_open(check, permission))
        return reject_for_key(check);
    if (!forwarded_are_listed(check, grpc_call_forwarded(call)))
        return false;
    if (caller_is_listed(check, call) || issued_key_counts(check, from_server))
        return true;
    return !demands_configured_key(check) && permission != PERM_ADMIN && is_member != NULL && is_member(call);
}

static bool reject_call(struct access_check *check, struct grpc_call *call)
{
    bool is_heartbeat = strcmp(grpc_call_path(call), "/master_pb.Seaweed/SendHeartbeat") == 0;
    bool is_of_server = check->gate->o.of_master && (is_heartbeat || grpc_call_method(call)->permission == PERM_SERVER);
    struct addr from;

    if (check->proof == PROOF_STALE && is_of_server && addr_parse(bytes_str(grpc_call_peer(call)), &from) == 0)
        note_stale_proof(from.host, grpc_call_proof(call));
    count_rejection(check, grpc_call_peer(call));
    enum grpc_status denied = check->rejection == REJECTED_KEY ? GRPC_UNAUTHENTICATED : GRPC_PERMISSION_DENIED;

    grpc_call_finish(call, is_temporary(check) ? GRPC_UNAVAILABLE : denied, "%s", check->why);
    return false;
}

bool gate_admits_call(struct gate *g, struct grpc_call *call, bool from_server, bool (*is_member)(struct grpc_call *call))
{
    struct access_check check = {.gate = g, .proof = PROOF_MISSING};

    if (call_meets(&check, call, from_server, is_member))
        return true;
    if (check.misdirected) {
        grpc_call_challenge(call, g->o.identity.node_id, CHALLENGE_TEXT);
        return false;
    }
    check.lenient = true;
    if (!keyring_enforced() && call_meets(&check, call, from_server, is_member))
        return tolerate(&check, grpc_call_peer(call));
    return reject_call(&check, call);
}

/* With a key file, the caller has already authenticated itself, and is trusted to have checked its clients. */
bool gate_admits_forwarded(struct gate *g, struct grpc_call *call, const char *client)
{
    struct access_check check = {.gate = g, .proof = PROOF_MISSING};

    return client[0] == '\0' || keyring_enforced() || address_is_listed(&check, bytes_str(client)) || reject_call(&check, call);
}

/* The volume server knows neither this master's own allowlist nor whether this master would accept the client's certificate.  It is
 * believed about a token, and about a key if it has the key itself. */
bool gate_admits_uploader(struct gate *g, struct grpc_call *call, const char *client, bool serves_http)
{
    struct access_check check = {.gate = g, .proof = PROOF_MISSING};

    if (!serves_http)
        reject(&check, REJECTED_CLOSED, "the masters run with -disableHttp: get an id by gRPC");
    else if (settings.master_http_certified)
        reject(&check, REJECTED_CLOSED, "the masters require a client certificate: get an id from /dir/assign");
    else if ((strcmp(client, CLIENT_WITH_TOKEN) == 0 && tokens_needed(TOKEN_WRITE)) ||
             (strcmp(client, CLIENT_WITH_KEY) == 0 && gate_call_has_key(g, call)) || address_is_listed(&check, bytes_str(client)))
        return true;
    return reject_call(&check, call);
}

/* ---- what stays open ---- */

/* A volume server does not know which kind of key its masters have. */
#define STEP_TO_KEY \
    "start this server with -join and a token from `dfs token new storage`, or see " \
    "docs/security.md if the masters have no generated key"

static uint32_t warnings(const struct gate *g, const char *out[WARNINGS_MAX])
{
    bool certified = tls_is_on(g->o.of_master ? TLS_GRPC_MASTER : TLS_GRPC_VOLUME);
    bool grpc_open = g->o.grpc_exposed && !certified;
    bool serves_anybody = (g->o.http_exposed || grpc_open) && !settings.master_http_certified;
    uint32_t n = 0;

    if (gate_has_optional_key() && !keyring_is_generated())
        out[n++] = "a key is optional, so it is not enforced: remove `optional` from security.toml once all servers and clients "
                   "have the key";
    if (!has_key_file() && grpc_open && g->o.of_master)
        out[n++] = "no cluster key: anyone who can reach the gRPC port can delete volumes; `dfs key new` generates one";
    else if (!has_key_file() && grpc_open)
        out[n++] = "no cluster key: anyone who can reach the gRPC port can delete volumes; " STEP_TO_KEY;
    else if (!has_key_file() && g->o.http_exposed && !g->o.of_master)
        out[n++] = "no cluster key: anyone who may write a file can send it as a replica write; " STEP_TO_KEY;
    if (gate_is_restricted(g))
        return n;
    if (g->o.of_master && serves_anybody && (tokens_needed(TOKEN_WRITE) || tokens_needed(TOKEN_READ)))
        out[n++] = "anyone who can reach this master gets tokens: list its clients in -whiteList";
    else if (g->o.of_master && serves_anybody && !has_any_key() && !grpc_open && !g->o.has_admin_port)
        out[n++] = "no cluster key: anyone who can reach this master can drop collections; `dfs key new` generates one";
    else if (!g->o.of_master && g->o.http_exposed && has_key_file() && !keyring_is_generated() && !tokens_needed(TOKEN_WRITE))
        out[n++] = "anyone who can reach this server can write files: set jwt.signing.key or -whiteList";
    return n;
}

#define ALLOWLIST_SHOWN_MAX (16u << 10) /* the commands read a status of at most 64 KiB */

/* Without a key the status is open to everybody, who should not learn which addresses to borrow. */
static void put_allowlist(const struct gate *g, struct jsonw *w)
{
    static const char *const sources[] = {
        [ALLOWLIST_DEFAULT] = "default", [ALLOWLIST_CLUSTER] = "cluster", [ALLOWLIST_AWAITED] = "awaited",
        [ALLOWLIST_UNHEARD] = "none",    [ALLOWLIST_UNTOLD] = "none",     [ALLOWLIST_OWN] = "own",
    };
    enum allowlist_source source = allowlist_source(daemon_of(g));
    struct text_buffer list = {0};

    jsonw_put_str(w, "AllowlistSource", sources[source]);
    allowlist_write(daemon_of(g), ALLOWLIST_PART_IN_EFFECT, &list);
    if (keyring_enforced() && !list.failed && list.len <= ALLOWLIST_SHOWN_MAX)
        jsonw_put_str(w, "Allowlist", source == ALLOWLIST_DEFAULT || is_chosen(g) ? list.data : "");
    text_release(&list);
}

void gate_status(const struct gate *g, struct jsonw *w)
{
    const char *texts[WARNINGS_MAX];
    char id[KEYRING_ID_TEXT];

    jsonw_put_object(w, "Security");
    jsonw_put_u64(w, "ClusterKeys", keyring_count());
    jsonw_put_bool(w, "WriteTokens", tokens_needed(TOKEN_WRITE));
    jsonw_put_bool(w, "ReadTokens", tokens_needed(TOKEN_READ));
    jsonw_put_bool(w, "WhiteList", is_chosen(g));
    jsonw_put_array(w, "Warnings");
    for (uint32_t i = 0, n = warnings(g, texts); i < n; i++)
        jsonw_string(w, bytes_str(texts[i]));
    jsonw_array_end(w);
    jsonw_put_object(w, "Refused");
    for (size_t i = 0; i < GATE_REJECTIONS; i++)
        jsonw_put_u64(w, rejection_names[i], g->rejected[i]);
    jsonw_object_end(w);
    jsonw_put_bool(w, "LegacyProofs", false); /* the manual has shown this member */
    jsonw_put_u64(w, "Tolerated", g->tolerated);
    jsonw_put_array(w, "ClusterKeyIds");
    for (uint32_t i = 0; i < keyring_count(); i++)
        jsonw_string(w, bytes_str(keyring_id(i, id)));
    jsonw_array_end(w);
    jsonw_put_array(w, "ToleratedHosts");
    tolerated_callers_json(w);
    jsonw_array_end(w);
    put_allowlist(g, w);
    jsonw_object_end(w);
}

void gate_metrics(const struct gate *g, struct text_buffer *out)
{
    const char *rejected = g->o.of_master ? "dfs_master_gate_refused_total" : "dfs_volume_gate_refused_total";
    const char *tolerated = g->o.of_master ? "dfs_master_gate_tolerated_total" : "dfs_volume_gate_tolerated_total";
    const char *warned = g->o.of_master ? "dfs_master_gate_warnings" : "dfs_volume_gate_warnings";
    const char *texts[WARNINGS_MAX];
    struct metric_family f = metric_family(out, METRIC_COUNTER, rejected, "Requests that access control rejected, by reason.");

    for (size_t i = 0; i < GATE_REJECTIONS; i++)
        metric_put(f, LABELS("reason", rejection_names[i]), g->rejected[i]);
    metric_put_counter(out, tolerated, "Requests that were admitted only because a key is optional.", g->tolerated);
    metric_put_gauge(out, warned, "Warnings in the status about access that is open to everyone.", warnings(g, texts));
}

/* ---- start and end ---- */

void gate_configure(const struct gate_settings *s)
{
    settings = *s;
}

/* A volume server awaits the cluster's list until it has read its directories. */
int gate_init(struct gate *g, const struct gate_options *o)
{
    const char *texts[WARNINGS_MAX];

    *g = (struct gate){.o = *o, .is_open = true};
    g->o.identity.node_id = rand_u32() | 1;
    for (enum gate_port port = PORT_MAIN; port < GATE_PORTS; port++)
        g->is_on_loopback[port] = o->bound_to[port] != NULL && addr_text_is_loopback(o->bound_to[port]);
    if (!o->of_master)
        allowlist_do_without(ALLOWLIST_OF_VOLUME, ALLOWLIST_AWAITED);
    int rc = allowlist_set_own(daemon_of(g), bytes_str(o->white_list), o->borrows_list);
    if (rc != 0) {
        log_error("cannot use -whiteList: %s", dfs_err_text(rc));
        return rc;
    }
    for (uint32_t i = 0, n = warnings(g, texts); i < n; i++)
        log_warning("%s: %s", o->of_master ? "master" : "volume server", texts[i]);
    return 0;
}

void gate_release(struct gate *g)
{
    if (g->is_open)
        allowlist_release(daemon_of(g));
    g->is_open = false;
}
