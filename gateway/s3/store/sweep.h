/* The background work of a partition's holder: closing silent grants, working off the garbage queue, applying lifecycle rules,
 * adding up the buckets' counters, and validating their policies.  gateway/service/sweep.h schedules it. */
#ifndef DFS_GATEWAY_S3_STORE_SWEEP_H
#define DFS_GATEWAY_S3_STORE_SWEEP_H

#include "gateway/s3/store/txn.h"
#include "gateway/service/sweep.h"

enum sweep_job { SWEEP_GRANTS, SWEEP_GARBAGE, SWEEP_LIFECYCLE, SWEEP_TOTALS, SWEEP_POLICIES, SWEEP_JOBS };

struct sweep_job_type {
    const char *name; /* it follows "cannot" in a message */
    int (*step)(struct s3_txn *t, struct sweep_step *step); /* step->sums is a struct s3_sums, unless it says otherwise */
};

/* Sets h->sweep.  The types are borrowed.  DFS_ENOMEM. */
int s3_sweep_start(struct s3_holder *h, const struct sweep_job_type types[SWEEP_JOBS]);
/* Reports the totals, and a garbage queue that is more than an hour behind; see map_events.report().  Each report is answered with
 * the free space, so this also wakes the sweep of the trash while that is short. */
void sweep_report(struct s3_holder *h, struct journal_report *report);

/* Like sweep_wake(), after the counters of a bucket have changed, and after a bucket itself has. */
void sweep_note_totals(struct s3_holder *h);
void sweep_note_settings(struct s3_holder *h);

#endif
