/* The promises of map.h, one by one, on the cluster in memory.  test_random.c covers their combinations. */
#include "tests/unit/map/rig.h"

#include "gateway/journal/state.h"
#include "gateway/map/new_tables.h"
#include "net/text/ascii.h"

static struct holder holder;

static int begin(void **)
{
    set_up(1, 1u << 20, &tiny_sizes);
    open_as(&holder, 1);
    return 0;
}

static int finish(void **)
{
    end(&holder, map_abort);
    tear_down();
    return 0;
}

static void reopen(void (*how)(struct map *m))
{
    end(&holder, how);
    open_as(&holder, 1);
}

static void run_a_while(void)
{
    for (int i = 0; i < 150; i++)
        turn();
}

/* ---- small transactions ---- */

static int put_key(struct map_txn *t, void *key)
{
    map_put(t, bytes_str(key), BYTES_LIT("value"));
    return 0;
}

static int delete_key(struct map_txn *t, void *key)
{
    map_delete(t, bytes_str(key));
    return 0;
}

static int get_key(struct map_txn *t, void *key)
{
    struct bytes value;

    return map_get(t, bytes_str(key), &value);
}

/* Responds with the number of keys from `from` on. */
static int count_keys(struct map_txn *t, void *from)
{
    struct map_cursor *c;
    struct bytes key, value;
    uint64_t count = 0;
    int rc = map_scan(t, bytes_str(from), BYTES_NONE, &c);

    while (rc == 0 && (rc = map_next(c, &key, &value)) == 0)
        count++;
    be64_put(map_respond(t, 8), count);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static uint64_t key_count(struct map *m)
{
    struct call c = {.run = count_keys};

    assert_int_equal(complete(m, &c), 0);
    return c.response;
}

struct rows {
    uint32_t first, end;
    bool deletes;
};

static int write_rows(struct map_txn *t, void *arg)
{
    const struct rows *r = arg;
    char key[16];

    for (uint32_t i = r->first; i < r->end; i++) {
        snprintf(key, sizeof key, "row%05u", i);
        (r->deletes ? delete_key : put_key)(t, key);
    }
    return 0;
}

static void change_rows(uint32_t first, uint32_t end_row, bool deletes)
{
    assert_int_equal(transact(holder.map, write_rows, &(struct rows){first, end_row, deletes}), 0);
}

static int take_unique(struct map_txn *t, void *)
{
    be64_put(map_respond(t, 8), map_unique(t));
    return 0;
}

#define TEXT(s) ((char[]){s})

/* ---- durability ---- */

static void a_transaction_waits_for_the_records_that_it_has_read(void **)
{
    struct call put = {.run = put_key, .arg = TEXT("new")}, delete = {.run = write_rows, .arg = &(struct rows){0, 5, true}};
    struct call waiting[] = {
        {.run = get_key, .arg = TEXT("new")},
        {.run = get_key, .arg = TEXT("row00001")},
        {.run = count_keys, .arg = TEXT("row")},
        {.run = count_keys, .arg = TEXT("row00002")}, /* it jumps the gap that the one before has found */
    };

    change_rows(0, 9, false);
    fake.rejected_kind = JOURNAL_RECORD;
    start(holder.map, &put);
    start(holder.map, &delete);
    for (size_t i = 0; i < ARRAY_LEN(waiting); i++)
        start(holder.map, &waiting[i]);
    assert_int_equal(transact(holder.map, get_key, TEXT("row00007")), 0);
    assert_int_equal(transact(holder.map, count_keys, TEXT("row00005")), 0);
    run_a_while();
    for (size_t i = 0; i < ARRAY_LEN(waiting); i++)
        assert_true(waiting[i].attempts == 1 && waiting[i].rc == PENDING);
    fake.rejected_kind = 0;
    RUN_UNTIL(waiting[3].rc != PENDING);
    assert_true(put.rc == 0 && waiting[0].rc == 0 && waiting[1].rc == DFS_ENOTFOUND && waiting[2].response == 4);
}

static void a_checkpoint_has_no_pending_record(void **)
{
    struct call put = {.run = put_key, .arg = TEXT("pending")}, get = {.run = get_key, .arg = TEXT("pending")};

    change_rows(0, 3, false);
    fake.rejected_kind = JOURNAL_RECORD;
    start(holder.map, &put);
    RUN_UNTIL(put.attempts == 1);
    journal_want_checkpoint(holder.map->journal);
    RUN_UNTIL(holder.map->tree.levels[0].count == 1 && holder.map->checkpoint.state == LSM_CHECKPOINT_IDLE);
    start(holder.map, &get);
    run_a_while();
    assert_int_equal(get.rc, PENDING);
    end(&holder, map_abort);
    assert_true(put.rc == DFS_ESTALE && get.rc == DFS_ESTALE && holder.rc == DFS_ECANCELLED);
    RUN_UNTIL(fake.event_count == 0);
    fake.rejected_kind = 0;
    open_as(&holder, 1);
    assert_int_equal(key_count(holder.map), 3);
}

static void a_read_needs_the_lease(void **)
{
    struct call get = {.run = get_key, .arg = TEXT("key")};
    struct holder successor;

    RUN_UNTIL(fake.event_count == 0);
    fake.holds_renewals = true;
    skipped_ms += JOURNAL_LEASE_MAX_MS;
    start(holder.map, &get);
    run_a_while();
    assert_true(get.attempts == 1 && get.rc == PENDING);
    fake.holds_renewals = false;
    RUN_UNTIL(get.rc == DFS_ENOTFOUND);

    RUN_UNTIL(fake.event_count == 0);
    fake.holds_renewals = fake.lease_is_over = true;
    skipped_ms += JOURNAL_LEASE_MAX_MS;
    start(holder.map, &get);
    open_as(&successor, 2);
    fake.holds_renewals = false;
    RUN_UNTIL(holder.map == NULL);
    assert_true(get.rc == DFS_ESTALE && holder.rc == DFS_ESTALE);
    end(&successor, map_close);
}

static void waiting_transactions_share_a_record(void **)
{
    struct call calls[50];

    fake.rejected_kind = JOURNAL_RECORD;
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        calls[i] = (struct call){.run = put_key, .arg = TEXT("key")};
        start(holder.map, &calls[i]);
        RUN_UNTIL(calls[i].attempts == 1);
    }
    assert_int_equal(holder.map->log.last, 3); /* two in flight, and the next */
    fake.rejected_kind = 0;
    end(&holder, map_close);
    for (size_t i = 0; i < ARRAY_LEN(calls); i++)
        assert_int_equal(calls[i].rc, 0);
}

