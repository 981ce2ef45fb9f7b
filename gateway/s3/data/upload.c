/* Cuts the content of a request or of a copy into chunks, and takes each through its stages: fill, hash, encrypt, write.
 * The chunk of a file is spread into blocks instead of being encrypted, and each attempt to write it seals those.
 *
 * Two chunks are under way, or more while the writes wait for a long link and memory is ample.
 * Hashing follows the filling, and runs beside the write unless the chunk is to be changed in place.
 * A chunk may begin in a small buffer, and move to larger ones as its bytes arrive.  It can be preempted while it waits for those,
 * and once filled it needs nothing that another request holds, so waiting for a buffer cannot deadlock.  advance() starts whatever
 * can start, and every event ends in it. */
#include <sodium.h>
#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "gateway/s3/auth/payload.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/data/body_reader.h"
#include "gateway/s3/data/context.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/data/destination.h"
#include "gateway/s3/load/counts.h"
#include "gateway/s3/load/limits.h"
#include "gateway/s3/load/waits.h"
#include "gateway/service/chunk_put.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/s3_chunk.h"
#include "net/sys/loop_check.h"
#include "net/sys/rand.h"

/* The window is the number of chunks that may be under way.  It grows while their writes take between these two times.  Quicker
 * writes keep up with the hashing, and slower ones wait in a queue, which further chunks would only lengthen. */
#define WINDOW_MIN     2u
#define WINDOW_MAX     8u
#define QUICK_WRITE_MS 25u
#define SLOW_WRITE_MS  2500u

#define INLINE_BYTES_MAX (64u << 10)  /* a body up to this size is hashed and encrypted on the loop */
#define SMALL_BYTES_MAX  (256u << 10) /* of a body in SHARE_SMALL */
#define HASH_BYTES_MIN   (256u << 10) /* that are worth a job while more is arriving */
#define FIRST_BYTES_MAX  (16u << 10)  /* of a buffer outside the pool */
#define SLOW_BYTES_MAX   (512u << 10) /* of a buffer in SHARE_SLOW, while chunks may be short */

/* How long an upload may fill a buffer while others wait. */
#define PAUSE_MS          100u /* without a byte */
#define FIRST_FILL_MS     250u /* its bytes add to that */
#define FILL_BYTES_PER_MS 1024u
#define FILL_MS           2000u
#define LAST_FILL_MS      60000u /* when no further chunk may be short */

#define REVIEW_MS (MEMORY_CLAIM_MS / 2) /* of an upload that waits for a buffer or for a write */

_Static_assert(S3_CHUNK_BYTES / FRAME_BYTES * FRAME_STORED_BYTES <= S3_SUMMED_BYTES_MAX, "a full chunk has block checksums");
_Static_assert(S3_CHUNK_BYTES <= FS_NEEDLE_BYTES, "a chunk fits into the needle of a file");

/* A chunk of the part.  It is in the request's arena. */
struct listed_chunk {
    S3__Chunk chunk;
    struct granted_id id;
    struct listed_chunk *next;
};

enum slot_state { SLOT_FREE, SLOT_WAITING, SLOT_FILLING, SLOT_FILLED, SLOT_ENCRYPTING, SLOT_READY, SLOT_WRITING, SLOT_WRITTEN };

struct chunk_buffer {
    struct memory_lease lease;
    struct slot *slot;
    uint32_t room; /* bytes of content */
};

/* A chunk that is under way. */
struct slot {
    struct upload *upload;
    enum slot_state state;
    uint32_t chunk_index; /* in the part, unless the slot is free */
    struct chunk_buffer buffers[2];
    struct chunk_buffer *buffer, *larger; /* the one with the content, and the one that SLOT_WAITING waits for */
    uint64_t granted_ms, sent_ms;
    uint32_t capacity, filled, hashed; /* bytes of content */
    uint64_t nonce;
    int cipher_rc;
    struct s3_block_sums sums; /* of the needle */
    struct listed_chunk *listed;
    struct work encryption;
    struct s3_turn turn;
    struct chunk_put put;
};

