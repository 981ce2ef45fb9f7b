/* The radix tree.  An entry covers 2^span_bits blocks, and is either the address of a page of smaller entries, or a location that
 * starts a run over all of them.  No page consists of a single run: it is replaced by an entry for that run.  A page stores only
 * the entries that are not empty, so the memory follows what was written and not how it is scattered. */
#include "gateway/nbd/vdisk/block_map.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"

#define ADDRESS_BITS 32u
#define PAGES_PER_RELEASE 256u
#define EMPTY (LOCATION_NONE << 1 | 1) /* the entry of blocks that are not mapped */

struct page {
    uint64_t is_stored[256 / 64]; /* a bit for each index */
    uint32_t count, cap;
    uint64_t entries[]; /* in the order of their indexes */
};

/* The lowest bit tells a run from a page, whose address is even. */
static uint64_t run_entry(uint64_t location)
{
    return location << 1 | 1;
}

static bool is_page(uint64_t entry)
{
    return (entry & 1) == 0;
}

static struct page *page_of(uint64_t entry)
{
    return (struct page *)(uintptr_t)entry;
}

/* The entry that continues a run `blocks` further on. */
static uint64_t continued(uint64_t entry, uint64_t blocks)
{
    return entry > run_entry(LOCATION_ZEROS) ? entry + (blocks << 1) : entry;
}

static uint64_t page_entries(const struct block_map *m)
{
    return UINT64_C(1) << m->page_bits;
}

void block_map_init(struct block_map *m, uint32_t page_bits)
{
    CHECK(page_bits > 0 && page_bits <= 8 && ADDRESS_BITS % page_bits == 0);
    *m = (struct block_map){.root = EMPTY, .page_bits = page_bits};
}

/* ---- pages ---- */

static size_t page_bytes(uint32_t cap)
{
    return sizeof(struct page) + cap * sizeof(uint64_t);
}

static bool is_stored(const struct page *page, uint64_t index)
{
    return (page->is_stored[index / 64] >> index % 64 & 1) != 0;
}

/* Where in `entries` that index is, or would be inserted. */
static uint32_t position_of(const struct block_map *m, const struct page *page, uint64_t index)
{
    if (page->count == page_entries(m))
        return (uint32_t)index;
    int position = __builtin_popcountll(page->is_stored[index / 64] & ((UINT64_C(1) << index % 64) - 1));
    for (uint64_t word = 0; word < index / 64; word++)
        position += __builtin_popcountll(page->is_stored[word]);
    return (uint32_t)position;
}

/* The page may move.  DFS_ENOMEM. */
static int resize_page(struct block_map *m, uint64_t *entry, uint32_t cap)
{
    struct page *page = realloc(page_of(*entry), page_bytes(cap));

    if (page == NULL)
        return DFS_ENOMEM;
    m->bytes = m->bytes - page_bytes(page->cap) + page_bytes(cap);
    page->cap = cap;
    *entry = (uintptr_t)page;
    return 0;
}

/* Stores EMPTY at an index that the page lacks.  The page may move.  DFS_ENOMEM. */
static int insert_entry(struct block_map *m, uint64_t *entry, uint64_t index)
{
    struct page *page = page_of(*entry);

    if (page->count == page->cap && resize_page(m, entry, 2 * page->cap) != 0)
        return DFS_ENOMEM;
    page = page_of(*entry);
    ARRAY_INSERT(page->entries, page->count, position_of(m, page, index), EMPTY);
    page->is_stored[index / 64] |= UINT64_C(1) << index % 64;
    return 0;
}

/* The page may move. */
static void remove_entry(struct block_map *m, uint64_t *entry, uint64_t index)
{
    struct page *page = page_of(*entry);

    ARRAY_REMOVE(page->entries, page->count, position_of(m, page, index));
    page->is_stored[index / 64] &= ~(UINT64_C(1) << index % 64);
    if (page->count > 0 && page->count <= page->cap / 4)
        (void)resize_page(m, entry, page->cap / 2);
}

static void free_page(struct block_map *m, uint64_t entry)
{
    m->bytes -= page_bytes(page_of(entry)->cap);
    free(page_of(entry));
}

/* ---- the tree ---- */

/* Frees the pages below an entry and empties it, unless that takes more than *budget pages. */
static void clear(struct block_map *m, uint64_t *entry, uint32_t span_bits, uint64_t *budget)
{
    if (!is_page(*entry))
        return;
    struct page *page = page_of(*entry);
    for (uint32_t i = 0; span_bits > m->page_bits && i < page->count && *budget > 0; i++)
        clear(m, &page->entries[i], span_bits - m->page_bits, budget);
    if (*budget == 0)
        return;
    (*budget)--;
    free_page(m, *entry);
    *entry = EMPTY;
}

