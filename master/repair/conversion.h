/* Converts existing volumes to the replication and the disk type that their collection's policy names (DESIGN.md).
 *
 * What is left to do follows from the committed policy and the replicas alone, so a new leader simply continues.  Runs on the
 * master's loop. */
#ifndef DFS_MASTER_REPAIR_CONVERSION_H
#define DFS_MASTER_REPAIR_CONVERSION_H

#include "master/repair/planner.h"

/* Stores the disk type that the volume's policy names.  Returns false if it names none, or one that no server has reported. */
bool conversion_disk_type(const struct repair *r, const struct condition *condition, uint8_t *out);
/* The next stage of the volume's conversion.  `p` is its policy, or NULL.  Pure. */
enum converting conversion_stage(const struct collection_policy *p, const struct disk_types *types,
                                 const struct condition *condition);
/* Stores a copy of v that is judged by the policy instead of the volume's own settings.  Pure. */
void conversion_aim(const struct collection_policy *p, const struct disk_types *types, const struct condition *condition,
                    struct condition *out);
/* Stores a copy of v in which the members on the wrong disk type are retired first.  While a conversion waits, the planner would
 * otherwise retire a replica that it has just made, and make it again.  Pure. */
void conversion_mark_leaving(const struct condition *condition, const struct condition *aim, struct condition *out);

/* Decides whether the volume is converted in this round, and counts it.  Call it after item->traits and item->urgency are set,
 * which it adjusts. */
void conversion_count(struct repair *r, struct work_item *item, const struct condition *condition);
/* Replaces step_take() for a volume with item->converting. */
unsigned conversion_step(struct repair *r, struct work_item *item, const struct condition *condition);

#endif
