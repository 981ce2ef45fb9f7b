/* Grants, the garbage queue, lifecycle rules, undo, purge, and the audit of `dfs s3 check`, on a map in memory and with a clock
 * that the test moves. */
#include "tests/unit/bench/unit.h"

#include <inttypes.h>

#include "cli/s3/audit.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/store/expiry.h"
#include "gateway/service/readers.h"
#include "tests/support/s3_store_rig.h"

#define HOUR_MS (RIG_DAY_MS / 24)

static uint64_t bucket;

static int set_up(void **)
{
    rig_start();
    bucket = rig_new_bucket("bucket", false);
    return 0;
}

static int tear_down(void **)
{
    rig_stop();
    return 0;
}

/* The tests tell contents apart by their sizes. */
static S3__Object *put(const char *key, uint32_t size)
{
    S3__Result *result = RIG_CALL(bucket, PUT_OBJECT, rig_put_message(key, rig_part(0, 1, size)));

    assert_int_equal(result->error, S3_OK);
    return result->object;
}

static void copy(const char *key, const char *source)
{
    S3__PutObject *message = rig_put_message(key, NULL);

    message->source = rig_get(bucket, source, NULL)->object;
    message->source_key = (char *)source;
    assert_int_equal(RIG_CALL(bucket, PUT_OBJECT, message)->error, S3_OK);
}

static void delete_key(const char *key)
{
    assert_int_equal(rig_delete(bucket, key, NULL, false)->error, S3_OK);
}

/* 0: there is no such object. */
static uint64_t size_of(const char *key)
{
    const S3__Result *result = rig_get(bucket, key, NULL);

    return result->error == S3_OK ? result->object->size : 0;
}

static char *numbered_key(unsigned number)
{
    return arena_printf(&rig.arena, "dir/%04u", number);
}

static size_t retired_ids(void)
{
    size_t count = 0;

    for (size_t i = 0; i < memory_map.retired_count; i++)
        count += memory_map.retired[i].count;
    return count;
}

/* A value without a pointer deletes the row. */
static void plant(struct bytes key, struct bytes value)
{
    free(memory_map_swap(key, value.p != NULL ? memory_row_new(key, value) : NULL));
}

struct job_run {
    int (*job)(struct s3_txn *t, struct sweep_step *step);
    struct sweep_step before, after;
    struct expiry_progress progress_before, progress_after;
};

static int run_job(struct s3_txn *t, void *arg)
{
    struct job_run *run = arg;

    run->after = run->before;
    run->after.continues = false;
    run->progress_after = run->progress_before;
    run->after.sums = &run->progress_after;
    return run->job(t, &run->after);
}

/* Runs one pass in steps of `limit` rows, of which the first attempts miss a block.  Returns the number of steps. */
static unsigned run_pass(int (*job)(struct s3_txn *t, struct sweep_step *step), uint32_t limit, uint64_t settles_in_ms)
{
    struct job_run run = {.job = job};
    unsigned steps = 0;

    run.before = (struct sweep_step){.day_s = S3_DAY_S, .settles_in_ms = settles_in_ms, .limit = limit, .wait_ms = SWEEP_NEVER};
    do {
        memory_map.miss_at = 1 + steps % 7;
        assert_int_equal(rig_run(run_job, &run), 0);
        run.before = run.after;
        run.progress_before = run.progress_after;
        assert_true(++steps < 10000);
    } while (run.after.continues);
    memory_map.miss_at = 0;
    return steps;
}

/* ---- grants ---- */

static void a_silent_grant_retires_its_unused_ids(void **)
{
    Grants__UpdateGrants *update = rig_message(&grants__update_grants__descriptor);

    put("used", 1);
    S3__Part *late = rig_part(0, 1, 1);
    put("used too", 1);
    update->renewed = &rig.grant;
    update->n_renewed = 1;
    rig.now_ms += SWEEP_SILENCE_MS - 1000;
    assert_int_equal(RIG_CALL(0, UPDATE_GRANTS, update)->n_closed_grants, 0);
    rig.now_ms += SWEEP_SILENCE_MS - 1000;
    run_pass(grants_step, 8, 0);
    rig.now_ms += 2000;
    run_pass(grants_step, 8, 1);
    assert_int_equal(rig_count(ROW_GRANT), 1);

    run_pass(grants_step, 8, 0);
    assert_int_equal(memory_map.retired_count, 2);
    assert_int_equal(memory_map.retired[0].first.key, 1);
    assert_int_equal(memory_map.retired[0].born, 0);
    assert_int_equal(memory_map.retired[1].first.key, 3);
    assert_int_equal(retired_ids(), GRANT_IDS_MAX - 2);
    assert_int_equal(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("late", late))->error, S3_SERVICE_UNAVAILABLE);
    assert_int_equal(RIG_CALL(0, UPDATE_GRANTS, update)->n_closed_grants, 1);
}

