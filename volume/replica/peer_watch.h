/* Distinguishes a slow *peer*, the server of another replica, from a stopped one. A peer that does not respond to a write is pinged
 * at its gRPC port, which does not depend on its disks. If the ping fails too, and no other write gets a response, the stalled
 * calls to that peer end with DFS_ETIMEOUT within a second of the first, and the leading master is told. Each HTTP event loop has
 * its own struct peer_watch, which only that loop's thread uses. */
#ifndef DFS_VOLUME_REPLICA_PEER_WATCH_H
#define DFS_VOLUME_REPLICA_PEER_WATCH_H

#include <sys/queue.h>

#include "net/http/http_client.h"

struct sets;
struct peer;
struct peer_watch;

/* The watch's state for one call to a peer. The caller embeds it, and zeroes it before use. */
struct watched_call {
    LIST_ENTRY(watched_call) link;
    const struct peer *peer; /* NULL while the call is not watched */
    struct http_call *call;
    const struct watched_call *carrier; /* the call to another server that passes this write on, or NULL */
    uint64_t heard_ms;
    bool is_silent; /* the last ping of the peer has failed, and nothing else was heard from the peer meanwhile */
    bool (*is_needless)(struct watched_call *c); /* true if the write can do without the peer: an overdue call then times out */
};

int peer_watch_new(struct loop *loop, struct sets *sets, struct peer_watch **out); /* returns 0 or DFS_ENOMEM */
void peer_watch_free(struct peer_watch *w);                                        /* after the loop has ended; NULL is allowed */

/* Starts watching a call. Call peer_watch_remove() before the call is freed; that function also accepts an unwatched c. */
void peer_watch_add(struct peer_watch *w, struct watched_call *c, const struct peer *peer, struct http_call *call,
                    bool (*is_needless)(struct watched_call *c));
/* Watches a peer that gets its write through another server.  `carrier` is the call to that server, and must outlive c.  The peer
 * is pinged when the carrier is overdue, and a failure only sets is_silent.  If peer_watch_add() is later called for c, the silence
 * so far counts against the new call. */
void peer_watch_add_carried(struct peer_watch *w, struct watched_call *c, const struct peer *peer,
                            const struct watched_call *carrier);
void peer_watch_remove(struct watched_call *c);
/* Reports that a call to the peer has got a response, which shows that the peer runs even if a ping is lost or late. */
void peer_watch_note_response(struct peer_watch *w, const struct peer *peer);

#endif