/* It outlives its request until no thread uses it. */
struct upload {
    struct s3_cleanup cleanup;
    struct s3_request *request; /* NULL once that has ended */
    struct s3_data *data;
    s3_part_step *next;
    S3__Part *part; /* once it is complete */
    const struct s3_destination *destination;
    struct body_reader *source; /* of a copy */
    struct http_piece unused;   /* of the source's last piece */
    uint64_t bytes, bytes_max;
    bool is_limited;      /* it waits for the limits */
    uint32_t chunk_count; /* that have been filled */
    uint32_t hashed_chunks;
    uint32_t jobs; /* on other threads */
    struct listed_chunk *chunks, **last_chunk;
    enum stored_form form; /* that of the destination, which a thread may outlive */
    bool is_slow, is_blocked, is_hashing, has_all, is_verified, has_stopped;
    struct s3_body_key key;
    uint64_t next_nonce;
    struct digests digests;
    struct hash_job hash;
    struct loop_timer review;
    uint32_t window, slot_count;
    struct slot *slots[WINDOW_MAX]; /* they are large, so each is allocated when it is first needed */
};

static void continue_upload(struct upload *u);

static bool may_follow(enum slot_state from, enum slot_state to)
{
    bool is_open = from == SLOT_WAITING || from == SLOT_FILLING;

    switch (to) {
    case SLOT_FREE:
        return is_open || from == SLOT_WRITTEN;
    case SLOT_WAITING:
        return from == SLOT_FREE || from == SLOT_FILLING;
    case SLOT_FILLING:
        return from == SLOT_WAITING;
    case SLOT_FILLED:
        return is_open;
    case SLOT_ENCRYPTING:
        return from == SLOT_FILLED;
    case SLOT_READY:
        return is_open || from == SLOT_FILLED || from == SLOT_ENCRYPTING;
    case SLOT_WRITING:
        return from == SLOT_READY;
    case SLOT_WRITTEN:
        return from == SLOT_WRITING || from == SLOT_FILLED; /* the latter for inline bytes */
    }
    return false;
}

static void set_state(struct slot *s, enum slot_state next)
{
    CHECK(may_follow(s->state, next));
    CHECK(s->hashed <= s->filled && s->filled <= s->capacity);
    if (next == SLOT_READY) /* no chunk skips its encryption or its blocks */
        CHECK((s->upload->form != STORED_PLAIN) == (s->state == SLOT_FILLED || s->state == SLOT_ENCRYPTING));
    if (next == SLOT_FREE) /* no byte is dropped */
        CHECK(s->filled == 0 || (s->state == SLOT_WRITTEN && s->hashed == s->filled));
    if (s->state == SLOT_WAITING)
        s3_queue_leave(s->upload->request);
    if (next == SLOT_WAITING)
        s3_queue_enter(s->upload->request);
    bool needs_review = (next == SLOT_WAITING || next == SLOT_WRITING) && s->capacity > FIRST_BYTES_MAX;

    if (needs_review && !loop_timer_pending(&s->upload->review))
        loop_timer_set(&s->upload->review, REVIEW_MS);
    s->state = next;
}

/* NULL if the chunk is not under way. */
static struct slot *slot_of_chunk(struct upload *u, uint32_t chunk_index)
{
    for (uint32_t i = 0; i < u->slot_count; i++)
        if (u->slots[i]->state != SLOT_FREE && u->slots[i]->chunk_index == chunk_index)
            return u->slots[i];
    return NULL;
}

/* NULL unless the open chunk has a buffer, and waits for no other. */
static struct slot *filling_slot(struct upload *u)
{
    struct slot *s = slot_of_chunk(u, u->chunk_count);

    return s != NULL && s->state == SLOT_FILLING ? s : NULL;
}

/* ---- ending ---- */

