/* Tells the snapshot plans of a file system (gateway/journal/PLANS.md) which subvolumes it has, and which of them lack space. */
#ifndef DFS_GATEWAY_FS_STORE_PLAN_SCOPES_H
#define DFS_GATEWAY_FS_STORE_PLAN_SCOPES_H

#include "gateway/fs/store/txn.h"

/* Passes on whether space is short, and wakes FS_JOB_PLANS if the plans wait for it.  Call it about once a second. */
void fs_plan_scopes_poll(const struct fs_txn *t);
/* A job of the sweep: lists the scopes in the holder. */
int fs_plan_scopes_sweep(struct fs_txn *t, struct sweep_step *step);
/* Gives the list to the plans, after that job's last step. */
void fs_plan_scopes_publish(struct fs_holder *h, const struct sweep_step *step);

#endif
