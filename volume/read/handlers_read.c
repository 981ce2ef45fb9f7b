/* Serves GET and HEAD of a file. The common case, a small file in the page cache, completes in one call without allocation. */
#include "volume/read/handlers_read.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/keyring.h"
#include "net/wire_phrases.h"
#include "volume/http/legacy_source.h"
#include "volume/http/manifest_load.h"
#include "volume/http/phases.h"
#include "volume/http/request_tenant.h"
#include "volume/read/coded_read.h"
#include "volume/read/image_response.h"
#include "volume/read/peer_resume.h"
#include "volume/read/read_op.h"
#include "volume/sets/sets_read.h"

static void on_read(struct needle_read *nr, int rc);
static void finish(struct read_op *op, int rc);
static void not_here(struct read_op *op);
static bool reads_legacy_shards(struct read_op *op);

/* ---- lifecycle ---- */
static struct read_op *op_new(struct vs_loop *l)
{
    struct read_op *op = l->spare_reads;
    if (op != NULL) {
        l->spare_reads = op->next_spare;
        l->spare_read_count--;
        memset(op, 0, sizeof *op);
    } else {
        op = calloc(1, sizeof *op);
    }
    if (op != NULL)
        op->l = l;
    return op;
}

void read_op_release(struct read_op *op)
{
    struct vs_loop *l = op->l;
    if (op->coded != NULL)
        coded_read_free(op->coded);
    if (op->resume != NULL)
        peer_resume_free(op->resume);
    if (op->gz != NULL)
        gunzip_free(op->gz);
    if (op->mf != NULL)
        manifest_read_free(op->mf);
    if (op->image != NULL)
        image_read_free(op->image);
    if (op->started)
        needle_read_release(&op->nr);
    if (op->legacy != NULL)
        l->data->legacy_source->release(op->legacy);
    if (op->params != NULL)
        http_params_release(op->params);
    if (op->counted_bytes != 0)
        in_flight_give(&l->data->downloads, op->counted_bytes);
    free(op->copy);
    if (l->spare_read_count >= READ_SPARES_MAX) {
        free(op);
        return;
    }
    op->next_spare = l->spare_reads;
    l->spare_reads = op;
    l->spare_read_count++;
}

void read_op_abandon(struct read_op *op)
{
    if (op->params != NULL) { /* lives in the request's memory */
        http_params_release(op->params);
        op->params = NULL;
    }
    if (op->pending && ((op->image != NULL && image_read_stop(op->image)) || (op->mf != NULL && manifest_read_stop(op->mf))))
        op->pending = false;
    if (op->coded != NULL && coded_read_is_awaited(op->coded)) /* releasing it cancels its reads */
        op->pending = false;
    if (op->resume != NULL && peer_resume_is_awaited(op->resume))
        op->pending = false;
    if (op->pending) {
        op->orphan = true;
        return;
    }
    struct http_req *held = op->held ? op->r : NULL;
    read_op_release(op);
    if (held != NULL)
        http_req_drop(held);
}

void read_op_hold(struct read_op *op)
{
    if (op->held)
        return;
    op->held = true;
    http_req_hold(op->r);
}

int vs_read_loop_init(struct vs_loop *l)
{
    return coded_reader_new(l, &l->shards);
}

void vs_read_loop_release(struct vs_loop *l)
{
    shard_reader_free(l->shards);
    l->shards = NULL;
    while (l->spare_reads != NULL) {
        struct read_op *op = l->spare_reads;
        l->spare_reads = op->next_spare;
        free(op);
    }
    l->spare_read_count = 0;
    free(l->text);
    l->text = NULL;
    free(l->text_lengths);
    l->text_lengths = NULL;
}

/* ---- the request ---- */
static bool is_moving(struct disk_wait *w, uint64_t since_ms)
{
    return needle_read_is_moving(&CONTAINER_OF(w, struct read_op, wait)->nr, since_ms);
}

static void drop(struct disk_wait *w)
{
    needle_read_cancel(&CONTAINER_OF(w, struct read_op, wait)->nr);
}

static void reply_dropped(struct read_op *op, int)
{
    struct http_req *r = op->r;
    read_op_release(op);
    disk_wait_reply_dropped(r);
}