static void a_returned_grant_retires_only_what_was_tried(void **)
{
    Grants__UpdateGrants *update = rig_message(&grants__update_grants__descriptor);
    Grants__ReturnedGrant *returned = rig_message(&grants__returned_grant__descriptor);
    S3__Part *twice = rig_part(0, 1, 1), *outside = rig_part(0, 1, 1);

    assert_int_equal(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("a", twice))->error, S3_OK);
    assert_int_equal(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("b", twice))->error, S3_INVALID_ARGUMENT);
    outside->chunks[0]->key = GRANT_IDS_MAX;
    assert_int_equal(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("b", outside))->error, S3_INVALID_ARGUMENT);
    returned->id = rig.grant;
    returned->tried = 3;
    update->returned = &returned;
    update->n_returned = 1;
    for (int i = 0; i < 2; i++)
        assert_int_equal(RIG_CALL(0, UPDATE_GRANTS, update)->error, S3_OK);
    assert_int_equal(retired_ids(), 2);
    assert_int_equal(rig_count(ROW_GRANT), 0);
}

/* ---- the garbage queue ---- */

static void trash_stays_for_its_time(void **)
{
    put("a", 1);
    delete_key("a");
    rig.now_ms += RIG_DAY_MS - 1;
    run_pass(garbage_queue_step, 8, 0);
    rig.now_ms += 1;
    run_pass(garbage_queue_step, 8, 1); /* a new holder */
    assert_int_equal(retired_ids(), 0);
    run_pass(garbage_queue_step, 8, 0);
    assert_int_equal(retired_ids(), 1);

    rig.options.undo_days = 0;
    put("a", 1);
    delete_key("a");
    rig.now_ms += HOUR_MS - 1;
    run_pass(garbage_queue_step, 8, 0);
    assert_int_equal(retired_ids(), 1);
    rig.now_ms += 1;
    run_pass(garbage_queue_step, 8, 0);
    assert_int_equal(retired_ids(), 2);
    assert_int_equal(rig_count(ROW_USAGE) + rig_count(ROW_GARBAGE), 0);
}

static void a_full_store_gives_up_its_oldest_trash_gradually(void **)
{
    for (unsigned i = 0; i < 4; i++) {
        RIG_CALL(bucket, PUT_OBJECT, rig_put_message(numbered_key(i), rig_part(0, 128, S3_CHUNK_BYTES)));
        delete_key(numbered_key(i));
        rig.now_ms += i < 3 ? HOUR_MS : 0;
    }
    memory_map.is_full = true;
    run_pass(garbage_queue_step, 8, 0);
    assert_int_equal(rig_count(ROW_TRASH), 2);
    for (int i = 0; i < 3; i++)
        run_pass(garbage_queue_step, 8, 0);
    assert_int_equal(rig_count(ROW_TRASH), 1); /* it is younger than an hour */
    assert_int_equal(retired_ids(), 3 * 128);
    assert_int_equal(memory_map.retired[0].first.key, 0);
    rig_audit(true);
}

static void deletions_do_not_fill_the_reserve_of_a_full_store(void **)
{
    for (unsigned i = 0; i < 4; i++)
        RIG_CALL(bucket, PUT_OBJECT, rig_put_message(numbered_key(i), rig_part(0, 1, i == 2 ? S3_CHUNK_BYTES : 1000)));
    memory_map.is_full = true;
    delete_key(numbered_key(0));
    assert_int_equal(rig_count(ROW_TRASH), 1);
    assert_int_not_equal(rig.holder.reserve_bytes, 0);

    rig.holder.reserve_bytes = 2u << 20;
    delete_key(numbered_key(1));
    assert_int_equal(rig_count(ROW_TRASH), 1);
    assert_int_equal(retired_ids(), 1);
    delete_key(numbered_key(2)); /* it is large */
    assert_int_equal(rig_count(ROW_TRASH), 2);

    memory_map.is_full = false;
    delete_key(numbered_key(3));
    assert_int_equal(rig_count(ROW_TRASH), 3);
    assert_int_equal(rig.holder.reserve_bytes, 0);
    rig_audit(true);
}

static void a_body_goes_with_its_last_reference(void **)
{
    RIG_CALL(bucket, PUT_OBJECT, rig_put_message("a", rig_part(0, 3, 10)));
    copy("b", "a");
    delete_key("a");
    rig.now_ms += RIG_DAY_MS;
    rig_sweep();
    assert_int_equal(retired_ids(), 0);
    delete_key("b");
    rig.now_ms += RIG_DAY_MS;
    rig_sweep();
    assert_int_equal(retired_ids(), 3);
    assert_int_equal(rig_count(ROW_PART) + rig_count(ROW_PART_LIST) + rig_count(ROW_REFERENCES), 0);
}

static void a_deleted_bucket_loses_its_uploads_in_several_steps(void **)
{
    for (unsigned i = 0; i < 5; i++) {
        uint64_t upload = rig_create_upload(bucket, numbered_key(i), NULL)->object->body;

        for (uint32_t part = 1; part <= 10; part++)
            rig_put_part(bucket, numbered_key(i), upload, rig_part(part, 2, 10));
    }
    assert_int_equal(RIG_CALL(bucket, DELETE_BUCKET, RIG_NEW(empty))->error, S3_OK);
    assert_true(run_pass(garbage_queue_step, 3, 1) + run_pass(garbage_queue_step, 3, 1) > 50 / 3);
    assert_int_equal(retired_ids(), 100);
    assert_int_equal(rig_count(ROW_UPLOAD) + rig_count(ROW_PART) + rig_count(ROW_GARBAGE) + rig_count(ROW_USAGE), 0);
}

