/* The data directories (locations) that replica sets refer to, their servers (contacts), and sets in message form. Internal.
 *
 * Locations and contacts are not freed before member_locations_release(), so any thread may keep pointers to them and walk their
 * lists. Only set_updates.c adds to them. */
#ifndef DFS_VOLUME_SETS_MEMBER_LOCATIONS_H
#define DFS_VOLUME_SETS_MEMBER_LOCATIONS_H

#include <stdatomic.h>

#include "volume/sets/sets.h"
#include "volume/sets/write_evidence.h"

#define MEMBER_LOCATIONS_MAX 65536u /* locations and contacts together */
#define LOCATION_UUID_MAX    64u
#define NOT_OURS UINT32_MAX

/* A peer, and what set_queries.c knows about it. */
struct contact {
    struct peer peer;
    struct contact *next;
    atomic_bool silent;
    atomic_bool has_failed; /* a write got no response; link_probes.c clears it */
    atomic_bool is_unreachable; /* the verdict of link_probes.c */
    struct write_evidence writes;
    _Atomic uint32_t quickest_put_ms; /* since the last heartbeat; 0: there was no large put */
    bool probing;
    uint64_t wanted_ms;
    struct grpc_channel *channel;
};

struct member_location {
    struct member_location *next;
    char uuid[LOCATION_UUID_MAX];
    _Atomic uint32_t dir_index; /* index of a local directory, or NOT_OURS; changed under the replica table's lock */
    _Atomic(struct contact *) contact;
    atomic_bool stopped; /* the leader reports its server as stopped */
};

/* Begins zeroed. */
struct member_locations {
    _Atomic(struct member_location *) first;
    _Atomic(struct contact *) contacts;
    uint32_t count;
    bool moved; /* the contact of a location has changed; set_updates.c clears it */
};

struct listed_shard_set {
    uint64_t id; /* 0 = none */
    DfsPb__ShardSetState state;
};

/* One generation of a replica set. */
struct members {
    uint32_t generation;
    bool unmanaged, awaits, may_degrade;
    struct listed_shard_set shard_sets[2];
    uint32_t replicas;    /* as in struct set_view */
    uint32_t full, count; /* the first `full` members are in sync, the others are being backfilled */
    struct member_location *v[];
};

/* Finds or adds a location. A known address is replaced only if the new one is `current`. DFS_EPROTO, DFS_ENOMEM.
 * This and member_locations_resolve() wait only briefly for a name server (net/name_cache.h). */
int member_locations_learn(struct member_locations *all, const DfsPb__Location *m, bool current, struct member_location **out);
/* Exempts the server of a remote location from the per-IP quota (net/ip_quota.h). Replicated writes use many connections and
 * have a deadline, which a low-priority thread would miss on a busy machine. */
void member_location_exempt(const struct member_location *p);
/* Resolves all host names again. */
void member_locations_resolve(struct member_locations *all);
void member_locations_release(struct member_locations *all);

/* Decodes a set from a message whose locations are `known`. *out is malloc'd. DFS_EPROTO, DFS_ENOMEM. */
int members_from_message(const DfsPb__ReplicaSet *m, struct member_location *const *known, size_t count, struct members **out);
/* Ignores `awaits`, which may change within a generation. */
bool members_equal(const struct members *a, const struct members *b);
/* Returns the index of the member on this server, or NOT_OURS if there is none or m is NULL. */
uint32_t members_ours(const struct members *m);

/* These two accept NULL for m.  The id is 0 if there is no current shard set. */
DfsPb__ShardSetState members_shard_set_state(const struct members *m, uint64_t id);
uint64_t members_current_shard_set(const struct members *m);

/* Collects locations and sets for a message. It must be zeroed before use. */
struct set_list {
    DfsPb__Location **member_locations;
    DfsPb__ReplicaSet **sets;
    DfsPb__ShardSet **shard_sets;
    size_t location_count, set_count, shard_set_count;
    bool failed; /* for lack of memory */
};
/* m is copied. */
void set_list_add(struct set_list *l, uint32_t volume_id, const struct members *m);
/* Returns an empty shard set with that many holders for the caller to fill in; NULL after a failure. */
DfsPb__ShardSet *set_list_add_shard_set(struct set_list *l, uint32_t holders);
/* Finds or adds the location, and returns its index. */
uint32_t set_list_index(struct set_list *l, struct member_location *p);
/* The message points into l. */
DfsPb__SetUpdate set_list_news(const struct set_list *l);
void set_list_release(struct set_list *l);

#endif
