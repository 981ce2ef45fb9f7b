/* Adds, promotes and removes Raft members, and transfers leadership. */
#include "master/raft/reconfig.h"

#include <stdio.h>

#include "master/raft/check_rounds.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define REQUEST_TIMEOUT_MS 10000u
/* A standby that lacks at most this many entries has caught up. */
#define LAG_ENTRIES_MAX 64u

#define MEMBERS_EACH(m, r) for (const struct member *(m) = (r)->members; (m) < (r)->members + (r)->count; (m)++)

bool reconfig_may_change(const struct node *n)
{
    return node_leads(n) && n->consensus.members_index <= n->consensus.applied;
}

static void put(struct node *n, struct member m, const char *message)
{
    struct member_list members = n->consensus.member_list;

    member_list_put(&members, &m);
    if (consensus_change(&n->consensus, &members) == 0 && message != NULL)
        log_info("master %s:%u %s", m.addr.host, m.addr.port, message);
}

/* DFS_EDENIED: too few of the others are up. */
static int drop(struct node *n, struct member m, const char *message)
{
    struct member_list members = n->consensus.member_list;
    int rc;

    member_list_drop(&members, m.id);
    if (node_voters_up(n, &members, true) <= member_list_voters(&members) / 2)
        return DFS_EDENIED;
    rc = consensus_change(&n->consensus, &members);
    if (rc == 0)
        log_info("master %s:%u %s", m.addr.host, m.addr.port, message);
    return rc;
}

bool reconfig_is_fit(const struct node *n, const struct member *m)
{
    const struct peer *p = node_peer(n, m);
    uint64_t matched = consensus_matched(&n->consensus, m->id);

    return p != NULL && peer_reached(p) && !p->status.cannot_write && !p->status.leaving &&
           matched >= n->consensus.members_index &&
           matched + LAG_ENTRIES_MAX >= n->consensus.applied;
}

/* ---- automatic changes; each returns whether it has acted ---- */

static bool admit(struct node *n, const struct peer *p)
{
    const struct member_list *members = &n->consensus.member_list;

    if (!node_is_with(n, p) || !peer_reached(p) || p->status.progress.last_index != 0 ||
        member_list_find(members, p->status.id) != NULL || peer_status_is_too_old(&p->status))
        return false;
    MEMBERS_EACH(m, members)
        if (m->role != MEMBER_VOTER && master_addr_equal(&m->addr, &p->addr))
            return drop(n, *m, "has restarted with an empty Raft log") == 0;
    if (members->count >= (member_list_at(members, &p->addr) != NULL ? RAFT_MEMBERS_MAX : RAFT_MASTERS_MAX))
        return false;
    put(n, (struct member){p->status.id, MEMBER_NEW, p->status.from}, NULL);
    return true;
}

static bool bring_up_to_date(struct node *n, const struct member *m)
{
    const struct peer *p = node_peer(n, m);
    const struct addr *now = p != NULL ? &p->status.from : m->id == n->raftlog.self_id ? &n->options.self : &m->addr;

    if (m->role == MEMBER_NEW)
        put(n, (struct member){m->id, MEMBER_STANDBY, *now}, "has joined as a standby");
    else if (now->grpc_port != m->addr.grpc_port)
        put(n, (struct member){m->id, m->role, *now}, NULL);
    else
        return false;
    return true;
}

/* An odd number of voters grows only when two standbys are ready, so one master never becomes two that must both be up. */
static bool promote(struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;
    const struct member *next = NULL;
    uint32_t fit = 0;

    MEMBERS_EACH(m, members)
        if (m->role == MEMBER_STANDBY && reconfig_is_fit(n, m) && member_list_at(members, &m->addr) == m && fit++ == 0)
            next = m;
    if (next == NULL || fit <= member_list_voters(members) % 2)
        return false;
    put(n, (struct member){next->id, MEMBER_VOTER, next->addr}, "is now a voter");
    return true;
}

/* A master that lost its directory is still a voter under its old id, which is removed once the new member has caught up. */
static bool drop_former_self(struct node *n, const struct member *m)
{
    const struct member *former = member_list_at(&n->consensus.member_list, &m->addr);

    return former != m && reconfig_is_fit(n, m) && drop(n, *former, "has caught up, and its former membership is removed") == 0;
}

static bool looks_sound(const struct node *n, const struct member *m)
{
    return !node_has_verdict_on(n, m->id) && ports_work(check_rounds_evidence(n, m));
}

static bool is_better_successor(const struct node *n, const struct member *a, const struct member *b)
{
    uint64_t a_matched = consensus_matched(&n->consensus, a->id), b_matched = consensus_matched(&n->consensus, b->id);

    if (looks_sound(n, a) != looks_sound(n, b))
        return looks_sound(n, a);
    return a_matched != b_matched ? a_matched > b_matched : node_peer(n, a)->heard_ms >= node_peer(n, b)->heard_ms;
}

/* A fit voter, if possible one that does not look faulty.  Of those it is the one with the most entries, and then the one seen
 * last.  NULL if there is none. */
static const struct member *best_successor(const struct node *n)
{
    const struct member *best = NULL;

    MEMBERS_EACH (m, &n->consensus.member_list)
        if (m->role == MEMBER_VOTER && reconfig_is_fit(n, m) && (best == NULL || is_better_successor(n, m, best)))
            best = m;
    return best;
}

void reconfig_step(struct node *n)
{
    if (!reconfig_may_change(n) || node_disk_rc(n) != 0)
        return;
    if (n->leaving || promote(n))
        return;
    MEMBERS_EACH (m, &n->consensus.member_list)
        if (bring_up_to_date(n, m) || drop_former_self(n, m))
            return;
    PEERS_EACH(p, &n->peers)
        if (admit(n, p))
            return;
}

