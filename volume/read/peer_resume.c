/* Continues a response whose local record is damaged (peer_resume.h).  It asks the *peers*, the servers of the other current
 * replicas, in turn for the remaining range, and accepts only the version whose beginning the client has got. */
#include "volume/read/peer_resume.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "volume/read/answer_share.h"
#include "volume/read/relay.h"
#include "volume/sets/near_peers.h"
#include "volume/sets/sets_read.h"

#define TARGET_BYTES_MAX  (FID_TEXT_MAX + 128u)
#define HEADERS_BYTES_MAX 128u

struct peer_resume {
    struct read_op *op;
    void (*ready)(struct read_op *op);
    struct answer_share share;
    struct relay relay;
    struct addr peers[SET_MEMBERS_MAX]; /* the peers that have not failed yet; the last of them is being asked */
    uint32_t peer_count;
    uint64_t pos, end;  /* the bytes that the current request has yet to supply */
    struct bytes piece; /* bytes that the peer has sent and the caller has not taken yet, from `pos` on */
    bool is_fetching, is_awaited;
};

static void on_ready(struct relay *y)
{
    struct peer_resume *p = CONTAINER_OF(y, struct peer_resume, relay);

    if (!p->is_awaited)
        return;
    p->is_awaited = false;
    p->ready(p->op);
}

/* Whether the peer's response has the requested range of the same version.  Only the start of the ETag is compared, which is the
 * CRC of the stored data, because a compressed file's tag may have a suffix. */
static bool is_wanted(const struct peer_resume *p, const struct http_head *head)
{
    char text[READ_ETAG_MAX];
    struct bytes own = read_etag(p->op, false, text);
    struct bytes theirs = http_header_get(head, "ETag");

    if (head->status != 206 || !head->has_length || head->content_length != p->end - p->pos)
        return false;
    return theirs.n >= own.n && memcmp(theirs.p, own.p, own.n - 1) == 0;
}

static void on_head(struct relay *y, const struct http_head *head)
{
    struct peer_resume *p = CONTAINER_OF(y, struct peer_resume, relay);

    if (is_wanted(p, head))
        server_metrics_event(&p->op->l->data->metrics, EVENT_REPAIR_READ);
    else
        relay_reject(y);
}

/* Wakes the waiting response after the peer has failed.  Its next call of relay_take() then gets the error. */
static void on_failed(struct relay *y, int)
{
    on_ready(y);
}

static void stop_fetch(struct peer_resume *p)
{
    relay_release(&p->relay);
    p->piece = BYTES_NONE;
    p->is_fetching = false;
}

/* Requests the bytes from `off` to `end` from the current peer.  The request is the server's own, because the client's access token
 * may have expired since it was checked.  A stale peer will do, because the ETag shows that it has the same version. */
static int start_fetch(struct peer_resume *p, uint64_t off, uint64_t end)
{
    const struct needle_read *nr = &p->op->nr;
    char fid[FID_TEXT_MAX], target[TARGET_BYTES_MAX], headers[HEADERS_BYTES_MAX + CLUSTER_KEY_LINE_MAX], key[CLUSTER_KEY_LINE_MAX];

    fid_format(&nr->fid, fid);
    snprintf(target, sizeof target, "/%s?proxied=true&cm=false&" STALE_PARAMETER "=true&" PEER_RESUME_PARAM "=true%s", fid,
             nr->read_deleted ? "&readDeleted=true" : "");
    snprintf(headers, sizeof headers, "Accept-Encoding: gzip\r\nRange: bytes=%" PRIu64 "-%" PRIu64 "\r\n%s", off, end - 1,
             read_key_line(p->op, key));
    p->pos = off;
    p->end = end;
    p->relay.on_head = on_head;
    p->relay.on_failed = on_failed;
    p->relay.on_ready = on_ready;
    int rc = relay_start(&p->relay, p->op->l->relays, &p->peers[p->peer_count - 1], bytes_str(target), bytes_str(headers));

    p->is_fetching = rc == 0;
    return rc;
}

/* Gets the bytes at `off` from the current peer into p->piece.  Returns 0, DFS_EAGAIN, or an error if that peer has failed. */
static int ask_peer(struct peer_resume *p, uint64_t off, uint64_t end)
{
    if (p->is_fetching && (off != p->pos || end != p->end))
        stop_fetch(p);
    int rc = p->is_fetching ? 0 : start_fetch(p, off, end);

    if (rc == 0 && p->piece.n == 0)
        rc = relay_take(&p->relay, &p->piece);
    return rc;
}

static int next_piece(struct peer_resume *p, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out)
{
    for (; p->peer_count > 0; p->peer_count--) {
        int rc = ask_peer(p, off, end);

        p->is_awaited = rc == DFS_EAGAIN;
        if (p->is_awaited)
            return rc;
        if (rc == 0) {
            *out = (struct http_piece){.mem = bytes_of(p->piece.p, min_u64(p->piece.n, want))};
            p->piece = bytes_of(p->piece.p + out->mem.n, p->piece.n - out->mem.n);
            p->pos += out->mem.n;
            return 0;
        }
        stop_fetch(p);
    }
    return DFS_ECORRUPT;
}

int peer_resume_piece(struct peer_resume *p, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out)
{
    int rc = next_piece(p, off, want, end, out);

    return answer_share_note(&p->share, rc);
}

bool peer_resume_start(struct read_op *op, void (*ready)(struct read_op *op))
{
    struct set_view set;
    uint32_t order[SET_MEMBERS_MAX];

    sets_view(op->l->data->sets, op->nr.fid.volume_id, &set);
    if (op->is_resumed || set.full == 0)
        return false;
    struct peer_resume *p = calloc(1, sizeof *p);

    if (p == NULL || answer_share_take(&p->share, op->l, op->r, RELAY_PIECE_BYTES) != 0) {
        free(p);
        return false;
    }
    p->op = op;
    p->ready = ready;
    set_peers_near_first(&set, 0, order);
    for (uint32_t i = set.full; i-- > 0;)
        p->peers[p->peer_count++] = set.peers[order[i]]->at.addr;
    op->resume = p;
    return true;
}

bool peer_resume_is_awaited(const struct peer_resume *p)
{
    return p->is_awaited;
}

void peer_resume_free(struct peer_resume *p)
{
    stop_fetch(p);
    answer_share_give(&p->share);
    free(p);
}
