/* Chooses the names of the gateway collections, and finds those of journals again after the Raft log was lost.
 *
 * The names are dfs-log and dfs-data, or dfs-log-N and dfs-data-N with an N above that of every such collection in the cluster.  So
 * the journals' pair is the one with the highest N.  Runs on the leader's loop. */
#ifndef DFS_MASTER_POLICY_COLLECTION_NAMES_H
#define DFS_MASTER_POLICY_COLLECTION_NAMES_H

#include "net/cluster/journal_message.h"

struct policies;

/* Sets *out to two names that have no volumes.  Call it only when every volume server has reported its volumes. */
void collection_names_choose(struct policies *policies, struct journal_collections *out);
/* Sets *out to the pair with the highest N whose log collection has volumes, online or not.  If there is none, it returns false
 * and sets the first pair. */
bool collection_names_find(struct policies *policies, struct journal_collections *out);
/* Names the content collection of a service: for "s3", the first of s3, dfs-s3, dfs-s3-2, ... that has no volumes, under the
 * condition of collection_names_choose().  No search could tell it from a user's, so the roots of the partitions keep the name. */
void collection_names_choose_content(struct policies *policies, const char *service, char out[JOURNAL_NAME_MAX]);

#endif
