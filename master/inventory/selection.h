/* A selection keeps the rows with the least keys among any number that it is offered in any order.  It cuts a sorted page out of
 * an unsorted table.  A key that is kept in the end was kept since it was first offered, so its row may accumulate sums.
 * One thread at a time. */
#ifndef DFS_MASTER_INVENTORY_SELECTION_H
#define DFS_MASTER_INVENTORY_SELECTION_H

#include <stddef.h>
#include <stdint.h>

/* To initialize it, set the first three fields and zero the rest. */
struct selection {
    int (*order)(const void *a, const void *b); /* compares two keys; a row begins with its key */
    size_t row_bytes;
    uint32_t limit;
    uint32_t count;
    void **rows;  /* in ascending order */
    bool has_more; /* a row was left out because of the limit */
    bool failed;   /* a row was left out for lack of memory */
};

/* Returns the row with that key.  A new row is zeroed except for the key_bytes that are copied.  Returns NULL if the row is left
 * out.  The row is valid until the next call. */
void *selection_get(struct selection *s, const void *key, size_t key_bytes);
/* Frees the rows.  The selection is empty again. */
void selection_clear(struct selection *s);

#endif
