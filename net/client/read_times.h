/* How long the latest reads from each server took, and the order in which the replicas of a volume are asked because of that.
 *
 * A near replica (net/site.h) comes before a far one unless it is slow: each of its last reads has failed, or has taken much longer
 * than those from a far replica.  A slow one still gets a read now and then, and one quick response restores it.  If all replicas
 * are near, or none is, their order does not change.
 *
 * Embedded in its owner, zeroed before use.  One thread. */
#ifndef DFS_NET_CLIENT_READ_TIMES_H
#define DFS_NET_CLIENT_READ_TIMES_H

#include <stdint.h>

#include "net/addr.h"

#define READ_TIMES_SLOTS       256u /* servers that share a slot take it from each other, and then count as quick */
#define READ_TIMES_KEPT        3u
#define READ_TIMES_SERVERS_MAX 32u

struct read_times {
    struct server_times {
        uint64_t server;                   /* a hash of its address */
        uint64_t noted_ms, asked_ms;       /* when a read last ended, and began */
        uint32_t took_ms[READ_TIMES_KEPT]; /* the latest first */
    } slots[READ_TIMES_SLOTS];
};

/* Notes that a read is being sent to the server. */
void read_times_note_start(struct read_times *t, const struct addr *server, uint64_t now_ms);
/* Notes a response with so many bytes, which has taken from started_ms to now_ms. */
void read_times_note_response(struct read_times *t, const struct addr *server, uint64_t bytes, uint64_t started_ms,
                              uint64_t now_ms);
/* Notes a read that got no response, or an error of the server, or stale data. */
void read_times_note_failure(struct read_times *t, const struct addr *server, uint64_t started_ms, uint64_t now_ms);

/* Sorts at most READ_TIMES_SERVERS_MAX servers so that the best is last: slow near ones, far ones, other near ones.  Each of these
 * groups keeps its order.  Bit i of `near` says that servers[i] is near. */
void read_times_sort(const struct read_times *t, const struct addr **servers, uint32_t count, uint32_t near, uint64_t now_ms);

#endif
