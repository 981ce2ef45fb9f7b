/* What one client knows of the targets of its requests, in one row for each.  A target is a volume server, a volume or a shard.
 * One that has failed is *avoided* for a time, which means that it is tried last.  An avoided server is called *silent*.  Volumes
 * and shards have rows of their own, because their errors do not tell which server or disk is at fault.  A server's row also says
 * how long its latest reads took, and how much work the client has outstanding there.  The client orders replicas by that.
 *
 * A server is identified by its name and its port, so no address is borrowed beyond a call.  A target without a row counts as
 * healthy and idle.  Times are those of loop_now_ms().  Embedded in its owner, zeroed before use.  One thread. */
#ifndef DFS_NET_CLIENT_PEER_HEALTH_H
#define DFS_NET_CLIENT_PEER_HEALTH_H

#include <stdint.h>

#include "net/addr.h"
#include "net/load/peer_speed.h"
#include "net/sys/backoff.h"

#define PEER_HEALTH_ROWS     1024u /* with more targets, what is least needed is forgotten */
#define PEER_HEALTH_SORT_MAX 32u

struct http_client;

/* Private. */
struct peer_health {
    struct peer_row {
        uint64_t key;
        uint64_t work;
        uint64_t avoided_until_ms; /* 0 if it has never failed, or has succeeded since */
        uint32_t relapses;         /* failures in a row that have each come soon after the last pause */
        struct http_call *probe;   /* or NULL */
        struct peer_speed reads;
    } rows[PEER_HEALTH_ROWS];
    uint64_t silent_until_ms; /* no server is silent after that, which spares a search */
};

/* ---- failures ---- */

/* The keys of targets. */
uint64_t peer_key_of_server(const struct addr *server);
uint64_t peer_key_of_volume(uint32_t volume_id);
uint64_t peer_key_of_shard(uint64_t shard_set, uint32_t shard);

/* Makes the target avoided for pause.first_ms.  Each return to it may cost a timeout, so that time doubles, up to pause.limit_ms,
 * if the last one has run out less than pause.first_ms ago. */
void peer_health_note_failure(struct peer_health *h, uint64_t key, struct backoff pause, uint64_t now_ms);
/* Forgets the target's failures. */
void peer_health_note_success(struct peer_health *h, uint64_t key);
/* Whether the target has failed since its last success, even if it is no longer avoided. */
bool peer_health_has_failed(const struct peer_health *h, uint64_t key);
/* Whether the pause after its last failure still lasts. */
bool peer_health_is_avoided(const struct peer_health *h, uint64_t key, uint64_t now_ms);

/* Asks a server that has failed for its health, and ends its silence if it responds with 200.  The request is padded, so that it
 * fails where large packets are lost.  The address is borrowed, and the table must stay, until `http` is freed. */
void peer_health_probe(struct peer_health *h, struct http_client *http, const struct addr *server);
/* Whether any server is silent. */
bool peer_health_has_silent(const struct peer_health *h, uint64_t now_ms);
/* Whether this one is, or was within the last ten minutes.  Only this client may be cut off from it, and each further try would
 * cost a timeout. */
bool peer_health_is_distrusted(const struct peer_health *h, const struct addr *server, uint64_t now_ms);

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
