/* Sets or removes a snapshot plan of any journal, after checking that it fits and that every running node knows plans.  An
 * unchanged plan writes nothing.  One loop, that of the client. */
#ifndef DFS_GATEWAY_JOURNAL_PLAN_CHANGE_H
#define DFS_GATEWAY_JOURNAL_PLAN_CHANGE_H

#include "gateway/journal/pin_change.h"
#include "gateway/journal/repeated_call.h"
#include "gateway/journal/root_ops.h"

/* The caller owns it, zeroes it, sets the fields down to done(), and keeps it until done(). */
struct plan_change {
    char journal[JOURNAL_NAME_MAX];
    struct snapshot_plan plan;
    uint64_t subvolumes; /* how many the file system has */
    bool may_shorten;    /* or end the stored plan */
    void *arg;
    /* Once, never inside the start.  DFS_EDENIED: it would cost snapshots without a confirmation.  DFS_ETOOBIG: it does not fit
     * the limits.  DFS_EUNSUPPORTED: a node is too old.  Those of root_read and pin_change. */
    void (*done)(struct plan_change *p, int rc);

    bool has_changed, has_shortened;
    bool needs_confirmation;   /* it has failed only for lack of `may_shorten` */
    struct snapshot_plan each; /* the stored plan for each subvolume */
    char error[JOURNAL_ERROR_MAX];

    /* private */
    const struct journal_client *client;
    uint64_t started_ms;
    struct root_read read;
    struct repeated_call call;
    struct pin_change change;
};

/* Returns 0 if done() will be called; DFS_ENOMEM, DFS_EINVAL. */
int plan_change_start(const struct journal_client *client, struct plan_change *p);
/* Ends the change without done(); it may still take effect.  Does nothing if it is not running. */
void plan_change_cancel(struct plan_change *p);
/* The waiting form (net/sys/await.h).  It sets `arg` and done(). */
int plan_change_await(const struct journal_client *client, struct plan_change *p);

#endif