/* Releases all that the request no longer needs and no thread uses. */
static void stop(struct upload *u)
{
    bool has_timed_out = !u->has_stopped && s3_has_timed_out(u->request);

    if (!u->has_stopped && u->bytes_max > INLINE_BYTES_MAX)
        u->data->hashes.upload_count--;
    u->has_stopped = true;
    loop_timer_cancel(&u->review);
    hash_pool_hurry(&u->data->hashes, &u->hash);
    for (uint32_t i = 0; i < u->slot_count; i++) {
        struct slot *s = u->slots[i];

        chunk_put_cancel(&s->put);
        s3_turn_cancel(&u->data->writes, &s->turn);
        if (has_timed_out) {
            memory_lease_abandon(&u->data->memory, &s->buffer->lease);
            memory_lease_abandon(&u->data->memory, &s->larger->lease);
        }
        memory_lease_end(&u->data->memory, &s->larger->lease);
        memory_lease_filled(&u->data->memory, &s->buffer->lease);
        if (u->jobs == 0)
            memory_lease_end(&u->data->memory, &s->buffer->lease);
    }
    if (u->source != NULL)
        body_reader_end(u->source);
    u->source = NULL;
}

static void free_if_unused(struct upload *u)
{
    if (u->request != NULL || u->jobs != 0)
        return;
    loop_timer_release(&u->review);
    digests_release(&u->digests);
    sodium_memzero(&u->key, sizeof u->key);
    for (uint32_t i = 0; i < u->slot_count; i++)
        free(u->slots[i]);
    free(u);
}

/* A chunk that has found no room is deleted only when its grant has been returned.  If the holder of a file system has rejected a
 * commit with 503, it may have closed a grant, which must not fail the client's next attempt too. */
static bool should_retire_grants(const struct upload *u)
{
    enum s3_error error = u->request->error;

    return error == S3_INSUFFICIENT_STORAGE || (error == S3_SERVICE_UNAVAILABLE && u->form == STORED_IN_BLOCKS && u->part != NULL);
}

static void on_request_ended(struct s3_cleanup *cleanup)
{
    struct upload *u = CONTAINER_OF(cleanup, struct upload, cleanup);

    stop(u);
    for (struct listed_chunk *c = u->chunks; c != NULL; c = c->next) {
        if (c->id.grant != NULL && should_retire_grants(u))
            granted_id_failed(&c->id, false);
        granted_id_release(&c->id);
    }
    u->request = NULL;
    free_if_unused(u);
}

static void fail(struct upload *u, enum s3_error error)
{
    stop(u);
    s3_fail(u->request, error);
}

static bool has_same_binding(const S3__Bucket *before, const S3__Bucket *now)
{
    return now->binding != NULL && now->binding->file_system == before->binding->file_system &&
           now->binding->subvolume == before->binding->subvolume;
}

/* The holder of a file system does not know its buckets, so it would accept a file from one that has lost its binding. */
static void commit_if_still_bound(struct s3_request *r, const S3__Bucket *now)
{
    struct upload *u = r->receiver;

    if (now == NULL || now->entry->id != r->bucket->entry->id)
        s3_fail(r, S3_NO_SUCH_BUCKET);
    else if (!has_same_binding(r->bucket, now))
        s3_failf(r, S3_SERVICE_UNAVAILABLE, "The bucket no longer serves the same files. Try again.");
    else
        u->next(r, u->part);
}

