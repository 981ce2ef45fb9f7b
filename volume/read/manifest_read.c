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
#include "net/sys/rand.h"
#include "volume/http/manifest_load.h"
#include "volume/read/answer_share.h"
#include "volume/read/relay.h"
#include "volume/sets/sets_read.h"

#define CHUNK_TRIES 3u

struct manifest_read {
    struct read_op *op;
    struct answer_share share;
    struct manifest_load load;
    bool parsing;       /* the work pool has it */
    struct manifest m;
    struct relay relay;
    struct volume_lookup_wait wait;
    bool open;          /* relay brings the chunk that is current */
    bool watches;       /* the request's client_ended; a chunk was asked for, so the request outlives this */
    bool asked;         /* a look-up is on its way: the op is pending until it is answered */
    uint32_t chunk;     /* the current one */
    uint64_t pos;       /* of the next byte wanted */
    uint64_t end;       /* of the current fetch: chunk end, or range end */
    uint32_t tries;
    uint32_t replica;   /* begins at random and counts up, so that each try asks another one */
    bool wrong;         /* what is stored is not as long as the manifest says */
    bool gone;          /* who should have the chunk does not */
    char why[96];       /* what the client is told */
    struct bytes piece; /* what the relay brought and is not handed out */
    int rc;
};

static int open_chunk(struct manifest_read *g);

static void on_client_ended(struct http_req *r)
{
    relay_hurry(&((struct manifest_read *)r->client_ended_arg)->relay);
}

void manifest_read_free(struct manifest_read *g)
{
    if (g->watches)
        g->op->r->client_ended = NULL;
    relay_release(&g->relay);
    manifest_release(&g->load.m); /* of a request that ended meanwhile */
    manifest_release(&g->m);
    answer_share_give(&g->share);
    free(g);
}

bool manifest_read_stop(struct manifest_read *g)
{
    relay_release(&g->relay);
    g->open = false;
    return !g->asked && !g->parsing;
}

static uint32_t chunk_at(const struct manifest *m, uint64_t off)
{
    uint32_t lo = 0, hi = m->count;
    while (lo + 1 < hi) {
        uint32_t mid = lo + (hi - lo) / 2;
        if (m->chunks[mid].offset <= off)
            lo = mid;
        else
            hi = mid;
    }
    return lo;
}

static void arrived(struct manifest_read *g, int rc)
{
    if (g->rc == 0)
        g->rc = rc;
    read_op_arrived(g->op, rc, NULL);
}

static void on_head(struct relay *y, const struct http_head *head)
{
    struct manifest_read *g = CONTAINER_OF(y, struct manifest_read, relay);
    const struct manifest_chunk *c = &g->m.chunks[g->chunk];
    bool whole = g->pos == c->offset && g->end == c->offset + c->bytes;
    bool fits = head->status == (whole ? 200 : 206) && (!head->has_length || head->content_length == g->end - g->pos);
    if (!g->op->stale && http_header_get(head, STALE_HEADER).n > 0) {
        relay_reject(y); /* it is too late to mark the answer */
    } else if (!fits) {
        g->wrong = head->status < 300 || head->status == 416;
        g->gone = head->status == 404 && !bytes_eq(http_header_get(head, "X-Dfs-Reason"), BYTES_LIT("volume"));
        relay_reject(y);
    }
}

/* The current chunk cannot be had: which, and whether waiting helps. */
static int give_up(struct manifest_read *g, int rc)
{
    char fid[FID_TEXT_MAX];
    fid_format(&g->m.chunks[g->chunk].fid, fid);
    if (g->wrong || g->gone)
        rc = DFS_ECORRUPT;
    else if (rc == DFS_ENOTFOUND || rc == DFS_ENOVOLUME) /* no server that the master knows has its volume: one may come back */
        rc = DFS_EUNAVAILABLE;
    snprintf(g->why, sizeof g->why, "chunk %s %s", fid, g->gone ? "is gone" : g->wrong ? "has another length than its manifest says"
                                                                                       : "cannot be reached now");
    g->op->src.why = g->why;
    return rc;
}

static void on_failed(struct relay *y, int rc)
{
    struct manifest_read *g = CONTAINER_OF(y, struct manifest_read, relay);
    g->open = false;
    volume_lookup_forget(g->op->l->lookup, g->m.chunks[g->chunk].fid.volume_id);
    rc = g->tries < CHUNK_TRIES ? open_chunk(g) : DFS_EUNAVAILABLE;
    if (rc != 0 && rc != DFS_EAGAIN)
        rc = give_up(g, rc);
    if (rc != DFS_EAGAIN)
        arrived(g, rc);
}

static void on_ready(struct relay *y)
{
    struct manifest_read *g = CONTAINER_OF(y, struct manifest_read, relay);
    arrived(g, 0);
}

