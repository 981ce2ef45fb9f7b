/* Opens disks on the journal in memory, submits requests, and checks their results and the stored needles.
 *
 * A disk under test uses a region of a few MiB somewhere in its 16 TiB.  Two arrays mirror the region.  `submitted` has every
 * request in the order of submission.  `durable` has every record that took effect, so it is what reads, snapshots and a reopened
 * disk must show.  The two must be equal whenever no request is in flight. */
#ifndef DFS_TESTS_UNIT_VDISK_DISK_RIG_H
#define DFS_TESTS_UNIT_VDISK_DISK_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/nbd/vdisk/disk_manifest.h"
#include "gateway/nbd/vdisk/segment.h"
#include "memory_journal.h"

#define BLOCK         VDISK_BLOCK_BYTES
#define MIB           (UINT64_C(1) << 20)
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
    struct vdisk_options options = {.client = &store.client,
                                    .cache = cache,
                                    .journal.id = id_of(d->journal),
                                    .snapshot = snapshot,
                                    .manifest = manifest,
                                    .loads_on_demand = true,
                                    .large_map_bytes = large_map_bytes,
                                    .arg = d,
                                    .opened = on_opened,
                                    .closed = on_closed};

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

    *d = (struct disk){.journal = &store.journals[disk_count++],
                       .changed_at = zeroed(region / BLOCK * sizeof(uint64_t)),
                       .is_uncertain = zeroed(region / BLOCK)};
    d->submitted = content != NULL ? copy_region(content) : zeroed(region);
    d->durable = content != NULL ? copy_region(content) : zeroed(region);
    *d->journal = (struct journal){
        .checkpoint = 1, .manifest = manifest, .on_record = on_record, .on_pin_point = on_pin_point, .hook_arg = d};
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
    struct vdisk_options options = {
        .client = &store.client, .journal.id = id_of(d->journal), .removes = true, .arg = d, .closed = on_closed};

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
    *q = (struct request){.r = {.op = op, .offset = offset, .length = length, .arg = q, .done = on_done},
                          .disk = d,
                          .submitted_at = ++store.time,
                          .rc = rc};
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

#endif
