/* Limits the concurrent copies of each disk and server, and chooses their sources.  The counts are those of the
 * round under way.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_TRANSFERS_H
#define DFS_MASTER_REPAIR_TRANSFERS_H

#include "master/repair/condition.h"
#include "master/repair/repair_nodes.h"

/* A backfill or a VolumeCopy. */
struct transfer {
    const struct data_node *target;
    uint32_t dir;    /* an index into its uuids; DIR_NONE: the server chooses */
    uint32_t source; /* a member's location; 0: it is unknown, so every member that serves is charged */
};

/* The most transfers into the server, and out of it. */
uint32_t transfers_server_limit(const struct data_node *n);
/* Whether one more transfer may begin into that directory, which may be DIR_NONE. */
bool transfers_may_enter(const struct repair_node *node, uint32_t dir);
/* Whether any member could be the source of one more transfer with that urgency. */
bool transfers_have_source(const struct condition *condition, unsigned urgency);
/* Returns whether the transfer may begin, and sets t->source.  If only the target is busy, the source keeps one of
 * its transfers from less urgent volumes for the rest of the round. */
bool transfer_admit(const struct condition *condition, unsigned urgency, struct transfer *t);
/* The transfer of a backfilling member.  `advised` is the source that it was told, or 0. */
struct transfer transfer_of(const struct condition *condition, const struct replica_view *replica, uint32_t advised);
/* Counts a running transfer against its target and its source, and reserves the space that it still needs. */
void transfer_book(const struct condition *condition, const struct transfer *t, uint64_t done_bytes);

#endif
