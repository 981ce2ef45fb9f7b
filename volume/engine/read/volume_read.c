/* Reading one needle: from the page cache on the loop when all of it is there, else through its ring or by the reader pool.
 *
 * A small record is read with one call and always checked against its CRC.  What a larger one takes is in volume_read_large.c. */
#include "volume/engine/read/volume_read.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/read/cached_read.h"
#include "volume/engine/read/direct_buffer.h"
#include "volume/engine/read/doubts.h"
#include "volume/engine/read/listed_reads.h"
#include "volume/engine/read/ring_read.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/store.h"
#include "volume/engine/store_space.h"
#include "volume/engine/store_tenants.h"
#include "volume/engine/trash/segment.h"

/* A HEAD reads records up to this whole: that is as cheap as two calls, and tells the CRC for the ETag whatever form is stored. */
#define META_WHOLE_MAX (64u * 1024u)
/* Records of journals up to this size are read and verified in one pass. */
#define JOURNAL_WHOLE_MAX (2u << 20)
#define LOG_INTERVAL_MS 1000u
/* This many reads keep an array of four disks busy. */
#define BUSY_READS        5u

/* ---- what went wrong ---- */

int needle_read_corrupt(const struct needle_read *r, const struct volume_gen *g, const char *what)
{
    static struct log_gate gate;
    struct volume *v = r->volume;
    uint64_t suppressed;

    file_sums_forget(&g->sums, r->pos);
    if (r->value.deleted && collection_may_have_holes(volume_role(v)))
        return DFS_ECORRUPT; /* it may have been punched before the holes were counted, which is no damage */
    volume_suspect(v, r->fid.key);
    atomic_fetch_add_explicit(&v->corrupt_count, 1, memory_order_relaxed);
    if (log_every(&gate, LOG_INTERVAL_MS, &suppressed))
        log_error("corrupt record of %" PRIu32 ",%" PRIx64 " in '%s.dat' (revision %u) at %" PRIu64 ": %s (%" PRIu64
                  " more not shown)",
                  v->id, r->fid.key, v->base, g->revision, r->pos, what, suppressed);
    return DFS_ECORRUPT;
}

int needle_read_failed(const struct needle_read *r, const struct volume_gen *g, int rc)
{
    static struct log_gate gate;
    int err = errno;
    uint64_t suppressed;

    if (rc == DFS_EAGAIN)
        return rc;
    if (rc == DFS_ESHORT)
        return needle_read_corrupt(r, g, "the file ends inside it");
    volume_suspect(r->volume, r->fid.key);
    if (log_every(&gate, LOG_INTERVAL_MS, &suppressed))
        log_error("cannot read '%s.dat' at %" PRIu64 ": %s (%" PRIu64 " more not shown)", r->volume->base, r->pos,
                  strerror(err), suppressed);
    return rc;
}

static int refusal(struct volume *v, const struct volume_gen *g)
{
    unsigned bits = atomic_load_explicit(&v->no_write, memory_order_acquire);

    if ((bits & VOLUME_UNMOUNTED) != 0)
        return DFS_ENOVOLUME;
    if ((bits & VOLUME_BROKEN) != 0)
        return DFS_EIO;
    if ((bits & VOLUME_LOADING) != 0) {
        volume_request_load(v);
        return DFS_ELOADING;
    }
    if ((bits & VOLUME_OFFLINE) != 0)
        return DFS_EUNAVAILABLE;
    if (g == NULL) /* or it has come this very moment */
        return volume_gen_peek(v) != NULL ? DFS_ELOADING : DFS_EUNAVAILABLE;
    return 0;
}

/* ---- where it is ---- */

void needle_prefetch(struct store *s, const struct fid *fid)
{
    struct volume *v = store_find(s, fid->volume_id);
    const struct volume_gen *g = v != NULL ? volume_gen_peek(v) : NULL;

    if (g != NULL)
        needle_map_prefetch(g->map, fid->key);
}

