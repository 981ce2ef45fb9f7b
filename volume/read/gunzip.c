/* Stored gzip for a client that does not take it.
 *
 * What is little is inflated on the loop, into the loop's own buffer, and answered from there: it holds no memory of its own.  All
 * else is inflated by a work pool a slice at a time, the next when the client has taken the one before, and has a share in the
 * memory for answers.
 *
 * The length must stand in the answer's head, so the text is inflated once to be counted and, unless it fits one buffer, once
 * more to be sent.  What the data says about its own length is not believed; beyond the limit for uploads it is refused.  Each loop
 * remembers some lengths, and a request for a text that is being counted waits for the result, so that a popular text is counted
 * once. */
#include "volume/read/read_op.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/gzip.h"
#include "volume/read/answer_share.h"

#define GUNZIP_IN_BYTES (64u * 1024u)
#define GUNZIP_OUT_BYTES (64u * 1024u)
#define GUNZIP_STATE_BYTES (40u * 1024u) /* of zlib: its window, and what it knows */
#define GUNZIP_COUNT_BYTES (1u << 20)    /* of text that is only counted, in one work item */
#define GUNZIP_LENGTHS 256u              /* remembered by each loop */
/* Up to so much is done on the loop. */
#define GUNZIP_INLINE_IN 8192u

struct gunzip {
    struct read_op *op;
    struct answer_share share;
    struct gzip_inflate *z;
    uint64_t limit;

    /* stored bytes */
    uint64_t in_pos;        /* of what comes behind `in` */
    struct bytes in;        /* not used yet */
    char *in_buf;

    /* inflated bytes */
    char *out;
    size_t out_n;
    uint64_t out_pos;       /* of out[0] in the text */
    bool ended;
    bool counting;
    int rc;

    struct work work;

    struct text_length *slot; /* this one counts for it */
    struct gunzip *waiting, *next_waiting;
};

/* Of one needle's text; the slot is chosen by its key. */
struct text_length {
    uint32_t volume_id, data_bytes, data_crc;
    uint64_t key, append_at_ns;
    uint64_t bytes;         /* 0: not known */
    int rc;                 /* why it has none, if that is so for good */
    struct gunzip *counter; /* who finds it out now */
};

static void advance(struct gunzip *g);

static struct text_length *slot_of(struct read_op *op)
{
    struct vs_loop *l = op->l;
    if (l->text_lengths == NULL && (l->text_lengths = calloc(GUNZIP_LENGTHS, sizeof *l->text_lengths)) == NULL)
        return NULL;
    return &l->text_lengths[op->nr.needle.key % GUNZIP_LENGTHS];
}

static bool slot_is_of(const struct text_length *t, const struct read_op *op)
{
    const struct needle *n = &op->nr.needle;
    return t->volume_id == op->nr.fid.volume_id && t->key == n->key && t->append_at_ns == n->append_at_ns &&
           t->data_bytes == n->data_bytes && t->data_crc == op->nr.data_crc;
}

static void count_again(struct read_op *op, int rc);

/* The length is known, or will not be found out by this request: those that wait for it go on. */
static void end_count(struct gunzip *g, uint64_t bytes, int rc)
{
    struct gunzip *w = g->waiting;
    if (g->slot == NULL)
        return;
    g->slot->bytes = bytes;
    g->slot->rc = rc == DFS_ETOOBIG || rc == DFS_ECORRUPT ? rc : 0;
    g->slot->counter = NULL;
    g->slot = NULL;
    g->waiting = NULL;
    while (w != NULL) {
        struct gunzip *next = w->next_waiting;
        read_op_arrived(w->op, 0, count_again);
        w = next;
    }
}

void gunzip_free(struct gunzip *g)
{
    end_count(g, 0, 0);
    if (g->z != NULL)
        gzip_inflate_free(g->z);
    free(g->in_buf);
    free(g->out);
    answer_share_give(&g->share);
    free(g);
}

static int restart(struct gunzip *g)
{
    if (g->z != NULL)
        gzip_inflate_free(g->z);
    g->z = NULL;
    g->in_pos = 0;
    g->in = BYTES_NONE;
    g->out_n = 0;
    g->out_pos = 0;
    g->ended = false;
    return gzip_inflate_new(g->limit, &g->z);
}

/* One buffer of text, as far as the input at hand goes. */
static void inflate_some(struct gunzip *g)
{
    bool last = g->in_pos == g->op->nr.needle.data_bytes;
    size_t n;
    int rc = gzip_inflate_step(g->z, &g->in, last, g->out + g->out_n, GUNZIP_OUT_BYTES - g->out_n, &n);
    if (rc >= 0)
        g->out_n += n;
    if (rc == DFS_ECORRUPT)
        needle_read_doubt(&g->op->nr);
    g->ended = rc == 1;
    g->rc = rc < 0 ? rc : 0;
}

