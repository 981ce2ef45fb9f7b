/* The journal against a cluster in memory (fake_cluster.h), with a small user: an array of cells, each of which lives in a needle of
 * its own.  Record n sets one cell.  After every opening the cells must be those of a prefix of the records that includes all
 * acknowledged ones, every pin must still have its cells, and a removal must leave no needle. */
#include "tests/unit/journal/fake_cluster.h"

#include "gateway/journal/pin_change.h"
#include "gateway/journal/root_ops.h"
#include "gateway/journal/state.h"
#include "net/sys/log.h"
#include "tests/unit/journal/virtual_time.h"

#define CELLS_MAX 2500u
#define RECORDS_MAX 40000u
#define WINDOW      10u

#define RUN_UNTIL(condition) REPEAT_UNTIL(condition, run_loop_for(fake.event_count == 0))

/* ---- the user ---- */

struct record {
    uint64_t cell, value;
};

struct manifest {
    uint64_t records;
    struct journal_needle cells[CELLS_MAX]; /* each starts with a struct record */
};

struct user {
    struct journal *j;
    struct journal_client client;
    bool is_open, is_removing;
    int rc;
    struct manifest now, next;
    uint64_t values[CELLS_MAX];
    bool is_dirty[CELLS_MAX];
    struct journal_needle replaced[RECORDS_MAX];
    uint32_t replaced_count, blobs_left, checkpoints;
    uint64_t sent, goal;
    struct write {
        struct journal_write w;
        struct user *user;
        struct record record;
        struct bytes pieces[2];
    } records[WINDOW], blobs[CELLS_MAX];
};

static struct object_client objects;
static struct record history[RECORDS_MAX];
static uint64_t acknowledged;
static uint32_t cell_count, large_percent;
static struct user users[2];

static size_t manifest_bytes(void)
{
    return offsetof(struct manifest, cells) + cell_count * sizeof(struct journal_needle);
}

static uint64_t stored_value(const struct journal_needle *cell)
{
    struct record record = {0};

    if (cell->fid.volume_id != 0) {
        assert_true(fake_has(&cell->fid));
        memcpy(&record, fake_find(&cell->fid)->data + JOURNAL_HEADER_BYTES, sizeof record);
    }
    return record.value;
}

static void expect_prefix(const uint64_t *values, uint64_t records)
{
    uint64_t expected[CELLS_MAX] = {0};

    for (uint64_t n = 0; n < records; n++)
        expected[history[n].cell] = history[n].value;
    assert_memory_equal(values, expected, cell_count * sizeof *values);
}

static void apply(struct user *u, struct record record, const struct journal_needle *kept)
{
    if (u->now.cells[record.cell].fid.volume_id != 0)
        u->replaced[u->replaced_count++] = u->now.cells[record.cell];
    u->now.cells[record.cell] = kept != NULL ? *kept : (struct journal_needle){0};
    u->values[record.cell] = record.value;
    u->is_dirty[record.cell] = kept == NULL;
    u->now.records++;
}

static void on_load(void *arg, struct bytes manifest)
{
    struct user *u = arg;

    if (manifest.n > 0)
        memcpy(&u->now, manifest.p, manifest.n);
    for (uint32_t i = 0; i < cell_count; i++)
        u->values[i] = stored_value(&u->now.cells[i]);
    journal_loaded(u->j, 0, NULL);
}

static int on_replay(void *arg, struct bytes payload)
{
    struct record record;

    memcpy(&record, payload.p, sizeof record);
    apply(arg, record, NULL);
    return 0;
}

static void on_opened(void *arg)
{
    struct user *u = arg;

    u->is_open = true;
    u->sent = u->goal = u->now.records;
}

static void on_appended(struct journal_write *w)
{
    struct write *write = w->arg;
    struct user *u = write->user;

    assert_true(write == &u->records[u->now.records % WINDOW] && fake_has(&w->needle.fid));
    apply(u, write->record, w->keep ? &w->needle : NULL);
    acknowledged = u->now.records;
}

static void prepare(struct user *u, struct write *w, struct record record, bool is_large, void (*done)(struct journal_write *w))
{
    static const char padding[JOURNAL_LARGE_BYTES];

    *w = (struct write){{w->pieces, 2, is_large, w, .done = done}, u, record, {{(char *)&w->record, sizeof record}}};
    w->pieces[1] = bytes_of(padding, is_large ? sizeof padding : 0);
}

static void on_progress(void *arg)
{
    struct user *u = arg;

    while (u->sent < u->goal) {
        struct write *w = &u->records[u->sent % WINDOW];
        bool is_large = fake_below(100) < large_percent;

        if (!journal_can_append(u->j, is_large ? JOURNAL_LARGE_BYTES : 0))
            return;
        history[u->sent] = (struct record){u->sent % cell_count, next_random(&fake.random) | 1};
        prepare(u, w, history[u->sent++], is_large, on_appended);
        assert_int_equal(journal_append(u->j, &w->w), 0);
    }
}

static void count_blob(struct user *u)
{
    if (--u->blobs_left == 0)
        assert_int_equal(journal_checkpoint_finish(u->j, bytes_of(&u->next, manifest_bytes())), 0);
}

static void on_blob(struct journal_write *w)
{
    struct write *write = w->arg;
    struct user *u = write->user;
    uint64_t cell = write->record.cell;

    u->next.cells[cell] = w->needle;
    if (u->values[cell] == write->record.value)
        u->now.cells[cell] = w->needle;
    else
        u->replaced[u->replaced_count++] = w->needle;
    count_blob(u);
}

