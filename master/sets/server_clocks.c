/* Extrapolates the clocks of the volume servers from their last heartbeats. */
#include "master/sets/server_clocks.h"

#include <stdlib.h>

#include "master/sets/soft_state.h"
#include "needle/array.h"
#include "net/clock/cluster_clock.h"
#include "net/grpc/grpc.h"
#include "net/local_peer.h"
#include "net/sys/sock.h"

/* Returns 0 if the server has no stream, or has told no time. */
static uint64_t at_present_ns(const struct session *session, uint64_t told_ns)
{
    if (session->stream == NULL || told_ns == 0)
        return 0;
    return told_ns + (loop_now_ms(session->controller->loop) - session->told_time_ms) * NS_PER_MS;
}

uint64_t server_clock_system_s(const struct data_node *n)
{
    return n->session != NULL ? at_present_ns(n->session, n->session->system_time_ns) / NS_PER_S : 0;
}

void server_clock_set_wrong(struct data_node *n, bool is_wrong)
{
    if (n->session != NULL)
        n->session->has_wrong_clock = is_wrong;
}

static bool is_on_this_machine(const struct session *session)
{
    struct sockaddr_storage peer;
    struct addr from;
    int fd = grpc_call_fd(session->stream);

    if (addr_parse(bytes_str(grpc_call_peer(session->stream)), &from) == 0 && addr_text_is_loopback(from.host))
        return true;
    return sock_other_name(fd, &peer) == 0 && peer_is_local(fd, &peer);
}

/* A server that has booted with the master's clock cannot tell whether the downtime was real. */
static bool abstains(const struct session *session, uint64_t own_ns)
{
    return cluster_clock_doubts_downtime() && clocks_agree(own_ns, cluster_clock_own_ns()) && is_on_this_machine(session);
}

void server_clocks_vote(const struct controller *controller)
{
    struct clock_ballot ballot = {.are_masters = false};
    uint64_t *others_ns = NULL, *systems_ns = NULL;
    uint32_t others_cap = 0, systems_cap = 0;

    if (raft_view(controller->raft)->member_count != 1)
        return;
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        uint64_t own_ns = n->session != NULL ? at_present_ns(n->session, n->session->own_time_ns) : 0;

        if (own_ns == 0 || abstains(n->session, own_ns))
            continue;
        if (!ARRAY_RESERVE(others_ns, others_cap, ballot.count + 1) || !ARRAY_RESERVE(systems_ns, systems_cap, ballot.count + 1))
            break;
        systems_ns[ballot.count] = at_present_ns(n->session, n->session->system_time_ns);
        others_ns[ballot.count++] = own_ns;
    }
    ballot.others_ns = others_ns;
    ballot.systems_ns = systems_ns;
    ballot.electorate = ballot.count + 1;
    cluster_clock_vote(&ballot);
    free(systems_ns);
    free(others_ns);
}
