/* Keeps the limits, the sizes of buffers, preemption and stalled collections off the main path of an upload. */
#include "gateway/s3/data/chunk_admission.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "gateway/s3/load/limits.h"
#include "needle/check.h"
#include "needle/err.h"

/* The window is the number of chunks that may be under way.  It grows while their writes take between these two times.  Quicker
 * writes keep up with the hashing, and slower ones wait in a queue, which further chunks would only lengthen. */
#define WINDOW_MIN     2u
#define QUICK_WRITE_MS 25u
#define SLOW_WRITE_MS  2500u

#define SMALL_BYTES_MAX (256u << 10) /* of a body in SHARE_SMALL */
#define FIRST_BYTES_MAX (16u << 10)  /* of a buffer outside the pool */
#define SLOW_BYTES_MAX  (512u << 10) /* of a buffer in SHARE_SLOW, while chunks may be short */

/* How long an upload may fill a buffer while others wait. */
#define PAUSE_MS          100u /* without a byte */
#define FIRST_FILL_MS     250u /* its bytes add to that */
#define FILL_BYTES_PER_MS 1024u
#define FILL_MS           2000u
#define LAST_FILL_MS      60000u /* when no further chunk may be short */

#define REVIEW_MS (MEMORY_CLAIM_MS / 2) /* of an upload that waits for a buffer or for a write */

/* The first buffer is never preempted.  So an inline body is never cut into chunks, for which it would have no grants. */
static_assert(FS_INLINE_BYTES <= FIRST_BYTES_MAX, "an inline body fits into the first buffer");

static uint64_t now_ms(const struct upload *u)
{
    return loop_now_ms(u->data->gateway->loop);
}

static void schedule_review(const struct slot *s)
{
    if (s->capacity > FIRST_BYTES_MAX && !loop_timer_pending(&s->upload->review))
        loop_timer_set(&s->upload->review, REVIEW_MS);
}

/* ---- buffers ---- */

/* Whether the part's row has room for the rest of the content if the chunk that is being filled ends now. */
static bool may_be_short(const struct upload *u)
{
    return u->chunk_count + 2 + (u->bytes_max - u->bytes) / S3_CHUNK_BYTES <= S3_PART_CHUNKS_MAX;
}

/* A client that stalls or trickles soon loses a buffer that was sized for a fast one. */
static void set_deadline(struct slot *s)
{
    const struct upload *u = s->upload;
    struct memory_lease *l = &s->buffer->lease;

    if (l->share == SHARE_SLOW) {
        l->deadline_ms = s->granted_ms + (may_be_short(u) ? FILL_MS : LAST_FILL_MS);
        return;
    }
    l->deadline_ms = s->granted_ms + min_u64(FIRST_FILL_MS + s->filled / FILL_BYTES_PER_MS, FILL_MS);
    if (u->source == NULL)
        l->deadline_ms = min_u64(l->deadline_ms, now_ms(u) + PAUSE_MS);
}

/* No thread uses the smaller buffer, because only the last one of an open chunk is hashed. */
static void move_to_larger_buffer(struct slot *s)
{
    struct chunk_buffer *smaller = s->buffer;

    if (s->larger->lease.buffer == NULL) {
        upload_fail(s->upload, S3_SLOW_DOWN);
        return;
    }
    s->buffer = s->larger;
    s->larger = smaller;
    if (s->filled != 0)
        memcpy(s->buffer->lease.buffer, smaller->lease.buffer, s->filled);
    memory_lease_end(&s->upload->data->memory, &smaller->lease);
    upload_set_state(s, SLOT_FILLING);
    s->granted_ms = now_ms(s->upload);
    set_deadline(s);
}

static void on_buffer_granted(struct memory_lease *l)
{
    struct slot *s = CONTAINER_OF(l, struct chunk_buffer, lease)->slot;
    struct s3_request *r = s->upload->request;

    s3_enter(r);
    move_to_larger_buffer(s);
    upload_continue(s->upload);
    s3_leave(r);
}