/* ---- the garbage queue under the holder's schedule ---- */

#define PASS_STEPS_MAX 50u

static unsigned pass_steps;

static int do_nothing(struct s3_txn *, struct sweep_step *)
{
    return 0;
}

static int step_and_stop_after_pass(struct s3_txn *t, struct sweep_step *step)
{
    int rc = garbage_queue_step(t, step);

    if (++pass_steps == PASS_STEPS_MAX || (rc == 0 && !step->continues))
        loop_stop(rig.gateway.loop);
    return rc;
}

static void start_sweep(void)
{
    static const struct sweep_job_type types[SWEEP_JOBS] = {
        [SWEEP_GRANTS] = {"", do_nothing},
        [SWEEP_GARBAGE] = {"sweep the garbage queue", step_and_stop_after_pass},
        [SWEEP_LIFECYCLE] = {"", do_nothing},
        [SWEEP_TOTALS] = {"", do_nothing},
        [SWEEP_POLICIES] = {"", do_nothing},
    };

    assert_int_equal(loop_new("sweep", &rig.gateway.loop), 0);
    assert_int_equal(s3_sweep_start(&rig.holder, types), 0);
}

static void sweep_after(uint64_t ms)
{
    rig.now_ms += ms;
    pass_steps = 0;
    sweep_wake(rig.holder.sweep, SWEEP_GARBAGE, 0);
    loop_run(rig.gateway.loop);
    assert_true(pass_steps < PASS_STEPS_MAX);
}

static void end_sweep(void)
{
    sweep_free(rig.holder.sweep);
    rig.holder.sweep = NULL;
    loop_free(rig.gateway.loop);
}

static void corrupt_entries_do_not_block_the_queue(void **)
{
    struct row_key k;

    for (unsigned i = 0; i < 3; i++, rig.now_ms += 2) {
        put(numbered_key(i), 1);
        delete_key(numbered_key(i));
    }
    plant(row_of_pair(&k, ROW_GARBAGE, rig.now_ms - 5, 1), BYTES_LIT("\xff"));
    plant(row_of_number(&k, ROW_GARBAGE, rig.now_ms - 3), BYTES_LIT("")); /* its key is too short */
    start_sweep();
    sweep_after(RIG_DAY_MS);
    assert_true(retired_ids() == 3 && rig_count(ROW_GARBAGE) == 2);
    end_sweep();
}

static void a_reader_keeps_its_body_until_it_falls_silent(void **)
{
    RIG_CALL(bucket, PUT_OBJECT, rig_put_message("read", rig_part(0, 3, 10)));
    uint64_t body = rig_get(bucket, "read", NULL)->object->body;
    put("other", 1);
    delete_key("read");
    delete_key("other");
    start_sweep();
    rig.now_ms += RIG_DAY_MS;
    assert_int_equal(rig_locate(bucket, body, 0, 1)->error, S3_OK);
    sweep_after(SWEEP_SILENCE_MS - 1);
    assert_true(rig_count(ROW_TRASH) == 1 && retired_ids() == 1);
    sweep_after(1);
    assert_int_equal(rig_count(ROW_TRASH), 0);
    end_sweep();
}

static void readers_expire_and_never_drop_out(void **)
{
    struct readers r = {0};

    assert_false(readers_have(&r, 1, 1));
    for (uint64_t now = 1; now <= 10000; now++) {
        readers_add(&r, now, now, now + 100);
        assert_true(now < 100 || (readers_have(&r, now - 99, now) && !readers_have(&r, now - 100, now)));
    }
    assert_true(r.size <= 256);
    for (uint64_t body = 1; body <= READERS_SLOTS_MAX; body++)
        readers_add(&r, body, 20000, 30000);
    assert_int_equal(r.size, READERS_SLOTS_MAX);
    assert_true(readers_have(&r, READERS_SLOTS_MAX, 29999) && !readers_have(&r, READERS_SLOTS_MAX, 30000));
    readers_release(&r);
}

/* ---- lifecycle ---- */

static S3__LifecycleRule *new_rule(const char *prefix)
{
    S3__LifecycleRule *rule = RIG_NEW(lifecycle_rule);

    rule->enabled = true;
    rule->prefix = (char *)prefix;
    return rule;
}

static void set_rule(S3__LifecycleRule *rule)
{
    S3__Bucket *values = RIG_NEW(bucket);

    values->lifecycle = &rule;
    values->n_lifecycle = 1;
    assert_int_equal(rig_set_bucket(bucket, S3__SETTING__LIFECYCLE, values)->error, S3_OK);
}

static void expire_after_days(unsigned days)
{
    rig.now_ms += days * RIG_DAY_MS;
    run_pass(expiry_step, 3, 0);
    rig_audit(true);
}