static void on_checkpoint(void *arg)
{
    struct user *u = arg;

    while (u->replaced_count > 0)
        assert_int_equal(journal_retire(u->j, &u->replaced[--u->replaced_count]), 0);
    if (u->is_removing) {
        for (uint32_t i = 0; i < cell_count; i++)
            assert_int_equal(journal_retire(u->j, &u->now.cells[i]), 0);
        assert_int_equal(journal_checkpoint_finish(u->j, BYTES_NONE), 0);
        return;
    }
    memcpy(&u->next, &u->now, manifest_bytes());
    u->blobs_left = 1;
    for (uint32_t i = 0; i < cell_count; i++) {
        if (!u->is_dirty[i])
            continue;
        u->is_dirty[i] = false;
        u->blobs_left++;
        prepare(u, &u->blobs[i], (struct record){i, u->values[i]}, false, on_blob);
        assert_int_equal(journal_write_blob(u->j, &u->blobs[i].w), 0);
    }
    count_blob(u);
}

static void on_committed(void *arg)
{
    ((struct user *)arg)->checkpoints++;
}

static void on_report(void *arg, struct journal_report *report)
{
    report->usage.size_bytes = ((struct user *)arg)->now.records;
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct user *u = arg;

    assert_true(rc == 0 || error[0] != '\0');
    u->j = NULL;
    u->rc = rc;
}

static const struct journal_ops ops = {.load = on_load, .replay = on_replay, .opened = on_opened, .checkpoint = on_checkpoint,
                                       .committed = on_committed, .progress = on_progress, .report = on_report, .closed = on_closed};

/* ---- steps of a test ---- */

static struct user *start_opening(unsigned who, struct journal_open_options options)
{
    struct user *u = &users[who];

    memset(u, 0, offsetof(struct user, replaced));
    u->replaced_count = u->checkpoints = 0;
    u->sent = u->goal = 0;
    u->client = (struct journal_client){&objects, 1 + who, "here", .lease_ms = JOURNAL_LEASE_MAX_MS};
    assert_int_equal(journal_open(&u->client, &options, &ops, u, &u->j), 0);
    return u;
}

static struct user *open_as(unsigned who, uint64_t id)
{
    struct user *u = start_opening(who, (struct journal_open_options){.id = id});

    RUN_UNTIL(u->j == NULL || (u->is_open && journal_has_lease(u->j)));
    assert_non_null(u->j);
    assert_in_range(u->now.records, acknowledged, RECORDS_MAX);
    expect_prefix(u->values, u->now.records);
    acknowledged = u->now.records; /* a client may have read them */
    return u;
}

static void start_appending(struct user *u, uint32_t count)
{
    u->goal += count;
    on_progress(u);
}

static void append(struct user *u, uint32_t count)
{
    start_appending(u, count);
    RUN_UNTIL(u->now.records == u->goal);
}

static void end(struct user *u, void (*how)(struct journal *j), int rc)
{
    u->goal = u->sent;
    u->is_removing = how == journal_remove;
    how(u->j);
    RUN_UNTIL(u->j == NULL);
    assert_int_equal(u->rc, rc);
}

static void crash(struct user *u)
{
    end(u, journal_abort, DFS_ECANCELLED);
}

static int outcome;

static void on_created(struct journal_create *, int rc)
{
    outcome = rc;
}

static int create(uint64_t id, const char *name, uint64_t parent_id)
{
    static const struct manifest empty;
    struct journal_create c = {name, JOURNAL_KIND_DISK, id, .parent_id = parent_id, .parent_pin = name,
                               .manifest = bytes_of(&empty, manifest_bytes()), .done = on_created};

    outcome = 1;
    assert_int_equal(journal_create_start(&objects, &c), 0);
    RUN_UNTIL(outcome != 1);
    return outcome;
}

static void on_changed(struct pin_change *, int rc)
{
    outcome = rc;
}

static int change(uint64_t id, struct journal_request request)
{
    struct pin_change p = {id, request, .done = on_changed};

    outcome = 1;
    assert_int_equal(pin_change_start(&(struct journal_client){&objects, 9, "tool", .lease_ms = JOURNAL_LEASE_MAX_MS}, &p), 0);
    RUN_UNTIL(outcome != 1);
    return outcome;
}

static struct journal_request request_for(enum journal_request_kind kind, unsigned pin, uint64_t tag)
{
    struct journal_request request = {kind, .value = tag};

    snprintf(request.name, sizeof request.name, "%u", pin);
    return request;
}

static void on_root(struct root_read *, int rc)
{
    outcome = rc;
}

/* Checks that each pin has the cells of a prefix of at least as many records as its tag says, and returns their number. */
static uint32_t check_pins(uint64_t id)
{
    static struct manifest manifest;
    struct root_read r = {.id = id, .done = on_root};
    uint64_t values[CELLS_MAX];

    outcome = 1;
    assert_int_equal(root_read_start(&objects, &r), 0);
    RUN_UNTIL(outcome != 1);
    assert_int_equal(outcome, 0);
    uint32_t count = r.root.pins.count;
    for (const struct journal_pin *pin = r.root.pins.v; count > 0 && pin < r.root.pins.v + count; pin++) {
        assert_true(fake_has(&pin->manifest.fid));
        memcpy(&manifest, fake_find(&pin->manifest.fid)->data + JOURNAL_HEADER_BYTES, manifest_bytes());
        for (uint32_t i = 0; i < cell_count; i++)
            values[i] = stored_value(&manifest.cells[i]);
        assert_true(manifest.records >= pin->tag);
        expect_prefix(values, manifest.records);
    }
    root_read_release(&r);
    return count;
}