static uint32_t attempts_run;

/* Stores its place among the attempts. */
static int take_place(struct map_txn *, void *place)
{
    *(uint32_t *)place = attempts_run++;
    return 0;
}

static void tenants_take_turns(void **)
{
    static struct call calls[51];
    uint32_t places[ARRAY_LEN(calls)];
    const size_t last = ARRAY_LEN(calls) - 1;

    for (size_t i = 0; i <= last; i++) {
        calls[i] = (struct call){.run = take_place, .arg = &places[i], .call.tenant = i == last ? 2 : 1};
        start(holder.map, &calls[i]);
    }
    RUN_UNTIL(calls[last - 1].rc == 0 && calls[last].rc == 0);
    assert_int_equal(places[last], 1);
    for (size_t i = 1; i < last; i++)
        assert_true(places[i - 1] < places[i]);
}

static void unique_numbers_rise_across_holders(void **)
{
    struct call c = {.run = take_unique};
    uint64_t last = 0;

    for (int i = 0; i < 4; i++) {
        assert_int_equal(complete(holder.map, &c), 0);
        assert_true(c.response > last);
        last = c.response;
        reopen(i % 2 == 0 ? map_abort : map_close);
    }
}

/* ---- limits ---- */

struct sizes {
    size_t key_bytes, value_bytes, count, response_bytes;
    char first_byte;
};

static int put_sized(struct map_txn *t, void *arg)
{
    static char text[MAP_VALUE_MAX + 1];
    const struct sizes *s = arg;

    text[0] = s->first_byte;
    for (size_t i = 0; i < s->count; i++)
        map_put(t, bytes_of(text, s->key_bytes), bytes_of(text, s->value_bytes));
    char *response = map_respond(t, s->response_bytes);
    if (response != NULL)
        memset(response, 1, s->response_bytes);
    return 0;
}

static void the_limits_hold_exactly(void **)
{
    const size_t half = MAP_BATCH_MAX / 2 - MAP_WRITE_OVERHEAD - 1;
    struct {
        struct sizes sizes;
        int rc;
    } cases[] = {
        {{0, 1, 1, 0, 'a'}, DFS_EINVAL},
        {{1, 1, 1, 0, '\0'}, DFS_EINVAL},
        {{MAP_KEY_MAX + 1, 1, 1, 0, 'a'}, DFS_ETOOBIG},
        {{1, MAP_VALUE_MAX + 1, 1, 0, 'a'}, DFS_ETOOBIG},
        {{1, half + 1, 2, 0, 'a'}, DFS_ETOOBIG},
        {{1, half, 2, 1, 'a'}, DFS_ETOOBIG},
        {{1, 1, 1, MAP_RESPONSE_MAX + 1, 'a'}, DFS_ETOOBIG},
        {{1, half, 2, 0, 'b'}, 0},
        {{MAP_KEY_MAX, MAP_VALUE_MAX, 1, 0, 'c'}, 0},
        {{1, 0, 0, MAP_BATCH_MAX, 'd'}, 0},
    };
    struct call c = {.call.ticket.session = open_session(holder.map), .run = put_sized};

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        c.call.ticket.counter++;
        c.arg = &cases[i].sizes;
        assert_int_equal(complete(holder.map, &c), cases[i].rc);
    }
    reopen(map_abort);
    assert_int_equal(key_count(holder.map), 2);
}

/* ---- sessions ---- */

static void a_ticket_takes_effect_once(void **)
{
    uint64_t session = open_session(holder.map);
    struct call first = {.call.ticket = {session, 255, 7}, .run = take_unique}, again = first;
    struct call failed = {.call.ticket = {session, 0, 1}, .run = get_key, .arg = TEXT("key")};

    reopen(map_close); /* both now wait for the session's block */
    start(holder.map, &first);
    assert_int_equal(complete(holder.map, &again), 0);
    RUN_UNTIL(first.rc == 0);
    assert_true(first.attempts + again.attempts == 1 && again.response == first.response);
    assert_int_equal(complete(holder.map, &failed), DFS_ENOTFOUND);
    assert_int_equal(transact(holder.map, put_key, TEXT("key")), 0);

    reopen(map_abort);
    assert_int_equal(complete(holder.map, &again), 0);
    assert_int_equal(complete(holder.map, &failed), DFS_ENOTFOUND);
    assert_true(again.attempts + failed.attempts == 0 && again.response == first.response);
    again.call.ticket.counter--;
    assert_int_equal(complete(holder.map, &again), DFS_ECHANGED);
    again.call.ticket.slot++;
    assert_int_equal(complete(holder.map, &again), DFS_EINVAL);
}