/* The bytes so far become a short chunk, so that the buffer is free once they are written. */
static void on_preempted(struct memory_lease *l)
{
    struct slot *s = CONTAINER_OF(l, struct chunk_buffer, lease)->slot;
    struct upload *u = s->upload;
    struct s3_request *r = u->request;

    s3_enter(r);
    u->is_slow = true;
    if (may_be_short(u))
        upload_close_chunk(s);
    else
        upload_fail(u, S3_REQUEST_TIMEOUT);
    upload_continue(u);
    s3_leave(r);
}

/* Chooses the next buffer of a chunk, for which so many further bytes have arrived.  Only a client that has filled its first buffer
 * quickly, or has sent SLOW_BYTES_MAX, gets room for the whole chunk while memory is scarce. */
static enum memory_share choose_buffer(const struct slot *s, size_t arrived, uint32_t *room)
{
    const struct upload *u = s->upload;
    uint64_t needed = min_u64(s->filled + arrived, s->capacity), doubled = max_u64(needed, UINT64_C(2) * s->filled);

    *room = s->capacity;
    if (needed <= FIRST_BYTES_MAX) {
        *room = (uint32_t)min_u64(FIRST_BYTES_MAX, s->capacity);
        return SHARE_NONE;
    }
    if (!may_be_short(u) || s3_destination_fails_apart(u->destination))
        return SHARE_SLOW;
    if (!u->is_slow)
        return u->bytes_max <= SMALL_BYTES_MAX ? SHARE_SMALL : SHARE_LARGE;
    if (doubled > SLOW_BYTES_MAX || chunk_memory_is_ample(&u->data->memory, SHARE_LARGE))
        return SHARE_LARGE;
    *room = (uint32_t)min_u64(doubled, s->capacity);
    return SHARE_SLOW;
}

static void request_buffer(struct slot *s, size_t arrived)
{
    struct upload *u = s->upload;
    struct chunk_buffer *b = s->larger;

    if (s->state == SLOT_FREE) {
        s->chunk_index = u->chunk_count;
        s->capacity = (uint32_t)min_u64(u->bytes_max - u->bytes, S3_CHUNK_BYTES);
        s->filled = s->hashed = 0;
        s3_block_sums_init(&s->sums);
    } else if (s->buffer->lease.share == SHARE_NONE) {
        u->is_slow |= now_ms(u) - s->granted_ms >= PAUSE_MS;
    }
    b->lease = (struct memory_lease){.granted = on_buffer_granted, .preempted = on_preempted};
    b->lease.tenant = tenant_id(u->request->tenant);
    b->lease.share = choose_buffer(s, arrived, &b->room);
    b->lease.bytes = s3_destination_needle_bytes(u->destination, b->room);
    upload_set_state(s, SLOT_WAITING);
    schedule_review(s);
    if (memory_lease_start(&u->data->memory, &b->lease) != DFS_EAGAIN)
        move_to_larger_buffer(s);
}

/* ---- filling ---- */

/* Returns a free slot, or NULL for lack of memory. */
static struct slot *obtain_slot(struct upload *u)
{
    for (uint32_t i = 0; i < u->slot_count; i++)
        if (u->slots[i]->state == SLOT_FREE)
            return u->slots[i];
    CHECK(u->slot_count < UPLOAD_WINDOW_MAX);
    struct slot *s = calloc(1, sizeof *s);
    if (s == NULL)
        return NULL;
    s->upload = u;
    s->buffer = &s->buffers[0];
    s->larger = &s->buffers[1];
    s->buffer->slot = s->larger->slot = s;
    u->slots[u->slot_count++] = s;
    return s;
}

bool chunk_admission_is_open(struct upload *u)
{
    uint32_t under_way = 0;

    if (u->is_limited)
        return false;
    if (slot_of_chunk(u, u->chunk_count) != NULL)
        return filling_slot(u) != NULL;
    for (uint32_t i = 0; i < u->slot_count; i++)
        under_way += u->slots[i]->state != SLOT_FREE;
    return under_way < WINDOW_MIN || (under_way < u->window && chunk_memory_is_ample(&u->data->memory, SHARE_LARGE));
}

