/* gateway/nbd/vdisk on a journal in memory: random histories against flat arrays, and the limits on cost and space.
 *
 * A disk under test uses a region of a few MiB somewhere in its 16 TiB.  Two arrays mirror the region.  `submitted` has every request
 * in the order of submission.  `durable` has every record that took effect, so it is what reads, snapshots and a reopened disk must
 * show.  The two must be equal whenever no request is in flight.  SEED=N repeats one history. */
#include <inttypes.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/nbd/vdisk/cleaner.h"
#include "gateway/nbd/vdisk/disk_manifest.h"
#include "gateway/nbd/vdisk/segment.h"
#include "memory_journal.h"
#include "needle/verify.h"
#include "net/sys/log.h"

#define BLOCK VDISK_BLOCK_BYTES
#define MIB (UINT64_C(1) << 20)
#define IN_FLIGHT_MAX 48u
#define SNAPSHOTS_MAX 6u

struct disk {
    struct journal *journal;
    struct vdisk *vdisk; /* NULL while it is closed */
    bool is_open;
    int closed_rc;
    char *submitted, *durable, *at_pin;
    uint64_t *changed_at; /* by block: the store's time of its last record */
    bool *is_uncertain;   /* by block: `submitted` may differ, because a request was cancelled or passed */
    struct request *requests[IN_FLIGHT_MAX];
    uint32_t request_count;
};

struct request {
    struct vdisk_request r;
    struct disk *disk;
    uint64_t submitted_at;
    int *rc; /* where the test wants the result; NULL: only success and cancellation are allowed */
};

struct snapshot {
    struct journal *journal; /* NULL: unused */
    char name[32];
    char *content;
};

static uint64_t base, region; /* bytes */
static struct disk disks[JOURNALS_MAX];
static uint32_t disk_count;
static struct snapshot snapshots[SNAPSHOTS_MAX];
static struct read_cache *cache;
static uint64_t large_map_bytes;

static void *zeroed(size_t bytes)
{
    void *p = calloc(1, bytes + 1);

    CHECK(p != NULL);
    return p;
}

static char *copy_region(const char *from)
{
    return memcpy(zeroed(region), from, region);
}

/* ---- disks ---- */

static void on_record(void *arg, struct bytes payload)
{
    struct disk *d = arg;
    struct segment_view s;
    const char *stored;

    assert_int_equal(segment_decode(payload, DISK_BLOCKS_MAX, &s), 0);
    stored = s.blocks;
    for (uint32_t i = 0; i < s.extent_count; i++) {
        struct segment_extent e = segment_extent_at(&s, i);
        uint64_t from = max_u64(e.block * BLOCK, base), to = min_u64((e.block + e.count) * BLOCK, base + region);

        for (uint64_t at = from; at < to; at += BLOCK) {
            if (e.is_mapped)
                memcpy(d->durable + (at - base), stored + (at / BLOCK - e.block) * STORED_BLOCK_BYTES, BLOCK);
            else
                memset(d->durable + (at - base), 0, BLOCK);
            d->changed_at[(at - base) / BLOCK] = store.time;
        }
        stored += e.is_mapped ? e.count * STORED_BLOCK_BYTES : 0;
    }
}

static void on_pin_point(void *arg)
{
    struct disk *d = arg;

    free(d->at_pin);
    d->at_pin = copy_region(d->durable);
}

static void on_opened(void *arg)
{
    ((struct disk *)arg)->is_open = true;
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct disk *d = arg;

    assert_int_equal(d->request_count, 0);
    assert_non_null(error);
    d->vdisk = NULL;
    d->is_open = false;
    d->closed_rc = rc;
}

static uint64_t id_of(const struct journal *j)
{
    return (uint64_t)(j - store.journals) + 1;
}

static void start_open(struct disk *d, const char *snapshot, struct bytes manifest)
{
    struct vdisk_options options = {.client = &store.client, .cache = cache, .journal.id = id_of(d->journal), .snapshot = snapshot,
                                    .manifest = manifest, .loads_on_demand = true, .large_map_bytes = large_map_bytes, .arg = d,
                                    .opened = on_opened, .closed = on_closed};

    assert_int_equal(vdisk_open(&options, &d->vdisk), 0);
}

static void wait_open(struct disk *d)
{
    while (!d->is_open && d->vdisk != NULL)
        assert_true(store_step());
}

static void open_disk(struct disk *d)
{
    start_open(d, NULL, BYTES_NONE);
    wait_open(d);
    assert_true(d->is_open);
}

static void wait_closed(struct disk *d)
{
    while (d->vdisk != NULL)
        assert_true(store_step());
}

static void close_disk(struct disk *d)
{
    vdisk_close(d->vdisk);
    wait_closed(d);
    assert_int_equal(d->closed_rc, 0);
}

static struct disk *add_disk(struct bytes manifest, const char *content)
{
    struct disk *d = &disks[disk_count];

    *d = (struct disk){.journal = &store.journals[disk_count++], .changed_at = zeroed(region / BLOCK * sizeof(uint64_t)),
                       .is_uncertain = zeroed(region / BLOCK)};
    d->submitted = content != NULL ? copy_region(content) : zeroed(region);
    d->durable = content != NULL ? copy_region(content) : zeroed(region);
    *d->journal = (struct journal){.checkpoint = 1, .manifest = manifest, .on_record = on_record, .on_pin_point = on_pin_point,
                                   .hook_arg = d};
    open_disk(d);
    return d;
}

static struct disk *begin(uint64_t seed, uint64_t size_bytes, uint64_t base_bytes, uint64_t region_bytes)
{
    struct bytes manifest;

    store_reset(seed);
    base = base_bytes;
    region = region_bytes;
    assert_int_equal(vdisk_manifest_empty(size_bytes, &manifest), 0);
    return add_disk(manifest, NULL);
}