static void the_earliest_matching_rule_wins(void **)
{
    S3__LifecycleRule *rules[] = {new_rule("a"), new_rule("ab"), new_rule(""), new_rule("")};
    S3__Bucket *settings = RIG_NEW(bucket);
    S3__Object *object = RIG_NEW(object);
    S3__Pair *tag = RIG_NEW(pair);

    settings->lifecycle = rules;
    settings->n_lifecycle = 4;
    for (uint32_t i = 0; i < 4; i++)
        rules[i]->expiry_days = 9 - i;
    tag->name = tag->value = (char *)"x";
    rules[2]->tags = object->tags = &tag;
    rules[2]->n_tags = 1;
    rules[3]->size_above = 5;
    rules[3]->size_below = 7;
    object->time_s = 10 * S3_DAY_S + 1;
    object->size = 5;
    assert_null(s3_object_expiry(settings, "b", object).rule);
    assert_int_equal(s3_object_expiry(settings, "a", object).time_s, 20 * S3_DAY_S);
    assert_ptr_equal(s3_object_expiry(settings, "abc", object).rule, rules[1]);
    object->n_tags = 1;
    object->size = 7;
    assert_ptr_equal(s3_object_expiry(settings, "abc", object).rule, rules[2]);
    object->size = 6;
    assert_ptr_equal(s3_object_expiry(settings, "abc", object).rule, rules[3]);
    rules[3]->enabled = false;
    assert_ptr_equal(s3_object_expiry(settings, "abc", object).rule, rules[2]);
}

static void a_pass_expires_objects_and_uploads_once_a_day(void **)
{
    S3__LifecycleRule *rule = new_rule("dir/");
    struct job_run interrupted = {.job = expiry_step, .before = {.day_s = S3_DAY_S, .limit = 4}};

    expire_after_days(0);
    assert_int_equal(rig_count(ROW_LIFECYCLE), 0);
    for (unsigned i = 0; i < 10; i++)
        put(numbered_key(i), 1);
    put("other", 1);
    rig_create_upload(bucket, "dir/upload", NULL);
    rule->expiry_days = 1;
    rule->upload_days = 2;
    set_rule(rule);
    expire_after_days(1);
    assert_int_equal(rig_count(ROW_OBJECT), 11);
    rig.now_ms += RIG_DAY_MS;
    assert_int_equal(rig_run(run_job, &interrupted), 0);
    assert_int_equal(rig_count(ROW_TRASH), 4);
    expire_after_days(0); /* by the next holder */
    assert_int_equal(rig_count(ROW_TRASH), 10);
    assert_int_equal(size_of("other"), 1);
    assert_int_equal(rig_count(ROW_UPLOAD), 1);
    assert_int_equal(run_pass(expiry_step, 3, 0), 1);
    assert_int_equal(memory_map.writes, 0);
    expire_after_days(1);
    assert_int_equal(rig_count(ROW_UPLOAD), 0);
}

/* Runs a pass in steps of 10 rows and 300 ms, or only so many steps.  Returns the number of those that have written. */
static unsigned count_writing_steps(unsigned *steps)
{
    struct job_run run = {.job = expiry_step, .before = {.day_s = S3_DAY_S, .limit = 10, .continues = true}};
    unsigned writing = 0, limit = *steps;

    for (*steps = 0; *steps < limit && run.before.continues; ++*steps) {
        assert_int_equal(rig_run(run_job, &run), 0);
        run.before = run.after;
        run.progress_before = run.progress_after;
        writing += memory_map.writes != 0;
        rig.now_ms += 300;
    }
    return writing;
}

static void a_pass_stores_its_position_once_a_second(void **)
{
    S3__LifecycleRule *rule = new_rule("");
    unsigned steps = 10;

    for (unsigned i = 0; i < 195; i++)
        put(numbered_key(i), 1);
    rule->expiry_days = 9;
    set_rule(rule);
    assert_int_equal(count_writing_steps(&steps), 2);
    steps = 100;
    assert_int_equal(count_writing_steps(&steps), 3); /* the next holder goes on after the ninth step */
    assert_int_equal(steps, 11);
    assert_int_equal(count_writing_steps(&steps), 0);
    assert_int_equal(steps, 1);
}

static void set_legal_hold(const char *key, uint64_t version)
{
    S3__SetObject *set = RIG_NEW(set_object);

    set->key = (char *)key;
    set->version = rig_version_id(false, version);
    set->attribute = S3__ATTRIBUTE__LEGAL_HOLD;
    set->values = RIG_NEW(object);
    set->values->has_legal_hold = set->values->legal_hold = true;
    assert_int_equal(RIG_CALL(bucket, SET_OBJECT, set)->error, S3_OK);
}

static void old_versions_and_lone_markers_expire_unless_locked(void **)
{
    S3__LifecycleRule *rule = new_rule("");
    uint64_t versions[12];

    bucket = rig_new_bucket("locked", true);
    for (uint32_t i = 0; i < 12; i++)
        versions[i] = put("many", i + 1)->version;
    set_legal_hold("many", versions[1]);
    put("deleted", 1);
    put("late", 1);
    delete_key("deleted");
    rule->noncurrent_days = 1;
    rule->noncurrent_kept = 4;
    rule->expires_markers = true;
    set_rule(rule);
    expire_after_days(2);
    for (uint32_t i = 0; i < 12; i++)
        assert_int_equal(rig_get(bucket, "many", rig_version_id(false, versions[i]))->error == S3_OK, i == 1 || i >= 7);
    assert_int_equal(size_of("deleted"), 0); /* its marker is not lone */

    rule->noncurrent_kept = 0;
    set_rule(rule);
    put("late", 2); /* its old version counts from now */
    expire_after_days(1);
    assert_int_equal(rig_count(ROW_VERSION), 3); /* the held one, the marker, and that one */
    expire_after_days(1);
    assert_int_equal(rig_count(ROW_VERSION), 1);
    assert_int_equal(size_of("many") + size_of("late") + size_of("deleted"), 12 + 2);
}

