/* Keeps a plan from removing a snapshot while a client reads it, by renewing the snapshot's mark in the root (plan_table.h).  One
 * loop, that of the client. */
#ifndef DFS_GATEWAY_JOURNAL_SNAPSHOT_USE_H
#define DFS_GATEWAY_JOURNAL_SNAPSHOT_USE_H

#include "gateway/journal/journal.h"

struct snapshot_use;

/* Sets *out, to NULL if no plan can own a pin of that name.  The client is copied.  With `is_marked` the caller has just sent a
 * JOURNAL_REQUEST_USE itself.  DFS_ENOMEM. */
int snapshot_use_new(const struct journal_client *client, uint64_t journal_id, const char *pin, bool is_marked,
                     struct snapshot_use **out);
/* The mark then ends within PLAN_USE_HOURS.  NULL is allowed. */
void snapshot_use_free(struct snapshot_use *u);

#endif
