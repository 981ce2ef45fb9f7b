/* POST and PUT of a needle.  This file owns the order: body complete, checked, perhaps compressed, written here and on the
 * replicas, answered. */
#include "volume/write/handlers_write.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/clock/possible_times.h"
#include "net/gzip.h"
#include "net/http/access_log.h"
#include "net/http/http_retry.h"
#include "net/submit.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "net/text/jsonw.h"
#include "volume/http/phases.h"
#include "volume/http/request_tenant.h"
#include "volume/replica/fan_out.h"
#include "volume/replica/late_write.h"
#include "volume/replica/replica_admit.h"
#include "volume/replica/replicate.h"
#include "volume/write/body_check.h"
#include "volume/write/clock_wait.h"
#include "volume/write/id_source.h"
#include "volume/write/manifest_check.h"
#include "volume/write/upload.h"

struct write_op {
    struct vs_request q;
    struct upload u;
    struct needle meta;
    bool compressed;         /* by us */
    uint64_t original_bytes;
    struct late_write local;
    uint64_t started_ns;
    struct stamp_hold hold; /* of a replica write */
    bool ended;             /* before it began: the body is empty, and it waits for its set, its id or the clock */
    bool is_submit;         /* the request has no id */
    struct id_wait id_wait;
    struct early_send *early;
    bool early_decided;
    struct write_as_head *as_head; /* or NULL */

    /* compressing and checking, on the work pool */
    struct work work;
    struct body_check check;
    char *text;
    size_t text_bytes, text_cap;
    int work_rc;
    size_t refilled;
    char *why; /* MANIFEST_WHY_MAX bytes, for a chunk list */
    uint64_t first_chunk_key; /* the lowest that it may name */
};

/* Only where there are replicas: it is larger than all of the above. */
struct write_everywhere {
    struct replicated_write w;
    struct write_op *op;
};

/* A replica write that is also passed on.  It is answered when both parts have ended. */
struct write_as_head {
    struct fan_out fan_out;
    struct write_op *op;
    uint32_t running;
    int local_rc;
};

static void body_complete(struct write_op *op);
static void send_early(struct write_op *op, uint64_t taken);
static void store_needle(struct write_op *op);
static void store_everywhere(struct write_op *op);
static void reply_failed(struct write_op *op, int rc);

static void on_close(struct http_req *r)
{
    struct write_op *op = r->user;
    if (op->is_submit && op->u.path.fid.volume_id != 0 && http_logged_status(r) >= 500)
        id_source_drop_volume(op->u.l->ids, op->u.path.fid.volume_id);
    if (op->is_submit)
        request_tenant_count(r, op->u.path.fid.volume_id);
    stamps_let_go(vs_of(r)->stamps, &op->hold);
    early_send_free(op->early);
    body_check_release(&op->check);
    upload_release(&op->u);
    free(op->text);
    op->text = NULL;
}

static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct write_op *op = r->user;
    int rc = upload_feed(&op->u, in, taken);
    if (rc == 0)
        send_early(op, r->body_bytes);
    return rc;
}

static size_t room(struct http_req *r, void **p)
{
    struct write_op *op = r->user;
    return upload_room(&op->u, p);
}

static size_t filled(struct http_req *r, size_t n)
{
    struct write_op *op = r->user;
    size_t taken = upload_filled(&op->u, n);
    send_early(op, r->body_bytes + taken);
    return taken;
}

static const struct http_direct direct = {room, filled};

static void finish_upload(struct upload *u)
{
    struct write_op *op = CONTAINER_OF(u, struct write_op, u);
    int rc = upload_end(u);
    if (rc == 0)
        body_complete(op);
    else if (rc == DFS_EAGAIN)
        u->on_stage_ready = finish_upload;
}

static void on_end(struct http_req *r)
{
    struct write_op *op = r->user;
    op->ended = op->u.stage == NULL;
    if (!op->ended)
        finish_upload(&op->u);
}

static bool begin(struct write_op *op)
{
    struct upload *u = &op->u;
    if (upload_begin(u) != 0)
        return false;
    u->r->direct = &direct;
    stamps_hold(vs_of(u->r)->stamps, &op->hold, u->path.fid.volume_id, u->terms.stamp_ns, u->r->head.content_length);
    return true;
}

static void on_entered(struct http_req *r)
{
    struct write_op *op = r->user;
    if (!begin(op))
        return;
    if (op->ended)
        finish_upload(&op->u);
    else if (!op->u.has_queued)
        http_req_resume(r);
}

