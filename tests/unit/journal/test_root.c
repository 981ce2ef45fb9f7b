/* The stored forms of a journal.  The needles below follow gateway/DESIGN.md and must never change: every release must read them. */
#include "tests/unit/bench/unit.h"

#include "gateway/journal/pin_scope.h"
#include "gateway/journal/root.h"
#include "needle/err.h"

#define ID UINT64_C(0x1122334455667788)

static const char stored_record[] =
    "4446534a0101000011223344556677880000000000000007000000000000004e000000000000004600000004a242705f64617461";
static const char stored_root[] =
    "4446534a0104000011223344556677880000000000000007000000000000000d0000000000000000000000fcce9b3ae5010003766d31033031300000"
    "00000000002a07636c6f6e653a3100000000000003e80000000000000384000000000000032000000000000002bc0000000100000000000000090000"
    "00000000004d0000000100000000000000640000000b0000004000000000000000090000000200000000000000c80000001600000001010000000300"
    "0000000000012c0000002100004000000000000000004e0000000000000006000000010000000500000000000001f400000037000000030000100000"
    "000000000000020000000000000009000000006553f10001000000010000000400000000000001900000002cffffffffffffffff0000000000000258";
static const char stored_pins[] =
    "4446534a0105000011223344556677880000000000000007000000000000000000000000000000000000004f00456d6200000001066d6f6e64617900"
    "0000000000000c000000000000000800000006000000000000025800000042000000200000000000000008000000005f5e100000000000000003e800"
    "000000000003b6";
static const char stored_list[] =
    "4446534a010600001122334455667788000000000000000700000000000000000000000000000000000000351d03aa48000000010000000500000000"
    "000001f400000037000000030000100000000000000000020000000000000009000000006553f10001";

static struct root_range range = {RANGE_LARGE_RECORDS, {3, 33, 300}, 16384, 78, 6};
static struct dead_run run = {{5, 55, 500}, 3, 4096, 2, 9, 1700000000, .is_doubtful = true};
static struct dead_list list = {{4, 44, 400}, DEAD_NEVER, .pinned_bytes = 600};
static struct journal_pin pin = {"monday", 12, 8, {{6, 66, 600}, 32, 8}, 1600000000, 1000, 950};
static const struct journal_root root = {
    ID, 7, 13, JOURNAL_KIND_DISK, "vm1", false, "010", 42, "clone:1", "", "", "", 0, {1000, 900, 800, 700, 1}, 9, 77, {{1, 11, 100}, 64, 9},
    &range, 1, {&run, 1, 1}, {&list, 1, 1}, {0}, {2, 22, 200}, {&pin, 1}, {0, 0}};

static char buffer[512];

static struct bytes unhex(const char *text)
{
    size_t n = strlen(text) / 2;

    for (size_t i = 0; i < n; i++)
        buffer[i] = (char)strtoul((char[]){text[2 * i], text[2 * i + 1], '\0'}, NULL, 16);
    return bytes_of(buffer, n);
}

static void expect_bytes(struct bytes *encoded, const char *stored)
{
    assert_true(bytes_eq(*encoded, unhex(stored)));
    free((void *)(uintptr_t)encoded->p);
}

/* Decodes a needle by its kind, and encodes it again. */
static int decode(struct bytes needle, const char *stored)
{
    struct journal_root decoded = {0};
    struct bytes again;
    int rc = stored == stored_root   ? journal_root_decode(needle, &decoded)
             : stored == stored_pins ? journal_pins_decode(&root, needle, &decoded.pins)
                                     : dead_list_decode(&root, needle, &decoded.dead);

    if (rc != 0)
        return rc;
    rc = stored == stored_root   ? journal_root_encode(&decoded, &again)
         : stored == stored_pins ? journal_pins_encode(&root, &decoded.pins, &again)
                                 : dead_list_encode(&root, decoded.dead.v, decoded.dead.count, &again);
    assert_int_equal(rc, 0);
    expect_bytes(&again, stored);
    journal_root_release(&decoded);
    return 0;
}

