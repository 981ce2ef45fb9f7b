/* Takes the masters' clocks from their statuses. */
#include "master/raft/clock_vote.h"

#include <stdio.h>

#include "net/clock/cluster_clock.h"
#include "net/wrong_clocks.h"

/* A master that is too old tells no time. */
static bool tells_time(const struct peer *p)
{
    return p->status.progress.own_time_ns != 0;
}

/* The echo shows that the status has not waited in a socket while this process was stopped. */
static bool is_recent(const struct node *n, const struct peer *p)
{
    return p->status.your_incarnation == n->incarnation &&
           loop_now_ms(n->loop) - p->status.progress.your_clock_ms <= CLOCK_READING_AGE_MAX_MS;
}

void clock_vote_step(const struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t voters = members->count > 0 ? member_list_voters(members) : n->list.count;
    uint64_t others_ns[PEERS_MAX], systems_ns[PEERS_MAX];
    struct clock_ballot ballot = {.others_ns = others_ns, .systems_ns = systems_ns, .are_masters = true};
    uint32_t present = 1;

    if (members->count == 1) /* its volume servers vote: master/sets/server_clocks.h */
        return;
    PEERS_EACH (p, &n->peers) {
        if (!peer_up(p) || (tells_time(p) && !is_recent(n, p)))
            continue;
        present++;
        if (!tells_time(p))
            continue;
        systems_ns[ballot.count] = p->status.progress.system_time_ns;
        others_ns[ballot.count++] = p->status.progress.own_time_ns;
    }
    ballot.electorate = (uint32_t)max_u64(voters, present);
    if (present > voters / 2)
        cluster_clock_vote(&ballot);
}

static void check_clock(struct raft_view *v, const char *name, uint64_t system_ns, uint64_t now_ns)
{
    if (clocks_agree(system_ns, now_ns) || v->notice_count == RAFT_NOTICES_MAX)
        return;
    int64_t offset_s = (int64_t)(system_ns / NS_PER_S) - (int64_t)(now_ns / NS_PER_S);

    (void)snprintf(v->wrong_clock, sizeof v->wrong_clock, "%s", name);
    (void)snprintf(v->notices[v->notice_count++], RAFT_TEXT_MAX, "the clock of master %s is %s: synchronize it with NTP", name,
                   phrase_clock_offset(offset_s).text);
}

void clock_vote_add_notices(const struct node *n, struct raft_view *v)
{
    uint64_t now_ns = clock_wall_ns();
    char self[ADDR_TEXT_MAX];

    if (v->member_count == 1) /* master/health reports it */
        return;
    addr_format(&n->options.self, self);
    check_clock(v, self, clock_system_ns(), now_ns);
    PEERS_EACH (p, &n->peers)
        if (peer_up(p) && tells_time(p) && is_recent(n, p))
            check_clock(v, p->name, p->status.progress.system_time_ns, now_ns);
}
