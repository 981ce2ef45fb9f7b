/* A window that only grows with its credit needs some 90 MiB of reads to reach its full size.  Two rules spare streams that time,
 * and neither creates credit: a thread that reads whole files takes its credit from one to the next, and the mount lends some to
 * a sequence that has been slow.  Where the disks and the network are fast, a small window suffices, and nothing is lent. */
#include "gateway/fs/mount/read_window.h"

#include <string.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define EARNED_PERCENT       28u
#define CREDIT_BYTES_MAX     (32 << 20)  /* so that a stream which turns into something else soon stops */
#define REORDER_BYTES        (2 << 20)   /* the kernel's reads may overtake each other */
#define KERNEL_READS_AHEAD   2u          /* so many of its last reads may not have been consumed yet */
#define SEQUENTIAL_BYTES_MIN (64u << 10) /* before anything is read ahead */
#define LOAN_AFTER_BYTES     (4u << 20)  /* more than the kernel asks for around a record of 1 MiB */
#define WHOLE_FILES_MIN      2u          /* one says little about the next */
#define STEP_BYTES_MIN       (32u << 10)
#define STEP_BYTES_MAX       (2u << 20) /* half as many seeks on an array as with 1 MiB */

static int64_t earned_by(uint64_t bytes)
{
    return (int64_t)(bytes * EARNED_PERCENT / 100);
}

/* ---- credit that outlasts a sequence ---- */

/* Takes the window's credit, and returns what is left of it after the mount's debt. */
static uint64_t settle(struct read_window *w, struct read_account *a)
{
    uint64_t credit_bytes = w->credit_bytes > 0 ? (uint64_t)w->credit_bytes : 0;
    uint64_t repaid_bytes = min_u64(credit_bytes, a->debt_bytes);

    w->credit_bytes = 0;
    w->skipped_bytes = 0;
    a->debt_bytes -= repaid_bytes;
    return credit_bytes - repaid_bytes;
}

/* It has lost the time of one slow read for each MiB, which a rare delay does not add up to. */
static bool is_slow(const struct read_window *w)
{
    return w->slow_ms >= READ_SLOW_MS * (w->sequential_bytes >> 20);
}

static void borrow(struct read_window *w, struct read_account *a)
{
    if (a->debt_bytes != 0 || !is_slow(w))
        return;
    if (w->sequential_bytes <= LOAN_AFTER_BYTES || w->credit_bytes <= earned_by(LOAN_AFTER_BYTES))
        return;
    a->debt_bytes = READ_LOAN_BYTES;
    w->credit_bytes += READ_LOAN_BYTES;
}

/* The history is emptied, so it continues only if this file is read to its end too. */
static void begin_file(struct read_window *w, struct read_account *a, const struct noted_read *r)
{
    struct read_history *h = &a->histories[r->thread % READ_THREADS];

    w->has_begun = true;
    w->is_from_start = r->offset == 0;
    if (h->thread != r->thread)
        return;
    if (w->is_from_start && h->inode != r->inode)
        w->whole_files = h->whole_files;
    if (w->whole_files >= WHOLE_FILES_MIN)
        w->credit_bytes = (int64_t)h->credit_bytes;
    *h = (struct read_history){0};
}

static void end_file(struct read_window *w, struct read_account *a, const struct noted_read *r)
{
    w->is_from_start = false;
    a->histories[r->thread % READ_THREADS] = (struct read_history){
        .thread = r->thread,
        .whole_files = (uint32_t)min_u64(w->whole_files + 1, WHOLE_FILES_MIN),
        .inode = r->inode,
        .credit_bytes = settle(w, a),
    };
}

void read_window_end(struct read_window *w, struct read_account *a)
{
    (void)settle(w, a);
}

/* ---- reads ---- */

static bool is_in_sequence(const struct read_window *w, uint64_t offset)
{
    if (offset + REORDER_BYTES < w->next_offset || w->credit_bytes < -REORDER_BYTES)
        return false;
    return offset <= max_u64(w->next_offset + REORDER_BYTES, w->ahead_offset);
}