static void drop_snapshot(struct snapshot *s)
{
    unpin(s->journal, find_pin(s->journal, s->name));
    free(s->content);
    *s = (struct snapshot){0};
}

static void remove_disk(struct disk *d)
{
    struct vdisk_options options = {.client = &store.client, .journal.id = id_of(d->journal), .removes = true, .arg = d,
                                    .closed = on_closed};

    if (d->vdisk != NULL)
        close_disk(d);
    assert_int_equal(vdisk_open(&options, &d->vdisk), 0);
    wait_closed(d);
    assert_int_equal(d->closed_rc, 0);
    assert_true(d->journal->is_removed);
}

/* Removes all disks and snapshots in a random order.  No needle may be left. */
static void finish(void)
{
    uint32_t things = disk_count + SNAPSHOTS_MAX, first = (uint32_t)pick(things);
    uint64_t bytes;

    for (uint32_t k = 0; k < things; k++) {
        uint32_t i = (first + k) % things;

        if (i < disk_count && !disks[i].journal->is_removed)
            remove_disk(&disks[i]);
        else if (i >= disk_count && snapshots[i - disk_count].journal != NULL)
            drop_snapshot(&snapshots[i - disk_count]);
    }
    store_settle();
    assert_int_equal(store_needles(NULL, &bytes), 0);
    for (struct disk *d = disks; d < disks + disk_count; d++) {
        free(d->submitted);
        free(d->durable);
        free(d->at_pin);
        free(d->changed_at);
        free(d->is_uncertain);
    }
    disk_count = 0;
    free(cache);
    cache = NULL;
    large_map_bytes = 0;
    store_reset(0);
}

/* ---- requests ---- */

/* The part of a request that lies in the region, relative to the region. */
static void clip(const struct vdisk_request *r, uint64_t *from, uint64_t *to)
{
    *from = min_u64(max_u64(r->offset, base) - base, region);
    *to = max_u64(min_u64(r->offset + r->length, base + region), base) - base;
}

static void mark_uncertain(struct disk *d, const struct vdisk_request *r)
{
    uint64_t from, to;

    clip(r, &from, &to);
    for (uint64_t block = from / BLOCK; block * BLOCK < to; block++)
        d->is_uncertain[block] = true;
}

static bool is_change(const struct vdisk_request *r)
{
    return r->op == VDISK_WRITE || r->op == VDISK_ZERO;
}

static bool is_being_changed(const struct disk *d, uint64_t block)
{
    for (uint32_t i = 0; i < d->request_count; i++) {
        const struct vdisk_request *r = &d->requests[i]->r;

        if (is_change(r) && r->offset < base + (block + 1) * BLOCK && r->offset + r->length > base + block * BLOCK)
            return true;
    }
    return false;
}

/* A read shows the blocks that had no record meanwhile as they are.  A write is durable when it is done. */
static void check_result(const struct request *q)
{
    const struct disk *d = q->disk;
    uint64_t from, to;

    clip(&q->r, &from, &to);
    for (uint64_t at = from, end; at < to; at = end) {
        uint64_t block = at / BLOCK;

        end = min_u64((block + 1) * BLOCK, to);
        if (q->r.op == VDISK_READ && (d->changed_at == NULL || d->changed_at[block] < q->submitted_at))
            CHECK(memcmp((char *)q->r.data + (base + at - q->r.offset), d->durable + at, end - at) == 0);
        else if (is_change(&q->r) && !d->is_uncertain[block] && !is_being_changed(d, block))
            CHECK(memcmp(d->submitted + at, d->durable + at, end - at) == 0);
    }
}

static void on_done(struct vdisk_request *r, int rc)
{
    struct request *q = r->arg;
    struct disk *d = q->disk;
    uint32_t i = 0;

    while (d->requests[i] != q)
        assert_true(++i < d->request_count);
    d->requests[i] = d->requests[--d->request_count];
    if (q->rc != NULL)
        *q->rc = rc;
    else
        assert_true(rc == 0 || rc == DFS_ECANCELLED || rc == DFS_ESTALE);
    if (rc == 0 && !is_change(r) && vdisk_journal(d->vdisk) != NULL)
        assert_false(store.lacks_lease);
    if (rc == 0)
        check_result(q);
    else if (is_change(r) && d->is_uncertain != NULL)
        mark_uncertain(d, r);
    free(r->data);
    free(q);
}

static void fill(char *data, uint64_t bytes, bool has_zeros)
{
    for (uint64_t at = 0; at < bytes; at += BLOCK) {
        uint64_t stamp = pick(UINT64_MAX) | 1, n = min_u64(BLOCK, bytes - at);

        if (has_zeros && pick(3) != 0)
            continue;
        memset(data + at, (int)(stamp >> 8), n);
        memcpy(data + at, &stamp, min_u64(n, sizeof stamp));
    }
}

static struct request *submit(struct disk *d, enum vdisk_op op, uint64_t offset, uint64_t length, bool has_zeros, int *rc)
{
    struct request *q = zeroed(sizeof *q);
    uint64_t from, to;

    while (d->request_count == IN_FLIGHT_MAX)
        assert_true(store_step());
    *q = (struct request){.r = {.op = op, .offset = offset, .length = length, .arg = q, .done = on_done}, .disk = d,
                          .submitted_at = ++store.time, .rc = rc};
    if (rc != NULL)
        *rc = DFS_EAGAIN;
    if (op == VDISK_READ || op == VDISK_WRITE)
        q->r.data = zeroed(length);
    if (op == VDISK_READ)
        memset(q->r.data, 0xee, length);
    if (op == VDISK_WRITE)
        fill(q->r.data, length, has_zeros);
    clip(&q->r, &from, &to);
    if (op == VDISK_WRITE && from < to && d->submitted != NULL)
        memcpy(d->submitted + from, (char *)q->r.data + (base + from - offset), to - from);
    if (op == VDISK_ZERO && from < to)
        memset(d->submitted + from, 0, to - from);
    d->requests[d->request_count++] = q;
    vdisk_submit(d->vdisk, &q->r);
    return q;
}

