/* DELETE of a needle, chunks first when it is a manifest, of a run of a gateway's needles, and the batch form of release 0.76. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/delete_run.h"
#include "net/http/http_form.h"
#include "net/http/http_retry.h"
#include "net/sys/clock.h"
#include "net/text/jsonw.h"
#include "net/wire_phrases.h"
#include "volume/http/manifest_load.h"
#include "volume/http/phases.h"
#include "volume/replica/late_write.h"
#include "volume/replica/replica_admit.h"
#include "volume/replica/replicate.h"
#include "volume/sets/sets_read.h"
#include "volume/write/batch_delete.h"
#include "volume/write/chunk_delete.h"
#include "volume/write/clock_wait.h"
#include "volume/write/handlers_write.h"

struct delete_op {
    struct vs_request q;
    struct http_req *r;
    struct vs_loop *l;
    struct fid fid;
    bool replicate;
    bool accepts_run; /* net/delete_run.h */
    bool has_deleted_run;
    struct replica_params terms;
    struct needle_read look;
    bool looking;
    bool was_manifest;
    uint64_t manifest_bytes; /* what its chunks made up */
    struct manifest_load load;
    char *json; /* while it is parsed */
    struct chunk_delete *chunks;
    struct volume_lookup_wait lookup;
    struct late_write local;
    struct replicated_write all;
};

static void remove_everywhere(struct delete_op *op);

static void reply_size(struct delete_op *op, int status, uint64_t size, uint64_t last_ns, uint32_t stored_on)
{
    struct http_req *r = op->r;
    char json[64];
    int n = snprintf(json, sizeof json, "{\"size\":%" PRIu64 "}", size);
    vs_reply_begin(r, status);
    if (last_ns != 0)
        http_reply_headerf(r, "X-Dfs-Last-Ns", "%" PRIu64, last_ns);
    if (stored_on != 0)
        http_reply_headerf(r, STORED_ON_HEADER, "%" PRIu32, stored_on);
    if (op->has_deleted_run) {
        http_reply_header(r, DELETE_RUNS_HEADER, BYTES_LIT("true"));
        metric_add(&vs_of(r)->metrics.further_deletes, (uint64_t)__builtin_popcountll(op->terms.further_keys));
    }
    if (status == 404)
        http_reply_header(r, "X-Dfs-Reason", BYTES_LIT("needle"));
    http_reply_json_type(r);
    http_reply_bytes(r, bytes_of(json, (size_t)n));
}

/* Clients take any 404 for done.  The volume may have moved by itself since they looked it up, or its disk be away. */
static void on_looked_up(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct delete_op *op = w->arg;
    struct http_req *r = op->r;
    if (r->dead) {
        ;
    } else if (rc != 0 || (!at->no_such_volume && (at->count == 0 || sets_may_move(vs_of(r)->sets)))) {
        vs_reply_write_failed(r, op->fid.volume_id, DFS_ENOVOLUME, 0);
    } else {
        vs_reply_begin(r, 404);
        http_reply_header(r, "X-Dfs-Reason", BYTES_LIT("volume"));
        http_reply_json_type(r);
        http_reply_bytes(r, BYTES_LIT("{\"size\":0}"));
    }
    http_req_drop(r);
}

static void reply_not_here(struct delete_op *op)
{
    const struct volume_locations *at = NULL;
    op->lookup = (struct volume_lookup_wait){.done = on_looked_up, .arg = op};
    http_req_hold(op->r);
    volume_lookup_keep_fresh(op->l->lookup, op->fid.volume_id);
    int rc = volume_lookup_get(op->l->lookup, op->fid.volume_id, &op->lookup, &at);
    if (rc != DFS_EAGAIN)
        on_looked_up(&op->lookup, rc, at);
}

