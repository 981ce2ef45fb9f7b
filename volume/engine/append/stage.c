/* An upload in memory chunks, or moved to an unlinked file by the location's reader pool.
 *
 * INVARIANTS
 *   1. In memory mode the body holds everything; in file mode the file and the chunks on their way to it do.
 *   2. At most one work item is in flight, so the file is written in order.
 *   3. In file mode the stage owns at least one chunk (being filled, queued, or in flight), so it can always go on.
 *   4. Only bytes in memory mode are admitted; moving to the file returns them.
 *   5. Who waits for admission holds none.
 *
 * ADMISSION is the leave to take so many more bytes of a body (writeback.h).  It is for bodies that come at once: they will be
 * dirty pages in a moment, and letting in no more of them than the disk takes keeps the others on their sockets.  A small body, or
 * the first MB of a large one, is let in whole; an upload that has brought that is let in with all the rest.  One that turns out
 * slow gives its admission back, because its bytes are not about to become dirty pages but stay in memory, which the pool bounds;
 * until it is whole it only asks at each chunk whether the gate is open.
 *
 * Before it asks for admission, a body that is neither tiny nor slow waits for its tenant's TURN (disk_queue.h).  The turn
 * lasts as long as the admission, so the queue's window also follows the disks of the peer replicas. */
#include "volume/engine/stage.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/work.h"
#include "volume/engine/cache/block_sums.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"

/* Full chunks that may wait for the pool before reading stops. */
#define SPILL_QUEUED_MAX 4u
/* Chunks that one work item writes. */
#define SPILL_BATCH_MAX 16u
/* Bytes of one stage's file that may be dirty: a big upload must not fill the page cache behind the window's back. */
#define SPILL_DIRTY_MAX (8u << 20)
/* No upload asks for more than this part of the window at once. */
#define ADMIT_WINDOW_PART 4u
/* So much of a large body is let in before it has shown that it comes at once; one of up to twice as much is let in whole. */
#define ADMIT_FIRST_BYTES (1u << 20)
/* From so many bytes on an upload may have a chunk before it has bytes for one. */
#define DIRECT_FROM_BYTES 4096u
/* An upload is slow when, at the pace of the last SLOW_MS, what it was let in with will not be here within SLOW_REST_MS. */
#define SLOW_MS 50u
#define SLOW_REST_MS 250u
/* Slow uploads are looked at so often: they move to their files when the pool runs short. */
#define SLOW_LOOK_MS 1000u
/* Smaller bodies take no turn: hundreds of them share one flush, and the roots of journals are among them. */
#define TURN_FROM_BYTES (32u << 10)
/* A write that only waits for its peers keeps its turn for this long at most, because their link may be slow. */
#define TURN_FOR_PEERS_MS 2000u

enum stage_state {
    STAGE_MEMORY,       /* in memory mode, and more may come */
    STAGE_FILE,         /* in file mode */
    STAGE_MEMORY_WHOLE, /* stage_finish() was called */
    STAGE_FILE_WHOLE,
    STAGE_FREED,        /* by its owner: it lives until nothing in flight points here */
};

#define TO(state) (1u << (state))
/* A reset leads back to the first from all but the last. */
static const uint8_t moves[] = {
    [STAGE_MEMORY] = TO(STAGE_MEMORY) | TO(STAGE_FILE) | TO(STAGE_MEMORY_WHOLE) | TO(STAGE_FREED),
    [STAGE_FILE] = TO(STAGE_MEMORY) | TO(STAGE_FILE_WHOLE) | TO(STAGE_FREED),
    [STAGE_MEMORY_WHOLE] = TO(STAGE_MEMORY) | TO(STAGE_MEMORY_WHOLE) | TO(STAGE_FREED),
    [STAGE_FILE_WHOLE] = TO(STAGE_MEMORY) | TO(STAGE_FILE_WHOLE) | TO(STAGE_FREED),
    [STAGE_FREED] = 0,
};

struct stage {
    enum stage_state state;
    struct disk_location *loc;
    struct loop *loop;
    void (*on_ready)(void *arg);
    void *arg;
    bool privileged;
    uint64_t limit_bytes, memory_max, admit_max;

