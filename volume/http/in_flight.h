/* Limits the bytes that requests transfer at once, and queues the requests over the limit (-concurrentUploadLimitMB,
 * -concurrentDownloadLimitMB). image_response.h also uses it, to count jobs.
 *
 * The queue is FIFO: a request that does not fit blocks those behind it, or it would starve. A request larger than the limit
 * runs alone. A waiting request holds its connection, but no memory for its bytes. It is checked twice a second, and leaves the
 * queue if its client has disconnected.
 *
 * Any loop may call this. A waiter belongs to the loop of its request. */
#ifndef DFS_VOLUME_HTTP_IN_FLIGHT_H
#define DFS_VOLUME_HTTP_IN_FLIGHT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "net/http/http_server.h"
#include "net/sys/loop.h"

#define IN_FLIGHT_LINE_MAX 4096u

struct in_flight;

/* A waiting request. It must be in zeroed memory that lives as long as the request. */
struct in_flight_waiter {
    /* Called once, on the request's loop; the request is held until then. 0: its bytes are counted, and it may proceed.
     * DFS_ETIMEOUT: it waited too long. DFS_ECANCELLED: the client has disconnected, or the server stops. */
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

/* A limit_bytes of 0 means no limit. wait_ms is how long a request may stay in the queue. */
void in_flight_init(struct in_flight *f, uint64_t limit_bytes, uint32_t wait_ms);
/* Ends all waits with DFS_ECANCELLED, and rejects later ones. Any thread; idempotent. */
void in_flight_close(struct in_flight *f);
void in_flight_release(struct in_flight *f);

/* Counts the bytes, or returns false if they exceed the limit or other requests are waiting. */
bool in_flight_try(struct in_flight *f, uint64_t bytes);
/* Counts them regardless of the limit: for a request that others wait for, or that turned out to be larger. */
void in_flight_add(struct in_flight *f, uint64_t bytes);
/* Releases bytes that were counted. */
void in_flight_give(struct in_flight *f, uint64_t bytes);
/* Queues a request after in_flight_try() failed. 0: p->turn will be called. DFS_EBUSY: the queue is full, closed or disabled. */
int in_flight_wait(struct in_flight *f, struct in_flight_waiter *p, struct http_req *r, uint64_t bytes);

#endif
