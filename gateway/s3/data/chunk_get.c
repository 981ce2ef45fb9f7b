/* The cluster client waits out outages.  A new operation, for the bytes that are still missing, is needed only after the owner has
 * stalled or the checksum has not matched.  The CRC of the needle is computed here, so that it covers all operations. */
#include "gateway/s3/data/chunk_get.h"

#include "gateway/fs/base/format.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define WINDOW_BYTES_MAX (512u << 10)
#define WINDOW_BYTES (256u << 10)
#define WINDOW_BYTES_MIN (80u << 10) /* a frame and ROOM_BYTES_MIN */
#define ROOM_BYTES_MIN 8192u         /* with less room in the window, the read pauses */
#define COPIED_BYTES_MAX (64u << 10) /* copying so much costs less than receiving it apart from the headers */
#define PAUSE_MAX_MS 10000u          /* then the connection is closed, so that a stalled client holds nothing at a volume server */
#define TIGHT_PAUSE_MAX_MS 500u      /* the same while so many reads are under way that their share of memory is used up */
#define TURN_PAUSES_MS 20u           /* in all; then the client sets the pace, and the read goes on without its turn */
#define MISMATCHES_MAX 2u
#define HOLE_PIECE_BYTES (64u << 10)

static void read_rest(struct chunk_get *g);
static int open_local_blocks(struct chunk_get *g, struct bytes *piece);

static uint32_t room(const struct chunk_get *g)
{
    return g->window.bytes - g->filled;
}

static bool is_full(const struct chunk_get *g)
{
    return room(g) < ROOM_BYTES_MIN && room(g) < g->to - g->at;
}

/* The owner may end the read in here. */
static void notify(struct chunk_get *g)
{
    if (!g->is_awaited)
        return;
    g->is_awaited = false;
    g->ready(g->arg);
}

static void record_failure(struct chunk_get *g, int rc, const char *why)
{
    static struct log_gate gate;
    char fid[FID_TEXT_MAX];
    uint64_t more;
    bool may_have_moved = rc == DFS_ENOTFOUND && g->form == CHUNK_BLOCKS; /* the owner finds out */

    fid_format(&g->fid, fid);
    if (!may_have_moved && log_every(&gate, TROUBLE_LOG_MS, &more))
        log_at(rc == DFS_ECORRUPT || rc == DFS_ENOTFOUND ? LOG_ERROR : LOG_WARNING, "cannot read the S3 chunk %s: %s", fid, why);
    g->rc = rc;
    s3_turn_cancel(&g->data->reads, &g->turn);
    object_cancel(&g->op);
}

static void fail(struct chunk_get *g, int rc, const char *why)
{
    record_failure(g, rc, why);
    notify(g);
}

/* ---- receiving ---- */

static int on_head(struct object_op *op, const struct http_head *)
{
    struct chunk_get *g = op->req.arg;

    if (op->size_bytes != g->needle_bytes)
        return DFS_ECORRUPT;
    /* The blocks of a file have checksums.  That of the needle helps only while a mismatch can still be read again. */
    if (g->at == 0 && g->to == g->needle_bytes && (g->form != CHUNK_BLOCKS || g->to <= g->window.bytes))
        g->has_promise = http_etag_crc(bytes_str(op->etag), &g->promised_crc);
    return 0;
}

static size_t offer_room(struct object_op *op, void **p)
{
    struct chunk_get *g = op->req.arg;

    *p = g->window.buffer + g->filled;
    return g->to - g->at <= min_u64(room(g), COPIED_BYTES_MAX) ? 0 : room(g);
}

static void time_pause(struct chunk_get *g)
{
    g->pause_began_ms = loop_now_ms(g->stall.loop);
    if (g->paused_ms >= TURN_PAUSES_MS)
        s3_turn_done(&g->data->reads, &g->turn);
    if (s3_turn_is_running(&g->turn))
        loop_timer_set(&g->stall, TURN_PAUSES_MS - g->paused_ms);
    else
        loop_timer_set(&g->stall, g->window.share == SHARE_NONE ? TIGHT_PAUSE_MAX_MS : PAUSE_MAX_MS);
}

static void on_long_pause(struct chunk_get *g)
{
    if (s3_turn_is_running(&g->turn)) {
        s3_turn_done(&g->data->reads, &g->turn);
        time_pause(g);
    } else {
        object_cancel(&g->op);
    }
}