static void a_corrupt_object_does_not_block_the_pass(void **)
{
    S3__LifecycleRule *rule = new_rule("");
    struct row_key k;

    rig_set_versioning(bucket, S3__VERSIONING__ENABLED);
    for (unsigned i = 0; i < 4; i++)
        put(numbered_key(i / 2), 1);
    plant(row_of_key(&k, ROW_OBJECT, bucket, bytes_str(numbered_key(0))), BYTES_LIT("\xff"));
    rule->noncurrent_days = 1;
    set_rule(rule);
    rig.now_ms += 2 * RIG_DAY_MS;
    run_pass(expiry_step, 3, 0);
    assert_true(rig_count(ROW_VERSION) == 1 && rig_count(ROW_TRASH) == 1);
}

/* ---- undo and purge ---- */

struct tally {
    size_t done, failed, calls;
    uint32_t error;
};

static struct tally repeat_call(S3__Call__OpCase op, void *message, S3__Position **position)
{
    struct tally tally = {0};

    do {
        S3__Result *result = NULL;

        memory_map.miss_at = 1 + (uint32_t)tally.calls++ * 5;
        CHECK(rig_send(rig_encode(bucket, op, message), &result) == 0);
        assert_int_equal(result->error, S3_OK);
        for (size_t i = 0; i < result->n_changes; i++) {
            ++*(result->changes[i]->error == S3_OK ? &tally.done : &tally.failed);
            tally.error |= result->changes[i]->error;
        }
        *position = result->position;
    } while (*position != NULL);
    memory_map.miss_at = 0;
    rig_audit(true);
    return tally;
}

static struct tally undo(const char *key, uint64_t since_s, bool is_dry)
{
    S3__Undo *message = RIG_NEW(undo);

    message->key = (char *)key;
    message->is_prefix = since_s != 0;
    message->since_s = since_s;
    message->is_dry = is_dry;
    return repeat_call(S3__CALL__OP_UNDO, message, &message->position);
}

static struct tally purge(const char *key, bool is_prefix)
{
    S3__Purge *message = RIG_NEW(purge);

    message->key = (char *)key;
    message->is_prefix = is_prefix;
    return repeat_call(S3__CALL__OP_PURGE, message, &message->position);
}

/* A time after all that has happened so far. */
static uint64_t next_second(void)
{
    rig.now_ms += 1000;
    return rig.now_ms / 1000;
}

static void undo_restores_the_state_of_a_time(void **)
{
    put("gone before", 1);
    delete_key("gone before");
    put("hot", 1);
    put("hot", 2);
    for (unsigned i = 0; i < 300; i++)
        put(numbered_key(i), 3);
    uint64_t mistake_s = next_second();
    for (unsigned i = 0; i < 300; i++) {
        delete_key(numbered_key(i));
        put("hot", 4 + i);
    }
    put("new", 5);
    uint64_t undo_s = next_second();

    assert_int_equal(undo("", mistake_s, true).done, 301);
    assert_int_equal(rig_count(ROW_OBJECT), 2);
    assert_int_equal(undo("dir/000", mistake_s, false).done, 10);
    struct tally rest = undo("", mistake_s, false);
    assert_true(rest.done == 291 && rest.calls > 2);
    assert_true(size_of("hot") == 2 && size_of("dir/0299") == 3 && size_of("new") == 5 && size_of("gone before") == 0);
    assert_true(rig_get(bucket, "hot", NULL)->object->time_s < mistake_s);
    assert_int_equal(undo("", mistake_s, false).done, 0);
    assert_int_equal(undo("", undo_s, false).done, 1);
    assert_int_equal(size_of("hot"), 303);

    rig.now_ms += RIG_DAY_MS;
    rig_sweep();
    rig_audit(true);
    assert_int_equal(retired_ids(), rig.next_chunk - 302);
}

#define OLD_KEYS 3000u

static void undo_does_not_visit_older_trash(void **)
{
    uint64_t other = rig_new_bucket("other", false);

    for (unsigned i = 0; i < OLD_KEYS; i++) {
        put(numbered_key(i), 1);
        put(numbered_key(i), 2);
    }
    put("elsewhere", 2);
    RIG_CALL(other, PUT_OBJECT, rig_put_message(numbered_key(2000), rig_part(0, 1, 2)));
    uint64_t mistake_s = next_second();
    rig_delete(other, numbered_key(2000), NULL, false);
    delete_key("elsewhere");
    for (unsigned i = 0; i < OLD_KEYS; i += 10) {
        put(numbered_key(i), 3);
        put(numbered_key(i), 4);
        delete_key(numbered_key(i));
        if (i % 20 == 0)
            put(numbered_key(i), 5);
    }
    delete_key(numbered_key(OLD_KEYS - 1));
    rig.now_ms += 1000;

    assert_int_equal(undo("dir/", mistake_s, true).done, OLD_KEYS / 10 + 1);
    struct tally all = undo("dir/", mistake_s, false);
    assert_int_equal(all.done, OLD_KEYS / 10 + 1);
    assert_in_range(all.calls, 2, 8); /* a scan of all trash takes 16 */
    for (unsigned i = 0; i < OLD_KEYS; i++)
        assert_int_equal(size_of(numbered_key(i)), 2);
    assert_true(size_of("elsewhere") == 0 && rig_get(other, numbered_key(2000), NULL)->error != S3_OK);
    assert_int_equal(undo("dir/", mistake_s, false).done, 0);

    rig_set_versioning(bucket, S3__VERSIONING__ENABLED);
    uint64_t version = put(numbered_key(OLD_KEYS - 2), 6)->version;
    mistake_s = next_second();
    rig_delete(bucket, numbered_key(OLD_KEYS - 2), rig_version_id(false, version), false);
    all = undo("dir/", mistake_s, false);
    assert_true(all.done == 1 && all.calls == 2 && size_of(numbered_key(OLD_KEYS - 2)) == 6);
}

