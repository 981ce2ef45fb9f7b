/* Distinguishes a slow peer from a stopped one. A peer that does not respond to a write is pinged at its gRPC port, which does
 * not depend on its disks. If the ping fails too, all calls to it end with DFS_ETIMEOUT within a second of the first, and the
 * leader is told.
 * Each HTTP loop has its own, which only that loop's thread uses. */
#ifndef DFS_VOLUME_REPLICA_PEER_WATCH_H
#define DFS_VOLUME_REPLICA_PEER_WATCH_H

#include <sys/queue.h>

#include "net/http/http_client.h"

#define PEER_QUIET_MS 300u
#define PEER_PING_MS  550u /* enough for a new connection with TLS to another continent */

struct sets;
struct peer;
struct peer_watch;

/* Embedded in its owner, zeroed before use. */
struct watched_call {
    LIST_ENTRY(watched_call) link;
    const struct peer *peer; /* NULL: not watched */
    struct http_call *call;
    uint64_t heard_ms;
    bool (*is_needless)(struct watched_call *c); /* if so, an overdue call ends with DFS_ETIMEOUT although the peer is alive */
};

int peer_watch_new(struct loop *loop, struct sets *sets, struct peer_watch **out); /* DFS_ENOMEM */
void peer_watch_free(struct peer_watch *w);                                        /* after the loop has ended; NULL is allowed */

/* Watches a call until peer_watch_remove(), which must precede freeing the call, and also accepts a call that is not watched. */
void peer_watch_add(struct peer_watch *w, struct watched_call *c, const struct peer *peer, struct http_call *call,
                    bool (*is_needless)(struct watched_call *c));
void peer_watch_remove(struct watched_call *c);

#endif
