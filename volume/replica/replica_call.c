/* Sends one write, delete or rollback over HTTP to one peer (the server of another replica), and turns the response into a result.
 *
 * call_now() chooses the best format that the peer is known to accept: a place in a group of small puts (put_group.h), raw bytes,
 * or a multipart form (replica_body.h). The headers of the response set the flags of struct replica_call. call_ended() then judges
 * the call. A write succeeds if the peer reports the size and checksum that were sent. A peer may run SeaweedFS, whose responses
 * can be ambiguous, so a second request may have to read the file back or ask for the volume (replica_query.h). A call is retried
 * only for a closed connection or a wrong format. For other failures, replicate.c may repeat the whole write; each such attempt is
 * a *round*. A write names the *generation* of the volume's replica set, which grows when its members change.
 *
 * The last section is the queue that delivers rollbacks, which undo a failed write, after that write has ended. The queue is only
 * in memory, so a rollback is lost if the server stops first. Everything here runs on the call's event loop. */
#include "volume/replica/replica_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/delete_run.h"
#include "net/http/http_retry.h"
#include "net/keyring.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "net/tls/encryption.h"
#include "volume/base/slow_writes.h"
#include "volume/http/request_tenant.h"
#include "volume/replica/fan_out.h"
#include "volume/replica/put_group.h"
#include "volume/replica/put_rule.h"

/* ---- which software a peer runs: learned from its responses to writes, and cached per loop ---- */
/* The SOFTWARE_DFS_* values are ordered: a peer with a later value also accepts the request formats of the earlier ones. */
enum software { SOFTWARE_UNKNOWN, SOFTWARE_OTHER, SOFTWARE_DFS_FORMS, SOFTWARE_DFS_BARE, SOFTWARE_DFS_GROUPS, SOFTWARE_KINDS };

/* Returns the cache slot for the call's address, and sets *name to a hash of that address. The slot holds the sum of such a hash
 * and an enum software. */
static uint64_t *software_slot(const struct replica_call *call, uint64_t *name)
{
    uint64_t h = call->addr.port;
    for (const char *p = call->addr.host; *p != '\0'; p++)
        h = rand_mix64(h ^ (unsigned char)*p);
    *name = h - h % SOFTWARE_KINDS;
    return &call->l->peer_software[h / SOFTWARE_KINDS % PEER_SOFTWARE_SLOTS];
}

static enum software known_software(const struct replica_call *call)
{
    uint64_t name, *slot = software_slot(call, &name);
    return *slot - name < SOFTWARE_KINDS ? (enum software)(*slot - name) : SOFTWARE_UNKNOWN;
}

static void note_software(const struct replica_call *call)
{
    uint64_t name, *slot = software_slot(call, &name);
    enum software dfs = call->takes_groups ? SOFTWARE_DFS_GROUPS : call->takes_bare ? SOFTWARE_DFS_BARE : SOFTWARE_DFS_FORMS;
    *slot = name + (call->is_dfs ? dfs : SOFTWARE_OTHER);
}

/* ---- a call ---- */
static int call_now(struct replica_call *call, bool fresh);

/* Sets the flags that follow from the response's status and its X-Dfs-Reason. */
static void note_status(struct replica_call *call, int status, struct bytes reason)
{
    call->gone = status == 404 && bytes_eq(reason, BYTES_LIT("needle"));
    call->absent = status == 503 || bytes_eq(reason, BYTES_LIT("volume"));
    call->lags = bytes_eq(reason, BYTES_LIT("member"));
    call->wrong_cookie = bytes_eq(reason, BYTES_LIT("cookie"));
    call->rejects_key = status == 401 && bytes_eq(reason, BYTES_LIT("key"));
    call->is_unexplained = status == 401 || (status >= 500 && reason.n == 0);
    call->skipped = bytes_eq(reason, BYTES_LIT("skipped"));
    call->no_space = call->skipped || bytes_eq(reason, BYTES_LIT("space"));
    if (status >= 400 && bytes_eq(reason, BYTES_LIT("stale")))
        call->rc = DFS_ESTALE;
    if (status >= 400 && bytes_eq(reason, BYTES_LIT("generation")))
        call->rc = DFS_EVERSION;
}