/* Puts more old rows in the trash than a call visits, and then deletes the key that follows them.  Returns the time of that. */
static uint64_t delete_behind_old_trash(void)
{
    for (unsigned i = 0; i < 600; i++) {
        put(numbered_key(i), 1);
        delete_key(numbered_key(i));
    }
    put("dir/last", 2);
    rig.now_ms += HOUR_MS;
    delete_key("dir/last");
    return rig.now_ms / 1000;
}

static void undo_finds_a_date_that_the_clock_passes_meanwhile(void **)
{
    S3__Undo *message = RIG_NEW(undo);

    message->key = (char *)"dir/";
    message->is_prefix = true;
    message->since_s = delete_behind_old_trash() - 60;
    rig.now_ms -= 1000; /* the next holder's clock */
    message->position = RIG_CALL(bucket, UNDO, message)->position;
    assert_non_null(message->position);
    rig.now_ms += 2000;
    assert_int_equal(repeat_call(S3__CALL__OP_UNDO, message, &message->position).done, 1);
    assert_int_equal(size_of("dir/last"), 2);
}

static void a_corrupt_entry_of_the_queue_does_not_stop_an_undo(void **)
{
    S3__Undo *message = RIG_NEW(undo);
    struct row_key k;

    message->key = (char *)"dir/";
    message->is_prefix = true;
    message->since_s = delete_behind_old_trash();
    plant(row_of_pair(&k, ROW_GARBAGE, message->since_s * 1000, 1), BYTES_LIT("\xff"));
    for (unsigned calls = 0; calls < 2; calls++) {
        const S3__Result *result = RIG_CALL(bucket, UNDO, message);

        assert_true(result->error == S3_OK && result->position != NULL);
        message->position = result->position;
    }
    plant(row_of_pair(&k, ROW_GARBAGE, message->since_s * 1000, 1), (struct bytes){0});
    assert_int_equal(repeat_call(S3__CALL__OP_UNDO, message, &message->position).done, 1);
    assert_int_equal(size_of("dir/last"), 2);
}

static void undo_without_a_time_reverts_the_last_change(void **)
{
    for (uint32_t versioning = S3__VERSIONING__OFF; versioning <= S3__VERSIONING__SUSPENDED; versioning++) {
        const char *key = numbered_key(versioning);

        if (versioning != S3__VERSIONING__OFF)
            rig_set_versioning(bucket, versioning);
        put(key, 1);
        assert_int_equal(undo(key, 0, false).done, 0);
        put(key, 2);
        for (int run = 0; run < 4; run++) {
            if (run == 2)
                delete_key(key);
            assert_int_equal(undo(key, 0, false).done, run % 2 == 0);
            assert_int_equal(size_of(key), 1);
        }
    }
}

static void undo_in_a_versioned_bucket_loses_no_version(void **)
{
    rig_set_versioning(bucket, S3__VERSIONING__ENABLED);
    uint64_t removed = put("removed", 1)->version;
    put("hidden", 2);
    put("hot", 3);
    put("hidden before", 4);
    delete_key("hidden before");
    uint64_t mistake_s = next_second();
    rig_delete(bucket, "removed", rig_version_id(false, removed), false);
    delete_key("hidden");
    for (unsigned i = 0; i < 300; i++)
        put("hot", 5);

    assert_int_equal(undo("", mistake_s, false).done, 3);
    assert_int_equal(rig_get(bucket, "removed", NULL)->object->version, removed);
    assert_true(size_of("hidden") == 2 && size_of("hot") == 3 && size_of("hidden before") == 0);
    assert_int_equal(rig_count(ROW_VERSION), 2 + 301 + 2);
    assert_int_equal(undo("", mistake_s, false).done, 0);
}

static void undo_respects_the_quota(void **)
{
    S3__Bucket *values = RIG_NEW(bucket);
    uint64_t since_s = next_second();

    put("a", 60);
    put("b", 60);
    delete_key("a");
    put("b", 30);
    values->quota_bytes = 100;
    rig_set_bucket(bucket, S3__SETTING__QUOTA, values);
    struct tally tally = undo("", since_s, false);
    assert_true(tally.done == 1 && tally.failed == 1 && tally.error == S3_QUOTA_EXCEEDED);
    assert_int_equal(size_of("a") + size_of("b"), 90);
}