bool block_map_release_some(struct block_map *m)
{
    uint64_t budget = PAGES_PER_RELEASE;

    clear(m, &m->root, ADDRESS_BITS, &budget);
    return !is_page(m->root);
}

struct block_run block_map_lookup(const struct block_map *m, uint64_t block, uint64_t max_count)
{
    const struct page *page = NULL;
    uint64_t entry = m->root, index = 0;
    uint32_t span_bits = ADDRESS_BITS, next = 0; /* the position of the first stored entry after `index` */

    DCHECK(max_count > 0 && block >> ADDRESS_BITS == 0);
    while (is_page(entry)) {
        page = page_of(entry);
        span_bits -= m->page_bits;
        index = block >> span_bits & (page_entries(m) - 1);
        next = position_of(m, page, index);
        entry = is_stored(page, index) ? page->entries[next++] : EMPTY;
    }
    uint64_t span = UINT64_C(1) << span_bits;
    uint64_t first = continued(entry, block & (span - 1));
    uint64_t count = span - (block & (span - 1));
    for (index++; page != NULL && index < page_entries(m) && count < max_count; index++) {
        entry = is_stored(page, index) ? page->entries[next++] : EMPTY;
        if (entry != continued(first, count))
            break;
        count += span;
    }
    return (struct block_run){.block = block, .count = min_u64(count, max_count), .location = first >> 1};
}

static int split(struct block_map *m, uint64_t *entry, uint32_t child_bits)
{
    uint32_t count = *entry == EMPTY ? 0 : (uint32_t)page_entries(m);
    uint32_t cap = count > 0 ? count : 2;
    struct page *page = malloc(page_bytes(cap));

    if (page == NULL)
        return DFS_ENOMEM;
    *page = (struct page){.count = count, .cap = cap};
    for (uint64_t i = 0; i < count; i++) {
        page->is_stored[i / 64] |= UINT64_C(1) << i % 64;
        page->entries[i] = continued(*entry, i << child_bits);
    }
    m->bytes += page_bytes(cap);
    *entry = (uintptr_t)page;
    return 0;
}

/* `changed` is the index of an entry that has just changed.  Its neighbour, in the same cache line, rules out most pages. */
static bool is_single_run(const struct block_map *m, const struct page *page, uint32_t child_bits, uint64_t changed)
{
    const uint64_t *entries = page->entries;

    if (page->count < page_entries(m))
        return page->count == 0;
    if (entries[changed | 1] != continued(entries[changed & ~UINT64_C(1)], UINT64_C(1) << child_bits) || is_page(entries[0]))
        return false;
    for (uint64_t i = page_entries(m) - 1; i > 0; i--)
        if (entries[i] != continued(entries[0], i << child_bits))
            return false;
    return true;
}

/* The run lies within the entry. */
static int assign(struct block_map *m, uint64_t *entry, uint32_t span_bits, struct block_run run)
{
    uint64_t span = UINT64_C(1) << span_bits, budget = UINT64_MAX, index = 0, child_span;
    uint32_t child_bits = span_bits - m->page_bits;
    int rc;

    if (run.count == span) {
        clear(m, entry, span_bits, &budget);
        *entry = run_entry(run.location);
        return 0;
    }
    if (!is_page(*entry)) {
        if (continued(*entry, run.block & (span - 1)) == run_entry(run.location))
            return 0;
        if ((rc = split(m, entry, child_bits)) != 0)
            return rc;
    }
    child_span = span >> m->page_bits;
    while (run.count > 0) {
        struct block_run part = run;

        part.count = min_u64(run.count, child_span - (run.block & (child_span - 1)));
        index = run.block >> child_bits & (page_entries(m) - 1);
        block_run_skip(&run, part.count);
        if (!is_stored(page_of(*entry), index)) {
            if (part.location == LOCATION_NONE)
                continue;
            if ((rc = insert_entry(m, entry, index)) != 0)
                return rc;
        }
        struct page *page = page_of(*entry);
        uint64_t *child = &page->entries[position_of(m, page, index)];
        if ((rc = assign(m, child, child_bits, part)) != 0)
            return rc;
        if (*child == EMPTY)
            remove_entry(m, entry, index);
    }
    const struct page *page = page_of(*entry);
    if (is_single_run(m, page, child_bits, index)) {
        uint64_t whole = page->count > 0 ? page->entries[0] : EMPTY;

        free_page(m, *entry);
        *entry = whole;
    }
    return 0;
}

int block_map_assign(struct block_map *m, struct block_run run)
{
    CHECK(run.count > 0 && run.block + run.count <= UINT64_C(1) << ADDRESS_BITS);
    return assign(m, &m->root, ADDRESS_BITS, run);
}