static int locate(struct needle_read *r, const struct volume_gen *g)
{
    int rc = volume_gen_find(g, r->fid.key, &r->value);

    if (rc != 0)
        return rc;
    if (r->value.deleted && !r->read_deleted)
        return DFS_ENOTFOUND;
    r->pos = needle_offset_bytes(r->value.offset);
    r->coded = volume_gen_has_stub(g, r->value.offset);
    r->record_bytes = r->coded ? STUB_BYTES : needle_record_bytes(g->version, r->value.size);
    if (r->coded)
        r->range.bytes = 0;
    if (r->pos + r->record_bytes > atomic_load_explicit(&g->end, memory_order_acquire))
        return needle_read_corrupt(r, g, "it extends past the end of the data");
    return 0;
}

int needle_read_judge(struct needle_read *r, const struct volume_gen *g, const struct needle *n, uint64_t now_s)
{
    int rc = 0;

    if (n->key != r->fid.key || n->body_bytes != r->value.size)
        return needle_read_corrupt(r, g, "a different record is at that offset");
    if (!r->skip_cookie && !cookie_eq(n->cookie, r->fid.cookie)) {
        rc = DFS_ECOOKIE;
        r->is_doubted = doubts_cookie(g->version, n, r->fid.cookie);
        r->is_misleading = r->is_doubted && n->sum_differs;
    } else if (needle_expired(g->version, n, now_s)) {
        rc = DFS_ENOTFOUND;
    } else {
        r->is_doubted = doubts_has(r->fid.volume_id, n);
    }
    if (r->is_doubted)
        doubts_report(r->volume, n);
    return rc;
}

/* ---- small records ---- */

static bool read_whole(const struct needle_read *r)
{
    if (r->meta_only)
        return r->record_bytes <= META_WHOLE_MAX;
    return !needle_read_is_large(r->record_bytes) || r->record_bytes <= r->whole_bytes;
}

static int take_stub(struct needle_read *r, const struct volume_gen *g, const void *buf, uint64_t now_s)
{
    if (stub_decode(buf, g->shard_set, &r->stub) != 0)
        return needle_read_corrupt(r, g, "its stub fails its CRC");
    struct needle n = stub_needle(&r->stub);
    int rc = needle_read_judge(r, g, &n, now_s);

    if (rc != 0)
        return rc;
    r->version = g->version;
    r->needle = n;
    r->data_crc = stub_data_crc(&r->stub);
    r->shard_set = g->shard_set;
    return 0;
}

static int take_whole(struct needle_read *r, const struct volume_gen *g, const void *buf, uint64_t now_s)
{
    struct needle n;
    struct bytes data;
    uint32_t crc;
    int rc = needle_decode(g->version, bytes_of(buf, (size_t)r->record_bytes), &n, &data);

    if (rc != 0)
        return needle_read_corrupt(r, g, "its lengths contradict each other");
    rc = needle_read_judge(r, g, &n, now_s);
    if (rc != 0)
        return rc;
    crc = crc32c(0, data.p, data.n);
    if (n.body_bytes != 0 && !crc32c_matches(n.checksum, crc)) {
        if (!r->meta_only)
            return needle_read_corrupt(r, g, "checksum");
        crc = g->version == NEEDLE_V3 ? n.checksum : crc32c_unmask(n.checksum);
    }
    r->version = g->version;
    r->needle = n;
    r->data_crc = crc;
    r->is_misleading = r->is_doubted && doubts_flags(g->version, &n, data.p);
    r->data = r->meta_only ? BYTES_NONE : data;
    r->in_memory = true;
    return 0;
}

/* The reads that the directory's pool and the rings have in hand. */
static uint32_t pending_reads(const struct disk_location *loc)
{
    return work_pending(loc->readers) + loc->ring_range_count;
}

int needle_read_bytes(const struct volume_gen *g, void *buf, size_t n, uint64_t pos, bool cached)
{
    bool may_jump_queue = cached && pending_reads(g->volume->location) >= FAIR_RUNNING_MIN;

    if (may_jump_queue && !disk_said_resident(g->residency, pos, n))
        return DFS_EAGAIN;
    return volume_gen_read_either(g, buf, n, pos, cached);
}

