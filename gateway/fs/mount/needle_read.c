/* A needle_range is one request to a volume server.  Assemblies wait for it with their pieces, and a handle may keep it for later
 * reads.  A needle never changes, so what was read ahead needs no invalidation. */
#include "gateway/fs/mount/needle_read.h"

#include <stdlib.h>

#include "gateway/fs/mount/pace.h"
#include "gateway/fs/mount/relayed_call.h"
#include "gateway/journal/fetch.h"
#include "gateway/map/peer/peer_buffer.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define RUNNING_MAX           32u         /* in one queue */
#define RECENT_PIECES         64u         /* of an assembly, whose ranges a further piece may share */
#define GAP_BYTES_MAX         (16u << 10) /* that a range reads in vain, to include a further extent of its needle */
#define AHEAD_BYTES_MAX       (32u << 20) /* of one handle */
#define AHEAD_TOTAL_BYTES_MAX (48u << 20) /* of all */
#define AHEAD_RANGES_MAX      64u
#define AHEAD_FACTOR          4u          /* times what was read in sequence */
#define DEFERRED_BYTES_MIN    (32u << 10) /* of a copy; each keeps its range in memory */
#define LOAN_LOG_MS           86400000u   /* on hard disks it is the normal state */

struct needle_range {
    struct mount *mount;
    uint32_t references;
    struct fid fid;
    uint32_t start, bytes; /* of the needle's content; whole blocks */
    const char *stored;    /* in `buffer` or in `response` */
    char *buffer;          /* if the mount has no key */
    enum { RANGE_QUEUED, RANGE_RUNNING, RANGE_DONE } state;
    int rc;
    struct fetch fetch;
    struct relayed_call task; /* these four if it has one */
    struct peer_buffer *response;
    uint32_t needle_bytes;
    uint64_t proof;
    LIST_HEAD(, assembly_piece) pieces;
    uint64_t file_end; /* of the last byte for which it is read */
    TAILQ_ENTRY(needle_range) queue_link, ahead_link;
};

struct assembly_piece {
    struct assembly *assembly;
    struct needle_range *range;
    uint32_t needle_offset, length;
    char *to;
    LIST_ENTRY(assembly_piece) assembly_link, range_link;
};

static bool is_same_needle(const struct fid *a, const struct fid *b)
{
    return a->key == b->key && a->volume_id == b->volume_id;
}

/* ---- ranges ---- */

static void on_fetched(struct fetch *f, int rc);

/* A worker loop may call these three, which read only what is constant while the range is running. */
static bool is_intact(const struct needle_range *r, const char *stored)
{
    return fs_blocks_are_intact(stored, r->bytes, r->fid.key, r->start / FS_BLOCK_BYTES);
}

static bool verify_fetch(struct fetch *f)
{
    return is_intact(CONTAINER_OF(f, struct needle_range, fetch), f->req.buffer);
}

static bool verify_task(struct relayed_call *task, struct bytes response)
{
    const struct needle_range *r = CONTAINER_OF(task, struct needle_range, task);

    return response.n == r->fetch.req.length && is_intact(r, response.p);
}

static void on_task_done(struct partition_call *call, int rc, struct bytes response)
{
    struct needle_range *r = CONTAINER_OF(call, struct needle_range, task.call);

    if (rc == 0 && response.n != r->fetch.req.length)
        rc = DFS_EPROTO;
    if (rc == 0) {
        peer_buffer_unref(r->response); /* of a read that has found a wrong checksum */
        r->response = partitions_keep_response(r->mount->options.partitions);
        r->stored = response.p;
    }
    on_fetched(&r->fetch, rc);
}

