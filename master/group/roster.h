/* Who is a member of the group: Raft's configuration, in a form that is safe to read from a disk or a socket.  Pure; any thread. */
#ifndef DFS_MASTER_GROUP_ROSTER_H
#define DFS_MASTER_GROUP_ROSTER_H

#include "master/group/codec.h"
#include "master/group/group.h"

enum member_role {
    MEMBER_NEW, /* gets no entries yet.  So a master that has a log and is no member was removed, and is not added again */
    MEMBER_STANDBY,
    MEMBER_VOTER,
};

struct member {
    uint64_t id;  /* random, and new when its log is: it never votes in the name of one whose promises it has lost */
    uint8_t role; /* enum member_role */
    struct addr addr;
};

struct roster {
    struct member members[GROUP_MEMBERS_MAX];
    uint32_t count;
};

/* A reader requires a voter, and ids that differ. */
void roster_code(struct codec *c, struct roster *r);
/* DFS_ECORRUPT. */
int roster_decode(struct bytes in, struct roster *out);

/* NULL when there is none; of two at one address the older. */
const struct member *roster_find(const struct roster *r, uint64_t id);
const struct member *roster_at(const struct roster *r, const struct addr *addr);
/* Who votes. */
uint32_t roster_voters(const struct roster *r);
bool roster_votes(const struct roster *r, uint64_t id);
bool roster_votes_alone(const struct roster *r, uint64_t id);

/* In place of the member of that id, or as a further one, for which there must be room. */
void roster_put(struct roster *r, const struct member *m);
void roster_drop(struct roster *r, uint64_t id);

/* A master is known by its host, as it spells it, and its HTTP port. */
bool master_addr_equal(const struct addr *a, const struct addr *b);
/* "host:port.grpcPort" */
void master_addr_format(const struct addr *a, char out[ADDR_TEXT_MAX]);
/* Host and both ports. */
void master_addr_code(struct codec *c, struct addr *a);

#endif