static void drain(struct disk *d)
{
    while (d->request_count > 0)
        assert_true(store_step());
}

static void write_at(struct disk *d, uint64_t offset, uint64_t length)
{
    submit(d, VDISK_WRITE, offset, length, false, NULL);
}

static int run(struct disk *d, enum vdisk_op op, uint64_t offset, uint64_t length)
{
    int rc;

    submit(d, op, offset, length, false, &rc);
    drain(d);
    return rc;
}

static void checkpoint(struct disk *d)
{
    drain(d);
    journal_want_checkpoint(d->journal);
    store_settle();
}

static struct journal_report report_of(const struct disk *d)
{
    struct journal_report report = {0};

    d->journal->ops->report(d->journal->arg, &report);
    return report;
}

/* ---- checks ---- */

static bool is_zeros(const char *block)
{
    return block[0] == 0 && memcmp(block, block + 1, BLOCK - 1) == 0;
}

/* Reads the region, and checks that exactly its blocks of zeros are unmapped.  Returns the mapped bytes. */
static uint64_t check_content(struct disk *d)
{
    uint64_t end = min_u64(base + region, vdisk_size(d->vdisk)), mapped = 0;

    drain(d);
    for (uint64_t at = base; at < end; at += 3 * MIB)
        assert_int_equal(run(d, VDISK_READ, at, min_u64(3 * MIB, end - at)), 0);
    assert_int_equal(run(d, VDISK_SYNC, 0, 0), 0);
    for (uint64_t at = base, length; at < end; at += length) {
        bool is_mapped;

        length = vdisk_extent(d->vdisk, at, end - at, &is_mapped);
        assert_in_range(length, 1, end - at);
        for (uint64_t i = 0; i < length; i += BLOCK) {
            CHECK(is_zeros(d->durable + (at - base) + i) != is_mapped);
            mapped += is_mapped ? BLOCK : 0;
        }
    }
    return mapped;
}

static void check_disk(struct disk *d)
{
    check_content(d);
    for (uint64_t at = 0; at < region; at += BLOCK) {
        if (d->is_uncertain[at / BLOCK])
            memcpy(d->submitted + at, d->durable + at, BLOCK);
        d->is_uncertain[at / BLOCK] = false;
    }
    CHECK(memcmp(d->submitted, d->durable, region) == 0);
}

struct needle_census {
    const struct journal *journal;
    uint32_t own;
};

static void count_needle(void *arg, const struct journal_needle *needle, bool is_inherited)
{
    struct needle_census *census = arg;
    const struct needle *n = &store.needles[needle->fid.key];

    assert_int_equal(n->payload.n, needle->bytes);
    assert_int_equal(is_inherited, n->owner != census->journal);
    assert_true(is_inherited || n->died == 0);
    census->own += !is_inherited;
}

/* After a checkpoint, the disk has exactly the needles that its manifest leads to, and reports their size. */
static void check_needles(struct disk *d)
{
    struct disk view = {.journal = d->journal, .durable = d->durable};
    struct needle_census census = {.journal = d->journal};
    uint64_t bytes;

    checkpoint(d);
    start_open(&view, NULL, d->journal->manifest);
    wait_open(&view);
    vdisk_each_needle(view.vdisk, count_needle, &census);
    assert_int_equal(census.own, store_needles(d->journal, &bytes));
    assert_int_equal(report_of(d).usage.stored_bytes, bytes);
    if (base + region <= vdisk_size(d->vdisk))
        assert_int_equal(report_of(d).usage.live_bytes, check_content(&view));
    close_disk(&view);
}

static void check_snapshot(const struct snapshot *s)
{
    struct disk view = {.journal = s->journal, .durable = s->content};

    start_open(&view, s->name, BYTES_NONE);
    wait_open(&view);
    assert_true(view.is_open);
    check_content(&view);
    assert_int_equal(run(&view, VDISK_WRITE, base, 1), DFS_EREADONLY);
    close_disk(&view);
}

/* ---- random histories ---- */

static void submit_random(struct disk *d)
{
    static const uint64_t lengths[] = {1, 512, BLOCK, BLOCK, BLOCK, BLOCK, 3 * BLOCK, 20 * BLOCK, 100 * BLOCK, MIB, 2 * MIB + BLOCK};
    uint64_t span = min_u64(region, vdisk_size(d->vdisk) - base), kind = pick(100);
    uint64_t length = lengths[pick(pick(6) == 0 ? ARRAY_LEN(lengths) : 7)];
    uint64_t offset = pick(pick(4) == 0 ? 8 * BLOCK : span); /* a few blocks are changed by many requests at once */

    if (length >= BLOCK && pick(5) != 0)
        offset -= offset % (length == MIB ? MIB : BLOCK);
    length = min_u64(length, span - offset);
    if (kind < 55)
        submit(d, VDISK_WRITE, base + offset, length, pick(10) == 0, NULL);
    else if (kind < 88)
        submit(d, VDISK_READ, base + offset, length, false, NULL);
    else if (kind < 90)
        submit(d, VDISK_SYNC, 0, 0, false, NULL);
    else if (pick(100) != 0)
        submit(d, VDISK_ZERO, base + offset, length, false, NULL);
    else
        submit(d, VDISK_ZERO, 0, base + offset + 1, false, NULL);
}

