/* A sorted table of fixed-size rows, keyed by volume id.  Neighbouring ids share a page, so a row takes little more than its own
 * bytes, and an insertion moves at most one page.  A table is used by one thread. */
#ifndef DFS_NET_CLUSTER_ID_TABLE_H
#define DFS_NET_CLUSTER_ID_TABLE_H

#include <stddef.h>
#include <stdint.h>

/* Zeroed, it is empty.  A row begins with its id, a uint32_t above 0; pointers to rows are good until one is added or removed. */
struct id_table {
    struct id_page *pages;
    uint32_t page_count, count;
    size_t row_bytes;
};

/* NULL when there is none. */
void *id_table_find(const struct id_table *t, uint32_t id);
/* The row with the least id above that one, or NULL. */
void *id_table_next(const struct id_table *t, uint32_t id);
/* Finds the row, or adds one of zeros; NULL without memory. */
void *id_table_get(struct id_table *t, uint32_t id, size_t row_bytes);
/* The row must exist. */
void id_table_remove(struct id_table *t, uint32_t id);
/* It is empty again. */
void id_table_release(struct id_table *t);

#endif