void replica_call_note_head(struct replica_call *call, const struct http_head *head)
{
    struct bytes reason = http_header_get(head, "X-Dfs-Reason"), last = http_header_get(head, "X-Dfs-Last-Ns");
    struct bytes offer = http_header_get(head, REPLICA_HEADER);
    uint64_t ns, count;
    call->takes_bare = offer.n > 0;
    call->takes_groups = http_list_has(offer, "groups");
    call->is_dfs = call->takes_bare || reason.n > 0 || last.n > 0;
    note_status(call, head->status, reason);
    if (bytes_u64(last, &ns))
        call->last_ns = ns;
    if (call->grouped) /* the other facts differ for each put of a group: see replica_call_note_result() */
        return;
    if (call->relays && bytes_u64(http_header_get(head, STORED_ON_HEADER), &count) && count <= SET_MEMBERS_MAX)
        call->stored_on = (uint32_t)count;
    call->replaced = http_header_get(head, "X-Dfs-Replaced").n > 0;
    call->deletes_runs = http_header_get(head, DELETE_RUNS_HEADER).n > 0;
    struct bytes fanned_out = http_header_get(head, FAN_OUT_HEADER);
    snprintf(call->fanned_out, sizeof call->fanned_out, "%.*s", BYTES_SHOWN(fanned_out, FAN_OUT_MAX));
    call->has_crc = http_etag_crc(http_header_get(head, "ETag"), &call->crc);
}

void replica_call_note_body(struct replica_call *call, struct bytes in)
{
    size_t room = sizeof call->error - 1 - call->error_len, n = in.n < room ? in.n : room;
    number_scan_feed(&call->size, in);
    memcpy(call->error + call->error_len, in.p, n);
    call->error_len += n;
    call->error[call->error_len] = '\0';
}

void replica_call_note_result(struct replica_call *call, const struct group_result *result)
{
    note_status(call, result->status, result->reason);
    replica_call_note_body(call, result->text);
    if (result->last_ns != 0)
        call->last_ns = result->last_ns;
    call->replaced = result->replaced;
    call->has_crc = true;
    call->crc = result->crc;
    call->size.first = result->bytes;
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    replica_call_note_head(arg, head);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    replica_call_note_body(arg, in);
    return 0;
}

static void end(struct replica_call *call, int rc)
{
    call->rc = rc;
    if (rc == 0)
        call->error[0] = '\0';
    call->done(call);
}

/* Ends a call whose peer responded that it did nothing.  A rejected timestamp or generation keeps its own code, because another
 * round can succeed.  Any other rejection becomes DFS_EIO. */
static void end_rejected(struct replica_call *call, int status)
{
    if (call->rc == DFS_ESTALE && !stamp_is_credible(call->last_ns)) { /* no retry could exceed that timestamp */
        call->rc = DFS_EIO;
        call->error_len =
            (size_t)snprintf(call->error, sizeof call->error, "its timestamp is over a year ahead of this server's clock");
    }
    if (call->rc != DFS_ESTALE && call->rc != DFS_EVERSION) {
        call->rc = DFS_EIO;
        call->rejected = true;
        if (call->error_len == 0)
            snprintf(call->error, sizeof call->error, "responded with status %d", status);
    }
    call->done(call);
}

static void end_differs(struct replica_call *call)
{
    snprintf(call->error, sizeof call->error,
             "has %" PRIu64 " bytes with checksum %08x, not the %" PRIu64 " with %08x that were sent", call->size.first, call->crc,
             call->body->data_bytes, call->body->crc);
    end(call, DFS_ECORRUPT);
}

/* Receives the result of reading the file back from a SeaweedFS server. */
static void on_content(struct replica_query *q, int rc)
{
    struct replica_call *call = CONTAINER_OF(q, struct replica_call, query);
    if (rc == DFS_ECORRUPT)
        end_differs(call);
    else
        end(call, rc);
}

static void on_volume(struct replica_query *q, int rc)
{
    struct replica_call *call = CONTAINER_OF(q, struct replica_call, query);
    if (rc == DFS_ENOVOLUME) {
        snprintf(call->error, sizeof call->error, "does not have the volume");
        call->rejected = true;
    }
    end(call, rc);
}