static void start_task(struct needle_range *r)
{
    const struct fetch_request *req = &r->fetch.req;
    Fs__Needle *needle = FS_MESSAGE(Needle, needle, .volume = r->fid.volume_id, .key = r->fid.key, .cookie = r->fid.cookie,
                                    .size = r->needle_bytes, .proof = r->proof);
    const Fs__Task *task = FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__READ, .needle = needle, .offset = req->offset,
                                      .length = req->length, .is_unverified = req->is_unverified);

    r->task.verify = verify_task;
    relayed_call_start(r->mount, &r->task, task, BYTES_NONE, on_task_done);
}

static void fetch_range(struct needle_range *r, bool is_unverified)
{
    r->fetch.req = (struct fetch_request){
        .fid = r->fid,
        .tenant = r->mount->ids.writer.tenant,
        .buffer = r->buffer,
        .offset = fs_stored_bytes(r->start),
        .length = fs_stored_bytes(r->bytes),
        .is_unverified = is_unverified,
        .fails_if_denied = true,
        .verify = verify_fetch,
        .done = on_fetched,
    };
    if (r->mount->options.has_key)
        start_task(r);
    else
        journal_fetch_start(r->mount->options.objects, &r->fetch);
}

static struct read_queue *queue_of(const struct needle_range *r)
{
    return &r->mount->read_queues[r->fid.volume_id % READ_QUEUES];
}

static void start_queued(const struct mount *m, struct read_queue *q)
{
    while (q->running < RUNNING_MAX && !m->is_freeing && !TAILQ_EMPTY(&q->waiting)) {
        struct needle_range *r = TAILQ_FIRST(&q->waiting);

        TAILQ_REMOVE(&q->waiting, r, queue_link);
        r->state = RANGE_RUNNING;
        q->running++;
        fetch_range(r, true);
    }
}

/* Begins to read the blocks that have these bytes of the extent's needle.  The caller has the only reference. */
static struct needle_range *new_range(struct mount *m, const struct file_extent *e, uint32_t needle_offset, uint32_t length)
{
    uint32_t start = needle_offset / FS_BLOCK_BYTES * FS_BLOCK_BYTES;
    uint32_t end = (needle_offset + length + FS_BLOCK_BYTES - 1) / FS_BLOCK_BYTES * FS_BLOCK_BYTES;
    struct needle_range *r = malloc(sizeof *r);

    if (r == NULL)
        return NULL;
    *r = (struct needle_range){.mount = m,
                               .references = 1,
                               .fid = e->fid,
                               .start = start,
                               .bytes = (uint32_t)min_u64(end, e->needle_bytes) - start,
                               .state = RANGE_QUEUED};
    r->needle_bytes = e->needle_bytes;
    r->proof = e->proof;
    if (!m->options.has_key) {
        r->buffer = buffer_pool_get(&m->buffers, fs_stored_bytes(r->bytes));
        if (r->buffer == NULL) {
            free(r);
            return NULL;
        }
        r->stored = r->buffer;
    }
    TAILQ_INSERT_TAIL(&queue_of(r)->waiting, r, queue_link);
    start_queued(m, queue_of(r));
    return r;
}

static void unref_range(struct needle_range *r)
{
    struct mount *m = r->mount;
    struct read_queue *q = queue_of(r);

    r->references--;
    if (r->references > 0)
        return;
    if (r->state == RANGE_QUEUED)
        TAILQ_REMOVE(&q->waiting, r, queue_link);
    if (r->state == RANGE_RUNNING)
        q->running--;
    journal_fetch_release(&r->fetch);
    relayed_call_cancel(&r->task);
    peer_buffer_unref(r->response);
    buffer_pool_put(&m->buffers, r->buffer, fs_stored_bytes(r->bytes));
    free(r);
    start_queued(m, q);
}

static void fail_assembly(struct assembly *a, int rc, const struct fid *fid)
{
    if (a->rc == 0) {
        a->rc = rc;
        a->failed = *fid;
    }
}

static void copy_piece(const struct assembly_piece *p)
{
    fs_blocks_read(p->range->stored, p->needle_offset - p->range->start, p->to, p->length);
}