    uint64_t bytes, expect_bytes;
    struct running_crc sums;
    struct body body; /* memory mode: everything */

    uint64_t admitted; /* held now */
    uint64_t let_in;   /* the body may come up to here */
    struct writeback_waiter admit;
    uint64_t let_in_next; /* once that is admitted */
    bool admit_asked;     /* its run is still to come */
    enum { TURN_NONE, TURN_AWAITED, TURN_HELD } turn_state; /* admit_asked is set while it is awaited */
    struct disk_turn turn; /* in the queue of admit.lane; its cost is the admission that is wanted */
    struct loop_msg turn_msg;
    uint64_t turn_asked_ms, queued_ms;
    struct loop_timer slow_timer;
    uint64_t slow_from; /* bytes when it was armed */
    bool slow;
    struct chunk_waiter chunk;
    bool chunk_asked;

    char *head; /* STAGE_HEAD_BYTES */
    size_t head_bytes;
    void *fill; /* chunk being filled, or NULL */
    uint32_t fill_bytes;
    void **queue; /* full chunks for the file; the last may be short when the body is whole */
    uint32_t queued, queue_cap;
    uint32_t queue_last_bytes; /* of the last queued one */
    uint64_t file_bytes;       /* written or in flight */

    struct work work;
    bool busy;
    uint32_t flight_count;
    void *flight[SPILL_BATCH_MAX];
    uint64_t flight_pos, flight_bytes;
    uint32_t flight_era, era; /* a reset makes what is in flight meaningless */
    int flight_rc;
    int fd; /* pool thread while busy, else loop */

    uint32_t pins;
    int rc;       /* a spill failed */
    bool waiting; /* on_ready is owed */
};

static void go_to(struct stage *s, enum stage_state next)
{
    CHECK((moves[s->state] & TO(next)) != 0);
    s->state = next;
}

static bool in_file(const struct stage *s)
{
    return s->state == STAGE_FILE || s->state == STAGE_FILE_WHOLE;
}

static void spill_start(struct stage *s);

static struct chunk_pool *pool_of(const struct stage *s)
{
    return s->body.pool;
}

/* ---- life ---- */

static void on_admitted(struct loop_msg *msg);
static void post_turn(struct disk_turn *turn);
static void on_slow(void *arg);
static void on_chunk(struct loop_msg *msg);

int stage_new(struct store *store, uint32_t volume_id, struct loop *loop, bool privileged, uint64_t limit_bytes,
              void (*on_ready)(void *arg), void *arg, struct stage **out)
{
    const struct store_options *o = &store->shared.options;
    struct volume *v = store_find(store, volume_id);
    struct stage *s;

    if (v == NULL)
        return DFS_ENOVOLUME;
    s = calloc(1, sizeof *s);
    if (s == NULL)
        return DFS_ENOMEM;
    s->loc = v->location;
    s->loop = loop;
    s->on_ready = on_ready;
    s->arg = arg;
    s->privileged = privileged;
    s->limit_bytes = limit_bytes;
    s->memory_max = o->stage_bytes > CHUNK_BYTES ? o->stage_bytes : CHUNK_BYTES;
    s->admit_max = o->dirty_bytes / ADMIT_WINDOW_PART;
    if (s->admit_max < CHUNK_BYTES)
        s->admit_max = CHUNK_BYTES;
    s->fd = -1;
    loop_timer_init(&s->slow_timer, loop, on_slow, s);
    body_init(&s->body, store->chunks, privileged);
    s->admit = (struct writeback_waiter){.loop = loop, .msg.run = on_admitted};
    s->turn = (struct disk_turn){.ticket.tenant = volume_tenant_id(v), .start = post_turn};
    s->chunk = (struct chunk_waiter){.loop = loop, .privileged = privileged, .msg.run = on_chunk};
    *out = s;
    return 0;
}

void stage_expect(struct stage *s, uint64_t bytes)
{
    s->expect_bytes = bytes;
}

