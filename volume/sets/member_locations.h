/* The data folders that sets name, the servers that have them, and sets as they stand in messages.  Internal to volume/sets.
 *
 * Places and contacts are never freed before member_locations_release(), so any thread may keep pointers to them and walk their
 * lists.  Only the intake adds to them. */
#ifndef DFS_VOLUME_SETS_MEMBER_LOCATIONS_H
#define DFS_VOLUME_SETS_MEMBER_LOCATIONS_H

#include <stdatomic.h>

#include "volume/sets/sets.h"

#define MEMBER_LOCATIONS_MAX 65536u /* places and contacts together */
#define LOCATION_UUID_MAX    64u
#define NOT_OURS UINT32_MAX

/* A sister, and what questions.c knows of it. */
struct contact {
    struct peer peer;
    struct contact *next;
    atomic_bool silent;
    bool probing;
    uint64_t wanted_ms;
    struct grpc_channel *channel;
};

struct member_location {
    struct member_location *next;
    char uuid[LOCATION_UUID_MAX];
    uint32_t dir_index; /* of this server, or NOT_OURS */
    _Atomic(struct contact *) contact;
    atomic_bool stopped; /* the leader has said so */
};

/* Begins zeroed. */
struct member_locations {
    _Atomic(struct member_location *) first;
    _Atomic(struct contact *) contacts;
    uint32_t count;
    bool moved; /* a place has another contact; the intake clears it */
};

/* One state of a set. */
struct members {
    uint32_t generation;
    bool legacy, awaits;
    uint32_t full, count; /* the first ones are full, the others fill */
    struct member_location *v[];
};

/* Finds or adds a place.  An address that is known is replaced only by one that is `current`.  May ask a name server.  DFS_EPROTO,
 * DFS_ENOMEM. */
int member_locations_learn(struct member_locations *all, const DfsPb__Place *m, bool current, struct member_location **out);
/* Replica writes come on many connections and have a deadline, which a thread that gives way misses on a busy machine.  So the
 * server of a place that is not ours is spared (net/ip_quota.h). */
void member_location_exempt(const struct member_location *p);
/* Looks all names up again. */
void member_locations_resolve(struct member_locations *all);
void member_locations_release(struct member_locations *all);

/* The set of a message whose places are `known`; *out is malloc'd.  DFS_EPROTO, DFS_ENOMEM. */
int members_from_message(const DfsPb__ReplicaSet *m, struct member_location *const *known, size_t count, struct members **out);
/* But for `awaits`, which may change within a generation. */
bool members_equal(const struct members *a, const struct members *b);
/* The index of the member that is a folder of this server, or NOT_OURS; also for NULL. */
uint32_t members_ours(const struct members *m);

/* Places and sets for a message.  Begins zeroed. */
struct set_list {
    DfsPb__Place **member_locations;
    DfsPb__ReplicaSet **sets;
    size_t location_count, set_count;
    bool failed; /* for lack of memory */
};
/* m is copied. */
void set_list_add(struct set_list *l, uint32_t volume_id, const struct members *m);
/* Points into l. */
DfsPb__SetNews set_list_news(const struct set_list *l);
void set_list_release(struct set_list *l);

#endif
