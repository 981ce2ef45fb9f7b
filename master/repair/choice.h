/* Chooses which replicas of a volume stay, and where the next one goes.  topology/placement.h makes the decision; this file
 * ranks the servers that it is offered.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_CHOICE_H
#define DFS_MASTER_REPAIR_CHOICE_H

#include "master/repair/planner.h"

struct choice {
    const struct condition *volume;
    const struct work_item *work_item;
    const struct data_node *without; /* as if it were being drained; may be NULL */
    bool with_backfills;             /* counts backfilling members as full ones */
    bool by_volume_copy;             /* the target may be legacy, and must have no files of the volume */
    bool any_disk_type;              /* the target need not have the volume's disk type */
};

/* The best placement among the members that are up and not being drained. */
struct placement choice_keep(const struct choice *c);
/* The same for the retirement of an excess member: the one that an operator has moved leaves, if the others are enough. */
struct placement choice_keep_after_move(const struct choice *c);
/* Whether the placement of a healthy volume is as safe with its replica on `to` as with that on `from`. */
bool choice_move_is_safe(const struct condition *condition, const struct data_node *from, struct data_node *to);
/* Whether a replica that finds no room on the volume's disk type may go to another type. */
bool choice_allows_other_type(const struct condition *condition);
/* A server that makes that placement safer, or NULL.  *goal is the best placement that servers with free space allow.  Other
 * disk types count only if the volume's own type leaves it under-replicated, and no client has asked for that type. */
struct data_node *choice_target(struct repair *r, const struct choice *c, struct placement *goal);
/* The disk type for a new replica on a chosen server: the volume's if there is room on it, else DISK_TYPE_ANY. */
uint8_t choice_disk_type(const struct condition *condition, const struct repair_node *node);
/* Whether the server, which may be busy, could take a replica of the volume. */
bool choice_allows(const struct choice *c, const struct repair_node *node);
/* Whether the creation of a replica has failed there in the last minutes. */
bool choice_has_failed_lately(const struct repair *r, const struct repair_node *node);
/* Reports what is missing when `goal` has too few replicas. */
void choice_say_missing(const struct repair *r, const struct choice *c, const struct placement *goal,
                        const struct reporter *reporter);

#endif
