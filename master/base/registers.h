/* The registers of the journals in a master's Raft log.  Runs on the master's loop. */
#ifndef DFS_MASTER_BASE_REGISTERS_H
#define DFS_MASTER_BASE_REGISTERS_H

#include "master/raft/raft_cluster.h"

/* Valid until the next entry is applied. */
static inline const struct fsm_journals *registers_of(const struct raft_cluster *raft)
{
    return &raft_cluster_fsm(raft)->journals;
}

/* The cookie is not compared. */
static inline bool register_has_root(const struct journal_register *reg, const struct fid *root)
{
    return reg->root.volume_id == root->volume_id && reg->root.key == root->key;
}

#endif
