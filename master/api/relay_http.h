/* Forwards HTTP requests (relay.h) to the leader's HTTP port, and returns its response unchanged.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_RELAY_HTTP_H
#define DFS_MASTER_API_RELAY_HTTP_H

#include "master/base/relay.h"
#include "net/http/http_server.h"

/* Marks a request that was forwarded.  Its value is gate_client_name(), for the leader's allowlist. */
#define RELAY_CLIENT_HEADER "X-Dfs-Passed-For"

/* Pointers are borrowed until the response is sent. */
struct relay_request {
    struct http_req *http;
    enum handled_by by;
    const char *client;      /* the value of RELAY_CLIENT_HEADER */
    const char *cluster_key; /* makes the leader trust RELAY_CLIENT_HEADER */
    const struct bytes *body;
    uint32_t body_count;
    /* Called instead of a response when this master has become the leader, or is to serve a lookup itself after all. */
    void (*handle_locally)(struct http_req *http);
    bool body_is_form, is_query; /* as in struct http_call_request */
};

/* Holds and forwards the request, and sends the response, possibly before it returns. */
void relay_http(struct relay *r, const struct relay_request *request);

/* Whether a request header describes the body, and so must be forwarded with it. */
bool header_is_of_body(struct bytes name);
/* Responds with 431 and returns true if those headers of r are too many or too long to be forwarded.  On the loop of r. */
bool refuse_large_body_headers(struct http_req *r);

#endif
