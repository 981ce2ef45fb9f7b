/* A sorted array of bounded length. */
#include "master/inventory/selection.h"

#include <stdlib.h>
#include <string.h>

/* Returns the index of the first row whose key is not below that one. */
static uint32_t position(const struct selection *s, const void *key)
{
    uint32_t low = 0, high = s->count;

    if (high > 0 && s->order(s->rows[high - 1], key) < 0) /* the usual case in a long list */
        return high;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (s->order(s->rows[middle], key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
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
    memmove(s->rows + at + 1, s->rows + at, (s->count++ - at) * sizeof *s->rows);
    s->rows[at] = row;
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
