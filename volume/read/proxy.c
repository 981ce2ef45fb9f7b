/* Serves a read through another server when the local replica cannot: the volume is elsewhere or still loading, the record is
 * corrupt, the replica may be stale, or this server is over its download limit. enum proxy_reason has these cases.
 *
 *   1. ask() takes the request over from its struct read_op.
 *   2. next_source() finds servers to try: the in-sync peers if the volume is here, then the cached lookup, then a fresh lookup.
 *   3. try_next() sends the request to one of these servers after the other (relay.h).
 *   4. on_relay_head() judges each response by its headers. The first usable one is streamed to the client. A response that is
 *      marked as stale or doubted is put off, and its server is asked again if no other has a better one.
 *   5. give_up() runs if no server is left. It responds with an error, or hands the request back to the local replica.
 *
 * A *peer* is another server with a replica of the volume, and a *lookup* asks a master for those servers. A replica is *stale* if
 * it may have missed writes. A record is *doubted* if its data is intact, but its metadata may be damaged. Under
 * -readMode=redirect, the client is redirected instead if the volume is elsewhere or the download limit is reached. It is also
 * redirected when slow readers hold all the memory that proxying needs.
 *
 * Two rules keep the result safe. A forwarded request is marked with proxied=true and is never forwarded again, so there are no
 * cycles. And this server itself responds 404 only if no server that may have the volume failed to respond; any doubt gives 503.
 *
 * Everything runs on the request's loop. Once a response is being streamed, its http_source owns the struct proxy. */
#include "volume/read/read_op.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/http/http_retry.h"
#include "net/text/ascii.h"
#include "volume/read/answer_share.h"
#include "volume/read/cache_limits.h"
#include "volume/read/coded_read.h"
#include "volume/read/relay.h"
#include "volume/read/source_order.h"
#include "volume/sets/sets_read.h"

#define PROXY_TOKEN_MAX 2048u
#define PROXY_MARK "proxied=true"
#define PROXY_STALE STALE_PARAMETER "=true&"
#define PROXY_NOT_DELETED "readDeleted=false&"

/* The sources of the servers to try, in the order in which they are used. */
enum proxy_source { FROM_SET, FROM_CACHE, FROM_MASTER, FROM_NOWHERE };

struct proxy {
    struct http_source src;
    struct answer_share share;
    struct relay relay;
    struct volume_lookup_wait wait;
    struct http_req *r;
    struct vs_loop *l;
    struct fid fid;
    struct bytes target, headers; /* the URL and headers of the forwarded request; built at the first try */
    enum proxy_reason why;
    bool redirect, held, unknown; /* unknown: the lookup on the masters failed */
    struct addr *left; /* servers not tried yet */
    uint32_t left_count;
    uint64_t asked_ms; /* when left[left_count] was asked; 0 once it has responded */
    uint32_t in_doubt; /* servers that were tried and did not say that they lack the volume */
    /* How many peers must say that they lack an intact record, and how many have. A journal's reader gives up a needle that is
     * reported as corrupt, so all peers must agree first. The same holds before a doubted local record decides a response. */
    uint32_t peers_needed, peers_lacking;
    enum proxy_source next_source; /* where to get more servers once `left` is empty */
    bool has_share;
    /* The volume may exist although no server has supplied it: a master calls it unavailable, or volumes can move and no master has
     * denied that it exists. */
    bool may_exist;
    enum { STALE_UNSEEN, STALE_PUT_OFF, STALE_TAKEN } stale; /* a response marked as stale or doubted is the last choice */
    struct addr stale_at; /* the server whose response was put off */
    bool allows_stale, reads_deleted; /* whether this server lets the client read stale data, and deleted files */
    bool has_declined_stale;          /* a server has the file, but may be stale, which is not allowed */
};

static void try_next(struct proxy *p);
static void next_source(struct proxy *p);

static void on_client_ended(struct http_req *r)
{
    relay_hurry(&((struct proxy *)r->client_ended_arg)->relay);
}

/* Frees the proxy. Its request must still exist. */
static void proxy_free(struct proxy *p)
{
    p->r->client_ended = NULL;
    relay_release(&p->relay);
    answer_share_give(&p->share);
    free(p->left);
    free(p);
}