static void start(struct read_op *op)
{
    static const struct disk_wait_ops wait_ops = {is_moving, drop};
    op->nr.tenant = request_tenant_id(op->r);
    op->nr.is_download = true;
    op->nr.store = op->l->data->store;
    op->nr.loop = op->l->loop;
    op->nr.done = on_read;
    op->nr.read_trash = op->nr.read_deleted;
    op->started = true;
    op->lasts = false;
    int rc = needle_read_start(&op->nr);
    op->pending = rc == DFS_EAGAIN;
    if (!op->pending) {
        finish(op, rc);
        return;
    }
    read_op_hold(op);
    disk_wait_start(&op->wait, op->r, &wait_ops);
}

static void on_coded(void *arg, int rc)
{
    struct read_op *op = arg;
    read_op_arrived(op, rc, op->after_read != NULL ? op->after_read : finish);
}

static void load_coded(struct read_op *op)
{
    op->lasts = true;
    int rc = coded_read_load(op->coded, op->wants.range);
    op->pending = rc == DFS_EAGAIN;
    if (op->pending)
        read_op_hold(op);
    else
        finish(op, rc);
}

static void follow_stub(struct read_op *op)
{
    if (coded_read_new(op->r, &op->nr, on_coded, op, &op->coded) != 0) {
        finish(op, DFS_ENOMEM);
        return;
    }
    needle_read_release(&op->nr); /* a long download must not keep a replaced .dat open */
    op->started = false;
    load_coded(op);
}

/* A HEAD reads no data, and a large record is read in pieces. If the response turns out to depend on all the data, the read
 * restarts and loads it. */
static void restart_with_data(struct read_op *op, uint32_t whole_bytes)
{
    if (op->coded != NULL) { /* which is never a manifest */
        op->nr.meta_only = false;
        load_coded(op);
        return;
    }
    struct fid fid = op->nr.fid;
    bool read_deleted = op->nr.read_deleted;
    needle_read_release(&op->nr);
    memset(&op->nr, 0, sizeof op->nr);
    op->nr.fid = fid;
    op->nr.read_deleted = read_deleted;
    op->nr.whole_bytes = whole_bytes;
    start(op);
}

static void reply_in_doubt(struct read_op *op)
{
    struct http_req *r = op->r;
    uint32_t volume_id = op->nr.fid.volume_id;
    read_op_release(op);
    vs_reply_refused(r, 503, "behind",
                     "this replica of volume %" PRIu32 " may have missed writes, and no peer replica can serve the read: "
                     "try again",
                     volume_id);
}

static void go_by_verdict(struct read_op *op, int verdict)
{
    uint32_t volume_id = op->nr.fid.volume_id;
    op->stale = verdict == READ_SERVE_STALE;
    if (verdict == READ_FORWARD)
        proxy_response(op, volume_id, PROXY_IN_DOUBT);
    else if (verdict == READ_REJECT || (op->stale && sets_hides(op->l->data->sets, volume_id)))
        reply_in_doubt(op);
    else if (op->stale && !op->allows_stale && read_postpone(op->r, read_again))
        read_op_release(op);
    else
        start(op);
}

static void on_verdict(void *arg, enum read_decision verdict)
{
    read_op_arrived(arg, (int)verdict, go_by_verdict);
}

static void ask_for_right(struct read_op *op)
{
    struct read_eligibility *x = http_req_alloc(op->r, sizeof *x);
    if (x == NULL) {
        finish(op, DFS_ENOMEM);
        return;
    }
    *x = (struct read_eligibility){.sets = op->l->data->sets, .relayed = op->relayed, .done = on_verdict, .arg = op};
    op->pending = true;
    read_op_hold(op);
    read_eligibility_ask(x, op->l->loop, op->nr.fid.volume_id);
}

static const char *hint_for_path(struct bytes path)
{
    if (path.n <= 1)
        return "; the status page is at /ui/index.html";
    if (bytes_eq(path, BYTES_LIT("/dir/assign")) || bytes_eq(path, BYTES_LIT("/dir/lookup")))
        return "; this is a volume server, and a master's port is usually 9333";
    return "";
}

/* For any other client the parameter is ignored, because a filer sends it with ordinary reads. */
static bool may_read_deleted(struct http_req *r, struct bytes path)
{
    const struct vs_port *port = vs_port_of(r);
    return port->kind == PORT_MAIN && (gate_knows_writer(port->gate, r, path) ||
                                       (!keyring_enforced() && cluster_key_allows(port->data->cluster_key, &r->head)));
}