void stage_set_tenant(struct stage *s, uint64_t tenant)
{
    if (tenant != 0)
        s->turn.ticket.tenant = tenant;
}

static struct disk_queue *queue_of(const struct stage *s)
{
    return &s->loc->upload_queues[s->admit.lane];
}

void stage_end_turn(struct stage *s)
{
    if (s->turn_state != TURN_HELD)
        return;
    s->turn_state = TURN_NONE;
    disk_queue_leave(queue_of(s), &s->turn);
}

void stage_abandon_turn(struct stage *s)
{
    if (s->turn_state != TURN_HELD)
        return;
    s->turn_state = TURN_NONE;
    disk_queue_abandon(queue_of(s), &s->turn);
}

uint64_t stage_queued_ms(const struct stage *s)
{
    return s->queued_ms;
}

static void return_admitted_bytes(struct stage *s)
{
    if (s->admitted > 0)
        writeback_return(s->loc->writeback, s->admitted, s->admit.lane);
    s->admitted = 0;
}

static void return_admission(struct stage *s)
{
    return_admitted_bytes(s);
    stage_end_turn(s);
}

/* False: the wait has just ended, and its message is on the way. */
static bool cancel_admission(struct stage *s)
{
    if (s->turn_state == TURN_AWAITED)
        return disk_queue_cancel(queue_of(s), &s->turn);
    return writeback_cancel(s->loc->writeback, &s->admit);
}

static void put_chunks(struct stage *s, void **chunks, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        chunk_put(pool_of(s), chunks[i]);
}

/* What the loop owns of the content; not what is in flight. */
static void drop_content(struct stage *s)
{
    body_release(&s->body);
    body_init(&s->body, pool_of(s), s->privileged);
    put_chunks(s, s->queue, s->queued);
    s->queued = 0;
    if (s->fill != NULL)
        chunk_put(pool_of(s), s->fill);
    s->fill = NULL;
    s->fill_bytes = 0;
    return_admission(s);
}

static void stage_destroy(struct stage *s)
{
    running_crc_release(&s->sums);
    free(s->queue);
    free(s->head);
    disk_close(&s->fd);
    free(s);
}

/* Giving back the extents of a big file may take long: not on the loop. */
static void run_destroy(struct work *w)
{
    stage_destroy(CONTAINER_OF(w, struct stage, work));
}

/* Once freed, and when nothing that points here is under way any more. */
static void destroy_when_quiet(struct stage *s)
{
    if (s->state != STAGE_FREED || s->busy || s->pins > 0 || s->admit_asked || s->chunk_asked)
        return;
    if (s->fd == -1) {
        stage_destroy(s);
        return;
    }
    s->work = (struct work){.run = run_destroy, .privileged = s->privileged};
    work_submit(s->loc->readers, &s->work);
}

void stage_pin(struct stage *s)
{
    s->pins++;
}

void stage_unpin(struct stage *s)
{
    s->pins--;
    destroy_when_quiet(s);
}

void stage_free(struct stage *s)
{
    if (s == NULL)
        return;
    go_to(s, STAGE_FREED);
    s->waiting = false;
    loop_timer_release(&s->slow_timer);
    if (s->admit_asked && cancel_admission(s))
        s->admit_asked = false;
    if (s->chunk_asked && chunk_pool_unwait(pool_of(s), &s->chunk))
        s->chunk_asked = false;
    drop_content(s);
    destroy_when_quiet(s);
}

/* Something that the caller may have waited for has happened. */
static void ready(struct stage *s)
{
    if (s->state == STAGE_FREED) {
        destroy_when_quiet(s);
        return;
    }
    if (!s->waiting)
        return;
    s->waiting = false;
    s->on_ready(s->arg);
}

static int wait_for_it(struct stage *s)
{
    s->waiting = true;
    return DFS_EAGAIN;
}

/* ---- admission and chunks ---- */

/* Whether moving to the file would give chunks back. */
static bool holds_chunk(const struct stage *s)
{
    return s->body.small == NULL && s->body.body_bytes >= CHUNK_BYTES;
}

