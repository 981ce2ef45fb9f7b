/* Journal registers: each change takes effect once, survives a snapshot, and is rejected while the registers may be outdated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/health/state_limits.h"
#include "master/raft/fsm.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/journal_limits.h"

static struct fsm a;

#define APPLY(...) assert_int_equal(fsm_apply(&a, &(struct entry){__VA_ARGS__}), 0)
/* Expects that result of the check, and applies the change in any case. */
#define CHANGE(rc, ...) assert_int_equal(check_and_apply((struct journal_change){.action = __VA_ARGS__}), rc)
#define NAMES .log_collection = "dfs-log", .data_collection = "dfs-data"
#define APPLIED DFS_EAGAIN

static void assert_snapshot_is_equal(void)
{
    struct fsm copy = {0};
    struct codec bytes = {0};

    fsm_encode(&a, &bytes);
    assert_int_equal(fsm_apply_bytes(&copy, codec_written(&bytes)), 0);
    assert_int_equal(fsm_digest(&copy), fsm_digest(&a));
    assert_true(copy.journals.count == a.journals.count && copy.journals.stale == a.journals.stale &&
                copy.journals.rebuilding == a.journals.rebuilding && copy.journals.tentative == a.journals.tentative &&
                copy.journals.searched == a.journals.searched);
    assert_memory_equal(copy.journals.removed, a.journals.removed, sizeof a.journals.removed);
    codec_release(&bytes);
    fsm_release(&copy);
}

static int check_and_apply(struct journal_change change)
{
    int rc = fsm_journals_check(&a.journals, &change);
    uint32_t digest = fsm_digest(&a);
    struct codec bytes = {0};

    entry_encode(&(struct entry){ENTRY_JOURNAL_CHANGE, .journal_change = change}, &bytes);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&bytes)), 0);
    codec_release(&bytes);
    assert_int_equal(fsm_digest(&a) != digest, rc == APPLIED);
    assert_snapshot_is_equal();
    return rc;
}

static int enable(void **)
{
    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_JOURNALS);
    CHANGE(APPLIED, JOURNAL_ENABLE, NAMES);
    CHANGE(APPLIED, JOURNAL_CREATE, {.id = 7, .name = "vm", .root.key = 1});
    return 0;
}

static int teardown(void **)
{
    fsm_release(&a);
    return 0;
}

static void journals_need_their_feature_version(void **)
{
    struct codec bytes = {0};
    struct entry e;

    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_MIN_REPLICAS);
    APPLY(ENTRY_JOURNAL_CHANGE, .journal_change = {.action = JOURNAL_ENABLE, NAMES});
    assert_false(fsm_journals_enabled(&a.journals));
    fsm_encode(&a, &bytes);
    for (size_t at = 0, n; at < bytes.n; at += n) { /* an older master can read the snapshot */
        n = ENTRY_HEAD_BYTES + be32_get(bytes.out + at + 4);
        assert_true(entry_decode(bytes_of(bytes.out + at, n), &e) == 0 && e.op <= ENTRY_MIN_REPLICAS);
    }
    codec_release(&bytes);
}

static void the_stored_bytes_stay_readable(void **)
{
    static const char entry[] = "\0\15\0\1\0\0\0\146" "\4" "\0\0\0\0\0\0\0\7" "\0\1a" "\1" "\0\0\0\0\0\0\0\2" "\0\0\0\0\0\0\0\3" "\0\1b"
                                "\0\0\7\320" "\0\0\0\0\0\0\0\4" "\0\0\0\5" "\0\0\0\0\0\0\0\6" "\0\0\0\10" "\0\0\0\0\0\0\0\11"
                                "\0\0\0\0\0\0\0\12" "\0\0\0\0\0\0\0\13" "\0\0\0\0\0\0\0\14" "\0\0\0\15" "\1" "\0" "\0\0" "\0\0";
    const struct journal_register *r;
    struct entry e;

    assert_int_equal(entry_decode(BYTES_LIT(entry), &e), 0);
    r = &e.journal_change.reg;
    assert_true(e.op == ENTRY_JOURNAL_CHANGE && e.journal_change.action == JOURNAL_COMMIT && e.journal_change.release);
    assert_true(r->id == 7 && r->name[0] == 'a' && r->kind == JOURNAL_KIND_DISK && r->epoch == 2 && r->holder == 3);
    assert_true(r->address[0] == 'b' && r->lease_ms == 2000 && r->version == 4);
    assert_true(r->root.volume_id == 5 && r->root.key == 6 && r->root.cookie == 8);
    assert_true(r->usage.size_bytes == 9 && r->usage.live_bytes == 10 && r->usage.stored_bytes == 11 && r->usage.pinned_bytes == 12);
    assert_int_equal(r->usage.pins, 13);
}

