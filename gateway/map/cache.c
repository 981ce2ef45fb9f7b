/* Keeps pages in memory, evicts the least recently used ones, and fetches those that are missing. */
#include "gateway/map/cache.h"

#include <stdlib.h>

#include "gateway/map/map.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/injected.h"
#include "net/sys/log.h"

#define READS_IN_FLIGHT 16u
#define READ_BYTES_MAX (256u << 10) /* of adjacent pages */

struct lsm_read {
    struct lsm_fetcher *fetcher;
    struct journal_read read;
    struct lsm_pages pages;
    LIST_ENTRY(lsm_read) link;
    char buffer[]; /* a single page is read in place instead */
};

/* Lets a test reach the capacity of a map with a few hundred long keys. */
static void shrink_for_test(struct map_cache *cache)
{
    const char *text = INJECTED_SETTING("DFS_TEST_MANIFEST_KB");

    if (text == NULL)
        return;
    cache->manifest_bytes = max_u64(strtoul(text, NULL, 10), 1) << 10;
    cache->sizes.table_bytes = 16u << 10;
    cache->sizes.memtable_bytes = 32u << 10;
    cache->sizes.level1_bytes = 64u << 10;
    cache->sizes.dense_tombstones = 16;
}

int map_cache_new(uint64_t bytes, struct map_cache **out)
{
    struct map_cache *cache = calloc(1, sizeof *cache);

    if (cache == NULL)
        return DFS_ENOMEM;
    cache->capacity = bytes;
    cache->sizes = (struct lsm_sizes){.block_bytes = 16u << 10, .table_bytes = 2u << 20, .memtable_bytes = 3u << 20,
                                      .level1_bytes = 16u << 20, .level_ratio = 10, .gap_tombstones = 32, .dense_tombstones = 2048,
                                      .level_tables = 512, .largest_table_bytes = 24u << 20};
    cache->manifest_bytes = JOURNAL_MANIFEST_MAX / 2;
    shrink_for_test(cache);
    TAILQ_INIT(&cache->idle_data.pages);
    TAILQ_INIT(&cache->idle_metadata.pages);
    *out = cache;
    return 0;
}

void map_cache_free(struct map_cache *cache)
{
    CHECK(cache == NULL || cache->bytes == 0);
    free(cache);
}

uint64_t lsm_cache_room(const struct map_cache *cache)
{
    return cache->capacity - min_u64(cache->capacity, cache->bytes - cache->idle_data.bytes - cache->idle_metadata.bytes);
}

/* ---- pages ---- */

static uint64_t size_of(const struct lsm_page *page)
{
    return sizeof *page + page->part.bytes;
}

static struct lsm_idle_pages *idle_list_of(struct map_cache *cache, const struct lsm_page *page)
{
    return page->slot >= LSM_SLOT_DATA ? &cache->idle_data : &cache->idle_metadata;
}

static void leave_idle_list(struct lsm_idle_pages *idle, struct lsm_page *page)
{
    TAILQ_REMOVE(&idle->pages, page, link);
    idle->bytes -= size_of(page);
}

static void detach(struct lsm_page *page)
{
    struct lsm_table *table = page->table;

    if (table == NULL)
        return;
    page->table = NULL;
    table->pages[page->slot] = NULL;
    if (--table->page_count == 0) {
        free(table->pages);
        table->pages = NULL;
    }
}

static void free_page(struct map_cache *cache, struct lsm_page *page)
{
    detach(page);
    cache->bytes -= size_of(page);
    free(page);
}

/* Filters and indexes serve many more keys than data blocks do, so they may take three quarters of the cache. */
static void evict(struct map_cache *cache)
{
    while (cache->bytes > cache->capacity) {
        bool takes_data = cache->idle_data.bytes > cache->capacity / 4 || cache->idle_metadata.bytes == 0;
        struct lsm_idle_pages *idle = takes_data ? &cache->idle_data : &cache->idle_metadata;
        struct lsm_page *page = TAILQ_FIRST(&idle->pages);

        if (page == NULL)
            return;
        leave_idle_list(idle, page); /* NOLINT(clang-analyzer-unix.Malloc): the page that was freed has left the list */
        free_page(cache, page);
    }
}

