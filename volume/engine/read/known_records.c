/* Tracks the large records that have been verified and have stayed in the page cache since. */
#include "volume/engine/read/known_records.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/memory.h"

/* Up to this value a mark is a number of blocks; above it, each step doubles the number. An overestimate is harmless: the sweep
 * only checks more blocks than necessary. */
#define EXACT_MAX 200u

static uint8_t mark_of(uint64_t blocks)
{
    uint64_t covered = EXACT_MAX;
    unsigned mark = EXACT_MAX;

    if (blocks <= EXACT_MAX)
        return (uint8_t)blocks;
    for (; covered < blocks && mark < UINT8_MAX; mark++)
        covered *= 2;
    return (uint8_t)mark;
}

static uint64_t blocks_of(uint8_t mark)
{
    return mark <= EXACT_MAX ? mark : (uint64_t)EXACT_MAX << (mark - EXACT_MAX);
}

int known_records_init(struct known_records *k, uint64_t bytes)
{
    k->blocks = bytes / KNOWN_BLOCK_BYTES + 1;
    k->marks = calloc(k->blocks, sizeof *k->marks);
    k->checks = calloc(KNOWN_CHECKS_MAX, sizeof *k->checks);
    atomic_init(&k->longest, 0);
    if (k->marks != NULL && k->checks != NULL)
        return 0;
    known_records_release(k);
    return DFS_ENOMEM;
}

void known_records_release(struct known_records *k)
{
    free((void *)k->marks);
    free(k->checks);
    k->marks = NULL;
    k->checks = NULL;
    k->blocks = 0;
}

void known_records_add(struct known_records *k, uint64_t pos, uint64_t bytes)
{
    uint64_t first = pos / KNOWN_BLOCK_BYTES, last = (pos + bytes - 1) / KNOWN_BLOCK_BYTES;

    if (first >= k->blocks)
        return;
    atomic_raise_u64(&k->longest, last - first + 1);
    atomic_store_explicit(&k->marks[first], mark_of(last - first + 1), memory_order_relaxed);
}

bool known_records_has(const struct known_records *k, uint64_t pos)
{
    uint64_t block = pos / KNOWN_BLOCK_BYTES;

    return block < k->blocks && atomic_load_explicit(&k->marks[block], memory_order_relaxed) != 0;
}

bool known_records_none(const struct known_records *k)
{
    return atomic_load_explicit(&k->longest, memory_order_relaxed) == 0;
}

static void forget_block(const struct known_records *k, uint64_t block)
{
    if (block < k->blocks && atomic_load_explicit(&k->marks[block], memory_order_relaxed) != 0)
        atomic_store_explicit(&k->marks[block], 0, memory_order_relaxed);
}

/* ---- records that are being verified ---- */

/* Returns whether the record has a byte in a page of [pos, pos + n). */
static bool is_about(const struct known_check *c, uint64_t pos, uint64_t n)
{
    uint64_t end = atomic_load(&c->end);

    return end != 0 && atomic_load(&c->pos) < pos + n + memory_page_bytes() && pos < end + memory_page_bytes();
}

static void doubt_checks(const struct known_records *k, uint64_t pos, uint64_t n, const struct known_check *own)
{
    for (struct known_check *c = k->checks; c < k->checks + KNOWN_CHECKS_MAX; c++)
        if (c != own && is_about(c, pos, n))
            atomic_store(&c->doubted, true);
}

struct known_check *known_records_check_begin(struct known_records *k, uint64_t pos, uint64_t bytes)
{
    atomic_raise_u64(&k->longest, bytes / KNOWN_BLOCK_BYTES + 2);
    for (struct known_check *c = k->checks; c < k->checks + KNOWN_CHECKS_MAX; c++) {
        uint64_t nobody = 0;

        if (!atomic_compare_exchange_strong(&c->end, &nobody, 1))
            continue;
        atomic_store(&c->pos, pos);
        atomic_store(&c->doubted, false);
        atomic_store(&c->end, pos + bytes);
        return c;
    }
    return NULL;
}