/* Responds to a read of a volume that is not here and that no server has supplied: 404 if that is certain, and otherwise 503. */
static void reply_nowhere(struct proxy *p)
{
    struct http_req *r = p->r;
    if (p->target.n > HTTP_TARGET_MAX) {
        vs_reply_error(r, 414, "volume %" PRIu32 " is not here, and this URL is too long to be forwarded", p->fid.volume_id);
        return;
    }
    if (p->in_doubt > 0 || p->unknown || p->may_exist || store_has_shards(p->l->data->store, p->fid.volume_id)) {
        vs_reply_refused(r, 503, "unavailable", "volume %" PRIu32 " is not here, and %s: try again", p->fid.volume_id,
                         p->unknown ? "the lookup on the masters failed" : "no server that has it responds");
        return;
    }
    server_metrics_event(&p->l->data->metrics, EVENT_GET_NOT_FOUND);
    vs_reply_begin(r, 404);
    http_reply_header(r, "X-Dfs-Reason", BYTES_LIT("volume"));
    http_reply_bytes(r, BYTES_NONE);
}

/* Responds with the error that fits the reason for proxying. If a server had the file but may be stale, the read is postponed. */
static void reply_for(struct proxy *p)
{
    if (p->has_declined_stale && p->why < PROXY_BUSY) {
        if (!read_postpone(p->r, read_again))
            read_reject_stale(p->r);
        return;
    }
    switch (p->why) {
    case PROXY_NOT_HERE:
        reply_nowhere(p);
        return;
    case PROXY_BROKEN:
        if (p->peers_lacking < p->peers_needed)
            vs_reply_refused(p->r, 503, "unavailable", "this file cannot be read here, and a peer replica is unavailable");
        else
            vs_reply_refused(p->r, 500, "corrupt", "this file is corrupt here and no peer replica responded");
        return;
    case PROXY_NO_SHARDS:
        coded_reply_unavailable(p->r, p->fid.volume_id);
        return;
    case PROXY_LOADING:
        vs_reply_refused(p->r, 503, "loading", "the volume is still loading");
        return;
    case PROXY_BUSY: /* these are served locally after all */
    case PROXY_IN_DOUBT:
    case PROXY_DOUBTED_RECORD:
        return;
    }
}

/* Ends a proxy that found no usable response. If the reason was the download limit, a stale replica or a doubted record, the local
 * replica gets the request back. */
static void give_up(struct proxy *p)
{
    struct http_req *r = p->r;
    bool waits = p->why == PROXY_BUSY && !r->dead, stale = p->why == PROXY_IN_DOUBT && !r->dead;
    bool doubted = p->why == PROXY_DOUBTED_RECORD && !r->dead;
    bool peers_concur = p->peers_lacking >= p->peers_needed;
    if (!r->dead)
        reply_for(p);
    bool held = p->held;
    proxy_free(p);
    if (waits)
        read_limit_wait(r);
    if (stale)
        read_stale(r);
    if (doubted)
        read_after_doubt(r, peers_concur);
    if (held)
        http_req_drop(r);
}

/* ---- the relayed body ---- */
static int proxy_next(struct http_source *src, struct http_piece *out)
{
    struct proxy *p = CONTAINER_OF(src, struct proxy, src);
    memset(out, 0, sizeof *out);
    int rc = relay_take(&p->relay, &out->mem);
    if (rc == DFS_EAGAIN && !p->held) {
        p->held = true;
        http_req_hold(p->r);
    }
    return answer_share_note(&p->share, rc);
}

static void proxy_source_free(struct http_source *src)
{
    struct proxy *p = CONTAINER_OF(src, struct proxy, src);
    struct http_req *r = p->r;
    bool held = p->held;
    proxy_free(p);
    if (held)
        http_req_drop(r);
}

static void on_relay_ready(struct relay *y)
{
    struct proxy *p = CONTAINER_OF(y, struct proxy, relay);
    struct http_req *r = p->r;
    bool held = p->held;
    p->held = false;
    http_source_ready(r);
    if (held)
        http_req_drop(r);
}