static void work(struct disk *d, uint64_t requests)
{
    for (uint64_t i = 0; i < requests; i++) {
        submit_random(d);
        if (pick(60) == 0)
            journal_want_checkpoint(d->journal);
        for (uint64_t steps = pick(8); steps > 0 && store_step(); steps--)
            ;
    }
}

/* The disk stops at a random point, and perhaps again while it is being opened. */
static void crash(struct disk *d)
{
    do {
        bool is_deposed = pick(2) == 0 && d->journal->state != CLOSED;

        if (is_deposed)
            stop_journal(d->journal, DFS_ESTALE);
        else
            vdisk_abort(d->vdisk);
        wait_closed(d);
        assert_int_equal(d->closed_rc, is_deposed ? DFS_ESTALE : DFS_ECANCELLED);
        start_open(d, NULL, BYTES_NONE);
        for (uint64_t steps = pick(40); steps > 0 && store_step(); steps--)
            ;
    } while (pick(3) == 0);
    wait_open(d);
    check_disk(d);
}

/* Requests continue while the snapshot's checkpoint is written. */
static void take_snapshot(struct disk *d, struct snapshot *s)
{
    *s = (struct snapshot){.journal = d->journal};
    snprintf(s->name, sizeof s->name, "s%" PRIu64, store.time);
    snprintf(d->journal->wanted_pin, sizeof d->journal->wanted_pin, "%s", s->name);
    while (find_pin(d->journal, s->name) == NULL)
        work(d, 1);
    s->content = d->at_pin;
    d->at_pin = NULL;
}

static struct disk *clone_snapshot(const struct snapshot *s)
{
    const struct pin *snapshot = find_pin(s->journal, s->name);
    struct pin *own = add_pin(s->journal, "clone", snapshot->checkpoint, snapshot->manifest);
    struct bytes manifest;
    struct disk *d;

    assert_int_equal(vdisk_manifest_clone(snapshot->manifest, &manifest), 0);
    d = add_disk(manifest, s->content);
    d->journal->parent = s->journal;
    d->journal->parent_pin = own;
    return d;
}

static void use_snapshots(struct disk *d)
{
    struct snapshot *s = &snapshots[pick(SNAPSHOTS_MAX)];

    if (s->journal == NULL) {
        take_snapshot(d, s);
        return;
    }
    check_snapshot(s);
    if (disk_count < JOURNALS_MAX && pick(2) == 0)
        clone_snapshot(s);
    if (pick(2) == 0)
        drop_snapshot(s);
}

static void cancel_some(struct disk *d)
{
    for (uint32_t i = 0; i < d->request_count; i++) {
        if (pick(2) != 0)
            continue;
        if (is_change(&d->requests[i]->r))
            mark_uncertain(d, &d->requests[i]->r);
        vdisk_cancel(d->vdisk, &d->requests[i]->r);
    }
}

static void have_outage(struct disk *d, bool *flag)
{
    for (struct disk *each = disks; each < disks + disk_count; each++)
        if (each != d)
            drain(each);
    *flag = true;
    while (d->request_count < IN_FLIGHT_MAX && pick(40) != 0)
        work(d, 1);
    /* On a full store trims pass writes. */
    for (uint32_t i = 0; store.is_full && i < d->request_count; i++)
        mark_uncertain(d, &d->requests[i]->r);
    for (uint64_t ticks = pick(5); ticks > 0; ticks--) {
        store_settle();
        store_tick();
    }
    *flag = false;
    store_announce();
}

static void grow(struct disk *d)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_RESIZE,
                                      .value = min_u64(vdisk_size(d->vdisk) + pick(MIB), base + region)};

    d->journal->ops->request(d->journal->arg, &request);
    while (vdisk_size(d->vdisk) != request.value)
        work(d, 1);
    assert_int_equal(report_of(d).usage.size_bytes, request.value);
}

/* A write would start the loading of the whole map, so some reads come first. */
static void reopen_and_read(struct disk *d)
{
    close_disk(d);
    open_disk(d);
    for (uint64_t reads = pick(8); reads > 0; reads--) {
        uint64_t span = min_u64(region, vdisk_size(d->vdisk) - base);
        uint64_t offset = pick(span);

        submit(d, VDISK_READ, base + offset, min_u64(1 + pick(MIB), span - offset), false, NULL);
        if (pick(2) == 0)
            drain(d);
    }
}

static void run_history(uint64_t seed, bool is_on_demand)
{
    static const uint64_t bases[] = {0, 254 * MIB, (UINT64_C(64) << 30) - 3 * MIB, VDISK_SIZE_MAX - 6 * MIB};
    uint64_t at = bases[seed % ARRAY_LEN(bases)];

    printf("SEED=%" PRIu64 "\n", seed);
    fflush(stdout);
    large_map_bytes = is_on_demand ? 1 : 0;
    cache = seed % 3 != 0 ? zeroed(sizeof *cache) : NULL;
    begin(seed, at + 5 * MIB - seed % 2 * 700, at, 6 * MIB);
    store.flips_per_mille = 20;
    for (uint32_t round = 0; round < 60; round++) {
        struct disk *d = &disks[pick(2) == 0 ? disk_count - 1 : pick(disk_count)];
        uint64_t event = pick(20);

        if (d->journal->is_removed)
            continue;
        work(d, pick(is_on_demand ? 50 : 150));
        if (is_on_demand) {
            reopen_and_read(d);
            work(d, pick(4));
        }
        if (event < 4) {
            crash(d);
        } else if (event < 10) {
            use_snapshots(d);
        } else if (event == 10) {
            close_disk(d);
            open_disk(d);
        } else if (event < 13) {
            cancel_some(d);
        } else if (event < 17) {
            bool *const flags[] = {&store.lacks_lease, &store.stalls_reads, &store.stalls_blobs, &store.is_full};

            store.reserve_blobs = (uint32_t)pick(4);
            store.room_bytes = pick(2) * pick(MIB);
            have_outage(d, flags[event - 13]);
        } else if (event == 17) {
            grow(d);
        } else if (event == 18 && d != &disks[disk_count - 1]) {
            remove_disk(d);
        } else {
            check_needles(d);
        }
    }
    for (struct disk *d = disks; d < disks + disk_count; d++) {
        if (!d->journal->is_removed) {
            check_disk(d);
            check_needles(d);
        }
    }
    finish();
}