/* Returns NULL after responding with an error. */
static struct read_op *op_of_request(struct http_req *r, struct bytes path)
{
    struct fid_path fp;
    if (fid_parse_path(path, &fp) != 0) {
        vs_reply_error(r, 400, WIRE_NOT_A_FILE_ID ": '%.*s'%s", BYTES_SHOWN(path, 200), hint_for_path(path));
        return NULL;
    }
    needle_prefetch(vs_of(r)->store, &fp.fid);
    struct read_op *op = op_new(vs_loop_of(r));
    if (op == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return NULL;
    }
    op->r = r;
    op->head = r->head.method == HTTP_HEAD;
    op->url_name = fp.filename;
    op->ext = fp.ext;
    op->allows_stale = op->l->data->node->o.allow_stale;
    op->nr.fid = fp.fid;
    op->nr.meta_only = op->head;
    read_wants_scan(&r->head, &op->wants);
    op->nr.is_partial = op->wants.range.n != 0;
    if (op->nr.is_partial)
        op->nr.wanted = read_single_range(&op->wants);
    if (r->head.query.n != 0) {
        if (vs_params(r, &op->params) != 0) {
            read_op_release(op);
            return NULL;
        }
        op->relayed = http_params_get(op->params, "proxied").p != NULL;
        op->is_resumed = http_params_get(op->params, PEER_RESUME_PARAM).p != NULL;
        op->allows_stale = http_params_bool(op->params, STALE_PARAMETER, op->allows_stale);
        op->nr.read_deleted = http_params_bool(op->params, "readDeleted", false) && may_read_deleted(r, path);
        op->raw_manifest = !http_params_bool(op->params, "cm", true);
        op->attachment = http_params_bool(op->params, "dl", false);
        if (!http_params_bool(op->params, "verify", true))
            op->nr.range = op->nr.wanted;
    }
    return op;
}

static void dispatch(struct read_op *op)
{
    struct data_path *s = op->l->data;
    struct volume_facts v;
    if (read_eligible_at_once(s->sets, op->nr.fid.volume_id))
        start(op);
    else if (!store_volume_facts(s->store, op->nr.fid.volume_id, &v))
        not_here(op);
    else if ((v.no_write & VOLUME_BROKEN) == 0 || !reads_legacy_shards(op))
        ask_for_right(op);
}

void vs_read_request(struct http_req *r, struct bytes path)
{
    struct read_op *op = op_of_request(r, path);
    if (op != NULL)
        dispatch(op);
}

void read_again(struct http_req *r)
{
    struct bytes path;
    if (vs_path(r, &path) == 0)
        vs_read_request(r, path);
}

static void serve_after_peers(struct read_op *op)
{
    op->peers_asked = true;
    go_by_verdict(op, read_eligible_at_once(op->l->data->sets, op->nr.fid.volume_id) ? READ_SERVE : READ_SERVE_STALE);
}

/* For a request that no peer has answered. Returns NULL after responding with an error. */
static struct read_op *op_after_proxy(struct http_req *r)
{
    struct bytes path;
    struct read_op *op = vs_path(r, &path) == 0 ? op_of_request(r, path) : NULL;
    if (op == NULL || loop_is_current(op->l->loop))
        return op;
    reply_in_doubt(op); /* the server has stopped */
    return NULL;
}

void read_stale(struct http_req *r)
{
    struct read_op *op = op_after_proxy(r);
    if (op != NULL)
        serve_after_peers(op);
}

void read_after_doubt(struct http_req *r, bool peers_concur)
{
    struct read_op *op = op_after_proxy(r);
    if (op == NULL)
        return;
    op->peers_asked = true;
    op->peers_concur = peers_concur;
    dispatch(op);
}

void read_op_arrived(struct read_op *op, int rc, void (*next)(struct read_op *op, int rc))
{
    struct http_req *r = op->r;
    bool held = op->held;
    op->pending = false;
    op->held = false; /* this hold may outlive op */
    if (op->orphan || (r->dead && !op->in_body))
        read_op_release(op);
    else if (op->in_body)
        http_source_ready(r);
    else
        next(op, rc);
    if (held)
        http_req_drop(r);
}

static void on_read(struct needle_read *nr, int rc)
{
    struct read_op *op = CONTAINER_OF(nr, struct read_op, nr);
    op->lasts = true;
    if (!op->orphan)
        phases_add_disk(op->r, &nr->waits);
    disk_wait_stop(&op->wait);
    if (rc == DFS_ECANCELLED && op->legacy == NULL)
        op->after_read = reply_dropped;
    read_op_arrived(op, rc, op->after_read != NULL ? op->after_read : finish);
}

