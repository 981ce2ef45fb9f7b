/* Responds with a scaled image (image_response.h). A request waits for a *slot*, the right to hold an image, and fetches the stored
 * image. It then waits for a *grant*, the memory for the worker process that scales it, and responds with the worker's result. A
 * *share* is a reservation of the server's memory for responses. */
#include "volume/read/image_response.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/read/answer_share.h"
#include "volume/read/image_scale.h"
#include "volume/read/relay.h"

#define GRANT_MAX (1u << 30) /* the largest grant; enough to decode IMAGE_PIXELS_MAX in any format */

struct image_read {
    struct read_op *op;
    struct in_flight_waiter waiter;
    bool counted; /* the request holds a slot */
    struct answer_share share;
    struct in_flight_waiter memory_waiter;
    uint64_t grant_bytes;       /* the size of the grant */
    bool granted;               /* the grant is counted in data_path.image_memory */
    struct answer_share excess; /* the part of the grant above IMAGE_WORKERS_BYTES */
    struct relay relay;
    struct image_params wanted;
    enum image_format as;
    uint64_t length;    /* for read_response(), if the image is served unchanged */
    bool gzip_encoding; /* also for read_response() */
    int fd;             /* an in-memory file with the bytes of the image received so far; -1: none */
    uint64_t want, got; /* expected and received bytes, after decompression */
    int rejection;      /* why the image is not fetched or examined, such as DFS_ETOOBIG or DFS_EBUSY; or 0 */
    bool busy;          /* the request is waiting in a queue, or has work on the thread pool */
    struct work work;
    enum image_verdict verdict;
    const char *unscaled; /* why the image is served as stored although it needs scaling, or NULL */
    char *data;           /* the scaled image */
    size_t data_n;
};

/* ---- the request parameters ---- */
static uint32_t number_of(const struct http_params *p, const char *name)
{
    uint64_t v;
    return http_params_u64(p, name, 0, &v) == 0 && v <= INT32_MAX ? (uint32_t)v : 0;
}

static struct image_params params_of(const struct http_params *p)
{
    struct bytes mode = http_params_get(p, "mode");
    return (struct image_params){
        .width = number_of(p, "width"),
        .height = number_of(p, "height"),
        .mode = bytes_eq(mode, BYTES_LIT("fit"))    ? IMAGE_MODE_FIT
                : bytes_eq(mode, BYTES_LIT("fill")) ? IMAGE_MODE_FILL
                                                    : IMAGE_MODE_DEFAULT,
        .crop = {number_of(p, "crop_x1"), number_of(p, "crop_y1"), number_of(p, "crop_x2"), number_of(p, "crop_y2")},
    };
}

/* Returns the format of the result: that of the file name's extension, or else of the stored media type. */
static enum image_format format_of(const struct read_op *op, struct bytes name)
{
    enum image_format format = image_format_by_ext(op->ext.n > 0 ? op->ext : http_name_ext(name));
    return format != IMAGE_NONE ? format : image_format_by_type(op->nr.needle.mime);
}

bool image_is_wanted(const struct read_op *op, struct bytes name)
{
    if (op->params == NULL || op->image != NULL || op->raw_manifest || format_of(op, name) == IMAGE_NONE)
        return false;
    struct image_params w = params_of(op->params);
    return w.width != 0 || w.height != 0 || w.crop[2] != 0;
}

/* ---- lifecycle ---- */
static void end_grant(struct image_read *g)
{
    answer_share_give(&g->excess);
    if (g->granted)
        in_flight_give(&g->op->l->data->image_memory, g->grant_bytes);
    g->granted = false;
}

static void end_turn(struct image_read *g)
{
    end_grant(g);
    if (g->counted)
        in_flight_give(&g->op->l->data->image_slots, 1);
    g->counted = false;
}

void image_read_free(struct image_read *g)
{
    end_turn(g);
    relay_release(&g->relay);
    if (g->fd != -1)
        image_file_close(g->fd);
    answer_share_give(&g->share);
    free(g->data);
    free(g);
}

bool image_read_stop(struct image_read *g)
{
    relay_release(&g->relay);
    return !g->busy;
}

