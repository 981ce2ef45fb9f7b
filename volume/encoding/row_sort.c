/* An external merge sort of index entries. */
#include "volume/encoding/row_sort.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "volume/encoding/spool.h"

struct row_sort {
    struct spool *runs; /* all but the last have run_length entries */
    uint32_t run_length;
    struct idx_row *rows; /* the run that is being collected */
    size_t count, cap;
};

struct run {
    struct idx_row head;
    uint64_t next, end;
    struct spool_window window;
};

int row_sort_new(const char *dir, uint32_t run_length, struct row_sort **out)
{
    struct row_sort *s = calloc(1, sizeof *s);
    int rc = s == NULL ? DFS_ENOMEM : spool_new(dir, sizeof(struct idx_row), &s->runs);

    if (rc != 0) {
        free(s);
        return rc;
    }
    s->run_length = run_length;
    *out = s;
    return 0;
}

void row_sort_free(struct row_sort *s)
{
    if (s == NULL)
        return;
    spool_free(s->runs);
    free(s->rows);
    free(s);
}

/* By ascending key, and then by descending offset. */
static int order_rows(const void *left, const void *right)
{
    const struct idx_row *a = left, *b = right;

    if (a->key != b->key)
        return a->key < b->key ? -1 : 1;
    return (a->offset.units8 < b->offset.units8) - (a->offset.units8 > b->offset.units8);
}

static int end_run(struct row_sort *s)
{
    int rc = 0;

    if (s->count > 1)
        qsort(s->rows, s->count, sizeof *s->rows, order_rows);
    for (size_t i = 0; i < s->count && rc == 0; i++)
        rc = spool_append(s->runs, &s->rows[i]);
    s->count = 0;
    return rc;
}

int row_sort_add(struct row_sort *s, const struct idx_row *row)
{
    if (!ARRAY_RESERVE(s->rows, s->cap, s->count + 1))
        return DFS_ENOMEM;
    s->rows[s->count++] = *row;
    return s->count == s->run_length ? end_run(s) : 0;
}

/* Restores the order of a min-heap in which only the run at `at` may be too great. */
static void sift_down(struct run **heap, size_t count, size_t at)
{
    for (size_t child = 2 * at + 1; child < count; at = child, child = 2 * at + 1) {
        struct run *parent = heap[at];

        if (child + 1 < count && order_rows(&heap[child + 1]->head, &heap[child]->head) < 0)
            child++;
        if (order_rows(&parent->head, &heap[child]->head) <= 0)
            return;
        heap[at] = heap[child];
        heap[child] = parent;
    }
}

static int advance(const struct row_sort *s, struct run *run)
{
    return spool_get(s->runs, &run->window, run->next++, &run->head);
}

static int merge(const struct row_sort *s, struct run **heap, size_t count, row_fn *fn, void *arg)
{
    uint64_t last_key = 0;
    int rc = 0;

    for (size_t i = count / 2; i-- > 0;)
        sift_down(heap, count, i);
    for (bool first = true; count > 0 && rc == 0; first = false) {
        struct run *least = heap[0];

        if (first || least->head.key != last_key)
            rc = fn(arg, &least->head);
        last_key = least->head.key;
        if (least->next == least->end)
            heap[0] = heap[--count];
        else if (rc == 0)
            rc = advance(s, least);
        sift_down(heap, count, 0);
    }
    return rc;
}

int row_sort_each(struct row_sort *s, row_fn *fn, void *arg)
{
    int rc = end_run(s);
    size_t count = (size_t)((s->runs->count + s->run_length - 1) / s->run_length);
    struct run *runs, **heap;

    free(s->rows);
    s->rows = NULL;
    s->cap = 0;
    if (rc != 0 || count == 0)
        return rc;
    runs = calloc(count, sizeof *runs);
    heap = calloc(count, sizeof *heap);
    if (runs == NULL || heap == NULL)
        rc = DFS_ENOMEM;
    for (size_t i = 0; i < count && rc == 0; i++) {
        runs[i].next = (uint64_t)i * s->run_length;
        runs[i].end = min_u64(runs[i].next + s->run_length, s->runs->count);
        heap[i] = &runs[i];
        rc = advance(s, &runs[i]);
    }
    if (rc == 0)
        rc = merge(s, heap, count, fn, arg);
    free(heap);
    free(runs);
    return rc;
}
