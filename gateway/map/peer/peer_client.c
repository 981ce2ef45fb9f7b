/* Sends a sealed request to the peer port of a gateway, and opens the response. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/probe_padding.h"
#include "net/http/http_workers.h"

#define CONNECTIONS_PER_RELAY 64u
#define SHORT_RESPONSE_BYTES  4096u /* with the header, the fields of its entry and the tag */

/* What a worker loop needs for a call, and what it finds. */
struct offloaded_peer_call {
    struct http_offload offload;
    struct peer_call *call;
    int rc; /* of opening the response */
    uint32_t count;
    struct peer_entry entries[PEER_ENTRIES_MAX];
};

static int open_client(struct peer_client *c, struct loop *loop, uint32_t connections)
{
    struct http_client_options o;

    c->loop = loop;
    http_client_options_init(&o);
    o.loop = loop;
    o.max_per_address = connections;
    int rc = http_client_new(&o, &c->http);

    return rc != 0 ? rc : resolver_new(loop, c->http, &c->resolver);
}

static void close_client(struct peer_client *c)
{
    resolver_free(c->resolver);
    http_client_free(c->http);
}

int peer_client_init(struct partitions *p)
{
    int rc = open_client(&p->client, p->loop, PEER_CONNECTIONS_MAX);

    if (rc == 0 && p->options.key != NULL)
        rc = open_client(&p->relay_client, p->loop, CONNECTIONS_PER_RELAY);
    if (rc == 0 && p->options.key != NULL && p->objects->http != NULL)
        http_client_set_workers(p->relay_client.http, http_client_workers(p->objects->http));
    return rc;
}

void peer_client_release(struct partitions *p)
{
    close_client(&p->client);
    close_client(&p->relay_client);
}

int peer_client_resolve(struct peer_client *c, const char *address, struct addr **out)
{
    int rc = resolver_get(c->resolver, bytes_str(address), ADDR_OF_GATEWAY, c->resolve_since_ms, out);

    if (rc != 0 && rc != DFS_EAGAIN) /* the next call asks the name server again */
        c->resolve_since_ms = loop_now_ms(c->loop) + 1;
    return rc;
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct peer_call *c = arg;

    c->status = head->status;
    if (c->status == 403 || http_header_get(head, OLD_SECRET_HEADER).n != 0)
        peer_keyring_refresh(c->set);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct peer_call *c = arg;

    if (c->status != 200)
        return DFS_EPROTO;
    return c->offloaded == NULL ? peer_reader_feed(&c->response, in) : 0;
}

static size_t offer_room(void *arg, void **p)
{
    const struct peer_call *c = arg;

    return peer_reader_room(&c->response, p);
}

static int finish_response(struct peer_call *c, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count)
{
    const struct offloaded_peer_call *o = c->offloaded;

    if (o == NULL)
        return peer_reader_finish(&c->response, entries, count);
    memcpy(entries, o->entries, o->count * sizeof *entries);
    *count = o->count;
    return o->rc;
}

static void on_done(void *arg, struct http_call *, int rc, int)
{
    struct peer_call *c = arg;
    struct peer_entry entries[PEER_ENTRIES_MAX];
    uint32_t count = 0;

    if (c->http == NULL) /* released */
        return;
    c->http = NULL;
    if (rc == 0)
        rc = finish_response(c, entries, &count);
    c->done(c, rc, entries, count);
}

/* On a worker loop, as is the next. */
static int encrypt_request(struct http_offload *offload)
{
    struct peer_call *c = CONTAINER_OF(offload, struct offloaded_peer_call, offload)->call;

    return peer_message_encrypt(&c->message, c->secret, &c->header, NULL);
}

static void open_response(struct http_offload *offload, size_t bytes)
{
    struct offloaded_peer_call *o = CONTAINER_OF(offload, struct offloaded_peer_call, offload);

    o->rc = peer_reader_open(&o->call->response, bytes, o->entries, &o->count);
    if (o->rc == 0)
        o->call->examine(o->call, o->entries);
}