static struct bytes path_of(const struct replica_call *call)
{
    const char *query = memchr(call->target, '?', call->target_len);
    return bytes_of(call->target, query != NULL ? (size_t)(query - call->target) : call->target_len);
}

/* Confirms a write by the size and checksum in the response.  SeaweedFS may have compressed the file and reported the result, so
 * after a mismatch on such a server the file is read back and compared. */
static void judge_write(struct replica_call *call, int status)
{
    const struct replica_body *b = call->body;
    bool same_size = status == 204 || call->size.first == b->data_bytes || (b->compressed && call->size.first == b->text_bytes);
    if (call->has_crc && call->crc == b->crc && same_size) {
        if (call->peer != NULL && !call->relays)
            sets_report_put_time(call->l->data->sets, call->peer, b->data_bytes, loop_now_ms(call->l->loop) - call->sent_ms);
        end(call, 0);
        return;
    }
    if (call->is_dfs) {
        end_differs(call);
        return;
    }
    call->query.done = on_content;
    int rc = replica_ask_content(&call->query, call->l->client, &call->addr, path_of(call), b->data_bytes, b->crc, b->compressed,
                                 call->deadline_ms);
    if (rc != 0)
        end(call, rc);
}

/* Judges a delete that got a 404 without an X-Dfs-Reason saying that the file is gone. SeaweedFS responds alike for a missing file
 * and a missing volume, and only the first counts as deleted, so such a server is asked whether it has the volume. */
static void judge_missing(struct replica_call *call, int status)
{
    struct fid fid;
    struct bytes path = path_of(call);
    if (call->is_dfs || fid_parse(bytes_of(path.p + 1, path.n - 1), &fid) != 0) {
        end_rejected(call, status);
        return;
    }
    call->query.done = on_volume;
    int rc = replica_ask_volume(&call->query, call->l->client, &call->addr, fid.volume_id, call->deadline_ms);
    if (rc != 0)
        end(call, rc);
}

static void judge_delete(struct replica_call *call, int status)
{
    if (status == 200 || status == 202 || call->gone)
        end(call, 0);
    else if (status == 404)
        judge_missing(call, status);
    else
        end_rejected(call, status);
}

/* Sends the request again if that can help, and returns whether it did. It retries once on a new connection if the pooled one was
 * closed, or in an older format if the address now belongs to a server that does not support groups or raw bytes. */
static bool try_again(struct replica_call *call, int rc)
{
    bool unknown = rc == 0 && (call->grouped ? !call->takes_groups : call->bare && !call->takes_bare);
    if (unknown)
        note_software(call);
    if (!unknown && (rc != DFS_ECLOSED || call->retried))
        return false;
    call->retried = true;
    call->in_doubt |= !unknown;
    return call_now(call, true) == 0;
}

/* Reports a peer that refused the connection to the leading master, if that peer is still copying the volume (being backfilled).
 * Such a peer blocks the volume's writes, and the master may not notice, because the peer may still reach it. */
static void report_refusal(const struct replica_call *call)
{
    struct set_view set;

    sets_view(call->l->data->sets, call->volume_id, &set);
    for (uint32_t i = set.full; i < set.count; i++)
        if (set.peers[i] == call->peer)
            sets_report_silent(call->l->data->sets, call->url);
}

/* Judges a finished request.  rc is the result of the transport, and status is valid if rc is 0. */
static void call_ended(struct replica_call *call, int rc, int status)
{
    if (try_again(call, rc))
        return;
    if (rc == DFS_EUNAVAILABLE && call->peer != NULL && call->owner != NULL)
        report_refusal(call);
    if (rc != 0 && rc != DFS_ECANCELLED && call->peer != NULL)
        sets_report_no_response(call->l->data->sets, call->peer);
    if (rc != 0) {
        call->error[0] = '\0';
        end(call, rc);
        return;
    }
    if (call->method == HTTP_DELETE) {
        judge_delete(call, status);
        return;
    }
    note_software(call);
    if (status == 200 || status == 201 || status == 204)
        judge_write(call, status);
    else
        end_rejected(call, status);
}

