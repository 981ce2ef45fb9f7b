/* The jobs of the sweep that summarize a partition's buckets for the status.  Their only change is that of
 * binding_date_settings(). */
#ifndef DFS_GATEWAY_S3_STORE_TOTALS_H
#define DFS_GATEWAY_S3_STORE_TOTALS_H

#include "gateway/s3/store/sweep.h"

/* Adds to the totals and the largest buckets of step->sums. */
int totals_step(struct s3_txn *t, struct sweep_step *step);
/* Adds to its invalid policies. */
int policies_step(struct s3_txn *t, struct sweep_step *step);

#endif
