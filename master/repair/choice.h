/* Which replicas of a volume stay, and where the next one goes.  The placement decides (topology/placement.h); this says in which
 * order it is offered the servers.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_CHOICE_H
#define DFS_MASTER_REPAIR_CHOICE_H

#include "master/repair/planner.h"

struct choice {
    const struct condition *volume;
    const struct work_item *work_item;
    const struct data_node *without; /* as if it were being drained; may be NULL */
    bool with_backfills;             /* as if they were full */
    bool by_volume_copy;             /* the target may be legacy, and must have no files of the volume */
    bool any_disk_type;              /* the target need not have the volume's disk type */
};

/* The best placement among the members that are there and are not being drained. */
struct placement choice_keep(const struct choice *c);
/* A server with which that gets safer, or NULL.  *goal is the best placement that servers with room allow.  Other disk types count
 * only when the volume's own leaves it under-replicated, and no client has asked for that one. */
struct data_node *choice_target(struct repair *r, const struct choice *c, struct placement *goal);
/* The disk type for a new replica on a chosen server: the volume's if there is room on it, else DISK_TYPE_ANY. */
uint8_t choice_disk_type(const struct condition *v, const struct repair_node *d);
/* Whether the server, which may be busy, could take a replica of the volume. */
bool choice_allows(const struct choice *c, const struct repair_node *d);
/* The sentence on what is missing, when `goal` has too few replicas. */
void choice_say_missing(const struct repair *r, const struct choice *c, const struct placement *goal, const struct reporter *s);

#endif