/* ---- admin requests ---- */

static int reject(int rc, char why[RAFT_TEXT_MAX], const char *subject, const char *rest)
{
    snprintf(why, RAFT_TEXT_MAX, "%s %s", subject, rest);
    return rc;
}

/* No entries are accepted meanwhile, so that the successor can catch up completely. */
static int transfer(struct node *n, struct reconfig *o, char why[RAFT_TEXT_MAX])
{
    bool serves = node_runs(n) && consensus_serves(&n->consensus);
    const struct peer *leader = node_leader(n);

    if (leader != NULL && o->kind == RECONFIG_TRANSFER && o->address[0] != '\0' && leader->status.id != o->successor_id)
        return reject(DFS_ESTALE, why, leader->name, "has become the leader instead: ask that master");
    if (leader != NULL)
        return o->kind == RECONFIG_TRANSFER ? 0
                                            : reject(DFS_ESTALE, why, o->address, "has transferred leadership: ask the new leader");
    if (serves &&
        (o->acted || o->term != n->raftlog.term || loop_now_ms(n->loop) > o->began_ms + 2ull * n->options.election_timeout_ms))
        return reject(DFS_ETIMEOUT, why, "the other master",
                      "did not take over in time, and this master remains the leader: try again");
    n->handing_over = true;
    if (serves && n->consensus.applied == raftlog_last(&n->raftlog))
        o->acted = consensus_transfer(&n->consensus, o->successor_id) == 0;
    return DFS_EAGAIN;
}

/* wanted NULL: the best one. */
static int begin_transfer(struct node *n, struct reconfig *o, const struct member *wanted, char why[RAFT_TEXT_MAX])
{
    const struct member *successor = wanted != NULL ? wanted : best_successor(n);

    if (successor == NULL)
        return reject(DFS_EDENIED, why, "no other master", "is a voter that is up and has caught up, so none can take over");
    if (successor->id == n->raftlog.self_id)
        return 0;
    if (successor->role != MEMBER_VOTER)
        return reject(DFS_EDENIED, why, o->address, "is a standby, and cannot be the leader: name a voter");
    if (!reconfig_is_fit(n, successor))
        return reject(DFS_EDENIED, why, o->address, "is down, lagging, or cannot write its state: name another master");
    o->successor_id = successor->id;
    o->began_ms = loop_now_ms(n->loop);
    return transfer(n, o, why);
}

static int remove_member(struct node *n, struct reconfig *o, const struct member *m, char why[RAFT_TEXT_MAX])
{
    /* If it removed itself, the last other voter would become the leader without a new term. */
    if (m->id == n->raftlog.self_id)
        return begin_transfer(n, o, NULL, why);
    if (drop(n, *m, "is removed") == DFS_EDENIED)
        return reject(DFS_EDENIED, why, o->address, "is needed for the majority: first start or remove the masters that are down");
    o->acted = true;
    return DFS_EAGAIN;
}

static int add_member(struct node *n, const struct reconfig *o, const struct peer *p, char why[RAFT_TEXT_MAX])
{
    if (p == NULL || !peer_up(p))
        return reject(DFS_ENOTFOUND, why, o->address, "has not connected: start it with the cluster's -master.peers, and it joins");
    if (!node_is_with(n, p) && p->status.used)
        return reject(DFS_EDENIED, why, o->address, "belongs to another cluster: to make it join, start it on an empty directory");
    if (node_is_with(n, p) && p->status.progress.last_index != 0)
        n->rejoin_id = p->status.id;
    reconfig_step(n);
    return DFS_EAGAIN;
}

static int carry_on(struct node *n, struct reconfig *o, char why[RAFT_TEXT_MAX])
{
    const struct member *m;
    struct addr addr;

    if (o->successor_id != 0)
        return transfer(n, o, why);
    if (!node_leads(n) || o->term != n->raftlog.term)
        return reject(DFS_ESTALE, why, "this master", "is not the leader");
    if (!reconfig_may_change(n))
        return DFS_EAGAIN;
    if (o->kind == RECONFIG_TRANSFER && o->address[0] == '\0')
        return begin_transfer(n, o, NULL, why);
    if (addr_parse(bytes_str(o->address), &addr) != 0)
        return reject(DFS_ENOTFOUND, why, o->address, "is not a host:port");
    m = member_list_at(&n->consensus.member_list, &addr);
    if (o->kind == RECONFIG_ADD)
        return m != NULL ? 0 : add_member(n, o, peers_find(&n->peers, &addr), why);
    if (m == NULL)
        return o->acted ? 0 : reject(DFS_ENOTFOUND, why, o->address, "is not a member: `dfs cluster status` lists the members");
    return o->kind == RECONFIG_TRANSFER ? begin_transfer(n, o, m, why) : remove_member(n, o, m, why);
}

int reconfig_execute(struct node *n, struct reconfig *o, char why[RAFT_TEXT_MAX])
{
    int rc;

    if (o->began_ms == 0) {
        o->began_ms = loop_now_ms(n->loop);
        o->term = n->raftlog.term;
    }
    rc = carry_on(n, o, why);
    if (rc == DFS_EAGAIN && loop_now_ms(n->loop) > o->began_ms + REQUEST_TIMEOUT_MS)
        rc = reject(DFS_ETIMEOUT, why, "the masters",
                    "have not committed the change within 10 s: `dfs cluster status` shows its state");
    if (rc != DFS_EAGAIN) {
        n->handing_over = false;
        n->rejoin_id = 0;
    }
    return rc;
}