void replica_call_end(struct replica_call *call, int rc, int status, bool was_heard)
{
    call->call = NULL;
    call->hangs = rc == DFS_ETIMEOUT && was_heard && !replica_call_is_needless(call);
    if (rc == 0 && call->peer != NULL)
        peer_watch_note_response(call->l->watch, call->peer);
    peer_watch_remove(&call->watched);
    call->ended = call->feed.busy;
    call->end_rc = rc;
    call->end_status = status;
    if (!call->ended)
        call_ended(call, rc, status);
}

void replica_call_end_unsent(struct replica_call *call, int rc)
{
    end(call, rc);
}

static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct replica_call *replica_call = arg;
    replica_call_end(replica_call, rc, status, http_call_heard_ms(call) != 0 && !replica_call->watched.is_silent);
}

/* ---- the body, from its staging file ---- */
/* Continues after a read of the temporary file that holds the body. If the request ended during that read, the call is judged only
 * now, because the call's owner may then free the buffer that the read was filling. */
static void on_piece(struct stage_send *feed, int rc)
{
    struct replica_call *call = CONTAINER_OF(feed, struct replica_call, feed);
    if (call->ended) {
        call->ended = false;
        call_ended(call, call->end_rc, call->end_status);
    } else if (rc != 0) {
        http_call_cancel(call->call);
    } else {
        http_call_send_on(call->call);
    }
}

static int more(void *arg, struct http_call *, uint64_t off, struct bytes *out)
{
    struct replica_call *replica_call = arg;
    return stage_send_next(&replica_call->feed, off, out);
}

/* Handles a slow call that is making progress, and tells the write's client to go on waiting. Moves w->begun_ms forward, so that
 * the transfer does not use up the time that the write has for further rounds; parallel calls credit that time only once. If the
 * local write is done, also marks the body as stored, so that it no longer holds up the uploads that wait for the disk. */
void replica_call_note_progress(struct replica_call *call, uint32_t spent_ms)
{
    struct replicated_write *w = call->owner;
    uint64_t now_ms = loop_now_ms(call->l->loop);

    if (call->passes_on != NULL)
        http_req_report_progress(call->passes_on->request);
    if (w == NULL)
        return;
    w->begun_ms += min_u64(spent_ms, now_ms - max_u64(w->progress_ms, w->begun_ms));
    w->progress_ms = now_ms;
    /* A forwarded write is not noted: its receiver may wait for memory too, and each would keep the other waiting. */
    if (!call->relays)
        slow_writes_note(now_ms);
    if (w->queued.home != NULL) {
        atomic_store(&w->queued.has_progress, true);
        return;
    }
    if (w->local_was_done && w->stage != NULL)
        stage_note_stored(w->stage);
    if (w->request != NULL)
        http_req_report_progress(w->request);
}

static void on_progress(void *arg, uint32_t spent_ms)
{
    replica_call_note_progress(arg, spent_ms);
}

static const struct http_call_ops call_ops = {on_head, on_body, on_done};

/* Buffers for the cluster key's header and the URL, to which a struct http_call_request points. */
struct request_texts {
    char key[CLUSTER_KEY_LINE_MAX], target[REPLICA_TARGET_MAX + REPLICA_RECIPIENT_MAX];
};

/* Whether the request may be sent without encryption between the servers. That holds for the volumes of users' blobs. It also holds
 * for the data of a tenant that is exempt from encryption, unless the volume holds the log of a journal. */
static bool may_be_plain(const struct replica_call *call)
{
    struct volume_facts v;

    if (keyring_count() == 0 || call->volume_id == 0 || !store_volume_facts(call->l->data->store, call->volume_id, &v))
        return false;
    return v.role == COLLECTION_USER || (v.role != COLLECTION_JOURNAL_LOG && encryption_is_exempt(call->tenant));
}

struct http_call_request replica_call_request(const struct replica_call *call, const char *target, char *end)
{
    if (call->peer != NULL && call->addr.name[0] != '\0')
        end = replica_put_recipient(end, call->peer->at.url);
    return (struct http_call_request){
        .addr = &call->addr,
        .method = call->method,
        .target = bytes_of(target, (size_t)(end - target)),
        .silence_ms = call->deadline_ms,
        .asks_progress = true,
        .tenant = call->tenant,
        .may_be_plain = may_be_plain(call),
        .multiplex = !call->relays,
    };
}