static void expect_nothing_left(void)
{
    RUN_UNTIL(fake.event_count == 0);
    for (uint32_t i = 0; i < FAKE_REGISTERS_MAX; i++)
        assert_int_equal(fake.registers[i].id, 0);
    assert_int_equal(fake.stored[0], 0);
}

static void begin(uint64_t seed, uint32_t cells)
{
    fake_start(loop, seed);
    acknowledged = 0;
    cell_count = cells;
    large_percent = 0;
    assert_int_equal(create(1, "one", 0), 0);
}

static int teardown(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(users); i++)
        if (users[i].j != NULL)
            crash(&users[i]);
    RUN_UNTIL(fake.event_count == 0);
    fake_stop();
    return 0;
}

/* ---- tests ---- */

static void a_closed_journal_has_only_its_checkpoint(void **)
{
    begin(1, 8);
    assert_int_equal(create(2, "one", 0), DFS_EEXIST);
    struct user *u = open_as(0, 1);
    large_percent = 20;
    append(u, 100);
    end(u, journal_close, 0);
    assert_int_equal(fake.stored[0], cell_count + 2); /* and the manifest and the root */
    assert_int_equal(fake_register(1, "")->holder, 0);
    assert_int_equal(fake_register(1, "")->usage.size_bytes, 100);
    end(open_as(1, 1), journal_remove, 0);
    expect_nothing_left();
    u = start_opening(0, (struct journal_open_options){.name = "one"});
    RUN_UNTIL(u->j == NULL);
    assert_int_equal(u->rc, DFS_ENOTFOUND);
}

static void a_long_tail_starts_checkpoints_and_renews_its_ranges(void **)
{
    begin(2, 4);
    struct user *u = open_as(0, 1);
    append(u, 17000);
    RUN_UNTIL(u->checkpoints == 1 && fake.stored[JOURNAL_RECORD] < 1000);
    end(u, journal_close, 0);
    u = open_as(0, 1);
    append(u, 100);
    crash(u);
    fake.deletes = 0;
    end(open_as(0, 1), journal_close, 0);
    assert_int_equal(fake.stored[JOURNAL_RECORD], 0);
    assert_in_range(fake.deletes, 100, 1000); /* not every id of every range */
}

/* Appends records, and leaves them as the garbage of a checkpoint. */
static void make_garbage(struct user *u, uint32_t records)
{
    append(u, records);
    fake.deletes = fake.delete_requests = 0;
    journal_want_checkpoint(u->j);
}

static void garbage_is_deleted_in_runs_where_the_servers_can(void **)
{
    begin(3, 4);
    struct user *u = open_as(0, 1);
    make_garbage(u, 2000);
    RUN_UNTIL(fake.stored[JOURNAL_RECORD] == 0);
    assert_in_range(fake.delete_requests, 2000 / (1 + FURTHER_KEYS_MAX), 2000 / 10);

    make_garbage(u, 2000);
    RUN_UNTIL(fake.stored[JOURNAL_RECORD] < 1000);
    fake.has_old_servers = true; /* while runs are in flight */
    RUN_UNTIL(fake.stored[JOURNAL_RECORD] == 0);

    make_garbage(u, 500);
    RUN_UNTIL(fake.stored[JOURNAL_RECORD] == 0);
    assert_int_equal(fake.delete_requests, fake.deletes);
    end(u, journal_remove, 0);
    expect_nothing_left();
}

static void nothing_is_acknowledged_without_a_lease(void **)
{
    begin(3, 4);
    struct user *old = open_as(0, 1), *new = start_opening(1, (struct journal_open_options){.name = "one"});
    append(old, 5);
    RUN_UNTIL(new->j == NULL);
    assert_int_equal(new->rc, DFS_EBUSY);

    fake.holds_renewals = fake.lease_is_over = true;
    skipped_ms += JOURNAL_LEASE_MAX_MS;
    start_appending(old, 2);
    RUN_UNTIL(fake.stored[JOURNAL_RECORD] == 7 && fake.event_count == 1);
    assert_false(journal_has_lease(old->j));
    new = start_opening(1, (struct journal_open_options){.id = 1});
    RUN_UNTIL(new->is_open);
    fake.holds_renewals = false;
    RUN_UNTIL(old->j == NULL);
    assert_int_equal(old->rc, DFS_ESTALE);
    assert_int_equal(old->now.records, 5);
}

/* The record stands for one whose write arrives after the takeover has deleted its id. */
static void a_late_write_is_deleted_a_day_later(void **)
{
    begin(4, 4);
    struct user *u = open_as(0, 1);
    append(u, 3);
    struct fake_needle *late = fake_find(&u->records[2].w.needle.fid);
    char *data = fake_set(late, NULL);
    acknowledged = 2;
    crash(u);
    end(open_as(0, 1), journal_close, 0);
    fake_set(late, data);
    end(open_as(0, 1), journal_close, 0);
    assert_non_null(late->data);
    skipped_ms += 86401000;
    end(open_as(0, 1), journal_close, 0);
    assert_null(late->data);
}

static void a_root_that_calls_its_manifest_dead_keeps_it(void **)
{
    struct journal_root root;
    struct bytes encoded;
    begin(4, 4);
    struct fake_needle *stored = fake_find(&fake_register(1, "")->root);
    assert_int_equal(journal_root_decode(bytes_of(stored->data, stored->bytes), &root), 0);
    assert_int_equal(dead_runs_add(&root.dead, &(struct dead_run){root.manifest.fid, .count = 1}), 0);
    assert_int_equal(journal_root_encode(&root, &encoded), 0);
    free(stored->data);
    stored->data = (char *)(uintptr_t)encoded.p;
    stored->bytes = encoded.n;
    end(open_as(0, 1), journal_close, 0);
    assert_true(fake_has(&root.manifest.fid));
    journal_root_release(&root);
}