/* The new page has one hold. */
static struct lsm_page *new_page(struct map_cache *cache, struct lsm_table *table, uint32_t slot, struct lsm_part part)
{
    struct lsm_page *page = malloc(sizeof *page + part.bytes);

    if (page != NULL && table->pages == NULL)
        table->pages = calloc(LSM_SLOT_DATA + table->blocks, sizeof(struct lsm_page *));
    if (page == NULL || table->pages == NULL) {
        free(page);
        return NULL;
    }
    *page = (struct lsm_page){.table = table, .slot = slot, .holds = 1, .part = part, .rc = DFS_EAGAIN};
    table->pages[slot] = page;
    table->page_count++;
    cache->bytes += size_of(page);
    evict(cache);
    return page;
}

static void drop_hold(struct map_cache *cache, struct lsm_page *page)
{
    if (--page->holds > 0)
        return;
    if (page->rc != 0 || page->table == NULL || page->is_spent) {
        free_page(cache, page);
        return;
    }
    struct lsm_idle_pages *idle = idle_list_of(cache, page);
    TAILQ_INSERT_TAIL(&idle->pages, page, link);
    idle->bytes += size_of(page);
}

static int open_page(struct lsm_page *page)
{
    struct bytes data = bytes_of(page->data, page->part.bytes);

    if (crc32c(0, data.p, data.n) != page->part.crc)
        return DFS_ECORRUPT;
    if (page->slot == LSM_SLOT_INDEX)
        return lsm_index_open(page->table, data, &page->block);
    return page->slot == LSM_SLOT_FILTER ? 0 : lsm_block_open(data, &page->block);
}

void lsm_cache_warm(struct map_cache *cache, struct lsm_table *table, const char *blob)
{
    for (uint32_t slot = 0; slot < LSM_SLOT_DATA; slot++) {
        struct lsm_page *page = new_page(cache, table, slot, slot == LSM_SLOT_FILTER ? table->filter : table->index);

        if (page == NULL)
            return;
        memcpy(page->data, blob + page->part.offset, page->part.bytes);
        page->rc = open_page(page);
        drop_hold(cache, page);
    }
}

void lsm_cache_forget(struct map_cache *cache, struct lsm_table *table)
{
    for (uint32_t slot = 0; table->pages != NULL; slot++) {
        struct lsm_page *page = table->pages[slot];

        if (page != NULL && page->holds > 0) {
            detach(page);
        } else if (page != NULL) {
            leave_idle_list(idle_list_of(cache, page), page);
            free_page(cache, page);
        }
    }
}

/* ---- holds ---- */

void lsm_holds_begin(struct lsm_holds *h, struct lsm_fetcher *f, uint64_t limit_bytes)
{
    CHECK(h->count == 0);
    *h = (struct lsm_holds){.fetcher = f, .v = h->v, .cap = h->cap, .serial = ++f->cache->serial, .limit_bytes = limit_bytes};
}

bool lsm_holds_are_ready(struct lsm_holds *h)
{
    while (h->ready < h->count && h->v[h->ready]->rc != DFS_EAGAIN)
        h->ready++;
    return h->ready == h->count;
}

void lsm_holds_clear(struct lsm_holds *h)
{
    if (h->count == 0)
        return;
    for (uint32_t i = 0; i < h->count; i++)
        drop_hold(h->fetcher->cache, h->v[i]);
    h->count = h->ready = 0;
    h->bytes = 0;
    evict(h->fetcher->cache);
}

void lsm_holds_release(struct lsm_holds *h)
{
    lsm_holds_clear(h);
    free(h->v);
    *h = (struct lsm_holds){0};
}