/* ---- the response ---- */
static int fetch_scaled(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out)
{
    out->mem = bytes_of(op->image->data + off, want);
    return answer_share_note(&op->image->share, 0);
}

static void reject(struct read_op *op, int status, const char *reason, const char *text)
{
    struct http_req *r = op->r;
    read_op_release(op);
    vs_reply_refused(r, status, reason, "%s", text);
}

static void reject_unread(struct read_op *op, int rc)
{
    if (rc == DFS_EBUSY)
        reject(op, 503, "memory", "not enough memory to scale this image now");
    else
        reject(op, 503, "unavailable", "this image cannot be read now");
}

/* Responds with the stored image, unscaled. As in SeaweedFS, a failure to scale is no error, because a web page can still show
 * the stored image. */
static void respond_stored(struct read_op *op, const char *why)
{
    struct image_read *g = op->image;
    g->unscaled = why;
    answer_share_give(&g->share);
    read_response(op, g->length, g->gzip_encoding);
}

const char *image_unscaled(const struct image_read *g)
{
    return g->unscaled;
}

static void tell_of_library(void)
{
    static atomic_bool told;
    if (!atomic_exchange(&told, true))
        log_warning("images are served unscaled because libgd.so.3 is not installed");
}

static void respond_scaled(struct read_op *op)
{
    struct image_read *g = op->image;
    answer_share_give(&g->share); /* exchange the share for the stored image for one for the result */
    if (answer_share_take(&g->share, op->l, op->r, g->data_n) != 0) {
        reject_unread(op, DFS_EBUSY);
        return;
    }
    op->nr.needle.flags &= (uint8_t)~NEEDLE_COMPRESSED;
    op->nr.needle.mime = image_format_type(g->as);
    op->fetch = fetch_scaled;
    read_response(op, g->data_n, false);
}

static void response_verdict(struct read_op *op)
{
    struct image_read *g = op->image;
    image_file_close(g->fd);
    g->fd = -1;
    end_turn(g);
    switch (g->verdict) {
    case IMAGE_DONE:
        respond_scaled(op);
        return;
    case IMAGE_KEEP:
        respond_stored(op, NULL);
        return;
    case IMAGE_TOO_LARGE:
    case IMAGE_NO_MEMORY:
        respond_stored(op, "pixels");
        return;
    case IMAGE_NO_LIBRARY:
        tell_of_library();
        break;
    case IMAGE_BROKEN:
    case IMAGE_FAILED:
        break;
    }
    respond_stored(op, "image");
}

/* ---- the worker and its memory ---- */
static void ask_for_memory(struct read_op *op);

static void await(struct image_read *g)
{
    g->busy = g->op->pending = true;
    read_op_hold(g->op);
}

static void submit(struct image_read *g, void (*run)(struct work *w), void (*done)(struct work *w))
{
    struct read_op *op = g->op;
    if (op->l->data->images == NULL) { /* the server is being freed */
        reject_unread(op, DFS_ECANCELLED);
        return;
    }
    await(g);
    /* Mark all work as privileged, because the pool keeps one thread in reserve for such work, which would otherwise stay idle. */
    g->work = (struct work){.loop = op->l->loop, .privileged = true, .run = run, .done = done};
    work_submit(op->l->data->images, &g->work);
}

/* Returns the largest possible grant: the workers' own memory, and the memory for responses except for an eighth and g's share. */
static uint64_t grant_max(const struct image_read *g)
{
    uint64_t pool_bytes = g->op->l->data->node->o.pool_bytes, kept = pool_bytes / 8 + g->share.bytes;
    return min_u64(IMAGE_WORKERS_BYTES + pool_bytes - min_u64(pool_bytes, kept), GRANT_MAX);
}

static void scaled(struct read_op *op, int)
{
    struct image_read *g = op->image;
    g->busy = false;
    end_grant(g);
    if (g->verdict != IMAGE_NO_MEMORY || g->grant_bytes == grant_max(g)) {
        response_verdict(op);
        return;
    }
    g->grant_bytes = min_u64(2 * g->grant_bytes, grant_max(g)); /* the worker ran out of memory, so retry with more */
    ask_for_memory(op);
}

