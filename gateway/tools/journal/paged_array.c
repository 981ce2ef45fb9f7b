/* Keeps an array in a direct-mapped cache of pages in front of a temporary file, and sorts it by merging sorted runs. */
#include "gateway/tools/journal/paged_array.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"
#include "net/sys/file_system.h"

#define PAGE_BYTES         4096u
#define SAMPLES_MAX        (1u << 18)
#define ALL_PAGES          UINT32_MAX /* as cache_pages */
/* Of each run, while the runs are merged. */
#define MERGE_BUFFER_BYTES (32u << 10)

struct paged_slot {
    uint64_t number;
    char *data; /* NULL: the slot is unused */
    bool is_dirty;
};

static int order_by_key(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    for (unsigned i = 0; i < PAGED_KEY_WORDS; i++)
        if (x[i] != y[i])
            return x[i] < y[i] ? -1 : 1;
    return 0;
}

static int fail(struct paged_array *a, int rc)
{
    if (a->rc == 0)
        a->rc = rc;
    return a->rc;
}

/* ---- pages ---- */

static uint64_t page_count(const struct paged_array *a)
{
    return (a->count + a->page_entries - 1) / a->page_entries;
}

/* A file in memory would save none.  In a container, the working directory is often the only disk that can be written. */
static int open_file(int *fd)
{
    const char *const directories[] = {getenv("TMPDIR"), "/var/tmp", "."};

    for (size_t i = 0; i < ARRAY_LEN(directories); i++) {
        if (directories[i] == NULL || directories[i][0] == '\0')
            continue;
        int error = disk_open_unnamed(directories[i], fd);

        if (error == 0 && !file_system_is_memory(*fd))
            return 0;
        if (error == 0)
            disk_close(fd);
    }
    return DFS_ENOSPC;
}

static int write_back(struct paged_array *a, const struct paged_slot *slot)
{
    if (!a->has_file) {
        int rc = open_file(&a->fd);

        if (rc != 0)
            return rc;
        a->has_file = true;
    }
    return disk_write(a->fd, slot->data, PAGE_BYTES, slot->number * PAGE_BYTES);
}

/* Gives each page a slot of its own, so that none has to be written again. */
static int stop_evicting(struct paged_array *a)
{
    size_t count = page_count(a) + 1;
    struct paged_slot *slots = calloc(count, sizeof *slots);

    if (slots == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < a->slot_count; i++)
        if (a->slots[i].data != NULL)
            slots[a->slots[i].number] = a->slots[i];
    free(a->slots);
    a->slots = slots;
    a->slot_count = a->slot_cap = count;
    a->cache_pages = ALL_PAGES;
    return 0;
}

/* Returns the slot of that page, which has either the page or nothing that must be kept.  NULL: out of memory. */
static struct paged_slot *claim_slot(struct paged_array *a, uint64_t number)
{
    size_t at = number % a->cache_pages;

    if (at == a->slot_count) {
        if (!ARRAY_RESERVE(a->slots, a->slot_cap, at + 1))
            return NULL;
        a->slots[a->slot_count++] = (struct paged_slot){0};
    }
    struct paged_slot *slot = &a->slots[at];

    if (slot->number == number || !slot->is_dirty || write_back(a, slot) == 0)
        return slot;
    return stop_evicting(a) == 0 ? &a->slots[number] : NULL;
}

static int load_page(struct paged_array *a, uint64_t number, struct paged_slot **out)
{
    struct paged_slot *slot = claim_slot(a, number);

    if (slot == NULL)
        return DFS_ENOMEM;
    *out = slot;
    if (slot->data != NULL && slot->number == number)
        return 0;
    if (slot->data == NULL)
        slot->data = calloc(1, PAGE_BYTES);
    if (slot->data == NULL)
        return DFS_ENOMEM;
    slot->number = number;
    slot->is_dirty = false;
    return number < page_count(a) ? disk_read(a->fd, slot->data, PAGE_BYTES, number * PAGE_BYTES, NULL) : 0;
}

static void *entry_at(struct paged_array *a, uint64_t index, bool changes)
{
    struct paged_slot *slot = NULL;

    if (a->rc != 0 || fail(a, load_page(a, index / a->page_entries, &slot)) != 0 || slot == NULL)
        return memset(a->zeros, 0, sizeof a->zeros);
    slot->is_dirty |= changes;
    return slot->data + index % a->page_entries * a->entry_bytes;
}

const void *paged_array_get(struct paged_array *a, uint64_t index)
{
    CHECK(index < a->count);
    return entry_at(a, index, false);
}

void *paged_array_edit(struct paged_array *a, uint64_t index)
{
    CHECK(index < a->count);
    return entry_at(a, index, true);
}

void paged_array_release(struct paged_array *a)
{
    for (size_t i = 0; i < a->slot_count; i++)
        free(a->slots[i].data);
    free(a->slots);
    free(a->samples);
    if (a->has_file)
        disk_close(&a->fd);
    *a = (struct paged_array){0};
}

/* ---- appending and searching ---- */

static void set_layout(struct paged_array *a, size_t entry_bytes)
{
    CHECK(entry_bytes >= sizeof(struct paged_key) && entry_bytes <= PAGED_ENTRY_BYTES_MAX && entry_bytes % sizeof(uint64_t) == 0);
    a->entry_bytes = (uint32_t)entry_bytes;
    a->page_entries = PAGE_BYTES / a->entry_bytes;
    a->sample_stride = a->page_entries;
    if (a->cache_pages == 0)
        a->cache_pages = PAGED_CACHE_BYTES / PAGE_BYTES;
}

