/* Slow or stopped?  A sister that leaves a write unanswered is asked at its gRPC port, which answers however slow the disks are.
 * If that is silent too, all calls to it end with DFS_ETIMEOUT, within a second of the first, and the leader is told.
 *
 * One for each HTTP loop; its thread only. */
#ifndef DFS_VOLUME_REPLICA_SISTER_WATCH_H
#define DFS_VOLUME_REPLICA_SISTER_WATCH_H

#include <sys/queue.h>

#include "net/http/http_client.h"

#define SISTER_QUIET_MS 300u
#define SISTER_PING_MS 550u /* enough for a new connection with TLS to another continent */

struct sets;
struct sister;
struct sister_watch;

/* Embedded in its owner, zeroed before use. */
struct watched_call {
    LIST_ENTRY(watched_call) link;
    const struct sister *sister; /* NULL: not watched */
    struct http_call *call;
    uint64_t heard_ms;
};

int sister_watch_new(struct loop *loop, struct sets *sets, struct sister_watch **out); /* DFS_ENOMEM */
void sister_watch_free(struct sister_watch *w);                                        /* after the loop has ended; NULL is fine */

/* Until sister_watch_remove(), which must come before the call is freed, and may come without this. */
void sister_watch_add(struct sister_watch *w, struct watched_call *c, const struct sister *sister, struct http_call *call);
void sister_watch_remove(struct watched_call *c);

#endif