static void reply(struct delete_op *op, int rc, uint64_t body_bytes, const char *error, uint64_t last_ns)
{
    struct http_req *r = op->r;
    struct data_path *s = vs_of(r);
    const char *reason;
    int status = vs_write_status(rc, &reason);
    if (rc == 0) {
        reply_size(op, 202, op->was_manifest ? op->manifest_bytes : body_bytes, last_ns, op->all.stored_on);
        return;
    }
    if (rc == DFS_ENOVOLUME && store_has_shards(s->store, op->fid.volume_id)) {
        vs_reply_refused(r, 500, "readonly", "Deletion Failed: volume %" PRIu32 " is read only until `dfs ec adopt` takes it over",
                         op->fid.volume_id);
        return;
    }
    if (rc == DFS_ENOVOLUME && op->replicate) { /* other first servers, SeaweedFS too, take any 404 for done */
        vs_reply_write_failed(r, op->fid.volume_id, rc, last_ns);
        return;
    }
    if (rc == DFS_ENOVOLUME) {
        reply_not_here(op);
        return;
    }
    if (rc == DFS_ENOTFOUND || rc == DFS_ECOOKIE) { /* one answer: a guess does not find out what exists */
        reply_size(op, 404, 0, last_ns, 0);
        return;
    }
    server_metrics_event(&s->metrics, EVENT_DELETE_FAILED);
    if (error != NULL && error[0] != '\0') {
        vs_reply_refused(r, 500, "replicas", "Deletion Failed: %s", error);
        return;
    }
    char text[512];
    vs_write_failed_text(s, op->fid.volume_id, rc, text, sizeof text);
    if (rc == DFS_ESTALE) {
        vs_reply_begin(r, status);
        http_reply_header(r, "X-Dfs-Reason", bytes_str(reason));
        http_reply_headerf(r, "X-Dfs-Last-Ns", "%" PRIu64, last_ns);
        http_reply_bytes(r, BYTES_NONE);
        return;
    }
    vs_reply_refused(r, status, reason, "Deletion Failed: %s", text);
}

static void on_local(struct late_write *late, int rc)
{
    struct delete_op *op = CONTAINER_OF(late, struct delete_op, local);
    struct needle_write *w = &late->w;
    struct http_req *r = op->r;
    phases_add_disk(r, &w->waits);
    stamps_seen(vs_of(r)->stamps, w->last_ns);
    op->has_deleted_run = op->accepts_run;
    if (r->dead)
        ;
    else if (rc == DFS_EVERSION && !op->replicate)
        remove_everywhere(op);
    else
        reply(op, rc, w->old_body_bytes, NULL, op->replicate ? w->last_ns : 0);
    http_req_drop(r);
}

static void on_all(struct replicated_write *w, int rc)
{
    struct delete_op *op = CONTAINER_OF(w, struct delete_op, all);
    struct http_req *r = op->r;
    phases_add_disk(r, &w->local.w.waits);
    phases_add_replicas(r, w->peers_ns, w->last_peer);
    op->has_deleted_run = op->accepts_run && w->deletes_runs;
    if (!r->dead)
        reply(op, rc, w->old_body_bytes, w->error, op->replicate ? w->local.w.last_ns : 0);
    http_req_drop(r);
}

static void remove_here(struct delete_op *op)
{
    struct needle_write *w = &op->local.w;
    w->store = op->l->data->store;
    w->loop = op->l->loop;
    w->fid = op->fid;
    w->is_delete = true;
    w->privileged = op->replicate;
    replica_params_apply(&op->terms, w);
    op->local.done = on_local;
    op->local.request = op->r;
    op->local.further_keys = op->terms.further_keys;
    http_req_hold(op->r);
    int rc = late_write_start(&op->local);
    if (rc != 0)
        on_local(&op->local, rc);
}

static void remove_everywhere(struct delete_op *op)
{
    struct replicated_write *w = &op->all;
    w->l = op->l;
    w->fid = op->fid;
    w->is_delete = true;
    w->asked = op->terms;
    w->done = on_all;
    http_req_hold(op->r);
    replicated_write_start(w);
}

static void remove_needle(struct delete_op *op)
{
    if (op->replicate ? !op->terms.relayed : replica_is_alone(op->l->data, op->fid.volume_id))
        remove_here(op);
    else
        remove_everywhere(op);
}

