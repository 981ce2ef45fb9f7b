/* How far a handle reads ahead.  Drawn patterns check the bound on the bytes, and streams how soon the window opens. */
#include "tests/unit/net/unit.h"

#include <stdlib.h>

#include "gateway/fs/mount/read_window.h"
#include "needle/bytes.h"

#define MIB          (UINT64_C(1) << 20)
#define PAGE_BYTES   4096u
#define FILE_BYTES   (256 * MIB)
#define WINDOW_BYTES (24 * MIB)
#define SLOW_MS      30u
#define SEEDS        500u

/* A mount with one open file.  It counts pages by itself, and trusts the window only in what to fetch and to drop. */
static struct {
    struct read_account account;
    struct read_window window;
    uint64_t inode, file_bytes;
    bool has_page[FILE_BYTES / PAGE_BYTES];
    uint64_t first_page, end_page; /* outside of which it has none */
    uint64_t asked_bytes, fetched_bytes;
    uint64_t wait_ms; /* of each read */
    uint64_t random;
} rig;

static uint64_t draw(uint64_t bound)
{
    rig.random = rig.random * UINT64_C(6364136223846793005) + 1;
    return (rig.random >> 24) % bound;
}

/* Whole pages, with all orders of magnitude equally likely. */
static uint64_t draw_bytes(uint64_t max_bytes)
{
    uint64_t pages = max_u64(max_bytes / PAGE_BYTES >> draw(12), 1);

    return (1 + draw(pages)) * PAGE_BYTES;
}

static void drop_before(uint64_t page)
{
    for (; rig.first_page < min_u64(page, rig.end_page); rig.first_page++)
        rig.has_page[rig.first_page] = false;
}

static void start_mount(uint64_t seed, uint64_t wait_ms)
{
    memset(&rig, 0, sizeof rig);
    rig.random = seed;
    rig.wait_ms = wait_ms;
}

static void open_file(uint64_t bytes)
{
    read_window_end(&rig.window, &rig.account);
    drop_before(UINT64_MAX);
    rig.window = (struct read_window){0};
    rig.inode++;
    rig.file_bytes = bytes;
}

static void fetch_ahead(uint64_t from, uint64_t to)
{
    if (rig.first_page == rig.end_page)
        rig.first_page = from / PAGE_BYTES;
    rig.first_page = min_u64(rig.first_page, from / PAGE_BYTES);
    rig.end_page = to / PAGE_BYTES;
    memset(rig.has_page + from / PAGE_BYTES, true, (to - from) / PAGE_BYTES);
    rig.fetched_bytes += to - from;
    read_window_advance(&rig.window, to);
}

static void read_at(uint64_t offset, uint64_t length)
{
    struct read_window *w = &rig.window;

    if (offset >= rig.file_bytes)
        return;
    length = min_u64(length, rig.file_bytes - offset);
    const struct noted_read r = {offset, (uint32_t)length, .thread = 7, .inode = rig.inode, .file_bytes = rig.file_bytes};

    if (!read_window_note(w, &rig.account, &r))
        drop_before(UINT64_MAX);
    rig.asked_bytes += length;
    for (uint64_t at = offset; at < offset + length; at += PAGE_BYTES)
        rig.fetched_bytes += rig.has_page[at / PAGE_BYTES] ? 0 : PAGE_BYTES;
    drop_before((offset - min_u64(offset, length)) / PAGE_BYTES);
    while (w->ahead_offset < rig.file_bytes && read_window_step(w, WINDOW_BYTES) != 0)
        fetch_ahead(w->ahead_offset, min_u64(w->ahead_offset + read_window_step(w, WINDOW_BYTES), rig.file_bytes));
    read_window_note_wait(w, rig.wait_ms);
}

static void read_record(uint64_t offset, uint64_t bytes, uint64_t piece_bytes)
{
    for (uint64_t done = 0; done < bytes; done += piece_bytes)
        read_at(offset + done, min_u64(piece_bytes, bytes - done));
}

static uint64_t ahead_bytes(void)
{
    return rig.window.ahead_offset - rig.window.next_offset;
}

/* ---- the bound ---- */

enum pattern { STRIDED, SHUFFLED, BACKWARDS, JITTERED, PARTIAL, WHOLE, PATTERNS };

static void read_pattern(enum pattern pattern)
{
    uint64_t piece_bytes = draw_bytes(MIB);
    uint64_t record_bytes = min_u64(draw_bytes(32 * MIB), 256 * piece_bytes);
    uint64_t stride_bytes = record_bytes + draw_bytes(32 * MIB);
    uint64_t records = pattern == PARTIAL ? 1 : 1 + draw(24);
    uint64_t start = draw(2) * draw_bytes(rig.file_bytes);

    if (pattern == WHOLE) {
        read_record(0, rig.file_bytes, MIB);
        return;
    }
    for (uint64_t i = 0; i < records; i++) {
        uint64_t offset = start + i * stride_bytes;

        if (pattern == SHUFFLED)
            offset = draw(rig.file_bytes / PAGE_BYTES) * PAGE_BYTES;
        else if (pattern == BACKWARDS)
            offset = start + (records - i) * record_bytes;
        else if (pattern == JITTERED)
            offset = start + i * record_bytes + draw_bytes(4 * MIB);
        read_record(offset, record_bytes, piece_bytes);
    }
}