static void on_clock_settled(struct http_req *r)
{
    struct write_op *op = r->user;
    op->u.has_awaited_clock = true;
    if (!op->u.terms.explicit_ts)
        op->u.ts_s = clock_latest_s();
    on_entered(r);
}

static int await_clock(struct write_op *op)
{
    return clock_wait_start(op->u.r, op->u.path.fid.volume_id, on_clock_settled);
}

/* Returns NULL after responding with an error. */
static struct write_op *new_op(struct http_req *r)
{
    struct write_op *op = http_req_alloc(r, sizeof *op);
    if (op == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return NULL;
    }
    op->q = (struct vs_request){on_body, on_end, on_close};
    op->u.l = vs_loop_of(r);
    r->user = op;
    return op;
}

void vs_write_request(struct http_req *r, struct bytes path)
{
    struct write_op *op = new_op(r);
    if (op == NULL)
        return;
    int rc = upload_parse(&op->u, r, path);
    if (rc == 0 && op->u.replicate)
        rc = replica_admit(r, op->u.path.fid.volume_id, &op->u.terms, on_entered);
    else if (rc == 0)
        rc = await_clock(op);
    if (rc == 0)
        begin(op);
    else if (rc == DFS_EAGAIN)
        http_req_pause(r);
}

static void on_id(struct id_wait *w, const struct fid *fid)
{
    struct write_op *op = CONTAINER_OF(w, struct write_op, id_wait);
    op->u.path.fid = *fid;
    if (await_clock(op) == 0)
        on_entered(op->u.r);
}

void vs_submit_request(struct http_req *r)
{
    struct write_op *op = new_op(r);
    if (op == NULL || upload_parse_submit(&op->u, r) != 0)
        return;
    op->is_submit = true;
    op->id_wait.done = on_id;
    int rc = id_source_take(op->u.l->ids, r, &op->id_wait, &op->u.path.fid);
    if (rc == 0)
        rc = await_clock(op);
    if (rc == 0)
        begin(op);
    else if (rc == DFS_EAGAIN)
        http_req_pause(r);
}

/* ---- the work pool's part ---- */
static void submit(struct write_op *op, struct work_pool *pool, void (*run)(struct work *w), void (*done)(struct work *w))
{
    if (pool == NULL) { /* the server is being freed */
        vs_reply_refused(op->u.r, 503, "stopping", "this server is stopping");
        return;
    }
    http_req_hold(op->u.r);
    op->work = (struct work){.loop = op->u.l->loop, .privileged = op->u.replicate, .run = run, .done = done};
    work_submit(pool, &op->work);
}

static struct write_op *op_of_work(struct work *w)
{
    return CONTAINER_OF(w, struct write_op, work);
}

/* One run of memory with all that is staged; only for bodies that are in memory. */
static char *gather(struct stage *stage)
{
    char *p = malloc(stage_bytes(stage) + 1), *at = p;
    for (size_t i = 0; p != NULL && i < stage_pieces(stage); i++) {
        struct bytes piece = stage_piece(stage, i);
        memcpy(at, piece.p, piece.n);
        at += piece.n;
    }
    return p;
}

static void run_check(struct work *w)
{
    struct write_op *op = op_of_work(w);
    op->work_rc = body_check_step(&op->check, BODY_CHECK_STEP_BYTES);
}

static void reply_md5_wrong(struct write_op *op)
{
    vs_reply_error(op->u.r, 400, "Content-MD5 did not match md5 of file data expected [%.*s] size %" PRIu64,
                   (int)op->u.md5_text.n, op->u.md5_text.p, stage_bytes(op->u.stage));
}

static void check_manifest(struct write_op *op);

static void done_check(struct work *w);

static void check_told(struct write_op *op, int rc)
{
    struct upload *u = &op->u;
    switch (rc) {
    case DFS_EAGAIN:
        submit(op, u->replicate ? u->l->data->pool : u->l->data->inflaters, run_check, done_check);
        return;
    case 0:
        op->original_bytes = body_check_text_bytes(&op->check);
        check_manifest(op);
        return;
    case DFS_EINVAL:
        reply_md5_wrong(op);
        return;
    case DFS_ECORRUPT:
        vs_reply_error(u->r, 400, "Content-Encoding is gzip, but the body is truncated or corrupt");
        return;
    case DFS_ETOOBIG:
        upload_reply_too_big(u, "decompressed file");
        return;
    default:
        reply_failed(op, rc);
    }
}

