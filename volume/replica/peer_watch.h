/* Distinguishes a slow peer from a stopped one. A peer that does not respond to a write is pinged at its gRPC port, which does
 * not depend on its disks. If the ping fails too, and no other write gets a response, the calls to it that make no progress end
 * with DFS_ETIMEOUT within a second of the first, and the leader is told.
 * Each HTTP loop has its own, which only that loop's thread uses. */
#ifndef DFS_VOLUME_REPLICA_PEER_WATCH_H
#define DFS_VOLUME_REPLICA_PEER_WATCH_H

#include <sys/queue.h>

#include "net/http/http_client.h"

struct sets;
struct peer;
struct peer_watch;

/* Embedded in its owner, zeroed before use. */
struct watched_call {
    LIST_ENTRY(watched_call) link;
    const struct peer *peer; /* NULL: not watched */
    struct http_call *call;
    const struct watched_call *carrier; /* or NULL; see peer_watch_add_carried() */
    uint64_t heard_ms;
    bool is_silent; /* the last ping has failed, and nothing else was heard meanwhile */
    bool (*is_needless)(struct watched_call *c); /* if so, an overdue call ends with DFS_ETIMEOUT although the peer is alive */
};

int peer_watch_new(struct loop *loop, struct sets *sets, struct peer_watch **out); /* DFS_ENOMEM */
void peer_watch_free(struct peer_watch *w);                                        /* after the loop has ended; NULL is allowed */

/* Watches a call until peer_watch_remove(), which must precede freeing the call, and also accepts a call that is not watched. */
void peer_watch_add(struct peer_watch *w, struct watched_call *c, const struct peer *peer, struct http_call *call,
                    bool (*is_needless)(struct watched_call *c));
/* Watches a peer whose write travels in the call to another, which must outlive c.  The peer is pinged when that call is overdue,
 * and a failure only sets is_silent.  After a peer_watch_add() of c, the silence so far counts against the new call. */
void peer_watch_add_carried(struct peer_watch *w, struct watched_call *c, const struct peer *peer,
                            const struct watched_call *carrier);
void peer_watch_remove(struct watched_call *c);
/* A call has got its response, which shows that the peer runs even if a ping is lost or late. */
void peer_watch_note_response(struct peer_watch *w, const struct peer *peer);

#endif
