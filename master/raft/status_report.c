/* Sends this master's status to its peers, and builds the view and the diagnostics for operators. */
#include "master/raft/status_report.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "master/raft/allowlist_vote.h"
#include "master/raft/bootstrap.h"
#include "master/raft/check_rounds.h"
#include "master/raft/clock_vote.h"
#include "needle/err.h"
#include "net/keyring.h"
#include "net/previous_release.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

/* An election, or the start of the other masters, is not logged as trouble before this time. */
#define TROUBLE_FIRST_MS 1500u
#define TROUBLE_AGAIN_MS 10000u

static bool is_unsteady(const struct node *n, uint64_t id)
{
    for (uint32_t i = 0; id != 0 && i < RAFT_MEMBERS_MAX; i++)
        if (n->observed.unsteady_ids[i] == id)
            return true;
    return false;
}

void status_report_send(struct node *n, const struct status_report *t)
{
    const struct member_list *members = &n->consensus.member_list;
    struct peer_status s;

    if (n->unannounced)
        return;
    node_status(n, &s);
    s.leads_since_s = s.leads ? t->view.since_s : 0;
    PEERS_EACH(p, &n->peers) {
        s.to = p->addr;
        s.your_incarnation = p->status.incarnation;
        s.your_question = p->status.question;
        s.progress.your_clock_ms = p->status.progress.clock_ms;
        s.your_id = p->status.id;
        s.lists_you = member_list_at(members, &p->addr) != NULL;
        s.you_were_removed = s.leads && p->status.raft_cluster_id == s.raft_cluster_id && p->status.progress.last_index != 0 &&
                             member_list_find(members, s.your_id) == NULL && n->consensus.members_index <= n->consensus.applied;
        s.you_are_unsteady = s.leads && is_unsteady(n, s.your_id);
        s.progress.you_have =
            s.you_were_removed && s.your_id == n->rejoin_id ? UINT64_MAX : consensus_matched(&n->consensus, s.your_id);
        peer_send_status(p, &s);
        peer_send_allowlists(p, &n->allowlists);
    }
}

/* ---- sentences ---- */

/* Appends. */
__attribute__((format(printf, 2, 3))) static void say(char text[RAFT_TEXT_MAX], const char *fmt, ...)
{
    size_t n = strlen(text);
    va_list args;

    va_start(args, fmt);
    vsnprintf(text + n, RAFT_TEXT_MAX - n, fmt, args);
    va_end(args);
}

enum notice {
    NOTICE_NONE,
    NOTICE_KEY,
    NOTICE_NO_MASTER,
    NOTICE_NAME,
    NOTICE_TOO_OLD,
    NOTICE_CLUSTER,
    NOTICE_DUPLICATE,
    NOTICE_LIST,
    NOTICE_ONE_WAY
};

static enum notice notice_of(const struct node *n, const struct peer_status *self, const struct peer *p, char text[RAFT_TEXT_MAX])
{
    const struct peer_status *s = &p->status;
    unsigned port = peer_raft_port(&n->options, &p->addr);