static void done_check(struct work *w)
{
    struct write_op *op = op_of_work(w);
    struct http_req *r = op->u.r;
    if (!r->dead)
        check_told(op, op->work_rc);
    http_req_drop(r);
}

/* Nothing is stored as gzip that could not be inflated for a client that does not accept gzip. */
static void check_body(struct write_op *op, bool gzip)
{
    struct upload *u = &op->u;
    body_check_init(&op->check, u->stage, u->md5_wanted, u->md5_text, gzip, upload_limit_bytes(u));
    check_told(op, body_check_is_little(&op->check) ? body_check_step(&op->check, BODY_CHECK_INLINE_BYTES) : DFS_EAGAIN);
}

/* The compressed bytes get a checksum of their own: what goes into them must still be what came. */
static void run_compress(struct work *w)
{
    struct write_op *op = op_of_work(w);
    struct stage *stage = op->u.stage;
    char *in = gather(stage);
    if (in == NULL)
        op->work_rc = DFS_ENOMEM;
    else if (crc32c(0, in, stage_bytes(stage)) != stage_crc(stage))
        op->work_rc = DFS_EIO;
    else
        op->work_rc = gzip_compress(bytes_of(in, stage_bytes(stage)), 6, op->text, op->text_cap, &op->text_bytes);
    free(in);
}

/* The staged bytes make room for their compressed form. */
static void refill(struct upload *u)
{
    struct write_op *op = CONTAINER_OF(u, struct write_op, u);
    struct http_req *r = u->r;
    size_t taken = 0;
    int rc = stage_append(u->stage, bytes_of(op->text + op->refilled, op->text_bytes - op->refilled), &taken);
    if (rc == DFS_EAGAIN) {
        op->refilled += taken;
        u->paused = true;
        u->on_stage_ready = refill;
        http_req_hold(r);
        return;
    }
    op->refilled = op->text_bytes;
    if (rc == 0)
        rc = stage_finish(u->stage);
    if (rc == DFS_EAGAIN) {
        u->paused = true;
        u->on_stage_ready = refill; /* nothing is left to append: only the finish is asked again */
        http_req_hold(r);
        return;
    }
    if (rc != 0)
        reply_failed(op, rc);
    else
        store_needle(op);
}

static void done_compress(struct work *w)
{
    struct write_op *op = op_of_work(w);
    struct http_req *r = op->u.r;
    if (!r->dead) {
        if (op->work_rc == DFS_EIO) {
            reply_failed(op, op->work_rc);
        } else if (op->work_rc != 0) { /* not worth it, or no memory for it: as it was sent */
            store_needle(op);
        } else {
            op->compressed = true;
            stage_reset(op->u.stage);
            refill(&op->u);
        }
    }
    http_req_drop(r);
}

static bool has_suffix(struct bytes b, const char *suffix)
{
    size_t n = strlen(suffix);
    return b.n >= n && bytes_ieq(bytes_of(b.p + b.n - n, n), bytes_of(suffix, n));
}

/* What SeaweedFS 4.x compresses: by extension first, then by type. */
static bool is_compressible(struct bytes name, struct bytes mime)
{
    static const char *const yes[] = {".svg", ".bmp", ".wav", ".pdf", ".txt", ".html", ".htm", ".css", ".js", ".json", ".xml",
                                      ".c", ".h", ".cpp", ".go", ".java", ".py", ".rb", ".sh", ".md", ".log", ".csv", ".sql"};
    static const char *const no[] = {".zip", ".rar", ".gz", ".bz2", ".xz", ".zst", ".br", ".png", ".jpg", ".jpeg", ".gif", ".webp",
                                     ".mp3", ".mp4", ".m4a", ".mkv", ".webm", ".7z"};
    struct bytes ext = http_name_ext(name);
    for (size_t i = 0; ext.n > 0 && i < ARRAY_LEN(no); i++)
        if (bytes_ieq(ext, bytes_str(no[i])))
            return false;
    if (bytes_eq(mime, BYTES_LIT("binary/data")))
        return false;
    for (size_t i = 0; ext.n > 0 && i < ARRAY_LEN(yes); i++)
        if (bytes_ieq(ext, bytes_str(yes[i])))
            return true;
    if (bytes_has_iprefix(mime, BYTES_LIT("text/")))
        return true;
    struct bytes rest = mime, bare;
    if (!bytes_split(&rest, ';', &bare) || !bytes_has_iprefix(bare, BYTES_LIT("application/")))
        return false;
    return has_suffix(bare, "xml") || has_suffix(bare, "script") || has_suffix(bare, "json");
}