static void purge_removes_trash_unless_it_is_locked(void **)
{
    S3__PutObject *retained = rig_put_message("retained", rig_part(0, 1, 1));

    bucket = rig_new_bucket("locked", true);
    retained->object->lock_mode = S3__LOCK_MODE__GOVERNANCE;
    retained->object->retain_until_ms = rig.now_ms + HOUR_MS;
    rig_delete(bucket, "retained", rig_version_id(false, RIG_CALL(bucket, PUT_OBJECT, retained)->object->version), true);
    for (unsigned i = 0; i < 300; i++)
        rig_delete(bucket, numbered_key(i), rig_version_id(false, put(numbered_key(i), 1)->version), false);
    put("live", 1);

    assert_int_equal(purge("dir/000", false).done, 0);
    assert_int_equal(purge("dir/0001", false).done, 1);
    struct tally tally = purge("", true);
    assert_true(tally.done == 299 && tally.failed == 1 && tally.error == S3_ACCESS_DENIED);
    assert_true(retired_ids() == 300 && rig_count(ROW_GARBAGE) == 1 && size_of("live") == 1);
}

/* ---- the audit ---- */

static struct needle_inventory inventory;
static struct audit audit;

/* Audits the rows against the chunks that the rig has made, but the first `lost`, and one stray needle after the grant. */
static void run_audit(uint32_t lost)
{
    struct fid first = {.volume_id = RIG_VOLUME, .cookie = RIG_COOKIE, .key = lost}, stray = first;

    audit_release(&audit);
    needle_inventory_release(&inventory);
    stray.key = GRANT_IDS_MAX;
    for (struct fid fid = first; fid.key < rig.next_chunk; fid.key++)
        assert_int_equal(needle_inventory_add(&inventory, &fid), 0);
    assert_int_equal(needle_inventory_add(&inventory, &stray), 0);
    audit.inventory = &inventory;
    for (size_t i = 0; i < memory_map.count; i++)
        assert_int_equal(audit_row(&audit, memory_map.rows[i]->key, memory_map.rows[i]->value), 0);
    assert_int_equal(audit_finish(&audit), 0);
}

static size_t unknown_needles(void)
{
    struct fid_list unknown = {0};

    assert_int_equal(needle_inventory_list_unknown(&inventory, &unknown), 0);
    free(unknown.v);
    return unknown.count;
}

static uint32_t repair_body(const struct audit_body *body)
{
    S3__Repair *repair = RIG_NEW(repair);

    repair->references = RIG_NEW(wrong_references);
    repair->references->body = body->body;
    repair->references->stored = body->stored;
    repair->references->counted = body->counted;
    return RIG_CALL(bucket, REPAIR, repair)->error;
}

static void the_audit_finds_planted_faults_and_repair_corrects_them(void **)
{
    S3__Repair *repair = RIG_NEW(repair);
    struct row_key k;

    put("shared", 1);
    copy("copy", "shared");
    delete_key("copy");
    RIG_CALL(bucket, PUT_OBJECT, rig_put_message("large", rig_part(0, 3, 10)));
    rig_put_part(bucket, "open", rig_create_upload(bucket, "open", NULL)->object->body, rig_part(1, 2, 10));
    rig_chunk(1); /* it is written, but not committed yet */
    uint64_t shared = rig_get(bucket, "shared", NULL)->object->body, large = rig_get(bucket, "large", NULL)->object->body;
    run_audit(0);
    assert_true(audit.faulty.count == 0 && audit.unlisted.count == 0 && audit.corrupt_rows == 0 && unknown_needles() == 1);
    assert_memory_equal(&audit.buckets.v[0].stored.objects, &audit.buckets.v[0].counted.objects, 8 * sizeof(uint64_t));
    run_audit(2);
    assert_int_equal(audit.unlisted.count, 3); /* the first needle has two names */

    plant(row_of_pair(&k, ROW_REFERENCES, bucket, shared), BYTES_NONE);
    plant(row_of_key(&k, ROW_OBJECT, bucket, BYTES_LIT("large")), BYTES_NONE);
    run_audit(0);
    assert_int_equal(audit.faulty.count, 2);
    assert_true(audit.faulty.v[0].body == shared && audit.faulty.v[0].stored == 1 && audit.faulty.v[0].counted == 2);
    assert_true(audit.faulty.v[1].body == large && audit.faulty.v[1].counted == 0);
    put("meanwhile", 7);
    repair->stored = &audit.buckets.v[0].stored;
    repair->counted = &audit.buckets.v[0].counted;
    assert_int_equal(RIG_CALL(bucket, REPAIR, repair)->error, S3_OK);
    assert_int_equal(repair_body(&audit.faulty.v[0]), S3_OK);
    assert_int_equal(repair_body(&audit.faulty.v[0]), S3_OPERATION_ABORTED);
    assert_int_equal(repair_body(&audit.faulty.v[1]), S3_OK);
    run_audit(0);
    assert_int_equal(audit.faulty.count, 0);
    rig_sweep();
    assert_int_equal(retired_ids(), 3);
    rig_audit(true);

    RIG_CALL(bucket, PUT_OBJECT, rig_put_message("large", rig_part(0, 3, 10)));
    plant(row_of_part(&k, ROW_CHUNKS, bucket, rig_get(bucket, "large", NULL)->object->body, 1), BYTES_NONE);
    plant(row_of_key(&k, ROW_OBJECT, bucket, BYTES_LIT("corrupt")), BYTES_LIT("\xff"));
    plant(BYTES_LIT("z of a newer release"), BYTES_LIT(""));
    run_audit(0);
    assert_true(audit.faulty.count == 1 && audit.faulty.v[0].is_incomplete && audit.corrupt_rows == 2);
    audit_release(&audit);
    needle_inventory_release(&inventory);
}

