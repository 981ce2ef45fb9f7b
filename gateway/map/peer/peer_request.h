/* A request at the peer port, from its first byte to its response.  peer_server.c runs the entries of those on the main
 * loop, and task_server.c those on a relay loop.  Private to this directory; the loop of the request's connection. */
#ifndef DFS_GATEWAY_MAP_PEER_PEER_REQUEST_H
#define DFS_GATEWAY_MAP_PEER_PEER_REQUEST_H

#include "gateway/map/partitions/state.h"

/* Up to this size a request with a key is a part of the cost of its connection.  Only a key that exists gets more. */
#define UNCOUNTED_BYTES (8u << 10)

struct served_call {
    struct map_call call;
    struct served_request *request;
    enum peer_entry_kind kind;
    uint32_t position;
    struct bytes payload;
    struct partition_task task;
    size_t reserved_bytes;
    uint64_t window; /* of a task or an admission */

    /* On a relay loop. */
    struct permit_wait permit;
    uint64_t deadline_ms; /* for a valid permit */
};

/* A request that this gateway passes on to the holder. */
struct forwarded_request {
    bool is_sent; /* from then on its body is borrowed */
    struct http_call *http;
    struct loop_timer timer;
    struct peer_buffer *response;
    size_t response_bytes;
    bool has_old_secret; /* in the holder's opinion */
};

struct served_request {
    struct partitions *partitions; /* of its loop */
    struct partition *part;        /* NULL on a relay loop */
    struct http_req *http;
    struct peer_reader reader;
    struct peer_secrets secrets; /* at its start */
    struct key_watch watch;
    bool asks_to_forward, is_padded;
    bool is_paused;    /* until its key has been checked */
    int refusal;       /* not 0: its body is discarded, and this is the result of every entry */
    bool lacks_memory; /* it has met a limit */
    size_t charged_bytes;
    struct served_call *calls;
    uint32_t unfinished;
    struct peer_message response;
    size_t payload_bytes; /* in the response */
    struct bytes site;    /* of its sender; empty if it has named none */
    struct forwarded_request forwarded;
    struct loop_timer report; /* of a request that moves contents */
    struct loop_timer delay;  /* of its response */
    LIST_ENTRY(served_request) delayed_link;
};

static inline bool has_key(const struct served_request *q)
{
    return q->reader.header.key != 0;
}

static inline bool has_old_secret(const struct served_request *q)
{
    return secrets_phase(&q->secrets) == SECRET_SWITCHED && q->reader.matched_secret == q->secrets.other;
}

/* For struct http_handler.  r->user is the struct served_request. */
void peer_request_begin(struct http_req *r);
int peer_request_take_body(struct http_req *r, struct bytes in, size_t *taken);
void peer_request_close(struct http_req *r);

/* Decodes a complete request that has no refusal, and returns the number of its entries, each of which then needs one
 * response.  0: the request has been rejected. */
uint32_t peer_request_open(struct served_request *q, struct peer_entry entries[PEER_ENTRIES_MAX]);
/* Gives a request that has not been opened this response for every entry. */
void peer_request_refuse(struct served_request *q, struct peer_entry entry);
/* Counts memory that the request keeps until it closes.  Returns false if the peer port has no room. */
bool peer_request_charge(struct served_request *q, size_t bytes);
/* Whether its secret has not been dropped since its start. */
bool peer_request_is_authentic(const struct served_request *q);

/* Prepares the call for the entry with that index in the request. */
struct served_call *peer_request_call(struct served_request *q, uint32_t index, const struct peer_entry *entry);
/* False: the call may be a replay.  At most once for a call. */
bool served_call_is_new(const struct served_call *c);
/* Responds to the call, and names the current replay window. */
void served_call_end(struct served_call *c, struct peer_entry result);

/* Both respond to one entry.  After the last one the request may be gone. */
void peer_request_add_response(struct served_request *q, struct peer_entry entry);
void peer_request_add_result(struct served_request *q, uint32_t position, int rc, struct bytes payload);
/* Instead of those: sends a sealed response, which is borrowed until the request closes. */
void peer_request_reply(struct served_request *q, struct bytes sealed, bool is_secret_old);
/* Before the response to the last entry: nothing is sent until so much time has passed. */
void peer_request_delay(struct served_request *q, uint64_t delay_ms);
/* Closes the connections of the delayed requests, whose senders then repeat them at the next holder. */
void peer_requests_abort_delayed(struct partitions *p);

/* task_server.c: serves a complete request on a relay loop. */
void task_server_serve(struct served_request *q);
/* forwarder.c: passes a complete request that has no refusal on to the holder of its partition. */
void forwarder_serve(struct served_request *q);

#endif
