/* The routes of a mount with a key: which gateways should relay the reads of a volume, and which the writes.  They are only
 * hints.  ../relay/DESIGN.md has the rules.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_ROUTES_H
#define DFS_GATEWAY_FS_MOUNT_ROUTES_H

#include <sys/queue.h>

#include "gateway/map/relays/relays.h"
#include "net/pb/fs.pb-c.h"

struct routes;

/* Its owner zeroes it, and sets done(). */
struct route_wait {
    void (*done)(struct route_wait *w);

    /* private */
    struct route *route;
    TAILQ_ENTRY(route_wait) link;
};

/* The loop and the partitions are borrowed.  DFS_ENOMEM. */
int routes_new(struct loop *loop, struct partitions *partitions, uint32_t partition, struct routes **out);
/* After all waits have ended.  NULL is allowed. */
void routes_free(struct routes *all);
/* At the start, and then at least once a second: keeps the relays known and probed, and forgets unused routes. */
void routes_tick(struct routes *all);

/* Asks for the route of the needle's volume if that is missing or old.  Returns true if it is missing and `wait` is not
 * NULL.  Its done() is then called when the holder has responded. */
bool routes_prepare(struct routes *all, Fs__Needle *needle, struct route_wait *wait);
/* Does nothing if it does not wait. */
void route_wait_cancel(struct route_wait *w);
/* Large writes are about to begin.  Asks the holder at which relay they should; they do not wait for its response. */
void routes_begin_stream(struct routes *all);
/* The best relay other than `except` for a read of that volume, or with 0 for a write.  NULL: none is usable. */
struct relay *routes_choose(struct routes *all, uint32_t volume_id, const struct relay *except);
/* The same for the first attempt of a small read of that needle.  Reads that follow one another stay with one relay for a while,
 * because files that were written together are neighbours on its disk, and so share its seeks. */
struct relay *routes_choose_for_small_read(struct routes *all, uint32_t volume_id, uint64_t key);
/* Sets the numbers of relays in a poll. */
void routes_report(struct routes *all, Fs__Poll *poll);

#endif