static int add_sample(struct paged_array *a, struct paged_key key)
{
    if (a->sample_count == SAMPLES_MAX) {
        a->sample_count /= 2;
        a->sample_stride *= 2;
        for (size_t i = 0; i < a->sample_count; i++)
            a->samples[i] = a->samples[2 * i];
    }
    if (!ARRAY_RESERVE(a->samples, a->sample_cap, a->sample_count + 1))
        return DFS_ENOMEM;
    a->samples[a->sample_count++] = key;
    return 0;
}

int paged_array_append(struct paged_array *a, const void *entry, size_t entry_bytes)
{
    struct paged_key key;

    if (a->entry_bytes == 0)
        set_layout(a, entry_bytes);
    CHECK(entry_bytes == a->entry_bytes);
    memcpy(&key, entry, sizeof key);
    memcpy(entry_at(a, a->count, true), entry, entry_bytes);
    if (a->rc != 0 || (a->count % a->sample_stride == 0 && fail(a, add_sample(a, key)) != 0))
        return a->rc;
    a->is_unsorted |= order_by_key(&key, &a->last_key) < 0;
    a->last_key = key;
    a->count++;
    return 0;
}

uint64_t paged_array_lower_bound(struct paged_array *a, struct paged_key key)
{
    size_t sample = lower_bound(&key, a->samples, a->sample_count, sizeof *a->samples, order_by_key);

    if (sample == 0)
        return 0;
    uint64_t low = (sample - 1) * a->sample_stride, high = min_u64(low + a->sample_stride, a->count);

    while (low < high) {
        uint64_t middle = low + (high - low) / 2;

        if (order_by_key(&key, paged_array_get(a, middle)) > 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint64_t paged_array_find(struct paged_array *a, uint64_t first_word)
{
    uint64_t index = paged_array_lower_bound(a, (struct paged_key){{first_word}});

    if (index == a->count)
        return index;
    const struct paged_key *there = paged_array_get(a, index);

    return there->words[0] == first_word ? index : a->count;
}

/* ---- sorting ---- */

/* A sorted part of the array.  Its entries [next, end) are not in the buffer yet. */
struct run {
    uint64_t next, end;
    char *buffer;
    const char *head, *buffer_end;
};

static void copy_out(struct paged_array *a, uint64_t first, uint64_t count, char *out)
{
    for (uint64_t i = 0; i < count; i++)
        memcpy(out + i * a->entry_bytes, paged_array_get(a, first + i), a->entry_bytes);
}

static int sort_runs(struct paged_array *a, uint64_t run_entries)
{
    char *buffer = malloc(min_u64(run_entries, a->count) * a->entry_bytes);

    if (buffer == NULL)
        return DFS_ENOMEM;
    for (uint64_t first = 0; first < a->count; first += run_entries) {
        uint64_t count = min_u64(run_entries, a->count - first);

        copy_out(a, first, count, buffer);
        qsort(buffer, count, a->entry_bytes, order_by_key);
        for (uint64_t i = 0; i < count; i++)
            memcpy(paged_array_edit(a, first + i), buffer + i * a->entry_bytes, a->entry_bytes);
    }
    free(buffer);
    return a->rc;
}

/* Returns false at the end of the run. */
static bool refill(struct paged_array *a, struct run *run)
{
    uint64_t count = min_u64(MERGE_BUFFER_BYTES / a->entry_bytes, run->end - run->next);

    copy_out(a, run->next, count, run->buffer);
    run->next += count;
    run->head = run->buffer;
    run->buffer_end = run->buffer + count * a->entry_bytes;
    return count > 0;
}

/* In a binary heap with the least head first. */
static void sift_down(struct run *heap, size_t count, size_t at)
{
    for (size_t child = 2 * at + 1; child < count; at = child, child = 2 * at + 1) {
        if (child + 1 < count && order_by_key(heap[child + 1].head, heap[child].head) < 0)
            child++;
        if (order_by_key(heap[child].head, heap[at].head) >= 0)
            return;
        struct run parent = heap[at];

        heap[at] = heap[child];
        heap[child] = parent;
    }
}

static int merge_runs(struct paged_array *a, uint64_t run_entries, struct paged_array *out)
{
    size_t count = (a->count + run_entries - 1) / run_entries;
    struct run *heap = calloc(count, sizeof *heap);
    char *buffers = calloc(count, MERGE_BUFFER_BYTES);
    int rc = heap != NULL && buffers != NULL ? 0 : DFS_ENOMEM;

    for (size_t i = count; rc == 0 && i-- > 0;) {
        heap[i] = (struct run){
            .next = i * run_entries, .end = min_u64((i + 1) * run_entries, a->count), .buffer = buffers + i * MERGE_BUFFER_BYTES};
        (void)refill(a, &heap[i]);
        sift_down(heap, count, i);
    }
    while (rc == 0 && count > 0) {
        rc = paged_array_append(out, heap->head, a->entry_bytes);
        heap->head += a->entry_bytes;
        if (heap->head == heap->buffer_end && !refill(a, heap))
            *heap = heap[--count];
        sift_down(heap, count, 0);
    }
    free(heap);
    free(buffers);
    return rc;
}

int paged_array_sort(struct paged_array *a)
{
    struct paged_array sorted = {.cache_pages = a->cache_pages};
    uint64_t run_entries = min_u64(a->cache_pages, PAGED_CACHE_BYTES / PAGE_BYTES) * a->page_entries;

    if (a->rc != 0 || !a->is_unsorted)
        return a->rc;
    int rc = sort_runs(a, run_entries);

    if (rc == 0)
        rc = merge_runs(a, run_entries, &sorted);
    if (fail(a, rc) != 0) {
        paged_array_release(&sorted);
        return a->rc;
    }
    paged_array_release(a);
    *a = sorted;
    return 0;
}
