/* Watches a request while it waits for a disk.  A client that has asked for interim responses gets them for as long as
 * the disk works, and the work of a client that has left is dropped.  Runs on the request's loop. */
#ifndef DFS_VOLUME_HTTP_DISK_WAIT_H
#define DFS_VOLUME_HTTP_DISK_WAIT_H

#include "net/http/http_server.h"

#define DISK_WAIT_LOOK_MS 200u

struct disk_wait;

struct disk_wait_ops {
    /* Returns whether the disk has made progress toward the request since since_ms, which is in the loop's time. */
    bool (*is_moving)(struct disk_wait *w, uint64_t since_ms);
    /* Asks the owner to drop the work, because the client has left.  It is called repeatedly until the owner stops the wait; the
     * owner may also free the wait in this call.  NULL if the work must go on. */
    void (*drop)(struct disk_wait *w);
};

/* Embedded in its owner, and zeroed at first. */
struct disk_wait {
    uint64_t began_ms; /* read-only; in the loop's time */

    /* private */
    struct http_req *request; /* NULL unless it is started */
    const struct disk_wait_ops *ops;
    uint64_t looked_ms;
    struct loop_timer timer;
};

/* Starts to watch a request, which the caller holds until disk_wait_stop().  With a NULL request, nothing is watched. */
void disk_wait_start(struct disk_wait *w, struct http_req *request, const struct disk_wait_ops *ops);
/* Ends the watch.  This is also allowed if none was started. */
void disk_wait_stop(struct disk_wait *w);
/* Responds with 503 to a request whose work was dropped.  Its client may have closed only its sending side, and still be
 * reading. */
void disk_wait_reply_dropped(struct http_req *request);

#endif
