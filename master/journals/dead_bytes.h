/* Estimates what the gateways can free, which volume servers still see as live records.  The leader's loop. */
#ifndef DFS_MASTER_JOURNALS_DEAD_BYTES_H
#define DFS_MASTER_JOURNALS_DEAD_BYTES_H

struct journals;

/* The share of the weight of all replicas that is trash or overwritten data of gateways, and that no pin may keep.
 * It errs towards 0.  Walks all journals. */
double journals_dead_share(struct journals *journals);

#endif