static void take_admission(struct stage *s, uint64_t n)
{
    s->admitted = n;
    s->let_in = s->let_in_next;
    if (s->slow)
        return_admission(s);
}

static void end_admission_wait(struct stage *s, uint64_t admitted)
{
    s->admit_asked = false;
    take_admission(s, admitted);
    if (s->state == STAGE_FREED || in_file(s))
        return_admission(s);
    ready(s);
}

static void on_admitted(struct loop_msg *msg)
{
    struct stage *s = CONTAINER_OF(msg, struct stage, admit.msg);

    end_admission_wait(s, s->admit.bytes);
}

static void on_turn(struct loop_msg *msg)
{
    struct stage *s = CONTAINER_OF(msg, struct stage, turn_msg);
    uint64_t wanted = s->turn.ticket.cost;
    uint64_t waited_ms = clock_mono_ms() - s->turn_asked_ms;

    s->turn_state = TURN_HELD;
    s->queued_ms += waited_ms;
    s->loc->upload_wait_ns += waited_ms * NS_PER_MS;
    if (s->state == STAGE_FREED)
        end_admission_wait(s, 0);
    else if (writeback_admit(s->loc->writeback, &s->admit, wanted))
        end_admission_wait(s, wanted);
}

static void post_turn(struct disk_turn *turn)
{
    struct stage *s = CONTAINER_OF(turn, struct stage, turn);

    s->turn_msg.run = on_turn;
    loop_post(s->loop, &s->turn_msg);
}

/* False: on_turn() will be called.  No seek is charged, because writes are appended in batches. */
static bool take_turn(struct stage *s, uint64_t wanted)
{
    CHECK(s->turn_state == TURN_NONE);
    if (s->slow || wanted < TURN_FROM_BYTES)
        return true;
    s->turn.ticket.cost = wanted;
    s->turn.ticket.is_continued = s->admit.begun;
    s->turn_asked_ms = clock_mono_ms();
    s->turn_state = disk_queue_enter(queue_of(s), &s->turn) ? TURN_HELD : TURN_AWAITED;
    return s->turn_state == TURN_HELD;
}

/* Bytes that are still to come once those before `pos` are here; of a body of unknown length, at least one. */
static uint64_t missing_from(const struct stage *s, uint64_t pos)
{
    uint64_t end = s->let_in > s->expect_bytes ? s->let_in : s->expect_bytes;

    return end > pos ? end - pos : s->expect_bytes == 0;
}

/* An upload that holds admission for a body that is not complete is looked at again soon.  pos: where it will be after this
 * step. */
static void watch_pace(struct stage *s, uint64_t pos)
{
    if (s->slow || in_file(s) || missing_from(s, pos) == 0 || loop_timer_pending(&s->slow_timer))
        return;
    s->slow_from = pos;
    loop_timer_set(&s->slow_timer, SLOW_MS);
}

static void on_slow(void *arg)
{
    struct stage *s = arg;
    uint64_t came = s->bytes > s->slow_from ? s->bytes - s->slow_from : 0;

    if (s->state != STAGE_MEMORY)
        return;
    if (!s->slow && (s->admit_asked || came * SLOW_REST_MS >= missing_from(s, s->bytes) * SLOW_MS)) {
        watch_pace(s, s->bytes);
        return;
    }
    if (!s->slow)
        s->let_in = s->bytes;
    s->slow = true;
    return_admission(s);
    if (holds_chunk(s) && chunk_pool_used_bytes(pool_of(s)) > chunk_pool_bound_bytes(pool_of(s)) / 2)
        spill_start(s);
    else
        loop_timer_set(&s->slow_timer, SLOW_LOOK_MS);
}

static void on_chunk(struct loop_msg *msg)
{
    struct stage *s = CONTAINER_OF(msg, struct stage, chunk.msg);

    s->chunk_asked = false;
    ready(s);
}

static int wait_for_chunk(struct stage *s)
{
    if (!s->chunk_asked) {
        s->chunk_asked = true;
        chunk_pool_wait(pool_of(s), &s->chunk);
    }
    return wait_for_it(s);
}