static void a_takeover_waits_for_a_volume_unless_loss_is_accepted(void **)
{
    begin(5, 4);
    struct user *u = open_as(0, 1);
    append(u, 6);
    struct fake_needle *fifth = fake_find(&u->records[4].w.needle.fid);
    crash(u);

    fake.offline_volume = fifth->fid.volume_id;
    u = start_opening(0, (struct journal_open_options){.id = 1});
    RUN_UNTIL(strstr(fake.report.waiting, "the takeover waits") != NULL);
    assert_false(u->is_open);
    crash(u);

    fake.offline_volume = 0;
    fifth->data[JOURNAL_HEADER_BYTES] ^= 1;
    u = start_opening(0, (struct journal_open_options){.id = 1});
    RUN_UNTIL(u->j == NULL);
    assert_int_equal(u->rc, DFS_ECORRUPT);
    assert_int_equal(fake_register(1, "")->holder, 0);

    fake.rejected_kind = JOURNAL_ROOT;
    fake.lacks_key = true;
    u = start_opening(0, (struct journal_open_options){.id = 1, .accept_loss = true});
    RUN_UNTIL(u->j == NULL);
    assert_int_equal(u->rc, DFS_EDENIED);
    assert_int_equal(fake_register(1, "")->holder, 0);

    fake.rejected_kind = 0;
    u = start_opening(0, (struct journal_open_options){.id = 1, .accept_loss = true});
    RUN_UNTIL(u->is_open);
    assert_int_equal(u->now.records, 4);
    expect_prefix(u->values, 4);
}

static void a_waiting_takeover_retries_only_one_read(void **)
{
    const uint32_t outage_ms = 10000;

    begin(5, 4);
    struct user *u = open_as(0, 1);
    append(u, 6);
    uint32_t volume_id = u->records[4].w.needle.fid.volume_id;
    crash(u);

    fake.offline_volume = volume_id;
    u = start_opening(0, (struct journal_open_options){.id = 1});
    RUN_UNTIL(fake.report.awaited_volume == volume_id);
    run_loop_for(outage_ms);
    fake.read_retries = 0;
    run_loop_for(outage_ms);
    assert_in_range(fake.read_retries, 1, outage_ms / retry_pause_ms(UINT32_MAX) + 1);

    fake.offline_volume = 0;
    RUN_UNTIL(u->is_open);
    assert_int_equal(u->now.records, 6);
    expect_prefix(u->values, 6);
}

static void on_read(struct journal_read *, int rc)
{
    outcome = rc;
}

static void garbage_waits_for_reads(void **)
{
    struct record got;

    begin(6, 1);
    struct user *u = open_as(0, 1);
    large_percent = 100;
    append(u, 1);
    struct journal_read r = {u->now.cells[0].fid, 0, sizeof got, &got, .done = on_read};
    fake.holds_reads = true;
    outcome = 1;
    assert_int_equal(journal_read_start(&u->client, u->j, &r), 0);
    for (uint32_t i = 1; i <= 3; i++) {
        append(u, 1);
        journal_want_checkpoint(u->j);
        RUN_UNTIL(u->checkpoints == i && fake.event_count == 1);
    }
    fake.holds_reads = false;
    RUN_UNTIL(outcome != 1);
    assert_int_equal(outcome, 0);
    assert_int_equal(got.value, history[0].value);
    RUN_UNTIL(!fake_has(&r.fid));
    assert_int_equal(journal_read_start(&u->client, NULL, &r), 0);
    RUN_UNTIL(outcome == DFS_ENOTFOUND);
}

static void a_full_store_is_reported_and_can_be_emptied(void **)
{
    begin(7, 4);
    struct user *u = open_as(0, 1);
    append(u, 1);
    fake.is_full = true;
    append(u, 4);
    assert_true(journal_is_full(u->j));
    assert_int_equal(create(2, "two", 0), DFS_ENOSPC);
    fake.is_full = false;
    RUN_UNTIL(!journal_is_full(u->j));
    fake.is_full = true;
    end(u, journal_remove, 0);
    expect_nothing_left();
}

static void writes_that_the_reserve_rejects_do_not_enlarge_the_root(void **)
{
    begin(12, 1);
    struct user *u = open_as(0, 1);
    fake.is_full = true;
    append(u, 4);
    fake.rejected_kind = JOURNAL_BLOB;
    journal_want_checkpoint(u->j);
    RUN_UNTIL(fake.rejections >= 3);
    for (uint32_t i = 0; i < u->j->root.dead.count; i++)
        assert_true(!u->j->root.dead.v[i].is_doubtful && u->j->root.dead.v[i].due_s == 0);
    fake.rejected_kind = 0;
    end(u, journal_remove, 0);
    expect_nothing_left();
}

static void a_pin_can_be_dropped_while_no_checkpoint_can_be_stored(void **)
{
    struct journal_request waiting = request_for(JOURNAL_REQUEST_PIN, 3, 0), unknown = request_for(99, 4, 0);

    begin(11, 1);
    struct user *u = open_as(0, 1);
    journal_apply_request(u->j, &unknown);
    for (unsigned pin = 0; pin < 3; pin++) {
        append(u, 1);
        assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, pin, 0)), 0);
    }
    append(u, 1);
    fake.rejected_kind = JOURNAL_BLOB;
    journal_apply_request(u->j, &waiting);
    for (unsigned pin = 0; pin < 3; pin++) { /* behind a request that waits, while closing, and while recovering */
        if (pin == 1)
            journal_close(u->j);
        if (pin == 2) {
            crash(u);
            u = start_opening(0, (struct journal_open_options){.id = 1});
        }
        assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, pin, 0)), 0);
        RUN_UNTIL(fake.stored[JOURNAL_BLOB] == max_u64(2 - pin, 1));
    }
    assert_false(u->is_open);
    assert_int_equal(check_pins(1), 0);
}