/* Whether a header of the peer's response is passed on to the client. */
static bool passes(struct bytes name)
{
    static const char *const kept_back[] = {"cache-control",
                                            "connection",
                                            "keep-alive",
                                            "transfer-encoding",
                                            "content-length",
                                            "date",
                                            "server",
                                            "trailer",
                                            "upgrade",
                                            "x-content-type-options",
                                            "x-amz-request-id",
                                            DOUBTED_HEADER,
                                            "access-control-allow-origin",
                                            "access-control-allow-credentials",
                                            "access-control-expose-headers"}; /* our own response has these */
    for (size_t i = 0; i < ARRAY_LEN(kept_back); i++)
        if (bytes_ieq(name, bytes_str(kept_back[i])))
            return false;
    return true;
}

/* Copies the peer's headers into the response. The peer has already limited caching by the blob's TTL. Whether the response is
 * marked private for caches depends on this server, which admitted the client. */
static void add_peers_headers(const struct proxy *p, const struct http_head *head)
{
    struct cache_limits limits = cache_limits_of(p->reads_deleted, 0);
    for (uint32_t i = 0; i < head->header_count; i++) /* the parser has checked names and values */
        if (passes(head->headers[i].name) && !cache_forbids_header(limits, head->headers[i].name))
            http_reply_own_header(p->r, head->headers[i].name, head->headers[i].value);
    cache_add_headers(p->r, limits, http_header_get(head, "Cache-Control"), BYTES_NONE);
}

/* Whether to try another server, or to respond locally, instead of forwarding this response. */
static bool is_of_no_use(const struct proxy *p, const struct http_head *head)
{
    bool busy = head->status >= 500 || head->status == 429;
    struct bytes reason = http_header_get(head, "X-Dfs-Reason");
    if (p->why == PROXY_IN_DOUBT) /* a 404 must name the file as its reason; SeaweedFS's could also mean the volume */
        return busy || (head->status == 404 && !bytes_eq(reason, BYTES_LIT("needle")));
    if (p->why != PROXY_NOT_HERE) /* the file exists here, so a 404 from a peer does not prove that it is gone */
        return busy || head->status == 404;
    return (busy && (p->left_count > 0 || p->stale == STALE_PUT_OFF || bytes_eq(reason, BYTES_LIT("behind")))) ||
           (head->status == 404 && bytes_eq(reason, BYTES_LIT("volume")));
}

/* Whether to skip a response that is marked as stale or doubted, because a better one may follow. Remembers its server. */
static bool puts_off_stale(struct proxy *p, const struct http_head *head)
{
    bool is_marked = http_header_get(head, STALE_HEADER).n != 0 || http_header_get(head, DOUBTED_HEADER).n != 0;
    if (p->stale == STALE_TAKEN || !is_marked)
        return false;
    if (p->why == PROXY_BUSY || p->why == PROXY_DOUBTED_RECORD) /* the local response is no worse */
        return true;
    p->stale = STALE_PUT_OFF;
    p->stale_at = p->left[p->left_count];
    return p->left_count > 0 || p->next_source != FROM_NOWHERE;
}

/* Records how fast the current server responded, for the order of later reads. Only the time until the headers counts, because the
 * client sets the pace of the body. */
static void note_read_time(struct proxy *p, bool has_failed)
{
    const struct addr *asked = &p->left[p->left_count];
    uint64_t now_ms = loop_now_ms(p->l->loop);
    if (p->asked_ms == 0)
        return;
    if (has_failed)
        peer_health_note_failed_read(&p->l->peers, asked, p->asked_ms, now_ms);
    else
        peer_health_note_read(&p->l->peers, asked, 0, p->asked_ms, now_ms);
    p->asked_ms = 0;
}

/* Whether the peer's response says that it has no better record than the local one. */
static bool lacks_good_record(const struct proxy *p, const struct http_head *head)
{
    struct bytes reason = http_header_get(head, "X-Dfs-Reason");
    bool is_doubted = bytes_eq(reason, BYTES_LIT(DOUBTED_REASON)) || http_header_get(head, DOUBTED_HEADER).n != 0;
    return http_reason_lacks_copy(reason) || (p->why == PROXY_DOUBTED_RECORD && is_doubted);
}