/* Returns false if the piece is to be copied now. */
static bool defer_copy(const struct assembly_piece *p)
{
    if (!p->assembly->defers_copies || p->length < DEFERRED_BYTES_MIN)
        return false;
    struct assembly_piece *copy = malloc(sizeof *copy);

    if (copy == NULL)
        return false;
    *copy = *p;
    copy->range->references++;
    LIST_INSERT_HEAD(&copy->assembly->copies, copy, assembly_link);
    return true;
}

static void deliver(const struct assembly_piece *p)
{
    if (p->range->rc != 0)
        fail_assembly(p->assembly, p->range->rc, &p->range->fid);
    else if (!defer_copy(p))
        copy_piece(p);
}

static void free_piece(struct assembly_piece *p)
{
    LIST_REMOVE(p, assembly_link);
    LIST_REMOVE(p, range_link);
    unref_range(p->range);
    free(p);
}

/* A verified read finds an intact replica, and starts the repair of a corrupt one. */
static void on_fetched(struct fetch *f, int rc)
{
    struct needle_range *r = CONTAINER_OF(f, struct needle_range, fetch);
    bool is_verified = r->mount->options.has_key ? r->task.is_verified : f->is_verified;
    char name[FID_TEXT_MAX];

    if (rc == 0 && !is_verified && !is_intact(r, r->stored))
        rc = DFS_ECORRUPT;
    if (rc == DFS_ECORRUPT && f->req.is_unverified) {
        fetch_range(r, false);
        return;
    }
    if (rc != 0 && rc != DFS_ENOTFOUND) {
        fid_format(&r->fid, name);
        log_error("cannot read the needle %s: %s", name, dfs_err_text(rc));
    }
    r->state = RANGE_DONE;
    r->rc = rc;
    r->references++;
    queue_of(r)->running--;
    start_queued(r->mount, queue_of(r));
    while (!LIST_EMPTY(&r->pieces)) {
        struct assembly *a = LIST_FIRST(&r->pieces)->assembly;

        deliver(LIST_FIRST(&r->pieces));
        free_piece(LIST_FIRST(&r->pieces));
        if (LIST_EMPTY(&a->pieces))
            a->done(a);
    }
    unref_range(r);
}

/* ---- assemblies ---- */

/* Random writes cut a needle into many extents.  Returns the last that one range should read together with `e`, or `e` itself. */
static const struct file_extent *last_neighbor(const struct file_layout *l, const struct file_extent *e, uint64_t file_end)
{
    const struct file_extent *last = e;

    for (const struct file_extent *next = file_layout_next(l, e); next != NULL && next - last <= RECENT_PIECES;
         next = file_layout_next(l, next)) {
        uint32_t end = last->needle_offset + last->length;

        if (next->offset + next->length > file_end)
            break;
        if (next->data != NULL || !is_same_needle(&next->fid, &e->fid))
            continue;
        if (next->needle_offset < end || next->needle_offset - end > GAP_BYTES_MAX)
            break;
        last = next;
    }
    return last;
}

/* Begins to read the extent from the file's offset `from` on, and its neighbors, up to `file_end` at most. */
static struct needle_range *read_extents(struct mount *m, const struct file_layout *l, const struct file_extent *e, uint64_t from,
                                         uint64_t file_end)
{
    const struct file_extent *last = last_neighbor(l, e, file_end);
    uint64_t to = min_u64(last->offset + last->length, file_end);
    uint32_t start = e->needle_offset + (uint32_t)(from - e->offset);
    uint32_t end = last->needle_offset + (uint32_t)(to - last->offset);
    struct needle_range *r = new_range(m, e, start, end - start);

    if (r != NULL)
        r->file_end = to;
    return r;
}

static bool has_byte(const struct needle_range *r, const struct fid *fid, uint32_t needle_offset)
{
    return is_same_needle(&r->fid, fid) && r->start <= needle_offset && needle_offset < r->start + r->bytes;
}

