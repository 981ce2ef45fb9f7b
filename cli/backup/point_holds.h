/* Decides which earlier recovery points a new one holds for a journal.  Pure; any thread.
 *
 * The holds of a journal are the results of its checks, oldest first, and each has lost more than the one before.  A journal
 * without holds was found whole in the point itself. */
#ifndef DFS_CLI_BACKUP_POINT_HOLDS_H
#define DFS_CLI_BACKUP_POINT_HOLDS_H

#include "volume/tools/tools.h"

#define JOURNAL_HOLDS_MAX 16u

struct journal_holds {
    struct point_hold v[JOURNAL_HOLDS_MAX];
    uint32_t count;
};

/* The holds that a journal inherits from the point with that number and those holds. */
struct journal_holds journal_holds_inherit(const struct point_holds *holds, uint64_t point, uint64_t journal_id);
/* What the last check has found lost, as pin_check() returns it. */
uint32_t journal_holds_lost(const struct journal_holds *h);
/* Adds the result of a check, and drops the holds of points that are no better. */
void journal_holds_add(struct journal_holds *h, struct point_hold result);
/* Appends them to those of the new point.  DFS_ENOMEM. */
int journal_holds_save(const struct journal_holds *h, struct point_holds *out);

#endif