/* On the loop, without waiting for anything. */
static int fetch_cached(struct needle_read *r, struct volume_gen *g)
{
    uint64_t now_s = loop_wall_s(r->loop);
    void *buf;
    int rc;

    if (r->range.bytes != 0)
        return needle_read_range(r, g, RANGE_CACHED);
    if (!read_whole(r))
        return needle_read_ends(r, g, true, now_s);
    if (needle_read_is_large(r->record_bytes))
        return DFS_EAGAIN; /* more than the scratch holds, and than a step may take */
    if (r->wanted.bytes != 0 && !disk_said_resident(g->residency, r->pos, r->record_bytes))
        return DFS_EAGAIN; /* even a read that does not wait would start the kernel's readahead */
    buf = loop_scratch(r->loop);
    rc = needle_read_bytes(g, buf, (size_t)r->record_bytes, r->pos, true);
    if (rc != 0)
        return needle_read_failed(r, g, rc);
    volume_gen_read_good(g, true);
    return r->coded ? take_stub(r, g, buf, now_s) : take_whole(r, g, buf, now_s);
}

/* Only the record itself can prove a cookie wrong. */
static bool take_from_table(struct needle_read *r)
{
    struct version_entry entry;

    if (!version_table_find(r->gen, &(struct idx_row){r->fid.key, r->value.offset, r->value.size}, &entry))
        return false;
    if (!r->skip_cookie && !cookie_eq(entry.id.cookie, r->fid.cookie))
        return false;
    r->version = r->gen->version;
    r->needle = (struct needle){.cookie = entry.id.cookie,
                                .key = entry.id.key,
                                .body_bytes = entry.id.size,
                                .data_bytes = entry.data_bytes,
                                .append_at_ns = entry.id.time_ns};
    r->in_memory = true;
    return true;
}

/* In its turn.  Only a step that suits the ring comes with RANGE_ASK. */
static int fetch_held(struct needle_read *r, enum range_effort effort)
{
    uint64_t now_s = clock_wall_s();
    int rc;

    if (r->cookie_only && take_from_table(r))
        return 0;
    if (r->range.bytes != 0)
        return needle_read_range(r, r->gen, effort);
    if (!read_whole(r))
        return needle_read_ends(r, r->gen, false, now_s);
    r->buf = malloc((size_t)r->record_bytes);
    if (r->buf == NULL)
        return DFS_ENOMEM;
    if (r->wanted.bytes != 0) /* so that the kernel's readahead adds nothing to a small chunk */
        disk_prefetch(r->gen->fd, r->pos, r->record_bytes);
    rc = volume_gen_read_either(r->gen, r->buf, (size_t)r->record_bytes, r->pos, effort != RANGE_WAIT);
    if (rc != 0)
        return needle_read_failed(r, r->gen, rc);
    volume_gen_read_good(r->gen, false);
    return r->coded ? take_stub(r, r->gen, r->buf, now_s) : take_whole(r, r->gen, r->buf, now_s);
}

/* ---- the pool ---- */

/* From here on the trash segment stands in for the .dat. */
static int locate_in_trash(struct needle_read *r)
{
    struct volume_gen *box;
    struct file_version found;
    int rc = segment_find(r->volume, r->fid.key, &found, &box);

    if (rc != 0)
        return rc;
    volume_gen_unref(r->gen);
    r->gen = box;
    r->coded = false;
    r->value = (struct needle_value){.size = found.size, .deleted = true};
    r->pos = found.pos;
    r->record_bytes = file_version_bytes(&found);
    return 0;
}

static void run_fetch(struct needle_read *r)
{
    /* A map in memory was looked at on the loop: pool threads take no part in its epochs. */
    r->rc = r->step == NEEDLE_READ_ATTIC ? DFS_ENOTFOUND : needle_map_may_block(r->gen->map) ? locate(r, r->gen) : 0;
    r->step = NEEDLE_READ_FETCH;
    if (r->rc == DFS_ENOTFOUND && r->read_trash)
        r->rc = locate_in_trash(r);
    if (r->rc == 0)
        r->rc = fetch_held(r, RANGE_WAIT);
}

static void note_waits(struct needle_read *r, uint64_t began_ns)
{
    struct disk_location *loc = r->volume->location;
    uint64_t took_ns = clock_mono_ns() - began_ns;

    r->waits.dir_index = loc->index;
    r->waits.queue_ns += began_ns - r->queued_ns;
    r->waits.read_ns += took_ns;
    metric_observe_ns(&loc->queue_seconds, began_ns - r->queued_ns);
    metric_observe_ns(&loc->read_seconds, took_ns);
}

