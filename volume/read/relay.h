/* The body of another server's answer, on its way into one of ours: one piece at a time, the next when ours is in the socket.
 *
 * So a relay holds at most what one recv() brought, however slow our client is, and the other server waits with us.  Embedded in
 * its owner; one fetch at a time.  Loop thread.  The owner is told once that the head is there (or that there will be none) and,
 * after relay_take() said DFS_EAGAIN, once that there is something to take. */
#ifndef DFS_VOLUME_READ_RELAY_H
#define DFS_VOLUME_READ_RELAY_H

#include <stdint.h>

#include "net/http/http_client.h"

/* What a relay holds: its client (vs_loop.relays) reads so much at a time. */
#define RELAY_PIECE_BYTES (64u * 1024u)
/* The other server has so long for its next byte.  The time that our client takes does not count. */
#define RELAY_STALL_MS 10000u
/* And so long when our client has probably gone: it has sent its end. */
#define RELAY_HURRY_MS 1000u

struct relay {
    void (*on_head)(struct relay *y, const struct http_head *head); /* status and headers, views valid until return */
    void (*on_failed)(struct relay *y, int rc);                     /* before a head came */
    void (*on_ready)(struct relay *y);                              /* take again; may be NULL when nobody waits */
    struct http_req *request; /* whose tenant the fetch has, and which gets its interim responses; may be NULL */

    /* private */
    struct http_call *call;
    char *piece;
    size_t piece_n, piece_cap; /* piece_n: not taken yet */
    bool head_seen, ended, paused, waiting, unwanted, hurried;
    int rc;
};

/* GET of target at addr; the callbacks are set.  0 or DFS_E*: then no callback comes. */
int relay_start(struct relay *y, struct http_client *c, const struct addr *addr, struct bytes target, struct bytes headers);
/* 0: *out are the next bytes, valid until the next take or release.  1: the end.  DFS_EAGAIN: on_ready will be called.  Other
 * negative: the answer broke off. */
int relay_take(struct relay *y, struct bytes *out);
/* Inside on_head: the answer is of no use after all; on_failed follows. */
void relay_reject(struct relay *y);
/* The client has sent its end: what is waited for must come within RELAY_HURRY_MS, in this fetch and in those that are started
 * instead of it. */
void relay_hurry(struct relay *y);
/* Ends a fetch in progress; no callback comes any more.  The struct may be used again. */
void relay_release(struct relay *y);

#endif
