/* Finds the members of a Raft view, and names them and their faults for operators.  Pure; any thread. */
#ifndef DFS_MASTER_RAFT_MEMBERS_H
#define DFS_MASTER_RAFT_MEMBERS_H

#include "master/raft/raft_cluster.h"

/* "host:port", as operators write a master. */
struct master_name {
    char text[ADDR_TEXT_MAX];
};
/* Accepts an address with or without a gRPC port; "" if it is invalid. */
struct master_name master_name(const char *address);

/* The member at that address, or NULL; points into the view. */
const struct raft_member *member_named(const struct raft_view *v, const char *address);
/* Whether it is the leader that the view names. */
bool member_leads(const struct raft_view *v, const struct raft_member *m);

/* Whether every member is known to support that feature version. */
bool members_support(const struct raft_view *v, enum feature_version feature);

/* What is wrong with those ports of the member: a clause that can follow "because". */
struct port_faults_text {
    char text[RAFT_TEXT_MAX];
};
struct port_faults_text port_faults_text(const struct raft_member *m, struct port_states ports);

/* What stops without a majority of the masters, for all four interfaces: a clause without a full stop.  Static. */
const char *majority_loss_effects(void);

#endif