/* Rejects a server's response, which leads to the next server, or begins to stream it to the client. */
static void on_relay_head(struct relay *y, const struct http_head *head)
{
    struct proxy *p = CONTAINER_OF(y, struct proxy, relay);
    struct http_req *r = p->r;
    bool is_stale = http_header_get(head, STALE_HEADER).n != 0, declines = is_stale && !p->allows_stale;
    note_read_time(p, head->status >= 500 || head->status == 429 || is_stale);
    p->has_declined_stale |= declines;
    p->in_doubt -= head->status == 404;
    p->peers_lacking += lacks_good_record(p, head);
    if (r->dead || declines || is_of_no_use(p, head) || puts_off_stale(p, head)) {
        relay_reject(y);
        return;
    }
    http_reply_begin(r, head->status);
    add_peers_headers(p, head);
    if (p->why == PROXY_BROKEN || p->why == PROXY_DOUBTED_RECORD)
        server_metrics_event(&p->l->data->metrics, EVENT_REPAIR_READ);
    bool bodiless = head->status == 204 || head->status == 304;
    p->src.next = proxy_next;
    p->src.free = proxy_source_free;
    uint64_t length = bodiless ? 0 : head->has_length ? head->content_length : HTTP_LENGTH_UNKNOWN;
    bool held = p->held;
    p->held = false;
    http_reply_source(r, &p->src, length); /* may free p */
    if (held)
        http_req_drop(r);
}

static void on_relay_failed(struct relay *y, int rc)
{
    struct proxy *p = CONTAINER_OF(y, struct proxy, relay);
    if (loop_is_current(p->l->loop))
        note_read_time(p, true);
    if (rc == DFS_ETIMEOUT) /* the master would name the same server again */
        p->next_source = FROM_NOWHERE;
    volume_lookup_forget(p->l->lookup, p->fid.volume_id);
    if (p->r->dead || !loop_is_current(p->l->loop))
        give_up(p);
    else
        try_next(p);
}

static bool is_forwarded(const struct http_head *h, struct bytes name)
{
    static const char *const names[] = {"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since",
                                        "Accept-Encoding", "Range", "If-Range"};
    size_t n = h->method == HTTP_HEAD ? 5 : ARRAY_LEN(names); /* Range applies only to GET, and a HEAD is forwarded as a GET */
    for (size_t i = 0; i < n; i++)
        if (bytes_ieq(name, bytes_str(names[i])))
            return true;
    return false;
}

/* Builds the forwarded request's headers: the token, the conditions and the range. None of them is ever left out, because a missing
 * condition would change the request. Returns BYTES_NONE if out of memory. */
static struct bytes forward_headers(const struct proxy *p)
{
    struct http_req *r = p->r;
    const struct http_head *h = &r->head;
    struct bytes token = token_of_request(h); /* it is valid for the path as the client spelled it */
    size_t n = 0, cap = h->head_bytes + h->header_count + sizeof TOKEN_LINE_START + min_u64(token.n, PROXY_TOKEN_MAX);
    char *out = http_req_alloc(r, cap + CLUSTER_KEY_LINE_MAX);
    if (out == NULL)
        return BYTES_NONE;
    if (token.n != 0 && token.n < PROXY_TOKEN_MAX)
        n = (size_t)snprintf(out, cap, TOKEN_LINE_START "%.*s\r\n", (int)token.n, token.p);
    for (uint32_t i = 0; i < h->header_count; i++) {
        struct bytes name = h->headers[i].name, v = h->headers[i].value;
        if (is_forwarded(h, name))
            n += (size_t)snprintf(out + n, cap - n, "%.*s: %.*s\r\n", (int)name.n, name.p, (int)v.n, v.p);
    }
    if (p->reads_deleted)
        n += strlen(cluster_key_line(p->l->data->cluster_key, out + n));
    return bytes_of(out, n);
}

/* Builds the forwarded request's path and query. This server's decisions on stale and deleted files precede the client's
 * parameters, because the peer takes the first parameter of each name. */
static struct bytes forward_target(const struct proxy *p)
{
    const struct http_head *h = &p->r->head;
    size_t cap = h->path.n + h->query.n + sizeof "?" PROXY_STALE PROXY_NOT_DELETED "&" PROXY_MARK "&" GATE_FOR_CLIENT;
    char *out = http_req_alloc(p->r, cap);
    if (out == NULL)
        return BYTES_NONE;
    const char *stale = p->allows_stale ? PROXY_STALE : "", *deleted = h->query.n > 0 && !p->reads_deleted ? PROXY_NOT_DELETED : "";
    int n = snprintf(out, cap, "%.*s?%s%s%.*s%s" PROXY_MARK "%s", (int)h->path.n, h->path.p, stale, deleted, (int)h->query.n,
                     h->query.p, h->query.n > 0 ? "&" : "", gate_lacks_key(p->r) ? "&" GATE_FOR_CLIENT : "");
    return bytes_of(out, (size_t)n);
}

