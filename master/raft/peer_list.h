/* Parses the list of masters in -peers.  Any thread. */
#ifndef DFS_MASTER_RAFT_PEER_LIST_H
#define DFS_MASTER_RAFT_PEER_LIST_H

#include "master/raft/raft_cluster.h"

#define PEER_LIST_TEXT_MAX 160u

struct peer_list {
    struct addr all[RAFT_MASTERS_MAX]; /* sorted, this master among them */
    uint32_t count;
    bool names_self; /* -peers has this master; else it was added */
    uint32_t digest; /* equal for lists that name the same masters */
    char text[PEER_LIST_TEXT_MAX]; /* for messages; may be truncated */
};

/* DFS_EINVAL, with a message in `why`. */
int peer_list_parse(const struct raft_options *o, struct peer_list *out, char why[RAFT_TEXT_MAX]);
/* By master_addr_equal(). */
bool peer_list_has(const struct peer_list *l, const struct addr *a);
/* That master's Raft port; 0 if it would not fit in 16 bits. */
uint16_t peer_raft_port(const struct raft_options *o, const struct addr *a);

#endif