static struct disk_queue *queue_of(const struct needle_read *r)
{
    return &r->volume->location->read_queue;
}

void needle_read_end_turn(struct needle_read *r)
{
    if (r->has_turn)
        disk_queue_leave(queue_of(r), &r->turn);
    r->has_turn = false;
}

static void run_step(struct work *work)
{
    struct needle_read *r = CONTAINER_OF(work, struct needle_read, work);
    uint64_t began_ns = clock_mono_ns();
    struct disk_call call = disk_call_begin(r->volume->location->monitor, DISK_IO_READ);

    ring_read_prepare(r);
    switch ((enum needle_read_step)r->step) {
    case NEEDLE_READ_FETCH:
    case NEEDLE_READ_ATTIC:
        run_fetch(r);
        break;
    case NEEDLE_READ_CHECK:
        needle_read_check_part(r);
        break;
    case NEEDLE_READ_PIECE:
        needle_read_fetch_piece(r);
        break;
    case NEEDLE_READ_LIST:
        r->rc = needle_read_list(r, RANGE_WAIT);
        break;
    case NEEDLE_READ_READY:
        break;
    }
    (void)disk_call_end(call, r->rc);
    note_waits(r, began_ns);
    if (r->step != NEEDLE_READ_FETCH || !needle_read_has_paid_for_check(r))
        needle_read_end_turn(r);
}

static void on_step(struct work *work)
{
    struct needle_read *r = CONTAINER_OF(work, struct needle_read, work);
    int rc = r->rc;

    if (rc == 0 && r->step == NEEDLE_READ_CHECK) {
        needle_read_submit(r, NEEDLE_READ_CHECK);
        return;
    }
    needle_read_check_over(r);
    if (rc == 0 && r->step == NEEDLE_READ_FETCH && !r->in_memory && !r->coded) {
        rc = needle_read_large_ready(r);
        if (rc == DFS_EAGAIN)
            return; /* r is the pool's again: nothing of it may be touched */
        r->rc = rc;
    }
    needle_read_end_turn(r);
    r->done(r, rc);
}

/* Runs a step on the loop, whose ring has loaded the bytes.  The pool repeats it after a failed load or another miss, so that the
 * errors of a disk are judged and counted in one place. */
static void on_loaded(struct needle_read *r, bool is_loaded, struct disk_call call, uint64_t began_ns)
{
    struct disk_location *loc = r->volume->location;
    int rc = DFS_EAGAIN;

    if (is_loaded)
        rc = r->step == NEEDLE_READ_LIST ? needle_read_list(r, RANGE_ASK) : fetch_held(r, RANGE_ASK);
    if (disk_call_end(call, rc) == DFS_EAGAIN) {
        free(r->buf);
        r->buf = NULL;
        work_submit(loc->readers, &r->work);
        return;
    }
    r->rc = rc;
    loc->ring_reads++;
    note_waits(r, began_ns);
    on_step(&r->work);
}

static void on_turn(struct disk_turn *turn)
{
    struct needle_read *r = CONTAINER_OF(turn, struct needle_read, turn);

    if (!ring_read_start(r, on_loaded))
        work_submit(r->volume->location->readers, &r->work);
}

/* False: on_turn() will be called. */
static bool take_turn(struct needle_read *r)
{
    struct fair_ticket *t = &r->turn.ticket;

    t->tenant = r->tenant != 0 ? r->tenant : volume_tenant_id(r->volume);
    if (r->step == NEEDLE_READ_PIECE || !r->is_download)
        t->tenant = tenant_id_of_begun(t->tenant);
    t->cost = r->step == NEEDLE_READ_LIST ? needle_read_list_cost(r) : FAIR_SEEK_COST + needle_read_step_bytes(r);
    r->waits.read_cost += t->cost;
    r->turn.start = on_turn;
    r->has_turn = true;
    return disk_queue_enter(queue_of(r), &r->turn);
}

void needle_read_submit(struct needle_read *r, enum needle_read_step step)
{
    r->step = (uint8_t)step;
    r->rc = 0;
    r->queued_ns = clock_mono_ns();
    r->work = (struct work){.loop = r->loop, .run = run_step, .done = on_step};
    r->work.adds_threads = volume_role(r->volume) != COLLECTION_USER || volume_has_slow_reads(r->volume);
    if (step == NEEDLE_READ_READY || r->has_turn || take_turn(r))
        on_turn(&r->turn);
}

