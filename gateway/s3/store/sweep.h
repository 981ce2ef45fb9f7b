/* The background work of a partition's holder. */
#ifndef DFS_GATEWAY_S3_STORE_SWEEP_H
#define DFS_GATEWAY_S3_STORE_SWEEP_H

#include "gateway/s3/store/txn.h"

/* Sets h->sweep.  DFS_ENOMEM. */
int sweep_start(struct s3_holder *h);
/* Starts no further transaction. */
void sweep_stop(struct s3_holder *h);
/* After all transactions have ended. */
void sweep_free(struct s3_holder *h);
/* See map_events.report(). */
void sweep_report(struct s3_holder *h, struct journal_report *report);
/* Keeps the sweep away from a body for the next 15 minutes.  A transaction may call it, because a repetition does no harm. */
void sweep_note_read(struct s3_holder *h, uint64_t bucket, uint64_t body);

#endif