/* A page goes right behind the one that precedes it in its table, so that they share a read. */
static void enqueue(struct lsm_fetcher *f, struct lsm_page *page)
{
    struct lsm_page *before = page->slot > LSM_SLOT_DATA ? page->table->pages[page->slot - 1] : NULL;

    page->is_queued = true;
    if (before != NULL && before->is_queued)
        TAILQ_INSERT_AFTER(&f->queue, before, page, link);
    else
        TAILQ_INSERT_TAIL(&f->queue, page, link);
}

static int hold(struct lsm_holds *h, struct lsm_table *table, uint32_t slot, struct lsm_part part, struct lsm_page **out)
{
    struct lsm_fetcher *f = h->fetcher;
    struct lsm_page *page = table->pages != NULL ? table->pages[slot] : NULL;

    if (page == NULL && h->bytes >= h->limit_bytes) {
        h->is_at_limit = true;
        return DFS_EAGAIN;
    }
    if (page == NULL || page->serial != h->serial) {
        if (!ARRAY_RESERVE(h->v, h->cap, max_u64(h->count + 1ull, 16)))
            return DFS_ENOMEM;
        if (page == NULL) { /* its first hold is the fetcher's */
            page = new_page(f->cache, table, slot, part);
            if (page == NULL)
                return DFS_ENOMEM;
            enqueue(f, page);
        }
        if (page->holds++ == 0)
            leave_idle_list(idle_list_of(f->cache, page), page);
        page->serial = h->serial;
        h->v[h->count++] = page;
        h->bytes += size_of(page);
    }
    *out = page;
    return page->rc;
}

int lsm_hold_filter(struct lsm_holds *h, struct lsm_table *table, struct lsm_page **out)
{
    return hold(h, table, LSM_SLOT_FILTER, table->filter, out);
}

int lsm_hold_index(struct lsm_holds *h, struct lsm_table *table, struct lsm_page **out)
{
    return hold(h, table, LSM_SLOT_INDEX, table->index, out);
}

int lsm_hold_block(struct lsm_holds *h, const struct lsm_page *index, uint32_t block, struct lsm_page **out)
{
    return hold(h, index->table, LSM_SLOT_DATA + block, lsm_index_part(&index->block, block), out);
}

/* ---- fetching ---- */

static void end_fetch(struct lsm_fetcher *f, struct lsm_pages *from, struct lsm_page *page, int rc)
{
    TAILQ_REMOVE(from, page, link);
    page->is_queued = false;
    page->rc = rc;
    drop_hold(f->cache, page);
}

static void free_read(struct lsm_read *r)
{
    LIST_REMOVE(r, link);
    r->fetcher->read_count--;
    free(r);
}

static void note_damage(const struct lsm_read *r, const struct lsm_page *page, int rc)
{
    char fid[FID_TEXT_MAX];

    if (page->table->is_unreadable && page->table->unreadable_offset == page->part.offset)
        return;
    page->table->is_unreadable = true;
    page->table->unreadable_offset = page->part.offset;
    fid_format(&r->read.fid, fid);
    log_error("cannot read the map's table %s at offset %u from any replica: %s", fid, page->part.offset, dfs_err_text(rc));
}

/* A page that fails is read once more with verification, which finds an intact replica and starts the repair of the other. */
static void on_read(struct journal_read *read, int read_rc)
{
    struct lsm_read *r = CONTAINER_OF(read, struct lsm_read, read);
    struct lsm_fetcher *f = r->fetcher;

    for (struct lsm_page *page = TAILQ_FIRST(&r->pages), *next; page != NULL; page = next) {
        int rc = page->table != NULL ? read_rc : DFS_ESTALE;

        next = TAILQ_NEXT(page, link);
        if (rc == 0 && read->buffer == r->buffer)
            memcpy(page->data, r->buffer + (page->part.offset - read->offset), page->part.bytes);
        if (rc == 0)
            rc = open_page(page);
        if (rc == 0 && page->part.offset == page->table->unreadable_offset)
            page->table->is_unreadable = false;
        if (rc == 0 || page->table == NULL) {
            end_fetch(f, &r->pages, page, rc);
        } else if (page->needs_verify) {
            note_damage(r, page, rc);
            end_fetch(f, &r->pages, page, DFS_ECORRUPT);
        } else {
            page->needs_verify = true;
            TAILQ_REMOVE(&r->pages, page, link);
            enqueue(f, page);
        }
    }
    free_read(r);
    f->fetched(f);
}

