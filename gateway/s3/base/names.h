/* Compares a name with a list of names.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_NAMES_H
#define DFS_GATEWAY_S3_BASE_NAMES_H

#include "needle/bytes.h"

/* A list that ends with NULL, and lives until the end of the block. */
#define NAMES(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Whether the name is in a list that ends with NULL.  Case matters. */
static inline bool is_one_of(struct bytes name, const char *const *names)
{
    while (*names != NULL && !bytes_eq(name, bytes_str(*names)))
        names++;
    return *names != NULL;
}

#endif