static void finish(struct upload *u)
{
    struct s3_request *r = u->request;
    const struct checksum_type *type = checksum_type(u->digests.kind);
    S3__Part *part = arena_message(&r->arena, &s3__part__descriptor);
    S3__Chunk **chunks = arena_array(&r->arena, u->chunk_count + 1, sizeof(S3__Chunk *));
    S3__Checksum *checksum = type != NULL ? arena_message(&r->arena, &s3__checksum__descriptor) : NULL;

    CHECK(u->has_all && u->is_verified && u->hashed_chunks == u->chunk_count);
    if (part == NULL || chunks == NULL || (type != NULL && checksum == NULL)) {
        fail(u, S3_SLOW_DOWN);
        return;
    }
    stop(u);
    part->size = u->bytes;
    part->md5 = (ProtobufCBinaryData){MD5_BYTES, u->digests.md5_value};
    part->chunks = chunks;
    for (struct listed_chunk *c = u->chunks; c != NULL; c = c->next)
        chunks[part->n_chunks++] = &c->chunk;
    if (checksum != NULL) {
        checksum->kind = u->digests.kind;
        checksum->value = (ProtobufCBinaryData){type->bytes, u->digests.checksum_value};
        part->checksum = checksum;
    }
    u->part = part;
    if (u->form == STORED_IN_BLOCKS)
        s3_find_bucket(r, r->bucket_name, commit_if_still_bound);
    else
        u->next(r, part);
}

/* ---- filling ---- */

/* Returns a free slot, or NULL for lack of memory. */
static struct slot *obtain_slot(struct upload *u)
{
    for (uint32_t i = 0; i < u->slot_count; i++)
        if (u->slots[i]->state == SLOT_FREE)
            return u->slots[i];
    CHECK(u->slot_count < WINDOW_MAX);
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

static void release_slot(struct slot *s)
{
    memory_lease_end(&s->upload->data->memory, &s->buffer->lease);
    set_state(s, SLOT_FREE);
}

/* Nothing is added to the chunk any more. */
static void close_chunk(struct slot *s)
{
    struct upload *u = s->upload;

    memory_lease_end(&u->data->memory, &s->larger->lease);
    if (s->filled == 0) {
        release_slot(s);
        return;
    }
    if ((s->listed = arena_alloc(&u->request->arena, sizeof *s->listed)) == NULL) {
        fail(u, S3_SLOW_DOWN);
        return;
    }
    s3__chunk__init(&s->listed->chunk);
    s->listed->chunk.size = s->filled;
    s->listed->chunk.nonce = s->nonce = u->form == STORED_ENCRYPTED ? u->next_nonce++ : 0;
    *u->last_chunk = s->listed;
    u->last_chunk = &s->listed->next;
    u->chunk_count++;
    set_state(s, u->form != STORED_PLAIN ? SLOT_FILLED : SLOT_READY);
    memory_lease_filled(&u->data->memory, &s->buffer->lease);
}

static uint64_t now_ms(const struct upload *u)
{
    return loop_now_ms(u->data->gateway->loop);
}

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
        fail(s->upload, S3_SLOW_DOWN);
        return;
    }
    s->buffer = s->larger;
    s->larger = smaller;
    if (s->filled != 0)
        memcpy(s->buffer->lease.buffer, smaller->lease.buffer, s->filled);
    memory_lease_end(&s->upload->data->memory, &smaller->lease);
    set_state(s, SLOT_FILLING);
    s->granted_ms = now_ms(s->upload);
    set_deadline(s);
}

static void on_buffer_granted(struct memory_lease *l)
{
    struct slot *s = CONTAINER_OF(l, struct chunk_buffer, lease)->slot;
    struct s3_request *r = s->upload->request;

    s3_enter(r);
    move_to_larger_buffer(s);
    continue_upload(s->upload);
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
        close_chunk(s);
    else
        fail(u, S3_REQUEST_TIMEOUT);
    continue_upload(u);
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
    set_state(s, SLOT_WAITING);
    if (memory_lease_start(&u->data->memory, &b->lease) != DFS_EAGAIN)
        move_to_larger_buffer(s);
}

/* Counts n bytes that have been put behind the others in the buffer.  The body's last chunk is closed only at its end, which may
 * yet turn out to be invalid. */
