/* Estimates the cluster's free space for the holders of journals, which pace their checkpoints and their cleaning by it. */
#ifndef DFS_MASTER_JOURNALS_FREE_SPACE_H
#define DFS_MASTER_JOURNALS_FREE_SPACE_H

#include "net/cluster/journal_message.h"

struct journals;

/* The room of each collection of the gateways, for that journal or, if *reg is zeroed, for any.  The derived collection of a
 * disk stands for the data collection.
 * Zeroed while that is unknown.  The master's loop. */
struct journal_space journal_free_space(struct journals *journals, const struct journal_register *reg);
/* Sets the room of each collection that *rooms names, likewise. */
void journal_measure_rooms(struct journals *journals, const struct journal_register *reg, struct named_rooms *rooms);

#endif
