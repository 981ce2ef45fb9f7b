/* Gathers the facts about the leader and its possible successors, and begins the transfer that follows from them. */
#include "master/raft/hand_over.h"

#include "master/raft/check_rounds.h"
#include "net/sys/log.h"

static enum leader_fault own_fault(const struct node *n)
{
    const struct member *self = member_list_find(&n->consensus.member_list, n->raftlog.self_id);
    struct check_votes votes = self != NULL ? check_rounds_votes(n, self, 0) : (struct check_votes){0};

    if (node_disk_rc(n) != 0)
        return LEADER_CANNOT_WRITE;
    if (check_rounds_leader_fails(n, &votes))
        return LEADER_FAILS_CHECK;
    if (n->observed.is_cut_off)
        return LEADER_CUT_OFF;
    return node_has_verdict_on(n, n->raftlog.self_id) ? LEADER_HAS_VERDICT : LEADER_SOUND;
}

/* Those with the most entries come first. */
static uint32_t list_successors(const struct node *n, struct successor out[RAFT_MEMBERS_MAX])
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t count = 0;

    for (const struct member *m = members->members; m < members->members + members->count; m++) {
        const struct peer *p = node_peer(n, m);
        uint32_t at = count;

        if (p == NULL || m->role != MEMBER_VOTER || !reconfig_is_fit(n, m))
            continue;
        for (; at > 0 && consensus_matched(&n->consensus, out[at - 1].id) < consensus_matched(&n->consensus, m->id); at--)
            out[at] = out[at - 1];
        out[at] = (struct successor){
            .id = m->id,
            .is_preferred =
                p->status.leader_preference == LEADER_PREFERRED_HERE && p->status.voters_up >= node_voters_up(n, members, false),
            .has_verdict = node_has_verdict_on(n, m->id),
            .fails_leader = check_rounds_fails_here(n, m),
            .votes = check_rounds_votes(n, m, n->succession.check_ms),
        };
        count++;
    }
    return count;
}

/* A leader says how many transfers have not helped.  During an election the master that has just handed over has the highest. */
static void follow(struct node *n)
{
    const struct peer *leader = node_leader(n);
    uint8_t *transfers = &n->succession.fault_transfers;

    succession_follow(&n->succession);
    PEERS_EACH (p, &n->peers)
        if (leader != NULL ? p == leader : node_is_with(n, p) && p->status.fault_transfers > *transfers)
            *transfers = p->status.fault_transfers;
}

/* An ordinary transfer first waits until all entries are applied, which they may never be on this disk. */
static void leave_to_a_working_disk(struct node *n, const struct peer *successor)
{
    const struct member_list *members = &n->consensus.member_list;

    if (node_voters_up(n, members, true) > member_list_voters(members) / 2 &&
        consensus_transfer(&n->consensus, successor->status.id) == 0)
        log_warning("this master cannot write its state, and transfers leadership to %s", successor->name);
}

bool hand_over_step(struct node *n, struct reconfig *transfer)
{
    static const char *const reasons[] = {
        [LEADER_HAS_VERDICT] = "its own node is faulty",
        [LEADER_CUT_OFF] = "it has lost most volume servers, although they run",
        [LEADER_FAILS_CHECK] = "most masters cannot use its HTTP or gRPC port",
    };
    struct successor successors[RAFT_MEMBERS_MAX];
    struct succession_facts facts = {.is_preferred = n->options.leader_preference == LEADER_PREFERRED_HERE,
                                     .successors = successors};
    const struct successor *chosen;
    const struct peer *p;

    if (!node_leads(n) || n->leaving) {
        follow(n);
        return false;
    }
    facts.fault = own_fault(n);
    facts.count = list_successors(n, successors);
    chosen = succession_choose(&n->succession, &facts, loop_now_ms(n->loop));
    if (chosen == NULL || !reconfig_may_change(n))
        return false;
    p = node_peer(n, member_list_find(&n->consensus.member_list, chosen->id));
    succession_note_transfer(&n->succession, facts.fault, loop_now_ms(n->loop));
    if (facts.fault == LEADER_CANNOT_WRITE) {
        leave_to_a_working_disk(n, p);
        return false;
    }
    if (facts.fault == LEADER_SOUND)
        log_info("this master transfers leadership to %s, which is in the preferred data center", p->name);
    else
        log_warning("this master transfers leadership to %s, because %s", p->name, reasons[facts.fault]);
    *transfer = (struct reconfig){.kind = RECONFIG_TRANSFER};
    memcpy(transfer->address, p->name, sizeof p->name);
    return true;
}
