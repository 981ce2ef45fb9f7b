/* Finds the fullest subvolumes of a file system, which its holder reports to the masters for the status. */
#ifndef DFS_GATEWAY_FS_STORE_SUBVOLUME_SURVEY_H
#define DFS_GATEWAY_FS_STORE_SUBVOLUME_SURVEY_H

#include "gateway/fs/store/txn.h"

/* Schedules a survey, because the transaction changes a subvolume.  Its counters are loaded. */
void fs_subvolume_survey_wake(const struct fs_txn *t);
/* A job of the sweep: fills in step->sums, which is a struct fullest_subvolumes. */
int fs_subvolume_survey(struct fs_txn *t, struct sweep_step *step);

/* These pass sizes to the gateway's metrics: those of a survey that has ended, and that in h->report. */
void fs_sizes_publish_subvolumes(const struct fs_holder *h);
void fs_sizes_publish_system(const struct fs_holder *h);
/* Takes all of them out again. */
void fs_sizes_drop(const struct fs_holder *h);

#endif
