/* GET of a file that is kept in chunks: each chunk is fetched from a server that has it, in order, and passed on.
 *
 * A chunk here is fetched over our own address like any other: one way for all, and the loop never waits for itself because
 * every fetch is asynchronous.
 *
 * A chunk is its stored bytes, whatever they are (cm=false).  Programs that write chunked files store the chunks as plain files; a
 * manifest among them, perhaps of the very file that names it, is not read as one: each level would wait for the next, without an
 * end. */
#include "volume/read/read_op.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/chunk_reader.h"
#include "net/sys/rand.h"
#include "volume/http/manifest_load.h"
#include "volume/read/answer_share.h"
#include "volume/read/relay.h"
#include "volume/read/source_order.h"
#include "volume/sets/sets_read.h"

#define CHUNK_TRIES 3u

struct manifest_read {
    struct read_op *op;
    struct answer_share share;
    struct manifest_load load;
    bool parsing;       /* the work pool has it */
    struct manifest m;
    struct object_client client;
    struct chunk_reader reader;
    struct volume_lookup_wait wait;
    struct addr addr;
    char key_line[CLUSTER_KEY_LINE_MAX];
    bool reading;       /* the reader runs */
    bool watches;       /* the request's client_ended; a chunk was asked for, so the request outlives this */
    bool asked;         /* a look-up is on its way: the op is pending until it is answered */
    uint64_t pos;       /* of the next byte wanted */
    uint32_t replica;   /* counts up from the best one, so that each try asks another one */
    char why[96];       /* what the client is told */
    char *buffer;       /* holds what one recv() brought: our socket may take it later, or in part */
    size_t buffer_cap;
    struct bytes piece; /* in the buffer, and not handed out yet */
    int rc;
};

static void on_client_ended(struct http_req *r)
{
    struct manifest_read *g = r->client_ended_arg;
    g->client.timeout_ms = RELAY_HURRY_MS;
    object_set_timeout(&g->reader.op, RELAY_HURRY_MS);
}

static void stop_reader(struct manifest_read *g)
{
    g->reading = false;
    g->piece = BYTES_NONE;
    object_cancel(&g->reader.op);
}

void manifest_read_free(struct manifest_read *g)
{
    if (g->watches)
        g->op->r->client_ended = NULL;
    stop_reader(g);
    free(g->buffer);
    manifest_release(&g->load.m); /* of a request that ended meanwhile */
    manifest_release(&g->m);
    answer_share_give(&g->share);
    free(g);
}

bool manifest_read_stop(struct manifest_read *g)
{
    stop_reader(g);
    return !g->asked && !g->parsing;
}

static void arrived(struct manifest_read *g, int rc)
{
    if (g->rc == 0)
        g->rc = rc;
    read_op_arrived(g->op, rc, NULL);
}

/* The current chunk cannot be read: says which one, and whether waiting helps. */
static int give_up(struct manifest_read *g, int rc)
{
    const struct object_op *o = &g->reader.op;
    bool gone = o->status == 404 && rc == DFS_ENOTFOUND && !o->lacks_volume, wrong = rc == DFS_ECORRUPT;
    char fid[FID_TEXT_MAX];
    if (o->status != 0 || o->retries > 0)
        volume_lookup_forget(g->op->l->lookup, o->fid.volume_id);
    fid_format(&o->fid, fid);
    snprintf(g->why, sizeof g->why, "chunk %s %s", fid,
             gone ? "is gone" : wrong ? "differs in length from its manifest" : "cannot be reached now");
    g->op->src.why = g->why;
    return gone || wrong ? DFS_ECORRUPT : rc == DFS_ENOMEM ? rc : DFS_EUNAVAILABLE;
}