static bool may_compress(const struct upload *u)
{
    return u->l->data->node->o.compress == VOLUME_COMPRESS_AUTO && !u->replicate && !u->gzip && !u->encoded && !u->manifest &&
           is_compressible(u->name, u->mime);
}

static void choose_compression(struct write_op *op)
{
    struct upload *u = &op->u;
    uint64_t n = stage_bytes(u->stage);
    if (n > 128 && stage_in_memory(u->stage) && may_compress(u)) {
        op->text_cap = n * 9 / 10;
        op->text = malloc(op->text_cap + 1);
    }
    if (op->text == NULL)
        store_needle(op);
    else
        submit(op, op->u.l->data->pool, run_compress, done_compress);
}

/* ---- chunk lists ---- */
static void run_manifest(struct work *w)
{
    struct write_op *op = op_of_work(w);
    size_t n = stage_bytes(op->u.stage);
    char *sent = malloc(n + 1);
    op->work_rc = sent == NULL ? DFS_ENOMEM : stage_read_all(op->u.stage, sent);
    if (op->work_rc == 0)
        op->work_rc = manifest_check(bytes_of(sent, n), op->u.gzip && n > 0, op->why);
    if (op->work_rc == 0 && op->first_chunk_key != 0)
        op->work_rc = manifest_check_age(bytes_of(sent, n), op->u.gzip, op->first_chunk_key, op->why);
    free(sent);
}

static void manifest_told(struct write_op *op, int rc)
{
    if (rc == 0)
        choose_compression(op);
    else if (rc == DFS_EINVAL || rc == DFS_ETOOBIG)
        vs_reply_error(op->u.r, rc == DFS_EINVAL ? 400 : 413, "cm=true was given, but the body is not a valid chunk manifest: %s",
                       op->why);
    else if (rc == DFS_EDENIED)
        vs_reply_refused(op->u.r, 401, "token",
                         "wrong jwt: chunk %s was not assigned after this manifest; assign the manifest's id first, or store it "
                         "with the token of /dir/lookup?fileId=ID", op->why);
    else
        reply_failed(op, rc);
}

static void done_manifest(struct work *w)
{
    struct write_op *op = op_of_work(w);
    struct http_req *r = op->u.r;
    if (!r->dead)
        manifest_told(op, op->work_rc);
    http_req_drop(r);
}

/* What is stored as a chunk list can be read as one.  A replica takes what the primary has, unless the request has
 * the token of an assign, with which a client could pose as that server. */
static void check_manifest(struct write_op *op)
{
    op->first_chunk_key = op->u.manifest ? token_first_chunk_key(&op->u.r->head) : 0;
    if (!op->u.manifest || (op->u.replicate && op->first_chunk_key == 0)) {
        choose_compression(op);
        return;
    }
    op->why = http_req_alloc(op->u.r, MANIFEST_WHY_MAX);
    if (op->why == NULL)
        reply_failed(op, DFS_ENOMEM);
    else
        submit(op, op->u.l->data->pool, run_manifest, done_manifest);
}

static void body_complete(struct write_op *op)
{
    struct upload *u = &op->u;
    /* What a replica is sent was looked at by the first server. */
    bool gzip = u->gzip && stage_bytes(u->stage) > 0 && (!u->replicate || u->md5_wanted);
    op->original_bytes = stage_bytes(u->stage);
    if (gzip || u->md5_wanted)
        check_body(op, gzip);
    else
        check_manifest(op);
}

/* ---- writing ---- */
static void fill_meta(struct write_op *op)
{
    struct upload *u = &op->u;
    struct needle *n = &op->meta;
    n->name = u->name;
    n->mime = u->manifest && !u->replicate ? BYTES_NONE : u->mime;
    n->pairs = u->pairs;
    n->last_modified_s = u->ts_s;
    u->terms.explicit_ts |= u->renews; /* the record is then appended in any case */
    n->ttl = u->ttl;
    n->flags = NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED;
    if (u->stored_flags >= 0)
        n->flags = (uint8_t)u->stored_flags & (NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED);
    if (n->name.n > 0)
        n->flags |= NEEDLE_HAS_NAME;
    if (n->mime.n > 0)
        n->flags |= NEEDLE_HAS_MIME;
    if (n->pairs.n > 0)
        n->flags |= NEEDLE_HAS_PAIRS;
    if (!ttl_is_none(n->ttl))
        n->flags |= NEEDLE_HAS_TTL;
    if (op->compressed || u->gzip)
        n->flags |= NEEDLE_COMPRESSED;
    if (u->manifest)
        n->flags |= NEEDLE_CHUNK_MANIFEST;
}