/* Every failed attempt to store the root gives up the ranges, and new ones are ordered. */
static void an_outage_does_not_use_up_the_ranges(void **)
{
    begin(12, 1);
    struct user *u = open_as(0, 1);
    append(u, 1);
    fake.rejected_kind = JOURNAL_ROOT;
    fake.is_silent = true;
    journal_want_checkpoint(u->j);
    for (uint64_t attempts = 1; attempts <= 5; attempts++) {
        RUN_UNTIL(fake.rejections >= attempts);
        journal_wake(u->j); /* otherwise it looks at its ranges only once a second */
    }
    assert_in_range(u->j->ranges.own_count, 0, 2 * 7); /* one set in that root, and one for the next */
    fake.rejected_kind = 0;
    fake.is_silent = false;
    append(u, 1);
    end(u, journal_remove, 0);
    expect_nothing_left();
}

static void pins_keep_much_garbage_outside_the_root(void **)
{
    begin(8, CELLS_MAX);
    for (unsigned pin = 0; pin < 2; pin++) {
        struct user *u = open_as(0, 1);
        append(u, CELLS_MAX);
        end(u, journal_close, 0);
        assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, pin, acknowledged)), 0);
    }
    end(open_as(0, 1), journal_remove, 0);
    assert_int_equal(check_pins(1), 2);
    assert_in_range(fake.root_bytes, 1, 2000);
    assert_int_equal(fake_register(1, "")->usage.pinned_bytes, 2 * (CELLS_MAX * sizeof(struct record) + manifest_bytes()));
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, 2, 0)), DFS_ENOTFOUND);

    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, 0, 1)), 0); /* another tag */
    assert_int_equal(check_pins(1), 2);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, 0, 0)), 0);
    assert_int_equal(check_pins(1), 1);
    assert_int_equal(fake.stored[JOURNAL_BLOB], CELLS_MAX);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, 1, 0)), 0);
    expect_nothing_left();
}

static void the_largest_pin_table_is_not_part_of_each_commit(void **)
{
    begin(9, 1);
    struct user *u = open_as(0, 1);
    for (unsigned pin = 0; pin <= JOURNAL_PINS_MAX; pin++) {
        struct journal_request request = request_for(JOURNAL_REQUEST_PIN, pin, 0);

        journal_apply_request(u->j, &request);
    }
    end(u, journal_close, 0);
    assert_int_equal(check_pins(1), JOURNAL_PINS_MAX);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, JOURNAL_PINS_MAX, 0)), DFS_ETOOBIG);
    assert_in_range(fake.root_bytes, 1, 1000);
    assert_int_equal(fake_register(1, "")->usage.pins, JOURNAL_PINS_MAX);

    /* The next holder writes, and the removal of a pin makes room for another. */
    u = open_as(0, 1);
    append(u, 1);
    end(u, journal_close, 0);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, 0, 0)), 0);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, JOURNAL_PINS_MAX, acknowledged)), 0);
    assert_int_equal(check_pins(1), JOURNAL_PINS_MAX);
}

static void the_last_clone_takes_its_removed_ancestors_with_it(void **)
{
    begin(10, 2);
    struct user *u = open_as(0, 1);
    append(u, 3);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, 0, 3)), 0); /* through the holder */
    append(u, 1);
    crash(u);
    fake.lease_is_over = true;
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, 1, 4)), DFS_EAGAIN);
    assert_int_equal(change(1, (struct journal_request){JOURNAL_REQUEST_COPY_PIN, "two", "0", 3}), 0); /* keeps the tail */
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, 0, 0)), 0);
    end(open_as(0, 1), journal_remove, 0);
    assert_int_equal(check_pins(1), 1);

    acknowledged = 0;
    assert_int_equal(create(2, "two", 1), 0);
    assert_int_equal(change(2, (struct journal_request){JOURNAL_REQUEST_PIN, .name = "three"}), 0);
    assert_int_equal(create(3, "three", 2), 0);
    end(open_as(0, 2), journal_remove, 0);
    assert_int_equal(check_pins(1), 1);
    end(open_as(0, 3), journal_remove, 0);
    RUN_UNTIL(fake.event_count == 0);
    assert_int_equal(fake.stored[JOURNAL_BLOB] + fake.stored[JOURNAL_MANIFEST] + fake.stored[JOURNAL_RECORD], 0);
    for (uint32_t i = 0; i < FAKE_REGISTERS_MAX; i++)
        assert_int_equal(fake.registers[i].id, 0);
}

static void run_a_while(const struct user *u)
{
    for (uint32_t turns = fake_below(150); turns > 0 && u->j != NULL; turns--)
        run_loop_for(0);
}

static void act_at_random(struct user *u)
{
    struct journal_request request =
        request_for(fake_below(2) ? JOURNAL_REQUEST_PIN : JOURNAL_REQUEST_UNPIN, fake_below(3), acknowledged);

    request.value *= request.kind == JOURNAL_REQUEST_PIN;
    start_appending(u, fake_below(12));
    if (fake_below(4) == 0)
        journal_want_checkpoint(u->j);
    if (fake_below(3) == 0)
        journal_apply_request(u->j, &request);
    run_a_while(u);
}