static int on_bytes(struct object_op *op, uint64_t, struct bytes in)
{
    struct chunk_get *g = op->req.arg;
    char *place = g->window.buffer + g->filled;
    bool overflows = in.n > room(g); /* they were received elsewhere: behind very long headers, or from the next replica */

    in.n = min_u64(in.n, room(g));
    if (in.p != place)
        memmove(place, in.p, in.n);
    if (g->has_promise)
        g->crc = crc32c(g->crc, place, in.n);
    g->filled += (uint32_t)in.n;
    g->at += (uint32_t)in.n;
    if (overflows)
        object_cancel(op);

    /* The first bytes are kept back until the window is full, so a small chunk is verified before any of it is used. */
    bool pauses = g->is_paused = is_full(g);
    if (g->at == g->to)
        s3_turn_done(&g->data->reads, &g->turn);
    if (pauses)
        time_pause(g);
    if (g->at < g->to && (pauses || g->has_handed)) {
        g->released = g->filled;
        notify(g);
    }
    return pauses ? DFS_EAGAIN : 0;
}

static void on_all_received(struct chunk_get *g)
{
    if (!g->has_promise || g->crc == g->promised_crc) {
        g->released = g->filled;
        notify(g);
    } else if (!g->has_handed && ++g->mismatches <= MISMATCHES_MAX) {
        g->at = g->from;
        g->crc = g->released = g->filled = 0;
        read_rest(g);
    } else {
        fail(g, DFS_ECORRUPT, "the received bytes do not match the checksum that the volume server has stored");
    }
}

static void on_read(struct object_op *op, int rc)
{
    struct chunk_get *g = op->req.arg;

    if (rc == DFS_ECANCELLED)
        return;
    if (g->at == g->to) {
        on_all_received(g);
    } else if (!g->is_unverified || (op->got_bytes == 0 && rc != DFS_ECORRUPT)) {
        fail(g, rc, op->error);
    } else { /* such a response has no ETag, so the client cannot resume it */
        g->is_unverified = rc != DFS_ECORRUPT;
        if (!g->is_paused)
            read_rest(g);
    }
}

/* A volume server keeps an unverified range in memory until it is sent, so a slow client must not make it hold more than a window.
 */
static uint32_t bytes_to_request(const struct chunk_get *g)
{
    return g->is_unverified ? (uint32_t)min_u64(g->to - g->at, room(g)) : g->to - g->at;
}

static void read_rest(struct chunk_get *g)
{
    bool is_whole = g->at == 0 && g->to == g->needle_bytes;

    g->op.req = (struct object_request){
        .kind = OBJECT_READ,
        .fid = g->fid,
        .tenant = g->request->tenant,
        .is_of_gateway = true,
        .is_content = true,
        .query = g->is_unverified ? BYTES_LIT("?verify=false") : BYTES_NONE,
        .offset = g->at,
        .length = is_whole ? 0 : bytes_to_request(g),
        .resume = OBJECT_RESUME_ONLY,
        .retry = {.is_persistent = true, .fails_if_denied = true, .bytes = g->needle_bytes, .patience_ms = S3_OUTAGE_MS},
        .unchecked = true,
        .head = on_head,
        .room = offer_room,
        .take = on_bytes,
        .done = on_read,
        .arg = g,
    };
    CHECK(object_start(g->data->gateway->objects, &g->op) == 0);
}

static void on_stall(void *arg)
{
    struct chunk_get *g = arg;

    if (g->is_local)
        local_get_end(&g->local);
    else if (g->is_paused)
        on_long_pause(g);
}

static void start_receiving(struct chunk_get *g)
{
    struct chunk_memory *m = &g->data->memory;
    bool is_tight = !chunk_memory_has_room(m, SHARE_READ, WINDOW_BYTES);
    uint32_t most = is_tight ? WINDOW_BYTES_MIN : chunk_memory_is_ample(m, SHARE_READ) ? WINDOW_BYTES_MAX : WINDOW_BYTES;

    g->window.share = is_tight ? SHARE_NONE : SHARE_READ;
    g->window.bytes = (uint32_t)min_u64(g->to - g->at, most);
    g->rc = memory_lease_start(m, &g->window);
    if (g->rc == 0)
        read_rest(g);
}

static void on_turn(struct s3_turn *turn)
{
    struct chunk_get *g = CONTAINER_OF(turn, struct chunk_get, turn);

    start_receiving(g);
    if (g->rc != 0)
        notify(g);
}