static int choose_replica(struct manifest_read *g, const struct volume_locations *at)
{
    struct data_path *s = g->op->l->data;
    if (at->count == 0)
        return DFS_EUNAVAILABLE;
    const struct volume_location *order[PEER_HEALTH_SORT_MAX];
    uint32_t others = g->reader.op.retries == 0 ? source_order(g->op->l, at, order) : 0;
    if (others > 0) /* a first try */
        g->replica = (uint32_t)(order[others - 1] - at->v);
    const struct volume_location *v = &at->v[g->replica++ % at->count];
    g->addr = strcmp(v->url, s->node->self_url) == 0 ? s->node->self_addr : v->addr;
    return 0;
}

static void on_locations(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct manifest_read *g = w->arg;
    g->asked = false;
    if (g->reading)
        object_continue(&g->reader.op, rc != 0 ? rc : choose_replica(g, at));
    else
        arrived(g, DFS_ECANCELLED);
}

static int locate(struct object_op *o)
{
    struct manifest_read *g = o->req.arg;
    struct vs_loop *l = g->op->l;
    uint32_t vid = o->fid.volume_id;
    const struct volume_locations *at;
    o->addr = &g->addr;
    g->addr = l->data->node->self_addr;
    if (o->retries > 0)
        volume_lookup_forget(l->lookup, vid);
    else if (store_volume_facts(l->data->store, vid, NULL))
        return 0;
    if (sets_may_move(l->data->sets))
        volume_lookup_keep_fresh(l->lookup, vid);
    g->wait = (struct volume_lookup_wait){.done = on_locations, .arg = g};
    int rc = volume_lookup_get(l->lookup, vid, &g->wait, &at);
    g->asked = rc == DFS_EAGAIN;
    return rc != 0 ? rc : choose_replica(g, at);
}

/* The reader pauses after each piece, until the next one is wanted. */
static int on_piece(struct chunk_reader *r, uint64_t at, struct bytes in)
{
    struct manifest_read *g = CONTAINER_OF(r, struct manifest_read, reader);
    CHECK(at == g->pos);
    if (in.n > g->buffer_cap) {
        free(g->buffer);
        g->buffer = malloc(in.n);
        g->buffer_cap = g->buffer != NULL ? in.n : 0;
        if (g->buffer == NULL)
            return DFS_ENOMEM;
    }
    g->piece = bytes_of(memcpy(g->buffer, in.p, in.n), in.n);
    g->client.timeout_ms = RELAY_STALL_MS; /* our socket will tell whether the client is still there */
    arrived(g, 0);
    return DFS_EAGAIN;
}

static void on_read(struct chunk_reader *r, int rc)
{
    struct manifest_read *g = CONTAINER_OF(r, struct manifest_read, reader);
    if (!g->reading)
        return;
    g->reading = false;
    arrived(g, rc != 0 ? give_up(g, rc) : 0);
}

static int start_reader(struct manifest_read *g, uint64_t off, uint64_t want)
{
    struct read_op *op = g->op;
    stop_reader(g);
    g->watches = true;
    op->r->client_ended = on_client_ended;
    op->r->client_ended_arg = g;
    g->pos = off;
    g->reader = (struct chunk_reader){.list = &g->m, .offset = off, .length = want, .take = on_piece, .done = on_read};
    /* Unless our response is marked as stale already, it is too late for that.  Deleted chunks went with their manifest. */
    const char *query = op->nr.read_deleted ? "&" GATE_FOR_CLIENT "&readDeleted=true" : "&" GATE_FOR_CLIENT;
    g->reader.each = (struct object_request){.query = bytes_str(query), .headers = bytes_str(read_key_line(op, g->key_line)),
                                             .unchecked = true, .allow_stale = op->stale, .locate = locate, .arg = g};
    int rc = chunk_reader_start(&g->client, &g->reader);
    g->reading = rc == 0;
    return rc != 0 ? give_up(g, rc) : 0;
}