bool needle_read_is_moving(const struct needle_read *r, uint64_t since_ms)
{
    return disk_queue_is_moving(queue_of(r), &r->turn, since_ms);
}

void needle_read_cancel(struct needle_read *r)
{
    if (!disk_queue_cancel(queue_of(r), &r->turn))
        return;
    r->has_turn = false;
    r->waits.read_cost -= r->turn.ticket.cost;
    r->rc = DFS_ECANCELLED;
    on_step(&r->work);
}

/* Keeps a generation beyond this step: g, or a newer one that has been published since it was looked at. */
static int hold(struct needle_read *r, const struct volume_gen *g)
{
    if (r->gen != NULL)
        return 0;
    r->gen = volume_gen_ref(r->volume);
    if (r->gen == NULL)
        return refusal(r->volume, NULL);
    if (r->gen == g || needle_map_may_block(r->gen->map))
        return 0;
    return locate(r, r->gen);
}

bool needle_read_would_pile_up(const struct needle_read *r)
{
    const struct disk_location *loc = r->volume->location;

    return disk_monitor_hangs(loc->monitor) && pending_reads(loc) >= LOCATION_READERS;
}

static int fetch_in_turn(struct needle_read *r, const struct volume_gen *g)
{
    int rc = needle_read_would_pile_up(r) ? DFS_EUNAVAILABLE : hold(r, g);

    if (rc != 0)
        return rc;
    needle_read_submit(r, NEEDLE_READ_FETCH);
    return DFS_EAGAIN;
}

static int fetch_from_trash(struct needle_read *r)
{
    r->gen = volume_gen_ref(r->volume);
    if (r->gen == NULL)
        return refusal(r->volume, NULL);
    needle_read_submit(r, NEEDLE_READ_ATTIC);
    return DFS_EAGAIN;
}

/* ---- the calls ---- */

/* A long unverified range is copied by the pool, whereas a cached record is sent straight from the page cache. */
static bool is_cheaper_from_file(const struct needle_read *r, const struct volume_gen *g)
{
    return r->range.bytes > NEEDLE_READ_SMALL_MAX && volume_role(r->volume) == COLLECTION_FS && needle_read_can_send_at_once(r, g);
}

static int start(struct needle_read *r)
{
    struct volume_gen *g = volume_gen_peek(r->volume);
    int rc = refusal(r->volume, g);

    if (rc != 0)
        return rc;
    if (needle_map_may_block(g->map))
        return fetch_in_turn(r, g);
    rc = locate(r, g);
    if (rc != 0)
        return rc == DFS_ENOTFOUND && r->read_trash ? fetch_from_trash(r) : rc;
    if (r->cookie_only && version_table_applies(g))
        return fetch_in_turn(r, g);
    r->is_checked_by_reader = is_cheaper_from_file(r, g);
    if (r->is_checked_by_reader)
        r->range.bytes = 0;
    if (!read_whole(r) && r->range.bytes == 0) {
        rc = hold(r, g);
        if (rc != 0)
            return rc;
        g = r->gen;
    }
    rc = fetch_cached(r, g);
    if (rc == DFS_EAGAIN)
        return fetch_in_turn(r, g);
    return rc == 0 && !r->in_memory && !r->coded ? needle_read_large_ready(r) : rc;
}

static bool is_being_punched(struct volume *v)
{
    const struct volume_gen *g = volume_gen_peek(v);

    return g != NULL && (atomic_load(&g->punch.has_run) || atomic_load(&g->punch.punched_bytes) != 0);
}

/* Journals have no undo, and the data of a deleted record may be gone. */
static void apply_role(struct needle_read *r)
{
    enum collection_role role = volume_role(r->volume);

    CHECK(r->range.bytes <= NEEDLE_READ_RANGE_MAX);
    if (role != COLLECTION_S3 || r->volume->shared->options.read_check_always)
        r->wanted.bytes = 0;
    if (collection_may_have_holes(role))
        r->section = read_section_enter(&r->volume->read_sections);
    if (r->read_deleted && collection_holds_content(role) && is_being_punched(r->volume))
        r->read_deleted = r->meta_only;
    if (!collection_holds_journals(role)) {
        if (role != COLLECTION_FS) /* its readers check a CRC in each block, as those of journals do */
            r->range.bytes = 0;
        return;
    }
    r->read_deleted &= r->meta_only;
    r->read_trash = false;
    r->whole_bytes = (uint32_t)max_u64(r->whole_bytes, JOURNAL_WHOLE_MAX);
}

