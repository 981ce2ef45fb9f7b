/* The members of the Raft cluster: Raft's configuration, in a form that is safe to read from disk or network.  Pure; any thread. */
#ifndef DFS_MASTER_RAFT_MEMBER_LIST_H
#define DFS_MASTER_RAFT_MEMBER_LIST_H

#include "master/raft/codec.h"
#include "master/raft/raft_cluster.h"

enum member_role : uint8_t {
    MEMBER_NEW, /* gets no entries yet, so a non-member that has a log must have been removed, and is not added again */
    MEMBER_STANDBY,
    MEMBER_VOTER,
};

struct member {
    uint64_t id;  /* random, and new with each new log, so a master never votes as a member whose promises it has lost */
    enum member_role role;
    struct addr addr;
};

struct member_list {
    struct member members[RAFT_MEMBERS_MAX];
    uint32_t count;
};

/* A reader requires at least one voter, and distinct ids. */
void member_list_code(struct codec *c, struct member_list *members);
/* DFS_ECORRUPT. */
int member_list_decode(struct bytes in, struct member_list *out);

/* NULL if there is none.  Of two members at one address, the older is returned. */
const struct member *member_list_find(const struct member_list *members, uint64_t id);
const struct member *member_list_at(const struct member_list *members, const struct addr *addr);
/* Who votes. */
uint32_t member_list_voters(const struct member_list *members);
bool member_list_votes(const struct member_list *members, uint64_t id);
bool member_list_votes_alone(const struct member_list *members, uint64_t id);

/* Replaces the member with that id, or adds one, for which there must be room. */
void member_list_put(struct member_list *members, const struct member *m);
void member_list_drop(struct member_list *members, uint64_t id);

/* A master is identified by its host, as it spells it, and its HTTP port. */
bool master_addr_equal(const struct addr *a, const struct addr *b);
/* "host:port.grpcPort" */
void master_addr_format(const struct addr *a, char out[ADDR_TEXT_MAX]);
/* Host and both ports. */
void master_addr_code(struct codec *c, struct addr *a);

#endif
