/* An index is in the order of the writes.  Keys are assigned in ascending order and written soon afterwards, so it is nearly sorted
 * by key.  A binary search therefore ends near the entry, and the search goes outwards from there.  Only its cost depends on that
 * order: at worst it reads every page. */
#include "volume/backup/lazy_index.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"

#define PAGE_ROWS 256u

struct index_page {
    bool is_read;
    uint64_t highest_key; /* of the entries that delete nothing; 0 if there are none */
};

struct index_slot {
    struct idx_row row;
    uint64_t number; /* of the entry in the file, from 1 on; 0: the slot is free */
};

static uint64_t page_count(const struct lazy_index *x)
{
    return (x->rows + PAGE_ROWS - 1) / PAGE_ROWS;
}

/* The slot that has the key, or the free one that would. */
static struct index_slot *slot_of(const struct lazy_index *x, uint64_t key)
{
    size_t i = (size_t)((key * UINT64_C(0x9e3779b97f4a7c15)) >> 32) % x->slot_count;

    while (x->slots[i].number != 0 && x->slots[i].row.key != key)
        i = (i + 1) % x->slot_count;
    return &x->slots[i];
}

static int reserve_page(struct lazy_index *x)
{
    struct index_slot *old = x->slots;
    size_t old_count = x->slot_count;

    if (x->pages == NULL)
        x->pages = calloc(page_count(x) + 1, sizeof *x->pages);
    if (x->pages == NULL)
        return DFS_ENOMEM;
    if (x->used_slots + PAGE_ROWS <= old_count / 4 * 3)
        return 0;
    size_t count = 2 * max_u64(old_count, PAGE_ROWS);
    struct index_slot *slots = calloc(count, sizeof *slots);
    if (slots == NULL)
        return DFS_ENOMEM;
    x->slots = slots;
    x->slot_count = count;
    for (size_t i = 0; i < old_count; i++)
        if (old[i].number != 0)
            *slot_of(x, old[i].row.key) = old[i];
    free(old);
    return 0;
}

static int read_page(struct lazy_index *x, int fd, uint64_t page)
{
    uint8_t bytes[PAGE_ROWS * IDX_ROW_BYTES_MAX];
    size_t row_bytes = idx_row_bytes(x->offset_width);
    uint64_t first = page * PAGE_ROWS;
    size_t count = min_u64(x->rows - first, PAGE_ROWS);
    int rc = reserve_page(x);

    if (rc != 0 || x->pages[page].is_read)
        return rc;
    rc = disk_read(fd, bytes, count * row_bytes, first * row_bytes, NULL);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < count; i++) {
        struct index_slot entry = {.number = first + i + 1};

        idx_row_decode(x->offset_width, bytes + i * row_bytes, &entry.row);
        struct index_slot *slot = slot_of(x, entry.row.key);
        if (slot->number == 0)
            x->used_slots++;
        if (slot->number < entry.number)
            *slot = entry;
        if (!idx_row_deletes(&entry.row))
            x->pages[page].highest_key = max_u64(x->pages[page].highest_key, entry.row.key);
    }
    x->pages[page].is_read = true;
    return 0;
}

static bool has_key(const struct lazy_index *x, uint64_t key)
{
    return slot_of(x, key)->number != 0;
}

static bool is_live(const struct index_slot *slot)
{
    return slot->number != 0 && !idx_row_deletes(&slot->row);
}

static int take_entry(const struct lazy_index *x, uint64_t key, struct idx_row *out)
{
    const struct index_slot *slot = slot_of(x, key);

    if (!is_live(slot))
        return DFS_ENOTFOUND;
    *out = slot->row;
    return 0;
}

/* Moves *page past a run of pages with only deletions, but not beyond `end`. */
static int skip_deletions(struct lazy_index *x, int fd, uint64_t *page, uint64_t end)
{
    uint64_t step = 0;

    while (*page < end) {
        uint64_t probe = *page + min_u64(step, (end - *page) / 2);
        int rc = read_page(x, fd, probe);

        if (rc != 0)
            return rc;
        if (x->pages[probe].highest_key == 0)
            *page = probe + 1;
        else
            end = probe;
        step = min_u64(2 * step + 1, end);
    }
    return 0;
}

/* The page that would have the key if the index were sorted. */
static int bisect(struct lazy_index *x, int fd, uint64_t key, uint64_t *out)
{
    uint64_t low = 0, high = page_count(x);

    while (low < high && !has_key(x, key)) {
        uint64_t middle = low + (high - low) / 2;
        uint64_t page = middle;
        int rc = skip_deletions(x, fd, &page, high);

        if (rc != 0)
            return rc;
        if (page < high && x->pages[page].highest_key < key)
            low = page + 1;
        else
            high = middle;
    }
    *out = low;
    return 0;
}

int lazy_index_find_any(struct lazy_index *x, int fd, uint64_t key, struct idx_row *out)
{
    uint64_t start = 0;
    int rc = reserve_page(x);

    if (rc == 0)
        rc = bisect(x, fd, key, &start);
    for (uint64_t distance = 0; rc == 0 && distance < page_count(x) && !has_key(x, key); distance++) {
        if (start + distance < page_count(x))
            rc = read_page(x, fd, start + distance);
        if (rc == 0 && distance < start)
            rc = read_page(x, fd, start - distance - 1);
    }
    if (rc != 0)
        return rc;
    return take_entry(x, key, out);
}

int lazy_index_find_last(struct lazy_index *x, int fd, uint64_t key, struct idx_row *out)
{
    int rc = reserve_page(x);

    if (rc != 0)
        return rc;
    for (; x->tail_pages < page_count(x); x->tail_pages++) {
        uint64_t tail_start = page_count(x) - x->tail_pages;

        if (slot_of(x, key)->number > tail_start * PAGE_ROWS)
            break;
        rc = read_page(x, fd, tail_start - 1);
        if (rc != 0)
            return rc;
    }
    return take_entry(x, key, out);
}

static int order_by_offset(const void *a, const void *b)
{
    const struct idx_row *x = a, *y = b;

    return order_by_u64(&x->offset.units8, &y->offset.units8);
}

int lazy_index_list(struct lazy_index *x, int fd, struct idx_row **out, size_t *count)
{
    for (uint64_t page = 0; page < page_count(x); page++) {
        int rc = read_page(x, fd, page);

        if (rc != 0)
            return rc;
    }
    struct idx_row *rows = calloc(x->used_slots + 1, sizeof *rows);
    if (rows == NULL)
        return DFS_ENOMEM;
    size_t n = 0;
    for (size_t i = 0; i < x->slot_count; i++)
        if (is_live(&x->slots[i]) && x->slots[i].row.key != 0) /* 0 is the key of fillers */
            rows[n++] = x->slots[i].row;
    qsort(rows, n, sizeof *rows, order_by_offset);
    *out = rows;
    *count = n;
    return 0;
}

void lazy_index_release(struct lazy_index *x)
{
    free(x->pages);
    free(x->slots);
    *x = (struct lazy_index){0};
}