static void run_scale(struct work *w)
{
    struct image_read *g = CONTAINER_OF(w, struct image_read, work);
    bool stopping = atomic_load(&g->op->l->data->node->stopping);
    g->verdict = stopping ? IMAGE_FAILED : image_scale(g->fd, g->as, &g->wanted, (uint32_t)g->grant_bytes, &g->data, &g->data_n);
}

static void done_scale(struct work *w)
{
    read_op_arrived(CONTAINER_OF(w, struct image_read, work)->op, 0, scaled);
}

static void start_worker(struct read_op *op, int rc)
{
    struct image_read *g = op->image;
    if (rc == 0 && g->busy && http_req_is_lost(op->r)) /* the client left while the request was queued */
        rc = DFS_ECANCELLED;
    g->busy = false;
    if (rc == 0 && g->grant_bytes > IMAGE_WORKERS_BYTES)
        rc = answer_share_take(&g->excess, op->l, op->r, g->grant_bytes - IMAGE_WORKERS_BYTES);
    if (rc != 0)
        reject_unread(op, rc == DFS_ETIMEOUT ? DFS_EBUSY : rc);
    else
        submit(g, run_scale, done_scale);
}

static void on_memory(struct in_flight_waiter *p, int rc)
{
    struct image_read *g = CONTAINER_OF(p, struct image_read, memory_waiter);
    g->granted = rc == 0;
    read_op_arrived(g->op, rc, start_worker);
}

static void ask_for_memory(struct read_op *op)
{
    struct image_read *g = op->image;
    struct in_flight *f = &op->l->data->image_memory;
    g->memory_waiter = (struct in_flight_waiter){.turn = on_memory};
    g->granted = in_flight_try(f, g->grant_bytes);
    if (g->granted)
        start_worker(op, 0);
    else if (in_flight_wait(f, &g->memory_waiter, op->r, g->grant_bytes) == 0)
        await(g);
    else
        reject_unread(op, DFS_EBUSY);
}

static void estimated(struct read_op *op, int rc)
{
    struct image_read *g = op->image;
    g->busy = false;
    if (rc != 0) {
        reject_unread(op, DFS_EBUSY);
    } else if (g->grant_bytes == 0 || g->grant_bytes == UINT64_MAX) {
        g->verdict = g->grant_bytes == 0 ? IMAGE_KEEP : IMAGE_TOO_LARGE;
        response_verdict(op);
    } else {
        ask_for_memory(op);
    }
}

/* Estimates the worker's memory. This runs on the thread pool, because a JPEG's dimensions may follow megabytes of other
 * segments. */
static void run_estimate(struct work *w)
{
    struct image_read *g = CONTAINER_OF(w, struct image_read, work);
    g->rejection = image_file_estimate(g->fd, g->got, g->as, &g->wanted, grant_max(g), &g->grant_bytes);
}

static void done_estimate(struct work *w)
{
    struct image_read *g = CONTAINER_OF(w, struct image_read, work);
    read_op_arrived(g->op, g->rejection, estimated);
}

/* ---- the stored image ---- */
static void collected(struct read_op *op, int rc)
{
    struct image_read *g = op->image;
    relay_release(&g->relay);
    if (g->rejection == DFS_ETOOBIG) {
        end_turn(g);
        respond_stored(op, "size");
        return;
    }
    if (rc != 0) {
        reject_unread(op, g->rejection != 0 ? g->rejection : rc);
        return;
    }
    submit(g, run_estimate, done_estimate);
}

static int collect(struct image_read *g)
{
    struct bytes piece;
    int rc;
    while ((rc = relay_take(&g->relay, &piece)) == 0) {
        g->got += piece.n;
        rc = g->got > g->want ? DFS_EPROTO : image_file_add(g->fd, piece);
        if (rc != 0)
            return rc;
    }
    return rc == 1 ? (g->got == g->want ? 0 : DFS_ESHORT) : rc;
}

static void on_ready(struct relay *y)
{
    struct image_read *g = CONTAINER_OF(y, struct image_read, relay);
    int rc = collect(g);
    if (rc != DFS_EAGAIN)
        read_op_arrived(g->op, rc, collected);
}