static void try_next(struct proxy *p)
{
    if (p->target.p == NULL) {
        p->headers = forward_headers(p);
        p->target = forward_target(p);
    }
    while (p->headers.p != NULL && p->target.p != NULL && p->left_count > 0) {
        struct addr addr = p->left[--p->left_count];
        p->in_doubt++;
        p->asked_ms = loop_now_ms(p->l->loop);
        peer_health_note_read_start(&p->l->peers, &addr, p->asked_ms);
        p->relay.request = p->r;
        p->relay.on_head = on_relay_head;
        p->relay.on_failed = on_relay_failed;
        p->relay.on_ready = on_relay_ready;
        if (relay_start(&p->relay, p->l->relays, &addr, p->target, p->headers) == 0)
            return;
    }
    next_source(p);
}

/* ---- choosing a server ---- */
/* Redirects with the original path and query, because a name or extension in them determines the media type and file name. */
static void send_away(struct proxy *p, int status, const struct volume_locations *at)
{
    struct http_req *r = p->r;
    const struct volume_location *order[PEER_HEALTH_SORT_MAX];
    uint32_t count = source_order(p->l, at, order);
    if (count == 0) {
        give_up(p);
        return;
    }
    const char *host = addr_for_redirect(order[count - 1]->public_url, order[count - 1]->url);
    vs_reply_begin(r, status);
    http_reply_header(r, "Cache-Control", BYTES_LIT("no-cache")); /* a 301 must not be cached: volumes move */
    http_reply_headerf(r, "Location", "%s%s%.*s?%.*s%s" PROXY_MARK, addr_scheme(host), host, (int)r->head.path.n, r->head.path.p,
                       (int)r->head.query.n, r->head.query.p, r->head.query.n > 0 ? "&" : "");
    http_reply_bytes(r, BYTES_NONE);
    proxy_free(p);
    http_req_drop(r);
}

/* Makes `at` the list of servers to try, and asks the best one. If the read is forwarded only because the local replica may be
 * stale or its record is doubted, peers that have stopped responding are skipped. */
static void fetch_away(struct proxy *p, const struct volume_locations *at)
{
    struct data_path *s = p->l->data;
    free(p->left);
    p->left_count = 0;
    if (p->peers_lacking < p->peers_needed) /* start the count again, because the new list may repeat peers */
        p->peers_lacking = 0;
    p->left = calloc(at->count, sizeof *p->left);
    if (p->left == NULL) {
        give_up(p);
        return;
    }
    const struct volume_location *order[PEER_HEALTH_SORT_MAX];
    uint32_t count = source_order(p->l, at, order);
    for (uint32_t i = 0; i < count; i++)
        if ((p->why != PROXY_IN_DOUBT && p->why != PROXY_DOUBTED_RECORD) || !sets_is_silent(s->sets, order[i]->url))
            p->left[p->left_count++] = order[i]->addr;
    try_next(p);
}

/* Reserves the memory for streaming a response (answer_share.h), once. Returns false if none is left. */
static bool has_share(struct proxy *p)
{
    p->has_share = p->has_share || answer_share_take(&p->share, p->l, p->r, RELAY_PIECE_BYTES) == 0;
    return p->has_share;
}

/* Continues with the servers that a source has named: redirects the client to one, or fetches the file from them. */
static void on_locations(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct proxy *p = w->arg;
    p->unknown = rc != 0;
    p->may_exist = rc != 0 || (!at->no_such_volume && (at->count == 0 || sets_may_move(p->l->data->sets)));
    if (rc != 0)
        p->next_source = FROM_NOWHERE;
    if (p->r->dead)
        give_up(p);
    else if (rc != 0 || at->count == 0)
        next_source(p);
    else if (p->redirect)
        send_away(p, 301, at);
    else if (!has_share(p))
        send_away(p, 307, at);
    else
        fetch_away(p, at);
}

/* Tries the in-sync peers, which needs no master. A lookup follows only if this server is not in sync, because only then may it
 * have missed changes of the set. */
