/* Lets a client learn how a server has spent the time of its request.  The client sends HTTP_TIMING_REQUEST, and a volume server or
 * an S3 gateway responds with a header of the same name (dfs-http.7).  `dfs benchmark` names the limit of a run by that. */
#ifndef DFS_NET_HTTP_HTTP_TIMING_H
#define DFS_NET_HTTP_HTTP_TIMING_H

#include <stdint.h>

#include "net/addr.h"

struct http_head;
struct http_req;

#define HTTP_TIMING_HEADER  "X-Dfs-Timing"
#define HTTP_TIMING_REQUEST HTTP_TIMING_HEADER ": 1\r\n"

struct http_timing {
    uint64_t total_us;        /* from the first byte of the request until the response began; includes the next three */
    uint64_t receive_us;      /* waiting for the client's body */
    uint64_t disk_us;         /* reading, writing and flushing */
    uint64_t replicas_us;     /* waiting for other replicas afterwards */
    uint64_t busy_percent;    /* of its recent time, the request's loop ran or waited for a CPU */
    char peer[ADDR_TEXT_MAX]; /* the replica that responded last, or "" if none stood out */
};

/* Whether the request has the header. */
bool http_timing_is_wanted(const struct http_req *r);
/* Adds the header to a response that has begun.  The caller sets the times for the disk and the replicas, and the peer.  paused_ns
 * is the time for which it has kept the body from being read. */
void http_timing_reply(struct http_req *r, const struct http_timing *phases, uint64_t paused_ns);
/* Reads the header of a response.  Returns false if it is missing or malformed. */
bool http_timing_parse(const struct http_head *head, struct http_timing *out);

#endif