static void the_stored_bytes_stay_the_same(void **)
{
    const struct bytes pieces[] = {BYTES_LIT("da"), BYTES_NONE, BYTES_LIT("ta")};
    char header[JOURNAL_HEADER_BYTES];
    struct journal_header h;
    struct bytes out;

    journal_header_encode(&(struct journal_header){JOURNAL_RECORD, ID, 7, 78, .last_failed = 70}, pieces, 3, header);
    assert_memory_equal(header, unhex(stored_record).p, sizeof header);
    assert_int_equal(journal_header_decode(unhex(stored_record), &h, &out), 0);
    assert_true(h.kind == JOURNAL_RECORD && h.journal_id == ID && h.epoch == 7 && h.number == 78 && h.last_failed == 70);
    assert_true(bytes_eq(out, BYTES_LIT("data")));

    assert_int_equal(journal_root_encode(&root, &out), 0);
    expect_bytes(&out, stored_root);
    assert_int_equal(journal_pins_encode(&root, &root.pins, &out), 0);
    expect_bytes(&out, stored_pins);
    assert_int_equal(dead_list_encode(&root, &run, 1, &out), 0);
    expect_bytes(&out, stored_list);
}

static void any_damage_is_rejected(void **)
{
    const char *const all[] = {stored_root, stored_pins, stored_list};

    for (size_t k = 0; k < ARRAY_LEN(all); k++) {
        size_t n = unhex(all[k]).n;
        struct journal_header h;

        assert_int_equal(decode(unhex(all[k]), all[k]), 0);
        assert_int_equal(decode(unhex(all[(k + 1) % ARRAY_LEN(all)]), all[k]), DFS_ECORRUPT);
        for (size_t bit = 0; bit < 8 * n; bit++) {
            struct bytes needle = unhex(all[k]);

            buffer[bit / 8] = (char)(buffer[bit / 8] ^ 1 << bit % 8);
            assert_int_not_equal(decode(needle, all[k]), 0);
        }
        for (size_t length = JOURNAL_HEADER_BYTES; length <= n + 1; length++) { /* under a valid header */
            struct bytes payload = bytes_of(buffer + JOURNAL_HEADER_BYTES, length - JOURNAL_HEADER_BYTES);

            assert_int_equal(journal_header_peek(unhex(all[k]), &h), 0);
            journal_header_encode(&h, &payload, 1, buffer);
            assert_int_equal(decode(bytes_of(buffer, length), all[k]), length == n ? 0 : DFS_ECORRUPT);
        }
        unhex(all[k]);
        buffer[4] = 2;
        assert_int_equal(decode(bytes_of(buffer, n), all[k]), DFS_EVERSION);
    }
}

static void only_the_root_of_a_file_system_has_the_flag(void **)
{
    for (enum journal_kind kind = JOURNAL_KIND_MAP; kind <= JOURNAL_KIND_FS; kind++) {
        struct journal_root partition = root, decoded;
        struct journal_header h;
        struct bytes out, payload;

        partition.kind = kind;
        strcpy(partition.content_collection, "content");
        assert_int_equal(journal_root_encode(&partition, &out), 0);
        assert_int_equal(be16_get(out.p + 6), kind == JOURNAL_KIND_FS);
        assert_int_equal(journal_root_decode(out, &decoded), 0);
        assert_true(decoded.kind == kind && strcmp(decoded.content_collection, "content") == 0);
        journal_root_release(&decoded);

        assert_int_equal(journal_header_decode(out, &h, &payload), 0);
        h.is_fs_root = !h.is_fs_root;
        journal_header_encode(&h, &payload, 1, (char *)(uintptr_t)out.p);
        assert_int_equal(journal_root_decode(out, &decoded), DFS_ECORRUPT);
        free((void *)(uintptr_t)out.p);
    }
}

static void the_collection_of_a_disk_needs_its_flag(void **)
{
    struct journal_root disk = root, decoded;
    struct journal_header h;
    struct bytes out, payload;

    strcpy(disk.collection, "dfs-data@fast");
    assert_int_equal(journal_root_encode(&disk, &out), 0);
    assert_int_equal(be16_get(out.p + 6), 2);
    assert_int_equal(journal_root_decode(out, &decoded), 0);
    assert_string_equal(decoded.collection, "dfs-data@fast");
    journal_root_release(&decoded);

    assert_int_equal(journal_header_decode(out, &h, &payload), 0);
    h.has_collection = false;
    journal_header_encode(&h, &payload, 1, (char *)(uintptr_t)out.p);
    assert_int_equal(journal_root_decode(out, &decoded), DFS_ECORRUPT);
    free((void *)(uintptr_t)out.p);

    disk.collection[0] = '\0';
    strcpy(disk.earlier_collections, "@fast");
    disk.earlier_through = 5;
    assert_int_equal(journal_root_encode(&disk, &out), 0);
    assert_int_equal(journal_root_decode(out, &decoded), 0);
    assert_true(strcmp(decoded.earlier_collections, "@fast") == 0 && decoded.earlier_through == 5);
    journal_root_release(&decoded);
    free((void *)(uintptr_t)out.p);

    strcpy(disk.collection, "dfs-data@a&b");
    assert_int_equal(journal_root_encode(&disk, &out), 0);
    assert_int_equal(journal_root_decode(out, &decoded), DFS_ECORRUPT);
    free((void *)(uintptr_t)out.p);
}

