/* Rejects every request, and names the volume server's port. */
#include "cli/daemon/waiting_master.h"

#include <stdio.h>

#include "net/client/waiting_response.h"
#include "net/listener.h"
#include "net/sys/log.h"
#include "net/version.h"

static void on_request(struct http_req *r)
{
    const struct config *c = r->server_arg;
    char body[128];

    (void)snprintf(body, sizeof body, "{\"error\":\"this master waits for its directory\",\"" WAITING_VOLUME_PORT "\":%u}",
                   c->volume.port);
    http_req_close_after(r); /* the next request may find the master */
    http_reply_json_text(r, 503, bytes_str(body));
}

static int on_body(struct http_req *, struct bytes in, size_t *taken)
{
    *taken = in.n;
    return 0;
}

static void do_nothing(struct http_req *)
{
}

struct http_handler waiting_master_handler(void (*respond)(struct http_req *r))
{
    return (struct http_handler){respond, on_body, do_nothing, do_nothing};
}

int waiting_master_serve(struct loop *const *loop, const struct config *c, const struct http_handler *handler, void *arg,
                         struct http_server **out)
{
    struct http_server_options h;

    http_server_options_init(&h);
    h.accept_loop = *loop;
    h.loops = loop;
    h.loop_count = 1;
    h.host = c->master.ip_bind[0] != '\0' ? c->master.ip_bind : c->master.ip;
    h.port = (uint16_t)c->master.port;
    h.handler = handler;
    h.arg = arg;
    h.tls = TLS_HTTP_MASTER;
    h.server_header = DFS_NAME_AND_VERSION;
    h.max_connections = c->master.max_connections;
    h.connections_per_ip = c->master.connections_per_ip;
    int rc = http_server_new(&h, out);

    if (rc != 0)
        log_error("cannot listen at %s:%u (-master.port): %s", h.host, h.port, listener_error_text(rc));
    return rc;
}

struct http_server *waiting_master_listen(struct loop *const *loop, const struct config *c)
{
    static const struct http_handler handler = {on_request, on_body, do_nothing, do_nothing};
    struct http_server *server = NULL;

    return waiting_master_serve(loop, c, &handler, (void *)c, &server) == 0 ? server : NULL;
}
