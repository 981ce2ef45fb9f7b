/* Tells clients which servers have a volume, and decides whether this master knows enough to say that none has.  Lookups are served
 * from memory, on the master's loop.
 *
 * The masters elect a *leader*, and the others are *followers*.  They share the Raft log, which records the *replica set* of a
 * volume: the replicas that count as its *members*.  A member is *in sync* if it has every acknowledged write. */
#ifndef DFS_MASTER_LOOKUP_LOOKUP_H
#define DFS_MASTER_LOOKUP_LOOKUP_H

#include "master/base/master_node.h"
#include "master/base/relay.h"
#include "master/lookup/unseen_volumes.h"
#include "master/topology/topology.h"
#include "net/auth/tokens.h"

/* The state for serving lookups.  Its creator sets the fields up to warm_up_since_ms, and zeroes the rest. */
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
    /* Returns whether the leader has examined all volumes, and found none unavailable. */
    bool (*are_all_available)(void *arg);
    void *arg;
    uint64_t warm_up_since_ms; /* when the master began to wait for servers to register: at its start, or again later */

    uint32_t servers_before; /* how many volume servers were up when the master last ran */
    uint64_t fewer_since_ms; /* since when fewer servers are up than the master's saved state says; 0 = none is missing */
    struct unseen_volumes unseen;
};

/* Returns the volume's part of an id in any spelling that clients use: "3" of "3", "3,01637037d6.jpg", "/3/01637037d6/name.jpg" or
 * "3%2C01637037d6".  The result points into the text. */
struct bytes lookup_volume_part(struct bytes text);

#define LOOKUP_SERVERS_MAX 32u

/* The result of a lookup.  Its pointers are valid only until the caller returns to the event loop. */
struct lookup_servers {
    uint32_t count;
    const struct data_node *v[LOOKUP_SERVERS_MAX];
    const struct topo_volume *volume; /* v[i] is the server of its replica i; NULL if the servers hold SeaweedFS's shards instead */
};

/* Finds the servers of a volume.  `text` is a volume id, or a whole file id in any of the spellings above.
 *
 *   0                 *out is filled.
 *   DFS_EINVAL        The text has no volume id.
 *   DFS_ENOTFOUND     There is no such volume, or none in `collection` if that is given.
 *   DFS_EAGAIN        The volume is unknown, but lookup_may_miss() holds.  *volume_id is set.
 *   DFS_EUNAVAILABLE  The Raft log has the volume, and no in-sync member is up.  Or the volume cannot be opened, or may be in a
 *                     directory that is offline. */
int lookup_volume(struct lookups *lookups, struct bytes text, struct bytes collection, uint32_t *volume_id,
                  struct lookup_servers *out);

/* Writes a signed token for the access in `grant` to `out`, and returns the result of token_issue().  Returns 0 and no token if the
 * volume is not in a user's collection, but holds the data of S3, file systems or journals.  The daemons and tools that use such
 * volumes sign their own tokens. */
size_t lookup_issue_token(struct topology *t, const struct token_grant *grant, char out[JWT_TEXT_MAX]);

/* Returns which master should serve a lookup of the id in `text`.  The result is BY_ANY, which means this master, if it is the
 * leader or knows all replicas of the volume.  Otherwise the leader should be asked.  For a request with several ids, the caller
 * takes the greatest of the results. */
enum handled_by lookup_handled_by(struct lookups *lookups, struct bytes text);
/* Returns the message for DFS_EAGAIN: LOOKUP_STARTING, or why the leader could not be asked.  The text is static, or in `out`. */
const char *lookup_why_unsure(const struct lookups *lookups, char out[RELAY_WHY_MAX]);

/* Whether the master has just started, and still expects servers to register.  Anything that it says about the whole cluster may
 * then be incomplete. */
bool lookup_starting(const struct lookups *lookups);
/* Whether there may be volumes that no server has reported to this master, so that an unknown volume must not get "not found".
 * That holds while the master has just started or a server is opening its volumes.  It always holds on a follower, because
 * SeaweedFS's volume servers report to the leader alone. */
bool lookup_may_miss(const struct lookups *lookups);
/* Whether a data directory with unknown volumes is offline or missing (master/lookup/unseen_volumes.h).  Only for the leader. */
bool lookup_lacks_directory(const struct lookups *lookups);
/* Returns whether a volume may exist although it has no replica set and no server lists it.  It may if a server reports a broken
 * replica of it, or if its id has been assigned and lookup_lacks_directory() is true. */
bool lookup_may_exist_without_set(const struct lookups *lookups, uint32_t volume_id);

/* Whether the cluster has assigned this id, and has since deleted the volume or given it up.  Only for the leader. */
bool lookup_is_gone(struct lookups *lookups, uint32_t volume_id);

/* The message for DFS_EAGAIN on the leader.  Its words make clients of SeaweedFS ask again. */
#define LOOKUP_STARTING "the master has just started and may not know it yet: it is unavailable, try again"
/* The message for DFS_EUNAVAILABLE. */
#define LOOKUP_AWAY     "no server with an up-to-date replica of it is up: it is unavailable, try again"

#endif