/* A full buffer of a text that is longer: while counting only its length is wanted. */
static bool drop_counted(struct gunzip *g)
{
    if (!g->counting || g->rc != 0 || g->ended || g->out_n < GUNZIP_OUT_BYTES)
        return false;
    g->out_pos += g->out_n;
    g->out_n = 0;
    return true;
}

static void run_inflate(struct work *w)
{
    struct gunzip *g = CONTAINER_OF(w, struct gunzip, work);
    uint64_t until = g->out_pos + GUNZIP_COUNT_BYTES;
    do {
        inflate_some(g);
    } while (drop_counted(g) && g->out_pos < until);
}

static void fail(struct read_op *op, int rc)
{
    struct http_req *r = op->r;
    uint64_t limit = op->gz->limit;
    end_count(op->gz, 0, rc);
    if (rc == DFS_EUNAVAILABLE && op->coded != NULL) {
        read_lacks_shards(op);
        return;
    }
    read_op_release(op);
    if (rc == DFS_ETOOBIG)
        vs_reply_refused(r, 413, "inflated",
                         "the decompressed content is over the limit of %" PRIu64 " bytes; request it with Accept-Encoding: gzip",
                         limit);
    else if (rc == DFS_ENOMEM)
        vs_reply_error(r, 503, "out of memory");
    else
        vs_reply_refused(r, 500, "gzip", "cannot decompress this file: %s", dfs_err_text(rc));
}

static int fetch_text(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out);

static void answer_text(struct read_op *op, uint64_t total)
{
    op->gz->counting = false;
    op->fetch = fetch_text;
    read_response(op, total, false);
}

/* The text is counted: answer with it. */
static void counted(struct read_op *op)
{
    struct gunzip *g = op->gz;
    uint64_t total = g->out_pos + g->out_n;
    bool whole = g->out_pos == 0;
    end_count(g, total, 0);
    int rc = whole ? 0 : restart(g);
    if (rc != 0)
        fail(op, rc);
    else
        answer_text(op, total);
}

static void stepped(struct read_op *op, int)
{
    struct gunzip *g = op->gz;
    if (g->rc != 0) {
        fail(op, g->rc);
        return;
    }
    if (g->ended) {
        counted(op);
        return;
    }
    advance(g);
}

static void done_inflate(struct work *w)
{
    struct gunzip *g = CONTAINER_OF(w, struct gunzip, work);
    read_op_arrived(g->op, 0, stepped);
}

/* Makes sure that there is input (or that there is none left).  DFS_EAGAIN: the engine brings it. */
static int feed(struct gunzip *g)
{
    struct read_op *op = g->op;
    uint64_t all = op->nr.needle.data_bytes;
    if (g->in.n > 0 || g->in_pos == all)
        return 0;
    if (op->nr.in_memory) {
        g->in = op->nr.data;
        g->in_pos = all;
        return 0;
    }
    if (g->in_buf == NULL && (g->in_buf = malloc(GUNZIP_IN_BYTES)) == NULL)
        return DFS_ENOMEM;
    uint64_t want = all - g->in_pos < GUNZIP_IN_BYTES ? all - g->in_pos : GUNZIP_IN_BYTES;
    struct http_piece piece;
    int rc = read_stored_piece(op, g->in_pos, want, all, &piece);
    if (rc != 0)
        return rc;
    memcpy(g->in_buf, piece.mem.p, piece.mem.n);
    g->in = bytes_of(g->in_buf, piece.mem.n);
    g->in_pos += piece.mem.n;
    return 0;
}

/* A failure of the piece is returned again by feed(), unless a peer can make up for it. */
static void resume_feed(struct read_op *op, int)
{
    advance(op->gz);
}

static int submit(struct gunzip *g)
{
    struct read_op *op = g->op;
    if (op->l->data->inflaters == NULL) /* the server is being freed */
        return DFS_ECANCELLED;
    op->pending = true;
    read_op_hold(op);
    g->work = (struct work){.loop = op->l->loop, .run = run_inflate, .done = done_inflate};
    work_submit(op->l->data->inflaters, &g->work);
    return 0;
}

/* While counting. */
static void advance(struct gunzip *g)
{
    struct read_op *op = g->op;
    int rc = feed(g);
    if (rc == DFS_EAGAIN) {
        op->pending = true;
        op->after_read = resume_feed;
        read_op_hold(op);
        return;
    }
    if (rc == 0)
        rc = submit(g);
    if (rc == 0)
        return;
    end_count(g, 0, 0); /* damage to the stored bytes may be repaired, so it is not remembered */
    fail(op, rc);
}

