/* Replies on their way out: one call for head and body, sock_send_file() for file pieces, a copy only of small replies and of what
 * the socket did not take. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_conn.h"

/* Copying so much costs less than the vector of a sendmsg() does. */
#define JOIN_BYTES_MAX 4096u
/* The end of a body that does not wait for another turn. */
#define SMALL_REST_BYTES 4096u
#define SOURCE_WHY_MAX 128u

/* What one attempt to send came to. */
enum sent {
    SENT_ALL,
    SENT_PART,
    SENT_FAILED,
};

static enum sent fail(struct http_conn *c)
{
    conn_kill(c, true);
    return SENT_FAILED;
}

static void count_sent(struct http_exchange *x, size_t n)
{
    x->req.sent_bytes += n;
    x->out.started |= n > 0;
}

/* Sends the pieces from `*done` on; *done moves. */
static enum sent send_pieces(struct http_conn *c, struct http_exchange *x, const struct bytes *pieces, uint32_t count,
                             size_t total, size_t *done, bool more)
{
    while (*done < total) {
        struct iovec iov[REPLY_PIECES_MAX + 1];
        size_t skip = *done;
        uint32_t n = 0;
        for (uint32_t i = 0; i < count; i++) {
            if (skip >= pieces[i].n) {
                skip -= pieces[i].n;
                continue;
            }
            iov[n++] = (struct iovec){(char *)pieces[i].p + skip, pieces[i].n - skip};
            skip = 0;
        }
        ssize_t put = sock_sendv(&c->sock, iov, n, more);
        if (put == -1 && errno == EAGAIN)
            return SENT_PART;
        if (put == -1)
            return fail(c);
        *done += (size_t)put;
        count_sent(x, (size_t)put);
    }
    return SENT_ALL;
}

/* ---- replies from memory ---- */

static void keep_rest(struct http_conn *c, struct exchange_out *o, const struct bytes *pieces, uint32_t count,
                      size_t total, size_t done)
{
    o->rest = malloc(total - done);
    if (o->rest == NULL) {
        conn_kill(c, true);
        return;
    }
    size_t skip = done;
    for (uint32_t i = 0; i < count; i++) {
        size_t from = skip < pieces[i].n ? skip : pieces[i].n;
        skip -= from;
        if (pieces[i].n > from)
            memcpy(o->rest + o->rest_len, pieces[i].p + from, pieces[i].n - from);
        o->rest_len += pieces[i].n - from;
    }
}

static struct bytes join(char *out, const struct bytes *pieces, uint32_t count)
{
    size_t n = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (pieces[i].n > 0)
            memcpy(out + n, pieces[i].p, pieces[i].n);
        n += pieces[i].n;
    }
    return bytes_of(out, n);
}

void out_send(struct http_conn *c, struct http_exchange *x, const struct bytes *pieces, uint32_t count)
{
    struct exchange_out *o = &x->out;
    struct bytes all[REPLY_PIECES_MAX + 1];
    char joined[JOIN_BYTES_MAX];
    size_t total = o->text_len, done = 0;
    all[0] = bytes_of(o->text, o->text_len);
    for (uint32_t i = 0; i < count; i++) {
        all[i + 1] = pieces[i];
        total += pieces[i].n;
    }
    count++;
    if (count > 1 && total <= sizeof joined) {
        all[0] = join(joined, all, count);
        count = 1;
    }
    switch (send_pieces(c, x, all, count, total, &done, false)) {
    case SENT_ALL:
        o->sent = true;
        break;
    case SENT_PART:
        keep_rest(c, o, all, count, total, done);
        break;
    case SENT_FAILED:
        break;
    }
}

static enum flush flush_rest(struct http_conn *c, struct http_exchange *x)
{
    struct exchange_out *o = &x->out;
    struct bytes rest = bytes_of(o->rest, o->rest_len);
    switch (send_pieces(c, x, &rest, 1, o->rest_len, &o->rest_off, false)) {
    case SENT_ALL:
        free(o->rest);
        o->rest = NULL;
        return FLUSH_DONE;
    case SENT_PART:
        return FLUSH_WAIT;
    case SENT_FAILED:
        break;
    }
    return FLUSH_FAILED;
}

/* ---- replies from a source ---- */