static void add_to_chunk(struct slot *s, uint32_t n)
{
    struct upload *u = s->upload;

    CHECK(s->state == SLOT_FILLING && n <= s->buffer->room - s->filled);
    if (u->form == STORED_PLAIN)
        s3_block_sums_add(&s->sums, bytes_of(s->buffer->lease.buffer + s->filled, n));
    s->filled += n;
    u->bytes += n;
    s3_limits_spend(u->request, n);
    if (u->source != NULL)
        s3_count_copied(u->request, n);
    set_deadline(s);
    if (s->filled == s->capacity && u->bytes < u->bytes_max) {
        u->is_slow = false;
        close_chunk(s);
    }
}

/* Whether the open chunk can take bytes, or a new one may begin.  If not, an event of some slot will follow. */
static bool may_fill(struct upload *u)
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
    continue_upload(u);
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

/* Returns how many bytes it has taken. */
static size_t fill(struct upload *u, struct bytes in)
{
    size_t taken = 0;

    if (in.n > u->bytes_max - u->bytes)
        fail(u, S3_ENTITY_TOO_LARGE);
    while (taken < in.n && !u->has_stopped) {
        struct slot *s = filling_slot(u);
        size_t allowed = may_fill(u) ? allowed_bytes(u, in.n - taken) : 0;

        if (allowed == 0) {
            u->is_blocked = true;
            break;
        }
        if (s == NULL)
            s = obtain_slot(u);
        if (s == NULL) {
            fail(u, S3_SLOW_DOWN);
        } else if (s->state == SLOT_FREE || s->filled == s->buffer->room) {
            request_buffer(s, allowed);
        } else {
            uint32_t n = (uint32_t)min_u64(allowed, s->buffer->room - s->filled);

            memcpy(s->buffer->lease.buffer + s->filled, in.p + taken, n);
            taken += n;
            add_to_chunk(s, n);
        }
    }
    return taken;
}

static void end_content(struct upload *u)
{
    struct slot *s = filling_slot(u);

    u->has_all = true;
    if (!u->has_stopped && s != NULL)
        close_chunk(s);
}

/* ---- hashing, encrypting and writing ---- */

static void on_job_done(struct upload *u)
{
    struct s3_request *r = u->request;

    CHECK(u->jobs > 0);
    u->jobs--;
    if (r == NULL) {
        stop(u);
        free_if_unused(u);
        return;
    }
    s3_enter(r);
    continue_upload(u);
    s3_leave(r);
}

static void on_hashed(struct hash_job *j, size_t bytes)
{
    struct upload *u = CONTAINER_OF(j, struct upload, hash);
    struct slot *s = slot_of_chunk(u, u->hashed_chunks);

    CHECK(s != NULL);
    s->hashed += (uint32_t)bytes;
    u->is_hashing = false;
    on_job_done(u);
}

static void advance_hashing(struct upload *u)
{
    for (;;) {
        struct slot *s = slot_of_chunk(u, u->hashed_chunks);
        bool is_closed = u->hashed_chunks < u->chunk_count;

        CHECK(s != NULL || !is_closed);
        if (!is_closed && (s == NULL || s->state != SLOT_FILLING || s->buffer->room < s->capacity))
            return;
        u->hash.in = bytes_of(s->buffer->lease.buffer + s->hashed, s->filled - s->hashed);
        if (s->state == SLOT_FILLED || s->state == SLOT_WRITTEN)
            hash_pool_hurry(&u->data->hashes, &u->hash);
        else
            u->hash.may_wait = true;
        if (u->is_hashing || (!is_closed && u->hash.in.n < HASH_BYTES_MIN))
            return;
        if (u->hash.in.n != 0 && u->bytes > INLINE_BYTES_MAX) {
            u->is_hashing = true;
            u->jobs++;
            hash_pool_submit(&u->data->hashes, &u->hash);
            return;
        }
        digests_update(&u->digests, u->hash.in);
        s->hashed = s->filled;
        u->hashed_chunks++;
    }
}

static void encrypt_chunk(struct work *w)
{
    struct slot *s = CONTAINER_OF(w, struct slot, encryption);

    CHECK(s->hashed == s->filled);
    s->cipher_rc = cipher_encrypt_chunk(&s->upload->key, s->nonce, s->buffer->lease.buffer, s->filled);
    if (s->cipher_rc == 0)
        s3_block_sums_add(&s->sums, bytes_of(s->buffer->lease.buffer, cipher_stored_bytes(s->filled)));
}