static int count_own_keys(struct map_txn *t, void *count)
{
    struct map_cursor *c;
    struct bytes key, value;
    int rc = lsm_scan(t, BYTES_NONE, BYTES_LIT("\1"), &c);

    for (*(int *)count = 0; rc == 0 && (rc = map_next(c, &key, &value)) == 0;)
        ++*(int *)count;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static void an_idle_session_ends(void **)
{
    struct call idle = {.call.ticket = {open_session(holder.map), 0, 1}, .run = take_unique};
    struct call busy = {.call.ticket = {open_session(holder.map), 0, 1}, .run = take_unique};
    int count;

    for (int i = 0; i < 20; i++)
        open_session(holder.map);
    assert_int_equal(complete(holder.map, &idle), 0);
    for (int minutes = 11; minutes <= 77; minutes += 11) {
        RUN_UNTIL(!holder.map->expiry.is_running);
        skipped_ms += 11 * 60000ull;
        busy.call.ticket.counter++;
        assert_int_equal(complete(holder.map, &busy), 0);
        if (minutes < 60)
            assert_int_equal(complete(holder.map, &idle), 0);
    }
    RUN_UNTIL(transact(holder.map, count_own_keys, &count) == 0 && count == 2);
    assert_int_equal(complete(holder.map, &idle), DFS_ECHANGED);
    assert_int_equal(idle.attempts, 0);
}

static void a_kept_session_ends_after_30_days(void **)
{
    struct call idle = {.call.ticket = {.session = open_session(holder.map), .counter = 1}, .run = take_unique};
    int count;

    map_keep_sessions(holder.map);
    assert_int_equal(complete(holder.map, &idle), 0);
    for (int days = 7; days <= 35; days += 7) {
        skipped_ms += 7 * 86400000ull;
        assert_int_equal(transact(holder.map, count_own_keys, &count), 0);
        RUN_UNTIL(!holder.map->expiry.is_running);
        assert_int_equal(complete(holder.map, &idle), days < 30 ? 0 : DFS_ECHANGED);
        assert_int_equal(idle.attempts, 0);
    }
}

static uint64_t open_owned_session(uint64_t owner, uint32_t limit)
{
    struct call c = {.call = {.opens_session = true, .session_owner = owner, .session_limit = limit}};

    assert_int_equal(complete(holder.map, &c), 0);
    return c.response;
}

static void an_owner_ends_only_its_own_idle_sessions(void **)
{
    enum { LIMIT = 8, ROWS_PER_SESSION = 4 };
    struct call foreign = {.call.ticket = {.session = open_owned_session(1, LIMIT), .counter = 1}, .run = take_unique};
    struct call busy = {.call.ticket = {.session = open_owned_session(2, LIMIT)}, .run = take_unique};
    int count;

    reopen(map_close); /* so that attempts miss blocks */
    map_keep_sessions(holder.map);
    for (int i = 0; i < 10 * LIMIT; i++) {
        skipped_ms += 6 * 60000ull;
        busy.call.ticket.counter++;
        assert_int_equal(complete(holder.map, &busy), 0);
        struct call brief = {.call.ticket = {.session = open_owned_session(2, LIMIT), .counter = 1}, .run = take_unique};
        assert_int_equal(complete(holder.map, &brief), 0);
    }
    assert_int_equal(complete(holder.map, &foreign), 0);
    assert_int_equal(transact(holder.map, count_own_keys, &count), 0);
    assert_int_equal(count, (1 + LIMIT) * ROWS_PER_SESSION);
    RUN_UNTIL(!holder.map->expiry.is_running);
    skipped_ms += 31 * 86400000ull;
    RUN_UNTIL(transact(holder.map, count_own_keys, &count) == 0 && count == 0);
}

static int add_sessions(struct map_txn *t, void *arg)
{
    uint64_t *last = arg;
    char key[10] = {0, 's'};
    char now_s[8];

    be64_put(now_s, loop_wall_s(t->map->loop));
    for (int i = 0; i < 100; i++) {
        *last += 2;
        be64_put(key + 2, *last);
        lsm_put(t, bytes_of(key, sizeof key), bytes_of(now_s, sizeof now_s));
    }
    return 0;
}

static void many_idle_sessions_end_only_those_that_were_out_of_use(void **)
{
    const uint64_t hour_ms = 3600000;
    struct call unused = {.call.ticket = {.session = open_session(holder.map), .counter = 1}, .run = take_unique};
    uint64_t last = 0;
    int count;

    map_keep_sessions(holder.map);
    skipped_ms += 48 * hour_ms;
    struct call in_use = {.call.ticket = {.session = open_session(holder.map), .counter = 1}, .run = take_unique};
    skipped_ms += 23 * hour_ms;
    for (int i = 0; i < 170; i++)
        assert_int_equal(transact(holder.map, add_sessions, &last), 0);
    RUN_UNTIL(!holder.map->expiry.is_running);
    skipped_ms += 100 * hour_ms;
    assert_int_equal(transact(holder.map, count_own_keys, &count), 0);
    RUN_UNTIL(!holder.map->expiry.is_running);
    assert_int_equal(complete(holder.map, &unused), DFS_ECHANGED);
    assert_int_equal(complete(holder.map, &in_use), 0);
}

/* ---- retirements and pins ---- */

static struct fid new_object(void)
{
    struct fid fid = {1, 7, ++fake.next_key};
    struct fake_needle *n = calloc(1, sizeof *n), **bucket = &fake.needles[fid.key % FAKE_BUCKETS];
    char *data = malloc(JOURNAL_HEADER_BYTES);

    journal_header_encode(&(struct journal_header){JOURNAL_PROBE, .journal_id = 1}, NULL, 0, data);
    *n = (struct fake_needle){*bucket, fid, .bytes = JOURNAL_HEADER_BYTES};
    *bucket = n;
    fake_set(n, data);
    return fid;
}

static int name_object(struct map_txn *t, void *arg)
{
    ((struct lsm_retirement *)arg)->born = map_born(t);
    return put_key(t, TEXT("object"));
}

static int retire(struct map_txn *t, void *arg)
{
    const struct lsm_retirement *r = arg;

    map_retire(t, &r->first, r->count, r->born);
    return 0;
}

static void change_pin(enum journal_request_kind kind)
{
    journal_apply_request(holder.map->journal, &(struct journal_request){.kind = kind, .name = "backup"});
    RUN_UNTIL((journal_pin_count(holder.map->journal) == 1) == (kind == JOURNAL_REQUEST_PIN));
}

static void the_pin_of_a_check_expires_after_a_day(void **)
{
    const struct journal *j = holder.map->journal;
    uint64_t began_ms = skipped_ms;

    change_pin(JOURNAL_REQUEST_PIN);
    journal_apply_request(holder.map->journal, &(struct journal_request){JOURNAL_REQUEST_PIN, .name = MAP_CHECK_PIN_PREFIX "1"});
    RUN_UNTIL(journal_pin_count(j) == 2);
    for (int hours = 23; hours <= 26; hours++) {
        RUN_UNTIL(!holder.map->expiry.is_running);
        skipped_ms = began_ms + hours * 3600000ull;
        change_rows(0, 1, false);
        if (hours == 23) { /* the commit of this pin would carry out a request that came too early */
            journal_apply_request(holder.map->journal, &(struct journal_request){JOURNAL_REQUEST_PIN, .name = "snapshot"});
            RUN_UNTIL(journal_pin_count(j) == 3);
        }
    }
    RUN_UNTIL(journal_pin_count(j) == 2);
}

static void on_root(struct root_read *r, int rc)
{
    assert_int_equal(rc, 0);
    r->arg = r;
}

static void read_root(struct root_read *r, const char *pin)
{
    *r = (struct root_read){.name = "map", .wants_manifest = true, .pin = pin, .done = on_root};
    assert_int_equal(root_read_start(&objects, r), 0);
    RUN_UNTIL(r->arg != NULL);
}

static int expect_needle(void *count, const struct journal_needle *needle)
{
    ++*(int *)count;
    return fake_has(&needle->fid) ? 0 : DFS_ENOTFOUND;
}

static void a_pin_keeps_its_tables_and_the_needles_of_its_rows(void **)
{
    struct lsm_retirement pinned = {new_object(), 1, 0, 0}, later = {new_object(), 1, 0, 0}, unnamed = {new_object(), 1, 0, 0};
    struct root_read read;
    struct map *old;
    int tables = 0;

    change_rows(0, 200, false);
    assert_int_equal(transact(holder.map, name_object, &pinned), 0);
    change_pin(JOURNAL_REQUEST_PIN);
    assert_int_equal(transact(holder.map, name_object, &later), 0);
    for (int i = 0; i < 5; i++) {
        change_rows(0, 200, true);
        flush(&holder);
    }
    fake.rejected_kind = JOURNAL_MANIFEST; /* so that only the tail has the retirements */
    assert_int_equal(transact(holder.map, retire, &pinned), 0);
    assert_int_equal(transact(holder.map, retire, &later), 0);
    assert_int_equal(transact(holder.map, retire, &unnamed), 0);
    end(&holder, map_abort);
    assert_true(fake_has(&later.first));
    fake.rejected_kind = 0;
    open_as(&holder, 1);
    RUN_UNTIL(!fake_has(&later.first) && !fake_has(&unnamed.first) && is_quiet(holder.map));
    assert_true(fake_has(&pinned.first));

    read_root(&read, "backup");
    assert_int_equal(map_manifest_needles(read.manifest, expect_needle, &tables), 0);
    assert_true(tables > 1);
    assert_int_equal(map_open_checkpoint(&holder.client, read.manifest, cache, &old), 0);
    assert_int_equal(key_count(old), 201);
    assert_int_equal(transact(old, put_key, TEXT("key")), DFS_EREADONLY);
    map_free(old);
    root_read_release(&read);

    change_pin(JOURNAL_REQUEST_UNPIN);
    RUN_UNTIL(!fake_has(&pinned.first));
}

/* Retires 20,000 ids, one by one, in descending order. */
static int retire_many(struct map_txn *t, void *stride)
{
    for (uint64_t i = 20000; i > 0; i--)
        map_retire(t, &(struct fid){2, 7, (1ull << 40) * *(uint64_t *)stride + i * *(uint64_t *)stride}, 1, 1);
    return 0;
}

static void many_retirements_leave_the_root_small(void **)
{
    struct root_read read;
    uint32_t runs = 0;

    change_pin(JOURNAL_REQUEST_PIN);
    assert_int_equal(transact(holder.map, retire_many, &(uint64_t){1}), 0);
    flush(&holder);
    read_root(&read, NULL);
    for (uint32_t i = 0; i < read.root.dead.count; i++)
        runs += read.root.dead.v[i].first.key > 1ull << 40;
    assert_int_equal(runs, 2);
    root_read_release(&read);

    assert_int_equal(transact(holder.map, retire_many, &(uint64_t){2}), 0);
    flush(&holder);
    assert_true(fake.stored[JOURNAL_DEAD_LIST] >= 4 && fake.root_bytes < 64u << 10);
}

static int retire_scattered(struct map_txn *t, void *round)
{
    for (uint64_t i = 0; i < 1000; i++)
        map_retire(t, &(struct fid){2, 7, (1ull << 40) + 2 * (*(uint64_t *)round * 1000 + i)}, 1, 1);
    return 0;
}

/* Each checkpoint has too few runs for a dead list of its own.  DFS_TEST_ROUNDS=1000 retires a million ids. */
static void slow_deletes_delay_no_handover_and_leave_the_root_small(void **)
{
    const char *rounds = getenv("DFS_TEST_ROUNDS");
    struct lsm_retirement object = {new_object(), 1, 1, 0};

    fake.holds_deletes = true;
    for (uint64_t round = rounds != NULL ? strtoull(rounds, NULL, 10) : 14; round > 0; round--) {
        assert_int_equal(transact(holder.map, retire_scattered, &round), 0);
        journal_want_checkpoint(holder.map->journal);
        RUN_UNTIL(holder.map->checkpoint.last_record == holder.map->log.last);
    }
    assert_int_equal(transact(holder.map, retire, &object), 0);
    end(&holder, map_close);
    assert_int_equal(holder.rc, 0);
    assert_true(fake.root_bytes < 640u << 10 && fake_has(&object.first));
    fake.holds_deletes = false;
    open_as(&holder, 2);
    RUN_UNTIL(!fake_has(&object.first) && fake.stored[JOURNAL_DEAD_LIST] == 0);
}

static int retire_if_full(struct map_txn *t, void *arg)
{
    return map_is_full(t) ? retire(t, arg) : DFS_EBUSY;
}

static void a_full_store_can_be_emptied(void **)
{
    struct lsm_retirement object = {new_object(), 1, 1, 0};

    change_rows(0, 400, false);
    assert_int_equal(transact(holder.map, retire_if_full, &object), DFS_EBUSY);
    fake.is_full = true;
    for (uint32_t i = 0; i < 400; i += 20) {
        change_rows(i, i + 20, true);
        journal_want_checkpoint(holder.map->journal);
        RUN_UNTIL(holder.map->checkpoint.last_record == holder.map->log.last);
    }
    skipped_ms += 5000;
    assert_int_equal(transact(holder.map, retire_if_full, &object), 0);
    RUN_UNTIL(!fake_has(&object.first));
    assert_int_equal(key_count(holder.map), 0);
}

static int delete_every_eighth_row(struct map_txn *t, void *arg)
{
    const struct rows *r = arg;

    for (uint32_t i = r->first; i < r->end; i += 8)
        write_rows(t, &(struct rows){i, i + 1, true});
    return 0;
}

/* Returns whether the map is quiet. */
static bool note_unfinished(uint32_t *most)
{
    *most = (uint32_t)max_u64(*most, holder.map->tree.levels[LSM_UNFINISHED].count);
    return holder.map->checkpoint.last_record == holder.map->log.last && is_quiet(holder.map);
}

static void a_full_store_is_compacted_with_little_room(void **)
{
    uint32_t most = 0;
    uint64_t entries = 0;

    cache->sizes.level1_bytes = 1u << 20;
    for (uint32_t i = 0; i < 800; i += 100) {
        change_rows(i, i + 100, false);
        flush(&holder);
    }
    assert_true(holder.map->tree.levels[1].count >= 10);
    fake.is_full = true;
    assert_int_equal(transact(holder.map, delete_every_eighth_row, &(struct rows){0, 800, true}), 0);
    skipped_ms += 5000;
    lsm_wake(holder.map);
    RUN_UNTIL(note_unfinished(&most));
    assert_in_range(most, 0, 2);
    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        for (uint32_t i = 0; i < holder.map->tree.levels[level].count; i++)
            entries += holder.map->tree.levels[level].v[i]->entries;
    assert_int_equal(entries, 700);
    reopen(map_abort);
    assert_int_equal(key_count(holder.map), 700);
}

static void a_rejected_output_replaces_no_input(void **)
{
    cache->sizes.level1_bytes = 1u << 20;
    for (uint32_t i = 0; i < 800; i += 100) {
        change_rows(i, i + 100, false);
        flush(&holder);
    }
    fake.is_full = true;
    assert_int_equal(transact(holder.map, delete_every_eighth_row, &(struct rows){0, 800, true}), 0);
    skipped_ms += 5000;
    lsm_wake(holder.map);
    RUN_UNTIL(holder.map->compaction.rewrite.is_running);
    fake.rejected_kind = JOURNAL_BLOB;
    RUN_UNTIL(holder.map->compaction.retry_ms[0] != 0);
    fake.rejected_kind = 0;
    assert_int_equal(key_count(holder.map), 700);
    flush(&holder);
    reopen(map_abort);
    assert_int_equal(key_count(holder.map), 700);
}

/* Writes rows of 1,000 bytes for as long as the transaction has room.  It changes nothing in `arg`, because it may be run again. */
static int write_wide_rows(struct map_txn *t, void *arg)
{
    static const char value[1000];
    const struct rows *r = arg;
    char key[4] = "w";

    for (uint32_t i = r->first; i < r->end && map_room(t) >= 2 * sizeof value; i++) {
        be16_put(key + 1, (uint16_t)i);
        map_put(t, bytes_of(key, sizeof key), bytes_of(value, sizeof value));
    }
    return 0;
}

static void the_last_of_the_reserve_is_enough_to_free_space(void **)
{
    struct lsm_retirement object = {new_object(), 1, 1, 0};
    struct rows rows[40];
    struct call calls[ARRAY_LEN(rows)];

    cache->sizes.block_bytes = 16u << 10;
    cache->sizes.table_bytes = 2u << 20;
    cache->sizes.memtable_bytes = 3u << 20;
    cache->sizes.level1_bytes = 16u << 20;
    fake.is_full = fake.has_low_reserve = true;
    RUN_UNTIL(transact(holder.map, write_wide_rows, &(struct rows){0, 1, false}) == 0 && journal_is_full(holder.map->journal));
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        rows[i] = (struct rows){(uint32_t)i * 100, (uint32_t)i * 100 + 100, false};
        calls[i] = (struct call){.run = write_wide_rows, .arg = &rows[i]};
        start(holder.map, &calls[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(calls); i++)
        RUN_UNTIL(calls[i].rc == 0);
    journal_want_checkpoint(holder.map->journal);
    RUN_UNTIL(holder.map->compaction.retry_ms[0] != 0);
    assert_true(holder.map->tree.levels[0].count >= 12);

    skipped_ms += 5000;
    assert_int_equal(transact(holder.map, retire, &object), 0);
    RUN_UNTIL(!fake_has(&object.first));

    fake.is_full = false;
    skipped_ms += 10000;
    RUN_UNTIL(holder.map->tree.levels[0].count < 4);
    reopen(map_abort);
    assert_int_equal(key_count(holder.map), ARRAY_LEN(calls) * 65); /* rows to the 64 KiB of a batch */
}

/* Keys of the greatest length make the manifest large with few tables. */
static int write_long_keys(struct map_txn *t, void *arg)
{
    const struct rows *r = arg;
    char key[MAP_KEY_MAX] = "k";

    for (uint32_t i = r->first; i < r->end; i++) {
        be16_put(key + 1, (uint16_t)i);
        map_put(t, bytes_of(key, sizeof key), BYTES_LIT("value"));
    }
    return 0;
}

static void a_large_manifest_may_use_the_last_of_the_reserve(void **)
{
    struct lsm_retirement object = {new_object(), 1, 1, 0};

    cache->sizes.level1_bytes = 16u << 20;
    for (uint32_t i = 0; holder.map->journal->root.manifest.bytes < 300u << 10; i += 100) {
        assert_int_equal(transact(holder.map, write_long_keys, &(struct rows){i, i + 100, false}), 0);
        flush(&holder);
    }
    fake.is_full = fake.has_low_reserve = true;
    skipped_ms += 5000;
    assert_int_equal(transact(holder.map, retire, &object), 0);
    RUN_UNTIL(!fake_has(&object.first));
    assert_true(holder.map->journal->root.manifest.bytes > 256u << 10);
}

static void a_large_record_from_before_the_store_was_full_blocks_no_delete(void **)
{
    fake.is_full = fake.has_low_reserve = true;
    assert_int_equal(transact(holder.map, write_wide_rows, &(struct rows){0, 300, false}), 0);
    assert_int_equal(transact(holder.map, delete_key, (char[]){"w"}), 0);
    assert_int_equal(key_count(holder.map), 300);
}

/* ---- tables ---- */

static void a_corrupt_block_is_read_again_and_then_reported(void **)
{
    change_rows(0, 20, false);
    reopen(map_close);
    fake.damages_unverified = true;
    assert_int_equal(key_count(holder.map), 20);
    fake.damages_unverified = false;

    reopen(map_close);
    char *byte = fake_find(&holder.map->tree.levels[0].v[0]->needle.fid)->data + JOURNAL_HEADER_BYTES + 5;
    *byte ^= 1;
    assert_int_equal(transact(holder.map, get_key, TEXT("row00000")), DFS_ECORRUPT);
    assert_int_equal(transact(holder.map, count_keys, NULL), DFS_ECORRUPT);
    assert_int_equal(transact(holder.map, get_key, TEXT("row00019")), 0);
    /* No compaction can pass the block, and writes go on all the same. */
    change_rows(100, 1500, false);
    RUN_UNTIL(holder.map->compaction.retry_ms[0] != 0);
    change_rows(1500, 1501, false);
    RUN_UNTIL(holder.map->checkpoint.state == LSM_CHECKPOINT_IDLE && fake.event_count == 0);

    *byte ^= 1;
    skipped_ms += 60000;
    assert_int_equal(key_count(holder.map), 1421);
    RUN_UNTIL(holder.map->tree.levels[0].count < 4);
}

static void a_scan_passes_deleted_keys_once(void **)
{
    struct call scan = {.run = count_keys};

    cache->sizes.table_bytes = cache->sizes.memtable_bytes = 1u << 20;
    cache->sizes.dense_tombstones = UINT32_MAX;
    cache->capacity = 0;
    change_rows(0, 3000, false);
    flush(&holder);
    change_rows(1, 2999, true);
    flush(&holder);
    uint64_t before = fake.read_bytes;
    assert_int_equal(key_count(holder.map), 2);
    uint64_t first = fake.read_bytes - before;
    assert_int_equal(complete(holder.map, &scan), 0);
    assert_true(scan.response == 2 && fake.read_bytes - before - first < first / 8);
    change_rows(1500, 1501, false);
    assert_int_equal(key_count(holder.map), 3);
}

static uint64_t table_bytes(void)
{
    uint64_t bytes = 0;

    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        bytes += holder.map->tree.levels[level].bytes;
    return bytes;
}

static void deleted_ranges_give_their_space_back(void **)
{
    change_rows(0, 1000, false);
    flush(&holder);
    uint64_t before = table_bytes();
    change_rows(0, 900, true);
    flush(&holder);
    assert_true(table_bytes() < before / 5);
}

/* As in a mass deletion of objects, whose rows in the trash overlap nothing in the next level. */
static void tombstones_leave_a_large_level_first(void **)
{
    const struct lsm_compaction *compaction = &holder.map->compaction;

    change_rows(0, 1000, false);
    flush(&holder);
    cache->sizes.dense_tombstones = UINT32_MAX;
    cache->sizes.level1_bytes = 1u << 20;
    for (uint32_t i = 0; i < 1000; i += 100) {
        change_rows(i, i + 100, true);
        change_rows(2000 + i, 2100 + i, false);
        flush(&holder);
    }
    cache->sizes = tiny_sizes;
    holder.map->compaction.may_be_due = true;
    lsm_compaction_step(holder.map);
    assert_true(compaction->rewrite.is_running && compaction->level == 1);
    assert_true(holder.map->tree.levels[1].v[compaction->upper.first]->tombstones > 0);
    assert_int_equal(key_count(holder.map), 1000);
}

static void small_tables_do_not_cause_a_rewrite_of_level_1(void **)
{
    cache->sizes.level1_bytes = 1u << 20;
    change_rows(0, 1000, false);
    flush(&holder);
    const struct lsm_level *level = &holder.map->tree.levels[1];
    struct fid fid = level->v[0]->needle.fid;
    for (int i = 0; i < 8; i++) {
        assert_int_equal(transact(holder.map, i % 3 == 0 ? delete_key : put_key, i % 2 ? TEXT("row00000") : TEXT("row00999")), 0);
        flush(&holder);
    }
    assert_true(holder.map->tree.levels[0].count < 4 && level->v[0]->needle.fid.key == fid.key);
    assert_int_equal(key_count(holder.map), 999);
}

/* Each of them needs more than the least that a transaction may hold, and the cache has no room. */
static void large_transactions_take_turns(void **)
{
    char *starts[] = {TEXT("a"), TEXT("i"), TEXT("q")};
    struct call scans[ARRAY_LEN(starts)];

    cache->sizes = (struct lsm_sizes){4096, 1u << 20, 1u << 20, 8u << 20, 10, 32, 64, 0, 0};
    cache->capacity = 0;
    for (char key = 'a'; key <= 'z'; key++)
        assert_int_equal(transact(holder.map, put_sized, &(struct sizes){1, 40000, 1, 0, key}), 0);
    flush(&holder);
    for (size_t i = 0; i < ARRAY_LEN(scans); i++) {
        scans[i] = (struct call){.run = count_keys, .arg = starts[i]};
        start(holder.map, &scans[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(scans); i++)
        RUN_UNTIL(scans[i].response == 26 - 8 * i);
    assert_int_equal(cache->bytes, 0);
}

/* ---- the tables that are new since an earlier checkpoint ---- */

#define SOME_ROWS 1500u

struct known_tables {
    uint64_t keys[1000];
    size_t count;
};

static int add_known(void *known, const struct journal_needle *table)
{
    struct known_tables *k = known;

    assert_true(k->count < ARRAY_LEN(k->keys));
    k->keys[k->count++] = table->fid.key;
    return 0;
}

static bool is_known(const void *known, const struct fid *table)
{
    const struct known_tables *k = known;

    for (size_t i = 0; i < k->count; i++)
        if (k->keys[i] == table->key)
            return true;
    return false;
}

static int flag_rows(struct map_txn *t, void *flags)
{
    struct map_cursor *c;
    struct bytes key, value;
    uint64_t number;
    int rc = map_scan(t, BYTES_LIT("row"), BYTES_NONE, &c);

    while (rc == 0 && (rc = map_next(c, &key, &value)) == 0 && bytes_u64(bytes_of(key.p + 3, key.n - 3), &number))
        ((bool *)flags)[number] = true;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Flags the rows of the tables that are not known, and then makes the present ones known. */
static void read_new_tables(struct known_tables *known, bool is_read[SOME_ROWS])
{
    struct lsm_buffer whole = {0};
    struct bytes manifest;
    struct map *part;

    assert_int_equal(lsm_manifest_encode(&holder.map->tree, &whole), 0);
    assert_int_equal(map_manifest_of_new_tables(bytes_of(whole.p, whole.n), is_known, known, &manifest), 0);
    assert_int_equal(map_open_checkpoint(&holder.client, manifest, cache, &part), 0);
    assert_int_equal(transact(part, flag_rows, is_read), 0);
    map_free(part);
    free((void *)(uintptr_t)manifest.p);
    known->count = 0;
    assert_int_equal(map_manifest_needles(bytes_of(whole.p, whole.n), add_known, known), 0);
    lsm_buffer_release(&whole);
}

/* Every second round compacts a lower level without a flush, so that known tables hide the rows of new ones. */
static void new_tables_have_all_new_rows_and_no_deleted_one(void **)
{
    static struct known_tables known;
    bool exists[SOME_ROWS] = {0}, was_read[SOME_ROWS] = {0};
    uint32_t read_count = 0, existing_count = 0;
    unsigned seed = 1;

    cache->sizes.dense_tombstones = UINT32_MAX;
    for (uint32_t round = 0; round < 120; round++) {
        uint32_t first = (uint32_t)rand_r(&seed) % (SOME_ROWS - 150);
        bool deletes = rand_r(&seed) % 3 == 0;
        bool is_read[SOME_ROWS] = {0};

        cache->sizes.level_ratio = round % 2 == 0 ? 100 : 2;
        if (round % 2 == 0) {
            change_rows(first, first + 150, deletes);
            memset(exists + first, !deletes, 150);
            memset(was_read + first, false, 150);
            flush(&holder);
        }
        holder.map->compaction.may_be_due = true;
        lsm_wake(holder.map);
        RUN_UNTIL(is_quiet(holder.map));
        read_new_tables(&known, is_read);
        for (uint32_t i = 0; i < SOME_ROWS; i++) {
            was_read[i] |= is_read[i];
            assert_int_equal(was_read[i], exists[i]);
            read_count += is_read[i];
            existing_count += exists[i];
        }
    }
    assert_true(read_count < existing_count / 2);
}

/* ---- the end ---- */

static void a_map_can_end_in_every_state(void **)
{
    void (*const ways[])(struct map *m) = {map_close, map_abort, map_free};
    struct call late = {.run = put_key, .arg = TEXT("late")};

    for (uint32_t turns = 0; turns < 90; turns++) {
        if (!holder.is_open)
            open_as(&holder, 1);
        change_rows(turns, turns + 1, false);
        end(&holder, map_abort);
        start_opening(&holder, 1);
        for (uint32_t i = 0; i < 3 * turns && !holder.is_open; i++)
            turn();
        end(&holder, ways[turns % 3]);
        assert_int_equal(holder.rc, turns % 3 == 0 ? 0 : DFS_ECANCELLED);
    }
    open_as(&holder, 1);
    assert_int_equal(key_count(holder.map), 90);
    journal_apply_request(holder.map->journal, &(struct journal_request){.kind = JOURNAL_REQUEST_RELEASE});
    RUN_UNTIL(holder.map->state != MAP_OPEN);
    assert_int_equal(complete(holder.map, &late), DFS_ESTALE);
    assert_true(late.attempts == 0 && holder.map == NULL && holder.rc == 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_transaction_waits_for_the_records_that_it_has_read),
        TEST(a_checkpoint_has_no_pending_record),
        TEST(a_read_needs_the_lease),
        TEST(waiting_transactions_share_a_record),
        TEST(tenants_take_turns),
        TEST(unique_numbers_rise_across_holders),
        TEST(the_pin_of_a_check_expires_after_a_day),
        TEST(the_limits_hold_exactly),
        TEST(a_ticket_takes_effect_once),
        TEST(an_idle_session_ends),
        TEST(a_kept_session_ends_after_30_days),
        TEST(an_owner_ends_only_its_own_idle_sessions),
        TEST(many_idle_sessions_end_only_those_that_were_out_of_use),
        TEST(a_pin_keeps_its_tables_and_the_needles_of_its_rows),
        TEST(many_retirements_leave_the_root_small),
        TEST(slow_deletes_delay_no_handover_and_leave_the_root_small),
        TEST(a_full_store_can_be_emptied),
        TEST(a_full_store_is_compacted_with_little_room),
        TEST(a_rejected_output_replaces_no_input),
        TEST(the_last_of_the_reserve_is_enough_to_free_space),
        TEST(a_large_manifest_may_use_the_last_of_the_reserve),
        TEST(a_large_record_from_before_the_store_was_full_blocks_no_delete),
        TEST(a_corrupt_block_is_read_again_and_then_reported),
        TEST(a_scan_passes_deleted_keys_once),
        TEST(new_tables_have_all_new_rows_and_no_deleted_one),
        TEST(deleted_ranges_give_their_space_back),
        TEST(tombstones_leave_a_large_level_first),
        TEST(small_tables_do_not_cause_a_rewrite_of_level_1),
        TEST(large_transactions_take_turns),
        TEST(a_map_can_end_in_every_state),
    };

    rig_start();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    rig_stop();
    return failed;
}
