/* A two-level sorted array of rows, keyed by volume id. */
#include "net/cluster/id_table.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"

#define PAGE_IDS 256u
#define ROWS_STEP 8u

/* Never empty.  It begins with a key as rows do, so that one search serves both. */
struct id_page {
    uint32_t number; /* id / PAGE_IDS */
    uint32_t count;
    char *rows;
};

static uint32_t key_at(const void *array, size_t bytes, uint32_t at)
{
    uint32_t key;

    memcpy(&key, (const char *)array + at * bytes, sizeof key);
    return key;
}

/* Of the first element whose key is not below that one. */
static uint32_t position(const void *array, size_t bytes, uint32_t count, uint32_t key)
{
    uint32_t guess = count == PAGE_IDS ? key % PAGE_IDS : count > 0 ? key - key_at(array, bytes, 0) : 0;

    if (guess < count && key_at(array, bytes, guess) == key) /* ids are assigned consecutively */
        return guess;
    return lower_bound_u32(array, bytes, count, key);
}

static uint32_t page_position(const struct id_table *t, uint32_t id)
{
    return position(t->pages, sizeof *t->pages, t->page_count, id / PAGE_IDS);
}

static void *row_from(const struct id_table *t, uint32_t id)
{
    for (uint32_t i = page_position(t, id); i < t->page_count; i++) {
        const struct id_page *p = &t->pages[i];
        uint32_t at = position(p->rows, t->row_bytes, p->count, id);

        if (at < p->count)
            return p->rows + at * t->row_bytes;
    }
    return NULL;
}

void *id_table_find(const struct id_table *t, uint32_t id)
{
    void *row = row_from(t, id);

    return row != NULL && key_at(row, 0, 0) == id ? row : NULL;
}

void *id_table_next(const struct id_table *t, uint32_t id)
{
    return id < UINT32_MAX ? row_from(t, id + 1) : NULL;
}

/* Returns the array with a zeroed element inserted at `at`; NULL if out of memory, with the array unchanged. */
static void *insert(void *array, size_t bytes, uint32_t count, uint32_t at, uint32_t key)
{
    char *grown = count % ROWS_STEP == 0 ? reallocarray(array, count + ROWS_STEP, bytes) : array;

    if (grown == NULL)
        return NULL;
    memmove(grown + (at + 1) * bytes, grown + at * bytes, (count - at) * bytes);
    memset(grown + at * bytes, 0, bytes);
    memcpy(grown + at * bytes, &key, sizeof key);
    return grown;
}

static void drop_if_empty(struct id_table *t, struct id_page *p)
{
    if (p->count > 0)
        return;
    free(p->rows);
    ARRAY_REMOVE(t->pages, t->page_count, (size_t)(p - t->pages));
}

static struct id_page *get_page(struct id_table *t, uint32_t id)
{
    uint32_t at = page_position(t, id);

    if (at == t->page_count || t->pages[at].number != id / PAGE_IDS) {
        struct id_page *pages = insert(t->pages, sizeof *pages, t->page_count, at, id / PAGE_IDS);

        if (pages == NULL)
            return NULL;
        t->pages = pages;
        t->page_count++;
    }
    return &t->pages[at];
}

void *id_table_get(struct id_table *t, uint32_t id, size_t row_bytes)
{
    struct id_page *p = get_page(t, id);
    uint32_t at;

    CHECK(id != 0 && (t->count == 0 || t->row_bytes == row_bytes));
    if (p == NULL)
        return NULL;
    t->row_bytes = row_bytes;
    at = position(p->rows, row_bytes, p->count, id);
    if (at == p->count || key_at(p->rows, row_bytes, at) != id) {
        char *rows = insert(p->rows, row_bytes, p->count, at, id);

        if (rows == NULL) {
            drop_if_empty(t, p);
            return NULL;
        }
        p->rows = rows;
        p->count++;
        t->count++;
    }
    return p->rows + at * row_bytes;
}

void id_table_remove(struct id_table *t, uint32_t id)
{
    char *row = id_table_find(t, id);
    struct id_page *p;

    CHECK(row != NULL);
    p = &t->pages[page_position(t, id)];
    p->count--;
    t->count--;
    memmove(row, row + t->row_bytes, (size_t)(p->rows + p->count * t->row_bytes - row));
    drop_if_empty(t, p);
}

void id_table_release(struct id_table *t)
{
    for (uint32_t i = 0; i < t->page_count; i++)
        free(t->pages[i].rows);
    free(t->pages);
    *t = (struct id_table){0};
}