static void on_within_limits(void *arg)
{
    struct upload *u = arg;

    u->is_limited = false;
    upload_continue(u);
}

/* Returns how many of the bytes that have arrived may be taken now.  An upload that waits for a limit counts as slow, so it gets
 * small buffers, and loses them to others that wait. */
static size_t allowed_bytes(struct upload *u, size_t arrived)
{
    size_t allowed = s3_limits_allow(u->request, arrived, on_within_limits, u);

    u->is_limited = allowed == 0;
    u->is_slow |= u->is_limited;
    return allowed;
}

uint32_t chunk_admit(struct upload *u, size_t arrived, struct slot **out)
{
    while (!u->has_stopped) {
        struct slot *s = filling_slot(u);
        size_t allowed = chunk_admission_is_open(u) ? allowed_bytes(u, arrived) : 0;

        if (allowed == 0)
            break;
        if (s == NULL)
            s = obtain_slot(u);
        if (s == NULL) {
            upload_fail(u, S3_SLOW_DOWN);
        } else if (s->state == SLOT_FREE || s->filled == s->buffer->room) {
            request_buffer(s, allowed);
        } else {
            *out = s;
            return (uint32_t)min_u64(allowed, s->buffer->room - s->filled);
        }
    }
    return 0;
}

void chunk_admission_note_filled(struct slot *s, uint32_t bytes)
{
    struct upload *u = s->upload;

    s3_limits_spend(u->request, bytes);
    set_deadline(s);
    if (s->filled == s->capacity && u->bytes < u->bytes_max) /* the next chunk begins as that of a fast client */
        u->is_slow = false;
}

/* ---- writing ---- */

bool chunk_admit_write(struct slot *s, void (*granted)(struct s3_turn *turn))
{
    struct upload *u = s->upload;

    schedule_review(s);
    s->sent_ms = now_ms(u);
    s->turn = (struct s3_turn){.request = u->request, .granted = granted};
    return s3_destination_fails_apart(u->destination) || s3_turn_take(&u->data->writes, &s->turn, s->filled);
}

void chunk_admission_note_written(struct slot *s)
{
    struct upload *u = s->upload;
    uint64_t write_ms = now_ms(u) - s->sent_ms;

    if (write_ms > QUICK_WRITE_MS && write_ms < SLOW_WRITE_MS)
        u->window = (uint32_t)min_u64(u->window + WINDOW_MIN, UPLOAD_WINDOW_MAX);
    else if (u->window > WINDOW_MIN)
        u->window--;
}

/* ---- stalled collections ---- */

/* The buffers that an upload took before its collection stalled would be kept for S3_OUTAGE_MS.  So it fails early if
 * an upload to a working collection waits for them. */
static void review_waits(void *arg)
{
    struct upload *u = arg;
    struct s3_request *r = u->request;
    struct chunk_memory *memory = &u->data->memory;
    uint32_t hash = u->destination->hash;
    bool is_stalled = s3_destination_is_stalled(u->destination);
    bool must_yield = false;

    for (uint32_t i = 0; i < u->slot_count; i++) {
        const struct slot *s = u->slots[i];

        if (s->state == SLOT_WAITING && !is_stalled && !s3_destination_fails_apart(u->destination))
            chunk_memory_claim(memory, s->larger->lease.share, hash);
        if (s->state == SLOT_WRITING && is_stalled)
            must_yield |= chunk_memory_is_claimed(memory, s->buffer->lease.share, hash);
        if (s->state == SLOT_WAITING || s->state == SLOT_WRITING)
            loop_timer_set(&u->review, REVIEW_MS);
    }
    if (!must_yield)
        return;
    s3_enter(r);
    upload_fail(u, s3_error_of_cause(DFS_EUNAVAILABLE, NULL));
    s3_leave(r);
}

void chunk_admission_init(struct upload *u)
{
    u->window = WINDOW_MIN;
    loop_timer_init(&u->review, u->data->gateway->loop, review_waits, u);
}