static void the_s3_collection_is_named_once_or_by_a_rebuild(void **)
{
    CHANGE(APPLIED, JOURNAL_ENABLE, .log_collection = "other", .data_collection = "names", .s3_collection = "s3");
    CHANGE(0, JOURNAL_ENABLE, NAMES, .s3_collection = "dfs-s3");
    assert_true(strcmp(a.journals.log_collection, "dfs-log") == 0 && strcmp(a.journals.s3_collection, "s3") == 0);
    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN, NAMES);
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 8, .name = "s3/0"}, .s3_collection = "dfs-s3");
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 7, .name = "vm"});
    assert_string_equal(a.journals.s3_collection, "dfs-s3");
}

static void each_service_names_only_its_own_collection(void **)
{
    CHANGE(APPLIED, JOURNAL_ENABLE, NAMES, .fs_collection = "fs");
    assert_true(a.journals.s3_collection[0] == '\0' && strcmp(a.journals.fs_collection, "fs") == 0);
    CHANGE(0, JOURNAL_ENABLE, NAMES, .fs_collection = "dfs-fs");
    CHANGE(APPLIED, JOURNAL_ENABLE, NAMES, .s3_collection = "s3", .fs_collection = "dfs-fs");
    assert_true(strcmp(a.journals.s3_collection, "s3") == 0 && strcmp(a.journals.fs_collection, "fs") == 0);
    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN, NAMES);
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 8, .name = "fs/0", .kind = JOURNAL_KIND_FS}, .fs_collection = "dfs-fs");
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 7, .name = "vm"});
    assert_true(strcmp(a.journals.s3_collection, "s3") == 0 && strcmp(a.journals.fs_collection, "dfs-fs") == 0);
}

static void the_content_collections_end_an_entry(void **)
{
    const struct {
        struct bytes end;
        const char *s3, *fs; /* NULL: the entry is invalid */
    } cases[] = {
        {BYTES_LIT(""), "", ""},
        {BYTES_LIT("\0\2s3"), "s3", ""},
        {BYTES_LIT("\0\0\0\2fs"), "", "fs"},
        {BYTES_LIT("\0\2s3\0\2fs"), "s3", "fs"},
        {BYTES_LIT("\0\0"), NULL, NULL},
        {BYTES_LIT("\0\2s3\0\0"), NULL, NULL},
    };
    struct codec start = {0};

    entry_encode(&(struct entry){ENTRY_JOURNAL_CHANGE, .journal_change = {.action = JOURNAL_ENABLE, NAMES}}, &start);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char stored[256];
        size_t n = start.n + cases[i].end.n;
        struct codec again = {0};
        struct entry e;

        memcpy(stored, start.out, start.n);
        memcpy(stored + start.n, cases[i].end.p, cases[i].end.n);
        be32_put(stored + 4, (uint32_t)(n - ENTRY_HEAD_BYTES));
        assert_int_equal(entry_decode(bytes_of(stored, n), &e) == 0, cases[i].s3 != NULL);
        if (cases[i].s3 == NULL)
            continue;
        assert_string_equal(e.journal_change.s3_collection, cases[i].s3);
        assert_string_equal(e.journal_change.fs_collection, cases[i].fs);
        entry_encode(&e, &again);
        assert_true(bytes_eq(codec_written(&again), bytes_of(stored, n)));
        codec_release(&again);
    }
    codec_release(&start);
}

static void a_register_keeps_the_collection_of_its_disk(void **)
{
    for (uint64_t iops = 0; iops < 2; iops++) {
        struct entry stored = {ENTRY_JOURNAL_REGISTER, .journal.reg = {.id = 7, .limit.iops = iops, .collection = "dfs-data@x"}};
        struct codec out = {0};
        struct entry e;

        entry_encode(&stored, &out);
        assert_int_equal(entry_decode(codec_written(&out), &e), 0);
        assert_string_equal(e.journal.reg.collection, "dfs-data@x");
        assert_int_equal(e.journal.reg.limit.iops, iops);
        codec_release(&out);
    }
}