static void a_pin_keeps_what_its_checkpoint_could_use(void **)
{
    struct journal_pin v[] = {{.checkpoint = 2}, {.checkpoint = 2}, {.checkpoint = 5}, {.checkpoint = 6}, {.checkpoint = 9}};

    for (uint32_t count = 0; count <= ARRAY_LEN(v); count++) {
        for (uint64_t born = 0; born < 12; born++) {
            for (uint64_t died = born; died < 12; died++) {
                bool is_kept = false;

                for (uint32_t i = 0; i < count; i++)
                    is_kept |= born <= v[i].checkpoint && v[i].checkpoint < died;
                assert_int_equal(journal_pins_keep(&(struct journal_pins){v, count}, &(struct dead_run){.born = born, .died = died}), is_kept);
            }
        }
    }
}

static void only_equal_unpinnable_runs_are_joined(void **)
{
    struct dead_runs runs = {0};

    for (uint64_t key = 0; key <= ROOT_RANGE_IDS_MAX; key++)
        assert_int_equal(dead_runs_add(&runs, &(struct dead_run){{1, 1, key}, .count = 1}), 0);
    assert_true(runs.count == 2 && runs.v[0].count == ROOT_RANGE_IDS_MAX);

    const struct dead_run others[] = {
        {{2, 1, 1}, .count = 1}, {{1, 2, 1}, .count = 1}, {{1, 1, 2}, .count = 1}, {{1, 1, 1}, 1, .died = 1},
        {{1, 1, 1}, 1, .due_s = 1}, {{1, 1, 1}, 1, .is_doubtful = true}, {{1, 1, 1}, 1, .version = 1},
    };
    runs.v[0].count = 1;
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        runs.count = 1;
        assert_int_equal(dead_runs_add(&runs, &others[i]), 0);
        assert_int_equal(runs.count, 2);
    }
    free(runs.v);
}

static void the_oldest_covering_pin_is_found(void **)
{
    struct journal_pin v[] = {{.name = "a+8", .checkpoint = 2},      {.name = "a+7", .checkpoint = 3},
                              {.name = "backup:x", .checkpoint = 5}, {.name = "claim=b+7", .checkpoint = 6},
                              {.name = "odd+07", .checkpoint = 7},   {.name = "b+8", .checkpoint = 8}};
    const uint64_t expected[] = {3, 3, 3, 3, 5, 5, 6, 7, UINT64_MAX};
    struct scope_index index;

    assert_int_equal(scope_index_build(&(struct journal_pins){.v = v, .count = ARRAY_LEN(v)}, &index), 0);
    for (uint64_t born = 0; born < ARRAY_LEN(expected); born++)
        assert_int_equal(scope_index_oldest(&index, 7, born), expected[born]);
    assert_int_equal(scope_index_oldest(&index, 9, 6), 7);
    free(index.v);
}

static void users_leave_pins_for_backups(void **)
{
    static struct journal_pin v[FS_USER_PINS_MAX];
    struct journal_pins pins = {.v = v, .count = FS_USER_PINS_MAX - 1};

    for (uint32_t i = 0; i < FS_USER_PINS_MAX; i++)
        snprintf(v[i].name, sizeof v[i].name, "s+%u", i + 1);
    assert_null(journal_pins_limit(&pins, JOURNAL_KIND_FS, "t+1"));
    pins.count++;
    assert_non_null(journal_pins_limit(&pins, JOURNAL_KIND_FS, "t"));
    assert_non_null(journal_pins_limit(&pins, JOURNAL_KIND_FS, "claim=t+1"));
    assert_null(journal_pins_limit(&pins, JOURNAL_KIND_FS, "backup:x"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_stored_bytes_stay_the_same),
        cmocka_unit_test(any_damage_is_rejected),
        cmocka_unit_test(only_the_root_of_a_file_system_has_the_flag),
        cmocka_unit_test(the_collection_of_a_disk_needs_its_flag),
        cmocka_unit_test(a_pin_keeps_what_its_checkpoint_could_use),
        cmocka_unit_test(the_oldest_covering_pin_is_found),
        cmocka_unit_test(users_leave_pins_for_backups),
        cmocka_unit_test(only_equal_unpinnable_runs_are_joined),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