static void reply_stored(struct write_op *op, bool unchanged, uint32_t crc, uint32_t stored_on)
{
    struct http_req *r = op->u.r;
    char etag[VS_ETAG_BYTES], fid[FID_TEXT_MAX];
    unchanged &= !op->is_submit; /* the client needs the body with the id */
    vs_etag(crc, etag);
    vs_reply_begin(r, unchanged && !op->u.replicate ? 204 : 201);
    http_reply_header(r, "ETag", bytes_of(etag, sizeof etag));
    if (stored_on != 0)
        http_reply_headerf(r, STORED_ON_HEADER, "%" PRIu32, stored_on);
    if (op->is_submit)
        http_reply_header(r, SUBMIT_FID_HEADER, bytes_of(fid, fid_format(&op->u.path.fid, fid)));
    else if (!op->u.replicate)
        http_reply_header(r, SUBMIT_OFFER_HEADER, BYTES_LIT("true"));
    if (op->u.md5_wanted)
        http_reply_header(r, "Content-MD5", op->u.md5_text);
    if (op->u.replicate)
        http_reply_headerf(r, "X-Dfs-Last-Ns", "%" PRIu64, op->local.w.last_ns);
    if (op->u.replicate && op->local.w.replaced)
        http_reply_header(r, "X-Dfs-Replaced", BYTES_LIT("true"));
    if (op->as_head != NULL)
        http_reply_header(r, FAN_OUT_HEADER, bytes_str(op->as_head->fan_out.results));
    if (unchanged && !op->u.replicate) {
        http_reply_bytes(r, BYTES_NONE);
        return;
    }
    struct jsonw w;
    struct bytes text = BYTES_LIT("{}");
    jsonw_init(&w, false);
    jsonw_object(&w);
    if (op->is_submit) { /* the fields of a master's /submit */
        jsonw_put_str(&w, "fid", fid);
        jsonw_put_string(&w, "fileName", op->meta.name);
        jsonw_put_printf(&w, "fileUrl", "%s/%s", vs_of(r)->node->public_url, fid);
    }
    if (op->meta.name.n > 0)
        jsonw_put_string(&w, "name", op->meta.name);
    if (op->original_bytes > 0)
        jsonw_put_u64(&w, "size", op->original_bytes);
    jsonw_put_string(&w, "eTag", bytes_of(etag + 1, 8));
    if (op->meta.mime.n > 0)
        jsonw_put_string(&w, "mime", op->meta.mime);
    if (op->u.md5_wanted)
        jsonw_put_string(&w, "contentMd5", op->u.md5_text);
    jsonw_object_end(&w);
    jsonw_done(&w, &text);
    http_reply_json_type(r);
    http_reply_bytes(r, text);
    jsonw_release(&w);
}

static void reply_failed(struct write_op *op, int rc)
{
    upload_reply_failed(&op->u, rc, op->u.replicate ? op->local.w.last_ns : 0);
}

static void end_local(struct write_op *op, int rc)
{
    struct http_req *r = op->u.r;
    if (!r->dead) {
        if (rc == 0)
            reply_stored(op, op->local.w.unchanged, op->local.w.data_crc, 0);
        else if (rc == DFS_EVERSION && !op->u.replicate)
            store_everywhere(op);
        else
            reply_failed(op, rc);
    }
    http_req_drop(r);
}

static void head_part_done(struct write_as_head *h)
{
    if (--h->running == 0)
        end_local(h->op, h->local_rc);
}

static void on_fanned_out(struct fan_out *f)
{
    head_part_done(CONTAINER_OF(f, struct write_as_head, fan_out));
}

/* Without memory the response confirms no recipient, and the primary calls them itself. */
static void start_fan_out(struct write_op *op)
{
    struct write_as_head *h = http_req_alloc(op->u.r, sizeof *h);
    if (h == NULL)
        return;
    op->as_head = h;
    h->op = op;
    h->fan_out = (struct fan_out){.l = op->u.l,
                                  .request = op->u.r,
                                  .fid = op->u.path.fid,
                                  .meta = &op->meta,
                                  .stage = op->local.w.stage,
                                  .terms = &op->u.terms,
                                  .done = on_fanned_out};
    h->running = 1; /* the local write */
    if (fan_out_start(&h->fan_out))
        h->running++;
}