static void free_source(struct exchange_out *o)
{
    if (o->source == NULL)
        return;
    o->source->free(o->source);
    o->source = NULL;
}

/* The line before a chunk, and before it the end of the chunk before.  For the first chunk it goes behind the unsent head;
 * later it has the text's place to itself. */
static void frame_chunk(struct exchange_out *o, unsigned long long n)
{
    if (o->text_off == o->text_len)
        o->text_off = o->text_len = 0;
    CHECK(o->text_cap - o->text_len >= CHUNK_FRAME_MAX); /* http_reply_source() has seen to it */
    int len = snprintf(o->text + o->text_len, CHUNK_FRAME_MAX, "%s%llx\r\n%s", o->framed ? "\r\n" : "", n,
                       n == 0 ? "\r\n" : "");
    o->text_len += (uint32_t)len;
    o->framed = true;
}

/* The body is over, or cannot go on. */
static enum flush end_source(struct http_conn *c, struct exchange_out *o, int rc)
{
    bool whole = rc == 1 && (o->source_left == 0 || o->source_left == HTTP_LENGTH_UNKNOWN);
    free_source(o);
    o->source_phase = SOURCE_ENDED;
    if (!whole) {
        conn_kill(c, true);
        return FLUSH_FAILED;
    }
    if (o->end == END_BY_LAST_CHUNK)
        frame_chunk(o, 0);
    return FLUSH_DONE;
}

/* Asks for the next piece: FLUSH_DONE when there is one or the end is reached. */
static enum flush next_piece(struct http_conn *c, struct http_exchange *x)
{
    struct exchange_out *o = &x->out;
    CHECK(o->source != NULL);
    o->source_phase = SOURCE_ASKED;
    int rc = o->source->next(o->source, &o->piece);
    if (x->req.dead)
        return FLUSH_FAILED;
    if (rc == DFS_EAGAIN) {
        if (o->source_phase == SOURCE_READY)
            return FLUSH_YIELD;
        o->source_phase = SOURCE_WAITS;
        return FLUSH_WAIT;
    }
    if (rc != 0 && rc != 1 && !o->started) {
        char why[SOURCE_WHY_MAX];
        snprintf(why, sizeof why, "%s", o->source->why != NULL ? o->source->why : dfs_err_text(rc));
        free_source(o);
        reply_restart(x, rc, why);
        return FLUSH_YIELD;
    }
    if (rc != 0)
        return end_source(c, o, rc);
    uint64_t n = http_piece_bytes(&o->piece);
    if (n == 0)
        return FLUSH_YIELD; /* an empty chunk would be the last one */
    if (o->source_left != HTTP_LENGTH_UNKNOWN) {
        if (n > o->source_left)
            return end_source(c, o, DFS_EINVAL); /* more than was announced would be taken for the next reply */
        o->source_left -= n;
    }
    o->has_piece = true;
    if (o->end == END_BY_LAST_CHUNK)
        frame_chunk(o, n);
    return FLUSH_DONE;
}

/* Head or framing text and, when it is in memory, the piece. */
static enum sent send_memory(struct http_conn *c, struct http_exchange *x, size_t *budget)
{
    struct exchange_out *o = &x->out;
    bool file = o->has_piece && o->piece.is_file && o->piece.bytes > 0;
    struct bytes all[2] = {bytes_of(o->text + o->text_off, o->text_len - o->text_off), BYTES_NONE};
    if (o->has_piece && !o->piece.is_file)
        all[1] = o->piece.mem;
    size_t total = all[0].n + all[1].n, done = 0;
    if (total == 0)
        return SENT_ALL;
    enum sent s = send_pieces(c, x, all, 2, total, &done, file);
    size_t text = done < all[0].n ? done : all[0].n;
    o->text_off += (uint32_t)text;
    if (o->has_piece && !o->piece.is_file) {
        o->piece.mem.p += done - text;
        o->piece.mem.n -= done - text;
    }
    *budget -= done < *budget ? done : *budget;
    return s;
}

/* What is left of a piece is its source's again, where it wants it. */
static void give_back(struct exchange_out *o, int err)
{
    struct http_source *s = o->source;
    uint64_t left = http_piece_bytes(&o->piece);

    if (s == NULL || s->unsent == NULL || (err == 0 && o->end == END_BY_LAST_CHUNK)) /* a chunk's length has been said */
        return;
    if (o->source_left != HTTP_LENGTH_UNKNOWN)
        o->source_left += left;
    o->has_piece = false;
    s->unsent(s, left, err);
}