static void on_encrypted(struct work *w)
{
    struct slot *s = CONTAINER_OF(w, struct slot, encryption);

    set_state(s, SLOT_READY);
    on_job_done(s->upload);
}

static void adapt_window(struct upload *u, uint64_t write_ms)
{
    if (write_ms > QUICK_WRITE_MS && write_ms < SLOW_WRITE_MS)
        u->window = (uint32_t)min_u64(u->window + WINDOW_MIN, WINDOW_MAX);
    else if (u->window > WINDOW_MIN)
        u->window--;
}

static void fail_write(struct upload *u, enum s3_error error)
{
    stop(u);
    s3_destination_fail(u->destination, u->request, error);
}

static void on_written(struct chunk_put *p, int rc, struct granted_id id)
{
    struct slot *s = CONTAINER_OF(p, struct slot, put);
    struct s3_request *r = s->upload->request;
    S3__Chunk *chunk = &s->listed->chunk;

    s3_enter(r);
    if (rc == 0)
        s3_turn_done(&s->upload->data->writes, &s->turn);
    adapt_window(s->upload, now_ms(s->upload) - s->sent_ms);
    set_state(s, SLOT_WRITTEN);
    s->listed->id = id;
    chunk->volume = id.fid.volume_id;
    chunk->key = id.fid.key;
    chunk->cookie = id.fid.cookie;
    chunk->grant = id.grant_id;
    if (rc != 0)
        fail_write(s->upload, s3_error_of_cause(rc, rc == DFS_ENOSPC ? chunk_put_trouble(&s->put) : NULL));
    continue_upload(s->upload);
    s3_leave(r);
}

/* The checksums of the blocks cover the needle's key, which is new for each attempt. */
static void seal_blocks(struct chunk_put *p, const struct fid *fid)
{
    struct slot *s = CONTAINER_OF(p, struct slot, put);

    fs_blocks_seal(s->buffer->lease.buffer, s->filled, fid->key);
    p->crc = crc32c(0, p->needle.p, p->needle.n);
}

static void start_write(struct s3_turn *turn)
{
    struct slot *s = CONTAINER_OF(turn, struct slot, turn);
    const struct s3_destination *d = s->upload->destination;

    s->put.partition = d->partition;
    s->put.collection = d->collection;
    s->put.tenant = s->upload->request->tenant;
    s->put.needle = bytes_of(s->buffer->lease.buffer, s3_destination_needle_bytes(d, s->filled));
    s->put.has_crc = true;
    if (d->form == STORED_IN_BLOCKS) {
        s->put.prepare = seal_blocks;
        s->put.date_s = FS_NEEDLE_DATE_S;
    } else {
        s->put.headers = s3_block_sums_header(&s->sums);
        s->put.crc = s->sums.crc;
        s->put.date_s = S3_CHUNK_DATE_S;
    }
    s->put.patience_ms = S3_OUTAGE_MS;
    s->put.done = on_written;
    chunk_put_start(d->grants, &s->put);
}

/* The bytes travel in the commit, and are stored in the file's row. */
static void keep_inline(struct slot *s)
{
    char *data = arena_text(&s->upload->request->arena, bytes_of(s->buffer->lease.buffer, s->filled));

    if (data == NULL) {
        fail(s->upload, S3_SLOW_DOWN);
        return;
    }
    s->listed->chunk.data = (ProtobufCBinaryData){s->filled, (uint8_t *)data};
    set_state(s, SLOT_WRITTEN);
}