static void receive_in_turn(struct chunk_get *g)
{
    g->paused_ms = 0;
    g->turn.request = g->request;
    g->turn.granted = on_turn;
    if (s3_turn_take(&g->data->reads, &g->turn, g->to - g->at))
        start_receiving(g);
}

/* ---- reading from a file ---- */

/* The room before a local piece, for the beginning of its first block. */
static uint32_t local_margin(const struct chunk_get *g)
{
    return g->form == CHUNK_BLOCKS ? FS_STORED_BLOCK_BYTES : 0;
}

/* A chunk that fits into a window is received, because it is then verified before any of it is sent. */
static bool start_local(struct chunk_get *g)
{
    if (g->form == CHUNK_INLINE || g->form == CHUNK_HOLE || g->key != NULL || g->size <= WINDOW_BYTES_MAX)
        return false;
    if (!local_get_start(&g->local, &g->fid, g->needle_bytes, g->from, g->to))
        return false;
    g->window.share = SHARE_NONE;
    g->window.bytes = LOCAL_BUFFER_BYTES;
    if (chunk_memory_is_ample(&g->data->memory, SHARE_READ)) {
        g->window.share = SHARE_READ;
        g->window.bytes = LOCAL_BUFFER_BYTES_MAX;
    }
    g->window.bytes += local_margin(g);
    g->split_block = BYTES_NONE;
    g->rc = memory_lease_start(&g->data->memory, &g->window);
    loop_timer_set(&g->stall, PAUSE_MAX_MS);
    return true;
}

static void continue_by_http(struct chunk_get *g)
{
    const struct local_get *l = &g->local;

    g->is_local = false;
    g->at = l->at - (uint32_t)g->split_block.n;
    if (g->form != CHUNK_BLOCKS) {
        g->offset = g->at;
        g->left = g->to - g->at;
    }
    g->has_handed = g->at != g->from;
    g->has_promise = l->has_crc && g->form != CHUNK_BLOCKS;
    g->crc = l->crc;
    g->promised_crc = l->stored_crc;
    loop_timer_cancel(&g->stall);
    memory_lease_end(&g->data->memory, &g->window);
    receive_in_turn(g);
}

static int next_local_piece(struct chunk_get *g, struct http_piece *out)
{
    *out = (struct http_piece){0};
    if (g->split_block.n != 0)
        g->split_block.p = memmove(g->window.buffer, g->split_block.p, g->split_block.n);
    uint32_t margin = local_margin(g);
    int rc = local_get_next(&g->local, g->window.buffer + margin, g->window.bytes - margin, &out->mem);

    if (rc == DFS_EUNAVAILABLE) {
        continue_by_http(g);
        g->is_awaited = true;
        return g->rc != 0 ? g->rc : DFS_EAGAIN;
    }
    loop_timer_set(&g->stall, PAUSE_MAX_MS);
    return rc == 0 && g->form == CHUNK_BLOCKS ? open_local_blocks(g, &out->mem) : rc;
}

/* ---- the chunks of files ---- */

static enum chunk_form form_of(const S3__Chunk *chunk)
{
    if (chunk->is_hole)
        return CHUNK_HOLE;
    if (chunk->data.len != 0)
        return CHUNK_INLINE;
    return chunk->needle_size != 0 ? CHUNK_BLOCKS : CHUNK_NEEDLE;
}

bool chunk_is_valid(const S3__Chunk *chunk)
{
    if (chunk->size > S3_CHUNK_BYTES || chunk->needle_size > FS_NEEDLE_BYTES)
        return false;
    if (form_of(chunk) == CHUNK_INLINE)
        return chunk->data.len == chunk->size;
    return form_of(chunk) != CHUNK_BLOCKS || (uint64_t)chunk->needle_offset + chunk->size <= chunk->needle_size;
}

/* From here on, the size and the offset are those in the needle's content.  The range grows to whole blocks. */
static void select_blocks(struct chunk_get *g, const S3__Chunk *chunk)
{
    g->size = chunk->needle_size;
    g->offset += chunk->needle_offset;
    uint32_t first = g->offset / FS_BLOCK_BYTES;
    uint32_t last = (g->offset + g->left - 1) / FS_BLOCK_BYTES;

    g->needle_bytes = fs_stored_bytes(g->size);
    g->from = first * FS_STORED_BLOCK_BYTES;
    g->to = (uint32_t)min_u64((uint64_t)(last + 1) * FS_STORED_BLOCK_BYTES, g->needle_bytes);
    g->is_unverified = g->to - g->from < g->needle_bytes; /* so damage elsewhere in the needle does not matter */
}

