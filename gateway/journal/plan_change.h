/* Sets or removes a snapshot plan of any journal, after checking that it fits.  An unchanged plan writes nothing.
 * One loop, that of the client. */
#ifndef DFS_GATEWAY_JOURNAL_PLAN_CHANGE_H
#define DFS_GATEWAY_JOURNAL_PLAN_CHANGE_H

#include "gateway/journal/pin_change.h"
#include "gateway/journal/root_ops.h"
#include "net/text/text_buffer.h"

/* The caller owns it, zeroes it, sets the first five fields, and releases `losses`. */
struct plan_change {
    char journal[JOURNAL_NAME_MAX];
    struct snapshot_plan plan;
    uint64_t subvolumes; /* how many the file system has */
    bool is_confirmed;   /* it may remove snapshots */
    bool is_declared;    /* nobody watches, so it needs that also to lower a number, or to end the stored plan */

    bool has_changed;
    struct text_buffer losses; /* as plan_review_find_losses() lists them */
    bool needs_confirmation;   /* it has failed only for lack of `is_confirmed` */
    struct snapshot_plan each; /* the stored plan for each subvolume */
    char error[JOURNAL_ERROR_MAX];

    /* private */
    const struct journal_client *client;
    struct sync_wait *outcome;
    struct root_read read;
    struct pin_change change;
};

/* Waits (net/sys/await.h).  DFS_EDENIED: it would cost snapshots without a confirmation.  DFS_ETOOBIG: it does not fit the limits.
 * Those of root_read and pin_change. */
[[nodiscard]] int plan_change_await(const struct journal_client *client, struct plan_change *p);

#endif
