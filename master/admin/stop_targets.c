/* Collects the volume servers, addresses and hosts that a stop includes. */
#include "master/admin/stop_targets.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/admin/stop_check.h"
#include "master/base/planned_stops.h"
#include "master/base/registers.h"
#include "master/raft/members.h"
#include "master/sets/node_health.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/cluster/attachment.h"

static bool list_has(const struct address_list *l, const char *text)
{
    for (uint32_t i = 0; i < l->count; i++)
        if (strcmp(l->all[i], text) == 0)
            return true;
    return false;
}

int address_list_add(struct address_list *l, const char *text)
{
    if (list_has(l, text))
        return 0;
    if (!ARRAY_RESERVE(l->all, l->cap, l->count + 1))
        return DFS_ENOMEM;
    (void)snprintf(l->all[l->count++], ADDR_TEXT_MAX, "%s", text);
    return 0;
}

bool address_is_on(const char *address, const char *host)
{
    struct addr at;

    return addr_parse(bytes_str(address), &at) == 0 && strcmp(at.host, host) == 0;
}

/* ---- servers ---- */

static bool has_unknown_daemons(const struct data_node *n)
{
    return n->health == NULL || !n->health->daemons.is_known;
}

static bool is_alone_on_host(const struct topology *t, const struct data_node *n)
{
    TOPOLOGY_FOREACH_NODE (other, t)
        if (other != n && other->up && strcmp(other->addr.host, n->addr.host) == 0)
            return false;
    return true;
}

/* A server that does not name the daemons of its process is assumed to run all those of its host. */
int stop_targets_add_server(struct stop_targets *t, const struct data_node *n)
{
    struct stop_server *row = id_table_get(&t->servers, n->number, sizeof *row);

    if (row == NULL)
        return DFS_ENOMEM;
    row->node = n;
    int rc = address_list_add(&t->addresses, n->url);

    if (rc != 0 || !n->up)
        return rc;
    if (has_unknown_daemons(n))
        return is_alone_on_host(t->checker->topology, n) ? address_list_add(&t->hosts, n->addr.host) : 0;
    for (size_t i = 0; rc == 0 && i < OWN_DAEMONS; i++)
        if (n->health->daemons.addresses[i][0] != '\0')
            rc = address_list_add(&t->addresses, n->health->daemons.addresses[i]);
    return rc;
}

/* ---- names ---- */

static bool is_named(const char *address, const char *name)
{
    return strcmp(address, name) == 0 || address_is_on(address, name);
}

/* Whether stopping that host or daemon stops the server. */
static bool includes_server(const struct topology *t, const char *name, const struct data_node *n)
{
    if (is_named(n->url, name) || strcmp(n->id, name) == 0)
        return true;
    if (!n->up)
        return false;
    if (has_unknown_daemons(n))
        return address_is_on(name, n->addr.host) && is_alone_on_host(t, n);
    for (size_t i = 0; i < OWN_DAEMONS; i++)
        if (strcmp(n->health->daemons.addresses[i], name) == 0)
            return true;
    return false;
}

static bool is_in_log(const struct raft_cluster *raft, const char *name)
{
    const struct raft_view *v = raft_view(raft);
    const struct fsm *state = raft_cluster_fsm(raft);
    const struct fsm_journals *journals = registers_of(raft);

    for (uint32_t i = 0; i < v->member_count; i++)
        if (is_named(master_name(v->members[i].address).text, name))
            return true;
    for (uint32_t i = 0; i < state->location_count; i++)
        if (is_named(state->locations[i].server, name))
            return true;
    for (uint32_t i = 0; i < journals->count; i++) {
        const struct journal_register *reg = &journals->all[i].reg;
        const struct gateway_name g = attachment_gateway_of(reg);

        if (is_named(reg->address, name) || gateway_name_matches(&g, name))
            return true;
    }
    return false;
}

/* A mistyped port must not be taken for a daemon of a server that does not name them. */
static bool is_known(const struct stop_checker *checker, const char *name)
{
    TOPOLOGY_FOREACH_NODE (n, checker->topology) {
        if (is_named(n->url, name) || strcmp(n->id, name) == 0)
            return true;
        if (!has_unknown_daemons(n) && includes_server(checker->topology, name, n))
            return true;
    }
    return is_in_log(checker->raft, name);
}

int stop_targets_add_name(struct stop_targets *t, const char *name, const struct reporter *why)
{
    const struct topology *topology = t->checker->topology;
    char text[ADDR_TEXT_MAX];
    struct addr at;
    bool has_port = addr_parse(bytes_str(name), &at) == 0;
    bool is_own_name = false;
    int rc = 0;

    if (has_port)
        addr_format(&at, text);
    else
        label_text(bytes_str(name), text, sizeof text);
    if (text[0] == '\0' || !is_known(t->checker, text)) {
        reportf(why, "'%s' is not a known node or host: `dfs node ls` lists the nodes.", text);
        return DFS_ENOTFOUND;
    }
    TOPOLOGY_FOREACH_NODE (n, topology) {
        if (rc == 0 && includes_server(topology, text, n))
            rc = stop_targets_add_server(t, n);
        is_own_name |= strcmp(n->id, text) == 0 && strcmp(n->addr.host, text) != 0;
    }
    if (rc != 0 || is_own_name)
        return rc;
    return address_list_add(has_port ? &t->addresses : &t->hosts, text);
}