/* How much to ask for, when n bytes are at hand. */
static uint64_t admission_wanted(const struct stage *s, size_t n)
{
    uint64_t whole = s->bytes + n;

    if (s->slow)
        return CHUNK_BYTES;
    if (s->expect_bytes > s->memory_max) /* it moves to the file with the first chunk */
        return CHUNK_BYTES;
    if (whole < s->expect_bytes)
        whole = s->expect_bytes;
    else if (s->bytes > 0)
        whole = s->bytes + CHUNK_BYTES;
    if (s->bytes == 0 && whole > 2 * ADMIT_FIRST_BYTES)
        whole = ADMIT_FIRST_BYTES;
    return min_u64(whole, s->admit_max);
}

static enum writeback_lane lane_of(const struct stage *s, uint64_t wanted)
{
    bool bulk = !s->slow && (wanted > CHUNK_BYTES || s->expect_bytes > CHUNK_BYTES);

    if (s->privileged)
        return bulk ? WRITEBACK_PRIVILEGED_BULK : WRITEBACK_PRIVILEGED;
    return bulk ? WRITEBACK_BULK : WRITEBACK_SMALL;
}

/* 0: the body may come up to let_in.  DFS_EAGAIN: wait. */
static int ask_admission(struct stage *s, uint64_t wanted)
{
    if (s->admit_asked)
        return wait_for_it(s);
    return_admission(s);
    s->admit.lane = lane_of(s, wanted);
    s->admit.begun = s->bytes > 0;
    /* It stands for the whole of the body so far, unless that is too much for one. */
    s->let_in_next = wanted > s->bytes && !s->slow ? wanted : s->bytes + wanted;
    if (!take_turn(s, wanted) || !writeback_admit(s->loc->writeback, &s->admit, wanted)) {
        s->admit_asked = true;
        return wait_for_it(s);
    }
    take_admission(s, wanted);
    return 0;
}

/* Bytes of the next n that may be taken in memory mode now, in *room; DFS_EAGAIN when none and the caller must wait. */
static int admitted_room(struct stage *s, size_t n, size_t *room)
{
    if (s->bytes >= s->let_in) {
        int rc = ask_admission(s, admission_wanted(s, n));
        if (rc != 0)
            return rc;
    }
    *room = (size_t)min_u64(n, s->let_in - s->bytes);
    watch_pace(s, s->bytes + *room);
    return 0;
}

static bool should_spill(const struct stage *s, size_t n)
{
    if (!holds_chunk(s))
        return false;
    return s->bytes + n > s->memory_max || s->expect_bytes > s->memory_max;
}

/* One step in memory mode; *took may be 0 when it has switched to file mode. */
static int append_memory(struct stage *s, struct bytes in, size_t *took)
{
    size_t room = 0;
    int rc;

    *took = 0;
    if (should_spill(s, in.n)) {
        spill_start(s);
        return s->rc;
    }
    rc = admitted_room(s, in.n, &room);
    if (rc != 0)
        return rc;
    rc = body_append(&s->body, bytes_of(in.p, room), took);
    if (rc != DFS_EAGAIN || *took > 0)
        return rc == DFS_EAGAIN ? 0 : rc;
    if (!holds_chunk(s)) { /* who waits for memory holds no admission: see above */
        return_admission(s);
        s->let_in = s->bytes;
        return wait_for_chunk(s);
    }
    spill_start(s);
    return s->rc;
}

/* ---- the file ---- */

static int write_flight(struct stage *s)
{
    struct iovec iov[SPILL_BATCH_MAX];
    uint64_t left = s->flight_bytes;
    int rc = s->fd == -1 ? disk_open_unnamed(s->loc->dir, &s->fd) : 0;

    if (rc == 0)
        rc = location_reserve_admit_staging(s->loc, s->flight_bytes);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < s->flight_count; i++) {
        iov[i].iov_base = s->flight[i];
        iov[i].iov_len = (size_t)min_u64(left, CHUNK_BYTES);
        left -= iov[i].iov_len;
    }
    rc = disk_writev(s->fd, iov, s->flight_count, s->flight_pos);
    if (rc != 0 || s->flight_pos + s->flight_bytes <= SPILL_DIRTY_MAX)
        return rc;
    rc = disk_writeback_start(s->fd, s->flight_pos, s->flight_bytes);
    if (rc == 0 && s->flight_pos > SPILL_DIRTY_MAX)
        rc = disk_writeback_wait(s->fd, s->flight_pos - SPILL_DIRTY_MAX, s->flight_bytes);
    return rc == DFS_EUNSUPPORTED ? 0 : rc;
}