static void check_bound(uint64_t wait_ms, uint64_t extra_bytes)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_mount(seed, wait_ms);
        for (int i = 0; i < 6; i++) {
            if (i == 0 || draw(3) != 0)
                open_file(draw(2) != 0 ? FILE_BYTES : draw_bytes(FILE_BYTES));
            read_pattern((enum pattern)draw(PATTERNS));
            if (draw(8) == 0) { /* the handle is idle */
                drop_before(UINT64_MAX);
                read_window_drop(&rig.window);
            }
            if (rig.fetched_bytes > rig.asked_bytes * 13 / 10 + extra_bytes)
                fail_msg("seed %d, pattern %d: %.0f bytes fetched for %.0f", (int)seed, i, (double)rig.fetched_bytes,
                         (double)rig.asked_bytes);
        }
    }
}

static void test_no_pattern_fetches_much_more_than_it_asks_for(void **)
{
    check_bound(READ_SLOW_MS - 1, 0);
}

static void test_a_slow_mount_exceeds_that_by_one_loan_at_most(void **)
{
    check_bound(SLOW_MS, READ_LOAN_BYTES);
}

/* The kernel asks for up to 3 MiB around a record of 1 MiB. */
static void test_the_read_ahead_of_the_kernel_is_no_stream(void **)
{
    for (uint64_t stride_bytes = 4 * MIB; stride_bytes <= 16 * MIB; stride_bytes += MIB) {
        start_mount(0, SLOW_MS);
        open_file(FILE_BYTES);
        for (uint64_t at = 0; at < FILE_BYTES; at += stride_bytes)
            read_record(at, 3 * MIB, MIB);
        assert_int_equal(rig.fetched_bytes, rig.asked_bytes);
    }
}

/* ---- streams ---- */

/* How much of a new file is read before the window is full. */
static uint64_t bytes_until_full(uint64_t piece_bytes, bool swaps_reads)
{
    uint64_t at = 0;

    open_file(FILE_BYTES);
    for (; at < FILE_BYTES && ahead_bytes() < WINDOW_BYTES - 2 * MIB; at += 2 * piece_bytes) {
        read_at(at + (swaps_reads ? piece_bytes : 0), piece_bytes);
        read_at(at + (swaps_reads ? 0 : piece_bytes), piece_bytes);
    }
    read_record(at, FILE_BYTES - at, MIB);
    return at;
}

static void test_a_stream_gets_the_whole_window(void **)
{
    for (uint64_t piece_bytes = PAGE_BYTES; piece_bytes <= MIB; piece_bytes *= 4) {
        for (int swaps_reads = 0; swaps_reads < 2; swaps_reads++) {
            start_mount(0, 0);
            assert_in_range(bytes_until_full(piece_bytes, swaps_reads), 64 * MIB, 96 * MIB);
            assert_in_range(rig.fetched_bytes, FILE_BYTES, FILE_BYTES + swaps_reads * 4 * MIB);
        }
    }
}

static void test_a_slow_mount_gets_it_soon(void **)
{
    start_mount(0, SLOW_MS);
    for (int i = 0; i < 4; i++)
        assert_in_range(bytes_until_full(MIB, false), 0, 6 * MIB);
}

static void test_a_rare_delay_does_not_make_a_mount_slow(void **)
{
    start_mount(0, 0);
    open_file(FILE_BYTES);
    for (uint64_t at = 0; at < 64 * MIB; at += MIB) {
        rig.wait_ms = at % (8 * MIB) == 0 ? 3 * READ_SLOW_MS : 1;
        read_at(at, MIB);
        assert_int_equal(rig.account.debt_bytes, 0);
    }
}

static void test_a_reader_of_whole_files_keeps_it_until_it_leaves_one(void **)
{
    start_mount(0, 0);
    for (int i = 0; i < 8; i++) {
        open_file(16 * MIB);
        read_record(0, 16 * MIB, MIB);
    }
    assert_in_range(bytes_until_full(MIB, false), 0, 2 * MIB);
    open_file(FILE_BYTES);
    read_at(0, PAGE_BYTES);
    assert_int_equal(ahead_bytes(), 0);
    assert_in_range(bytes_until_full(MIB, false), 64 * MIB, 96 * MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_pattern_fetches_much_more_than_it_asks_for),
        cmocka_unit_test(test_a_slow_mount_exceeds_that_by_one_loan_at_most),
        cmocka_unit_test(test_the_read_ahead_of_the_kernel_is_no_stream),
        cmocka_unit_test(test_a_stream_gets_the_whole_window),
        cmocka_unit_test(test_a_slow_mount_gets_it_soon),
        cmocka_unit_test(test_a_rare_delay_does_not_make_a_mount_slow),
        cmocka_unit_test(test_a_reader_of_whole_files_keeps_it_until_it_leaves_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