static int build_request(struct replica_call *call, struct request_texts *texts, struct http_call_request *req)
{
    call->bare = call->body != NULL && known_software(call) >= SOFTWARE_DFS_BARE;
    *req = replica_call_request(call, texts->target, mempcpy(texts->target, call->target, call->target_len));
    /* For a delete; a body brings its own headers. */
    req->headers = bytes_str(cluster_key_line(call->l->data->cluster_key, texts->key));
    req->on_progress = on_progress;
    req->more = more;
    req->ops = &call_ops;
    req->arg = call;
    return call->body != NULL ? replica_body_request(call->body, call->bare, &req->headers, &req->body, &req->body_count) : 0;
}

bool replica_call_is_needless(const struct replica_call *call)
{
    struct volume_facts v;
    struct set_view set;

    if ((call->owner == NULL && call->passes_on == NULL) || call->body == NULL || call->relays)
        return false;
    uint32_t generation = call->owner != NULL ? call->owner->generation : call->passes_on->terms->generation;

    sets_view(call->l->data->sets, call->volume_id, &set);
    if (set.role != SET_IN_SYNC || set.generation == generation || !store_volume_facts(call->l->data->store, call->volume_id, &v))
        return false;
    for (uint32_t i = 0; i < set.count; i++)
        if (strcmp(set.peers[i]->at.url, call->url) == 0)
            return false;
    uint32_t wanted = set.replicas != 0 ? set.replicas : v.copies;
    uint32_t required = min_replicas_required(set.min_replicas, wanted);

    return required < wanted && put_rule_can_exclude(&set, wanted, set.stopped, true);
}

static bool is_needless(struct watched_call *c)
{
    return replica_call_is_needless(CONTAINER_OF(c, struct replica_call, watched));
}

/* Clears the previous response and sends the request: in a group, by completing a request that began while the upload was still
 * arriving (early_send.h), or by itself. With `fresh`, a pooled connection must not be used. */
static int call_now(struct replica_call *call, bool fresh)
{
    struct request_texts texts;
    struct http_call_request req;
    call->rc = 0;
    call->rejected = call->is_dfs = call->takes_bare = call->gone = call->has_crc = call->replaced = call->absent = call->lags =
        call->wrong_cookie = false;
    call->no_space = call->skipped = call->rejects_key = call->is_unexplained = call->deletes_runs = call->takes_groups = false;
    call->sent_ms = loop_now_ms(call->l->loop);
    call->error_len = 0;
    call->error[0] = '\0';
    call->size = (struct number_scan){.key = "\"size\":"};
    call->grouped = known_software(call) == SOFTWARE_DFS_GROUPS && put_groups_add(call->l->put_groups, call, fresh);
    if (call->grouped)
        return 0;
    int rc = build_request(call, &texts, &req);
    req.fresh_connection = fresh;
    if (rc == 0 && (call->body == NULL || !early_send_adopt(call->body->early, &req, &call->call)))
        rc = http_call_start(call->relays ? call->l->deletes : call->l->client, &req, &call->call);
    if (rc == 0 && call->peer != NULL)
        peer_watch_add(call->l->watch, &call->watched, call->peer, call->call, is_needless);
    return rc;
}

void replica_call_init(struct replica_call *call, const struct http_req *request, uint32_t volume_id,
                       const struct volume_location *at)
{
    call->volume_id = volume_id;
    call->tenant = request_tenant(request);
    call->addr = at->addr;
    memcpy(call->url, at->url, sizeof call->url);
}

int replica_call_start(struct replica_call *call, struct vs_loop *l, enum http_method method, struct bytes target,
                       struct replica_body *body, uint32_t deadline_ms, void (*done)(struct replica_call *call))
{
    call->l = l;
    call->method = method;
    call->done = done;
    call->retried = false;
    call->body = body;
    call->deadline_ms = deadline_ms;
    call->target_len = target.n < sizeof call->target ? target.n : sizeof call->target;
    memcpy(call->target, target.p, call->target_len);
    if (body != NULL) {
        call->feed.stage = body->stage;
        call->feed.loop = l->loop;
        call->feed.pool = &l->data->pool;
        call->feed.ready = on_piece;
    }
    return call_now(call, false);
}