    if (p->rc == DFS_EDENIED) {
        say(text, "master %s has a different key: %s", p->name,
            keyring_is_generated() ? "correct -master.peers, or remove dfs.key on the one that is left out, and start it with "
                                     "-join TOKEN.  One with a cluster of its own needs an empty directory instead"
                                   : "give every master the same -master.key or key file");
        return NOTICE_KEY;
    }
    if (p->rc == DFS_EPROTO) {
        say(text, "the process at port %u is not master %s: check -master.peers and -master.raftPort", port, p->name);
        return NOTICE_NO_MASTER;
    }
    if (p->rc == DFS_ENOTFOUND) {
        say(text, "the name of master %s cannot be resolved: check -master.peers and the name server", p->name);
        return NOTICE_NAME;
    }
    if (!peer_up(p))
        return NOTICE_NONE;
    if (peer_status_is_too_old(s)) {
        say(text, "master %s runs a release before " PREVIOUS_RELEASE ", which is too old for this cluster: upgrade it", p->name);
        return NOTICE_TOO_OLD;
    }
    if (s->used && self->used && s->raft_cluster_id != self->raft_cluster_id &&
        !uuid_is_same_cluster(s->cluster_id, self->cluster_id)) {
        say(text,
            "master %s belongs to another cluster, %s with %" PRIu64 " volumes; this one is %s with %" PRIu64
            " volumes.  Two clusters are never merged: correct -master.peers, or start the master that should change clusters on "
            "an empty directory",
            p->name, s->cluster_id, s->progress.volumes, self->cluster_id, n->volumes);
        return NOTICE_CLUSTER;
    }
    if (s->used && self->used && s->raft_cluster_id != self->raft_cluster_id && strcmp(s->cluster_id, self->cluster_id) == 0) {
        say(text,
            "master %s has a different Raft log of this cluster: unless one of the two joins the other now, start the master that "
            "has no leader on an empty directory",
            p->name);
        return NOTICE_DUPLICATE;
    }
    if (s->list_digest != n->list.digest && s->raft_cluster_id == 0 && self->raft_cluster_id == 0) { /* else the log has the list */
        say(text, "master %s has a different list of peers, %s; this master has %s: give every master the same -master.peers",
            p->name, s->list_text, n->list.text);
        return NOTICE_LIST;
    }
    if (p->rc != 0 && loop_now_ms(n->loop) > p->called_ms + TROUBLE_FIRST_MS) {
        say(text,
            "master %s connects to this master, but cannot be reached at Raft port %u: check the firewall, and that "
            "-master.raftPort has the same offset from the HTTP port on every master",
            p->name, port);
        return NOTICE_ONE_WAY;
    }
    return NOTICE_NONE;
}

static void fill_notices(struct node *n, const struct peer_status *self, struct raft_view *v)
{
    int disk_rc = node_disk_rc(n), create_error = disk_monitor_status(n->monitor).create_error;

    v->has_disk_notice = disk_rc != 0 || create_error != 0;
    if (disk_rc != 0)
        say(v->notices[v->notice_count++], NODE_DISK_TEXT, n->options.dir, dfs_err_text(disk_rc));
    else if (create_error != 0)
        say(v->notices[v->notice_count++], "cannot create files in '%s' (%s): the next change of the master's state may fail",
            n->options.dir, strerror(create_error));
    if (n->peers.misnamed[0] != '\0')
        say(v->notices[v->notice_count++], "%s", n->peers.misnamed);
    PEERS_EACH(p, &n->peers) {
        char text[RAFT_TEXT_MAX] = "";
        enum notice notice = notice_of(n, self, p, text);

        if (notice != NOTICE_NONE && notice != p->noticed)
            log_warning("%s", text);
        if (notice != NOTICE_NONE && v->notice_count < RAFT_NOTICES_MAX)
            say(v->notices[v->notice_count++], "%s", text);
        p->noticed = notice;
    }
}

static void why_seeking(const struct node *n, struct raft_view *v)
{
    const struct peer *choice = bootstrap_choice(n);
    uint32_t missing = 0;

    if (choice != NULL && choice->status.feature_version > FEATURE_LATEST) {
        say(v->trouble,
            "the cluster of master %s is at feature version %u, but this version of dfs supports only %d: upgrade this master",
            choice->name, choice->status.feature_version, FEATURE_LATEST);
        return;
    }
    if (choice != NULL) {
        say(v->trouble,
            "waiting to join the cluster of master %s, which has no leader: start its other masters, or, if their directories are "
            "permanently lost, start %s once with -recover",
            choice->name, choice->name);
        return;
    }
    const char *opening = v->notice_count > 0 ? "waiting for " : "Start ";

    PEERS_EACH(p, &n->peers)
        if (!peer_up(p) && peer_list_has(&n->list, &p->addr))
            say(v->trouble, "%s%s (Raft port %u)", missing++ == 0 ? opening : ", ", p->name, peer_raft_port(&n->options, &p->addr));
    if (v->notice_count > 0)
        say(v->trouble, "%s: %s", missing > 0 ? "" : "no cluster has been bootstrapped yet", v->notices[0]);
    else if (missing > 0)
        say(v->trouble,
            " or, if they are running, open their Raft ports to this master. A new cluster waits for all of -master.peers, "
            "because a missing master may hold an existing cluster. "
            "Only if none does and you cannot start them, set -master.found=%u",
            n->list.count / 2 + 1);
    else
        say(v->trouble, "the masters are bootstrapping their cluster");
}

