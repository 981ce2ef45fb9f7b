/* Sorts index entries by key in little memory: sorted runs go to a temporary file, and are then merged.
 *
 * The calls block, and return DFS_ENOMEM or the errors of net/sys/disk.h.  One thread at a time. */
#ifndef DFS_VOLUME_ENCODING_ROW_SORT_H
#define DFS_VOLUME_ENCODING_ROW_SORT_H

#include "needle/idx.h"

struct row_sort;

typedef int row_fn(void *arg, const struct idx_row *row);

/* It holds up to run_length entries in memory while they are added, and then SPOOL_WINDOW_BYTES for each run. */
int row_sort_new(const char *dir, uint32_t run_length, struct row_sort **out);
/* NULL is allowed. */
void row_sort_free(struct row_sort *s);

/* Adds a copy of the entry. */
int row_sort_add(struct row_sort *s, const struct idx_row *row);
/* Calls fn for the entries in ascending order of their keys.  Of several with one key, it passes only that with the greatest
 * offset.  A nonzero result of fn stops the iteration and is returned.  Call it once, after the last row_sort_add(). */
int row_sort_each(struct row_sort *s, row_fn *fn, void *arg);

#endif