/* After a damaged block.  The volume server then finds the damage too, turns to another replica, and starts the repair. */
static int read_again_verified(struct chunk_get *g)
{
    object_cancel(&g->op);
    loop_timer_cancel(&g->stall);
    g->at = g->offset / FS_BLOCK_BYTES * FS_STORED_BLOCK_BYTES;
    g->handed = g->released = g->filled = 0;
    g->is_unverified = g->is_paused = false;
    g->is_awaited = true;
    read_rest(g);
    return DFS_EAGAIN;
}

/* The window gets a copy, because the read may outlive the result that has the chunk. */
static void start_inline(struct chunk_get *g, const S3__Chunk *chunk)
{
    g->window.share = SHARE_NONE;
    g->window.bytes = g->left;
    g->rc = memory_lease_start(&g->data->memory, &g->window);
    if (g->rc != 0)
        return;
    memcpy(g->window.buffer, chunk->data.data + g->offset, g->left);
    g->filled = g->left;
    g->released = g->left;
}

static int next_zeros(struct chunk_get *g, struct http_piece *out)
{
    static char zeros[HOLE_PIECE_BYTES]; /* as a constant, it would take room in the program */

    *out = (struct http_piece){.mem = bytes_of(zeros, min_u64(g->left, sizeof zeros))};
    g->left -= (uint32_t)out->mem.n;
    return 0;
}

/* The content of the whole blocks among so many stored bytes, which begin with the block of g->offset. */
static uint32_t content_of_blocks(const struct chunk_get *g, uint32_t stored_bytes)
{
    uint32_t rest = g->size - g->offset / FS_BLOCK_BYTES * FS_BLOCK_BYTES;

    return stored_bytes >= fs_stored_bytes(rest) ? rest : stored_bytes / FS_STORED_BLOCK_BYTES * FS_BLOCK_BYTES;
}

/* Verifies those blocks, and removes their checksums in place.  DFS_EAGAIN: they are being read again. */
static int open_blocks(struct chunk_get *g, char *stored, uint32_t stored_bytes, struct bytes *out)
{
    uint32_t bytes = content_of_blocks(g, stored_bytes);
    uint32_t skipped = g->offset % FS_BLOCK_BYTES;

    if (!fs_blocks_are_intact(stored, bytes, g->fid.key, g->offset / FS_BLOCK_BYTES)) {
        if (g->is_unverified && !g->is_local)
            return read_again_verified(g);
        record_failure(g, DFS_ECORRUPT, "a block does not match its checksum");
        return DFS_ECORRUPT;
    }
    fs_blocks_read(stored, 0, stored, bytes);
    *out = bytes_of(stored + skipped, min_u64(bytes - skipped, g->left));
    return 0;
}

/* A local piece is several blocks long unless it is the last, but its ends are those of the volume server's own blocks. */
static int open_local_blocks(struct chunk_get *g, struct bytes *piece)
{
    char *stored = g->window.buffer + (piece->p - g->window.buffer) - g->split_block.n;
    uint32_t available = (uint32_t)(g->split_block.n + piece->n);
    uint32_t whole = fs_stored_bytes(content_of_blocks(g, available));

    CHECK(whole > 0);
    memmove(stored, g->window.buffer, g->split_block.n);
    g->split_block = bytes_of(stored + whole, available - whole);
    int rc = open_blocks(g, stored, whole, piece);

    if (rc != 0)
        return rc;
    g->offset += (uint32_t)piece->n;
    g->left -= (uint32_t)piece->n;
    return 0;
}

/* ---- the owner's side ---- */

void chunk_get_extend_pause(struct chunk_get *g)
{
    if (g->is_paused && g->window.share != SHARE_NONE && loop_timer_pending(&g->stall) && !s3_turn_is_running(&g->turn))
        loop_timer_set(&g->stall, PAUSE_MAX_MS);
}

bool chunk_get_may_prefetch(const struct s3_data *d)
{
    return d->reads.queue.waiting == 0 && chunk_memory_is_ample(&d->memory, SHARE_READ);
}

