/* Keeps the texts for the heartbeat responses current, and proposes the entry that stores the list. */
#include "master/heartbeat/allowlist_spread.h"

#include <stdlib.h>

#include "master/heartbeat/heartbeat.h"
#include "master/raft/members.h"
#include "master/topology/topology.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/auth/allowlist.h"
#include "net/http/forwarded.h"
#include "net/keyring.h"
#include "net/sys/log.h"
#include "net/sys/sock.h"

/* ---- the members ---- */

struct member_addresses {
    struct text_buffer text;
    uint32_t count;
};

/* `hosts` is a comma list of numeric addresses, or any other text, which adds nothing. */
static void add_hosts(struct member_addresses *out, const char *hosts)
{
    struct sockaddr_storage address;

    if (out->count == ALLOWLIST_MEMBERS_MAX || addr_numeric(hosts, 1, &address, &(socklen_t){0}) != 0 ||
        allowlist_cluster_admits(ALLOWLIST_OF_MASTER, (const struct sockaddr *)&address) || allowlist_check(bytes_str(hosts)) <= 0)
        return;
    text_printf(&out->text, "%s,", hosts);
    out->count++;
}

/* A master that is known by a name learns its address from a server's connection. */
static bool add_own_host(struct member_addresses *out, const struct grpc_call *stream)
{
    struct sockaddr_storage own;
    char host[INET6_ADDRSTRLEN];

    if (sock_name(grpc_call_fd(stream), &own) == -1)
        return false;
    add_hosts(out, forwarded_format((union addr_socket[]){forwarded_address((const struct sockaddr *)&own)}, host));
    return !addr_text_is_loopback(host);
}

/* A server counts with the address from which it calls, because the one that it advertises is only its claim. */
static struct text_buffer list_members(const struct heartbeats *heartbeats, bool counts_all)
{
    const struct raft_view *view = raft_view(heartbeats->raft);
    struct member_addresses found = {0};
    bool lacks_self = counts_all;

    for (const struct raft_member *m = view->members; counts_all && m < view->members + view->member_count; m++)
        add_hosts(&found, m->numeric_host);
    TOPOLOGY_FOREACH_NODE (n, heartbeats->topology) {
        struct addr from;

        if (n->stream == NULL)
            continue;
        lacks_self = lacks_self && !add_own_host(&found, n->stream);
        if ((counts_all || !n->keeps_sets) && addr_parse(bytes_str(grpc_call_peer(n->stream)), &from) == 0)
            add_hosts(&found, from.host);
    }
    return found.text;
}

/* ---- the responses ---- */

static uint32_t digest_inputs(const struct heartbeats *heartbeats)
{
    const struct raft_view *view = raft_view(heartbeats->raft);
    uint64_t numbers[] = {allowlist_revision(), heartbeats->allowlist.server_changes, keyring_enforced()};
    uint32_t crc = crc32c(0, numbers, sizeof numbers);

    for (const struct raft_member *m = view->members; m < view->members + view->member_count; m++)
        crc = crc32c(crc32c(crc, m->address, strlen(m->address)), m->numeric_host, strlen(m->numeric_host));
    return crc;
}

/* A master of 0.9.0 may have a list that it tells nobody.  Until it is upgraded, the servers stay as open as they were, because
 * `private` might reject the clients on that list. */
static bool awaits_votes(const struct raft_view *view)
{
    for (const struct raft_member *m = view->members; m < view->members + view->member_count; m++)
        if (m->up && m->feature_version < FEATURE_ALLOWLIST)
            return true;
    return false;
}

static bool has_keyless_server(const struct topology *topology)
{
    TOPOLOGY_FOREACH_NODE (n, topology)
        if (n->stream != NULL && n->claim.is_keyless)
            return true;
    return false;
}

static void release_texts(struct allowlist_texts *t)
{
    text_release(&t->list);
    text_release(&t->members);
    text_release(&t->for_keyless);
}

/* For lack of memory the old texts stay, until the next call. */
static void write_texts(struct heartbeats *heartbeats)
{
    struct allowlist_spread *s = &heartbeats->allowlist;
    uint32_t inputs = digest_inputs(heartbeats);

    if (inputs == s->inputs)
        return;
    bool counts_all = !keyring_enforced() || allowlist_cluster_reach(ALLOWLIST_OF_MASTER) != ALLOWLIST_ONLY_NAMED;
    struct allowlist_texts t = {.members = list_members(heartbeats, counts_all)};

    if (has_keyless_server(heartbeats->topology))
        t.for_keyless = list_members(heartbeats, true);
    allowlist_write(ALLOWLIST_OF_MASTER, ALLOWLIST_PART_CLUSTER, &t.list);
    if (t.list.failed || t.members.failed || t.for_keyless.failed ||
        allowlist_set_members(ALLOWLIST_OF_MASTER, bytes_of(t.members.data, t.members.len)) != 0) {
        release_texts(&t);
        return;
    }
    release_texts(&s->texts);
    s->texts = t;
    s->inputs = inputs;
}

static uint32_t add_text(uint32_t crc, const struct text_buffer *text)
{
    return crc32c(crc, text->data ?: "", text->len + 1);
}

/* ---- the Raft log ---- */

static bool are_servers_upgraded(const struct topology *topology)
{
    TOPOLOGY_FOREACH_NODE (n, topology)
        if (n->up && n->ignores_allowlist)
            return false;
    return true;
}

static void on_stored(void *arg, int rc, const char *why)
{
    struct allowlist_spread *s = arg;

    (void)why; /* the Raft view reports a log that cannot be written */
    if (rc == 0)
        log_info("the cluster's allowlist is now %.500s", s->proposed);
    free(s->proposed);
    s->proposed = NULL;
}

/* The first entry waits for the end of an upgrade, because 0.9.0 cannot read a log that has it. */
static void store(struct heartbeats *heartbeats)
{
    struct allowlist_spread *s = &heartbeats->allowlist;
    const struct fsm *state = raft_cluster_fsm(heartbeats->raft);

    if (s->proposed != NULL || s->texts.list.len == 0 ||
        (state->allowlist != NULL && strcmp(state->allowlist, s->texts.list.data) == 0))
        return;
    if (state->feature_version < FEATURE_ALLOWLIST &&
        !(members_support(raft_view(heartbeats->raft), FEATURE_ALLOWLIST) && are_servers_upgraded(heartbeats->topology)))
        return;
    s->proposed = strdup(s->texts.list.data);
    if (s->proposed == NULL)
        return;
    const struct entry e = {.op = ENTRY_ALLOWLIST, .allowlist = bytes_str(s->proposed)};
    int rc = raft_cluster_propose(heartbeats->raft, &e, on_stored, s);

    if (rc != 0)
        on_stored(s, rc, "");
}

void allowlist_spread_update(struct heartbeats *heartbeats)
{
    struct allowlist_spread *s = &heartbeats->allowlist;

    write_texts(heartbeats);
    s->is_shared = master_leads(heartbeats->self) && (s->texts.list.len != 0 || !awaits_votes(raft_view(heartbeats->raft)));
    s->digest = s->is_shared ? add_text(add_text(add_text(0, &s->texts.list), &s->texts.members), &s->texts.for_keyless) : 0;
    if (s->is_shared)
        store(heartbeats);
}

void allowlist_spread_release(struct allowlist_spread *s)
{
    release_texts(&s->texts);
}