int needle_read_start(struct needle_read *r)
{
    int rc;

    r->coded = false;
    r->is_doubted = r->is_misleading = false;
    r->volume = store_find(r->store, r->fid.volume_id);
    if (r->volume == NULL)
        return DFS_ENOVOLUME;
    apply_role(r);
    rc = start(r);
    if (rc != DFS_EAGAIN && r->gen == NULL)
        read_section_leave(&r->section);
    if (rc != 0 && rc != DFS_EAGAIN)
        needle_read_release(r);
    return rc;
}

int needle_read_hold_listed(struct needle_read *r)
{
    r->volume = store_find(r->store, r->fid.volume_id);
    if (r->volume == NULL)
        return DFS_ENOVOLUME;
    if (!listed_reads_suit(r))
        return DFS_EUNSUPPORTED;
    apply_role(r);
    r->gen = volume_gen_ref(r->volume);
    int rc = refusal(r->volume, r->gen);

    if (rc != 0 || needle_map_may_block(r->gen->map))
        return rc != 0 ? rc : DFS_EUNSUPPORTED;
    struct needle_range range = r->range;

    rc = locate(r, r->gen);
    r->range = range; /* locate() clears it for a stub */
    return rc == 0 && r->coded ? DFS_EUNSUPPORTED : rc;
}

static bool locate_large(struct needle_read *r)
{
    r->volume = store_find(r->store, r->fid.volume_id);
    if (r->volume == NULL || !collection_holds_content(volume_role(r->volume)))
        return false;
    r->gen = volume_gen_ref(r->volume);
    if (r->gen != NULL)
        r->section = read_section_enter(&r->volume->read_sections);
    return refusal(r->volume, r->gen) == 0 && !needle_map_may_block(r->gen->map) && locate(r, r->gen) == 0 &&
           needle_read_is_large(r->record_bytes);
}

bool cached_read_open(struct needle_read *r)
{
    struct epoch *epoch = r->store->shared.epoch;
    struct epoch_slot *slot;

    if (epoch_register(epoch, &slot) != 0)
        return false;
    bool is_found = locate_large(r);
    epoch_unregister(epoch, slot);
    return is_found && needle_read_open_cached(r);
}

static bool has_busy_readers(struct disk_location *loc)
{
    return work_pending(loc->readers) + disk_queue_waiting(&loc->read_queue) >= BUSY_READS;
}

static bool would_queue(struct volume *v, uint64_t key, uint64_t off)
{
    const struct volume_gen *g = volume_gen_peek(v);
    struct needle_value value;

    if (refusal(v, g) != 0 || !volume_has_slow_reads(v) || !has_busy_readers(v->location))
        return false;
    if (needle_map_may_block(g->map))
        return true;
    if (volume_gen_find(g, key, &value) != 0 || value.deleted || off >= value.size || volume_gen_has_stub(g, value.offset))
        return false;
    /* The first page may be there for the sake of the preceding record. */
    uint64_t bytes = min_u64(value.size - off, 2 * memory_page_bytes());

    return !disk_said_resident(g->residency, needle_offset_bytes(value.offset) + off, bytes);
}

bool cached_read_would_queue(struct store *s, const struct fid *fid, uint64_t off)
{
    struct epoch_slot *slot;

    if (epoch_register(s->shared.epoch, &slot) != 0)
        return false;
    struct volume *v = store_find(s, fid->volume_id);
    bool queues = v != NULL && would_queue(v, fid->key, off);

    epoch_unregister(s->shared.epoch, slot);
    return queues;
}

void needle_read_release(struct needle_read *r)
{
    needle_read_large_release(r);
    direct_buffer_free(r->buf);
    r->buf = NULL;
    read_section_leave(&r->section);
    if (r->gen != NULL)
        volume_gen_unref(r->gen);
    r->gen = NULL;
    r->in_memory = false;
    r->data = BYTES_NONE;
}
