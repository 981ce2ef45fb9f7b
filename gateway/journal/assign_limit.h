/* Bounds what a gateway writes under the ids of one assign.  Any thread. */
#ifndef DFS_GATEWAY_JOURNAL_ASSIGN_LIMIT_H
#define DFS_GATEWAY_JOURNAL_ASSIGN_LIMIT_H

#include <stdint.h>

/* Returns usual_bytes, unless a test whose disks are smaller than that has set DFS_TEST_ASSIGN_MB. */
uint64_t assign_limit_bytes(uint64_t usual_bytes);

#endif