static void run_spill(struct work *w)
{
    struct stage *s = CONTAINER_OF(w, struct stage, work);

    s->flight_rc = write_flight(s);
    if (s->flight_rc != 0)
        log_error("cannot write an upload's staging file in '%s' at %llu: %s", s->loc->dir,
                  (unsigned long long)s->flight_pos, strerror(errno));
}

static void spill_next(struct stage *s);

static void on_spilled(struct work *w)
{
    struct stage *s = CONTAINER_OF(w, struct stage, work);
    uint32_t count = s->flight_count;

    s->busy = false;
    if (s->flight_era == s->era && s->flight_rc != 0 && s->rc == 0)
        s->rc = s->flight_rc;
    /* Keep one to go on with: the pool may be empty (invariant 3). */
    if (s->state == STAGE_FILE && s->fill == NULL && s->flight_era == s->era) {
        s->fill = s->flight[--count];
        s->fill_bytes = 0;
    }
    put_chunks(s, s->flight, count);
    s->flight_count = 0;
    if (s->state != STAGE_FREED)
        spill_next(s);
    ready(s);
}

/* Give the pool the next chunks, when it is idle. */
static void spill_next(struct stage *s)
{
    uint32_t n = s->queued < SPILL_BATCH_MAX ? s->queued : SPILL_BATCH_MAX;

    if (s->busy || n == 0 || s->rc != 0)
        return;
    memcpy(s->flight, s->queue, n * sizeof s->flight[0]);
    s->flight_bytes = (uint64_t)n * CHUNK_BYTES;
    if (n == s->queued)
        s->flight_bytes -= CHUNK_BYTES - s->queue_last_bytes;
    s->queued -= n;
    memmove(s->queue, s->queue + n, s->queued * sizeof s->queue[0]);
    s->flight_count = n;
    s->flight_pos = s->file_bytes;
    s->flight_era = s->era;
    s->file_bytes += s->flight_bytes;
    s->busy = true;
    s->work = (struct work){.loop = s->loop, .privileged = s->privileged, .run = run_spill, .done = on_spilled};
    work_submit(s->loc->readers, &s->work);
}

/* From now on in file mode: the body's chunks are queued for the file, an unfilled last one goes on being filled. */
static void spill_start(struct stage *s)
{
    struct body *b = &s->body;
    uint32_t rest = (uint32_t)(b->body_bytes % CHUNK_BYTES);

    CHECK(holds_chunk(s));
    body_truncate(b, b->body_bytes); /* a chunk that nothing has come into yet */
    s->head = s->head != NULL ? s->head : malloc(STAGE_HEAD_BYTES);
    if (s->head == NULL) {
        s->rc = DFS_ENOMEM;
        return;
    }
    s->head_bytes = STAGE_HEAD_BYTES;
    memcpy(s->head, b->chunks[0], STAGE_HEAD_BYTES);
    free(s->queue);
    s->queue = b->chunks;
    s->queued = b->chunk_count;
    s->queue_cap = b->chunk_cap;
    s->queue_last_bytes = CHUNK_BYTES;
    b->chunks = NULL;
    b->chunk_count = b->chunk_cap = 0;
    b->body_bytes = 0;
    if (rest != 0) {
        s->fill = s->queue[--s->queued];
        s->fill_bytes = rest;
    }
    go_to(s, STAGE_FILE);
    return_admission(s);
    spill_next(s);
}