static void why_no_leader(const struct node *n, struct raft_view *v)
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t voters = member_list_voters(members), up = node_voters_up(n, members, false), missing = 0;

    if (up > voters / 2 || voters == 0) {
        say(v->trouble, "the masters are electing a leader");
        return;
    }
    say(v->trouble, "%u of %u voting masters are reachable, and a majority is %u, so no leader can be elected.  Start ", up, voters,
        voters / 2 + 1);
    for (uint32_t i = 0; i < members->count; i++)
        if (v->members[i].voter && !v->members[i].up)
            say(v->trouble, "%s%s:%u (Raft port %u)", missing++ == 0 ? "" : ", ", members->members[i].addr.host,
                members->members[i].addr.port, v->members[i].raft_port);
    say(v->trouble, " or, if they are running, open their Raft ports to this master");
    if (v->notice_count > 0)
        say(v->trouble, "; %s", v->notices[0]);
    else
        say(v->trouble, "; if the majority's directories are permanently lost, dfs cluster status says where to use -recover");
}

static void fill_trouble(const struct node *n, struct raft_view *v)
{
    const struct peer *leader = node_leader(n);

    if (v->role == MASTER_HALTED)
        say(v->trouble, "%s", n->halted);
    else if (n->phase == NODE_ASKING)
        say(v->trouble, "this master has just started, and is contacting the others");
    else if (n->phase == NODE_SEEKING)
        why_seeking(n, v);
    else if (v->role == MASTER_REMOVED)
        say(v->trouble,
            "this master was removed from the Raft cluster: stop it.  To make it join again, remove '%s/raft' before its next "
            "start",
            n->options.dir);
    else if (!node_has_log(n) && leader != NULL && leader->status.cannot_write)
        say(v->trouble, "waiting for master %s to admit this master: it is the leader, but cannot write its state; fix its disk",
            leader->name);
    else if (!node_has_log(n))
        say(v->trouble, "waiting for the leader to admit this master; a Raft cluster has at most %u masters", RAFT_MASTERS_MAX);
    else if (node_disk_trouble(n, v->trouble) == 0 && v->leader[0] == '\0')
        why_no_leader(n, v);
}

/* ---- the view ---- */

static enum master_role role_of(const struct node *n)
{
    if (n->phase >= NODE_SUPERSEDED)
        return MASTER_HALTED;
    if (!node_has_log(n))
        return MASTER_SEEKING;
    return node_leads(n) ? MASTER_LEADER : n->removed ? MASTER_REMOVED : MASTER_FOLLOWER;
}

/* Taken from the previous view, since another process may be using its address by now. */
static uint64_t down_since_s(const struct status_report *t, const struct member *m, const struct peer *p)
{
    for (uint32_t i = 0; i < t->view.member_count; i++)
        if (t->view.members[i].id == m->id && !t->view.members[i].up)
            return t->view.members[i].down_since_s;
    return p != NULL && p->heard_s != 0 ? p->heard_s : t->started_s;
}

static void fill_member(const struct node *n, const struct status_report *t, const struct peer_status *self, const struct member *m,
                        struct raft_member *out)
{
    const struct peer *p = peers_find(&n->peers, &m->addr);
    const struct peer_status *s = m->id == self->id ? self : p != NULL && p->status.id == m->id ? &p->status : NULL;

    master_addr_format(s != NULL ? &s->from : &m->addr, out->address);
    out->raft_port = peer_raft_port(&n->options, &m->addr);
    out->id = m->id;
    out->voter = m->role == MEMBER_VOTER;
    out->self = s == self;
    out->up = out->self || node_peer(n, m) != NULL;
    out->has_other_allowlist = allowlist_vote_differs(n, m);
    out->only_listens = !out->up && p != NULL && p->in == NULL && peer_reached(p);
    if (!out->up)
        out->down_since_s = down_since_s(t, m, p);
    else
        out->ports = check_rounds_evidence(n, m);
    if (p != NULL)
        memcpy(out->numeric_host, p->numeric.host, sizeof out->numeric_host);
    if (s == NULL)
        return;
    out->leaving = s->leaving;
    out->cannot_write = s->cannot_write;
    out->last_index = s->progress.last_index;
    out->feature_version = s->understood;
    out->min_replicas = s->min_replicas;
    out->version = s->version;
    out->leader_preference = s->leader_preference;
    out->incarnation = s->incarnation;
    memcpy(out->data_center, s->data_center, sizeof out->data_center);
}

