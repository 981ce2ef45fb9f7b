/* Where a volume is, and whether the master can know that yet.  From memory; belongs to the master's loop. */
#ifndef DFS_MASTER_LOOKUP_LOOKUP_H
#define DFS_MASTER_LOOKUP_LOOKUP_H

#include "master/base/master_node.h"
#include "master/base/relay.h"
#include "master/lookup/unseen_volumes.h"
#include "master/topology/topology.h"
#include "net/auth/tokens.h"

/* The owner sets the first group of fields, and zeroes the rest. */
struct lookups {
    struct loop *loop;
    struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct relay *relay;
    struct locations *locations;
    const struct registration_queue *registration_queue;
    struct controller *controller;
    /* Whether the planner has counted all volumes, and found none unavailable. */
    bool (*are_all_available)(void *arg);
    void *arg;
    uint64_t warm_up_since_ms; /* the start of the master; membership.h may begin the wait for the servers again */

    uint32_t servers_before; /* up when the master last ran */
    uint64_t fewer_since_ms; /* since when fewer servers are up than the state says; 0 = not */
    struct unseen_volumes unseen;
};

/* The volume's part of an id as clients spell it: "3" of "3", "3,01637037d6.jpg", "/3/01637037d6/name.jpg", "3%2C01637037d6".
 * Points into the text. */
struct bytes lookup_volume_part(struct bytes text);

#define LOOKUP_SERVERS_MAX 32u

/* The servers that clients are told of, valid for the current step of the loop. */
struct lookup_servers {
    uint32_t count;
    const struct data_node *v[LOOKUP_SERVERS_MAX];
    const struct topo_volume *volume; /* whose first replicas they have; NULL: they hold SeaweedFS's shards of it */
};

/* text: a volume id, or a whole file id in any of these spellings.  0 and *out; DFS_EINVAL: no id; DFS_ENOTFOUND: no such volume,
 * or none in that collection (when one is named); DFS_EAGAIN instead, with *volume_id, while lookup_may_miss();
 * DFS_EUNAVAILABLE: the log has it, and no full member is up; or it cannot be opened, or may be in a directory that is offline. */
int lookup_volume(struct lookups *lookups, struct bytes text, struct bytes collection, uint32_t *volume_id,
                  struct lookup_servers *out);

/* token_issue() for a client of this master, which gets none for the needles of journals.  Gateways and tools sign their own. */
size_t lookup_issue_token(struct topology *t, const struct token_grant *grant, char out[JWT_TEXT_MAX]);

/* Who is to answer a lookup of that text: BY_ANY on the leader, and for a volume of which this master knows all copies.  Of several
 * ids the greatest value counts. */
enum handled_by lookup_handled_by(struct lookups *lookups, struct bytes text);
/* What to say with DFS_EAGAIN: LOOKUP_STARTING, or why the leader could not be asked.  Static, or in `out`. */
const char *lookup_why_unsure(const struct lookups *lookups, char out[RELAY_WHY_MAX]);

/* The master has just started, and servers that were there before have not come yet: all that it says of the whole cluster may be
 * incomplete. */
bool lookup_starting(const struct lookups *lookups);
/* Whether there may be volumes that no server has reported yet, because the master has just started or a server is opening its
 * volumes, or it does not lead: SeaweedFS's volume servers report to the leader alone.  One that is not known must not be answered
 * with "not found" then. */
bool lookup_may_miss(const struct lookups *lookups);
/* Whether a data directory with unknown volumes is offline or missing (master/lookup/unseen_volumes.h).  Only for the leader. */
bool lookup_lacks_directory(const struct lookups *lookups);
/* Whether a volume that has no replica set, and that no server lists, may be in such a directory, or is reported as broken. */
bool lookup_may_exist_without_set(const struct lookups *lookups, uint32_t volume_id);

/* Whether the cluster has assigned this id, and has since deleted the volume or given it up.  Only for the leader. */
bool lookup_is_gone(struct lookups *lookups, uint32_t volume_id);

/* The text of the answer in that case.  Its words make clients of SeaweedFS ask again. */
#define LOOKUP_STARTING "the master has just started and may not know it yet: it is unavailable, try again"
/* And with DFS_EUNAVAILABLE. */
#define LOOKUP_AWAY     "no server with an up-to-date replica of it is up: it is unavailable, try again"

#endif
