/* The snapshot plans in a journal's root, and the marks on those of their snapshots that clients have open.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_PLAN_TABLE_H
#define DFS_GATEWAY_JOURNAL_PLAN_TABLE_H

#include "gateway/journal/snapshot_plan.h"

#define PLAN_WHY_MAX   256u
/* A mark ends when the holder has seen so many hours begin without its renewal.  An outage counts as one. */
#define PLAN_USE_HOURS 3u

struct journal_pins;
struct journal_root;

struct plan_use {
    uint64_t tag; /* of the snapshot */
    uint8_t hours_left;
};

/* Zeroed, it is empty.  Both arrays are in the order of their first member. */
struct plan_table {
    struct snapshot_plan *v; /* summary.count of them */
    struct plan_use *uses;
    uint32_t use_count;
    uint64_t aged_hour; /* the number of the hour in which hours_left were last lowered */
    struct plan_summary summary;
};

/* The plan with exactly that scope, or NULL. */
const struct snapshot_plan *plan_table_find(const struct plan_table *t, uint64_t scope);
/* The plan that takes the snapshots of a scope, or NULL. */
const struct snapshot_plan *plan_table_plan_of(const struct plan_table *t, uint64_t scope);
/* Adds, replaces or, for "none", removes the plan of that scope, and makes a review due.  DFS_ENOMEM. */
int plan_table_set(struct plan_table *t, const struct snapshot_plan *plan, uint64_t now_s);
/* Sets the members of the summary that follow from the plans alone. */
void plan_table_summarize(struct plan_table *t);
/* Frees the arrays, and zeroes the table. */
void plan_table_release(struct plan_table *t);

/* How many snapshots a journal of that kind, or one of its subvolumes, may have before plans take no more.  That leaves a tenth of
 * the limit in pin_scope.h to claims, clones and backups. */
uint32_t plan_limit(enum journal_kind kind, bool is_subvolume);
/* Whether the root has room for the plan in place of the stored one of its scope, beside its other plans and snapshots.  A change
 * that needs no more snapshots always fits.  `subvolumes`: how many the file system has.  Otherwise `why` has a clause. */
bool plan_fits(const struct journal_root *root, const struct snapshot_plan *plan, uint64_t subvolumes, char why[PLAN_WHY_MAX]);

/* The hours for which the snapshot with that tag is still marked, or 0. */
uint32_t plan_table_use_hours(const struct plan_table *t, uint64_t tag);
/* Whether the root's pin with that name is the snapshot of a plan, and lacks a fresh mark. */
bool plan_snapshot_needs_mark(const struct journal_root *root, const char *name);
/* Gives the snapshot a fresh mark.  DFS_ENOMEM. */
int plan_table_mark(struct plan_table *t, uint64_t tag);
/* Lowers the hours of all marks if another hour has begun.  Returns whether a mark has changed. */
bool plan_table_age(struct plan_table *t, uint64_t now_s);

#endif