/* Finds out how long the text is, and answers. */
static void count(struct read_op *op)
{
    struct gunzip *g = op->gz;
    struct text_length *t = slot_of(op);
    bool ours = t != NULL && slot_is_of(t, op);
    if (ours && t->bytes != 0) {
        answer_text(op, t->bytes);
    } else if (ours && t->rc != 0) {
        fail(op, t->rc);
    } else if (ours && t->counter != NULL) {
        g->next_waiting = t->counter->waiting;
        t->counter->waiting = g;
        op->pending = true;
        read_op_hold(op);
    } else {
        if (t != NULL && t->counter == NULL) {
            const struct needle *n = &op->nr.needle;
            *t = (struct text_length){op->nr.fid.volume_id, n->data_bytes, op->nr.data_crc, n->key, n->append_at_ns, 0, 0, g};
            g->slot = t;
        }
        advance(g);
    }
}

static void count_again(struct read_op *op, int)
{
    count(op);
}

/* The body's source asks: text at `off`, which only ever goes forward, or back to an earlier range. */
static int next_text(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out)
{
    struct gunzip *g = op->gz;
    if (g->rc != 0)
        return g->rc;
    if (off < g->out_pos) {
        int rc = restart(g);
        if (rc != 0)
            return rc;
    }
    if (off < g->out_pos + g->out_n) {
        uint64_t skip = off - g->out_pos, have = g->out_n - skip;
        out->mem = bytes_of(g->out + skip, have < want ? have : want);
        return 0;
    }
    if (g->ended)
        return DFS_ECORRUPT;
    g->out_pos += g->out_n;
    g->out_n = 0;
    int rc = feed(g);
    if (rc == DFS_EAGAIN)
        op->pending = true;
    if (rc == 0)
        rc = submit(g);
    return rc != 0 ? rc : DFS_EAGAIN;
}

static int fetch_text(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out)
{
    return answer_share_note(&op->gz->share, next_text(op, off, want, out));
}

/* Little enough for the loop?  What the data says of its length is only a guess: the buffer's bound holds.  False: it was not, or
 * is no sound gzip, which the long way finds out as well. */
static bool answer_little(struct read_op *op)
{
    struct vs_loop *l = op->l;
    struct bytes data = op->nr.data;
    struct gzip_inflate *z;
    size_t n;
    if (!op->nr.in_memory || data.n > GUNZIP_INLINE_IN || data.n < 18)
        return false;
    const unsigned char *t = (const unsigned char *)data.p + data.n - 4;
    uint32_t claim = t[0] | (uint32_t)t[1] << 8 | (uint32_t)t[2] << 16 | (uint32_t)t[3] << 24;
    if (claim > READ_TEXT_BYTES || (l->text == NULL && (l->text = malloc(READ_TEXT_BYTES + 1)) == NULL))
        return false;
    if (gzip_inflate_new(l->data->node->o.file_limit_bytes, &z) != 0)
        return false;
    int rc = gzip_inflate_step(z, &data, true, l->text, READ_TEXT_BYTES + 1, &n);
    gzip_inflate_free(z);
    if (rc != 1)
        return false;
    read_set_data(op, bytes_of(l->text, n));
    read_response(op, n, false);
    return true;
}

void gunzip_answer(struct read_op *op)
{
    struct http_req *r = op->r;
    if (op->nr.in_memory && !gzip_looks_like(op->nr.data)) { /* the flag lies: as it is */
        read_response(op, op->nr.needle.data_bytes, false);
        return;
    }
    if (answer_little(op))
        return;
    struct gunzip *g = calloc(1, sizeof *g);
    if (g == NULL) {
        read_op_release(op);
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    op->gz = g;
    g->op = op;
    g->limit = op->l->data->node->o.file_limit_bytes;
    g->counting = true;
    uint64_t held = op->nr.in_memory ? op->nr.data.n : GUNZIP_IN_BYTES;
    int rc = answer_share_take(&g->share, op->l, r, GUNZIP_STATE_BYTES + GUNZIP_OUT_BYTES + held);
    if (rc != 0) {
        read_op_release(op);
        answer_share_reply_full(r);
        return;
    }
    g->out = malloc(GUNZIP_OUT_BYTES);
    rc = g->out == NULL ? DFS_ENOMEM : read_keep_data(op); /* of a read that came at once it is only there for this step */
    if (rc == 0)
        rc = restart(g);
    if (rc != 0)
        fail(op, rc);
    else
        count(op);
}