/* ---- manifests: the chunks go first, so that a failure leaves something that names them ---- */
static void on_chunks_gone(void *arg, int rc, const char *error)
{
    struct delete_op *op = arg;
    struct http_req *r = op->r;
    op->chunks = NULL;
    if (r->dead)
        ;
    else if (rc != 0)
        vs_reply_refused(r, 500, "chunks", "Delete chunks error: %s", error);
    else
        remove_needle(op);
    http_req_drop(r);
}

/* A manifest may name itself: it is deleted last, and once. */
static void leave_out(struct manifest *m, const struct fid *self)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < m->count; i++)
        if (m->chunks[i].fid.volume_id != self->volume_id || m->chunks[i].fid.key != self->key)
            m->chunks[kept++] = m->chunks[i];
    m->count = kept;
}

static void parsed(struct delete_op *op, int rc)
{
    struct http_req *r = op->r;
    struct manifest *m = &op->load.m;
    if (rc != 0) {
        vs_reply_refused(r, 500, "manifest", "bad chunk manifest (%s); cm=false deletes only the manifest", dfs_err_text(rc));
        return;
    }
    op->was_manifest = true;
    op->manifest_bytes = m->size;
    leave_out(m, &op->fid);
    http_req_hold(r);
    rc = chunk_delete_start(op->l, m, on_chunks_gone, op, &op->chunks); /* takes m */
    if (rc != 0) {
        vs_reply_error(r, 503, "out of memory");
        http_req_drop(r);
    }
}

static void on_parsed(struct manifest_load *x, int rc)
{
    struct delete_op *op = CONTAINER_OF(x, struct delete_op, load);
    struct http_req *r = op->r;
    free(op->json);
    if (!r->dead)
        parsed(op, rc);
    else if (rc == 0)
        manifest_release(&x->m);
    http_req_drop(r);
}

/* What was read lasts as long as the read, or only for this step of the loop: a copy goes to the work pool. */
static int parse(struct delete_op *op)
{
    struct bytes data = op->look.data;
    bool compressed = (op->look.needle.flags & NEEDLE_COMPRESSED) != 0;
    op->json = malloc(data.n + 1);
    if (op->json == NULL)
        return DFS_ENOMEM;
    if (data.n > 0)
        memcpy(op->json, data.p, data.n);
    op->load = (struct manifest_load){.stored = bytes_of(op->json, data.n), .compressed = compressed, .done = on_parsed};
    int rc = manifest_load_start(&op->load, op->l);
    if (rc != DFS_EAGAIN)
        free(op->json);
    return rc;
}

static void on_full_look(struct delete_op *op, int rc)
{
    if (rc != 0 || !op->look.in_memory) {
        needle_read_release(&op->look);
        op->looking = false;
        if (rc == DFS_ENOTFOUND || rc == DFS_ECOOKIE)
            reply(op, rc, 0, NULL, 0);
        else /* its chunks cannot be known: it can still be removed by itself, when asked so */
            vs_reply_refused(op->r, 500, "manifest", "cannot read the chunk manifest (%s); cm=false deletes only the manifest",
                             rc != 0 ? dfs_err_text(rc) : "too large");
        return;
    }
    rc = parse(op);
    needle_read_release(&op->look);
    op->looking = false;
    if (rc == DFS_EAGAIN)
        http_req_hold(op->r);
    else
        parsed(op, rc);
}

static void on_look(struct needle_read *look, int rc);

static int look(struct delete_op *op, bool meta_only)
{
    memset(&op->look, 0, sizeof op->look);
    op->look.store = op->l->data->store;
    op->look.loop = op->l->loop;
    op->look.fid = op->fid;
    op->look.meta_only = meta_only;
    op->look.whole_bytes = meta_only ? 0 : MANIFEST_RECORD_MAX;
    op->look.done = on_look;
    op->looking = true;
    int rc = needle_read_start(&op->look);
    if (rc == DFS_EAGAIN)
        http_req_hold(op->r);
    return rc;
}