void replica_call_start_early(struct early_send *early, struct http_req *request, uint32_t volume_id, const struct peer *peer,
                              struct bytes target, struct replica_body *body)
{
    struct replica_call call = {.peer = peer, .l = vs_loop_of(request), .method = HTTP_POST, .body = body};
    struct request_texts texts;
    struct http_call_request req;
    replica_call_init(&call, request, volume_id, &peer->at);
    call.target_len = target.n;
    memcpy(call.target, target.p, target.n);
    if (build_request(&call, &texts, &req) == 0 && call.bare)
        early_send_add(early, &req);
}

void replica_call_release(struct replica_call *call)
{
    stage_send_release(&call->feed);
}

bool replica_call_did_nothing(const struct replica_call *call)
{
    return !call->touched && !call->in_doubt &&
           (call->rc == DFS_EUNAVAILABLE || call->rc == DFS_ESTALE || call->rc == DFS_EVERSION || call->rejected);
}

bool replica_call_may_be_seaweedfs(const struct replica_call *call)
{
    struct set_view set;
    enum software software = known_software(call);
    if (call->peer != NULL || call->is_dfs || software >= SOFTWARE_DFS_FORMS)
        return false;
    sets_view(call->l->data->sets, call->volume_id, &set);
    for (uint32_t i = 0; i < set.count; i++)
        if (set.peers[i]->is_legacy && strcmp(set.peers[i]->at.url, call->url) == 0)
            return true;
    return software == SOFTWARE_OTHER;
}

/* ---- rollbacks ---- */
struct queued_rollback {
    struct replica_call call; /* must be first: rollback_done() casts it */
    struct rollback_queue *queue;
    struct queued_rollback *next;
    struct loop_timer timer;
    struct replica_body body;
    char *data;
    uint32_t tries;
    uint32_t confirms; /* how often to repeat the rollback after a success, because the failed write may still arrive */
};
struct rollback_queue {
    struct vs_loop *l;
    struct queued_rollback *first;
    uint32_t count;
};

int rollback_queue_new(struct vs_loop *l, struct rollback_queue **out)
{
    struct rollback_queue *q = calloc(1, sizeof *q);
    if (q == NULL)
        return DFS_ENOMEM;
    q->l = l;
    *out = q;
    return 0;
}

static void rollback_free(struct queued_rollback *u)
{
    loop_timer_release(&u->timer);
    replica_body_release(&u->body);
    free(u->data);
    free(u);
}

static void rollback_remove(struct queued_rollback *u)
{
    struct queued_rollback **at = &u->queue->first;
    while (*at != u)
        at = &(*at)->next;
    *at = u->next;
    u->queue->count--;
    rollback_free(u);
}

void rollback_queue_free(struct rollback_queue *q)
{
    if (q == NULL)
        return;
    while (q->first != NULL)
        rollback_remove(q->first);
    free(q);
}

static void rollback_again(struct queued_rollback *u);

static void rollback_done(struct replica_call *call)
{
    struct queued_rollback *u = (struct queued_rollback *)call;
    if (call->rc == 0 || call->rc == DFS_ESTALE || call->rc == DFS_EVERSION) { /* ESTALE, EVERSION: the peer's newer state wins */
        if (u->confirms == 0 || call->rc != 0 || atomic_load(&u->queue->l->data->node->stopping)) {
            rollback_remove(u);
        } else {
            u->confirms--;
            loop_timer_set(&u->timer, ROLLBACK_CONFIRM_MS);
        }
        return;
    }
    rollback_again(u);
}

/* Sends a queued rollback, unless the peer turned out to be SeaweedFS, which would apply the rollback even to a later write. */
static void rollback_try(void *arg)
{
    struct queued_rollback *u = arg;
    u->tries++;
    bool unsafe =
        u->call.peer == NULL && known_software(&u->call) == SOFTWARE_OTHER; /* the peer may have been identified only now */
    if (unsafe || call_now(&u->call, u->tries > 1) != 0)
        rollback_again(u);
}