static void a_repeated_change_takes_effect_once(void **)
{
    CHANGE(0, JOURNAL_ENABLE, .log_collection = "other", .data_collection = "names");
    CHANGE(0, JOURNAL_CREATE, {.id = 7, .name = "vm"});
    CHANGE(DFS_EEXIST, JOURNAL_CREATE, {.id = 8, .name = "vm"});
    CHANGE(DFS_ESTALE, JOURNAL_COMMIT, {.id = 7, .root.key = 2}); /* nobody holds it */

    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 7, .holder = 1, .lease_ms = 2000});
    CHANGE(0, JOURNAL_TAKE, {.id = 7, .holder = 1, .lease_ms = 2000});
    CHANGE(DFS_ESTALE, JOURNAL_TAKE, {.id = 7, .holder = 1, .lease_ms = 9000}); /* it would count on a longer lease */
    CHANGE(DFS_ESTALE, JOURNAL_TAKE, {.id = 7, .holder = 2, .lease_ms = 2000});
    CHANGE(DFS_ENOTFOUND, JOURNAL_TAKE, {.id = 8, .holder = 2});

    CHANGE(DFS_ESTALE, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 2, .root.key = 2});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 2});
    CHANGE(0, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 2});
    CHANGE(DFS_ESTALE, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 3});

    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 7, .epoch = 1, .holder = 1}); /* the same holder, after a restart */
    CHANGE(DFS_ESTALE, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .version = 1, .root.key = 3});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 2, .holder = 1, .version = 1, .root.key = 4}, .release = true);
    CHANGE(0, JOURNAL_COMMIT, {.id = 7, .epoch = 2, .holder = 1, .version = 1, .root.key = 4}, .release = true);
    CHANGE(DFS_ESTALE, JOURNAL_TAKE, {.id = 7, .epoch = 1, .holder = 1});
    assert_true(a.journals.all[0].reg.holder == 0 && a.journals.all[0].reg.root.key == 4);
}

static void a_removed_journal_stays_removed(void **)
{
    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 7, .holder = 1});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 2}, .drop_name = true);
    assert_true(fsm_journals_find_name(&a.journals, "vm") == NULL && fsm_journals_find_name(&a.journals, "") == NULL);
    CHANGE(APPLIED, JOURNAL_CREATE, {.id = 5, .name = "vm"});
    CHANGE(DFS_ESTALE, JOURNAL_REMOVE, {.id = 7, .epoch = 1, .holder = 1});
    CHANGE(APPLIED, JOURNAL_REMOVE, {.id = 7, .epoch = 1, .holder = 1, .version = 1});
    CHANGE(0, JOURNAL_REMOVE, {.id = 7, .epoch = 1, .holder = 1, .version = 1});
    CHANGE(DFS_ESTALE, JOURNAL_CREATE, {.id = 7, .name = "delayed"});
    assert_true(a.journals.count == 1 && fsm_journals_find(&a.journals, 5) != NULL);
}

/* The text of the only note about the counts, or "". */
static const char *count_note(void)
{
    static struct findings found;

    memset(&found, 0, sizeof found);
    check_state_limits(&a, &found);
    assert_true(found.count <= 1 && found.verdict == SEVERITY_FINE);
    return found.count == 1 ? found.list[0].what : "";
}

static void add_journals_up_to(uint32_t count)
{
    for (uint64_t id = 100 + a.journals.count; a.journals.count < count; id++)
        APPLY(ENTRY_JOURNAL_REGISTER, .journal.reg.id = id);
}

static void restart_from_snapshot(void)
{
    struct codec bytes = {0};

    fsm_encode(&a, &bytes);
    fsm_release(&a);
    a = (struct fsm){0};
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&bytes)), 0);
    codec_release(&bytes);
}

static void the_summary_of_plans_follows_the_root(void **)
{
    const struct plan_summary plans = {.count = 2, .due_s = 3, .review_s = 4, .drops_when_full = true, .first = "daily=7"};

    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 7, .holder = 1});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 8, .plans = plans});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .version = 1, .root.key = 8}); /* a failed opening */
    restart_from_snapshot();
    const struct plan_summary *stored = &a.journals.all[0].reg.plans;

    assert_true(stored->count == 2 && stored->due_s == 3 && stored->review_s == 4 && stored->drops_when_full);
    assert_string_equal(stored->first, "daily=7");
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .version = 2, .root.key = 9});
    assert_int_equal(stored->count, 0);
}