static void looked(struct delete_op *op, int rc)
{
    if (!op->look.meta_only) {
        on_full_look(op, rc);
        return;
    }
    bool manifest = rc == 0 && (op->look.needle.flags & NEEDLE_CHUNK_MANIFEST) != 0;
    /* The index has it, but its ttl is over: it is gone for everybody, and the next vacuum removes it. */
    bool expired = rc == DFS_ENOTFOUND && op->look.value.offset.units8 != 0 && !op->look.value.deleted;
    needle_read_release(&op->look);
    op->looking = false;
    if (expired) {
        reply(op, DFS_ENOTFOUND, 0, NULL, 0);
        return;
    }
    if (manifest) {
        rc = look(op, false);
        if (rc != DFS_EAGAIN)
            on_full_look(op, rc);
        return;
    }
    /* Whatever else the look found is found again by the delete itself, under its own rules. */
    remove_needle(op);
}

static void on_look(struct needle_read *nr, int rc)
{
    struct delete_op *op = CONTAINER_OF(nr, struct delete_op, look);
    struct http_req *r = op->r;
    if (!r->dead)
        looked(op, rc);
    http_req_drop(r);
}

static void on_close(struct http_req *r)
{
    struct delete_op *op = r->user;
    if (op->looking)
        needle_read_release(&op->look);
}

/* A run is never rolled back, has no manifests, and relies on the timestamps that a managed set keeps for each needle.  Where it is
 * not accepted, only its first id is deleted.  A server without the volume may forward it. */
static bool accepts_run(const struct delete_op *op)
{
    const struct replica_params *t = &op->terms;
    struct volume_facts v;

    if (t->with_chunks || t->any_cookie || t->undo.count > 0 || (op->replicate && !t->relayed && t->generation == 0))
        return false;
    return !store_volume_facts(op->l->data->store, op->fid.volume_id, &v) || v.role != COLLECTION_USER;
}

static void begin(struct http_req *r)
{
    struct delete_op *op = r->user;
    struct set_view set;
    op->accepts_run = accepts_run(op);
    if (!op->accepts_run)
        op->terms.further_keys = 0;
    sets_view(vs_of(r)->sets, op->fid.volume_id, &set);
    /* Only a copy that is up to date knows which chunks a file has. */
    if (!op->terms.with_chunks || set.role == SET_OUTSIDE || set.role == SET_BACKFILLING) {
        remove_needle(op);
        return;
    }
    int rc = look(op, true);
    if (rc != DFS_EAGAIN)
        looked(op, rc);
}

static void on_end(struct http_req *r)
{
    struct delete_op *op = r->user;
    int rc;
    if (op->replicate)
        rc = replica_admit(r, op->fid.volume_id, &op->terms, begin);
    else
        rc = clock_wait_start(r, op->fid.volume_id, begin);
    if (rc == 0)
        begin(r);
}

/* NULL, or what is wrong with it. */
static const char *parse_query(struct delete_op *op, const struct http_params *p)
{
    uint64_t ts_s;
    if (p == NULL) {
        op->terms.with_chunks = true;
        return NULL;
    }
    op->replicate = bytes_eq(http_params_get(p, "type"), BYTES_LIT("replicate"));
    const char *wrong = replica_params_parse(p, op->replicate, &op->terms);
    op->terms.with_chunks |= !op->replicate && http_params_bool(p, "cm", true);
    if (http_params_u64(p, FURTHER_KEYS_PARAMETER, 0, &op->terms.further_keys) != 0 ||
        op->fid.key > UINT64_MAX - further_keys_reach(op->terms.further_keys))
        return FURTHER_KEYS_PARAMETER " is not a set of keys";
    return http_params_u64(p, "ts", 0, &ts_s) != 0 ? "ts is not a timestamp" : wrong;
}

void vs_delete_request(struct http_req *r, struct bytes path)
{
    struct fid_path fp;
    struct http_params *p;
    if (fid_parse_path(path, &fp) != 0) {
        vs_reply_error(r, 400, WIRE_NOT_A_FILE_ID ": '%.*s'", BYTES_SHOWN(path, 200));
        return;
    }
    if (vs_params(r, &p) != 0)
        return;
    struct delete_op *op = http_req_alloc(r, sizeof *op);
    if (op != NULL)
        op->fid = fp.fid;
    const char *wrong = op != NULL ? parse_query(op, p) : "out of memory";
    if (p != NULL)
        http_params_release(p);
    if (wrong != NULL) {
        vs_reply_error(r, op == NULL ? 503 : 400, "%s", wrong);
        return;
    }
    /* Decided here, because a server that relays the delete sends its own token. */
    op->terms.with_chunks = op->terms.with_chunks && token_covers_chunks(TOKEN_WRITE, &r->head);
    op->terms.for_client = gate_lacks_key(r);
    op->q = (struct vs_request){NULL, on_end, on_close};
    op->r = r;
    op->l = vs_loop_of(r);
    r->user = op;
}