static void try_in_sync_members(struct proxy *p)
{
    struct set_view v;
    sets_view(p->l->data->sets, p->fid.volume_id, &v);
    struct volume_locations *at = v.role != SET_UNMANAGED ? calloc(1, sizeof *at + v.full * sizeof at->v[0]) : NULL;
    p->next_source = v.role == SET_IN_SYNC ? FROM_NOWHERE : FROM_CACHE;
    if (at == NULL) {
        next_source(p);
        return;
    }
    for (; at->count < v.full; at->count++)
        at->v[at->count] = v.peers[at->count]->at;
    on_locations(&p->wait, 0, at);
    free(at);
}

/* Gets the volume's servers from the cache of lookups, or from a master. If volumes can move, a cached lookup is neither used for a
 * redirect nor treated as final. */
static void look_up(struct proxy *p)
{
    const struct volume_locations *at = NULL;
    bool moves = sets_may_move(p->l->data->sets), fresh = moves && (p->redirect || p->next_source == FROM_MASTER);
    if (fresh)
        volume_lookup_forget(p->l->lookup, p->fid.volume_id);
    else if (moves)
        volume_lookup_keep_fresh(p->l->lookup, p->fid.volume_id);
    p->next_source = moves && !fresh ? FROM_MASTER : FROM_NOWHERE;
    int rc = volume_lookup_get(p->l->lookup, p->fid.volume_id, &p->wait, &at);
    if (rc != DFS_EAGAIN)
        on_locations(&p->wait, rc, at);
}

/* Moves on to the next source of servers. After the last, asks the server whose stale response was put off, or gives up. */
static void next_source(struct proxy *p)
{
    if (p->next_source == FROM_SET) {
        try_in_sync_members(p);
    } else if (p->next_source != FROM_NOWHERE && loop_is_current(p->l->loop)) {
        look_up(p);
    } else if (p->stale == STALE_PUT_OFF) {
        p->stale = STALE_TAKEN;
        p->left[0] = p->stale_at;
        p->left_count = 1;
        try_next(p);
    } else {
        give_up(p);
    }
}

/* Starts a proxy for the read, and releases op. */
static void ask(struct read_op *op, const struct fid *fid, enum proxy_reason why, bool redirect)
{
    struct http_req *r = op->r;
    struct proxy *p = calloc(1, sizeof *p);
    if (p == NULL) {
        read_op_release(op);
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    p->r = r;
    p->l = op->l;
    p->fid = *fid;
    p->why = why;
    p->redirect = redirect;
    p->allows_stale = op->allows_stale;
    p->reads_deleted = op->nr.read_deleted;
    struct volume_facts v;
    bool is_bad_here = why == PROXY_BROKEN || why == PROXY_DOUBTED_RECORD;
    if (is_bad_here && store_volume_facts(p->l->data->store, fid->volume_id, &v) &&
        (why == PROXY_DOUBTED_RECORD || collection_holds_journals(v.role)))
        p->peers_needed = v.copies - 1u;
    bool held = op->held; /* op's reference to the request passes to the proxy */
    op->held = false;
    read_op_release(op);
    if (!held)
        http_req_hold(r);
    p->held = true;
    r->client_ended = on_client_ended;
    r->client_ended_arg = p;
    p->wait.done = on_locations;
    p->wait.arg = p;
    p->next_source = why == PROXY_NOT_HERE ? FROM_CACHE : FROM_SET;
    next_source(p);
}

void proxy_response(struct read_op *op, uint32_t volume_id, enum proxy_reason why)
{
    struct fid fid = op->nr.fid;
    fid.volume_id = volume_id;
    ask(op, &fid, why, why == PROXY_BUSY && op->l->data->node->o.read_mode == VOLUME_READ_REDIRECT);
}

bool proxy_to_replica(struct read_op *op, enum proxy_reason why)
{
    struct volume_facts v;
    if (op->relayed || op->stale || !store_volume_facts(op->l->data->store, op->nr.fid.volume_id, &v) || v.copies < 2)
        return false;
    proxy_response(op, op->nr.fid.volume_id, why);
    return true;
}

void redirect_response(struct read_op *op, const struct fid *fid)
{
    ask(op, fid, PROXY_NOT_HERE, true);
}