/* The pool belongs to this loop, so both messages get their memory here. */
static int prepare_offload(struct peer_call *c)
{
    c->offloaded = malloc(sizeof *c->offloaded);
    c->response.body = peer_buffer_new(&c->set->buffers, c->expected_bytes + SHORT_RESPONSE_BYTES);
    if (c->offloaded == NULL || c->response.body == NULL)
        return DFS_ENOMEM;
    *c->offloaded = (struct offloaded_peer_call){
        .offload = {.buffer = c->response.body->data,
                    .buffer_bytes = c->response.body->bytes,
                    .prepare = encrypt_request,
                    .examine = open_response},
        .call = c,
        .rc = DFS_EPROTO,
    };
    return peer_message_reserve(&c->message, &c->set->buffers);
}

static struct bytes target_of(const struct peer_call *c)
{
    if (c->is_relayed)
        return BYTES_LIT(PEER_TASK_ROUTE);
    if (c->asks_to_forward)
        return BYTES_LIT(PEER_ROUTE "?" FORWARD_QUERY);
    return BYTES_LIT(PEER_ROUTE);
}

int peer_call_start(struct partitions *p, struct peer_call *c, const char *address, uint32_t index)
{
    static const struct http_call_ops ops = {.on_head = on_head, .on_body = on_body, .on_done = on_done};
    struct peer_client *client = c->is_relayed ? &p->relay_client : &p->client;
    struct addr *addr;
    int rc = peer_client_resolve(client, address, &addr);

    if (rc != 0)
        return rc;
    c->header = (struct peer_header){.partition = index, .sender = is_gateway(p) ? p->options.client->holder : 0};
    c->header.key = p->options.key != NULL ? p->options.key->id : 0;
    c->header.uses_aes = c->uses_aes;
    c->set = p;
    memcpy(c->secret, p->keyring.secrets.current, sizeof c->secret);
    c->response = (struct peer_reader){.pool = &p->buffers, .secret = c->secret, .request = &c->header};
    if (http_client_offloads(client->http, peer_message_bytes(&c->message) + c->expected_bytes))
        rc = prepare_offload(c);
    else
        rc = peer_message_seal(&c->message, &p->buffers, c->secret, &c->header, NULL);
    if (rc != 0)
        return rc;
    struct http_call_request request = {
        .addr = addr,
        .method = HTTP_POST,
        .target = target_of(c),
        .headers = c->is_padded ? probe_padding_line() : BYTES_NONE,
        .body = &c->message.sealed,
        .body_count = 1,
        .room = offer_room,
        .silence_ms = c->silence_ms != 0 ? c->silence_ms : PEER_SILENCE_MS,
        .asks_progress = true,
        .may_be_plain = p->options.key != NULL, /* only that client and the gateways have its secret */
        .fresh_connection = c->needs_new_connection,
        .offload = c->offloaded != NULL ? &c->offloaded->offload : NULL,
        .ops = &ops,
        .arg = c,
    };

    return http_call_start(client->http, &request, &c->http);
}

void peer_call_release(struct peer_call *c)
{
    struct http_call *http = c->http;

    c->http = NULL;
    if (http != NULL)
        http_call_cancel(http);
    peer_message_release(&c->message);
    peer_reader_release(&c->response);
    free(c->offloaded);
    c->offloaded = NULL;
}

static const char *cause_of(const struct peer_call *c, int rc)
{
    if (c->status == 503)
        return "it is starting or overloaded";
    if (c->status == 403 || rc == DFS_EDENIED)
        return "a gateway of another cluster responds there, or the secret has been rotated";
    if (c->status == 426 || rc == DFS_EVERSION)
        return "it runs a release with another peer protocol";
    if (c->status != 0 && c->status != 200)
        return "a server that is not a gateway responds there";
    switch (rc) {
    case 0:
        return "another gateway responds there";
    case DFS_EUNAVAILABLE:
        return "cannot connect";
    case DFS_ENOTFOUND:
    case DFS_EAGAIN:
        return "the name does not resolve";
    default:
        return dfs_err_text(rc);
    }
}

void peer_call_explain(const struct peer_call *c, int rc, const char *address, char out[TROUBLE_MAX])
{
    struct addr a;
    bool is_local = addr_parse(bytes_str(address), &a) == 0 && (addr_text_is_any(a.host) || addr_text_is_loopback(a.host));

    snprintf(out, TROUBLE_MAX, "cannot reach the gateway at %s: %s; %s", address, cause_of(c, rc),
             is_local ? "if it runs on another host, set its -ip to an address that this host can reach"
                      : "if it is running, check its -ip, and that the firewall admits its peer port");
}