static void their_number_is_limited(void **)
{
    add_journals_up_to(6553);
    assert_string_equal(count_note(), "");
    add_journals_up_to(6554);
    assert_non_null(strstr(count_note(), "6554 virtual disks and partitions, and the limit is 8192"));
    add_journals_up_to(FSM_JOURNALS_MAX);
    CHANGE(DFS_ETOOBIG, JOURNAL_CREATE, {.id = 8, .name = "more"});
    APPLY(ENTRY_JOURNAL_REGISTER, .journal.reg.id = 9);
    assert_int_equal(a.journals.count, FSM_JOURNALS_MAX);

    restart_from_snapshot();
    CHANGE(DFS_ETOOBIG, JOURNAL_CREATE, {.id = 8, .name = "more"});
    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 7, .holder = 1});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 2}, .drop_name = true);
    CHANGE(APPLIED, JOURNAL_REMOVE, {.id = 7, .epoch = 1, .holder = 1, .version = 1});
    CHANGE(APPLIED, JOURNAL_CREATE, {.id = 8, .name = "more"});
}

static void many_pins_are_noted(void **)
{
    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 7, .holder = 1});
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .root.key = 2, .usage.pins = JOURNAL_PINS_MAX * 3 / 4});
    assert_string_equal(count_note(), "");
    CHANGE(APPLIED, JOURNAL_COMMIT, {.id = 7, .epoch = 1, .holder = 1, .version = 1, .root.key = 3, .usage.pins = 3277});
    assert_non_null(strstr(count_note(), "'vm' has 3277 snapshots"));
}

static void outdated_registers_wait_for_a_rebuild(void **)
{
    CHANGE(APPLIED, JOURNAL_CREATE, {.id = 8, .name = "db"});
    APPLY(ENTRY_KEYS, .ids.unconfirmed = true); /* an operator may have copied a volume */
    assert_false(fsm_journals_need_rebuild(&a.journals));
    APPLY(ENTRY_KEYS, .ids.term_base = 5);
    CHANGE(DFS_ELOADING, JOURNAL_TAKE, {.id = 7, .holder = 1});
    CHANGE(DFS_ESTALE, JOURNAL_REBUILD_PUT, {.id = 7, .name = "vm"});
    CHANGE(DFS_ESTALE, JOURNAL_REBUILD_END);

    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN, .log_collection = "other", .data_collection = "names");
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 8, .name = "db", .epoch = 1024});
    CHANGE(APPLIED, JOURNAL_MARK_STALE);
    CHANGE(DFS_ESTALE, JOURNAL_REBUILD_END);

    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN);
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 9, .name = "vm", .epoch = 2048}); /* the name has passed to a new journal */
    CHANGE(0, JOURNAL_REBUILD_BEGIN);
    CHANGE(0, JOURNAL_REBUILD_PUT, {.id = 9, .name = "vm", .epoch = 2048});
    CHANGE(DFS_ESTALE, JOURNAL_REBUILD_PUT, {.id = 9, .name = "vm", .epoch = 1024});
    CHANGE(DFS_EEXIST, JOURNAL_REBUILD_PUT, {.id = 10, .name = "vm"});
    CHANGE(DFS_ELOADING, JOURNAL_CREATE, {.id = 11, .name = "new"});
    CHANGE(APPLIED, JOURNAL_REBUILD_END);
    CHANGE(0, JOURNAL_REBUILD_END);
    assert_true(a.journals.count == 1 && strcmp(a.journals.log_collection, "dfs-log") == 0);
    CHANGE(APPLIED, JOURNAL_TAKE, {.id = 9, .epoch = 2048, .holder = 1});
}

static void a_rebuild_that_finds_nothing_gives_the_collections_back(void **)
{
    APPLY(ENTRY_FEATURE, .feature_version = FEATURE_JOURNALS);
    CHANGE(DFS_ESTALE, JOURNAL_CREATE, {.id = 7, .name = "vm"});
    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN, NAMES);
    CHANGE(APPLIED, JOURNAL_REBUILD_END);
    assert_true(!fsm_journals_enabled(&a.journals) && a.journals.searched);
    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN, NAMES);
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, {.id = 7});
    CHANGE(APPLIED, JOURNAL_REBUILD_END);
    assert_true(fsm_journals_enabled(&a.journals) && !fsm_journals_need_rebuild(&a.journals));
}