static void random_histories(void **state)
{
    const char *first = getenv("SEED"), *count = getenv("SEEDS");
    uint64_t seed = first != NULL ? strtoull(first, NULL, 10) : 1;

    (void)state;
    for (uint64_t left = count != NULL ? strtoull(count, NULL, 10) : first != NULL ? 1 : 4; left > 0; left--) {
        run_history(seed, false);
        run_history(seed++, true);
    }
}

/* ---- single properties ---- */

static void writes_that_wait_share_a_record(void **state)
{
    struct disk *d = begin(1, 4 * MIB, 0, 4 * MIB);

    (void)state;
    for (uint64_t i = 0; i < 32; i++)
        write_at(d, i * 7 * BLOCK, BLOCK);
    drain(d);
    assert_int_equal(store.appends, 1);
    assert_int_equal(report_of(d).usage.live_bytes, 32 * BLOCK);
    check_disk(d);
    assert_int_equal(store.reads, 0);

    /* The checkpoint packs them in the order of their addresses, so one request reads them all. */
    checkpoint(d);
    assert_int_equal(run(d, VDISK_READ, 0, MIB), 0);
    assert_int_equal(store.reads, 1);

    /* A large record is not written again. */
    store.blob_bytes = 0;
    write_at(d, MIB, 3 * MIB);
    checkpoint(d);
    assert_in_range(store.blob_bytes, 1, BLOCK);
    finish();
}

static void a_corrupt_block_fails_only_its_requests(void **state)
{
    struct disk *d;
    uint64_t bytes;

    (void)state;
    cache = zeroed(sizeof *cache);
    d = begin(2, 4 * MIB, 0, 4 * MIB);
    write_at(d, 0, 2 * MIB);
    checkpoint(d);
    assert_int_equal(run(d, VDISK_READ, MIB, MIB), 0);
    assert_int_equal(run(d, VDISK_READ, MIB, MIB), 0);
    assert_int_equal(store.cache_reads, 1);
    assert_int_equal(store.verified_reads, 0);

    store.flips_per_mille = 1000;
    assert_int_equal(run(d, VDISK_READ, MIB, BLOCK), 0);
    assert_int_equal(store.verified_reads, 1);
    store.flips_per_mille = 0;

    store.needles[0].is_lost = true;
    assert_int_equal(run(d, VDISK_READ, 0, 2 * MIB), DFS_EIO);
    assert_int_equal(run(d, VDISK_WRITE, 100, 100), DFS_EIO);

    /* Without the lease, a missing segment may be one that a successor has deleted. */
    int read_rc = DFS_EAGAIN, write_rc = DFS_EAGAIN;
    store.lacks_lease = true;
    submit(d, VDISK_READ, 0, BLOCK, false, &read_rc);
    submit(d, VDISK_WRITE, BLOCK + 100, 100, false, &write_rc);
    store_settle();
    assert_int_equal(d->request_count, 2);
    store.lacks_lease = false;
    store_announce();
    drain(d);
    assert_int_equal(read_rc, DFS_EIO);
    assert_int_equal(write_rc, DFS_EIO);

    assert_int_equal(run(d, VDISK_READ, MIB, MIB), 0);
    assert_int_equal(run(d, VDISK_WRITE, 0, BLOCK), 0);
    assert_int_equal(run(d, VDISK_READ, 0, BLOCK), 0);

    /* A lost map blob fails the opening. */
    close_disk(d);
    store.needles[store.needle_count - 1].is_lost = true;
    start_open(d, NULL, BYTES_NONE);
    wait_closed(d);
    assert_int_equal(d->closed_rc, DFS_ECORRUPT);

    /* The disk can still be removed.  That blob was the only one, so the segments stay. */
    assert_int_equal(store_needles(NULL, &bytes), 4);
    for (uint32_t i = 0; i + 1 < store.needle_count; i++)
        drop(&store.needles[i].payload);
    remove_disk(d);

    /* A gateway may have waited for the removal to release the disk. */
    start_open(d, NULL, BYTES_NONE);
    wait_closed(d);
    assert_int_equal(d->closed_rc, DFS_ENOTFOUND);
    finish();
}

static void a_full_store_stalls_only_writes(void **state)
{
    struct disk *d = begin(3, 4 * MIB, 0, 4 * MIB);
    int write_rc, trim_rc, read_rc;
    char expected[BLOCK] = {0};
    uint64_t bytes;

    (void)state;
    write_at(d, 0, 4 * MIB);
    checkpoint(d);

    /* The write has begun to read its block when the store fills up.  It must not bring back what the trim removes. */
    store.stalls_reads = true;
    memcpy(expected + 10, submit(d, VDISK_WRITE, 10, 20, false, &write_rc)->r.data, 20);
    d->is_uncertain[0] = true;
    store_settle();
    store.is_full = true;
    store.stalls_reads = false;
    store_settle();
    submit(d, VDISK_ZERO, 0, 3 * MIB + 1, false, &trim_rc);
    submit(d, VDISK_READ, 3 * MIB, MIB, false, &read_rc);
    store_settle();
    assert_true(write_rc == DFS_EAGAIN && trim_rc == 0 && read_rc == 0);
    assert_non_null(strstr(report_of(d).waiting, "no free space"));
    store_needles(NULL, &bytes);
    assert_in_range(bytes, MIB, MIB + 4 * BLOCK);

    store.is_full = false;
    store_announce();
    store_settle();
    assert_int_equal(write_rc, 0);
    assert_memory_equal(d->durable, expected, BLOCK);
    assert_int_equal(report_of(d).waiting_ms, 0);
    finish();
}