/* Small extents that are neighbours in the file are often in one block of their needle. */
static struct needle_range *find_range(const struct assembly *a, const struct read_ahead *ahead, const struct fid *fid,
                                       uint32_t needle_offset)
{
    const struct assembly_piece *p = a != NULL ? LIST_FIRST(&a->pieces) : NULL;
    struct needle_range *r = NULL;

    for (uint32_t i = 0; p != NULL && i < RECENT_PIECES; i++) {
        if (has_byte(p->range, fid, needle_offset))
            return p->range;
        p = LIST_NEXT(p, assembly_link);
    }
    if (ahead != NULL)
        TAILQ_FOREACH (r, &ahead->ranges, ahead_link)
            if (has_byte(r, fid, needle_offset))
                break;
    return r;
}

/* Takes the reference to the range. */
static void add_piece(struct assembly_piece piece)
{
    if (piece.range->state == RANGE_DONE) {
        deliver(&piece);
        unref_range(piece.range);
        return;
    }
    struct assembly_piece *p = malloc(sizeof *p);
    if (p == NULL) {
        fail_assembly(piece.assembly, DFS_ENOMEM, &piece.range->fid);
        unref_range(piece.range);
        return;
    }
    *p = piece;
    LIST_INSERT_HEAD(&p->assembly->pieces, p, assembly_link);
    LIST_INSERT_HEAD(&p->range->pieces, p, range_link);
}

static void add_extent(struct mount *m, struct assembly *a, const struct file_layout *l, const struct file_extent *e, uint64_t from,
                       uint64_t file_end, const struct read_ahead *ahead)
{
    uint64_t to = min_u64(e->offset + e->length, file_end);

    if (e->data != NULL) {
        memcpy(a->buffer + (from - a->offset), e->data + (from - e->offset), to - from);
        return;
    }
    while (from < to) {
        uint32_t needle_offset = e->needle_offset + (uint32_t)(from - e->offset);
        struct needle_range *r = find_range(a, ahead, &e->fid, needle_offset);

        if (r != NULL)
            r->references++;
        else
            r = read_extents(m, l, e, from, file_end);
        if (r == NULL) {
            fail_assembly(a, DFS_ENOMEM, &e->fid);
            return;
        }
        uint32_t length = (uint32_t)min_u64(to - from, r->start + r->bytes - needle_offset);

        add_piece((struct assembly_piece){
            .assembly = a, .range = r, .needle_offset = needle_offset, .length = length, .to = a->buffer + (from - a->offset)});
        from += length;
    }
}

void assembly_add(struct mount *m, struct assembly *a, const struct file_layout *l, uint64_t from, uint64_t to,
                  const struct read_ahead *ahead)
{
    CHECK(l->start <= from && from <= to && to <= l->end);
    for (const struct file_extent *e = file_layout_find(l, from); e != NULL && e->offset < to && from < to;
         e = file_layout_next(l, e)) {
        uint64_t start = max_u64(e->offset, from);
        uint64_t end = min_u64(e->offset + e->length, to);

        memset(a->buffer + (from - a->offset), 0, start - from);
        add_extent(m, a, l, e, start, to, ahead);
        from = end;
    }
    memset(a->buffer + (from - a->offset), 0, to - from);
}

void assembly_copy(const struct assembly *a)
{
    const struct assembly_piece *p;

    LIST_FOREACH (p, &a->copies, assembly_link)
        copy_piece(p);
}

void assembly_reset(struct assembly *a)
{
    for (struct assembly_piece *p = LIST_FIRST(&a->copies), *next; p != NULL; p = next) {
        next = LIST_NEXT(p, assembly_link);
        unref_range(p->range);
        free(p);
    }
    LIST_INIT(&a->copies);
    while (!LIST_EMPTY(&a->pieces))
        free_piece(LIST_FIRST(&a->pieces));
    a->rc = 0;
}