static void reply_missing(struct read_op *op, const char *reason)
{
    struct http_req *r = op->r;
    read_op_release(op);
    server_metrics_event(&vs_of(r)->metrics, EVENT_GET_NOT_FOUND);
    vs_reply_begin(r, 404);
    http_reply_header(r, "X-Dfs-Reason", bytes_str(reason));
    http_reply_bytes(r, BYTES_NONE);
}

static void finish_legacy(struct read_op *op, int rc)
{
    struct http_req *r = op->r;
    uint32_t volume_id = op->nr.fid.volume_id;
    op->after_read = NULL;
    if (rc == DFS_ENOTFOUND) {
        reply_missing(op, "needle");
    } else if (rc == DFS_EUNAVAILABLE || rc == DFS_ELOADING) {
        read_op_release(op);
        vs_reply_refused(r, 503, "unavailable",
                         "the erasure-coded volume %" PRIu32 " cannot be read now: too few shards, or no master, can be reached",
                         volume_id);
    } else {
        finish(op, rc);
    }
}

/* Returns false, and leaves op as it is, unless the volume is served from SeaweedFS's shards. */
static bool reads_legacy_shards(struct read_op *op)
{
    struct legacy_source *source = op->l->data->legacy_source;
    if (op->legacy != NULL || !source->serves(source, op->nr.fid.volume_id))
        return false;
    op->nr.loop = op->l->loop;
    op->nr.done = on_read;
    int rc = source->start(source, &op->nr, &op->legacy);
    if (rc == DFS_ENOVOLUME)
        return false;
    op->after_read = finish_legacy;
    op->pending = rc == DFS_EAGAIN;
    if (op->pending)
        read_op_hold(op);
    else
        finish_legacy(op, rc);
    return true;
}

static void not_here(struct read_op *op)
{
    struct data_path *s = op->l->data;
    struct fid fid = op->nr.fid;
    if (reads_legacy_shards(op))
        return;
    if (s->node->o.read_mode == VOLUME_READ_LOCAL || op->relayed) {
        reply_missing(op, "volume");
        return;
    }
    if (s->node->o.read_mode == VOLUME_READ_REDIRECT)
        redirect_response(op, &fid);
    else
        proxy_response(op, fid.volume_id, PROXY_NOT_HERE);
}

static void broken(struct read_op *op, int rc)
{
    struct http_req *r = op->r;
    uint32_t volume_id = op->nr.fid.volume_id;
    if (reads_legacy_shards(op)) /* an interrupted ec.encode has left a .dat, which is not opened if the shards have deletes */
        return;
    server_metrics_event(&op->l->data->metrics, rc == DFS_ECORRUPT ? EVENT_CRC : EVENT_GET_INTERNAL);
    if (proxy_to_replica(op, PROXY_BROKEN))
        return;
    read_op_release(op);
    /* The volume is closing, or its file is unavailable. As for a write, that is a temporary error. */
    if (rc == DFS_EUNAVAILABLE || rc == DFS_ECANCELLED || rc == DFS_EAGAIN)
        vs_reply_refused(r, 503, "unavailable", "volume %" PRIu32 " cannot be read now: it is closing, or its file is unavailable",
                         volume_id);
    else
        vs_reply_refused(r, 500, rc == DFS_ECORRUPT ? "corrupt" : "io", "cannot read this file: %s", dfs_err_text(rc));
}

/* A peer may reach holders that this server does not, or may still have the whole record. */
void read_lacks_shards(struct read_op *op)
{
    struct http_req *r = op->r;
    uint32_t volume_id = op->nr.fid.volume_id;
    server_metrics_event(&op->l->data->metrics, EVENT_GET_INTERNAL);
    if (proxy_to_replica(op, PROXY_NO_SHARDS))
        return;
    read_op_release(op);
    coded_reply_unavailable(r, volume_id);
}

/* The number of replicas is not known until the volume is open, so the master is asked. */
static void loading(struct read_op *op)
{
    struct http_req *r = op->r;
    if (!op->relayed && !op->stale) {
        proxy_response(op, op->nr.fid.volume_id, PROXY_LOADING);
        return;
    }
    read_op_release(op);
    vs_reply_refused(r, 503, "loading", "the volume is still loading");
}

/* A journal's takeover ends its log at the first record that is reported absent, so it must never hear that about one that was
 * acknowledged. A corrupt cookie looks like a wrong one, a damaged volume may have lost records from its map, and a replica that
 * knows no replica set has not been compared with its peers. */