static void fill_leader(const struct node *n, struct status_report *t, const struct peer_status *self, struct raft_view *v)
{
    const struct peer *p = node_leader(n);
    uint64_t term = p != NULL ? p->status.term : self->term;

    if (self->has_leader)
        master_addr_format(&self->leader, v->leader);
    if (p != NULL) {
        v->leader_at = p->numeric;
        v->leader_at.grpc_port = self->leader.grpc_port;
    }
    v->check_round_ms = p != NULL ? p->status.check_round_ms : self->check_round_ms;
    v->is_unsteady = p != NULL && p->status.you_are_unsteady;
    v->acquitted_ms = n->round.acquitted_ms;
    v->is_accused = n->round.is_accused;
    v->check_limit_ms = raft_check_limit_ms(n->options.election_timeout_ms);
    v->leader_changes = t->view.leader_changes;
    v->since_s = t->view.since_s != 0 && strcmp(v->leader, t->view.leader) == 0 ? t->view.since_s : clock_wall_s();
    if (p != NULL)
        v->since_s = p->status.leads_since_s;
    if (!self->has_leader || term == t->led_term)
        return;
    v->leader_changes++;
    t->led_term = term;
    if (n->peers.listener != NULL)
        log_info("%s%s is the leader in term %" PRIu64, p != NULL ? "master " : "this master", p != NULL ? p->name : "", term);
}

static void log_trouble(const struct node *n, struct status_report *t)
{
    uint64_t now_ms = loop_now_ms(n->loop);

    if (t->view.trouble[0] == '\0') {
        t->log_ms = 0;
    } else if (t->log_ms == 0) {
        t->log_ms = now_ms + TROUBLE_FIRST_MS;
    } else if (now_ms >= t->log_ms && n->phase != NODE_ASKING) {
        log_warning("%s", t->view.trouble);
        t->log_ms = now_ms + TROUBLE_AGAIN_MS;
    }
}

static void log_members(const struct node *n, const struct raft_view *before, const struct raft_view *now)
{
    for (uint32_t i = 0; n->served && i < before->member_count && i < now->member_count; i++) {
        const struct raft_member *m = &now->members[i];

        if (m->id == before->members[i].id && m->up != before->members[i].up)
            log_at(m->up ? LOG_INFO : LOG_WARNING, "master %s is %s", m->address, m->up ? "up" : "down");
    }
}

static void fill_lost_commits(const struct node *n, struct raft_view *v)
{
    PEERS_EACH(p, &n->peers) {
        const struct peer_status *s = &p->status;

        if (!peer_up(p) || !s->knows_lost_commits || s->raft_cluster_id != n->raftlog.raft_cluster_id ||
            s->term_base < v->lost_term_base)
            continue;
        snprintf(v->lost_commits_at, sizeof v->lost_commits_at, "%s", p->name);
        v->lost_term_base = s->term_base;
    }
}

bool status_report_update_view(struct node *n, struct status_report *t)
{
    const struct member_list *members = &n->consensus.member_list;
    struct peer_status self;
    struct raft_view v;
    bool changed;

    if (t->started_s == 0)
        t->started_s = clock_wall_s();
    node_status(n, &self);
    memset(&v, 0, sizeof v); /* its padding, too: it is compared as bytes */
    v.role = role_of(n);
    v.term = self.term;
    v.last_index = self.progress.last_index;
    v.applied_index = n->consensus.applied;
    v.listed_count = n->list.count;
    v.refused_connections = n->peers.rejected;
    fill_leader(n, t, &self, &v);
    for (; v.member_count < members->count; v.member_count++)
        fill_member(n, t, &self, &members->members[v.member_count], &v.members[v.member_count]);
    fill_notices(n, &self, &v);
    fill_trouble(n, &v);
    fill_lost_commits(n, &v);
    clock_vote_add_notices(n, &v);
    log_members(n, &t->view, &v);
    changed = !bytes_eq(bytes_of(&v, sizeof v), bytes_of(&t->view, sizeof v));
    memcpy(&t->view, &v, sizeof v);
    log_trouble(n, t);
    return changed;
}