/* ---- reading ahead ---- */

static void drop_first(struct mount *m, struct read_ahead *ahead)
{
    struct needle_range *r = TAILQ_FIRST(&ahead->ranges);

    TAILQ_REMOVE(&ahead->ranges, r, ahead_link);
    ahead->range_count--;
    if (ahead->range_count == 0)
        m->streams--;
    m->read_ahead_bytes -= r->bytes;
    unref_range(r);
}

static void drop_all(struct mount *m, struct read_ahead *ahead)
{
    while (ahead->range_count > 0)
        drop_first(m, ahead);
}

void read_ahead_clear(struct mount *m, struct read_ahead *ahead)
{
    drop_all(m, ahead);
    read_window_drop(&ahead->window);
}

void read_ahead_note(struct mount *m, struct read_ahead *ahead, const struct noted_read *r)
{
    static struct log_gate gate;
    uint64_t debt_bytes = m->read_account.debt_bytes;
    uint64_t suppressed;

    if (!read_window_note(&ahead->window, &m->read_account, r))
        drop_all(m, ahead);
    if (m->read_account.debt_bytes > debt_bytes && log_every(&gate, LOAN_LOG_MS, &suppressed))
        log_info("reads are slow, so the mount reads further ahead");
    while (ahead->range_count > 0 && TAILQ_FIRST(&ahead->ranges)->file_end + r->length <= r->offset)
        drop_first(m, ahead);
}

/* Reads the extent from `ahead_offset` on, or so many bytes of it, unless an earlier range has that. */
static bool add_ahead(struct mount *m, struct read_ahead *ahead, const struct file_layout *l, const struct file_extent *e,
                      uint32_t step_bytes)
{
    uint64_t from = ahead->window.ahead_offset;
    uint64_t end = e->offset + e->length;

    if (from < e->offset || e->data != NULL) {
        read_window_advance(&ahead->window, min_u64(from < e->offset ? e->offset : end, from + step_bytes));
        return true;
    }
    uint32_t needle_offset = e->needle_offset + (uint32_t)(from - e->offset);
    struct needle_range *r = find_range(NULL, ahead, &e->fid, needle_offset);

    if (r == NULL) {
        r = read_extents(m, l, e, from, from + step_bytes);
        if (r == NULL)
            return false;
        TAILQ_INSERT_TAIL(&ahead->ranges, r, ahead_link);
        if (ahead->range_count == 0)
            m->streams++;
        ahead->range_count++;
        m->read_ahead_bytes += r->bytes;
    }
    read_window_advance(&ahead->window, min_u64(end, from + (r->start + r->bytes - needle_offset)));
    r->file_end = max_u64(r->file_end, ahead->window.ahead_offset);
    return true;
}

void read_ahead_extend(struct mount *m, struct read_ahead *ahead, const struct layout_cache *layouts)
{
    const struct read_window *w = &ahead->window;
    uint64_t share_bytes = min_u64(AHEAD_BYTES_MAX, AHEAD_TOTAL_BYTES_MAX / 2 / max_u64(m->streams, 1));
    uint64_t wanted_bytes = min_u64(share_bytes, AHEAD_FACTOR * w->sequential_bytes);
    uint64_t window_bytes = pace_ahead_bytes(m, wanted_bytes, w->sequential_bytes);

    while (ahead->range_count < AHEAD_RANGES_MAX && m->read_ahead_bytes < AHEAD_TOTAL_BYTES_MAX) {
        uint32_t step_bytes = read_window_step(w, window_bytes);
        const struct file_layout *l = step_bytes != 0 ? layout_cache_find(layouts, w->ahead_offset) : NULL;
        const struct file_extent *e = l != NULL ? file_layout_find(l, w->ahead_offset) : NULL;

        if (e == NULL || !add_ahead(m, ahead, l, e, step_bytes))
            return;
    }
}