/* ---- the list of buckets ---- */

static S3__BucketEntry *relist(const S3__BucketEntry *own)
{
    S3__BucketEntry copy = *own;
    S3__Repair *repair = RIG_NEW(repair);
    S3__Result *result = RIG_CALL(0, RELIST_ENTRY, &copy);

    assert_int_equal(result->error, S3_OK);
    repair->listed = result->entries[0];
    assert_int_equal(RIG_CALL(own->id, REPAIR, repair)->error, S3_OK);
    rig_audit(true);
    return repair->listed;
}

static void an_unlisted_bucket_is_listed_again_once(void **)
{
    S3__Bucket *values = RIG_NEW(bucket);

    values->public_get = true;
    S3__BucketEntry *own = rig_set_bucket(bucket, S3__SETTING__PUBLIC, values)->bucket->entry;
    assert_int_equal(RIG_CALL(0, REMOVE_ENTRY, own)->error, S3_OK);
    for (int i = 0; i < 2; i++)
        assert_string_equal(relist(own)->name, "bucket");
    assert_true(rig_count(ROW_ENTRY) == 1 && rig_count(ROW_REMOVED_ENTRY) == 0);
    assert_true(RIG_CALL(bucket, GET_BUCKET, RIG_NEW(empty))->bucket->public_get);

    assert_int_equal(RIG_CALL(0, REMOVE_ENTRY, own)->error, S3_OK);
    uint64_t successor = rig_new_bucket("bucket", false);
    for (int i = 0; i < 2; i++)
        assert_string_equal(relist(own)->name, arena_printf(&rig.arena, "restored-%016" PRIx64, bucket));
    assert_true(rig_count(ROW_ENTRY) == 2 && rig_add_entry("bucket", "")->entries[0]->id == successor);
    assert_false(RIG_CALL(bucket, GET_BUCKET, RIG_NEW(empty))->bucket->public_get);
}

static void a_repair_gives_a_creator_only_the_right_that_it_had(void **)
{
    S3__PutKey *put = RIG_NEW(put_key);
    S3__AddEntry *add = RIG_NEW(add_entry);

    put->key = RIG_NEW(access_key);
    put->key->name = put->key->id = put->key->secret = add->key_id = (char *)"maker";
    put->key->may_create = true;
    assert_int_equal(RIG_CALL(0, PUT_KEY, put)->error, S3_OK);
    add->partitions = 1;
    for (size_t owns = 0; owns < 2; owns++) {
        add->name = (char *)(owns ? "owned" : "not-owned");
        add->gives_no_right = !owns;
        S3__BucketEntry lost = *RIG_CALL(0, ADD_ENTRY, add)->entries[0];

        lost.id += UINT64_C(1) << 40; /* as if the list had never had it */
        assert_int_equal(RIG_CALL(0, RELIST_ENTRY, &lost)->error, S3_OK);
        assert_int_equal(rig_count(ROW_PERMIT), 2 * owns);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_silent_grant_retires_its_unused_ids),
        TEST(a_returned_grant_retires_only_what_was_tried),
        TEST(trash_stays_for_its_time),
        TEST(a_full_store_gives_up_its_oldest_trash_gradually),
        TEST(deletions_do_not_fill_the_reserve_of_a_full_store),
        TEST(a_body_goes_with_its_last_reference),
        TEST(a_deleted_bucket_loses_its_uploads_in_several_steps),
        TEST(corrupt_entries_do_not_block_the_queue),
        TEST(a_reader_keeps_its_body_until_it_falls_silent),
        TEST(readers_expire_and_never_drop_out),
        TEST(the_earliest_matching_rule_wins),
        TEST(a_pass_expires_objects_and_uploads_once_a_day),
        TEST(a_pass_stores_its_position_once_a_second),
        TEST(old_versions_and_lone_markers_expire_unless_locked),
        TEST(a_corrupt_object_does_not_block_the_pass),
        TEST(undo_restores_the_state_of_a_time),
        TEST(undo_does_not_visit_older_trash),
        TEST(undo_finds_a_date_that_the_clock_passes_meanwhile),
        TEST(a_corrupt_entry_of_the_queue_does_not_stop_an_undo),
        TEST(undo_without_a_time_reverts_the_last_change),
        TEST(undo_in_a_versioned_bucket_loses_no_version),
        TEST(undo_respects_the_quota),
        TEST(purge_removes_trash_unless_it_is_locked),
        TEST(the_audit_finds_planted_faults_and_repair_corrects_them),
        TEST(an_unlisted_bucket_is_listed_again_once),
        TEST(a_repair_gives_a_creator_only_the_right_that_it_had),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