/* Gives a hashed chunk the form in which it is stored.  Spreading its blocks takes less time than a wait for a thread. */
static void transform_chunk(struct slot *s)
{
    struct upload *u = s->upload;

    if (u->destination->may_be_inline && u->has_all && u->chunk_count == 1 && u->bytes <= FS_INLINE_BYTES) {
        keep_inline(s);
    } else if (u->form == STORED_IN_BLOCKS) {
        s3_destination_spread_blocks(s->buffer->lease.buffer, s->filled);
        set_state(s, SLOT_READY);
    } else if (u->bytes <= INLINE_BYTES_MAX) {
        encrypt_chunk(&s->encryption);
        set_state(s, SLOT_READY);
    } else {
        set_state(s, SLOT_ENCRYPTING);
        s->encryption = (struct work){.run = encrypt_chunk, .done = on_encrypted};
        u->jobs++;
        hash_pool_run(&u->data->hashes, &s->encryption);
    }
}

static void advance_slot(struct slot *s)
{
    struct upload *u = s->upload;
    bool is_hashed = s->hashed == s->filled;

    if (s->state == SLOT_FILLED && is_hashed)
        transform_chunk(s);
    if (s->state == SLOT_READY && s->cipher_rc != 0) {
        fail(u, S3_SLOW_DOWN);
    } else if (s->state == SLOT_READY && s3_drop_if_timed_out(u->request)) {
        stop(u);
    } else if (s->state == SLOT_READY) {
        set_state(s, SLOT_WRITING);
        s->sent_ms = now_ms(u);
        s->turn = (struct s3_turn){.request = u->request, .granted = start_write};
        if (s3_destination_fails_apart(u->destination) || s3_turn_take(&u->data->writes, &s->turn, s->filled))
            start_write(&s->turn);
    } else if (s->state == SLOT_WRITTEN && is_hashed) {
        release_slot(s);
    }
}

static void advance(struct upload *u)
{
    bool is_idle = true;

    if (u->has_stopped || s3_has_ended(u->request)) {
        stop(u);
        return;
    }
    advance_hashing(u);
    if (u->has_all && u->hashed_chunks == u->chunk_count && !u->is_verified) {
        u->is_verified = digests_verify(&u->digests, u->request);
        if (!u->is_verified)
            stop(u);
    }
    for (uint32_t i = 0; i < u->slot_count && !u->has_stopped; i++) {
        advance_slot(u->slots[i]);
        is_idle &= u->slots[i]->state == SLOT_FREE;
    }
    if (u->is_verified && is_idle && !u->has_stopped)
        finish(u);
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
    fail_write(u, s3_error_of_cause(DFS_EUNAVAILABLE, NULL));
    s3_leave(r);
}

/* ---- the two sources of content ---- */

static void read_source(struct upload *u)
{
    while (!u->has_stopped && !u->is_blocked && !u->has_all) {
        int rc = u->unused.mem.n != 0 ? 0 : body_reader_next(u->source, &u->unused);

        if (rc == DFS_EAGAIN)
            break;
        if (rc == 0) {
            size_t n = fill(u, u->unused.mem);

            u->unused.mem = bytes_of(u->unused.mem.p + n, u->unused.mem.n - n);
        } else if (rc == 1) {
            end_content(u);
        } else {
            fail(u, body_reader_error(u->source));
        }
    }
    advance(u);
}

static void on_source_ready(void *arg)
{
    struct upload *u = arg;
    struct s3_request *r = u->request;

    s3_enter(r);
    read_source(u);
    s3_leave(r);
}

/* Advances, and asks for more content if there is room for it again. */
static void continue_upload(struct upload *u)
{
    advance(u);
    if (u->has_stopped || !u->is_blocked || !may_fill(u))
        return;
    u->is_blocked = false;
    if (u->source != NULL)
        read_source(u);
    else
        s3_resume_body(u->request);
}

static size_t take_body(struct s3_request *r, struct bytes in)
{
    size_t taken = fill(r->receiver, in);

    advance(r->receiver);
    return taken;
}