static void a_cancelled_write_without_a_record_has_no_effect(void **state)
{
    struct disk *d = begin(4, MIB, 0, MIB);
    int rc;

    (void)state;
    vdisk_cancel(d->vdisk, &submit(d, VDISK_WRITE, 0, BLOCK, false, &rc)->r);
    store_settle();
    assert_int_equal(rc, DFS_ECANCELLED);
    assert_int_equal(store.appends, 0);
    finish();
}

static void overwrite_at_random(struct disk *d, uint64_t blocks)
{
    for (uint64_t i = 1; i <= blocks; i++) {
        write_at(d, pick(region / BLOCK) * BLOCK, BLOCK);
        if (i % 512 == 0)
            checkpoint(d);
    }
}

static void the_cleaner_bounds_the_space(void **state)
{
    struct disk *d = begin(5, 8 * MIB, 0, 8 * MIB);
    uint64_t bytes;

    (void)state;
    write_at(d, 0, 8 * MIB);
    overwrite_at_random(d, 8192);
    store_needles(NULL, &bytes);
    assert_in_range(bytes, 8 * MIB, 13 * MIB + MIB / 4);
    assert_in_range(store.blob_bytes, 28 * MIB, 2 * 32 * MIB);

    /* Checkpoints go on without the cleaner while its reads hang, and it catches up afterwards. */
    store.stalls_reads = true;
    overwrite_at_random(d, 1024);
    assert_int_equal(d->journal->checkpoint_state, WRITING);
    for (uint32_t ms = 0; ms < CLEANER_TIMEOUT_MS; ms += 1000)
        store_tick();
    overwrite_at_random(d, 1024);
    assert_int_equal(d->journal->tail_count, 0);
    assert_true(report_of(d).usage.stored_bytes > 14 * MIB);
    store.stalls_reads = false;
    for (uint32_t ms = 0; ms < CLEANER_PAUSE_MS; ms += 1000)
        store_tick();
    store_settle();
    assert_in_range(report_of(d).usage.stored_bytes, 8 * MIB, 13 * MIB + MIB / 4);
    check_disk(d);

    /* Segments that cannot be read stay, and do not keep the cleaner busy. */
    for (uint32_t i = 0; i < store.needle_count; i++)
        store.needles[i].is_lost = true;
    overwrite_at_random(d, 2048);
    for (uint32_t i = 0; i < store.needle_count; i++)
        store.needles[i].is_lost = false;
    check_disk(d);
    check_needles(d);
    finish();
}

static void let_time_pass(uint32_t seconds)
{
    for (uint32_t i = 0; i < seconds; i++) {
        store_tick();
        store_settle();
    }
}

/* Overwrites a quarter of every segment of a disk of 32 MiB, which is too little waste for a store with space. */
static struct disk *begin_with_waste(uint64_t seed, bool has_snapshot)
{
    struct disk *d = begin(seed, 32 * MIB, 0, 32 * MIB);

    for (uint64_t at = 0; at < 32 * MIB; at += MIB)
        write_at(d, at, MIB);
    checkpoint(d);
    if (has_snapshot)
        add_pin(d->journal, "kept", d->journal->checkpoint, d->journal->manifest);
    for (uint64_t at = 0; at < 32 * MIB; at += MIB)
        write_at(d, at, MIB / 4);
    checkpoint(d);
    let_time_pass(3);
    assert_true(report_of(d).usage.stored_bytes > 40 * MIB);
    return d;
}

static void the_cleaner_follows_the_free_space(void **state)
{
    struct disk *d = begin_with_waste(20, false);

    (void)state;
    store.room_bytes = MIB;
    let_time_pass(3);
    assert_in_range(report_of(d).usage.stored_bytes, 36 * MIB, 39 * MIB + MIB / 2);
    store.is_full = true;
    store.reserve_blobs = UINT32_MAX;
    let_time_pass(20);
    assert_in_range(report_of(d).usage.stored_bytes, 32 * MIB, 34 * MIB + MIB / 2);
    check_disk(d);
    check_needles(d);
    finish();
}

static void cleaning_in_a_full_store_frees_more_than_it_takes(void **state)
{
    struct disk *d = begin_with_waste(21, false);

    (void)state;
    store.is_full = true;
    for (uint32_t blobs = 0; blobs < 6; blobs++) {
        uint64_t before = report_of(d).usage.stored_bytes;

        store.reserve_blobs = blobs;
        let_time_pass(1);
        assert_int_equal(d->journal->checkpoint_state, NO_CHECKPOINT);
        assert_true(report_of(d).usage.stored_bytes < before + (blobs == 0));
    }
    check_disk(d);
    check_needles(d);
    finish();
}

static void a_reserve_without_room_is_tried_ever_more_rarely(void **state)
{
    struct disk *d = begin_with_waste(23, false);
    uint64_t before = d->journal->checkpoint;

    (void)state;
    store.is_full = true;
    store.reserve_blobs = 0;
    let_time_pass(40);
    assert_in_range(d->journal->checkpoint - before, 4, 12);
    store.reserve_blobs = UINT32_MAX;
    let_time_pass(20);
    assert_in_range(report_of(d).usage.stored_bytes, 32 * MIB, 34 * MIB + MIB / 2);
    check_disk(d);
    finish();
}