static void crash_at_random(uint64_t seed)
{
    struct user *u;

    begin(seed, 6);
    large_percent = 10;
    fake.failure_percent = (uint32_t)(seed % 3);
    for (unsigned round = 0; round < 8; round++) {
        u = start_opening(0, (struct journal_open_options){.id = 1});
        run_a_while(u);
        crash(u);
        u = open_as(0, 1);
        for (uint32_t i = fake_below(8); i > 0; i--)
            act_at_random(u);
        if (fake_below(4) == 0) {
            u->goal = u->sent;
            journal_close(u->j);
            run_a_while(u);
        }
        if (u->j != NULL)
            crash(u);
        RUN_UNTIL(fake.event_count == 0);
        check_pins(1);
    }
    fake.failure_percent = 0;
    fake.lease_is_over = true;
    skipped_ms += 86401000;
    u = open_as(0, 1);
    u->is_removing = true;
    journal_remove(u->j);
    run_a_while(u);
    if (u->j != NULL)
        crash(u);
    RUN_UNTIL(fake.event_count == 0);
    if (fake_register(0, "one") != NULL)
        end(open_as(0, 1), journal_remove, 0);
    for (unsigned pin = 0; pin < 3; pin++)
        assert_int_equal(change(1, request_for(JOURNAL_REQUEST_UNPIN, pin, 0)), 0);
    /* A crash may leave needles under ids that no range lists. */
    assert_null(fake_register(1, ""));
    assert_int_equal(fake.stored[0], fake.stored[JOURNAL_ROOT] + fake.stored[JOURNAL_PIN_TABLE]);
}

/* Returns false if the takeover was complete before it had made so many writes and commits. */
static bool crash_in_takeover(uint32_t steps)
{
    begin(steps, 4);
    struct user *u = open_as(0, 1);
    fake.failure_percent = steps % 3;
    for (unsigned i = 0; i < 5; i++) { /* 5 MiB, which is three parts while the free space is unknown */
        large_percent = 100;
        append(u, 4);
        large_percent = 0;
        append(u, 3);
    }
    start_appending(u, 2);
    crash(u);
    RUN_UNTIL(fake.event_count == 0);

    fake.is_full = steps % 4 == 0;
    u = start_opening(0, (struct journal_open_options){.id = 1});
    fake.changes_left = steps;
    RUN_UNTIL(u->is_open || fake.is_paused);
    bool was_open = u->is_open;
    if (was_open)
        assert_int_equal(u->checkpoints, 3);
    crash(u);
    fake_resume();
    RUN_UNTIL(fake.event_count == 0);

    fake.failure_percent = 0;
    skipped_ms += 11000; /* deletes that have failed are due again */
    u = steps % 5 != 0 ? open_as(0, 1) : start_opening(0, (struct journal_open_options){.id = 1});
    if (u->is_open) { /* the records of the new epoch must be found too */
        append(u, 3);
        crash(u);
        u = open_as(0, 1);
    }
    end(u, journal_remove, 0);
    assert_int_equal(fake.stored[0], fake.stored[JOURNAL_ROOT]);
    return !was_open;
}

static void a_takeover_in_parts_may_crash_at_every_step(void **state)
{
    uint32_t steps = 1;

    for (; crash_in_takeover(steps); steps++)
        teardown(state);
    assert_true(steps > 20); /* each part has four blobs, a manifest, a root and a commit */
}

static void an_opening_for_one_epoch_deposes_no_later_holder(void **)
{
    begin(13, 1);
    struct user *holder = open_as(0, 1);
    struct user *u = start_opening(1, (struct journal_open_options){.id = 1, .force = true, .next_epoch = 2});
    RUN_UNTIL(u->j->takeover.call.request.op == REGISTER_TAKE);
    crash(holder);
    holder = open_as(0, 1);
    fake.lease_is_over = true;
    RUN_UNTIL(u->j == NULL || u->is_open);
    assert_int_equal(u->rc, DFS_EBUSY);
    append(holder, 1);

    u = start_opening(1, (struct journal_open_options){.id = 1, .next_epoch = 3});
    RUN_UNTIL(u->is_open);
}

static void an_opening_for_one_epoch_fails_after_a_rename(void **)
{
    begin(13, 1);
    struct user *u = open_as(0, 1);
    journal_rename(u->j, "two");
    end(u, journal_close, 0);
    u = start_opening(1, (struct journal_open_options){"one", 1, .next_epoch = 2});
    RUN_UNTIL(u->j == NULL || u->is_open);
    assert_int_equal(u->rc, DFS_EBUSY);
    assert_int_equal(fake_register(1, "")->holder, 0);
}

/* Lets each batch of deletes take longer than the pause before a failed one is repeated. */
static bool has_closed_with_slow_deletes(const struct user *u)
{
    if (u->j != NULL && u->j->garbage.state == GARBAGE_DELETING)
        skipped_ms += 11000;
    return u->j == NULL;
}

static void deletes_that_fail_slowly_do_not_prevent_the_closing(void **)
{
    begin(14, 1);
    struct user *u = open_as(0, 1);
    for (uint32_t i = 1; i <= 2; i++) { /* the garbage of the second checkpoint misses the first batch */
        append(u, 1);
        fake.holds_deletes = true;
        journal_want_checkpoint(u->j);
        RUN_UNTIL(u->checkpoints == i);
    }
    fake.holds_deletes = false;
    fake.fails_deletes = true;
    journal_close(u->j);
    RUN_UNTIL(has_closed_with_slow_deletes(u));
    assert_int_equal(u->rc, 0);
    fake.fails_deletes = false;
    skipped_ms += 11000;
    end(open_as(0, 1), journal_remove, 0);
    expect_nothing_left();
}