static enum sent send_file(struct http_conn *c, struct http_exchange *x, size_t *budget)
{
    struct http_piece *p = &x->out.piece;
    while (p->bytes > 0 && *budget > 0) {
        size_t want = p->bytes < SENDFILE_BYTES_MAX ? (size_t)p->bytes : SENDFILE_BYTES_MAX;
        ssize_t n = sock_send_file(&c->sock, p->fd, p->file_pos, want);
        if (n == -1 && errno == EAGAIN) {
            give_back(&x->out, 0);
            return SENT_PART;
        }
        if (n == -1)
            give_back(&x->out, errno);
        if (n <= 0)
            return fail(c); /* 0: the file is shorter than it should be, and the reply with it */
        p->file_pos += (uint64_t)n;
        p->bytes -= (uint64_t)n;
        count_sent(x, (size_t)n);
        *budget -= (size_t)n < *budget ? (size_t)n : *budget;
    }
    return p->bytes == 0 ? SENT_ALL : SENT_PART;
}

static void set_cork(struct http_conn *c, struct exchange_out *o, bool on)
{
    if (o->corked != on)
        sock_cork(&c->sock, on);
    o->corked = on;
}

/* The pieces of a file follow each other at once, and without a cork each would end in a small packet. */
static bool wants_cork(const struct http_conn *c, const struct exchange_out *o)
{
    if (!o->has_piece || o->source_left == 0 || c->sock.layer != NULL)
        return false;
    return o->piece.is_file || o->source->unsent != NULL;
}

static enum flush flush_source(struct http_conn *c, struct http_exchange *x)
{
    struct exchange_out *o = &x->out;
    size_t budget = c->sock.layer != NULL ? SENDFILE_BYTES_MAX : SEND_BYTES_MAX; /* encrypting takes its time */
    for (;;) {
        if (!o->has_piece && o->source_phase != SOURCE_ENDED) {
            enum flush f = next_piece(c, x);
            if (f != FLUSH_DONE)
                return f;
        }
        if (wants_cork(c, o))
            set_cork(c, o, true);
        enum sent s = send_memory(c, x, &budget);
        if (s == SENT_ALL && o->has_piece && o->piece.is_file)
            s = send_file(c, x, &budget);
        else if (s == SENT_PART && o->has_piece)
            give_back(o, 0);
        if (s == SENT_FAILED)
            return FLUSH_FAILED;
        if (s == SENT_PART) {
            o->awaits_room = budget > 0;
            return o->awaits_room ? FLUSH_WAIT : FLUSH_YIELD;
        }
        if (o->source_phase == SOURCE_ENDED)
            return FLUSH_DONE;
        o->has_piece = false;
        if (o->source_left <= SMALL_REST_BYTES)
            budget += (size_t)o->source_left;
        else if (budget == 0)
            return FLUSH_YIELD;
    }
}

enum flush out_flush(struct http_conn *c, struct http_exchange *x)
{
    struct exchange_out *o = &x->out;
    if (o->source_phase == SOURCE_WAITS || o->awaits_room)
        return FLUSH_WAIT;
    if (o->source != NULL && conn_needs_turn(c, o->source_left)) {
        sock_wait_send(&c->sock, false);
        return FLUSH_YIELD;
    }
    enum flush f = o->rest != NULL ? flush_rest(c, x) : flush_source(c, x);
    if (f != FLUSH_FAILED && (o->source == NULL || o->source_phase == SOURCE_WAITS)) /* nothing follows at once */
        set_cork(c, o, false);
    return f;
}

void http_source_ready(struct http_req *r)
{
    struct exchange_out *o = &exchange_of(r)->out;
    if (o->source_phase != SOURCE_ENDED)
        o->source_phase = SOURCE_READY;
    conn_run(r->conn);
}

void out_release(struct http_exchange *x)
{
    struct exchange_out *o = &x->out;
    free_source(o);
    free(o->rest);
    o->rest = NULL;
    if (o->text != x->text_inline)
        free(o->text);
    o->text = NULL;
}