/* The bytes are those of the first release with attachments. */
static void an_attachment_follows_its_serial(void **)
{
    static const char stored[] = "\0\0\0\0\0\0\0\2"
                                 "\0\0\0\0\0\0\0\5\0\1a\0"
                                 "\0\0\0\0\0\0\0\6\0\1b\0\1"
                                 "\0\0\0\1\0\0\0\0\0\0\0\4\0\1c\0\0\0\11\0\1";
    struct journal_register reg = {.id = 7, .holder = 1, .lease_ms = 2000};
    const struct attachment first = {
        .serial = 1,
        .gateway = {.id = 5, .text = "a"},
        .target = {.id = 6, .text = "b"},
        .has_arrived = true,
        .fences = {{.gateway = {.id = 4, .text = "c"}, .disk_name_crc = 9, .ends_with_clients = true}}};

    reg.attachment = first;
    CHANGE(APPLIED, JOURNAL_TAKE, .reg = reg);
    reg.attachment.serial = 2;
    CHANGE(DFS_ESTALE, JOURNAL_ATTACH, .reg = reg);
    reg.epoch = 1;
    CHANGE(APPLIED, JOURNAL_ATTACH, .reg = reg);
    CHANGE(DFS_ESTALE, JOURNAL_ATTACH, .reg = reg);
    CHANGE(DFS_ESTALE, JOURNAL_TAKE, .reg = reg);
    reg.attachment.serial = 0;
    CHANGE(APPLIED, JOURNAL_TAKE, .reg = reg);
    CHANGE(APPLIED, JOURNAL_REBUILD_BEGIN);
    CHANGE(APPLIED, JOURNAL_REBUILD_PUT, .reg = reg);

    struct fsm_journal kept = {.reg = *fsm_journals_find(&a.journals, 7)}, bare = kept, read = {0};
    struct codec with = {0}, without = {0};
    bare.reg.attachment.serial = 0;
    fsm_journal_code(&with, &kept);
    fsm_journal_code(&without, &bare);
    assert_int_equal(with.n - without.n, sizeof stored - 1);
    assert_memory_equal(with.out + without.n, stored, sizeof stored - 1);
    struct codec in = codec_reader(codec_written(&with));
    fsm_journal_code(&in, &read);
    assert_true(in.rc == 0 && read.reg.attachment.has_arrived && read.reg.attachment.fences[0].ends_with_clients);
    codec_release(&with);
    codec_release(&without);
}

#define TEST(f) cmocka_unit_test_teardown(f, teardown)
#define TEST_ENABLED(f) cmocka_unit_test_setup_teardown(f, enable, teardown)

static void a_client_is_stored_with_its_connection(void **)
{
    struct fsm_journal stored = {.reg = {.id = 1, .attachment = {3, {5, "a", 9, true}, .is_released = true}}}, read = {0};
    const struct attachment *got = &read.reg.attachment;
    struct codec out = {0};

    stored.reg.attachment.target = (struct gateway_name){.id = 6, .text = "b", .connection = 8};
    fsm_journal_code(&out, &stored);
    struct codec in = codec_reader(codec_written(&out));
    fsm_journal_code(&in, &read);
    assert_true(got->target.connection == 8 && !got->target.can_move && !got->is_admitted);
    assert_true(in.rc == 0 && got->gateway.id == 5 && got->gateway.connection == 9 && got->gateway.can_move && got->is_released);
    codec_release(&out);
}

static void a_limit_is_stored_with_or_without_an_attachment(void **)
{
    for (uint64_t serial = 0; serial <= 1; serial++) {
        struct fsm_journal stored = {.reg = {.id = 1, .attachment.serial = serial, .limit.iops = 500}}, read = {0};
        struct codec out = {0};

        fsm_journal_code(&out, &stored);
        struct codec in = {.reads = true, .in = codec_written(&out)};

        fsm_journal_code(&in, &read);
        assert_int_equal(in.rc, 0);
        assert_int_equal(read.reg.attachment.serial, serial);
        assert_int_equal(read.reg.limit.iops, 500);
        codec_release(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(journals_need_their_feature_version),
        TEST(the_stored_bytes_stay_readable),
        TEST_ENABLED(a_repeated_change_takes_effect_once),
        TEST_ENABLED(the_s3_collection_is_named_once_or_by_a_rebuild),
        TEST_ENABLED(each_service_names_only_its_own_collection),
        TEST(the_content_collections_end_an_entry),
        TEST(a_register_keeps_the_collection_of_its_disk),
        TEST_ENABLED(an_attachment_follows_its_serial),
        TEST_ENABLED(a_client_is_stored_with_its_connection),
        TEST_ENABLED(a_limit_is_stored_with_or_without_an_attachment),
        TEST_ENABLED(a_removed_journal_stays_removed),
        TEST_ENABLED(the_summary_of_plans_follows_the_root),
        TEST_ENABLED(their_number_is_limited),
        TEST_ENABLED(many_pins_are_noted),
        TEST_ENABLED(outdated_registers_wait_for_a_rebuild),
        TEST(a_rebuild_that_finds_nothing_gives_the_collections_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