static void crashes_and_failures_lose_nothing(void **state)
{
    const char *text = getenv("DFS_TEST_ROUNDS");
    uint64_t rounds = text != NULL ? strtoull(text, NULL, 10) : 24;

    for (uint64_t seed = 1; seed <= rounds; seed++) {
        crash_at_random(seed);
        if (seed < rounds)
            teardown(state);
    }
}

/* ---- rollbacks ---- */

static void read_root(struct root_read *r)
{
    root_read_release(r);
    *r = (struct root_read){.id = 1, .done = on_root};
    RUN_UNTIL(fake.event_count == 0);
    outcome = 1;
    assert_int_equal(root_read_start(&objects, r), 0);
    RUN_UNTIL(outcome != 1);
    assert_int_equal(outcome, 0);
}

/* Checks that all its needles exist.  A removed journal has no records. */
static void load_manifest(const struct journal_needle *needle, struct manifest *out)
{
    memset(out, 0, manifest_bytes());
    if (needle->fid.volume_id == 0)
        return;
    assert_true(fake_has(&needle->fid));
    memcpy(out, fake_find(&needle->fid)->data + JOURNAL_HEADER_BYTES, manifest_bytes());
    for (uint32_t i = 0; i < cell_count; i++)
        stored_value(&out->cells[i]);
}

static void on_rolled_back(struct journal_rollback *, int rc)
{
    outcome = rc;
}

static bool has_crashed_with_garbage_jobs; /* these may have rewritten a dead list, which no range lists */

/* It may crash at any step, and the journal then has the old state or the new one. */
static void roll_back(struct root_read *r, struct journal_pin pin)
{
    static struct manifest before, target, after;
    static struct journal_needle needles[2][CELLS_MAX];
    const struct journal_client client = {&objects, 1, "tool", .lease_ms = JOURNAL_LEASE_MAX_MS};
    struct journal_rollback request = {1, r->reg.epoch + 1, pin.name, bytes_of(&target, manifest_bytes()), .done = on_rolled_back};
    uint64_t checkpoint = r->root.checkpoint;
    bool was_removed = r->root.is_removed;

    load_manifest(&r->root.manifest, &before);
    load_manifest(&pin.manifest, &target);
    request.current = (struct needle_set){.v = memcpy(needles[0], before.cells, sizeof needles[0]), .count = cell_count};
    request.target = (struct needle_set){.v = memcpy(needles[1], target.cells, sizeof needles[1]), .count = cell_count};
    outcome = 1;
    fake.changes_left = fake_below(2) == 0 ? 1 + fake_below(8) : 0;
    assert_int_equal(journal_rollback_start(&client, &request), 0);
    RUN_UNTIL(outcome != 1 || fake.is_paused);
    if (outcome == 1) {
        has_crashed_with_garbage_jobs |= request.journal->rollback.request == NULL;
        journal_abort(request.journal);
    }
    RUN_UNTIL(outcome != 1);
    bool has_succeeded = outcome == 0;
    assert_true(has_succeeded || outcome == DFS_ECANCELLED);
    fake.changes_left = 0;
    fake_resume();

    read_root(r);
    bool is_done = r->root.checkpoint > checkpoint;
    assert_true(is_done || !has_succeeded);
    load_manifest(&r->root.manifest, &after);
    assert_memory_equal(&after, is_done ? &target : &before, manifest_bytes());
    assert_string_equal(r->reg.name, r->root.is_removed ? "" : "one");
    assert_int_equal(journal_pins_find(&r->root.pins, pin.name) == NULL, is_done && was_removed);
    if (is_done && !was_removed)
        assert_int_equal(r->root.pins.v[r->root.pins.count - 1].checkpoint, checkpoint);
    acknowledged = r->root.is_removed ? acknowledged : after.records;
    for (uint64_t n = after.records - min_u64(after.records, cell_count); n < after.records; n++)
        history[n] = (struct record){n % cell_count, stored_value(&after.cells[n % cell_count])};
}

static void unpin(const struct journal_pin *pin)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN};

    memcpy(request.name, pin->name, sizeof request.name);
    assert_int_equal(change(1, request), 0);
}

static void move_to_trash(void)
{
    end(open_as(0, 1), journal_close, 0);
    struct user *u = start_opening(0, (struct journal_open_options){.id = 1, .sets_undo_pin = true});
    end(u, journal_remove, 0);
}