bool known_records_check_end(struct known_check *c)
{
    bool good = !atomic_load(&c->doubted);

    atomic_store(&c->end, 0);
    return good;
}

/* ---- forgetting ---- */

void known_records_forget(const struct known_records *k, uint64_t pos)
{
    forget_block(k, pos / KNOWN_BLOCK_BYTES);
    doubt_checks(k, pos, 1, NULL);
}

/* Returns the first block of the known record that extends into `first`, or UINT64_MAX. Only the nearest one can. */
static uint64_t reaches_into(const struct known_records *k, uint64_t first)
{
    uint64_t longest = atomic_load_explicit(&k->longest, memory_order_relaxed);

    for (uint64_t back = 1; back < longest && back <= first; back++) {
        uint8_t mark = first - back < k->blocks ? atomic_load_explicit(&k->marks[first - back], memory_order_relaxed) : 0;

        if (mark != 0)
            return blocks_of(mark) > back ? first - back : UINT64_MAX;
    }
    return UINT64_MAX;
}

bool known_records_any(const struct known_records *k, uint64_t pos, uint64_t n)
{
    return known_records_any_other(k, pos, n, NULL);
}

bool known_records_any_other(const struct known_records *k, uint64_t pos, uint64_t n, const struct known_check *own)
{
    uint64_t first = pos / KNOWN_BLOCK_BYTES, last = (pos + n - 1) / KNOWN_BLOCK_BYTES;

    if (n == 0 || known_records_none(k))
        return false;
    for (const struct known_check *c = k->checks; c < k->checks + KNOWN_CHECKS_MAX; c++)
        if (c != own && is_about(c, pos, n))
            return true;
    for (uint64_t block = first; block <= last && block < k->blocks; block++)
        if (atomic_load_explicit(&k->marks[block], memory_order_relaxed) != 0)
            return true;
    return reaches_into(k, first) != UINT64_MAX;
}

void known_records_doubt(const struct known_records *k, uint64_t pos, uint64_t n)
{
    known_records_doubt_others(k, pos, n, NULL);
}

void known_records_doubt_others(const struct known_records *k, uint64_t pos, uint64_t n, const struct known_check *own)
{
    uint64_t first = pos / KNOWN_BLOCK_BYTES, last = (pos + n - 1) / KNOWN_BLOCK_BYTES;

    if (n == 0 || known_records_none(k))
        return;
    doubt_checks(k, pos, n, own);
    forget_block(k, reaches_into(k, first));
    for (uint64_t block = first; block <= last && block < k->blocks; block++)
        forget_block(k, block);
}

static bool blocks_resident(struct disk_residency *r, uint64_t first, uint64_t blocks, uint64_t file_bytes)
{
    uint64_t pos = first * KNOWN_BLOCK_BYTES, n = blocks * KNOWN_BLOCK_BYTES;

    if (pos >= file_bytes)
        return false;
    return disk_resident(r, pos, n < file_bytes - pos ? n : file_bytes - pos);
}

uint64_t known_records_sweep(struct known_records *k, struct disk_residency *r, uint64_t file_bytes, uint64_t *at, uint64_t budget)
{
    uint64_t asked = 0, file_blocks = file_bytes / KNOWN_BLOCK_BYTES + 1;
    uint64_t end = file_blocks < k->blocks ? file_blocks : k->blocks;

    for (; *at < end && asked < budget; (*at)++) {
        uint64_t blocks = blocks_of(atomic_load_explicit(&k->marks[*at], memory_order_relaxed));

        if (blocks == 0)
            continue;
        asked += blocks;
        if (!blocks_resident(r, *at, blocks, file_bytes))
            atomic_store_explicit(&k->marks[*at], 0, memory_order_relaxed);
    }
    if (*at >= end)
        *at = 0;
    return asked;
}

uint64_t known_records_memory_bytes(const struct known_records *k)
{
    return k->blocks * sizeof *k->marks;
}
