/* Chooses the directories for shards.  Each shard of a set needs its own directory, and a failure domain may hold only
 * code_policy_shards_per_domain() of them.  Within these rules the shards spread over as many domains, hosts and disks as possible,
 * and then go to the emptiest directories.  Runs on the leader's loop. */
#ifndef DFS_MASTER_CODING_SHARD_PLACEMENT_H
#define DFS_MASTER_CODING_SHARD_PLACEMENT_H

#include "master/coding/coding_state.h"

struct shard_site {
    struct data_node *node; /* NULL: there is none */
    uint32_t dir, location;
};

/* The shards of one set that have a directory so far.  Fill in the first fields, and zero the rest. */
struct shard_placement {
    struct code_policy rules;
    uint8_t disk_type;
    uint64_t shard_bytes;
    const struct coded_volume *encoded;     /* whose new shard set this is; NULL for a rebuild or a move */
    uint32_t shuffle;                       /* not 0: replaces the order by fullness, so that a retry uses other directories */
    const struct shard_set_view *set;       /* whose holders' directories are taken; or NULL */
    uint32_t avoided_location;              /* or 0 */
    const struct data_node *avoided_server; /* or NULL */
    bool prefers_idle_server;               /* and disk: coding_may_enter() */

    uint32_t count;
    struct data_node *nodes[FSM_HOLDERS_MAX];
    uint32_t dirs[FSM_HOLDERS_MAX]; /* DIR_NONE if the server is down */
    uint32_t locations[FSM_HOLDERS_MAX];
};

/* An empty placement for the next shard set of a volume that wants a code, and has a replica that serves.  It borrows v. */
struct shard_placement shard_placement_for_encode(const struct coding *c, const struct coded_volume *v);
/* Records the directory of one more shard, whether or not the rules admit it. */
void shard_placement_add(struct shard_placement *p, struct shard_site site);
/* Whether the domain of that server may hold one more shard. */
bool shard_placement_admits(const struct shard_placement *p, const struct data_node *n);
/* The bytes that the directory could hold, and the share of them that its replicas, shards and reservations take. */
double shard_site_capacity(const struct coding *c, const struct data_node *n, uint32_t dir);
double shard_site_fullness(const struct coding *c, const struct data_node *n, uint32_t dir);
/* The best directory for one more shard.  If no domain admits it, that is one in the least used domain. */
struct shard_site shard_placement_next(const struct coding *c, const struct shard_placement *p);
/* Adds shards within the rules until there are k + m, and returns whether there are. */
bool shard_placement_complete(const struct coding *c, struct shard_placement *p);
/* Writes what the cluster lacks for a placement that cannot be completed, as a clause. */
void shard_placement_explain(const struct coding *c, const struct shard_placement *p, char *out, size_t cap);

#endif
