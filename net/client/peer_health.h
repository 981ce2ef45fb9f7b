/* What one client knows of the volume servers that it uses, in one row for each: whether the server is silent, how long its latest
 * reads took, and how much work the client has outstanding there.  The client orders the replicas of a volume by that.  A
 * volume to which a write has failed gets a row too, because the error does not tell which of its servers is at fault.
 *
 * A server is identified by its name and its port, so no address is borrowed beyond a call.  One without a row counts as healthy
 * and idle.  Times are those of loop_now_ms().  Embedded in its owner, zeroed before use.  One thread. */
#ifndef DFS_NET_CLIENT_PEER_HEALTH_H
#define DFS_NET_CLIENT_PEER_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "net/addr.h"
#include "net/load/peer_speed.h"

#define PEER_HEALTH_ROWS     256u /* with more servers, what is least needed is forgotten */
#define PEER_HEALTH_SORT_MAX 32u

struct http_client;

/* Private. */
struct peer_health {
    struct peer_row {
        uint64_t key; /* a hash of the server's name and port, or the volume's id */
        uint64_t work;
        uint64_t silent_until_ms;    /* 0 if it has never been silent, or has responded to a probe since */
        uint32_t relapses;           /* silences in a row that have each begun soon after the last */
        uint64_t avoided_until_ms;   /* the only member that a volume uses */
        struct http_call *probe;     /* or NULL */
        uint64_t asked_ms, noted_ms; /* when a read last began, and when one last ended */
        struct peer_speed reads;
    } rows[PEER_HEALTH_ROWS];
};

/* ---- failures ---- */

/* Notes that a request to the server has timed out, so that it counts as silent for period_ms.  Each return to it may cost a
 * timeout, so that time doubles, twice at most, if its last silence has run out less than period_ms ago. */
void peer_health_mark_silent(struct peer_health *h, const struct addr *server, uint64_t now_ms, uint64_t period_ms);
/* Asks a server that was marked for its health, and ends its silence if it responds with 200.  The request is padded, so that it
 * fails where large packets are lost.  The address is borrowed, and the table must stay, until `http` is freed. */
void peer_health_probe(struct peer_health *h, struct http_client *http, const struct addr *server);
/* Whether the server counts as silent. */
bool peer_health_is_silent(const struct peer_health *h, const struct addr *server, uint64_t now_ms);
/* Whether any server does. */
bool peer_health_has_silent(const struct peer_health *h, uint64_t now_ms);
/* Whether it is silent, or was within the last ten minutes.  Only this client may be cut off from it, and each further try would
 * cost a timeout. */
bool peer_health_is_distrusted(const struct peer_health *h, const struct addr *server, uint64_t now_ms);
/* Makes new writes avoid the volume until that time, or with 0 no longer. */
void peer_health_avoid_volume(struct peer_health *h, uint32_t volume_id, uint64_t until_ms);
/* Whether the volume is avoided, or the server is silent. */
bool peer_health_avoids(const struct peer_health *h, uint32_t volume_id, const struct addr *server, uint64_t now_ms);

/* ---- outstanding work ---- */

/* What one request adds to the work of its server.  Private. */
struct peer_work {
    struct peer_row *row;
    uint64_t amount;
};

/* Adds a request that transfers so many bytes.  The caller keeps the result until the request ends. */
struct peer_work peer_health_add_work(struct peer_health *h, const struct addr *server, uint64_t bytes);
/* Removes the request from its table, and zeroes it.  Does nothing if it is zero. */
void peer_health_remove_work(struct peer_work *w);
/* Sorts at most PEER_HEALTH_SORT_MAX servers so that the one with the least work is last.  Equals keep their order. */
void peer_health_sort_by_work(const struct peer_health *h, const struct addr **servers, uint32_t count);

/* ---- the speed of reads ---- */

/* Notes that a read is being sent to the server. */
void peer_health_note_read_start(struct peer_health *h, const struct addr *server, uint64_t now_ms);
/* Notes a response with so many bytes, which has taken from started_ms to now_ms. */
void peer_health_note_read(struct peer_health *h, const struct addr *server, uint64_t bytes, uint64_t started_ms, uint64_t now_ms);
/* Notes a read that got no response, or an error of the server, or stale data. */
void peer_health_note_failed_read(struct peer_health *h, const struct addr *server, uint64_t started_ms, uint64_t now_ms);
/* Sorts at most PEER_HEALTH_SORT_MAX servers so that the best is last: near ones (net/site.h) that are slow against the far ones,
 * far ones, other near ones.  Each of these groups keeps its order.  Bit i of `near` says that servers[i] is near.  A slow server
 * still gets a read after each pause, and one quick response restores it. */
void peer_health_sort_by_site(const struct peer_health *h, const struct addr **servers, uint32_t count, uint32_t near,
                              uint64_t now_ms);

#endif