static int queue_fill(struct stage *s)
{
    if (!ARRAY_RESERVE(s->queue, s->queue_cap, max_u64(s->queued + 1, SPILL_BATCH_MAX)))
        return DFS_ENOMEM;
    s->queue[s->queued++] = s->fill;
    s->queue_last_bytes = s->fill_bytes;
    s->fill = NULL;
    s->fill_bytes = 0;
    spill_next(s);
    return 0;
}

/* A chunk to fill; DFS_EAGAIN: the spill in flight will leave one, or the pool calls. */
static int get_fill(struct stage *s)
{
    int rc;

    if (s->queued >= SPILL_QUEUED_MAX)
        return wait_for_it(s);
    rc = chunk_get(pool_of(s), s->privileged, &s->fill);
    if (rc == 0)
        s->fill_bytes = 0;
    else if (rc == DFS_EAGAIN)
        rc = s->busy ? wait_for_it(s) : wait_for_chunk(s);
    return rc;
}

static int append_file(struct stage *s, struct bytes in, size_t *took)
{
    size_t n;
    int rc;

    *took = 0;
    if (s->fill == NULL) {
        rc = get_fill(s);
        if (rc != 0)
            return rc;
    }
    n = (size_t)min_u64(in.n, CHUNK_BYTES - s->fill_bytes);
    memcpy((char *)s->fill + s->fill_bytes, in.p, n);
    s->fill_bytes += (uint32_t)n;
    *took = n;
    return s->fill_bytes == CHUNK_BYTES ? queue_fill(s) : 0;
}

/* ---- the content ---- */

int stage_append(struct stage *s, struct bytes in, size_t *taken)
{
    int rc = s->rc;
    size_t took;

    *taken = 0;
    if (rc != 0)
        return rc;
    if (in.n > s->limit_bytes || s->bytes > s->limit_bytes - in.n)
        return DFS_ETOOBIG;
    while (*taken < in.n) {
        struct bytes rest = bytes_of(in.p + *taken, in.n - *taken);
        rc = in_file(s) ? append_file(s, rest, &took) : append_memory(s, rest, &took);
        if (took > 0) {
            running_crc_add(&s->sums, bytes_of(rest.p, took));
            s->bytes += took;
            *taken += took;
        }
        if (rc != 0)
            return rc;
    }
    return 0;
}

/* A chunk to fill, if there is one without waiting. */
static size_t file_room(struct stage *s, void **p)
{
    if (s->fill == NULL && s->queued < SPILL_QUEUED_MAX && chunk_get(pool_of(s), s->privileged, &s->fill) == 0)
        s->fill_bytes = 0;
    if (s->fill == NULL)
        return 0;
    *p = (char *)s->fill + s->fill_bytes;
    return CHUNK_BYTES - s->fill_bytes;
}

size_t stage_room(struct stage *s, void **p)
{
    uint64_t most = s->limit_bytes - s->bytes;

    if (s->rc != 0 || most == 0)
        return 0;
    if (in_file(s))
        return (size_t)min_u64(file_room(s, p), most);
    if (s->bytes < DIRECT_FROM_BYTES || s->bytes >= s->let_in || should_spill(s, 1))
        return 0;
    most = min_u64(most, min_u64(s->let_in, s->memory_max) - s->bytes);
    return (size_t)min_u64(body_room(&s->body, p), most);
}

void stage_filled(struct stage *s, size_t n)
{
    const void *p;

    if (in_file(s)) {
        p = (const char *)s->fill + s->fill_bytes;
        s->fill_bytes += (uint32_t)n;
    } else {
        p = (const char *)s->body.chunks[s->body.body_bytes / CHUNK_BYTES] + s->body.body_bytes % CHUNK_BYTES;
        body_filled(&s->body, n);
    }
    running_crc_add(&s->sums, bytes_of(p, n));
    s->bytes += n;
    if (!in_file(s))
        watch_pace(s, s->bytes);
    else if (s->fill_bytes == CHUNK_BYTES)
        s->rc = queue_fill(s);
}

int stage_reset(struct stage *s)
{
    drop_content(s);
    s->era++;
    go_to(s, STAGE_MEMORY);
    s->bytes = s->file_bytes = s->let_in = 0;
    running_crc_release(&s->sums);
    s->rc = 0;
    return 0;
}

