/* Looking up volume servers' names. */
#include "master/heartbeat/node_reach.h"

#include <stdlib.h>
#include <string.h>

#include "master/assign/assign.h"
#include "master/heartbeat/heartbeat.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

struct name_lookup {
    struct work work;
    struct heartbeats *heartbeats;
    struct data_node *node;
    struct addr addr; /* in: a name; out: its addresses */
    int rc;
};

/* Returns whether the address is a new one. */
static bool set_reach(struct data_node *n, const struct addr *to)
{
    bool moved = !n->reachable || n->reach.grpc_port != to->grpc_port || !addr_same_host(n->reach.host, to->host);

    n->reach = *to;
    memcpy(n->reach.name, n->addr.host, sizeof n->reach.name);
    n->reachable = true;
    n->lookup_again_ms = 0;
    if (moved) /* last: what waited for the calls that end may call again at once, and then by the new address */
        data_node_hang_up(n);
    return moved;
}

static void run_lookup(struct work *w)
{
    struct name_lookup *l = CONTAINER_OF(w, struct name_lookup, work);

    l->rc = addr_look_up(&l->addr);
}

static void on_looked_up(struct work *w)
{
    struct name_lookup *l = CONTAINER_OF(w, struct name_lookup, work);
    struct heartbeats *heartbeats = l->heartbeats;
    struct data_node *n = l->node;
    struct addr to = n->addr; /* its ports may have changed meanwhile, its name is what it is found by */

    n->looking_up = false;
    if (l->rc == 0 && !n->closed) {
        memcpy(to.host, l->addr.host, sizeof to.host);
        if (set_reach(n, &to) && !heartbeats->self->draining)
            assign_retry(heartbeats->assigner);
    } else if (l->rc != 0 && !n->lookup_failed) {
        log_warning("volume server %s: its name cannot be resolved: %s", n->url, dfs_err_text(l->rc));
    }
    n->lookup_failed = l->rc != 0;
    n->lookup_again_ms = loop_now_ms(heartbeats->loop) + NODE_REACH_RETRY_MS;
    free(l);
}

static void look_up(struct heartbeats *heartbeats, struct data_node *n)
{
    struct name_lookup *l = calloc(1, sizeof *l);

    if (l == NULL) {
        n->lookup_again_ms = loop_now_ms(heartbeats->loop) + NODE_REACH_RETRY_MS;
        return;
    }
    n->looking_up = true;
    n->lookup_again_ms = 0;
    l->work = (struct work){.loop = heartbeats->loop, .run = run_lookup, .done = on_looked_up};
    l->heartbeats = heartbeats;
    l->node = n;
    l->addr = n->addr;
    work_submit(heartbeats->names, &l->work);
}

void node_reach(struct heartbeats *heartbeats, struct data_node *n, const struct addr *addr)
{
    struct sockaddr_storage sa;
    socklen_t len;

    n->addr = *addr;
    if (addr_numeric(addr->host, addr->port, &sa, &len) == 0) {
        set_reach(n, addr);
        return;
    }
    if (n->reachable && n->reach.grpc_port != addr->grpc_port) {
        struct addr to = *addr; /* where it was, until the answer comes */

        memcpy(to.host, n->reach.host, sizeof to.host);
        set_reach(n, &to);
    }
    if (!n->looking_up)
        look_up(heartbeats, n);
}

void node_reach_sweep(struct heartbeats *heartbeats)
{
    uint64_t now_ms = loop_now_ms(heartbeats->loop);

    TOPOLOGY_FOREACH_NODE(n, heartbeats->topology)
        if (n->up && !n->looking_up && n->lookup_again_ms != 0 && n->lookup_again_ms <= now_ms)
            look_up(heartbeats, n);
}