/* The bytes of the adjacent pages at the front of the queue. */
static uint32_t span_from(const struct lsm_page *first)
{
    uint32_t bytes = first->part.bytes;

    for (const struct lsm_page *page = TAILQ_NEXT(first, link); page != NULL; page = TAILQ_NEXT(page, link)) {
        if (page->table != first->table || page->part.offset != first->part.offset + bytes ||
            page->needs_verify != first->needs_verify || bytes + page->part.bytes > READ_BYTES_MAX)
            break;
        bytes += page->part.bytes;
    }
    return bytes;
}

static int start_read(struct lsm_fetcher *f, struct lsm_page *first)
{
    uint32_t bytes = span_from(first);
    bool is_single = bytes == first->part.bytes;
    struct lsm_read *r = malloc(sizeof *r + (is_single ? 0 : bytes));

    if (r == NULL)
        return DFS_ENOMEM;
    r->fetcher = f;
    r->read = (struct journal_read){.fid = first->table->needle.fid,
                                    .offset = first->part.offset,
                                    .length = bytes,
                                    .buffer = is_single ? first->data : r->buffer,
                                    .verify = first->needs_verify,
                                    .done = on_read};
    if (journal_read_start(f->client, f->journal, &r->read) != 0) {
        free(r);
        return DFS_ENOMEM;
    }
    TAILQ_INIT(&r->pages);
    while (bytes > 0) {
        struct lsm_page *page = TAILQ_FIRST(&f->queue);

        TAILQ_REMOVE(&f->queue, page, link);
        TAILQ_INSERT_TAIL(&r->pages, page, link);
        page->is_queued = false;
        bytes -= page->part.bytes;
    }
    LIST_INSERT_HEAD(&f->reads, r, link);
    f->read_count++;
    return 0;
}

void lsm_fetcher_step(struct lsm_fetcher *f)
{
    while (f->read_count < READS_IN_FLIGHT && !TAILQ_EMPTY(&f->queue)) {
        struct lsm_page *page = TAILQ_FIRST(&f->queue);
        int rc = page->table != NULL ? start_read(f, page) : DFS_ESTALE;

        if (rc != 0) {
            end_fetch(f, &f->queue, page, rc);
            f->fetched(f);
        }
    }
}

void lsm_fetcher_drain(struct lsm_fetcher *f, int (*fill)(void *arg, struct lsm_page *page), void *arg)
{
    for (struct lsm_page *page = TAILQ_FIRST(&f->queue), *next; page != NULL; page = next) {
        int rc = fill(arg, page);

        next = TAILQ_NEXT(page, link);
        if (rc == 0)
            rc = open_page(page);
        end_fetch(f, &f->queue, page, rc);
    }
}

void lsm_fetcher_stop(struct lsm_fetcher *f)
{
    for (struct lsm_read *r = LIST_FIRST(&f->reads), *next; r != NULL; r = next) {
        next = LIST_NEXT(r, link);
        journal_read_cancel(&r->read);
        TAILQ_CONCAT(&f->queue, &r->pages, link);
        free_read(r);
    }
    for (struct lsm_page *page = TAILQ_FIRST(&f->queue), *next; page != NULL; page = next) {
        next = TAILQ_NEXT(page, link);
        end_fetch(f, &f->queue, page, DFS_ECANCELLED);
    }
}
