/* Counts files by their number of replicas, from the heartbeats.  It works in slices, because there may be millions of volumes.
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_FILE_COUNT_H
#define DFS_MASTER_HEALTH_FILE_COUNT_H

#include "master/topology/topology.h"

/* Zeroed, it is ready to start.  Files without any replica are not counted, because no server reports them. */
struct file_count {
    uint32_t cursor;
    uint64_t began_s, began_ms;    /* wall clock; loop time */
    uint64_t files, under_replicated, sole; /* sole: they have exactly one replica */
    uint32_t under_replicated_volumes;
    uint32_t least, most;          /* replicas, among the files that have several */
    bool has_legacy;               /* one of those is on a server that does not verify replicas */
};

/* Counts about a thousand volumes.  True: the count is complete, and each server's node_health has its share. */
bool file_count_step(struct file_count *c, struct topology *t, const struct loop *loop);
/* Appends to a finding's text how many replicas the files have, and which server must not fail.  verified: the replicas were
 * compared. */
void file_count_say(const struct file_count *c, const struct topology *t, bool verified, char *text);

#endif
