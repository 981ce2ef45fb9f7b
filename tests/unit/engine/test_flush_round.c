/* When a round ends.  These are the rules that storage/test_flush_rounds.py cannot show, because writes take no time in the
 * simulation, and flushes take very long. */
#include "needle/check.h"
#include "net/sys/clock.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/append/replica_rules.h"
#include "volume/engine/append/volume_append.h"

#define LARGE_BYTES (1u << 20)
#define SMALL_BYTES 4096u
#define NOW_NS      NS_PER_S

struct one_write {
    struct needle_write write;
    struct append_record record;
    struct append_batch batch;
};

struct two_batches {
    struct flush_rounds rounds;
    struct volume volume;
    struct one_write first, second;
    uint64_t next_ns;
};

static void begin_batch(struct two_batches *t, struct one_write *w, uint32_t bytes)
{
    struct volume_appends *appends = &t->volume.appends;

    w->write.meta.body_bytes = bytes;
    w->record.w = &w->write;
    w->batch = (struct append_batch){
        .volume = &t->volume, .end_pos = bytes, .state = APPEND_WRITING, .sync = true, .records = &w->record, .count = 1};
    flush_round_add(&t->rounds, &w->batch);
    appends->flights[appends->flight_count++] = &w->batch;
}

static void write_first(struct two_batches *t, uint32_t bytes)
{
    begin_batch(t, &t->first, bytes);
    t->first.batch.state = APPEND_WRITTEN;
    flush_round_written(&t->first.batch, NULL, NOW_NS);
}

/* The first batch is written and waits, and the second is being written. */
static void begin_both(struct two_batches *t, uint32_t first_bytes, uint32_t second_bytes)
{
    write_first(t, first_bytes);
    begin_batch(t, &t->second, second_bytes);
}

static uint32_t due_count(struct two_batches *t, uint64_t now_ns)
{
    struct volume *due[2];

    return flush_round_take_due(&t->rounds, now_ns, due, &t->next_ns);
}

static void large_writes_wait_for_the_batch_behind_them(void **)
{
    const uint32_t sizes[] = {LARGE_BYTES, SMALL_BYTES};

    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        struct two_batches t = {0};

        begin_both(&t, LARGE_BYTES, sizes[i]);
        assert_int_equal(due_count(&t, NOW_NS), 0);

        flush_round_written(&t.second.batch, &t.first.batch, NOW_NS);
        flush_round_remove(&t.rounds, &t.second.batch);
        t.volume.appends.flight_count--;
        assert_int_equal(due_count(&t, NOW_NS), 1);
    }
}

static void a_batch_that_is_never_written_delays_them_only_until_the_deadline(void **)
{
    struct two_batches t = {0};

    begin_both(&t, LARGE_BYTES, SMALL_BYTES);
    assert_int_equal(due_count(&t, NOW_NS), 0);
    assert_int_equal(t.next_ns, NOW_NS + 250 * NS_PER_MS);
    assert_int_equal(due_count(&t, t.next_ns), 1);
}

static void a_small_write_does_not_wait_for_large_ones(void **)
{
    struct two_batches t = {0};

    begin_both(&t, SMALL_BYTES, LARGE_BYTES);
    assert_int_equal(due_count(&t, NOW_NS), 1);
}

/* A flush of 4 ms has just answered ten writers, and one write has been written.  Returns how long it waits for them. */
static uint64_t wait_for_writers_ns(uint32_t bytes, uint64_t queued_ns, struct merged *repair)
{
    struct two_batches t = {.first.write = {.queued_ns = queued_ns, .merged = repair}};

    for (enum round_kind kind = 0; kind < ROUND_KINDS; kind++)
        t.rounds.writers[kind] = (struct round_writers){.expected = 10, .flush_ns = NOW_NS - 4 * NS_PER_MS, .answered_ns = NOW_NS};
    write_first(&t, bytes);
    assert_int_equal(due_count(&t, NOW_NS), 0);
    return t.next_ns - NOW_NS;
}

static void large_writes_and_stragglers_wait_for_a_flush_and_others_for_a_pause(void **)
{
    struct merged repair = {0};

    assert_int_equal(wait_for_writers_ns(LARGE_BYTES, NOW_NS, NULL), 4 * NS_PER_MS);
    assert_int_equal(wait_for_writers_ns(SMALL_BYTES, NOW_NS - 1, NULL), 4 * NS_PER_MS);
    assert_int_equal(wait_for_writers_ns(SMALL_BYTES, NOW_NS, NULL), NS_PER_MS);
    assert_int_equal(wait_for_writers_ns(LARGE_BYTES, NOW_NS, &repair), NS_PER_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_writes_wait_for_the_batch_behind_them),
        cmocka_unit_test(a_batch_that_is_never_written_delays_them_only_until_the_deadline),
        cmocka_unit_test(a_small_write_does_not_wait_for_large_ones),
        cmocka_unit_test(large_writes_and_stragglers_wait_for_a_flush_and_others_for_a_pause),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