/* ---- /delete?fid=a&fid=b, and the same as a form ---- */
struct batch {
    struct vs_request q;
    struct http_req *r;
    struct http_params params;
    struct bytes *fids;
    uint32_t count;
    char *form; /* NULL when the body is none */
    size_t form_bytes;
};

static void on_batch(void *arg, const struct batch_result *results, uint32_t count)
{
    struct batch *b = arg;
    struct http_req *r = b->r;
    struct jsonw w;
    struct bytes text = BYTES_LIT("[]");
    jsonw_init(&w, false);
    jsonw_array(&w);
    for (uint32_t i = 0; i < count; i++) {
        jsonw_object(&w);
        jsonw_put_string(&w, "fid", b->fids[i]);
        jsonw_put_u64(&w, "size", results[i].size);
        jsonw_put_i64(&w, "status", results[i].status);
        if (results[i].error != NULL)
            jsonw_put_str(&w, "error", results[i].error);
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    int rc = jsonw_done(&w, &text);
    if (r->dead)
        ;
    else if (rc != 0)
        vs_reply_error(r, 503, "out of memory");
    else
        vs_reply_json(r, 202, text);
    jsonw_release(&w);
    http_req_drop(r);
}

/* The files that are named, wherever they are named. */
static int take_fids(struct batch *b)
{
    struct http_params *p = &b->params;
    int rc = http_form_parse(p, &b->r->head, bytes_of(b->form, b->form_bytes));
    if (rc != 0)
        return rc;
    b->fids = http_req_alloc(b->r, (p->count + 1) * sizeof *b->fids);
    if (b->fids == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < p->count; i++)
        if (bytes_eq(p->v[i].name, BYTES_LIT("fid")))
            b->fids[b->count++] = p->v[i].value;
    return 0;
}

static int batch_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct batch *b = r->user;
    *taken = in.n;
    if (b->form == NULL || r->replied)
        return 0;
    if (in.n > HTTP_FORM_BYTES_MAX - b->form_bytes) {
        http_req_close_after(r);
        vs_reply_error(r, 413, "the form is larger than %u bytes", HTTP_FORM_BYTES_MAX);
        return DFS_ETOOBIG;
    }
    memcpy(b->form + b->form_bytes, in.p, in.n);
    b->form_bytes += in.n;
    return 0;
}

static void batch_end(struct http_req *r)
{
    struct batch *b = r->user;
    int rc;
    if (r->replied)
        return;
    rc = take_fids(b);
    if (rc != 0) {
        vs_reply_error(r, rc == DFS_ENOMEM ? 503 : 400, "bad query or form: %s", dfs_err_text(rc));
        return;
    }
    http_req_hold(r);
    rc = batch_delete_start(vs_loop_of(r), r->loop, b->fids, b->count, (struct batch_rights){.lacks_key = gate_lacks_key(r)},
                            on_batch, b);
    if (rc != 0) {
        vs_reply_error(r, 503, "out of memory");
        http_req_drop(r);
    }
}

static void batch_close(struct http_req *r)
{
    struct batch *b = r->user;
    http_params_release(&b->params);
}

void vs_batch_delete_request(struct http_req *r)
{
    struct batch *b = http_req_alloc(r, sizeof *b);
    if (b != NULL && http_has_form(&r->head))
        b->form = http_req_alloc(r, HTTP_FORM_BYTES_MAX);
    if (b == NULL || (b->form == NULL && http_has_form(&r->head))) {
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    http_params_init(&b->params);
    b->q = (struct vs_request){batch_body, batch_end, batch_close};
    b->r = r;
    r->user = b;
}
