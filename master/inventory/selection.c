/* A sorted array of bounded length. */
#include "master/inventory/selection.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/order.h"

struct search {
    const struct selection *selection;
    const void *key;
};

static int is_below(const void *search, const void *row)
{
    const struct search *q = search;

    return q->selection->order(*(void *const *)row, q->key) < 0;
}

/* Returns the index of the first row whose key is not below that one. */
static uint32_t position(const struct selection *s, const void *key)
{
    if (s->count > 0 && s->order(s->rows[s->count - 1], key) < 0) /* the usual case in a long list */
        return s->count;
    return (uint32_t)lower_bound(&(struct search){s, key}, s->rows, s->count, sizeof *s->rows, is_below);
}

void *selection_get(struct selection *s, const void *key, size_t key_bytes)
{
    uint32_t at = position(s, key);
    void *row;

    if (at < s->count && s->order(s->rows[at], key) == 0)
        return s->rows[at];
    s->has_more |= s->count == s->limit;
    if (at == s->limit)
        return NULL;
    if (s->rows == NULL)
        s->rows = calloc(s->limit, sizeof *s->rows);
    row = s->rows == NULL ? NULL : s->count == s->limit ? s->rows[--s->count] : malloc(s->row_bytes);
    if (row == NULL) {
        s->failed = true;
        return NULL;
    }
    memset(row, 0, s->row_bytes);
    memcpy(row, key, key_bytes);
    ARRAY_INSERT(s->rows, s->count, at, row);
    return row;
}

void selection_clear(struct selection *s)
{
    while (s->count > 0)
        free(s->rows[--s->count]);
    free(s->rows);
    s->rows = NULL;
    s->has_more = s->failed = false;
}
