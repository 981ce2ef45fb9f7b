/* What a process knows of the masters of its cluster: the members, and the addresses at which it reaches them.
 *
 * A route is an address.  It was given by the operator, or learned as the name of a member.  A given address may be an alias: a DNS
 * name, a port mapping or a load balancer.  The rules are:
 *
 * - A learned route is used only after it has responded as a member, and only if no given route leads to that member.
 * - A given route is used unless it is known to lead to no member.
 *
 * The heartbeats of a volume server fill a map, and so does master_follower.h.  Pure; one thread at a time. */
#ifndef DFS_NET_CLIENT_MASTER_MAP_H
#define DFS_NET_CLIENT_MASTER_MAP_H

#include "net/client/master_lists.h"
#include "net/cluster/uuid.h"
#include "net/text/text_buffer.h"

#define MASTER_MAP_NAME        "dfs.masters" /* of the file in a directory of the process */
#define MASTER_MAP_MEMBERS_MAX 16u
#define MASTER_MAP_GIVEN_MAX   64u
#define MASTER_MAP_ROUTES_MAX  (MASTER_MAP_GIVEN_MAX + MASTER_MAP_MEMBERS_MAX)
#define MASTER_MAP_FILE_MAX    65536u

struct master_map_route {
    char address[ADDR_TEXT_MAX];
    char master[ADDR_TEXT_MAX]; /* the name of the member that has last responded there, or "" */
    bool is_given;
    bool is_foreign; /* a master of another cluster has responded there since */
};

/* Too large for a stack. */
struct master_map {
    const char *given;
    char cluster_id[UUID_BYTES + 1]; /* "" while no member is known */
    uint32_t member_count, route_count;
    char members[MASTER_MAP_MEMBERS_MAX][ADDR_TEXT_MAX];
    struct master_map_route routes[MASTER_MAP_ROUTES_MAX]; /* the given ones first */
};

/* Makes a map that has only the routes of the comma-separated list, which is borrowed. */
void master_map_init(struct master_map *m, const char *given);
/* Replaces the members, and with them the learned routes.  Names that are not addresses are ignored. */
void master_map_set_members(struct master_map *m, const char *cluster_id, const char *const *names, size_t count);
/* Whether these are exactly the members. */
bool master_map_has_members(const struct master_map *m, const char *const *names, size_t count);
/* Notes that the member `master` has responded at the address, or with NULL a master of another cluster.  An address that is no
 * route is ignored. */
void master_map_note(struct master_map *m, const char *address, const char *master);

/* Whether requests may be sent there. */
bool master_map_is_usable(const struct master_map *m, const struct master_map_route *r);
/* Whether it is a learned route to a member that a given route leads to. */
bool master_map_is_redundant(const struct master_map *m, const struct master_map_route *r);
/* Whether it leads to a master that calls itself by another name. */
bool master_map_is_alias(const struct master_map_route *r);
/* Whether only learned routes are usable, so that the given list alone would no longer find the cluster. */
bool master_map_is_given_outdated(const struct master_map *m);
/* Returns the usable routes as a comma-separated list in `out`, or else the given list itself if it is right or nothing is usable.
 */
const char *master_map_list(const struct master_map *m, char out[MASTER_LIST_MAX]);

/* Appends the contents of the map's file, or nothing if no learned route is usable. */
void master_map_encode(const struct master_map *m, struct text_buffer *out);
/* Adds what such a file says.  Returns false and changes nothing if it is damaged, was written for another given list, or names
 * another cluster than the map, unless the map has none. */
bool master_map_decode(struct master_map *m, struct bytes file);

#endif