static void a_full_store_does_not_clean_what_a_snapshot_keeps(void **state)
{
    struct disk *d = begin_with_waste(22, true);
    uint64_t before = store.blob_bytes;

    (void)state;
    store.is_full = true;
    store.reserve_blobs = UINT32_MAX;
    let_time_pass(5);
    assert_int_equal(store.blob_bytes, before);
    unpin(d->journal, find_pin(d->journal, "kept"));
    let_time_pass(20);
    assert_in_range(report_of(d).usage.stored_bytes, 32 * MIB, 34 * MIB + MIB / 2);
    check_disk(d);
    finish();
}

static void small_segments_are_merged(void **state)
{
    struct disk *d = begin(6, 4 * MIB, 0, 4 * MIB);
    uint64_t bytes;

    (void)state;
    for (uint64_t i = 0; i < 200; i++) {
        write_at(d, i * 3 * BLOCK, BLOCK);
        checkpoint(d);
    }
    assert_in_range(store_needles(NULL, &bytes), 2, 10);
    check_disk(d);
    finish();
}

static uint32_t blob_count(const struct disk *d)
{
    struct disk_manifest m;
    uint32_t count;

    assert_int_equal(disk_manifest_decode(d->journal->manifest, &m), 0);
    count = m.blob_count;
    disk_manifest_release(&m);
    return count;
}

/* The map is three slices long.  A clone reads it from inherited blobs until its own slices have gone round. */
static void slices_replace_old_blobs(void **state)
{
    struct disk *d = begin(7, VDISK_SIZE_MAX, 0, 72 * MIB);
    uint64_t blocks = region / BLOCK;
    uint32_t most = 0;

    (void)state;
    for (uint64_t parity = 0; parity < 2; parity++) {
        for (uint64_t block = parity; block < blocks; block += 2)
            write_at(d, block * BLOCK, BLOCK);
        checkpoint(d);
    }
    add_pin(d->journal, "s", d->journal->checkpoint, d->journal->manifest);
    snapshots[0] = (struct snapshot){.journal = d->journal, .name = "s", .content = d->durable};
    d = clone_snapshot(&snapshots[0]);
    snapshots[0].content = NULL;
    remove_disk(&disks[0]);
    for (uint32_t i = 0; i < 10; i++) {
        store.blob_bytes = 0;
        write_at(d, pick(blocks) * BLOCK, BLOCK);
        submit(d, VDISK_ZERO, pick(blocks - 300) * BLOCK, 300 * BLOCK, false, NULL);
        close_disk(d);
        assert_in_range(store.blob_bytes, 64 << 10, 72 << 10);
        open_disk(d);
        most = (uint32_t)max_u64(most, blob_count(d));
    }
    assert_in_range(most, 3, 4);
    check_disk(d);

    /* Changes that exceed one blob. */
    for (uint64_t i = 0; i < 110000; i++)
        submit(d, VDISK_ZERO, region + 2 * i * BLOCK, BLOCK, false, NULL);
    submit(d, VDISK_ZERO, BLOCK, 60 * MIB, false, NULL);
    check_needles(d);
    assert_int_equal(blob_count(d), 2);
    finish();
}

/* Leaves a disk closed whose map has many slices, each in blobs of its own. */
static struct disk *begin_fragmented(uint64_t seed)
{
    large_map_bytes = 1;
    struct disk *d = begin(seed, VDISK_SIZE_MAX, 0, 16 * MIB);

    for (uint64_t block = 0; block < region / BLOCK; block += 2)
        write_at(d, block * BLOCK, BLOCK);
    checkpoint(d);
    for (uint32_t round = 0; round < 20; round++) {
        for (uint32_t i = 0; i < 30; i++)
            submit(d, i % 5 == 0 ? VDISK_ZERO : VDISK_WRITE, pick(region / BLOCK) * BLOCK, BLOCK, false, NULL);
        checkpoint(d);
    }
    close_disk(d);
    return d;
}

static void a_read_loads_only_its_slice(void **state)
{
    struct disk *d = begin_fragmented(30);
    uint32_t blobs = blob_count(d);
    struct journal_usage stored = d->journal->usage;

    (void)state;
    assert_true(blobs > 16);
    for (uint64_t at = 0; at < region; at += MIB / 4) {
        store.reads = 0;
        open_disk(d);
        store_settle();
        assert_int_equal(store.reads, 0);
        assert_int_equal(run(d, VDISK_READ, at, BLOCK), 0);
        assert_in_range(store.reads, 1, blobs / 2 + 3);
        assert_int_equal(run(d, VDISK_READ, at, MIB / 4), 0);
        assert_int_equal(vdisk_loaded_blobs(d->vdisk), 0);
        assert_int_equal(report_of(d).usage.live_bytes, stored.live_bytes);
        assert_int_equal(report_of(d).usage.stored_bytes, stored.stored_bytes);

        /* The closing of this journal always writes a checkpoint, which would load the map. */
        vdisk_abort(d->vdisk);
        wait_closed(d);
    }

    /* Without any request, the map is loaded a little later. */
    store.reads = 0;
    open_disk(d);
    let_time_pass(3);
    assert_int_equal(store.reads, blobs);
    check_disk(d);
    finish();
}