/* The first bytes of a chunk come through take_body(), so a buffer is requested only when there is something to put into it. */
static size_t offer_room(struct s3_request *r, void **p)
{
    struct upload *u = r->receiver;
    struct slot *s = filling_slot(u);

    if (u->has_stopped || s == NULL)
        return 0;
    *p = s->buffer->lease.buffer + s->filled;
    return s3_limits_credit(r, s->buffer->room - s->filled);
}

static void on_room_filled(struct s3_request *r, size_t n)
{
    struct slot *s = filling_slot(r->receiver);

    CHECK(s != NULL);
    add_to_chunk(s, (uint32_t)n);
    advance(r->receiver);
}

static void end_body(struct s3_request *r)
{
    end_content(r->receiver);
    advance(r->receiver);
}

/* What is known before the destination.  It is in the request's arena. */
struct upload_plan {
    struct s3_destination destination;
    struct s3_storage how;
    const struct s3_extent *source; /* of a copy */
    s3_part_step *next;
};

static struct upload *new_upload(struct s3_request *r, const struct upload_plan *plan)
{
    struct upload *u = calloc(1, sizeof *u);

    CHECK_NO_OTHER_LOOP(r->gateway->loop);
    if (u == NULL) {
        s3_fail(r, S3_SLOW_DOWN);
        return NULL;
    }
    u->cleanup.run = on_request_ended;
    u->request = r;
    u->data = r->gateway->data;
    u->next = plan->next;
    u->destination = &plan->destination;
    u->form = plan->destination.form;
    u->bytes_max = plan->destination.bytes_max;
    u->window = WINDOW_MIN;
    u->last_chunk = &u->chunks;
    u->hash = (struct hash_job){.digests = &u->digests, .done = on_hashed};
    loop_timer_init(&u->review, r->gateway->loop, review_waits, u);
    if (u->form == STORED_ENCRYPTED) {
        u->key = *plan->how.key;
        u->next_nonce = rand_u64();
    }
    s3_add_cleanup(r, &u->cleanup);
    r->receiver = u;
    u->data->hashes.upload_count += u->bytes_max > INLINE_BYTES_MAX;
    return u;
}

static void begin_upload(struct s3_request *r, struct s3_destination *d)
{
    static const struct s3_sink sink = {.take = take_body, .end = end_body, .room = offer_room, .filled = on_room_filled};
    const struct upload_plan *plan = CONTAINER_OF(d, struct upload_plan, destination);
    struct upload *u = new_upload(r, plan);

    if (u == NULL || (plan->source == NULL && !digests_expect(&u->digests, r, true)))
        return;
    if (!digests_begin(&u->digests, r, true, plan->how.checksum))
        return;
    if (plan->source == NULL) {
        s3_receive_body(r, &sink);
        return;
    }
    u->source = body_reader_start(r, plan->source, on_source_ready, u);
    if (u->source != NULL)
        read_source(u);
}

static void plan_upload(struct s3_request *r, struct upload_plan wanted, uint64_t bytes_max)
{
    if (bytes_max > S3_PART_MAX) {
        s3_fail(r, S3_ENTITY_TOO_LARGE);
        return;
    }
    struct upload_plan *plan = s3_alloc(r, sizeof *plan);

    if (plan == NULL)
        return;
    *plan = wanted;
    s3_destination_find(&plan->destination, r, &plan->how, bytes_max, begin_upload);
}

void s3_store_content(struct s3_request *r, struct s3_storage how, s3_part_step *next)
{
    const struct http_head *head = &r->http->head;
    uint64_t bound = head->has_length && !head->chunked ? min_u64(head->content_length, S3_PART_MAX) : S3_PART_MAX;
    uint64_t bytes_max = r->content_length != S3_LENGTH_UNKNOWN ? r->content_length : bound;

    plan_upload(r, (struct upload_plan){.how = how, .next = next}, bytes_max);
}

void s3_copy_content(struct s3_request *r, const struct s3_extent *from, struct s3_storage how, s3_part_step *next)
{
    plan_upload(r, (struct upload_plan){.how = how, .source = from, .next = next}, from->length);
}
