/* gateway/nbd/vdisk on a journal in memory: random histories against flat arrays, and the limits on cost and space.
 * SEED=N repeats one history. */
#include <inttypes.h>
#include <malloc.h>

#include "disk_rig.h"
#include "gateway/nbd/vdisk/cleaner.h"
#include "needle/verify.h"
#include "net/sys/log.h"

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
        store.is_on_ssd = (seed + round / 4) % 2 == 0;
        store.spread_records = store.is_on_ssd ? round % 3 * 4 : 0;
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

static void random_histories(void **)
{
    const char *first = getenv("SEED"), *count = getenv("SEEDS");
    uint64_t seed = first != NULL ? strtoull(first, NULL, 10) : 1;

    for (uint64_t left = count != NULL ? strtoull(count, NULL, 10) : first != NULL ? 1 : 4; left > 0; left--) {
        run_history(seed, false);
        run_history(seed++, true);
    }
}

/* ---- single properties ---- */

static void writes_that_wait_share_a_record(void **)
{
    struct disk *d = begin(1, 4 * MIB, 0, 4 * MIB);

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

static void a_corrupt_block_fails_only_its_requests(void **)
{
    struct disk *d;
    uint64_t bytes;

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

static void a_full_store_stalls_only_writes(void **)
{
    struct disk *d = begin(3, 4 * MIB, 0, 4 * MIB);
    int write_rc, trim_rc, read_rc;
    char expected[BLOCK] = {0};
    uint64_t bytes;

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

static void a_cancelled_write_without_a_record_has_no_effect(void **)
{
    struct disk *d = begin(4, MIB, 0, MIB);
    int rc;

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

static void the_cleaner_bounds_the_space(void **)
{
    struct disk *d = begin(5, 8 * MIB, 0, 8 * MIB);
    uint64_t bytes;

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

static void the_cleaner_follows_the_free_space(void **)
{
    struct disk *d = begin_with_waste(20, false);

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

static void a_full_earlier_collection_counts_only_with_segments_there(void **)
{
    struct disk *d = begin_with_waste(20, false);

    store.earlier_through = 1;
    let_time_pass(5);
    assert_true(report_of(d).usage.stored_bytes > 40 * MIB);
    store.earlier_through = d->journal->checkpoint;
    let_time_pass(20);
    assert_in_range(report_of(d).usage.stored_bytes, 32 * MIB, 34 * MIB + MIB / 2);
    check_disk(d);
    check_needles(d);
    finish();
}

static void cleaning_in_a_full_store_frees_more_than_it_takes(void **)
{
    struct disk *d = begin_with_waste(21, false);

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

static void a_reserve_without_room_is_tried_ever_more_rarely(void **)
{
    struct disk *d = begin_with_waste(23, false);
    uint64_t before = d->journal->checkpoint;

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

static void a_full_store_does_not_clean_what_a_snapshot_keeps(void **)
{
    struct disk *d = begin_with_waste(22, true);
    uint64_t before = store.blob_bytes;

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

static void small_segments_are_merged(void **)
{
    struct disk *d = begin(6, 4 * MIB, 0, 4 * MIB);
    uint64_t bytes;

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
static void slices_replace_old_blobs(void **)
{
    struct disk *d = begin(7, VDISK_SIZE_MAX, 0, 72 * MIB);
    uint64_t blocks = region / BLOCK;
    uint32_t most = 0;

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

static void a_read_loads_only_its_slice(void **)
{
    struct disk *d = begin_fragmented(30);
    uint32_t blobs = blob_count(d);
    struct journal_usage stored = d->journal->usage;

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

static void a_slow_first_read_delays_the_whole_map(void **)
{
    struct disk *d = begin_fragmented(33);
    int rc;

    open_disk(d);
    store.stalls_reads = true;
    submit(d, VDISK_READ, 0, BLOCK, false, &rc);
    store_settle();
    store.reads = 0;
    let_time_pass(5);
    assert_true(rc == DFS_EAGAIN && store.reads == 0);
    store.stalls_reads = false;
    let_time_pass(2);
    assert_true(rc == 0 && store.reads >= blob_count(d));
    check_disk(d);
    finish();
}

static void nothing_is_stored_or_freed_before_the_map_is_loaded(void **)
{
    struct disk *d = begin_fragmented(31);
    uint64_t checkpoint_before = d->journal->checkpoint;
    uint64_t bytes;
    uint32_t needles = store_needles(d->journal, &bytes);
    int partial_rc;
    int sync_rc;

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

static void a_lost_blob_closes_a_disk_that_has_opened_early(void **)
{
    struct disk *d = begin_fragmented(32);
    struct needle *newest = &store.needles[store.needle_count - 1];
    uint64_t checkpoint_before = d->journal->checkpoint;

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

static void a_large_thin_disk_is_cheap(void **)
{
    struct disk *d = begin(8, VDISK_SIZE_MAX, VDISK_SIZE_MAX - MIB, MIB);
    uint64_t before, started, bytes;
    bool is_mapped;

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

static void writes_wait_when_memory_is_used_up(void **)
{
    struct disk *d = begin(9, MIB, 0, MIB);
    uint64_t written = 0;
    int rc = 0;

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

/* Submits the writes together, and returns how many large records they get. */
static uint64_t large_records_for(struct disk *d, uint32_t count, uint64_t length, uint64_t stride)
{
    static uint64_t offset;
    uint64_t before = store.large_appends;

    if (store.appends == 0)
        offset = 0;
    for (uint32_t i = 0; i < count; i++, offset += stride)
        submit(d, VDISK_WRITE, offset, length, false, NULL);
    drain(d);
    return store.large_appends - before;
}

static void on_ssds_a_guest_that_commits_gets_small_records(void **)
{
    struct disk *d = begin(1, 32 * MIB, 0, 32 * MIB);

    store.is_on_ssd = true;
    assert_int_equal(large_records_for(d, 2, MIB, MIB), 2); /* a sequential writer, whatever its requests */
    assert_int_equal(large_records_for(d, 32, 8 * BLOCK, 8 * BLOCK), 1);
    assert_int_equal(large_records_for(d, 32, 4 * BLOCK, 5 * BLOCK), 0);
    assert_int_equal(large_records_for(d, 2, MIB, MIB), 0);
    assert_int_equal(large_records_for(d, 6, MIB, MIB), 6); /* a stream */
    check_disk(d);
    finish();

    d = begin(1, 32 * MIB, 0, 32 * MIB);
    store.is_on_ssd = true;
    assert_int_equal(large_records_for(d, 1, 2 * BLOCK, 2 * BLOCK), 0); /* a log, and then the first pages beside it */
    assert_int_equal(large_records_for(d, 1, 2 * BLOCK, 8 * MIB), 0);
    assert_int_equal(large_records_for(d, 2, MIB, MIB), 0);
    finish();

    d = begin(1, 32 * MIB, 0, 32 * MIB);
    assert_int_equal(large_records_for(d, 32, 4 * BLOCK, 5 * BLOCK), 1); /* without SSDs */
    finish();
}

static void writes_that_outrun_the_checkpoint_leave_the_ssds(void **)
{
    struct disk *d = begin(1, 128 * MIB, 0, MIB);
    uint64_t written = 0;

    store.is_on_ssd = store.stalls_blobs = true;
    for (; store.large_appends == 0; written += MIB) {
        submit(d, VDISK_WRITE, 127 * MIB, BLOCK, false, NULL);
        submit(d, VDISK_WRITE, written, MIB, false, NULL);
        drain(d);
    }
    assert_in_range(written, 64 * MIB, 90 * MIB);
    store.stalls_blobs = false;
    finish();
}

static void spread_records_share_the_writes(void **)
{
    struct disk *d = begin(1, 32 * MIB, 0, 32 * MIB);

    store.is_on_ssd = true;
    store.spread_records = 8;
    large_records_for(d, 32, BLOCK, 2 * BLOCK);
    assert_int_equal(store.appends, 8);
    check_disk(d);
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_histories),
        cmocka_unit_test(writes_that_wait_share_a_record),
        cmocka_unit_test(on_ssds_a_guest_that_commits_gets_small_records),
        cmocka_unit_test(writes_that_outrun_the_checkpoint_leave_the_ssds),
        cmocka_unit_test(spread_records_share_the_writes),
        cmocka_unit_test(a_corrupt_block_fails_only_its_requests),
        cmocka_unit_test(a_full_store_stalls_only_writes),
        cmocka_unit_test(a_cancelled_write_without_a_record_has_no_effect),
        cmocka_unit_test(the_cleaner_bounds_the_space),
        cmocka_unit_test(the_cleaner_follows_the_free_space),
        cmocka_unit_test(a_full_earlier_collection_counts_only_with_segments_there),
        cmocka_unit_test(cleaning_in_a_full_store_frees_more_than_it_takes),
        cmocka_unit_test(a_reserve_without_room_is_tried_ever_more_rarely),
        cmocka_unit_test(a_full_store_does_not_clean_what_a_snapshot_keeps),
        cmocka_unit_test(small_segments_are_merged),
        cmocka_unit_test(slices_replace_old_blobs),
        cmocka_unit_test(a_read_loads_only_its_slice),
        cmocka_unit_test(a_slow_first_read_delays_the_whole_map),
        cmocka_unit_test(nothing_is_stored_or_freed_before_the_map_is_loaded),
        cmocka_unit_test(a_lost_blob_closes_a_disk_that_has_opened_early),
        cmocka_unit_test(a_large_thin_disk_is_cheap),
        cmocka_unit_test(writes_wait_when_memory_is_used_up),
    };

    log_threshold = LOG_ERROR;
    verify_enabled = true;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