/* ---- racks and data centers ---- */

static bool is_in(const struct data_node *n, const char *data_center, const char *rack)
{
    return (data_center[0] == '\0' || strcmp(n->data_center, data_center) == 0) && (rack[0] == '\0' || strcmp(n->rack, rack) == 0);
}

static bool host_is_in(const struct topology *t, const char *host, const char *data_center, const char *rack)
{
    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->up && strcmp(n->addr.host, host) == 0 && !is_in(n, data_center, rack))
            return false;
    return true;
}

static int add_masters_in(struct stop_targets *t, const char *data_center, bool *has_any)
{
    const struct raft_view *v = raft_view(t->checker->raft);
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < v->member_count; i++) {
        if (strcmp(v->members[i].data_center, data_center) != 0)
            continue;
        *has_any = true;
        rc = address_list_add(&t->addresses, master_name(v->members[i].address).text);
    }
    return rc;
}

int stop_targets_add_domain(struct stop_targets *t, const char *data_center, const char *rack, const struct reporter *why)
{
    const struct topology *topology = t->checker->topology;
    const struct data_node *first = NULL;
    int rc = 0;

    t->has_rack |= rack[0] != '\0';
    t->has_data_center |= rack[0] == '\0';
    TOPOLOGY_FOREACH_NODE (n, topology) {
        if (rc != 0 || !(n->up || n->away) || !is_in(n, data_center, rack))
            continue;
        if (first != NULL && strcmp(first->data_center, n->data_center) != 0) {
            reportf(why, "Several data centers have a rack '%s': name one with -dataCenter.", n->rack);
            return DFS_EINVAL;
        }
        first = n;
        rc = stop_targets_add_server(t, n);
        if (rc == 0 && host_is_in(topology, n->addr.host, data_center, rack))
            rc = address_list_add(&t->hosts, n->addr.host);
    }
    bool has_any = first != NULL;

    if (rc == 0 && rack[0] == '\0')
        rc = add_masters_in(t, data_center, &has_any);
    if (rc != 0 || has_any)
        return rc;
    reportf(why, "No node is in that %s: `dfs node ls` shows where they are.", rack[0] != '\0' ? "rack" : "data center");
    return DFS_ENOTFOUND;
}

/* ---- planned stops ---- */

static int add_planned_server(struct stop_targets *t, const struct planned_stop *stop)
{
    const struct data_node *n = topology_node_at(t->checker->topology, bytes_str(stop->server));
    int rc = n != NULL ? stop_targets_add_server(t, n) : 0;

    return rc == 0 && n != NULL && stop->includes_host ? address_list_add(&t->hosts, n->addr.host) : rc;
}

static int add_all(struct address_list *to, const struct address_list *from)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < from->count; i++)
        rc = address_list_add(to, from->all[i]);
    return rc;
}

int stop_targets_add_with_planned(struct stop_targets *t, const struct stop_targets *other)
{
    const struct raft_view *v = raft_view(t->checker->raft);
    const struct id_table *servers = &other->servers;
    struct planned_stop stop;
    int rc = add_all(&t->addresses, &other->addresses);

    if (rc == 0)
        rc = add_all(&t->hosts, &other->hosts);
    for (const struct stop_server *s = id_table_next(servers, 0); rc == 0 && s != NULL; s = id_table_next(servers, s->number))
        rc = stop_targets_add_server(t, s->node);
    for (uint32_t cursor = 0; rc == 0 && planned_stops_next(t->checker->stops, &cursor, &stop);)
        if (planned_stop_is_pending(t->checker->stops, &stop))
            rc = add_planned_server(t, &stop);
    for (uint32_t i = 0; rc == 0 && i < v->member_count; i++)
        if (planned_stop_is_pending_for(t->checker->stops, &v->members[i]))
            rc = address_list_add(&t->addresses, master_name(v->members[i].address).text);
    return rc;
}

/* ---- the result ---- */

void stop_targets_release(struct stop_targets *t)
{
    id_table_release(&t->servers);
    free(t->addresses.all);
    free(t->hosts.all);
    *t = (struct stop_targets){.checker = t->checker};
}

bool stop_targets_have_server(const struct stop_targets *t, const struct data_node *n)
{
    return n != NULL && id_table_find(&t->servers, n->number) != NULL;
}

bool stop_targets_have_address(const struct stop_targets *t, const char *address)
{
    return list_has(&t->addresses, address) || stop_targets_have_host(t, address);
}

bool stop_targets_have_host(const struct stop_targets *t, const char *address)
{
    struct addr at;

    return t->hosts.count > 0 && addr_parse(bytes_str(address), &at) == 0 && list_has(&t->hosts, at.host);
}

bool stop_targets_have_server_beside(const struct stop_targets *t, const char *master)
{
    for (const struct stop_server *s = id_table_next(&t->servers, 0); s != NULL; s = id_table_next(&t->servers, s->number)) {
        if (stop_targets_have_host(t, s->node->url) && address_is_on(master, s->node->addr.host))
            return true;
        if (!has_unknown_daemons(s->node) && strcmp(s->node->health->daemons.addresses[OWN_MASTER], master) == 0)
            return true;
    }
    return false;
}
