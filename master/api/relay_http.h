/* HTTP requests as relay tasks (relay.h): sent to the leader's HTTP port, and its answer given back as it came.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_API_RELAY_HTTP_H
#define DFS_MASTER_API_RELAY_HTTP_H

#include "master/relay.h"
#include "net/http/http_server.h"

/* Marks a request that was forwarded.  Its value is the address of the client, for the leader's allowlist. */
#define RELAY_CLIENT_HEADER "X-Dfs-Passed-For"

/* Pointers are borrowed until the request is answered. */
struct relay_request {
    struct http_req *http;
    enum handled_by by;
    const char *cluster_key; /* for which the leader believes RELAY_CLIENT_HEADER */
    const struct bytes *body;
    uint32_t body_count;
    /* Called instead of an answer when this master has become the leader, or is to answer a lookup itself after all. */
    void (*handle_locally)(struct http_req *http);
    bool body_is_form; /* as in struct http_call_request */
};

/* Holds the request and sees to its answer, perhaps before it returns. */
void relay_http(struct relay *r, const struct relay_request *request);

/* Whether a header of a request tells of its body, and so goes wherever the body is carried. */
bool header_is_of_body(struct bytes name);
/* Responds with 431 and returns true if those headers of r are too many or too long to be forwarded.  On the loop of r. */
bool refuse_large_body_headers(struct http_req *r);

#endif