static void on_head(struct relay *y, const struct http_head *head)
{
    struct image_read *g = CONTAINER_OF(y, struct image_read, relay);
    g->op->stale |= http_header_get(head, STALE_HEADER).n > 0; /* the replica may have become stale since the first lookup */
    g->want = head->has_length ? head->content_length : UINT64_MAX;
    if (g->want > IMAGE_BYTES_MAX)
        g->rejection = DFS_ETOOBIG;
    else if (answer_share_take(&g->share, g->op->l, g->op->r, g->want + RELAY_PIECE_BYTES) != 0)
        g->rejection = DFS_EBUSY;
    if (head->status != 200 || g->rejection != 0)
        relay_reject(y);
}

static void on_failed(struct relay *y, int rc)
{
    read_op_arrived(CONTAINER_OF(y, struct image_read, relay)->op, rc != 0 ? rc : DFS_EUNAVAILABLE, collected);
}

/* Requests the stored image from this server's own address. Returns DFS_EAGAIN while the image is being fetched. */
static int ask(struct image_read *g)
{
    struct read_op *op = g->op;
    char fid[FID_TEXT_MAX], target[FID_TEXT_MAX + 48], key[CLUSTER_KEY_LINE_MAX];
    struct bytes piece;
    fid_format(&op->nr.fid, fid);
    int n = snprintf(target, sizeof target, "/%s?" STALE_PARAMETER "=%d&readDeleted=%d", fid, op->allows_stale,
                     op->nr.read_deleted);
    g->relay.on_head = on_head;
    g->relay.on_failed = on_failed;
    g->relay.on_ready = on_ready;
    int rc = relay_start(&g->relay, op->l->relays, &op->l->data->node->self_addr, bytes_of(target, (size_t)n),
                         bytes_str(read_key_line(op, key)));
    return rc != 0 ? rc : relay_take(&g->relay, &piece);
}

static void fetch(struct image_read *g)
{
    struct read_op *op = g->op;
    int rc = image_file_new(&g->fd);
    if (rc == 0)
        rc = ask(g);
    if (rc != DFS_EAGAIN) {
        reject_unread(op, DFS_EBUSY);
        return;
    }
    op->pending = true;
    read_op_hold(op);
}

/* ---- waiting for a slot ---- */
static void begin(struct read_op *op, int rc)
{
    struct image_read *g = op->image;
    if (rc == 0 && g->busy && http_req_is_lost(op->r)) /* the client left while the request was queued */
        rc = DFS_ECANCELLED;
    g->busy = false;
    if (rc == DFS_ETIMEOUT) {
        reject(op, 503, "unavailable", "too many images are waiting to be scaled; try again");
        return;
    }
    if (rc != 0) {
        reject_unread(op, rc);
        return;
    }
    answer_share_give(&g->share);
    fetch(g);
}

static void on_turn(struct in_flight_waiter *p, int rc)
{
    struct image_read *g = CONTAINER_OF(p, struct image_read, waiter);
    g->counted = rc == 0;
    read_op_arrived(g->op, rc, begin);
}

/* Copies the stored bytes that are already in memory, and takes a share for them, because they may end up being the response. */
static int keep(struct image_read *g)
{
    struct read_op *op = g->op;
    uint64_t bytes = op->nr.in_memory ? op->nr.data.n : 0;
    int rc = answer_share_take(&g->share, op->l, op->r, bytes);
    return rc != 0 ? rc : read_keep_data(op);
}

void image_response(struct read_op *op, struct bytes name, uint64_t length, bool gzip_encoding)
{
    struct in_flight *f = &op->l->data->image_slots;
    struct image_read *g = calloc(1, sizeof *g);
    if (g == NULL) {
        reject_unread(op, DFS_EBUSY);
        return;
    }
    *g = (struct image_read){
        .op = op,
        .waiter.turn = on_turn,
        .fd = -1,
        .length = length,
        .gzip_encoding = gzip_encoding,
        .as = format_of(op, name),
        .wanted = params_of(op->params),
    };
    op->image = g;
    int rc = keep(g);
    if (rc == 0 && in_flight_try(f, 1)) {
        g->counted = true;
        begin(op, 0);
        return;
    }
    if (rc == 0)
        rc = in_flight_wait(f, &g->waiter, op->r, 1);
    if (rc != 0) {
        reject_unread(op, DFS_EBUSY);
        return;
    }
    await(g);
}
