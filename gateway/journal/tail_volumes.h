/* Finds the volumes that a takeover of a journal would need for its tail.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_TAIL_VOLUMES_H
#define DFS_GATEWAY_JOURNAL_TAIL_VOLUMES_H

#include <stdint.h>

#include "needle/bytes.h"

/* Sets *volumes to the distinct volumes in which a root lists ids for records.  The caller frees it.  It fails like
 * journal_root_decode(). */
int journal_tail_volumes(struct bytes root_needle, uint32_t **volumes, uint32_t *count);

#endif