static void on_local(struct late_write *late, int rc)
{
    struct write_op *op = CONTAINER_OF(late, struct write_op, local);
    struct needle_write *w = &late->w;
    struct http_req *r = op->u.r;
    struct data_path *s = vs_of(r);
    metric_observe_ns(&s->metrics.local_write_seconds, clock_mono_ns() - op->started_ns);
    phases_add_disk(r, &w->waits);
    stamps_seen(s->stamps, w->last_ns);
    if (op->as_head == NULL) {
        end_local(op, rc);
        return;
    }
    op->as_head->local_rc = rc;
    stage_note_stored(op->u.stage); /* a slow recipient must not hold up the other writes to this disk */
    fan_out_note_local_end(&op->as_head->fan_out);
    head_part_done(op->as_head);
}

static void on_all(struct replicated_write *w, int rc)
{
    struct write_op *op = (CONTAINER_OF(w, struct write_everywhere, w))->op;
    struct http_req *r = op->u.r;
    phases_add_disk(r, &w->local.w.waits);
    phases_add_replicas(r, w->peers_ns, w->last_peer);
    op->local.w.last_ns = w->local.w.last_ns;
    if (r->dead)
        ;
    else if (rc == 0)
        reply_stored(op, w->unchanged, w->data_crc, w->stored_on);
    else if (w->error[0] != '\0')
        vs_reply_refused(r, rc == DFS_EBUSY ? 503 : 500, "replicas", "%s", w->error);
    else
        reply_failed(op, rc);
    http_req_drop(r);
}

static void store_here(struct write_op *op)
{
    struct needle_write *w = &op->local.w;
    w->store = op->u.l->data->store;
    w->loop = op->u.l->loop;
    w->fid = op->u.path.fid;
    w->meta = op->meta;
    w->stage = stage_bytes(op->u.stage) > 0 ? op->u.stage : NULL;
    w->privileged = op->u.replicate;
    replica_params_apply(&op->u.terms, w);
    op->local.done = on_local;
    op->local.request = op->u.r;
    http_req_hold(op->u.r);
    if (op->u.terms.fan_out.count > 0)
        start_fan_out(op);
    int rc = late_write_start(&op->local);
    if (rc != 0)
        on_local(&op->local, rc);
}

static void store_everywhere(struct write_op *op)
{
    struct write_everywhere *all = http_req_alloc(op->u.r, sizeof *all);
    if (all == NULL) {
        reply_failed(op, DFS_ENOMEM);
        return;
    }
    struct replicated_write *w = &all->w;
    all->op = op;
    w->l = op->u.l;
    w->fid = op->u.path.fid;
    w->meta = op->meta;
    w->stage = stage_bytes(op->u.stage) > 0 ? op->u.stage : NULL;
    w->early = op->early;
    w->asked = op->u.terms;
    w->text_bytes = op->original_bytes;
    w->done = on_all;
    w->request = op->u.r;
    http_req_hold(op->u.r);
    replicated_write_start(w);
}

/* The first `taken` bytes of the body have been processed.  Starts or continues to send the file to the peers. */
static void send_early(struct write_op *op, uint64_t taken)
{
    struct upload *u = &op->u;
    early_send_progress(op->early);
    uint64_t rest = u->has_replicas && !op->early_decided ? upload_predicted_rest(u, taken) : 0;
    if (rest < EARLY_SEND_REST_BYTES || clock_mono_ns() - u->r->start_ns < EARLY_SEND_AFTER_NS)
        return;
    op->early_decided = true;
    if (!stage_expects_file(u->stage) && may_compress(u))
        return;
    fill_meta(op);
    op->early = replicated_write_early(u->r, &u->path.fid, &op->meta, &u->terms, u->stage, stage_bytes(u->stage) + rest);
}

static void store_needle(struct write_op *op)
{
    fill_meta(op);
    op->started_ns = clock_mono_ns();
    phases_received(op->u.r, op->started_ns);
    if (op->u.replicate ? !op->u.terms.relayed : replica_is_alone(op->u.l->data, op->u.path.fid.volume_id))
        store_here(op);
    else
        store_everywhere(op);
}