static int next_bytes(struct manifest_read *g, uint64_t off, uint64_t want, struct http_piece *out)
{
    int rc = g->rc == 0 && (!g->reading || off != g->pos) ? start_reader(g, off, want) : g->rc;
    if (rc != 0)
        return rc;
    if (g->piece.n == 0) {
        object_resume(&g->reader.op);
        g->op->pending = true;
        return DFS_EAGAIN;
    }
    out->mem = bytes_of(g->piece.p, g->piece.n < want ? g->piece.n : want);
    g->piece = bytes_of(g->piece.p + out->mem.n, g->piece.n - out->mem.n);
    g->pos += out->mem.n;
    return 0;
}

static int fetch_chunks(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out)
{
    return answer_share_note(&op->mf->share, next_bytes(op->mf, off, want, out));
}

static void refuse(struct read_op *op, int rc)
{
    struct http_req *r = op->r;
    uint32_t bytes = op->nr.needle.data_bytes;
    read_op_release(op);
    if (rc == DFS_ENOMEM || rc == DFS_ECANCELLED)
        vs_reply_refused(r, 503, "manifest", "no memory for a chunk manifest");
    else
        vs_reply_refused(r, 500, "manifest", "this file is a chunk manifest of %" PRIu32 " bytes that cannot be used (%s); "
                         "cm=false returns it as stored", bytes, dfs_err_text(rc));
}

static void parsed(struct read_op *op, int rc)
{
    struct manifest_read *g = op->mf;
    g->parsing = false;
    if (rc == DFS_EPROTO) { /* cm=true was said of something else: the bytes are all there is to give */
        op->mf = NULL;
        manifest_read_free(g);
        op->raw_manifest = true;
        read_stored(op);
        return;
    }
    if (rc != 0) {
        refuse(op, rc);
        return;
    }
    g->m = g->load.m;
    memset(&g->load.m, 0, sizeof g->load.m);
    op->nr.needle.flags &= (uint8_t)~NEEDLE_COMPRESSED; /* what is answered is not */
    op->fetch = fetch_chunks;
    if (g->m.name[0] != '\0')
        op->nr.needle.name = bytes_str(g->m.name);
    if (g->m.mime[0] != '\0')
        op->nr.needle.mime = bytes_str(g->m.mime);
    read_response(op, g->m.size, false);
}

static void on_parsed(struct manifest_load *x, int rc)
{
    struct manifest_read *g = CONTAINER_OF(x, struct manifest_read, load);
    read_op_arrived(g->op, rc, parsed);
}

void manifest_answer(struct read_op *op)
{
    struct http_req *r = op->r;
    struct manifest_read *g;
    int rc = op->nr.in_memory ? read_keep_data(op) : DFS_ETOOBIG;
    if (rc == 0 && (g = calloc(1, sizeof *g)) == NULL)
        rc = DFS_ENOMEM;
    if (rc != 0) {
        refuse(op, rc);
        return;
    }
    g->op = op;
    g->client = (struct object_client){
        .loop = op->l->loop, .timeout_ms = RELAY_STALL_MS, .retries = CHUNK_TRIES - 1, .http = op->l->relays};
    g->replica = (uint32_t)rand_u64();
    op->mf = g;
    bool compressed = (op->nr.needle.flags & NEEDLE_COMPRESSED) != 0;
    /* What a list of chunks takes is less than its text; a text that is inflated may be long. */
    uint64_t list = compressed ? MANIFEST_CHUNKS_MAX * sizeof *g->m.chunks : op->nr.data.n;
    if (!op->head && answer_share_take(&g->share, op->l, r, RELAY_PIECE_BYTES + op->nr.data.n + list) != 0) {
        read_op_release(op);
        answer_share_reply_full(r);
        return;
    }
    g->load = (struct manifest_load){.stored = op->nr.data, .compressed = compressed, .done = on_parsed};
    rc = manifest_load_start(&g->load, op->l);
    if (rc != DFS_EAGAIN) {
        parsed(op, rc);
        return;
    }
    g->parsing = op->pending = true;
    read_op_hold(op);
}
