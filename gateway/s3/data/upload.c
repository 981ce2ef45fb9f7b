/* Cuts the content of a request or of a copy into chunks, and takes each through its stages: fill, hash, encrypt, write.
 * The chunk of a file is spread into blocks instead of being encrypted, and each attempt to write it seals those.
 * Hashing follows the filling, and runs beside the write unless the chunk is to be changed in place.
 * chunk_admission.h decides when a chunk may take bytes.  advance() starts whatever can start, and every event ends in it. */
#include "gateway/s3/data/upload.h"

#include <sodium.h>
#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "gateway/s3/auth/payload.h"
#include "gateway/s3/data/body_reader.h"
#include "gateway/s3/data/chunk_admission.h"
#include "gateway/s3/load/counts.h"
#include "gateway/s3/load/limits.h"
#include "gateway/s3/load/waits.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/loop_check.h"
#include "net/sys/rand.h"

#define INLINE_BYTES_MAX (64u << 10)  /* a body up to this size is hashed and encrypted on the loop */
#define HASH_BYTES_MIN   (256u << 10) /* that are worth a job while more is arriving */

static_assert(S3_CHUNK_BYTES / FRAME_BYTES * FRAME_STORED_BYTES <= S3_SUMMED_BYTES_MAX, "a full chunk has block checksums");
static_assert(S3_CHUNK_BYTES <= FS_NEEDLE_BYTES, "a chunk fits into the needle of a file");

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

void upload_set_state(struct slot *s, enum slot_state next)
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
    s->state = next;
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
            granted_id_failed(&c->id);
        granted_id_release(&c->id);
    }
    u->request = NULL;
    free_if_unused(u);
}

void upload_fail(struct upload *u, enum s3_error error)
{
    stop(u);
    s3_destination_fail(u->destination, u->request, error);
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
        upload_fail(u, S3_SLOW_DOWN);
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
    u->next(r, part);
}

/* ---- filling ---- */

static void release_slot(struct slot *s)
{
    memory_lease_end(&s->upload->data->memory, &s->buffer->lease);
    upload_set_state(s, SLOT_FREE);
}

void upload_close_chunk(struct slot *s)
{
    struct upload *u = s->upload;

    memory_lease_end(&u->data->memory, &s->larger->lease);
    if (s->filled == 0) {
        release_slot(s);
        return;
    }
    if ((s->listed = arena_alloc(&u->request->arena, sizeof *s->listed)) == NULL) {
        upload_fail(u, S3_SLOW_DOWN);
        return;
    }
    s3__chunk__init(&s->listed->chunk);
    s->listed->chunk.size = s->filled;
    s->listed->chunk.nonce = s->nonce = u->form == STORED_ENCRYPTED ? u->next_nonce++ : 0;
    *u->last_chunk = s->listed;
    u->last_chunk = &s->listed->next;
    u->chunk_count++;
    upload_set_state(s, u->form != STORED_PLAIN ? SLOT_FILLED : SLOT_READY);
    memory_lease_filled(&u->data->memory, &s->buffer->lease);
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
    if (u->source != NULL)
        s3_count_copied(u->request, n);
    chunk_admission_note_filled(s, n);
    if (s->filled == s->capacity && u->bytes < u->bytes_max)
        upload_close_chunk(s);
}

/* Returns how many bytes it has taken. */
static size_t fill(struct upload *u, struct bytes in)
{
    size_t taken = 0;

    if (in.n > u->bytes_max - u->bytes)
        upload_fail(u, S3_ENTITY_TOO_LARGE);
    while (taken < in.n && !u->has_stopped) {
        struct slot *s;
        uint32_t n = chunk_admit(u, in.n - taken, &s);

        if (n == 0) {
            u->is_blocked = true;
            break;
        }
        memcpy(s->buffer->lease.buffer + s->filled, in.p + taken, n);
        taken += n;
        add_to_chunk(s, n);
    }
    return taken;
}

static void end_content(struct upload *u)
{
    struct slot *s = filling_slot(u);

    u->has_all = true;
    if (!u->has_stopped && s != NULL)
        upload_close_chunk(s);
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
    upload_continue(u);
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

    upload_set_state(s, SLOT_READY);
    on_job_done(s->upload);
}

static void on_written(struct chunk_put *p, int rc, struct granted_id id)
{
    struct slot *s = CONTAINER_OF(p, struct slot, put);
    struct s3_request *r = s->upload->request;
    S3__Chunk *chunk = &s->listed->chunk;

    s3_enter(r);
    if (rc == 0)
        s3_turn_done(&s->upload->data->writes, &s->turn);
    chunk_admission_note_written(s);
    upload_set_state(s, SLOT_WRITTEN);
    s->listed->id = id;
    chunk->volume = id.fid.volume_id;
    chunk->key = id.fid.key;
    chunk->cookie = id.fid.cookie;
    chunk->grant = id.grant_id;
    if (rc != 0)
        upload_fail(s->upload, s3_error_of_cause(rc, rc == DFS_ENOSPC ? chunk_put_trouble(&s->put) : NULL));
    upload_continue(s->upload);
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
        upload_fail(s->upload, S3_SLOW_DOWN);
        return;
    }
    s->listed->chunk.data = (ProtobufCBinaryData){s->filled, (uint8_t *)data};
    upload_set_state(s, SLOT_WRITTEN);
}

/* Gives a hashed chunk the form in which it is stored.  Spreading its blocks takes less time than a wait for a thread. */
static void transform_chunk(struct slot *s)
{
    struct upload *u = s->upload;

    if (u->destination->may_be_inline && u->has_all && u->chunk_count == 1 && u->bytes <= FS_INLINE_BYTES) {
        keep_inline(s);
    } else if (u->form == STORED_IN_BLOCKS) {
        s3_destination_spread_blocks(s->buffer->lease.buffer, s->filled);
        upload_set_state(s, SLOT_READY);
    } else if (u->bytes <= INLINE_BYTES_MAX) {
        encrypt_chunk(&s->encryption);
        upload_set_state(s, SLOT_READY);
    } else {
        upload_set_state(s, SLOT_ENCRYPTING);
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
        upload_fail(u, S3_SLOW_DOWN);
    } else if (s->state == SLOT_READY && s3_drop_if_timed_out(u->request)) {
        stop(u);
    } else if (s->state == SLOT_READY) {
        upload_set_state(s, SLOT_WRITING);
        if (chunk_admit_write(s, start_write))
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
            upload_fail(u, body_reader_error(u->source));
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

void upload_continue(struct upload *u)
{
    advance(u);
    if (u->has_stopped || !u->is_blocked || !chunk_admission_is_open(u))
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
    u->last_chunk = &u->chunks;
    u->hash = (struct hash_job){.digests = &u->digests, .done = on_hashed};
    chunk_admission_init(u);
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