void chunk_get_start(struct s3_data *d, struct chunk_get *g, const S3__Chunk *chunk, uint32_t offset, uint32_t length)
{
    CHECK(length > 0 && chunk->size <= S3_CHUNK_BYTES && offset + length <= chunk->size);
    g->data = d;
    g->form = form_of(chunk);
    g->fid = (struct fid){.volume_id = chunk->volume, .cookie = chunk->cookie, .key = chunk->key};
    g->nonce = chunk->nonce;
    g->size = g->needle_bytes = chunk->size;
    g->offset = g->from = offset;
    g->left = length;
    g->to = offset + length;
    g->is_unverified = false;
    if (g->form == CHUNK_BLOCKS) {
        select_blocks(g, chunk);
    } else if (g->key != NULL) {
        g->needle_bytes = cipher_stored_bytes(g->size);
        g->from = offset / FRAME_BYTES * FRAME_STORED_BYTES;
        g->to = (uint32_t)min_u64((uint64_t)((offset + length - 1) / FRAME_BYTES + 1) * FRAME_STORED_BYTES, g->needle_bytes);
    }
    g->at = g->from;
    g->handed = g->released = g->filled = g->crc = g->mismatches = 0;
    g->has_promise = g->has_handed = g->is_paused = g->is_awaited = false;
    loop_timer_init(&g->stall, d->gateway->loop, on_stall, g);
    g->rc = 0;
    g->is_local = start_local(g);
    if (g->form == CHUNK_INLINE)
        start_inline(g, chunk);
    else if (g->form != CHUNK_HOLE && !g->is_local)
        receive_in_turn(g);
}

/* The owner has used all that it has had, so what is left in the window moves to its front. */
static void make_room(struct chunk_get *g)
{
    if (g->window.buffer == NULL) /* the read waits for its turn */
        return;
    memmove(g->window.buffer, g->window.buffer + g->handed, g->filled - g->handed);
    g->released -= g->handed;
    g->filled -= g->handed;
    g->handed = 0;
    if (!g->is_paused)
        return;
    g->is_paused = false;
    g->paused_ms += loop_now_ms(g->stall.loop) - g->pause_began_ms;
    if (g->op.state == OBJECT_IDLE)
        read_rest(g);
    else
        object_resume(&g->op);
}

int chunk_get_next(struct chunk_get *g, struct http_piece *out)
{
    if (g->rc != 0 || g->left == 0)
        return g->rc != 0 ? g->rc : 1;
    if (g->is_local)
        return next_local_piece(g, out);
    if (g->form == CHUNK_HOLE)
        return next_zeros(g, out);

    uint32_t available = g->released - g->handed, frame = g->offset / FRAME_BYTES;
    uint32_t n = g->key != NULL ? cipher_frame_bytes(g->size, frame) : available;
    if (g->form == CHUNK_BLOCKS)
        n = fs_stored_bytes(content_of_blocks(g, available));
    if (n == 0 || available < n) {
        make_room(g);
        g->is_awaited = true;
        return DFS_EAGAIN;
    }
    char *piece = g->window.buffer + g->handed;
    *out = (struct http_piece){.mem = bytes_of(piece, n)};
    if (g->form == CHUNK_BLOCKS) {
        int rc = open_blocks(g, piece, n, &out->mem);

        if (rc != 0)
            return rc;
    } else if (g->key != NULL) {
        int rc = cipher_decrypt_frame(g->key, g->nonce, g->size, frame, piece);
        uint32_t skipped = g->offset % FRAME_BYTES;

        if (rc != 0) {
            record_failure(g, rc, rc == DFS_ECORRUPT ? "an encrypted frame is not authentic" : dfs_err_text(rc));
            return rc;
        }
        out->mem = bytes_of(piece + skipped, min_u64(n - CIPHER_TAG_BYTES - skipped, g->left));
    }
    g->has_handed = true;
    g->handed += n;
    g->offset += (uint32_t)out->mem.n;
    g->left -= (uint32_t)out->mem.n;
    return 0;
}

void chunk_get_end(struct chunk_get *g)
{
    if (g->data == NULL)
        return;
    s3_turn_cancel(&g->data->reads, &g->turn);
    object_cancel(&g->op);
    local_get_end(&g->local);
    loop_timer_release(&g->stall);
    memory_lease_end(&g->data->memory, &g->window);
    g->data = NULL;
}