/* Returns how many bytes of the read were fetched ahead. */
static uint64_t use_span(struct read_span *s, uint64_t offset, uint32_t length)
{
    uint64_t from = max_u64(offset, s->from);
    uint64_t to = min_u64(offset + length, s->to);

    s->from = max_u64(s->from, offset - min_u64(offset, length));
    return to - min_u64(from, to);
}

/* A gap costs credit even if it was not fetched, so that a stride never begins to read ahead. */
static void count_read(struct read_window *w, uint64_t offset, uint32_t length)
{
    uint64_t end = offset + length;
    uint64_t used_bytes = use_span(&w->spans[0], offset, length) + use_span(&w->spans[1], offset, length);
    uint64_t gap_bytes = offset - min_u64(offset, w->ahead_offset);
    uint64_t late_bytes = end <= w->next_offset ? min_u64(length - used_bytes, w->skipped_bytes) : 0;

    w->skipped_bytes += gap_bytes - late_bytes;
    w->credit_bytes += earned_by(length) + (int64_t)(used_bytes + late_bytes) - (int64_t)gap_bytes;
    w->credit_bytes = w->credit_bytes < CREDIT_BYTES_MAX ? w->credit_bytes : CREDIT_BYTES_MAX;
    if (end > w->next_offset || used_bytes + late_bytes != 0)
        w->sequential_bytes += length;
    w->longest_bytes = (uint32_t)max_u64(w->longest_bytes, length);
    w->next_offset = max_u64(w->next_offset, end);
    w->ahead_offset = max_u64(w->ahead_offset, end);
}

bool read_window_note(struct read_window *w, struct read_account *a, const struct noted_read *r)
{
    if (!w->has_begun)
        begin_file(w, a, r);
    bool continues = is_in_sequence(w, r->offset);

    if (!continues) {
        read_window_end(w, a);
        *w = (struct read_window){.next_offset = r->offset, .ahead_offset = r->offset, .has_begun = true};
    }
    count_read(w, r->offset, r->length);
    borrow(w, a);
    if (w->is_from_start && w->next_offset >= r->file_bytes)
        end_file(w, a, r);
    return continues;
}

void read_window_note_wait(struct read_window *w, uint64_t ms)
{
    if (ms >= READ_SLOW_MS)
        w->slow_ms += ms;
}

/* ---- reading ahead ---- */

/* A step is at least as long as a read, which would otherwise take two requests. */
uint32_t read_window_step(const struct read_window *w, uint64_t window_bytes)
{
    int64_t spare_bytes = w->credit_bytes - earned_by((uint64_t)KERNEL_READS_AHEAD * w->longest_bytes);
    uint64_t ahead_bytes = w->ahead_offset - w->next_offset;

    if (w->sequential_bytes < SEQUENTIAL_BYTES_MIN || spare_bytes <= 0 || ahead_bytes >= window_bytes)
        return 0;
    uint64_t bytes = max_u64((ahead_bytes + (uint64_t)spare_bytes) / 2, w->longest_bytes);

    bytes = min_u64(bytes, min_u64(window_bytes, STEP_BYTES_MAX));
    bytes = max_u64(bytes - bytes % STEP_BYTES_MIN, STEP_BYTES_MIN);
    return bytes <= (uint64_t)spare_bytes ? (uint32_t)bytes : 0;
}

void read_window_advance(struct read_window *w, uint64_t offset)
{
    CHECK(offset >= w->ahead_offset);
    if (w->spans[0].to != w->ahead_offset) {
        w->spans[1] = w->spans[0];
        w->spans[0].from = w->ahead_offset;
    }
    w->spans[0].to = offset;
    w->credit_bytes -= (int64_t)(offset - w->ahead_offset);
    w->ahead_offset = offset;
}

void read_window_drop(struct read_window *w)
{
    memset(w->spans, 0, sizeof w->spans);
    w->ahead_offset = w->next_offset;
    w->sequential_bytes = 0;
    w->slow_ms = 0;
}