static void roll_back_at_random(uint64_t seed, uint32_t cells, unsigned steps)
{
    static struct manifest pinned;
    struct root_read r = {0};

    begin(seed, cells);
    fake.lease_is_over = true;
    has_crashed_with_garbage_jobs = false;
    large_percent = cells < 100 ? 10 : 0;
    for (unsigned step = 0; step < steps || r.root.is_removed; step++) {
        const struct journal_pins *pins = &r.root.pins;
        uint32_t action = pins->count == 0 || step < 2 ? 0 : fake_below(8);

        if (r.root.is_removed) {
            roll_back(&r, *journal_removal_pin(&r.root, pins));
        } else if (action < 3) {
            struct user *u = open_as(0, 1);
            append(u, step < 2 ? cells : 1 + fake_below(cells < 100 ? cells : 50));
            end(u, journal_close, 0);
            if (action < 2)
                assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, step, 0)), 0);
        } else if (action < 6) {
            roll_back(&r, pins->v[fake_below(pins->count)]);
        } else if (action == 6) {
            unpin(&pins->v[fake_below(pins->count)]);
        } else {
            move_to_trash();
        }
        read_root(&r);
        for (uint32_t i = 0; i < r.root.pins.count; i++)
            load_manifest(&r.root.pins.v[i].manifest, &pinned);
    }
    for (uint32_t i = 0; seed % 2 == 0 && i < r.root.pins.count; i++)
        unpin(&r.root.pins.v[i]);
    end(open_as(0, 1), journal_close, 0);
    if (seed % 2 == 0)
        assert_int_equal(fake.stored[JOURNAL_BLOB] + fake.stored[JOURNAL_RECORD], cells);
    move_to_trash();
    read_root(&r);
    unpin(journal_removal_pin(&r.root, &r.root.pins)); /* the snapshots go with it */
    root_read_release(&r);
    assert_null(fake_register(1, ""));
    assert_true(has_crashed_with_garbage_jobs || fake.stored[JOURNAL_DEAD_LIST] == 0);
    assert_int_equal(fake.stored[0], fake.stored[JOURNAL_ROOT] + fake.stored[JOURNAL_PIN_TABLE] + fake.stored[JOURNAL_DEAD_LIST]);
}

static void rollbacks_keep_every_pin_and_leak_nothing(void **state)
{
    const char *text = getenv("DFS_TEST_ROUNDS");
    uint64_t rounds = text != NULL ? strtoull(text, NULL, 10) : 8;

    for (uint64_t seed = 1; seed <= rounds; seed++) {
        roll_back_at_random(seed, 6, 30);
        teardown(state);
    }
    roll_back_at_random(2 * rounds, 1100, 12); /* with dead lists */
}

static void only_the_newest_undo_pins_are_kept(void **)
{
    const uint32_t limit = JOURNAL_PINS_MAX / 4;
    struct root_read r = {0};

    begin(3, 1);
    fake.lease_is_over = true;
    struct user *u = open_as(0, 1);
    append(u, 1);
    end(u, journal_close, 0);
    assert_int_equal(change(1, request_for(JOURNAL_REQUEST_PIN, 1, 0)), 0);
    u = open_as(0, 1);
    for (uint32_t i = 1; i < limit; i++) { /* as many rollbacks would take too long */
        struct journal_request request = {.kind = JOURNAL_REQUEST_PIN};

        snprintf(request.name, sizeof request.name, JOURNAL_UNDO_PREFIX "old%u", i);
        journal_apply_request(u->j, &request);
    }
    end(u, journal_close, 0);
    read_root(&r);
    for (const uint64_t last = r.root.checkpoint + 3; r.root.checkpoint < last;)
        roll_back(&r, r.root.pins.v[0]);
    assert_int_equal(r.root.pins.count, 1 + limit);
    assert_false(journal_pin_is_undo(r.root.pins.v[0].name));
    assert_string_equal(r.root.pins.v[1].name, JOURNAL_UNDO_PREFIX "old3");
    root_read_release(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_closed_journal_has_only_its_checkpoint, teardown),
        cmocka_unit_test_teardown(a_long_tail_starts_checkpoints_and_renews_its_ranges, teardown),
        cmocka_unit_test_teardown(garbage_is_deleted_in_runs_where_the_servers_can, teardown),
        cmocka_unit_test_teardown(nothing_is_acknowledged_without_a_lease, teardown),
        cmocka_unit_test_teardown(a_late_write_is_deleted_a_day_later, teardown),
        cmocka_unit_test_teardown(a_root_that_calls_its_manifest_dead_keeps_it, teardown),
        cmocka_unit_test_teardown(a_takeover_waits_for_a_volume_unless_loss_is_accepted, teardown),
        cmocka_unit_test_teardown(a_waiting_takeover_retries_only_one_read, teardown),
        cmocka_unit_test_teardown(garbage_waits_for_reads, teardown),
        cmocka_unit_test_teardown(a_full_store_is_reported_and_can_be_emptied, teardown),
        cmocka_unit_test_teardown(writes_that_the_reserve_rejects_do_not_enlarge_the_root, teardown),
        cmocka_unit_test_teardown(a_pin_can_be_dropped_while_no_checkpoint_can_be_stored, teardown),
        cmocka_unit_test_teardown(an_outage_does_not_use_up_the_ranges, teardown),
        cmocka_unit_test_teardown(pins_keep_much_garbage_outside_the_root, teardown),
        cmocka_unit_test_teardown(the_largest_pin_table_is_not_part_of_each_commit, teardown),
        cmocka_unit_test_teardown(the_last_clone_takes_its_removed_ancestors_with_it, teardown),
        cmocka_unit_test_teardown(a_takeover_in_parts_may_crash_at_every_step, teardown),
        cmocka_unit_test_teardown(an_opening_for_one_epoch_deposes_no_later_holder, teardown),
        cmocka_unit_test_teardown(an_opening_for_one_epoch_fails_after_a_rename, teardown),
        cmocka_unit_test_teardown(deletes_that_fail_slowly_do_not_prevent_the_closing, teardown),
        cmocka_unit_test_teardown(crashes_and_failures_lose_nothing, teardown),
        cmocka_unit_test_teardown(rollbacks_keep_every_pin_and_leak_nothing, teardown),
        cmocka_unit_test_teardown(only_the_newest_undo_pins_are_kept, teardown),
    };

    virtual_loop_new();
    log_threshold = LOG_ERROR;
    objects = (struct object_client){.loop = loop, .timeout_ms = PATIENCE_S * 1000};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    virtual_loop_free();
    return failed;
}