static int start_fetch(struct manifest_read *g, const struct addr *addr)
{
    const struct manifest_chunk *c = &g->m.chunks[g->chunk];
    char target[MANIFEST_TARGET_MAX], range[96];
    size_t n = manifest_chunk_target(c, target);
    int len = 0;
    if (g->op->nr.read_deleted) /* the chunks went with their manifest */
        n += (size_t)snprintf(target + n, sizeof target - n, "&readDeleted=true");
    if (g->pos != c->offset || g->end != c->offset + c->bytes)
        len = snprintf(range, sizeof range, "Range: bytes=%" PRIu64 "-%" PRIu64 "\r\n", g->pos - c->offset,
                       g->end - c->offset - 1);
    g->relay.on_head = on_head;
    g->relay.on_failed = on_failed;
    g->relay.on_ready = on_ready;
    int rc = relay_start(&g->relay, g->op->l->relays, addr, bytes_of(target, n), bytes_of(range, (size_t)len));
    g->open = rc == 0;
    return rc;
}

static int fetch_from(struct manifest_read *g, const struct volume_locations *at)
{
    struct data_path *s = g->op->l->data;
    if (at->count == 0)
        return DFS_EUNAVAILABLE;
    const struct volume_location *v = &at->v[g->replica++ % at->count];
    return start_fetch(g, strcmp(v->url, s->node->self_url) == 0 ? &s->node->self_addr : &v->addr);
}

static void on_locations(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct manifest_read *g = w->arg;
    g->asked = false;
    if (rc == 0 && !g->op->orphan)
        rc = fetch_from(g, at);
    if (rc != 0)
        rc = give_up(g, rc);
    if (rc != 0 || g->op->orphan)
        arrived(g, rc != 0 ? rc : DFS_ECANCELLED);
    else
        arrived(g, 0);
}

/* Starts a fetch at g->pos.  0: it runs.  DFS_EAGAIN: when the look-up is answered. */
static int open_chunk(struct manifest_read *g)
{
    struct data_path *s = g->op->l->data;
    uint32_t vid = g->m.chunks[g->chunk].fid.volume_id;
    const struct volume_locations *at;
    if (!g->watches) {
        g->watches = true;
        g->op->r->client_ended = on_client_ended;
        g->op->r->client_ended_arg = g;
    }
    g->tries++;
    g->wrong = g->gone = false; /* of the server before: another may have it whole */
    if (g->tries == 1 && store_volume_facts(s->store, vid, NULL))
        return start_fetch(g, &s->node->self_addr);
    if (sets_may_move(s->sets))
        volume_lookup_keep_fresh(g->op->l->lookup, vid);
    g->wait.done = on_locations;
    g->wait.arg = g;
    int rc = volume_lookup_get(s->loops[loop_index(g->op->l->loop)].lookup, vid, &g->wait, &at);
    g->asked = rc == DFS_EAGAIN;
    return rc == 0 ? fetch_from(g, at) : rc;
}

static int wait_more(struct manifest_read *g)
{
    g->op->pending = true;
    return DFS_EAGAIN;
}

static int next_bytes(struct manifest_read *g, uint64_t off, uint64_t want, struct http_piece *out)
{
    for (;;) {
        if (g->rc != 0)
            return g->rc;
        if (g->open && off == g->pos && g->piece.n > 0) {
            size_t n = g->piece.n < want ? g->piece.n : want;
            out->mem = bytes_of(g->piece.p, n);
            g->piece = bytes_of(g->piece.p + n, g->piece.n - n);
            g->pos += n;
            return 0;
        }
        /* A fetch that is let end leaves its connection for the next one. */
        if (g->open && off == g->pos && g->pos == g->end && relay_take(&g->relay, &g->piece) == DFS_EAGAIN)
            return wait_more(g);
        if (!g->open || off != g->pos || g->pos == g->end) {
            relay_release(&g->relay);
            g->open = false;
            g->piece = BYTES_NONE;
            g->chunk = chunk_at(&g->m, off);
            const struct manifest_chunk *c = &g->m.chunks[g->chunk];
            g->pos = off;
            g->end = c->offset + c->bytes - off < want ? c->offset + c->bytes : off + want;
            g->tries = 0;
            int rc = open_chunk(g);
            if (rc == DFS_EAGAIN)
                return wait_more(g);
            if (rc != 0)
                return give_up(g, rc);
        }
        int rc = relay_take(&g->relay, &g->piece);
        if (rc == DFS_EAGAIN)
            return wait_more(g);
        if (rc == 1)
            return DFS_ESHORT; /* less than the chunk's size */
        if (rc != 0)
            return rc;
        if (g->piece.n > g->end - g->pos)
            return DFS_EPROTO;
    }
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
                         "cm=false gives it as it is", bytes, dfs_err_text(rc));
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
