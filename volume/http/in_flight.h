/* The bytes that requests move at a time, and the line of those that wait for their turn (-concurrentUploadLimitMB,
 * -concurrentDownloadLimitMB).  What else is done by few at a time is counted in ones: image_answer.h.
 *
 * First come, first served: a request that is too large for the room that is left holds up those behind it, or its turn would never
 * come.  One that is larger than the limit has its turn alone.  A request that waits holds its connection, but no memory for its
 * bytes.  Its client is looked at twice a second, and leaves the line when it has gone.
 *
 * Any loop; a place belongs to the loop of its request. */
#ifndef DFS_VOLUME_HTTP_IN_FLIGHT_H
#define DFS_VOLUME_HTTP_IN_FLIGHT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "net/http/http_server.h"
#include "net/sys/loop.h"

#define IN_FLIGHT_LINE_MAX 4096u

struct in_flight;

/* One that waits.  In zeroed memory that lives as long as the request. */
struct in_flight_waiter {
    /* Called once, on the request's loop; the request is held until then.  0: its bytes are counted, go on.  DFS_ETIMEOUT: it
     * waited in vain.  DFS_ECANCELLED: the client has gone, or the server stops. */
    void (*turn)(struct in_flight_waiter *p, int rc);

    /* private */
    struct in_flight *f;
    struct http_req *r;
    uint64_t bytes, until_ms;
    int rc;
    bool waiting; /* under the lock */
    struct loop_timer look;
    struct loop_msg msg;
    TAILQ_ENTRY(in_flight_waiter) entry;
};

struct in_flight {
    uint64_t limit_bytes; /* 0: none */
    uint32_t wait_ms;
    _Atomic uint64_t bytes;
    pthread_mutex_t lock;
    TAILQ_HEAD(, in_flight_waiter) line;
    uint32_t waiting;
    bool closed;
};

/* limit_bytes 0: no limit.  wait_ms: how long a request may stand in line. */
void in_flight_init(struct in_flight *f, uint64_t limit_bytes, uint32_t wait_ms);
/* Nobody waits any more: all get their turn with DFS_ECANCELLED, and later requests are refused.  Any thread, more than once. */
void in_flight_close(struct in_flight *f);
void in_flight_release(struct in_flight *f);

/* Counts bytes, unless they are over the limit or others wait for it: false. */
bool in_flight_try(struct in_flight *f, uint64_t bytes);
/* Counts them whatever the limit says: for a request that others wait for, and for one that turned out to be larger. */
void in_flight_add(struct in_flight *f, uint64_t bytes);
/* Gives back what was counted. */
void in_flight_give(struct in_flight *f, uint64_t bytes);
/* After in_flight_try() said no.  0: p->turn will be called.  DFS_EBUSY: the line is full, or there is no waiting. */
int in_flight_wait(struct in_flight *f, struct in_flight_waiter *p, struct http_req *r, uint64_t bytes);

#endif