/* Returns the length of the part of a target such as "/3,01637037d6?..." that may be logged. It leaves out the query and the
 * cookie, the file id's last 8 digits, which would give readers of the log access to the file. */
static int before_cookie(struct bytes target)
{
    const char *query = memchr(target.p, '?', target.n);
    size_t n = query != NULL ? (size_t)(query - target.p) : target.n;
    return (int)(n - min_u64(n, 2 * sizeof(uint32_t)));
}

/* Schedules the next try of a rollback with exponential backoff, or gives up. If the replica set is managed (call.peer is set), it
 * gives up sooner and without a log entry, because background repair makes the replicas of such a set equal. */
static void rollback_again(struct queued_rollback *u)
{
    struct data_path *s = u->queue->l->data;
    if (u->call.peer != NULL && (u->tries >= ROLLBACK_TRIES_IN_SET || atomic_load(&s->node->stopping))) {
        rollback_remove(u);
        return;
    }
    if (u->tries >= ROLLBACK_TRIES_MAX || atomic_load(&s->node->stopping)) {
        server_metrics_event(&s->metrics, EVENT_UNDO_LOST);
        log_error("replica at %s did not roll back '%.*s': replicas differ until repaired", u->call.addr.host,
                  before_cookie(bytes_of(u->call.target, u->call.target_len)), u->call.target);
        rollback_remove(u);
        return;
    }
    loop_timer_set(&u->timer, 250ull << (u->tries < 9 ? u->tries : 9));
}

/* Builds both forms of the request now, because meta is no longer valid when the rollback is retried. */
static int rollback_body(struct queued_rollback *u, const struct needle *meta, struct bytes data)
{
    struct bytes headers, copy;
    const struct bytes *pieces;
    uint32_t count;
    u->data = malloc(data.n + 1);
    if (u->data == NULL)
        return DFS_ENOMEM;
    if (data.n > 0)
        memcpy(u->data, data.p, data.n);
    copy = bytes_of(u->data, data.n);
    uint32_t crc = crc32c(0, u->data, data.n);
    char key[CLUSTER_KEY_LINE_MAX];
    int rc = replica_body_init(&u->body, meta, cluster_key_line(u->queue->l->data->cluster_key, key), &copy, 1, data.n, crc);
    for (int bare = 0; bare < 2 && rc == 0; bare++)
        rc = replica_body_request(&u->body, bare != 0, &headers, &pieces, &count);
    u->body.meta = NULL; /* meta and the key header are borrowed, and not needed any more */
    u->body.more_headers = NULL;
    return rc;
}

void rollback_queue_add(struct rollback_queue *q, const struct replica_call *of, struct bytes target, const struct needle *meta,
                        struct bytes data)
{
    bool in_doubt = of->in_doubt || of->rc == DFS_ETIMEOUT || of->rc == DFS_ECLOSED;
    struct queued_rollback *u = q->count < ROLLBACK_QUEUE_MAX ? calloc(1, sizeof *u) : NULL;
    if (u == NULL)
        goto lost;
    u->queue = q;
    u->confirms = in_doubt && of->peer == NULL ? ROLLBACK_CONFIRMS : 0;
    u->call.addr = of->addr;
    u->call.peer = of->peer;
    u->call.l = q->l;
    u->call.done = rollback_done;
    u->call.method = meta != NULL ? HTTP_POST : HTTP_DELETE;
    u->call.deadline_ms = REPLICA_DEADLINE_MS;
    u->call.target_len = target.n < REPLICA_TARGET_MAX ? target.n : REPLICA_TARGET_MAX;
    memcpy(u->call.target, target.p, u->call.target_len);
    loop_timer_init(&u->timer, q->l->loop, rollback_try, u);
    if (meta != NULL) {
        if (rollback_body(u, meta, data) != 0) {
            rollback_free(u);
            goto lost;
        }
        u->call.body = &u->body;
    }
    u->next = q->first;
    q->first = u;
    q->count++;
    rollback_try(u);
    return;
lost:
    server_metrics_event(&q->l->data->metrics, EVENT_UNDO_LOST);
    log_error("no room to queue the rollback of '%.*s'", before_cookie(target), target.p);
}