uint64_t stage_bytes(const struct stage *s)
{
    return s->bytes;
}

uint32_t stage_crc(const struct stage *s)
{
    return s->sums.crc;
}

struct block_sums *stage_new_sums(const struct stage *s)
{
    return block_sums_new(&s->sums);
}

bool stage_in_memory(const struct stage *s)
{
    return !in_file(s);
}

size_t stage_pieces(const struct stage *s)
{
    return in_file(s) ? 1 : body_pieces(&s->body);
}

struct bytes stage_piece(const struct stage *s, size_t i)
{
    return in_file(s) ? bytes_of(s->head, s->head_bytes) : body_piece(&s->body, i);
}

/* The body of a slow upload is complete: from here on its bytes are about to become dirty pages, and are admitted like any
 * others. */
static int admit_whole(struct stage *s)
{
    if (s->admit_asked)
        return wait_for_it(s);
    if (!s->slow || s->bytes == 0)
        return 0;
    s->slow = false;
    return ask_admission(s, min_u64(s->bytes, s->admit_max));
}

int stage_finish(struct stage *s)
{
    go_to(s, in_file(s) ? STAGE_FILE_WHOLE : STAGE_MEMORY_WHOLE);
    if (s->rc != 0)
        return s->rc;
    if (!in_file(s))
        return admit_whole(s);
    if (s->fill != NULL && s->fill_bytes > 0) {
        int rc = queue_fill(s);
        if (rc != 0)
            return rc;
    }
    if (s->busy || s->queued > 0)
        return wait_for_it(s);
    return 0;
}

void stage_note_stored(struct stage *s)
{
    return_admitted_bytes(s);
    if (s->privileged || loop_now_ms(s->loop) >= s->turn.ticket.started_ms + TURN_FOR_PEERS_MS)
        stage_end_turn(s);
}

bool stage_waits_for_uploads(const struct stage *s)
{
    return s->chunk_asked || (s->turn_state == TURN_AWAITED && !disk_monitor_has_old_call(s->loc->monitor));
}

bool stage_waits_for_admission(const struct stage *s)
{
    return s->admit_asked;
}

/* ---- reading it back ---- */

static int other_bytes(const struct stage *s)
{
    log_error("an upload's staging file of %llu bytes in '%s' does not read back as it was written: the upload fails",
              (unsigned long long)s->bytes, s->loc->dir);
    errno = EIO;
    return DFS_EIO;
}

bool stage_expects_file(const struct stage *s)
{
    return s->expect_bytes > s->memory_max;
}

uint32_t stage_resets(const struct stage *s)
{
    return s->era;
}

uint64_t stage_spilled_bytes(const struct stage *s)
{
    if (s->rc != 0)
        return 0;
    return s->file_bytes - (s->busy && s->flight_era == s->era ? s->flight_bytes : 0);
}

int stage_reader_next_spilled(struct stage_reader *r, void *buf, size_t n)
{
    if (disk_read(r->stage->fd, buf, n, r->pos, NULL) != 0)
        return DFS_EIO;
    r->crc = crc32c(r->crc, buf, n);
    r->pos += n;
    return 0;
}

int stage_reader_next(struct stage_reader *r, void *buf, size_t n)
{
    const struct stage *s = r->stage;
    int rc;

    CHECK(n <= s->bytes - r->pos);
    if (s->file_bytes == 0) { /* not in_file(): the loop may free a pinned stage meanwhile, which changes its state */
        body_copy_out(&s->body, r->pos, buf, n);
        r->pos += n;
        return 0;
    }
    rc = disk_read(s->fd, buf, n, r->pos, NULL);
    if (rc != 0)
        return rc == DFS_ESHORT ? other_bytes(s) : rc;
    r->crc = crc32c(r->crc, buf, n);
    r->pos += n;
    return r->pos == s->bytes && r->crc != s->sums.crc ? other_bytes(s) : 0;
}

int stage_read_all(const struct stage *s, void *buf)
{
    struct stage_reader r = stage_reader_of(s);

    return stage_reader_next(&r, buf, s->bytes);
}