static void nothing_is_stored_or_freed_before_the_map_is_loaded(void **state)
{
    struct disk *d = begin_fragmented(31);
    uint64_t checkpoint_before = d->journal->checkpoint;
    uint64_t bytes;
    uint32_t needles = store_needles(d->journal, &bytes);
    int partial_rc;
    int sync_rc;

    (void)state;
    open_disk(d);
    assert_int_equal(run(d, VDISK_READ, 0, BLOCK), 0);
    store.stalls_reads = true;
    store.blob_bytes = 0;

    /* The checkpoint covers a large record, which the loader must not take for a retired segment. */
    assert_int_equal(run(d, VDISK_WRITE, MIB, MIB), 0);
    store_settle();
    assert_int_equal(run(d, VDISK_ZERO, 4 * MIB, 4 * MIB), 0);
    assert_int_equal(run(d, VDISK_WRITE, 5 * MIB, BLOCK), 0);
    submit(d, VDISK_WRITE, 12 * MIB + 7, 100, false, &partial_rc);
    submit(d, VDISK_SYNC, 0, 0, false, &sync_rc);
    snprintf(d->journal->wanted_pin, sizeof d->journal->wanted_pin, "s");
    let_time_pass(5);
    assert_true(partial_rc == DFS_EAGAIN && sync_rc == DFS_EAGAIN);
    assert_int_equal(d->journal->checkpoint_state, WRITING);
    assert_int_equal(d->journal->checkpoint, checkpoint_before);
    assert_int_equal(store.blob_bytes, 0);
    assert_int_equal(store_needles(d->journal, &bytes), needles + 1);

    store.stalls_reads = false;
    store_settle();
    assert_true(partial_rc == 0 && sync_rc == 0);
    snapshots[0] = (struct snapshot){.journal = d->journal, .name = "s", .content = d->at_pin};
    d->at_pin = NULL;
    check_snapshot(&snapshots[0]);
    check_disk(d);
    check_needles(d);
    finish();
}

static void a_lost_blob_closes_a_disk_that_has_opened_early(void **state)
{
    struct disk *d = begin_fragmented(32);
    struct needle *newest = &store.needles[store.needle_count - 1];
    uint64_t checkpoint_before = d->journal->checkpoint;

    (void)state;
    newest->is_lost = true;
    open_disk(d);

    /* Without the lease, a missing blob may be one that a successor has deleted. */
    store.stalls_reads = true;
    assert_int_equal(run(d, VDISK_WRITE, 0, BLOCK), 0);
    store_settle();
    store.lacks_lease = true;
    store.stalls_reads = false;
    let_time_pass(5);
    assert_true(d->is_open);
    store.lacks_lease = false;
    store_announce();
    wait_closed(d);
    assert_int_equal(d->closed_rc, DFS_ECORRUPT);
    assert_int_equal(d->journal->checkpoint, checkpoint_before);

    /* The acknowledged write is still in the tail when an intact replica returns. */
    newest->is_lost = false;
    open_disk(d);
    check_disk(d);
    check_needles(d);
    finish();
}

static uint64_t heap_bytes(void)
{
    struct mallinfo2 info = mallinfo2();

    return info.uordblks + info.hblkhd;
}

static void a_large_thin_disk_is_cheap(void **state)
{
    struct disk *d = begin(8, VDISK_SIZE_MAX, VDISK_SIZE_MAX - MIB, MIB);
    uint64_t before, started, bytes;
    bool is_mapped;

    (void)state;
    assert_int_equal(vdisk_extent(d->vdisk, 0, VDISK_SIZE_MAX, &is_mapped), VDISK_SIZE_MAX);
    assert_false(is_mapped);
    for (uint64_t i = 0; i < 16; i++)
        write_at(d, VDISK_SIZE_MAX - (i << 40) - MIB, MIB);
    close_disk(d);
    before = heap_bytes();
    open_disk(d);
    assert_true(heap_bytes() <= before + (128 << 10));
    assert_int_equal(report_of(d).usage.live_bytes, 16 * MIB);
    check_disk(d);

    started = store.time;
    assert_int_equal(run(d, VDISK_ZERO, 0, VDISK_SIZE_MAX), 0);
    assert_int_equal(report_of(d).usage.live_bytes, 0);
    checkpoint(d);
    assert_in_range(store.time - started, 1, 100);
    assert_int_equal(store_needles(NULL, &bytes), 1);
    assert_in_range(bytes, 1, 100);
    finish();
}

static void writes_wait_when_memory_is_used_up(void **state)
{
    struct disk *d = begin(9, MIB, 0, MIB);
    uint64_t written = 0;
    int rc = 0;

    (void)state;
    store.stalls_blobs = true;
    for (; rc == 0; written += 32 * BLOCK) {
        assert_true(written < 100 * MIB);
        submit(d, VDISK_WRITE, 0, 32 * BLOCK, false, &rc);
        store_settle();
    }
    assert_true(written > 90 * MIB);
    assert_non_null(strstr(report_of(d).waiting, "checkpoint"));
    store.stalls_blobs = false;
    store_settle();
    assert_int_equal(rc, 0);
    check_disk(d);
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_histories),
        cmocka_unit_test(writes_that_wait_share_a_record),
        cmocka_unit_test(a_corrupt_block_fails_only_its_requests),
        cmocka_unit_test(a_full_store_stalls_only_writes),
        cmocka_unit_test(a_cancelled_write_without_a_record_has_no_effect),
        cmocka_unit_test(the_cleaner_bounds_the_space),
        cmocka_unit_test(the_cleaner_follows_the_free_space),
        cmocka_unit_test(cleaning_in_a_full_store_frees_more_than_it_takes),
        cmocka_unit_test(a_reserve_without_room_is_tried_ever_more_rarely),
        cmocka_unit_test(a_full_store_does_not_clean_what_a_snapshot_keeps),
        cmocka_unit_test(small_segments_are_merged),
        cmocka_unit_test(slices_replace_old_blobs),
        cmocka_unit_test(a_read_loads_only_its_slice),
        cmocka_unit_test(nothing_is_stored_or_freed_before_the_map_is_loaded),
        cmocka_unit_test(a_lost_blob_closes_a_disk_that_has_opened_early),
        cmocka_unit_test(a_large_thin_disk_is_cheap),
        cmocka_unit_test(writes_wait_when_memory_is_used_up),
    };

    log_threshold = LOG_ERROR;
    verify_enabled = true;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
