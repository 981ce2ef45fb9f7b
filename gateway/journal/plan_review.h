/* Decides which snapshots the plans of a journal take and remove now.  It depends only on the root and the time, so a new holder
 * continues where the last one ended.  PLANS.md has the rules.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_PLAN_REVIEW_H
#define DFS_GATEWAY_JOURNAL_PLAN_REVIEW_H

#include "gateway/journal/root.h"
#include "net/text/text_buffer.h"

/* The journal as a whole, with the id 0, or a subvolume. */
struct plan_scope {
    uint64_t id;
    bool is_paused;   /* it is in the trash, or cannot be read */
    bool lacks_space; /* its plan may give up snapshots */
};

struct plan_review {
    /* The caller sets these. */
    const struct journal_root *root;
    const struct plan_scope *scopes; /* all that have not been deleted permanently, by ascending id */
    uint32_t scope_count;
    uint64_t now_s;
    uint64_t (*certain_s)(void *arg, uint64_t span_s); /* as cluster_clock_expiry_for_ns(), but in seconds */
    uint32_t drop_count; /* how many snapshots each plan with whenFull=drop gives up for a scope that lacks space */
    /* Gets each JOURNAL_REQUEST_PIN and JOURNAL_REQUEST_UNPIN, and may ignore any, which the next review then repeats.  is_early:
     * the snapshot is given up for space. */
    void (*request)(void *arg, const struct journal_request *request, bool is_early);
    void *arg;

    /* The results. */
    struct plan_summary summary;
    uint64_t ended_scope; /* one whose plan has no subvolume and no snapshot left, or 0 */
};

/* It takes time in proportion to the pins and scopes.  DFS_ENOMEM, before any request. */
int plan_review_run(struct plan_review *r);
/* Appends the names of the snapshots that the root's plans keep, and that may be removed once `plan` replaces the one of its scope:
 * at once, for its first snapshot, or when space is low.  Commas separate them.  DFS_ENOMEM. */
int plan_review_find_losses(const struct journal_root *root, const struct snapshot_plan *plan, uint64_t now_s,
                            struct text_buffer *names);

#endif