static bool may_hide_journal_record(const struct read_op *op, int rc)
{
    struct volume_facts v;
    struct set_view set;
    if (!store_volume_facts(op->l->data->store, op->nr.fid.volume_id, &v) || !collection_holds_journals(v.role))
        return false;
    sets_view(op->l->data->sets, op->nr.fid.volume_id, &set);
    return rc == DFS_ECOOKIE || (v.no_write & VOLUME_DAMAGED) != 0 || (v.copies > 1 && set.role != SET_IN_SYNC);
}

static void reply_absent(struct read_op *op, int rc)
{
    if (op->stale || !read_still_eligible(op->l->data->sets, op->nr.fid.volume_id))
        reply_in_doubt(op);
    else if (!may_hide_journal_record(op, rc))
        reply_missing(op, "needle");
    else if (!op->peers_asked && proxy_to_replica(op, rc == DFS_ECOOKIE ? PROXY_BROKEN : PROXY_IN_DOUBT))
        return;
    else if (rc == DFS_ECOOKIE)
        reply_missing(op, "cookie");
    else
        reply_in_doubt(op);
}

/* Returns false, and leaves op as it is, if the result of the local record stands. */
static bool diverts_doubted(struct read_op *op, int rc)
{
    struct http_req *r = op->r;
    enum doubt_verdict verdict = read_doubted(op, rc);
    if (verdict == DOUBT_ASK_PEERS) {
        proxy_response(op, op->nr.fid.volume_id, PROXY_DOUBTED_RECORD);
    } else if (verdict == DOUBT_REJECT) {
        read_op_release(op);
        vs_reply_refused(r, 503, DOUBTED_REASON, "this file may be damaged here, and no peer replica has confirmed it: try again");
    } else if (verdict == DOUBT_CORRUPT) {
        server_metrics_event(&op->l->data->metrics, EVENT_CRC);
        read_op_release(op);
        vs_reply_refused(r, 500, "corrupt", "the cookie or the flags of this file are damaged, and no replica is intact");
    }
    return verdict != DOUBT_ACCEPT;
}

static void finish(struct read_op *op, int rc)
{
    struct http_req *r = op->r;
    if (rc == DFS_ECOOKIE && op->nr.range.bytes != 0) { /* the field sum is at the other end of the record */
        restart_with_data(op, 0);
        return;
    }
    if (op->nr.is_doubted && diverts_doubted(op, rc))
        return;
    switch (rc) {
    case 0:
        break;
    case DFS_ENOVOLUME:
        not_here(op);
        return;
    case DFS_ENOTFOUND:
    case DFS_ECOOKIE:
        reply_absent(op, rc);
        return;
    case DFS_ELOADING:
        loading(op);
        return;
    case DFS_ENOMEM:
    case DFS_ENOFILES:
    case DFS_EBUSY:
        read_op_release(op);
        vs_reply_error(r, 503, "%s", dfs_err_text(rc));
        return;
    default:
        if (rc == DFS_EUNAVAILABLE && op->coded != NULL)
            read_lacks_shards(op);
        else
            broken(op, rc);
        return;
    }
    if (op->stale && !op->allows_stale) {
        read_op_release(op);
        read_reject_stale(r);
        return;
    }
    if (op->nr.coded && op->coded == NULL) {
        follow_stub(op);
        return;
    }
    if (op->nr.range.bytes != 0) {
        read_unverified_response(op);
        return;
    }
    const struct needle *n = &op->nr.needle;
    bool manifest = (n->flags & NEEDLE_CHUNK_MANIFEST) != 0 && !op->raw_manifest;
    bool inflate = !manifest && read_form(op) == READ_INFLATED;
    if (manifest && !token_covers_chunks(TOKEN_READ, &r->head)) { /* a write token, if both keys are the same */
        read_op_release(op);
        vs_reply_refused(r, 401, "token", "wrong jwt: the token does not cover the chunks of a manifest");
        return;
    }
    if (inflate && read_settled(op, false)) /* check the preconditions before decompressing */
        return;
    if ((op->nr.meta_only && inflate) || (manifest && op->nr.whole_bytes == 0 && (op->nr.meta_only || !op->nr.in_memory))) {
        restart_with_data(op, manifest ? MANIFEST_RECORD_MAX : 0);
        return;
    }
    if (manifest)
        manifest_answer(op);
    else
        read_stored(op);
}

void read_stored(struct read_op *op)
{
    enum read_form form = read_form(op);
    if (form == READ_INFLATED)
        gunzip_answer(op);
    else
        read_response(op, op->nr.needle.data_bytes, form == READ_GZIP);
}
